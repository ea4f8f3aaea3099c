#!/usr/bin/env python3
"""Runs the long tier, whose steps are in long.tsv, and keeps a record of it for the commit.

    long.py [STEP]...

The record and the logs are in target/test-long/COMMIT. A step that has passed there with the same settings is not run again, so a run goes
on where the last one stopped. Uncommitted changes get a record of their own. SOAK=N makes the randomised steps N times as long.

A step is ended, and fails, when it takes LIMIT_FACTOR times its budget. The last line counts all steps of the record, also when only some
were asked for. In the totals of time, a step that runs beside another counts half.
"""

import hashlib
import os
import re
import signal
import subprocess
import sys
import time
from contextlib import suppress
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path

TABLE = Path(__file__).with_suffix(".tsv")
CORES = 2
MINUTES_MAX = 360
#: Hosts differ by a factor of two, and a first run downloads.
LIMIT_FACTOR = 4
#: How long a step may clean up after SIGTERM.
GRACE_S = 20
#: What scripts/cannot-run.sh prints.
NOT_RUN = re.compile(rb"^NOT RUN: ", re.MULTILINE)
#: Variables that change what a step tests. The record is only of those in the table.
SETTINGS = {
    *("CUTS", "DEPTH", "DRILLS", "ENGINES", "EVERY", "FAULTS", "FIRST", "FROM", "FUZZ_SECONDS", "MOUNT_SECONDS", "OLD_STAGE"),
    *("OPERATIONS", "PARTS", "PASTS", "PROFILE", "RENEW", "ROUNDS", "SEED", "SEEDS", "SOAK_DIVISOR", "SPDK", "SUITE", "TIMES"),
    *("VALGRIND_SEEDS", "VOL_PROGRAMS", "VOL_WORDS", "WAYS"),
}


class Verdict(StrEnum):
    PASSED = "passed"
    FAILED = "failed"
    TIMED_OUT = "timed out"
    #: Some of its tests can't run on this host.
    INCOMPLETE = "incomplete"


