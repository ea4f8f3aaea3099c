"""The quota of a chunk cache: reservations, and eviction by second chance (CLOCK).

Invariant: each chunk has an entry in the queue, and the head has the sum of the entries' sizes. A transaction evicts,
queues the entries of new chunks and creates their reservations. Data is written afterwards, on the condition that the
reservation still exists. So there are no locks or leases to recover: the reservation of a killed writer is filled by
the next writer or evicted in its turn, and the late write of a stalled one is refused. An entry whose chunk was
deleted counts until its turn, which bounds the queue by the quota.

Cost: a transaction for up to `BATCH_CHUNKS` chunks, with a fetch for each new and each evicted one. All writers meet
at the head, so a process runs one transaction at a time, for all that waits (group commit).
"""

from __future__ import annotations

import asyncio
import ctypes
import random
import struct
import time
from collections import defaultdict, deque
from collections.abc import Awaitable, Callable, Iterable
from typing import Any, NamedTuple, TypeVar

from ..errors import Der, PyDError, check
from ..library import daos
from ..structs import DaosHandle
from .records import (
    DATA,
    HEAD,
    KEY_BYTES_MAX,
    NUMBER,
    PAGE_ENTRIES,
    TICKET,
    USED,
    Records,
    Value,
    chunk_dkey,
    page_dkey,
    room_akey,
)

T = TypeVar("T")
#: By key: the size, and the future of `Quota.reserve`.
Batch = dict[bytes, tuple[int, "asyncio.Future[bool]"]]

BATCH_CHUNKS = 64
#: A transaction that has not made room after so many entries commits, and the next goes on.
EXAMINED_MAX = 256
#: Second chances that one batch grants, however many chunks are in use.
SPARED_MAX = 1024
#: After a conflict a writer pauses for up to so many times what its attempt took.
BACKOFF_ATTEMPTS = 4
BACKOFF_MAX_S = 0.25
#: Servers seed the module's generator, and all alike.
_DICE = random.SystemRandom()
_HEAD = struct.Struct("<QQQ")


class Chunk(NamedTuple):
    key: bytes
    size: int


class Head(NamedTuple):
    first: int
    end: int
    used_bytes: int

    @staticmethod
    async def read(records: Records) -> Head:
        (packed,) = await records.read(HEAD, [HEAD], _HEAD.size)
        return Head(*_HEAD.unpack(packed)) if packed else Head(0, 0, 0)


def _is_conflict(error: BaseException) -> bool:
    return isinstance(error, PyDError) and error.error.err == -Der.TX_RESTART


async def together(calls: Iterable[Awaitable[T]]) -> list[T]:
    """As asyncio.gather, but all have ended when an error is raised: a transaction may then be restarted."""
    results: list[Any] = await asyncio.gather(*calls, return_exceptions=True)
    if errors := [result for result in results if isinstance(result, BaseException)]:
        # Once a read has met a conflict, the other calls of its transaction fail with DER_NO_PERM.
        raise next(filter(_is_conflict, errors), errors[0])
    return results


class _Plan:
    """One attempt of a transaction: reads first, then writes."""

    def __init__(self, records: Records, wanted: dict[bytes, int], chances: int) -> None:
        self._records = records
        self._wanted = wanted
        self._chances = chances
        #: Whether all that is wanted is stored or reserved once it commits.
        self.fits = True
        self.head = Head(0, 0, 0)
        self.stored: set[bytes] = set()
        self.evicted: list[Chunk] = []
        self.spared: list[Chunk] = []
        self._fresh: dict[bytes, int] = {}
        #: Keys that are reserved with another size.
        self._replaced: list[bytes] = []

    async def make(self, quota_bytes: int) -> None:
        await together([self._read_head(), *map(self._classify, self._wanted)])
        if not self._fresh:
            return
        used_bytes_max = quota_bytes - sum(self._fresh.values())
        before = self.head
        while self.head.used_bytes > used_bytes_max and self.head.first < min(before.end, before.first + EXAMINED_MAX):
            await self._examine_page(used_bytes_max)
        if self.head.first == self.head.end:
            # Entries that were lost with a target must not count for ever.
            self.head = self.head._replace(used_bytes=sum(chunk.size for chunk in self.spared))
        if self.head.used_bytes > used_bytes_max:
            self.fits = False
            self._fresh = {}
        await self._write(before.first)

    async def _read_head(self) -> None:
        self.head = await Head.read(self._records)

    async def _classify(self, key: bytes) -> None:
        size = self._wanted[key]
        data, room, ticket = await self._records.sizes(chunk_dkey(key), DATA, room_akey(size), TICKET)
        if data and room:
            self.stored.add(key)
        elif not room:
            self._fresh[key] = size
            if ticket:
                self._replaced.append(key)

    async def _examine_page(self, used_bytes_max: int) -> None:
        """Takes entries from the front of the queue until there is room, or their page ends."""
        first, end, used_bytes = self.head
        # The guess doubles with each round that falls short.
        guess = len(self._fresh) + len(self.evicted) + len(self.spared)
        numbers = range(first, min(end, first + guess, first - first % PAGE_ENTRIES + PAGE_ENTRIES))
        akeys = [NUMBER.pack(number) for number in numbers]
        entries = await self._records.read(page_dkey(first), akeys, NUMBER.size + KEY_BYTES_MAX)
        chunks = [Chunk(entry[NUMBER.size :], int.from_bytes(entry[: NUMBER.size], "little")) for entry in entries]
        states = await together(self._records.read(chunk_dkey(key), [TICKET, USED], NUMBER.size) for key, _ in chunks)
        for number, chunk, (ticket, used) in zip(akeys, chunks, states):
            if used_bytes <= used_bytes_max:
                break
            first += 1
            if ticket != number or chunk.key in self._fresh:
                used_bytes -= chunk.size
            elif chunk.key in self._wanted or (used and len(self.spared) < self._chances):
                self.spared.append(chunk)
            else:
                self.evicted.append(chunk)
                used_bytes -= chunk.size
        self.head = Head(first, end, used_bytes)

    async def _write(self, first_before: int) -> None:
        records, (first, end, used_bytes) = self._records, self.head
        passed_pages = range(first_before - first_before % PAGE_ENTRIES, first - PAGE_ENTRIES + 1, PAGE_ENTRIES)
        gone = self._replaced + [key for key, _ in self.evicted]
        # Before the updates: a replaced chunk is punched and reserved again.
        await together(map(records.punch, [*map(chunk_dkey, gone), *map(page_dkey, passed_pages)]))
        await together(records.punch_akey(chunk_dkey(key), USED) for key, _ in self.spared)

        fresh = [Chunk(key, size) for key, size in self._wanted.items() if key in self._fresh]
        queued = self.spared + fresh
        updates: dict[bytes, list[Value]] = defaultdict(list)
        for number, (key, size) in enumerate(queued, end):
            updates[page_dkey(number)].append(Value.of(NUMBER.pack(number), NUMBER.pack(size) + key))
            updates[chunk_dkey(key)].append(Value.of(TICKET, NUMBER.pack(number)))
        for key, size in fresh:
            updates[chunk_dkey(key)].append(Value.of(room_akey(size), b"\1"))
        self.head = Head(first, end + len(queued), used_bytes + sum(self._fresh.values()))
        updates[HEAD].append(Value.of(HEAD, _HEAD.pack(*self.head)))
        await together(records.update(dkey, values) for dkey, values in updates.items())


