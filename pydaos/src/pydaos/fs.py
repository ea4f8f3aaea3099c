"""A file system for fsspec: daos://pool/container/path, so pandas, pyarrow, zarr and dask read and write containers.

Paths are "pool/container/path" everywhere. Containers are connected to on first use and stay so. The model is fsspec's
LocalFileSystem(auto_mkdir=True); the README lists the differences, and what a failed call leaves.
"""

import contextlib
import errno
import io
import os
import stat
from datetime import datetime, timezone
from glob import has_magic

from fsspec.callbacks import NoOpCallback
from fsspec.core import get_compression
from fsspec.spec import AbstractFileSystem
from fsspec.utils import other_paths, stringify_path

from . import transfer
from .dfs import Dfs, umask
from .errors import Der, PyDError, check_errno
from .files import DaosFile, UpdateFile, normal_mode
from .memory import Memory
from .pool import list_containers
from .staging import is_staged
from .streams import flush_at_exit

__all__ = ["DaosFile", "DaosFileSystem"]

#: Errors that mean "nothing to see at this path". Any other, such as a timeout, must not pass for that.
_UNSEEN = (errno.ENOENT, errno.ENOTDIR, errno.ELOOP, errno.ENAMETOOLONG, errno.EINVAL, errno.EPERM, errno.EACCES)
#: cat_ranges() allocates up to this much for a range without asking how long the file is.
_RANGE_BYTES_MAX = 64 << 20
_COPY_BYTES = 16 << 20
_NO_CALLBACK = NoOpCallback()


