"""Containers of layout PYTHON: names, kept in a root dictionary, that stand for dictionaries and arrays.

The layout is upstream's: the root is the container's first root object, its values are `Entry`.
"""

import contextlib
import ctypes
import errno
import itertools
import os

from . import library
from .array import DArray
from .classes import class_number
from .client import DaosClient, close_with
from .dictionary import KEY_INSERT, KEY_REMOVE, OPEN_READ_WRITE, DDict, _key_bytes
from .errors import Der, DObjNotFound, InvalidModeError, PyDError, check
from .library import daos, duns
from .pickling import refuse
from .pool import container_uuid
from .reasons import reason, reported
from .structs import IOV, Anchor, ContRoots, DaosHandle, DaosObjId, DaosPropertyEntry, DunsAttr, EpochRange

_CONNECT_READ_ONLY = 1  # DAOS_PC_RO: the container's rights alone decide what may be written
_OPEN_RO, _OPEN_RW, _OPEN_EXCLUSIVE = 1, 2, 4  # DAOS_COO_
_PROP_LAYOUT_TYPE, _PROP_REDUN_FAC, _PROP_ROOTS, _LAYOUT_PYTHON = 0x1002, 0x1007, 0x1011, 3
_TYPE_SHIFT, _TYPE_DICTIONARY, _TYPE_ARRAY = 56, 8, 11  # DAOS_OT_KV_HASHED, DAOS_OT_ARRAY
_DICTIONARY, _ARRAY = 0, 1
#: Not upstream's: format 1 of `chunks.records`. Its object is of type DAOS_OT_MULTI_HASHED.
CHUNK_CACHE, _TYPE_CHUNK_CACHE = 0x4301, 0
_TYPES = {_DICTIONARY: _TYPE_DICTIONARY, _ARRAY: _TYPE_ARRAY, CHUNK_CACHE: _TYPE_CHUNK_CACHE}
_ALL_TARGETS = 512  # DAOS_OCH_SHD_MAX
#: Object numbers that one allocation is good for, and those of the first one that are the layout's own.
_NUMBERS, _RESERVED = 1 << 32, 100


class Entry(ctypes.Structure):
    """What the root dictionary keeps of an object."""

    _fields_ = [("oid", DaosObjId), ("kind", ctypes.c_uint32), ("res1", ctypes.c_uint32), ("res2", ctypes.c_uint64 * 5)]


class _Opened:
    """A pool and a container that are open as long as this lives, and the root's identifier."""

    def __init__(self, pool, cont, path, mode):
        if path is not None:
            pool, cont = _resolve(path)
        elif pool is None or cont is None:
            raise PyDError("a pool and a container, or a path, must be named", -Der.INVAL)
        self.client = DaosClient()
        self.pool, self.cont = pool, cont
        handle = DaosHandle()
        place = ctypes.byref(handle)
        with reported():
            code = daos.daos_pool_connect2(pool.encode(), None, _CONNECT_READ_ONLY, place, None, None)
        check(code, f"failed to connect to pool {pool}")
        poh = handle.cookie
        close_with(self, daos.daos_pool_disconnect, poh, None)
        code = daos.daos_cont_open2(poh, cont.encode(), mode, place, None, None)
        check(code, f"failed to open container {cont} of pool {pool}")
        self.coh = handle.cookie
        close_with(self, daos.daos_cont_close, self.coh, None)
        self.root = self._find_root()
        self.uuid = container_uuid(self.coh)

    def __reduce__(self):
        refuse(self, "send the DCont")

    def redundancy_factor(self) -> int:
        """The container's rd_fac."""
        props = daos.daos_prop_alloc(0)
        try:
            check(daos.daos_cont_query(self.coh, None, props, None), f"failed to query container {self.cont}")
            factor = daos.daos_prop_entry_get(props, _PROP_REDUN_FAC)
            return DaosPropertyEntry.from_address(factor).dpe_val if factor else 0
        finally:
            daos.daos_prop_free(props)

    def _find_root(self):
        props = daos.daos_prop_alloc(0)
        try:
            check(daos.daos_cont_query(self.coh, None, props, None), f"failed to query container {self.cont}")
            layout = daos.daos_prop_entry_get(props, _PROP_LAYOUT_TYPE)
            if not layout or DaosPropertyEntry.from_address(layout).dpe_val != _LAYOUT_PYTHON:
                remedy = "create one with `daos container create --type PYTHON`, or use pydaos.dfs for files"
                raise PyDError(f"container {self.cont} is not of type PYTHON; {remedy}", -Der.INVAL)
            roots = daos.daos_prop_entry_get(props, _PROP_ROOTS)
            address = roots and DaosPropertyEntry.from_address(roots).dpe_val
            root = ContRoots.from_address(address).cr_oids[0] if address else DaosObjId()
            if root.lo == 0 and root.hi == 0:
                raise PyDError(f"container {self.cont} has no root object", -Der.INVAL)
            return DaosObjId(root.lo, root.hi | _TYPE_DICTIONARY << _TYPE_SHIFT)
        finally:
            daos.daos_prop_free(props)


