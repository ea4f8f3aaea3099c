"""The stored format of a chunk cache: one object over all targets, named in a container of type PYTHON.

All values are single values, so each is written whole or not at all. Numbers are little-endian u64. The version of the
format is the kind of the name's entry (`container.CHUNK_CACHE`).

| dkey | akey | value |
|---|---|---|
| "c" + key | "ticket" | the number of the chunk's entry in the queue |
| | "room" + size | one byte: the reservation. Data of that size is written on the condition that it exists |
| | "data" | the chunk |
| | "used" | one byte, if the chunk was used since its entry was queued |
| "q" + number // 64 | number | an entry of the eviction queue: size, key |
| "head" | "head" | the number of the first entry, that of the next new one, the sum of their sizes |
"""

from __future__ import annotations

import ctypes
import struct
import warnings
from collections.abc import Callable, Sequence
from typing import NamedTuple

from ..client import close_with
from ..container import CHUNK_CACHE, DCont
from ..dictionary import OPEN_READ_WRITE
from ..errors import Der, PyDError, check
from ..library import daos
from ..structs import IOV, SGL, DaosHandle, DaosIODescriptor
from .lane import Lane

TICKET, DATA, USED, HEAD = b"ticket", b"data", b"used", b"head"
NUMBER = struct.Struct("<Q")
PAGE_ENTRIES = 64
KEY_BYTES_MAX = 1000
#: DAOS_COND_
DKEY_UPDATE, AKEY_INSERT, AKEY_UPDATE, PER_AKEY = 4, 16, 32, 128
_SINGLE = 1  # DAOS_IOD_SINGLE


def chunk_dkey(key: bytes) -> bytes:
    return b"c" + key


def page_dkey(number: int) -> bytes:
    return b"q" + NUMBER.pack(number // PAGE_ENTRIES)


def room_akey(size: int) -> bytes:
    return b"room" + NUMBER.pack(size)


def _address(data: bytes) -> int:
    return ctypes.cast(data, ctypes.c_void_p).value or 0  # type: ignore[arg-type]


def _iov(data: bytes) -> IOV:
    return IOV(_address(data), len(data), len(data))


class Value(NamedTuple):
    """An akey and the memory of its value, which `owner` keeps alive."""

    akey: bytes
    address: int = 0
    size: int = 0
    owner: object = None
    condition: int = 0

    @staticmethod
    def of(akey: bytes, data: bytes, condition: int = 0) -> Value:
        return Value(akey, _address(data), len(data), data, condition)


class Object:
    """The open object of a cache, which is created if the container has none of that name."""

    def __init__(self, pool: str, cont: str, name: str, oclass: str) -> None:
        self._container = DCont(pool, cont)
        self.coh: int = self._container._opened.coh
        self.title = f"cache {name} in {pool}/{cont}"
        if ("RP_" in oclass or "EC_" in oclass) and self._container._opened.redundancy_factor() == 0:
            cause = f"object_class {oclass} does not survive the exclusion of a rank, since the container has rd_fac 0"
            remedy = "create the container with `--properties rd_fac:1`"
            warnings.warn(f"{self.title}: {cause}; {remedy}", RuntimeWarning, stacklevel=1)
        if name not in self._container:
            try:
                with self._container._creating(name, CHUNK_CACHE, oclass):
                    pass
            except PyDError as error:
                if error.error.err != -Der.EXIST:
                    raise
        entry = self._container._entry(name)
        if entry.kind != CHUNK_CACHE:
            raise PyDError(f"{self.title}: an object of another kind has that name; choose another", -Der.EXIST)
        handle = DaosHandle()
        check(daos.daos_obj_open(self.coh, entry.oid, OPEN_READ_WRITE, ctypes.byref(handle), None), self.title)
        self.handle: int = handle.cookie
        close_with(self, daos.daos_obj_close, self.handle, None)


class Records(NamedTuple):
    """Operations on the object from one lane, within a transaction or none. They raise PyDError."""

    cache: Object
    lane: Lane
    transaction: int = 0

    async def sizes(self, dkey: bytes, *akeys: bytes) -> list[int]:
        """The size of each value; 0 where there is none."""
        return await self.fetch(dkey, [Value(akey) for akey in akeys])

    async def read(self, dkey: bytes, akeys: Sequence[bytes], bytes_max: int) -> list[bytes]:
        """Small values; empty where there is none."""
        memory = ctypes.create_string_buffer(len(akeys) * bytes_max)
        start = ctypes.addressof(memory)
        values = [Value(akey, start + index * bytes_max, bytes_max, memory) for index, akey in enumerate(akeys)]
        return [ctypes.string_at(value.address, size) for value, size in zip(values, await self.fetch(dkey, values))]

    async def fetch(self, dkey: bytes, values: Sequence[Value]) -> list[int]:
        """Fills the values' memory, if they have any; their sizes."""
        iods, sgls = _describe(values)
        for iod in iods:
            iod.iod_size = 0  # DAOS_REC_ANY
        arguments = (ctypes.byref(_iov(dkey)), len(values), iods, sgls if values[0].address else None, None)
        await self._call(daos.daos_obj_fetch, 0, arguments, (dkey, values))
        return [iod.iod_size for iod in iods]

    async def update(self, dkey: bytes, values: Sequence[Value], flags: int = 0) -> None:
        arguments = (ctypes.byref(_iov(dkey)), len(values), *_describe(values))
        await self._call(daos.daos_obj_update, flags, arguments, (dkey, values))

    async def punch(self, dkey: bytes) -> None:
        await self._call(daos.daos_obj_punch_dkeys, 0, (1, ctypes.byref(_iov(dkey))), dkey)

    async def punch_akey(self, dkey: bytes, akey: bytes) -> None:
        arguments = (ctypes.byref(_iov(dkey)), 1, ctypes.byref(_iov(akey)))
        await self._call(daos.daos_obj_punch_akeys, 0, arguments, (dkey, akey))

    async def commit(self) -> None:
        check(await self.lane.call(daos.daos_tx_commit, self.transaction, held=self.cache), self.cache.title)

    async def restart(self) -> None:
        """After a conflict; the client catches up with the engines' clocks. The first restart does not pause."""
        check(await self.lane.call(daos.daos_tx_restart, self.transaction, held=self.cache), self.cache.title)

    async def _call(self, function: Callable[..., int], flags: int, arguments: tuple, held: object) -> None:
        handles = (self.cache.handle, self.transaction)
        check(await self.lane.call(function, *handles, flags, *arguments, held=(self.cache, held)), self.cache.title)


def _describe(values: Sequence[Value]) -> tuple[ctypes.Array, ctypes.Array]:
    iods, sgls = (DaosIODescriptor * len(values))(), (SGL * len(values))()
    for iod, sgl, value in zip(iods, sgls, values):
        iod.iod_name = _iov(value.akey)
        iod.iod_type, iod.iod_nr, iod.iod_size, iod.iod_flags = _SINGLE, 1, value.size, value.condition
        if value.address:
            sgl.sg_nr = 1
            sgl.sg_iovs = ctypes.pointer(IOV(value.address, value.size, value.size))
    return iods, sgls
