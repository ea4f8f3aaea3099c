"""A rolling upgrade from the release in OLD_STAGE by the commands of PAGE, while programs and mounts of both releases verify
what they read. The pool has a host that was retired under the old release.

The hosts have no packages and no systemd: `apt-get` gives a host the new stage, and `systemctl` kills or restarts its daemon. All other commands
run as they are printed. It is called like drills.py, by upgrade.sh.
"""

import json
import os
import re
import subprocess
import sys
import time
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path

import cluster
from cluster import HOT_FILES, operations
from launcher import LIMIT_S, ask, attempt, run, wait_for

NEW = {name: os.environ[name] for name in ["PATH", "LD_LIBRARY_PATH"]}
OLD = {"PATH": f"{os.environ['OLD_STAGE']}/bin:{NEW['PATH']}", "LD_LIBRARY_PATH": f"{os.environ['OLD_STAGE']}/lib"}
UNTOLD = "before 0.3.0"
#: Until background aggregation has removed what was truncated.
AGGREGATION_S = 60


@contextmanager
def using(release):
    before = {name: os.environ[name] for name in release}
    os.environ.update(release)
    try:
        yield
    finally:
        os.environ.update(before)


class Page:
    """The blocks of commands under each numbered step."""

    def __init__(self):
        text = Path(os.environ["PAGE"]).read_text()
        sections = re.split(r"^### \d\. .*", text, flags=re.MULTILINE)[1:]
        self.steps = [re.findall(r"^```sh\n(.*?)^```", section, re.MULTILINE | re.DOTALL) for section in sections]
        assert 2 * sum(map(len, self.steps)) == text.count("```"), "each block belongs to a step"
        self.functions = "".join(re.findall(r"^\w+\(\) \{\n.*?^\}\n", text, re.MULTILINE | re.DOTALL))

    def follow(self, blocks, daemons=None, **variables):
        """`daemons` has what each command of systemctl does on the host. Returns what the administrator is shown."""
        installed, shown = OLD, ""
        for block in blocks:
            if not block.startswith(("apt-get ", "systemctl ")):
                shell = ["bash", "-euo", "pipefail", "-c", self.functions + block]
                done = subprocess.run(shell, env=os.environ | variables, capture_output=True, text=True, timeout=LIMIT_S, check=False)
                assert done.returncode == 0, f"{block}{done.stdout}{done.stderr}"
                shown += done.stdout + done.stderr
                continue
            for line in block.splitlines():
                if line == "apt-get install -y ./*.deb":
                    installed = NEW
                else:
                    with using(installed):
                        daemons[line.removeprefix("systemctl ")]()
        return shown


class Load:
    """A program of a release that reads and overwrites its files."""

    def __init__(self, top, name, release, command):
        self.name, self.out = name, top / f"{name}.out"
        with using(release), open(self.out, "w") as out, open(top / f"{name}.log", "w") as log:
            self.process = subprocess.Popen(command, stdout=out, stderr=log)

    def history(self):
        done = operations(self.out.read_text())
        bad = [it for it in done if it.outcome != "ok"]
        assert not bad and self.process.poll() is None, f"the load {self.name} has ended, or has seen {bad[:5]}"
        return done

    def await_progress(self):
        """Until it has read and written each of its files again."""
        wanted = len(self.history()) + 2 * HOT_FILES + 1
        wait_for(f"the load {self.name} goes on", lambda: len(self.history()) >= wanted)

    def end(self):
        self.history()
        self.process.kill()
        self.process.wait()


