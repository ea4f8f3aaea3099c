"""Dictionaries that are kept in a container: strings and bytes to bytes."""

import ctypes
import mmap
import weakref
from collections.abc import KeysView

from . import flight
from .client import DaosClient, close_with
from .errors import Der, DObjNotFound, check
from .library import daos
from .memory import Memory, Pieces
from .pickling import refuse
from .structs import Anchor, DaosHandle, DaosKeyDescriptor, DaosObjId

OPEN_READ_WRITE = 4  # DAOS_OO_RW
KEY_INSERT, KEY_REMOVE = 2, 1  # DAOS_COND_KEY_
_NO_DEFAULT = object()


class _Liveness:
    """Shared by all that this process has open of one object."""

    destroyed = False


#: By container UUID and object identifier.
_liveness = weakref.WeakValueDictionary()


class DaosObject:
    """What dictionaries and arrays have in common: a name, an object identifier, the container that is kept open."""

    def __init__(self, name, hdl, hi, lo, cont):
        self._dc = DaosClient()
        self.name = name
        self.hi = hi
        self.lo = lo
        self.cont = cont
        self.oh = None
        self._liveness = _liveness.setdefault((getattr(cont, "uuid", hdl), hi, lo), _Liveness())
        self._open(hdl)

    @property
    def oh(self) -> int:
        """The open handle. Raises DObjNotFound once this process has destroyed the object."""
        if self._liveness.destroyed:
            raise DObjNotFound(self.name)
        return self._oh

    @oh.setter
    def oh(self, handle: int) -> None:
        self._oh = handle

    def __reduce__(self) -> tuple:
        if not hasattr(self.cont, "get"):
            refuse(self, "open it through a DCont")
        settings = {key: value for key, value in vars(self).items() if key in ("value_size", "shape", "dtype")}
        return _reopen, (self.cont, self.name, self.hi, self.lo), settings

    def __copy__(self):
        # The copy of a dict or an ndarray is independent, and a second handle would only seem so.
        raise TypeError(f"cannot copy {self.name}: a copy would share its stored data; .copy() gives one in memory")

    def __deepcopy__(self, memo: dict):
        self.__copy__()

    @property
    def oid(self):
        """The object identifier."""
        return DaosObjId(self.lo, self.hi)

    def __str__(self):
        return self.name

    def __repr__(self):
        return f"[{self.hi:#x}:{self.lo:#x}]"


def _reopen(cont, name: str, hi: int, lo: int) -> DaosObject:
    found = cont.get(name)
    if (found.hi, found.lo) != (hi, lo):
        raise DObjNotFound(name) from LookupError(f"{name} was destroyed and made again after it was pickled")
    return found


def _key_bytes(key):
    name = key.encode(errors="surrogateescape") if isinstance(key, str) else key
    if not isinstance(name, bytes):
        raise TypeError(f"keys are strings or bytes, not {type(key).__name__}")
    if b"\0" in name:
        raise ValueError(f"a key cannot hold a NUL: {key!r}")
    return name


class DDictIter:
    """The keys of a dictionary, fetched in batches."""

    #: Keys and bytes of keys asked for at once.
    BATCH_KEYS = 1024
    BATCH_BYTES = 64 * 1024

    def __init__(self, ddict):
        self._ddict = ddict
        self._anchor = Anchor()
        self._descriptors = (DaosKeyDescriptor * self.BATCH_KEYS)()
        self._room = self.BATCH_BYTES
        self._entries = []

    def __iter__(self):
        return self

    def __next__(self):
        while not self._entries:
            if self._anchor.at_end:
                raise StopIteration
            self._entries = self._fetch()
            self._entries.reverse()
        return self._entries.pop()

    next = __next__

    def __reduce__(self):
        refuse(self, "send the dictionary, or a list of its keys")

    def _fetch(self):
        buffer = ctypes.create_string_buffer(self._room)
        pieces = Pieces(ctypes.addressof(buffer), self._room)
        count = ctypes.c_uint32(self.BATCH_KEYS)
        arguments = (ctypes.byref(count), self._descriptors, ctypes.byref(pieces.sgl), ctypes.byref(self._anchor))
        code = daos.daos_kv_list(self._ddict.oh, 0, *arguments, None)
        if code == -Der.KEY2BIG:
            self._room = max(2 * self._room, self._descriptors[0].kd_key_len)
            return []
        check(code, f"failed to list the keys of {self._ddict}")
        keys, start = [], 0
        for descriptor in self._descriptors[: count.value]:
            end = start + descriptor.kd_key_len
            keys.append(buffer[start:end].decode(errors="surrogateescape"))
            start = end
        return keys


