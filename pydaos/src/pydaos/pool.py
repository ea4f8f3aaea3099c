"""What a pool holds."""

import ctypes
import errno
import uuid

from .client import DaosClient
from .errors import Der, check
from .library import daos
from .reasons import reported
from .structs import ContInfo, DaosHandle, PoolContInfo

_CONNECT_READ_ONLY = 1  # DAOS_PC_RO


def list_containers(pool):
    """Labels of the containers of a pool, the UUID of one without.

    Raises FileNotFoundError: no such pool.
    """
    DaosClient()
    handle, count = DaosHandle(), ctypes.c_uint64(0)
    with reported():
        code = daos.daos_pool_connect2(pool.encode(), None, _CONNECT_READ_ONLY, ctypes.byref(handle), None, None)
    # DER_INVAL: no pool can have that name.
    if code in (-Der.NONEXIST, -Der.INVAL):
        raise FileNotFoundError(errno.ENOENT, "no such pool; `daos pool list` shows those that exist", pool)
    check(code, f"failed to connect to pool {pool}")
    try:
        check(daos.daos_pool_list_cont(handle.cookie, ctypes.byref(count), None, None), "failed to count containers")
        # Others may come meanwhile.
        found = (PoolContInfo * (count.value + 16))()
        count.value = len(found)
        check(daos.daos_pool_list_cont(handle.cookie, ctypes.byref(count), found, None), "failed to list containers")
    finally:
        daos.daos_pool_disconnect(handle.cookie, None)
    entries = found[: count.value]
    return [entry.pci_label.decode() or str(uuid.UUID(bytes=bytes(entry.pci_uuid))) for entry in entries]


def container_uuid(coh: int) -> str:
    """The UUID of an open container."""
    info = ContInfo()
    check(daos.daos_cont_query(coh, ctypes.byref(info), None, None), "failed to query a container")
    return str(uuid.UUID(bytes=bytes(info.ci_uuid)))
