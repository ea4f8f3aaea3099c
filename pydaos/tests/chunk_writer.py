"""chunk_writer.py SETTINGS SEED: stores, loads and deletes chunks of a cache until it is killed.

It prints a line for each batch, and exits if a load gives wrong data or anything fails.
"""

import json
import os
import random
import sys

from pydaos.chunks.cache import ChunkCache, Settings

KEYS = [b"key %d" % number for number in range(300)]


def size_of(key):
    return random.Random(key).choice([100, 5000, 70_000, 300_000])


def content(key, writer):
    """Writers differ in their bytes, as GPUs do, so that a mixture of two would show."""
    return ((bytes([writer]) + key) * size_of(key))[: size_of(key)]


def load_checked(cache, keys):
    """The bytes that were found."""
    buffers = [bytearray(size_of(key)) for key in keys]
    hits = cache.load(keys, buffers).result()
    for key, buffer, hit in zip(keys, buffers, hits):
        assert buffer == (content(key, buffer[0]) if hit else bytes(len(buffer))), key
    return sum(len(buffer) for buffer, hit in zip(buffers, hits) if hit)


def fail(error):
    print(error, file=sys.stderr, flush=True)
    os._exit(1)


def main(settings, seed):
    cache, dice = ChunkCache(settings, lambda _: None, fail), random.Random(seed)
    while True:
        keys = dice.sample(KEYS, dice.randint(1, 6))
        cache.store(keys, [content(key, seed % 255 + 1) for key in keys]).result()
        load_checked(cache, dice.sample(KEYS, 10))
        if dice.random() < 0.1:
            cache.delete(dice.sample(KEYS, 10)).result()
        print(flush=True)


if __name__ == "__main__":
    main(Settings(**json.loads(sys.argv[1])), int(sys.argv[2]))
