"""Buffered streams over a `DfsFile`: they store what they hold also when the program never closes them."""

from __future__ import annotations

import atexit
import contextlib
import io
import weakref
from typing import Any, NoReturn

from .dfs import DfsFile
from .pickling import refuse

_unclosed: weakref.WeakValueDictionary[int, Any] = weakref.WeakValueDictionary()


def flush_at_exit(stream: io.IOBase) -> None:
    """Has a stream flushed before the interpreter tears down the modules that this needs."""
    _unclosed[id(stream)] = stream


@atexit.register
def flush_all() -> None:
    """Flushes those that are still open."""
    with contextlib.ExitStack() as each:
        for stream in list(_unclosed.values()):
            # A stream that was detached raises ValueError.
            with contextlib.suppress(ValueError):
                if not stream.closed:
                    each.callback(stream.flush)


class Writer(io.BufferedWriter):
    """A stream that writes. It never splits a write(), so each is appended whole."""

    def __init__(self, raw: DfsFile, buffer_size: int = io.DEFAULT_BUFFER_SIZE) -> None:
        super().__init__(raw, buffer_size)
        raw._is_buffered = True
        flush_at_exit(self)

    def __reduce__(self) -> NoReturn:
        refuse(self, "send the path, and open it there")


class ReaderWriter(io.BufferedRandom):
    """A stream that reads and writes."""

    def __init__(self, raw: DfsFile, buffer_size: int) -> None:
        super().__init__(raw, buffer_size)
        raw._is_buffered = True
        flush_at_exit(self)

    def __reduce__(self) -> NoReturn:
        refuse(self, "send the path, and open it there")
