"""Clients, gateways and tools for the tests, all on the system that `daos_server dev --s3` has made."""

from __future__ import annotations

import contextlib
import http.client
import json
import os
import subprocess
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import boto3
import pytest
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.config import Config
from botocore.credentials import Credentials
from botocore.exceptions import ClientError

ENDPOINT = os.environ["AWS_ENDPOINT_URL"]
KEY = (os.environ["AWS_ACCESS_KEY_ID"], os.environ["AWS_SECRET_ACCESS_KEY"])
REGION = os.environ["AWS_REGION"]
POOL = os.environ["DAOS_POOL"]
KEYS_FILE = Path(os.environ["DAOS_S3_CONFIG"]).with_name("daos_s3.keys")
MIB = 1 << 20
assert urlsplit(ENDPOINT).hostname == "127.0.0.1" and os.environ["AWS_EC2_METADATA_DISABLED"] == "true"


def client(key: tuple[str, str] = KEY, endpoint: str = ENDPOINT, verify: str | None = None, **config: Any) -> Any:
    """A client that doesn't retry, so that no failure is hidden."""
    settings = Config(retries={"total_max_attempts": 1}, **config)
    return boto3.client("s3", REGION, endpoint_url=endpoint, aws_access_key_id=key[0], aws_secret_access_key=key[1],
                        verify=verify, config=settings)


def run(*command: object) -> str:
    """The output of a command that has to succeed."""
    done = subprocess.run([str(word) for word in command], capture_output=True, text=True, check=False)
    assert done.returncode == 0, f"{command}: {done.stdout}{done.stderr}"
    return done.stdout


def code_of(call: Callable[[], object]) -> str:
    """The S3 error code of a call, or OK."""
    try:
        call()
    except ClientError as error:
        return error.response["Error"]["Code"]
    return "OK"


@contextlib.contextmanager
def refused(code: str) -> Iterator[None]:
    with pytest.raises(ClientError) as caught:
        yield
    assert caught.value.response["Error"]["Code"] == code, caught.value


def eventually(condition: Callable[[], object]) -> None:
    """Waits for what the gateway notices by itself."""
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline, "it never came about"
        time.sleep(0.05)


def new_key(user: str) -> tuple[str, str]:
    """An access key for a user, once the gateway knows it."""
    made = json.loads(run("daos_s3", "--json", "key", "add", user))["response"]
    key = (made["access_key"], made["secret_key"])
    eventually(lambda: b"InvalidAccessKeyId" not in send("GET", "/dev?location=", key=key)[1])
    return key


def read(s3: Any, bucket: str, key: str, **more: Any) -> bytes:
    return s3.get_object(Bucket=bucket, Key=key, **more)["Body"].read()


def keys(s3: Any, bucket: str, **more: Any) -> list[str]:
    """All keys and common prefixes, page by page, in the order of the pages."""
    found = []
    for page in s3.get_paginator(more.pop("operation", "list_objects_v2")).paginate(Bucket=bucket, **more):
        objects = [item["Key"] for item in page.get("Contents", [])]
        assert objects == sorted(objects, key=str.encode)
        found += sorted(objects + [item["Prefix"] for item in page.get("CommonPrefixes", [])], key=str.encode)
    return found


def signed(method: str, path: str, headers: dict[str, str], key: tuple[str, str] = KEY) -> dict[str, str]:
    """Headers with botocore's signature, for requests that its client doesn't make."""
    request = AWSRequest(method, ENDPOINT + path, headers={"X-Amz-Content-SHA256": "UNSIGNED-PAYLOAD", **headers})
    signer = SigV4Auth(Credentials(*key), "s3", REGION)
    signer._normalize_url_path = lambda path: path
    signer.add_auth(request)
    return dict(request.headers)


def connect(endpoint: str = ENDPOINT) -> http.client.HTTPConnection:
    return http.client.HTTPConnection(urlsplit(endpoint).netloc, timeout=60)


def fetch(method: str, url: str, body: Any = None, headers: dict[str, str] | None = None) -> tuple[int, bytes]:
    """Status and body of a request that is sent as it is."""
    parts = urlsplit(url)
    with contextlib.closing(connect(url)) as connection:
        connection.request(method, parts.path + "?" * bool(parts.query) + parts.query, body, headers or {})
        response = connection.getresponse()
        return response.status, response.read()


def send(method: str, path: str, body: Any = None, headers: dict[str, str] | None = None,
         key: tuple[str, str] = KEY) -> tuple[int, bytes]:
    return fetch(method, ENDPOINT + path, body, signed(method, path, headers or {}, key))


@contextlib.contextmanager
def gateway(directory: Path, settings: str = "") -> Iterator[tuple[str, subprocess.Popen[str]]]:
    """One more gateway of the pool: its endpoint and its process."""
    config = directory / "daos_s3.yml"
    config.write_text(f"pool: {POOL}\nlisten: 127.0.0.1:0\nkeys_file: {KEYS_FILE}\n{settings}")
    with subprocess.Popen(["daos_s3", "-o", config, "start"], stdout=subprocess.PIPE, text=True) as process:
        try:
            yield process.stdout.readline().split()[-1], process
        finally:
            process.terminate()
    assert process.returncode in (0, -9)
