"""POSIX containers by path, over libdfs. Errors are OSError with the errno and the path.

Nothing is cached: each call sees what other processes did before it.
"""

import contextlib
import ctypes
import errno
import io
import operator
import os
import stat
import weakref

from . import flight, library
from .append import append
from .client import DaosClient
from .connection import Connection
from .errors import check_errno as _raise
from .library import dfs
from .memory import Memory, Pieces
from .pickling import refuse
from .reasons import explained
from .structs import Anchor, DaosHandle, DaosObjId, Dirent, Stat

_REST_OF_FILE = (1 << 64) - 1  # DFS_MAX_FSIZE
_SET_MODE, _SET_ATIME, _SET_MTIME = 1, 2, 4  # DFS_SET_ATTR_
#: Entries listed at once.
_BATCH_ENTRIES = 256
_NAME_BYTES_MAX = 255
#: Errors which say that a path leads nowhere.
_ABSENT = (errno.ENOENT, errno.ENOTDIR, errno.ELOOP)


def umask() -> int:
    """The umask of this process, which libdfs does not apply."""
    with contextlib.suppress(OSError), open("/proc/self/status", "rb") as status:
        for line in status:
            if line.startswith(b"Umask:"):
                return int(line.split()[1], 8)
    # Other threads see this mask for a moment, so it is a strict one.
    mask = os.umask(0o077)
    os.umask(mask)
    return mask


