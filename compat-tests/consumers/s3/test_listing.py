"""Listings against a sorted list, and the life of directories and buckets."""

import random
from concurrent.futures import ThreadPoolExecutor

from clients import POOL, code_of, keys, refused, run

# Around the slash in byte order, and characters that XML, URLs and UTF-16 treat otherwise.
NAMES = ["a", "a-", "a.b", "a0", "ab", "b", "a b", "a+%41", "<&\x01", "é", "\uff5e", "\U0001f600"]


def expected(stored, prefix, delimiter, after):
    found = set()
    for key in stored:
        if key.startswith(prefix):
            at = key.find(delimiter, len(prefix)) if delimiter else -1
            found.add(key if at < 0 else key[: at + len(delimiter)])
    return sorted((key for key in found if key.encode() > after.encode()), key=str.encode)


def test_against_a_model(s3, bucket):
    """Aim: after random PUTs and DELETEs, any prefix, delimiter, marker and page size give what S3 would."""
    dice, stored = random.Random(46), set()
    for _ in range(2):
        for _ in range(70):
            key = "/".join(dice.choices(NAMES[: dice.choice([3, 12])], k=dice.randint(1, 3))) + dice.choice(["", "", "", "/"])
            collides = any(other.startswith(key + "/") or key.startswith(other + "/") for other in stored)
            assert code_of(lambda key=key: s3.put_object(Bucket=bucket, Key=key)) == ("KeyConflict" if collides else "OK")
            stored |= set() if collides else {key}
        for key in dice.sample(sorted(stored), len(stored) // 3):
            s3.delete_object(Bucket=bucket, Key=key)
            stored.remove(key)
        assert keys(s3, bucket) == expected(stored, "", "", "")
        for _ in range(50):
            prefix, after = (dice.choice(sorted(stored))[: dice.choice([0, 0, 1, 2, 3, 5, 99])] for _ in range(2))
            delimiter = dice.choice(["", "/", "/", "a", "/a", "-"])
            version = dice.choice([{"StartAfter": after}, {"Marker": after, "operation": "list_objects"}])
            paging = {"PageSize": dice.choice([1, 3, 10, 1000])}
            found = keys(s3, bucket, Prefix=prefix, Delimiter=delimiter, PaginationConfig=paging, **version)
            assert found == expected(stored, prefix, delimiter, after), (prefix, delimiter, version, paging)
    with refused("BucketNotEmpty"):
        s3.delete_bucket(Bucket=bucket)
    removed = s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": key} for key in stored if "\x01" not in key]})
    assert "Errors" not in removed
    for key in keys(s3, bucket):
        s3.delete_object(Bucket=bucket, Key=key)
    assert keys(s3, bucket, Delimiter="/") == []
    s3.delete_bucket(Bucket=bucket)
    assert bucket not in run("daos", "container", "list", POOL).split()


def test_a_large_directory(s3, bucket, tmp_path):
    """Aim: sorted names that are kept between pages hide no change from a new listing, and show no removed key."""
    names = sorted(str(number) for number in range(1100))
    (tmp_path / "d").mkdir()
    for name in names:
        (tmp_path / "d" / name).touch()
    run("daos", "filesystem", "copy", "--src", tmp_path / "d", "--dst", f"daos://{POOL}/{bucket}/")
    page = s3.list_objects_v2(Bucket=bucket, MaxKeys=5000)
    assert [item["Key"] for item in page["Contents"]] == [f"d/{name}" for name in names[:1000]]
    s3.delete_object(Bucket=bucket, Key=f"d/{names[-1]}")
    page = s3.list_objects_v2(Bucket=bucket, ContinuationToken=page["NextContinuationToken"])
    assert [item["Key"] for item in page["Contents"]] == [f"d/{name}" for name in names[1000:-1]]
    assert keys(s3, bucket, Prefix="d/new") == []
    s3.put_object(Bucket=bucket, Key="d/new")
    assert keys(s3, bucket, Prefix="d/new") == ["d/new"]


def test_directories_come_and_go(s3, bucket):
    """Aim: a directory that goes with its last key takes no other writer's key with it."""

    def churn(name):
        for _ in range(20):
            s3.put_object(Bucket=bucket, Key=f"x/y/{name}")
            s3.head_object(Bucket=bucket, Key=f"x/y/{name}")
            s3.delete_object(Bucket=bucket, Key=f"x/y/{name}")

    with ThreadPoolExecutor(3) as pool:
        list(pool.map(churn, ["a", "b", "c/"]))
    assert keys(s3, bucket) == []


def test_buckets_are_posix_containers(s3, bucket):
    """Aim: other containers are no buckets, and one with a snapshot isn't destroyed."""
    run("daos", "container", "create", POOL, "plain")
    with refused("NoSuchBucket"):
        s3.list_objects_v2(Bucket="plain")
    with refused("BucketAlreadyExists"):
        s3.create_bucket(Bucket="plain")
    with refused("BucketAlreadyOwnedByYou"):
        s3.create_bucket(Bucket=bucket)
    pages = s3.get_paginator("list_buckets").paginate(PaginationConfig={"PageSize": 1})
    names = [item["Name"] for page in pages for item in page["Buckets"]]
    assert names == sorted(set(names)) and {bucket, "dev"} <= set(names) and "plain" not in names
    run("daos", "container", "create-snap", POOL, bucket)
    with refused("BucketNotEmpty"):
        s3.delete_bucket(Bucket=bucket)
