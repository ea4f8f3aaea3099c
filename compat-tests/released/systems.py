"""systems.py check STAGE | check-long STAGE | record STAGE NAME: what a release has stored opens whole with the programs in STAGE.

`systems/NAME/*.tar.xz` are directories of `daos_server dev --dir`, written by that release, each with the manifest of
`contents.py`. `record` adds those of a new release; it never replaces any.

`check` opens every system of a release, and one system of each format between releases. `check-long` opens the others.

`acb0200/three-below-factor` has what no later version makes: files and a dictionary of class S1 in containers with `rd_fac` 1.
"""

import contextlib
import json
import os
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

HERE = Path(__file__).resolve().parent
ON_SSD = ["--engines", "3", "--md-on-ssd"]
#: Options of `daos_server dev`, by system.
SYSTEMS = {"one-in-memory": [], "three-on-ssd": ON_SSD, "three-killed": ON_SSD, "three-frozen": ON_SSD}
#: What the engines of a killed system have to log when it is opened: else the fixture doesn't test recovery.
RECOVERY = ["replayed the metadata log", "is prepared"]
#: What a start writes anew, and what only tells about the host that it ran on.
NOT_KEPT = ["log", "run", "lock", "daos_agent.yml", "daos_control.yml", "daos_nvme.conf"]
#: The fixtures of releases 0.1 and 0.2, whose pools have an older format. Later ones are named by their release's number.
OLD_RELEASES = ["acb0200", "pool-service-9"]
#: Limit of each step, on a loaded machine.
TIMEOUT_S = 300


class System:
    """A running `daos_server dev`."""

    def __init__(self, directory: Path, server: subprocess.Popen[str]) -> None:
        self.directory = directory
        self.server = server
        self.environment = dict(os.environ)
        assert server.stdout is not None
        said = ""
        for line in server.stdout:
            said += line
            if line.startswith("export "):
                name, value = shlex.split(line)[1].split("=", 1)
                self.environment[name] = value
            if line.startswith("# Ctrl-C"):
                return
        raise AssertionError(f"the system did not start:\n{said}")

    def processes(self, program: str) -> list[int]:
        found = subprocess.run(["pgrep", "-f", f"{program} .*{self.directory}"], capture_output=True, check=False)
        return [int(word) for word in found.stdout.split()]

    def contents(self, action: str) -> None:
        processes = [str(process) for process in (self.server.pid, *self.processes("daos_engine"))]
        command = [sys.executable, str(HERE / "contents.py"), action, str(self.directory / "manifest.json"), *processes]
        # On SIGINT, contents.py unmounts its containers and prints a traceback. The timeout of `subprocess` would kill it.
        limit = ["timeout", "--verbose", "--foreground", "--signal=INT", "--kill-after=30", str(TIMEOUT_S)]
        result = subprocess.run([*limit, *command], env=self.environment, check=False)
        assert result.returncode == 0, f"contents.py {action} failed; the engines' logs end with:\n{self.logs()[-3000:]}"

    def dmg(self, *words: str) -> dict:
        done = subprocess.run(["dmg", "-j", *words], env=self.environment, capture_output=True, timeout=TIMEOUT_S, check=False)
        assert done.returncode == 0, done
        return json.loads(done.stdout)["response"]

    def old_pools(self) -> list[str]:
        pools = [self.dmg("pool", "query", pool["uuid"]) for pool in self.dmg("pool", "list")["pools"]]
        return [pool["uuid"] for pool in pools if pool["pool_layout_ver"] < pool["upgrade_layout_ver"]]

    def upgrade(self) -> None:
        for pool in self.old_pools():
            self.dmg("pool", "upgrade", pool)
        deadline = time.monotonic() + TIMEOUT_S
        while self.old_pools():
            assert time.monotonic() < deadline, f"the upgrade doesn't end:\n{self.logs()[-3000:]}"
            time.sleep(0.2)

    def logs(self) -> str:
        return "".join(log.read_text(errors="replace") for log in sorted(self.directory.glob("log/engine*.log")))


