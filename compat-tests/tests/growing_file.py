"""growing_file.py SECONDS HERE THERE: a reader sees what another mount has added to a file, while its own mount extends that too."""

import ctypes
import mmap
import multiprocessing
import os
import random
import sys
import threading
import time

RECORD = b"x" * 40
HALF = mmap.PAGESIZE // 2
SECONDS = float(sys.argv[1])
random.seed(1)


def open_all(name, flags):
    writers = [os.open(f"{top}/{name}", os.O_WRONLY | os.O_CREAT | flags) for top in sys.argv[2:]]
    return *writers, os.open(f"{sys.argv[2]}/{name}", os.O_RDONLY)


def repeat(own, others):
    def beside():
        # The kernel raises the size only when this process runs again.
        os.nice(10)
        os.sched_setscheduler(0, os.SCHED_BATCH, os.sched_param(0))
        while True:
            own()

    child = multiprocessing.get_context("fork").Process(target=beside, daemon=True)
    child.start()
    offset, end = 0, time.monotonic() + SECONDS
    while time.monotonic() < end:
        offset = others(offset)
    assert child.is_alive()
    child.terminate()
    child.join()


def appends():
    here, there, reader = open_all("appended", os.O_APPEND)

    def others(offset):
        os.write(there, RECORD.upper())
        data = os.pread(reader, 1 << 20, offset)
        assert RECORD.upper() in data, f"the append is not among the {len(data)} bytes at {offset}"
        return offset + len(data)

    repeat(lambda: os.write(here, RECORD), others)


def strides():
    here, there, reader = open_all("strided", 0)
    offsets, written = multiprocessing.SimpleQueue(), multiprocessing.SimpleQueue()

    def others(offset):
        os.pwrite(there, RECORD.upper(), offset)
        offsets.put(offset + len(RECORD))
        for _ in range(2):
            data = os.pread(reader, len(RECORD), offset)
            assert data == RECORD.upper(), f"{data!r} at {offset}"
        return offset + len(RECORD) + written.get()

    repeat(lambda: written.put(os.pwrite(here, RECORD, offsets.get())), others)


def sizes(flags):
    """On one mount, all bytes up to a size that was told can be read from the pages."""
    here, _, reader = open_all(f"sized{flags}", flags)
    source, sink = os.pipe()
    os.write(here, RECORD)

    def others(last):
        size = os.fstat(reader).st_size
        assert size >= last and os.sendfile(sink, reader, size - 1, 1) == 1 and os.read(source, 1) == b"x", (last, size)
        return size

    repeat(lambda: os.write(here, RECORD), others)


def slow_source():
    """A function that gives half a page of x. A write of it waits for a page fault on the other mount."""
    remote = os.open(sys.argv[3], os.O_RDWR | os.O_TMPFILE)
    mapping = mmap.mmap(remote, os.write(remote, b"x" * HALF), prot=mmap.PROT_READ)

    def evicted():
        mapping.madvise(mmap.MADV_DONTNEED)
        os.posix_fadvise(remote, 0, 0, os.POSIX_FADV_DONTNEED)
        return mapping

    return evicted


def evictor(file):
    """A function that drops a file's pages, even those that a write refers to."""
    uncached = os.open(f"/proc/self/fd/{file}", os.O_RDONLY | os.O_APPEND)
    c_library = ctypes.CDLL(None)
    c_library.mmap.restype = ctypes.c_void_p

    def evict():
        # Python's mmap would ask dfuse for the size.
        address = c_library.mmap(None, ctypes.c_size_t(1), mmap.PROT_READ, mmap.MAP_PRIVATE, uncached, ctypes.c_long(0))
        assert c_library.munmap(ctypes.c_void_p(address), ctypes.c_size_t(1)) == 0

    return evict


def evicted_pages():
    """A follower finds no zeros, although the last page is dropped and read again while a write to it is on its way to dfuse."""
    here, _, reader = open_all("evicted", 0)
    half = b"x" * HALF
    os.write(here, half)
    slow, evict = slow_source(), evictor(reader)

    def own():
        second = slow()
        os.pread(reader, 1, os.lseek(here, 0, os.SEEK_CUR) - 1)
        os.writev(here, [half, second])

    source, sink = os.pipe()

    def others(offset):
        evict()
        for _ in range(random.randrange(50)):
            sent = os.sendfile(sink, reader, offset, mmap.PAGESIZE)
            assert os.read(source, sent) == b"x" * sent, f"zeros behind {offset}"
            offset += sent - 1
            time.sleep(0.00001)
        return offset

    repeat(own, others)


def answered_writes():
    """A store through a mapping stays, if it follows a write that the mapping has shown but that has yet to return."""
    file = os.open(sys.argv[2], os.O_RDWR | os.O_TMPFILE)
    for offset in range(0, 50 * mmap.PAGESIZE, mmap.PAGESIZE):
        os.ftruncate(file, offset + mmap.PAGESIZE)
        with mmap.mmap(file, mmap.PAGESIZE, offset=offset) as page:
            assert page[0] == 0
            writer = threading.Thread(target=os.pwrite, args=(file, b"?", offset))
            writer.start()
            while page[0] == 0:
                time.sleep(0)
            page[:1] = b"!"
            writer.join()
            page.flush()
            assert page[:1] == b"!", offset


def long_writes(name):
    """The same while the kernel sends a write in several requests."""
    here, _, reader = open_all(name, 0)
    source, sink = os.pipe()
    os.write(here, RECORD[:32] * 128)
    writer = threading.Thread(target=lambda: [os.write(here, b"x" * (6 << 20)) for _ in range(6)])
    writer.start()
    while writer.is_alive():
        size = os.fstat(reader).st_size
        assert os.sendfile(sink, reader, size - 1, 1) == 1 and os.read(source, 1) == b"x", size


for number in range(3):
    long_writes(f"long{number}")
    os.truncate(f"{sys.argv[2]}/long{number}", 0)
strides()
appends()
sizes(0)
sizes(os.O_APPEND)
evicted_pages()
answered_writes()
