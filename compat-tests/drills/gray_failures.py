"""Drills of the runbooks for parts that half work."""

import os
import resource
import signal
import subprocess
import time

from launcher import ask, run, wait_for
from manual import drill

#: Each such part has to be named within that time.
LIMIT_S = 60


@drill("a device is slow")
def slow_disk(site, row):
    slow = site.freezable_disks(3)
    site.start()
    # Requests get through only between two freezes.
    loop = f"until [ -e {slow}.end ]; do fsfreeze --freeze {slow}; sleep 3; fsfreeze --unfreeze {slow}; done"
    with subprocess.Popen(["sh", "-c", loop]):
        try:
            site.await_fault("slow_device", f"rank {site.hosts[3].rank} ", LIMIT_S)
            row.run("list-devices", rank=site.hosts[3].rank)
        finally:
            slow.with_suffix(".end").touch()
    site.await_rebuild(0)


@drill("large messages are lost", outage=True)
def jumbo_frames_lost(site, row):
    site.separate_addresses(4)
    site.start()
    rule = "ip daddr 10.77.0.4 meta length > 1500 drop"
    run(f"nft 'add table ip switch; add chain ip switch port {{ type filter hook input priority 0; }}; add rule ip switch port {rule}'")
    site.await_fault("port", f"rank {site.hosts[3].rank}", LIMIT_S)
    site.await_rebuild(2)
    site.await_progress()
    run("nft delete table ip switch")
    site.await_rebuild(0)


@drill("an engine is out of descriptors")
def no_descriptors(site, row):
    site.start()
    (engine,) = site.hosts[3].engines()
    _, most = resource.prlimit(engine, resource.RLIMIT_NOFILE)
    resource.prlimit(engine, resource.RLIMIT_NOFILE, (len(os.listdir(f"/proc/{engine}/fd")), most))
    site.await_fault("descriptors", f"rank {site.hosts[3].rank}", LIMIT_S)
    assert site.files("put", "later") == {}
    row.run("prlimit", pid=engine, number=most)
    site.await_rebuild(0)


@drill("a host is busy with other work")
def busy_host(site, row):
    site.start()
    version, end = site.pool()["version"], time.monotonic() + 2 * LIMIT_S
    busy = [subprocess.Popen(["sha256sum", "/dev/zero"]) for _ in range(4)]
    while time.monotonic() < end:
        health = ask("system health")
        assert health["health"] == "healthy", health
        time.sleep(1)
    for process in busy:
        process.kill()
    site.check_harmless(version)


@drill("healing is switched off")
def healing_off(site, row):
    site.start(hosts=3)
    run("dmg pool set-prop tank self_heal:exclude")
    run("dmg system set-prop self_heal:none")
    for subject in ["pool tank", "system"]:
        site.await_fault("self_heal", subject)
    assert "self_heal" in str(ask("system ok-to-stop --ranks 1")["obstacles"])
    for words in ["pool set-prop", "system set-prop", "self-heal eval"]:
        row.run(words)


@drill("a crash or a reboot")
def engine_crashes(site, row):
    site.start()
    host = site.hosts[3]
    for _ in range(3):
        (engine,) = host.engines()
        os.kill(engine, signal.SIGKILL)
        wait_for("it is started again", lambda old=engine: host.engines() not in [[], [old]])
        host.await_join()
    site.await_fault("crash", "3 time(s)")
    # The count is its server's.
    host.stop()
    host.start()
