"""Keys, signatures, ACLs and TLS."""

import getpass
import io
from urllib.parse import urlsplit

import pytest
from botocore.exceptions import SSLError
from clients import (
    ENDPOINT,
    KEY,
    MIB,
    POOL,
    client,
    code_of,
    eventually,
    fetch,
    gateway,
    keys,
    new_key,
    read,
    refused,
    run,
)


def test_signatures(s3, bucket):
    """Aim: only a valid signature of version 4 with a key that is in the file gets in."""
    s3.put_object(Bucket=bucket, Key="k")
    assert fetch("GET", f"{ENDPOINT}/{bucket}/k")[0] == 403
    with refused("SignatureDoesNotMatch"):
        read(client((KEY[0], "wrong")), bucket, "k")
    with refused("NotImplemented"):
        read(client(signature_version="s3"), bucket, "k")
    key = new_key(getpass.getuser())
    second = client(key)
    assert read(second, bucket, "k") == b""
    listed = run("daos_s3", "key", "list")
    assert key[0] in listed and key[1] not in listed
    run("daos_s3", "key", "remove", key[0])
    eventually(lambda: code_of(lambda: read(second, bucket, "k")) == "InvalidAccessKeyId")


def test_presigned_urls(s3, bucket):
    """Aim: a URL allows its one operation on its one key, for its time."""

    def url(operation, seconds=60):
        return s3.generate_presigned_url(operation, {"Bucket": bucket, "Key": "a b"}, seconds)

    s3.put_object(Bucket=bucket, Key="private", Body=b"private")
    assert fetch("PUT", url("put_object"), b"data")[0] == 200
    assert fetch("PUT", url("put_object"), b"", {"x-amz-copy-source": f"{bucket}/private"})[0] == 403
    assert fetch("DELETE", url("get_object"))[0] == 403
    assert fetch("GET", url("get_object").replace("a%20b", "private"))[0] == 403
    assert fetch("GET", url("get_object", 0))[0] == 403
    assert fetch("GET", url("get_object", 8 * 24 * 3600))[0] == 400
    assert fetch("GET", url("get_object")) == (200, b"data")


def test_the_acl_counts(s3, nobody, bucket):
    """Aim: each operation needs its right in the container's ACL, by user or by group, from a moment after a change on."""
    s3.put_object(Bucket=bucket, Key="k")
    nobody.create_bucket(Bucket="nobodys")
    upload = s3.create_multipart_upload(Bucket=bucket, Key="u")["UploadId"]
    reads = [
        lambda: read(nobody, bucket, "k"),
        lambda: keys(nobody, bucket),
        lambda: nobody.copy_object(Bucket="nobodys", Key="k", CopySource=f"{bucket}/k"),
    ]
    writes = [
        lambda: nobody.put_object(Bucket=bucket, Key="n"),
        lambda: nobody.put_object(Bucket=bucket, Key="d/"),
        lambda: nobody.delete_object(Bucket=bucket, Key="n"),
        lambda: nobody.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": "n"}]}),
        lambda: nobody.create_multipart_upload(Bucket=bucket, Key="n"),
    ]
    no, yes = {"AccessDenied"}, {"OK"}
    assert {code_of(call) for call in reads + writes} == no
    assert [item["Name"] for item in nobody.list_buckets()["Buckets"]] == ["nobodys"]
    for entry, reading, writing in [("A:G:nogroup@:r", yes, no), ("A::nobody@:w", no, yes)]:
        run("daos", "container", "update-acl", POOL, bucket, "--entry", entry)
        eventually(lambda reading=reading: {code_of(reads[0])} == reading)
        assert ({code_of(call) for call in reads}, {code_of(call) for call in writes}) == (reading, writing)
    with refused("AccessDenied"):
        nobody.abort_multipart_upload(Bucket=bucket, Key="u", UploadId=upload)
    owners = {item["Key"]: item["Owner"]["ID"] for item in s3.list_objects(Bucket=bucket)["Contents"]}
    assert owners == {"k": getpass.getuser(), "d/": "nobody"}
    assert "Owner: nobody@" in run("daos", "container", "get-acl", POOL, "nobodys")


