"""many_mounts.py [OPTION]... MOUNT...: several processes of two users on each mount, all at once on the same files.

They publish what has been acknowledged in shared memory, and each read is checked against that by the contract of docs/files.md.
With local directories for mounts, it checks itself.
"""

import argparse
import fcntl
import mmap
import os
import random
import struct
import subprocess
import sys
import tempfile
import time
from collections import Counter

PAGE = mmap.PAGESIZE
PROCESSES_PER_MOUNT = 4
OTHER_USER = 65534
#: A file has its counter one stride in, and the slots one and two strides behind that.
STRIDES = {"small": PAGE, "large": 25 << 20}
WORD = struct.Struct("q")
WORKERS_MAX = 64
#: Rows of the shared memory, with a column for each worker.
ROWS = ["counter small", "counter large", "slot small", "slot large", "appended", "records", "acl"]
#: The last ones take several requests of the kernel.
RECORD_SIZES = [40] * 40 + [5000] * 20 + [1_100_000]
LOG_MAX_BYTES = 24 << 20
REPLACED_BYTES = 9000
KEPT_SECONDS = 60


def open_board(path):
    with open(path, "r+b") as file:
        words = memoryview(mmap.mmap(file.fileno(), 0)).cast("q")
    return {row: words[number * WORKERS_MAX :][:WORKERS_MAX] for number, row in enumerate(ROWS)}


def record(worker, number, size):
    return (b"%d %d %d " % (worker, number, size)).ljust(size - 1, bytes([ord("A") + worker])) + b"\n"


def acl(reader):
    """An access ACL that lets the owner and one more user read."""
    entries = [(0x01, 6, -1), (0x02, 4, reader), (0x04, 0, -1), (0x10, 4, -1), (0x20, 0, -1)]
    return struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in entries)


