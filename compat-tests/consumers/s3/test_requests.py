"""What clients send by default, request by request, and what signatures cover. botocore signs."""

import base64
import datetime
import hashlib
import socket
import zlib
from email.header import decode_header
from unittest import mock

import pytest
from botocore.auth import S3SigV4QueryAuth, SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from clients import ENDPOINT, KEY, client, code_of, fetch, gateway, read, send, signed


def presigned(method, path, region="US"):
    request = AWSRequest(method, ENDPOINT + path)
    S3SigV4QueryAuth(Credentials(*KEY), "s3", region).add_auth(request)
    return request.url


def crc32(data):
    return base64.b64encode(zlib.crc32(data).to_bytes(4, "big")).decode()


def test_any_region(bucket):
    """Aim: the region only goes into the signature, and a request without a body needs no payload hash."""
    for region in ["US", "RegionOne", "my_site", "auto", ""]:
        assert fetch("PUT", presigned("PUT", f"/{bucket}/k", region), region)[0] == 200
        for method, body, status in [("GET", None, 200), ("PUT", b"not signed", 400)]:
            request = AWSRequest(method, f"{ENDPOINT}/{bucket}/k")
            SigV4Auth(Credentials(*KEY), "s3", region).add_auth(request)
            assert fetch(method, request.url, body, dict(request.headers))[0] == status
        assert send("GET", f"/{bucket}/k") == (200, region.encode())


def test_what_promises_nothing_is_taken(s3, bucket):
    """Aim: headers and parameters that ask for nothing that the gateway lacks fail no request."""
    path = f"/{bucket}/k"
    extras = {"x-amz-metadata-directive": "REPLACE", "x-amz-request-payer": "requester", "x-amz-tagging": "",
              "x-amz-acl": "private", "x-amz-storage-class": "REDUCED_REDUNDANCY", "x-amz-meta-a": "é",
              "x-amz-optional-object-attributes": "RestoreStatus", "x-amz-checksum-mode": "ENABLED", "x-amz-new": "1",
              "x-amz-object-lock-legal-hold": "OFF", "If-Modified-Since": "0", "Expires": "0",
              "Content-Type": "text", "Content-Disposition": 'attachment; filename="é"'}
    for method, target in [("DELETE", path), ("POST", f"{path}?uploads="), ("PUT", f"{path}?x-id=PutObject"),
                           ("HEAD", path), ("GET", f"{path}?_=1&response-expires=0"),
                           ("GET", f"/{bucket}?list-type=2&metadata=true"), ("GET", "/?bucket-region=x")]:
        status, answer = send(method, target, b"data" if method == "PUT" else None, extras)
        assert status in (200, 204), (method, target, answer)
    told = s3.head_object(Bucket=bucket, Key="k")["ResponseMetadata"]["HTTPHeaders"]
    for name in ["Expires", "Content-Type", "Content-Disposition"]:
        assert told[name.lower()].encode("latin-1").decode() == extras[name]
    for ranges in ["bytes=0-0,2-2", "bytes=2-1", "lines=1-2"]:
        assert send("GET", path, headers={"Range": ranges}) == (200, b"data")


def test_no_promise_is_broken(bucket):
    """Aim: a condition, checksum or feature that wouldn't count is refused, in a header or in a presigned URL."""
    path = f"/{bucket}/k"
    send("PUT", path, b"old")
    for method, name in [("PUT", "x-amz-checksum-xxhash64"), ("PUT", "x-amz-grant-read"), ("PUT", "content-range"),
                         ("PUT", "x-amz-server-side-encryption"), ("PUT", "if-unmodified-since"),
                         ("DELETE", "x-amz-if-match-size"), ("DELETE", "if-none-match"),
                         ("GET", "x-amz-expected-bucket-owner")]:
        assert send(method, path, headers={name: "1"})[0] == 501, name
        if name.startswith("x-amz-"):
            assert fetch(method, presigned(method, f"{path}?{name}=1"))[0] == 501, name
    assert send("PUT", f"{path}?position=3", b"new")[0] == send("GET", f"{path}?somethingNew=")[0] == 501
    assert send("GET", path) == (200, b"old")


