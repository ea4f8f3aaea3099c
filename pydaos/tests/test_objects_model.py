"""DArray beside numpy, DDict beside dict, and data sets beside a local tree."""

import io
import operator
import os
import pathlib
import random
from concurrent.futures import ThreadPoolExecutor

import numpy
import pytest
from differential import attempt, failed

import pydaos
from pydaos.torch import Checkpoint, Dataset, IterableDataset

pytestmark = pytest.mark.filterwarnings("ignore::RuntimeWarning", "ignore::DeprecationWarning")


def same(got, wanted):
    if failed(got) or failed(wanted):
        return failed(got) and failed(wanted)
    got, wanted = numpy.asarray(got), numpy.asarray(wanted)
    return (got.shape, got.dtype, repr(got.tolist())) == (wanted.shape, wanted.dtype, repr(wanted.tolist()))


def random_index(dice, ndim):
    """(index, whether DArray must take it)"""
    bounds = [None, None, *range(-5, 6)]
    parts = []
    for _ in range(dice.randrange(ndim + 2)):
        part = slice(dice.choice(bounds), dice.choice(bounds), dice.choice([None, 1, 2, 3]))
        parts.append(dice.choice([part, part, slice(None), dice.randrange(-4, 4), numpy.int8(0), ...]))
    if dice.random() < 0.2:
        odd = [True, False, numpy.True_, None, [0], numpy.array([0]), 0.0, slice(None, None, -1), "x"]
        return (dice.choice(odd), *parts[1:]), False
    return parts[0] if len(parts) == 1 else tuple(parts), True


@pytest.mark.parametrize("dtype", ["i1", ">u2", "f8", "?", "S3", "M8[s]", "i2,f4"])
def test_array_indices(cont, name, dtype, seed):
    """Aim: any index and any value read and write what they do in numpy, or raise and change nothing."""
    dice = random.Random(f"{seed} {dtype}")
    shape = tuple(dice.choices([0, 1, 3, 4, 5], [1, 2, 4, 4, 4], k=dice.choice([0, 1, 2, 2, 3, 3])))
    model, stored = numpy.zeros(shape, dtype), cont.array(name, shape=shape, dtype=dtype)
    for _ in range(40):
        index, is_basic = random_index(dice, len(shape))
        got, wanted = attempt(operator.getitem, stored, index), attempt(operator.getitem, model, index)
        assert same(got, wanted) or (failed(got) and not is_basic), index
        block = numpy.random.default_rng(dice.getrandbits(32)).integers(0, 100, numpy.shape(wanted))
        value = dice.choice([block, block.astype(dtype, order="F"), block[None], block.tolist(), 300, 1.5, "x", (1, 2)])
        changed = model.copy()
        got, wanted = (attempt(operator.setitem, one, index, value) for one in (stored, changed))
        assert failed(got) == failed(wanted) or (failed(got) and not is_basic), (index, value)
        model = model if failed(got) else changed
        assert same(stored, model), (index, value)


WORKING = [
    lambda a: numpy.copyto(a, 5),
    lambda a: numpy.copyto(dst=a, src=5, where=a > 3),
    lambda a: numpy.copyto(a, numpy.transpose(a)),
    lambda a: numpy.put(a, [0, 7], [5, 6]),
    lambda a: numpy.putmask(a, a > 3, -1),
    lambda a: numpy.place(a, a > 3, [1, 2]),
    lambda a: numpy.put_along_axis(a, numpy.array([[0], [2], [1]]), -1, 1),
    lambda a: numpy.fill_diagonal(a, -1),
    lambda a: numpy.add.at(a, [0, 0], 5),
    lambda a: numpy.add(a, 1, out=a, where=a > 3) is a,
    lambda a: numpy.divmod(a, 2, out=(a, None))[1],
    lambda a: numpy.clip(a, 2, 4, out=a),
    lambda a: numpy.cumsum(a, 0, out=a),
    lambda a: operator.imul(a, 2) is a,
    lambda a: (a.mean(), a.max(), 4 in a, 99 in a, len(a)),
    lambda a: a @ a - a,
    lambda a: list(reversed(a)),
    bytes,
    bool,
]
MAY_RAISE = [
    lambda a: numpy.put(a, [0, 99], -1),
    lambda a: numpy.clip(a, 2, 4, a),
    lambda a: numpy.dot(numpy.eye(3), numpy.eye(3), a),
    lambda a: numpy.nan_to_num(a, copy=False),
    lambda a: numpy.fill_diagonal(numpy.fliplr(a), -1),
    lambda a: numpy.ravel(a).fill(-1),
    lambda a: numpy.ones((2, 3, 3)).mean(0, out=a),
    lambda a: setattr(a, "flat", -1),
    lambda a: setattr(a, "real", -1),
    lambda a: setattr(a, "dtype", numpy.dtype("f4")),
    lambda a: setattr(a, "shape", (4, 4)),
    lambda a: a.sort(),
    lambda a: a.fill(-1),
]


