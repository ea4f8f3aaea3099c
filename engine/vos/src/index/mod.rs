//! The persistent trees: containers, objects, keys, single values and extents.

pub(crate) mod btree;
pub(crate) mod checksums;
pub(crate) mod chunks;
pub(crate) mod container;
pub(crate) mod evtree;
pub(crate) mod keys;
pub(crate) mod meter;
pub(crate) mod spots;
pub(crate) mod sweep;
pub(crate) mod visibility;
