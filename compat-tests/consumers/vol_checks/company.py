"""Files of the connector in company: other processes, MPI ranks, native files, and the connector without daos_hdf5."""

import fcntl
import json
import multiprocessing
import os
import signal
import subprocess
import sys
import time

import h5py
import numpy as np

from vol_checks import check, expect, raises
from vol_checks.connector import daos_check, refused

PRELUDE = "import ctypes, os, sys, h5py, numpy as np\npath = sys.argv[1]\n"


def command(program, path):
    return [sys.executable, "-c", PRELUDE + program, path]


def started(program, path):
    """A process that has printed its first line."""
    process = subprocess.Popen(command(program, path), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    expect(process.stdout.readline(), "ready\n")
    return process


def count_objects(path):
    listed = subprocess.check_output(["daos", "--json", "container", "list-objects", "--path", path])
    return len(json.loads(listed)["response"])


@daos_check
def deleted_objects_are_freed(path):
    with h5py.File(path, "w") as f:
        f["kept"] = 1
        before = count_objects(path)
        f["tree/a/b"], f["tree/c"], f["tree/again"] = [1, 2], [3], f["kept"]
        held = f["tree/a/b"]
        del f["tree"]
        expect((count_objects(path), held[:].tolist(), h5py.h5o.get_info(f["kept"].id).rc), (before + 1, [1, 2], 1))
        del held
        f.create_dataset(None, data=[4])
        refused(lambda: f.__setitem__("kept", [5]), "already exists")
        refused(lambda: f.create_group("kept/a/b"), "not a group")
        expect(count_objects(path), before)


@daos_check
def others_keep_deleted_objects(path):
    with h5py.File(path, "w") as f:
        f["x"] = [1, 2]
    reader = started("x = h5py.File(path)['x']\nprint('ready', flush=True)\ninput()\nprint(x[:].tolist(), flush=True)\ninput()", path)
    with h5py.File(path, "r+") as f:
        del f["x"]
    print(file=reader.stdin, flush=True)
    expect((reader.stdout.readline(), count_objects(path)), ("[1, 2]\n", 2))
    reader.kill()
    reader.wait()
    # The agent closes what a killed process had open.
    while count_objects(path) > 1:
        time.sleep(0.1)
        h5py.File(path, "r+").close()


KILLED_WRITER = """
import itertools
group = h5py.File(path, 'r+')['g']
print('ready', flush=True)
for number in itertools.count(len(group) and int(list(group)[-1]) + 1):
    group[f'{number}'] = group.file['x']
    group.attrs[f'{number}'] = number
    for name in list(group)[:-3]:
        del group[name]
"""


@daos_check
def killed_writers_leave_sound_files(path):
    with h5py.File(path, "w") as f:
        f.create_group("g", track_order=True)
        f["x"] = 1
    for trial in range(8):
        writer = started(KILLED_WRITER, path)
        time.sleep(0.05 + trial * 0.013)
        writer.send_signal(signal.SIGKILL)
        expect(writer.wait(), -signal.SIGKILL)
        with h5py.File(path) as f:
            numbers = [int(name) for name in f["g"]]
            expect(numbers, list(range(numbers[0], numbers[-1] + 1)) if numbers else [])
            expect(h5py.h5o.get_info(f["x"].id).rc, len(numbers) + 1)
            expect([int(name) for name in f["g"].attrs], list(f["g"].attrs.values()))


@daos_check
def killed_writers_leave_strings(path):
    with h5py.File(path, "w") as f:
        f["x"] = f.attrs["x"] = ["old"] * 500
    program = "f = h5py.File(path, 'r+')\nprint('ready', flush=True)\nwhile True:\n    f.attrs.modify('x', ['new'] * 500)\n    f['x'][:] = 'new'"
    for trial in range(5):
        writer = started(program, path)
        time.sleep(0.02 + trial * 0.04)
        writer.kill()
        writer.wait()
        with h5py.File(path) as f:
            assert set(f.attrs["x"]) | set(f["x"].asstr()[:]) <= {"old", "new"}


@daos_check
def half_made_attributes_are_hidden(path):
    with h5py.File(path, "w", track_order=True) as f:
        f.attrs["a"] = 1
        create = "f = h5py.File(path, 'r+')\nheld = h5py.h5a.create(f.id, b'b', h5py.h5t.NATIVE_INT8, h5py.h5s.create(0))\nos._exit(0)"
        subprocess.run(command(create, path), check=True)
        expect((dict(f.attrs), len(f.attrs), "b" in f.attrs), ({"a": 1}, 1, False))
        f.attrs["c"], f.attrs["b"] = 3, 2
        expect(list(f.attrs.items()), [("a", 1), ("c", 3), ("b", 2)])


@daos_check
def long_attributes(path):
    values = np.arange(9 << 20)
    with h5py.File(path, "w") as f:
        f.attrs["a"] = values
        h5py.h5a.rename(f.id, b"a", b"b")
        assert (f.attrs["b"] == values).all()


@daos_check
def children_keep_deleted_objects(path):
    with h5py.File(path, "w") as f:
        f["x"] = [1, 2]
        context = multiprocessing.get_context("fork")
        turn, answer = context.Barrier(2), context.SimpleQueue()

        def read():
            x = f["x"]
            turn.wait()
            turn.wait()
            answer.put(x[:].tolist())

        child = context.Process(target=read)
        child.start()
        turn.wait()
        del f["x"]
        turn.wait()
        expect(answer.get(), [1, 2])
        child.join()


SHRINKER = "x = h5py.File(path, 'r+')['x']\nprint('ready', flush=True)\nx.resize((5, 1))\ninput()"


@daos_check
def growing_finishes_a_shrinking(path):
    """Another process is at it, or was killed: no old value comes back, and no new one is erased."""
    for is_killed in (False, True):
        with h5py.File(path, "w") as f:
            x = f.create_dataset("x", data=np.ones((5000, 3), "i1"), chunks=(1, 2), fillvalue=-1)
            shrinker = started(SHRINKER, path)
            while x.shape != (5, 1):
                x.refresh()
            if is_killed:
                shrinker.kill()
            x.resize((5000, 3))
            x[-1] = 7
            shrinker.communicate("\n")
            expected = np.full((5000, 3), -1)
            expected[:5, 0], expected[-1] = 1, 7
            assert (x[:] == expected).all()


@daos_check
def stale_resizes_are_refused(path):
    with h5py.File(path, "w") as f:
        log = f.create_dataset("log", data=[1], maxshape=(None,))
        subprocess.run(command("log = h5py.File(path, 'r+')['log']\nlog.resize((3,))\nlog[1:] = [2, 3]", path), check=True)
        for size in (0, 2):
            refused(lambda size=size: log.resize((size,)), "another process has resized")
        log.refresh()
        expect(log[:].tolist(), [1, 2, 3])


@daos_check
def writers_of_other_fields_keep_them(path):
    with h5py.File(path, "w") as f:
        f.create_dataset("x", (100,), [("a", "i4"), ("b", "i4")])
    context = multiprocessing.get_context("fork")
    turn = context.Barrier(2)

    def write(field):
        with h5py.File(path, "r+") as f:
            for row in range(100):
                turn.wait()
                f["x"][field, row] = 1

    writers = [context.Process(target=write, args=field) for field in "ab"]
    for writer in writers:
        writer.start()
    for writer in writers:
        writer.join()
    with h5py.File(path) as f:
        expect(f["x"][:].tolist(), [(1, 1)] * 100)


@daos_check
def failures_are_no_missing_names(path):
    with h5py.File(path, "w") as f:
        f["x"] = f.attrs["x"] = 1
        attributes = f.attrs
        subprocess.run(command("h5py.File(path, 'w')", path), check=True)
        raises(OSError, f.get, "x")
        raises(OSError, attributes.get, "x")


@daos_check
def filters_give_one_warning(path):
    program = "f = h5py.File(path, 'w')\nfor name in 'ab': f.create_dataset(name, data=[1], compression='gzip')\nf['c'] = 1"
    said = subprocess.run(command(program, path), capture_output=True, text=True, check=True).stderr
    expect((said.count("warning"), '"deflate") is not applied' in said), (1, True))


@daos_check
def native_files_change_beside(path):
    with h5py.File(path, "w") as f, h5py.File(path + "-native", "w", driver="stdio") as native:
        f["g/x"], f["t"] = [1], np.dtype("i2")
        held = [f["g"], f["g/x"], f["t"]]
        native.create_dataset("a", (2,), dtype=held[2]).attrs.create("k", 1, dtype=held[2])
        native.move("a", "b")
        expect((native["b"].dtype, native["b"].attrs["k"].dtype), (np.dtype("i2"),) * 2)
        del native["b"]


# The connector's own callbacks, asked through calls that it serves. The preloaded library still supplies the function of maps.
WITHOUT_LAYER = """
library = ctypes.CDLL(next(line.split()[-1] for line in open('/proc/self/maps') if 'libhdf5.so' in line))
def in_order(function, item, count):
    name = ctypes.create_string_buffer(16)
    for at in range(count):
        assert function(ctypes.c_int64(item.id.id), b'.', 1, 0, ctypes.c_uint64(at), name, ctypes.c_size_t(16), ctypes.c_int64(0)) > 0
        yield name.value.decode()
f = h5py.File(path, 'r+')
g = f['g']
assert list(in_order(library.H5Lget_name_by_idx, g, len(g))) == ['z', 'b', 'moved'], 'links'
assert list(in_order(library.H5Aget_name_by_idx, g, len(g.attrs))) == ['renamed', 'b'], 'attributes'
assert (g.attrs['renamed'], g.attrs['b'], g['moved'][:].tolist()) == ('text', 3, [1, 0])
del g['z']
g.create_group('a')
g.attrs['a'] = 4
for refused in (lambda: g.create_group('b'), lambda: g.__delitem__('none'), lambda: g.__delitem__('none')):
    try:
        refused()
    except (KeyError, ValueError):
        pass
os._exit(0)
"""


@daos_check
def the_connector_alone_agrees(path):
    """Both read what the other has stored, also an index that the connector has damaged by refused calls."""
    with h5py.File(path, "w") as f:
        g = f.create_group("g", track_order=True)
        g.create_dataset("y", data=[1], maxshape=(None,)).resize((2,))
        g["z"], g["x"], g["b"] = 1, 2, 3
        g.attrs.update(z="text", y=2, b=3)
        del g["x"], g.attrs["y"]
        g.move("y", "moved")
        h5py.h5a.rename(g.id, b"z", b"renamed")
    plugins = os.path.dirname(os.environ["DAOS_HDF5_CONNECTOR"])
    subprocess.run(command(WITHOUT_LAYER, path), env={**os.environ, "HDF5_PLUGIN_PATH": plugins}, check=True)
    with h5py.File(path, "r+") as f:
        g = f["g"]
        expect((list(g), list(g.attrs), g.attrs["a"]), (["b", "moved", "a"], ["renamed", "b", "a"], 4))
        g["c"] = 1
        del g["moved"]
        expect(list(g), ["b", "a", "c"])


RANKS = """
from mpi4py import MPI
world = MPI.COMM_WORLD
def refused(call):
    try:
        call()
    except (KeyError, ValueError, OSError, RuntimeError):
        return True
def opened(name, mode):
    return h5py.File(name, mode, driver='mpio', comm=world)
with opened(path + '-native', 'r') as f:
    assert f['x'][()] == 7
assert refused(lambda: opened(path + '-none', 'r')) and refused(lambda: opened(path + '-native', 'x'))
for mode in 'awa':
    with opened(path, mode) as f:
        g = f.require_group('a/b').create_group(mode, track_order=True)
        assert refused(lambda: f.create_group('a/b')) and refused(lambda: g.__delitem__('none'))
        rows = g.create_dataset('rows', (world.size, 2), 'i4', maxshape=(None, 2), fillvalue=-1)
        rows[world.rank] = world.rank
        rows.resize((1, 2))
        rows.resize((3, 2))
        g['again'], g['gone'] = rows, h5py.SoftLink('rows')
        g.create_dataset('doomed', (4,), 'i4')[world.rank] = 1
        g.attrs['ranks'], g.attrs['text'] = world.size, 'text'
        del g['gone'], g['doomed'], g.attrs['text']
        g.move('rows', 'moved')
        assert (list(g), dict(g.attrs), rows[:, 0].tolist()) == (['again', 'moved'], {'ranks': 3}, [0, -1, -1])
"""


@check(only=["daos" if h5py.get_config().mpi else "an h5py with MPI"])
def ranks_share_a_file(path):
    with h5py.File(path + "-native", "w", driver="stdio") as f:
        f["x"] = 7
    subprocess.run(["mpiexec", "-n", "3", *command(RANKS, path)], check=True)
    with h5py.File(path) as f:
        expect((list(f["a/b"]), f["a/b/w/again"] == f["a/b/w/moved"]), (["a", "w"], True))
    # The root group, the object of blobs, four groups and two datasets.
    expect(count_objects(path), 8)


@daos_check
def attributes_that_are_replaced_at_once(path):
    """A writer's new attribute has its own type and shape: with another's, HDF5 would read beyond the writer's buffer."""

    def create(length):
        with h5py.File(path, "r+") as f:
            for _ in range(400):
                try:
                    created = h5py.h5a.create(f.id, b"a", h5py.h5t.NATIVE_INT8, h5py.h5s.create_simple((length,)))
                    expect(created.shape, (length,))
                    created.close()
                    h5py.h5a.delete(f.id, b"a")
                except (KeyError, OSError, RuntimeError) as error:
                    expect("attribute" in str(error), True)

    h5py.File(path, "w").close()
    writers = [multiprocessing.get_context("fork").Process(target=create, args=[length]) for length in (1, 2, 3)]
    for writer in writers:
        writer.start()
    for writer in writers:
        writer.join()
    expect([writer.exitcode for writer in writers], [0] * 3)


def at_once(work, count):
    """The results of so many processes that begin together."""
    context = multiprocessing.get_context("fork")
    start, results = context.Barrier(count), context.SimpleQueue()

    def run(number):
        start.wait()
        results.put(work(number))

    workers = [context.Process(target=run, args=[number]) for number in range(count)]
    for worker in workers:
        worker.start()
    for worker in workers:
        worker.join()
    expect([worker.exitcode for worker in workers], [0] * count)
    return [results.get() for _ in workers]


@daos_check
def scales_are_attached_in_turn(path):
    with h5py.File(path, "w") as f:
        f.create_dataset("scale", data=[1, 2]).make_scale()
        for number in range(18):
            f[f"{number}"] = [1, 2]

    def attach(first):
        with h5py.File(path, "r+") as f:
            for number in range(first, 18, 3):
                f[f"{number}"].dims[0].attach_scale(f["scale"])

    at_once(attach, 3)
    with h5py.File(path) as f:
        expect([h5py.h5ds.is_attached(f[f"{number}"].id, f["scale"].id, 0) for number in range(18)], [True] * 18)


@daos_check
def scales_leave_locks_alone(path):
    probe = [sys.executable, "-c", "import fcntl, sys; fcntl.lockf(open(sys.argv[1], 'r+'), fcntl.LOCK_EX | fcntl.LOCK_NB)", path]
    with h5py.File(path, "w") as f, open(path, "r+") as entry:
        fcntl.flock(entry, fcntl.LOCK_EX)
        f.create_dataset("a", data=[1]).make_scale()
        fcntl.lockf(entry, fcntl.LOCK_EX)
        f.create_dataset("b", data=[1]).make_scale()
        expect(b"BlockingIOError" in subprocess.run(probe, capture_output=True, check=False).stderr, True)
        expect([f["a"].is_scale, f["b"].is_scale], [True, True])


@daos_check
def links_made_during_truncation_keep_their_file(path):
    """The link comes when the draft has got the old file's attributes."""
    kept = path + ".kept"
    for _ in range(20):
        with h5py.File(path, "w") as f:
            f["x"] = 1
        os.setxattr(path, "user.note", b"")
        program = (
            "import glob\nprint('ready', flush=True)\nwhile not os.path.exists(path + '.done'):\n"
            "    for draft in glob.glob(os.path.join(os.path.dirname(path), '.daos_hdf5-*')):\n"
            "        try: os.getxattr(draft, 'user.note'); os.link(path, path + '.kept'); sys.exit()\n"
            "        except OSError: pass\n"
        )
        linker = started(program, path)
        h5py.File(path, "w").close()
        open(path + ".done", "w").close()
        linker.wait()
        os.remove(path + ".done")
        if os.path.exists(kept):
            with h5py.File(kept) as f:
                expect(list(f), [] if os.path.samefile(path, kept) else ["x"])
            os.remove(kept)


@daos_check
def one_of_several_creators_wins(path):
    def create(_number):
        try:
            with h5py.File(path, "x") as f:
                return f.filename == f["/"].file.filename == path
        except FileExistsError:
            return False

    expect(sorted(at_once(create, 4)), [False, False, False, True])
    expect([name for name in os.listdir(os.path.dirname(path)) if name.startswith(".daos_hdf5")], [])


@daos_check
def truncation_keeps_owner_and_attributes(path):
    h5py.File(path, "w").close()
    os.setxattr(path, "user.note", b"kept")
    owner = (5, 6) if os.getuid() == 0 else (os.getuid(), os.getgid())
    os.chown(path, *owner)
    h5py.File(path, "w").close()
    expect((os.getxattr(path, "user.note"), os.stat(path).st_uid, os.stat(path).st_gid), (b"kept", *owner))
    os.utime(path, (5, 5))
    h5py.File(path, "r+").close()
    expect(os.stat(path).st_mtime > 5, True)


@daos_check
def a_reader_beside_the_writer_sees_growth(path):
    with h5py.File(path, "w") as f:
        written = f.create_dataset("x", data=[1, 2], maxshape=(None,))
        with h5py.File(path) as again:
            read = again["x"]
            expect(read[:].tolist(), [1, 2])
            written.resize((3,))
            expect(read[:].tolist(), [1, 2, 0])


@daos_check
def a_final_dot_names_no_link(path):
    with h5py.File(path, "w") as f:
        f["a/x"] = 1
        for call in (lambda: f.__delitem__("a/."), lambda: f.move("a/./", "b"), lambda: f.__setitem__("c/.", 1)):
            refused(call, "names no link")
        expect((list(f), list(f["a/."])), (["a"], ["x"]))


@daos_check
def the_log_works_in_exit_handlers(path):
    environment = {**os.environ, "D_LOG_MASK": "DEBUG"}
    ended = subprocess.run(command("h5py.File(path, 'w')", path), env=environment, capture_output=True, text=True, check=True)
    expect(("DEBUG" in ended.stderr, "panicked" in ended.stderr), (True, False))