def test_array_functions(cont, name, seed):
    """Aim: what writes into numpy's arrays writes into a stored one, or raises and changes nothing."""
    dice, stored = numpy.random.default_rng(seed), cont.array(name, shape=(3, 3))
    for number, function in enumerate(WORKING + MAY_RAISE):
        stored[...] = before = dice.permutation([*range(8), numpy.inf]).reshape(3, 3)
        model = before.copy()
        got, wanted = attempt(function, stored), attempt(function, model)
        assert same(got, wanted) or (failed(got) and function in MAY_RAISE), (number, got)
        assert same(cont[name], before if failed(got) else model), number


def test_array_writers(cont, name):
    """Aim: a function that writes some items leaves alone what another writer has put into others meanwhile."""
    stored = cont.array(name, [0, 0, 0])

    class WritesMeanwhile:
        def __array__(self, dtype=None, copy=None):
            cont[name][1] = 7
            return numpy.array([5], dtype)

    numpy.put(stored, [0, 2], WritesMeanwhile())
    assert numpy.median(stored, overwrite_input=True) == 5
    assert stored.tolist() == [5, 7, 5]


@pytest.mark.parametrize("shape, dtype", [(-1, "f4"), ((-2, -2), "f4"), (numpy.int64(2), "3i2"), ((2**40,) * 2, "u1")])
def test_array_shapes(cont, name, shape, dtype):
    """Aim: a new array is what numpy.zeros() gives, or both raise."""
    got = attempt(cont.array, name, shape=shape, dtype=dtype)
    assert same(got, attempt(numpy.zeros, shape, dtype)) and (name in cont) != failed(got)


def dictionary_calls(key, value, pairs):
    return [
        lambda d: operator.setitem(d, key, value),
        lambda d: d.update(pairs),
        lambda d: d.update(list(pairs.items()), named=value),
        lambda d: d.setdefault(key, value),
        lambda d: d.pop(key, 7),
        lambda d: key in d and operator.delitem(d, key),
        lambda d: len(d) > 4 and d.clear(),
        lambda d: d[key],
        lambda d: (d.get(key, None), key in d, len(d), bool(d)),
        lambda d: (sorted(d), sorted(d.values()), sorted(d.items()), d.keys() & pairs.keys()),
        lambda d: (dict(d), {**d}, d.copy()),
        lambda d: (d == pairs, d != {1: None}, d == dict(d.items()), d == {own: len(d[own]) for own in d}),
    ]


def test_dictionary(cont, name, seed):
    """Aim: by either of two handles, each call does what dict's does. An empty value raises and changes nothing."""
    dice, model, handles = random.Random(seed), {}, [cont.dict(name), cont[name]]
    keys, values = ["ab", "cd", "ü/ ", "\udcff", "k" * 3000], [b"", b"\0", b"\0\0", b"value", dice.randbytes(17_000)]
    for _ in range(100):
        pairs = {dice.choice(keys): dice.choice(values) for _ in range(2)}
        call, changed = dice.choice(dictionary_calls(dice.choice(keys), dice.choice(values), pairs)), dict(model)
        got, wanted = attempt(call, dice.choice(handles)), attempt(call, changed)
        if b"" in changed.values():
            assert isinstance(got, ValueError)
        else:
            assert type(got) is type(wanted) and (failed(got) or got == wanted)
            model = changed
        assert handles[0].dump() == model


