"""mount_load.py DIRECTORY: replaces, appends to, lists and reads back files until it is killed, with one file open all the time.

It prints a line for each operation, as load.c does.
"""

import itertools
import os
import random
import sys
import time
from pathlib import Path

SIZES = [1 << 10, 24 << 10, 256 << 10, 3 << 20]
RECORD_BYTES = 64


def content(number):
    return random.Random(number).randbytes(SIZES[number % len(SIZES)])


def replace(directory, number):
    draft = directory / f"draft{number}"
    with draft.open("xb") as file:
        file.write(content(number))
        file.flush()
        os.fsync(file.fileno())
    draft.replace(directory / f"file{number % len(SIZES)}")
    return True


def read_back(directory, number):
    with (directory / f"file{number % len(SIZES)}").open("rb") as file:
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        return file.read() == content(number)


def record(number):
    return b"%063d\n" % number


def append(log, number):
    os.write(log, record(number))
    os.fsync(log)
    os.posix_fadvise(log, 0, 0, os.POSIX_FADV_DONTNEED)
    size = (number + 1) * RECORD_BYTES
    return os.fstat(log).st_size == size and os.pread(log, size, 0) == b"".join(map(record, range(number + 1)))


def has_names(directory, number):
    return sorted(os.listdir(directory)) == [*(f"file{it}" for it in range(min(number + 1, len(SIZES)))), "log"]


def main(directory):
    directory.mkdir()
    log = os.open(directory / "log", os.O_RDWR | os.O_CREAT | os.O_APPEND)
    for number in itertools.count():
        for operation, subject in [(replace, directory), (read_back, directory), (append, log), (has_names, directory)]:
            began, errno = time.monotonic(), 0
            try:
                outcome = "ok" if operation(subject, number) else "wrong"
            except OSError as error:
                outcome, errno = "error", error.errno
            print(outcome, f"{operation.__name__}{number}", errno, f"{time.monotonic() - began:.3f}", flush=True)
        time.sleep(0.2)


main(Path(sys.argv[1]))
