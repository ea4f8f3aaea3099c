"""libdfs on a container handle of its own. `pydaos.dfs` caches its handles, which would block rollbacks and receives."""

import contextlib
import os
import stat
from collections.abc import Iterator
from ctypes import addressof, byref, c_uint32, c_uint64, c_void_p, create_string_buffer

from pydaos.errors import Der, check, check_errno
from pydaos.library import Library, daos, dfs
from pydaos.memory import Memory, Pieces
from pydaos.structs import Anchor, ArrayIod, DaosObjId, Dirent, EpochRange, Stat

KIB = 1 << 10
MIB = 1 << 20
#: DAOS_PC_RW and DAOS_COO_RW.
READ_WRITE = 2
DAOS_SNAP_OPT_CR = 1
DFS_MAX_FSIZE = (1 << 64) - 1
#: Fills read buffers, so that a hole has to be zeroed by the library.
UNREAD = b"\xaa"

more_daos = Library("libdaos.so.2", daos_cont_aggregate="hqp", daos_cont_rollback="hqp", daos_oclass_name2id="s")
more_dfs = Library("libdfs.so", dfs_mount="hhip", dfs_mount_snap="hhiqsp", dfs_umount="p")


class Node(contextlib.AbstractContextManager):
    """An open file or directory."""

    def __init__(self, mount: c_void_p, node: c_void_p, path: str) -> None:
        self.mount = mount
        self.node = node
        self.path = path

    def __exit__(self, *_details: object) -> None:
        self.close()

    def close(self) -> None:
        check_errno(dfs.dfs_release(self.node), self.path)

    def oid(self) -> str:
        oid = DaosObjId()
        check_errno(dfs.dfs_obj2id(self.node, byref(oid)), self.path)
        return f"{oid.hi}.{oid.lo}"

    def size(self) -> int:
        size = c_uint64()
        check_errno(dfs.dfs_get_size(self.mount, self.node, byref(size)), self.path)
        return size.value

    def write(self, offset: int, data: bytes) -> None:
        memory = Memory(data)
        pieces = Pieces(memory.address, memory.size)
        check_errno(dfs.dfs_write(self.mount, self.node, byref(pieces.sgl), offset, None), self.path)

    def punch(self, offset: int, length: int) -> None:
        check_errno(dfs.dfs_punch(self.mount, self.node, offset, length), self.path)

    def truncate(self, size: int) -> None:
        self.punch(size, DFS_MAX_FSIZE)

    def read(self, offset: int, length: int) -> bytes:
        buffer = create_string_buffer(UNREAD * length, length)
        pieces = Pieces(addressof(buffer), length)
        size = c_uint64()
        check_errno(dfs.dfs_read(self.mount, self.node, byref(pieces.sgl), offset, byref(size), None), self.path)
        return buffer.raw[: size.value]

    def read_in(self, transaction: c_uint64, length: int) -> bytes | None:
        """The first bytes at the epoch of a transaction; None if that has to restart."""
        array = c_uint64()
        check_errno(dfs.dfs_get_file_oh(self.node, byref(array)), self.path)
        buffer = create_string_buffer(UNREAD * length, length)
        pieces = Pieces(addressof(buffer), length)
        extent = (c_uint64 * 2)(0, length)
        iod = ArrayIod(1, addressof(extent))
        code = daos.daos_array_read(array, transaction, byref(iod), byref(pieces.sgl), None)
        if code == -Der.TX_RESTART:
            return None
        check(code, self.path)
        return buffer.raw[: iod.arr_nr_read]


