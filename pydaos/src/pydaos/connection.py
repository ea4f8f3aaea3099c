"""A libdfs mount with a reference count: it stays connected until its `Dfs` and all its open files are done with it.

Python's own count is not enough. At exit, and in a garbage cycle, a file may be flushed after its `Dfs` was finalized.
"""

from __future__ import annotations

import ctypes
import os
from functools import cached_property

from . import library
from .errors import check_errno
from .library import dfs
from .pool import container_uuid
from .reasons import reported
from .structs import DaosHandle


class Connection:
    """`handle` is the dfs_t and `coh` its container handle. The creator holds the first reference."""

    def __init__(self, pool: str, cont: str, flags: int) -> None:
        name = f"{pool}/{cont}"
        if pool is None or cont is None or "\0" in name:
            raise ValueError(f"the labels or UUIDs of a pool and a container are needed, not {name!r}")
        mount, coh = ctypes.c_void_p(), DaosHandle()
        with reported():
            check_errno(dfs.dfs_init(), name)
            code = dfs.dfs_connect(os.fsencode(pool), None, os.fsencode(cont), flags, None, ctypes.byref(mount))
        if code != 0:
            dfs.dfs_fini()
        check_errno(code, name)
        check_errno(dfs.dfs_cont_get(mount, ctypes.byref(coh)), name)
        self.handle: int | None = mount.value
        self.coh: int = coh.cookie
        self.forks = library.forks
        self._detachments = library.detachments
        # One entry for each reference: whether it is the last. A list needs no lock, which a fork might leave taken.
        self._references = [True]

    @cached_property
    def uuid(self) -> str:
        """The container's UUID."""
        return container_uuid(self.coh)

    @property
    def is_detached(self) -> bool:
        """Whether this process has left its system."""
        return self._detachments != library.detachments

    def acquire(self) -> Connection:
        """Adds a reference."""
        self._references.append(False)
        return self

    def release(self) -> None:
        """Drops a reference, and disconnects with the last."""
        if self._references.pop():
            handle, self.handle = self.handle, None
            dfs.dfs_cont_put(handle, self.coh)
            dfs.dfs_disconnect(handle)
            # Else it would end a reference to the next system.
            if not self.is_detached:
                dfs.dfs_fini()

    def is_usable(self) -> bool:
        """False once the handle was evicted or the container destroyed."""
        root = ctypes.c_void_p()
        if dfs.dfs_lookup(self.handle, b"/", os.O_RDONLY, ctypes.byref(root), None, None) != 0:
            return False
        dfs.dfs_release(root)
        return True
