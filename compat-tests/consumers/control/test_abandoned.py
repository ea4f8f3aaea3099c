"""Changes whose callers have given up, and the label of a pool, which is in its own service and in the system's database."""

import contextlib
import os
import signal
import subprocess
import threading
import time
from collections.abc import Iterator

import pytest
from clients import Python
from daos_control import Code, ControlError
from launcher import run, wait_for
from servers import SMALL, System


@pytest.fixture
def python(system: System) -> Iterator[Python]:
    """With a pool, "old"."""
    client = Python()
    client("open", path=system.config())
    pool = client("create_pool", label="old", **SMALL)["uuid"]
    yield client
    client("destroy_pool", pool=pool)
    client.close()


def signal_engines(system: System, number: int) -> None:
    for host in system.hosts:
        for engine in host.engines():
            os.kill(engine, number)


def abandon(python: Python, call: str, timeout_s: float, **arguments: object) -> None:
    """Has a change of the pool time out after it was sent. On a busy host a short timeout may end before that."""
    for factor in (1, 3, 10):
        with pytest.raises(ControlError) as raised:
            python(call, pool="old", timeout_s=timeout_s * factor, **arguments)
        assert raised.value.code == Code.TIMEDOUT, raised.value
        if raised.value.uncertain:
            return
    pytest.fail(f"{call} was never sent")


def test_abandoned_rename(system: System, python: Python) -> None:
    """The new label is reserved until it is known what has become of the rename."""
    signal_engines(system, signal.SIGSTOP)
    try:
        abandon(python, "set_pool_properties", 2, properties={"label": "new"})
        python.fails(Code.EXIST, "being renamed", "create_pool", label="new", **SMALL)
    finally:
        signal_engines(system, signal.SIGCONT)

    def create() -> bool:
        with contextlib.suppress(ControlError):
            return bool(python("create_pool", label="new", **SMALL))
        return False

    wait_for("the reservation's end", create)
    python("destroy_pool", pool="new")
    assert python.labels() == [python("query_pool", pool="old")["label"]] == ["old"]


def test_abandoned_grant(system: System, python: Python) -> None:
    """It waits in a stopped engine beside the revocation, and is never applied after that."""
    for _ in range(12):
        signal_engines(system, signal.SIGSTOP)
        resume = threading.Timer(0.5, signal_engines, (system, signal.SIGCONT))
        try:
            abandon(python, "update_pool_acl", 0.3, entries=["A::joe@:rw"])
        finally:
            resume.start()
        python("overwrite_pool_acl", pool="old", entries=["A::OWNER@:rw"])
        assert python("get_pool_acl", pool="old")["entries"] == ["A::OWNER@:rw"]


def test_abandoned_reintegration(system: System, python: Python) -> None:
    """It waits for its rank, which is excluded once more meanwhile."""
    run("dmg system stop --force --ranks 2")
    try:
        run("dmg pool exclude old --ranks 2")
        waiting = subprocess.Popen(["dmg", "pool", "reintegrate", "old", "--ranks", "2", "-o", system.config()])
        time.sleep(1)
        run("dmg pool exclude old --ranks 2")
    finally:
        run("dmg system start --ranks 2")
    assert waiting.wait() != 0
    assert python("query_pool", pool="old")["disabled_targets"] == 1
