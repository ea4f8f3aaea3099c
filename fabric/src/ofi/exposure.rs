//! Opening memory to peers: in place, or through a bounce buffer.
//!
//! Memory that a peer may write is opened in place only if that can be revoked, since its owner gets it back when a transfer is given up.
//!
//! | provider | a given-up write is stopped by | bounced |
//! |---|---|---|
//! | over TCP | closing the connection | nothing |
//! | verbs without the registration cache | the adapter, when the region is closed | small regions |
//! | all others | nothing | every region that peers write, and many small ones that they read |
//!
//! What can't be registered is bounced, too. That costs one copy for a read by the peer and two for a write, since bytes that the peer
//! doesn't write must stay as they are.

use super::bounce::{Bounce, BouncePool};
use super::registration::{Domain, Registration};
use crate::transport::{Exposure, Held};
use crate::types::Access;
use daos_common::Result;
use libfabric_sys as lf;
use std::rc::Rc;

/// Regions that are smaller than this on average are copied faster than an adapter registers them.
const REGISTERED_MIN_BYTES: usize = 256 << 10;

/// How a peer's writes to a region are stopped.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Revocation {
    HangUp,
    Deregistration,
    None,
}

/// Opens memory of one endpoint.
pub(crate) struct Exposer {
    domain: Rc<Domain>,
    revocation: Revocation,
    readable: BouncePool,
    writable: Rc<BouncePool>,
}

impl Exposer {
    pub(crate) fn new(domain: &Rc<Domain>, revocation: Revocation) -> Exposer {
        let (readable, writable) =
            (BouncePool::new(domain, lf::LF_REMOTE_READ), BouncePool::new(domain, lf::LF_REMOTE_WRITE));
        Exposer { domain: domain.clone(), revocation, readable, writable: Rc::new(writable) }
    }

    /// # Errors
    /// `NOMEM`, `HG`: not even a bounce buffer can be registered.
    ///
    /// # Safety
    /// As [`crate::Endpoint::expose`].
    pub(crate) unsafe fn expose(&self, regions: &[(*mut u8, usize)], access: Access) -> Result<Exposure> {
        if !self.prefers_bounce(regions, access) {
            match self.in_place(regions, access) {
                Ok(exposure) => return Ok(exposure),
                Err(error) => tracing::debug!("{error}; a bounce buffer is used"),
            }
        }
        // SAFETY: the caller's promise.
        unsafe { self.bounced(regions, access) }
    }

    fn prefers_bounce(&self, regions: &[(*mut u8, usize)], access: Access) -> bool {
        let are_small = || total(regions) < regions.len() * REGISTERED_MIN_BYTES;
        match (self.revocation, access) {
            (Revocation::HangUp, _) => false,
            (Revocation::Deregistration, Access::RemoteWrite) => are_small(),
            (Revocation::None, Access::RemoteWrite) => true,
            (_, Access::RemoteRead) => regions.len() > 1 && (are_small() || self.domain.wants(lf::LF_MR_RAW)),
        }
    }

    fn in_place(&self, regions: &[(*mut u8, usize)], access: Access) -> Result<Exposure> {
        let access = match access {
            Access::RemoteRead => lf::LF_REMOTE_READ,
            Access::RemoteWrite => lf::LF_REMOTE_WRITE,
        };
        let (mut descriptors, mut registrations) =
            (Vec::with_capacity(regions.len()), Vec::with_capacity(regions.len()));
        for &(memory, len) in regions.iter().filter(|(_, len)| *len > 0) {
            let registration = self.domain.register(memory, len, access)?;
            registration.describe(memory, len, &mut descriptors)?;
            registrations.push(registration);
        }
        Ok(Exposure { descriptors, held: Box::new(registrations) })
    }

    /// # Safety
    /// As [`Exposer::expose`].
    unsafe fn bounced(&self, regions: &[(*mut u8, usize)], access: Access) -> Result<Exposure> {
        let (len, mut descriptors) = (total(regions), Vec::new());
        let buffer = if access == Access::RemoteRead { self.readable.take(len) } else { self.writable.take(len) }?;
        buffer.registration.describe(buffer.start(), len, &mut descriptors)?;
        // SAFETY: the regions are valid, and the buffer has room for all of them.
        each(regions, &buffer, |region, copy, len| unsafe { copy.copy_from_nonoverlapping(region, len) });
        let held: Box<dyn Held> = match access {
            // Never reused: a request that was sent twice may be read late, and must not find other data.
            Access::RemoteRead => Box::new(buffer),
            Access::RemoteWrite => {
                Box::new(Landing { buffer: Some(buffer), regions: regions.to_vec(), pool: self.writable.clone() })
            }
        };
        Ok(Exposure { descriptors, held })
    }
}

impl Held for Vec<Registration> {}

impl Held for Bounce {}

/// A bounce buffer that a peer writes to, and the memory that it stands for.
struct Landing {
    buffer: Option<Bounce>,
    regions: Vec<(*mut u8, usize)>,
    pool: Rc<BouncePool>,
}

impl Held for Landing {
    fn complete(&mut self) {
        let Some(buffer) = self.buffer.take() else { return };
        // SAFETY: the regions are valid and unaliased while they are exposed; the buffer is as long as all of them.
        each(&self.regions, &buffer, |region, copy, len| unsafe { region.copy_from_nonoverlapping(copy, len) });
        self.pool.give_back(buffer);
    }
}

impl Drop for Landing {
    fn drop(&mut self) {
        if let Some(buffer) = self.buffer.take() {
            self.pool.quarantine(buffer);
        }
    }
}

fn total(regions: &[(*mut u8, usize)]) -> usize {
    regions.iter().map(|(_, len)| len).sum()
}

/// Calls `visit` with each region, its place in the buffer, and its length.
fn each(regions: &[(*mut u8, usize)], buffer: &Bounce, mut visit: impl FnMut(*mut u8, *mut u8, usize)) {
    let mut copy = buffer.start();
    for &(region, len) in regions.iter().filter(|(_, len)| *len > 0) {
        visit(region, copy, len);
        copy = copy.wrapping_add(len);
    }
}
