"""kvcache.py SYSTEM DIRECTORY: one round of an L2 adapter of LMCache on one engine in memory: ours, or one for files on dfuse.

One process stores chunks, and another, on a new mount, looks them up and loads them, as a second server would. MiB per second go
to DIRECTORY/figures.json. `compare.py` runs this in new namespaces, and LMCACHE_PYTHON names a Python that has LMCache.
"""

import json
import os
import subprocess
import sys
from pathlib import Path

from clients import Clients
from systems import run, wait_until
from tables import TOP

CHUNK_MIB = [1, 16]
#: More than a round stores.
USED_MIB = 1536


def free_bytes() -> int:
    return json.loads(subprocess.check_output(["daos", "--json", "pool", "query", "dev"]))["response"]["tier_stats"][0]["free"]


def use_memory_once(clients: Clients) -> None:
    """As in a cache that is in service. The engine's first write to a page costs several times a transfer, for every adapter."""
    before = free_bytes()
    run("daos", "container", "create", "dev", "scratch", "--type=POSIX")
    run(clients.directory / "transfers", "dev", "scratch", "write", *map(str, [1 << 20, 8, USED_MIB << 20, 1]))
    run("daos", "container", "destroy", "dev", "scratch")
    wait_until("the space is free", lambda: free_bytes() > 0.99 * before)


def main(system: str, directory: Path) -> None:
    use_memory_once(Clients(system, directory, 1, on_ssd=False))
    run("daos", "container", "create", "dev", "kv", "--type=PYTHON")
    point = directory / "mount"
    point.mkdir()
    adapter: dict[str, object] = {"type": system, "base_path": str(point)}
    if system == "daos":
        params = {"pool": "dev", "container": "kv", "quota_gb": 2}
        adapter = {"type": "plugin", "module_path": "pydaos.lmcache", "class_name": "DaosL2Adapter", "adapter_params": params}
    client = [os.environ["LMCACHE_PYTHON"], "-B", str(Path(__file__).with_name("kvcache_client.py")), json.dumps(adapter)]
    environment = {**os.environ, "PYTHONPATH": str(TOP / "pydaos/src"), "DO_NOT_TRACK": "1"}
    figures = {}
    for size in CHUNK_MIB:
        for phase in ("store", "load"):
            run("dfuse", "--pool=dev", "--container=dev", point)
            figures[f"{phase}, chunks of {size} MiB"] = float(subprocess.check_output([*client, phase, str(size)], env=environment))
            run("fusermount3", "-u", point)
    (directory / "figures.json").write_text(json.dumps(figures))


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]))
