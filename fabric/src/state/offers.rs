//! Messages that are too long for a buffer: the sender offers the content, the receiver reads it by RMA and releases it.

use crate::transport::{Exposure, Held, Transport};
use crate::types::Access;
use crate::wire::MAX_MESSAGE_BYTES;
use daos_common::{Der, Error, Result};
use daos_wire::object::BulkDesc;
use std::collections::HashMap;
use std::time::{Duration, Instant};

/// How long a message to be pulled stays available.
const PULL_LIMIT: Duration = Duration::from_secs(120);

/// A message too long for a buffer, until its receiver has read it.
struct Offered {
    // Closed before the bytes go.
    _registration: Box<dyn Held>,
    _content: Vec<u8>,
    until: Instant,
}

/// The long messages that an endpoint has offered, by number.
pub(crate) struct Offers {
    offered: HashMap<u64, Offered>,
    next: u64,
}

impl Offers {
    pub(crate) fn new(first: u64) -> Offers {
        Offers { offered: HashMap::new(), next: first }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.offered.is_empty()
    }

    /// Exposes `content` for its receiver to read; its descriptors, and the number of the offer.
    pub(crate) fn add(&mut self, transport: &dyn Transport, mut content: Vec<u8>) -> Result<(Vec<BulkDesc>, u64)> {
        // SAFETY: the content stays where it is, untouched, until the registration is dropped with the offer.
        let Exposure { descriptors: region, held: registration } =
            unsafe { transport.expose(&[(content.as_mut_ptr(), content.len())], Access::RemoteRead) }?;
        let offer = self.next;
        self.next = offer.wrapping_add(1);
        let until = transport.now() + PULL_LIMIT;
        self.offered.insert(offer, Offered { _registration: registration, _content: content, until });
        Ok((region, offer))
    }

    /// Drops a message that has been read.
    pub(crate) fn release(&mut self, offer: u64) {
        self.offered.remove(&offer);
    }

    /// Drops the messages that nobody has read in time.
    pub(crate) fn expire(&mut self, now: Instant) {
        self.offered.retain(|_, offered| offered.until > now);
    }

    /// Keeps all messages for so much longer.
    pub(crate) fn extend(&mut self, time: Duration) {
        self.offered.values_mut().for_each(|offered| offered.until += time);
    }
}

/// # Errors
/// `OVERFLOW`: no message may be that long.
pub(crate) fn check_length(content: usize) -> Result<()> {
    if content > MAX_MESSAGE_BYTES {
        let what = format!("a message of {content} bytes; the limit is {MAX_MESSAGE_BYTES}");
        return Err(Error::new(Der::OVERFLOW, what));
    }
    Ok(())
}
