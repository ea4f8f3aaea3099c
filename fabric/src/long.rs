//! Messages that are too long for a buffer: the sender offers the content, the receiver reads it by RMA and releases it.

use crate::endpoint::Core;
use crate::message::Message;
use crate::peer::PeerEntry;
use crate::rma::{AtEnd, Direction, Pulled};
use crate::transport::{Exposure, Held};
use crate::types::Access;
use crate::wire;
use crate::wire::{Header, MAX_MESSAGE_BYTES, MessageKind};
use daos_common::{Der, Error, Result};
use daos_wire::object::BulkDesc;
use std::rc::Rc;
use std::time::{Duration, Instant};

/// How long a message to be pulled stays available.
const PULL_LIMIT: Duration = Duration::from_secs(120);

/// A message too long for a buffer, until its receiver has read it.
pub(crate) struct Offered {
    // Closed before the bytes go.
    _registration: Box<dyn Held>,
    _content: Vec<u8>,
    until: Instant,
}

impl Core {
    /// Sends a long message: its receiver reads the content.
    pub(crate) fn send_offer(
        self: &Rc<Core>,
        peer: &Rc<PeerEntry>,
        mut header: Header,
        content: Vec<u8>,
        body_len: usize,
    ) -> Result<()> {
        check_length(content.len())?;
        (header.pull, header.body_len) = (true, body_len as u32);
        header.payload_len = (content.len() - body_len) as u32;
        let (region, offer) = self.offer(content)?;
        header.raw_key = region.len() > 1;
        self.post(peer, &header, &wire::encode_pull(&region, offer), &[]);
        Ok(())
    }

    /// Keeps `content` for its receiver to read.
    fn offer(&self, mut content: Vec<u8>) -> Result<(Vec<BulkDesc>, u64)> {
        // SAFETY: the content stays where it is, untouched, until the registration is dropped with the offer.
        let Exposure { descriptors: region, held: registration } =
            unsafe { self.transport.expose(&[(content.as_mut_ptr(), content.len())], Access::RemoteRead) }?;
        let offer = self.next_offer.replace(self.next_offer.get().wrapping_add(1));
        let until = self.now() + PULL_LIMIT;
        let offered = Offered { _registration: registration, _content: content, until };
        self.offers.borrow_mut().insert(offer, offered);
        Ok((region, offer))
    }

    /// Drops long messages that nobody has pulled in time.
    pub(crate) fn drop_old_offers(&self, now: Instant) {
        self.offers.borrow_mut().retain(|_, offered| offered.until > now);
    }

    /// Keeps long messages for so much longer.
    pub(crate) fn extend_offers(&self, time: Duration) {
        self.offers.borrow_mut().values_mut().for_each(|offered| offered.until += time);
    }

    /// Begins to read a message that was too long for a buffer.
    pub(crate) fn start_pull(self: &Rc<Core>, sender: Rc<PeerEntry>, header: Header, content: &[u8]) {
        let (region, release) = match wire::decode_pull(content) {
            Some((region, release)) if region[0].len == header.content_len() as u64 => (region, release),
            _ => {
                self.statistics.borrow_mut().malformed += 1;
                let error = Der::PROTO.err(format!("a malformed long message from {}", sender.uri));
                return self.not_pulled(&header, error);
            }
        };
        let mut content = Vec::new();
        if content.try_reserve_exact(header.content_len()).is_err() {
            let what = format!("no memory for a message of {} bytes from {}", header.content_len(), sender.uri);
            tracing::warn!("{what}; it is dropped");
            return self.not_pulled(&header, Der::NOMEM.err(what));
        }
        let memory = (content.as_mut_ptr(), header.content_len());
        let at_end = AtEnd::Deliver(Box::new(Pulled { header: header.clone(), content, release }));
        // SAFETY: the vector has room for that; its memory stays in place, untouched, in the operation until its end.
        let started = unsafe { self.start_rma(&sender, &region, 0, memory, Direction::Read, at_end) };
        if let Err(error) = started {
            self.not_pulled(&header, error);
        }
    }

    /// Drops a long message. If it is a request, its sender finds out when it asks about it.
    fn not_pulled(&self, header: &Header, error: Error) {
        tracing::debug!(%error, "long message not read");
        match header.kind {
            MessageKind::Reply => self.end_call(header.id, error),
            _ => drop(self.owed.borrow_mut().remove(&(header.from, header.id))),
        }
    }

    /// A long message was read.
    pub(crate) fn pulled(self: &Rc<Core>, sender: Rc<PeerEntry>, pulled: Pulled, error: Option<Error>) {
        let Pulled { header, mut content, release } = pulled;
        if let Some(error) = error {
            return self.not_pulled(&header, error);
        }
        // SAFETY: it has room for as much, and all of that was read into it.
        unsafe { content.set_len(header.content_len()) };
        let from =
            Header { address_len: self.address_len(), ..self.header(MessageKind::Release, release, header.from) };
        self.post(&sender, &from, &[], &[]);
        let body = header.body_len as usize;
        self.deliver(sender, header, Message::owned(content, body));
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