class Site(cluster.Site):
    """Programs and mounts of both releases work in an erasure-coded and in a replicated container."""

    def start_load(self):
        run("daos container create tank replicas --type POSIX --oclass RP_2G1 --dir-oclass RP_2G1 --file-oclass RP_2G1")
        assert self.files("put", container="replicas") == {}
        run("daos container create-snap tank files --snap before")
        loads = [("coded", OLD, "files"), ("copied", OLD, "replicas"), ("new", NEW, "files")]
        self.loads = [Load(self.top, name, release, f"load run tank {cont} {name} {HOT_FILES}".split()) for name, release, cont in loads]
        self.mounts = {}
        for name, release, container in [("old-coded", OLD, "files"), ("old-copied", OLD, "replicas"), ("new-coded", NEW, "files")]:
            self.mount(name, release, container)
        self.await_progress()

    def mount(self, name, release, container):
        """It stays mounted, with a program on it."""
        point = self.mounts[name] = self.top / name
        point.mkdir()
        with using(release):
            run(f"dfuse {point} tank {container}")
        self.loads.append(Load(self.top, name, release, [sys.executable, Path(__file__).with_name("mount_load.py"), point / name]))

    def retire(self, host):
        """As the old release's manual has it."""
        run(f"dmg system drain --ranks {host.rank}")
        wait_for("the host is drained", lambda: (pool := self.pool()).get("disabled_targets") == 2 and pool["rebuild"]["state"] == "done")
        host.stop()
        run(f"dmg system exclude --ranks {host.rank}")
        self.hosts.remove(host)
        self.write_hostlist()
        self.await_progress()

    def await_progress(self):
        for load in self.loads:
            load.await_progress()

    def await_health(self):
        """The old release has no `dmg system health`."""

    def restart_agent(self):
        self.agent.stop()
        self.agent.start()
        wait_for("the agent answers", lambda: attempt("daos pool query tank").returncode == 0)

    def check_locks(self, name):
        """The locks of a new mount and an old one exclude each other, however many they are."""
        points = [self.top / f"{name}-{age}" for age in ["new", "old"]]
        with ExitStack() as mounts:
            for point, release in zip(points, [NEW, OLD], strict=True):
                point.mkdir()
                with using(release):
                    run(f"dfuse {point} tank replicas")
                mounts.callback(run, f"fusermount3 -uz {point}")
            script = Path(__file__).parent.parent / "tests/many_locks.py"
            subprocess.run([sys.executable, script, "ranges", "800", *(point / name for point in points)], check=True, timeout=LIMIT_S)
            (points[0] / name).unlink()

    def check_releases(self, upgraded):
        """The first so many hosts have the new release."""
        new = ask("version")["release_version"]
        found = [host.member()["release_version"] for host in self.hosts]
        assert found == [new] * upgraded + [old_release()] * (len(self.hosts) - upgraded), found


def old_release():
    with using(OLD):
        return ask("version").get("release_version", UNTOLD)


def restart(host):
    host.stop()
    host.start()
    host.await_server()


def upgrade(site):
    page = Page()
    administrator, server, pool, client = page.steps
    with using(OLD):
        site.start(hosts=5)
        site.retire(site.hosts[3])
    first_version = ask("pool get-prop tank global_version")[0]["value"]
    assert first_version == (4 if old_release() == UNTOLD else 5)
    page.follow(administrator)
    site.check_locks("before")
    for upgraded, host in enumerate(site.hosts):
        site.check_releases(upgraded)
        if upgraded == len(site.hosts) - 1 and first_version < 5:
            assert attempt("dmg pool upgrade tank").returncode == 1, "a pool with an old rank was upgraded"
        if first_version == 5:
            assert attempt("dmg pool upgrade tank --balance").returncode == 1, "--balance was accepted beside an old rank"
        page.follow(server, {"restart daos_server": lambda host=host: restart(host)}, host=host.address)
        site.await_progress()
    site.check_releases(len(site.hosts))

    assert ask("pool get-prop tank global_version")[0]["value"] == first_version
    shown = page.follow(pool, pool="tank")
    status = "completed" if first_version < 5 else "not started"
    assert re.search(rf"\(upgrade_status\) +{status}", shown) and re.search(r"\(global_version\) +5", shown), shown
    site.await_progress()

    page.follow(client, {"kill --signal=KILL daos_agent": site.agent.kill, "restart daos_agent": site.restart_agent})
    refused = attempt("dmg pool upgrade tank --balance")
    assert refused.returncode == 1 and "such clients would fail" in refused.stdout + refused.stderr, refused
    site.mount("new-copied", NEW, "replicas")
    site.await_progress()
    for load in site.loads:
        load.end()


def verify(site):
    site.check_locks("after")
    for kind in ["coded", "copied"]:
        old, new = (site.mounts[f"{age}-{kind}"] for age in ["old", "new"])
        for directory in [old.name, new.name]:
            wait_for("both mounts show the same", lambda it=directory, old=old, new=new: attempt(f"diff -r {old / it} {new / it}").returncode == 0)
    for container in ["files", "replicas"]:
        for release in [OLD, NEW]:
            with using(release):
                assert site.files("check", container=container) == {}
        run(f"daos container check tank {container}")
    assert "before" in run("daos container list-snap tank files")
    with using(OLD):
        assert ask("pool query tank")["disabled_targets"] == 2
    assert site.pool()["state"] == "Ready"
    cluster.Site.await_health(site)


