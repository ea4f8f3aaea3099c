"""The dentry cache of data sets: what a sample costs, and what it is after its directory has changed."""

import gc
import multiprocessing
import random
from concurrent.futures import ThreadPoolExecutor

import pytest
from differential import daos
from engines import requests_of

from pydaos import directories
from pydaos.dfs import Dfs
from pydaos.torch import Dataset, IterableDataset

DEEP = "set/a/b/c"
#: From the container's root to DEEP.
DEPTH = 5
COUNT = 40


def content(version):
    return [b"%s %02d" % (version, number) for number in range(COUNT)]


def fill(tree, top, version, classes=2):
    each = COUNT // classes
    tree.fill({f"{top}/{number // each:02}/{number:02}": data for number, data in enumerate(content(version))})


@pytest.fixture
def where(ours, pool, posix):
    fill(ours, DEEP, b"old")
    return pool, posix, f"/{ours.name}/set"


@pytest.fixture(autouse=True)
def no_expiry(monkeypatch):
    monkeypatch.setattr(directories, "LIFETIME_S", 1e9)


def swap(tree):
    fill(tree, "next/b/c", b"new")
    tree.mount.move(f"{tree.name}/set/a", f"{tree.name}/aside")
    tree.mount.move(f"{tree.name}/next", f"{tree.name}/set/a")


def in_child(work):
    child = multiprocessing.get_context("fork").Process(target=work)
    child.start()
    child.join()
    assert child.exitcode == 0


def test_a_sample_costs_two_requests(where):
    """Aim: a pass costs two requests for a sample and one for a directory, in batches, singly and in a worker."""
    data, iterable = Dataset(*where), IterableDataset(*where)
    # Connecting and opening the root take a few.
    most = 2 * COUNT + DEPTH + 2 + 4
    for work in (
        lambda: data.__getitems__(range(COUNT)),
        lambda: [data[index] for index in random.Random(0).sample(range(COUNT), COUNT)],
        lambda: list(iterable),
        lambda: in_child(lambda: data.__getitems__(range(COUNT))),
    ):
        assert 2 * COUNT <= requests_of(work) <= most
    data[0]
    assert requests_of(lambda: data[1]) == 2


@pytest.mark.parametrize("capacity", [0, 1, 3])
def test_open_directories_are_bounded(ours, pool, posix, capacity):
    """Aim: no more than dir_cache_size stay open, and none is closed under a thread that uses it."""
    fill(ours, DEEP, b"old", classes=COUNT)

    def count_open():
        gc.collect()
        return sum(type(thing) is directories._Directory for thing in gc.get_objects())

    before = count_open()
    with Dataset(pool, posix, f"/{ours.name}", dir_cache_size=capacity) as data, ThreadPoolExecutor(4) as threads:
        assert list(threads.map(data.__getitem__, 3 * list(range(COUNT)))) == 3 * content(b"old")
        data[0]
        assert count_open() - before == capacity
    assert count_open() == before
    with pytest.raises(ValueError, match="dir_cache_size"):
        Dataset(pool, posix, dir_cache_size=-1)


def test_renamed_directory(ours, where):
    """Aim: the next pass, a new worker and a data set without the cache read the directory that now has the path."""
    data, iterable = Dataset(*where), IterableDataset(*where)
    inherited, uncached = Dataset(*where), Dataset(*where, dir_cache_size=0)
    assert list(data) == content(b"old") and next(iter(iterable)) == inherited[0] == uncached[0]
    swap(ours)
    assert list(data) == list(iterable) == list(uncached) == content(b"new")

    def check():
        assert list(inherited) == content(b"new")

    in_child(check)
    assert inherited[1] == b"old 01"


def test_directories_expire(ours, where, monkeypatch):
    """Aim: within a pass, a rename shows after LIFETIME_S."""
    monkeypatch.setattr(directories, "LIFETIME_S", 0)
    data = Dataset(*where)
    data[0]
    swap(ours)
    assert data[1] == b"new 01"


def test_removed_directory(ours, where):
    """Aim: a tree that is removed raises, with the sample's path, and one that is made again is read at once."""
    data = Dataset(*where)
    data[0]
    ours.mount.remove(f"{ours.name}/set", recursive=True)
    for index in (1, -1):
        with pytest.raises(FileNotFoundError) as raised:
            data[index]
        assert raised.value.filename == data.objects[index][0]
    fill(ours, DEEP, b"new")
    assert data[2] == b"new 02"
    assert requests_of(lambda: data[3]) <= 2 + DEPTH + 2


def test_evicted_connection(pool, name):
    """Aim: open directories do not keep a data set from connecting again."""
    daos(f"container create {pool} {name} --type POSIX")
    for number in range(4):
        with Dfs(pool, name).create(f"/a/{number}", 2) as file:
            file.write(b"%d" % number)
    data = Dataset(pool, name)
    data[0]
    daos(f"container evict {pool} {name} --all")
    assert data[1] == b"1"
