"""contents.py write|interrupt|freeze|abandon|check|sample MANIFEST [PID...]: fills a running system, or checks that all is there.

`systems.py` runs this with the environment of `daos_server dev`. The manifest says what was written and is stored with the
system, so older fixtures stay valid when this file writes more. Its file trees come from a local file system that got the same
calls. `sample` is `check`, but of the 150 similar small files it opens every fifteenth, and only lists the others.
"""

import contextlib
import fcntl
import hashlib
import json
import os
import random
import signal
import stat
import struct
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import numpy

import pydaos

Manifest = dict[str, Any]

POOL = "dev"
#: Options of `daos container create`, by label. All but the first need three engines.
POSIX_CONTAINERS = {
    "plain": ["--properties", "rd_lvl:rank"],
    "replicated": ["--properties", "rd_lvl:rank,rd_fac:1,cksum:crc64", "--file-oclass", "RP_2GX"],
    "coded": ["--properties", "rd_lvl:rank,rd_fac:1", "--file-oclass", "EC_2P1G1", "--dir-oclass", "RP_2G1"],
    "default-classes": ["--properties", "rd_lvl:rank,rd_fac:1"],
}
#: Empty, in the arena, on the data tier, over several chunks and stripes.
FILE_SIZES = [0, 1, 3901, 4096, 70_000, (2 << 20) + 17]
#: The files that `sample` doesn't open.
UNSAMPLED = frozenset(f"a/b/{number}" for number in range(150) if number % 15)
ACL_NAMES = ["system.posix_acl_access", "system.posix_acl_default"]
#: u::rwx,u:1234:rw-,g::r-x,m::rwx,o::r-x in Linux's form: version 2, then the tag, rights and id of each entry.
ACL = struct.pack("<I" + 5 * "HHi", 2, 0x01, 7, -1, 0x02, 6, 1234, 0x04, 5, -1, 0x10, 7, -1, 0x20, 5, -1)
#: Updates that are under way when a system is killed. Each engine leads some of them.
INTERRUPTED = 24
#: Time for running engines to do their part of those. Both pauses together must be too short for an exclusion.
PAUSE_S = 0.8
#: Enough for a lock table with inner pages.
LOCKS = 200
#: After this, aggregation has met a removed file.
AGGREGATED_S = 60


def run(*words: str) -> str:
    done = subprocess.run(words, capture_output=True, text=True, check=False)
    assert done.returncode == 0, f"{' '.join(words)}: {done.stdout}{done.stderr}"
    return done.stdout


