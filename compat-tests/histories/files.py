"""File model: random changes of long-lived files through long-lived handles, with sizes on both sides of the limit of a head.

It complements `api-models posix-tree`, which covers the namespace, but opens a file for each call and seldom makes one large.
"""

import errno
import stat
from random import Random

from content import draw, expect, resized, written
from mount import KIB, Mount, Node

HEAD_BYTES = 64 * KIB
#: Empty, tiny, small, at the limit of a head, within a stripe, over several stripes.
SIZES = [
    (0, 0),
    (1, 200),
    (200, 8 * KIB),
    (8 * KIB, HEAD_BYTES),
    (HEAD_BYTES - 1, HEAD_BYTES + 1),
    (HEAD_BYTES, 150 * KIB),
    (150 * KIB, 400 * KIB),
]
TOP = "files"

#: By path.
Contents = dict[str, bytes]


def sizes_below(mount: Mount, directory: str) -> dict[str, int]:
    found = {}
    for path, status in mount.listing(directory).items():
        if stat.S_ISDIR(status.st_mode):
            found.update(sizes_below(mount, path))
        elif stat.S_ISREG(status.st_mode):
            found[path] = status.st_size
    return found


def compare_files(mount: Mount, contents: Contents) -> None:
    """Compares names, sizes and bytes through new handles."""
    for path, content in contents.items():
        with mount.open(path) as file:
            expect(f"{path} in {mount.label}", file.read(0, len(content) + KIB), content)
    difference = sizes_below(mount, TOP).items() ^ {(path, len(content)) for path, content in contents.items()}
    assert not difference, f"the listing of {mount.label} and the model differ in {sorted(difference)}"


