"""Upstream DAOS as a peer: engines of one target each, an agent, the pool `dev` and the POSIX container `dev`.

It needs root in namespaces of its own (see `compare.py`), and ends with them. With `disable_hugepages`, daos_server leaves the
host's devices and settings alone. `upstream_shim.c` has what upstream's configuration can't express.
"""

import json
import os
import subprocess
from pathlib import Path

from systems import run, wait_until

CONTROL_ADDRESS = "127.0.0.1:10001"
FIRST_FABRIC_PORT = 31000
PORTS_PER_ENGINE = 100
SYSTEM_THREAD_NICE = 19
INSECURE = {"transport_config": {"allow_insecure": True}}
# The least that upstream accepts.
TMPFS_GIB = 4
POOL_SERVICE_MIB = 128
# 4 GiB of data, 1 GiB of metadata, a WAL of twice that, and the pool service.
DISK_GIB = 8
POOL_ON_SSD = ["--meta-size=1GiB", "--data-size=4GiB"]
POOL_IN_MEMORY = ["--scm-size=2GiB"]


def start(prefix: Path, directory: Path, engines: int, *, on_ssd: bool) -> None:
    """Starts the upstream in `prefix` on the caller's CPUs, and points `os.environ` at it.

    The prefix must also hold the headers of Argobots and SPDK. With `on_ssd`, keep clients off the CPU that takes the disk's
    interrupts: they spin, and each write then takes a timer tick to complete.
    """
    home = directory / "upstream"
    home.mkdir()
    os.environ["PATH"] = f"{prefix}/bin:{os.environ['PATH']}"
    os.environ["LD_LIBRARY_PATH"] = f"{prefix}/lib64:{prefix}/lib64/daos_srv"
    os.environ["DAOS_AGENT_DRPC_DIR"] = str(home)
    # Clients would log to their standard output.
    os.environ["D_LOG_FILE"] = str(home / "client.log")
    shim = home / "shim.so"
    # Upstream installs the headers of SPDK in the second.
    headers = [f"-I{prefix}/include", f"-I{prefix}/include/daos_srv"]
    run("cc", "-O2", "-Wall", "-shared", "-fPIC", *headers, "-o", shim, Path(__file__).with_name("upstream_shim.c"))
    # The inherited sysfs lists the host's network interfaces.
    run("mount", "-t", "sysfs", "-o", "ro", "sysfs", "/sys")

    settings = server_settings(home, [engine_settings(home, number, shim, on_ssd=on_ssd) for number in range(engines)])
    if on_ssd:
        settings["control_metadata"] = {"path": home / "control"}
    server = subprocess.Popen(["daos_server", "start", "--auto-format", "-o", write_json(home / "server.yml", settings)])
    wait_until("upstream's engines have joined", lambda: joined_engines(server, home) == engines)
    subprocess.Popen(["daos_agent", "-o", write_json(home / "agent.yml", agent_settings(home))])

    control = write_json(home / "dmg.yml", {"hostlist": [CONTROL_ADDRESS], **INSECURE})
    run("dmg", "-o", control, "pool", "create", "dev", "--properties=rd_fac:0", *(POOL_ON_SSD if on_ssd else POOL_IN_MEMORY))
    wait_until("upstream's agent listens", (home / "daos_agent.sock").exists)
    run("daos", "container", "create", "dev", "dev", "--type=POSIX")
    # Not earlier: the thread that allocates the pool would inherit the priority, and starve.
    renice_system_threads()


def server_settings(home: Path, engines: list[dict[str, object]]) -> dict[str, object]:
    return {
        "mgmt_svc_replicas": [CONTROL_ADDRESS],
        "control_iface": "lo",
        "provider": "ofi+tcp",
        "socket_dir": home,
        "control_log_file": home / "server.log",
        "disable_hugepages": True,
        "disable_hotplug": True,
        "disable_vmd": True,
        "system_ram_reserved": 1,
        "engines": engines,
        **INSECURE,
    }


def engine_settings(home: Path, number: int, shim: Path, *, on_ssd: bool) -> dict[str, object]:
    directory = home / f"engine{number}"
    directory.mkdir()
    variables = [f"LD_PRELOAD={shim}", "DAOS_TARGET_OVERSUBSCRIBE=1", f"DAOS_MD_CAP={POOL_SERVICE_MIB}"]
    storage = [{"class": "ram", "scm_mount": directory / "tmpfs", "scm_size": TMPFS_GIB}]
    if on_ssd:
        disk = directory / "disk"
        run("fallocate", f"--length={DISK_GIB}GiB", disk)
        config = write_json(directory / "spdk.json", spdk_settings(disk))
        variables += [f"SHIM_DISK={disk}", f"SHIM_SPDK_CONFIG={config}", f"RUNTIME_DIRECTORY={directory}"]
        storage.append({"class": "file", "bdev_list": [disk], "bdev_size": DISK_GIB, "bdev_roles": ["wal", "meta", "data"]})
    else:
        # Both are faster than the defaults: transparent huge pages on this mount, and no msync, which has no effect on tmpfs.
        storage[0]["scm_hugepages_disabled"] = False
        variables += ["PMEM_IS_PMEM_FORCE=1", "PMEM_NO_FLUSH=1"]
    return {
        "targets": 1,
        "nr_xs_helpers": 0,
        "first_core": 0,
        "fabric_iface": "lo",
        "fabric_iface_port": FIRST_FABRIC_PORT + number * PORTS_PER_ENGINE,
        "log_file": directory / "log",
        "log_mask": "ERR",
        "env_vars": variables,
        "env_pass_through": ["LD_LIBRARY_PATH"],
        "storage": storage,
    }


def spdk_settings(disk: Path) -> dict[str, object]:
    # The engine takes the roles from the end of the name: 7 is WAL, metadata and data.
    device = {"method": "bdev_aio_create", "params": {"name": "AIO_bench_0_1_7", "filename": disk, "block_size": 4096}}
    return {"daos_data": {"config": []}, "subsystems": [{"subsystem": "bdev", "config": [device]}]}


def agent_settings(home: Path) -> dict[str, object]:
    return {
        "access_points": [CONTROL_ADDRESS],
        "runtime_dir": home,
        "log_file": home / "agent.log",
        "fabric_ifaces": [{"numa_node": 0, "devices": [{"iface": "lo", "domain": "lo"}]}],
        **INSECURE,
    }


def joined_engines(server: subprocess.Popen[bytes], home: Path) -> int:
    """By the log, since `dmg system query` backs off for seconds while the server starts."""
    log = home / "server.log"
    text = log.read_text() if log.exists() else ""
    if server.poll() is not None or "engine_died" in text:
        raise RuntimeError("upstream's server or one of its engines has ended")
    return text.count("started on rank")


def renice_system_threads() -> None:
    for line in subprocess.check_output(["ps", "-eLo", "tid=,comm="], text=True).splitlines():
        thread, name = line.split(maxsplit=1)
        if name.startswith("daos_sys"):
            os.setpriority(os.PRIO_PROCESS, int(thread), SYSTEM_THREAD_NICE)


def write_json(file: Path, settings: dict[str, object]) -> Path:
    """JSON also serves where upstream expects YAML."""
    file.write_text(json.dumps(settings, default=str))
    return file
