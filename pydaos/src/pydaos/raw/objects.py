"""Objects of the C API, and requests on them."""

import ctypes
import enum
import itertools
import os

from ..classes import ObjClassID
from ..pickling import refuse
from .context import DaosApiError, call, failure
from .daos_cref import (
    DAOS_TX_NONE,
    IOV,
    SGL,
    Anchor,
    DaosIODescriptor,
    DaosKeyDescriptor,
    DaosObjId,
    DaosObjLayout,
    DaosObjShard,
    DaosShardLoc,
    Extent,
    RankList,
)

DaosObjClass = ObjClassID

_OPEN_READ_WRITE = 4
_SINGLE, _ARRAY = 1, 2


class DaosObjClassOld(enum.IntEnum):
    """Names that object classes once had."""

    DAOS_OC_TINY_RW = 1
    DAOS_OC_SMALL_RW = 2
    DAOS_OC_LARGE_RW = 3
    DAOS_OC_R2S_RW = 4
    DAOS_OC_R2_RW = 5
    DAOS_OC_R2_MAX_RW = 6
    DAOS_OC_R3S_RW = 7
    DAOS_OC_R3_RW = 8
    DAOS_OC_R3_MAX_RW = 9
    DAOS_OC_R4S_RW = 10
    DAOS_OC_R4_RW = 11
    DAOS_OC_R4_MAX_RW = 12
    DAOS_OC_REPL_MAX_RW = 13
    DAOS_OC_ECHO_TINY_RW = 14
    DAOS_OC_ECHO_R2S_RW = 15
    DAOS_OC_ECHO_R3S_RW = 16
    DAOS_OC_ECHO_R4S_RW = 17
    DAOS_OC_R1S_SPEC_RANK = 19
    DAOS_OC_R2S_SPEC_RANK = 20
    DAOS_OC_R3S_SPEC_RANK = 21


_TODAY = [
    "S1",
    "S4",
    "SX",
    "RP_2G1",
    "RP_2G2",
    "RP_2GX",
    "RP_3G1",
    "RP_3G2",
    "RP_3GX",
    "RP_4G1",
    "RP_4G2",
    "RP_4GX",
    "RP_XSF",
]
ConvertObjClass = {DaosObjClassOld(old): DaosObjClass[f"OC_{name}"] for old, name in enumerate(_TODAY, 1)}


def get_object_class(item):
    """The object class that a name, a number or an old class stands for. Raises DaosApiError."""
    if not isinstance(item, (DaosObjClassOld, DaosObjClass)):
        for classes in (DaosObjClassOld, DaosObjClass):
            found = [known for known in classes if item in (known.value, known.name)]
            if found:
                item = found[0]
                break
    if isinstance(item, DaosObjClassOld):
        if item not in ConvertObjClass:
            raise DaosApiError(f"No conversion exists for the {item} DAOS object class")
        return ConvertObjClass[item]
    if isinstance(item, DaosObjClass):
        return item
    raise DaosApiError(f"Unknown DAOS object enumeration class for {item} ({type(item)})")


