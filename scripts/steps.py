#!/usr/bin/env python3
"""Runs make targets as the steps of a test command, and reports the wall and CPU time of each.

    steps.py NAME PHASE...

Phases run one after another, and none begins after a failure. A phase is lanes that run side by side, separated by `|`. A lane is targets
that run in order, also after one of them has failed. The first lane prints as it goes, and the others when a step ends. Targets of earlier
phases count as made. Logs and times are kept in target/NAME.

The last line counts the steps that passed and failed, and the tests that scripts/cannot-run.sh has reported as skipped.
"""

import os
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

TARGET = Path("target")
NOT_RUN = TARGET / "not-run.txt"


@dataclass(frozen=True)
class Outcome:
    step: str
    passed: bool
    wall_s: float
    #: Of the step's processes, except daemons that left their parent.
    cpu_s: float


@dataclass(frozen=True)
class Lane:
    steps: list[str]
    #: Targets that are not made again.
    made: list[str]
    logs: Path
    prints_at_once: bool

    def run(self) -> list[Outcome]:
        return [self.run_step(step) for step in self.steps]

    def run_step(self, step: str) -> Outcome:
        command = ["make", "--no-print-directory", *(f"--assume-old={target}" for target in self.made), step]
        log = self.logs / f"{step}.log"
        heading = f"\n== {step}\n".encode()
        began = time.monotonic()
        # A file, not a pipe: a daemon that a failed test leaves behind would keep a pipe open.
        with log.open("wb") as output, log.open("rb") as written:
            process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output)
            while True:
                ended, status, usage = os.wait4(process.pid, os.WNOHANG)
                if ended or self.prints_at_once:
                    sys.stdout.buffer.write(heading + written.read())
                    sys.stdout.buffer.flush()
                    heading = b""
                if ended:
                    break
                time.sleep(0.1)
        process.returncode = os.waitstatus_to_exitcode(status)
        if process.returncode < 0:
            raise KeyboardInterrupt
        return Outcome(step, status == 0, time.monotonic() - began, usage.ru_utime + usage.ru_stime)


def run_phases(phases: list[str], logs: Path) -> list[Outcome]:
    outcomes: list[Outcome] = []
    for phase in phases:
        made = [outcome.step for outcome in outcomes]
        lanes = [Lane(text.split(), made, logs, index == 0) for index, text in enumerate(phase.split("|"))]
        with ThreadPoolExecutor(len(lanes)) as pool:
            outcomes += [outcome for lane in pool.map(Lane.run, lanes) for outcome in lane]
        if not all(outcome.passed for outcome in outcomes):
            break
    return outcomes


def table(outcomes: list[Outcome], wall_s: float, logs: Path) -> str:
    total = Outcome("all", True, wall_s, sum(outcome.cpu_s for outcome in outcomes))
    lines = [f"{'step':<18}{'wall s':>8}{'CPU s':>8}"]
    for outcome in [*outcomes, total]:
        verdict = "" if outcome.passed else f"  FAILED: see {logs / outcome.step}.log"
        lines.append(f"{outcome.step:<18}{outcome.wall_s:8.0f}{outcome.cpu_s:8.0f}{verdict}")
    return "\n".join(lines) + "\n"


def main(name: str, phases: list[str]) -> int:
    logs = TARGET / name
    logs.mkdir(parents=True, exist_ok=True)
    NOT_RUN.write_text("")
    began = time.monotonic()
    outcomes = run_phases(phases, logs)
    times = table(outcomes, time.monotonic() - began, logs)
    (logs / "times.txt").write_text(times)

    skipped = sorted(set(NOT_RUN.read_text(errors="replace").splitlines()))
    planned = " ".join(phases).replace("|", " ").split()
    skipped += [f"NOT RUN: {step}: an earlier step has failed" for step in planned[len(outcomes) :]]
    failed = sum(not outcome.passed for outcome in outcomes)
    counts = f"{name}: {len(outcomes) - failed} passed, {failed} failed"
    print("", times, *skipped, f"{counts}, {len(skipped)} skipped" if skipped else counts, sep="\n")
    return 1 if failed else 0


if __name__ == "__main__":
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    try:
        sys.exit(main(sys.argv[1], sys.argv[2:]))
    except KeyboardInterrupt:
        sys.exit(f"{sys.argv[1]}: interrupted")