class Dfs:
    """A mounted container. Paths begin at its root, with or without a slash.

    New entries get the `mode` that is given, and follow the umask without one.
    """

    def __init__(self, pool, cont, flags=os.O_RDWR):
        self._dc = DaosClient()
        self._names = (pool, cont, flags)
        self._flags = flags
        self._connect()

    def _connect(self):
        # An earlier connection is kept: other threads may be using it.
        self._connection = Connection(*self._names)
        weakref.finalize(self, self._connection.release)

    @property
    def handle(self):
        """The mount. A forked child connects anew, or its files would take the object numbers of its parent's."""
        if self._connection.forks != library.forks or self._connection.handle is None or self._connection.is_detached:
            self._connect()
        return self._connection.handle

    @property
    def writable(self) -> bool:
        """Whether it is mounted for writing."""
        return self._flags & os.O_ACCMODE == os.O_RDWR

    def uuid(self) -> str:
        """The container's UUID."""
        with self.lookup("/"):
            return self._connection.uuid

    def _lookup(self, path: str, flags: int) -> tuple:
        """(open object, mode). Every call by path begins here, so this is where a lost connection is replaced."""
        node, mode = ctypes.c_void_p(), ctypes.c_uint32()
        arguments = (_absolute(path), flags, ctypes.byref(node), ctypes.byref(mode), None)
        handle = self.handle
        code = dfs.dfs_lookup(handle, *arguments)
        # EINVAL is also what libdfs makes of DER_NO_HDL.
        if code == errno.EINVAL and not self._connection.is_usable():
            self._connect()
        if code != 0 and handle != self.handle:
            code = dfs.dfs_lookup(self.handle, *arguments)
        _raise(code, path)
        return node.value, mode.value

    def __reduce__(self):
        # Another process connects by itself.
        return Dfs, self._names

    @contextlib.contextmanager
    def lookup(self, path, flags=os.O_RDONLY):
        """The object at a path, open within the block."""
        node, _ = self._lookup(path, flags)
        try:
            yield node
        finally:
            dfs.dfs_release(node)

    @contextlib.contextmanager
    def parent(self, path):
        """(object of the directory, name in it) of a path."""
        head, name = os.path.split(_absolute(path))
        if not name:
            raise OSError(errno.EBUSY, "this is the root of the container", path)
        if name in (b".", b".."):
            raise OSError(errno.EINVAL, 'the path ends in "." or ".."; name the directory itself', path)
        with self.lookup(os.fsdecode(head), self._flags) as node:
            yield node, name

    def stat(self, path, follow=True):
        """Attributes of what is at a path; follow: of what a symbolic link leads to."""
        found = Stat()
        if follow or _is_nameless(path):
            with self.lookup(path) as node:
                _raise(dfs.dfs_ostat(self.handle, node, ctypes.byref(found)), path)
        else:
            with self.parent(path) as (node, name):
                _raise(dfs.dfs_stat(self.handle, node, name, ctypes.byref(found)), path)
        return found

    def probe(self, path: str, follow: bool = True):
        """As stat(); None if the path leads nowhere."""
        try:
            return self.stat(path, follow)
        except OSError as error:
            if error.errno not in _ABSENT:
                raise
            return None

    def kind(self, path: str, follow: bool = True):
        """S_IFREG, S_IFDIR and so on; None if the path leads nowhere. Unlike probe(), it asks for no size."""
        try:
            node, mode = self._lookup(path, os.O_RDONLY | (0 if follow else os.O_NOFOLLOW))
        except OSError as error:
            if error.errno not in _ABSENT:
                raise
            return None
        dfs.dfs_release(node)
        return stat.S_IFMT(mode)

    def oid(self, path: str) -> tuple:
        """The object identifier of what a path leads to."""
        with self.lookup(path) as node:
            return _oid(node, path)

    def chmod(self, path: str, mode: int) -> None:
        """Sets the permission bits of what a path leads to."""
        node, old = self._lookup(path, os.O_RDWR)
        wanted = Stat(st_mode=stat.S_IFMT(old) | stat.S_IMODE(mode))
        code = dfs.dfs_osetattr(self.handle, node, ctypes.byref(wanted), _SET_MODE)
        dfs.dfs_release(node)
        _raise(code, path)

    def readlink(self, path):
        """Where a symbolic link leads."""
        size = ctypes.c_uint64(4097)
        target = ctypes.create_string_buffer(size.value)
        with self.lookup(path, os.O_RDONLY | os.O_NOFOLLOW) as node:
            _raise(dfs.dfs_get_symlink_value(node, target, ctypes.byref(size)), path)
        return os.fsdecode(target.value)

    def scan(self, path, parts=(0, 1)):
        """Yields (name, attributes) of a directory's entries; parts=(i, n): the i-th of the n that `split` named."""
        names, attributes, anchor = (Dirent * _BATCH_ENTRIES)(), (Stat * _BATCH_ENTRIES)(), Anchor()
        with self.lookup(path) as node:
            if parts[1] > 1:
                _raise(dfs.dfs_obj_anchor_set(node, parts[0], ctypes.byref(anchor)), path)
            while not anchor.at_end:
                count = ctypes.c_uint32(_BATCH_ENTRIES)
                places = (ctypes.byref(anchor), ctypes.byref(count), names, attributes)
                _raise(dfs.dfs_readdirplus(self.handle, node, *places), path)
                for index in range(count.value):
                    yield os.fsdecode(names[index].d_name), Stat.from_buffer_copy(attributes[index])

    def split(self, path):
        """How many parts a directory is best listed in, at once."""
        count = ctypes.c_uint32()
        with self.lookup(path) as node:
            _raise(dfs.dfs_obj_anchor_split(node, ctypes.byref(count), None), path)
        return max(1, count.value)

    def mkdir(self, path, mode=None):
        """Makes a directory."""
        if _is_nameless(path) and self.stat(path):
            _raise(errno.EEXIST, path)
        mode = 0o777 & ~umask() if mode is None else mode
        with self.parent(path) as (node, name):
            _raise(dfs.dfs_mkdir(self.handle, node, name, mode, 0), path)

    def makedirs(self, path, mode=None):
        """Makes a directory and those above it, where they are not there."""
        path, missing = os.fsdecode(_absolute(path)), []
        while not (kind := self.kind(path)) and path.strip("/"):
            missing.append(path)
            path = os.path.dirname(path)
        if not stat.S_ISDIR(kind or self.stat(path).st_mode):
            _raise(errno.ENOTDIR if missing else errno.EEXIST, path)
        for path in reversed(missing):
            try:
                self.mkdir(path, mode)
            except FileExistsError:
                if self.kind(path) != stat.S_IFDIR:
                    raise

    def remove(self, path, recursive=False):
        """Removes a file, a link, an empty directory, or with `recursive` one with all in it."""
        with self.parent(path) as (node, name):
            _raise(dfs.dfs_remove(self.handle, node, name, recursive, None), path)

    def move(self, source, target):
        """Renames; an existing target is replaced in the same step."""
        with self.parent(source) as (from_node, from_name), self.parent(target) as (to_node, to_name):
            _raise(dfs.dfs_move(self.handle, from_node, from_name, to_node, to_name, None), source)

    def symlink(self, target, path):
        """Makes a symbolic link that leads to `target`."""
        with self.parent(path) as (node, name):
            made = ctypes.c_void_p()
            arguments = (stat.S_IFLNK | 0o777, os.O_CREAT | os.O_EXCL, 0, 0, _encode(target))
            _raise(dfs.dfs_open(self.handle, node, name, *arguments, ctypes.byref(made)), path)
            dfs.dfs_release(made)

    def utime(self, path, seconds):
        """Sets the time of the last change, in seconds since 1970."""
        wanted = Stat()
        for moment in (wanted.st_atim, wanted.st_mtim):
            moment.tv_sec, moment.tv_nsec = int(seconds // 1), int(seconds % 1 * 1e9)
        with self.lookup(path, os.O_RDWR) as node:
            _raise(dfs.dfs_osetattr(self.handle, node, ctypes.byref(wanted), _SET_ATIME | _SET_MTIME), path)

    def open(self, path, flags=os.O_RDONLY, mode=None, oclass=0, chunk_size=0):
        """Opens a file, with O_CREAT, O_EXCL, O_TRUNC, O_APPEND as open(2)."""
        return DfsFile(self, path, flags, mode, oclass, chunk_size)

    def create(self, path: str, flags: int, mode=None) -> "DfsFile":
        """Opens a file with O_CREAT; makes the directories above it where they are not there."""
        try:
            return self.open(path, flags | os.O_CREAT, mode)
        except FileNotFoundError:
            if _is_nameless(path):
                raise
            self.makedirs(os.path.dirname(path))
            return self.open(path, flags | os.O_CREAT, mode)

    def read_many(self, parts, opener=None):
        """Reads (path, offset, writable buffer) for all parts at once; the bytes read of each, in order.

        opener(path) gives each file, in place of open().
        """
        with contextlib.ExitStack() as stack:
            files = {}
            jobs = []
            for path, offset, buffer in parts:
                if path not in files:
                    files[path] = stack.enter_context((opener or self.open)(path))
                jobs.append(_Read(files[path], offset, buffer))
            flight.run(jobs, lambda job, _, event: job.start(event), lambda job, _, code: job.finish(code), dfs)
            return [job.size.value for job in jobs]


def _encode(path: str) -> bytes:
    encoded = os.fsencode(path)
    if b"\0" in encoded:
        raise ValueError(f"a path cannot hold a NUL: {path!r}")
    return encoded


def _absolute(path):
    encoded = _encode(path)
    if max(map(len, encoded.split(b"/"))) > _NAME_BYTES_MAX:
        _raise(errno.ENAMETOOLONG, path)
    return b"/" + encoded.strip(b"/")


def _is_nameless(path: str) -> bool:
    """Whether a path is the root or ends in "." or "..": it can be looked up, but names no entry."""
    return os.path.basename(_absolute(path)) in (b"", b".", b"..")


def _oid(node: int, path: str) -> tuple:
    oid = DaosObjId()
    _raise(dfs.dfs_obj2id(node, ctypes.byref(oid)), path)
    return oid.hi, oid.lo


def _offset(number: int, path: str) -> int:
    """A checked offset or size: ctypes would wrap it around."""
    if not 0 <= operator.index(number) < 1 << 63:
        raise OSError(errno.EINVAL, f"{number} is no offset in a file", path)
    return operator.index(number)


class _Read:
    """A read and all that it works on."""

    def __init__(self, file, offset, buffer):
        self.file = file
        self.offset = _offset(offset, file.name)
        self.memory = Memory(buffer, writable=True)
        self.pieces = Pieces(self.memory.address, self.memory.size)
        self.size = ctypes.c_uint64()

    def start(self, event):
        places = (ctypes.byref(self.pieces.sgl), self.offset, ctypes.byref(self.size))
        return dfs.dfs_read(*self.file._handles(), *places, event)

    def finish(self, code):
        # An event tells errno values as the function would, whatever their sign.
        _raise(abs(code), self.file.name)


class DfsFile(io.RawIOBase):
    """An open file. pread_into() and pwrite() name their place; the rest is as of any raw file."""

    node = None
    _is_buffered = _write_failed = False

    def __init__(self, mount, path, flags, mode, oclass, chunk_size, node=None):
        super().__init__()
        self.dfs = mount
        self.name = path
        self._flags = flags
        self._place = 0
        self.node = node or self._open(path, flags & ~os.O_APPEND, mode, oclass, chunk_size)
        self._connection = mount._connection.acquire()
        if flags & os.O_APPEND:
            self._place = self.size()

    def _open(self, path, flags, mode, oclass, chunk_size):
        if flags & os.O_CREAT and not _is_nameless(path):
            made = ctypes.c_void_p()
            mode = 0o666 & ~umask() if mode is None else mode
            with self.dfs.parent(path) as (parent, name):
                arguments = (stat.S_IFREG | mode, flags, oclass, chunk_size, None)
                code = dfs.dfs_open(self.dfs.handle, parent, name, *arguments, ctypes.byref(made))
            if code == 0:
                return made.value
            why = explained(os.strerror(code), code)
            # EINVAL: a directory, or a symbolic link, which creating does not follow.
            if code != errno.EINVAL or not self.dfs.kind(path, follow=False):
                raise OSError(code, why, path)
        try:
            node, kind = self.dfs._lookup(path, flags & ~os.O_CREAT)
        except FileNotFoundError:
            if not flags & os.O_CREAT or _is_nameless(path):
                raise
            # A dangling link: what it leads to is created.
            target = os.path.join(os.path.dirname(os.fsdecode(path)), self.dfs.readlink(path))
            return self._open(target, flags, mode, oclass, chunk_size)
        if not stat.S_ISREG(kind):
            dfs.dfs_release(node)
            _raise({stat.S_IFDIR: errno.EISDIR, stat.S_IFLNK: errno.ELOOP}.get(stat.S_IFMT(kind), errno.ENXIO), path)
        return node

    def _handles(self) -> tuple:
        """(mount, object) for libdfs."""
        if self.node is None:
            raise ValueError(f"I/O operation on closed file {self.name}")
        if self._connection.is_detached:
            raise OSError(errno.ENOTCONN, "the system of this file was stopped", self.name)
        return self._connection.handle, self.node

    def close(self):
        """Releases the file; everything written is safe already."""
        super().close()
        if self.node is not None:
            node, self.node = self.node, None
            code = dfs.dfs_release(node)
            self._connection.release()
            _raise(code, self.name)

    def __del__(self) -> None:
        # In a garbage cycle this may come before the buffered stream, which flushes and then closes it.
        if not self._is_buffered:
            self.close()

    def __reduce__(self):
        refuse(self, "send the Dfs and the path")

    def oid(self) -> tuple:
        """The object identifier."""
        return _oid(self._handles()[1], self.name)

    def readable(self):
        return self._flags & os.O_ACCMODE != os.O_WRONLY

    def writable(self):
        return self._flags & os.O_ACCMODE != os.O_RDONLY

    def seekable(self):
        return True

    def size(self):
        """Bytes of the file."""
        size = ctypes.c_uint64()
        _raise(dfs.dfs_get_size(*self._handles(), ctypes.byref(size)), self.name)
        return size.value

    def pread_into(self, buffer, offset):
        """Reads at an offset into a writable buffer; the number of bytes, less than its size at the end of the file."""
        memory = Memory(buffer, writable=True)
        if memory.size == 0:
            return 0
        pieces, size = Pieces(memory.address, memory.size), ctypes.c_uint64()
        places = (ctypes.byref(pieces.sgl), _offset(offset, self.name), ctypes.byref(size))
        _raise(dfs.dfs_read(*self._handles(), *places, None), self.name)
        return size.value

    def pwrite(self, buffer, offset):
        """Writes a buffer at an offset; the number of its bytes."""
        memory, offset = Memory(buffer), _offset(offset, self.name)
        if memory.size:
            pieces = Pieces(memory.address, memory.size)
            _raise(dfs.dfs_write(*self._handles(), ctypes.byref(pieces.sgl), offset, None), self.name)
        return memory.size

    def readinto(self, buffer):
        count = self.pread_into(buffer, self._place)
        self._place += count
        return count

    def readall(self) -> bytes:
        return self.read(max(0, self.size() - self._place))

    def write(self, buffer):
        try:
            if self._flags & os.O_APPEND:
                return self._append(Memory(buffer))
            count = self.pwrite(buffer, self._place)
        except OSError:
            self._write_failed = True
            raise
        self._place += count
        return count

    def _append(self, data: Memory) -> int:
        if not self.writable() or not self.dfs.writable:
            _raise(errno.EPERM, self.name)
        array = DaosHandle()
        _raise(dfs.dfs_get_file_oh(self._handles()[1], ctypes.byref(array)), self.name)
        if data.size:
            self._place = append(self._connection.coh, array.cookie, data, self.name, self.size)
        return data.size

    def seek(self, offset, whence=os.SEEK_SET):
        if whence not in (os.SEEK_SET, os.SEEK_CUR, os.SEEK_END):
            raise ValueError(f"whence is SEEK_SET, SEEK_CUR or SEEK_END, not {whence}")
        base = {os.SEEK_SET: 0, os.SEEK_CUR: self._place}.get(whence)
        self._place = _offset(offset + (self.size() if base is None else base), self.name)
        return self._place

    def tell(self):
        return self._place

    def truncate(self, size=None):
        """Cuts or extends the file."""
        size = self._place if size is None else _offset(size, self.name)
        _raise(dfs.dfs_punch(*self._handles(), size, _REST_OF_FILE), self.name)
        return size
