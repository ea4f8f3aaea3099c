"""Arrays that are kept in a container, as numpy sees them.

An array is a DAOS array whose cells are its items in C order, so C programs read it with daos_array_read(). Shape and
type stand beside it as the header of a .npy file, in akey `numpy` of the dkey of the array's own metadata; an array
without one is a row of its cells. Data moves between the engines and numpy's memory without a copy.
"""

import ast
import ctypes
import math
import operator

import numpy

from . import dispatch
from .client import close_with
from .dictionary import OPEN_READ_WRITE, DaosObject
from .errors import Der, PyDError, check
from .library import daos
from .memory import Memory, Pieces
from .structs import IOV, ArrayIod, DaosHandle, DaosIODescriptor

#: Bytes of a chunk: what one target holds in a row.
_CHUNK_BYTES = 1 << 20
#: Ranges that one call takes (DAOS_ARRAY_LIST_IO_LIMIT).
_RANGES_MAX = 16384
_IOD_SINGLE = 1
_HEADER_BYTES_MAX = 64 * 1024


#: Methods of numpy's arrays that only read; a DArray has them on a copy of all its elements.
_REDUCTIONS = frozenset("all any argmax argmin astype copy max mean min prod std sum tobytes tolist var".split())


class DArray(DaosObject, numpy.lib.mixins.NDArrayOperatorsMixin):
    """An array in a container.

    Indexing with integers, slices and ... reads and writes that part alone; numpy's functions and operators read all.
    What indexing gives is a copy, not a view.
    """

    @classmethod
    def create(cls, name, coh, oid, cont, values=None, shape=None, dtype=None):
        """Creates the array of an object identifier, from values or a shape."""
        if values is None:
            if shape is None:
                raise ValueError("an array needs values or a shape")
            # numpy checks the shape, and moves the dimensions of a type such as "3f4" into it.
            item = numpy.zeros((), dtype)
            shape = tuple(int(size) for size in shape) if numpy.iterable(shape) else (operator.index(shape),)
            dtype, shape = item.dtype, numpy.broadcast_to(item, shape + item.shape).shape
        else:
            values = numpy.asarray(values, dtype=dtype)
            if shape is not None:
                values = values.reshape(shape)
            dtype, shape = values.dtype, values.shape
        if dtype.hasobject or dtype.itemsize == 0:
            raise TypeError(f"items of type {dtype} cannot be stored")
        handle = DaosHandle()
        chunk_cells = max(1, _CHUNK_BYTES // dtype.itemsize)
        code = daos.daos_array_create(coh, oid, 0, dtype.itemsize, chunk_cells, ctypes.byref(handle), None)
        check(code, f"failed to create array {name}")
        check(daos.daos_array_close(handle.cookie, None), f"failed to close array {name}")
        header = {"descr": numpy.lib.format.dtype_to_descr(dtype), "fortran_order": False, "shape": shape}
        _header(coh, oid, bytearray(repr(header).encode()), write=True)
        made = cls(name, coh, oid.hi, oid.lo, cont)
        if values is not None:
            made[...] = values
        return made

    def _open(self, hdl):
        handle, cell, chunk = DaosHandle(), ctypes.c_uint64(), ctypes.c_uint64()
        places = (ctypes.byref(cell), ctypes.byref(chunk), ctypes.byref(handle))
        code = daos.daos_array_open(hdl, self.oid, 0, OPEN_READ_WRITE, *places, None)
        check(code, f"failed to open array {self.name}")
        self.oh = handle.cookie
        close_with(self, daos.daos_array_close, self.oh, None)
        packed = _header(hdl, self.oid, bytearray(_HEADER_BYTES_MAX), write=False)
        if packed:
            header = ast.literal_eval(packed.decode())
            vars(self).update(dtype=numpy.lib.format.descr_to_dtype(header["descr"]), shape=header["shape"])
        else:
            size = ctypes.c_uint64()
            code = daos.daos_array_get_size(self.oh, 0, ctypes.byref(size), None)
            check(code, f"failed to get the size of array {self.name}")
            vars(self).update(dtype=numpy.dtype("u1" if cell.value == 1 else f"V{cell.value}"), shape=(size.value,))
        if self.dtype.itemsize != cell.value:
            raise PyDError(f"the type of array {self.name} does not fit its cells", -Der.INVAL)

    @property
    def ndim(self):
        """Number of dimensions."""
        return len(self.shape)

    @property
    def size(self):
        """Number of items."""
        return math.prod(self.shape)

    @property
    def nbytes(self):
        """Bytes of all items."""
        return self.size * self.dtype.itemsize

    def __len__(self):
        if not self.shape:
            raise TypeError("an array without dimensions has no length")
        return self.shape[0]

    def read_into(self, out, index=...):
        """Reads what `index` selects into an array of that shape and this type, in C order; returns it."""
        shape, ranges, run = self._select(index)
        if out.dtype != self.dtype or out.shape != shape:
            raise ValueError(
                f"an array of {self.dtype} and shape {shape} is needed, not of {out.dtype} and {out.shape}"
            )
        memory = Memory(out, writable=True)
        # Cells that nobody wrote are left as they are.
        ctypes.memset(memory.address, 0, memory.size)
        self._transfer(daos.daos_array_read, memory, ranges, run, "read")
        return out

    def destroy(self):
        """Deletes the data. The name is the container's to remove: use DCont.destroy()."""
        check(daos.daos_array_destroy(self.oh, 0, None), f"failed to destroy array {self.name}")

    def __getitem__(self, index):
        shape, _, _ = self._select(index)
        out = self.read_into(numpy.empty(shape, self.dtype), index)
        return out if shape or _has_ellipsis(index) else out[()]

    def __setitem__(self, index, values):
        shape, ranges, run = self._select(index)
        if type(values) is not numpy.ndarray or (values.shape, values.dtype) != (shape, self.dtype):
            # Assignment has its own rules for casting and broadcasting, and others for a single item.
            converted = numpy.zeros(shape, self.dtype)
            converted[... if _has_ellipsis(index) else ()] = values
            values = converted
        values = numpy.ascontiguousarray(values)
        self._transfer(daos.daos_array_write, Memory(values), ranges, run, "write")

    def _store_changes(self, before: numpy.ndarray, after: numpy.ndarray) -> None:
        """Writes the items that differ between two copies of the array. What others have written elsewhere stays."""
        old, new = (copy.reshape(-1).view("u1").reshape(-1, self.dtype.itemsize) for copy in (before, after))
        changed = (old != new).any(axis=1)
        edges = numpy.flatnonzero(numpy.diff(changed, prepend=False, append=False))
        self._transfer(daos.daos_array_write, Memory(new[changed]), edges[::2], edges[1::2] - edges[::2], "write")

    def __bool__(self) -> bool:
        if self.size > 1:
            raise ValueError("the truth value of an array with more than one item is ambiguous; use any() or all()")
        return bool(numpy.asarray(self))

    def __contains__(self, value: object) -> bool:
        return value in numpy.asarray(self)

    def __bytes__(self) -> bytes:
        return bytes(numpy.asarray(self))

    def __setattr__(self, name: str, value: object) -> None:
        # As in numpy, shape and dtype say how this object sees the items; they are not stored.
        if name == "shape":
            value = numpy.broadcast_to(False, self.shape).reshape(value).shape
        elif name == "dtype":
            value = numpy.dtype(value)
            if value.itemsize != self.dtype.itemsize or value.hasobject or value.shape:
                raise ValueError(f"the items of {self.name} are {self.dtype} and cannot be seen as {value}")
        elif name in ("flat", "real", "imag", "strides", "data", "T"):
            raise AttributeError(f"{name} of a stored array cannot be set; assign by index: array[...] = values")
        super().__setattr__(name, value)

    def __iter__(self):
        return (self[row] for row in range(len(self)))

    def __array__(self, dtype=None, copy=None):
        if copy is False:
            raise ValueError("what is stored can only be copied")
        return self.read_into(numpy.empty(self.shape, self.dtype)).astype(dtype or self.dtype, copy=False)

    def __getattr__(self, name: str) -> object:
        if name not in _REDUCTIONS:
            raise AttributeError(f"{type(self).__name__!r} object has no attribute {name!r}")
        return getattr(numpy.asarray(self), name)

    def __array_ufunc__(self, ufunc, method, *inputs, **kwargs):
        return dispatch.call_ufunc(DArray, ufunc, method, inputs, kwargs)

    def __array_function__(self, func, types, args, kwargs):
        return dispatch.call_function(DArray, func, args, kwargs)

    def _select(self, index):
        """(shape, first cells of the ranges, cells of each) that an index selects."""
        index = list(index) if isinstance(index, tuple) else [index]
        dots = [place for place, part in enumerate(index) if part is Ellipsis]
        if len(dots) > 1 or len(index) - len(dots) > self.ndim:
            raise IndexError(f"too many indices for {self.ndim} dimensions")
        at = dots[0] if dots else len(index)
        index[at : at + 1] = [slice(None)] * (self.ndim - len(index) + len(dots))
        axes, shape = [], []
        for part, size in zip(index, self.shape):
            if isinstance(part, slice):
                start, stop, step = part.indices(size)
                if step < 1:
                    raise IndexError("steps must be positive")
                count = len(range(start, stop, step))
                shape.append(count)
            else:
                place = _integer_index(part)
                start, step, count = place + size if place < 0 else place, 1, 1
                if not 0 <= start < size:
                    raise IndexError(f"{place} is out of bounds for a dimension of {size}")
            axes.append((start, step, count, size))
        return tuple(shape), *_ranges(axes)

    def _transfer(self, function, memory, starts, run, verb):
        lengths, address = numpy.broadcast_to(run, len(starts)), memory.address
        for first in range(0, len(starts) if memory.size else 0, _RANGES_MAX):
            part = slice(first, first + _RANGES_MAX)
            ranges = numpy.column_stack([starts[part], lengths[part]]).astype("u8")
            iod = ArrayIod(len(ranges), ranges.ctypes.data)
            size = int(lengths[part].sum()) * self.dtype.itemsize
            pieces = Pieces(address, size)
            address += size
            code = function(self.oh, 0, ctypes.byref(iod), ctypes.byref(pieces.sgl), None)
            check(code, f"failed to {verb} array {self.name}")


def _ranges(axes):
    """Cells in C order as (first cells, cells in a row): inner axes that are taken whole make longer rows."""
    run, stride, whole = 1, 1, True
    starts = numpy.zeros(1, "i8")
    for start, step, count, size in reversed(axes):
        if whole and step == 1:
            starts = starts + start * stride
            run *= count
            whole = count == size
        else:
            whole = False
            starts = ((start + step * numpy.arange(count))[:, None] * stride + starts).ravel()
        stride *= size
    return starts, run


def _has_ellipsis(index: object) -> bool:
    """With one, an index means an array even where it selects a single item."""
    return any(part is Ellipsis for part in (index if isinstance(index, tuple) else [index]))


def _integer_index(part: object) -> int:
    # To numpy a bool is a mask, not 0 or 1.
    if isinstance(part, (bool, numpy.bool_)) or not hasattr(part, "__index__") or numpy.ndim(part):
        raise TypeError(
            f"a stored array takes integers, slices and ... as indices, not {type(part).__name__}; "
            "read by numpy.asarray(array)[index], write by numpy.put() or numpy.putmask()"
        )
    return operator.index(part)


def _header(coh, oid, content, write):
    """Writes the header beside an array, or reads it into `content`; what it is then, empty if there is none."""
    handle = DaosHandle()
    check(daos.daos_obj_open(coh, oid, OPEN_READ_WRITE, ctypes.byref(handle), None), "failed to open an array's object")
    try:
        dkey, akey = ctypes.c_uint64(0), ctypes.create_string_buffer(b"numpy", 5)
        dkey_iov = IOV(ctypes.addressof(dkey), 8, 8)
        iod = DaosIODescriptor(IOV(ctypes.addressof(akey), 5, 5), _IOD_SINGLE, len(content) if write else 0, 0, 1, None)
        memory = Memory(content, writable=True)
        pieces = Pieces(memory.address, memory.size)
        arguments = (handle.cookie, 0, 0, ctypes.byref(dkey_iov), 1, ctypes.byref(iod), ctypes.byref(pieces.sgl))
        if write:
            check(daos.daos_obj_update(*arguments, None), "failed to write an array's shape")
        else:
            check(daos.daos_obj_fetch(*arguments, None, None), "failed to read an array's shape")
        return bytes(content[: iod.iod_size])
    finally:
        daos.daos_obj_close(handle.cookie, None)