def test_settings_that_clients_ask_for(s3, nobody, bucket):
    """Aim: they are those of a new bucket in S3, and told only to the bucket's users."""
    for name, code in [("bucket_acl", "OK"), ("bucket_request_payment", "OK"), ("bucket_versioning", "OK"),
                       ("bucket_cors", "NoSuchCORSConfiguration"), ("bucket_policy", "NoSuchBucketPolicy"),
                       ("bucket_encryption", "ServerSideEncryptionConfigurationNotFoundError"),
                       ("bucket_lifecycle_configuration", "NoSuchLifecycleConfiguration"),
                       ("bucket_replication", "ReplicationConfigurationNotFoundError"), ("bucket_tagging", "NoSuchTagSet"),
                       ("object_lock_configuration", "ObjectLockConfigurationNotFoundError")]:
        calls = [getattr(user, f"get_{name}") for user in (s3, nobody)]
        assert [code_of(lambda call=call: call(Bucket=bucket)) for call in calls] == [code, "AccessDenied"]
    assert code_of(lambda: s3.get_object_acl(Bucket=bucket, Key="k")) == "NoSuchKey"


def test_headers_in_a_presigned_url(s3, bucket):
    """Aim: they count as headers and can't be changed; only the checksum of no bytes stands for any data."""
    url = presigned("PUT", f"/{bucket}/k?X-Amz-Content-Sha256=UNSIGNED-PAYLOAD&x-amz-meta-a=b"
                           "&x-amz-checksum-crc32=AAAAAA%3D%3D&x-amz-sdk-checksum-algorithm=CRC32")
    assert [fetch("PUT", url, b"data", sent)[0] for sent in [{"x-amz-meta-a": "b"}, {}, {"x-amz-meta-a": "c"}]] == [200, 200, 403]
    assert fetch("PUT", f"{url}&x-amz-meta-c=d", b"other")[0] == 403
    assert (read(s3, bucket, "k"), s3.head_object(Bucket=bucket, Key="k")["Metadata"]) == (b"data", {"a": "b"})
    url = presigned("PUT", f"/{bucket}/k?x-amz-checksum-crc32={crc32(b'data')}")
    assert [fetch("PUT", url, body)[0] for body in [b"data", b"other"]] == [200, 400]


def test_accents_in_headers(s3, bucket):
    """Aim: a value that isn't ASCII is stored from a header or a presigned URL, can be asked for, and binds as a condition."""
    path = f"/{bucket}/k"
    for put in [lambda: send("PUT", path, b"data", {"x-amz-meta-a": "é"}),
                lambda: fetch("PUT", presigned("PUT", f"{path}?x-amz-meta-a=%C3%A9"), b"data")]:
        assert put()[0] == 200
        [(stored, charset)] = decode_header(s3.head_object(Bucket=bucket, Key="k")["Metadata"]["a"])
        assert stored.decode(charset) == "é"
    told = s3.get_object(Bucket=bucket, Key="k", ResponseContentDisposition="é")["ContentDisposition"]
    assert told.encode("latin-1").decode() == "é"
    assert send("PUT", path, b"other", {"If-Match": '"é"'})[0] == 412


def test_presigned_urls_of_version_2(s3, bucket):
    """Aim: such a URL allows its one operation on its one key, for its time, and nothing can be added to it."""
    signer = client(signature_version="s3")

    def url(operation, seconds=600, **more):
        return signer.generate_presigned_url(operation, {"Bucket": bucket, "Key": "a b", **more}, seconds)

    assert fetch("PUT", url("put_object", ContentType="a/b", Metadata={"a": "b"}), b"data")[0] == 200
    head = s3.head_object(Bucket=bucket, Key="a b")
    assert (head["ContentType"], head["Metadata"]) == ("a/b", {"a": "b"})
    get, put = url("get_object", ResponseContentDisposition='inline; filename="a&b"'), url("put_object")
    for method, wrong in [("DELETE", get), ("GET", get.replace("/a%20b", "/c")), ("GET", f"{get}&acl"),
                          ("GET", url("get_object", -1)), ("PUT", f"{put}&x-amz-copy-source=dev/k")]:
        assert fetch(method, wrong)[0] == 403, wrong
    assert fetch("PUT", put, b"", {"x-amz-copy-source": "dev/k"})[0] == 403
    assert fetch("GET", url("get_object", 8 * 24 * 3600))[0] == 400
    assert fetch("GET", get) == (200, b"data")


