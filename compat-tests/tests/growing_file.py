"""growing_file.py SECONDS HERE THERE: a reader sees what another mount has added to a file, while its own mount extends that too."""

import multiprocessing
import os
import sys
import threading
import time

RECORD = b"x" * 40
SECONDS = float(sys.argv[1])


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


def long_writes():
    """The same while the kernel sends a write in several requests."""
    here, _, reader = open_all("long", 0)
    source, sink = os.pipe()
    os.write(here, RECORD[:32] * 128)
    writer = threading.Thread(target=lambda: [os.write(here, b"x" * (6 << 20)) for _ in range(6)])
    writer.start()
    while writer.is_alive():
        size = os.fstat(reader).st_size
        assert os.sendfile(sink, reader, size - 1, 1) == 1 and os.read(source, 1) == b"x", size


long_writes()
strides()
appends()
sizes(0)
sizes(os.O_APPEND)
