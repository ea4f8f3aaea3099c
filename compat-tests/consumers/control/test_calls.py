"""Each call gives what `dmg --json` gives."""

import json
import pickle
import uuid
from typing import Any

import daos_control
import pytest
from clients import Client
from daos_control import Code
from launcher import ask, attempt, run
from servers import SMALL, System


def assert_same(ours: dict[str, Any], theirs: dict[str, Any], *others: str) -> None:
    """In all fields but `others`."""
    names = ours.keys() - set(others)
    assert {name: ours[name] for name in names} == {name: theirs[name] for name in names}


def test_system(client: Client) -> None:
    for ours, theirs in zip(client("query_system"), ask("system query")["members"], strict=True):
        assert_same(ours, theirs)
    assert [member["rank"] for member in client("query_system", ranks=[0, 2])] == [0, 2]
    client.fails(Code.NONEXIST, "7", "query_system", ranks=[0, 7])
    assert client("query_leader") == ask("system leader-query")
    assert client("health")["status"] == ask("system health")["health"]


def test_host_names(system: System, unopened: Client) -> None:
    unopened("open", path=system.config([host.address.replace("127.0.0.1", "localhost") for host in system.hosts]))
    assert len(unopened("query_system")) == 3


def test_pool(client: Client) -> None:
    options = {"user": "joe", "group": "lab@x", "acl": ["A::OWNER@:rw"], "properties": {"reclaim": "disabled", "space_rb": "7"}}
    created = client("create_pool", label="tank", total_bytes=128 << 20, tier_ratio=[1, 0], ranks=[0, 2], num_svc_reps=1, **options)
    assert_same(created, {"tgt_ranks": [0, 2], "tier_bytes": [64 << 20, 0]}, "uuid", "svc_reps")
    assert len(created["svc_reps"]) == 1
    assert client("list_pools") == [{"uuid": created["uuid"], "label": "tank", "state": "ready", "svc_reps": created["svc_reps"]}]

    ours, theirs = client("query_pool", pool="tank"), ask("pool query -e tank")
    assert_same(ours, theirs, "state", "rebuild", "tier_stats", "problems", "unmeasured_targets")
    assert (ours["state"], ours["rebuild"]["state"]) == (theirs["state"].lower(), theirs["rebuild"]["state"])
    assert_same(ours["tier_stats"][0], theirs["tier_stats"][0], "free", "min", "max", "mean")

    client("set_pool_properties", pool="tank", properties={"self_heal": "exclude", "ec_cell_sz": "65536"})
    ours = {name: str(value) for name, value in client("get_pool_properties", pool="tank").items()}
    assert ours == {it["name"]: str(it["value"]) for it in ask("pool get-prop tank")}
    assert [ours[name] for name in ("reclaim", "space_rb", "self_heal", "ec_cell_sz")] == ["disabled", "7", "exclude", "65536"]
    assert client("get_pool_properties", pool="tank", names=["reclaim"]) == {"reclaim": "disabled"}
    for properties in [{"colour": "red"}, {"reclaim": "1"}, {"space_rb": "7%"}, {"space_rb": "101"}]:
        client.fails(Code.INVAL, next(iter(properties)), "set_pool_properties", pool="tank", properties=properties)
    client.fails(Code.NO_PERM, "perf_domain", "set_pool_properties", pool="tank", properties={"perf_domain": "root"})

    assert client("get_pool_acl", pool="tank") == {"entries": ["A::OWNER@:rw"], "owner_user": "joe@", "owner_group": "lab@x"}
    for call, arguments, entries in [
        ("update_pool_acl", {"entries": ["A::ann@:r"]}, ["A::OWNER@:rw", "A::ann@:r"]),
        ("overwrite_pool_acl", {"entries": ["A::ann@:r", "A::EVERYONE@:rw"]}, ["A::ann@:r", "A::EVERYONE@:rw"]),
        ("delete_pool_acl", {"principal": "u:ann@"}, ["A::EVERYONE@:rw"]),
    ]:
        acl = client(call, pool=created["uuid"].upper(), **arguments)
        assert acl["entries"] == entries and acl == ask("pool get-acl tank")["ACL"]
    client.fails(Code.NONEXIST, "ann", "delete_pool_acl", pool="tank", principal="u:ann@")
    client.fails(Code.INVAL, "nonsense", "update_pool_acl", pool="tank", entries=["nonsense"])

    refused = json.loads(attempt("dmg -j pool create tank --scm-size 64MiB").stdout)["error"]
    assert client.fails(Code.EXIST, "tank", "create_pool", label="tank", **SMALL).message.partition(": ")[2] in refused
    run("daos container create tank box")
    client.fails(Code.BUSY, "1 container", "destroy_pool", pool="tank")
    client("destroy_pool", pool="tank", recursive=True, force=True)
    assert not ask("pool list")["pools"]
    for call in ("destroy_pool", "query_pool", "get_pool_acl"):
        client.fails(Code.NONEXIST, "tank", call, pool="tank")


