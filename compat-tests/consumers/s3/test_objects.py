"""Objects: contents, ranges, copies, checksums, conditions, and what is refused."""

import base64
import hashlib
import io
import random
import zlib
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

import pytest
from boto3.s3.transfer import TransferConfig
from botocore.exceptions import ResponseStreamingError
from clients import (
    MIB,
    client,
    code_of,
    connect,
    gateway,
    keys,
    read,
    refused,
    send,
    signed,
)


def etag(data):
    return f'"{hashlib.md5(data).hexdigest()}"'


def test_upload_after_an_empty_one(s3, bucket):
    """Aim: an empty upload, which gets no `100 Continue`, doesn't stall the client's next one."""
    for data in [b"a", b"", b"b", b"", b"", b"c"]:
        answer = s3.put_object(Bucket=bucket, Key="key", Body=data)
        assert (answer["ETag"], answer["ResponseMetadata"]["RetryAttempts"]) == (etag(data), 0)


def test_sizes_and_ranges(s3, bucket):
    """Aim: sizes around the pieces of a transfer come back whole and in any range, with S3's ETag."""
    dice = random.Random(1)
    for size in [0, 1, 65536, 65537, 4 * MIB, 8 * MIB + 1]:
        data = dice.randbytes(size)
        assert s3.put_object(Bucket=bucket, Key="a/b", Body=data)["ETag"] == etag(data)
        assert read(s3, bucket, "a/b") == data
        for _ in range(4 if size else 0):
            first, last = sorted(dice.randrange(size) for _ in range(2))
            assert read(s3, bucket, "a/b", Range=f"bytes={first}-{last}") == data[first : last + 1]
        with refused("InvalidRange"):
            read(s3, bucket, "a/b", Range=f"bytes={size}-")
    assert read(s3, bucket, "a/b", Range="bytes=-3") == data[-3:]
    head = s3.head_object(Bucket=bucket, Key="a/b", Range="bytes=1-2")
    assert (head["ResponseMetadata"]["HTTPStatusCode"], head["ContentLength"]) == (206, 2)
    assert send("GET", f"/{bucket}/a/b", headers={"Range": "bytes=0-0", "If-Range": etag(data)}) == (206, data[:1])
    assert send("GET", f"/{bucket}/a/b", headers={"Range": "bytes=0-0", "If-Range": '"old"'}) == (200, data)


def test_metadata_and_copies(s3, bucket):
    """Aim: headers and metadata stay with an object and its copies, unless they are replaced."""
    sent = {"ContentType": "text/x", "CacheControl": "no-cache", "ContentEncoding": "gzip", "Metadata": {"k": "v" * 2000}}
    s3.put_object(Bucket=bucket, Key="a", Body=b"data", **sent, ContentDisposition="d" * 5000)
    s3.copy_object(Bucket="dev", Key="copy ü+?", CopySource={"Bucket": bucket, "Key": "a"})
    s3.copy_object(Bucket=bucket, Key="b", CopySource={"Bucket": "dev", "Key": "copy ü+?"})
    got = s3.get_object(Bucket=bucket, Key="b")
    assert ({name: got[name] for name in sent}, got["Body"].read(), got["ETag"]) == (sent, b"data", etag(b"data"))
    assert s3.get_object(Bucket=bucket, Key="b", ResponseContentType="x/y")["ContentType"] == "x/y"
    s3.copy_object(Bucket=bucket, Key="b", CopySource=f"{bucket}/b", MetadataDirective="REPLACE", Metadata={"n": "1"})
    assert s3.head_object(Bucket=bucket, Key="b")["Metadata"] == {"n": "1"}
    with refused("PreconditionFailed"):
        s3.copy_object(Bucket=bucket, Key="c", CopySource=f"{bucket}/b", CopySourceIfMatch='"other"')
    with refused("MetadataTooLarge"):
        s3.put_object(Bucket=bucket, Key="c", Metadata={"k": "v" * 2048})


