//! `libdaos_hdf5.so`: what h5py needs and HDF5's DAOS connector lacks. `daos_hdf5` puts it into a program in two roles.
//!
//! As a preloaded library it interposes functions of HDF5's API. As an HDF5 plugin it loads the connector and registers it
//! with a few callbacks replaced. Objects of other connectors go to HDF5 unchanged. It links with neither HDF5 nor libdaos:
//! both are found in the process.
//!
//! | file | idea |
//! |---|---|
//! | `types`, `loader`, `hdf5` | HDF5's ABI; the libraries of the process; HDF5's own functions |
//! | `errors` | the connector's errors on HDF5's error stack |
//! | `connector` | the connector's class, loaded from its library |
//! | `fork` | attaching a forked child, and what it may not do with inherited files |
//! | `file_ids` | `H5Iget_file_id` after the file's ID was closed; `H5F_OBJ_LOCAL` |
//! | `plugin` | the class that HDF5 registers |
//! | `files` | which files go to the connector; errno |
//! | `links`, `objects`, `visits` | deprecated calls that HDF5 serves only for native files |
//! | `names` | `H5Iget_name` |
//! | `references`, `datasets`, `attributes` | what the connector lacks, refused with a reason |
//! | `selections` | the offsets of selections |
//! | `ranks` | the MPI ranks of a collective call |
//! | `extents` | erasing what shrinking cuts off |
//! | `copy`, `contents` | `H5Ocopy`: the hierarchy; the values |
//! | `maps` | the one function of the map API that the connector calls |
//!
//! # Safety
//! An exported function has the contract of HDF5's function of that name, a callback that of its slot in `H5VL_class_t`.
//! SAFETY comments call it "the contract".
#![allow(non_snake_case)]

mod attributes;
mod connector;
mod contents;
mod copy;
mod datasets;
mod errors;
mod extents;
mod file_ids;
mod files;
mod fork;
mod hdf5;
mod links;
mod loader;
mod maps;
mod names;
mod objects;
mod plugin;
mod ranks;
mod references;
mod selections;
mod types;
mod visits;
