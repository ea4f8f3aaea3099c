"""mounts.py SYSTEM DIRECTORY: one round on a new file system. Its times, in milliseconds, go to DIRECTORY/figures.json.

`compare.py` runs this in new namespaces.
"""

import json
import os
import subprocess
import sys
import time
from enum import Enum, auto
from pathlib import Path

from systems import SYSTEMS, run
from tables import TOP

# 431 source files of release 0.2.
TREE = ["0547249", "engine", "client"]
# Longer than any of the systems lets the kernel cache names.
PAUSE_S = 6
SMALL_FILES_S = 3


class Start(Enum):
    AT_ONCE = auto()
    AFTER_PAUSE = auto()
    ON_NEW_MOUNT = auto()


STEPS = [
    ("`tar x`", Start.AT_ONCE, 'mkdir tree && tar xf "$0" -C tree && sync tree'),
    ("`ls -lR`, cold", Start.ON_NEW_MOUNT, "ls -lR tree"),
    ("`grep -r`, cold", Start.ON_NEW_MOUNT, "grep -rc the tree"),
    ("`grep -r` again", Start.AFTER_PAUSE, "grep -rc the tree"),
    ("`git add`", Start.AT_ONCE, "cd tree && git init -q && git add ."),
    ("`git status`", Start.AFTER_PAUSE, "cd tree && git status -s"),
    ("`rm -r`", Start.AT_ONCE, "rm -rf tree && sync ."),
    ("8 MiB in writes of 4 KiB", Start.AT_ONCE, "dd if=/dev/zero of=small bs=4k count=2048 conv=fsync"),
    ("2,000 log lines", Start.AT_ONCE, "for n in $(seq 2000); do echo line $n; done >>log && sync log"),
    ("100 SQLite commits", Start.AT_ONCE, "(echo 'create table t(x);'; seq -f 'insert into t values(%g);' 100) | sqlite3 db"),
    ("256 MiB written in 1 MiB", Start.AT_ONCE, "dd if=/dev/zero of=large bs=1M count=256 conv=fsync"),
    ("256 MiB read in 1 MiB, cold", Start.ON_NEW_MOUNT, "dd if=large of=/dev/null bs=1M"),
    (
        "1,000 random 4 KiB writes, each with `fsync`",
        Start.AT_ONCE,
        "fio --name=w --filename=large --rw=randwrite --bs=4k --fsync=1 --size=256m --io_size=4000k",
    ),
]


def small_file_ms(directory: Path, computing: int) -> float:
    """The mean time to create, write and sync a small file, beside so many computing processes."""
    others = [subprocess.Popen(["sh", "-c", "while :; do :; done"]) for _ in range(computing)]
    directory.mkdir()
    count = 0
    began = time.monotonic()
    while (took := time.monotonic() - began) < SMALL_FILES_S:
        with open(directory / str(count), "wb", buffering=0) as file:
            file.write(bytes(3000))
            os.fsync(file)
        count += 1
    for process in others:
        process.kill()
        process.wait()
    return took / count * 1000


def main(system: str, directory: Path) -> None:
    tree = directory / "tree.tar"
    run("git", "-C", TOP, "archive", "--output", tree, *TREE)
    point = directory / "mount"
    point.mkdir()
    mount = SYSTEMS[system](directory)
    run(*mount, point)
    times = {}
    for name, start, script in STEPS:
        if start is Start.ON_NEW_MOUNT:
            run("fusermount3", "-u", point)
            time.sleep(1)
            run(*mount, point)
        elif start is Start.AFTER_PAUSE:
            time.sleep(PAUSE_S)
        began = time.monotonic()
        subprocess.run(["sh", "-c", script, tree], cwd=point, stdout=subprocess.DEVNULL, check=True)
        times[name] = (time.monotonic() - began) * 1000
    times["a small file with `fsync`"] = small_file_ms(point / "idle", 0)
    times["the same beside two computing processes for each core"] = small_file_ms(point / "busy", 2 * len(os.sched_getaffinity(0)))
    run("fusermount3", "-u", point)
    (directory / "figures.json").write_text(json.dumps(times))


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]))
