"""Drills of the runbooks for failures."""

import errno
import os
import re
import shutil
import signal
import subprocess
import time

import mounts
from launcher import ask, attempt, run, wait_for
from manual import drill, runbooks
from procedures import add_host, device, replace_device

MAPPED = "--scm-size 64MiB --nvme-size 2GiB --mem-ratio 50%"


def replace(site, row, host, old, slot):
    replace_device(row, host, old, slot)
    site.await_rebuild(0)


@drill("a crash or a reboot")
def reboot(site, row):
    site.start()
    host = site.hosts[3]
    host.kill()
    pool = wait_for("the pool answers", site.pool)
    assert pool["unmeasured_targets"] + pool["disabled_targets"] == 2, pool
    site.await_fault("host_down", host.address)
    site.await_progress()
    first, second = host.disks[0], host.disks[1]
    host.plug(0, second)
    host.plug(1, first)
    host.start()
    site.await_rebuild(0)


@drill("a crash or a reboot")
def unclean_mount(site, row):
    """Also the files that have no target left to ask give an error."""
    site.start()
    run("daos container create tank scratch --type POSIX --properties rd_fac:0 --file-oclass S1")
    assert site.files("put", container="scratch") == {}
    mount = site.top / "mount"
    mount.mkdir()
    run(f"dfuse --disable-caching {mount} tank scratch")
    files = [os.open(path, os.O_RDONLY) for path in mount.iterdir()]
    site.hosts[3].kill()
    site.await_fault("unclean")
    site.await_rebuild(2)
    for file in files:
        assert b"Input/output" in subprocess.run(["cat"], stdin=file, capture_output=True, timeout=60, check=False).stderr
    site.hosts[3].start()
    site.await_rebuild(0)
    run("daos container set-prop tank scratch status:healthy")
    assert all(os.read(file, 5) == b"<cold" for file in files)


@drill("a power failure of all hosts", outage=True)
def power_failure(site, row):
    site.start()
    for host in site.hosts:
        host.kill()
    site.await_fault("host_down", "all hosts")
    for host in site.hosts:
        host.start()
    site.await_rebuild(0)


@drill("a device has failed")
def dead_disk(site, row):
    site.start(hosts=3)
    host = site.hosts[1]
    host.disks[0].die()
    site.await_fault("device", f"rank {host.rank} ")
    site.await_rebuild(1)
    assert f"Rank {host.rank}, target 0:" in row.run("pool query")
    assert attempt(f"dmg pool reintegrate tank --ranks {host.rank}").returncode != 0, "a target on a dead disk is reintegrated"
    assert site.files("check") == {}
    # Orders to all targets leave the failed one out.
    run("daos container create-snap tank files")
    replace(site, row, host, device(row, host, "EVICTED|UNPLUGGED"), 0)


@drill("a device has failed")
def dead_disk_under_mounts(site, row):
    site.start(hosts=3)
    host = site.hosts[1]
    with mounts.taking_turns(site.top) as await_turns:
        host.disks[0].die()
        site.await_fault("device", f"rank {host.rank} ")
        site.await_rebuild(1)
        await_turns()
        assert f"Rank {host.rank}, target 0:" in row.run("pool query")
        replace(site, row, host, device(row, host, "EVICTED|UNPLUGGED"), 0)
        await_turns()


@drill("a device has failed")
def dead_mapped_disk(site, row):
    site.start(pool=MAPPED)
    host = site.hosts[3]
    engines = host.engines()
    with host.paged_out():
        host.disks[0].die()
    site.await_fault("device", f"rank {host.rank} ")
    assert host.engines() != engines, "the target has needed no page of the disk"
    site.await_rebuild(1)
    assert f"Rank {host.rank}, target 0:" in row.run("pool query")
    replace(site, row, host, device(row, host, "EVICTED|UNPLUGGED"), 0)


