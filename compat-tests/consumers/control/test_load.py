"""Many calls on one client, and servers that are slow."""

import threading
import time
from concurrent.futures import ThreadPoolExecutor

import grpc
from clients import Client
from servers import System, mock_server


def test_many_calls(client: Client) -> None:
    assert client("at_once", requests=[{"call": "list_pools"}] * 200) == [[]] * 200


def test_requests_are_bounded(system: System, unopened: Client) -> None:
    """The server never works on more than 8 requests of one kind, and calls that have waited need no new connection."""
    slots, fitted, peers = threading.Semaphore(8), [], set()

    def count(_method: str, _request: bytes, context: grpc.ServicerContext) -> bytes:
        peers.add(context.peer())
        fitted.append(slots.acquire(blocking=False))
        time.sleep(0.4)
        slots.release()
        return b""

    with mock_server(count) as address:
        unopened("open", path=system.config([address], allow_insecure=True))
        unopened("at_once", requests=[{"call": "list_pools"}] * 48)
    assert fitted == [True] * 48
    assert len(peers) < 48


def test_slow_server(system: System, both: list[Client]) -> None:
    """It takes longer for a ping than the first probe allows."""
    with mock_server(lambda *_: b"", ping_s=3.3) as address, ThreadPoolExecutor() as threads:
        for client in both:
            client("open", path=system.config([address], allow_insecure=True))
        assert list(threads.map(lambda client: client("list_pools"), both)) == [[], []]
