"""The same data as objects and as files."""

import os
import random
import shutil
import struct
import time

from clients import (
    MIB,
    POOL,
    client,
    code_of,
    connect,
    eventually,
    gateway,
    keys,
    read,
    refused,
    run,
    send,
    signed,
)


def test_both_directions(s3, bucket, mount):
    """Aim: objects are plain files and files are objects, with holes and with several names."""
    data = random.Random(4).randbytes(3 * MIB)
    s3.put_object(Bucket=bucket, Key="a/b/object", Body=data)
    assert (mount / "a/b/object").read_bytes() == read(s3, bucket, "a/b/object") == data
    with open(mount / "a/sparse", "wb") as file:
        file.seek(5 * MIB)
        file.write(b"end")
    assert read(s3, bucket, "a/sparse") == bytes(5 * MIB) + b"end"
    tag = s3.head_object(Bucket=bucket, Key="a/b/object")["ETag"]
    os.link(mount / "a/b/object", mount / "link")
    os.rename(mount / "a/b", mount / "c")
    os.utime(mount / "a/sparse", (1 << 50, 1 << 50))
    assert keys(s3, bucket) == ["a/sparse", "c/object", "link"]
    assert [s3.head_object(Bucket=bucket, Key=key)["ETag"] for key in ["c/object", "link"]] == [tag, tag]


def test_etags_are_never_stale(s3, bucket, mount):
    """Aim: each change through a mount gives a new ETag, also with the old size and time, and fails conditions on the old one."""
    path, data = mount / "k", bytes(3 * MIB)
    tags = [s3.put_object(Bucket=bucket, Key="k", Body=data, Metadata={"mine": "1", "md5chksum": "x"})["ETag"]]
    s3.put_object(Bucket=bucket, Key="other", Body=b"\1" * len(data))
    times = (path.stat().st_atime_ns, path.stat().st_mtime_ns)

    def overwrite(offset):
        with open(path, "r+b") as file:
            os.pwrite(file.fileno(), b"x", offset)

    def replace():
        shutil.copyfile(mount / "other", mount / "new")
        shutil.copystat(path, mount / "new")
        os.rename(mount / "new", path)

    changes = [lambda at=at: overwrite(at * MIB) for at in (2, 0, 1, 3)]
    for change in [*changes, lambda: os.truncate(path, len(data)), replace, lambda: os.truncate(path, 0)]:
        change()
        os.utime(path, ns=times)
        got = s3.get_object(Bucket=bucket, Key="k")
        assert got["Body"].read() == path.read_bytes()
        assert got["ETag"] not in tags and got["Metadata"] == {"mine": "1"} and "ChecksumCRC32" not in got
        assert s3.list_objects_v2(Bucket=bucket)["Contents"][0]["ETag"] == got["ETag"]
        with refused("PreconditionFailed"):
            s3.put_object(Bucket=bucket, Key="k", IfMatch=tags[-1])
        tags.append(got["ETag"])
    s3.put_object(Bucket=bucket, Key="k", IfMatch=tags[-1])


def test_no_key_leaves_its_bucket(s3, bucket, mount):
    """Aim: symlinks and container links are neither followed nor replaced, and keep their bucket from being destroyed."""
    s3.put_object(Bucket=bucket, Key="d/k")
    (mount / "to-file").symlink_to("d/k")
    (mount / "to-directory").symlink_to("d")
    (mount / "up").symlink_to("..")
    os.mkfifo(mount / "fifo")
    run("daos", "container", "create", POOL, f"{bucket}-linked", "--type", "POSIX", "--path", mount / "linked")
    s3.put_object(Bucket=f"{bucket}-linked", Key="k")
    assert (mount / "linked/k").exists()
    for key in ["to-file", "to-directory/k", "up/k", "fifo", "linked/k", "linked/"]:
        assert code_of(lambda key=key: read(s3, bucket, key)) == "NoSuchKey"
        assert code_of(lambda key=key: s3.put_object(Bucket=bucket, Key=key)) == "KeyConflict"
        s3.delete_object(Bucket=bucket, Key=key)
    assert (keys(s3, bucket), keys(s3, f"{bucket}-linked")) == (["d/k"], ["k"])
    assert keys(s3, bucket, Prefix="to-directory/") == keys(s3, bucket, Prefix="linked/") == []
    s3.delete_object(Bucket=bucket, Key="d/k")
    assert sorted(os.listdir(mount)) == [".s3-uploads", "fifo", "linked", "to-directory", "to-file", "up"]
    with refused("BucketNotEmpty"):
        s3.delete_bucket(Bucket=bucket)


