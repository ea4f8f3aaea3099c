"""Dentry cache of a data set: open directories by path, so that opening a file takes one request at any depth.

An open directory follows a rename, so the cache may lead to files that no longer have the path. It is emptied after
each pass over the data set, after `LIFETIME_S`, and when a file is found by its path but not through the cache.
Cost: one request for each directory between two of these. There is no lock, which a fork might leave taken: a thread
holds the directory that it uses, and the last holder releases it.
"""

from __future__ import annotations

import contextlib
import ctypes
import os
import stat
import time
import weakref
from collections import OrderedDict

from .connection import Connection
from .dfs import Dfs, DfsFile, _absolute
from .library import dfs

LIFETIME_S = 60.0


class _Directory:
    """An open directory, which keeps its mount connected."""

    def __init__(self, connection: Connection, node: int) -> None:
        self.connection = connection.acquire()
        self.node = node
        weakref.finalize(self, _release, connection, node)

    def entry(self, name: bytes, kind: int) -> int | None:
        """Opens an entry of this file type. None for a symbolic link and for any error: the path then decides."""
        node, mode = ctypes.c_void_p(), ctypes.c_uint32()
        places = (ctypes.byref(node), ctypes.byref(mode), None)
        if dfs.dfs_lookup_rel(self.connection.handle, self.node, name, os.O_RDONLY | os.O_NOFOLLOW, *places) != 0:
            return None
        if stat.S_IFMT(mode.value) != kind:
            dfs.dfs_release(node)
            return None
        return node.value


def _release(connection: Connection, node: int) -> None:
    dfs.dfs_release(node)
    connection.release()


class Directories:
    """Opens files for reading, through the `capacity` directories that were used last."""

    def __init__(self, mount: Dfs, capacity: int) -> None:
        self._mount = mount
        self._capacity = capacity
        self.clear()

    def __reduce__(self) -> tuple:
        return Directories, (self._mount, self._capacity)

    def clear(self) -> None:
        """Has all paths resolved again."""
        self._open: OrderedDict[bytes, _Directory] = OrderedDict()
        self._expiry = time.monotonic() + LIFETIME_S
        self._handle = self._mount.handle

    def open(self, path: str) -> DfsFile:
        """Opens a file, and raises, as `Dfs.open` does."""
        if self._capacity == 0:
            return self._mount.open(path)
        # The mount is another after a fork or a lost connection.
        if self._handle != self._mount.handle or time.monotonic() >= self._expiry:
            self.clear()
        above, name = os.path.split(_absolute(path))
        directory = self._directory(above, path)
        node = directory.entry(name, stat.S_IFREG)
        if node is not None:
            return DfsFile(self._mount, path, os.O_RDONLY, None, 0, 0, node)
        file = self._mount.open(path)
        if (link := directory.entry(name, stat.S_IFLNK)) is None:
            self.clear()
        else:
            dfs.dfs_release(link)
        return file

    def _directory(self, path: bytes, file: str) -> _Directory:
        """Opens those of the directories down to `path` that are not open. Errors name `file`."""
        opened, missing = self._open, []
        while (directory := opened.pop(path, None)) is None and path != b"/":
            missing.append(path)
            path = os.path.dirname(path)
        opened[path] = directory = directory or self._by_path(path, file)
        for path in reversed(missing):
            name = os.path.basename(path)
            node = None if name in (b".", b"..") else directory.entry(name, stat.S_IFDIR)
            directory = self._by_path(path, file) if node is None else _Directory(directory.connection, node)
            opened[path] = directory
        with contextlib.suppress(KeyError):
            while len(opened) > self._capacity:
                opened.popitem(last=False)
        return directory

    def _by_path(self, path: bytes, file: str) -> _Directory:
        try:
            node, _ = self._mount._lookup(os.fsdecode(path), os.O_RDONLY)
        except OSError as error:
            error.filename = file
            raise
        return _Directory(self._mount._connection, node)
