"""A bound on concurrent requests, whose connections pass to the calls that wait.

Handshakes cost a server far more than most requests do, and many at once starve each other and its heartbeats.
"""

from __future__ import annotations

import collections
import queue
import threading
import time
from collections.abc import Hashable

from ._connections import Connection

REQUESTS_MAX = 8


class Slots:
    """Slots for each key, first come, first served. No connection is kept unless a call waits for it."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._taken: collections.Counter[Hashable] = collections.Counter()
        self._waiting: dict[Hashable, collections.deque[queue.SimpleQueue[Connection | None]]] = {}

    def acquire(self, key: Hashable, deadline_s: float) -> Connection | None:
        """Takes a slot, or raises TimeoutError. Returns a connection that has just had a reply, if there is one."""
        handover: queue.SimpleQueue[Connection | None] = queue.SimpleQueue()
        with self._lock:
            if self._taken[key] < REQUESTS_MAX:
                self._taken[key] += 1
                return None
            self._waiting.setdefault(key, collections.deque()).append(handover)
        try:
            return handover.get(timeout=max(0, deadline_s - time.monotonic()))
        except BaseException as error:
            with self._lock:
                is_waiting = handover in self._waiting.get(key, ())
                if is_waiting:
                    self._waiting[key].remove(handover)
            if not is_waiting:
                self.release(key, None if handover.empty() else handover.get())
            if isinstance(error, queue.Empty):
                raise TimeoutError from None
            raise

    def release(self, key: Hashable, connection: Connection | None) -> None:
        with self._lock:
            if waiting := self._waiting.get(key):
                waiting.popleft().put(connection)
                return
            self._taken[key] -= 1
            if not self._taken[key]:
                del self._taken[key]
                self._waiting.pop(key, None)
        if connection:
            connection.close()
