"""The file systems that are compared. Each has three servers in one directory, survives the loss of one, and is mounted by FUSE.

They are started in namespaces of their own, with loopback as the only network, and end with them.
"""

import os
import subprocess
import time
import uuid
from collections.abc import Callable
from pathlib import Path

SERVERS = 3
START_TIMEOUT_S = 200


def run(*command: str | Path) -> None:
    subprocess.run(command, check=True)


def wait_until(what: str, holds: Callable[[], bool]) -> None:
    deadline = time.monotonic() + START_TIMEOUT_S
    while not holds():
        if time.monotonic() > deadline:
            raise TimeoutError(f"not within {START_TIMEOUT_S} s: {what}")
        time.sleep(0.5)


def write_settings(file: Path, settings: dict[str, object], heading: str = "") -> Path:
    file.write_text(heading + "".join(f"{key}={value}\n" for key, value in settings.items()))
    return file


def start_engines(directory: Path, count: int, *, on_ssd: bool) -> None:
    variables = directory / "variables"
    home = directory / "daos"
    home.mkdir()
    sizes = ["--engines", str(count), "--targets", "1"]
    if on_ssd:
        sizes += ["--size", "1G", "--data-size", "4G", "--md-on-ssd"]
    else:
        sizes += ["--size", "2G", "--data-size", "0"]
        run("mount", "-t", "tmpfs", "-o", "huge=always,mode=0700", "tmpfs", home)
    tell = ["sh", "-c", 'env -0 >"$0.new" && mv "$0.new" "$0" && exec sleep infinity', str(variables)]
    server = subprocess.Popen(["daos_server", "dev", *sizes, "--dir", home, "--", *tell])
    wait_until("daos_server is up", lambda: variables.exists() or server.poll() is not None)
    for assignment in filter(None, variables.read_text().split("\0")):
        name, _, value = assignment.partition("=")
        os.environ[name] = value


def create_redundant_container() -> str:
    run("daos", "container", "create", "dev", "bench", "--type=POSIX", "--properties=rd_lvl:rank,rd_fac:1")
    return "bench"


def start_daos(directory: Path) -> list[str]:
    """Like the others, it returns the command that mounts, without the mount point."""
    start_engines(directory, SERVERS, on_ssd=True)
    return ["dfuse", "--pool=dev", f"--container={create_redundant_container()}"]


def start_daos_with_write_back(directory: Path) -> list[str]:
    return [*start_daos(directory), "--enable-wb-cache"]


def start_ceph(directory: Path) -> list[str]:
    cluster = str(uuid.uuid4())
    monitor = "v2:127.0.0.1:3300"
    settings: dict[str, object] = {
        "fsid": cluster,
        "mon_host": monitor,
        "public_addr": "127.0.0.1",
        "run_dir": directory,
        "crash_dir": directory,
        "log_file": directory / "$name.log",
        "mon_cluster_log_file": directory / "cluster.log",
        "mon_data_avail_crit": 1,
        "osd_pool_default_size": 2,
        "osd_pool_default_pg_autoscale_mode": "off",
        "osd_crush_chooseleaf_type": 0,
        "osd_memory_target": 1_500_000_000,
        "bluestore_block_size": 4 << 30,
        "bluestore_block_preallocate_file": "true",
        **{f"auth_{party}_required": "none" for party in ("cluster", "service", "client")},
        **{f"{daemon}_data": directory / "$name" for daemon in ("mon", "osd", "mds")},
    }
    os.environ["CEPH_CONF"] = str(write_settings(directory / "ceph.conf", settings, "[global]\n"))
    run("monmaptool", "--create", "--addv", "a", f"[{monitor}]", "--fsid", cluster, directory / "monmap")
    run("ceph-mon", "-i", "a", "--mkfs", "--monmap", directory / "monmap")
    run("ceph-mon", "-i", "a")
    for number in map(str, range(SERVERS)):
        (directory / f"osd.{number}").mkdir()
        run("ceph", "osd", "create")
        run("ceph-osd", "-i", number, "--mkfs")
        run("ceph-osd", "-i", number)
    run("ceph", "osd", "pool", "create", "data", "16")
    run("ceph", "osd", "pool", "create", "meta", "8")
    run("ceph", "fs", "new", "fs", "meta", "data")
    (directory / "mds.a").mkdir()
    run("ceph-mds", "-i", "a")
    wait_until("the MDS is active", lambda: b"active" in subprocess.check_output(["ceph", "mds", "stat"]))
    return ["ceph-fuse"]


def start_moosefs(directory: Path) -> list[str]:
    # Its servers refuse 127.0.0.1.
    address = "192.0.2.1"
    run("ip", "address", "add", f"{address}/32", "dev", "lo")

    def start(program: str, home: Path, **settings: object) -> None:
        settings.update(WORKING_USER="root", WORKING_GROUP="root", NICE_LEVEL=0, DATA_PATH=home)
        run(program, "-c", write_settings(home / "settings", settings), "start")

    (directory / "metadata.mfs").write_text("MFSM NEW")
    (directory / "exports").write_text("* / rw,alldirs,admin,maproot=0:0\n")
    start("mfsmaster", directory, EXPORTS_FILENAME=directory / "exports")
    for number in range(SERVERS):
        home = directory / f"server{number}"
        (home / "disk").mkdir(parents=True)
        (home / "disks").write_text(f"{home / 'disk'}\n")
        start("mfschunkserver", home, HDD_CONF_FILENAME=home / "disks", MASTER_HOST=address, CSSERV_LISTEN_PORT=9500 + number)
    # Until they have registered, the first write would wait.
    time.sleep(8)
    return ["mfsmount", "-H", address, "-o", "mfsnice=0"]


SYSTEMS = {"daos": start_daos, "write-back": start_daos_with_write_back, "cephfs": start_ceph, "moosefs": start_moosefs}
PACKAGES = {
    "cephfs": ["ceph-common", "ceph-fuse", "ceph-mds", "ceph-mon", "ceph-osd"],
    "moosefs": ["moosefs-chunkserver", "moosefs-client", "moosefs-master"],
}
