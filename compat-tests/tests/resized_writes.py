"""resized_writes.py ROUNDS HERE THERE UNCACHED: a write keeps its bytes while its mount learns of a size that another has just set.

The three are mounts of one container, the last with --disable-caching.
"""

import mmap
import multiprocessing
import os
import random
import sys
import time
from contextlib import contextmanager

ROUNDS = int(sys.argv[1])
HERE, THERE, UNCACHED = sys.argv[2:]
#: Within the second page.
SIZE = 5000
#: The kernel takes long enough to copy this that an answer can come between.
DATA = bytes(range(1, 252)) * 2000
CHECKED_BYTES = 20_000
#: About as long as dfuse takes to fetch and answer a `stat`.
DELAY_MAX_S = 0.001
random.seed(1)


@contextmanager
def watched(name, mount=HERE):
    """A descriptor on each mount, while other processes keep asking the first for the file's size."""
    there = os.open(f"{THERE}/{name}", os.O_RDWR | os.O_CREAT)
    here = os.open(f"{mount}/{name}", os.O_RDWR)

    def watch():
        while True:
            os.fstat(here)

    watchers = [multiprocessing.get_context("fork").Process(target=watch, daemon=True) for _ in range(2)]
    for watcher in watchers:
        watcher.start()
    yield here, there
    for watcher in watchers:
        assert watcher.is_alive()
        watcher.terminate()
        watcher.join()


def pause():
    until = time.perf_counter() + random.uniform(0, DELAY_MAX_S)
    while time.perf_counter() < until:
        pass


def overwrite(file, number):
    """Writes DATA at offset 7, by each kind of call in turn."""
    parts = [DATA[:9], DATA[9:SIZE], DATA[SIZE:]]
    os.lseek(file, 7 if number % 2 else 0, os.SEEK_SET)
    calls = [lambda: os.pwrite(file, DATA, 7), lambda: os.write(file, DATA), lambda: os.pwritev(file, parts, 7), lambda: os.writev(file, parts)]
    assert calls[number % 4]() == len(DATA)


def check(files, offset, expected, what):
    for file, mount in zip(files, ["its own", "the other"], strict=True):
        found = os.pread(file, len(expected), offset)
        wrong = [offset + at for at, byte in enumerate(found) if byte != expected[at]] if found != expected else []
        assert found == expected, f"{what}: {mount} mount reads {len(found)} bytes, of which {len(wrong)} are wrong: {wrong[:3]}"


def after_extension():
    with watched("extended") as (here, there):
        for number in range(ROUNDS):
            os.ftruncate(here, 0)
            os.pwrite(there, b"\xff", SIZE)
            pause()
            overwrite(here, number)
            check((here, there), 7, DATA[:CHECKED_BYTES], f"write {number} after an extension")


def after_truncation():
    with watched("truncated") as (here, there):
        for number in range(ROUNDS // 3):
            os.ftruncate(there, SIZE)
            pause()
            overwrite(here, number)
            check((here, there), 7, DATA[:CHECKED_BYTES], f"write {number} after a truncation")


def appends():
    """The kernel sends this append in two requests, and the true end of the file lies in the second."""
    with watched("appended") as (here, there):
        for number in range(ROUNDS):
            os.ftruncate(here, 7)
            os.pwrite(there, b"\xff", SIZE)
            pause()
            assert os.pwritev(here, [DATA], 0, os.RWF_APPEND) == len(DATA)
            size = os.fstat(there).st_size
            assert size == SIZE + 1 + len(DATA), f"append {number} of {len(DATA)} bytes has added {size - SIZE - 1}"
            check((here, there), SIZE + 1, DATA[:CHECKED_BYTES], f"append {number}")


def appends_after_truncation():
    """An append goes to the new end, although the kernel's size is further on in the same page."""
    with watched("appended-to-truncated") as (here, there):
        for number in range(ROUNDS // 6):
            os.ftruncate(here, SIZE + 100)
            os.ftruncate(there, SIZE)
            pause()
            assert os.pwritev(here, [DATA], 0, os.RWF_APPEND) == len(DATA)
            size = os.fstat(there).st_size
            assert size == SIZE + len(DATA), f"append {number} of {len(DATA)} bytes after a truncation has added {size - SIZE}"
            check((here, there), SIZE, DATA[:CHECKED_BYTES], f"append {number} after a truncation")


def without_repair(remedy, mount=HERE, flags=0, size=SIZE):
    """dfuse can't restore the data of `sendfile`, so only the remedy keeps the zeros away."""
    source = os.memfd_create("data")
    os.write(source, DATA)
    with watched(remedy, mount) as (here, there):
        writer = os.open(f"{mount}/{remedy}", os.O_WRONLY | flags)
        for number in range(ROUNDS // 6):
            os.ftruncate(there, size)
            os.lseek(writer, 0, os.SEEK_SET)
            pause()
            assert os.sendfile(writer, source, 0, len(DATA)) == len(DATA)
            check((here, there), 0, DATA[:CHECKED_BYTES], f"sendfile {number} with {remedy}")


after_extension()
after_truncation()
appends()
appends_after_truncation()
without_repair("O_DIRECT", flags=os.O_DIRECT)
without_repair("no caching", mount=UNCACHED)
without_repair("a size of whole pages", size=mmap.PAGESIZE)
