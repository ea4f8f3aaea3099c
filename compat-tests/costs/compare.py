#!/usr/bin/env python3
"""compare.py STAGE ENGINE: the rate of 4 KiB overwrites at depth 32 with STAGE's engine, as a multiple of that with another engine program.

It tells whether an optimisation of the engine wins end to end. Three engines in memory share one core, and the client has another. Each of
ROUNDS (15) rounds starts a new system for either engine, in alternating order.
"""

import os
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

WRITES = {"S1": 200_000, "RP_3G1": 50_000}


def measure():
    """Prints the rate of each class on the surrounding system."""
    os.sched_setaffinity(0, {int(os.environ["CLIENT_CORE"])})
    for object_class, writes in WRITES.items():
        create = ["daos", "container", "create", "dev", object_class, "--type=POSIX", "--properties=rd_fac:0,rd_lvl:rank"]
        subprocess.run(create, check=True, capture_output=True)
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
        with subprocess.Popen(["overwrite", object_class, "32"], env=os.environ | {"DAOS_CONT": object_class}, **pipes) as writer:
            for count in [writes // 10, writes]:
                began = time.monotonic()
                print(count, file=writer.stdin, flush=True)
                assert writer.stdout.readline(), f"writing to class {object_class} has failed"
            print("rate", writes / (time.monotonic() - began))


def rates(server):
    options = ["--engines=3", "--targets=1", "--size=2G", "--data-size=0"]
    said = subprocess.run([server, "dev", *options, "--", sys.executable, __file__], check=True, stdout=subprocess.PIPE, text=True).stdout
    return [float(line.split()[1]) for line in said.splitlines() if line.startswith("rate ")]


def compare(stage, engine, work):
    overwrite = Path(__file__).with_name("overwrite.c")
    subprocess.run(["cc", "-O2", overwrite, f"-I{stage}/include", f"-L{stage}/lib", "-ldfs", "-ldaos", "-lgurt", "-o", work / "overwrite"], check=True)
    # A server starts the programs that are beside it.
    for program in ["daos_server", "daos_agent"]:
        shutil.copy(stage / "bin" / program, work)
    (work / "daos_engine").symlink_to(engine)
    cores = sorted(os.sched_getaffinity(0))
    os.sched_setaffinity(0, cores[:1])
    os.environ.update(PATH=f"{stage}/bin:{work}:{os.environ['PATH']}", LD_LIBRARY_PATH=f"{stage}/lib", CLIENT_CORE=str(cores[-1]))
    found = {stage / "bin/daos_server": [], work / "daos_server": []}
    for number in range(int(os.environ.get("ROUNDS", "15"))):
        for server in list(found)[:: 1 if number % 2 else -1]:
            found[server].append(rates(server))
    for index, object_class in enumerate(WRITES):
        ratios = [own[index] / other[index] for own, other in zip(*found.values(), strict=True)]
        low, median, high = statistics.quantiles(ratios)
        print(f"{object_class:7} {median:.3f} (quartiles {low:.3f} and {high:.3f}); faster in {sum(it > 1 for it in ratios)} of {len(ratios)} rounds")


if "CLIENT_CORE" in os.environ:
    measure()
elif len(sys.argv) == 3:
    with tempfile.TemporaryDirectory() as directory:
        compare(Path(sys.argv[1]).resolve(), Path(sys.argv[2]).resolve(), Path(directory))
else:
    sys.exit(__doc__)
