"""maintenance.py FILES DIRECTORY: one round of background work and long commands, on three engines on SSD with `rd_fac` 1.

The container has so many files of 100 bytes, 1,000 in each directory. CPU time and memory are those of all processes together, so
`compare.py` runs this in new namespaces. The figures go to DIRECTORY/figures.json.
"""

import ctypes
import json
import os
import shutil
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from systems import SERVERS, create_redundant_container, run, start_engines

FILES_PER_DIRECTORY = 1000
LARGE_FILES = 96
LARGE_FILE_BYTES = 16 << 20
SAMPLE_S = 0.1
TIMEOUT_S = 3600
# Longer than the age at which aggregation takes versions.
SETTLE_S = 30
CONTAINER = ["dev", "bench"]


def of_processes(name: str) -> Iterator[str]:
    for file in Path("/proc").glob(f"[0-9]*/{name}"):
        with suppress(OSError):
            yield file.read_text()


def cpu_seconds() -> float:
    """With the children that have ended."""
    ticks = sum(int(field) for stat in of_processes("stat") for field in stat.rpartition(")")[2].split()[11:15])
    return ticks / os.sysconf("SC_CLK_TCK")


def memory_mib() -> float:
    """Without the memory tier, which is a mapped file."""
    lines = (line for status in of_processes("status") for line in status.splitlines())
    return sum(int(line.split()[1]) for line in lines if line.startswith(("RssAnon:", "RssShmem:"))) / 1024


@contextmanager
def measured(figures: dict[str, float], job: str) -> Iterator[None]:
    done, samples, sampling = threading.Event(), [memory_mib()], []

    def sample() -> None:
        while not done.wait(SAMPLE_S):
            samples.append(memory_mib())
        sampling.append(time.thread_time())

    sampler = threading.Thread(target=sample, daemon=True)
    began, cpu = time.monotonic(), cpu_seconds()
    sampler.start()
    yield
    figures[f"{job}: seconds"] = time.monotonic() - began
    done.set()
    sampler.join()
    figures[f"{job}: CPU seconds"] = max(cpu_seconds() - cpu - sum(sampling), 0)
    figures[f"{job}: peak MiB"] = max(*samples, memory_mib())


def poll(what: str, holds: Callable[[], bool], pause_s: float = SAMPLE_S) -> None:
    deadline = time.monotonic() + TIMEOUT_S
    while not holds():
        if time.monotonic() > deadline:
            raise TimeoutError(f"not within {TIMEOUT_S} s: {what}")
        time.sleep(pause_s)


def copy_in(source: Path, path: str) -> None:
    run("daos", "filesystem", "copy", "--src", source, "--dst", f"daos://dev/bench/{path}")


