"""What programs do every day, and the DAOS connector does only with libdaos_hdf5.so. The native file is the oracle."""

import io
import multiprocessing
import os
import sys
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor

import h5py
import numpy as np
from numpy.testing import assert_array_equal

from vol_checks import SEED, check, expect, raises

#: HDF5's pass-through connector loses the errno, by which h5py knows that a file is missing.
check_with_errno = check(only=["native", "daos"])


@check_with_errno
def mode_a_creates_and_appends(path: str) -> None:
    raises(FileNotFoundError, h5py.File, path, "r")
    raises(FileNotFoundError, h5py.File, path, "r+")
    for name in "abc":
        with h5py.File(path, "a") as f:
            f[name] = 1
    raises(FileExistsError, h5py.File, path, "x")
    with h5py.File(path) as f:
        expect(list(f.keys()), ["a", "b", "c"])


@check_with_errno
def paths_in_use(path: str) -> None:
    raises(FileNotFoundError, h5py.File, path + "-missing/file.h5", "w")
    with open(path, "w") as text:
        text.write("no HDF5")
    expect(h5py.is_hdf5(path), False)
    raises(OSError, h5py.File, path, "a")
    raises(FileExistsError, h5py.File, path, "x")
    expect(os.path.getsize(path), 7)
    with h5py.File(path, "w") as f:
        f["x"] = 1
    expect(h5py.is_hdf5(path), True)


@check
def groups_as_mappings(path: str) -> None:
    with h5py.File(path, "w") as f:
        for value, name in enumerate(["m/n/x", "m/a", "m/z"]):
            f[name] = value
        group = f["m"]
        expect(list(group.keys()), ["a", "n", "z"])
        expect(list(reversed(group)), ["z", "n", "a"])
        expect([(key, value.name) for key, value in group.items()], [("a", "/m/a"), ("n", "/m/n"), ("z", "/m/z")])
        expect([name in f for name in ("m/n/x", "m/a/x", "m/none/x", "/")], [True, False, False, True])
        seen: list[bytes] = []
        expect(group.id.links.iterate(lambda name: seen.append(name) or True, idx=1), (True, 2))
        expect(seen, [b"n"])
        for name in group:
            del group[name]
        expect(len(group), 0)


@check
def cycles_walked(path: str) -> None:
    with h5py.File(path, "w") as f:
        f["a/b/x"] = 1
        f["a/b/up"] = f["a"]
        f["z"] = f["a/b/x"]
        objects: list[str] = []
        links: list[str] = []
        f.visit(objects.append)
        f.visit_links(links.append)
        expect((objects, links), (["a", "a/b", "a/b/x"], ["a", "a/b", "a/b/up", "a/b/x", "z"]))
        raises(ZeroDivisionError, f.visit, lambda _: 1 / 0)


@check
def objects_compared(path: str) -> None:
    with h5py.File(path, "w") as f, h5py.File(path + "-other", "w") as other:
        for file in (f, other):
            file["g/x"] = 1
        f["again"] = f["g/x"]
        f["soft"] = h5py.SoftLink("/g")
        expect((f["again"] == f["g/x"], f["soft"] == f["g"], f["/"] == f), (True, True, True))
        expect((f["g"] == f["g/x"], f["g/x"] == other["g/x"], f == other), (False, False, False))
        expect(len({f["again"], f["g/x"], f["g"], other["g"]}), 3)
        expect(f.id.get_linkval(b"soft"), b"/g")
        f.flush()
        with h5py.File(path, "r+") as twice:
            expect(twice["g"] == f["g"], True)


@check
def objects_named(path: str) -> None:
    with h5py.File(path, "w") as f:
        x = f.create_dataset("a/b/x", data=[1])
        f["again"] = x
        f["type"] = np.dtype("i2")
        expect([thing.name for thing in (f, x, f["again"], f["a"]["./b/x"])], ["/", "/a/b/x", "/again", "/a/b/x"])
        expect((x.parent.name, f["a/b"]["/type"].name), ("/a/b", "/type"))
        expect(f.create_group(None).name, None)
        for _ in range(1100):
            f["a"]
        expect(repr(x), '<HDF5 dataset "x": shape (1,), type "<i8">')