@dataclass(frozen=True)
class Step:
    name: str
    #: 0 for a build.
    cores: int
    minutes: float
    needs: tuple[str, ...]
    settings: str

    @staticmethod
    def parse(line: str, soak: int) -> "Step":
        name, cores, minutes, needs, *rest = line.split("\t")
        written = "".join(rest)
        settings = re.sub(r"(\d+)([*/])", lambda it: str(int(it[1]) * soak if it[2] == "*" else max(int(it[1]) // soak, 1)), written)
        budget = float(minutes) * (soak if written.count("*") + written.count("/") else 1)
        return Step(name, int(cores), budget, () if needs == "-" else tuple(needs.split(",")), settings)

    @property
    def is_build(self) -> bool:
        return self.cores == 0

    @property
    def share(self) -> float:
        """The fraction of the host that it takes."""
        return (self.cores or CORES) / CORES


@dataclass(frozen=True)
class Outcome:
    verdict: Verdict
    seconds: int
    settings: str


class Record:
    """The last outcome of each step, as lines of step, verdict, seconds and settings."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.outcomes: dict[str, Outcome] = {}
        directory.mkdir(parents=True, exist_ok=True)
        with suppress(FileNotFoundError):
            for line in (directory / "record.tsv").read_text().splitlines():
                name, verdict, seconds, settings = line.split("\t")
                self.outcomes[name] = Outcome(Verdict(verdict), int(seconds), settings)

    def add(self, step: Step, outcome: Outcome) -> None:
        self.outcomes[step.name] = outcome
        draft = self.directory / "record.new"
        draft.write_text("".join(f"{name}\t{it.verdict}\t{it.seconds}\t{it.settings}\n" for name, it in self.outcomes.items()))
        draft.replace(self.directory / "record.tsv")

    def outcome(self, step: Step) -> Outcome | None:
        found = self.outcomes.get(step.name)
        return found if found and found.settings == step.settings else None

    def has_passed(self, step: Step) -> bool:
        found = self.outcome(step)
        return found is not None and found.verdict == Verdict.PASSED

    def log(self, step: Step) -> Path:
        return self.directory / f"{step.name}.log"


class Run:
    """A step under way, in a process group of its own."""

    def __init__(self, step: Step, log: Path) -> None:
        self.step = step
        self.log = log
        self.began = time.monotonic()
        # `stage` is part of `harness`. Staging again would replace programs under the step beside this one.
        made = ["setup", *step.needs, *(["stage"] if "harness" in step.needs else [])]
        command = ["make", "--no-print-directory", *(f"--assume-old={it}" for it in made), step.name, *step.settings.split()]
        # Without the options of the make that runs this, such as --ignore-errors.
        environment = {**os.environ, "MAKEFLAGS": "", "NOT_RUN_FILE": str(log.absolute())}
        log.write_bytes(b"")
        with log.open("ab") as output:
            self.process = subprocess.Popen(command, env=environment, stdin=subprocess.DEVNULL, stdout=output, stderr=output, start_new_session=True)

    def poll(self) -> Outcome | None:
        seconds = time.monotonic() - self.began
        if self.process.poll() is None:
            if seconds < 60 * LIMIT_FACTOR * self.step.minutes:
                return None
            self.stop()
            verdict = Verdict.TIMED_OUT
        elif self.process.returncode != 0:
            verdict = Verdict.FAILED
        else:
            verdict = Verdict.INCOMPLETE if NOT_RUN.search(self.log.read_bytes()) else Verdict.PASSED
        return Outcome(verdict, round(seconds), self.step.settings)

    def stop(self) -> None:
        deadline = time.monotonic() + GRACE_S
        with suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGTERM)
            while time.monotonic() < deadline:
                self.process.poll()
                os.killpg(self.process.pid, 0)
                time.sleep(0.1)
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()
        self.kill_detached()

    def kill_detached(self) -> None:
        """Kills what has left the process group, as dfuse does. Without its servers, its mount would block every `df` on the host."""
        mark = b"NOT_RUN_FILE=" + bytes(self.log.absolute())
        for environment in Path("/proc").glob("[0-9]*/environ"):
            with suppress(OSError):
                if mark in environment.read_bytes().split(b"\0"):
                    os.kill(int(environment.parent.name), signal.SIGKILL)


def git(*arguments: str) -> bytes:
    return subprocess.run(["git", *arguments], check=True, capture_output=True).stdout


def state_of_tree() -> str:
    """The commit, and a digest of what differs from it."""
    commit = git("rev-parse", "--short=12", "HEAD").decode().strip()
    new_files = [Path(os.fsdecode(name)) for name in git("ls-files", "-z", "--others", "--exclude-standard").split(b"\0") if name]
    changes = git("diff", "--binary", "HEAD") + b"".join(bytes(it) + it.read_bytes() for it in new_files if it.is_file())
    return f"{commit}-changed-{hashlib.sha256(changes).hexdigest()[:8]}" if changes else commit


def plan(steps: list[Step], wanted: list[Step]) -> list[Step]:
    """The wanted steps, each build before the first that needs it."""
    by_name = {step.name: step for step in steps}
    return list(dict.fromkeys(it for step in wanted for it in [*(by_name[name] for name in step.needs), step]))


def run_all(waiting: list[Step], record: Record) -> None:
    """Runs steps in their order, except those whose build fails."""
    running: list[Run] = []
    try:
        while waiting or running:
            while waiting and sum(step.cores or CORES for step in [waiting[0], *(it.step for it in running)]) <= CORES:
                step = waiting.pop(0)
                print(f"{time.strftime('%H:%M')} {step.name} {step.settings}".rstrip(), flush=True)
                running.append(Run(step, record.log(step)))
            time.sleep(0.1)
            for run in list(running):
                if not (outcome := run.poll()):
                    continue
                running.remove(run)
                if state_of_tree() != record.directory.name:
                    sys.exit(f"test-long: files of the tree have changed during {run.step.name}, which is not recorded; start it again")
                print(row(run.step, outcome, record), flush=True)
                earlier = record.outcome(run.step)
                # A build that was made already says nothing about its time.
                if not (run.step.is_build and earlier and earlier.verdict == outcome.verdict and earlier.seconds > outcome.seconds):
                    record.add(run.step, outcome)
                if outcome.verdict != Verdict.PASSED:
                    waiting = [step for step in waiting if run.step.name not in step.needs]
    finally:
        for run in running:
            run.stop()


def row(step: Step, outcome: Outcome | None, record: Record) -> str:
    if outcome is None:
        return f"{step.name:<18}{'':>8}{step.minutes:8.0f}  not run"
    remark = ", over its budget" if outcome.seconds > 60 * step.minutes else ""
    if outcome.verdict != Verdict.PASSED:
        remark = f": see {record.log(step)}"
    return f"{step.name:<18}{outcome.seconds / 60:8.1f}{step.minutes:8.0f}  {outcome.verdict}{remark}"


def total_budget(steps: list[Step]) -> float:
    return sum(step.share * step.minutes for step in steps)


def report(steps: list[Step], record: Record) -> None:
    outcomes = [record.outcome(step) for step in steps]
    minutes = sum(step.share * it.seconds for step, it in zip(steps, outcomes, strict=True) if it) / 60
    print(f"\n{'step':<18}{'minutes':>8}{'budget':>8}")
    print(*(row(step, outcome, record) for step, outcome in zip(steps, outcomes, strict=True)), sep="\n")
    print(f"{'all':<18}{minutes:8.1f}{total_budget(steps):8.0f}\n")
    passed = sum(map(record.has_passed, steps))
    absent = sum(it is None or it.verdict == Verdict.INCOMPLETE for it in outcomes)
    print(f"test-long at {record.directory.name}: {passed} passed, {len(steps) - passed - absent} failed, {absent} not run")


def main(names: list[str]) -> int:
    soak = os.environ.get("SOAK") or "1"
    if not re.fullmatch(r"[1-9][0-9]{0,3}", soak):
        sys.exit(f"test-long: SOAK={soak} is no factor; give a whole number from 1 to 9999")
    if given := SETTINGS & os.environ.keys():
        sys.exit(f"test-long: {min(given)} would change what the steps test; unset it, or make a step's target by itself")
    lines = [line for line in TABLE.read_text().splitlines() if line and not line.startswith("#")]
    if total_budget([Step.parse(line, 1) for line in lines]) > MINUTES_MAX:
        sys.exit(f"test-long: the budgets in {TABLE} exceed {MINUTES_MAX} minutes; shorten a step")
    steps = [Step.parse(line, int(soak)) for line in lines]
    if unknown := set(names) - {step.name for step in steps}:
        sys.exit(f"test-long: there is no step {min(unknown)}; {TABLE} lists them")

    record = Record(Path("target/test-long") / state_of_tree())
    wanted = [step for step in steps if (step.name in names if names else not step.is_build)]
    run_all(plan(steps, [step for step in wanted if not record.has_passed(step)]), record)
    report(steps, record)
    return 0 if all(map(record.has_passed, wanted)) else 1


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    signal.signal(signal.SIGHUP, signal.default_int_handler)
    try:
        sys.exit(main(sys.argv[1:]))
    except KeyboardInterrupt:
        sys.exit("test-long: interrupted; the next run goes on from here")