class Mount(contextlib.AbstractContextManager):
    """A mounted container, or its snapshot of an epoch. Paths have no leading slash."""

    def __init__(self, pool: str, label: str, epoch: int | None = None) -> None:
        self.pool = pool
        self.label = label
        self.poh = c_uint64()
        self.coh = c_uint64()
        self.dfs = c_void_p()
        self.access = os.O_RDONLY if epoch else os.O_RDWR
        check(daos.daos_init(), "daos_init")
        check(daos.daos_pool_connect2(pool.encode(), None, READ_WRITE, byref(self.poh), None, None), pool)
        check(daos.daos_cont_open2(self.poh, label.encode(), READ_WRITE, byref(self.coh), None, None), label)
        if epoch:
            check_errno(more_dfs.dfs_mount_snap(self.poh, self.coh, self.access, epoch, None, byref(self.dfs)), label)
        else:
            check_errno(more_dfs.dfs_mount(self.poh, self.coh, self.access, byref(self.dfs)), label)

    def __exit__(self, *_details: object) -> None:
        self.close()

    def close(self) -> None:
        check_errno(more_dfs.dfs_umount(self.dfs), self.label)
        check(daos.daos_cont_close(self.coh, None), self.label)
        check(daos.daos_pool_disconnect(self.poh, None), self.pool)

    def open(self, path: str) -> Node:
        node = c_void_p()
        check_errno(dfs.dfs_lookup(self.dfs, os.fsencode(f"/{path}"), self.access, byref(node), None, None), path)
        return Node(self.dfs, node, path)

    @contextlib.contextmanager
    def entry(self, path: str) -> Iterator[tuple[c_void_p, bytes]]:
        """The open parent directory, and the name in it."""
        directory, name = os.path.split(path)
        with self.open(directory) as parent:
            yield parent.node, os.fsencode(name)

    def create(self, path: str) -> Node:
        """An empty file; one that exists is truncated."""
        node = c_void_p()
        flags = os.O_RDWR | os.O_CREAT | os.O_TRUNC
        with self.entry(path) as entry:
            check_errno(dfs.dfs_open(self.dfs, *entry, stat.S_IFREG | 0o644, flags, 0, 0, None, byref(node)), path)
        return Node(self.dfs, node, path)

    def mkdir(self, path: str) -> None:
        with self.entry(path) as entry:
            check_errno(dfs.dfs_mkdir(self.dfs, *entry, 0o755, 0), path)

    def remove(self, path: str) -> None:
        """Removes an entry with all that is below it."""
        with self.entry(path) as entry:
            check_errno(dfs.dfs_remove(self.dfs, *entry, True, None), path)

    def rename(self, old: str, new: str) -> None:
        with self.entry(old) as source, self.entry(new) as target:
            check_errno(dfs.dfs_move(self.dfs, *source, *target, None), old)

    def listing(self, path: str) -> dict[str, Stat]:
        """The attributes of a directory's entries, by their paths."""
        found = {}
        anchor = Anchor()
        with self.open(path) as directory:
            while not anchor.at_end:
                count = c_uint32(64)
                names = (Dirent * count.value)()
                stats = (Stat * count.value)()
                check_errno(dfs.dfs_readdirplus(self.dfs, directory.node, byref(anchor), byref(count), names, stats), path)
                found.update({os.path.join(path, os.fsdecode(names[at].d_name)): stats[at] for at in range(count.value)})
        return found

    def allocate_oids(self, count: int) -> int:
        first = c_uint64()
        check(daos.daos_cont_alloc_oids(self.coh, count, byref(first), None), self.label)
        return first.value

    def new_oid(self, oclass: str) -> str:
        oid = DaosObjId(self.allocate_oids(1), 0)
        check(daos.daos_obj_generate_oid2(self.coh, byref(oid), 0, more_daos.daos_oclass_name2id(oclass.encode()), 0, 0), oclass)
        return f"{oid.hi}.{oid.lo}"

    @contextlib.contextmanager
    def transaction(self) -> Iterator[c_uint64]:
        handle = c_uint64()
        check(daos.daos_tx_open(self.coh, byref(handle), 0, None), self.label)
        try:
            yield handle
        finally:
            check(daos.daos_tx_close(handle, None), self.label)

    def snapshot(self) -> int:
        epoch = c_uint64()
        check(daos.daos_cont_create_snap_opt(self.coh, byref(epoch), None, DAOS_SNAP_OPT_CR, None), self.label)
        return epoch.value

    def destroy_snapshot(self, epoch: int) -> None:
        check(daos.daos_cont_destroy_snap(self.coh, EpochRange(epoch, epoch), None), self.label)

    def rollback(self, epoch: int) -> None:
        check(more_daos.daos_cont_rollback(self.coh, epoch, None), self.label)

    def aggregate(self) -> None:
        check(more_daos.daos_cont_aggregate(self.coh, 0, None), self.label)
