"""The chunk cache below `pydaos.lmcache`. compat-tests/consumers/ai has the tests with LMCache itself."""

import asyncio
import contextlib
import dataclasses
import json
import random
import signal
import subprocess
import sys
import threading
import time

import chunk_writer
import pytest
from differential import daos
from engines import engines, requests_of, stopped

import pydaos
from pydaos import library
from pydaos.chunks import cache as cache_module
from pydaos.chunks import lane, quota
from pydaos.chunks.cache import ChunkCache, Settings, Stored

SIZE = 4096
#: Only a hang reaches it.
LIMIT_S = 100


def wait_for(holds):
    limit = time.monotonic() + LIMIT_S
    while not holds():
        assert time.monotonic() < limit
        time.sleep(0.02)


def content(key, size=SIZE):
    return random.Random(key).randbytes(size)


def keys(*numbers):
    return [b"%d" % number for number in numbers]


class Cache(ChunkCache):
    """With the content of a chunk derived from its key."""

    def __init__(self, settings):
        self.errors, self.evicted = [], []
        super().__init__(settings, self.evicted.extend, self.errors.append)

    def put(self, names, size=SIZE):
        return self.store(names, [content(key, size) for key in names]).result()

    def has(self, names, size=SIZE):
        """Lookups and loads must agree, and a miss must leave its buffer alone."""
        buffers = [bytearray(size) for _ in names]
        hits = self.load(names, buffers).result()
        assert hits == self.lookup(names).result()
        assert buffers == [content(key, size) if hit else bytes(size) for key, hit in zip(names, hits)]
        return [key for key, hit in zip(names, hits) if hit]

    def set_timeouts(self, seconds):
        self.settings = dataclasses.replace(self.settings, lookup_timeout_s=seconds, transfer_timeout_s=seconds)

    def drain(self):
        lanes = [self._lane, *(window.lane for window in self._windows)]
        wait_for(lambda: not any(each._queue.in_flight or each.lent_bytes for each in lanes))

    @contextlib.contextmanager
    def before_writing(self, action):
        """`action` comes between the reservations of a store and its data; it may return a new deadline."""

        async def transfer(work, items, deadline, miss):
            deadline = await asyncio.to_thread(action) or deadline
            return await ChunkCache._transfer(self, work, items, deadline, miss)

        self._transfer = transfer
        yield
        del self._transfer


@pytest.fixture
def opener(pool, python_container, name, monkeypatch):
    """Opens the test's cache, with room for so many chunks. Uses are recorded only by `flush`."""
    monkeypatch.setattr(cache_module, "UPKEEP_INTERVAL_S", 1e6)
    opened = []

    def open_cache(chunks, container=python_container):
        timeouts = {"lookup_timeout_s": LIMIT_S, "transfer_timeout_s": LIMIT_S}
        opened.append(Cache(Settings(pool, container, chunks * SIZE / 2**30, name, **timeouts)))
        opened[-1].flush().result()
        return opened[-1]

    yield open_cache
    for cache in opened:
        cache.close()
    wait_for(
        lambda: not any(thread.name.startswith(("pydaos-cache", "pydaos-transfer")) for thread in threading.enumerate())
    )


@pytest.mark.parametrize("size", [1, SIZE, (17 << 20) + 1])
def test_round_trip(opener, size):
    """Aim: another opener finds the chunks, and the first bytes stay."""
    first, second = opener(10_000), opener(10_000)
    assert first.put(keys(1, 2), size) == [Stored.NOW] * 2
    assert second.store(keys(1), [bytes(size)]).result() == [Stored.ALREADY]
    assert second.has(keys(0, 1, 2), size) == keys(1, 2)
    assert second.delete(keys(0, 1, 2)).result() == [0, size, size]
    assert first.has(keys(1, 2), size) == first.has([]) == first.put([]) == first.errors == second.errors == []


def test_other_sizes_and_repeated_keys(opener):
    """Aim: a buffer of another size misses, a store of another size replaces, and a key may be twice in a batch."""
    cache = opener(4)
    assert sorted(outcome.name for outcome in cache.put(keys(1, 1))) == ["ALREADY", "NOW"]
    buffers = [bytearray(SIZE - 1), bytearray(SIZE + 1)]
    assert cache.load(keys(1, 1), buffers).result() == [False, False] and not any(map(any, buffers))
    for size in (3 * SIZE, 100, 4 * SIZE, SIZE):
        assert cache.put(keys(1), size) == [Stored.NOW] and cache.has(keys(1), size) == keys(1)
    assert cache.errors == []


def test_batches(opener, monkeypatch):
    """Aim: a batch is reserved by one commit, a lookup and a load are one request, and they are in flight together."""
    cache, names, commits = opener(100), keys(*range(40)), []
    commit = library.daos.daos_tx_commit
    monkeypatch.setattr(library.daos, "daos_tx_commit", lambda *arguments: commits.append(1) or commit(*arguments))
    cache.put(names)
    assert len(commits) == 1
    assert requests_of(lambda: cache.has(names)) == 2 * len(names)
    with stopped(engines()[0]):
        futures = [cache.lookup(names), cache.load(names, [bytearray(SIZE) for _ in names])]
        wait_for(lambda: len(cache._lane._queue.in_flight) == len(names))
        wait_for(lambda: sum(len(window.lane._queue.in_flight) for window in cache._windows) == len(names))
    assert all(all(future.result()) for future in futures)


