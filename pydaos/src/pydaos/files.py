"""The open files of `DaosFileSystem`: fsspec's interface with the behaviour of Python's own files."""

from __future__ import annotations

import errno
import io
import os
from typing import Any

from fsspec.spec import AbstractBufferedFile

from .dfs import DfsFile
from .pickling import refuse
from .readahead import AdaptiveReadahead
from .staging import StagedFile
from .streams import ReaderWriter, Writer

_FLAGS = {"r": 0, "w": os.O_CREAT | os.O_TRUNC, "x": os.O_CREAT | os.O_EXCL, "a": os.O_CREAT | os.O_APPEND}
_MODES = {"".join(sorted(kind + rest)): kind + rest for kind in _FLAGS for rest in ("b", "+b")}
#: Bytes in which readline() looks for the end of a line at first.
_LINE_BYTES = 1024


def normal_mode(mode: str) -> str:
    """A binary mode with its letters in the usual order: "r+b" for "rb+"."""
    found = _MODES.get("".join(sorted(mode)))
    if found is None:
        raise ValueError(f"invalid mode {mode!r}: one of r, w, a and x is needed, with or without + and b")
    return found


def _open_raw(fs: Any, path: str, mode: str, autocommit: bool) -> tuple[DfsFile, StagedFile | None]:
    mount, inner = fs._find(path)
    flags = _FLAGS[mode[0]] | (os.O_RDONLY if mode == "rb" else os.O_RDWR)
    if mode[0] == "r":
        return mount.open(inner, flags), None
    if autocommit:
        return mount.create(inner, flags), None
    if mode == "a+b":
        raise io.UnsupportedOperation(f'{path}: a transaction cannot read a file that it appends to; use mode "ab"')
    staged = StagedFile(mount, inner, flags)
    return staged.raw, staged


class _Transactional:
    """The part of a file that fsspec's transactions call."""

    _staged: StagedFile | None = None
    close: Any

    def commit(self) -> None:
        """Closes the file, and puts what a transaction has written in its place."""
        if self._staged:
            try:
                self.close()
                if self._staged.raw._write_failed:
                    raise OSError(errno.EIO, f"{self} is not committed, because a write to it failed; write it again")
                self._staged.commit()
            finally:
                self._staged.discard()

    def discard(self) -> None:
        """Closes the file, and drops what a transaction has written."""
        if self._staged:
            # The raw file is first, so that nothing is flushed.
            self._staged.raw.close()
            self._staged.discard()
            self.close()


class UpdateFile(_Transactional, ReaderWriter):
    """A file in a mode with "+"."""

    def __init__(self, fs: Any, path: str, mode: str, block_size: int | None, autocommit: bool) -> None:
        self.fs, self.path, self._mode = fs, path, mode
        self._raw, self._staged = _open_raw(fs, path, mode, autocommit)
        super().__init__(self._raw, block_size or io.DEFAULT_BUFFER_SIZE)

    @property
    def mode(self) -> str:  # type: ignore[override]
        """The mode that it was opened in."""
        return self._mode

    @property
    def size(self) -> int:
        """Bytes that are stored."""
        return self._raw.size()


