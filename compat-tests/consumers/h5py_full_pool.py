"""On a pool that is full, strings that can't be stored raise, and the old ones stay. It fills the pool that DAOS_POOL names."""

import contextlib
import itertools
import tempfile

import h5py
import numpy as np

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