def test_a_signature_covers_its_request(bucket):
    """Aim: a request is refused if any signed part is changed or missing, or if its time is far off."""
    path = f"/{bucket}/k?x-id=1"
    url, headers = ENDPOINT + path, signed("PUT", path, {"x-amz-meta-a": "b  c"})
    for name, value in headers.items():
        assert fetch("PUT", url, b"", {it: headers[it] for it in headers if it != name})[0] in (400, 403), name
        for end in range(len(value)):
            assert fetch("PUT", url, b"", {**headers, name: value[:end]})[0] in (400, 403, 501), value[:end]
    for method, target, more in [("DELETE", url, {}), ("PUT", url + "1", {}), ("PUT", url.replace("/k?", "/l?"), {}),
                                 ("PUT", url, {"Host": "other.test"}), ("PUT", url, {"x-amz-meta-c": "d"})]:
        assert fetch(method, target, b"", headers | more)[0] == 403
    assert (send("GET", path)[0], fetch("PUT", url, b"", headers)[0]) == (404, 200)
    for minutes, statuses in [(-70, [403, 403]), (-20, [403, 200]), (-10, [200, 200]), (10, [200, 200]), (20, [403, 403])]:
        then = datetime.datetime.now(datetime.UTC) + datetime.timedelta(minutes=minutes)
        with mock.patch("botocore.auth.get_current_datetime", return_value=then):
            assert [send("GET", path)[0], fetch("GET", presigned("GET", path))[0]] == statuses, minutes


@pytest.mark.parametrize("trailer", ["", f"x-amz-checksum-crc32:{crc32(b'onetwo')}\n"])
def test_signed_chunks(bucket, trailer):
    """Aim: chunks as mc and the SDK for Java sign them arrive, unless one is changed, moved, missing or unsigned."""
    headers = {"X-Amz-Content-SHA256": "STREAMING-AWS4-HMAC-SHA256-PAYLOAD" + "-TRAILER" * bool(trailer),
               "X-Amz-Decoded-Content-Length": "6", **({"X-Amz-Trailer": "x-amz-checksum-crc32"} if trailer else {})}
    request, signer = AWSRequest("PUT", f"{ENDPOINT}/{bucket}/k", headers), SigV4Auth(Credentials(*KEY), "s3", "US")
    signer.add_auth(request)
    chain = [request.headers["Authorization"][-64:]]

    def sign(kind, *texts):
        lines = [f"AWS4-HMAC-SHA256-{kind}", request.context["timestamp"], signer.credential_scope(request), chain[-1]]
        chain.append(signer.signature("\n".join(lines + [hashlib.sha256(it.encode()).hexdigest() for it in texts]), request))
        return chain[-1]

    one, two, end = (f"{len(it):x};chunk-signature={sign('PAYLOAD', '', it)}\r\n{it}\r\n" for it in ["one", "two", ""])
    if trailer:
        end = f"{end[:-2]}{trailer}\r\nx-amz-trailer-signature:{sign('TRAILER', trailer)}\r\n\r\n"
    whole = one + two + end
    for body, status in [(two + one + end, 403), (whole.replace("two", "owt"), 403), (one + end, 403), (one + two, 400),
                         (one + "3\r\ntwo\r\n" + end, 403), (whole.replace(chain[-1], chain[0]), 403), (whole, 200)]:
        assert send("GET", f"/{bucket}/k")[0] == 404
        assert fetch("PUT", request.url, body, dict(request.headers))[0] == status, body
    assert send("GET", f"/{bucket}/k") == (200, b"onetwo")


def test_metrics(bucket, tmp_path):
    """Aim: requests are counted by operation and status, with their bytes."""
    with socket.socket() as reserved:
        reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reserved.bind(("127.0.0.1", 0))
        port = reserved.getsockname()[1]
        with gateway(tmp_path, f"telemetry_port: {port}") as (endpoint, _):
            s3 = client(endpoint=endpoint)
            s3.put_object(Bucket=bucket, Key="k", Body=bytes(1000))
            sent = read(s3, bucket, "k") + read(s3, bucket, "k") + fetch("GET", f"{endpoint}/{bucket}/k")[1]
            lines = fetch("GET", f"http://127.0.0.1:{port}/metrics")[1].decode().splitlines()
    assert set(lines) >= {
        's3_requests_total{operation="PutObject",status="200"} 1', 's3_requests_total{operation="unknown",status="403"} 1',
        's3_request_duration_seconds_bucket{operation="GetObject",le="+Inf"} 2', "s3_requests_active 0",
        "s3_received_bytes_total 1000", f"s3_sent_bytes_total {len(sent)}",
    }
