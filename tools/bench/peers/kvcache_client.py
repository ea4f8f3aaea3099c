"""kvcache_client.py ADAPTER store|load CHUNK_MIB: prints the MiB per second of the L2 adapter that LMCache makes of this JSON.

Two batches are submitted at a time, as by two requests. The first two are not timed. What is loaded is compared, off the clock.
"""

import argparse
import select
import sys
import time
from collections.abc import Callable
from typing import Any

import torch
from lmcache.cli.commands.bench.l2_adapter_bench.data import (
    make_memory_objects,
    make_object_keys,
)
from lmcache.v1.distributed.l2_adapters import create_l2_adapter
from lmcache.v1.distributed.l2_adapters.config import parse_args_to_l2_adapters_config
from lmcache.v1.platform import consume_fd

BATCH_MIB = 64
BATCHES = 2
STEPS = 5
TIMEOUT_S = 120


def await_all(descriptor: int, tasks: list[int], query: Callable[[int], Any]) -> list[Any]:
    results: dict[int, Any] = {}
    while len(results) < len(tasks):
        if not select.select([descriptor], [], [], TIMEOUT_S)[0]:
            sys.exit(f"a task did not end within {TIMEOUT_S} s")
        consume_fd(descriptor)
        results |= {task: result for task in tasks if task not in results and (result := query(task)) is not None}
    return list(results.values())


def store(adapter: Any, batches: list[tuple[list, list]]) -> bool:
    ended: dict[int, Any] = {}

    def query(task: int) -> Any:
        ended.update(adapter.pop_completed_store_tasks())
        return ended.get(task)

    tasks = [adapter.submit_store_task(keys, objects) for keys, objects in batches]
    return all(result.is_successful() for result in await_all(adapter.get_store_event_fd(), tasks, query))


def load(adapter: Any, batches: list[tuple[list, list]]) -> bool:
    tasks = [adapter.submit_lookup_and_lock_task(keys, {}) for keys, _ in batches]
    bitmaps = await_all(adapter.get_lookup_and_lock_event_fd(), tasks, adapter.query_lookup_and_lock_result)
    tasks = [adapter.submit_load_task(keys, objects) for keys, objects in batches]
    bitmaps += await_all(adapter.get_load_event_fd(), tasks, adapter.query_load_result)
    for keys, _ in batches:
        adapter.submit_unlock(keys)
    return all(bitmap.popcount() == len(batches[0][0]) for bitmap in bitmaps)


def main(specification: str, phase: str, chunk_mib: int) -> None:
    adapter = create_l2_adapter(parse_args_to_l2_adapters_config(argparse.Namespace(l2_adapter=[specification])).adapters[0])
    count = BATCH_MIB // chunk_mib
    memory = torch.empty(BATCHES * BATCH_MIB << 20, dtype=torch.uint8)
    objects = [make_memory_objects(memory, count, chunk_mib << 20, batch * BATCH_MIB << 20) for batch in range(BATCHES)]
    words = memory.view(torch.int64)
    seconds = []
    for step in range(STEPS):
        content = torch.empty_like(words).random_(generator=torch.Generator().manual_seed(step))
        if phase == "store":
            words.copy_(content)
        keys = [make_object_keys(count, f"model-{chunk_mib}", (step * BATCHES + batch) * count) for batch in range(BATCHES)]
        began = time.monotonic()
        is_whole = {"store": store, "load": load}[phase](adapter, list(zip(keys, objects, strict=True)))
        seconds.append(time.monotonic() - began)
        if not is_whole or not torch.equal(words, content):
            sys.exit(f"{phase}: chunks are missing or wrong")
    adapter.close()
    print((STEPS - 1) * BATCHES * BATCH_MIB / sum(seconds[1:]))


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2], int(sys.argv[3]))
