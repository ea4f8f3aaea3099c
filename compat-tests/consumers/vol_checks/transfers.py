"""Reads, writes and copies that the connector would make wrongly, in part, or for ever."""

import ctypes
import multiprocessing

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


@daos_check
def repeated_points_are_refused(path):
    with h5py.File(path, "w") as f:
        x = f.create_dataset("x", data=[9] * 6, chunks=(2,))
        selection, memory, values = x.id.get_space(), h5py.h5s.create_simple((4,)), np.arange(4)
        selection.select_elements(np.array([[5], [1], [5], [0]]))
        refused(lambda: x.id.write(memory, selection, values), "repeated point")
        expect(x[:].tolist(), [9] * 6)
        selection.select_elements(np.array([[5], [1], [4], [0]]))
        x.id.write(memory, selection, values)
        expect(x[:].tolist(), [3, 1, 9, 9, 2, 0])


@check
def sparse_datasets_are_copied(path):
    """Of its 10^12 elements, a copy visits those of two chunks."""
    with h5py.File(path, "w") as f:
        x = f.create_dataset("x", (10**6, 10**6), "u1", chunks=(128, 128), fillvalue=7)
        x[5, 5], x[-1, -1] = 1, 2
        f.copy(x, "y")
        expect([f["y"][at, at] for at in (5, 6, 5000, -1)], [1, 7, 7, 2])


@daos_check
def sparse_native_datasets_are_copied(path):
    """Between two native files, HDF5 1.14.5 fails to copy some of these."""
    with h5py.File(path + "-native", "w", driver="stdio", libver="latest") as native, h5py.File(path, "w") as f:
        for number, limits in enumerate([(8, None), (None, 8), (None, None), (16, 16)]):
            x = native.create_dataset(f"{number}", (8, 8), "i4", chunks=(2, 2), maxshape=limits)
            x[2:4, 0:2], x[6:8, 2:4] = 7, 9
            native.copy(x, f)
            expect(f[x.name][:].tolist(), x[:].tolist())


@check
def huge_sparse_native_datasets_stay_sparse(path):
    with h5py.File(path + "-native", "w", driver="stdio") as native, h5py.File(path, "w") as f:
        x = native.create_dataset("x", (8, 10**10), "i8", chunks=(8, 1024), maxshape=(8, None))
        x[:, 5000] = 7
        native.copy(x, f)
        expect(f["x"][0, 4999:5002].tolist(), [0, 7, 0])


@daos_check
def members_of_large_attributes_are_refused(path):
    """Another writer's members would be overwritten with what they were before."""
    with h5py.File(path, "w") as f:
        f.attrs["x"] = np.ones(600_000, [("a", "i8"), ("b", "i8")])
        refused(lambda: h5py.h5a.open(f.id, b"x").write(np.zeros(600_000, [("a", "i8")])), "write whole elements")
        expect(f.attrs["x"][-1].tolist(), (1, 1))


class Row(ctypes.Structure):
    _fields_ = (("number", ctypes.c_int64), ("text", ctypes.c_char_p))


class Sequence(ctypes.Structure):
    _fields_ = (("length", ctypes.c_size_t), ("values", ctypes.c_void_p))


def text_type():
    text = h5py.h5t.C_S1.copy()
    text.set_size(h5py.h5t.VARIABLE)
    return text


def write_all(dataset, datatype, values):
    everything = [ctypes.c_int64(0)] * 3
    return hdf5_library().H5Dwrite(ctypes.c_int64(dataset.id), ctypes.c_int64(datatype.id), *everything, ctypes.byref(values))


@daos_check
def fill_values_keep_their_strings(path):
    row, dcpl = h5py.h5t.create(h5py.h5t.COMPOUND, ctypes.sizeof(Row)), h5py.h5p.create(h5py.h5p.DATASET_CREATE)
    row.insert(b"number", Row.number.offset, h5py.h5t.NATIVE_INT64)
    row.insert(b"text", Row.text.offset, text_type())
    expect(hdf5_library().H5Pset_fill_value(ctypes.c_int64(dcpl.id), ctypes.c_int64(row.id), ctypes.byref(Row(5, b"fill"))), 0)
    with h5py.File(path, "w") as f:
        x = h5py.h5d.create(f.id, b"x", row, h5py.h5s.create_simple((1,)), dcpl)
        refused(lambda: f["x"].__setitem__(("number", 0), 1), "write whole elements")
        expect(write_all(x, row, Row(2, b"new")), 0)
    with h5py.File(path) as f:
        expect(f["x"][:].tolist(), [(2, b"new")])


@daos_check
def writers_replace_nested_values(path):
    datatype, context = h5py.h5t.vlen_create(text_type()), multiprocessing.get_context("fork")
    with h5py.File(path, "w") as f:
        h5py.h5d.create(f.id, b"x", datatype, h5py.h5s.create_simple((20,)))
    turn, words = context.Barrier(2), (ctypes.c_char_p * 2)(b"ab", b"cd")
    values = (Sequence * 20)(*[Sequence(2, ctypes.addressof(words))] * 20)

    def write():
        with h5py.File(path, "r+") as f:
            x = f["x"]
            turn.wait()
            expect({write_all(x.id, datatype, values) for _ in range(60)}, {0})

    writers = [context.Process(target=write) for _ in range(2)]
    for writer in writers:
        writer.start()
    for writer in writers:
        writer.join()
    expect([writer.exitcode for writer in writers], [0, 0])
