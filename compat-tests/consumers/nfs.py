"""nfs.py PAGE: NFS-Ganesha exports a mount as that page of the manual says. libnfs and another mount see each other's files, and a file
handle outlasts a rename, the server and the mount."""

import contextlib
import random
import re
import socket
import struct
import sys
import tempfile
from pathlib import Path

from launcher import Daemon, attempt, run, wait_for

GETFH, LOOKUP, PUTFH, PUTROOTFH, READ = 10, 15, 22, 24, 25
STALE = 70
SERVER = """
NFS_CORE_PARAM { Protocols = 4; Enable_RQUOTA = false; Enable_NLM = false; Enable_UDP = false; }
NFSV4 { Graceless = true; RecoveryRoot = /run; }
NFS_KRB5 { Active_krb5 = false; }
EXPORT_DEFAULTS { Squash = No_root_squash; }
"""


def words(*numbers):
    return struct.pack(f">{len(numbers)}I", *numbers)


def opaque(data):
    return words(len(data)) + data + bytes(-len(data) % 4)


def compound(*operations):
    """Status and last result of an NFSv4.0 call as root. The other operations must have empty results. libnfs's tools keep no handles."""
    call = words(1, 0, 2, 100003, 4, 1, 1) + opaque(bytes(20)) + words(0, 0, 0, 0, len(operations)) + b"".join(operations)
    with socket.create_connection(("127.0.0.1", 2049), 60) as connection, connection.makefile("rb") as stream:
        connection.sendall(words(1 << 31 | len(call)) + call)
        reply = stream.read(int.from_bytes(stream.read(4), "big") & ~(1 << 31))
    return int.from_bytes(reply[24:28], "big"), reply[36 + 8 * len(operations) :]


def handle_of(path):
    status, handle = compound(words(PUTROOTFH), *(words(LOOKUP) + opaque(name) for name in path.split(b"/")), words(GETFH))
    assert status == 0, status
    return handle


def read(handle):
    status, result = compound(words(PUTFH) + handle, words(READ) + bytes(24) + words(1000))
    return status or result[8:]


def url(path):
    return f"nfs://127.0.0.1/home{path}?version=4"


@contextlib.contextmanager
def mounted(path):
    path.mkdir(exist_ok=True)
    run(f"dfuse --multi-user {path} dev dev")
    try:
        yield path
    finally:
        run(f"umount {path}")


@contextlib.contextmanager
def exported(work):
    export = re.search(r"^EXPORT \{.*?^\}", Path(sys.argv[1]).read_text(), re.MULTILINE | re.DOTALL)[0]
    (work / "ganesha.conf").write_text(SERVER + export.replace("/home/daos", f"{work}/exported"))
    server = Daemon(["ganesha.nfsd", "-F", "-f", f"{work}/ganesha.conf", "-L", "STDERR", "-p", f"{work}/pid"], work / "log")
    with mounted(work / "exported"):
        server.start()
        try:
            wait_for("the export is served", lambda: attempt(f"nfs-ls {url('')}").returncode == 0, 30)
            yield
        except Exception:
            print(server.output.read_text())
            raise
        finally:
            server.kill()


def main(work, other):
    contents = random.Random(1).randbytes(3_000_000)
    (other / "a/b").mkdir(parents=True)
    for name in ("renamed", "removed"):
        (other / name).write_bytes(contents)
    with exported(work):
        run(f"nfs-cp {url('/renamed')} {work}/copy")
        assert (work / "copy").read_bytes() == contents
        (work / "small").write_bytes(contents[:3000])
        run(f"nfs-cp {work}/small {url('/a/written')}")
        assert (other / "a/written").read_bytes() == contents[:3000]
        (other / "new").touch()
        assert " new" in run(f"nfs-ls {url('')}")
        renamed, removed = map(handle_of, (b"home/renamed", b"home/removed"))
        for version in (b"old!", b"new!"):
            (other / "removed").write_bytes(version)
            assert read(removed) == version
    (other / "renamed").rename(other / "a/b/moved")
    (other / "removed").unlink()
    with exported(work):
        assert read(renamed) == contents[:1000], read(renamed)
        assert read(removed) == STALE
    print("nfs: all passed")


with tempfile.TemporaryDirectory() as temporary, mounted(Path(temporary) / "other") as other_mount:
    main(Path(temporary), other_mount)
