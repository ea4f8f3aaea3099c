"""The functions of the C API by name, and calling them at once or by an event."""

import ctypes
import os
import threading

from .. import library
from ..client import DaosClient
from ..pickling import refuse
from ..reasons import reason
from .daos_cref import IOV, DaosEvent, async_worker

#: Names that scripts use, to functions.
_FUNCTIONS = {
    "close-cont": "daos_cont_close",
    "close-obj": "daos_obj_close",
    "close-tx": "daos_tx_close",
    "commit-tx": "daos_tx_commit",
    "connect-pool": "daos_pool_connect",
    "cont-aggregate": "daos_cont_aggregate",
    "convert-cglobal": "daos_cont_global2local",
    "convert-clocal": "daos_cont_local2global",
    "convert-pglobal": "daos_pool_global2local",
    "convert-plocal": "daos_pool_local2global",
    "create-cont": "daos_cont_create",
    "create-eq": "daos_eq_create",
    "create-snap": "daos_cont_create_snap",
    "destroy-cont": "daos_cont_destroy",
    "destroy-eq": "daos_eq_destroy",
    "destroy-snap": "daos_cont_destroy_snap",
    "destroy-tx": "daos_tx_abort",
    "disconnect-pool": "daos_pool_disconnect",
    "fetch-obj": "daos_obj_fetch",
    "generate-oid": "daos_obj_generate_oid",
    "get-cont-attr": "daos_cont_get_attr",
    "get-layout": "daos_obj_layout_get",
    "get-pool-attr": "daos_pool_get_attr",
    "init-event": "daos_event_init",
    "list-akey": "daos_obj_list_akey",
    "list-attr": "daos_cont_list_attr",
    "list-cont-attr": "daos_cont_list_attr",
    "list-dkey": "daos_obj_list_dkey",
    "list-pool-attr": "daos_pool_list_attr",
    "list-snap": "daos_cont_list_snap",
    "open-cont": "daos_cont_open",
    "open-obj": "daos_obj_open",
    "open-snap": "daos_tx_open_snap",
    "open-tx": "daos_tx_open",
    "poll-eq": "daos_eq_poll",
    "punch-akeys": "daos_obj_punch_akeys",
    "punch-dkeys": "daos_obj_punch_dkeys",
    "punch-obj": "daos_obj_punch",
    "query-cont": "daos_cont_query",
    "query-obj": "daos_obj_query",
    "query-pool": "daos_pool_query",
    "query-target": "daos_pool_query_target",
    "restart-tx": "daos_tx_restart",
    "set-cont-attr": "daos_cont_set_attr",
    "set-pool-attr": "daos_pool_set_attr",
    "stop-service": "daos_pool_stop_svc",
    "test-event": "daos_event_test",
    "update-obj": "daos_obj_update",
}


class DaosApiError(Exception):
    """A function of the C API did not return 0; the message ends with its code."""


def failure(what: str, code: int) -> DaosApiError:
    """The exception for a code that a function has just returned. The reason comes first: scripts read the end."""
    why = reason(code) or library.daos.d_errdesc(code).decode()
    return DaosApiError(f"{why}. {what} returned non-zero. RC: {code}")


class DaosContext:
    """The C library: the one in the folder `path`, or wherever it is found."""

    def __init__(self, path=None):
        folder = path if path and os.path.exists(os.path.join(path, "libdaos.so.2")) else None
        # A second handle of the same library: its functions take whatever ctypes can pass.
        self.libdaos = ctypes.CDLL(library.daos.open(folder)._name)

    def __reduce__(self):
        # Pools, containers, snapshots and requests hold a context, so this speaks for them too.
        refuse(self, "make a new DaosContext there, and send handles by local2global()")

    def get_function(self, function):
        """The function of a name such as "open-cont". The library is initialised then."""
        DaosClient()
        if function not in _FUNCTIONS:
            raise DaosApiError(f"Function not implemented: {function}")
        return self.libdaos[_FUNCTIONS[function]]


def call(context, function, arguments, what, cb_func=None, owner=None):
    """Calls a function whose last parameter is an event.

    Without cb_func it waits, and raises DaosApiError; else a thread does, and calls cb_func with a CallbackEvent.
    """
    found = context.get_function(function)
    if cb_func is None:
        code = found(*arguments, None)
        if code != 0:
            raise failure(what, code)
        return
    parameters = [*arguments, DaosEvent()]
    threading.Thread(target=async_worker, args=(found, parameters, context, cb_func, owner)).start()


def handle_to_global(context, function, handle, what):
    """(bytes used, size of the buffer, buffer) of a handle in a form for other processes."""
    glob = IOV()
    content = None
    for _ in range(2):  # asks for the size first
        content = ctypes.create_string_buffer(glob.iov_buf_len)
        glob.iov_buf = ctypes.addressof(content) if glob.iov_buf_len else None
        code = context.get_function(function)(handle, ctypes.byref(glob))
        if code != 0:
            raise failure(f"{what} local2global", code)
    return glob.iov_len, glob.iov_buf_len, bytearray(content.raw)


def handle_from_global(context, function, above, iov_len, buf_len, buf, what):
    """The handle that handle_to_global() described; `above`: the handles that it belongs to."""
    content = ctypes.create_string_buffer(bytes(buf), buf_len)
    handle = ctypes.c_uint64(0)
    glob = IOV(ctypes.addressof(content), buf_len, iov_len)
    code = context.get_function(function)(*above, glob, ctypes.byref(handle))
    if code != 0:
        raise failure(f"{what} global2local", code)
    return handle


def list_attributes(context, function, handle, what, cb_func, owner):
    """(size, names with a NUL after each and one more) of the user attributes; with cb_func the buffer for them."""
    size = ctypes.c_size_t(0)
    call(context, function, [handle, None, ctypes.byref(size)], what)
    room = ctypes.c_size_t(size.value + 1)
    names = ctypes.create_string_buffer(room.value)
    call(context, function, [handle, names, ctypes.byref(room)], what, cb_func, owner)
    return room, names.raw if cb_func is None else names


def set_attributes(context, function, handle, data, what, cb_func, owner):
    """Sets user attributes from a dictionary of bytes to bytes."""
    count = len(data)
    names = (ctypes.c_char_p * count)(*data)
    values = (ctypes.c_char_p * count)(*data.values())
    sizes = (ctypes.c_size_t * count)(*(len(value or b"") for value in data.values()))
    call(context, function, [handle, count, names, values, sizes], what, cb_func, owner)


def get_attributes(context, function, handle, names, what, cb_func, owner):
    """Values of user attributes by name; with cb_func, (buffers, sizes) that will hold them."""
    if not names:
        raise DaosApiError("Attribute list should not be blank")
    count = len(names)
    wanted = (ctypes.c_char_p * count)(*names)
    sizes = (ctypes.c_size_t * count)()
    call(context, function, [handle, count, wanted, None, sizes], what)
    if 0 in sizes:  # the library's answer for an attribute that isn't there
        raise DaosApiError(f"{what} returned non-zero. RC: -1005")
    buffers = [ctypes.create_string_buffer(size + 1) for size in sizes]
    places = (ctypes.c_void_p * count)(*map(ctypes.addressof, buffers))
    # Kept with the call until it has ended.
    places.buffers = buffers
    call(context, function, [handle, count, wanted, places, sizes], what, cb_func, owner)
    if cb_func is not None:
        return buffers, sizes
    return {name: buffer.raw[:size] for name, buffer, size in zip(names, buffers, sizes)}
