"""The C libraries: opened on first use, with the types of each function that is called.

They are those in the folder that PYDAOS_LIBRARIES names, else those of the wheel, else found as any library is.

Handles pass as numbers: a daos_handle_t is one 64-bit number and travels as one. A forked child attaches to the system
anew, after which what it inherited works on; only queues of events are its own (see `flight`).
"""

import ctypes
import os
import warnings
from ctypes import c_bool, c_char_p, c_int, c_int64, c_size_t, c_uint, c_uint32, c_uint64, c_void_p

from . import bundle
from .structs import DaosObjId, EpochRange

#: Types by letter, as signatures spell them: parameters, then "->" and the result unless that is an int.
TYPES = {
    "b": c_bool,
    "e": EpochRange,
    "h": c_uint64,  # daos_handle_t
    "i": c_int,
    "l": c_int64,
    "n": c_uint32,
    "o": DaosObjId,
    "p": c_void_p,  # None, an address, byref(), an array, bytes
    "q": c_uint64,
    "s": c_char_p,
    "u": c_uint,
    "v": None,
    "z": c_size_t,
}


class Library:
    """A C library; its functions are attributes."""

    def __init__(self, file, **signatures):
        self._file = file
        self._opened = None
        self.signatures = signatures

    def open(self, folder=None):
        """The library itself, taken from a folder unless it is open already."""
        if self._opened is None:
            self._opened = open_library(self._file, folder)
        return self._opened

    def __getattr__(self, name):
        if name.startswith("_") or name not in self.signatures:
            raise AttributeError(name)
        parameters, _, result = self.signatures[name].partition("->")
        function = self.open()[name]
        function.argtypes = [TYPES[letter] for letter in parameters]
        function.restype = TYPES[result or "i"]
        setattr(self, name, function)
        return function


def open_library(file, folder=None):
    """A library by its file name.

    Raises OSError, which says what to do.
    """
    folder = folder or os.environ.get("PYDAOS_LIBRARIES") or (bundle.PREFIX and bundle.PREFIX / "lib")
    try:
        if folder:
            # Those that it needs are found by name once they are open.
            for needed in ("libgurt.so.4", "libdaos_common.so", "libdaos.so.2"):
                ctypes.CDLL(os.path.join(folder, needed))
        return ctypes.CDLL(os.path.join(folder or "", file))
    except OSError as error:
        remedy = "install DAOS, or name the folder of its libraries in LD_LIBRARY_PATH or PYDAOS_LIBRARIES"
        raise OSError(f"{file}: {error}; {remedy}") from None


daos = Library(
    "libdaos.so.2",
    d_errdesc="i->s",
    d_errstr="i->s",
    daos_array_close="hp",
    daos_array_create="hohqqpp",
    daos_array_destroy="hhp",
    daos_array_get_size="hhpp",
    daos_array_open="hohupppp",
    daos_array_read="hhppp",
    daos_array_write="hhppp",
    daos_cont_alloc_oids="hqpp",
    daos_cont_close="hp",
    daos_cont_create_snap_opt="hpsip",
    daos_cont_destroy_snap="hep",
    daos_cont_open2="hsuppp",
    daos_cont_query="hppp",
    daos_eq_create="p",
    daos_eq_destroy="hi",
    daos_eq_poll="hilup",
    daos_event_fini="p",
    daos_event_init="php",
    daos_failure_reason="i->s",
    daos_failure_set_reported="b->v",
    daos_fini="",
    daos_init="",
    daos_kv_close="hp",
    daos_kv_destroy="hhp",
    daos_kv_get="hhqsppp",
    daos_kv_list="hhppppp",
    daos_kv_open="houpp",
    daos_kv_put="hhqsqpp",
    daos_kv_remove="hhqsp",
    daos_obj_close="hp",
    daos_obj_fetch="hhqpupppp",
    daos_obj_generate_oid2="hpinnn",
    daos_obj_open="houpp",
    daos_obj_punch="hhqp",
    daos_obj_punch_akeys="hhqpupp",
    daos_obj_punch_dkeys="hhqupp",
    daos_obj_update="hhqpuppp",
    daos_oit_close="hp",
    daos_oit_list_unmarked="hpppp",
    daos_oit_mark="hopp",
    daos_oit_open="hqpp",
    daos_pool_connect2="ssuppp",
    daos_pool_disconnect="hp",
    daos_pool_list_cont="hppp",
    daos_prop_alloc="n->p",
    daos_prop_entry_get="pn->p",
    daos_prop_free="p->v",
    daos_reinit="",
    daos_tx_close="hp",
    daos_tx_commit="hp",
    daos_tx_open="hpqp",
    daos_tx_restart="hp",
)

dfs = Library(
    "libdfs.so",
    dfs_connect="sssipp",
    dfs_cont_get="pp",
    dfs_cont_put="ph",
    dfs_disconnect="p",
    dfs_fini="",
    dfs_get_file_oh="pp",
    dfs_get_size="ppp",
    dfs_get_symlink_value="ppp",
    dfs_init="",
    dfs_lookup="psippp",
    dfs_lookup_rel="ppsippp",
    dfs_mkdir="ppsnn",
    dfs_move="ppspsp",
    dfs_obj2id="pp",
    dfs_obj_anchor_set="pnp",
    dfs_obj_anchor_split="ppp",
    dfs_open="ppsninqsp",
    dfs_osetattr="pppi",
    dfs_ostat="ppp",
    dfs_punch="ppqq",
    dfs_read="pppqpp",
    dfs_readdirplus="pppppp",
    dfs_release="p",
    dfs_remove="ppsbp",
    dfs_stat="ppsp",
    dfs_write="pppqp",
)

duns = Library("libduns.so", duns_destroy_attr="p->v", duns_resolve_path="sp")

#: Forks between the process that imported this module and the running one.
forks = 0
#: Systems that this process has left (`client.detach`).
detachments = 0


def _after_fork():
    global forks
    forks += 1
    if "daos_init" in vars(daos):
        code = daos.daos_reinit()
        # DER_UNINIT: the parent had not initialised the library, or no longer.
        if code not in (0, -1015):
            warnings.warn(f"this forked process cannot attach to DAOS: {daos.d_errstr(code).decode()}", stacklevel=2)


os.register_at_fork(after_in_child=_after_fork)