def test_wrong_pools(client: Client) -> None:
    for arguments, code, text in [
        ({}, Code.INVAL, "size"),
        ({**SMALL, "total_bytes": 1 << 30}, Code.INVAL, "size"),
        ({**SMALL, "ranks": [0], "num_ranks": 1}, Code.INVAL, "ranks"),
        ({**SMALL, "num_ranks": 9}, Code.INVAL, "9 ranks"),
        ({**SMALL, "mem_ratio": 0.5}, Code.INVAL, "memory ratio"),
        ({**SMALL, "uuid": "x"}, Code.INVAL, "UUID"),
        ({**SMALL, "properties": {"label": "x"}}, Code.INVAL, "label"),
        ({**SMALL, "label": "no spaces"}, Code.INVAL, "label"),
        ({"tier_bytes": [1 << 40, 0], "ranks": [0]}, Code.NOSPACE, ""),
    ]:
        client.fails(code, text, "create_pool", **{"label": "tank", **arguments})
    assert client.labels() == []


def test_read_only_properties(client: Client) -> None:
    for name, value in {"obj_version": "99", "upgrade_status": "failed", "owner": "bob@", "group": "lab@", "svc_list": "0"}.items():
        assert "is read-only" in json.loads(attempt(f"dmg -j pool set-prop none {name}:{value}").stdout)["error"]
        client.fails(Code.INVAL, f"{name} is read-only", "set_pool_properties", pool="none", properties={name: value})
        client.fails(Code.INVAL, f"{name} is read-only", "create_pool", label="tank", properties={name: value}, **SMALL)


def test_labels_like_uuids(client: Client) -> None:
    identity = uuid.uuid4()
    for label in (identity.hex, identity.hex.upper(), str(identity), identity.urn, f"{{{identity}}}"):
        client.fails(Code.INVAL, "form of a UUID", "set_pool_properties", pool="none", properties={"label": label})
        client.fails(Code.INVAL, "form of a UUID", "create_pool", label=label, **SMALL)


def test_uuid_objects(client: Client) -> None:
    """Also the other forms of a UUID name the pool, and a label that is nearly one is a label."""
    identity = uuid.uuid4()
    label = identity.hex[1:]
    assert client("create_pool", label=label, uuid=identity, ranks=[0], **SMALL)["uuid"] == str(identity)
    for pool in (identity, identity.hex, identity.urn, f"{{{identity}}}", label):
        client("set_pool_properties", pool=pool, properties={"reclaim": "time"})
        assert client("get_pool_properties", pool=pool, names=["reclaim"]) == {"reclaim": "time"}
        assert client("query_pool", pool=pool)["label"] == label
        assert client("get_pool_acl", pool=pool)["owner_user"] == "root@"
    client("destroy_pool", pool=identity)


def test_concurrent_calls(client: Client) -> None:
    """Those with one UUID create one pool."""
    identity = str(uuid.uuid4())
    create = {"call": "create_pool", "label": "shared", "uuid": identity, "ranks": [1], **SMALL}
    results = client("at_once", requests=[create] * 3 + [{"call": "query_system"}] * 3)
    assert [it["uuid"] for it in results[:3]] == [identity] * 3 and [len(it) for it in results[3:]] == [3] * 3
    client.fails(Code.EXIST, '"shared" has the UUID', "create_pool", label="other", uuid=identity, **SMALL)
    client("at_once", requests=[{"call": "update_pool_acl", "pool": "shared", "entries": [f"A::u{n}@:r"]} for n in range(4)])
    acl = client("get_pool_acl", pool="shared")
    assert len(acl["entries"]) == 2 + 4 and acl["owner_user"] == "root@"
    client("destroy_pool", pool="shared")


def test_python_exceptions(system: System) -> None:
    client = daos_control.Client(daos_control.load_config(system.config()))
    with pytest.raises(daos_control.NotFoundError, match=r"none.*\[DER_NONEXIST\(-1005\)\]") as raised:
        client.query_pool("none", timeout_s=float("inf"))
    assert str(pickle.loads(pickle.dumps(raised.value))) == str(raised.value)
    with pytest.raises(daos_control.InvalidError, match="out of range"):
        client.create_pool("tank", total_bytes=-1)
