"""Staged writes: data goes to a hidden entry beside its destination, and gets there by a commit or never."""

from __future__ import annotations

import contextlib
import errno
import os
import re
import stat
import uuid

from .dfs import Dfs
from .errors import check_errno

_NAME = re.compile(r"\.pydaos-[0-9a-f]{32}\.part")


def staging_path(path: str) -> str:
    """A new name in the directory of `path`."""
    return os.path.join(os.path.dirname(path), f".pydaos-{uuid.uuid4().hex}.part")


def is_staged(name: str) -> bool:
    """Whether listings leave an entry out."""
    return _NAME.fullmatch(name) is not None


class StagedFile:
    """What a transaction writes to one path. `raw` takes the data, which is expected to begin at `offset`."""

    def __init__(self, mount: Dfs, path: str, flags: int) -> None:
        self._mount, self._path, self._flags = mount, path, flags
        if flags & os.O_EXCL and mount.probe(path, follow=False):
            check_errno(errno.EEXIST, path)
        old = mount.probe(path)
        if old and stat.S_ISDIR(old.st_mode):
            check_errno(errno.EISDIR, path)
        self.offset: int = old.st_size if old and flags & os.O_APPEND else 0
        mode = old.st_mode & 0o777 if old else None
        self.raw = mount.create(staging_path(path), flags | os.O_EXCL, mode)
        self._pending = True

    def commit(self) -> None:
        """Publishes the data. If that fails, it is discarded."""
        if not self._pending:
            return
        try:
            if self._flags & os.O_APPEND:
                with self._mount.open(self.raw.name) as staged, self._mount.open(self._path, self._flags) as file:
                    file.write(staged.read())
            else:
                self._rename()
                self._pending = False
        finally:
            self.discard()

    def _rename(self) -> None:
        with contextlib.ExitStack() as undo:
            if self._flags & os.O_EXCL:
                # dfs_move() always replaces, so an empty file claims the name first.
                self._mount.open(self._path, self._flags).close()
                undo.callback(self._mount.remove, self._path)
            self._mount.move(self.raw.name, self._path)
            undo.pop_all()

    def discard(self) -> None:
        """Drops the data."""
        if self._pending:
            self._pending = False
            with contextlib.suppress(FileNotFoundError):
                self._mount.remove(self.raw.name)
