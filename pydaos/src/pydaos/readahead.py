"""Adaptive readahead: the window is small after a seek, and doubles up to the block size while reads are sequential."""

from __future__ import annotations

from collections.abc import Callable

from fsspec.caching import BaseCache

_WINDOW_BYTES_MIN = 32 << 10


class AdaptiveReadahead(BaseCache):
    """A cache for fsspec's files that holds one range."""

    name = "adaptive"

    def __init__(self, blocksize: int, fetcher: Callable[[int, int], bytes], size: int) -> None:
        super().__init__(blocksize, fetcher, size)
        self.size = size
        self._start, self._data, self._window = 0, b"", 0

    def resize(self, size: int) -> None:
        """Follows a file that has grown or shrunk."""
        if size < self.size:
            self._data = b""
        self.size = size

    def _fetch(self, start: int | None, stop: int | None) -> bytes:
        start, stop = start or 0, self.size if stop is None else min(stop, self.size)
        if start >= stop:
            return b""
        end = self._start + len(self._data)
        if self._start <= start and stop <= end:
            return self._data[start - self._start : stop - self._start]
        is_sequential = self._start <= start <= end
        kept = self._data[start - self._start :] if is_sequential else b""
        self._window = min(self.blocksize, max(_WINDOW_BYTES_MIN, 2 * self._window if is_sequential else 0))
        first = start + len(kept)
        self._start, self._data = start, kept + self.fetcher(first, max(stop, first + self._window))
        return self._data[: stop - start]
