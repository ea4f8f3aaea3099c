//! `libdaos_hdf5.so`: what h5py needs and HDF5's DAOS connector lacks. `daos_hdf5` puts it into a program in two roles.
//!
//! As a preloaded library it interposes functions of HDF5's API. As an HDF5 plugin it loads the connector and registers it
//! with most callbacks replaced. Objects of other connectors go to HDF5 unchanged. It links with neither HDF5 nor libdaos:
//! both are found in the process.
//!
//! | file | idea |
//! |---|---|
//! | `types`, `vol` | HDF5's ABI; the arguments of a connector's callbacks |
//! | `loader`, `hdf5`, `libdaos` | the libraries of the process; their functions |
//! | `random` | numbers that tell instances apart |
//! | `errors` | failures, and the connector's errors on HDF5's error stack |
//! | `fork` | attaching a forked child, and what it may not do with inherited files |
//! | `ranks` | the MPI ranks of a collective call |
//! | `encodings`, `selections`, `datasets` | HDF5's encodings; the dataspaces of transfers; filters and fill values |
//! | `references` | what the connector lacks, refused with a reason |
//! | `store` | links, attributes and counts in the connector's format, changed by transactions |
//! | `connector` | the connector's class, loaded from its library |
//! | `handles` | what the process has open, and what the handles of an object share |
//! | `beside_native` | keeping HDF5 from taking the connector's objects for native ones |
//! | `callbacks`, `plugin` | the class that HDF5 registers |
//! | `mounts`, `entries` | the redundancy of a mount; a file's entry, and copies of it |
//! | `entry_lock`, `drafts` | a lock among a file's processes; a new file until it is complete |
//! | `files` | which files go to the connector; errno |
//! | `file_ids` | `H5F_OBJ_LOCAL` |
//! | `links`, `objects` | deprecated calls that HDF5 serves only for native files |
//! | `copy`, `contents` | `H5Ocopy`: the hierarchy; the values |
//! | `lookups` | failures of DAOS that h5py would take for a missing name |
//! | `scales` | dimension scales, changed by one process at a time |
//! | `maps` | the one function of the map API that the connector calls |
//!
//! # Safety
//! An exported function has the contract of HDF5's function of that name, a callback that of its slot in `H5VL_class_t`.
//! SAFETY comments call it "the contract".
#![allow(non_snake_case)]

mod beside_native;
mod callbacks;
mod connector;
mod contents;
mod copy;
mod datasets;
mod drafts;
mod encodings;
mod entries;
mod entry_lock;
mod errors;
mod file_ids;
mod files;
mod fork;
mod handles;
mod hdf5;
mod libdaos;
mod links;
mod loader;
mod lookups;
mod maps;
mod mounts;
mod objects;
mod plugin;
mod random;
mod ranks;
mod references;
mod scales;
mod selections;
mod store;
mod types;
mod vol;
