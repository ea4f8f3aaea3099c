"""One run: a system, some containers, a past that they all share, a round of the models for each seed, and the space that is left.

The seeds take the containers in turn. A container in which something fails is reported and destroyed; the others go on.
"""

import itertools
import math
import os
import traceback
from collections.abc import Callable
from pathlib import Path
from random import Random

from content import DATA
from files import TOP
from launcher import attempt, dev_system, run
from mount import Mount
from pydaos.errors import PyDError
from sharing import Clients
from space import Figures, Space, await_bounds, used_bytes
from subject import POOL, Loss, Subject, ask_daos, snapshots
from tree import TREE

#: Options of `daos container create`, taken in turn. Only files of default classes have heads in every directory.
SHAPES = [
    "--properties rd_fac:1,rd_lvl:rank",
    "--properties rd_fac:1,rd_lvl:rank,ec_cell_sz:16KiB --chunk-size 128KiB",
    "--properties rd_fac:1,rd_lvl:rank --chunk-size 128KiB --file-oclass RP_2GX",
    "--properties rd_fac:1,rd_lvl:rank,ec_cell_sz:32KiB --chunk-size 256KiB",
    "--properties rd_fac:1,rd_lvl:rank,ec_cell_sz:16KiB,object_layout:classic --chunk-size 64KiB",
]
#: After more rounds, few small files from before the past would be left.
SEEDS_PER_CONTAINER = 4
LOG_LINES = 12


def containers(pool: str) -> list[str]:
    return [container["label"] for container in ask_daos(f"container list {pool}") or []]