class DaosFileSystem(AbstractFileSystem):
    """POSIX containers of all pools."""

    protocol = "daos"

    def __init__(self, **kwargs):
        super().__init__(**kwargs)
        self._mounts = {}

    def _find(self, path):
        """(mount, path in the container) of a path."""
        pool, _, rest = self._strip_protocol(path).lstrip("/").partition("/")
        cont, _, inner = rest.partition("/")
        if not pool or not cont:
            raise OSError(errno.EINVAL, "a path in a container is needed: daos://pool/container/path", path)
        mount = self._mounts.get((pool, cont))
        if mount is None:
            try:
                mount = Dfs(pool, cont)
            except PermissionError:
                mount = Dfs(pool, cont, os.O_RDONLY)
            mount = self._mounts.setdefault((pool, cont), mount)
        return transfer.Location(mount, inner)

    def invalidate_cache(self, path=None) -> None:
        """Without a path, has the labels of pools and containers resolved again. Nothing else is cached."""
        if path is None:
            self._mounts = {}

    def _pool_only(self, path):
        """The pool, of a path that names nothing else."""
        path = self._strip_protocol(path).strip("/")
        return path if path and "/" not in path else None

    def create(self, path, flags):
        """Opens a file of a container with O_CREAT; makes the directories above it where they are not there."""
        mount, inner = self._find(path)
        return mount.create(inner, flags) if flags & os.O_CREAT else mount.open(inner, flags)

    def _kind(self, path, follow: bool = True):
        """S_IFREG, S_IFDIR and so on; None if nothing is to be seen there."""
        try:
            if self._pool_only(path):
                self.info(path)
                return stat.S_IFDIR
            return self._find(path).kind(follow)
        except OSError as error:
            _raise_unless_unseen(error)
        except PyDError as error:
            if error.error.err != -Der.NO_PERM:
                raise
        except ValueError:
            pass  # a NUL
        return None

    def exists(self, path, **kwargs) -> bool:
        return self._kind(path) is not None

    def lexists(self, path, **kwargs) -> bool:
        return self._kind(path, follow=False) is not None

    def isdir(self, path) -> bool:
        return self._kind(path) == stat.S_IFDIR

    def isfile(self, path) -> bool:
        return self._kind(path) == stat.S_IFREG

    def islink(self, path) -> bool:
        return self._kind(path, follow=False) == stat.S_IFLNK

    def chmod(self, path, mode: int) -> None:
        mount, inner = self._find(path)
        mount.chmod(inner, mode)

    def walk(self, path, maxdepth=None, topdown=True, on_error="omit", **kwargs):
        on_error = _raise_unless_unseen if on_error == "omit" else on_error
        return super().walk(path, maxdepth, topdown=topdown, on_error=on_error, **kwargs)

    def info(self, path, **kwargs):
        path = self._strip_protocol(path)
        if pool := self._pool_only(path):
            list_containers(pool)
            return {"name": path, "size": 0, "type": "directory"}
        mount, inner = self._find(path)
        found = mount.stat(inner, follow=False)
        return _describe(mount, path, inner, found)

    def ls(self, path, detail=True, **kwargs):
        path = self._strip_protocol(path)
        if pool := self._pool_only(path):
            entries = [{"name": f"{path}/{cont}", "size": 0, "type": "directory"} for cont in list_containers(pool)]
        else:
            mount, inner = self._find(path)
            try:
                entries = _list(mount, path, inner)
            except NotADirectoryError:
                mount.stat(inner)  # raises for a link that leads through a file
                entries = [self.info(path)]
        entries.sort(key=lambda entry: entry["name"])
        return entries if detail else [entry["name"] for entry in entries]

    def created(self, path):
        return datetime.fromtimestamp(self.info(path)["created"], tz=timezone.utc)

    def modified(self, path):
        return datetime.fromtimestamp(self.info(path)["mtime"], tz=timezone.utc)

    def mkdir(self, path, create_parents=True, **kwargs):
        mount, inner = self._find(path)
        if not inner:
            raise FileExistsError(errno.EEXIST, "the container is there", path)
        if create_parents and not mount.probe(inner, follow=False):
            mount.makedirs(os.path.dirname(inner))
        mount.mkdir(inner, kwargs.get("mode", 0o777) & ~umask())

    def makedirs(self, path, exist_ok=False):
        mount, inner = self._find(path)
        if not exist_ok:
            self.mkdir(path)
        elif inner:
            mount.makedirs(inner)

    def rmdir(self, path):
        mount, inner = self._find(path)
        if not stat.S_ISDIR(mount.stat(inner, follow=False).st_mode):
            raise NotADirectoryError(errno.ENOTDIR, os.strerror(errno.ENOTDIR), path)
        mount.remove(inner)

    def rm_file(self, path):
        mount, inner = self._find(path)
        if stat.S_ISDIR(mount.stat(inner, follow=False).st_mode):
            raise IsADirectoryError(errno.EISDIR, os.strerror(errno.EISDIR), path)
        mount.remove(inner)

    _rm = rm_file

    def _expand(self, path) -> list:
        """The entries that a path, a pattern or a list of them names. A name that is there is never a pattern."""
        if not isinstance(path, (str, os.PathLike)):
            return [found for one in path for found in self._expand(one)]
        name = self._strip_protocol(path)
        return self.glob(stringify_path(path)) if has_magic(name) and not self.lexists(name) else [name]

    def _check_depth(self, path: str, maxdepth) -> None:
        """Refuses a directory with entries below maxdepth: it cannot go while they stay."""
        if maxdepth is None or self._kind(path, follow=False) != stat.S_IFDIR:
            return
        if self.find(path, maxdepth, withdirs=True) != self.find(path, maxdepth + 1, withdirs=True):
            raise OSError(errno.ENOTEMPTY, f"the directory is deeper than maxdepth={maxdepth}", path)

    def rm(self, path, recursive=False, maxdepth=None):
        paths = sorted(set(self._expand(path)), reverse=True)
        if path and not paths:
            check_errno(errno.ENOENT, path)
        for one in paths:
            mount, inner = self._find(one)
            if stat.S_ISDIR(mount.stat(inner, follow=False).st_mode):
                if not recursive and (maxdepth is None or self.ls(one)):
                    raise IsADirectoryError(errno.EISDIR, "a directory is only removed with recursive=True", one)
                transfer.check_named(inner)
                self._check_depth(one, maxdepth)
        # A path may lead through what is removed before it.
        entries = [self._find(one) for one in paths]
        parents = {parent: parent.resolve() for parent in {entry.parent() for entry in entries[1:]}}
        entries[1:] = [parents[entry.parent()].child(os.path.basename(entry.path)) for entry in entries[1:]]
        for number, (mount, inner) in enumerate(entries):
            try:
                mount.remove(inner, recursive=recursive)
            except FileNotFoundError:
                if number == 0:
                    raise

    def mv(self, path1, path2, recursive=False, maxdepth=None, **kwargs):
        """As shutil.move(): a directory moves whole, with or without `recursive`."""
        moves = self._plan_moves(path1, path2)
        names = [name for move in moves for name in set(move)]
        if len(set(names)) != len(names):
            raise ValueError(f"moving {path1!r} to {path2!r} would replace one of them with another; move them singly")
        for source, _ in moves[1:]:
            self.info(source)  # a missing one is found before the first has moved
        for source, _ in moves:
            self._check_depth(source, maxdepth)
        for source, target in moves:
            transfer.move(self._find(source), self._find(target))

    def _plan_moves(self, path1, path2) -> list:
        """(source, its new path) of all that mv() moves."""
        if isinstance(path2, list):
            if not isinstance(path1, list) or len(path1) != len(path2):
                raise ValueError("a list of destinations needs a list of as many sources")
            return list(zip(self._strip_protocol(path1), self._strip_protocol(path2)))
        sources, target = self._expand(path1), self._strip_protocol(path2)
        if not sources:
            check_errno(errno.ENOENT, path1)
        if isinstance(path1, list):
            return [(source, f"{target}/{os.path.basename(source)}") for source in sources]
        if sources != [self._strip_protocol(path1)]:
            # A pattern. What is in a directory that matches moves with it.
            matches = set(sources)
            sources = [source for source in sources if matches.isdisjoint(_ancestors(source))]
            return list(zip(sources, other_paths(sources, target, exists=len(sources) == 1)))
        if self.isdir(target):
            if sources == [target]:
                return []
            if not self.islink(sources[0]) and transfer.same_file(self._find(path1), self._find(target)):
                return []
        elif not stringify_path(path2).endswith("/") or transfer.same_container(self._find(path1), self._find(target)):
            return [(sources[0], target)]
        target = f"{target}/{os.path.basename(sources[0])}"
        if self.exists(target):
            raise FileExistsError(errno.EEXIST, "the directory has that name already; name it to replace it", target)
        return [(sources[0], target)]

    def cp_file(self, path1, path2, **kwargs):
        kind = stat.S_IFDIR if self._pool_only(path1) else self._find(path1).kind()
        if kind == stat.S_IFDIR:
            self.makedirs(path2, exist_ok=True)
        elif kind is None:
            check_errno(errno.ENOENT, path1)
        else:
            transfer.copy_file(self._find(path1), self._find(path2))

    def pipe_file(self, path, value, mode: str = "overwrite", **kwargs) -> None:
        Memory(value)  # what is no buffer is refused before the file is truncated
        with self.open(path, _writing_mode(mode), **kwargs) as file:
            file.write(value)

    def write_text(self, path, value: str, encoding=None, errors=None, newline=None, **kwargs) -> int:
        text = io.TextIOWrapper(io.BytesIO(), encoding, errors, newline)
        count = text.write(value)
        self.pipe_file(path, text.detach().getvalue(), **kwargs)
        return count

    def put_file(self, lpath, rpath, callback=_NO_CALLBACK, mode: str = "overwrite", **kwargs) -> None:
        if os.path.isdir(lpath):
            self.makedirs(rpath, exist_ok=True)
        elif mode == "overwrite" and not self._intrans and self._is_copied(rpath, lpath, callback, kwargs):
            self.touch(rpath, truncate=False)
        else:
            with open(lpath, "rb") as source, self.open(rpath, _writing_mode(mode), **kwargs) as target:
                callback.set_size(os.fstat(source.fileno()).st_size)
                while data := source.read(_COPY_BYTES):
                    target.write(data)
                    callback.relative_update(len(data))

    def get_file(self, rpath, lpath=None, callback=_NO_CALLBACK, outfile=None, **kwargs) -> None:
        to_path = outfile is None and isinstance(lpath, (str, os.PathLike))
        if to_path and self._is_copied(rpath, lpath, callback, kwargs):
            os.utime(lpath)
        else:
            super().get_file(rpath, lpath, callback=callback, outfile=outfile, **kwargs)

    def _is_copied(self, rpath, lpath, callback, options: dict) -> bool:
        """Whether a transfer has nothing to do. Truncating would empty the source if `lpath` is `rpath` in a mount."""
        if options.get("compression") or self._pool_only(rpath) or not transfer.same_content(self._find(rpath), lpath):
            return False
        callback.set_size(os.path.getsize(lpath))
        callback.relative_update(os.path.getsize(lpath))
        return True

    def touch(self, path, truncate=True, **kwargs):
        mount, inner = self._find(path)
        there = mount.probe(inner)
        if truncate or not there:
            mount.create(inner, os.O_RDWR | (os.O_TRUNC if truncate else 0)).close()
        if there:
            mount.utime(inner, datetime.now().timestamp())

    def cat_file(self, path, start=None, end=None, **kwargs):
        mount, inner = self._find(path)
        with mount.open(inner) as file:
            start, end, _ = slice(start, end).indices(file.size())
            content = bytearray(max(0, end - start))
            return bytes(memoryview(content)[: file.pread_into(content, start)])

    def cat_ranges(self, paths, starts, ends, max_gap=None, on_error="return", **kwargs):
        count = len(paths)
        starts = starts if isinstance(starts, list) else [starts] * count
        ends = ends if isinstance(ends, list) else [ends] * count
        if len(starts) != count or len(ends) != count:
            raise ValueError("as many starts and ends as paths are needed")
        known = None not in starts and None not in ends
        if known and all(0 <= start <= end <= start + _RANGE_BYTES_MAX for start, end in zip(starts, ends)):
            # After an error they are read one by one, to tell whose it is.
            with contextlib.suppress(OSError, ValueError):
                found = [self._find(path) for path in paths]
                if len({mount for mount, _ in found}) == 1:
                    buffers = [bytearray(end - start) for start, end in zip(starts, ends)]
                    sizes = found[0].mount.read_many(zip((inner for _, inner in found), starts, buffers))
                    return [bytes(memoryview(buffer)[:size]) for buffer, size in zip(buffers, sizes)]
        return super().cat_ranges(paths, starts, ends, max_gap=max_gap, on_error=on_error, **kwargs)

    def open(self, path, mode="rb", block_size=None, cache_options=None, compression=None, **kwargs):
        # fsspec finds these mistakes only after it has truncated the file.
        compression = get_compression(self._strip_protocol(path), compression)
        if "b" not in mode:
            io.TextIOWrapper(io.BytesIO(), kwargs.get("encoding"), kwargs.get("errors"), kwargs.get("newline"))
        file = super().open(path, mode, block_size, cache_options, compression, **kwargs)
        if isinstance(file, io.TextIOWrapper) and file.writable():
            # A commit only reaches the binary file.
            file.reconfigure(write_through=not kwargs.get("autocommit", not self._intrans))
            flush_at_exit(file)
        return file

    def _open(self, path, mode="rb", block_size=None, autocommit=True, cache_options=None, **kwargs):
        mode = normal_mode(mode)
        block_size = None if block_size in (None, "default") else int(block_size)
        if block_size is not None and block_size < 0:
            raise ValueError(f"block_size cannot be negative: {block_size}")
        if "+" in mode:
            return UpdateFile(self, path, mode, block_size, autocommit)
        return DaosFile(self, path, mode, block_size or "default", autocommit, cache_options=cache_options, **kwargs)


