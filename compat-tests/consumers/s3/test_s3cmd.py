"""s3cmd, told nothing but the endpoint and the key."""

import random
from urllib.parse import urlsplit

from clients import ENDPOINT, KEY, MIB, fetch, keys, run


def s3cmd(*arguments):
    host = urlsplit(ENDPOINT).netloc
    return run("s3cmd", "--config=/dev/null", f"--access_key={KEY[0]}", f"--secret_key={KEY[1]}", f"--host={host}",
               f"--host-bucket={host}", "--no-ssl", *arguments)


def test_everyday_commands(s3, tmp_path):
    """Aim: the life of a bucket and its objects works with the defaults, among them the region US."""
    tree, bucket = tmp_path / "tree", "s3://of-s3cmd"
    (tree / "d").mkdir(parents=True)
    (tree / "d/a+ä b").write_bytes(b"small")
    (tree / "d/a+ä b").chmod(0o640)
    (tree / "large").write_bytes(random.Random(6).randbytes(16 * MIB))
    s3cmd("mb", bucket)
    assert bucket in s3cmd("ls")
    assert "upload:" in s3cmd("sync", f"{tree}/", bucket)
    assert "upload:" not in s3cmd("sync", f"{tree}/", bucket)
    s3cmd("sync", f"{bucket}/", f"{tmp_path}/back/")
    run("diff", "-r", tree, tmp_path / "back")
    assert (tmp_path / "back/d/a+ä b").stat().st_mode & 0o777 == 0o640
    s3cmd("cp", f"{bucket}/d/a+ä b", f"{bucket}/copy")
    s3cmd("mv", f"{bucket}/copy", f"{bucket}/moved")
    s3cmd("modify", "--mime-type=a/b", f"{bucket}/moved")
    assert keys(s3, "of-s3cmd") == ["d/a+ä b", "large", "moved"]
    told = s3cmd("info", bucket, f"{bucket}/moved")
    assert all(word in told for word in ["BucketOwner", "FULL_CONTROL", "a/b"]), told
    assert fetch("GET", s3cmd("signurl", f"{bucket}/d/a+ä b", "+600").strip()) == (200, b"small")
    s3cmd("rb", "--recursive", "--force", bucket)
    assert "of-s3cmd" not in [item["Name"] for item in s3.list_buckets()["Buckets"]]
