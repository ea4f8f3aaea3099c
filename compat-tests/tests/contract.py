"""contract.py HERE THERE [locks]: the consistency contract of docs/files.md, clause by clause.

HERE and THERE are one container as two clients show it. "locks": HERE has them, being a mount.
"""

import ctypes
import errno
import fcntl
import mmap
import multiprocessing
import os
import stat
import struct
import sys
import time
import traceback

HERE, THERE = sys.argv[1:3]
CHECKS = []
#: A group that this user may give files to: not the primary one, if there is a choice.
GROUP = 1234 if os.getuid() == 0 else min(set(os.getgroups()) - {os.getgid()}, default=os.getgid())


def check(function):
    CHECKS.append(function)


def put(path, data):
    with open(path, "wb") as file:
        file.write(data)


def get(path):
    with open(path, "rb") as file:
        return file.read()


def attempt(call, *arguments):
    try:
        return call(*arguments)
    except OSError as error:
        return errno.errorcode[error.errno]


def same(got, expected):
    assert got == expected, f"{got!r:.300} is not {expected!r:.300}"


def in_child(work):
    """Starts it; returns a function that waits for it to succeed."""
    child = os.fork()
    if child == 0:
        try:
            work()
            os._exit(0)
        finally:
            traceback.print_exc()
            os._exit(1)
    return lambda: same(os.waitpid(child, 0)[1], 0)


@check
def close_to_open(here, there):
    for turn, size in enumerate([10, 5000, 5000, 0, 3 << 20, 7]):
        data = bytes([65 + turn]) * size
        put(there + "/file", data)
        same(get(here + "/file"), data)
    os.unlink(there + "/file")
    same(attempt(lambda: get(here + "/file")), "ENOENT")
    put(there + "/file", b"again")
    same(get(here + "/file"), b"again")


@check
def directory_made_anew(here, there):
    # The second time, the file's name has timed out here and the directory's has not.
    for pause in 0, 1.2, 0:
        os.mkdir(there + "/out")
        put(there + "/out/file", b"%f" % pause)
        time.sleep(pause)
        same(get(here + "/out/file"), b"%f" % pause)
        os.unlink(there + "/out/file")
        os.rmdir(there + "/out")
    os.mkdir(there + "/out")
    os.mkdir(here + "/out/below")
    same(os.listdir(there + "/out"), ["below"])


@check
def replaced_file_is_old_or_new(here, there):
    def publish():
        for turn in range(150):
            put(there + "/next", b"%d" % (turn % 10) * 100)
            os.rename(there + "/next", there + "/state")
        put(there + "/done", b"")

    put(there + "/state", b"0" * 100)
    wait = in_child(publish)
    while attempt(lambda: get(here + "/done")) == "ENOENT":
        seen = get(here + "/state")
        same(seen, seen[:1].ljust(1) * 100)
        same(os.stat(here + "/state").st_size, 100)
    wait()
    same(get(here + "/state"), b"9" * 100)


@check
def open_files_survive_renames(here, there):
    os.makedirs(here + "/job/step")
    log = os.open(here + "/job/log", os.O_RDWR | os.O_CREAT)
    os.write(log, b"one")
    os.chdir(here + "/job/step")
    os.rename(there + "/job/log", there + "/log.1")
    os.rename(there + "/log.1", there + "/log.2")
    os.rename(there + "/job/step", there + "/moved")
    put(there + "/job/log", b"the next log")
    os.write(log, b"two")
    os.fchmod(log, 0o600)
    same((os.fstat(log).st_size, os.pread(log, 9, 0)), (6, b"onetwo"))
    os.close(log)
    os.mkdir("first")
    os.rmdir("first")
    put("result", b"x")
    os.chmod(".", 0o700)
    same(os.listdir("."), ["result"])
    same([get(f"{there}/{name}") for name in ["log.2", "job/log", "moved/result"]], [b"onetwo", b"the next log", b"x"])


@check
def open_files_survive_their_own_clients_removal(here, there):
    for remove in [lambda: os.unlink(here + "/a"), lambda: os.rename(here + "/b", here + "/a")]:
        put(here + "/a", b"first")
        put(here + "/b", b"second")
        file = os.open(here + "/a", os.O_RDWR)
        in_child(remove)()
        os.pwrite(file, b" life", 5)
        same((os.pread(file, 99, 0), os.fstat(file).st_nlink), (b"first life", 0))
        os.close(file)
    same(os.listdir(there), ["a"])


@check
def removed_by_another_is_whole_or_an_error(here, there):
    data = b"x" * (3 << 20)
    put(there + "/file", data)
    file = os.open(here + "/file", os.O_RDWR)
    os.unlink(there + "/file")
    for offset in 0, 2 << 20:
        same(attempt(os.pread, file, 4096, offset), data[:4096] if "locks" in sys.argv else "ESTALE")
    same(attempt(lambda: os.pwrite(file, b"lost", 0)), "ESTALE")
    same(attempt(lambda: os.ftruncate(file, 5)), "ESTALE")


@check
def no_change_of_size_loses_a_write(here, there):
    files, meet = 60, multiprocessing.Barrier(2)
    extend = [lambda file: os.posix_fallocate(file, 0, 4096), lambda file: os.posix_fallocate(file, 0, 8192)]

    def work(top, rank):
        for number in range(files):
            file = os.open(f"{top}/{number}", os.O_RDWR)
            meet.wait(60)
            if rank == 0:
                extend[number % 2](file)
            os.pwrite(file, b"ab"[rank : rank + 1] * 4096, 4096 * rank)
            os.close(file)

    for number in range(files):
        put(f"{here}/{number}", b"")
    wait = in_child(lambda: work(there, 1))
    work(here, 0)
    wait()
    same([number for number in range(files) if get(f"{here}/{number}") != b"a" * 4096 + b"b" * 4096], [])