@drill("a device has failed")
def last_copy_on_dead_disk(site, row):
    site.start()
    run("dmg pool create other --properties rd_fac:1 --scm-size 32MiB")
    run("dmg pool create elsewhere --scm-size 32MiB --ranks " + str(site.hosts[0].rank))
    run("daos container create tank scratch --type POSIX --properties rd_fac:0")
    host = site.hosts[3]
    host.disks[0].die()
    site.await_fault("device", f"rank {host.rank} ")
    site.await_rebuild(1)
    assert f"Rank {host.rank}, target 0:" in row.run("pool query")
    old = device(row, host, "EVICTED|UNPLUGGED")
    host.plug(0, host.blank())
    said = row.run("replace nvme", host=host.address, old=old, new=device(row, host, "NEW"))
    (warning,) = re.findall("WARNING.*", said)
    assert "pool tank" in warning and "last copy" in warning, said
    wait_for("the other pool is whole", lambda: ask("pool query other").get("disabled_targets") == 0)
    assert site.pool()["disabled_targets"] == 1
    run(re.findall("`(.+?)`", warning)[-1])
    site.await_rebuild(0)
    run("daos container destroy tank scratch")


@drill("a device hangs, or fails for a while")
def hung_mapped_disk(site, row):
    slow = site.freezable_disks(3)
    site.start(pool=MAPPED)
    host = site.hosts[3]
    # Only the first disk stays on that file system.
    host.images = site.top
    faulty = device(runbooks()["a device has failed"], host, r"wal +1 ")
    run(f"dmg storage set nvme-faulty -l {host.address} --uuid {faulty} --force")
    replace(site, runbooks()["a device has failed"], host, faulty, 1)
    try:
        with host.paged_out():
            run(f"fsfreeze --freeze {slow}")
            host.disks[0].block_queue()
        site.await_fault("stall", f"target-0 of rank {host.rank}")
        blocked = set(host.engines())
        wait_for("the engine has restarted", lambda: set(host.engines()) - blocked)
        site.await_fault("device", f"rank {host.rank} ")
        site.await_rebuild(1)
        site.await_progress()
    finally:
        run(f"fsfreeze --unfreeze {slow}")
    site.await_rebuild(0)


@drill("a device hangs, or fails for a while")
def hung_disk(site, row):
    slow = site.freezable_disks(3)
    site.start()
    run(f"fsfreeze --freeze {slow}")
    try:
        site.await_fault("device", f"rank {site.hosts[3].rank} ")
        site.await_rebuild(2)
        site.await_progress()
    finally:
        run(f"fsfreeze --unfreeze {slow}")
    site.await_rebuild(0)


@drill("a device is about to fail")
def worn_disk(site, row):
    site.start()
    host = site.hosts[2]
    run("daos container create tank scratch --type POSIX --properties rd_fac:0")
    assert site.files("put", container="scratch") == {}
    old = device(row, host, r"wal +1 ")
    row.run("drain", rank=host.rank, targets=1)
    site.await_rebuild(1)
    row.run("nvme-faulty", host=host.address, old=old)
    site.await_fault("device", f"rank {host.rank} ")
    replace(site, runbooks()["a device has failed"], host, old, 1)
    assert site.files("check", container="scratch") == {}


@drill("a target's store is damaged")
def damaged_store(site, row):
    site.start()
    host = site.hosts[3]
    run(f"dmg system stop --ranks {host.rank}")
    assert host.disks[0].flip(b"DAOSVOS\x01")
    assert host.disks[0].flip(b"DAOSMDST")
    run(f"dmg system start --ranks {host.rank}")
    site.await_fault("target", "damaged")
    site.await_problem("damaged")
    site.await_rebuild(1)
    row.run("reintegrate", rank=host.rank)
    site.await_rebuild(0)