@contextlib.contextmanager
def running(stage: Path, directory: Path, options: list[str]) -> Iterator[System]:
    command = [str(stage / "bin/daos_server"), "dev", "--dir", str(directory), "--log-mask", "INFO", *options]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as server:
        try:
            system = System(directory, server)
            yield system
        finally:
            server.send_signal(signal.SIGCONT)
            server.terminate()
            server.wait(TIMEOUT_S)
            # A killed server leaves its agent behind.
            subprocess.run(["pkill", "-KILL", "-f", f"daos_agent .*{directory}"], check=False)


def record(stage: Path, name: str, archive: Path) -> None:
    with tempfile.TemporaryDirectory() as temporary:
        directory, copy = Path(temporary).resolve() / "system", Path(temporary) / "copy"
        with running(stage, directory, [*SYSTEMS[name], "--size", "256M"]) as system:
            system.contents("write")
            if name.endswith("killed"):
                system.contents("interrupt")
            if name.endswith("frozen"):
                system.contents("freeze")
        if "--md-on-ssd" in SYSTEMS[name]:
            for memory in directory.glob("scm*"):
                shutil.rmtree(memory)
        excluded = [f"--exclude={pattern}" for pattern in NOT_KEPT]
        owner = ["--owner=0", "--group=0", "--numeric-owner"]
        # The engines allocate their files whole; in the copy their zeros are holes.
        subprocess.run(["cp", "-a", "--sparse=always", directory, copy], check=True)
        subprocess.run(["tar", "-cJf", archive, "--sparse", *owner, *excluded, "-C", copy, "."], check=True)


def check(stage: Path, archive: Path) -> None:
    with tempfile.TemporaryDirectory() as temporary:
        directory = Path(temporary).resolve()
        subprocess.run(["tar", "-xf", archive, "-C", directory], check=True)
        with running(stage, directory, []) as system:
            system.contents("check")
            missing = [words for words in RECOVERY if "killed" in archive.name and words not in system.logs()]
            assert not missing, f"no engine has logged {missing}"
            assert archive.parent.name not in OLD_RELEASES or system.old_pools(), "a pool was upgraded without the command"
            system.upgrade()
        # A migration must leave what opens again.
        with running(stage, directory, []) as system:
            system.contents("check")
    print(f"released: {archive.parent.name}/{archive.name} is whole, also after its upgrade", flush=True)


def add_release(stage: Path, release: Path) -> None:
    if release.exists():
        sys.exit(f"{release} exists, and fixtures are never replaced: choose another NAME")
    with tempfile.TemporaryDirectory() as temporary:
        made = Path(temporary) / release.name
        made.mkdir()
        for name in SYSTEMS:
            record(stage, name, made / f"{name}.tar.xz")
            check(stage, made / f"{name}.tar.xz")
        shutil.copytree(made, release)


def in_long_tier(archive: Path) -> bool:
    """Whether only `check-long` opens this system.

    A format between releases keeps one system in `check`: the killed one, because it also has a WAL to replay.
    A fixture without a killed system stays in `check` whole, as do those of releases.
    """
    fixture = archive.parent
    killed = fixture / "three-killed.tar.xz"
    of_release = fixture.name in OLD_RELEASES or fixture.name[0].isdigit()
    return not of_release and killed.exists() and archive != killed


def main() -> None:
    action, stage = sys.argv[1], Path(sys.argv[2]).resolve()
    if action == "record":
        add_release(stage, HERE / "systems" / sys.argv[3])
        return
    long_tier = {"check": False, "check-long": True}[action]
    archives = [archive for archive in sorted(HERE.glob("systems/*/*.tar.xz")) if in_long_tier(archive) == long_tier]
    assert len(archives) >= len(SYSTEMS), "stored systems are missing"
    # One alone leaves a core idle.
    with ThreadPoolExecutor(2) as workers:
        list(workers.map(lambda archive: check(stage, archive), archives))


if __name__ == "__main__":
    main()