def test_order_of_eviction(opener):
    """Aim: the oldest batch goes first, from its end; a chunk that anybody has used gets a second chance, once."""
    cache, reader, everything = opener(4), opener(4), keys(*range(20))

    def left():
        return [int(key) for key, hit in zip(everything, cache.lookup(everything).result()) if hit]

    cache.put(keys(0, 1, 2, 3))
    cache.put(keys(4))
    assert left() == [0, 1, 2, 4] and cache.evicted == [(b"3", SIZE)]
    reader.has(keys(2))
    reader.touch(keys(1, 3))
    reader.flush().result()
    cache.put(keys(5, 6))
    assert left() == [1, 2, 5, 6]
    assert cache.put(keys(2, 7)) == [Stored.ALREADY, Stored.NOW] and left() == [2, 5, 6, 7]
    cache.put(keys(8, 9, 10, 11))
    assert left() == [8, 9, 10, 11] and cache.errors == reader.errors == []


def test_quota(opener, monkeypatch):
    """Aim: it holds for a batch that is too large, when all is in use, and when it is lowered."""
    monkeypatch.setattr(quota, "SPARED_MAX", 100)
    cache, names = opener(600), keys(*range(610))
    assert cache.put(names) == [Stored.NOW] * 600 + [Stored.NO] * 10 and "quota_gb" in str(cache.errors.pop())
    assert cache.has(names) == names[:600]
    cache.flush().result()
    assert cache.put(keys(700)) == [Stored.NOW] and len(cache.has(names)) == 599
    smaller = opener(3)
    assert smaller.put(keys(701, 702)) == [Stored.NOW] * 2
    assert len(smaller.has(names + keys(700, 701, 702))) == 3 and smaller.quota.used_bytes == 3 * SIZE
    assert cache.errors == smaller.errors == []


def test_entry_of_a_deleted_chunk(opener):
    """Aim: its turn does not evict the chunk that was stored again."""
    cache = opener(3)
    cache.put(keys(1))
    cache.delete(keys(1)).result()
    for number in (2, 1, 3):
        cache.put(keys(number))
    assert cache.has(keys(1, 2, 3)) == keys(1, 2, 3) and cache.evicted == []


def test_unwritten_and_late_chunks(opener):
    """Aim: a reserved chunk is a miss, another writer can fill it, and its data is refused after its eviction."""
    slow, other = opener(2), opener(2)

    def meanwhile():
        assert other.has(keys(1, 2)) == []
        assert other.put(keys(1)) == [Stored.NOW] and other.put(keys(3)) == [Stored.NOW]

    with slow.before_writing(meanwhile):
        assert slow.store(keys(1, 2), [bytes(SIZE)] * 2).result() == [Stored.ALREADY, Stored.NO]
    assert other.has(keys(1, 2, 3)) == keys(1, 3)


def test_conflict_among_reads():
    """Aim: a conflict is not hidden by the refusals that it causes in the other reads of its transaction."""

    async def read(code):
        raise pydaos.PyDError("read", -code)

    with pytest.raises(pydaos.PyDError, match="DER_TX_RESTART"):
        asyncio.run(quota.together(map(read, [pydaos.Der.NO_PERM, pydaos.Der.TX_RESTART])))


def test_writers_that_are_stopped_and_killed(opener, seed):
    """Aim: processes share one quota, wait for none that is stopped, and leave neither wrong data nor lost room."""
    cache, dice = opener(512), random.Random(seed)
    command = [sys.executable, chunk_writer.__file__, json.dumps(dataclasses.asdict(cache.settings))]

    def start():
        return subprocess.Popen([*command, str(dice.randrange(10**6))], stdout=subprocess.PIPE, bufsize=0)

    def await_batches(writer):
        assert all(writer.stdout.readline() for _ in range(dice.randint(5, 15))), "a writer has failed"

    writers = [start() for _ in range(3)]
    try:
        for _ in range(6):
            for writer in writers:
                await_batches(writer)
            victim = writers.pop(dice.randrange(3))
            writers.append(victim)
            victim.send_signal(signal.SIGSTOP)
            assert cache.put([b"beside %d" % victim.pid]) == [Stored.NOW]
            victim.kill()
            assert victim.wait() == -signal.SIGKILL
            with stopped(writers[0].pid), stopped(writers[1].pid):
                assert 0 < chunk_writer.load_checked(cache, chunk_writer.KEYS) <= cache.quota.quota_bytes
            writers[-1] = start()
    finally:
        for writer in writers:
            writer.kill()
    assert [writer.wait() for writer in writers] == [-signal.SIGKILL] * 3
    # All room comes back, and nothing is left beside it. A used chunk takes two turns.
    for first in (0, 1000):
        names = keys(*range(first, first + 512))
        cache.put(names)
    assert cache.has(names) == names and not any(cache.lookup(chunk_writer.KEYS).result())
    assert cache.quota.used_bytes == cache.quota.quota_bytes and cache.errors == []


