"""Atomic append: a transaction reads the size of a file's array and writes behind it.

libdfs's C API refuses O_APPEND. This is the protocol of dfuse (`Array::append`), so appends of both hold against each
other. Cost: three round trips, and again after each conflict.
"""

from __future__ import annotations

import ctypes
import errno
from collections.abc import Callable

from .errors import Der, PyDError
from .library import daos
from .memory import Memory, Pieces
from .reasons import explained
from .structs import ArrayIod, DaosHandle

#: A longer append only reserves its range in the transaction, by writing the last byte.
TRANSACTION_BYTES_MAX = 16 << 20
_ERRNOS: dict[int, int] = {
    Der.NO_PERM: errno.EPERM,
    Der.NO_HDL: errno.ESTALE,
    Der.NONEXIST: errno.ESTALE,
    Der.NOSPACE: errno.ENOSPC,
}


def append(coh: int, array: int, data: Memory, path: str, check_exists: Callable[[], object]) -> int:
    """Appends at least one byte; returns the new size. `check_exists` tells an empty file from a removed one."""
    reserved = 0 if data.size <= TRANSACTION_BYTES_MAX else data.size - 1
    transaction, size = DaosHandle(), ctypes.c_uint64()
    _check(daos.daos_tx_open(coh, ctypes.byref(transaction), 0, None), path)
    tx = transaction.cookie
    try:
        while True:
            code = daos.daos_array_get_size(array, tx, ctypes.byref(size), None)
            if code == 0 and size.value == 0:
                check_exists()
            code = code or _write(array, tx, size.value + reserved, data.address + reserved, data.size - reserved)
            code = code or daos.daos_tx_commit(tx, None)
            if code != -Der.TX_RESTART:
                break
            _check(daos.daos_tx_restart(tx, None), path)
        _check(code, path)
    finally:
        daos.daos_tx_close(tx, None)
    if reserved:
        _check(_write(array, 0, size.value, data.address, reserved), path)
    return size.value + data.size


def _write(array: int, tx: int, offset: int, address: int, size: int) -> int:
    extent, pieces = (ctypes.c_uint64 * 2)(offset, size), Pieces(address, size)
    iod = ArrayIod(1, ctypes.addressof(extent))
    return daos.daos_array_write(array, tx, ctypes.byref(iod), ctypes.byref(pieces.sgl), None)


def _check(code: int, path: str) -> None:
    if code != 0:
        raise OSError(_ERRNOS.get(-code, errno.EIO), str(PyDError(explained("failed to append", code), code)), path)
