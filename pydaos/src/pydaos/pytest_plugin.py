"""Fixtures for pytest, which finds them wherever pydaos is installed. Nothing starts until a test asks for one."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from .container import DCont
from .devsystem import DevSystem


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addini("daos_dev_options", "arguments of `daos_server dev` for the fixture daos_system", type="args")


@pytest.fixture(scope="session")
def daos_system(pytestconfig: pytest.Config) -> Iterator[DevSystem]:
    """A DAOS system for the session, as from pydaos.dev()."""
    with DevSystem(pytestconfig.getini("daos_dev_options")) as system:
        yield system


@pytest.fixture
def daos_url(daos_system: DevSystem) -> Iterator[str]:
    """daos://pool/container of a new POSIX container."""
    label = daos_system.create_container()
    yield f"daos://{daos_system.pool}/{label}"
    daos_system.destroy_container(label)


@pytest.fixture
def daos_cont(daos_system: DevSystem) -> Iterator[DCont]:
    """A new container of dictionaries and arrays, open."""
    label = daos_system.create_container(type="PYTHON")
    yield DCont(daos_system.pool, label)
    daos_system.destroy_container(label)
