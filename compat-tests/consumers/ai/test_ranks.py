"""The chunk cache of `pydaos.lmcache` when one of three ranks is lost, as docs/ai.md describes it."""

import subprocess
import sys
import warnings
from functools import partial

import pytest
from launcher import run, wait_for
from pydaos.chunks.cache import ChunkCache, Settings, Stored

from pydaos import PyDError

KEYS = [b"%d" % number for number in range(1500)]
LARGE_KEYS, LARGE_BYTES = [b"large %d" % number for number in range(18)], 6 << 20


def test_lost_rank():
    """Aim: chunks of live ranks are found; once it is excluded rd_fac:1 works, and rd_fac:0 names its remedy."""
    # A process has one system, and the other tests need all ranks of theirs.
    system = "daos_server dev --engines 3 --targets 1 --size 512M --data-size 0 --pool tank --"
    subprocess.run([*system.split(), sys.executable, __file__], check=True, timeout=500)


def create(container, factor, errors):
    run(f"daos container create tank {container} --type PYTHON --properties rd_fac:{factor}")
    settings = Settings("tank", container, 1, lookup_timeout_s=3, transfer_timeout_s=6)
    return ChunkCache(settings, lambda _: None, errors.append)


def store(cache, keys, size):
    for start in range(0, len(keys), 100):
        batch = keys[start : start + 100]
        request = partial(cache.store, batch, [bytes(size)] * len(batch))
        wait_for("all is stored", lambda request=request: Stored.NO not in request().result())


def check_live_chunks(cache):
    """A batch finds what its parts do, which are too small to fill a window."""
    parts = [cache.lookup(KEYS[start : start + 100]) for start in range(0, len(KEYS), 100)]
    large = cache.lookup(LARGE_KEYS)
    live = [hit for part in parts for hit in part.result()]
    assert len(KEYS) / 2 < sum(live) < len(KEYS)
    found = cache.lookup(KEYS)
    loaded = cache.load(LARGE_KEYS, [bytearray(LARGE_BYTES) for _ in LARGE_KEYS])
    assert (sum(found.result()), sum(loaded.result())) == (sum(live), sum(large.result())), (
        f"found {sum(found.result())} of {sum(live)}, loaded {sum(loaded.result())} of {sum(large.result())}"
    )


def main():
    errors = []
    plain, redundant = create("plain", 0, errors), create("redundant", 1, [])
    with warnings.catch_warnings():
        warnings.simplefilter("error", RuntimeWarning)
        ChunkCache(Settings("tank", "redundant", 1, "replicas", "RP_2GX"), print, print).close()
    store(plain, KEYS, 1)
    store(plain, LARGE_KEYS, LARGE_BYTES)
    store(redundant, KEYS[:100], 1)

    run("dmg system stop --ranks 2 --force")
    check_live_chunks(plain)

    run("dmg pool exclude tank --ranks 2 --force")
    remedy = "daos container destroy tank plain --force"
    wait_for("the remedy is named", lambda: not any(plain.lookup(KEYS[:20]).result()) and remedy in str(errors[-1]))
    with pytest.raises(PyDError, match=remedy):
        ChunkCache(plain.settings, print, print)
    wait_for("the replicas answer", lambda: all(redundant.lookup(KEYS[:100]).result()))
    store(redundant, KEYS[100:200], 1)
    ChunkCache(redundant.settings, print, print).close()
    redundant.close()

    plain.close()
    run(remedy)
    again = create("plain", 1, errors)
    store(again, KEYS[:100], 1)
    again.close()


if __name__ == "__main__":
    main()
