"""What a failed call leaves: each C call of an operation fails in turn."""

import contextlib
import errno
import gc
import itertools

import pytest
from differential import DaosTree, attempt, daos, failed

import pydaos
from pydaos import library

DER_NOSPACE = -1007
WRITES = {
    **dict.fromkeys(["dfs_open", "dfs_mkdir", "dfs_write", "dfs_move", "dfs_osetattr"], errno.ENOSPC),
    **dict.fromkeys(["daos_array_create", "daos_array_write", "daos_obj_update", "daos_kv_put"], DER_NOSPACE),
}
READS = dict.fromkeys(["dfs_lookup", "dfs_stat", "dfs_ostat", "dfs_readdirplus", "dfs_read"], errno.ETIMEDOUT)


@contextlib.contextmanager
def failing(codes, number):
    """Has one call of these C functions fail. Gives the names of those that were called."""
    calls = []

    def wrap(name, function):
        def call(*arguments):
            calls.append(name)
            return codes[name] if len(calls) == number else function(*arguments)

        return call

    with pytest.MonkeyPatch.context() as patch:
        for name in codes:
            owner = library.dfs if name.startswith("dfs") else library.daos
            patch.setattr(owner, name, wrap(name, getattr(owner, name)))
        yield calls


def check_each_failure(codes, operation, observe):
    """Each failure is raised and changes nothing; at last the operation runs without one."""
    before = observe()
    for number in itertools.count(1):
        with failing(codes, number) as calls:
            outcome = attempt(operation)
        if len(calls) < number:
            assert number > 1 and not failed(outcome), outcome
            return
        assert isinstance(outcome, (OSError, pydaos.PyDError)), calls
        assert observe() == before, calls


@pytest.mark.parametrize("path, mode", [("old", "wb"), ("old", "w+b"), ("old", "ab"), ("new", "xb")])
def test_transaction(ours, path, mode):
    """Aim: a file of a transaction is stored whole or not at all, also if the program ignores a failed write."""
    ours.fill({"old": b"old"})

    def write():
        with ours.fs.transaction:
            file = ours.fs.open(ours / path, mode, block_size=2)
            with contextlib.suppress(OSError), file:
                file.writelines([b"one", b"two"])

    check_each_failure(WRITES, write, ours.snapshot)
    assert ours.fs.cat(ours / path).endswith(b"onetwo")


def test_move_between_containers(ours, pool, second_posix, name):
    """Aim: a move whose copy fails leaves both sides as they were."""
    other = DaosTree(pool, second_posix, name)
    ours.fill({"d/a": b"1", "d/e/b": b"2"})
    check_each_failure(
        {**WRITES, "dfs_readdirplus": errno.EIO, "dfs_read": errno.EIO},
        lambda: ours.fs.mv(ours / "d", other / "d", recursive=True),
        lambda: (ours.snapshot(), other.snapshot()),
    )


@pytest.mark.parametrize("method", ["exists", "isdir", "isfile", "find", "du"])
def test_errors_are_not_absence(ours, method):
    """Aim: a timeout is raised; it does not pass for a missing file or an empty directory."""
    ours.fill({"d/e/f": b"1", "d/link": "e"})
    check_each_failure(READS, lambda: getattr(ours.fs, method)(ours / "d"), lambda: None)


def test_creating_objects(pool, name):
    """Aim: a dictionary or array that cannot be made leaves neither its name nor an object."""
    daos(f"container create {pool} {name} --type PYTHON")

    def create(box):
        check_each_failure(WRITES, lambda: box.dict("d", {"a": "1", "b": "2"}), lambda: list(box))
        check_each_failure(WRITES, lambda: box.array("a", [1, 2]), lambda: list(box))

    create(pydaos.DCont(pool, name))
    gc.collect()
    assert pydaos.check(pool, name) == []
