"""The mount `here` changes a file's size while `there` writes to it. Both are in the working directory."""

import ctypes
import os
import random
import time
from concurrent.futures import ThreadPoolExecutor
from itertools import count

SECONDS = 2
SIZE = 100_000
PR_SET_PTRACER = 0x59616D61
rng = random.Random(1)


def open_both(name):
    return [os.open(f"{mount}/{name}", os.O_RDWR | os.O_CREAT) for mount in ["here", "there"]]


def allocate(file, size):
    os.posix_fallocate(file, 0, size)


def rounds():
    end = time.monotonic() + SECONDS
    for number in count(1):
        yield number
        if time.monotonic() > end:
            return


def reads_see_an_overwrite(resize, thread):
    here, there = open_both(f"overwritten-{resize.__name__}")
    os.ftruncate(here, SIZE)

    def keep_resizing():
        for number in rounds():
            resize(here, SIZE + number * 100 - number % 2 * 150)
            time.sleep(rng.uniform(0, 0.005))

    resizing = thread.submit(keep_resizing)
    for number in rounds():
        data = number.to_bytes(8, "little")
        os.pwrite(there, data, 0)
        assert os.pread(here, 8, 0) == data, resize
    resizing.result()


def the_size_includes_an_extension(resize, thread):
    for number in rounds():
        here, there = open_both(f"extended-{resize.__name__}-{number}")
        os.write(here, b"h")
        os.pwrite(there, b"t", 5000)
        resizing = thread.submit(resize, here, SIZE)
        time.sleep(rng.uniform(0, 0.004))
        assert rng.choice([lambda file: os.fstat(file).st_size, lambda file: os.lseek(file, 0, os.SEEK_END)])(here) in (5001, SIZE), resize
        resizing.result()
        os.close(here)
        os.close(there)


def reads_see_a_shorter_file(thread):
    for number in rounds():
        here, there = open_both(f"shortened-{number}")
        os.write(here, b"h" * 8192)
        assert os.pread(here, 1, 0) == b"h"
        os.ftruncate(there, 6000)
        os.pwrite(there, b"t", 0)
        allocating = thread.submit(allocate, here, 4096)
        time.sleep(rng.uniform(0, 0.002))
        assert os.pread(here, 1, 0) == b"t"
        allocating.result()
        os.close(here)
        os.close(there)


# Yama lets an ordinary user's dfuse see this program's calls only with its consent.
ctypes.CDLL(None).prctl(PR_SET_PTRACER, ctypes.c_long(-1), 0, 0, 0)
with ThreadPoolExecutor(1) as other:
    for how in [os.ftruncate, allocate]:
        reads_see_an_overwrite(how, other)
        the_size_includes_an_extension(how, other)
    reads_see_a_shorter_file(other)
