"""Planned changes of a site, by the commands of their runbooks. The drills and the lives of a site share them."""

import re

from launcher import reserve_port, wait_for
from manual import runbooks

UUID = r"[0-9a-f]{8}-[0-9a-f-]{27}"


def device(runbook, host, states):
    """The UUID of a host's device in one of these states."""

    def find():
        entries = re.split(f"({UUID})", runbook.run("list-devices", rank=host.rank))[1:]
        return next((uuid for uuid, rest in zip(entries[::2], entries[1::2]) if re.search(states, rest)), None)

    return wait_for(f"a device is {states}", find)


def replace_device(runbook, host, old, slot):
    host.plug(slot, host.blank())
    said = runbook.run("replace nvme", host=host.address, old=old, new=device(runbook, host, "NEW"))
    assert "WARNING" not in said, said


def shut_down(runbook, host):
    runbook.repeat("ok-to-stop", host=host.address)
    runbook.run("system stop", host=host.address)
    host.stop()


def boot(host):
    host.start()
    host.await_join()


def add_host(site, host=None):
    runbook, host = runbooks()["a host is added"], host or site.new_host()
    host.config["mgmt_svc_replicas"] = site.hosts[0].config["mgmt_svc_replicas"]
    site.hosts.append(host)
    site.write_hostlist()
    host.start()
    host.await_server()
    runbook.run("format", host=host.address)
    host.await_join()
    runbook.run("system query", host=host.address)
    for pool in site.pools:
        runbook.run("extend", pool=pool, ranks=host.rank)
    return host


def maintain_host(host):
    runbook = runbooks()["a host needs maintenance"]
    runbook.run("drain", host=host.address)
    shut_down(runbook, host)
    boot(host)
    runbook.run("reintegrate", host=host.address)


def retire_host(site, host):
    runbook = runbooks()["a host is retired"]
    runbook.run("drain", host=host.address)
    runbook.repeat("ok-to-stop", host=host.address)
    host.stop()
    runbook.run("system exclude", host=host.address)
    site.hosts.remove(host)
    site.write_hostlist()


def renumber_host(site, host):
    rank = host.rank
    shut_down(runbooks()["a host gets another address"], host)
    host.config["port"], host.engine["fabric_iface_port"] = reserve_port(), reserve_port()
    host.address = f"127.0.0.1:{host.config['port']}"
    site.write_hostlist()
    boot(host)
    assert host.rank == rank


def add_device(site, host):
    runbook, slot = runbooks()["a device is added"], len(host.listed)
    shut_down(runbook, host)
    host.plug(slot, host.blank())
    host.listed.append(host.slot(slot))
    boot(host)
    site.await_health()
    uuid = device(runbook, host, "NEW")
    runbook.run("add nvme", host=host.address, new=uuid)
    assert re.search(rf"{uuid}.*wal +\d", runbook.run("list-devices", rank=host.rank)), "it has no target"
