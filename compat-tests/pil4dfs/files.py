"""Aim: Python's ways to files, each of which takes its own road through the C library, work below the folder given."""
import concurrent.futures
import ctypes
import errno
import mmap
import os
import pathlib
import shutil
import signal
import stat
import subprocess
import sys
import tempfile
import threading

top = pathlib.Path(sys.argv[1]) / "python"
top.mkdir()
os.chdir(top)
assert os.getcwd() == str(top) and pathlib.Path.cwd() == top

# Text, bytes, seeking, appending.
with open("text", "w") as file:
    file.writelines(f"line {number}\n" for number in range(10_000))
with open("text") as file:
    assert [int(line.split()[1]) for line in file] == list(range(10_000))
with open("text", "r+b") as file:
    file.seek(-5, os.SEEK_END)
    assert file.read() == b"9999\n"
    file.seek(2)
    file.write(b"XX")
    file.truncate(12)
with open("text", "ab") as file:
    assert file.tell() == 12
    file.write(b"end")
assert pathlib.Path("text").read_bytes() == b"liXX 0\nline end"
assert os.stat("text").st_size == 15 and os.path.samefile("text", top / "text")

# Scatter and gather, positions, duplicates.
fd = os.open("vector", os.O_RDWR | os.O_CREAT | os.O_EXCL, 0o640)
assert os.writev(fd, [b"abc", b"", b"defg"]) == 7 and os.pwrite(fd, b"Z", 1) == 1
copy = os.dup(fd)
assert os.lseek(copy, 0, os.SEEK_CUR) == 7 and os.lseek(fd, 2, os.SEEK_SET) == 2
rooms = [bytearray(2), bytearray(9)]
assert os.readv(copy, rooms) == 5 and rooms[0] == b"cd" and rooms[1][:3] == b"efg"
assert os.pread(fd, 3, 0) == b"aZc" and os.fstat(fd).st_mode & 0o777 == 0o640
os.close(fd)
os.close(copy)
try:
    os.read(fd, 1)
    sys.exit("a closed descriptor can be read")
except OSError as error:
    assert error.errno == errno.EBADF

# Names: several for one file, directories that move while they are open.
os.link("vector", "linked")
assert os.stat("linked").st_nlink == 2 and os.path.samefile("linked", "vector")
os.unlink("vector")
assert pathlib.Path("linked").read_bytes() == b"aZcdefg"
os.mkdir("before")
folder = os.open("before", os.O_RDONLY)
os.rename("before", "after")
os.close(os.open("inside", os.O_CREAT | os.O_WRONLY, dir_fd=folder))
assert os.listdir("after") == os.listdir(folder) == ["inside"]
os.close(folder)



def refused(number, call, *arguments):
    try:
        call(*arguments)
    except OSError as error:
        assert error.errno == number, f"{call.__name__}{arguments}: {error}"
    else:
        sys.exit(f"{call.__name__}{arguments} is not refused")


# FIFOs and sockets are entries: whole but for opening them. Devices are for root to make.
os.mkfifo("fifo", 0o600)
os.chmod("fifo", 0o640)
os.rename("fifo", "pipe")
assert stat.S_ISFIFO(os.stat("pipe").st_mode) and os.stat("pipe").st_mode & 0o777 == 0o640
refused(errno.ENXIO, os.open, "pipe", os.O_RDWR)
refused(errno.EEXIST, os.mkfifo, "pipe")
os.unlink("pipe")
os.mknod("socket", stat.S_IFSOCK | 0o600)
assert stat.S_ISSOCK(os.lstat("socket").st_mode)
if os.geteuid() == 0:
    os.mknod("device", stat.S_IFCHR | 0o600, os.makedev(300, 70_000))
    assert os.stat("device").st_rdev == os.makedev(300, 70_000)
else:
    refused(errno.EPERM, os.mknod, "device", stat.S_IFCHR | 0o600, os.makedev(1, 3))

# Names that can't be.
long = "n" * 256
for call in os.mkdir, os.mkfifo, os.unlink, os.rmdir, os.stat:
    refused(errno.ENAMETOOLONG, call, long)
refused(errno.ENAMETOOLONG, os.symlink, "target", long)
refused(errno.ENAMETOOLONG, os.rename, "linked", long)
refused(errno.EINVAL, os.rmdir, "after/.")
refused(errno.ENOTEMPTY, os.rmdir, "after/..")
refused(errno.EBUSY, os.rename, "after/.", "other")
refused(errno.ENOENT, os.mkdir, "missing/.")
refused(errno.EEXIST, os.mkdir, "after/.")
refused(errno.EISDIR, os.open, "after", os.O_RDONLY | os.O_TRUNC)

# Trees.
for number in range(30):
    folder = pathlib.Path("tree", f"d{number % 5}", f"e{number % 3}")
    folder.mkdir(parents=True, exist_ok=True)
    (folder / f"f{number}").write_text(str(number))
files = sorted(name for _, _, names in os.walk("tree") for name in names)
assert files == sorted(f"f{number}" for number in range(30))
assert len(list(pathlib.Path("tree").rglob("f*"))) == 30
with os.scandir("tree") as entries:
    assert sorted(entry.name for entry in entries if entry.is_dir()) == [f"d{number}" for number in range(5)]
shutil.copytree("tree", "copy")
shutil.make_archive("tree", "gztar", "copy")
shutil.unpack_archive("tree.tar.gz", "again")
shutil.move("again", "moved")
assert pathlib.Path("moved/d1/e1/f1").read_text() == "1"
shutil.rmtree("copy")
assert not os.path.exists("copy")