@check
def objects_outlive_their_file(path: str) -> None:
    with h5py.File(path, "w") as f:
        f["g/x"] = [1, 2]
    group = h5py.File(path)["g"]
    for _ in range(20):
        assert_array_equal(group["x"], [1, 2])
    file = group.file
    del group
    x = file["g/x"]
    assert_array_equal(x, [1, 2])
    file.close()
    expect(bool(x), False)


@check
def handles_closed_separately(path: str) -> None:
    with h5py.File(path, "w") as f:
        f["x"] = [1, 2]
    with h5py.File(path) as first:
        x = first["x"]
        with h5py.File(path) as second:
            y = second["x"]
        expect((bool(first), bool(x), bool(y)), (True, True, False))
        assert_array_equal(x, [1, 2])


@check
def values_broadcast(path: str) -> None:
    with h5py.File(path, "w") as f:
        for chunks in (None, (2, 3, 4)):
            model = np.zeros((5, 6, 7), "i4")
            x = f.create_dataset(str(chunks), model.shape, model.dtype, chunks=chunks)
            for where, value in [(np.s_[...], 1), (np.s_[1:4], np.arange(7)), (np.s_[::2, 1::3, 2:5], [7, 8, 9])]:
                x[where] = model[where] = value
                assert_array_equal(x, model)
            rows = np.empty((3, 7), "i4")
            x.read_direct(rows, np.s_[2, 1])
            assert_array_equal(rows, [model[2, 1]] * 3)


@check
def missing_attributes_not_deleted(path: str) -> None:
    with h5py.File(path, "w") as f:
        raises(KeyError, f.attrs.__delitem__, "none")


@check
def files_in_memory(path: str) -> None:
    stream = io.BytesIO()
    with h5py.File(stream, "w") as f:
        f["x"] = 5
    expect(stream.getvalue()[:4], b"\x89HDF")
    with h5py.File(path, "w", driver="core", backing_store=False) as f:
        f["x"] = 6
    expect(os.path.exists(path), False)


def fill_tree(f: h5py.File) -> None:
    group = f.create_group("tree", track_order=True)
    group["z"] = np.arange(2 * 2_500_000.0).reshape(2, -1)  # a row is larger than a block of the copy
    group["text"] = ["one", "", "drei"]
    group["scalar"] = 7
    group["type"] = np.dtype("i2")
    group.create_dataset("growing", (0, 3), "f4", maxshape=(None, 3), fillvalue=-1)
    group.create_dataset("nothing", data=h5py.Empty("f4"))
    group["a/x"] = [1, 2]
    group["a/loop"] = group
    group["again"] = group["a/x"]
    group["soft"] = h5py.SoftLink("a/x")
    group.attrs.update(unit="µm", range=[1.5, 2.5])
    group["a/x"].attrs["names"] = ["p", "q"]


def expect_tree(group: h5py.Group) -> None:
    expect(list(group), ["z", "text", "scalar", "type", "growing", "nothing", "a", "again", "soft"])
    assert_array_equal(group["z"], np.arange(2 * 2_500_000.0).reshape(2, -1))
    expect((list(group["text"]), group["scalar"][()]), ([b"one", b"", b"drei"], 7))
    expect((group["type"].dtype, group["nothing"].shape), (np.dtype("i2"), None))
    expect((group["growing"].maxshape, group["growing"].fillvalue), ((None, 3), -1))
    expect((group["a/loop"] == group, group["again"] == group["a/x"]), (True, True))
    expect(group.get("soft", getlink=True).path, "a/x")
    expect((list(group.attrs), group.attrs["unit"], list(group.attrs["range"])), (["unit", "range"], "µm", [1.5, 2.5]))
    expect(list(group["a/x"].attrs["names"]), ["p", "q"])


