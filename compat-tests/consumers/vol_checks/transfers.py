"""Reads, writes and copies that the connector would make wrongly, in part, or for ever."""

import ctypes

import h5py
import numpy as np

from vol_checks import check, expect, hdf5_library
from vol_checks.connector import daos_check, refused


def ids(*items):
    return (ctypes.c_int64 * len(items))(*(item.id for item in items))


@check
def refused_writes_of_several_datasets(path):
    with h5py.File(path, "w") as f:
        datasets = [f.create_dataset(name, data=[1, 1]) for name in "ab"]
        values, whole, short = np.array([9, 9]), h5py.h5s.create_simple((2,)), h5py.h5s.create_simple((1,))
        types, buffers = ids(h5py.h5t.NATIVE_INT64, h5py.h5t.NATIVE_INT64), (ctypes.c_void_p * 2)(*[values.ctypes.data] * 2)
        for second, result, stored in ((short, -1, [1, 1]), (whole, 0, [9, 9])):
            arguments = (ids(*(it.id for it in datasets)), types, ids(whole, second), ids(whole, whole), ctypes.c_int64(0), buffers)
            expect(hdf5_library().H5Dwrite_multi(ctypes.c_size_t(2), *arguments), result)
            expect([it[:].tolist() for it in datasets], [stored] * 2)


@daos_check
def data_transforms_are_refused(path):
    dxpl, values = h5py.h5p.create(h5py.h5p.DATASET_XFER), np.array([5])
    expect(hdf5_library().H5Pset_data_transform(ctypes.c_int64(dxpl.id), b"2*x"), 0)
    with h5py.File(path, "w") as f:
        x = f.create_dataset("x", data=[1])
        for transfer in (x.id.read, x.id.write):
            refused(lambda transfer=transfer: transfer(h5py.h5s.ALL, h5py.h5s.ALL, values, dxpl=dxpl), "no data transforms")
        expect((x[0], values[0]), (1, 5))


@check
def sparse_datasets_are_copied(path):
    """Of its 10^12 elements, a copy visits those of two chunks."""
    with h5py.File(path, "w") as f:
        x = f.create_dataset("x", (10**6, 10**6), "u1", chunks=(128, 128), fillvalue=7)
        x[5, 5], x[-1, -1] = 1, 2
        f.copy(x, "y")
        expect([f["y"][at, at] for at in (5, 6, 5000, -1)], [1, 7, 7, 2])
