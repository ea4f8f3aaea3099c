"""Drills of the runbooks for planned changes."""

import errno
import re
import signal

import procedures
from cluster import HEALTH_LIMIT_S, Shape
from launcher import ask, attempt, run, wait_for
from manual import drill, runbooks

SMALL = "--scm-size 64MiB"


def put_unprotected(site):
    run("daos container create tank scratch --type POSIX --properties rd_fac:0")
    assert site.files("put", container="scratch") == {}


def survives(site, *hosts):
    """Checks that files are read and made without some hosts."""
    for host in hosts:
        host.kill()
    assert site.files("check") == site.files("put", "without") == {}
    for host in hosts:
        host.start()
    site.await_health()


def tier_bytes(site):
    return [tier["total"] for tier in site.pool()["tier_stats"]]


@drill("a host is added")
def unequal_hosts_added(site, row):
    site.shapes = {3: Shape(targets=4), 4: Shape(targets=1, disks=1)}
    site.start(hosts=3)
    before = tier_bytes(site)
    larger, _ = procedures.add_host(site), procedures.add_host(site)
    assert tier_bytes(site) == [total // 6 * 11 for total in before]
    # A configuration that no longer fits is refused, and does no harm.
    for settings, key, value in [(larger.engine, "targets", 2), (larger.config, "fault_path", "/rack/host3")]:
        larger.stop()
        kept, settings[key] = settings[key], value
        larger.start()
        refusal = {"targets": "set `targets: 4`", "fault_path": "has placed its data by"}[key]
        wait_for(f"{key} is refused", lambda words=refusal: any(words in log.read_text() for log in larger.home.glob("*.log")))
        larger.stop()
        settings[key] = kept
    procedures.boot(larger)
    site.check_ready()


@drill("a pool is to survive more failures")
def one_host_becomes_three(site, row):
    site.start(hosts=1, properties="rd_fac:0,svc_rf:0")
    assert "needs 2 hosts" in row.attempt("set-prop", factor=1).stderr
    refused = attempt("dmg system drain --ranks 0 --wait")
    assert refused.returncode != 0 and "no target is left" in refused.stdout + refused.stderr, refused
    procedures.add_host(site)
    procedures.add_host(site)
    row.run("set-prop", factor=1)
    wait_for("the service has three replicas", lambda: len(site.pool()["svc_reps"]) == 3)
    row.run("container create", new="safe")
    run("daos filesystem set-attr tank files --dfs-path / --oclass RP_3G1")
    assert site.files("put", "wide") == {}
    site.load.kill()
    row.run("copy", new="safe")
    site.hosts[2].kill()
    assert site.files("check", container="safe") == {}
    site.hosts[2].start()
    site.await_rebuild(0)
    run("daos container set-prop tank files status:healthy")
    site.start_load()
    site.check_ready()


@drill("a host needs maintenance")
def maintenance(site, row):
    site.start()
    host = site.hosts[3]
    row.repeat("ok-to-stop", host=host.address)
    both = row.attempt("ok-to-stop", host=",".join(it.address for it in site.hosts[:2]))
    assert both.returncode != 0 and "management service" in both.stdout and "files" in both.stdout, both
    assert "too few engines" in attempt("dmg system ok-to-stop --ranks 1-3").stdout
    put_unprotected(site)
    assert "scratch" in row.attempt("ok-to-stop", host=host.address).stdout
    procedures.maintain_host(host)
    assert site.files("check", container="scratch") == {}
    site.check_ready()


@drill("a host needs maintenance")
def leader_without_engine(site, row):
    site.start()
    address = re.search(r"Leader: (\S+)", run("dmg system leader-query"))[1]
    others = ",".join(str(host.rank) for host in site.hosts if host.address != address)
    run(f"dmg pool create elsewhere {SMALL} --ranks {others}")
    row.run("drain", host=address)
    row.repeat("ok-to-stop", host=address.replace("127.0.0.1", "localhost"))
    row.run("system stop", host=address)
    site.await_fault("rank_down")
    wait_for("all else is its effect", lambda: attempt("dmg system health").stdout.count("Remedy") == 1, HEALTH_LIMIT_S)
    run(f"dmg pool create later {SMALL}")
    run("dmg pool destroy elsewhere")
    run(f"dmg system start --rank-hosts {address}")
    row.run("reintegrate", host=address)


@drill("a host is retired")
def hosts_retire(site, row):
    site.start(hosts=5)
    put_unprotected(site)
    assert "still holds data" in row.attempt("ok-to-stop", host=site.hosts[4].address).stdout
    for host in site.hosts[3:]:
        procedures.retire_host(site, host)
    site.check_ready()
    wait_for("they have lost their votes", lambda: len(site.pool()["svc_reps"]) == 3)
    assert "state=Ready" in run("daos pool query tank") and "TargetsExcluded" not in run("daos health check")
    assert site.files("check", container="scratch") == {}
    run("daos container destroy tank scratch")
    run("daos container create tank later --type POSIX")
    assert site.files("put", container="later") == {}
    survives(site, site.hosts[2])
    # A retired host is no failure, beside which another might cost data.
    host, runbook = site.hosts[1], runbooks()["a device has failed"]
    host.disks[0].die()
    site.await_rebuild(5)
    procedures.replace_device(runbook, host, procedures.device(runbook, host, "EVICTED|UNPLUGGED"), 0)
    site.await_rebuild(4)


@drill("a host needs maintenance")
def first_host_leaves(site, row):
    """The load knows it as the only rank of both services."""
    site.start(hosts=1, properties="rd_fac:0")
    host = site.hosts[0]
    site.load.send_signal(signal.SIGSTOP)
    for _ in range(3):
        procedures.add_host(site)
    row.run("drain", host=host.address)
    wait_for("it has lost its vote", lambda: host.rank not in site.pool().get("svc_reps", [host.rank]))
    assert "management service" in row.attempt("ok-to-stop", host=host.address).stdout
    row.run("system stop", host=host.address)
    site.load.send_signal(signal.SIGCONT)
    site.await_progress()
    assert "tank" in run("daos pool list") and site.files("check") == {}
    run(f"dmg system start --ranks {host.rank}")
    row.run("reintegrate", host=host.address)
    site.check_ready()


@drill("a host is retired")
def retired_host_returns(site, row):
    site.start()
    host = site.hosts[3]
    procedures.retire_host(site, host)
    host.install()
    host.engine["targets"] = 3
    assert procedures.add_host(site, host).rank == 4
    procedures.maintain_host(host)
    site.check_ready()


@drill("a drain has failed")
def drain_without_room(site, row):
    site.start(container="--file-oclass RP_4G1")
    host = site.hosts[3]
    failed = row.attempt("drain", host=host.address)
    assert failed.returncode != 0 and "no other fault domain" in failed.stdout, failed
    site.await_fault("operation_failed", f"rank {host.rank}")
    assert "Drain failed" in row.run("pool query")
    assert not ask(f"system ok-to-stop --remove --ranks {host.rank}")["ok"]
    # Nor is it drained by its death.
    host.kill()
    site.await_rebuild(2)
    assert row.attempt("drain", host=host.address).returncode != 0
    assert not ask(f"system ok-to-stop --remove --ranks {host.rank}")["ok"]
    procedures.boot(host)
    row.run("reintegrate", host=host.address)
    procedures.add_host(site)
    row.run("drain", host=host.address)
    row.run("reintegrate", host=host.address)


@drill("a host gets another address")
def new_address(site, row):
    site.start()
    procedures.renumber_host(site, site.hosts[3])
    site.await_rebuild(0)
    site.check_ready()


@drill("a pool is to use racks or unequal hosts")
def racks(site, row):
    site.shapes = {number: Shape(1, 1, f"/rack{number % 3}") for number in range(6)}
    site.start(hosts=6, pool=SMALL, container="--file-oclass RP_2GX", properties="rd_fac:1,global_version:5")
    assert "placement" in row.run("system health")
    assert "is 5" in run("dmg pool upgrade tank --wait")
    assert "is 6" in row.run("upgrade")
    survives(site, *site.hosts[2::3])
    site.check_ready()


@drill("a pool needs more room")
def pool_grows(site, row):
    site.start(hosts=3)
    before, version = tier_bytes(site), site.pool()["version"]
    row.run("query usage")
    assert "shrink" in row.attempt("--size", size="1GB").stderr
    assert "MiB free" in row.attempt("--size", size="100GB").stderr
    row.run("--scm-size", meta="128MiB", data="3GiB")
    assert all(new > 1.4 * old for new, old in zip(tier_bytes(site), before))
    site.check_harmless(version)
    site.hosts[2].kill()
    site.await_rebuild(2)
    assert "grow when they are back" in row.run("--scm-size", meta="160MiB", data="4GiB")
    site.hosts[2].start()
    wait_for("all have grown", lambda: tier_bytes(site)[1] == 2 * before[1])


@drill("a pool needs more room")
def pool_grows_while_extended(site, row):
    site.shapes = {3: Shape(targets=4)}
    site.start(hosts=3, pool=SMALL)
    site.pools = []
    larger = procedures.add_host(site)
    row.run("query usage")
    run(f"dmg pool extend tank --ranks {larger.rank}")
    row.run("--scm-size", meta="160MiB", data="4GiB")
    wait_for("the sizes are those of the largest rank", lambda: tier_bytes(site) == [400 << 20, 10 << 30])
    row.run("--size", size="12GB")
    site.check_ready()


@drill("a pool needs more room")
def unequal_hosts_fill(site, row):
    site.shapes = {number: Shape(targets=2 << number % 3, disks=0) for number in range(12)}
    # It grows to 14 GiB of memory. On smaller targets, with only some dozen shards on each, chance decides when the first is full.
    site.start(hosts=12, pool="--scm-size 1536MiB")
    site.load.kill()
    failures = (site.files("fill", f"fill{turn}-", 20) for turn in range(99))
    assert list(next(filter(None, failures)).values()) == [errno.ENOSPC]
    tier = site.pool()["tier_stats"][0]
    used = 1 - tier["free"] / tier["total"]
    site.faults.append(f"full at {used:.1%}")
    assert used >= 0.85, site.faults
    site.await_fault("refused_writes", "pool tank")
    row.run("query usage")
    assert row.attempt("--scm-size", meta="1920MiB", data="8GiB").returncode != 0, "hosts without disks got a data tier"
    row.run("--size", size="15GB")
    assert site.files("fill", "more", 4) == {}
    site.start_load()


@drill("a device has grown")
def disks_grow(site, row):
    site.start(hosts=3)
    version = site.pool()["version"]
    assert "MiB free" in row.attempt("resize", data="10GiB").stderr
    for host in site.hosts:
        for disk in host.disks.values():
            disk.enlarge()
    row.repeat("resize", data="10GiB")
    row.run("query usage")
    assert tier_bytes(site)[1] == 30 << 30
    site.check_harmless(version)


@drill("a device is added")
def disk_added(site, row):
    site.shapes = {2: Shape(disks=1)}
    site.start(hosts=3)
    procedures.add_device(site, site.hosts[2])
    run("dmg pool resize tank --nvme-size 6GiB")
    survives(site, site.hosts[2])
    site.check_ready()


@drill("a replica of the management service is to move")
def replica_moves(site, row):
    site.start()
    leaving, *staying, new = site.hosts
    site.set_replicas([new, *staying])
    for host in [new, *staying, leaving]:
        row.run("system stop", host=host.address)
        host.stop()
        host.start()
        host.await_join()
        site.await_rebuild(0)
    site.await_health()
    # Without the new replica's vote there would be no majority now.
    staying[0].kill()
    site.await_fault("ms_replica", staying[0].address)
    run("dmg system set-attr after:move")
    staying[0].start()
    site.await_rebuild(0)


@drill("there are to be fewer replicas, or the only one is to move")
def replicas_shrink(site, row):
    site.start()
    backup = site.top / "backup"
    for step, new in enumerate([None, site.hosts[3]]):
        run(f"dmg system set-attr step{step}:kept")
        backup.unlink(missing_ok=True)
        row.run("ms backup", config=site.hosts[3].file, file=backup)
        address = re.search(r"Leader: (\S+)", row.run("leader-query"))[1]
        (leader,) = [host for host in site.hosts if host.address == address]
        only = new or leader
        site.load.kill()
        row.run("system stop")
        for host in sorted(site.hosts, key=lambda host: host is leader):
            host.stop()
        site.set_replicas([only])
        only.write_config()
        row.run("ms recover" if only is leader else "ms restore", config=only.file, file=backup)
        for host in site.hosts:
            host.start()
        site.agent.stop()
        site.agent.start()
        site.await_rebuild(0)
        assert run("dmg system get-attr").count("kept") == step + 1
        assert re.findall(r"127\.\S+:\d+", run("dmg system leader-query")) == [only.address] * 2
        site.start_load()
        site.await_health()
    # The hosts of the first replicas no longer count.
    site.hosts[0].kill()
    site.await_fault("host_down", site.hosts[0].address)
    run("dmg system set-attr after:move")
    site.hosts[0].start()
    site.await_rebuild(0)
