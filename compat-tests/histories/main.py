"""Histories: the POSIX, object and backup models on containers with a past (`pasts.py`), with the programs on PATH.

The seeds of a past are divided into runs (`history.py`), each a process with a system of its own. A seed goes on with what
earlier ones of its run have left, so a failure is repeated with the whole run, as its last line names it. Races and placement may differ.
"""

import argparse
import os
import signal
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from history import History
from launcher import LIMIT_S, STOP_TIMEOUT_S
from pasts import PASTS

SEEDS_PER_RUN = 40
#: Only a hang reaches it.
RUN_LIMIT_S = 6 * LIMIT_S
BY_NAME = {past.name: past for past in [*PASTS, History]}


def run_here(name: str, seeds: range) -> bool:
    """Whether the run passed."""
    os.umask(0o022)
    os.environ["DAOS_MD_CAP"] = "16"
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with tempfile.TemporaryDirectory(dir="/var/tmp") as work:
        history = BY_NAME[name](seeds, Path(work).resolve())
        history.run()
    return history.failures == 0


def run_in_child(name: str, seeds: range) -> bool:
    began = time.monotonic()
    limit = ["timeout", "--verbose", "--foreground", f"--kill-after={STOP_TIMEOUT_S}", str(RUN_LIMIT_S)]
    command = [sys.executable, "-u", __file__, "--child", f"--first={seeds[0]}", f"--seeds={len(seeds)}", "--pasts", name]
    has_passed = subprocess.run([*limit, *command], check=False).returncode == 0
    verdict = "passed" if has_passed else "FAILED"
    print(f"histories: PASTS={name} FIRST={seeds[0]} SEEDS={len(seeds)} {verdict} in {time.monotonic() - began:.0f} s")
    return has_passed


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--pasts", nargs="+", choices=BY_NAME, default=[past.name for past in PASTS], help="`none` is a control")
    parser.add_argument("--first", type=int, default=1, help="the first seed")
    parser.add_argument("--seeds", type=int, default=4, help="seeds of each past")
    parser.add_argument("--jobs", type=int, default=4, help="systems at a time")
    parser.add_argument("--child", action="store_true", help=argparse.SUPPRESS)
    options = parser.parse_args()
    seeds = range(options.first, options.first + options.seeds)
    if not seeds:
        parser.error("--seeds must be at least 1")
    if options.child:
        return 0 if run_here(options.pasts[0], seeds) else 1
    runs = [(name, seeds[at : at + SEEDS_PER_RUN]) for at in range(0, len(seeds), SEEDS_PER_RUN) for name in options.pasts]
    with ThreadPoolExecutor(options.jobs) as jobs:
        passed = sum(jobs.map(lambda run: run_in_child(*run), runs))
    print(f"histories: {passed} passed, {len(runs) - passed} failed")
    return 0 if passed == len(runs) else 1


if __name__ == "__main__":
    sys.exit(main())
