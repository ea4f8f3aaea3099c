"""pydaos's adapter as LMCache loads and drives it, on three engines. pydaos/tests/test_chunks.py has the single steps."""

import contextlib
import json
import signal
import subprocess
import sys
import uuid

import pytest
import torch
from engines import engines, stopped
from launcher import LIMIT_S, run, wait_for
from lmcache.v1.distributed.api import (
    GroupedObjectKeys,
    MemoryLayoutDesc,
    PrefetchTaskSpec,
)
from lmcache.v1.distributed.config import parse_args
from lmcache.v1.distributed.storage_manager import StorageManager, l1_owners_of

import client
from client import PLUGIN, SHARED, SIZE, Client, content, key

LAYOUT = MemoryLayoutDesc([torch.Size([SIZE // 2])], [torch.bfloat16])
NUMBERS = list(range(24))
SHORT = {"lookup_timeout_s": 0.3, "transfer_timeout_s": 0.3}


@pytest.fixture
def params(request):
    """Of a new cache for 24 chunks, whose deadlines only a hang reaches."""
    label = uuid.uuid4().hex[:12]
    run(f"daos container create dev kv-{label} --type PYTHON --properties rd_fac:{getattr(request, 'param', 0)}")
    timeouts = {"lookup_timeout_s": LIMIT_S / 2, "transfer_timeout_s": LIMIT_S / 2}
    return {"pool": "dev", "container": f"kv-{label}", "quota_gb": 24 * SIZE / 2**30, **timeouts}


@pytest.fixture
def connect(params):
    clients = []
    yield lambda **changes: clients.append(Client({**params, **changes})) or clients[-1]
    for each in clients:
        each.adapter.close()


def storage_manager(params, **more):
    adapter = json.dumps({**PLUGIN, "adapter_params": params, **more})
    return StorageManager(parse_args(["--l1-size-gb=0.05", "--no-l1-use-lazy", "--eviction-policy=LRU", "--l2-adapter", adapter]))


def prefetch(manager, numbers):
    """How many chunks of the prefix the manager has found in L2. They must be right."""
    keys = [*map(key, numbers)]
    handle = manager.submit_prefetch_task(PrefetchTaskSpec([GroupedObjectKeys(keys, 0, LAYOUT)]))
    assert manager.wait_prefetch_status(handle, LIMIT_S)
    count = manager.query_prefetch_status(handle).l2_hit_count
    with manager.read_prefetched_results(keys[:count]) as objects:
        for number, found in zip(numbers[:count], objects, strict=True):
            assert bytes(found.byte_array) == content(number).numpy().tobytes()
    manager.finish_read_prefetched(keys[:count])
    return count


@pytest.mark.parametrize("params", [0, 1], indirect=True, ids=["plain", "redundant"])
def test_storage_managers(params, connect):
    """Aim: what one of LMCache's storage managers stores, another prefetches, up to the first chunk that is gone."""
    observer = connect()
    with contextlib.closing(storage_manager(params)) as writer:
        reserved = writer.reserve_write([*map(key, NUMBERS)], LAYOUT)
        for number in NUMBERS:
            reserved[key(number)].tensor.view(torch.uint8).copy_(content(number))
        writer.finish_write(list(reserved), l1_owners_of(reserved))
        wait_for("all is stored", lambda: observer.lookup(NUMBERS) == NUMBERS)
    observer.adapter.delete([key(20)])
    with contextlib.closing(storage_manager(params)) as reader:
        assert prefetch(reader, NUMBERS) == 20
        wait_for("the reader knows the usage", lambda: reader.l2_adapters()[0][1].get_usage().usage_fraction == 1)


@pytest.mark.parametrize("object_class", ["RP_3GX", "EC_2P1GX"])
def test_classes(connect, object_class):
    """Aim: stores, evictions and loads work in replicas and in erasure code."""
    cache = connect(object_class=object_class, threads=3)
    assert cache.store(NUMBERS).bytes_transferred() == 24 * SIZE
    assert cache.store([0, 30, 31]).bytes_transferred() == 2 * SIZE
    assert cache.load([*NUMBERS, 30, 31]) == [*NUMBERS[:22], 30, 31]


def test_listeners(connect):
    """Aim: LMCache hears of each chunk that is stored, evicted or deleted, also if another process had stored it."""
    heard = []

    class Listener:
        def __getattr__(self, name):
            return lambda keys, *_: heard.append((name.removeprefix("on_l2_keys_"), keys))

    connect().store(NUMBERS)
    cache = connect()
    cache.adapter.register_listener(Listener())
    assert cache.store([0, 30]).is_successful() and cache.load([30, 31]) == [30]
    cache.adapter.delete([key(1), key(31)])
    expected = [("deleted", 23), ("stored", 30), ("accessed", 30), ("deleted", 1)]
    assert heard == [(what, [key(number)]) for what, number in expected]


def test_servers_share_the_quota(params, connect):
    """Aim: it holds for several processes and after each is killed, and none of them loads wrong data."""
    command = [sys.executable, client.__file__, json.dumps(params)]
    writers = [subprocess.Popen([*command, str(seed)], stdout=subprocess.PIPE) for seed in range(3)]
    try:
        for first in range(len(writers)):
            for writer in writers[first:]:
                assert all(writer.stdout.readline() for _ in range(40)), "a writer has failed"
            writers[first].kill()
    finally:
        for writer in writers:
            writer.kill()
    assert [writer.wait() for writer in writers] == [-signal.SIGKILL] * 3
    cache = connect()
    assert 0 < len(cache.lookup(SHARED)) <= 24
    assert len(cache.load(SHARED)) <= 24
    for first in (1000, 2000):
        numbers = list(range(first, first + 24))
        assert cache.store(numbers).is_successful()
    assert cache.lookup([*SHARED, *numbers]) == numbers


def test_mistakes(params):
    for wrong, text in (({**params, "quota": 1}, "no 'quota'; choose from"), ({"pool": "dev"}, "'container' has no default")):
        with pytest.raises(ValueError, match=text):
            Client(wrong)
    with pytest.raises(ValueError, match="quota_gb evicts"):
        storage_manager(params, eviction={"eviction_policy": "IsolatedLRU"})


def test_stopped_ranks(connect):
    """Aim: all is a miss by the deadline, and the replies that come afterwards do not reach LMCache's buffers."""
    connect().store(NUMBERS)
    hasty = connect(**SHORT)
    first, second, third = engines()
    with stopped(first), stopped(second), stopped(third):
        assert hasty.lookup(NUMBERS) == hasty.load(NUMBERS) == [] and not hasty.store([30]).is_successful()
        status = hasty.adapter.report_status()
    assert status["errors"] >= 3 and "deadline" in status["last_error"]
    lanes = [window.lane for window in hasty.adapter._cache._windows]
    wait_for("the late replies have come", lambda: not any(lane.lent_bytes for lane in lanes))
    assert len(hasty.missed) == 24 and not any(buffer.any() for buffer in hasty.missed)
    wait_for("chunks are found again", lambda: hasty.load([0]) == [0])


def test_dead_rank(params, connect):
    """Aim: its chunks are misses, also for a prefetch, and those of other ranks are found. It is the last test."""
    connect().store(NUMBERS)
    hasty, manager = connect(**SHORT), storage_manager({**params, **SHORT})
    try:
        run("dmg system stop --force --ranks 2")
        found = wait_for("the living ranks answer", lambda: hasty.lookup(NUMBERS))
        assert len(found) < 24 and prefetch(manager, NUMBERS) < 24
        wait_for("their chunks are loaded", lambda: hasty.load(found) == found)
    finally:
        run("dmg system start --ranks 2")
        manager.close()
