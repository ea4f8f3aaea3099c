"""Mapped files on the mounts `here` and `there` of the working directory."""

import ctypes
import fcntl
import mmap
import os
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

MIB = 1 << 20
libc = ctypes.CDLL(None)
libc.mmap.restype = ctypes.c_void_p


def open_both(name):
    return [os.open(f"{mount}/{name}", os.O_RDWR | os.O_CREAT) for mount in ["here", "there"]]


def map_shared(file, length):
    """Unlike Python's, it may be longer than the file, and makes no stat."""
    flags = mmap.MAP_SHARED | (mmap.MAP_ANONYMOUS if file < 0 else 0)
    return libc.mmap(None, ctypes.c_size_t(length), mmap.PROT_READ | mmap.PROT_WRITE, flags, file, ctypes.c_long(0))


def a_lock_brings_the_size():
    here, there = open_both("grows")
    address = map_shared(here, MIB)
    for size in [100, 200, 9000]:
        os.pwrite(there, b"t", size - 1)
        fcntl.flock(here, fcntl.LOCK_EX)
        assert ctypes.string_at(address + size - 1, 1) == b"t"
        ctypes.memmove(address + size - 1, b"h", 1)
        fcntl.flock(here, fcntl.LOCK_UN)
        assert os.pread(there, 2, size - 1) == b"h"


def a_short_append_stores_what_it_says():
    file = os.open("here/short", os.O_WRONLY | os.O_CREAT | os.O_APPEND)
    address = map_shared(-1, 2 * MIB)
    libc.mprotect(ctypes.c_void_p(address + MIB), MIB, 0)
    written = libc.write(file, ctypes.c_void_p(address), 2 * MIB)
    os.write(file, b"next")
    assert Path("there/short").read_bytes() == bytes(written) + b"next"


def a_file_is_appended_to_itself():
    here, there = open_both("doubled")
    size = 9 * MIB + 100
    os.ftruncate(there, size)
    fcntl.fcntl(here, fcntl.F_SETFL, os.O_APPEND)
    assert os.write(here, mmap.mmap(here, 0)) == size
    assert os.fstat(there).st_size == 2 * size


def a_truncation_passes_waiting_requests():
    """More programs than dfuse has threads wait for a dirty page, which the kernel doesn't write during a truncation."""
    here, there = open_both("busy")
    os.ftruncate(here, MIB)
    address = map_shared(here, MIB)
    end = time.monotonic() + 3

    def repeat(step):
        while time.monotonic() < end:
            step()
            time.sleep(0.001)

    steps = [lambda: ctypes.memset(address, 1, 9000), lambda: os.ftruncate(here, MIB), lambda: os.pwrite(there, b"t", MIB - 1)]
    with ThreadPoolExecutor(103) as threads:
        list(threads.map(repeat, steps + [lambda: os.fstat(here)] * 100))
    assert os.pread(here, 2, MIB - 1) == b"t"


def a_page_is_the_first_write_to_its_group():
    """The lease covers only the groups of chunks 0 and 6. A later write to the page's group, as to some of these chunks, recalls nothing."""
    for chunk in range(7, 19):
        here, there = open_both(f"sparse{chunk}")
        os.ftruncate(here, 7 * MIB)
        pages = mmap.mmap(here, 0)
        assert pages[5 * MIB] == 0
        time.sleep(0.05)
        for _ in range(3):  # Until the kernel relies on the attributes, which it then does for 20 ms.
            os.fstat(here)
        pages[5 * MIB] = 1
        pages.flush()
        os.pwrite(there, b"t", chunk * MIB)
        assert os.lseek(here, 0, os.SEEK_END) == chunk * MIB + 1, chunk


def direct_reads_fill_a_mapping():
    """The reply to such a read locks the pages, whose other users wait until they are written back."""
    here, there = open_both("filled")
    os.ftruncate(here, MIB // 4)
    pages = mmap.mmap(here, 0)
    Path("here/source").write_bytes(b"s" * len(pages))
    source = os.open("here/source", os.O_RDONLY | os.O_DIRECT)
    end = time.monotonic() + 2

    def repeat(step):
        while time.monotonic() < end:
            step()

    steps = [lambda: os.fsync(here), lambda: os.fstat(here), lambda: os.pwrite(there, b"s", 0)]
    with ThreadPoolExecutor(7) as threads:
        list(threads.map(repeat, steps + [lambda: os.preadv(source, [pages], 0)] * 4))
    assert os.preadv(source, [pages], 0) == len(pages)
    assert pages[:] == b"s" * len(pages)


a_lock_brings_the_size()
a_short_append_stores_what_it_says()
a_file_is_appended_to_itself()
a_truncation_passes_waiting_requests()
a_page_is_the_first_write_to_its_group()
direct_reads_fill_a_mapping()