def data(seed: object, size: int) -> bytes:
    """Bytes that compress well, but differ at every offset that is a multiple of a power of two."""
    return (random.Random(str(seed)).randbytes(251) * (size // 251 + 1))[:size]


def digest(content: bytes) -> str:
    return hashlib.sha256(content).hexdigest()[:16]


@contextlib.contextmanager
def mounted(label: str, *options: str) -> Iterator[Path]:
    mount = tempfile.mkdtemp()
    run("dfuse", *options, mount, POOL, label)
    try:
        yield Path(mount)
    finally:
        run("fusermount3", "-u", mount)
        os.rmdir(mount)


def put(path: Path, content: bytes, offset: int = 0) -> None:
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT, 0o644)
    os.pwrite(descriptor, content, offset)
    os.close(descriptor)
    os.utime(path, ns=(0, 1_700_000_000_123_456_789 + len(content)))


def before_snapshot(top: Path) -> None:
    (top / "a/b").mkdir(parents=True)
    for size in FILE_SIZES:
        put(top / f"a/{size}", data(size, size))
    for number in range(150):
        put(top / f"a/b/{number}", data(number, number))
    put(top / "sparse", b"end", 20 << 20)
    for name in ("overwritten", "truncated", "removed", "renamed"):
        put(top / name, data(name, 200_000))
    (top / "a/4096").chmod(0o705)
    (top / "symlink").symlink_to("a/1")
    (top / "hardlink").hardlink_to(top / "a/3901")
    os.setxattr(top / "a/1", "user.key", b"value")
    os.setxattr(top / "a/1", "user.empty", b"")
    os.link(top / "symlink", top / "a/symlink", follow_symlinks=False)
    (top / "shared").mkdir()
    for name in ACL_NAMES:
        os.setxattr(top / "shared", name, ACL)
    put(top / "shared/inherits", b"text")


def after_snapshot(top: Path) -> None:
    put(top / "overwritten", data("again", 5000), 65_000)
    os.truncate(top / "truncated", 1234)
    put(top / "truncated", b"start")
    (top / "removed").unlink()
    (top / "renamed").rename(top / "a/b/moved")


def describe(top: Path, unopened: frozenset[str] = frozenset()) -> dict[str, str]:
    """Everything that a program can see below a directory, by path."""
    found = {}
    for path in sorted(top.rglob("*")):
        relative = str(path.relative_to(top))
        if relative in unopened:
            found[relative] = "listed"
            continue
        status = path.lstat()
        if stat.S_ISLNK(status.st_mode):
            what = f"-> {path.readlink()}"
        elif stat.S_ISDIR(status.st_mode):
            what = f"{status.st_mode:o}"
        else:
            attributes = {name: os.getxattr(path, name).hex() for name in os.listxattr(path) if name.startswith("user.")}
            what = f"{status.st_mode:o} {status.st_nlink} {status.st_mtime_ns} {digest(path.read_bytes())} {attributes}"
        acls = sorted(name for name in os.listxattr(path, follow_symlinks=False) if name in ACL_NAMES)
        found[relative] = what + "".join(f" {name}={os.getxattr(path, name).hex()}" for name in acls)
    return found


def create_container(label: str, *options: str) -> None:
    run("daos", "container", "create", POOL, label, *options)
    # The fixtures are opened by whoever runs the tests.
    run("daos", "container", "update-acl", POOL, label, "--entry", "A::EVERYONE@:rwdtTaAo")


def write_files(labels: list[str]) -> Manifest:
    with tempfile.TemporaryDirectory() as local:
        before_snapshot(Path(local))
        snapshot = describe(Path(local))
        after_snapshot(Path(local))
        live = describe(Path(local))
    for label in labels:
        create_container(label, "--type", "POSIX", *POSIX_CONTAINERS[label])
        with mounted(label) as mount:
            mount.chmod(0o777)
            before_snapshot(mount)
        run("daos", "container", "create-snap", POOL, label, "--snap", "first")
        with mounted(label) as mount:
            after_snapshot(mount)
    return {"containers": labels, "snapshot": snapshot, "live": live}


def check_files(files: Manifest, unopened: frozenset[str]) -> None:
    for label in files["containers"]:
        for view, options in (("live", []), ("snapshot", ["--snap", "first"])):
            with mounted(label, *options) as mount:
                found = describe(mount, unopened)
            written = {path: "listed" if path in unopened else what for path, what in files[view].items()}
            difference = found.items() ^ written.items()
            assert not difference, f"container {label}, {view}: {sorted(difference)[:6]}"
        with mounted(label, "--disable-caching") as mount:
            put(mount / "new", data("new", 300_000))
            assert (mount / "new").read_bytes() == data("new", 300_000), f"container {label}: a new file"
            (mount / "new").unlink()


def write_objects() -> Manifest:
    create_container("python", "--type", "PYTHON", "--properties", "rd_lvl:rank")
    container = pydaos.DCont(POOL, "python")
    pairs = {f"key{number}": data(number, 1 + 37 * number) for number in range(200)}
    container.dict("pairs", pairs)
    array = numpy.arange(6000).reshape(60, 100) % 17
    container.array("array", array)
    return {"pairs": {key: digest(value) for key, value in pairs.items()}, "array": digest(array.tobytes())}


def check_objects(objects: Manifest) -> None:
    container = pydaos.DCont(POOL, "python")
    assert {key: digest(value) for key, value in container.get("pairs").dump().items()} == objects["pairs"]
    assert digest(container.get("array")[:].tobytes()) == objects["array"]


def write_settings() -> Manifest:
    """Changes what the pool service and the system database keep; for each query, the text that its answer must have."""
    changes = [
        ("daos container set-attr dev plain note:container-note", "daos container get-attr dev plain note", "container-note"),
        ("daos container update-acl dev plain --entry A::guest@:rt", "daos container get-acl dev plain", "A::guest@:rt"),
        ("daos pool set-attr dev note:pool-note", "daos pool get-attr dev note", "pool-note"),
        ("dmg pool update-acl dev --entry A::guest@:r", "dmg pool get-acl dev", "A::guest@:r"),
        ("dmg pool set-prop dev reclaim:time", "dmg pool get-prop dev reclaim", "time"),
        ("dmg system set-attr site:system-note", "dmg system get-attr site", "system-note"),
    ]
    # So many get records of their own.
    for number in range(40):
        changes.append((f"daos container create-snap dev plain --snap many{number}", "daos container list-snap dev plain", "many39"))
    for change, _, _ in changes:
        run(*change.split())
    return {query: answer for _, query, answer in changes}


def check_settings(settings: Manifest) -> None:
    # Unlike the other containers, this one was stored with the default ACL, which admits only root.
    if os.getuid() != 0 and f"daos container query {POOL} damaged" in settings:
        run("dmg", "container", "set-owner", POOL, "damaged", "--user", run("id", "-un").strip())
    for query, answer in settings.items():
        said = run(*query.split())
        assert answer in said, f"{query}: {said}"


def interrupt(manifest: Manifest, path: Path, server: int, engines: list[int]) -> None:
    """Kills a system of three engines while it holds DTX entries in every state, and ends this process.

    One engine is stopped, so that updates are prepared on the second and wait. Then the second is stopped and the first goes on:
    updates are committed and acknowledged that the second only has as prepared, and those that it leads stay undecided.
    """
    container = pydaos.DCont(POOL, "python")
    values = {f"interrupted{number}": data(number, 100 if number % 2 else 9000) for number in range(INTERRUPTED)}
    acknowledged = []
    ready, stopped = threading.Barrier(INTERRUPTED + 1), threading.Event()

    def update(name: str, dictionary: pydaos.DDict) -> None:
        dictionary["key"] = b"before"
        ready.wait()
        stopped.wait()
        dictionary["key"] = values[name]
        acknowledged.append(name)

    for name in values:
        threading.Thread(target=update, args=(name, container.dict(name, cid="RP_3G1")), daemon=True).start()
    ready.wait()
    os.kill(server, signal.SIGSTOP)
    os.kill(engines[2], signal.SIGSTOP)
    stopped.set()
    time.sleep(PAUSE_S)
    os.kill(engines[1], signal.SIGSTOP)
    os.kill(engines[2], signal.SIGCONT)
    time.sleep(PAUSE_S)
    for process in [*engines, server]:
        os.kill(process, signal.SIGKILL)
    assert 0 < len(acknowledged) < INTERRUPTED, f"{len(acknowledged)} updates were acknowledged; try again"
    manifest["interrupted"] = {
        name: [digest(value)] + ([] if name in acknowledged else [digest(b"before")]) for name, value in values.items()
    }
    path.write_text(json.dumps(manifest))
    # Closing handles would wait for the engines.
    os._exit(0)


def check_interrupted(allowed: Manifest) -> None:
    container = pydaos.DCont(POOL, "python")
    for name, digests in allowed.items():
        assert digest(container.get(name)["key"]) in digests, f"{name}: an acknowledged update is lost"


def abandon() -> None:
    """Kills a mount that holds many locks on one file, and a claim on a removed one."""
    create_container("abandoned", "--type", "POSIX", *POSIX_CONTAINERS["plain"])
    with mounted("abandoned") as other, mounted("abandoned") as mount:
        for name in ("locked", "removed"):
            put(mount / name, data(name, 200_000))
            (mount / name).chmod(0o666)
        locked = (mount / "locked").open("r+b")
        removed = (mount / "removed").open("rb")
        for number in range(LOCKS):
            fcntl.lockf(locked, fcntl.LOCK_EX if number % 2 else fcntl.LOCK_SH, 1, 2 * number)
        (other / "removed").unlink()
        time.sleep(AGGREGATED_S)
        assert removed.read() == data("removed", 200_000)
        # Recalls a delegation, so that the table is stored.
        with (other / "locked").open("r+b") as file:
            fcntl.lockf(file, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, 1)
        run("pkill", "-KILL", "-f", f"dfuse .*{mount} ")
        for file in (locked, removed):
            with contextlib.suppress(OSError):
                file.close()


def check_abandoned() -> None:
    with mounted("abandoned") as mount, (mount / "locked").open("r+b") as file:
        for length, start in ((1, 2 * LOCKS - 2), (0, 0)):
            fcntl.lockf(file, fcntl.LOCK_EX, length, start)
        assert file.read() == data("locked", 200_000)
        assert os.listdir(mount) == ["locked"]


def await_rebuild(disabled: bool) -> None:
    while True:
        pool = json.loads(run("dmg", "--json", "pool", "query", POOL))["response"]
        if pool["rebuild"]["state"] == "done" and bool(pool["disabled_targets"]) == disabled:
            return
        time.sleep(0.2)


def freeze() -> str:
    """Excludes two of three ranks, and names them. That is more than any container survives, so groups are frozen.

    One more container goes on without them, and so has a loss record.
    """
    run("daos", "container", "create", POOL, "damaged", "--type", "POSIX", "--properties", "rd_fac:1,rd_lvl:rank")
    run("dmg", "pool", "exclude", POOL, "--ranks", "1,2")
    await_rebuild(disabled=True)
    run("daos", "container", "set-prop", POOL, "damaged", "status:healthy")
    await_rebuild(disabled=True)
    return "1,2"


def recover(ranks: str, labels: list[str]) -> None:
    run("dmg", "pool", "reintegrate", POOL, "--ranks", ranks)
    await_rebuild(disabled=False)
    for label in labels:
        run("daos", "container", "set-prop", POOL, label, "status:healthy")


def main() -> None:
    action, path = sys.argv[1], Path(sys.argv[2])
    processes = [int(word) for word in sys.argv[3:]]
    os.umask(0o022)
    if action == "write":
        labels = list(POSIX_CONTAINERS) if len(processes) > 3 else ["plain"]
        manifest = {"files": write_files(labels), "objects": write_objects(), "settings": write_settings()}
        path.write_text(json.dumps(manifest))
        return
    manifest = json.loads(path.read_text())
    if action == "interrupt":
        interrupt(manifest, path, processes[0], processes[1:])
    if action == "freeze":
        manifest["settings"][f"daos container query {POOL} damaged"] = "Lost data"
        path.write_text(json.dumps({**manifest, "excluded": freeze()}))
        return
    if action == "abandon":
        abandon()
        path.write_text(json.dumps({**manifest, "abandoned": True}))
        return
    labels = [*manifest["files"]["containers"], "python"]
    if "abandoned" in manifest:
        check_abandoned()
        labels.append("abandoned")
    if "excluded" in manifest:
        recover(manifest["excluded"], labels)
    check_interrupted(manifest.get("interrupted", {}))
    check_files(manifest["files"], UNSAMPLED if action == "sample" else frozenset())
    check_objects(manifest["objects"])
    check_settings(manifest["settings"])
    # Reads need only one replica and no parity: this compares all of them.
    for label in labels:
        run("daos", "container", "check", POOL, label)


if __name__ == "__main__":
    main()
