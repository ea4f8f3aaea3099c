"""Structures of the C API, under the names that upstream's Python classes have.

Each names the C type that it lays out; a test compares sizes and offsets with those of the headers. Fields keep
upstream's Python names also where the header spells them otherwise.
"""

import ctypes
import platform
from ctypes import (
    POINTER,
    c_char,
    c_int,
    c_int32,
    c_int64,
    c_size_t,
    c_ubyte,
    c_uint,
    c_uint8,
    c_uint16,
    c_uint32,
    c_uint64,
    c_void_p,
)

from .pickling import refuse


class RankList(ctypes.Structure):
    """d_rank_list_t"""

    _fields_ = [("rl_ranks", POINTER(c_uint32)), ("rl_nr", c_uint)]


class DTgtList(ctypes.Structure):
    """struct d_tgt_list"""

    _fields_ = [("tl_ranks", POINTER(c_uint32)), ("tl_tgts", POINTER(c_int32)), ("tl_nr", c_uint32)]


class IOV(ctypes.Structure):
    """d_iov_t"""

    _fields_ = [("iov_buf", c_void_p), ("iov_buf_len", c_size_t), ("iov_len", c_size_t)]


class SGL(ctypes.Structure):
    """d_sg_list_t"""

    _fields_ = [("sg_nr", c_uint32), ("sg_nr_out", c_uint32), ("sg_iovs", POINTER(IOV))]


class EpochRange(ctypes.Structure):
    """daos_epoch_range_t"""

    _fields_ = [("epr_lo", c_uint64), ("epr_hi", c_uint64)]


class RebuildStatus(ctypes.Structure):
    """struct daos_rebuild_status"""

    _fields_ = [
        ("rs_version", c_uint32),
        ("rs_seconds", c_uint32),
        ("rs_errno", c_int32),
        ("rs_state", c_uint32),
        ("rs_max_supported_layout_ver", c_uint16),
        ("rs_flags", c_uint8),
        ("rs_reserved_", c_uint8),
        ("rs_fail_rank", c_int32),
        ("rs_toberb_obj_nr", c_uint64),
        ("rs_obj_nr", c_uint64),
        ("rs_rec_nr", c_uint64),
        ("rs_size", c_uint64),
    ]


class DaosHandle(ctypes.Structure):
    """daos_handle_t"""

    _fields_ = [("cookie", c_uint64)]

    def __reduce__(self):
        if self.cookie:
            refuse(self, "send what local2global() gives")
        return DaosHandle, ()

    def __copy__(self) -> "DaosHandle":
        return DaosHandle(self.cookie)


class DaosSpace(ctypes.Structure):
    """struct daos_space"""

    _fields_ = [("s_total", c_uint64 * 2), ("s_free", c_uint64 * 2)]


class PoolSpace(ctypes.Structure):
    """struct daos_pool_space"""

    _fields_ = [
        ("ps_space", DaosSpace),
        ("ps_free_min", c_uint64 * 2),
        ("ps_free_max", c_uint64 * 2),
        ("ps_free_mean", c_uint64 * 2),
        ("ps_ntargets", c_uint32),
        ("ps_padding", c_uint32),
    ]


class PoolInfo(ctypes.Structure):
    """daos_pool_info_t"""

    _fields_ = [
        ("pi_uuid", c_ubyte * 16),
        ("pi_ntargets", c_uint32),
        ("pi_nnodes", c_uint32),
        ("pi_ndisabled", c_uint32),
        ("pi_map_ver", c_uint32),
        ("pi_leader", c_uint32),
        ("pi_bits", c_uint64),
        ("pi_space", PoolSpace),
        ("pi_rebuild_st", RebuildStatus),
    ]


class PoolContInfo(ctypes.Structure):
    """struct daos_pool_cont_info"""

    _fields_ = [("pci_uuid", c_ubyte * 16), ("pci_label", c_char * 128)]


class DaosPropertyEntry(ctypes.Structure):
    """struct daos_prop_entry"""

    _fields_ = [("dpe_type", c_uint32), ("dpe_flags", c_uint16), ("dpe_reserv", c_uint16), ("dpe_val", c_uint64)]


class DaosProperty(ctypes.Structure):
    """daos_prop_t"""

    _fields_ = [("dpp_nr", c_uint32), ("dpp_reserv", c_uint32), ("dpp_entries", POINTER(DaosPropertyEntry))]

    def __init__(self, num_structs):
        # The cast keeps a reference to the entries.
        entries = ctypes.cast((DaosPropertyEntry * num_structs)(), POINTER(DaosPropertyEntry))
        super().__init__(num_structs, 0, entries)


class ContInfo(ctypes.Structure):
    """daos_cont_info_t"""

    _fields_ = [
        ("ci_uuid", c_ubyte * 16),
        ("ci_lsnapshots", c_uint64),
        ("ci_nhandles", c_uint32),
        ("ci_nsnapshots", c_uint32),
        ("ci_md_otime", c_uint64),
        ("ci_md_mtime", c_uint64),
    ]


class DaosEvent(ctypes.Structure):
    """struct daos_event"""

    _fields_ = [("ev_error", c_int), ("ev_private", c_uint64 * 20), ("ev_debug", c_uint64)]

    def __reduce__(self):
        refuse(self, "send its ev_error")


