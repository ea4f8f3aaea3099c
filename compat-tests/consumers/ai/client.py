"""LMCache's keys and memory objects for the tests, and its asynchronous interface as plain calls.

As a program, `client.py PARAMS SEED` stores and checks chunks until it is killed, and prints a line for each batch.
"""

import json
import random
import select
import sys

import torch
from launcher import LIMIT_S
from lmcache.v1.distributed.api import ObjectKey
from lmcache.v1.distributed.l2_adapters import create_l2_adapter
from lmcache.v1.distributed.l2_adapters.plugin_l2_adapter import PluginL2AdapterConfig
from lmcache.v1.memory_management import (
    MemoryFormat,
    MemoryObjMetadata,
    TensorMemoryObj,
)
from lmcache.v1.platform import consume_fd

SIZE = 256 << 10
PLUGIN = {"type": "plugin", "module_path": "pydaos.lmcache", "class_name": "DaosL2Adapter"}
SHARED = range(100)


def key(number):
    return ObjectKey(number.to_bytes(32, "big"), "org/model", 0, cache_salt="tenant")


def content(number):
    return torch.randint(1, 256, (SIZE,), dtype=torch.uint8, generator=torch.Generator().manual_seed(number))


def memory(tensor):
    metadata = MemoryObjMetadata(tensor.shape, tensor.dtype, 0, SIZE, ref_count=1, fmt=MemoryFormat.KV_2LTD)
    return TensorMemoryObj(tensor, metadata, None)


def result(descriptor, query):
    assert select.select([descriptor], [], [], LIMIT_S)[0], "the task did not end"
    consume_fd(descriptor)
    return query()


class Client:
    """Chunks by number."""

    def __init__(self, params):
        self.adapter = create_l2_adapter(PluginL2AdapterConfig.from_dict({**PLUGIN, "adapter_params": params}))

    def store(self, numbers):
        objects = [memory(content(number)) for number in numbers]
        task = self.adapter.submit_store_task([*map(key, numbers)], objects)
        return result(self.adapter.get_store_event_fd(), self.adapter.pop_completed_store_tasks)[task]

    def lookup(self, numbers):
        task = self.adapter.submit_lookup_and_lock_task([*map(key, numbers)], {})
        hits = result(self.adapter.get_lookup_and_lock_event_fd(), lambda: self.adapter.query_lookup_and_lock_result(task))
        self.adapter.submit_unlock([key(numbers[index]) for index in hits.get_indices_list()])
        return [numbers[index] for index in hits.get_indices_list()]

    def load(self, numbers):
        """The hits, which must be right. `missed` keeps the buffers of the others, which must be untouched."""
        buffers = {number: torch.zeros(SIZE, dtype=torch.uint8) for number in numbers}
        task = self.adapter.submit_load_task([*map(key, numbers)], [*map(memory, buffers.values())])
        bitmap = result(self.adapter.get_load_event_fd(), lambda: self.adapter.query_load_result(task))
        hits = [numbers[index] for index in bitmap.get_indices_list()]
        assert all(torch.equal(buffers.pop(number), content(number)) for number in hits)
        self.missed = list(buffers.values())
        assert not any(buffer.any() for buffer in self.missed)
        return hits


if __name__ == "__main__":
    client, dice = Client(json.loads(sys.argv[1])), random.Random(sys.argv[2])
    while client.adapter.report_status()["errors"] == 0:
        client.store(dice.sample(SHARED, 4))
        client.load(dice.sample(SHARED, 4))
        print(flush=True)
    sys.exit(client.adapter.report_status()["last_error"])
