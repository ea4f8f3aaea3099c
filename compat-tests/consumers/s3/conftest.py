"""Fixtures: clients, buckets, and a mount."""

from __future__ import annotations

import itertools
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from clients import POOL, client, new_key, run

NUMBERS = itertools.count()


@pytest.fixture(scope="session")
def s3() -> Any:
    return client()


@pytest.fixture(scope="session")
def nobody() -> Any:
    """A client of the user `nobody`, who has no rights in other users' buckets."""
    return client(new_key("nobody"))


@pytest.fixture
def bucket(s3: Any) -> str:
    name = f"bucket-{next(NUMBERS)}"
    s3.create_bucket(Bucket=name)
    return name


@pytest.fixture
def mount(bucket: str, tmp_path: Path) -> Iterator[Path]:
    """The bucket as files."""
    point = tmp_path / "mount"
    point.mkdir()
    run("dfuse", point, POOL, bucket, "--disable-caching")
    yield point
    run("fusermount3", "-u", "-z", point)
