"""Pools under the UUID of one that stopped ranks still have."""

import uuid

import grpc
import pytest
from clients import Client, Python
from daos_control import Code
from daos_control._messages import MESSAGES
from launcher import ask, run, wait_for
from servers import SMALL, System, mock_server


def leave_behind(system: System, label: str) -> str:
    """Destroys a pool while all ranks but its leader are stopped. Returns those."""
    leader = ask(f"pool query {label}")["svc_ldr"]
    others = ",".join(str(host.rank) for host in system.hosts if host.rank != leader)
    run(f"dmg system stop --force --ranks {others}")
    run(f"dmg pool destroy {label} --force --recursive")
    return others


def start_all(system: System) -> None:
    run("dmg system start")
    for host in system.hosts:
        host.await_join()


def test_uuid_is_free_once_the_ranks_are_back(system: System) -> None:
    """The old replicas are a quorum, and would depose the new pool's leader."""
    client, identity = Python(), str(uuid.uuid4())
    client("open", path=system.config())
    client("create_pool", label="old", uuid=identity, acl=["A::ann@:r"], **SMALL)
    try:
        leave_behind(system, "old")
        client.fails(Code.BUSY, "another UUID", "create_pool", label="new", uuid=identity, **SMALL)
    finally:
        start_all(system)
    client("create_pool", label="new", uuid=identity, acl=["A::joe@:r"], **SMALL)
    assert client("get_pool_acl", pool="new")["entries"] == ["A::joe@:r"]
    wait_for("a healthy system", lambda: client("health")["status"] == "healthy")
    client("destroy_pool", pool="new")


@pytest.fixture
def refuse_first(system: System):
    """The configuration of a relay that refuses the UUID of the first creation, and the UUIDs that it has seen."""
    seen = []

    def relay(method: str, request: bytes, context: grpc.ServicerContext) -> bytes:
        if method.endswith("/PoolCreate"):
            seen.append(str(uuid.UUID(MESSAGES["mgmt.PoolCreateReq"].FromString(request).uuid)))
            if seen[-1] == seen[0]:
                context.set_trailing_metadata([("x-daos-status", str(int(Code.BUSY)))])
                context.abort(grpc.StatusCode.UNKNOWN, "ranks still have that pool")
        return system.forward(method, request)

    with mock_server(relay) as address:
        yield system.config([address], allow_insecure=True), seen


def test_client_takes_another_uuid(unopened: Client, refuse_first) -> None:
    config, seen = refuse_first
    unopened("open", path=config)
    created = unopened("create_pool", label="tank", **SMALL)
    assert [pool["uuid"] for pool in unopened("list_pools")] == [created["uuid"]] == seen[1:]
    unopened("destroy_pool", pool="tank")


def test_client_keeps_the_callers_uuid(unopened: Client, refuse_first) -> None:
    config, seen = refuse_first
    unopened("open", path=config)
    identity = str(uuid.uuid4())
    unopened.fails(Code.BUSY, "still have", "create_pool", label="tank", uuid=identity, **SMALL)
    assert seen == [identity]


def test_dmg_takes_another_uuid(refuse_first) -> None:
    config, seen = refuse_first
    created = ask(f"-o {config} pool create tank --scm-size 64MiB")
    assert [created["uuid"]] == seen[1:]
    run("dmg pool destroy tank")
