"""losses.py check | record NAME: a container that has forgotten a loss of data under an earlier version, with the programs on PATH.

`losses/NAME.tar.xz` is a directory of `daos_server dev --dir`. After the loss, several processes wrote to its small files at once.
Release 0.3 hid some of those writes, and stored no epoch for the loss; `last-loss` is the first format that has one.
"""

import json
import multiprocessing
import os
import subprocess
import sys
import tempfile
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path

from launcher import ask, attempt, dev_system, run, wait_for
from mount import Mount
from systems import pack

FIXTURES = Path(__file__).resolve().parent / "losses"
#: One for the files, and one for the snapshots, with which release 0.3 hid no writes.
CONTAINERS = ["c", "sent"]
FILES = 6
FILE_BYTES = 4096
WRITERS = 4
WRITES = 300
SLOT_BYTES = 8


def processes(count: int) -> ProcessPoolExecutor:
    """libdaos attaches a process to one system for good."""
    return ProcessPoolExecutor(count, multiprocessing.get_context("spawn"))


def slot_value(number: int) -> bytes:
    return b"%0*d" % (SLOT_BYTES, number)


def write_slot(path: str, writer: int) -> None:
    with Mount("dev", "c") as mount, mount.open(path) as file:
        for number in range(1, WRITES + 1):
            file.write(writer * SLOT_BYTES, slot_value(number))
            file.read(0, FILE_BYTES)


def accept_loss() -> set[str]:
    """The IDs of the damaged objects."""
    run("dmg pool exclude dev --force --ranks 3,4")
    wait_for("the pool is rebuilt", lambda: (pool := ask("pool query dev")) and pool["rebuild"]["state"] == "done")
    for label in CONTAINERS:
        run(f"daos container set-prop dev {label} status:healthy")
    wait_for("the loss is recorded", lambda: all("Lost data" in attempt(f"daos container query dev {it}").stdout for it in CONTAINERS))
    return {damaged["oid"] for damaged in json.loads(attempt("daos -j container list-lost dev c").stdout)["response"]["objects"]}


def record(archive: Path, directory: Path) -> None:
    os.environ["DAOS_MD_CAP"] = "16"
    with dev_system(directory, "--engines=5", "--targets=1", "--size=64M", "--data-size=0") as system:
        os.environ.update(system.environment)
        for label in CONTAINERS:
            run(f"daos container create dev {label} --type POSIX --properties rd_fac:1,rd_lvl:rank --dir-oclass RP_3G1")
        oids = {}
        with Mount("dev", "c") as mount:
            for path in map(str, range(FILES)):
                with mount.create(path) as file:
                    file.write(0, b"a" * FILE_BYTES)
                    oids[path] = file.oid()
        run("daos container create-snap dev sent --snap before")
        lost = accept_loss()
        for label in CONTAINERS:
            run(f"daos container forget-lost dev {label}")
        sound = {path: oid for path, oid in oids.items() if oid not in lost}
        with processes(WRITERS) as writers:
            for path in sound:
                list(writers.map(write_slot, [path] * WRITERS, range(WRITERS)))
        (directory / "manifest.json").write_text(json.dumps(sound))
    pack(directory, archive)


def check_writes(oids: dict[str, str]) -> int:
    """Each writer's last write is in its file, or in what the checker has saved of it; how many are only there."""
    run("daos filesystem check dev c --flags relink --dir-name saved")
    run("daos filesystem check dev c")
    hidden = 0
    with Mount("dev", "c") as mount:
        for path, oid in oids.items():
            with mount.open(path) as file:
                content = file.read(0, 2 * FILE_BYTES)
            assert content[WRITERS * SLOT_BYTES :] == b"a" * (FILE_BYTES - WRITERS * SLOT_BYTES), f"file {path} is damaged"
            for offset in range(0, WRITERS * SLOT_BYTES, SLOT_BYTES):
                if content[offset : offset + SLOT_BYTES] != slot_value(WRITES):
                    hidden += 1
                    with mount.open(f"lost+found/saved/{oid}.hidden") as saved:
                        assert saved.read(offset, SLOT_BYTES) == slot_value(WRITES), f"file {path}: the write at {offset} is lost"
    return hidden


def check_bases(directory: Path) -> None:
    """A snapshot from before the loss is no base of a stream, and a later one is."""
    for name in ["after", "newest"]:
        run(f"daos container create-snap dev sent --snap {name}")
    send = "daos container send dev sent --snap newest --from-snap"
    refused = attempt(f"{send} before --output {directory}/refused")
    assert refused.returncode != 0 and "a whole stream" in refused.stderr, refused.stderr
    run(f"{send} after --output {directory}/stream")


def check(archive: Path) -> None:
    with tempfile.TemporaryDirectory(dir="/var/tmp") as temporary:
        directory = Path(temporary).resolve()
        subprocess.run(["tar", "-xf", archive, "-C", directory], check=True)
        with dev_system(directory) as system:
            os.environ.update(system.environment)
            oids = json.loads((directory / "manifest.json").read_text())
            hidden = check_writes(oids)
            assert oids and (hidden > 0) == (archive.name == "0.3.tar.xz"), f"{hidden} hidden writes in {len(oids)} files"
            check_bases(directory)
    print(f"released: losses/{archive.name} has all its writes; {hidden} were hidden", flush=True)


def main() -> None:
    if sys.argv[1] == "record":
        archive = FIXTURES / f"{sys.argv[2]}.tar.xz"
        if archive.exists():
            sys.exit(f"{archive} exists, and fixtures are never replaced: choose another NAME")
        with tempfile.TemporaryDirectory(dir="/var/tmp") as temporary:
            record(archive, Path(temporary).resolve())
        return
    archives = sorted(FIXTURES.glob("*.tar.xz"))
    assert archives, "stored systems are missing"
    for archive in archives:
        with processes(1) as child:
            child.submit(check, archive).result()


if __name__ == "__main__":
    main()
