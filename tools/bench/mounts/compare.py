"""Everyday commands on a mount of ours, of CephFS and of MooseFS, in alternating rounds. It needs root, and our programs in PATH.

It prints a table of medians and ranges in milliseconds, and keeps all times in target/bench/mounts.json.
ROUNDS=5 and SYSTEMS="daos write-back cephfs moosefs" choose what runs.
"""

import json
import os
import statistics
import subprocess
import sys
import tempfile
from pathlib import Path

from systems import PACKAGES, SYSTEMS, run

HERE = Path(__file__).resolve().parent
TOP = HERE.parents[2]
RESULTS = TOP / "target/bench"
# 431 source files of release 0.2.
TREE = ["0547249", "engine", "client"]
NAMESPACES = ["unshare", "--net", "--ipc", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]
# The shell stays the first process, which reaps the daemons.
SET_UP = ["sh", "-c", 'ip link set lo up && mount -t tmpfs tmpfs /dev/shm && "$@"; exit $?', "-"]

Times = dict[str, float]


def measure(system: str, tree: Path) -> Times:
    log = RESULTS / f"mounts-{system}.log"
    # On a disk, and short enough for the paths of sockets.
    with tempfile.TemporaryDirectory(dir="/var/tmp") as directory, log.open("w") as output:
        command = [*NAMESPACES, *SET_UP, sys.executable, "-B", str(HERE / "workload.py"), system, directory, str(tree)]
        if subprocess.run(command, stdout=output, stderr=output, check=False).returncode != 0:
            sys.exit(f"{system} could not be measured: see {log}")
        return json.loads(Path(directory, "times.json").read_text())


def spread(values: list[float]) -> str:
    median = statistics.median(values)
    form = ",.0f" if median >= 20 else ".1f"
    return f"{median:{form}} ({min(values):{form}} to {max(values):{form}})"


def table(rounds: list[dict[str, Times]]) -> str:
    """A ratio is taken within each round."""
    systems = list(rounds[0])
    compared = [system for system in systems if system not in PACKAGES and "cephfs" in systems]
    rows = [["", *systems, *(f"speed of {system}, to cephfs" for system in compared)], ["---", *["--:"] * len(systems + compared)]]
    for step in rounds[0][systems[0]]:
        times = [[each[system][step] for each in rounds] for system in systems]
        ratios = [[each["cephfs"][step] / each[system][step] for each in rounds] for system in compared]
        rows.append([step, *map(spread, times + ratios)])
    return "\n".join(f"| {' | '.join(row)} |" for row in rows)


def main() -> None:
    systems = os.environ.get("SYSTEMS", "").split() or list(SYSTEMS)
    count = os.environ.get("ROUNDS", "5")
    if unknown := [system for system in systems if system not in SYSTEMS]:
        sys.exit(f"SYSTEMS: {unknown[0]!r} is unknown; choose from {', '.join(SYSTEMS)}")
    if not count.isdecimal() or int(count) == 0:
        sys.exit(f"ROUNDS: {count!r} is not a positive number")
    if os.geteuid() != 0:
        sys.exit("the part `mounts` makes namespaces: run it as root")
    peers = [package for system in systems for package in PACKAGES.get(system, [])]
    run(TOP / "scripts/install.sh", "fio", "fuse3", "iproute2", "sqlite3", *peers)
    RESULTS.mkdir(parents=True, exist_ok=True)
    tree = RESULTS / "tree.tar"
    run("git", "-C", TOP, "archive", "--output", tree, *TREE)
    rounds = [{system: measure(system, tree) for system in systems} for _ in range(int(count))]
    (RESULTS / "mounts.json").write_text(json.dumps(rounds, indent=1))
    print(table(rounds))


if __name__ == "__main__":
    main()
