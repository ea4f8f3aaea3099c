"""compare.py PART: runs PART.py on each of its systems, in alternating rounds. It needs root, and our programs in PATH.

It prints a table, and keeps all figures in target/bench/PART.json. ROUNDS=5 and SYSTEMS="daos cephfs" choose what runs. The "systems"
of the part `maintenance` are numbers of files.
Upstream takes part if UPSTREAM names the prefix that it is installed in.
"""

import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path

from systems import PACKAGES, run
from tables import PARTS, RESULTS, TOP, table

HERE = Path(__file__).resolve().parent
NAMESPACES = ["unshare", "--net", "--ipc", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]
# The shell stays the first process, which reaps the daemons.
SET_UP = ["sh", "-c", 'ip link set lo up && mount -t tmpfs tmpfs /dev/shm && "$@"; exit $?', "-"]


def measure(part: str, system: str) -> dict[str, float]:
    log = RESULTS / f"{part}-{system}.log"
    # On a disk, and short enough for the paths of sockets.
    with tempfile.TemporaryDirectory(dir="/var/tmp") as directory, log.open("w") as output:
        command = [*NAMESPACES, *SET_UP, sys.executable, "-B", str(HERE / f"{part}.py"), system, directory]
        if subprocess.run(command, stdout=output, stderr=output, check=False).returncode != 0:
            sys.exit(f"{system} could not be measured: see {log}")
        return json.loads(Path(directory, "figures.json").read_text())


def main(part: str) -> None:
    known = PARTS[part].ours + PARTS[part].peers
    systems = os.environ.get("SYSTEMS", "").split() or [system for system in known if system != "upstream" or os.environ.get("UPSTREAM")]
    count = os.environ.get("ROUNDS", str(PARTS[part].rounds))
    if unknown := [system for system in systems if system not in known]:
        sys.exit(f"SYSTEMS: {unknown[0]!r} is unknown; choose from {', '.join(known)}")
    if "upstream" in systems:
        prefix = Path(os.environ.get("UPSTREAM", ""))
        if not prefix.is_absolute() or not (prefix / "bin/daos_engine").exists():
            sys.exit(f"UPSTREAM: {str(prefix)!r} is not an absolute path with bin/daos_engine; name the prefix of upstream's installation")
    if not count.isdecimal() or int(count) == 0:
        sys.exit(f"ROUNDS: {count!r} is not a positive number")
    if os.geteuid() != 0:
        sys.exit(f"the part `{part}` makes namespaces: run it as root")
    peers = [package for system in systems for package in PACKAGES.get(system, [])]
    run(TOP / "scripts/install.sh", "fio", "fuse3", "iproute2", "sqlite3", *peers)
    RESULTS.mkdir(parents=True, exist_ok=True)
    rounds = [{system: measure(part, system) for system in systems} for _ in range(int(count))]
    (RESULTS / f"{part}.json").write_text(json.dumps(rounds, indent=1))
    print(table(PARTS[part], rounds))


if __name__ == "__main__":
    main(sys.argv[1])
