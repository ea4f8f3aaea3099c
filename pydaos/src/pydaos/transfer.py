"""Copy and move, within and between containers.

Two paths may name one file by a symbolic link, a hard link, "..", or a container's label and UUID. So files are
compared by container and object ID, never by path.
"""

from __future__ import annotations

import contextlib
import errno
import os
import shutil
import stat
from typing import NamedTuple

from .dfs import Dfs, DfsFile
from .errors import check_errno
from .staging import staging_path

_COPY_BYTES = 16 << 20
_COMPARE_BYTES = 1 << 20
_LINKS_MAX = 40


class Location(NamedTuple):
    """A path in a container."""

    mount: Dfs
    path: str

    def parent(self) -> Location:
        """The directory that holds this entry."""
        return Location(self.mount, os.path.dirname(self.path))

    def child(self, name: str) -> Location:
        """An entry of this directory."""
        return Location(self.mount, f"{self.path}/{name}")

    def kind(self, follow: bool = True) -> int | None:
        """S_IFREG, S_IFDIR and so on; None if nothing is there."""
        return self.mount.kind(self.path, follow)

    def resolve(self) -> Location:
        """As os.path.realpath()."""
        pending, resolved, links = self.path.split("/"), "/", 0
        while pending:
            path = os.path.normpath(os.path.join(resolved, pending.pop(0)))
            if Location(self.mount, path).kind(follow=False) != stat.S_IFLNK:
                resolved = path
                continue
            links += 1
            if links > _LINKS_MAX:
                check_errno(errno.ELOOP, self.path)
            pending[:0] = os.path.join(resolved, self.mount.readlink(path)).split("/")
            resolved = "/"
        return Location(self.mount, resolved.rstrip("/"))


def check_named(path: str) -> None:
    """Refuses a path that names no entry of a directory."""
    if os.path.basename(path) in ("", ".", ".."):
        raise OSError(errno.EBUSY, 'a container, "." and ".." cannot be moved, replaced or removed', path)


def same_container(one: Location, other: Location) -> bool:
    """Whether both are in one container, however it was named."""
    return one.mount is other.mount or one.mount.uuid() == other.mount.uuid()


def same_file(one: Location, other: Location) -> bool:
    """Whether both lead to one file or directory."""
    if not (one.kind() and other.kind()):
        return False
    return one.mount.oid(one.path) == other.mount.oid(other.path) and same_container(one, other)


def same_content(file: Location, local: str) -> bool:
    """Whether a local file has the same bytes. It may then be that very file, seen through a mount."""
    found = os.path.isfile(local) and os.access(local, os.R_OK) and file.mount.probe(file.path)
    if not found or not stat.S_ISREG(found.st_mode):
        return False
    with open(local, "rb") as other:
        if os.fstat(other.fileno()).st_size != found.st_size:
            return False
        with file.mount.open(file.path) as own:
            return all(own.read(len(part)) == part for part in iter(lambda: other.read(_COMPARE_BYTES), b""))


def copy_file(source: Location, target: Location) -> None:
    """As shutil.copyfile(), and makes the directories above the target."""
    with source.mount.open(source.path) as reader:
        size = reader.size()
        with target.mount.create(target.path, os.O_RDWR) as writer:
            if reader.oid() == writer.oid() and same_container(source, target):
                raise shutil.SameFileError(f"{source.path!r} and {target.path!r} are the same file")
            writer.truncate(0)
            _copy_data(reader, writer, size)


def _copy_data(reader: DfsFile, writer: DfsFile, size: int) -> None:
    buffer = memoryview(bytearray(min(_COPY_BYTES, max(4096, size))))
    while count := reader.readinto(buffer):
        writer.write(buffer[:count])


def move(source: Location, target: Location) -> None:
    """As rename(2), also between containers, and makes the directories above the target."""
    check_named(source.path)
    check_named(target.path)
    kind = stat.S_IFMT(source.mount.stat(source.path, follow=False).st_mode)
    replaced = target.kind(follow=False)
    if replaced and (kind == stat.S_IFDIR) != (replaced == stat.S_IFDIR):
        check_errno(errno.ENOTDIR if kind == stat.S_IFDIR else errno.EISDIR, target.path)
    if not same_container(source, target):
        _move_between_containers(source, target)
        return
    if kind == stat.S_IFLNK and replaced == stat.S_IFREG and same_file(source, target):
        raise shutil.SameFileError(f"the link {source.path!r} would replace {target.path!r}, the file that it leads to")
    if kind == stat.S_IFDIR and f"{target.parent().resolve().path}/".startswith(f"{source.resolve().path}/"):
        raise OSError(errno.EINVAL, "a directory cannot be moved into itself", source.path, None, target.path)
    try:
        source.mount.move(source.path, target.path)
    except FileNotFoundError:
        source.mount.makedirs(os.path.dirname(target.path))
        source.mount.move(source.path, target.path)


def _move_between_containers(source: Location, target: Location) -> None:
    """The target appears whole or not at all. Then just what was copied is removed."""
    if not source.mount.writable:
        raise PermissionError(errno.EPERM, "the container is read-only; copy instead of moving", source.path)
    source = source.parent().resolve().child(os.path.basename(source.path))
    target.mount.makedirs(os.path.dirname(target.path))
    staged = Location(target.mount, staging_path(target.path))
    try:
        copied = _copy_tree(source, staged)
        target.mount.move(staged.path, target.path)
    except BaseException:
        with contextlib.suppress(OSError):
            target.mount.remove(staged.path, recursive=True)
        raise
    for path in copied:
        source.mount.remove(path)


def _copy_tree(source: Location, target: Location) -> list[str]:
    """Keeps links, permission bits and modification times. Returns the source's paths, children before parents."""
    found, copied = source.mount.stat(source.path, follow=False), []
    if stat.S_ISLNK(found.st_mode):
        target.mount.symlink(source.mount.readlink(source.path), target.path)
        return [source.path]
    if stat.S_ISDIR(found.st_mode):
        target.mount.mkdir(target.path, stat.S_IMODE(found.st_mode))
        for name, _ in source.mount.scan(source.path):
            copied += _copy_tree(source.child(name), target.child(name))
    elif stat.S_ISREG(found.st_mode):
        # Without set-id bits: the copy has another owner.
        flags, mode = os.O_RDWR | os.O_CREAT | os.O_EXCL, found.st_mode & 0o777
        with source.mount.open(source.path) as reader, target.mount.open(target.path, flags, mode) as writer:
            _copy_data(reader, writer, found.st_size)
    else:
        raise shutil.SpecialFileError(f"{source.path!r} is a FIFO, socket or device; move it through a mount")
    target.mount.utime(target.path, found.st_mtim.seconds)
    return [*copied, source.path]