class DaosObjClassAttr(ctypes.Structure):
    """struct daos_oclass_attr"""

    _fields_ = [
        ("ca_schema", c_int),
        ("ca_resil", c_int),
        ("ca_resil_degree", c_uint),
        ("ca_grp_nr", c_uint),
        ("u", c_uint * 2),
    ]


class DaosObjAttr(ctypes.Structure):
    """struct daos_obj_attr"""

    _fields_ = [("oa_rank", c_uint32), ("oa_oa", POINTER(DaosObjClassAttr))]


class DaosObjId(ctypes.Structure):
    """daos_obj_id_t"""

    _fields_ = [("lo", c_uint64), ("hi", c_uint64)]


class ContRoots(ctypes.Structure):
    """struct daos_prop_co_roots"""

    _fields_ = [("cr_oids", DaosObjId * 4)]


class DaosShardLoc(ctypes.Structure):
    """struct daos_shard_loc"""

    _fields_ = [("sd_rank", c_uint32), ("sd_tgt_idx", c_uint32)]


class DaosObjShard(ctypes.Structure):
    """struct daos_obj_shard; os_replica_nr places follow it"""

    _fields_ = [("os_replica_nr", c_uint32), ("os_shard_loc", DaosShardLoc * 0)]


class DaosObjLayout(ctypes.Structure):
    """struct daos_obj_layout; ol_nr pointers to shards follow it"""

    _fields_ = [
        ("ol_ver", c_uint32),
        ("ol_class", c_uint32),
        ("ol_nr", c_uint32),
        ("ol_shards", POINTER(DaosObjShard) * 0),
    ]


class Extent(ctypes.Structure):
    """daos_recx_t"""

    _fields_ = [("rx_idx", c_uint64), ("rx_nr", c_uint64)]


class DaosIODescriptor(ctypes.Structure):
    """daos_iod_t"""

    _fields_ = [
        ("iod_name", IOV),
        ("iod_type", c_int),
        ("iod_size", c_uint64),
        ("iod_flags", c_uint64),
        ("iod_nr", c_uint32),
        ("iod_recxs", POINTER(Extent)),
    ]


class ArrayIod(ctypes.Structure):
    """daos_array_iod_t"""

    _fields_ = [("arr_nr", c_uint64), ("arr_rgs", c_void_p), ("arr_nr_short_read", c_uint64), ("arr_nr_read", c_uint64)]


class Anchor(ctypes.Structure):
    """daos_anchor_t"""

    _fields_ = [
        ("da_type", c_uint16),
        ("da_shard", c_uint16),
        ("da_flags", c_uint32),
        ("da_sub_anchors", c_uint64),
        ("da_buff", c_uint8 * 104),
    ]

    EOF = 3

    @property
    def at_end(self):
        """Whether the enumeration is over."""
        return self.da_type == self.EOF


class DaosKeyDescriptor(ctypes.Structure):
    """daos_key_desc_t"""

    _fields_ = [("kd_key_len", c_uint64), ("kd_val_type", c_uint32)]


class DunsAttr(ctypes.Structure):
    """struct duns_attr_t"""

    _fields_ = [
        ("da_type", c_uint16),
        ("da_oclass_id", c_uint32),
        ("da_chunk_size", c_uint64),
        ("da_props", c_void_p),
        ("da_flags", c_uint32),
        ("da_pool", c_char * 128),
        ("da_cont", c_char * 128),
        ("da_sys", c_void_p),
        ("da_rel_path", c_void_p),
        ("da_on_lustre", c_uint8),
        ("da_no_prefix", c_uint8),
        ("da_puuid", c_ubyte * 16),
        ("da_cuuid", c_ubyte * 16),
        ("da_dir_oclass_id", c_uint32),
        ("da_file_oclass_id", c_uint32),
        ("da_hints", c_char * 128),
    ]


class Dirent(ctypes.Structure):
    """struct dirent"""

    _fields_ = [
        ("d_ino", c_uint64),
        ("d_off", c_int64),
        ("d_reclen", c_uint16),
        ("d_type", c_uint8),
        ("d_name", c_char * 256),
    ]


class Timespec(ctypes.Structure):
    """struct timespec"""

    _fields_ = [("tv_sec", c_int64), ("tv_nsec", c_int64)]

    @property
    def seconds(self):
        """Seconds since 1970."""
        return self.tv_sec + self.tv_nsec / 1e9


def _stat_fields():
    """The C library lays struct stat out by architecture."""
    times = [("st_atim", Timespec), ("st_mtim", Timespec), ("st_ctim", Timespec)]
    owner = [("st_uid", c_uint32), ("st_gid", c_uint32)]
    if platform.machine() == "x86_64":
        return [
            *[("st_dev", c_uint64), ("st_ino", c_uint64), ("st_nlink", c_uint64), ("st_mode", c_uint32), *owner],
            *[("_pad", c_int), ("st_rdev", c_uint64), ("st_size", c_int64), ("st_blksize", c_int64)],
            *[("st_blocks", c_int64), *times, ("_unused", c_int64 * 3)],
        ]
    return [
        *[("st_dev", c_uint64), ("st_ino", c_uint64), ("st_mode", c_uint32), ("st_nlink", c_uint32), *owner],
        *[("st_rdev", c_uint64), ("_pad", c_uint64), ("st_size", c_int64), ("st_blksize", c_int), ("_pad2", c_int)],
        *[("st_blocks", c_int64), *times, ("_unused", c_int * 2)],
    ]


class Stat(ctypes.Structure):
    """struct stat"""

    _fields_ = _stat_fields()
