"""disk.py SYSTEM DIRECTORY: one round of libdfs on an engine with metadata on SSD, or of fio on the same disk.

Its operations per second go to DIRECTORY/figures.json. `compare.py` runs this in new namespaces.
"""

import json
import subprocess
import sys
from pathlib import Path

from clients import JOBS, SECONDS, Clients, Job

FILE_BYTES = 1 << 30


def of_fio(directory: Path) -> dict[str, float]:
    def rate(job: Job) -> float:
        command = ["fio", "--name=file", f"--directory={directory}", f"--size={FILE_BYTES}", "--direct=1", "--sync=dsync", "--output-format=json"]
        command += [f"--rw={job.mode}", f"--bs={job.block_bytes}", f"--iodepth={job.depth}", f"--ioengine={'psync' if job.depth == 1 else 'libaio'}"]
        if job.mode != "write":
            command += ["--time_based", f"--runtime={SECONDS}"]
        return float(json.loads(subprocess.check_output(command))["jobs"][0][job.mode.removeprefix("rand")]["iops"])

    return {row: rate(job) for row, job in JOBS.items()}


def main(system: str, directory: Path) -> None:
    figures = of_fio(directory) if system == "fio" else Clients(system, directory, 1, on_ssd=True).transfers("dev", FILE_BYTES)
    (directory / "figures.json").write_text(json.dumps(figures))


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]))
