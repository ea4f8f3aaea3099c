"""Counts what the engines of the surrounding `daos_server dev` spend on a 4 KiB overwrite in each class; see run.sh."""

import os
import re
import subprocess
import sys
from pathlib import Path

WRITES = 3000
# As multiples of class S1.
LIMITS = {
    "instructions": {"RP_2G1": 3.0, "RP_3G1": 4.5, "EC_2P1G1": 4.0},
    "bytes": {"RP_2G1": 2.3},
}
# Writes in flight. With more than one, the bytes would depend on how many happen to share a block of the WAL.
DEPTHS = {"instructions": 32, "bytes": 1}
# A participant's deferred commit, and the removal of entries from the DTX table.
AFTER_THE_REPLY = ["daos_datapath::dtx::settlement::settle(?:_batch)?", "<daos_vos::dtx::table::DtxTable>::forget"]


def run(*command):
    subprocess.run(command, check=True, capture_output=True)


def engines():
    tasks = Path(f"/proc/{os.getppid()}/task").glob("*/children")
    children = [pid for task in tasks for pid in task.read_text().split()]
    return [pid for pid in children if "daos_engine" in Path(f"/proc/{pid}/cmdline").read_text()]


def inclusive(profile, function):
    """The instructions in all calls of a function."""
    numbers = "|".join(re.findall(rf"fn=\((\d+)\) {function}$", profile, re.MULTILINE))
    return sum(map(int, re.findall(rf"^cfn=\((?:{numbers})\).*\ncalls=.*\n\S+ (\d+)", profile, re.MULTILINE)))


def instructions(label, work):
    """Those in the tasks of all targets that serve `work`. With erasure code, what follows the reply is told apart."""
    profiles, total, later = Path(os.environ["PROFILES"]), 0, 0
    for pid in engines():
        run("vgdb", f"--pid={pid}", "zero")
    work()
    for index, pid in enumerate(engines()):
        run("vgdb", f"--pid={pid}", "dump")
        for dump in profiles.glob(f"{pid}.*"):
            profile = dump.read_text()
            dump.unlink()
            if "daos_datapath::dispatch::requests::accept" in profile:
                total += int(re.search(r"^totals: (\d+)", profile, re.MULTILINE)[1])
                later += sum(inclusive(profile, function) for function in AFTER_THE_REPLY)
                (profiles / f"{label}-{index}").write_text(profile)
    if not label.startswith("EC"):
        return total
    print(f"costs: {label:9} {later / WRITES:8.0f} instructions after the reply, which don't count below")
    return total - later


def device_bytes(_label, work):
    """Those that all engines write to the files that stand for their devices during `work`."""

    def so_far():
        texts = [Path(f"/proc/{pid}/io").read_text() for pid in engines()]
        return sum(int(re.search(r"^write_bytes: (\d+)", text, re.MULTILINE)[1]) for text in texts)

    before = so_far()
    work()
    return so_far() - before


def cost_of(object_class, count, depth):
    pool = os.environ["DAOS_POOL"]
    run("daos", "container", "create", pool, object_class, "--type=POSIX", "--properties=rd_fac:0,rd_lvl:rank")
    environment = {**os.environ, "DAOS_CONT": object_class}
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
    with subprocess.Popen(["overwrite", object_class, depth], env=environment, **pipes) as writer:

        def write(writes):
            print(writes, file=writer.stdin, flush=True)
            assert writer.stdout.readline(), f"writing to class {object_class} has failed"

        write(WRITES // 10)
        return count(object_class, lambda: write(WRITES)) / WRITES


def main(what):
    run("dmg", "pool", "set-prop", os.environ["DAOS_POOL"], "reclaim:disabled")
    count = instructions if what == "instructions" else device_bytes
    for pid in engines() if count is instructions else []:
        run("vgdb", f"--pid={pid}", "instrumentation", "on")
    depth = os.environ.get("DEPTH", str(DEPTHS[what]))
    base, failures = cost_of("S1", count, depth), 0
    assert base >= 4096, f"only {base} {what} were counted for a write"
    print(f"costs: {'S1':9} {base:8.0f} {what}")
    for object_class, limit in LIMITS[what].items():
        cost = cost_of(object_class, count, depth)
        print(f"costs: {object_class:9} {cost:8.0f} {what}, {cost / base:.2f} times; at most {limit}")
        failures += cost > limit * base
    return failures


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]))