# Mapped memory.
data = bytes(range(256)) * 100
pathlib.Path("mapped").write_bytes(data)
with open("mapped", "r+b") as file:
    with mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as view:
        assert view[:] == data and view.find(b"\xff\x00") == 255
    with mmap.mmap(file.fileno(), 0) as view:
        view[5000:5004] = b"here"
        view.flush()
        assert pathlib.Path("mapped").read_bytes()[4999:5005] == b"\x87here\x8c"
        view[0] = 77
        with mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as other:
            assert other[0] == 77
assert pathlib.Path("mapped").read_bytes()[:2] == b"M\x01" and os.path.getsize("mapped") == len(data)

# Other programs: started in a directory and with files of ours, by fork and by vfork.
for close_fds in (True, False):
    with open("output", "w") as output, open("text") as source:
        subprocess.run(["cat"], stdin=source, stdout=output, check=True, close_fds=close_fds)
    assert pathlib.Path("output").read_bytes() == b"liXX 0\nline end"
    listed = subprocess.run(["ls"], cwd=top / "tree", capture_output=True, text=True, check=True, close_fds=close_fds)
    assert listed.stdout.split() == [f"d{number}" for number in range(5)]
    bare = subprocess.run(["cat", "../text"], cwd="tree", env={}, capture_output=True, check=True, close_fds=close_fds)
    assert bare.stdout == b"liXX 0\nline end"
    try:
        subprocess.run(["./missing"], check=True, close_fds=close_fds)
        sys.exit("a missing program ran")
    except FileNotFoundError:
        pass
actions = [(os.POSIX_SPAWN_OPEN, 1, str(top / "spawned"), os.O_WRONLY | os.O_CREAT, 0o644)]
child = os.posix_spawn("/bin/echo", ["echo", "spawned"], os.environ, file_actions=actions)
assert os.waitpid(child, 0)[1] == 0 and pathlib.Path("spawned").read_text() == "spawned\n"
try:
    os.posix_spawn(str(top / "missing"), ["missing"], os.environ)
    sys.exit("a missing program was spawned")
except FileNotFoundError:
    pass
if os.fork() == 0:
    pathlib.Path("forked").write_text("child")
    os._exit(0)
os.wait()
assert pathlib.Path("forked").read_text() == "child"

# C's own files, closed by nobody; a library that lies here.
libc = ctypes.CDLL(None)
libc.fopen.restype = ctypes.c_void_p
stream = ctypes.c_void_p(libc.fopen(b"stream", b"w"))
libc.fputs(b"buffered", stream)
shutil.copy("/lib/x86_64-linux-gnu/libz.so.1", "libz.so")
ctypes.CDLL(str(top / "libz.so")).zlibVersion.restype = ctypes.c_char_p

# Temporary files, threads, signals that come in between.
with tempfile.TemporaryDirectory(dir=top) as folder:
    with tempfile.NamedTemporaryFile(dir=folder) as file:
        file.write(b"gone soon")
        file.flush()
        assert pathlib.Path(file.name).read_bytes() == b"gone soon"
with tempfile.TemporaryFile(dir=top) as file:
    file.write(b"has no name")
    file.seek(0)
    assert file.read() == b"has no name" and os.fstat(file.fileno()).st_nlink == 0
alarms = []


def alarm(*_):
    alarms.append(os.path.exists("text"))
    signal.setitimer(signal.ITIMER_REAL, 0.005)


signal.signal(signal.SIGALRM, alarm)
signal.setitimer(signal.ITIMER_REAL, 0.005)


def work(thread):
    for number in range(50):
        pathlib.Path(f"thread{thread}").write_text(f"{thread} {number}")
        assert pathlib.Path(f"thread{thread}").read_text() == f"{thread} {number}"


threads = [threading.Thread(target=work, args=(number,)) for number in range(4)]
for thread in threads:
    thread.start()
for thread in threads:
    thread.join()
signal.signal(signal.SIGALRM, signal.SIG_IGN)
assert alarms and all(alarms)

# A directory that is removed or replaced while it is open keeps its last attributes.
for remove in os.rmdir, lambda name: os.rename(tempfile.mkdtemp(dir="."), name):
    os.mkdir("open", 0o755)
    fd = os.open("open", os.O_RDONLY)
    os.chmod("open", 0o700)
    remove("open")
    assert (os.fstat(fd).st_mode, os.fstat(fd).st_nlink) == (stat.S_IFDIR | 0o700, 0)

# Threads that want the same name: all may open what one of them makes, and only one gets a name that must be free.
AT_FDCWD, RENAME_NOREPLACE, ROUNDS = -100, 1, 50
together = threading.Barrier(4, timeout=60)


def compete(thread):
    won = 0
    for number in range(ROUNDS):
        pathlib.Path(f"own{thread}").touch()
        together.wait()
        os.close(os.open(f"shared{number}", os.O_WRONLY | os.O_CREAT))
        together.wait()
        won += libc.renameat2(AT_FDCWD, b"own%d" % thread, AT_FDCWD, b"taken%d" % number, RENAME_NOREPLACE) == 0
    return won


with concurrent.futures.ThreadPoolExecutor(4) as pool:
    assert sum(pool.map(compete, range(4))) == ROUNDS
print(f"files.py: all well, {len(alarms)} signals")