def rolling(top):
    began, site = time.monotonic(), Site(top)
    with site:
        upgrade(site)
        verify(site)
    done = [it for load in site.loads for it in operations(load.out.read_text())]
    assert {it.outcome for it in done} == {"ok"}
    longest = max(float(it.seconds) for it in done)
    print(f"upgrade: {len(done)} operations, none failed, the longest {longest:.1f} s; {time.monotonic() - began:.0f} s in all")


def start_unequal(site, small):
    """A pool of the old release with two targets on each of four ranks. The hosts with these numbers have one."""
    site.shapes = dict.fromkeys(small, cluster.Shape(targets=1, disks=1))
    hosts = [site.new_host() for _ in range(4)]
    for number in small:
        hosts[number].disks[0].enlarge()
    with using(OLD):
        site.boot(hosts)
        run("dmg pool create tank --properties rd_fac:1 --scm-size 64MiB --nvme-size 2GiB")
        wait_for("the agent answers", lambda: attempt("daos pool query tank").returncode == 0)
        wait_for("a container is made", lambda: attempt("daos container create tank files").returncode == 0)
    assert site.pool()["total_targets"] == 8


def check_existing_targets(site):
    for host in site.hosts:
        count = host.engine["targets"]
        shown = run(f"dmg pool query-targets tank --rank {host.rank} --target-idx 0-{count - 1}")
        assert shown.count("up_in") == count, shown


def unequal(top, is_prepared):
    """Two hosts have fewer targets than the pool. They are excluded before the upgrade, as the page says, or when health names them."""
    page, small = Page(), [2, 3]
    with cluster.Site(top) as site:
        start_unequal(site, small)

        def exclude():
            for number in small:
                run(f"dmg pool exclude tank --ranks {site.hosts[number].rank} --target-idx 1 --force")
            page.follow(["settle"])

        if is_prepared:
            with using(OLD):
                check_existing_targets(site)
                for host in site.hosts:
                    (record,) = (host.home / "control").rglob("rank.json")
                    assert json.loads(record.read_text())["targets"] == host.engine["targets"]
                exclude()
            for host in site.hosts:
                page.follow(page.steps[1], {"restart daos_server": lambda host=host: restart(host)}, host=host.address)
        else:
            for host in site.hosts:
                restart(host)
            # Its targets are down, and the one that doesn't exist can't return.
            site.hosts[small[0]].stop()
            wait_for("the host is excluded", lambda: site.hosts[small[0]].rank in site.pool()["disabled_ranks"])
            site.hosts[small[0]].start()
            for number in small:
                site.await_fault("target", f"rank {site.hosts[number].rank} target 1: it doesn't exist", LIMIT_S)
            exclude()
        check_existing_targets(site)
        run("daos container set-prop tank files status:healthy")
        run("daos container forget-lost tank files")
        run("daos container create tank new --type POSIX")
        assert site.files("put", container="new") == site.files("check", container="new") == {}
        site.await_rebuild(len(small))
        site.await_health()

        rank = site.hosts[small[0]].rank
        run(f"dmg pool exclude tank --ranks {rank}")
        site.await_rebuild(len(small) + 1)
        refused = attempt(f"dmg pool reintegrate tank --ranks {rank}")
        assert refused.returncode == 1 and "`--target-idx 0`" in refused.stderr, refused
        run(f"dmg pool reintegrate tank --ranks {rank} --target-idx 0")
        page.follow(["settle"])

        # New storage, too, serves with the named targets alone.
        host = site.hosts[small[1]]
        run(f"dmg pool exclude tank --ranks {host.rank}")
        site.await_rebuild(len(small) + 1)
        host.stop()
        host.install()
        host.disks[0].enlarge()
        host.start()
        host.await_server()
        site.await_fault("rank_down", "awaitformat")
        run(f"dmg storage format --replace -l {host.address}")
        host.await_join()
        run(f"dmg pool reintegrate tank --ranks {host.rank} --target-idx 0")
        page.follow(["settle"])

        # The pool gets a new leader, which has to learn that the targets don't exist.
        for host in site.hosts:
            page.follow(page.steps[1], {"restart daos_server": lambda host=host: restart(host)}, host=host.address)
        site.await_rebuild(len(small))
        site.await_health()
        wait_for("no reintegration is asked for", lambda: "don't have these targets" in attempt("dmg system health").stdout)

        run("dmg pool upgrade tank --balance --wait")
        assert site.files("check", container="new") == {}
        with using(OLD):
            refused = attempt("daos pool query tank")
        assert refused.returncode == 1 and "upgrade the client" in refused.stdout + refused.stderr, refused


