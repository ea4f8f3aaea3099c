"""A site for a drill: hosts on loopback ports, each with two targets on two loop devices that hold WAL, metadata and data."""

import ctypes
import fcntl
import json
import os
import shlex
import shutil
import signal
import struct
import subprocess
import time
from collections import namedtuple
from contextlib import contextmanager
from pathlib import Path

LIMIT_S = 180
HEALTH_LIMIT_S = 30
DISK_BYTES = 4 << 30
COLD_FILES = 24
HOT_FILES = 12
INSECURE = "transport_config: {allow_insecure: true}\n"
PROCESS_MADVISE = 440
MADV_PAGEOUT = 21
LOOP_SET_STATUS64, LOOP_GET_STATUS64 = 0x4C04, 0x4C05
# The size of struct loop_info64, and where it has the offset into the image.
LOOP_INFO_BYTES, LOOP_INFO_OFFSET_AT = 232, 24

Operation = namedtuple("Operation", "outcome file errno seconds")


def attempt(line):
    return subprocess.run(shlex.split(line), capture_output=True, text=True, timeout=LIMIT_S, check=False)


def run(line):
    done = attempt(line)
    assert done.returncode == 0, f"{line}: {done.stdout}{done.stderr}"
    return done.stdout


def ask(line):
    """The response of a dmg command; empty if it fails."""
    return json.loads(attempt(f"dmg -j {line}").stdout or "{}").get("response") or {}


def wait_for(what, holds, limit_s=LIMIT_S):
    began = time.monotonic()
    while not (found := holds()):
        assert time.monotonic() - began < limit_s, f"not after {limit_s} s: {what}"
        time.sleep(0.3)
    return found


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