class DaosFile(_Transactional, AbstractBufferedFile):
    """A file in mode "rb", "wb", "ab" or "xb".

    It reads with adaptive readahead and follows the file's size, unless `cache_type` names one of fsspec's caches.
    """

    loc: int
    _writer: Writer | None = None

    def __init__(self, fs: Any, path: str, mode: str, *arguments: Any, **kwargs: Any) -> None:
        self._options = (arguments, dict(kwargs))
        if mode == "rb":
            self._raw, _ = _open_raw(fs, path, mode, True)
            if kwargs.get("size") is None:
                kwargs["size"] = self._raw.size()
            super().__init__(fs, path, mode, *arguments, **kwargs)
            # The arguments are block_size, autocommit, cache_type.
            if "cache_type" not in kwargs and len(arguments) < 3:
                self.cache = AdaptiveReadahead(self.blocksize, self._fetch_range, kwargs["size"])
            return
        # Older versions of fsspec do not know "xb".
        super().__init__(fs, path, "wb" if mode == "xb" else mode, *arguments, **kwargs)
        self.mode = mode
        self.closed = True  # unless it opens
        self._raw, self._staged = _open_raw(fs, path, mode, self.autocommit)
        self._writer = Writer(self._raw, self.blocksize)
        self._offset = self._staged.offset if self._staged else 0
        self.closed = False
        self.loc = self.tell()

    def __reduce__(self) -> tuple[Any, ...]:
        if self.mode != "rb" or self.closed:
            refuse(self, "only a file that is open for reading can be sent")
        return _reopen, (self.fs, self.path, self.loc, *self._options)

    def __hash__(self) -> int:
        return super().__hash__() if self.mode == "rb" else id(self)

    def _check_open(self) -> None:
        if self.closed:
            raise ValueError(f"I/O operation on closed file {self.path}")

    def _check_readable(self) -> None:
        self._check_open()
        if self._writer:
            raise io.UnsupportedOperation(f"{self.path} is not open for reading")

    def _checked_writer(self) -> Writer:
        if not self._writer:
            raise io.UnsupportedOperation(f"{self.path} is not open for writing")
        return self._writer

    def _refresh_size(self) -> None:
        if isinstance(self.cache, AdaptiveReadahead):
            self.size = self._raw.size()
            self.cache.resize(self.size)

    def _fetch_range(self, start: int, end: int) -> bytes:
        content = bytearray(max(0, min(end, self.size) - start))
        return bytes(memoryview(content)[: self._raw.pread_into(content, start)])

    def read(self, length: int | None = -1) -> bytes:
        """Reads `length` bytes, or up to the end."""
        self._check_readable()
        length = -1 if length is None else int(length)
        if length < 0 or self.loc + length > self.size:
            self._refresh_size()
        end = self.size if length < 0 else min(self.size, self.loc + length)
        data = self.cache._fetch(self.loc, end) if end > self.loc else b""
        self.loc += len(data)
        return data

    def readline(self, size: int | None = -1) -> bytes:
        """Reads a line, or its first `size` bytes."""
        self._check_readable()
        line = b""
        while not line.endswith(b"\n"):
            wanted = max(_LINE_BYTES, len(line))
            if size is not None and size >= 0:
                wanted = min(wanted, size - len(line))
            # Asking for more than the known size costs a round trip.
            part = self.read(min(wanted, self.size - self.loc) if self.loc < self.size else wanted)
            if not part:
                break
            used = part.find(b"\n") + 1 or len(part)
            self.loc -= len(part) - used
            line += part[:used]
        return line

    def readlines(self, hint: int | None = -1) -> list[bytes]:
        """Reads all lines, or until they have more than `hint` bytes."""
        if hint is None or hint <= 0:
            return io.BytesIO(self.read()).readlines()
        return io.IOBase.readlines(self, hint)

    def write(self, data: Any) -> int:
        """Writes a buffer; the number of its bytes."""
        count = self._checked_writer().write(data)
        self.loc += count
        return count

    def truncate(self, size: int | None = None) -> int:
        """Cuts or extends the file."""
        writer = self._checked_writer()
        self._check_seekable()
        return writer.truncate(size)

    def flush(self, force: bool = False) -> None:
        """Stores all that was written. fsspec's `force` asks for no more than that."""
        self._check_open()
        if self._writer:
            self._writer.flush()

    def writable(self) -> bool:
        """Whether it is open for writing."""
        return self._writer is not None and not self.closed

    def seekable(self) -> bool:
        """True, but for an append in a transaction: its place is only known at the commit."""
        return not (self._staged and self.mode == "ab")

    def _check_seekable(self) -> None:
        self._check_open()
        if not self.seekable():
            raise io.UnsupportedOperation(f"{self.path} is appended to in a transaction: it can only be written")

    def seek(self, loc: int, whence: int = os.SEEK_SET) -> int:
        """Sets the position; returns it."""
        self._check_seekable()
        if self._writer:
            self.loc = self._writer.seek(loc, whence)
            return self.loc
        if whence == os.SEEK_END:
            self._refresh_size()
        if int(loc) + {os.SEEK_CUR: self.loc, os.SEEK_END: self.size}.get(whence, 0) < 0:
            # Both an OSError, as zipfile expects of a local file, and fsspec's ValueError.
            raise io.UnsupportedOperation(errno.EINVAL, "seek before the start of the file", self.path)
        return super().seek(loc, whence)

    def tell(self) -> int:
        """The position."""
        return self._offset + self._writer.tell() if self._writer and not self.closed else self.loc

    def close(self) -> None:
        """Writes what is left and releases the file."""
        if self.closed or getattr(self, "_unclosable", False):
            return
        try:
            if self._writer:
                self._writer.close()
            else:
                super().close()
        finally:
            self.closed = True
            if hasattr(self, "_raw"):
                self._raw.close()


def _reopen(fs: Any, path: str, position: int, arguments: tuple[Any, ...], options: dict[str, Any]) -> DaosFile:
    file = DaosFile(fs, path, "rb", *arguments, **options)
    file.seek(position)
    return file
