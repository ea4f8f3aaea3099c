"""The client programs that run on our engines and on upstream's alike."""

import os
import shutil
import subprocess
import sys
import uuid
from pathlib import Path
from typing import NamedTuple

import upstream
from systems import run, start_engines

SECONDS = 2
#: What `small_files.c` prints.
PHASES = ["create and write a file", "stat", "open and read", "unlink"]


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


class Clients:
    """Starts a system on one half of the cores. This process and its programs get the other half."""

    def __init__(self, system: str, directory: Path, engines: int, *, on_ssd: bool) -> None:
        self.directory = directory
        cores = sorted(os.sched_getaffinity(0))
        os.sched_setaffinity(0, cores[len(cores) // 2 :])
        if system == "upstream":
            upstream.start(Path(os.environ["UPSTREAM"]), directory, engines, on_ssd=on_ssd)
        else:
            start_engines(directory, engines, on_ssd=on_ssd)
        os.sched_setaffinity(0, cores[: len(cores) // 2] or cores)

        prefix = Path(shutil.which("daos_server") or sys.exit("daos_server is not in PATH")).parents[1]
        self.libraries = next(prefix.glob("lib*/libdfs.so")).parent
        for program in ("transfers", "small_files"):
            source = Path(__file__).with_name(f"{program}.c")
            run("cc", "-O2", "-Wall", "-o", directory / program, source, f"-I{prefix}/include", f"-L{self.libraries}", "-ldfs", "-ldaos")

    def transfers(self, container: str, file_bytes: int) -> dict[str, float]:
        command = [str(self.directory / "transfers"), "dev", container]
        return {row: float(subprocess.check_output([*command, *map(str, [*job, file_bytes, SECONDS])])) for row, job in JOBS.items()}

    def small_files(self, container: str) -> dict[str, float]:
        return rates(subprocess.check_output([self.directory / "small_files", str(SECONDS), "dev", container]))

    def small_files_on_mount(self, preload: str | None) -> dict[str, float]:
        point = self.directory / "mount"
        point.mkdir(exist_ok=True)
        # Upstream's doesn't start on one core without a number of threads.
        run("dfuse", "--pool=dev", "--container=dev", "--thread-count=4", point)
        figures = self.small_files_below(point, {"LD_PRELOAD": str(self.libraries / preload)} if preload else {})
        run("fusermount3", "-u", point)
        return figures

    def small_files_without_mount(self) -> dict[str, float]:
        point = self.directory / "intercepted"
        point.mkdir()
        variables = {"D_IL_MOUNT_POINT": str(point), "D_IL_POOL": "dev", "D_IL_CONTAINER": "dev"}
        figures = self.small_files_below(point, {**variables, "LD_PRELOAD": str(self.libraries / "libpil4dfs.so")})
        # This fails if the files went to the local disk.
        point.rmdir()
        return figures

    def small_files_below(self, top: Path, variables: dict[str, str]) -> dict[str, float]:
        command = [str(self.directory / "small_files"), str(SECONDS), str(top / uuid.uuid4().hex)]
        return rates(subprocess.check_output(command, env={**os.environ, **variables}))


def rates(output: bytes) -> dict[str, float]:
    return dict(zip(PHASES, map(float, output.split()), strict=True))