def test_dictionary_races(cont, name):
    """Aim: as with dict, one of several threads gets a popped value, and one sets a default."""
    keys = [f"{number}" for number in range(15)]
    shared = cont.dict(name, dict.fromkeys(keys, b"job"))
    with ThreadPoolExecutor(3) as threads:
        for key in keys:
            assert list(threads.map(shared.pop, [key] * 3)).count(b"job") == 1
            assert set(threads.map(shared.setdefault, [key] * 3, [b"a", b"b", b"c"])) == {shared[key]}


def test_dictionary_after_file_reads(ours, cont, name):
    """Aim: a long value, which is fetched again after DER_REC2BIG, comes also once libdfs has used events."""
    ours.fill({"f": b"1"})
    assert ours.fs.cat_ranges([ours / "f"], 0, 1) == [b"1"]
    assert cont.dict(name, {"long": bytes(20_000)})["long"] == bytes(20_000)


def test_wrong_pairs(cont, name):
    """Aim: one wrong pair stores none of the others, and leaves no new dictionary."""
    stored = cont.dict(name)
    for wrong in ({"b": 1}, {"": b"x"}, {2: b"x"}, {"b": numpy.array([object()])}):
        assert failed(attempt(stored.bput, {"a": b"1", **wrong})) and not stored
        assert failed(attempt(cont.dict, f"{name} new", {"a": b"1", **wrong})) and f"{name} new" not in cont
    assert failed(attempt(cont.dict, f"{name} new\0")) and f"{name} new" not in cont


def test_destroyed_objects(cont, pool, python_container, name):
    """Aim: what this process has destroyed raises, and neither reads as empty nor takes writes."""
    for create, key in [(lambda: cont.array(name, [b"1"]), 0), (lambda: cont.dict(name, {"a": b"1"}), "a")]:
        stored = create()
        pydaos.DCont(pool, python_container).destroy(name)
        assert isinstance(attempt(operator.getitem, stored, key), pydaos.DObjNotFound)
        assert isinstance(attempt(operator.setitem, stored, key, b"2"), pydaos.DObjNotFound)


def test_data_sets(ours, local, pool, posix, seed):
    """Aim: the samples are the files that os.walk() finds through links, each whole as it is when it is read."""
    dice = random.Random(seed)
    files = [f"{directory}/{number}" for directory in ("set", "set/a/b", "other") for number in range(3)]
    links = {"set/link": f"../{dice.choice(files)}", "set/a/more": "../../other", "set/chain": "link"}
    first, second = ({path: dice.randbytes(dice.choice([0, 3, 100, 5000])) for path in files} for _ in range(2))
    for tree in (ours, local):
        tree.fill({**first, **links})
    where = (pool, posix, f"/{ours.name}/set")
    with ours.fs.open(ours / "set/uncommitted", "wb", autocommit=False):
        indexed, iterable = Dataset(*where), IterableDataset(*where, batch_size=dice.randrange(1, 9))
    paths = sorted(f"{above}/{name}" for above, _, names in os.walk(local / "set", followlinks=True) for name in names)
    for changes in ({}, second):
        for tree in (ours, local):
            tree.fill(changes)
        wanted = [pathlib.Path(path).read_bytes() for path in paths]
        assert list(indexed) == list(iterable) == indexed.__getitems__(range(-len(indexed), 0)) == wanted
    with pytest.raises(ValueError, match="batch_size"):
        IterableDataset(*where, batch_size=-1)
    ours.symlink("../set", "other/cycle")
    with pytest.raises(OSError, match="endless"):
        Dataset(*where)


def test_checkpoints(ours, local, pool, posix):
    """Aim: a checkpoint is the file that open() would write, and a stream that is used again holds just that."""
    os.umask(0o077)
    local.fill({"run/first": b"short"})
    with Checkpoint(pool, posix, f"/{ours.name}") as checkpoint:
        with checkpoint.writer("run/first") as stream:
            stream.write(b"short")
        assert ours.snapshot() == local.snapshot()
        assert checkpoint.reader("run/first", io.BytesIO(b"a longer one")).read() == b"short"
