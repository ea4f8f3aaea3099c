"""The library's life in this process: begun with the first object, ended with the process."""

import ctypes
import weakref

from . import library
from .errors import Der, check
from .library import daos
from .reasons import reported


class DaosClient:
    """Initialises the DAOS library; one for the process.

    What holds handles is closed by weakref.finalize, whose calls run newest first at exit: the library, which
    is older than all of them, ends last.
    """

    _instance = None

    def __new__(cls):
        if cls._instance is None:
            with reported():
                check(daos.daos_init(), "Failed to initialize DAOS")
            instance = super().__new__(cls)
            instance.connected = True
            instance._end = weakref.finalize(instance, daos.daos_fini)
            cls._instance = instance
        return cls._instance

    def __reduce__(self) -> tuple:
        return DaosClient, ()

    def __setstate__(self, state: dict) -> None:
        # Earlier versions pickled this state with each container, dictionary and array, beside their raw handles.
        raise TypeError("this pickle of an earlier pydaos holds another process's handles; open the object by name")

    @classmethod
    def cleanup(cls):
        """Ends the library now. Handles that are open are closed with it."""
        if cls._instance is not None:
            cls._instance.connected = False
            cls._instance._end()
            cls._instance = None


def is_attached() -> bool:
    """Whether anything in this process has initialised the library."""
    queue = ctypes.c_uint64()
    code = daos.daos_eq_create(ctypes.byref(queue))
    if code == 0:
        daos.daos_eq_destroy(queue.value, 1)
    return code != -Der.UNINIT


def detach() -> None:
    """Leaves the system, whoever has initialised the library, so that the next call can attach to another."""
    DaosClient.cleanup()
    library.detachments += 1
    while daos.daos_fini() == 0:
        pass


def close_with(owner, function, *arguments):
    """Calls a closing function when `owner` goes, or at exit; call the result to close at once.

    Handles that went with the library need no closing.
    """

    def close():
        code = function(*arguments)
        if code not in (0, -Der.UNINIT, -Der.NO_HDL):
            check(code, f"{function.__name__} failed")

    return weakref.finalize(owner, close)