def test_multipart(s3, bucket):
    """Aim: boto3's own transfers work in both directions, with the ETag and the parts that S3 would have."""
    data, config = random.Random(2).randbytes(11 * MIB), TransferConfig(5 * MIB, multipart_chunksize=5 * MIB)
    s3.upload_fileobj(io.BytesIO(data), bucket, "big", {"ContentType": "a/b"}, Config=config)
    s3.copy({"Bucket": bucket, "Key": "big"}, bucket, "d/copy", Config=config)
    sums = b"".join(hashlib.md5(data[at : at + 5 * MIB]).digest() for at in range(0, len(data), 5 * MIB))
    for key in ["big", "d/copy"]:
        back = io.BytesIO()
        s3.download_fileobj(bucket, key, back, Config=config)
        assert back.getvalue() == data
        assert s3.head_object(Bucket=bucket, Key=key)["ETag"] == etag(sums)[:-1] + '-3"'
    last = s3.get_object(Bucket=bucket, Key="big", PartNumber=3)
    assert (last["Body"].read(), last["PartsCount"], last["ContentType"]) == (data[10 * MIB :], 3, "a/b")
    assert "Uploads" not in s3.list_multipart_uploads(Bucket=bucket)


def test_steps_of_an_upload(s3, bucket, tmp_path):
    """Aim: an upload is no object until it is completed, by any gateway; wrong lists of parts lose nothing."""
    upload = {"Bucket": bucket, "Key": "k", "UploadId": s3.create_multipart_upload(Bucket=bucket, Key="k")["UploadId"]}
    other = s3.create_multipart_upload(Bucket=bucket, Key="k")["UploadId"]
    parts = [{"PartNumber": n, "ETag": s3.upload_part(**upload, PartNumber=n, Body=b"%d" % n)["ETag"]} for n in (2, 10)]
    pages = s3.get_paginator("list_parts").paginate(**upload, PaginationConfig={"PageSize": 1})
    assert [part["PartNumber"] for page in pages for part in page["Parts"]] == [2, 10]
    pages = s3.get_paginator("list_multipart_uploads").paginate(Bucket=bucket, PaginationConfig={"PageSize": 1})
    assert [item["UploadId"] for page in pages for item in page["Uploads"]] == [upload["UploadId"], other]
    assert keys(s3, bucket) == []
    wrong = {"EntityTooSmall": parts, "InvalidPartOrder": parts[::-1], "InvalidPart": [{**parts[0], "ETag": '"0"'}]}
    for code, listed in wrong.items():
        with refused(code):
            s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": listed})
    with gateway(tmp_path) as (endpoint, _):
        for each in [client(endpoint=endpoint), s3]:
            each.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts[1:]}, IfNoneMatch="*")
    assert read(s3, bucket, "k") == b"10"
    s3.abort_multipart_upload(Bucket=bucket, Key="k", UploadId=other)
    for gone in [other, "../" * 16]:
        with refused("NoSuchUpload"):
            s3.upload_part(Bucket=bucket, Key="k", UploadId=gone, PartNumber=1, Body=b"")


def test_checksums(s3, bucket):
    """Aim: data that doesn't have the sum that was sent is refused, and leaves the old object."""
    crc = base64.b64encode(zlib.crc32(b"old").to_bytes(4, "big")).decode()
    s3.put_object(Bucket=bucket, Key="k", Body=b"old", ChecksumCRC32=crc)
    md5 = base64.b64encode(hashlib.md5(b"old").digest()).decode()
    chunked = {"X-Amz-Content-SHA256": "STREAMING-UNSIGNED-PAYLOAD-TRAILER", "X-Amz-Decoded-Content-Length": "3",
               "X-Amz-Trailer": "x-amz-checksum-crc32"}
    for code, headers, body in [
        ("BadDigest", {"Content-MD5": md5}, "new"),
        ("BadDigest", {"X-Amz-Checksum-CRC32": crc}, "new"),
        ("XAmzContentSHA256Mismatch", {"X-Amz-Content-SHA256": hashlib.sha256(b"old").hexdigest()}, "new"),
        ("BadDigest", chunked, f"3\r\nnew\r\n0\r\nx-amz-checksum-crc32:{crc}\r\n\r\n"),
        ("InvalidRequest", chunked, "3\r\nnew\r\n0\r\n\r\n"),
        ("IncompleteBody", chunked, "2\r\nne\r\n0\r\n\r\n"),
        ("IncompleteBody", chunked, "4\r\nnew!\r\n0\r\n\r\n"),
    ]:
        status, answer = send("PUT", f"/{bucket}/k", body, headers)
        assert status == 400 and code.encode() in answer, (headers, answer)
    listed = "<Delete><Object><Key>k</Key></Object></Delete>"
    assert b"BadDigest" in send("POST", f"/{bucket}?delete=", listed, {"Content-MD5": md5})[1]
    got = s3.get_object(Bucket=bucket, Key="k", ChecksumMode="ENABLED")
    assert (got["Body"].read(), got["ChecksumCRC32"]) == (b"old", crc)
    # The check values of the catalogue of CRC algorithms.
    for name, value in [("crc32c", "e3069283"), ("crc64nvme", "ae8b14860a799888")]:
        claim = {f"x-amz-checksum-{name}": base64.b64encode(bytes.fromhex(value)).decode()}
        assert [send("PUT", f"/{bucket}/k", body, claim)[0] for body in ["123456789", "other"]] == [200, 400]
    for algorithm in ["SHA1", "SHA256"]:
        s3.put_object(Bucket=bucket, Key="k", Body=b"new", ChecksumAlgorithm=algorithm)
        told = s3.head_object(Bucket=bucket, Key="k", ChecksumMode="ENABLED")[f"Checksum{algorithm}"]
        assert base64.b64decode(told) == hashlib.new(algorithm, b"new").digest()