class Host:
    def __init__(self, top, number, images, interface, variables):
        self.interface, self.variables = interface, variables
        self.number, self.home, self.images = number, top / f"host{number}", images
        self.address, self.config = f"127.0.0.1:{10001 + number}", self.home / "server.yml"
        self.database = self.home / "control/daos_control/control_raft"
        self.server, self.disks, self.made = None, {}, 0
        self.install()

    def install(self):
        """New hardware."""
        shutil.rmtree(self.home, ignore_errors=True)
        for name in ["run", "scm", "control"]:
            (self.home / name).mkdir(parents=True)
        for slot in [0, 1]:
            self.plug(slot, self.blank())
        self.config.write_text(f"""
port: {10001 + self.number}
mgmt_svc_replicas: ['127.0.0.1:10001', '127.0.0.1:10002', '127.0.0.1:10003']
control_iface: lo
fault_path: /host{self.number}
provider: ofi+tcp
socket_dir: {self.home}/run
control_log_file: {self.home}/server.log
control_metadata: {{path: {self.home}/control}}
system_ram_reserved: 1
engine_auto_restart_min_delay: 0
transport_config: {{allow_insecure: true}}
engines:
- targets: 2
  fabric_iface: {self.interface}
  fabric_iface_port: {31000 + 100 * self.number}
  log_file: {self.home}/engine.log
  log_mask: INFO
  env_vars: {["DAOS_REBUILD_DELAY=5", *self.variables]}
  storage:
  - {{class: ram, scm_mount: {self.home}/scm, scm_size: 4}}
  - {{class: kdev, bdev_list: [{self.slot(0)}, {self.slot(1)}], bdev_roles: [wal, meta, data]}}
""")

    def blank(self):
        self.made += 1
        return Disk(self.images / f"host{self.number}-image{self.made}")

    def slot(self, slot):
        return self.home / f"disk{slot}"

    def plug(self, slot, disk):
        self.slot(slot).unlink(missing_ok=True)
        self.slot(slot).symlink_to(disk.device)
        self.disks[slot] = disk

    def boot(self):
        """Its memory tier is mounted in a namespace of its own, so that it is empty after a crash."""
        line = f"unshare --mount --ipc env {' '.join(self.variables)} daos_server start -o {self.config}"
        with open(self.home / "out.log", "a") as log:
            self.server = subprocess.Popen(line.split(), stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def engines(self):
        lists = Path(f"/proc/{self.server.pid}/task").glob("*/children")
        return [int(pid) for children in lists for pid in children.read_text().split()]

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

    def crash(self):
        engines = self.engines()
        for pid in [self.server.pid, *engines]:
            os.kill(pid, signal.SIGKILL)
        self.server.wait()
        wait_for("the engine has ended", lambda: not any(Path(f"/proc/{pid}").exists() for pid in engines))

    def member(self):
        return next((it for it in ask("system query -v").get("members") or [] if it["addr"] == self.address), {})

    def await_join(self):
        wait_for(f"host {self.number} has joined", lambda: self.member().get("state", "").lower() == "joined")
        self.rank = self.member()["rank"]

    def await_server(self):
        wait_for("a server answers", lambda: attempt(f"dmg storage scan -l {self.address}").returncode == 0)


class Site:
    """Hosts, the pool `tank`, its container `files` with rd_fac 1, and a program that works in that."""

    def __init__(self, top):
        self.top, self.hosts, self.images, self.load = top, [], {}, None
        self.faults, self.interfaces, self.variables = [], {}, {}

    def start(self, hosts=4, pool="--scm-size 64MiB --nvme-size 2GiB", container=""):
        top = self.top
        self.hosts = [
            Host(top, number, self.images.get(number, top), self.interfaces.get(number, "lo"), self.variables.get(number, []))
            for number in range(hosts)
        ]
        addresses = [host.address for host in self.hosts]
        (top / "control.yml").write_text(f"hostlist: {addresses}\n{INSECURE}")
        os.environ.update(DAOS_CONTROL_CONFIG=f"{top}/control.yml", DAOS_AGENT_DRPC_DIR=str(top))
        for step in [Host.boot, Host.await_server]:
            for host in self.hosts:
                step(host)
        run("dmg storage format")
        for host in self.hosts:
            host.await_join()
        self.start_agent(addresses[:3])
        run(f"dmg pool create tank --properties rd_fac:1 {pool}")
        wait_for("the agent answers", lambda: attempt("daos pool query tank").returncode == 0)
        run(f"daos container create tank files --type POSIX {container}")
        assert self.files("put") == {}
        self.start_load()
        self.await_health()

    def start_agent(self, access_points):
        top, config = self.top, self.top / "agent.yml"
        interfaces = f"include_fabric_ifaces: [{self.interfaces[0]}]\n" if self.interfaces else ""
        config.write_text(f"access_points: {access_points}\nruntime_dir: {top}\nlog_file: {top}/agent.log\n{INSECURE}{interfaces}")
        self.agent = subprocess.Popen(["daos_agent", "-o", config, "start"], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

    def files(self, verb, prefix="cold", count=COLD_FILES, container="files"):
        """Writes or checks files; the errno of each that fails."""
        done = operations(attempt(f"load {verb} tank {container} {prefix} {count}").stdout)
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

    def await_fault(self, kind, words=""):
        """To be called right after a fault: `dmg system health` has to name it in time, with a remedy, and to fail."""

        def is_named():
            done = attempt("dmg -j system health")
            found = [it for it in json.loads(done.stdout)["response"]["conditions"] if it["kind"] == kind and it["remedy"]]
            return done.returncode == 1 and any(words in f"{it['subject']}: {it['detail']}" for it in found)

        began = time.monotonic()
        wait_for(f"the health has {kind} {words}", is_named, HEALTH_LIMIT_S)
        self.faults.append(f"{kind} after {time.monotonic() - began:.0f} s")

    def check_harmless(self, version):
        """For an event that must be no fault: the pool map still has this version."""
        assert self.pool()["version"] == version, "a target was excluded"
        self.faults.append("no fault")

    def await_health(self):
        wait_for("the system is healthy", lambda: attempt("dmg system health").returncode == 0, 3 * HEALTH_LIMIT_S)

    def finish(self, outage):
        """Checks all data and the health; the longest pause of the load. Only in an outage may its operations have failed."""
        self.await_progress()
        self.load.kill()
        history = self.history()
        bad = [it for it in history if it.outcome == "wrong" or (it.outcome == "error" and not outage)]
        assert not bad, f"the load has seen {bad[:5]}"
        assert self.files("check") == {}
        run("daos container check tank files")
        assert self.faults, "the drill has to call await_fault"
        self.await_health()
        return max(float(it.seconds) for it in history)
