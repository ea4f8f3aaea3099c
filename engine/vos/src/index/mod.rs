//! The persistent indexes: a type for each kind of record, and the trees between them.

pub(crate) mod akey;
pub(crate) mod btree;
pub(crate) mod change_index;
pub(crate) mod checksums;
pub(crate) mod chunks;
pub(crate) mod container;
pub(crate) mod data;
pub(crate) mod dkey;
pub(crate) mod evtree;
pub(crate) mod fragments;
pub(crate) mod history;
pub(crate) mod key_record;
pub(crate) mod keys;
pub(crate) mod marks;
pub(crate) mod meter;
pub(crate) mod object;
pub(crate) mod packed;
pub(crate) mod root;
pub(crate) mod small_file;
pub(crate) mod sweep;
pub(crate) mod visibility;
pub(crate) mod zone_map;