def _resolve(path):
    attributes = DunsAttr()
    code = duns.duns_resolve_path(os.fsencode(path), ctypes.byref(attributes))
    if code != 0:
        why = reason(code) if code == errno.EINVAL else ""
        raise OSError(code, why or "no container behind this path; check it, or use `daos container link`", path)
    try:
        return attributes.da_pool.decode(), attributes.da_cont.decode()
    finally:
        duns.duns_destroy_attr(ctypes.byref(attributes))


class DCont:
    """A container of type PYTHON, by pool and container (label or UUID) or by path; open_mode "RO" or "RW"."""

    def __init__(self, pool=None, cont=None, path=None, open_mode="RW"):
        if open_mode not in ("RO", "RW"):
            raise InvalidModeError(f'open_mode is neither "RO" nor "RW": {open_mode!r}')
        self._opened = _Opened(pool, cont, path, _OPEN_RO if open_mode == "RO" else _OPEN_RW)
        self.pool, self.cont = self._opened.pool, self._opened.cont
        self.uuid, self._open_mode = self._opened.uuid, open_mode
        root = self._opened.root
        self._root = DDict("root", self._opened.coh, root.hi, root.lo, self._opened)
        #: Object numbers at hand, and the forks before they were: a child leaves them to its parent.
        self._numbers = (library.forks, iter(()))

    def __reduce__(self) -> tuple:
        # By UUID: the label may pass to another container.
        return DCont, (self.pool, self.uuid, None, self._open_mode), {"cont": self.cont}

    def get(self, name):
        """The dictionary or array of that name. Raises DObjNotFound."""
        entry = self._entry(name)
        if entry.kind == CHUNK_CACHE:
            raise PyDError(f"{name} is a cache of LMCache; use it through pydaos.lmcache, or destroy() it", -Der.INVAL)
        kind = DArray if entry.kind == _ARRAY else DDict
        return kind(name, self._opened.coh, entry.oid.hi, entry.oid.lo, self)

    def __getitem__(self, name):
        return self.get(name)

    def __contains__(self, name):
        return name in self._root

    def __iter__(self):
        """The names of the objects."""
        return iter(self._root)

    def dict(self, name, v=None, cid="0"):
        """Creates a dictionary with the content of `v`, of the object class named `cid`."""
        with self._creating(name, _DICTIONARY, cid) as oid:
            made = DDict(name, self._opened.coh, oid.hi, oid.lo, self)
            made.update(v or ())
        return made

    def array(self, name, v=None, cid="0", shape=None, dtype=None):
        """Creates an array with the content of `v` (what numpy.asarray takes), or of a shape and type, all zeros."""
        with self._creating(name, _ARRAY, cid) as oid:
            return DArray.create(name, self._opened.coh, oid, self, v, shape, dtype)

    @contextlib.contextmanager
    def _creating(self, name: str, kind: int, cid: str):
        """The identifier of an object that the block fills. The name comes last: nobody finds one that is half made."""
        if name in self:
            raise PyDError(f"failed to create {name}: it exists already; get() it, or choose another name", -Der.EXIST)
        oid = self._new_oid(_TYPES[kind], cid)
        try:
            yield oid
            self._link(name, oid, kind)
        except BaseException:
            # A link that has timed out or was interrupted may have been made. In doubt the object stays, for check().
            with contextlib.suppress(PyDError):
                if self._root.get(name, None) != bytes(Entry(oid, kind)):
                    self._punch(oid)
            raise

    def _punch(self, oid: DaosObjId) -> int:
        handle = DaosHandle()
        code = daos.daos_obj_open(self._opened.coh, oid, OPEN_READ_WRITE, ctypes.byref(handle), None)
        if code == 0:
            code = daos.daos_obj_punch(handle.cookie, 0, 0, None)
            daos.daos_obj_close(handle.cookie, None)
        return code

    def destroy(self, name):
        """Destroys an object. Other processes that have it open must not use it any more."""
        entry = self._entry(name)
        doomed = None if entry.kind == CHUNK_CACHE else self.get(name)
        code = daos.daos_kv_remove(self._root.oh, 0, KEY_REMOVE, _key_bytes(name), None)
        check(code, f"failed to remove {name}")
        if doomed is None:
            return check(self._punch(entry.oid), f"failed to destroy {name}")
        if isinstance(doomed, DArray):
            doomed.destroy()
        else:
            check(daos.daos_kv_destroy(doomed.oh, 0, None), f"failed to destroy {name}")
        doomed._liveness.destroyed = True

    def _entry(self, name):
        packed = self._root.bget({name: None})[name]
        if packed is None:
            raise DObjNotFound(name)
        if len(packed) != ctypes.sizeof(Entry):
            raise PyDError(f"the entry of {name} is damaged", -Der.INVAL)
        return Entry.from_buffer_copy(packed)

    def _link(self, name, oid, kind):
        entry = bytes(Entry(oid, kind))
        code = daos.daos_kv_put(self._root.oh, 0, KEY_INSERT, _key_bytes(name), len(entry), entry, None)
        check(code, f"failed to create {name}")

    def _new_oid(self, kind, cid):
        forks, numbers = self._numbers
        number = next(numbers, None) if forks == library.forks else None
        if number is None:
            low = ctypes.c_uint64()
            code = daos.daos_cont_alloc_oids(self._opened.coh, 1, ctypes.byref(low), None)
            check(code, "failed to allocate an object identifier")
            # zip() serves several threads without a lock, which a fork might leave taken.
            numbers = zip(itertools.repeat(low.value), range(_RESERVED if low.value == 0 else 0, _NUMBERS))
            self._numbers = (library.forks, numbers)
            number = next(numbers)
        oid = DaosObjId(*number)
        hints = _ALL_TARGETS if kind == _TYPE_CHUNK_CACHE else 0
        code = daos.daos_obj_generate_oid2(self._opened.coh, ctypes.byref(oid), kind, class_number(cid), hints, 0)
        check(code, f"failed to make an object identifier of class {cid}")
        return oid

    def __str__(self):
        return f"{self.pool}/{self.cont}"

    def __repr__(self):
        return f"daos://{self.pool}/{self.cont}"