class History:
    """A run without a past, as a control. Each past overrides `happen`, and what else it needs."""

    name = "none"
    engines = 3
    containers_min = 1
    pool_properties = "rd_fac:0"
    directory_class = "RP_2G1"
    backup_pool = "vault"

    def __init__(self, seeds: range, work: Path) -> None:
        self.seeds = seeds
        self.work = work
        self.random = Random(f"{self.name} {seeds}")
        self.container_count = max(self.containers_min, math.ceil(len(seeds) / SEEDS_PER_CONTAINER))
        #: On each rank.
        self.pool_mib = 48 + 16 * self.container_count
        #: Those that have not failed.
        self.subjects: list[Subject] = []
        self.space = Space(work / "system")
        self.failures = 0

    def run(self) -> None:
        (self.work / "data").write_bytes(DATA)
        with dev_system(self.work / "system", *self.prepare_system()) as system:
            os.environ.update(system.environment)
            with Clients() as clients:
                self.prepare_containers()
                rounds = list(zip(self.seeds, itertools.cycle(self.subjects)))
                # Engines store more about a container that has snapshots, which hides some faults. These are first sent at the end.
                for subject in self.subjects[1::2]:
                    subject.is_backed_up = False
                # A container ends at its first failure, so frequent faults of transactions would hide rare ones of plain writes.
                for subject in self.subjects[3::4]:
                    subject.files.has_readers = False
                self.each("before the past", self.populate)
                self.happen()
                half = math.ceil(len(rounds) / 2)
                self.run_rounds(rounds[:half], clients)
                self.halfway()
                self.run_rounds(rounds[half:], clients)
            self.after_rounds()
            self.wind_down()

    def prepare_system(self) -> list[str]:
        """The options of `daos_server dev`."""
        return [f"--engines={self.engines}", f"--size={3 * self.pool_mib}M", "--data-size=0"]

    def prepare_containers(self) -> None:
        run(f"dmg pool destroy {POOL} --recursive --force")
        for pool, properties in [(POOL, self.pool_properties), (self.backup_pool, History.pool_properties)]:
            run(f"dmg pool create {pool} --scm-size {self.pool_mib}MiB --properties {properties}")
            self.space.empty_bytes[pool] = used_bytes(pool)
        for number in range(self.container_count):
            label = f"container{number}"
            run(f"daos container create {POOL} {label} --type POSIX --dir-oclass {self.directory_class} {SHAPES[number % len(SHAPES)]}")
            # Placement follows from object IDs, which would otherwise be the same in each container.
            with Mount(POOL, label) as mount:
                mount.allocate_oids(self.random.randint(1, 1 << 20))
            self.subjects.append(Subject(label, self.work, self.backup_pool))

    def populate(self, subject: Subject) -> None:
        subject.files.populate()
        subject.change(8)
        if subject.is_backed_up:
            subject.transfer()
        # So that the past also meets data that no snapshot holds.
        subject.files.run(4)

    def happen(self) -> None:
        """Gives the containers their past, and asserts that they have it."""

    def halfway(self) -> None:
        """Lets the past go on, after half of the seeds."""

    def after_rounds(self) -> None:
        """Waits for what `halfway` began."""

    def wind_down(self) -> None:
        for phase, step in [("with live data", keep_live_data), ("with shrunk files", shrink), ("with all removed", remove_all)]:
            self.each(phase, step)
            self.check_space(phase, self.space.count_bytes)
        self.check_records()
        for subject in list(self.subjects):
            subject.close()
            self.discard(subject)
        self.check_space("without containers", self.space.count_bytes)

    def check_records(self) -> None:
        self.check_space("with all removed", self.space.count_records)

    def check_space(self, phase: str, count: Callable[[list[Subject]], Figures]) -> None:
        try:
            self.say(f"space {phase}: {await_bounds(lambda: count(self.subjects))}")
        except AssertionError as error:
            self.failures += 1
            self.say(f"FAILED space {phase}: {error}")

    def each(self, phase: str, step: Callable[[Subject], None]) -> None:
        """Takes a step once in each container."""
        for subject in list(self.subjects):
            self.take(subject, phase, step)

    def run_rounds(self, rounds: list[tuple[int, Subject]], clients: Clients) -> None:
        for seed, subject in rounds:
            if subject in self.subjects:
                self.take(subject, f"seed {seed}", lambda subject: subject.run_round(clients))

    def take(self, subject: Subject, phase: str, step: Callable[[Subject], None]) -> None:
        subject.random.seed(f"{self.name} {self.seeds[0]} {subject.label} {phase}")
        subject.log.append(phase)
        try:
            step(subject)
        except (AssertionError, OSError, PyDError) as error:
            self.failures += 1
            calls = " > ".join(frame.name for frame in traceback.extract_tb(error.__traceback__))
            related = [line for line in subject.log if ": " not in line or line.partition(": ")[0] in str(error)]
            self.say("\n    ".join([f"FAILED {subject.label}, {phase}: {str(error)[:2000]}", f"in {calls}, after", *related[-LOG_LINES:]]))
            self.discard(subject)

    def discard(self, subject: Subject) -> None:
        self.subjects.remove(subject)
        # Either may not exist. One that stays fails the check of space.
        attempt(f"daos container destroy --force {POOL} {subject.label}")
        attempt(f"daos container destroy --force {self.backup_pool} {subject.copy}")

    def say(self, text: str) -> None:
        print(f"{self.name} {self.seeds[0]}..{self.seeds[-1]}: {text}")


def keep_live_data(subject: Subject) -> None:
    """Drops old snapshots, and the tree of the POSIX model, for whose attributes and links the bound has no term."""
    subject.compare()
    subject.tree.run(subject.mount, 0)
    # Reads need only one replica and no parity: this compares all of them.
    if subject.loss is not Loss.RECORDED:
        run(f"daos container check {POOL} {subject.label}")
    subject.mount.remove(TREE.parts[0])
    subject.tree = None
    subject.transfer()
    for epoch in snapshots(subject.mount)[:-1]:
        subject.mount.destroy_snapshot(epoch)


def shrink(subject: Subject) -> None:
    subject.files.shrink()
    subject.objects.remove(subject.mount, subject.objects.oids)
    subject.back_up()


def remove_all(subject: Subject) -> None:
    # The last look at what aggregation has made of the shrunk files.
    subject.compare()
    subject.files.close(*subject.files.handles)
    subject.mount.remove(TOP)
    subject.files.contents.clear()
    assert not subject.mount.listing(""), "the root directory is not empty"
    # A loss record needs the punches of damaged objects: they tell that those are sound again.
    if subject.loss is Loss.RECORDED:
        subject.forget_loss()
    subject.transfer()
