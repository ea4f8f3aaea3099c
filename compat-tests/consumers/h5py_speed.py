"""The table of docs/hdf5.md: one h5py on a mount, through MPI-IO and on the DAOS connector, in alternating rounds.

    h5py_speed.py MOUNT LIBMPI [ROUNDS]

MOUNT is a dfuse mount of the container that DAOS_UNS_PREFIX names, LIBMPI the libmpi.so of an MPICH with ROMIO's DAOS driver.
DAOS_HDF5_CONNECTOR has to be set. Each way writes in one process and reads in another; each time includes opening and closing.
"""

import json
import os
import statistics
import subprocess
import sys
import time
from collections import defaultdict
from collections.abc import Callable

import h5py
import numpy as np

BLOCKS, BLOCK = 16, np.arange(2**20, dtype="f8").reshape(8, -1)  # 8 MiB, in rows of 1 MiB
SMALL = 300


def write_large(f: h5py.File) -> int:
    x = f.create_dataset("large", (8 * BLOCKS, BLOCK.shape[1]), "f8", chunks=(1, BLOCK.shape[1]))
    for block in range(BLOCKS):
        x[8 * block : 8 * block + 8] = BLOCK
    return 8 * BLOCKS


def read_large(f: h5py.File) -> int:
    x, block = f["large"], np.empty_like(BLOCK)
    for start in range(0, 8 * BLOCKS, 8):
        x.read_direct(block, np.s_[start : start + 8])
        assert block[-1, -1] == BLOCK[-1, -1]
    return 8 * BLOCKS


def write_small(f: h5py.File) -> int:
    for i in range(SMALL):
        f.create_dataset(f"small/{i}", data=np.full(128, i)).attrs["number"] = i
    return SMALL


def read_small(f: h5py.File) -> int:
    for x in f["small"].values():
        assert x[:][-1] == x.attrs["number"]
    return SMALL


PHASES: dict[str, dict[str, Callable[[h5py.File], int]]] = {
    "a": {"write, MiB/s": write_large, "create small datasets, 1/s": write_small},
    "r": {"read, MiB/s": read_large, "read small datasets, 1/s": read_small},
}


def measure(path: str, mode: str) -> None:
    options = {}
    if path.startswith("daos:"):
        from mpi4py import MPI

        options = {"driver": "mpio", "comm": MPI.COMM_WORLD}
    rates = {}
    for title, work in PHASES[mode].items():
        started = time.monotonic()
        with h5py.File(path, mode, **options) as f:
            amount = work(f)
        rates[title] = amount / (time.monotonic() - started)
    print(json.dumps(rates))


def main(mount: str, libmpi: str, rounds: int = 5) -> None:
    ways = {
        "mount": ([], f"{mount}/speed.h5"),
        "MPI-IO": (["env", f"LD_PRELOAD={libmpi}"], "daos:/speed.h5"),
        "connector": (["daos_hdf5"], f"{mount}/speed.h5"),
    }
    rates: dict[str, dict[str, list[float]]] = defaultdict(lambda: defaultdict(list))
    for number in range(rounds):
        for way, (prefix, path) in ways.items():
            for mode in PHASES:
                command = [*prefix, sys.executable, __file__, "--measure", f"{path}-{way}-{number}", mode]
                for title, rate in json.loads(subprocess.check_output(command)).items():
                    rates[title][way].append(rate)
            written = f"{mount}/speed.h5-{way}-{number}"
            if way == "connector":
                subprocess.run(["daos", "container", "destroy", "--path", written], check=True, capture_output=True)
            else:
                os.remove(written)
    print("median (least to most) | " + " | ".join(ways))
    for title, row in rates.items():
        print(title, *(f"| {statistics.median(r):,.0f} ({min(r):,.0f} to {max(r):,.0f})" for r in row.values()))


if __name__ == "__main__":
    if sys.argv[1] == "--measure":
        measure(*sys.argv[2:])
    else:
        main(sys.argv[1], sys.argv[2], *map(int, sys.argv[3:]))