def _raise_unless_unseen(error: OSError) -> None:
    if error.errno not in _UNSEEN:
        raise error


def _writing_mode(mode: str) -> str:
    if mode not in ("overwrite", "create"):
        raise ValueError(f'mode is "overwrite" or "create", not {mode!r}; to append, use open(path, "ab")')
    return "xb" if mode == "create" else "wb"


def _ancestors(path: str) -> list:
    return [path[:place] for place, letter in enumerate(path) if letter == "/"]


def _list(mount: Dfs, path: str, inner: str) -> list:
    """The entries of a directory. A link to a directory has type "other", so that nothing recursive follows it."""
    entries = []
    for name, found in mount.scan(inner):
        if is_staged(name):
            continue
        try:
            entry = _describe(mount, f"{path}/{name}", f"{inner}/{name}", found)
        except FileNotFoundError:
            continue  # a link that was removed meanwhile
        if entry["islink"] and entry["type"] == "directory":
            entry["type"] = "other"
        entries.append(entry)
    return entries


def _describe(mount, path, inner, found):
    """What fsspec tells of an entry; a symbolic link is described as what it leads to."""
    entry = {"name": path, "islink": stat.S_ISLNK(found.st_mode)}
    if entry["islink"]:
        entry["destination"] = mount.readlink(inner)
        try:
            found = mount.stat(inner)
        except OSError as error:
            _raise_unless_unseen(error)
    kinds = {stat.S_IFDIR: "directory", stat.S_IFREG: "file"}
    entry["type"] = kinds.get(stat.S_IFMT(found.st_mode), "other")
    entry["size"] = found.st_size if entry["type"] != "directory" else 0
    entry.update(mode=found.st_mode, uid=found.st_uid, gid=found.st_gid)
    entry.update(created=found.st_ctim.seconds, mtime=found.st_mtim.seconds)
    return entry
