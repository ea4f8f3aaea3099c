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


def test_abandoned_rename(system: System, python: Python) -> None:
    """The new label is reserved until it is known what has become of the rename."""
    signal_engines(system, signal.SIGSTOP)
    try:
        python.fails(Code.TIMEDOUT, "", "set_pool_properties", uncertain=True, pool="old", properties={"label": "new"}, timeout_s=0.5)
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
            python.fails(Code.TIMEDOUT, "", "update_pool_acl", uncertain=True, pool="old", entries=["A::joe@:rw"], timeout_s=0.3)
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
