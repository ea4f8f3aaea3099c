"""Where the DAOS connector differs from the native file, as docs/hdf5.md has it."""

import os
import subprocess
from collections.abc import Callable

import h5py
import numpy as np
from numpy.testing import assert_array_equal

from vol_checks import check, expect
from vol_checks.everyday import in_child

daos_check = check(only=["daos"])


def refused(call: Callable[[], object], words: str) -> None:
    try:
        call()
    except (RuntimeError, ValueError, OSError, KeyError) as error:
        assert words in str(error), f"{words!r} is not in {error!r}"
    else:
        raise AssertionError(f"no error with {words!r}")


def container_of(path: str) -> bytes:
    link = os.getxattr(path, "user.daos")
    expect((os.path.getsize(path), link[:12]), (0, b"DAOS.HDF5://"))
    return link.rstrip(b"\0").rsplit(b"/", 1)[1]


def exists(container: bytes) -> bool:
    return container in subprocess.check_output(["daos", "container", "list", os.environ["DAOS_POOL"]])


@daos_check
def files_are_containers(path: str) -> None:
    made = []
    for name in (path, path, path + "-removed"):
        with h5py.File(name, "w") as f:
            f["x"] = np.ones(1000)
        made.append(container_of(name))
    os.remove(path + "-removed")
    expect([exists(container) for container in made], [False, True, True])
    os.rename(path, path + "-moved")
    with h5py.File(path + "-moved") as f:
        expect(f["x"][:].sum(), 1000)
    subprocess.run(["daos", "container", "destroy", "--path", path + "-moved"], capture_output=True, check=True)
    expect((exists(made[1]), os.path.exists(path + "-moved")), (False, False))


@daos_check
def native_files_stay_native(path: str) -> None:
    h5py.File(path, "w", driver="stdio").close()
    with h5py.File(path, "a") as f:
        f["x"] = np.ones(100_000)
    expect((os.path.getsize(path) > 800_000, "user.daos" in os.listxattr(path)), (True, False))
    h5py.File(path, "w").close()
    expect(exists(container_of(path)), True)


@daos_check
def intermediate_groups_order_attributes(path: str) -> None:
    with h5py.File(path, "w") as f:
        f.create_group("ordered/g", track_order=True)
        f.create_group("sorted/g")
        for name, order in (("ordered", ["b", "a"]), ("sorted", ["a", "b"])):
            f[name].attrs.update(b=1, a=2)
            expect(list(f[name].attrs), order)


@daos_check
def names_follow_moves(path: str) -> None:
    with h5py.File(path, "w") as f:
        x = f.create_dataset("a/b/x", data=[1])
        f.move("a", "c")
        f["a/b/x"] = 2
        expect(x.name, "/c/b/x")


@daos_check
def errors_have_causes(path: str) -> None:
    with h5py.File(path, "w") as f:
        f.create_group("g")
        refused(lambda: f.create_group("g"), "already exists")
        refused(lambda: f["none"], "not found")


@daos_check
def ignored_layouts_are_refused(path: str) -> None:
    with h5py.File(path, "w") as f:
        layout = h5py.VirtualLayout((2,), "i8")
        layout[:] = h5py.VirtualSource(f.create_dataset("x", data=[1, 2]))
        refused(lambda: f.create_virtual_dataset("virtual", layout), "no virtual datasets")
        refused(lambda: f.create_dataset("external", (2,), "i8", external=path + ".raw"), "no external storage")
        expect(list(f), ["x"])


@daos_check
def references_are_refused(path: str) -> None:
    with h5py.File(path, "w") as f:
        x = f.create_dataset("x", data=[1, 2])
        for use in (
            lambda: x.ref,
            lambda: x.regionref[:1],
            lambda: f.create_dataset("y", (1,), [("number", "i4"), ("to", h5py.ref_dtype)]),
            lambda: x.attrs.create("to", h5py.Reference(), dtype=h5py.ref_dtype),
        ):
            refused(use, "no references of this kind")
        refused(lambda: f["none"], "not found")


@daos_check
def references_are_not_copied(path: str) -> None:
    with h5py.File(path + "-native", "w", driver="stdio") as native, h5py.File(path, "w") as f:
        native["g/a"] = 1
        native["g/z"] = [native["g/a"].ref]
        refused(lambda: native.copy("g", f), "references")
        expect(list(f), [])


@daos_check
def workers_do_not_add_to_inherited_files(path: str) -> None:
    with h5py.File(path, "w") as f:
        x = f.create_dataset("x", (4,), "i8")

        def work() -> None:
            x[1] = 5
            for add in (lambda: f.create_group("g"), lambda: f.create_dataset("y", data=1), lambda: f.move("x", "a/x")):
                refused(add, "opened before the fork")
            with h5py.File(path, "a") as own:
                own["child"] = 1

        in_child(work)
        f["parent"] = 2
        expect({name: f[name][()].tolist() for name in f}, {"child": 1, "parent": 2, "x": [0, 5, 0, 0]})


@daos_check
def filters_are_not_applied(path: str) -> None:
    values = np.linspace(0, 1, 1000)
    with h5py.File(path, "w") as f:
        f.create_dataset("x", data=values, compression="gzip", scaleoffset=1)
    with h5py.File(path) as f:
        assert_array_equal(f["x"], values)
