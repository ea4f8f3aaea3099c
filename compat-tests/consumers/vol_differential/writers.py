"""Several processes that write one file at once, each on its own. A native file that gets their calls in turn is the oracle.

They share groups, an object's links and attributes, and a dataset that all append to. Each keeps to names of its own there, so the result
doesn't depend on how they interleave, but for the order between them.
"""

import multiprocessing
import random as random_module

import h5py
import numpy as np

from vol_differential import values

WRITERS = 3
STEPS = 12
# What the writers give one attribute. A reader must never get a mixture of two, nor one that is half made.
CONTESTED = [np.arange(1, 40), "text", np.float32(2.5)]
TIMEOUT_S = 600


def prepare(file, is_ordered):
    file.create_group("shared", track_order=is_ordered)
    file["shared/target"] = [1, 2, 3]
    file.create_dataset("log", (0,), "i8", maxshape=(None,), chunks=(4,))
    for writer in range(WRITERS):
        file[f"doomed{writer}"] = np.full(5, writer + 1)
    file.create_group("contested", track_order=is_ordered)


def append(log, row):
    while True:
        try:
            log.resize(len(log) + 1, axis=0)
            break
        except RuntimeError as error:
            assert "another process has resized" in str(error), error
            log.refresh()
    log[-1] = row


def contest(attributes, value):
    """Another writer may replace the attribute at any point. That is an error at most."""
    try:
        attributes["value"] = value
    except (KeyError, OSError, RuntimeError) as error:
        assert "attribute" in str(error), error
    try:
        found = attributes["value"]
    except (KeyError, OSError, RuntimeError) as error:
        assert "attribute" in str(error), error
    else:
        assert any(values.plain(found) == values.plain(value) for value in CONTESTED), found


def write(file, seed, writer, wait):
    random = random_module.Random(f"{seed} {writer}")
    shared, log, own = file["shared"], file["log"], []
    neighbours = file[f"doomed{(writer + 1) % WRITERS}"] if wait else None
    if wait:
        wait()
    del file[f"doomed{writer}"]
    for step in range(STEPS):
        name = f"{writer}-{step}"
        match random.randrange(7):
            case 0:
                file[f"steps/{step // 3}/{name}"] = [writer, step]
            case 1 | 2:
                shared[name] = random.choice([shared["target"], step, h5py.SoftLink("target")])
                own.append(name)
            case 3 if own:
                old = own.pop(random.randrange(len(own)))
                if random.random() < 0.5:
                    del shared[old]
                else:
                    shared.move(old, name)
                    own.append(name)
            case 4:
                shared.attrs[f"{writer}-{step % 3}"] = step
            case 5:
                append(log, 100 * (writer + 1) + step)
            case _:
                contest(file["contested"].attrs, random.choice(CONTESTED))
        listed = list(shared)
        assert len(set(listed)) == len(listed) and {*own, "target"} <= set(listed), listed
    assert neighbours is None or neighbours[:].tolist() == [(writer + 1) % WRITERS + 1] * 5


def outcome(file):
    """All that doesn't depend on the interleaving."""
    shared = file["shared"]

    def by_writer(names):
        return [[name for name in names if name.startswith(f"{writer}-")] for writer in range(WRITERS)]

    paths = []
    file.visit_links(paths.append)
    datasets = {path: values.plain(file[path][()]) for path in paths if isinstance(file[path], h5py.Dataset) and path != "log"}
    return {
        "paths": sorted(paths),
        "datasets": datasets,
        "members": by_writer(list(shared)),
        "attributes": (by_writer(list(shared.attrs)), dict(shared.attrs)),
        "links": h5py.h5o.get_info(shared["target"].id).rc,
        "log": sorted(file["log"][:].tolist()),
    }


def run_writer(path, seed, writer, barrier):
    with h5py.File(path, "r+") as file:
        write(file, seed, writer, lambda: barrier.wait(TIMEOUT_S))


def compare(seed, native_path, path):
    is_ordered = seed % 8 != 0
    with h5py.File(native_path, "w", driver="stdio") as native, h5py.File(path, "w") as file:
        prepare(native, is_ordered)
        prepare(file, is_ordered)
        for writer in range(WRITERS):
            write(native, seed, writer, None)
        expected = outcome(native)
    context = multiprocessing.get_context("fork")
    barrier = context.Barrier(WRITERS)
    writers = [context.Process(target=run_writer, args=(path, seed, writer, barrier), daemon=True) for writer in range(WRITERS)]
    for writer in writers:
        writer.start()
    for writer in writers:
        writer.join(TIMEOUT_S)
    assert [writer.exitcode for writer in writers] == [0] * WRITERS, [writer.exitcode for writer in writers]
    with h5py.File(path) as file:
        found = outcome(file)
    for part, wanted in expected.items():
        assert found[part] == wanted, f"{part} after several writers: {found[part]}, and natively {wanted}"
