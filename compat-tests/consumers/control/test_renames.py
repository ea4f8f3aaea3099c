"""A pool's label is in its own service and in the system's database."""

import os
import signal
import subprocess
import time

from clients import Python
from daos_control import Code
from servers import SMALL, System


def test_abandoned_rename(system: System) -> None:
    """A rename that has reached the engine is finished without its caller."""
    client = Python()
    client("open", path=system.config())
    pool = client("create_pool", label="old", **SMALL)["uuid"]
    servers = ",".join(str(host.process.pid) for host in system.hosts)
    engines = [int(pid) for pid in subprocess.check_output(["pgrep", "-P", servers, "daos_engine"]).split()]
    try:
        for engine in engines:
            os.kill(engine, signal.SIGSTOP)
        client.fails(Code.TIMEDOUT, "", "set_pool_properties", uncertain=True, pool=pool, properties={"label": "new"}, timeout_s=1)
    finally:
        for engine in engines:
            os.kill(engine, signal.SIGCONT)
    try:
        deadline = time.monotonic() + 30
        while client.labels() != ["new"] and time.monotonic() < deadline:
            time.sleep(0.1)
        assert client.labels() == [client("query_pool", pool=pool)["label"]]
    finally:
        client("destroy_pool", pool=pool)
        client.close()