@check
def trees_copied_through_native_files(path: str) -> None:
    with h5py.File(path + "-native", "w", driver="stdio") as f:
        fill_tree(f)
    with h5py.File(path + "-native") as native, h5py.File(path, "w") as f:
        native.copy("tree", f)
        f.copy("tree", "second")
        expect(f["second/a/x"] == f["tree/a/x"], False)
        with h5py.File(path + "-back", "w", driver="stdio") as back:
            f.copy("second", back)
    with h5py.File(path) as f, h5py.File(path + "-back") as back:
        for group in (f["tree"], f["second"], back["second"]):
            expect_tree(group)


@check
def copies_with_options(path: str) -> None:
    with h5py.File(path, "w") as f:
        f["a/b/x"] = 1
        f["y"] = 2
        f["a/soft"] = h5py.SoftLink("/y")
        f["a"].attrs["k"] = 3
        f.copy("a", "shallow", shallow=True, without_attrs=True)
        expect((list(f["shallow"]), list(f["shallow/b"]), len(f["shallow"].attrs)), (["b", "soft"], [], 0))
        f.copy("a", "expanded", expand_soft=True)
        expect((f["expanded/soft"][()], f["expanded/soft"] == f["y"]), (2, False))
        f.copy("a", "a/b/inside")
        expect(list(f["a/b/inside/b"]), ["x"])
        raises(RuntimeError, f.copy, "a", "y")


def in_child(work: Callable[[], None]) -> None:
    """Runs it in a forked process that ends as a program does, with the exit handlers of Python and HDF5."""
    sys.stdout.flush()
    if (child := os.fork()) == 0:
        try:
            work()
        except Exception as error:  # noqa: BLE001  the child must not go on as its parent
            print(f"FAILED\nin a child: {error!r}", flush=True)
            os._exit(1)
        sys.exit(0)
    expect(os.waitpid(child, 0)[1], 0)


def write_part(path: str, part: int) -> int:
    with h5py.File(f"{path}-{part}", "a") as f, h5py.File(path) as source:
        f["row"] = source["x"][part]
        return int(f["row"][:].sum())


@check_with_errno
def workers_open_files(path: str) -> None:
    values = np.arange(60).reshape(6, 10)
    with h5py.File(path, "w") as f:
        f["x"] = values
    with ProcessPoolExecutor(3, multiprocessing.get_context("fork")) as workers:
        expect(list(workers.map(write_part, [path] * 6, range(6))), values.sum(axis=1).tolist())
    with h5py.File(f"{path}-5") as f:
        assert_array_equal(f["row"], values[5])


@check
def workers_read_inherited_files(path: str) -> None:
    with h5py.File(path, "w") as f:
        f["g/x"] = np.arange(100)
    with h5py.File(path) as f:
        x = f["g/x"]

        def read() -> None:
            expect((x[7], list(f["g"]), f["g/x"][8]), (7, ["x"], 8))

        in_child(lambda: (read(), in_child(read), f.close()))
        in_child(read)
        in_child(lambda: None)
        read()


@check
def threads_share_a_file(path: str) -> None:
    with h5py.File(path, "w") as f, ThreadPoolExecutor(4) as threads:
        names = list(threads.map(lambda i: f.create_dataset(f"x{i}", data=i).name, range(20)))
        expect(list(threads.map(lambda name: f[name][()], names)), list(range(20)))


@check
def shrinking_erases(path: str) -> None:
    random = np.random.default_rng(SEED)
    with h5py.File(path, "w") as f:
        for fill in (0, -1):
            model = np.full((6, 6, 6), fill)
            x = f.create_dataset(str(fill), model.shape, "i8", maxshape=(12, 12, 12), chunks=(4, 3, 5), fillvalue=fill)
            for _ in range(20):
                x[...] = model[...] = random.integers(1, 100, model.shape)
                raises((ValueError, RuntimeError, OSError), x.resize, (1, 13, 1))
                for shape in random.integers(1, 13, (2, 3)).tolist():
                    x.resize(shape)
                    model = np.pad(model, (0, 12), constant_values=fill)[tuple(map(slice, shape))]
                    assert_array_equal(x, model)
        texts = f.create_dataset("texts", data=["a", "bb", "ccc"], maxshape=(None,), chunks=(2,))
        texts.resize((1,))
        texts.resize((3,))
        expect(texts[:].tolist(), [b"a", b"", b""])
