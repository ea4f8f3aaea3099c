"""Shared files: several processes write and read one file at the same time.

Each client writes only its own slots, so the result doesn't depend on their order. After each write it reads the file, which must equal
its model everywhere but in the others' slots. Slots may lie beyond the end, so that clients race to move a file out of its head.
"""

import itertools
import multiprocessing
from collections.abc import Iterator
from concurrent.futures import ProcessPoolExecutor
from dataclasses import dataclass

from content import draw, expect, resized, written
from files import HEAD_BYTES, Files
from launcher import LIMIT_S
from mount import KIB, Mount, Node
from pydaos.errors import PyDError

CLIENTS = 5
SLOTS_PER_CLIENT = 3
#: Of each client, to a file that stays in its head and to another. The former are cheap, and their races are narrow.
SMALL_FILE_WRITES = 10
LARGE_FILE_WRITES = 3
#: In place of the former, where no transactions read. Then the smallest files are shared.
BURST_WRITES = 90
#: One in so many writes is made while the same handle reads at an older epoch.
READER_EVERY = 8

#: What was read, what it gave, and what it should give.
Read = tuple[str, bytes, bytes]

#: Inherited by the clients, which begin each file together.
START = multiprocessing.get_context("fork").Barrier(CLIENTS, timeout=LIMIT_S)


@dataclass
class Plan:
    """What all clients do to one file."""

    path: str
    before: bytes
    #: For each client, its offsets and data in order.
    writes: list[list[tuple[int, bytes]]]
    has_readers: bool

    def after(self) -> bytes:
        content = self.before
        for writes in self.writes:
            for offset, data in writes:
                content = written(content, offset, data)
        return content


def draw_plan(files: Files, path: str) -> Plan:
    random = files.random
    content = files.contents[path]
    ends = [KIB, KIB, KIB, HEAD_BYTES, HEAD_BYTES + 20 * KIB, 300 * KIB] if files.has_readers else [KIB]
    end = max(len(content), random.choice(ends))
    cuts = sorted(random.sample(range(end), 2 * CLIENTS * SLOTS_PER_CLIENT))
    small_count = SMALL_FILE_WRITES if files.has_readers else BURST_WRITES
    count = small_count if end < HEAD_BYTES else LARGE_FILE_WRITES
    length_max = random.choice([16, 200, 6 * KIB])
    slots = [(low, min(high - low, length_max)) for low, high in zip(cuts[::2], cuts[1::2], strict=True)]
    chosen = [random.choices(slots[client::CLIENTS], k=count) for client in range(CLIENTS)]
    return Plan(path, content, [[(offset, draw(random, length)) for offset, length in own] for own in chosen], files.has_readers)


def write_under_reader(mount: Mount, file: Node, offset: int, data: bytes) -> Iterator[Read]:
    with mount.transaction() as transaction:
        first = file.read_in(transaction, KIB)
        file.write(offset, data)
        if first is not None and (second := file.read_in(transaction, KIB)) is not None:
            yield f"{file.path}, shared, at the older epoch of a transaction", second, first


def carry_out(mount: Mount, plan: Plan, client: int) -> Iterator[Read]:
    foreign = {(offset, offset + len(data)) for other in range(CLIENTS) if other != client for offset, data in plan.writes[other]}
    size_max = max(len(plan.before), *(offset + len(data) for writes in plan.writes for offset, data in writes))
    content = plan.before
    with mount.open(plan.path) as file:
        for offset, data in plan.writes[client]:
            if plan.has_readers and data[0] % READER_EVERY == 0:
                yield from write_under_reader(mount, file, offset, data)
            else:
                file.write(offset, data)
            content = written(content, offset, data)
            found = file.read(0, size_max + KIB)
            wanted = bytearray(resized(content, min(max(len(content), len(found)), size_max)))
            for low, high in foreign:
                seen = found[low:high]
                wanted[low : low + len(seen)] = seen
            yield f"{plan.path}, shared, after client {client} wrote {len(data)} at {offset}", found, bytes(wanted)


def run_client(pool: str, label: str, plans: list[Plan], client: int) -> tuple[list[str], list[Read]]:
    """The errors and the wrong reads. It goes on after both: the others wait for it at each file, and lost writes show at the end."""
    errors = []
    wrong = []
    with Mount(pool, label) as mount:
        for plan in plans:
            START.wait()
            try:
                wrong += [(what, found, wanted) for what, found, wanted in carry_out(mount, plan, client) if found != wanted]
            except (OSError, PyDError) as error:
                errors.append(str(error))
    return errors, wrong


class Clients(ProcessPoolExecutor):
    """The client processes. They are forked at once, which must be before this process uses libdaos."""

    def __init__(self) -> None:
        super().__init__(CLIENTS, multiprocessing.get_context("fork"))
        self.submit(int).result()

    def share(self, files: Files, count: int) -> None:
        """Has some files shared. The model's own handles stay open meanwhile, and must see the result."""
        by_size = sorted(files.contents, key=lambda path: len(files.contents[path]))
        plans = [draw_plan(files, path) for path in files.random.sample(by_size if files.has_readers else by_size[: 2 * count], count)]
        for plan in plans:
            files.check(plan.path)
        running = [self.submit(run_client, files.mount.pool, files.mount.label, plans, client) for client in range(CLIENTS)]
        errors, wrong = zip(*(client.result() for client in running), strict=True)
        assert not any(errors), f"the clients' errors: {errors}"
        for plan in plans:
            files.contents[plan.path] = plan.after()
            files.log.append(f"{plan.path}: shared, from {len(plan.before)} to {len(files.contents[plan.path])} bytes")
            with files.mount.open(plan.path) as file:
                expect(f"{plan.path} after all clients' writes were acknowledged", file.read(0, len(plan.after()) + KIB), plan.after())
            files.check(plan.path)
        for read in itertools.chain(*wrong):
            expect(*read)