class DDict(DaosObject):
    """A dictionary in a container. Values are written as strings, bytes or other buffers, and read as bytes.

    A value of None deletes its key. One of no bytes cannot be stored: it deletes its key in `put` and `bput`, and is a
    ValueError elsewhere. `bput` and `bget` have many operations under way at once. Failures raise PyDError.
    """

    #: Bytes of a value up to which reading takes one round trip; longer ones take two.
    value_size = 16 * 1024

    def _open(self, hdl):
        handle = DaosHandle()
        code = daos.daos_kv_open(hdl, self.oid, OPEN_READ_WRITE, ctypes.byref(handle), None)
        check(code, f"failed to open dictionary {self.name}")
        self.oh = handle.cookie
        close_with(self, daos.daos_kv_close, self.oh, None)

    def get(self, key, default=_NO_DEFAULT):
        """The value of a key. Raises KeyError, unless a default is given."""
        found = self.bget({key: None})[key]
        if found is None and default is _NO_DEFAULT:
            raise KeyError(key)
        return default if found is None else found

    def put(self, key, val):
        """Sets the value of a key."""
        self.bput({key: val})

    def pop(self, key, default=None):
        """Removes a key, which need not be there; its value, or the default. Of several callers, one gets the value."""
        found = self.get(key, None)
        code = -Der.NONEXIST if found is None else daos.daos_kv_remove(self.oh, 0, KEY_REMOVE, _key_bytes(key), None)
        if code == -Der.NONEXIST:
            return default
        check(code, f"failed to remove {key!r} from {self}")
        return found

    def setdefault(self, key, default) -> bytes:
        """The value of a key, which is set first if there is none. Of several callers, one sets it."""
        while (found := self.get(key, None)) is None:
            _check_not_empty(key, b"" if default is None else default)
            value = _plain(default)
            code = daos.daos_kv_put(self.oh, 0, KEY_INSERT, _key_bytes(key), len(value), value, None)
            if code != -Der.EXIST:
                check(code, f"failed to store {key!r} in {self}")
                return value
        return found

    def update(self, other=(), /, **more) -> None:
        """As dict.update()."""
        pairs = dict(other.items() if hasattr(other, "items") else other, **more)
        for key, value in pairs.items():
            _check_not_empty(key, value)
        self.bput(pairs)

    def clear(self) -> None:
        """Removes all keys."""
        self.bput(dict.fromkeys(self))

    def bget(self, d, value_size=None):
        """Fills in the values of the keys of a Python dictionary, None for those that there are not; returns it."""
        if not d:
            return d
        room = value_size or self.value_size
        # Pages that no value touches cost nothing.
        buffers = mmap.mmap(-1, min(len(d), flight.DEPTH) * room)
        first = ctypes.addressof(ctypes.c_char.from_buffer(buffers))
        sizes = (ctypes.c_uint64 * flight.DEPTH)()
        sizes_first = ctypes.addressof(sizes)
        get, oh, string_at = daos.daos_kv_get, self.oh, ctypes.string_at

        def start(job, slot, event):
            sizes[slot] = room if job[2] is None else len(job[2])
            address = first + slot * room if job[2] is None else job[2]
            return get(oh, 0, 0, job[1], sizes_first + 8 * slot, address, event)

        def finish(job, slot, code):
            size = sizes[slot]
            if code == -Der.REC2BIG:
                job[2] = ctypes.create_string_buffer(size)
                return True
            if code != 0:
                check(code, f"failed to read {job[0]!r} of {self}")
            if size == 0:
                found[job[0]] = None
            else:
                found[job[0]] = string_at(first + slot * room if job[2] is None else job[2], size)
            return False

        found = {}
        flight.run([[key, _key_bytes(key), None] for key in d], start, finish)
        d.update(found)
        return d

    def bput(self, d):
        """Stores the keys and values of a Python dictionary."""
        if not d:
            return
        put, remove, oh = daos.daos_kv_put, daos.daos_kv_remove, self.oh

        def start(job, _slot, event):
            _, name, value = job
            if not value:
                return remove(oh, 0, 0, name, event)
            if isinstance(value, bytes):
                return put(oh, 0, 0, name, len(value), value, event)
            return put(oh, 0, 0, name, value.size, value.address, event)

        def finish(job, _slot, code):
            if code != 0:
                check(code, f"failed to store {job[0]!r} in {self}")

        # "a" and b"a" are one key, and operations under way at once have no order.
        jobs = {}
        for key, value in d.items():
            name = _key_bytes(key)
            if not name:
                check(-Der.INVAL, f"an empty key cannot be stored in {self}")
            jobs[name] = (key, name, _value(value))
        flight.run(jobs.values(), start, finish)

    def dump(self):
        """All keys and values as a Python dictionary."""
        # Others may remove a key after it was listed.
        return {key: value for key, value in self.bget(dict.fromkeys(self)).items() if value is not None}

    copy = dump

    def __getitem__(self, key):
        return self.get(key)

    def __setitem__(self, key, val):
        _check_not_empty(key, val)
        self.put(key, val)

    def __delitem__(self, key):
        self.put(key, None)

    def __iter__(self):
        return DDictIter(self)

    def __len__(self):
        return sum(1 for _ in self)

    def __bool__(self):
        return any(True for _ in self)

    def __contains__(self, key):
        return self.bget({key: None})[key] is not None

    def __eq__(self, other):
        if not hasattr(other, "items"):
            return NotImplemented
        try:
            wanted = {_key_bytes(key): _plain(value) for key, value in other.items()}
        except (TypeError, ValueError):
            return False  # it holds what cannot be stored
        return wanted == {_key_bytes(key): value for key, value in self.dump().items()}

    __hash__ = None
    __reversed__ = None

    def items(self):
        """All keys with their values."""
        return self.dump().items()

    def keys(self) -> KeysView:
        """A view of the keys."""
        return KeysView(self)

    def values(self):
        """All values."""
        return self.dump().values()


def _check_not_empty(key, value) -> None:
    if value is not None and not _value(value):
        raise ValueError(f"the value of {key!r} is empty, which DAOS cannot store; use del to remove a key")


def _value(value):
    if value is None or isinstance(value, bytes):
        return value
    if isinstance(value, str):
        return value.encode()
    if getattr(getattr(value, "dtype", None), "hasobject", False):
        raise TypeError("an array of Python objects holds only their addresses; serialize it first")
    memory = Memory(value)
    return memory if memory.size else None


def _plain(value):
    memory = Memory(value.encode() if isinstance(value, str) else value)
    return ctypes.string_at(memory.address, memory.size)