class Files:
    """The files below `TOP`. Each change is noted in `log`."""

    def __init__(self, mount: Mount, random: Random, log: list[str]) -> None:
        self.mount = mount
        self.random = random
        self.log = log
        self.contents: Contents = {}
        self.handles: dict[str, Node] = {}
        #: Some changes are made while a transaction reads at an older epoch.
        self.has_readers = True

    def populate(self) -> None:
        """Makes a file of each range of sizes in each of three directories, whose heads are on different targets."""
        self.mount.mkdir(TOP)
        for directory in "abc":
            self.mount.mkdir(f"{TOP}/{directory}")
            for number, sizes in enumerate(SIZES):
                self.put(f"{TOP}/{directory}/old{number}", self.random.randint(*sizes))

    def handle(self, path: str) -> Node:
        if path not in self.handles:
            self.handles[path] = self.mount.open(path)
        return self.handles[path]

    def close(self, *paths: str) -> None:
        for path in paths:
            if path in self.handles:
                self.handles.pop(path).close()

    def any_path(self) -> str:
        return self.random.choice(list(self.contents))

    def any_size(self) -> int:
        return self.random.randint(*self.random.choice(SIZES))

    def new_path(self) -> str:
        return f"{self.any_path().rpartition('/')[0]}/new{self.random.getrandbits(32):x}"

    def run(self, steps: int) -> None:
        weights = {self.change: 10, self.change_under_reader: 4, self.rewrite: 1, self.replace: 1, self.rename: 1, self.close: 1}
        if not self.has_readers:
            del weights[self.change_under_reader]
        for step in self.random.choices(list(weights), list(weights.values()), k=steps):
            path = self.any_path()
            step(path)
            self.check(path if path in self.contents else self.any_path())

    def check(self, path: str) -> None:
        content = self.contents[path]
        offset = self.random.choice([0, self.random.randint(0, len(content))])
        expect(f"{path} from {offset}", self.handle(path).read(offset, len(content) + KIB), content[offset:])
        size = self.handle(path).size()
        assert size == len(content), f"{path}: size {size}; the model has {len(content)}"

    def change(self, path: str) -> None:
        size = len(self.contents[path])
        within = self.random.randint(0, size)
        match self.random.randrange(7):
            case 0:
                self.write(path, size, 1 + self.any_size())
            case 1:
                self.write(path, self.any_size(), 1 + self.any_size())
            case 2:
                self.truncate(path, self.random.choice([within, self.any_size()]))
            case 3 if within < size - 1:
                self.punch(path, within, self.random.randint(1, size - 1 - within))
            case _:
                self.write(path, within, self.random.randint(1, 5 * KIB))

    def change_under_reader(self, path: str) -> None:
        """A transaction keeps reading what it first read, or restarts. Unlike a snapshot's, its epoch is not known to the engines."""
        before = self.contents[path]
        with self.mount.transaction() as transaction:
            first = self.handle(path).read_in(transaction, len(before) + KIB)
            self.change(path)
            if first is None:
                return
            expect(f"{path} in a transaction", first, before)
            with self.mount.open(path) as reader:
                second = reader.read_in(transaction, len(before) + KIB)
            if second is not None:
                expect(f"{path} at the older epoch of a transaction", second, before)

    def write(self, path: str, offset: int, length: int) -> None:
        self.log.append(f"{path}: write {length} at {offset}")
        data = draw(self.random, length)
        after = written(self.contents[path], offset, data)
        try:
            self.handle(path).write(offset, data)
        except OSError as error:
            if error.errno == errno.ENOSPC:
                self.adopt_partial_write(path, after)
            raise
        self.contents[path] = after

    def adopt_partial_write(self, path: str, after: bytes) -> None:
        """A refused write may leave any part of its data (docs/files.md, "Calls that fail")."""
        before = self.contents[path]
        found = self.handle(path).read(0, len(after) + KIB)
        assert len(before) <= len(found) <= len(after), f"{path}: size {len(found)} after a refused write; it was {len(before)}"
        triples = zip(found, resized(before, len(found)), after, strict=False)
        assert found == before or all(byte in (old, new) for byte, old, new in triples), f"{path}: damaged by a refused write"
        self.contents[path] = found

    def truncate(self, path: str, size: int) -> None:
        self.log.append(f"{path}: truncate to {size}")
        self.handle(path).truncate(size)
        self.contents[path] = resized(self.contents[path], size)

    def punch(self, path: str, offset: int, length: int) -> None:
        """Makes a hole that ends before the file does."""
        self.log.append(f"{path}: punch {length} at {offset}")
        self.handle(path).punch(offset, length)
        self.contents[path] = written(self.contents[path], offset, bytes(length))

    def put(self, path: str, size: int) -> None:
        self.log.append(f"{path}: open with O_CREAT and O_TRUNC")
        self.mount.create(path).close()
        self.contents[path] = b""
        if size:
            self.write(path, 0, size)

    def rewrite(self, path: str) -> None:
        self.put(path, self.any_size())

    def replace(self, path: str) -> None:
        """Removes a file, and makes another."""
        self.log.append(f"{path}: remove")
        self.close(path)
        self.mount.remove(path)
        del self.contents[path]
        self.rewrite(self.new_path())

    def rename(self, path: str) -> None:
        new = self.new_path()
        self.log.append(f"{path}: rename to {new}")
        self.close(path)
        self.mount.rename(path, new)
        self.contents[new] = self.contents.pop(path)

    def shrink(self) -> None:
        """Leaves at most 100 bytes of each file: its first by a truncate, or its last by a hole."""
        for path, content in self.contents.items():
            kept = self.random.randint(1, 100)
            if len(content) <= kept:
                continue
            if self.random.randrange(2):
                self.truncate(path, kept)
            else:
                self.punch(path, 0, len(content) - kept)

    def repair(self, lost: set[str]) -> int:
        """Rewrites or replaces the files with these object IDs, which must give EIO or their bytes until then; their number."""
        damaged = [path for path in self.contents if self.handle(path).oid() in lost]
        for path in damaged:
            self.log.append(f"{path}: is listed as lost")
            try:
                expect(f"{path}, which is damaged", self.handle(path).read(0, len(self.contents[path]) + KIB), self.contents[path])
            except OSError as error:
                if error.errno != errno.EIO:
                    raise
            self.random.choice([self.rewrite, self.rewrite, self.replace])(path)
        return len(damaged)
