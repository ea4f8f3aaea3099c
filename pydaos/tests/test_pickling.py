"""Every public class under pickle, copy and fork."""

import copy
import ctypes
import enum
import importlib
import inspect
import multiprocessing
import pickle
import pkgutil
import subprocess
import sys

import pytest
from differential import attempt, daos, failed

import pydaos
from pydaos import raw
from pydaos.torch import Checkpoint, Dataset, IterableDataset


def public_classes():
    found = {pydaos.dfs.Dfs, pydaos.dfs.DfsFile}
    for name in ["pydaos", *(module.name for module in pkgutil.walk_packages(pydaos.__path__, "pydaos."))]:
        module = importlib.import_module(name)
        found.update(filter(inspect.isclass, (getattr(module, member) for member in getattr(module, "__all__", ()))))
    return found


def travelling(ours, cont, pool, posix, name):
    """(object, an expression of `it` that tells which one it is)"""
    reader = ours.fs.open(ours / "set/f")
    reader.seek(2)
    errors = [
        pydaos.PyDError("a", -1005),
        pydaos.DObjNotFound("a"),
        pydaos.InvalidModeError("a"),
        raw.DaosApiError("a"),
    ]
    return [
        (cont, f"str(it), it[{name!r}].dump()"),
        (cont.dict(name, {"a": name}), "it.dump()"),
        (cont.array(f"{name} array", [1, 2, 3]), "it[:].tolist()"),
        (pydaos.DaosClient(), "it.connected"),
        (ours.fs, f"it.cat({ours / 'set/f'!r})"),
        (reader, "it.read(), it.seek(2)"),
        (ours.mount, f"it.stat('{name}/set/f').st_size"),
        (Dataset(pool, posix, f"/{name}/set"), "list(it)"),
        (IterableDataset(pool, posix, f"/{name}/set"), "list(it)"),
        (Checkpoint(pool, posix, f"/{name}/set"), "it.reader('f').read()"),
        (raw.DaosInputParams(), "it.co_prop.type"),
        (raw.Logfac(), "it.ERROR"),
        *[(thing, "str(it)") for thing in [*errors, pydaos.DaosErrorCode(-1005)]],
        *[(next(iter(kind)), "it.value") for kind in public_classes() if issubclass(kind, enum.Enum)],
    ]


def staying(ours, cont, pool, posix, name):
    """(objects that refuse all, objects that allow a shallow copy)"""
    context = raw.DaosContext()
    container = raw.DaosContainer(context)
    obj = raw.DaosObj(context, container)
    files = [ours.fs.open(ours / "written", mode) for mode in ("xb", "wb", "ab", "r+b", "w")]
    files += [ours.mount.open(f"{name}/written"), Checkpoint(pool, posix, f"/{name}").writer("written")]
    shallow = [container, raw.DaosPool(context), raw.DaosSnapshot(context), raw.IORequest(context, container, obj)]
    shallow += [raw.DaosHandle(5), raw.CallbackEvent(None, raw.DaosEvent())]
    # This process has a system already, so none can be started.
    system = object.__new__(pydaos.DevSystem)
    return [*files, iter(cont), context, obj, raw.DaosEvent(), system], shallow


def observe(things):
    return [eval(expression, {"it": thing}) for thing, expression in things]


def test_all_public_classes(ours, cont, pool, posix, name):
    """Aim: after pickle, copy or fork an object is the same one, whatever else is open there; or it has refused."""
    ours.fill({"set/f": b"content"})
    things, (refusing, shallow) = (make(ours, cont, pool, posix, name) for make in (travelling, staying))
    untried = public_classes() - {type(thing) for thing in [*(thing for thing, _ in things), *refusing, *shallow]}
    # These are plain data; ctypes itself refuses those with pointers.
    assert all(issubclass(kind, ctypes.Structure) for kind in untried), untried
    wanted = observe(things)

    program = f"""
import pickle, sys, pydaos
box = pydaos.DCont({pool!r}, {cont.cont!r})
others = box.array("{name} other array", [7, 8, 9]), box.dict("{name} other", {{"b": "2"}})
print([eval(expression) for it, expression in pickle.load(sys.stdin.buffer)])
"""
    ended = subprocess.run(
        [sys.executable, "-c", program], input=pickle.dumps(things), capture_output=True, check=False
    )
    assert (ended.stderr, ended.stdout.decode()) == (b"", f"{wanted}\n")

    child = multiprocessing.get_context("fork").Process(target=lambda: sys.exit(observe(things) != wanted))
    child.start()
    child.join(100)
    assert child.exitcode == 0

    for duplicate in (copy.copy, copy.deepcopy):
        for (thing, expression), value in zip(things, wanted):
            twin = attempt(duplicate, thing)
            if isinstance(thing, (pydaos.DArray, pydaos.DDict)):
                assert isinstance(twin, TypeError)
            else:
                assert observe([(twin, expression)]) == [value]
    assert observe(things) == wanted

    for thing in refusing + shallow:
        for duplicate in (pickle.dumps, copy.deepcopy):
            assert isinstance(attempt(duplicate, thing), (TypeError, RuntimeError)), thing
        assert failed(attempt(copy.copy, thing)) == any(thing is one for one in refusing), thing


def test_pickle_never_means_another_object(pool, name):
    """Aim: a pickle keeps the open mode, and fails once the name or the label has passed to something else."""
    daos(f"container create {pool} {name} --type PYTHON")
    box = pydaos.DCont(pool, name)
    packed = pickle.dumps(box.array("a", [1]))
    with pytest.raises(pydaos.PyDError, match="DER_NO_PERM"):
        pickle.loads(pickle.dumps(pydaos.DCont(pool, name, open_mode="RO")["a"]))[0] = 2
    box.destroy("a")
    box.array("a", [3])
    with pytest.raises(pydaos.DObjNotFound):
        pickle.loads(packed)
    daos(f"container destroy --force {pool} {name}")
    daos(f"container create {pool} {name} --type PYTHON")
    pydaos.DCont(pool, name).array("a", [4])
    with pytest.raises(pydaos.PyDError, match="DER_NONEXIST"):
        pickle.loads(packed)


def test_work_after_cleanup(cont, pool, name):
    """Aim: after DaosClient.cleanup() no handle of before is used for what is opened anew."""
    program = f"""
import pydaos
pydaos.DCont({pool!r}, {cont.cont!r}).dict({name!r}, {{"a": "1"}})
pydaos.DaosClient.cleanup()
print(pydaos.DCont({pool!r}, {cont.cont!r})[{name!r}]["a"])
"""
    ended = subprocess.run([sys.executable, "-c", program], capture_output=True, check=False)
    assert (ended.stderr, ended.stdout) == (b"", b"b'1'\n")