class DaosObj:
    """An object in a container."""

    def __init__(self, context, container, c_oid=None):
        self.context = context
        self.container = container
        self.c_oid = c_oid
        self.c_tgts = None
        self.attr = None
        self.obj_handle = None
        self.tgt_rank_list = []

    def __del__(self):
        if self.obj_handle is not None:
            # One that went with its container needs no closing.
            self.context.get_function("close-obj")(self.obj_handle, None)

    def __reduce__(self):
        # A copy would close the original's handle when it goes.
        refuse(self, "make a new DaosObj of its c_oid")

    def __str__(self):
        return f"{self.c_oid.hi}.{self.c_oid.lo}" if self.c_oid else repr(self)

    def create(self, rank=None, objcls=None, seed=None):
        """Makes an identifier.

        rank: taken for compatibility, without effect. objcls: what get_object_class() takes; None leaves it to the
        container. seed: the same one makes the same identifier.
        """
        number = get_object_class(objcls).value if objcls is not None else 0
        chosen = int.from_bytes(os.urandom(8), "little") if seed is None else getattr(seed, "value", seed)
        self.c_oid = DaosObjId(chosen, 0)
        code = self.context.get_function("generate-oid")(
            self.container.coh, ctypes.byref(self.c_oid), 0, ctypes.c_uint32(number), 0, 0
        )
        if code != 0:
            raise failure("Object generate oid", code)

    def open(self):
        """Opens it for reading and writing."""
        handle = ctypes.c_uint64(0)
        arguments = [self.container.coh, self.c_oid, _OPEN_READ_WRITE, ctypes.byref(handle)]
        call(self.context, "open-obj", arguments, "Object open")
        self.obj_handle = handle

    def close(self):
        """Closes it."""
        if self.obj_handle is not None:
            call(self.context, "close-obj", [self.obj_handle], "Object close")
            self.obj_handle = None

    def refresh_attr(self, txn=DAOS_TX_NONE):
        """Asks for the object's ranks; the C library has no answer to that yet."""
        if self.c_oid is None:
            raise DaosApiError("refresh_attr called but object not initialized")
        self._open_once()
        ranks = (ctypes.c_uint32 * 5)()
        self.c_tgts = RankList(ranks, 5)
        self.context.get_function("query-obj")(self.obj_handle, txn, None, ctypes.byref(self.c_tgts), None)

    def get_layout(self):
        """Puts the ranks of the first group into tgt_rank_list."""
        if self.c_oid is None:
            raise DaosApiError("get_layout object is not initialized")
        place = ctypes.c_void_p()
        code = self.context.get_function("get-layout")(self.container.coh, self.c_oid, ctypes.byref(place))
        if code != 0:
            raise DaosApiError(f"get_layout returned. RC: {code}")
        shard = ctypes.c_void_p.from_address(place.value + DaosObjLayout.ol_shards.offset).value
        count = DaosObjShard.from_address(shard).os_replica_nr
        places = (DaosShardLoc * count).from_address(shard + DaosObjShard.os_shard_loc.offset)
        self.tgt_rank_list[:] = [location.sd_rank for location in places]
        self.context.libdaos.daos_obj_layout_free(place)

    def punch(self, txn, cb_func=None):
        """Deletes all of it; txn 0: not in a transaction."""
        self._open_once()
        arguments = [self.obj_handle, _handle(txn), ctypes.c_uint64(0)]
        call(self.context, "punch-obj", arguments, "punch-obj", cb_func, self)

    def punch_dkeys(self, txn, dkeys, cb_func=None):
        """Deletes dkeys, given as bytes; a NUL is appended to each, as write_an_obj() does."""
        self._open_once()
        keys, count = _keys(dkeys)
        arguments = [self.obj_handle, _handle(txn), ctypes.c_uint64(0), count, keys]
        call(self.context, "punch-dkeys", arguments, "punch-dkeys", cb_func, self)

    def punch_akeys(self, txn, dkey, akeys, cb_func=None):
        """Deletes akeys of a dkey."""
        self._open_once()
        (dkeys, _), (keys, count) = _keys([dkey]), _keys(akeys)
        arguments = [self.obj_handle, _handle(txn), ctypes.c_uint64(0), dkeys, count, keys]
        call(self.context, "punch-akeys", arguments, "punch-akeys", cb_func, self)

    def _open_once(self):
        if self.obj_handle is None:
            self.open()


def _handle(txn):
    return ctypes.c_uint64(getattr(txn, "cookie", getattr(txn, "value", txn)))


def _iov(buffer, size=None):
    """A piece of memory that keeps its buffer; None is a null pointer."""
    size = size if size is not None else ctypes.sizeof(buffer) if buffer is not None else 0
    made = IOV(ctypes.addressof(buffer) if buffer is not None else None, size, size)
    made.buffer = buffer
    return made


def _keys(names):
    if names is None:
        return None, 0
    buffers = [ctypes.create_string_buffer(name) for name in names]
    keys = (IOV * len(buffers))(*map(_iov, buffers))
    keys.buffers = buffers
    return keys, len(buffers)


