"""Drills of the runbooks that find out who has done what, and what uses a pool."""

import json
import os
import re
import urllib.request

from launcher import reserve_port, run, wait_for
from manual import drill

MIB = 1 << 20


def metric(site, name, label=""):
    """The sum of its series on all hosts."""
    total = 0
    for host in site.hosts:
        with urllib.request.urlopen(f"http://127.0.0.1:{host.config['telemetry_port']}/metrics") as page:
            total += sum(map(float, re.findall(rf"^engine_pool_{name}{{.*{label}.*}} (\S+)$", page.read().decode(), re.MULTILINE)))
    return total


@drill("a pool fills up")
def space_by_container(site, row):
    site.settings = {number: {"telemetry_port": reserve_port()} for number in range(3)}
    site.start(hosts=3)
    site.load.kill()
    run("daos container create tank large --type POSIX --file-oclass EC_2P1G1")
    mount = site.top / "mount"
    mount.mkdir()
    run(f"dfuse --disable-caching {mount} tank large")
    written = metric(site, "xferred_update")
    (mount / "file").write_bytes(os.urandom(8 * MIB))
    assert 8 * MIB <= metric(site, "xferred_update") - written < 13 * MIB

    row.run("pool query")
    tier, inodes = site.pool()["tier_stats"][0], os.statvfs(mount)
    assert abs(inodes.f_ffree / inodes.f_files - tier["free"] / tier["total"]) < 0.02, (inodes, tier)
    run(f"umount {mount}")
    assert re.search(r"large .* 1[23](\.\d+)? Mi?B", row.run("container list"))
    uuid = json.loads(run("daos -j container query tank large"))["response"]["container_uuid"]
    wait_for("the metrics have it", lambda: 12 * MIB <= metric(site, "container_used_bytes", uuid) < 13 * MIB)
    for name in ["vos_wal_wal_sz", "checkpoint_dirty_chunks", "vos_aggregation_obj_scanned"]:
        wait_for(f"{name} has a value", lambda name=name: metric(site, name) > 0)
    site.start_load()
    site.check_ready()


@drill("a container is gone, or has changed hands")
def audit_log(site, row):
    site.start(hosts=3)
    run("dmg server set-logmasks --masks ERR")
    actions = {
        "created": "create tank box --type POSIX",
        None: "create-snap tank box --snap before",
        "rolled back": "rollback tank box --snap before",
        "destroyed snapshots": "destroy-snap tank box --snap before",
        "changed the ACL": "update-acl tank box --entry A::EVERYONE@:r",
        "changed the owner": "set-owner tank box --user nobody@",
        "destroyed container": "destroy tank box",
    }
    for command in actions.values():
        run(f"daos container {command}")
    assert "tank" in row.run("pool list")
    for action in filter(None, actions):
        pattern = re.compile(rf'audit: "root@" on ".+" {action} .*"box"')
        wait_for(f"{action} is logged", lambda it=pattern: any(it.search(host.engine["log_file"].read_text()) for host in site.hosts))
    site.check_ready()