def test_directories_of_a_mount_stay(s3, bucket, mount):
    """Aim: only a DELETE of its own key removes a directory that a mount has made, and a mounted bucket isn't destroyed."""
    (mount / "mine").mkdir(mode=0o755)
    s3.put_object(Bucket=bucket, Key="mine/implicit/k")
    s3.delete_object(Bucket=bucket, Key="mine/implicit/k")
    assert (os.listdir(mount / "mine"), keys(s3, bucket), keys(s3, bucket, Delimiter="/")) == ([], [], ["mine/"])
    s3.delete_object(Bucket=bucket, Key="mine/")
    assert not (mount / "mine").exists()
    with refused("OperationAborted"):
        s3.delete_bucket(Bucket=bucket)


def test_owners_and_modes(s3, nobody, bucket, mount):
    """Aim: files belong to the key's user, and what modes hide on a mount stays hidden."""
    run("daos", "container", "update-acl", POOL, bucket, "--entry", "A::nobody@:rw")
    for key in ["open", "closed", "private/k"]:
        s3.put_object(Bucket=bucket, Key=key)
    (mount / "closed").chmod(0o600)
    (mount / "private").chmod(0o700)
    eventually(lambda: code_of(lambda: nobody.put_object(Bucket=bucket, Key="new/k")) == "OK")
    assert [(mount / name).owner() for name in ["new", "new/k"]] == ["nobody", "nobody"]
    assert keys(nobody, bucket) == ["closed", "new/k", "open"]
    for call in [
        lambda: read(nobody, bucket, "closed"),
        lambda: read(nobody, bucket, "private/k"),
        lambda: keys(nobody, bucket, Prefix="private/"),
        lambda: nobody.put_object(Bucket=bucket, Key="private/n"),
        lambda: nobody.delete_object(Bucket=bucket, Key="private/k"),
        lambda: nobody.copy_object(Bucket=bucket, Key="copy", CopySource=f"{bucket}/closed"),
    ]:
        assert code_of(call) == "AccessDenied"


def acl_for_nobody(nobody_may, others_may):
    entries = [(1, 7, -1), (2, nobody_may, 65534), (4, 0, -1), (16, 5, -1), (32, others_may, -1)]
    return struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in entries)


def test_posix_acls(s3, nobody, bucket, mount):
    """Aim: POSIX ACLs give and take access as on a mount, and objects inherit their directory's default ACL."""
    run("daos", "container", "update-acl", POOL, bucket, "--entry", "A::nobody@:rw")
    for key in ["given", "taken", "closed/k", "secret/before"]:
        s3.put_object(Bucket=bucket, Key=key, Body=b"text")
    os.setxattr(mount / "given", "system.posix_acl_access", acl_for_nobody(4, 0))
    for name, which in [("taken", "access"), ("closed", "access"), ("secret", "default")]:
        os.setxattr(mount / name, f"system.posix_acl_{which}", acl_for_nobody(0, 5))
    for key in ["secret/after", "secret/below/k"]:
        s3.put_object(Bucket=bucket, Key=key, Body=b"text")
    eventually(lambda: code_of(lambda: read(nobody, bucket, "given")) == "OK")
    assert read(nobody, bucket, "secret/before") == b"text"
    for key in ["taken", "closed/k", "secret/after", "secret/below/k"]:
        with refused("AccessDenied"):
            read(nobody, bucket, key)
    assert keys(nobody, bucket) == ["given", "secret/after", "secret/before", "taken"]


def test_a_put_is_whole_or_nothing(s3, bucket, mount, tmp_path):
    """Aim: a PUT whose client or gateway dies changes nothing, and what it leaves is removed, as are old uploads."""
    s3.put_object(Bucket=bucket, Key="k", Body=b"old")
    staging = mount / ".s3-uploads"
    drafts = staging / "drafts"

    def half_a_put(endpoint):
        connection, headers = connect(endpoint), signed("PUT", f"/{bucket}/k", {"Content-Length": str(8 * MIB)})
        connection.request("PUT", f"/{bucket}/k", bytes(4 * MIB), {**headers, "Host": connect().host + f":{connect().port}"})
        eventually(lambda: any(draft.stat().st_size == 4 * MIB for draft in drafts.iterdir()))
        assert send("GET", f"/{bucket}/k") == (200, b"old")
        return connection

    with gateway(tmp_path) as (endpoint, process):
        half_a_put(endpoint).close()
        eventually(lambda: not os.listdir(drafts))
        connection = half_a_put(endpoint)
        process.kill()
        process.wait()
        connection.close()
    assert ((mount / "k").read_bytes(), keys(s3, bucket)) == (b"old", ["k"])
    s3.create_multipart_upload(Bucket=bucket, Key="old")
    (staging / "draft-of-an-older-gateway").touch()
    for left in [*staging.iterdir(), *drafts.iterdir()]:
        os.utime(left, (0, time.time() - 3 * 24 * 3600))
    young = s3.create_multipart_upload(Bucket=bucket, Key="young")["UploadId"]
    with gateway(tmp_path, "abort_uploads_after_days: 2") as (endpoint, _):
        client(endpoint=endpoint).head_bucket(Bucket=bucket)
        eventually(lambda: sorted(os.listdir(staging)) == ["drafts", f"upload-{young}"] and not os.listdir(drafts))


