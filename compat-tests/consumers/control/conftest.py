from collections.abc import Iterator

import pytest
from clients import Client, Go, Python
from launcher import show_logs
from servers import System


@pytest.fixture(scope="session")
def system(tmp_path_factory: pytest.TempPathFactory, request: pytest.FixtureRequest) -> Iterator[System]:
    with System(tmp_path_factory.mktemp("system")) as system:
        system.boot([system.new_host(f"host{number}") for number in range(3)])
        yield system
        if request.session.testsfailed:
            show_logs(*(host.home for host in system.hosts))


@pytest.fixture(params=[Python, Go])
def unopened(request: pytest.FixtureRequest) -> Iterator[Client]:
    client = request.param()
    yield client
    client.close()


@pytest.fixture
def client(system: System, unopened: Client) -> Client:
    unopened("open", path=system.config())
    return unopened


@pytest.fixture
def both(system: System) -> Iterator[list[Client]]:
    clients = [Python(), Go()]
    for client in clients:
        client("open", path=system.config())
    yield clients
    for client in clients:
        client.close()


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """The test that kills a host comes last."""
    items.sort(key=lambda item: item.name == "test_change_of_leader")
