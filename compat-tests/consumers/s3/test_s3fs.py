"""s3fs-fuse, told nothing but the endpoint and the key."""

import contextlib
import os
import random
import subprocess

from clients import ENDPOINT, KEY, MIB, eventually, keys, read, run


@contextlib.contextmanager
def s3fs(bucket, directory):
    point, passwords = directory / "s3fs", directory / "passwords"
    point.mkdir(exist_ok=True)
    passwords.write_text(":".join(KEY))
    passwords.chmod(0o600)
    options = f"url={ENDPOINT},use_path_request_style,passwd_file={passwords}"
    with subprocess.Popen(["s3fs", bucket, point, "-f", "-o", options]) as process:
        try:
            eventually(lambda: process.poll() is not None or point.is_mount())
            assert point.is_mount()
            yield point
        finally:
            subprocess.run(["fusermount3", "-u", "-z", point], check=False)
            process.terminate()


def test_everyday_commands(s3, bucket, tmp_path):
    """Aim: a tree is copied with its modes and times, changed, renamed and removed, also where that takes multipart copies."""
    tree, data = tmp_path / "tree", random.Random(7).randbytes(26 * MIB)
    (tree / "d/empty").mkdir(parents=True)
    (tree / "d/a+ä b").write_bytes(b"small")
    (tree / "d/a+ä b").chmod(0o640)
    os.utime(tree / "d/a+ä b", (10**9, 10**9))
    (tree / "link").symlink_to("d")
    with s3fs(bucket, tmp_path) as point:
        run("cp", "-pR", tree, point / "first")
        (point / "first").rename(point / "tree")
        (point / "large").write_bytes(data)
        with open(point / "large", "ab") as file:
            file.write(b"more")
        (point / "large").chmod(0o600)
    assert read(s3, bucket, "large") == data + b"more"
    with s3fs(bucket, tmp_path) as point:
        run("diff", "-r", tree, point / "tree")
        stat = (point / "tree/d/a+ä b").stat()
        assert (stat.st_mode & 0o777, stat.st_mtime) == (0o640, 10**9)
        run("rm", "-r", point / "tree", point / "large")
    assert keys(s3, bucket, Delimiter="/") == []
