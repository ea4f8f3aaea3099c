"""A site for a drill: hosts on loopback ports, by default each with two targets on two loop devices that hold WAL, metadata and data."""

import ctypes
import fcntl
import json
import os
import shutil
import signal
import struct
import subprocess
import time
from collections import namedtuple
from contextlib import contextmanager
from pathlib import Path

import launcher
from launcher import ask, attempt, run, wait_for
from manual import TRANSCRIPT, recorded

HEALTH_LIMIT_S = 30
CHECK_LIMIT_S = 3600
DISK_BYTES = 4 << 30
COLD_FILES = 24
HOT_FILES = 12
PROCESS_MADVISE = 440
MADV_PAGEOUT = 21
LOOP_SET_STATUS64, LOOP_GET_STATUS64 = 0x4C04, 0x4C05
# The size of struct loop_info64, and where it has the offset into the image.
LOOP_INFO_BYTES, LOOP_INFO_OFFSET_AT = 232, 24

Operation = namedtuple("Operation", "outcome file errno seconds")
#: What a host has. Without disks its pools are in memory.
Shape = namedtuple("Shape", "targets disks rack", defaults=[2, 2, ""])


def operations(text):
    return [Operation(*line.split()) for line in text.split("\n")[:-1]]


class Disk:
    """A loop device over a sparse file. It goes away with this process."""

    def __init__(self, image):
        self.image = image
        image.touch(exist_ok=False)
        os.truncate(image, DISK_BYTES)
        self.device = run(f"losetup --find --show {image}").strip()
        self.holder = os.open(self.device, os.O_RDONLY)
        run(f"losetup --detach {self.device}")

    def die(self):
        """Leaves it no capacity, in one step. A truncated image would grow again with a write in flight, into a small blank disk."""
        info = bytearray(fcntl.ioctl(self.holder, LOOP_GET_STATUS64, bytes(LOOP_INFO_BYTES)))
        struct.pack_into("Q", info, LOOP_INFO_OFFSET_AT, DISK_BYTES)
        fcntl.ioctl(self.holder, LOOP_SET_STATUS64, bytes(info))

    def enlarge(self):
        os.truncate(self.image, self.image.stat().st_size + DISK_BYTES)
        run(f"losetup --set-capacity {self.device}")

    def block_queue(self):
        """On a frozen file system only writes hang, but reads wait behind one. This one is to an unused block."""
        subprocess.Popen(f"dd if=/dev/zero of={self.device} bs=4k count=1 seek={DISK_BYTES * 7 // 8 // 4096} oflag=direct status=none".split())
        inflight = Path("/sys/block", Path(self.device).name, "inflight")
        wait_for("a write hangs", lambda: int(inflight.read_text().split()[1]) > 0)

    def flip(self, text):
        """Flips a bit wherever a text stands; whether it does anywhere."""
        fd, at, places = os.open(self.image, os.O_RDWR), 0, []
        while True:
            try:
                at = os.lseek(fd, at, os.SEEK_DATA)
            except OSError:
                break
            parts = os.pread(fd, (1 << 20) + len(text) - 1, at).split(text)
            places += [at + len(text.join(parts[:count])) for count in range(1, len(parts))]
            at += 1 << 20
        for at in places:
            os.pwrite(fd, bytes([text[0] ^ 1]), at)
        os.close(fd)
        return bool(places)


