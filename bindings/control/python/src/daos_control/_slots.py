"""A bound on concurrent requests, whose connections pass to the calls that wait.

Handshakes cost a server far more than most requests do, and many at once starve each other and its heartbeats.
"""

from __future__ import annotations

import threading
import time

from ._connections import Connection

REQUESTS_MAX = 8


class Slots:
    """Those of one method, so that long creations don't hold up queries. No connection is kept unless a call waits for it."""

    def __init__(self) -> None:
        self._free = threading.Semaphore(REQUESTS_MAX)
        self._lock = threading.Lock()
        self._waiting = 0
        self._spare: list[Connection] = []

    def acquire(self, deadline_s: float) -> Connection | None:
        """Takes a slot, or raises TimeoutError. Returns a connection that has just had a reply, if there is one."""
        with self._lock:
            self._waiting += 1
        is_taken = False
        try:
            is_taken = self._free.acquire(timeout=max(0, deadline_s - time.monotonic()))
        finally:
            with self._lock:
                self._waiting -= 1
                connection = self._spare.pop() if is_taken and self._spare else None
                self._trim()
        if not is_taken:
            raise TimeoutError
        return connection

    def release(self, connection: Connection | None) -> None:
        if connection:
            with self._lock:
                self._spare.append(connection)
                self._trim()
        self._free.release()

    def _trim(self) -> None:
        while len(self._spare) > self._waiting:
            self._spare.pop().close()
