"""systems.py check | check-long | record NAME: what a release has stored opens whole with the programs on PATH.

`systems/NAME/*.tar.xz` are directories of `daos_server dev --dir`, written by that release, each with the manifest of
`contents.py`. `record` adds those of a new release; it never replaces any.

`check` opens every system of a release, and compares a sample of similar files. `check-long` compares all files, and also opens the
systems that were recorded between releases.

`acb0200/three-below-factor` has what no later version makes: files and a dictionary of class S1 in containers with `rd_fac` 1.
"""

import shutil
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from launcher import LIMIT_S, DevSystem, ask, dev_system, run, wait_for

HERE = Path(__file__).resolve().parent
ON_SSD = ["--engines", "3", "--md-on-ssd"]
#: Options of `daos_server dev`, by system.
SYSTEMS = {"one-in-memory": [], "three-on-ssd": ON_SSD, "three-killed": ON_SSD, "three-frozen": ON_SSD, "three-grown": ON_SSD}
#: What the engines of a killed system have to log when it is opened: else the fixture doesn't test recovery.
RECOVERY = ["replayed the metadata log", "is prepared"]
#: What a start writes anew, and what only tells about the host that it ran on.
NOT_KEPT = ["log", "run", "lock", "daos_agent.yml", "daos_control.yml", "daos_nvme.conf"]
#: The fixtures of releases 0.1 and 0.2, whose pools have an older format. Later ones are named by their release's number.
OLD_RELEASES = ["acb0200", "pool-service-9"]


def contents(system: DevSystem, action: str) -> None:
    processes = [str(process) for process in (system.process.pid, *system.engines())]
    command = [sys.executable, str(HERE / "contents.py"), action, str(system.directory / "manifest.json"), *processes]
    # On SIGINT, contents.py unmounts its containers and prints a traceback. The timeout of `subprocess` would kill it.
    limit = ["timeout", "--verbose", "--foreground", "--signal=INT", "--kill-after=30", str(2 * LIMIT_S)]
    subprocess.run([*limit, *command], env=system.environment, check=True)


def old_pools(system: DevSystem) -> list[str]:
    pools = [ask(f"pool query {pool['uuid']}", system.environment) for pool in ask("pool list", system.environment)["pools"]]
    return [pool["uuid"] for pool in pools if pool["pool_layout_ver"] < pool["upgrade_layout_ver"]]


def upgrade(system: DevSystem) -> None:
    for pool in old_pools(system):
        run(f"dmg pool upgrade {pool}", system.environment)
    wait_for("the upgrade has ended", lambda: not old_pools(system))


def pack(directory: Path, archive: Path) -> None:
    with tempfile.TemporaryDirectory(dir="/var/tmp") as temporary:
        copy = Path(temporary) / "copy"
        excluded = [f"--exclude={pattern}" for pattern in NOT_KEPT]
        owner = ["--owner=0", "--group=0", "--numeric-owner"]
        # The engines allocate their files whole; in the copy their zeros are holes.
        subprocess.run(["cp", "-a", "--sparse=always", directory, copy], check=True)
        subprocess.run(["tar", "-cJf", archive, "--sparse", *owner, *excluded, "-C", copy, "."], check=True)


def record(name: str, archive: Path) -> None:
    with tempfile.TemporaryDirectory(dir="/var/tmp") as temporary:
        directory = Path(temporary).resolve() / "system"
        with dev_system(directory, *SYSTEMS[name], "--size=256M") as system:
            if name.endswith("grown"):
                run("dmg pool destroy dev --recursive", system.environment)
                run("dmg pool create dev --scm-size 128MiB --nvme-size 2GiB", system.environment)
                run("dmg pool update-acl dev --entry A::EVERYONE@:rw", system.environment)
            contents(system, "write")
            if name.endswith("grown"):
                run("dmg pool resize dev --scm-size 160MiB --nvme-size 2500MiB", system.environment)
                run("dmg pool upgrade dev --balance --wait", system.environment)
            if name == "one-in-memory":
                contents(system, "abandon")
            if name.endswith("killed"):
                contents(system, "interrupt")
            if name.endswith("frozen"):
                contents(system, "freeze")
        if "--md-on-ssd" in SYSTEMS[name]:
            for memory in directory.glob("scm*"):
                shutil.rmtree(memory)
        pack(directory, archive)


def check(archive: Path, action: str = "check") -> None:
    with tempfile.TemporaryDirectory(dir="/var/tmp") as temporary:
        directory = Path(temporary).resolve()
        subprocess.run(["tar", "-xf", archive, "-C", directory], check=True)
        with dev_system(directory, "--log-mask=INFO") as system:
            contents(system, action)
            logs = "".join(log.read_text(errors="replace") for log in directory.glob("log/engine*.log"))
            missing = [words for words in RECOVERY if "killed" in archive.name and words not in logs]
            assert not missing, f"no engine has logged {missing}"
            assert archive.parent.name not in OLD_RELEASES or old_pools(system), "a pool was upgraded without the command"
            upgrade(system)
        # A migration must leave what opens again.
        with dev_system(directory, "--log-mask=INFO") as system:
            contents(system, action)
    print(f"released: {archive.parent.name}/{archive.name} is whole, also after its upgrade", flush=True)


def add_release(release: Path) -> None:
    if release.exists():
        sys.exit(f"{release} exists, and fixtures are never replaced: choose another NAME")
    with tempfile.TemporaryDirectory(dir="/var/tmp") as temporary:
        made = Path(temporary) / release.name
        made.mkdir()
        for name in SYSTEMS:
            record(name, made / f"{name}.tar.xz")
            check(made / f"{name}.tar.xz")
        shutil.copytree(made, release)


def in_long_tier(archive: Path) -> bool:
    """Whether only `check-long` opens this system: it was recorded between releases."""
    fixture = archive.parent.name
    return fixture not in OLD_RELEASES and not fixture[0].isdigit()


def main() -> None:
    action = sys.argv[1]
    if action == "record":
        add_release(HERE / "systems" / sys.argv[2])
        return
    long_tier = {"check": False, "check-long": True}[action]
    archives = [archive for archive in sorted(HERE.glob("systems/*/*.tar.xz")) if long_tier or not in_long_tier(archive)]
    assert len(archives) >= len(SYSTEMS), "stored systems are missing"
    # One alone leaves a core idle.
    with ThreadPoolExecutor(2) as workers:
        list(workers.map(lambda archive: check(archive, "check" if long_tier else "sample"), archives))


if __name__ == "__main__":
    main()
