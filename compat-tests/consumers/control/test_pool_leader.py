"""Changes of a pool during which the leader of its service loses its quorum."""

import contextlib
import os
import signal
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest
from clients import Python
from daos_control import Code, ControlError
from launcher import ask, run, wait_for
from servers import SMALL, System

#: Longer than the election timeout of a pool service, and than its wait for a quorum to store a change.
ELECTION_S = 2
QUORUM_S = 11


@pytest.fixture
def python(system: System) -> Iterator[Python]:
    """With a pool, "tank"."""
    client = Python()
    client("open", path=system.config())
    pool = client("create_pool", label="tank", acl=["A::ann@:r"], **SMALL)["uuid"]
    yield client
    client("destroy_pool", pool=pool)
    client.close()


@contextlib.contextmanager
def followers_stopped(system: System, before_s: float, during_s: float) -> Iterator[None]:
    """The engines that don't lead the pool's service stop `before_s` before the block, and go on `during_s` after its start."""
    leader = ask("pool query tank")["svc_ldr"]
    followers = [engine for host in system.hosts if host.rank != leader for engine in host.engines()]
    resume = threading.Timer(during_s, lambda: [os.kill(engine, signal.SIGCONT) for engine in followers])
    for engine in followers:
        os.kill(engine, signal.SIGSTOP)
    time.sleep(before_s)
    resume.start()
    try:
        yield
    finally:
        resume.join()


def test_changes_that_the_old_leader_drops(system: System, python: Python) -> None:
    with followers_stopped(system, ELECTION_S, 1):
        assert python("overwrite_pool_acl", pool="tank", entries=["A::joe@:r"])["entries"] == ["A::joe@:r"]
    with followers_stopped(system, ELECTION_S, 1):
        run("dmg pool set-prop tank label:vat")
    assert python.labels() == [python("query_pool", pool="vat")["label"]] == ["vat"]


@pytest.mark.parametrize("change", ["exclude", "drain"])
def test_rank_leaves_at_the_next_leader(system: System, python: Python, change: str) -> None:
    rank = next(host.rank for host in system.hosts if host.rank != ask("pool query tank")["svc_ldr"])
    with followers_stopped(system, ELECTION_S, 1):
        run(f"dmg pool {change} tank --ranks {rank}")
    wait_for("the rank to be out", lambda: python("query_pool", pool="tank")["disabled_ranks"] == [rank])


def test_resize_is_finished_by_the_next_leader(system: System, python: Python) -> None:
    """The engine repeats this one itself, as it does an extension."""
    before = ask("pool query tank")["tier_stats"][0]["total"]
    with followers_stopped(system, ELECTION_S, 1):
        run("dmg pool resize tank --scm-size 128MiB")
    wait_for("the new size", lambda: ask("pool query tank")["tier_stats"][0]["total"] == 2 * before)


@contextlib.contextmanager
def may_stay_undecided() -> Iterator[None]:
    """On a busy host the call may come so late that it simply succeeds."""
    try:
        yield
    except ControlError as error:
        if error.code != Code.NOTLEADER or not error.uncertain:
            raise


def test_change_that_the_old_leader_has_logged(system: System, python: Python) -> None:
    """The repeated request finds the entry gone. The caller isn't told that it never existed."""
    with followers_stopped(system, 0, QUORUM_S), may_stay_undecided():
        python("delete_pool_acl", pool="tank", principal="u:ann@")
    assert python("get_pool_acl", pool="tank")["entries"] == []


def test_repeat_does_not_undo_a_later_change(system: System, python: Python) -> None:
    """The grant waits for a quorum when the revocation comes."""
    with contextlib.closing(Python()) as other, ThreadPoolExecutor() as threads:
        other("open", path=system.config())
        other("query_pool", pool="tank")
        with followers_stopped(system, 0, ELECTION_S + 1):
            grant = threads.submit(other, "update_pool_acl", pool="tank", entries=["A::joe@:rw"])
            time.sleep(ELECTION_S)
            python("overwrite_pool_acl", pool="tank", entries=["A::ann@:r"])
        with may_stay_undecided():
            grant.result()
    assert python("get_pool_acl", pool="tank")["entries"] == ["A::ann@:r"]
