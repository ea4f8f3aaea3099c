//! The MPI ranks that make a collective call on a file.
//!
//! MPI is the one that HDF5 is linked with. Its handles are `int` (MPICH) or pointers (Open MPI); a zeroed word holds either on
//! little-endian machines.

use crate::errors::{self, Failure, Kind, Outcome, called};
use crate::hdf5;
use crate::types::{DEFAULT, Id};
use std::ffi::{CStr, c_int, c_void};
use std::ptr::null_mut;

/// What `H5daos_set_all_ind_metadata_ops` sets in a property list.
const INDEPENDENT: &CStr = c"h5daos_independent_md_writes";
const H5FD_FEAT_HAS_MPI: std::ffi::c_ulong = 0x100;
/// The text of a failure is cut to this for the other ranks.
const MESSAGE_BYTES: usize = 512;

/// This process among those that have opened a file together.
pub struct Ranks {
    /// A duplicate of the file's; `None` if the process is alone.
    communicator: Option<usize>,
    rank: usize,
    count: usize,
    /// Whether they change metadata on their own, unless a call's properties say otherwise.
    are_independent: bool,
}

const ALONE: &Ranks = &Ranks { communicator: None, rank: 0, count: 1, are_independent: true };

impl Ranks {
    /// Those that open a file with this access property list. All of them have to call this.
    pub fn of(fapl: Id) -> Outcome<Ranks> {
        if !has_mpi_driver(fapl) {
            return Ok(Ranks { ..*ALONE });
        }
        let mut communicator = 0;
        // SAFETY: HDF5 checks IDs; the word has room for a communicator, and the info is optional.
        called(unsafe { hdf5::H5Pget_fapl_mpio(fapl, &mut communicator, null_mut()) })?;
        let ask = |name| {
            let mut number = 0;
            // SAFETY: MPI_Comm_rank and MPI_Comm_size have this signature.
            unsafe { mpi::<unsafe extern "C" fn(usize, *mut c_int) -> c_int>(name)(communicator, &mut number) };
            number as usize
        };
        let mut ranks = Ranks { communicator: Some(communicator), rank: ask(c"MPI_Comm_rank"), ..*ALONE };
        ranks.count = ask(c"MPI_Comm_size");
        ranks.are_independent = is_independent(fapl)?;
        Ok(if ranks.count > 1 { ranks } else { Ranks { ..*ALONE } })
    }

    /// Those that change metadata together, in a call with this access property list.
    pub fn writers(&self, access: Id) -> Outcome<&Ranks> {
        if self.is_alone() || access == DEFAULT {
            return Ok(if self.are_independent { ALONE } else { self });
        }
        let mut is_collective = !self.are_independent;
        if self.are_independent {
            // SAFETY: HDF5 checks IDs; a place for the flag.
            called(unsafe { hdf5::H5Pget_all_coll_metadata_ops(access, &mut is_collective) })?;
        }
        Ok(if is_collective && !is_independent(access)? { self } else { ALONE })
    }

    pub fn is_alone(&self) -> bool {
        self.count == 1
    }

    /// Has the first rank do some work, once all have come here; all get its outcome. So no rank sees a change before its own call.
    pub fn lead(&self, work: impl FnOnce() -> Outcome<()>) -> Outcome<()> {
        self.find(|| work().map(|()| 0)).map(drop)
    }

    /// As [`Ranks::lead`], with an answer.
    pub fn find(&self, work: impl FnOnce() -> Outcome<u64>) -> Outcome<u64> {
        let Some(communicator) = self.communicator else { return work() };
        self.barrier();
        // 0 and the answer; or 1, the kind of a failure, and its text.
        let mut message = [0u8; MESSAGE_BYTES];
        match (self.rank == 0).then(work) {
            None => {}
            Some(Ok(answer)) => message[1..=size_of::<u64>()].copy_from_slice(&answer.to_le_bytes()),
            Some(Err(failure)) => {
                let encoded = [1, failure.kind as u8].into_iter().chain(failure.text.into_bytes());
                message.iter_mut().zip(encoded).for_each(|(place, byte)| *place = byte);
            }
        }
        type Broadcast = unsafe extern "C" fn(*mut u8, c_int, usize, c_int, usize) -> c_int;
        // SAFETY: the signature of MPI_Bcast, a buffer of this size, and a live communicator.
        unsafe {
            mpi::<Broadcast>(c"MPI_Bcast")(message.as_mut_ptr(), MESSAGE_BYTES as c_int, byte_type(), 0, communicator)
        };
        let [has_failed, rest @ ..] = &message;
        if let (0, Some(answer)) = (has_failed, rest.first_chunk()) {
            return Ok(u64::from_le_bytes(*answer));
        }
        let [kind, text @ ..] = rest;
        Err(Failure::new(Kind::ALL[usize::from(*kind)], String::from_utf8_lossy(text).trim_end_matches('\0')))
    }

    /// Whether something holds on all ranks.
    pub fn all(&self, holds: bool) -> bool {
        let Some(communicator) = self.communicator else { return holds };
        let mut answers = vec![0u8; self.count];
        type Gather = unsafe extern "C" fn(*const u8, c_int, usize, *mut u8, c_int, usize, usize) -> c_int;
        // SAFETY: the signature of MPI_Allgather, a byte for each rank, and a live communicator.
        unsafe {
            mpi::<Gather>(c"MPI_Allgather")(
                &holds.into(),
                1,
                byte_type(),
                answers.as_mut_ptr(),
                1,
                byte_type(),
                communicator,
            )
        };
        !answers.contains(&0)
    }

    /// Waits until all ranks have come here.
    fn barrier(&self) {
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

/// Whether a file access property list has a driver such as `mpio`.
pub fn has_mpi_driver(fapl: Id) -> bool {
    let mut features = 0;
    // SAFETY: HDF5 checks IDs; a place for the flags.
    errors::silently(|| unsafe { hdf5::H5FDdriver_query(hdf5::H5Pget_driver(fapl), &mut features) });
    features & H5FD_FEAT_HAS_MPI != 0
}

fn is_independent(access: Id) -> Outcome<bool> {
    let mut is_independent = 0u8;
    // SAFETY: HDF5 checks IDs; the property is an `hbool_t`.
    unsafe {
        if hdf5::H5Pexist(access, INDEPENDENT.as_ptr()) > 0 {
            called(hdf5::H5Pget(access, INDEPENDENT.as_ptr(), (&raw mut is_independent).cast()))?;
        }
    }
    Ok(is_independent != 0)
}

/// `MPI_BYTE`: the address of a variable in Open MPI, and a constant in the ABI of MPICH.
fn byte_type() -> usize {
    const MPICH_BYTE: usize = 0x4c00_010d;
    hdf5::variable(c"ompi_mpi_byte").map_or(MPICH_BYTE, |variable| variable.as_ptr().expose_provenance())
}

/// A function of MPI. Its errors end the job, by MPI's default handler.
///
/// # Safety
/// `F` is a pointer to a function with the signature of `name`.
unsafe fn mpi<F>(name: &CStr) -> F {
    // SAFETY: the caller's.
    unsafe { std::mem::transmute_copy::<*mut c_void, F>(&hdf5::required(name).as_ptr()) }
}