class Host(launcher.Host):
    def __init__(self, home, images, interface, variables, shape):
        super().__init__(home)
        self.images, self.disks, self.made = images, {}, 0
        self.database = home / "control/daos_control/control_raft"
        self.command[:0] = ["env", *variables]
        self.engine["fabric_iface"] = interface
        self.engine["env_vars"] += variables
        self.engine["targets"], self.rack = shape.targets, shape.rack
        self.config["fault_path"] = f"{shape.rack}/{home.name}"
        self.listed = [self.slot(slot) for slot in range(shape.disks)]
        if self.listed:
            self.config["control_metadata"] = {"path": home / "control"}
            self.engine["storage"].append({"class": "kdev", "bdev_list": self.listed, "bdev_roles": ["wal", "meta", "data"]})
        self.install()

    def install(self):
        """New hardware."""
        shutil.rmtree(self.home, ignore_errors=True)
        (self.home / "control").mkdir(parents=True)
        for slot in range(len(self.listed)):
            self.plug(slot, self.blank())

    def blank(self):
        self.made += 1
        return Disk(self.images / f"{self.home.name}-image{self.made}")

    def slot(self, slot):
        return self.home / f"disk{slot}"

    def plug(self, slot, disk):
        self.slot(slot).unlink(missing_ok=True)
        self.slot(slot).symlink_to(disk.device)
        self.disks[slot] = disk

    @contextmanager
    def paged_out(self):
        """Pauses the engine, and evicts what it has mapped of the first disk, as a host that is short of memory does."""
        (engine,) = self.engines()
        os.kill(engine, signal.SIGSTOP)
        os.fsync(self.disks[0].holder)
        lines = Path(f"/proc/{engine}/maps").read_text().splitlines()
        ranges = [line.split()[0].split("-") for line in lines if line.endswith(self.disks[0].device)]
        assert ranges, "the disk is not mapped"
        libc, process = ctypes.CDLL(None, use_errno=True), os.pidfd_open(engine)
        for start, end in ranges:
            vector = (ctypes.c_size_t * 2)(int(start, 16), int(end, 16) - int(start, 16))
            assert libc.syscall(PROCESS_MADVISE, process, vector, 1, MADV_PAGEOUT, 0) >= 0, os.strerror(ctypes.get_errno())
        os.close(process)
        yield
        os.kill(engine, signal.SIGCONT)