SETTINGS = {
    "mode": lambda path: path.chmod(0o700),
    "sticky": lambda path: path.chmod(0o1755),
    "owner": lambda path: os.chown(path, 1234, -1),
    "group": lambda path: os.chown(path, -1, 1234),
    "xattr": lambda path: os.setxattr(path, "user.project", b"x"),
    "empty-xattr": lambda path: os.setxattr(path, "user.flag", b""),
}
if os.getuid() != 0:
    del SETTINGS["owner"], SETTINGS["group"]


def settings(path):
    stat = path.stat()
    return stat.st_mode, stat.st_uid, stat.st_gid, {it: os.getxattr(path, it) for it in os.listxattr(path) if it != "user.s3"}


def test_a_directory_keeps_its_settings(s3, bucket, mount):
    """Aim: a directory that something was set on outlasts its last object, its marker and a failed PUT."""

    def chunk_size(path):
        run("daos", "filesystem", "set-attr", "--path", path, "--chunk-size", "8192")

    for name, change in {**SETTINGS, "setgid": lambda path: path.chmod(0o2755), "chunks": chunk_size}.items():
        s3.put_object(Bucket=bucket, Key=f"{name}/d/k")
        change(mount / name)
        before = settings(mount / name)
        s3.delete_object(Bucket=bucket, Key=f"{name}/d/k")
        assert code_of(lambda name=name: s3.put_object(Bucket=bucket, Key=f"{name}/k", IfMatch='"x"')) == "NoSuchKey"
        s3.put_object(Bucket=bucket, Key=f"{name}/")
        s3.delete_object(Bucket=bucket, Key=f"{name}/")
        assert (settings(mount / name), os.listdir(mount / name)) == (before, []), name
    assert keys(s3, bucket) == []


def test_a_file_keeps_its_settings(s3, bucket, mount):
    """Aim: however an object is replaced, its mode, owners and xattrs stay, but no set-ID bit passes to new contents."""

    def upload(**key):
        key["UploadId"] = s3.create_multipart_upload(**key)["UploadId"]
        part = {"PartNumber": 1, "ETag": s3.upload_part(**key, PartNumber=1, Body=b"part")["ETag"]}
        s3.complete_multipart_upload(**key, MultipartUpload={"Parts": [part]})

    def copy(**key):
        s3.copy_object(**key, CopySource=key, MetadataDirective="REPLACE")

    for name, change in SETTINGS.items():
        s3.put_object(Bucket=bucket, Key=name, Metadata={"old": "1"})
        os.link(mount / name, mount / f"{name}-link")
        change(mount / name)
        before = settings(mount / name)
        for replace in [s3.put_object, upload, copy]:
            replace(Bucket=bucket, Key=name)
            assert (settings(mount / name), s3.head_object(Bucket=bucket, Key=name)["Metadata"]) == (before, {}), name
    (mount / "mode").chmod(0o6750)
    s3.put_object(Bucket=bucket, Key="mode")
    assert (mount / "mode").stat().st_mode & 0o7777 == 0o750


def test_deleting_above_a_quota(s3, bucket, mount):
    """Aim: no kind of DELETE is refused by a quota, also where the gateway has to write for it."""
    (mount / "data").write_bytes(os.urandom(4 << 20))
    (mount / "small").write_bytes(b"x")
    s3.put_object(Bucket=bucket, Key="directory/")
    run("daos", "container", "set-prop", POOL, bucket, "quota_bytes:2MiB")
    s3.delete_object(Bucket=bucket, Key="directory/")
    s3.delete_object(Bucket=bucket, Key="small", IfMatch=s3.head_object(Bucket=bucket, Key="small")["ETag"])
    assert [it["Key"] for it in s3.list_objects_v2(Bucket=bucket)["Contents"]] == ["data"]