@drill("a host has started from an old image")
def old_image(site, row):
    site.start()
    host = site.hosts[2]
    kept = [host.home / "control", *(disk.image for disk in host.disks.values())]

    def reboot_after(copy):
        host.kill()
        for path in kept:
            run("cp -aT --sparse=always " + copy.format(path))
        site.await_progress()
        host.start()

    reboot_after("{0} {0}.old")
    site.await_rebuild(0)
    assert site.files("put", "later") == {}
    reboot_after("{0}.old {0}")
    site.await_rebuild(0)
    assert site.files("check", "later") == {}
    # With data that has no other copy, it waits for the administrator.
    run("daos container create tank scratch --properties rd_fac:0")
    reboot_after("{0}.old {0}")
    site.await_fault("target", "went back in time")
    site.await_problem("went back in time")
    row.run("reintegrate", rank=host.rank)
    site.await_rebuild(0)
    site.await_fault("data_lost", "scratch")
    run("daos container destroy tank scratch")
    assert site.files("check", "later") == {}


@drill("a host has lost its storage")
def new_hardware(site, row):
    site.start()
    host = site.hosts[3]
    host.kill()
    site.await_fault("host_down", host.address)
    site.await_rebuild(2)
    host.install()
    host.start()
    host.await_server()
    site.await_fault("rank_down", "awaitformat")
    row.run("format", host=host.address)
    host.await_join()
    # The pool sees the rank again, but claims no rebuild: there is none without the command.
    site.await_fault("target", "has started without this pool")
    site.await_rebuild(2)
    row.run("reintegrate", rank=host.rank)
    site.await_rebuild(0)


@drill("a host is gone for good")
def host_gone(site, row):
    site.start()
    host = site.hosts[1]
    host.kill()
    site.await_fault("host_down", host.address)
    site.await_rebuild(2)
    row.run("system exclude", rank=host.rank)
    assert host.member()["state"].lower() == "adminexcluded"
    site.await_fault("ms_replica", host.address)
    host.install()
    host.start()
    host.await_server()
    row.run("clear-exclude", rank=host.rank)
    row.run("format", host=host.address)
    host.await_join()
    row.run("reintegrate", rank=host.rank)
    site.await_rebuild(0)


@drill("a rebuild stays busy", outage=True)
def full_pool(site, row):
    site.start(hosts=6, pool="--scm-size 32MiB --ranks 0-3", container="--file-oclass RP_2G1")
    assert list(site.files("put", "fill", 9999).values()) == [errno.ENOSPC]
    site.await_fault("pool_space", "pool tank")
    run("dmg pool exclude tank --ranks 3")
    site.await_fault("rebuild_stuck", "full")
    wait_for("the rebuild says what it waits for", lambda: "dmg pool extend" in row.run("pool query"))
    row.run("extend", ranks="4,5")
    site.await_rebuild(2)
    # The small files have followed their directory to two targets, which may still be full enough for the warning.
    run("dmg pool resize tank --scm-size 48MiB")


@drill("most replicas of the management service are lost", outage=True)
def management_lost(site, row):
    site.start()
    for host in site.hosts:
        host.kill()
    for host in site.hosts[1:3]:
        shutil.rmtree(host.database)
    site.hosts[0].start()
    site.await_fault("ms_quorum")
    site.hosts[0].kill()
    row.run("ms recover", config=site.hosts[0].file)
    for host in site.hosts:
        host.start()
    site.await_rebuild(0)


@drill("all replicas of the management service are lost", outage=True)
def management_restored(site, row):
    site.start()
    run("dmg system set-attr last:change")
    row.run("ms backup", config=site.hosts[3].file, file=site.top / "backup")
    later = add_host(site)
    for host in site.hosts[:3]:
        host.kill()
        shutil.rmtree(host.database)
    site.await_fault("ms_quorum")
    site.hosts[3].kill()
    later.kill()
    row.run("ms restore", config=site.hosts[1].file, file=site.top / "backup")
    for host in site.hosts:
        host.start()
    site.await_rebuild(0)
    assert "change" in run("dmg system get-attr last")


