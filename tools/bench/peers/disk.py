"""disk.py SYSTEM DIRECTORY: one round of libdfs on an engine with metadata on SSD, or of fio on the same disk.

Its operations per second go to DIRECTORY/figures.json. `compare.py` runs this in new namespaces.
"""

import json
import shutil
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

from systems import run, start_engines

SECONDS = 2
FILE_BYTES = 1 << 30


class Job(NamedTuple):
    mode: str
    block_bytes: int
    depth: int


JOBS = {
    "1 MiB writes to a new file, depth 8": Job("write", 1 << 20, 8),
    "1 MiB reads, depth 8": Job("read", 1 << 20, 8),
    "random 4 KiB reads, depth 1": Job("randread", 4096, 1),
    "random 4 KiB reads, depth 32": Job("randread", 4096, 32),
    "random 4 KiB writes, depth 1": Job("randwrite", 4096, 1),
    "random 4 KiB writes, depth 32": Job("randwrite", 4096, 32),
}


def of_daos(directory: Path) -> list[float]:
    prefix = Path(shutil.which("daos_server") or sys.exit("daos_server is not in PATH")).parents[1]
    program = directory / "transfers"
    run("cc", "-O2", "-Wall", "-o", program, Path(__file__).with_name("transfers.c"), f"-I{prefix}/include", f"-L{prefix}/lib", "-ldfs", "-ldaos")
    start_engines(directory, 1)
    return [float(subprocess.check_output([program, "dev", "dev", *map(str, [*job, FILE_BYTES, SECONDS])])) for job in JOBS.values()]


def of_fio(directory: Path) -> list[float]:
    def rate(job: Job) -> float:
        command = ["fio", "--name=file", f"--directory={directory}", f"--size={FILE_BYTES}", "--direct=1", "--sync=dsync", "--output-format=json"]
        command += [f"--rw={job.mode}", f"--bs={job.block_bytes}", f"--iodepth={job.depth}", f"--ioengine={'psync' if job.depth == 1 else 'libaio'}"]
        if job.mode != "write":
            command += ["--time_based", f"--runtime={SECONDS}"]
        return float(json.loads(subprocess.check_output(command))["jobs"][0][job.mode.removeprefix("rand")]["iops"])

    return [rate(job) for job in JOBS.values()]


SYSTEMS = {"daos": of_daos, "fio": of_fio}

if __name__ == "__main__":
    Path(sys.argv[2], "figures.json").write_text(json.dumps(dict(zip(JOBS, SYSTEMS[sys.argv[1]](Path(sys.argv[2])), strict=True))))