@check
def directory_times_follow_names_alone(here, _):
    put(here + "/f", b"x")
    calls = {
        "chmod": lambda: os.chmod(here + "/f", 0o600),
        "chown": lambda: os.chown(here + "/f", os.getuid(), -1),
        "utime": lambda: os.utime(here + "/f"),
        "setxattr": lambda: os.setxattr(here + "/f", "user.a", b""),
        "rewrite": lambda: put(here + "/f", b"y"),
        "link elsewhere": lambda: os.link(here + "/f", here + ".link"),
        "create": lambda: put(here + "/g", b""),
        "replace": lambda: os.rename(here + ".link", here + "/g"),
        "unlink": lambda: os.unlink(here + "/g"),
    }
    moved = []
    for name, call in calls.items():
        os.utime(here, (1000, 1000))
        call()
        moved += [name] * (os.stat(here).st_mtime != 1000)
    same(moved, ["create", "replace", "unlink"])


@check
def directory_positions_hold(here, there):
    libc = ctypes.CDLL(None)
    libc.opendir.restype = libc.readdir.restype = ctypes.c_void_p
    libc.telldir.restype = ctypes.c_long
    for number in range(300):
        put(f"{there}/{number}", b"")
    stream = ctypes.c_void_p(libc.opendir(here.encode()))

    def rest():
        found = []
        while (position := libc.telldir(stream)) >= 0 and (entry := libc.readdir(stream)):
            found.append((position, ctypes.string_at(entry + 19).decode()))
        return found

    listed = rest()
    same(len(listed), 302)
    for _, name in listed[2:100]:
        os.unlink(f"{here}/{name}")
    for start in 250, 100:
        libc.seekdir(stream, ctypes.c_long(listed[start][0]))
        same(rest(), listed[start:])


@check
def attributes_to_the_letter(here, there):
    os.symlink("nowhere", here + "/link")
    os.link(here + "/link", here + "/second", follow_symlinks=False)
    os.unlink(here + "/link")
    same(os.readlink(there + "/second"), "nowhere")
    os.mkdir(here + "/shared")
    os.chown(here + "/shared", -1, GROUP)
    os.chmod(here + "/shared", 0o3777)
    os.mkdir(here + "/shared/below")
    os.setxattr(here + "/shared", "user.empty", b"")
    os.utime(here + "/shared", (-1000, -1000))
    shared, below = os.stat(there + "/shared"), os.stat(there + "/shared/below")
    same((stat.S_IMODE(shared.st_mode), shared.st_mtime), (0o3777, -1000))
    same((below.st_gid, below.st_mode & stat.S_ISGID), (GROUP, stat.S_ISGID))
    same(os.getxattr(there + "/shared", "user.empty"), b"")


@check
def mappings_and_writes_are_one_file(here, there):
    put(here + "/file", b"." * 8192)
    file = os.open(here + "/file", os.O_RDWR)
    view = mmap.mmap(file, 8192)
    view[0:3] = b"map"
    os.pwrite(file, b"write", 10)
    same((os.pread(file, 3, 0), view[10:15]), (b"map", b"write"))
    view.close()
    os.close(file)
    same(get(there + "/file")[:16], b"map.......write.")


@check
def forked_writers_share_an_offset(here, there):
    file = os.open(here + "/log", os.O_WRONLY | os.O_CREAT)
    for wait in [in_child(lambda: [os.write(file, b"a line\n") for _ in range(300)]) for _ in range(3)]:
        wait()
    os.close(file)
    same(get(there + "/log"), b"a line\n" * 900)


@check
def each_kind_of_lock_has_its_owner(here, there):
    whole = struct.pack("hhqqi4x", fcntl.F_WRLCK, 0, 0, 0, 0)
    kinds = {
        "flock": lambda file: fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB),
        "ofd": lambda file: fcntl.fcntl(file, fcntl.F_OFD_SETLK, whole),
        "posix": lambda file: fcntl.fcntl(file, fcntl.F_SETLK, whole),
    }

    def taken():
        with open(there + "/file", "r+b") as other:
            return [kind for kind, lock in kinds.items() if kind != "ofd" and attempt(lock, other) == "EAGAIN"]

    put(here + "/file", b"")
    for kind, lock in kinds.items():
        file = os.open(here + "/file", os.O_RDWR)
        if "locks" not in sys.argv:
            same(attempt(lock, file), "ENOSYS" if kind == "flock" else "ENOTSUP")
            continue
        lock(file)
        held = ["flock" if kind == "flock" else "posix"]
        same(taken(), held)
        # Only a process's own locks end with any descriptor of the file.
        os.close(os.dup(file))
        same(taken(), [] if kind == "posix" else held)
        os.close(file)
        with open(there + "/file", "r+b") as other:
            fcntl.flock(other, fcntl.LOCK_EX)
            fcntl.lockf(other, fcntl.LOCK_EX)
            fcntl.flock(other, fcntl.LOCK_UN)


failed = []
for function in CHECKS:
    name = function.__name__
    os.mkdir(f"{HERE}/{name}")
    try:
        function(f"{HERE}/{name}", f"{THERE}/{name}")
    except (AssertionError, OSError):
        traceback.print_exc()
        failed.append(name)
    os.chdir("/")
sys.exit(f"broken: {failed}" if failed else 0)
