"""What the differential tests share: a directory in a container and a local one, behind one interface.

A snapshot maps each path to (mode, content) for a file, (mode, None) for a directory, (None, target) for a link.
"""

import os
import pathlib
import shutil
import stat
import subprocess

from fsspec.implementations.local import LocalFileSystem

from pydaos.dfs import Dfs
from pydaos.fs import DaosFileSystem


def attempt(function, *arguments, **named):
    """The result, or the exception."""
    try:
        return function(*arguments, **named)
    except Exception as error:  # noqa: BLE001 (the caller compares it)
        return error


def failed(outcome):
    return isinstance(outcome, Exception)


def daos(words):
    subprocess.run(["daos", *words.split()], check=True, capture_output=True)


class Tree:
    def __truediv__(self, path):
        return f"{self.root}/{path}"

    def fill(self, entries):
        """Makes a file of each bytes value, and a link of each string."""
        for path, content in entries.items():
            if isinstance(content, bytes):
                self.fs.pipe_file(self / path, content)
            else:
                self.symlink(content, path)


class DaosTree(Tree):
    def __init__(self, pool, cont, name):
        self.fs, self.mount = DaosFileSystem(skip_instance_cache=True), Dfs(pool, cont)
        self.name, self.root = name, f"{pool}/{cont}/{name}"
        self.mount.mkdir(name)

    def symlink(self, target, path):
        self.mount.symlink(target, f"{self.name}/{path}")

    def snapshot(self, below=""):
        entries = {}
        for name, found in self.mount.scan(f"{self.name}/{below}"):
            path, mode = below + name, stat.S_IMODE(found.st_mode)
            if stat.S_ISLNK(found.st_mode):
                entries[path] = (None, self.mount.readlink(f"{self.name}/{path}"))
            elif stat.S_ISDIR(found.st_mode):
                entries.update({path: (mode, None), **self.snapshot(f"{path}/")})
            else:
                with self.mount.open(f"{self.name}/{path}") as file:
                    entries[path] = (mode, file.read(found.st_size))
        return entries


class LocalTree(Tree):
    def __init__(self, root):
        self.fs, self.root = LocalFileSystem(auto_mkdir=True, skip_instance_cache=True), str(root)
        os.mkdir(root)

    def symlink(self, target, path):
        os.symlink(target, self / path)

    def snapshot(self):
        entries = {}
        for directory, directories, files in os.walk(self.root):
            for path in (pathlib.Path(directory, name) for name in directories + files):
                if path.is_symlink():
                    entry = (None, os.readlink(path))
                else:
                    entry = (path.stat().st_mode & 0o777, None if path.is_dir() else path.read_bytes())
                entries[str(path.relative_to(self.root))] = entry
        return entries

    def restore(self, snapshot):
        shutil.rmtree(self.root)
        os.mkdir(self.root)
        for name, (mode, content) in sorted(snapshot.items()):
            path = pathlib.Path(self / name)
            if mode is None:
                path.symlink_to(content)
                continue
            if content is None:
                path.mkdir()
            else:
                path.write_bytes(content)
            path.chmod(mode)