def fill(directory: Path, files: int) -> None:
    """Copies one local tree ten times."""
    local = directory / "local"
    local.mkdir()
    run("mount", "-t", "tmpfs", "tmpfs", local)
    copy_in(local, "tree")
    for number in range(files // 10):
        parent = local / str(number // FILES_PER_DIRECTORY)
        parent.mkdir(exist_ok=True)
        (parent / str(number)).write_bytes(b"x" * 100)
    for part in range(10):
        copy_in(local, f"tree/{part}")
    run("umount", local)


def change_rank(verb: str, disabled: int) -> None:
    def is_rebuilt() -> bool:
        pool = json.loads(subprocess.check_output(["dmg", "--json", "pool", "query", "dev"]))["response"]
        return pool["rebuild"]["state"] == "done" and not pool["rebuild"]["degraded"] and pool["disabled_targets"] == disabled

    run("dmg", "pool", verb, "dev", f"--ranks={SERVERS - 1}")
    poll("the rebuild ends", is_rebuilt, 2 * SAMPLE_S)


def completed_scrubs() -> list[int]:
    """Of each engine."""
    counts = []
    for number in map(str, range(SERVERS)):
        lines = subprocess.check_output(["daos_metrics", "-C", "-S", number], text=True).splitlines()
        counts.append(sum(int(line.split(",")[1]) for line in lines if "scrubs_completed" in line))
    return counts


def remove_tree() -> None:
    library, mount = ctypes.CDLL("libdfs.so"), ctypes.c_void_p()
    code = library.dfs_init() or library.dfs_connect(b"dev", None, b"bench", os.O_RDWR, None, ctypes.byref(mount))
    if code := code or library.dfs_remove(mount, None, b"tree", ctypes.c_bool(1), None) or library.dfs_disconnect(mount):
        raise OSError(code, os.strerror(code))


def measure_engines(figures: dict[str, float], change: Path) -> None:
    with measured(figures, "an idle minute"):
        time.sleep(60)
    run("dmg", "system", "stop")
    with measured(figures, "restart"):
        run("dmg", "system", "start")
        copy_in(change, "tree/0/0/after-restart")
    time.sleep(SETTLE_S)
    with measured(figures, "rebuild of a rank"):
        change_rank("exclude", 1)
    copy_in(change, "tree/0/0/missed")
    with measured(figures, "its return"):
        change_rank("reintegrate", 0)
    time.sleep(SETTLE_S)
    with measured(figures, "scrubbing"):
        run("dmg", "pool", "set-prop", "dev", "scrub:timed")
        poll("each engine has scrubbed", lambda: all(completed_scrubs()), 1)


def measure_commands(figures: dict[str, float], change: Path, point: Path) -> None:
    def send(*options: str) -> None:
        subprocess.run(["daos", "container", "send", *CONTAINER, *options], stdout=subprocess.DEVNULL, check=True)

    with measured(figures, "check"):
        run("daos", "filesystem", "check", *CONTAINER)
    run("daos", "container", "create-snap", *CONTAINER, "--snap=old")
    with measured(figures, "whole backup"):
        send("--snap=old")
    copy_in(change, "tree/0/0/new")
    run("daos", "container", "create-snap", *CONTAINER, "--snap=new")
    with measured(figures, "backup of one new file"):
        send("--snap=new", "--from-snap=old")
    for name in ("old", "new"):
        run("daos", "container", "destroy-snap", *CONTAINER, f"--snap={name}")
    point.mkdir()
    run("dfuse", point, *CONTAINER)
    with measured(figures, "`du` on a new mount"):
        run("du", "-s", point)
    run("fusermount3", "-u", point)
    time.sleep(SETTLE_S)
    with measured(figures, "recursive `dfs_remove`"):
        remove_tree()
    # A short removal ends before aggregation has freed anything.
    with measured(figures, "the half minute after it"):
        time.sleep(SETTLE_S)


def measure_large_files(figures: dict[str, float], directory: Path) -> None:
    """Two thirds of them have a replica on the excluded rank."""
    local = directory / "large"
    local.mkdir()
    data = os.urandom(LARGE_FILE_BYTES)
    for number in range(LARGE_FILES):
        (local / str(number)).write_bytes(data)
    properties = "--properties=rd_lvl:rank,rd_fac:1"
    run("daos", "container", "create", "dev", "large", "--type=POSIX", "--file-oclass=RP_2G1", properties)
    run("daos", "filesystem", "copy", "--src", local, "--dst", "daos://dev/large")
    shutil.rmtree(local)
    time.sleep(SETTLE_S)
    with measured(figures, "rebuild of about 1 GiB of large files"):
        change_rank("exclude", 1)


def main(files: int, directory: Path) -> None:
    # The memory tier's file then takes only the disk space that is used.
    os.environ["DAOS_THIN_MEMORY"] = "1"
    start_engines(directory, SERVERS, on_ssd=True)
    run("dmg", "pool", "set-prop", "dev", "scrub:off")
    create_redundant_container()
    fill(directory, files)
    time.sleep(SETTLE_S)
    change = directory / "change"
    change.write_text("new")
    figures: dict[str, float] = {}
    measure_engines(figures, change)
    measure_commands(figures, change, directory / "mount")
    measure_large_files(figures, directory)
    (directory / "figures.json").write_text(json.dumps(figures))


if __name__ == "__main__":
    main(int(sys.argv[1]), Path(sys.argv[2]))
