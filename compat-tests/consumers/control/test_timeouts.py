"""Failures that the clients notice only after many seconds."""

import os
import select
import signal
import socket
import socketserver
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from clients import Client
from daos_control import Code, ControlError
from launcher import ask
from servers import SMALL, System, mock_server
from test_failures import create_across


def test_leader_hangs(system: System, both: list[Client]) -> None:
    create_across(system, both, signal.SIGSTOP)


def test_server_hangs_during_a_request(system: System, unopened: Client) -> None:
    """Once the pool is created, a relay passes nothing more on that connection. Only keepalive can tell."""
    hung, ended = threading.Event(), threading.Event()

    def create_and_hang(method: str, request: bytes, _context: object) -> bytes:
        reply = system.forward(method, request)
        hung.set()
        return reply

    class Relay(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            is_first = not hung.is_set()
            with socket.create_connection(("127.0.0.1", int(address.partition(":")[2]))) as server:
                others = {self.request: server, server: self.request}
                while data := (source := select.select(others, [], [])[0][0]).recv(1 << 16):
                    if is_first and hung.is_set():
                        ended.wait()
                        return
                    others[source].sendall(data)

    with mock_server(create_and_hang) as address, socketserver.ThreadingTCPServer(("127.0.0.1", 0), Relay) as relay:
        threading.Thread(target=relay.serve_forever).start()
        try:
            unopened("open", path=system.config([f"127.0.0.1:{relay.server_address[1]}"], allow_insecure=True))
            created = unopened("create_pool", label="held", timeout_s=120, **SMALL)
            assert [pool["uuid"] for pool in unopened("list_pools")] == [created["uuid"]]
            unopened("destroy_pool", pool="held")
        finally:
            ended.set()
            relay.shutdown()


def test_no_quorum(system: System, both: list[Client]) -> None:
    leader = system.leader()
    stopped = [leader, next(host for host in system.hosts if host is not leader)]
    for host in stopped:
        host.process.send_signal(signal.SIGSTOP)
    try:
        with ThreadPoolExecutor() as threads:
            list(threads.map(lambda client: client.fails(Code.NOTLEADER, "no leader", "list_pools"), both))
        for client in both:
            health = client("health")
            assert health["status"] == "error" and "ms_quorum" in [it["kind"] for it in health["conditions"]]
    finally:
        for host in stopped:
            host.process.send_signal(signal.SIGCONT)
    assert [client.labels() for client in both] == [[], []]


def test_pool_service_stays_without_a_quorum(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, unopened: Client) -> None:
    """On a system of its own, since the stopped ranks are found dead. The call ends long before its timeout of five minutes."""
    for name in ("DAOS_CONTROL_CONFIG", "DAOS_AGENT_DRPC_DIR"):
        monkeypatch.setenv(name, "")
    with System(tmp_path) as system:
        system.boot([system.new_host(f"host{number}") for number in range(3)])
        unopened("open", path=system.config())
        unopened("create_pool", label="tank", **SMALL)
        leader = ask("pool query tank")["svc_ldr"]
        for engine in (engine for host in system.hosts if host.rank != leader for engine in host.engines()):
            os.kill(engine, signal.SIGSTOP)
        with pytest.raises(ControlError) as raised:
            unopened("overwrite_pool_acl", pool="tank", entries=["A::joe@:r"])
        assert raised.value.code == Code.NOTLEADER, raised.value