class IORequest:
    """Reads and writes of an object's values. Keys and values are buffers of ctypes, as long as they are."""

    def __init__(self, context, container, obj, rank=None, iotype=1, objtype=None):
        self.context = context
        self.container = container
        self.obj = obj
        if obj is None:
            self.obj = DaosObj(context, container)
            self.obj.create(rank, objtype)
            self.obj.open()
        self.io_type = ctypes.c_int(iotype)
        self.sgl = SGL()
        self.iod = DaosIODescriptor()
        self.txn = 0

    def insert_array(self, dkey, akey, c_data, txn=DAOS_TX_NONE):
        """Writes an array from its start; c_data: (buffer, size) of each record, all of one size."""
        pieces = [_iov(buffer, getattr(size, "value", size)) for buffer, size in c_data]
        extent = Extent(0, len(pieces))
        self._describe(akey, _ARRAY, pieces[0].iov_len, extent)
        self._run("update-obj", dkey, [self.iod], [pieces], txn)

    def fetch_array(self, dkey, akey, rec_count, rec_size, txn=DAOS_TX_NONE):
        """The first rec_count records of an array, as a list of bytes."""
        size = rec_size.value
        buffers = [ctypes.create_string_buffer(size) for _ in range(rec_count.value)]
        self._describe(akey, _ARRAY, size, Extent(0, len(buffers)))
        self._run("fetch-obj", dkey, [self.iod], [list(map(_iov, buffers))], txn)
        return [buffer.raw for buffer in buffers]

    def single_insert(self, dkey, akey, value, size, txn=DAOS_TX_NONE):
        """Writes a value."""
        size = getattr(size, "value", size)
        if akey is not None:
            self._describe(akey, _SINGLE, size)
        self._run("update-obj", dkey, [self.iod], [[_iov(value, size)]], txn)

    def single_fetch(self, dkey, akey, size, test_hints=None, txn=DAOS_TX_NONE):
        """A value, in a buffer of ctypes. test_hints: "sglnull", "iodnull" leave those out, to see what happens."""
        hints = " ".join(test_hints or [])
        buffer = ctypes.create_string_buffer(0 if "sglnull" in hints else size)
        self._describe(akey, _SINGLE, size)
        iods = None if "iodnull" in hints else [self.iod]
        self._run("fetch-obj", dkey, iods, None if "sglnull" in hints else [[_iov(buffer)]], txn)
        return buffer

    def multi_akey_insert(self, dkey, data, txn):
        """Writes values under several akeys; data: (akey, value) of each."""
        iods = [DaosIODescriptor(_iov(akey), _SINGLE, ctypes.sizeof(value), 0, 1, None) for akey, value in data]
        self._run("update-obj", dkey, iods, [[_iov(value)] for _, value in data], txn)

    def multi_akey_fetch(self, dkey, keys, txn):
        """Values by akey, up to their first NUL; keys: (akey, largest size) of each."""
        buffers = [ctypes.create_string_buffer(size.value + 1) for _, size in keys]
        iods = [DaosIODescriptor(_iov(akey), _SINGLE, size.value + 1, 0, 1, None) for akey, size in keys]
        self._run("fetch-obj", dkey, iods, [[_iov(buffer)] for buffer in buffers], txn)
        return {akey.value: buffer.value for (akey, _), buffer in zip(keys, buffers)}

    def list_dkey(self, obj_handle=None, key_num=5, key_len=512, txn=DAOS_TX_NONE):
        """The dkeys, as bytes. key_num, key_len: how many are asked for at once, and the room for each."""
        return self._list("list-dkey", [], obj_handle, key_num, key_len, txn)

    def list_akey(self, dkey, obj_handle=None, key_num=5, key_len=512, txn=DAOS_TX_NONE):
        """The akeys of a dkey, as bytes."""
        return self._list("list-akey", [ctypes.byref(_iov(dkey))], obj_handle, key_num, key_len, txn)

    def _list(self, function, above, obj_handle, key_num, key_len, txn):
        handle = self.obj.obj_handle if obj_handle is None else obj_handle
        anchor, descriptors = Anchor(), (DaosKeyDescriptor * key_num)()
        buffer = ctypes.create_string_buffer(key_num * key_len)
        piece = _iov(buffer)
        keys = []
        while not anchor.at_end:
            count = ctypes.c_uint32(key_num)
            self.sgl = SGL(1, 0, ctypes.pointer(piece))
            places = [ctypes.byref(count), descriptors, ctypes.byref(self.sgl), ctypes.byref(anchor)]
            call(self.context, function, [handle, _handle(txn), *above, *places], function)
            ends = list(itertools.accumulate((key.kd_key_len for key in descriptors[: count.value]), initial=0))
            keys.extend(buffer[start:end] for start, end in zip(ends, ends[1:]))
        return keys

    def _describe(self, akey, kind, size, extent=None):
        recxs = None if extent is None else ctypes.pointer(extent)
        self.iod = DaosIODescriptor(_iov(akey), kind, size, 0, 1, recxs)

    def _run(self, function, dkey, iods, values, txn):
        """Runs a request; values: the pieces of memory of each descriptor."""
        key = None if dkey is None else ctypes.byref(_iov(dkey))
        lists = None
        if values is not None:
            arrays = [(IOV * len(pieces))(*pieces) for pieces in values]
            lists = (SGL * len(arrays))(*(SGL(len(array), 0, array) for array in arrays))
        described = None if iods is None else (DaosIODescriptor * len(iods))(*iods)
        count = 1 if iods is None else len(iods)
        arguments = [self.obj.obj_handle, _handle(txn), ctypes.c_uint64(0), key, count, described, lists]
        if function == "fetch-obj":
            arguments.append(None)
        call(self.context, function, arguments, f"Object {function.partition('-')[0]}")
