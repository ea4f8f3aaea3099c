"""Aim: a holder whose lock another client has taken gets EIO until it unlocks or reopens; nobody else does.

Arguments: a directory. Takes locks on files there, says "locked", and waits for a line. By then another mount has taken the locks
of the files named lost-*, written "theirs" to them, and unlocked.
"""

import ctypes
import errno
import fcntl
import itertools
import mmap
import os
import struct
import subprocess
import sys


def lock(kind, file, how=fcntl.F_WRLCK):
    if kind == "flock":
        fcntl.flock(file, fcntl.LOCK_UN if how == fcntl.F_UNLCK else fcntl.LOCK_EX)
    else:
        fcntl.fcntl(file, fcntl.F_OFD_SETLKW if kind == "ofd" else fcntl.F_SETLKW, struct.pack("hhqqi4x", how, 0, 0, 0, 0))


def refused(call, *arguments):
    try:
        call(*arguments)
    except OSError as error:
        return error.errno == errno.EIO
    return False


def locked_file(kind, name):
    file = os.open(name, os.O_CREAT | os.O_RDWR)
    lock(kind, file)
    assert os.pwrite(file, b"before", 0) == 6 and os.pread(file, 6, 0) == b"before"
    return file


def read_by_other(name):
    return subprocess.check_output(["/bin/cat", name], env={})


os.chdir(sys.argv[1])
KINDS = ["flock", "ofd", "posix"]
lost = {(kind, end): locked_file(kind, f"lost-{kind}-{end}") for kind, end in itertools.product(KINDS, ["unlock", "reopen"])}
kept = [locked_file(kind, f"kept-{kind}") for kind in KINDS]
second = os.open("lost-posix-unlock", os.O_RDWR | os.O_APPEND)
unlocked = locked_file("flock", "lost-nothing")
lock("flock", unlocked, fcntl.F_UNLCK)
mapped = locked_file("flock", "lost-mapped")
mapping = mmap.mmap(mapped, 6)
assert mapping[:] == b"before"
print("locked", flush=True)
input()

# The kernel may have evicted the page, and a store would then be refused with SIGBUS. A system call gets an error instead.
ctypes.CDLL(None).getrandom((ctypes.c_char * 6).from_buffer(mapping), 6, 0)
lock("flock", mapped, fcntl.F_UNLCK)
assert read_by_other("lost-mapped") == b"theirs"

assert refused(os.write, second, b"late")
for (kind, end), file in lost.items():
    name = f"lost-{kind}-{end}"
    assert refused(os.pwrite, file, b"late", 0), name
    assert refused(os.ftruncate, file, 0) and refused(os.posix_fallocate, file, 0, 100), name
    assert read_by_other(name) == b"theirs" and os.fstat(file).st_size == 6, name
    assert refused(os.pread, file, 6, 0) and refused(lock, kind, file), name
    if end == "unlock":
        lock(kind, file, fcntl.F_UNLCK)
        usable = file
    else:
        usable = os.open(name, os.O_RDWR)
        assert os.pread(usable, 6, 0) == b"theirs", name
        os.close(file)
    lock(kind, usable)
    assert os.pwrite(usable, b"ou", 0) == 2 and os.pread(usable, 6, 0) == b"oueirs", name
for file in [*kept, unlocked]:
    assert os.pwrite(file, b"after!", 0) == 6 and os.pread(file, 6, 0) == b"after!"