class Quota:
    """Reserves room for the chunks of one process. It lives on one lane."""

    def __init__(
        self, records: Callable[[], Records], quota_bytes: int, on_evicted: Callable[[list[Chunk]], None]
    ) -> None:
        self._records = records
        self.quota_bytes = quota_bytes
        #: Of all processes, as last seen.
        self.used_bytes = 0
        self._on_evicted = on_evicted
        self._waiting: deque[tuple[Chunk, asyncio.Future[bool]]] = deque()
        self._worker: asyncio.Task | None = None

    def reserve(self, chunk: Chunk) -> asyncio.Future[bool]:
        """Whether the chunk is stored already; otherwise it is reserved. The queue keeps the order of the calls."""
        assert 0 < chunk.size <= self.quota_bytes
        future = asyncio.get_running_loop().create_future()
        while self._waiting and self._waiting[0][1].cancelled():
            self._waiting.popleft()
        self._waiting.append((chunk, future))
        # A task of its own, which no deadline cancels: a transaction cannot be closed while it commits.
        if self._worker is None or self._worker.done():
            self._worker = asyncio.ensure_future(self._serve())
        return future

    async def _serve(self) -> None:
        while batch := self._take_batch():
            try:
                stored = await self._transact(batch)
            except Exception as error:  # noqa: BLE001 (it is raised to those who wait)
                for _, future in batch.values():
                    if not future.cancelled():
                        future.set_exception(error)
                continue
            for key, (_, future) in batch.items():
                if not future.cancelled():
                    future.set_result(key in stored)

    def _take_batch(self) -> Batch:
        """Distinct keys that fit the quota together."""
        batch: Batch = {}
        room_bytes = self.quota_bytes
        while self._waiting and len(batch) < BATCH_CHUNKS:
            (key, size), future = self._waiting[0]
            if not future.cancelled():
                if key in batch or size > room_bytes:
                    break
                batch[key] = (size, future)
                room_bytes -= size
            self._waiting.popleft()
        return batch

    async def _transact(self, batch: Batch) -> set[bytes]:
        """Commits until there is room, or nobody waits any more; the keys that are stored already."""
        chances = SPARED_MAX
        while wanted := {key: size for key, (size, future) in batch.items() if not future.cancelled()}:
            began = time.monotonic()
            plan = await self._commit(wanted, chances)
            if plan is None:
                # Not exponential, as libdaos's backoff is: a writer that had lost a few times would starve.
                await asyncio.sleep(_DICE.uniform(0, min(BACKOFF_ATTEMPTS * (time.monotonic() - began), BACKOFF_MAX_S)))
                continue
            self.used_bytes = plan.head.used_bytes
            chances -= len(plan.spared)
            if plan.evicted:
                self._on_evicted(plan.evicted)
            if plan.fits:
                return plan.stored
        return set()

    async def _commit(self, wanted: dict[bytes, int], chances: int) -> _Plan | None:
        """One transaction; None after a conflict."""
        records, handle = self._records(), DaosHandle()
        check(daos.daos_tx_open(records.cache.coh, ctypes.byref(handle), 0, None), records.cache.title)
        records = records._replace(transaction=handle.cookie)
        plan = _Plan(records, wanted, chances)
        try:
            await plan.make(self.quota_bytes)
            await records.commit()
            return plan
        except PyDError as error:
            if not _is_conflict(error):
                raise
            await records.restart()
            return None
        finally:
            daos.daos_tx_close(handle.cookie, None)