@pytest.mark.parametrize("size", [100, 1 << 20])
def test_late_replies(opener, size):
    """Aim: while the engine is stopped, all is a miss by the deadline. Its replies then leave the buffers alone."""
    cache, buffer = opener(1000), bytearray(size)
    cache.put(keys(1), size)
    cache.set_timeouts(0.1)
    with stopped(engines()[0]):
        assert cache.lookup(keys(1)).result() == cache.load(keys(1), [buffer]).result() == [False]
        assert cache.put(keys(2), size) == [Stored.NO] and cache.delete(keys(3)).result() == [0]
        assert [type(error) for error in cache.errors] == [TimeoutError] * 4
    cache.drain()
    assert not any(buffer)
    cache.set_timeouts(LIMIT_S)
    assert cache.has(keys(1, 2), size) == keys(1)


def test_late_write(opener, pool, name):
    """Aim: a store that has timed out does not read the buffer any more, which the caller has reused."""
    # A checksum would refuse the changed bytes.
    daos(f"container create {pool} {name} --type PYTHON --properties cksum:off")
    cache, size = opener(1000, name), 1 << 20
    buffer = bytearray(content(b"1", size))
    with contextlib.ExitStack() as stack:

        def stop_engine():
            stack.enter_context(stopped(engines()[0]))
            return time.monotonic() + 0.1

        with cache.before_writing(stop_engine):
            assert cache.store(keys(1), [buffer]).result() == [Stored.NO]
        buffer[:] = bytes(size)
    cache.drain()
    cache.has(keys(1), size)
    assert cache.put(keys(1), size) != [Stored.NO] and cache.has(keys(1), size) == keys(1)


def test_what_is_abandoned_is_bounded(opener, monkeypatch):
    """Aim: an outage takes no more operations and memory than the limits, and the cache works after it."""
    monkeypatch.setattr(lane, "OPERATIONS_MAX", 10)
    monkeypatch.setattr(lane, "STAGING_BYTES_MAX", 3 * SIZE)
    cache, names = opener(100), keys(*range(30))
    cache.put(keys(1))
    cache.set_timeouts(0.1)
    with stopped(engines()[0]):
        assert cache.has(names) == cache.has(names) == []
        assert len(cache._lane._queue.in_flight) == 10
        assert all(window.lane.lent_bytes <= 3 * SIZE for window in cache._windows)
    cache.drain()
    cache.set_timeouts(LIMIT_S)
    assert cache.has(keys(1)) == keys(1)


def test_evicted_handle(opener, pool, name):
    """Aim: the cache connects again."""
    daos(f"container create {pool} {name} --type PYTHON")
    cache = opener(2, name)
    cache.put(keys(1))
    daos(f"container evict {pool} {name} --all")
    wait_for(lambda: cache.put(keys(2)) != [Stored.NO])
    assert cache.has(keys(1, 2)) == keys(1, 2)


def test_in_its_container(opener, cont, name):
    """Aim: a cache has a name among dictionaries, is not taken for one, and can be destroyed."""
    cache = opener(2)
    cache.put(keys(1))
    with pytest.raises(pydaos.PyDError, match="pydaos.lmcache"):
        cont[name]
    cont.destroy(name)
    assert cache.has(keys(1)) == []
    cont.dict(name)
    with pytest.raises(pydaos.PyDError, match="another kind"):
        opener(2)


def test_replicas_without_redundancy_factor(pool, python_container, name):
    """Aim: a warning, also where the cache exists and the class is not used."""
    settings = Settings(pool, python_container, 1, name)
    Cache(settings).close()
    with pytest.warns(RuntimeWarning, match="rd_fac:1"):
        Cache(dataclasses.replace(settings, object_class="RP_2GX")).close()


def test_mistakes(opener, posix):
    for wrong in ({"quota_gb": 0}, {"quota_gb": "1"}, {"threads": 0}, {"lookup_timeout_s": float("nan")}, {"name": ""}):
        with pytest.raises(ValueError, match=next(iter(wrong))):
            Settings(**{"pool": "a", "container": "b", "quota_gb": 1, **wrong})
    with pytest.raises(pydaos.PyDError, match="--type PYTHON"):
        opener(1, posix)
    cache = opener(2)
    assert cache.put([b"k" * 1001, b"k" * 1000]) == [Stored.NO, Stored.NOW] and "1000 bytes" in str(cache.errors.pop())
    assert cache.put(keys(1, 2)) == [Stored.NOW] * 2 and cache.evicted == [(b"k" * 1000, SIZE)]
    for buffers in ([], [b""]):
        with pytest.raises(ValueError, match="one buffer"):
            cache.store(keys(1), buffers)
    cache.close()
    with pytest.raises(ValueError, match="closed"):
        cache.lookup(keys(1))