@drill("a control disk is full, or its system database is damaged")
def control_disk(site, row):
    site.start()
    host, other = site.hosts[:2]
    # It comes back on a small disk, with a damaged snapshot.
    host.kill()
    files = {path: path.read_bytes() for path in host.database.iterdir()}
    run(f"mount -t tmpfs -o size=16M none {host.database}")
    for path, content in files.items():
        path.write_bytes(content.replace(b"tank", b"bank"))
    host.start()
    site.await_health()
    assert list(host.database.glob("*.damaged"))
    attempt(f"dd if=/dev/zero of={host.database}/filler")
    # More than the log has in reserve.
    for turn in range(10):
        run("dmg system set-attr " + ",".join(f"full{turn}.{number}:{number:01000}" for number in range(20)))
    site.await_fault("ms_replica", "No space left")
    assert f"control_disk: host {host.address}" in row.attempt("system health").stdout
    (host.database / "filler").unlink()
    site.await_health()
    other.kill()
    run("dmg system set-attr without:another")
    other.start()


@drill("the disk of the logs is full")
def log_disk(site, row):
    site.start()
    host = site.hosts[3]
    logs = [host.home / "server.log", host.home / "engine.log", site.top / "agent.log"]
    for log in logs:
        log.rename(log.with_suffix(".1"))
    logs[1].symlink_to("/dev/full")
    for daemon in [host, site.agent]:
        daemon.process.send_signal(signal.SIGHUP)
    wait_for("the logs are reopened", lambda: all(log.exists() for log in logs))
    try:
        run("dmg pool create other --scm-size 32MiB")
        site.await_fault("log", f"rank {host.rank}")
        site.await_progress()
    finally:
        logs[1].unlink()
    host.process.send_signal(signal.SIGHUP)
    wait_for("the log tells of its loss", lambda: logs[1].exists() and "lines are lost" in logs[1].read_text())


@drill("most replicas of a pool's service are lost", outage=True)
def pool_service_lost(site, row):
    site.start()
    row.run("system stop")
    for store in sorted(site.top.glob("host*/control/**/rdb-pool"))[1:]:
        store.unlink()
    row.run("system start")
    site.await_fault("service_quorum", "pool tank")
    row.run("system stop")
    row.run("check enable")
    row.run("check start")
    wait_for("the check has ended", lambda: "completed" in row.run("check query").lower())
    row.run("check disable")
    row.run("system start")
    site.await_rebuild(0)


@drill("heavy use of a pool's service")
def busy_service(site, row):
    site.start()
    version = site.pool()["version"]
    run("daos container create tank many")
    run("records opens many 1000")
    run("dmg pool create other --scm-size 512MiB")
    run("records attributes many 16")
    run("daos container destroy tank many")
    site.check_harmless(version)


@drill("a stop of the whole system", outage=True)
def restart_with_snapshots(site, row):
    site.start()
    run("daos container create tank many")
    run("records snapshots many 500")
    run("dmg system stop")
    site.await_fault("service_quorum", "pool tank")
    row.run("system start")
    site.await_rebuild(0)


@drill("a pool's service is full")
def full_service(site, row):
    site.variables = {number: ["DAOS_MD_CAP=16"] for number in range(4)}
    site.start()
    run("daos container create tank many")
    assert "DER_NOSPACE" in attempt("records fill many 9999").stdout
    site.await_fault("service_space", "pool tank")
    row.run("container destroy", cont="many")
    run("daos container create tank next")


@drill("a replica of a pool's service is damaged", outage=True)
def damaged_service(site, row):
    site.start(hosts=3)
    run("dmg pool update-acl tank --entry A::carol@:rw")
    site.await_progress()
    run("dmg system stop")
    (store,) = site.hosts[0].home.glob("control/**/rdb-pool")
    assert b"carol@" in store.read_bytes()
    store.write_bytes(store.read_bytes().replace(b"carol@", b"barol@"))
    # Alone at first: the others would replace it before anybody looks.
    run(f"dmg system start --ranks {site.hosts[0].rank}")
    site.await_fault("service_replica", f"rank {site.hosts[0].rank}")
    run("dmg system start")
    site.await_rebuild(0)
    assert "carol@" in run("dmg pool get-acl tank")


