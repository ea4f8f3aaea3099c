"""Hosts that are dead, hung or retired, lost replies, and changes of leader."""

import signal
import socket
import threading
from concurrent.futures import ThreadPoolExecutor

import grpc
from clients import Client
from daos_control import Code
from launcher import ask, reserve_port, run
from servers import SMALL, System, mock_server


def test_bad_hosts_in_the_list(system: System, both: list[Client]) -> None:
    """The leader isn't in the list, and is found by a follower's redirect."""
    wiped, renamed = system.new_host("wiped"), system.new_host("renamed")
    renamed.config["name"] = "other"
    follower = next(host for host in system.hosts if host is not system.leader())
    dead = f"127.0.0.1:{reserve_port()}"
    try:
        for host in (wiped, renamed):
            host.config["mgmt_svc_replicas"] = [host.address]
            host.start()
        for host in (wiped, renamed):
            host.await_server()
        with socket.create_server(("127.0.0.1", 0)) as listener:
            hung = f"127.0.0.1:{listener.getsockname()[1]}"
            for client in both:
                client("open", path=system.config([dead, hung, wiped.address, renamed.address, follower.address]))
                assert client("query_leader")["current_leader"] == system.leader().address
                assert len(client("query_system")) == 3
                client("open", path=system.config([hung]))
                client.fails(Code.TIMEDOUT, "timed out", "create_pool", label="never", timeout_s=0.3, **SMALL)
                client("open", path=system.config([dead]))
                client.fails(Code.UNREACH, dead, "health")
                client("open", path=system.config([dead, wiped.address]))
                client.fails(Code.NO_SERVICE, "formatted", "list_pools")
                client("open", path=system.config(name="other"))
                client.fails(Code.CONTROL_INCOMPAT, "other", "list_pools")
    finally:
        wiped.kill()
        renamed.kill()


def test_lost_replies(system: System, unopened: Client) -> None:
    """Each change is carried out, its reply is lost, and the repeated request has the right result."""
    client, seen = unopened, set()

    def lose_first(method: str, request: bytes, context: grpc.ServicerContext) -> bytes:
        reply = system.forward(method, request)
        if method.endswith(("/ListPools", "/PoolGetACL")) or method in seen:
            return reply
        seen.add(method)
        if method.endswith("/PoolDestroy"):
            run("dmg pool create renamed --scm-size 64MiB --ranks 1")
        return context.abort(grpc.StatusCode.UNAVAILABLE, "the reply is lost")

    with mock_server(lose_first) as address:
        client("open", path=system.config([address], allow_insecure=True))
        created = client("create_pool", label="once", ranks=[0], acl=["A::ann@:r", "A::joe@:r"], **SMALL)
        assert [pool["uuid"] for pool in client("list_pools")] == [created["uuid"]]
        assert client("delete_pool_acl", pool="once", principal="u:ann@")["entries"] == ["A::joe@:r"]
        client("set_pool_properties", pool="once", properties={"label": "renamed"})
        client("destroy_pool", pool="renamed")
        # The pool that has taken the label meanwhile is still there.
        assert [pool["svc_reps"] for pool in client("list_pools")] == [[1]]
        assert len(seen) == 4
        client("destroy_pool", pool="renamed")


def test_failed_destruction(system: System, unopened: Client) -> None:
    """An engine that is missing leaves the outcome open. A repeated request that finds nothing has succeeded only if the pool is gone."""
    answers = [Code.NO_SERVICE, Code.OOG, None, Code.NONEXIST]

    def refuse(method: str, request: bytes, context: grpc.ServicerContext) -> bytes:
        if not method.endswith("/PoolDestroy"):
            return system.forward(method, request)
        if (code := answers.pop(0) if len(answers) > 1 else answers[0]) is None:
            return context.abort(grpc.StatusCode.UNAVAILABLE, "the reply is lost")
        context.set_trailing_metadata([("x-daos-status", str(int(code)))])
        return context.abort(grpc.StatusCode.INTERNAL, "refused")

    run("dmg pool create stays --scm-size 64MiB --ranks 1")
    with mock_server(refuse) as address:
        unopened("open", path=system.config([address], allow_insecure=True))
        for code in (Code.NO_SERVICE, Code.OOG, Code.NONEXIST):
            unopened.fails(code, "refused", "destroy_pool", uncertain=True, pool="stays")
    run("dmg pool destroy stays")


def test_deadline_of_a_change(system: System, unopened: Client) -> None:
    released = threading.Event()
    with mock_server(lambda *_: released.wait() and b"") as address:
        unopened("open", path=system.config([address], allow_insecure=True))
        try:
            unopened.fails(Code.TIMEDOUT, "PoolCreate", "create_pool", uncertain=True, label="slow", timeout_s=2, **SMALL)
        finally:
            released.set()


def create_across(system: System, both: list[Client], fault: signal.Signals) -> None:
    """The leader that the clients know gets the signal. The first call after that meets the election."""
    leader = system.leader()
    spec = {"ranks": [next(host.rank for host in system.hosts if host is not leader)], **SMALL}
    for number, client in enumerate(both):
        client("create_pool", label=f"before{number}", **spec)
    if fault == signal.SIGKILL:
        leader.kill()
    else:
        leader.process.send_signal(fault)
    with ThreadPoolExecutor() as threads:
        list(threads.map(lambda number: both[number]("create_pool", label=f"after{number}", **spec), range(2)))
    for client in both:
        assert client.labels() == ["after0", "after1", "before0", "before1"]
        assert client("query_leader")["current_leader"] not in ("", leader.address)
    leader.process.send_signal(signal.SIGCONT)
    for number, client in enumerate(both):
        client("destroy_pool", pool=f"before{number}")
        client("destroy_pool", pool=f"after{number}")
    assert [client.labels() for client in both] == [[], []]


def test_change_of_leader(system: System, both: list[Client]) -> None:
    create_across(system, both, signal.SIGKILL)
    theirs = next(it for it in ask("system health")["conditions"] if it["kind"] == "host_down")
    for client in both:
        ours = next(it for it in client("health")["conditions"] if it["kind"] == "host_down")
        assert all(ours[name] == theirs[name] for name in ("severity", "subject", "remedy"))
