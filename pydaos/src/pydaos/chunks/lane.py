"""Lanes: threads that run asyncio over a DAOS event queue.

libdaos cannot abort an operation. A coroutine that is cancelled leaves its operation in flight, and the lane goes on
polling it and holding its memory until it ends. So the library is only ever given memory of ours, never a caller's:
chunks pass through staging buffers, at the cost of one copy. What is in flight is bounded by `OPERATIONS_MAX` and
`STAGING_BYTES_MAX`; beyond them, calls fail at once.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import ctypes
import mmap
import selectors
import threading
from collections.abc import Callable, Coroutine
from typing import Any, TypeVar

from ..errors import PyDError, check
from ..library import daos
from ..structs import DaosEvent, DaosHandle

T = TypeVar("T")

OPERATIONS_MAX = 16384
#: One buffer may go beyond it.
STAGING_BYTES_MAX = 512 << 20
#: Kept for reuse: new memory takes a page fault for each 4 KiB.
IDLE_BYTES_MAX = 128 << 20
#: Another thread cannot wake a poll, so this is how long its work may wait.
POLL_US = 500
DER_BUSY = -1012
_POLLED_MAX = 64


class _Queue(selectors.DefaultSelector):  # type: ignore[misc, valid-type]
    """The selector of a lane's event loop. While operations are in flight, it waits in the event queue."""

    def __init__(self) -> None:
        super().__init__()
        handle = DaosHandle()
        check(daos.daos_eq_create(ctypes.byref(handle)), "no event queue")
        self.handle: int = handle.cookie
        #: By the event's address: the event, the future of its code, and what the operation works on.
        self.in_flight: dict[int, tuple[DaosEvent, asyncio.Future[int], object]] = {}
        self._idle: list[DaosEvent] = []
        self._ended: Any = (ctypes.c_void_p * _POLLED_MAX)()

    def launch(self, function: Callable[..., int], arguments: tuple, future: asyncio.Future[int], held: object) -> None:
        if len(self.in_flight) >= OPERATIONS_MAX:
            raise PyDError(f"{OPERATIONS_MAX} requests have no reply yet; see `dmg system query`", DER_BUSY)
        if not self._idle:
            event = DaosEvent()
            check(daos.daos_event_init(ctypes.byref(event), self.handle, None), "no event")
            self._idle.append(event)
        address = ctypes.addressof(self._idle[-1])
        if code := function(*arguments, address):
            future.set_result(code)
        else:
            self.in_flight[address] = (self._idle.pop(), future, (arguments, held))

    def poll(self, timeout_us: int) -> None:
        count = daos.daos_eq_poll(self.handle, 1, timeout_us, _POLLED_MAX, self._ended)
        if count < 0:
            # The library was finalised, which has ended the operations.
            ended = [(address, count) for address in self.in_flight]
        else:
            ended = [(address, self.in_flight[address][0].ev_error) for address in self._ended[:count]]
        for address, code in ended:
            event, future, _ = self.in_flight.pop(address)
            self._idle.append(event)
            if not future.cancelled():
                future.set_result(code)

    def select(self, timeout: float | None = None) -> list:
        if not self.in_flight:
            return super().select(timeout)
        self.poll(0 if timeout == 0 else POLL_US)
        return super().select(0)


class Staging:
    """A buffer of a lane. It goes back there with its last reference, which may be that of an abandoned operation."""

    def __init__(self, lane: Lane, memory: ctypes.Array) -> None:
        self._lane = lane
        self._memory = memory
        self.address = ctypes.addressof(memory)
        lane.lent_bytes += len(memory)

    def __del__(self) -> None:
        lane = self._lane
        lane.lent_bytes -= len(self._memory)
        if not lane.idle or sum(map(len, lane.idle)) + len(self._memory) <= IDLE_BYTES_MAX:
            lane.idle.append(self._memory)


class Lane:
    """A thread with an event loop. Only `submit` and `stop` are for other threads."""

    def __init__(self, name: str) -> None:
        self.idle: list[ctypes.Array] = []
        self.lent_bytes = 0
        self._queue = _Queue()
        self._loop = asyncio.SelectorEventLoop(self._queue)
        threading.Thread(target=self._run, name=name, daemon=True).start()

    def submit(self, work: Coroutine[Any, Any, T]) -> concurrent.futures.Future[T]:
        """Runs a coroutine on this lane."""
        return asyncio.run_coroutine_threadsafe(work, self._loop)

    def stop(self) -> None:
        """Cancels the coroutines. The thread ends later, with the last operation in flight."""
        self._loop.call_soon_threadsafe(self._loop.stop)

    def call(self, function: Callable[..., int], *arguments: object, held: object = None) -> asyncio.Future[int]:
        """Launches a C function whose last parameter is an event; its code. `held` lives until it has ended."""
        future = self._loop.create_future()
        self._queue.launch(function, arguments, future, held)
        return future

    def staging(self, size: int) -> Staging:
        """A buffer of at least this size."""
        if self.lent_bytes >= STAGING_BYTES_MAX:
            raise PyDError("all staging buffers wait for replies; see `dmg system query`", DER_BUSY)
        while self.idle:
            if size <= len(memory := self.idle.pop()) <= 2 * size:
                return Staging(self, memory)
        mapping = mmap.mmap(-1, size, flags=mmap.MAP_PRIVATE)
        # Kernels without transparent huge pages refuse it.
        with contextlib.suppress(OSError):
            mapping.madvise(mmap.MADV_HUGEPAGE)
        return Staging(self, (ctypes.c_char * size).from_buffer(mapping))

    def _run(self) -> None:
        self._loop.run_forever()
        if tasks := asyncio.all_tasks(self._loop):
            for task in tasks:
                task.cancel()
            self._loop.run_until_complete(asyncio.gather(*tasks, return_exceptions=True))
        while self._queue.in_flight:
            self._queue.poll(-1)
        daos.daos_eq_destroy(self._queue.handle, 1)
        self._loop.close()
        self.idle.clear()
