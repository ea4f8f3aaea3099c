"""Launcher of test systems for the Python tests, as the crate beside it is for Rust. Programs are found on PATH when they start.

`dev_system` runs `daos_server dev`. `Cluster` has hosts and an agent, whose configurations are dictionaries with the keys of the YAML
files. Both are context managers: they stop their daemons, and after an exception they print the end of each log.
"""

import contextlib
import json
import os
import random
import shlex
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

Config = dict[str, Any]

#: Timeout of a command or a wait. Only a hang reaches it, also on a loaded machine.
LIMIT_S = 300
#: Time between SIGTERM and SIGKILL.
STOP_TIMEOUT_S = 60
LOG_LINES = 15
#: Below the ports of `daos_server dev` and of outgoing connections.
PORTS = range(12_000, 20_000)


def attempt(line: str, environment: dict[str, str] | None = None) -> subprocess.CompletedProcess[str]:
    return subprocess.run(shlex.split(line), env=environment, capture_output=True, text=True, timeout=LIMIT_S, check=False)


def run(line: str, environment: dict[str, str] | None = None) -> str:
    """The output of a command that must succeed."""
    done = attempt(line, environment)
    assert done.returncode == 0, f"{line}: {done.stdout}{done.stderr}"
    return done.stdout


def ask(line: str, environment: dict[str, str] | None = None) -> Any:
    """The response of a dmg command; empty if it fails."""
    return json.loads(attempt(f"dmg -j {line}", environment).stdout or "{}").get("response") or {}


def wait_for(what: str, holds: Callable[[], Any], limit_s: float = LIMIT_S) -> Any:
    """The first true value of `holds`."""
    began = time.monotonic()
    while not (found := holds()):
        assert time.monotonic() - began < limit_s, f"not after {limit_s} s: {what}"
        time.sleep(0.25)
    return found


def reserve_port() -> int:
    """A free TCP port that no other test gets while this process lives. The lock is an abstract socket, as in the crate."""
    for port in random.SystemRandom().sample(PORTS, len(PORTS)):
        with contextlib.suppress(OSError), socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as lock:
            lock.bind(f"\0daos-test-port-{port}")
            socket.create_server(("127.0.0.1", port)).close()
            lock.detach()
            return port
    raise AssertionError("no port is free")


class Daemon:
    """A command that can be started and stopped repeatedly. What it prints is appended to `output`."""

    def __init__(self, command: list[str], output: Path) -> None:
        self.command = command
        self.output = output
        self.process: subprocess.Popen[bytes] | None = None

    def start(self) -> None:
        assert not self.is_running(), f"{self.command} runs already"
        with self.output.open("a") as output:
            self.process = subprocess.Popen(self.command, stdin=subprocess.DEVNULL, stdout=output, stderr=output)

    def is_running(self) -> bool:
        return self.process is not None and self.process.poll() is None

    def engines(self) -> list[int]:
        """The process ids of the engines that it has started."""
        return [int(pid) for pid in attempt(f"pgrep -x -P {self.process.pid} daos_engine").stdout.split()]

    def stop(self) -> None:
        """Stops it with SIGTERM, if it runs. One that hangs is killed, and fails the test."""
        if self.is_running():
            self.process.terminate()
            self.process.send_signal(signal.SIGCONT)
            try:
                self.process.wait(STOP_TIMEOUT_S)
            finally:
                self.kill()

    def kill(self) -> None:
        """Kills it and its engines, if it runs."""
        if self.is_running():
            engines = self.engines()
            for pid in [self.process.pid, *engines]:
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
            self.process.wait()
            wait_for("the engines have exited", lambda: not any(Path(f"/proc/{pid}").exists() for pid in engines))


class Service(Daemon):
    """A server or an agent. `config` is written to `file` at each start, as JSON, which is YAML too."""

    def __init__(self, program: str, file: Path, config: Config) -> None:
        super().__init__([program, "start", "-o", str(file)], file.with_suffix(".out"))
        self.file = file
        self.config = {"transport_config": {"allow_insecure": True}, **config}

    def write_config(self) -> None:
        self.file.write_text(json.dumps(self.config, indent=2, default=str))

    def start(self) -> None:
        self.write_config()
        super().start()


