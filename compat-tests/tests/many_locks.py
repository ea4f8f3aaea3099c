"""Aim: many locks on one file hold between two mounts, and end.

Arguments: "readers" or "ranges"; their number; the path of a new file on each mount. For ranges the second mount only probes, so it
may be of an earlier release.
"""

import fcntl
import os
import resource
import sys


def is_granted(lock, *arguments):
    try:
        lock(*arguments)
    except BlockingIOError:
        return False
    return True


def readers(count, paths):
    resource.setrlimit(resource.RLIMIT_NOFILE, (count + 100, max(count + 100, resource.getrlimit(resource.RLIMIT_NOFILE)[1])))
    writers = [os.open(path, os.O_CREAT | os.O_RDWR) for path in paths]
    files = [os.open(paths[number % 2], os.O_RDONLY) for number in range(count)]
    for file in files:
        fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
    for number, file in enumerate(files):
        if number in (0, count - 1):
            assert not any(is_granted(fcntl.flock, writer, fcntl.LOCK_EX | fcntl.LOCK_NB) for writer in writers), number
        fcntl.flock(file, fcntl.LOCK_UN)
    fcntl.flock(writers[0], fcntl.LOCK_EX | fcntl.LOCK_NB)


def ranges(count, paths):
    holder, rival = [os.open(path, os.O_CREAT | os.O_RDWR) for path in paths]
    exclusive = fcntl.LOCK_EX | fcntl.LOCK_NB
    fcntl.lockf(rival, exclusive, 1, 1)
    for number in range(count):
        fcntl.lockf(holder, exclusive, 1, 2 * number)
    for number in range(0, count, count // 20):
        assert not is_granted(fcntl.lockf, rival, exclusive, 1, 2 * number), number
    fcntl.lockf(rival, exclusive, 1, 2 * count)
    assert not any(is_granted(fcntl.lockf, holder, exclusive, 1, start) for start in (1, 2 * count))
    # One lock in the place of nearly all.
    fcntl.lockf(holder, fcntl.LOCK_SH | fcntl.LOCK_NB, 2 * count - 2, 2)
    fcntl.lockf(rival, fcntl.LOCK_SH | fcntl.LOCK_NB, 0, 2)
    assert not is_granted(fcntl.lockf, rival, exclusive, 1, count + 1)
    os.close(holder)
    fcntl.lockf(rival, exclusive)


{"readers": readers, "ranges": ranges}[sys.argv[1]](int(sys.argv[2]), sys.argv[3:])
