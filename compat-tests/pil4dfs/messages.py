"""Makes calls below the folder given, one by one, and marks each in the log D_LOG_FILE of whoever serves it."""
import os
import sys

log = os.open(os.environ["D_LOG_FILE"], os.O_WRONLY | os.O_CREAT | os.O_APPEND)


def marked(name, call, *arguments):
    os.write(log, f"call {name}\n".encode())
    result = call(*arguments)
    os.write(log, b"call -\n")
    return result


os.makedirs(sys.argv[1] + "/a/b/c")
folder = sys.argv[1] + "/a/b/c"
for number in range(100):
    os.mknod(f"{folder}/{number}")
marked("stat", os.stat, folder + "/0")
marked("lstat", os.lstat, folder + "/0")
marked("stat of a folder", os.stat, folder)
os.chdir(folder)
assert len(marked("list", os.listdir)) == 100
os.close(marked("open to append", os.open, "0", os.O_WRONLY | os.O_CREAT | os.O_APPEND))
marked("rename", os.rename, "0", "other")
marked("unlink", os.unlink, "1")
