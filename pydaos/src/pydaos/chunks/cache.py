"""Batches of lookups, loads, stores and deletions, each with a deadline.

A call returns at once with a future, which has an outcome for each key by the deadline. What has failed or is late is
a miss, and goes to `on_error`. Once the future is done, nothing reads or writes the caller's buffers.

Lookups and reservations run on one lane, and transfers on others, so that a lookup does not wait behind a copy.
Requests to a dead rank would fill any window, so those of a window that has stalled stop counting against it.

Cost for a chunk: a lookup is one request, a load one, a store one and its share of a reservation. The first use of a
chunk in each turn of the queue adds a small write, in the background.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import ctypes
import enum
import errno
import itertools
import os
import threading
import time
import weakref
from collections import deque
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Sequence
from dataclasses import dataclass
from typing import Any, TypeVar

from ..errors import Der, PyDError
from ..memory import Memory
from .lane import STAGING_BYTES_MAX, Lane
from .quota import Chunk, Head, Quota, together
from .records import (
    AKEY_INSERT,
    AKEY_UPDATE,
    DATA,
    DKEY_UPDATE,
    KEY_BYTES_MAX,
    PER_AKEY,
    USED,
    Object,
    Records,
    Value,
    chunk_dkey,
    room_akey,
)

T = TypeVar("T")

#: Small requests of one batch that are in flight at once.
REQUESTS_DEPTH = 256
#: Transfers of one lane that are in flight at once: so many bytes, but two chunks of any size.
WINDOW_BYTES = 16 << 20
#: A window has stalled when none of its requests has ended for this share of the timeout.
STALL_SHARE = 1 / 20
#: Uses are recorded this often, and forgotten beyond so many in between.
UPKEEP_INTERVAL_S = 1.0
TOUCHED_MAX = 65536


class Stored(enum.Enum):
    NO = enum.auto()
    NOW = enum.auto()
    ALREADY = enum.auto()


@dataclass(frozen=True)
class Settings:
    """docs/ai.md describes them. Raises ValueError."""

    pool: str
    container: str
    quota_gb: float
    name: str = "lmcache"
    object_class: str = "OC_UNKNOWN"
    lookup_timeout_s: float = 1.0
    transfer_timeout_s: float = 10.0
    threads: int = 2

    def __post_init__(self) -> None:
        for field in ("pool", "container", "name", "object_class"):
            if not isinstance(value := getattr(self, field), str) or not value:
                raise ValueError(f"{field}: {value!r} is no name; give a string that is not empty")
        for field in ("quota_gb", "lookup_timeout_s", "transfer_timeout_s"):
            if type(value := getattr(self, field)) not in (int, float) or not 0 < value < 2**32:
                raise ValueError(f"{field}: {value!r} is out of range; give a number above 0 and below 2^32")
        if type(self.threads) is not int or not 1 <= self.threads <= 64:
            raise ValueError(f"threads: {self.threads!r} is out of range; give a whole number from 1 to 64")


class _Window:
    """Admits the transfers of one lane in the order of their arrival."""

    def __init__(self, lane: Lane) -> None:
        self.lane = lane
        self._sizes: dict[object, int] = {}
        self._turn = asyncio.Lock()
        self._released = asyncio.Event()

    async def run(self, size: int, stall_s: float, transfer: Callable[[], Awaitable[T]]) -> T:
        async with self._turn:
            while not self._admits(size):
                self._released.clear()
                timer = asyncio.get_running_loop().call_later(stall_s, self._pass_stalled)
                try:
                    await self._released.wait()
                finally:
                    timer.cancel()
            self._sizes[transfer] = size
        try:
            return await transfer()
        finally:
            self._sizes.pop(transfer, None)
            self._released.set()

    def _pass_stalled(self) -> None:
        # Beyond that, transfers had better wait for a slow engine than fail for lack of staging buffers.
        if self.lane.lent_bytes < STAGING_BYTES_MAX // 2:
            self._sizes.clear()
        self._released.set()

    def _admits(self, size: int) -> bool:
        sizes = self._sizes.values()
        return len(sizes) < 2 or (len(sizes) < REQUESTS_DEPTH and sum(sizes) + size <= WINDOW_BYTES)

    @staticmethod
    async def on(lane: Lane) -> _Window:
        """Python 3.9 binds a lock to the loop that it is made in."""
        return _Window(lane)


class ChunkCache:
    """Any thread may call it. The callbacks run on its own threads. Futures must not be cancelled."""

    def __init__(
        self, settings: Settings, on_evicted: Callable[[list[Chunk]], None], on_error: Callable[[Exception], None]
    ) -> None:
        self.settings = settings
        self._on_error = on_error
        self._object = self._open()
        self._title = self._object.title
        self._process = os.getpid()
        self._reconnecting = threading.Lock()
        self._pending: set[concurrent.futures.Future] = set()
        self._touched: set[bytes] = set()
        self._lane = Lane("pydaos-cache")
        lanes = [Lane(f"pydaos-transfer-{number}") for number in range(settings.threads)]
        self._stop = weakref.finalize(self, _stop, [self._lane, *lanes])
        self._windows = [lane.submit(_Window.on(lane)).result() for lane in lanes]
        self._turns = itertools.count()
        self.quota = Quota(lambda: self._records(self._lane), int(settings.quota_gb * 2**30), on_evicted)
        self._lane.submit(self._keep_up())

    def lookup(self, keys: Sequence[bytes]) -> concurrent.futures.Future[list[bool]]:
        """Whether each chunk is stored."""
        return self._submit(self._each(self._exists, keys, time.monotonic() + self.settings.lookup_timeout_s, False))

    def load(self, keys: Sequence[bytes], buffers: Sequence[Any]) -> concurrent.futures.Future[list[bool]]:
        """Whether each buffer was filled, with a chunk of exactly its size. The others are not written to."""
        items = _pair(keys, [Memory(buffer, writable=True) for buffer in buffers])
        return self._submit(self._transfer(self._load_one, items, self._transfer_deadline(), False))

    def store(self, keys: Sequence[bytes], buffers: Sequence[Any]) -> concurrent.futures.Future[list[Stored]]:
        """Stores as many of the first chunks as the quota holds. One that is stored with that size keeps its bytes."""
        return self._submit(self._store(_pair(keys, [Memory(buffer) for buffer in buffers]), self._transfer_deadline()))

    def delete(self, keys: Sequence[bytes]) -> concurrent.futures.Future[list[int]]:
        """The bytes that were deleted for each key."""
        return self._submit(self._each(self._delete_one, keys, self._transfer_deadline(), 0))

    def touch(self, keys: Iterable[bytes]) -> None:
        """Notes a use of the chunks, which protects them from the next turn of eviction. Loads do that themselves."""
        self._touched.update(itertools.islice(keys, max(0, TOUCHED_MAX - len(self._touched))))

    def flush(self) -> concurrent.futures.Future[None]:
        """Records the uses that were noted and reads `quota.used_bytes`, as it does each second."""
        return self._submit(self._flush())

    def close(self) -> None:
        """Waits for the futures that are not done, and disconnects."""
        if self._stop.alive and self._process == os.getpid():
            concurrent.futures.wait(self._pending.copy())
            self._stop()
            del self._object

    def _open(self) -> Object:
        try:
            return Object(self.settings.pool, self.settings.container, self.settings.name, self.settings.object_class)
        except PyDError as error:
            self._add_remedy(error)
            raise

    def _add_remedy(self, error: Exception) -> None:
        """For the loss of more ranks than the container tolerates. One error may be reported for many chunks."""
        if not isinstance(error, PyDError) or not _is_loss(error):
            return
        names = f"{self.settings.pool} {self.settings.container}"
        # It replaces the message of libdaos, whose remedies are for data that is worth keeping.
        error.message = (
            f"cache {self.settings.name} has lost more ranks than its container's rd_fac allows: {error.error}; "
            f"stop its servers, run `daos container destroy {names} --force`, which destroys all that it holds, "
            "and create it again, with `--properties rd_fac:1` or more to survive an exclusion"
        )

    def _records(self, lane: Lane) -> Records:
        if (cache := getattr(self, "_object", None)) is None:
            raise asyncio.CancelledError
        return Records(cache, lane)

    def _transfer_deadline(self) -> float:
        return time.monotonic() + self.settings.transfer_timeout_s

    def _submit(self, work: Coroutine[Any, Any, T]) -> concurrent.futures.Future[T]:
        if not self._stop.alive or self._process != os.getpid():
            work.close()
            raise ValueError(f"{self._title}: it is closed, or this is a forked process; open it again")
        future = self._lane.submit(work)
        self._pending.add(future)
        future.add_done_callback(self._pending.discard)
        return future

    async def _each(self, work: Callable[[Any], Awaitable[T]], items: Sequence, deadline: float, miss: T) -> list[T]:
        """The result of `work` for each item, or `miss`. None of the work runs any more when this returns."""
        results = [miss] * len(items)
        queue = deque(enumerate(items))
        is_lost = False

        async def serve() -> None:
            nonlocal is_lost
            while queue:
                index, item = queue.popleft()
                try:
                    results[index] = await work(item)
                except (PyDError, OSError, ValueError) as error:
                    is_lost = is_lost or _is_loss(error)
                    self._report(error)

        def start() -> list[asyncio.Future[None]]:
            return [asyncio.ensure_future(serve()) for _ in range(min(len(queue), REQUESTS_DEPTH))]

        if not (tasks := start()):
            return results
        stall_s = (deadline - time.monotonic()) * STALL_SHARE
        waiting = len(items) - len(tasks)
        while waiting and time.monotonic() + stall_s < deadline:
            await asyncio.wait(tasks, timeout=stall_s)
            added = start() if len(queue) == waiting else []
            tasks += added
            waiting = len(queue) - len(added)
        done, late = await asyncio.wait(tasks, timeout=deadline - time.monotonic())
        if late:
            for task in late:
                task.cancel()
            await asyncio.wait(late)
        # A loss explains why replies are missing, and its remedy must stay the last error.
        if late and not is_lost:
            remedy = "see `dmg system query`, or raise the timeout"
            self._report(TimeoutError(errno.ETIMEDOUT, f"{self._title}: no reply by the deadline; {remedy}"))
        for task in done:
            task.result()
        return results

    async def _transfer(
        self,
        work: Callable[[Lane, bytes, Memory], Awaitable[T]],
        items: Sequence[tuple[bytes, Memory]],
        deadline: float,
        miss: T,
    ) -> list[T]:
        """Deals the items out to the lanes. Each keeps the deadline itself, so none copies after this has returned."""
        stall_s = self.settings.transfer_timeout_s * STALL_SHARE

        def start(window: _Window, share: Sequence[tuple[bytes, Memory]]) -> Awaitable[list[T]]:
            def one(item: tuple[bytes, Memory]) -> Awaitable[T]:
                return window.run(item[1].size, stall_s, lambda: work(window.lane, *item))

            return asyncio.wrap_future(window.lane.submit(self._each(one, share, deadline, miss)))

        count = min(len(self._windows), len(items))
        windows = [self._windows[next(self._turns) % len(self._windows)] for _ in range(count)]
        shares = await together(start(window, items[index::count]) for index, window in enumerate(windows))
        return [shares[index % count][index // count] for index in range(len(items))]

    async def _exists(self, key: bytes) -> bool:
        return await self._records(self._lane).sizes(chunk_dkey(key), DATA) != [0]

    async def _load_one(self, lane: Lane, key: bytes, memory: Memory) -> bool:
        staging = lane.staging(memory.size)
        data = Value(DATA, staging.address, memory.size, staging)
        try:
            (size,) = await self._records(lane).fetch(chunk_dkey(key), [data])
        except PyDError as error:
            if error.error.err != -Der.REC2BIG:
                raise
            return False
        if size != memory.size:
            return False
        ctypes.memmove(memory.address, staging.address, size)
        self.touch([key])
        return True

    async def _store(self, items: list[tuple[bytes, Memory]], deadline: float) -> list[Stored]:
        totals = itertools.accumulate(memory.size for _, memory in items)
        fitting = sum(total <= self.quota.quota_bytes for total in totals)
        if fitting < len(items):
            self._report(OSError(errno.EDQUOT, f"{self._title}: a batch is larger than the quota; raise quota_gb"))

        async def reserve(item: tuple[bytes, Memory]) -> bool | None:
            if len(item[0]) > KEY_BYTES_MAX:
                raise ValueError(f"{self._title}: a key has over {KEY_BYTES_MAX} bytes; shorten the model's name")
            return await self.quota.reserve(Chunk(item[0], item[1].size))

        # Last first: a chunk is useless without those before it, so it should be evicted before them.
        present = (await self._each(reserve, items[:fitting][::-1], deadline, None))[::-1]
        outcomes = [Stored.ALREADY if found else Stored.NO for found in present] + [Stored.NO] * (len(items) - fitting)
        reserved = [index for index, found in enumerate(present) if found is False]
        written = await self._transfer(self._store_one, [items[index] for index in reserved], deadline, Stored.NO)
        for index, outcome in zip(reserved, written):
            outcomes[index] = outcome
        return outcomes

    async def _store_one(self, lane: Lane, key: bytes, memory: Memory) -> Stored:
        staging = lane.staging(memory.size)
        ctypes.memmove(staging.address, memory.address, memory.size)
        room = Value.of(room_akey(memory.size), b"\1", AKEY_UPDATE)
        data = Value(DATA, staging.address, memory.size, staging, AKEY_INSERT)
        try:
            await self._records(lane).update(chunk_dkey(key), [room, data], PER_AKEY)
        except PyDError as error:
            if error.error.err not in (-Der.EXIST, -Der.NONEXIST):
                raise
            # Another writer was faster, or the reservation is evicted.
            return Stored.ALREADY if error.error.err == -Der.EXIST else Stored.NO
        return Stored.NOW

    async def _delete_one(self, key: bytes) -> int:
        records = self._records(self._lane)
        (size,) = await records.sizes(chunk_dkey(key), DATA)
        if size:
            await records.punch(chunk_dkey(key))
        return size

    async def _mark(self, key: bytes) -> None:
        try:
            await self._records(self._lane).update(chunk_dkey(key), [Value.of(USED, b"\1")], DKEY_UPDATE | AKEY_INSERT)
        except PyDError as error:
            if error.error.err not in (-Der.EXIST, -Der.NONEXIST):
                raise

    async def _read_usage(self, _: None) -> None:
        self.quota.used_bytes = (await Head.read(self._records(self._lane))).used_bytes

    async def _flush(self) -> None:
        keys = [self._touched.pop() for _ in range(len(self._touched))]
        await self._each(self._mark, keys, self._transfer_deadline(), None)
        await self._each(self._read_usage, [None], self._transfer_deadline(), None)

    async def _keep_up(self) -> None:
        while True:
            await self._flush()
            await asyncio.sleep(UPKEEP_INTERVAL_S)

    def _report(self, error: Exception) -> None:
        self._add_remedy(error)
        # Its frames hold staging buffers.
        self._on_error(error.with_traceback(None))
        is_evicted = isinstance(error, PyDError) and error.error.err == -Der.NO_HDL
        if is_evicted and self._reconnecting.acquire(blocking=False):
            threading.Thread(target=self._reconnect, name="pydaos-reconnect", daemon=True).start()

    def _reconnect(self) -> None:
        try:
            opened = self._open()
            if self._stop.alive:
                self._object = opened
        except PyDError as error:
            self._on_error(error)
        finally:
            # Operations on the old handle are still failing.
            time.sleep(UPKEEP_INTERVAL_S)
            self._reconnecting.release()


def _is_loss(error: Exception) -> bool:
    return isinstance(error, PyDError) and error.error.err in (-Der.RF, -Der.DATA_LOSS)


def _pair(keys: Sequence[bytes], memories: list[Memory]) -> list[tuple[bytes, Memory]]:
    if len(keys) != len(memories) or not all(memory.size for memory in memories):
        raise ValueError(f"{len(keys)} keys and {len(memories)} buffers: give each key one buffer that is not empty")
    return list(zip(keys, memories))


def _stop(lanes: list[Lane]) -> None:
    for lane in lanes:
        lane.stop()