class Site(launcher.Cluster):
    """Hosts, the pool `tank`, its container `files` with rd_fac 1, and a program that works in that."""

    def __init__(self, top):
        super().__init__(top)
        self.images, self.load = {}, None
        self.faults, self.interfaces, self.variables = [], {}, {}
        self.shapes, self.pools, self.bought = {}, ["tank"], 0
        #: By host: more keys of its configuration.
        self.settings = {}

    def __exit__(self, *details):
        (self.top / "transcript.out").write_text("".join(TRANSCRIPT))
        super().__exit__(*details)

    def new_host(self):
        number, self.bought = self.bought, self.bought + 1
        settings = self.interfaces.get(number, "lo"), self.variables.get(number, []), self.shapes.get(number, Shape())
        host = Host(self.top / f"host{number}", self.images.get(number, self.top), *settings)
        host.config.update(self.settings.get(number, {}))
        return host

    def freezable_disks(self, number):
        """Puts a host's disks on a file system of their own; its directory."""
        slow = self.images[number] = self.top / "slow"
        slow.mkdir()
        for line in [f"truncate -s 2G {slow}.ext4", f"mkfs.ext4 -q {slow}.ext4", f"mount -o loop {slow}.ext4 {slow}"]:
            run(line)
        return slow

    def separate_addresses(self, hosts):
        """Gives the engine of host N the address 10.77.0.N+1."""
        self.interfaces = {number: f"fabric{number}" for number in range(hosts)}
        for number, name in self.interfaces.items():
            run(f"ip link add {name} up type veth peer name port{number}")
            run(f"ip link set port{number} up")
            run(f"ip address add 10.77.0.{number + 1}/32 dev {name}")

    def start(self, hosts=4, pool="--scm-size 64MiB --nvme-size 2GiB", container="", properties="rd_fac:1"):
        if self.interfaces:
            self.agent.config["include_fabric_ifaces"] = [self.interfaces[0]]
        self.boot([self.new_host() for _ in range(hosts)])
        run(f"dmg pool create tank --properties {properties} {pool}")
        wait_for("the agent answers", lambda: attempt("daos pool query tank").returncode == 0)
        run(f"daos container create tank files --type POSIX {container}")
        assert self.files("put") == {}
        self.start_load()
        self.await_health()

    def files(self, verb, prefix="cold", count=COLD_FILES, container="files", pool="tank"):
        """Writes or checks files; the errno of each that fails."""
        done = operations(attempt(f"load {verb} {pool} {container} {prefix} {count}").stdout)
        assert done and all(it.outcome != "wrong" for it in done), done
        failed = {it.file: int(it.errno) for it in done if it.outcome == "error"}
        assert failed or len(done) == count, done
        return failed

    def start_load(self):
        with open(self.top / "load.out", "a") as out, open(self.top / "load.log", "a") as log:
            self.load = subprocess.Popen(f"load run tank files hot {HOT_FILES}".split(), stdout=out, stderr=log)
        self.await_progress()

    def history(self):
        return operations((self.top / "load.out").read_text())

    def await_progress(self):
        """Until the load has read and written each of its files again, without an error."""
        before, wanted = len(self.history()), 2 * HOT_FILES + 1

        def has_progressed():
            assert self.load.poll() is None, "the load has ended"
            return [it.outcome for it in self.history()[before:][-wanted:]] == ["ok"] * wanted

        wait_for("the load goes on", has_progressed)

    def pool(self):
        return ask("pool query tank")

    def await_rebuild(self, excluded):
        def is_rebuilt():
            pool = self.pool()
            is_done = pool.get("disabled_targets") == excluded and pool["rebuild"]["state"] in ["idle", "done"]
            return is_done and not pool["rebuild"]["degraded"] and (excluded > 0 or not pool["problems"])

        wait_for(f"the pool is rebuilt, with {excluded} targets excluded", is_rebuilt)

    def await_problem(self, words):
        wait_for(f"the pool's state has {words!r}", lambda: any(words in it["text"] for it in self.pool().get("problems", [])))

    def await_fault(self, kind, words="", limit_s=HEALTH_LIMIT_S):
        """To be called right after a fault: `dmg system health` has to name it in time, with a remedy, and to fail."""

        def is_named():
            done = attempt("dmg -j system health")
            found = [it for it in json.loads(done.stdout)["response"]["conditions"] if it["kind"] == kind and it["remedy"]]
            return done.returncode == 1 and any(words in f"{it['subject']}: {it['detail']}" for it in found)

        began = time.monotonic()
        wait_for(f"the health has {kind} {words}", is_named, limit_s)
        self.faults.append(f"{kind} after {time.monotonic() - began:.0f} s")
        recorded("dmg system health")

    def check_harmless(self, version):
        """For an event that must be no fault: the pool map still has this version."""
        assert self.pool()["version"] == version, "a target was excluded"
        self.faults.append("no fault")

    def check_ready(self):
        """For the end of a planned change."""
        wait_for("the pool is ready", lambda: self.pool().get("state") == "Ready")
        self.faults.append("ready")

    def await_health(self, limit_s=3 * HEALTH_LIMIT_S):
        wait_for("the system is healthy", lambda: attempt("dmg system health").returncode == 0, limit_s)

    def finish(self, outage):
        """Checks all data and the health; the longest pause of the load. Only in an outage may its operations have failed."""
        self.await_progress()
        self.load.kill()
        history = self.history()
        bad = [it for it in history if it.outcome == "wrong" or (it.outcome == "error" and not outage)]
        assert not bad, f"the load has seen {bad[:5]}"
        assert self.files("check") == {}
        checked = subprocess.run(["daos", "container", "check", "tank", "files"], capture_output=True, timeout=CHECK_LIMIT_S, check=False)
        assert checked.returncode == 0, checked
        assert self.faults, "the drill has to call await_fault"
        self.await_health()
        return max(float(it.seconds) for it in history)
