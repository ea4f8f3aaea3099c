//! The MPI ranks that make a collective call on a file.
//!
//! MPI is the one that HDF5 is linked with. Its communicators are `int` (MPICH) or pointers (Open MPI); a zeroed word holds either on
//! little-endian machines.

use crate::files;
use crate::hdf5::{self, done};
use crate::types::Id;
use std::ffi::{CStr, c_int, c_void};
use std::ptr::null_mut;

/// What `H5daos_set_all_ind_metadata_ops` sets in a property list.
const INDEPENDENT: &CStr = c"h5daos_independent_md_writes";

/// This process among those that call together.
pub struct Ranks {
    /// A duplicate of the file's; `None` if the process calls alone.
    communicator: Option<usize>,
    rank: usize,
    count: usize,
}

impl Ranks {
    /// Those that change the metadata of a file with this access property list together. All of them have to call this.
    pub fn of(fapl: Id) -> Option<Ranks> {
        if !files::has_mpi_driver(fapl) || is_independent(fapl)? {
            return Some(Ranks { communicator: None, rank: 0, count: 1 });
        }
        let mut communicator = 0;
        // SAFETY: HDF5 checks IDs; the word has room for a communicator, and the info is optional.
        done(unsafe { hdf5::H5Pget_fapl_mpio(fapl, &mut communicator, null_mut()) })?;
        let ask = |name| {
            let mut number = 0;
            // SAFETY: MPI_Comm_rank and MPI_Comm_size have this signature.
            unsafe { mpi::<unsafe extern "C" fn(usize, *mut c_int) -> c_int>(name)(communicator, &mut number) };
            number as usize
        };
        Some(Ranks {
            communicator: Some(communicator),
            rank: ask(c"MPI_Comm_rank"),
            count: ask(c"MPI_Comm_size").max(1),
        })
    }

    /// This rank's part of some work that all ranks list alike.
    pub fn share<T>(&self, work: impl IntoIterator<Item = T>) -> impl Iterator<Item = T> {
        work.into_iter().skip(self.rank).step_by(self.count)
    }

    /// Waits until all ranks have come here.
    pub fn barrier(&self) {
        if let Some(communicator) = self.communicator {
            // SAFETY: the signature of MPI_Barrier, and a live communicator.
            unsafe { mpi::<unsafe extern "C" fn(usize) -> c_int>(c"MPI_Barrier")(communicator) };
        }
    }
}

impl Drop for Ranks {
    fn drop(&mut self) {
        if let Some(communicator) = &mut self.communicator {
            // SAFETY: the signature of MPI_Comm_free; the duplicate is ours.
            unsafe { mpi::<unsafe extern "C" fn(*mut usize) -> c_int>(c"MPI_Comm_free")(communicator) };
        }
    }
}

fn is_independent(fapl: Id) -> Option<bool> {
    let mut is_independent = 0u8;
    // SAFETY: HDF5 checks IDs; the property is an `hbool_t`.
    unsafe {
        if hdf5::H5Pexist(fapl, INDEPENDENT.as_ptr()) > 0 {
            done(hdf5::H5Pget(fapl, INDEPENDENT.as_ptr(), (&raw mut is_independent).cast()))?;
        }
    }
    Some(is_independent != 0)
}

/// A function of MPI. Its errors end the job, by MPI's default handler.
///
/// # Safety
/// `F` is a pointer to a function with the signature of `name`.
unsafe fn mpi<F>(name: &CStr) -> F {
    // SAFETY: the caller's.
    unsafe { std::mem::transmute_copy::<*mut c_void, F>(&hdf5::required(name).as_ptr()) }
}
