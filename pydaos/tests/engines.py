"""The engines of the `daos_server dev` that runs the tests: their processes, and the requests that they have served."""

import contextlib
import os
import re
import signal
import subprocess
from pathlib import Path

#: The key of the first engine's shared memory for metrics.
METRICS_KEY = 0x10242048
REQUESTS = r"/io/(?:updates|fetches|punches|lists|committed|prepared|errors)_total/tgt_\d+,(\d+)"


def engines():
    server = os.getppid()
    children = [pid for file in Path(f"/proc/{server}/task").glob("*/children") for pid in file.read_text().split()]
    found = [int(pid) for pid in children if Path(f"/proc/{pid}/comm").read_text() == "daos_engine\n"]
    assert found, "the tests are not the command of `daos_server dev`"
    return found


def requests_of(work):
    """The requests that the engines serve during `work()`."""

    def served():
        total = 0
        for pid in engines():
            key = int(re.search(r"SYSV(\w{8})", Path(f"/proc/{pid}/maps").read_text())[1], 16)
            table = subprocess.check_output(["daos_metrics", "-C", "-S", str(key - METRICS_KEY)], text=True)
            total += sum(map(int, re.findall(REQUESTS, table)))
        return total

    before = served()
    work()
    return served() - before


@contextlib.contextmanager
def stopped(pid):
    """The process does not run within the block."""
    os.kill(pid, signal.SIGSTOP)
    try:
        tasks = Path(f"/proc/{pid}/task")
        while any(file.read_text().rpartition(") ")[2][0] != "T" for file in tasks.glob("*/stat")):
            os.sched_yield()
        yield
    finally:
        os.kill(pid, signal.SIGCONT)