class Worker:
    def __init__(self, options, number, count):
        self.options = options
        self.number = number
        self.count = count
        self.board = open_board(options.board)
        self.random = random.Random(options.seed * WORKERS_MAX + number)
        self.has_mount = number < len(options.mounts) * PROCESSES_PER_MOUNT
        os.chdir(options.mounts[number // PROCESSES_PER_MOUNT] if self.has_mount else options.unmounted)
        if self.has_mount and number % 2:
            os.setgroups([])
            os.setgid(OTHER_USER)
            os.setuid(OTHER_USER)
        self.files = {name: os.open(name, os.O_RDWR) for name in STRIDES}
        self.pipe = os.pipe()
        self.maps = {}
        self.log = os.open("log", os.O_RDONLY)
        self.followed = 0
        self.kept = None
        self.appenders = {way: os.open("log", os.O_WRONLY | os.O_APPEND * (way == "open")) for way in ["open", "fcntl", "flag"]}
        fcntl.fcntl(self.appenders["fcntl"], fcntl.F_SETFL, os.O_APPEND)

    def run(self):
        steps = [self.write_slot, self.read_slot, self.append, self.follow, self.replace, self.read_replaced]
        if self.has_mount:
            steps += [self.increment, self.increment, self.use_acl, self.read_kept]
        end = time.monotonic() + self.options.seconds
        while True:
            for step in self.random.sample(steps, len(steps)):
                step()
            if time.monotonic() > end:
                return
            # All pause together now and then, so that leases are granted.
            if time.time() % 3 < 0.7:
                time.sleep(0.5)

    def mapping(self, name):
        if name not in self.maps:
            self.maps[name] = mmap.mmap(self.files[name], PAGE, offset=STRIDES[name])
        return self.maps[name]

    def increment(self):
        """Rule 6: the holder of a lock reads what the last one wrote, in any way."""
        name = self.random.choice(list(STRIDES))
        file = self.files[name]
        at = STRIDES[name]
        truth = self.board[f"counter {name}"]
        way = self.random.choice(["pread", "mapping", "sendfile"])
        fcntl.lockf(file, fcntl.LOCK_EX, PAGE, at)
        if way == "sendfile":
            data = os.read(self.pipe[0], os.sendfile(self.pipe[1], file, at, WORD.size))
        else:
            data = os.pread(file, WORD.size, at) if way == "pread" else self.mapping(name)[: WORD.size]
        assert data == WORD.pack(truth[0]), f"{name}: {way} under a lock gives {data!r}, not {truth[0]}"
        truth[0] += 1
        if self.random.randrange(3):
            os.pwrite(file, WORD.pack(truth[0]), at)
        else:
            self.mapping(name)[: WORD.size] = WORD.pack(truth[0])
        fcntl.lockf(file, fcntl.LOCK_UN, PAGE, at)

    def slot(self, name, worker):
        return STRIDES[name] * (2 + worker % 2) + worker * WORD.size

    def write_slot(self):
        name = self.random.choice(list(STRIDES))
        written = self.board[f"slot {name}"]
        os.pwrite(self.files[name], WORD.pack(written[self.number] + 1), self.slot(name, self.number))
        written[self.number] += 1

    def read_slot(self):
        """Rule 1: a write that has returned is seen."""
        name = self.random.choice(list(STRIDES))
        writer = self.random.randrange(self.count)
        written = self.board[f"slot {name}"]
        least = 0 if self.options.timed and writer != self.number else written[writer]
        (found,) = WORD.unpack(os.pread(self.files[name], WORD.size, self.slot(name, writer)))
        assert least <= found <= written[writer] + 1, f"{name}: the slot of {writer} has {found}, after {least} was acknowledged"

    def append(self):
        size = self.random.choice(RECORD_SIZES) if sum(self.board["appended"]) < LOG_MAX_BYTES else RECORD_SIZES[0]
        data = record(self.number, self.board["records"][self.number], size)
        way, file = self.random.choice(list(self.appenders.items()))
        assert (os.pwritev(file, [data[:9], data[9:]], 0, os.RWF_APPEND) if way == "flag" else os.write(file, data)) == size
        self.board["records"][self.number] += 1
        self.board["appended"][self.number] += size

    def follow(self):
        """Rule 1: a log is as long as its appends, and has no bytes that nobody wrote."""
        least = 0 if self.options.timed else sum(self.board["appended"])
        self.followed = max(self.followed, least - 20 * PAGE)
        while True:
            data = os.pread(self.log, 32 * PAGE, self.followed)
            assert b"\0" not in data, f"the log has {data.count(0)} zeros at {self.followed + data.index(0)}"
            self.followed += len(data)
            if len(data) < 32 * PAGE:
                break
        assert self.followed >= least, f"the log ends at {self.followed}, after {least} bytes were acknowledged"

    def replace(self):
        with open(f"new{self.number}", "wb") as file:
            file.write(bytes([1 + self.number]) * REPLACED_BYTES)
        os.rename(f"new{self.number}", "replaced")

    def read_replaced(self):
        """Rule 2: it is the old file or the new, whole."""
        with open("replaced", "rb") as file:
            data = file.read()
        assert len(data) == REPLACED_BYTES and len(set(data)) == 1 and data[0], f"a replaced file has {Counter(data)}"

    def read_kept(self):
        """Rule 2: an open file stays whole, however long ago it was replaced."""
        if not self.kept:
            self.kept = os.open("replaced", os.O_RDONLY), time.monotonic() + self.random.uniform(0, min(self.options.seconds, KEPT_SECONDS))
        file, until = self.kept
        if time.monotonic() > until:
            data = os.read(file, 2 * REPLACED_BYTES)
            assert len(data) == REPLACED_BYTES and len(set(data)) == 1 and data[0], f"a file that was kept open has {Counter(data)}"
            os.close(file)
            self.kept = None

    def use_acl(self):
        """Rule 1. The state is odd during a change, and a multiple of 4 while the other user is kept out."""
        state = self.board["acl"]
        if self.number == 0:
            state[0] += 1
            os.setxattr("guarded", "system.posix_acl_access", acl(OTHER_USER if state[0] % 4 == 1 else 1))
            state[0] += 1
        elif os.getuid() == OTHER_USER and not self.options.timed:
            before = state[0]
            is_readable = os.access("guarded", os.R_OK)
            assert before != state[0] or before % 2 or is_readable == (before % 4 == 2), f"readable: {is_readable}, in state {before}"


def prepare(top):
    os.chmod(top, 0o777)
    for name in [*STRIDES, "log", "replaced", "guarded"]:
        with open(f"{top}/{name}", "wb") as file:
            file.truncate(4 * STRIDES.get(name, 0))
            file.write(b"x" * REPLACED_BYTES * (name == "replaced"))
    os.setxattr(f"{top}/guarded", "system.posix_acl_access", acl(1))


def check_log(top, board):
    """Rule 6: each append stands whole, once and in order."""
    counts = [0] * WORKERS_MAX
    offset, before = 0, b""
    with open(f"{top}/log", "rb") as log:
        for line in log:
            place = f"{top}/log has {len(line)} bytes {line[:40]!r} at {offset}, after {len(before)} bytes {before[:40]!r}"
            assert line[:1].isdigit(), f"a part of an append: {place}"
            worker, _, size = map(int, line.split(b" ")[:3])
            assert line == record(worker, counts[worker], size), f"append {counts[worker]} of {worker} is torn or lost: {place}"
            offset, before = offset + len(line), line
            counts[worker] += 1
    assert counts == list(board["records"]), f"the log has {counts} appends of {list(board['records'])}"


def environment(options, number):
    if number < len(options.mounts) * PROCESSES_PER_MOUNT:
        return dict(os.environ, LD_PRELOAD=options.library)
    place = {"D_IL_MOUNT_POINT": options.unmounted, "D_IL_POOL": os.environ["DAOS_POOL"], "D_IL_CONTAINER": os.environ["DAOS_CONT"]}
    return dict(os.environ, LD_PRELOAD="libpil4dfs.so", **place)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("mounts", nargs="+")
    parser.add_argument("--seconds", type=float, default=5)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--timed", action="store_true", help="the mounts have no leases: only locks and opens bring changes")
    parser.add_argument("--library", default="", help="preloaded over the mounts")
    parser.add_argument("--unmounted", help="a path below which one more client uses libdfs, through libpil4dfs")
    parser.add_argument("--worker", type=int, help=argparse.SUPPRESS)
    parser.add_argument("--board", help=argparse.SUPPRESS)
    options = parser.parse_args()
    count = len(options.mounts) * PROCESSES_PER_MOUNT + bool(options.unmounted)
    os.umask(0)
    if options.board:
        Worker(options, options.worker, count).run()
        return
    prepare(options.mounts[0])
    with tempfile.NamedTemporaryFile() as shared:
        shared.truncate(len(ROWS) * WORKERS_MAX * WORD.size)
        command = [sys.executable, *sys.argv, f"--board={shared.name}"]
        workers = [subprocess.Popen([*command, f"--worker={number}"], env=environment(options, number)) for number in range(count)]
        statuses = [worker.wait() for worker in workers]
        assert not any(statuses), f"seed {options.seed}: the workers ended with {statuses}"
        board = open_board(shared.name)
    # A failure after another mount has passed points to a stale cache, not to the stored file.
    for mount in options.mounts:
        check_log(mount, board)
    print({row: sum(words) for row, words in board.items()})


if __name__ == "__main__":
    main()
