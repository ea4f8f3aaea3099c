"""`pydaos.dev()`: a system of this process's own, run by `daos_server dev`.

The server's command is a small Python program that reports its environment and then waits on a pipe. Forked children
keep that open, so it watches this process too. The system ends with this process, however that ends.
"""

from __future__ import annotations

import atexit
import json
import os
import shutil
import subprocess
import sys
import tempfile
import uuid
import warnings
from pathlib import Path
from typing import NoReturn

from . import bundle, client, library, streams
from .pickling import refuse

_KEEPER = """
import contextlib, json, os, select, sys
with contextlib.suppress(FileNotFoundError, ProcessLookupError):
    owner = os.open(f"/proc/{sys.argv[1]}/stat", os.O_RDONLY)
    print(json.dumps(dict(os.environ)), flush=True)
    while not select.select([0], [], [], 0.5)[0] and os.pread(owner, 4096, 0).rpartition(b") ")[2][:1] != b"Z":
        pass
"""

_running: DevSystem | None = None


def dev(**options: object) -> DevSystem:
    """Starts a system, which this process and its children then use until `stop()` or the end of a `with` block.

    Options are those of `daos_server dev`: `dev(engines=3, dir="data", md_on_ssd=True)`.
    Raises RuntimeError if it does not start, or if this process uses a system already.
    """
    flags = {"--" + name.replace("_", "-"): value for name, value in options.items()}
    given = {flag: value for flag, value in flags.items() if value is not None and value is not False}
    return DevSystem([flag if value is True else f"{flag}={value}" for flag, value in given.items()])


class DevSystem:
    """A running system with the pool `pool` and the POSIX container `cont`, which is `url` to fsspec.

    `arguments` are those of `daos_server dev`.
    """

    def __init__(self, arguments: list[str]) -> None:
        global _running
        server = _find_server()
        variables = _open_libraries(server)
        if _running is not None or client.is_attached():
            raise RuntimeError(
                "this process uses a DAOS system already, and can use only one at a time: "
                "stop that one if pydaos.dev() started it, or else start this one in a new process"
            )
        self._owner = os.getpid()
        reported = self._start([server, "dev", *arguments])
        self.pool: str = reported["DAOS_POOL"]
        self.cont: str = reported["DAOS_CONT"]
        self.url = f"daos://{self.pool}/{self.cont}"
        self._environment = {**reported, **variables}
        changes = {name: value for name, value in self._environment.items() if os.environ.get(name) != value}
        self._before = {name: os.environ.get(name) for name in changes}
        os.environ.update(changes)
        _running = self
        atexit.register(self.stop)

    def _start(self, command: list[str]) -> dict[str, str]:
        """The environment that programs need, once the system is up."""
        with tempfile.TemporaryFile("a+", errors="replace") as errors:
            # In a session of its own: Ctrl-C at a Python prompt is not meant for it.
            self._server = subprocess.Popen(
                [*command, "--", sys.executable, "-I", "-S", "-c", _KEEPER, os.readlink("/proc/self")],
                bufsize=0,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=errors,
                start_new_session=True,
            )
            try:
                assert self._server.stdout is not None
                report = self._server.stdout.readline()
                errors.seek(0)
                said = errors.read().strip()
                if not report.startswith(b"{"):
                    raise RuntimeError(f"{' '.join(command)} did not start a system: {said}")
                if said:
                    warnings.warn(said, stacklevel=4)
            except BaseException:
                self._server.terminate()
                self._server.communicate()
                raise
        return json.loads(report)

    def create_container(self, label: str | None = None, type: str = "POSIX") -> str:
        """Creates a container in the pool, of type PYTHON for `DCont`; its label. Raises RuntimeError."""
        label = label or f"{type.lower()}-{uuid.uuid4().hex[:12]}"
        # In a system that release 0.3 made, all engines are one fault domain.
        self._daos("container", "create", self.pool, label, f"--type={type}", "--properties=rd_lvl:rank")
        return label

    def destroy_container(self, label: str) -> None:
        """Destroys a container, also if it is open. Raises RuntimeError."""
        self._daos("container", "destroy", "--force", self.pool, label)

    def _daos(self, *arguments: str) -> None:
        command = ["daos", *arguments]
        done = subprocess.run(command, env=self._environment, capture_output=True, text=True, check=False)
        if done.returncode != 0:
            raise RuntimeError(f"{' '.join(command)}: {done.stderr.strip()}")

    def stop(self) -> None:
        """Flushes open files, ends the system and restores the environment. What is still open raises from now on."""
        global _running
        # A forked child leaves the system to its parent.
        if _running is not self or os.getpid() != self._owner:
            return
        _running = None
        atexit.unregister(self.stop)
        try:
            streams.flush_all()
        finally:
            client.detach()
            for name, value in self._before.items():
                if value is None:
                    os.environ.pop(name, None)
                else:
                    os.environ[name] = value
            # A byte, since forked children keep the pipe open.
            self._server.communicate(b"\n")

    def __reduce__(self) -> NoReturn:
        refuse(self, "send its url: child processes use the system too")

    def __enter__(self) -> DevSystem:  # noqa: PYI034 (Self needs Python 3.11)
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()


def _find_server() -> str:
    server = shutil.which("daos_server", path=bundle.PREFIX / "bin" if bundle.PREFIX else None)
    if server is None:
        raise FileNotFoundError("daos_server is not on the PATH: install DAOS, or the manylinux wheel of pydaos")
    return server


def _open_libraries(server: str) -> dict[str, str]:
    """Opens the libraries that were installed with the server, unless others are named; the variable that says so."""
    folder = Path(server).resolve().parent.parent / "lib"
    if bundle.PREFIX or os.environ.get("PYDAOS_LIBRARIES") or not (folder / "libdaos.so.2").exists():
        return {}
    library.daos.open(str(folder))
    return {"PYDAOS_LIBRARIES": str(folder)}