class Host(Service):
    """A server on loopback, in a fault domain of its own, with one engine whose configuration is `engine`. It needs root."""

    def __init__(self, home: Path) -> None:
        port = reserve_port()
        self.home = home
        self.address = f"127.0.0.1:{port}"
        self.engine: Config = {
            "targets": 2,
            "fabric_iface": "lo",
            "fabric_iface_port": reserve_port(),
            "log_file": home / "engine.log",
            "log_mask": "INFO",
            "env_vars": ["DAOS_REBUILD_DELAY=5"],
            "storage": [{"class": "ram", "scm_mount": home / "scm", "scm_size": 4}],
        }
        config = {
            "port": port,
            "control_iface": "lo",
            "fault_path": f"/{home.name}",
            "provider": "ofi+tcp",
            "socket_dir": home / "run",
            "control_log_file": home / "server.log",
            "system_ram_reserved": 1,
            "engine_auto_restart_min_delay": 0,
            "engines": [self.engine],
        }
        super().__init__("daos_server", home / "server.yml", config)
        # Its memory tier is mounted in a namespace of its own, and so is gone when the server is.
        # Copies of other tests' mounts in that namespace would keep their dfuse running.
        self.command[:0] = ["unshare", "--mount", "--ipc", "sh", "-c", 'umount -acil -t fuse.daos; exec "$@"', "-"]

    def start(self) -> None:
        (self.home / "run").mkdir(parents=True, exist_ok=True)
        super().start()

    def member(self) -> Config:
        return next((it for it in reversed(ask("system query -v").get("members") or []) if it["addr"] == self.address), {})

    def await_server(self) -> None:
        wait_for(f"{self.home.name} answers", lambda: attempt(f"dmg storage scan -l {self.address}").returncode == 0)

    def await_join(self) -> None:
        wait_for(f"{self.home.name} has joined", lambda: self.member().get("state", "").lower() == "joined")
        self.rank = self.member()["rank"]


class Cluster(contextlib.AbstractContextManager):
    """Hosts in directories `top/host*`, and an agent. All programs that this process starts are its clients."""

    def __init__(self, top: Path) -> None:
        self.top = top
        self.hosts: list[Host] = []
        self.agent = Service("daos_agent", top / "agent.yml", {"runtime_dir": top, "log_file": top / "agent.log"})

    def set_replicas(self, replicas: list[Host]) -> None:
        """Configures the hosts of the management service, from each daemon's next start on."""
        addresses = [host.address for host in replicas]
        self.agent.config["access_points"] = addresses
        for host in self.hosts:
            host.config["mgmt_svc_replicas"] = addresses

    def write_hostlist(self) -> None:
        control = {"hostlist": [host.address for host in self.hosts], "transport_config": {"allow_insecure": True}}
        (self.top / "control.yml").write_text(json.dumps(control))

    def boot(self, hosts: list[Host]) -> None:
        """Starts and formats new hosts, and waits until all have joined."""
        self.hosts = hosts
        self.set_replicas(hosts[: 1 if len(hosts) < 3 else 3])
        self.write_hostlist()
        os.environ.update(DAOS_CONTROL_CONFIG=f"{self.top}/control.yml", DAOS_AGENT_DRPC_DIR=str(self.top))
        for host in hosts:
            host.start()
        for host in hosts:
            host.await_server()
        run("dmg storage format")
        for host in hosts:
            host.await_join()
        self.agent.start()

    def __exit__(self, failure: type[BaseException] | None, *_details: object) -> None:
        if failure:
            show_logs(self.top, *(host.home for host in self.hosts))
        if failure and self.hosts:
            print(attempt("dmg system health").stdout, file=sys.stderr)
        for daemon in [self.agent, *self.hosts]:
            daemon.kill()


class DevSystem(Daemon):
    """`daos_server dev` in a directory. Its clients need `environment`."""

    def __init__(self, directory: Path, options: list[str]) -> None:
        super().__init__(["daos_server", "dev", "--dir", str(directory), *options], directory / "log/dev.out")
        self.directory = directory
        self.environment = dict(os.environ)

    def start(self) -> None:
        """Returns when the system is up."""
        self.output.parent.mkdir(parents=True, exist_ok=True)
        self.output.write_text("")
        super().start()
        wait_for("the system is up", lambda: "# Ctrl-C" in self.output.read_text() or not self.is_running())
        assert self.is_running(), "the system did not start"
        exports = [line for line in self.output.read_text().splitlines() if line.startswith("export ")]
        self.environment.update(shlex.split(line)[1].split("=", 1) for line in exports)


@contextlib.contextmanager
def dev_system(directory: Path, *options: str) -> Iterator[DevSystem]:
    system = DevSystem(directory, list(options))
    try:
        system.start()
        yield system
    except Exception:
        show_logs(directory / "log")
        raise
    finally:
        system.stop()


def show_logs(*directories: Path) -> None:
    for directory in directories:
        for log in sorted([*directory.glob("*.log"), *directory.glob("*.out")]):
            lines = log.read_text(errors="replace").splitlines()[-LOG_LINES:]
            print(log, *(line[:300] for line in lines), sep="\n  ", file=sys.stderr)
