"""Many calls on one client, and servers that are slow."""

import threading
import time
from concurrent.futures import ThreadPoolExecutor

import grpc
import pytest
from clients import Client
from daos_control._slots import REQUESTS_MAX, Slots
from launcher import wait_for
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


def test_stalled_pool_holds_up_no_other(system: System, unopened: Client) -> None:
    other_was_asked = threading.Event()

    def answer(_method: str, request: bytes, _context: grpc.ServicerContext) -> bytes:
        if b"stalled" not in request:
            other_was_asked.set()
        assert other_was_asked.wait(20)
        return b""

    with mock_server(answer) as address:
        unopened("open", path=system.config([address], allow_insecure=True))
        unopened("at_once", requests=[{"call": "get_pool_acl", "pool": pool} for pool in ["stalled"] * 24 + ["other"]])


def test_slots_are_taken_in_turn() -> None:
    """A thread that calls again at once doesn't overtake one that waits."""
    slots, deadline_s = Slots(), time.monotonic() + 30
    for _ in range(REQUESTS_MAX):
        slots.acquire("key", deadline_s)
    with ThreadPoolExecutor() as threads:
        waiter = threads.submit(slots.acquire, "key", deadline_s)
        wait_for("the waiter", lambda: slots._waiting.get("key"))
        slots.release("key", None)
        with pytest.raises(TimeoutError):
            slots.acquire("key", 0)
        waiter.result()


def test_slow_server(system: System, both: list[Client]) -> None:
    """It takes longer for a ping than the first probe allows."""
    with mock_server(lambda *_: b"", ping_s=3.3) as address, ThreadPoolExecutor() as threads:
        for client in both:
            client("open", path=system.config([address], allow_insecure=True))
        assert list(threads.map(lambda client: client("list_pools"), both)) == [[], []]