def unequal_raised(top):
    """The smaller host is given the target that it lacked, while it runs the old release. That makes a store which its record doesn't count."""
    page = Page()
    with cluster.Site(top) as site:
        start_unequal(site, [3])
        *others, host = site.hosts
        for other in others:
            restart(other)
            other.await_join()
        run(f"dmg pool exclude tank --ranks {host.rank} --target-idx 1 --force")
        page.follow(["settle"])
        host.engine["targets"] = 2
        with using(OLD):
            restart(host)
            host.await_join()
            run(f"dmg pool reintegrate tank --ranks {host.rank} --target-idx 1")
        # The other engines have known this rank with one target.
        wait_for("all targets serve", lambda: not site.pool().get("disabled_targets"))
        run("daos container create tank new --type POSIX --properties rd_fac:0")
        assert site.files("put", container="new") == {}
        host.engine["targets"] = 1
        restart(host)
        wait_for("the engine asks for both targets", lambda: "set `targets: 2` again" in (host.home / "engine.log").read_text())

        # Without its record the pool is an orphan, and the engine starts. The adoption must count the stores.
        (record,) = (host.home / "control").rglob("rank.json")
        record.unlink()
        restart(host)
        host.await_join()
        wait_for("the pool is adopted", lambda: attempt(f"dmg pool reintegrate tank --ranks {host.rank} --target-idx 0") and record.exists())
        assert json.loads(record.read_text())["targets"] == 2
        host.engine["targets"] = 2
        restart(host)
        wait_for("all data is there", lambda: site.files("check", container="new") == {})


def write_chunks(file, data):
    with open(file, "r+b", buffering=0) as opened:
        for chunk in range(1, 5):
            os.pwrite(opened.fileno(), data, chunk << 20)


def stale_parity(top):
    """The old release leaves stale parity. Its check names the files, and their copies can be read during an upgrade and the way back."""
    page, point, reference = Page(), top / "mount", top / "reference"
    files = [point / f"file{number}" for number in range(30)]
    with cluster.Site(top) as site, using(OLD):
        site.boot([site.new_host() for _ in range(5)])
        run("dmg pool create tank --properties rd_fac:1 --scm-size 64MiB --nvme-size 2GiB")
        wait_for("the agent answers", lambda: attempt("daos pool query tank").returncode == 0)
        run("daos container create tank files --type POSIX --file-oclass EC_2P1G2 --chunk-size 1MiB")
        point.mkdir()
        run(f"dfuse {point} tank files --disable-caching")
        for file in files:
            file.touch()
            write_chunks(file, b"old" * 400)
        run(f"dmg pool exclude tank --ranks {site.hosts[4].rank}")
        wait_for("the pool is rebuilt", lambda: (pool := site.pool()).get("disabled_targets") == 2 and pool["rebuild"]["state"] == "done")
        for file in files:
            os.truncate(file, 0)
        time.sleep(AGGREGATION_S)
        run(f"dmg pool reintegrate tank --ranks {site.hosts[4].rank}")
        page.follow(["settle"])
        reference.touch()
        for file in [reference, *files]:
            write_chunks(file, b"new")

        checked = attempt("daos container check tank files")
        named = [file for file in files if re.search(rf"/{file.name}\b", checked.stdout + checked.stderr)]
        assert checked.returncode == 1 and named, checked
        for file in named:
            for line in [f"cp -a {file} {point}/new", f"cmp {point}/new {reference}", f"mv {point}/new {file}"]:
                run(line)
        run("daos container check tank files")

        def read_and_restart(host, release):
            assert all(file.read_bytes() == reference.read_bytes() for file in files)
            with using(release):
                restart(host)

        with using(NEW):
            for release in [NEW, OLD]:
                for host in site.hosts:
                    page.follow(page.steps[1], {"restart daos_server": partial(read_and_restart, host, release)}, host=host.address)
            assert {host.member()["release_version"] for host in site.hosts} == {old_release()}
        run("daos container check tank files")
        print(f"stale_parity: {len(named)} of {len(files)} files were named and copied")


DRILLS = {
    "upgrade": rolling,
    "unequal_prepared": partial(unequal, is_prepared=True),
    "unequal": partial(unequal, is_prepared=False),
    "unequal_raised": unequal_raised,
    "stale_parity": stale_parity,
}
if len(sys.argv) > 1:
    DRILLS[sys.argv[1]](Path(sys.argv[2]))
else:
    # The others are about faults of 0.3.
    print(*(["upgrade"] if old_release() == UNTOLD else DRILLS))
