"""Lives of a site on real daemons: random steps of the runbooks on unequal hosts in three racks, under a load that verifies.

After each step a host or a rack fails, and returns. No byte may be wrong and no operation may fail. Health has to name each failure,
and once it is silent, all targets have to take writes.

lives.py lists the seeds; lives.py SEED DIRECTORY runs one, inside of the namespaces of run.sh.
"""

import os
import random
import sys
import time
from pathlib import Path

import procedures
from cluster import Shape, Site
from launcher import LIMIT_S, ask, attempt, run, wait_for
from manual import TRANSCRIPT, runbooks

STEPS = int(os.environ.get("STEPS", "30"))
RACKS = ["/rack0", "/rack1", "/rack2"]
#: The first hosts have the management service, and keep their addresses.
REPLICAS = 3
FILES = 6


class Life:
    def __init__(self, site, seed):
        self.site, self.random = site, random.Random(seed)
        #: By pool: MiB of each tier on a target.
        self.sizes = {"tank": [24, 1024]}
        self.containers = []

    def begin(self):
        for number in range(2 * len(RACKS)):
            self.order_host(number, RACKS[number % len(RACKS)])
        most = max(shape.targets for shape in self.site.shapes.values())
        self.site.start(hosts=len(self.site.shapes), pool=f"--scm-size {24 * most}MiB --nvme-size {most}GiB")
        self.new_probe("tank")

    def order_host(self, number, rack):
        self.site.shapes[number] = Shape(self.random.randint(1, 3), 1, rack)
        self.site.variables[number] = ["DAOS_MD_CAP=16"]

    def rack(self, name):
        return [host for host in self.site.hosts if host.rack == name]

    def rank_sizes(self, pool):
        most = max(host.engine["targets"] for host in self.site.hosts)
        return [f"{mib * most}MiB" for mib in self.sizes[pool]]

    def step(self):
        """Takes one that leaves each rack two or three hosts; its name."""
        site, pool = self.site, self.random.choice(self.site.pools)
        host, other = self.random.choice(site.hosts), self.random.choice(site.hosts[REPLICAS:])
        steps = {
            "add": (2 * (len(self.rack(host.rack)) < 3), lambda: self.add(host.rack)),
            "drain": (1, lambda: procedures.maintain_host(host)),
            "retire": (6 * (len(self.rack(other.rack)) > 2), lambda: procedures.retire_host(site, other)),
            "replace": (1, lambda: self.replace(host)),
            "renumber": (1, lambda: procedures.renumber_host(site, other)),
            "disk": (len(host.listed) < host.engine["targets"], lambda: procedures.add_device(site, host)),
            "resize": (self.sizes[pool][0] < 48, lambda: self.resize(pool)),
            "pool": (len(site.pools) < 2, self.new_pool),
            "container": (1, lambda: self.new_container(pool)),
        }
        (name,) = self.random.choices(list(steps), [weight for weight, _ in steps.values()])
        TRANSCRIPT.append(f"# {time.strftime('%T')} {name}\n")
        steps[name][1]()
        return name

    def add(self, rack):
        self.order_host(self.site.bought, rack)
        procedures.add_host(self.site)

    def replace(self, host):
        runbook = runbooks()["a host has lost its storage"]
        host.kill()
        for pool in self.site.pools:
            wait_for(f"{pool} is rebuilt", lambda pool=pool: is_rebuilt(pool, host.engine["targets"]))
        host.install()
        host.start()
        host.await_server()
        runbook.run("format", host=host.address)
        host.await_join()
        for pool in self.site.pools:
            runbook.run("reintegrate", pool=pool, rank=host.rank)

    def resize(self, pool):
        self.sizes[pool] = [mib and mib + 4 for mib in self.sizes[pool]]
        meta, data = self.rank_sizes(pool)
        run(f"dmg pool resize {pool} --scm-size {meta}" + (f" --nvme-size {data}" if self.sizes[pool][1] else ""))

    def new_pool(self):
        self.sizes["second"] = [24, 0]
        run(f"dmg pool create second --properties rd_fac:1 --scm-size {self.rank_sizes('second')[0]}")
        self.site.pools.append("second")
        self.new_probe("second")
        self.new_container("second")

    def new_probe(self, pool):
        """Each of its large files has a chunk in every group, and so on all targets but at most one."""
        run(f"daos container create {pool} probe --type POSIX --file-oclass RP_2GX --chunk-size 8KiB")

    def new_container(self, pool):
        self.containers.append({"pool": pool, "container": f"box{len(self.containers)}"})
        run("daos container create {pool} {container} --type POSIX".format(**self.containers[-1]))
        assert self.site.files("put", count=FILES, **self.containers[-1]) == {}

    def read_all(self):
        assert self.site.files("check") == {}
        for container in self.containers:
            assert self.site.files("check", count=FILES, **container) == {}, container

    def settle(self):
        """Waits for health, which has to mean that writes work."""
        self.site.await_health(LIMIT_S)
        for pool in self.site.pools:
            assert self.site.files("put", f"on{self.site.bought}.", FILES, "probe", pool) == {}, "though it is healthy"
            wait_for(f"{pool} is whole", lambda pool=pool: is_rebuilt(pool, 0))
        bad = [it for it in self.site.history() if it.outcome != "ok"]
        assert not bad, f"the load has seen {bad[:5]}"

    def fail_domain(self):
        """For a moment, or until the pools have gone on without it."""
        host = self.random.choice(self.site.hosts)
        hosts = self.random.choice([[host], self.rack(host.rack)])
        TRANSCRIPT.append(f"# {time.strftime('%T')} ranks {[host.rank for host in hosts]} fail\n")
        for host in hosts:
            host.kill()
        assert attempt("dmg system health").returncode != 0, "it is healthy without a host"
        if self.random.random() < 0.5:
            self.read_all()
            assert self.site.files("put", "without", FILES) == {}
        for host in hosts:
            host.start()


def is_rebuilt(label, excluded):
    pool = ask(f"pool query {label}")
    return pool and pool["disabled_targets"] == pool["retired_targets"] + excluded and pool["rebuild"]["state"] != "busy"


def live(seed, top):
    began, steps = time.monotonic(), []
    with Site(top) as site:
        life = Life(site, seed)
        life.begin()
        for _ in range(STEPS):
            steps.append(life.step())
            life.settle()
            life.fail_domain()
            life.settle()
        life.read_all()
        site.check_ready()
        pause = site.finish(outage=False)
    print(f"life {seed}: {len(site.history())} operations, the longest {pause:.1f} s; {time.monotonic() - began:.0f} s in all;", *steps)


if len(sys.argv) > 1:
    live(int(sys.argv[1]), Path(sys.argv[2]))
else:
    first = int(os.environ.get("FIRST", "1"))
    print(*range(first, first + int(os.environ.get("SEEDS", "10"))))