def test_without_md5(bucket, tmp_path):
    """Aim: with `md5_etags: false` no ETag looks like an MD5 unless it is one, and uploads and conditions work."""
    with gateway(tmp_path, "md5_etags: false") as (endpoint, _):
        s3 = client(endpoint=endpoint)
        first = s3.put_object(Bucket=bucket, Key="k", Body=b"1")["ETag"]
        assert "-" in first and s3.head_object(Bucket=bucket, Key="k")["ETag"] == first
        md5 = base64.b64encode(hashlib.md5(b"2").digest()).decode()
        assert s3.put_object(Bucket=bucket, Key="k", Body=b"2", IfMatch=first, ContentMD5=md5)["ETag"] == etag(b"2")
        s3.upload_fileobj(io.BytesIO(b"parts"), bucket, "k", Config=TransferConfig(1))
        assert read(s3, bucket, "k") == b"parts"


def test_conditions(s3, bucket):
    """Aim: each condition of reads, writes and removals counts."""
    with refused("NoSuchKey"):
        s3.put_object(Bucket=bucket, Key="d/k", IfMatch=etag(b""))
    assert keys(s3, bucket, Delimiter="/") == []
    tag = s3.put_object(Bucket=bucket, Key="k", Body=b"1", IfNoneMatch="*")["ETag"]
    time = s3.head_object(Bucket=bucket, Key="k")["LastModified"]
    before = time - timedelta(seconds=1)
    for code, condition in [
        ("OK", {"IfMatch": f'"x", {tag}'}), ("PreconditionFailed", {"IfMatch": '"x"'}),
        ("OK", {"IfNoneMatch": '"x"'}), ("304", {"IfNoneMatch": tag}),
        ("OK", {"IfModifiedSince": before}), ("304", {"IfModifiedSince": time}),
        ("OK", {"IfUnmodifiedSince": time}), ("PreconditionFailed", {"IfUnmodifiedSince": before}),
    ]:
        assert code_of(lambda condition=condition: read(s3, bucket, "k", **condition)) == code, condition
    with refused("PreconditionFailed"):
        s3.delete_object(Bucket=bucket, Key="k", IfMatch='"x"')
    s3.delete_object(Bucket=bucket, Key="k", IfMatch=tag)
    assert keys(s3, bucket) == []


def test_conditional_writes_are_atomic(s3, bucket, tmp_path):
    """Aim: on two gateways, one writer makes a key, and no increment of a counter is lost."""

    def add(writer):
        made = code_of(lambda: writer.put_object(Bucket=bucket, Key="a/n", Body=b"0", IfNoneMatch="*"))
        added = 0
        while added < 8:
            got = writer.get_object(Bucket=bucket, Key="a/n")
            put = {"Bucket": bucket, "Key": "a/n", "Body": b"%d" % (int(got["Body"].read()) + 1), "IfMatch": got["ETag"]}
            code = code_of(lambda put=put: writer.put_object(**put))
            assert code in ("OK", "PreconditionFailed")
            added += code == "OK"
        return made

    with gateway(tmp_path) as (endpoint, _), ThreadPoolExecutor(4) as pool:
        made = list(pool.map(add, [s3, client(endpoint=endpoint)] * 2))
    assert sorted(made) == ["OK"] + 3 * ["PreconditionFailed"]
    assert read(s3, bucket, "a/n") == b"32"