@drill("a clock is wrong")
def clock_step(site, row):
    step = site.top / "step"
    site.variables[2] = [f"LD_PRELOAD={shutil.which('clock.so')}", f"CLOCK_STEP={step}"]
    site.start()
    step.touch()
    site.await_fault("clock", f"host {site.hosts[2].address}")
    site.await_progress()
    time.sleep(5)
    step.unlink()


@drill("a link between two hosts is broken")
def broken_link(site, row):
    site.separate_addresses(4)
    # All addresses are local, so the rules that cut the link have to come before the table of those.
    run("ip rule add priority 100 lookup local")
    run("ip rule delete priority 0")
    site.start()
    for source, destination in [(3, 4), (4, 3)]:
        run(f"ip rule add priority {source} from 10.77.0.{source} to 10.77.0.{destination} unreachable")
    site.await_fault("link")
    site.await_progress()
    for priority in [3, 4]:
        run(f"ip rule delete priority {priority}")
    site.await_rebuild(0)


@drill("half of the ranks are lost, within rd_fac", outage=True)
def half_lost(site, row):
    site.start(container="--properties rd_fac:3")
    # The pool's service keeps its majority.
    kept = site.pool()["svc_reps"][:2]
    ranks = ",".join(str(host.rank) for host in site.hosts if host.rank not in kept)
    run(f"dmg system stop --force --ranks {ranks}")
    site.await_fault("rank_down")
    assert site.files("check") == {}
    row.run("system start", ranks=ranks)
    site.await_rebuild(0)


@drill("programs get -DER_CSUM")
def rot(site, row):
    site.start(container="--file-oclass RP_2G1")
    disks = [disk for host in site.hosts for disk in host.disks.values()]
    # One copy of a file, which is repaired, and both of another.
    assert any(disk.flip(b"<cold2        00000001 00001000>") for disk in disks)
    assert sum(disk.flip(b"<cold5        00000001 00001000>") for disk in disks) == 2
    checked = row.attempt("container check")
    assert checked.returncode != 0 and "/cold2" in checked.stdout and "/cold5" in checked.stdout, checked
    assert site.files("check") == {"cold5": errno.EIO}
    site.await_fault("unrepaired", "pool tank")
    assert re.search(r"disk\d +- +0 +0 +[1-9]", row.run("list-devices"))
    wait_for("one copy is repaired", lambda: "inconsistent: 1" in row.attempt("container check").stdout)
    assert site.files("put") == {}


@drill("programs get -DER_RF", outage=True)
def unclean(site, row):
    site.start(hosts=5)
    ranks = f"{site.hosts[3].rank},{site.hosts[4].rank}"
    run(f"dmg system stop --force --ranks {ranks}")
    site.await_fault("unclean", "container files")
    wait_for("the load gets errors", lambda: site.history()[-1].outcome == "error")
    assert "DER_RF" in attempt("daos container check tank files").stderr
    row.run("system start", ranks=ranks)
    site.await_rebuild(0)
    row.run("status:healthy")


@drill("programs get -DER_DATA_LOSS")
def data_loss(site, row):
    site.start()
    run("daos container create tank scratch --type POSIX --properties rd_fac:0 --oclass RP_2G1 --dir-oclass RP_2G1 --file-oclass S1")
    assert site.files("put", count=60, container="scratch") == {}
    site.hosts[3].kill()
    site.await_fault("unclean", "container scratch")
    site.await_rebuild(2)
    run("daos container set-prop tank scratch status:healthy")
    site.await_fault("data_lost", "container scratch")
    run(f"dmg system exclude --ranks {site.hosts[3].rank}")
    lost = site.files("check", count=60, container="scratch")
    assert set(lost.values()) == {errno.EIO}, lost
    assert set(re.findall(r"cold\d+", row.attempt("list-lost", cont="scratch").stdout)) == set(lost)
    assert site.files("put", count=60, container="scratch") == {}
    row.run("forget-lost", cont="scratch")
    assert site.files("check", count=60, container="scratch") == {}
    site.await_rebuild(2)