def check_container(pool=None, cont=None, path=None):
    """Gives objects that no name leads to a name again, made of their identifier; returns those names.

    The container must not be open elsewhere.
    """
    opened = _Opened(pool, cont, path, _OPEN_EXCLUSIVE)
    root = DDict("root", opened.coh, opened.root.hi, opened.root.lo, opened)
    epoch = ctypes.c_uint64()
    create, with_table = 1, 2  # DAOS_SNAP_OPT_CR, DAOS_SNAP_OPT_OIT
    code = daos.daos_cont_create_snap_opt(opened.coh, ctypes.byref(epoch), None, create | with_table, None)
    check(code, "failed to list the objects")
    table = DaosHandle()
    try:
        check(daos.daos_oit_open(opened.coh, epoch, ctypes.byref(table), None), "failed to open the list of objects")
        try:
            return _relink(root, table.cookie)
        finally:
            daos.daos_oit_close(table.cookie, None)
    finally:
        daos.daos_cont_destroy_snap(opened.coh, EpochRange(epoch.value, epoch.value), None)


def _relink(root, table):
    seen = ctypes.create_string_buffer(b"\1", 1)
    mark = IOV(ctypes.addressof(seen), 1, 1)
    named = [Entry.from_buffer_copy(packed).oid for packed in root.dump().values()]
    # The root's own identifier as the container has it, without a type.
    for oid in [DaosObjId(root.lo, root.hi & ((1 << _TYPE_SHIFT) - 1)), root.oid, *named]:
        code = daos.daos_oit_mark(table, oid, ctypes.byref(mark), None)
        if code != -Der.NONEXIST:
            check(code, "failed to mark an object")
    anchor, oids, relinked = Anchor(), (DaosObjId * 96)(), []
    while not anchor.at_end:
        count = ctypes.c_uint32(len(oids))
        code = daos.daos_oit_list_unmarked(table, oids, ctypes.byref(count), ctypes.byref(anchor), None)
        check(code, "failed to list unmarked objects")
        for oid in oids[: count.value]:
            name = f"{oid.hi}.{oid.lo}"
            kind = _DICTIONARY if oid.hi >> _TYPE_SHIFT == _TYPE_DICTIONARY else _ARRAY
            root.put(name, bytes(Entry(oid, kind)))
            relinked.append(name)
    return relinked