def test_a_reader_has_one_version(s3, bucket):
    """Aim: an object that is replaced and removed during a GET still arrives as it was; without its bucket it is cut short."""
    data = random.Random(3).randbytes(40 * MIB)
    s3.put_object(Bucket=bucket, Key="k", Body=data)
    body = s3.get_object(Bucket=bucket, Key="k")["Body"]
    begin = body.read(10)
    s3.put_object(Bucket=bucket, Key="k", Body=b"new")
    s3.delete_object(Bucket=bucket, Key="k")
    assert begin + body.read() == data
    s3.put_object(Bucket=bucket, Key="k", Body=data)
    unread = client(read_timeout=20).get_object(Bucket=bucket, Key="k")["Body"]
    s3.delete_object(Bucket=bucket, Key="k")
    s3.delete_bucket(Bucket=bucket)
    with pytest.raises(ResponseStreamingError):
        unread.read()


@pytest.mark.parametrize("key", ["..", "../dev/x", "a/../../dev/x", "a//b", "/a", "a/./b", "a%00", ".s3-uploads/x"])
def test_keys_that_are_no_paths(s3, key):
    """Aim: a key that a path would read as another is refused, and never found."""
    path = f"/dev/{key}"
    status, answer = send("PUT", path, b"x")
    assert status == 400 and b"InvalidArgument" in answer
    assert send("GET", path)[0] == 404
    assert keys(s3, "dev", Prefix=key) == []


def test_a_file_is_no_directory(s3, bucket):
    """Aim: keys that can't both be paths give a conflict, and the first stays."""
    s3.put_object(Bucket=bucket, Key="a/b", Body=b"first")
    for key in ["a", "a/b/c", "a/b/"]:
        with refused("KeyConflict"):
            s3.put_object(Bucket=bucket, Key=key)
    with refused("KeyTooLongError"):
        s3.put_object(Bucket=bucket, Key="x" * 256)
    with refused("InvalidArgument"):
        s3.put_object(Bucket=bucket, Key="d/", Body=b"data")
    assert (keys(s3, bucket), read(s3, bucket, "a/b")) == (["a/b"], b"first")
    s3.delete_object(Bucket=bucket, Key="a/b")
    s3.put_object(Bucket=bucket, Key="a")


def test_deleting_many(s3, bucket):
    """Aim: a list of keys removes exactly those, whatever XML makes of their characters."""
    odd = [" a", "a ", "a\r", "a\n", "a&amp;", "<a>", " "]
    for key in ["a", "a&", *odd]:
        s3.put_object(Bucket=bucket, Key=key)
    listed = [{"Key": key} for key in odd] + [{"Key": "a", "ETag": '"other"'}]
    errors = s3.delete_objects(Bucket=bucket, Delete={"Objects": listed})["Errors"]
    assert ([error["Code"] for error in errors], keys(s3, bucket)) == (["PreconditionFailed"], ["a", "a&"])


def test_what_is_not_built_is_refused(s3, bucket):
    """Aim: no request succeeds without a feature that it asks for, nor is taken for another operation."""
    for feature in [{"ServerSideEncryption": "AES256"}, {"ACL": "public-read"}, {"Tagging": "a=b"},
                    {"StorageClass": "GLACIER"}, {"ObjectLockLegalHoldStatus": "ON"}, {"WriteOffsetBytes": 0},
                    {"WebsiteRedirectLocation": "/x"}, {"ExpectedBucketOwner": "1"}]:
        with refused("NotImplemented"):
            s3.put_object(Bucket=bucket, Key="k", **feature)
    with refused("NotImplemented"):
        s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    assert send("DELETE", f"/{bucket}?metadataConfiguration=")[0] == 501
    assert send("PUT", f"/{bucket}/k?renameObject=", b"")[0] == 501
    assert send("POST", f"/{bucket}", b"", {"Content-Type": "multipart/form-data; boundary=x"})[0] == 501
    assert keys(s3, bucket) == []


def test_a_large_put_is_refused_before_its_data(bucket):
    """Aim: the limit of a PUT is told at once."""
    connection = connect()
    connection.request("PUT", f"/{bucket}/k", None, signed("PUT", f"/{bucket}/k", {"Content-Length": str((5 << 30) + 1)}))
    assert b"EntityTooLarge" in connection.getresponse().read()
