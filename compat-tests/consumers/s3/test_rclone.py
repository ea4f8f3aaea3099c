"""rclone, whose S3 client is Amazon's SDK for Go."""

import os
import random
import subprocess

import pytest
from clients import ENDPOINT, KEY, MIB, POOL, keys, run


def rclone(*arguments):
    """Exit code and log."""
    remote = {"TYPE": "s3", "PROVIDER": "Other", "ENDPOINT": ENDPOINT, "ENV_AUTH": "false", "ACCESS_KEY_ID": KEY[0],
              "SECRET_ACCESS_KEY": KEY[1], "UPLOAD_CUTOFF": "5M", "LIST_CHUNK": "7"}
    environment = os.environ | {f"RCLONE_CONFIG_DAOS_{name}": value for name, value in remote.items()}
    command = ["rclone", "--config=/dev/null", "--retries=1", "--low-level-retries=1", "-v", *map(str, arguments)]
    done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    return done.returncode, done.stderr


def succeeds(*arguments):
    code, log = rclone(*arguments)
    assert code == 0, log
    return log


@pytest.fixture
def tree(tmp_path):
    dice, top = random.Random(5), tmp_path / "tree"
    for number in range(40):
        path = top / f"d {number % 3}" / f"e{number % 2}" / f"f+ä%{number}"
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(dice.randbytes(dice.choice([0, 100, 70000])))
    (top / "large").write_bytes(dice.randbytes(11 * MIB))
    return top


def test_sync_and_check(s3, tree, tmp_path):
    """Aim: a tree goes there and back, `check` compares every hash and finds a change, and `sync` sends only changes."""
    succeeds("sync", tree, "daos:synced")
    log = succeeds("check", tree, "daos:synced")
    assert "41 matching files" in log and "could not be checked" not in log
    assert "Copied" not in succeeds("sync", tree, "daos:synced")
    with open(tree / "large", "r+b") as file:
        file.write(b"changed")
    assert rclone("check", tree, "daos:synced")[0] == 1
    (tree / "d 0").rename(tree / "renamed")
    succeeds("sync", "--track-renames", tree, "daos:synced")
    assert keys(s3, "synced", Delimiter="/") == ["d 1/", "d 2/", "large", "renamed/"]
    succeeds("sync", "daos:synced", tmp_path / "back")
    run("diff", "-r", tree, tmp_path / "back")
    succeeds("purge", "daos:synced")
    assert "synced" not in [item["Name"] for item in s3.list_buckets()["Buckets"]]


def test_files_that_s3_has_not_written(bucket, tree):
    """Aim: rclone takes the ETags of such files for no MD5, and finds their contents equal."""
    run("daos", "filesystem", "copy", "--src", tree, "--dst", f"daos://{POOL}/{bucket}/")
    assert "41 hashes could not be checked" in succeeds("check", tree, f"daos:{bucket}/tree")
    assert "41 matching files" in succeeds("check", "--download", tree, f"daos:{bucket}/tree")
