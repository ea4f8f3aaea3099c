"""DAOS for Python.

`DCont` opens a container of dictionaries (`DDict`) and numpy arrays (`DArray`). `pydaos.fs` is a file system for
fsspec, `pydaos.raw` the C API in classes, `pydaos.torch` data sets and checkpoints for PyTorch, `pydaos.lmcache`
a back end for LMCache. `dev()` starts a system.
"""

from .array import DArray
from .bundle import prefix
from .classes import ObjClassID
from .client import DaosClient
from .container import DCont
from .container import check_container as check
from .devsystem import DevSystem, dev
from .dictionary import DDict, DDictIter
from .errors import DaosErrorCode, Der, DObjNotFound, InvalidModeError, PyDError

__all__ = [
    "DArray",
    "DCont",
    "DDict",
    "DDictIter",
    "DObjNotFound",
    "DaosClient",
    "DaosErrorCode",
    "Der",
    "DevSystem",
    "InvalidModeError",
    "ObjClassID",
    "PyDError",
    "check",
    "dev",
    "prefix",
]
