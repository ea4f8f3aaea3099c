"""Space bounds: after aggregation a pool holds what the live data needs, beyond what it holds without containers.

The bounds are sums of the terms below. The only snapshot of a container is the base of its backup, which is current.
"""

import re
import time
from collections.abc import Callable
from pathlib import Path

from content import live_bytes
from launcher import ask, attempt, run
from mount import KIB, Mount
from subject import POOL, Subject

#: For each live byte: two replicas, or 2+1 erasure code with one cell of the stripe in use; and a quarter for dead parts of extents.
BYTE_FACTOR = 2.5
#: For each file or akey: its entry, keys and trees on all shards.
ITEM_BYTES = 4 * KIB
#: For each container on each target. Most of it is the resend table, whose entries stay for ten minutes.
CONTAINER_BYTES = 24 * KIB
#: For each target: what transactions leave for half a minute. Only the check of empty containers waits for that to go.
DTX_BYTES = 192 * KIB
#: Objects, dkeys and akeys on all shards of an empty container: superblock and root directory, and in a copy their times.
#: Three replicas have 39; the table of times has 12, and an object on each of up to 10 targets.
#: This finds leaks that are too small for `CONTAINER_BYTES`.
CONTAINER_RECORDS = 61
#: Engines free space in the background. Only a leak reaches this.
LIMIT_S = 120

#: What is used and what is allowed, by what is counted.
Figures = dict[str, tuple[int, int]]


def used_bytes(pool: str) -> int:
    return sum(tier["total"] - tier["free"] for tier in ask(f"pool query {pool}")["tier_stats"])


def containers_in(pool: str, subjects: list[Subject]) -> dict[str, Subject]:
    originals = {subject.label: subject for subject in subjects if pool == POOL}
    return originals | {subject.copy: subject for subject in subjects if subject.base and pool == subject.backup_pool}


def await_bounds(measure: Callable[[], Figures]) -> str:
    began = time.monotonic()
    while True:
        waited_s = time.monotonic() - began
        figures = measure()
        text = "; ".join(f"{used:,} of {allowed:,} {what}" for what, (used, allowed) in figures.items())
        if all(0 <= used <= allowed for used, allowed in figures.values()):
            return text
        assert waited_s < LIMIT_S, text
        time.sleep(min(0.5 + waited_s, 4))


class Space:
    """The pools of the system in a directory."""

    def __init__(self, system: Path) -> None:
        self.system = system
        #: What each pool uses without containers.
        self.empty_bytes: dict[str, int] = {}

    def count_bytes(self, subjects: list[Subject]) -> Figures:
        figures = {}
        for pool, empty in self.empty_bytes.items():
            containers = containers_in(pool, subjects)
            contents = []
            for label, subject in containers.items():
                contents += [*subject.files.contents.values(), *subject.objects.akeys.values()]
                with Mount(pool, label) as mount:
                    mount.aggregate()
            for_data = int(BYTE_FACTOR * sum(map(live_bytes, contents))) + ITEM_BYTES * len(contents)
            for_target = CONTAINER_BYTES * len(containers) + (DTX_BYTES if contents else 0)
            figures[f"bytes in {pool}"] = (used_bytes(pool) - empty, for_data + for_target * ask(f"pool query {pool}")["total_targets"])
        return figures

    def count_records(self, subjects: list[Subject]) -> Figures:
        """For empty containers."""
        figures = {}
        for pool in self.empty_bytes:
            state = ask(f"pool query {pool}")
            stores = list(self.system.glob(f"scm*/{state['uuid']}/vos-?"))
            assert len(stores) == state["total_targets"], f"the stores of {pool}: {stores}"
            figures[f"records in {pool}"] = (sum(map(self.records_of, stores)), CONTAINER_RECORDS * len(containers_in(pool, subjects)))
        return figures

    def records_of(self, store: Path) -> int:
        """`ddb` doesn't open a store in use, so it checks a copy. One that was taken during a change is taken again."""
        copy = self.system.with_name("store")
        for _ in range(10):
            run(f"cp --sparse=always {store} {copy}")
            checked = attempt(f"ddb -s {copy} check")
            if checked.returncode == 0:
                return sum(map(int, re.search(r"(\d+) objects, (\d+) dkeys, (\d+) akeys", checked.stdout).groups()))
        raise AssertionError(f"{store}: {checked.stdout}{checked.stderr}")