def test_the_pools_acl_counts(s3, nobody):
    """Aim: making and destroying buckets takes the user's own rights, not the gateway's."""
    s3.create_bucket(Bucket="not-nobodys")
    run("dmg", "pool", "update-acl", POOL, "--entry", "A::nobody@:r")
    try:
        eventually(lambda: code_of(lambda: nobody.create_bucket(Bucket="not-nobodys")) == "AccessDenied")
        run("dmg", "pool", "update-acl", POOL, "--entry", "A::nobody@:rc")
        eventually(lambda: code_of(lambda: nobody.create_bucket(Bucket="for-a-moment")) == "OK")
        with refused("AccessDenied"):
            nobody.delete_bucket(Bucket="not-nobodys")
        nobody.delete_bucket(Bucket="for-a-moment")
    finally:
        run("dmg", "pool", "update-acl", POOL, "--entry", "A::nobody@:rw")


def test_the_gateways_own_rights(s3, nobody, bucket):
    """Aim: a request gets no more than the container's ACL gives the gateway's user."""
    s3.put_object(Bucket=bucket, Key="k", Body=b"data")
    for entry in ["A::nobody@:rw", "A::OWNER@:rta"]:
        run("daos", "container", "update-acl", POOL, bucket, "--entry", entry)
    eventually(lambda: code_of(lambda: s3.put_object(Bucket=bucket, Key="n")) == "AccessDenied")
    assert read(nobody, bucket, "k") == b"data"
    with refused("AccessDenied"):
        nobody.put_object(Bucket=bucket, Key="n")


def test_after_an_eviction(s3, bucket):
    """Aim: the gateway connects again by itself."""
    run("dmg", "pool", "evict", POOL)
    eventually(lambda: code_of(lambda: s3.put_object(Bucket=bucket, Key="k")) == "OK")


def test_tls(bucket, tmp_path):
    """Aim: boto3's chunks with trailers arrive over TLS, and a renewed certificate is shown without a restart."""

    def certify(name):
        run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", f"/CN={name}",
            "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", tmp_path / "s3.key", "-out", tmp_path / "s3.crt")
        (tmp_path / name).write_bytes((tmp_path / "s3.crt").read_bytes())
        return str(tmp_path / name)

    def trusts(s3):
        try:
            return s3.head_bucket(Bucket=bucket)
        except SSLError:
            return False

    first, data = certify("first"), bytes(range(256)) * (3 * MIB // 256)
    with gateway(tmp_path, "cert: s3.crt\nkey: s3.key") as (endpoint, _):
        s3 = client(endpoint=endpoint, verify=first)
        s3.put_object(Bucket=bucket, Key="k", Body=io.BytesIO(data))
        got = s3.get_object(Bucket=bucket, Key="k")
        assert got["Body"].read() == data and "ChecksumCRC32" in got and "ContentEncoding" not in got
        renewed = client(endpoint=endpoint, verify=certify("second"))
        eventually(lambda: trusts(renewed))
        with pytest.raises(SSLError):
            client(endpoint=endpoint, verify=first).head_bucket(Bucket=bucket)


def test_buckets_as_host_names(s3, bucket, tmp_path):
    """Aim: below `domain` the host names the bucket, and under other names the path still does."""
    s3.put_object(Bucket=bucket, Key="k", Body=b"data")
    with gateway(tmp_path, "domain: s3.test") as (endpoint, _):
        for host, style in [("s3.test", "virtual"), ("s3.test", "path"), ("other.test", "path")]:
            # Only signs: the request goes to loopback.
            signer = client(endpoint=f"http://{host}:9000", s3={"addressing_style": style})
            url = urlsplit(signer.generate_presigned_url("get_object", {"Bucket": bucket, "Key": "k"}))
            assert fetch("GET", f"{endpoint}{url.path}?{url.query}", headers={"Host": url.netloc}) == (200, b"data")
