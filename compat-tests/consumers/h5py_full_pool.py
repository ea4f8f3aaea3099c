"""On a pool that is full, what can't be stored raises, and what was there stays. It fills the pool that DAOS_POOL names."""

import contextlib
import faulthandler
import itertools
import os
import tempfile

import h5py
import numpy as np

faulthandler.dump_traceback_later(120, exit=True)
with tempfile.TemporaryDirectory() as directory, h5py.File(f"{directory}/full.h5", "w") as f:
    strings, numbers = f.create_dataset("strings", data=["old"] * 3), itertools.count()
    for size in (1 << 24, 1 << 20, 1 << 16):
        with contextlib.suppress(OSError, RuntimeError, ValueError):
            while True:
                f[f"{next(numbers)}"] = np.ones(size, "u1")
    stored, refusals = [b"old"] * 3, 0
    for letter in "abcdefghijklmnopqrstuvwxyz":
        try:
            strings[:] = [letter * 10**6] * 3
            stored = [letter.encode() * 10**6] * 3
        except OSError:
            refusals += 1
        assert strings[:].tolist() == stored
    assert refusals > 0

    # These crashed the connector, and restarted for ever.
    for number in range(10):
        with contextlib.suppress(OSError, RuntimeError, ValueError):
            f.create_dataset(f"filled{number}", (1,), h5py.string_dtype(), fillvalue="x" * 10**6)
        assert f"filled{number}" not in f or f[f"filled{number}"][0] == b"x" * 10**6
        with contextlib.suppress(OSError, RuntimeError):
            f.attrs[f"{number}"] = np.ones(1 << 17)
    assert len(f.attrs) < 10

    # A new file is whole or absent.
    with contextlib.suppress(OSError, RuntimeError, ValueError):
        while True:
            f[f"{next(numbers)}"] = 1
    for number in range(20):
        with contextlib.suppress(OSError):
            h5py.File(f"{directory}/{number}.h5", "x").close()
    for name in os.listdir(directory):
        assert not name.startswith("."), name
        h5py.File(f"{directory}/{name}").close()
