//! Receiving: splits a buffer into messages, finds their sender, and starts reading those that were too long to be sent.

use crate::buffer::Buffer;
use crate::message::{Content, Message};
use crate::state::peer::PeerEntry;
use crate::state::transfers::{AtEnd, Direction, Pulled, RmaRequest};
use crate::state::{CallId, Core};
use crate::wire::{HEADER_BYTES, Header, MessageKind, decode_pull};
use daos_common::{Der, Result};
use std::rc::Rc;

/// With more buffers than this in use, received messages are copied out so that few small ones don't pin much memory.
const COPY_OUT_ABOVE: usize = 1024;

/// Why a message is dropped.
enum Dropped {
    Malformed,
    Stale,
}

impl Core {
    pub(crate) fn received(self: &Rc<Core>, buffer: Buffer) {
        let len = buffer.bytes().len();
        match Header::first(buffer.bytes()) {
            Some(header) if header.message_len() == len => self.received_one(header, Content::Pooled(buffer), 0),
            Some(_) => {
                // What follows from each of them goes out together, too.
                self.gathers.set(true);
                let (buffer, mut at) = (Rc::new(buffer), 0);
                while at < len {
                    let Some(header) = Header::first(&buffer.bytes()[at..]) else { return self.malformed(len - at) };
                    let next = at + header.message_len();
                    self.received_one(header, Content::Shared(buffer.clone()), at);
                    at = next;
                }
            }
            None => self.malformed(len),
        }
    }

    fn malformed(&self, bytes: usize) {
        self.statistics.borrow_mut().malformed += 1;
        tracing::debug!(bytes, "malformed message dropped");
    }

    /// Acts on the message that begins at `at`.
    fn received_one(self: &Rc<Core>, header: Header, content: Content, at: usize) {
        self.statistics.borrow_mut().received += 1;
        let message = &content.bytes()[at..at + header.message_len()];
        let sender = match self.sender_of(&header, message) {
            Ok(sender) => sender,
            Err(counted) => {
                let mut statistics = self.statistics.borrow_mut();
                match counted {
                    Dropped::Malformed => statistics.malformed += 1,
                    Dropped::Stale => statistics.stale += 1,
                }
                return;
            }
        };
        sender.heard_at.set(self.looked_at.get());
        sender.protocol.set(header.protocol);
        match header.kind {
            MessageKind::Request => drop(self.owed.borrow_mut().insert(CallId::of(&header))),
            MessageKind::Reply => self.calls.borrow_mut().answer_comes(header.id),
            _ => {}
        }
        if header.pull {
            return self.start_pull(sender, header.clone(), &message[header.content_start()..]);
        }
        let (body, payload) = (header.body_len as usize, header.payload_len as usize);
        let message = if self.transport.buffers_in_use() > COPY_OUT_ABOVE {
            Message::owned(message[header.content_start()..].to_vec(), body)
        } else {
            Message::received(content, at + header.content_start(), body, payload)
        };
        self.deliver(sender, header, message);
    }

    /// Who sent a message, if it is for us to act on.
    fn sender_of(self: &Rc<Core>, header: &Header, message: &[u8]) -> Result<Rc<PeerEntry>, Dropped> {
        match header.kind {
            MessageKind::Reply => {
                if header.to != self.instance {
                    return Err(Dropped::Stale);
                }
                let peer = self.calls.borrow_mut().waits_for(header.id, header.from).ok_or(Dropped::Stale)?;
                peer.instance.set(header.from);
                Ok(peer)
            }
            _ => self.addressed(header, message),
        }
    }

    /// The peer whose address is in a message. A new instance at a known address ends the calls to the former one.
    fn addressed(self: &Rc<Core>, header: &Header, message: &[u8]) -> Result<Rc<PeerEntry>, Dropped> {
        let address = message.get(HEADER_BYTES..header.content_start()).ok_or(Dropped::Malformed)?;
        if address.is_empty() {
            return Err(Dropped::Malformed);
        }
        let peer = self.peer_at(address).map_err(|_| Dropped::Malformed)?;
        let known = peer.instance.replace(header.from);
        if known != 0 && known != header.from {
            self.peer_gone(&peer, "it was restarted");
        }
        if header.to != 0 && header.to != self.instance && header.kind != MessageKind::Alive {
            // Meant for a former holder of this address: tell who is here now.
            self.send_alive(&peer, 0, 0);
            return Err(Dropped::Stale);
        }
        Ok(peer)
    }

    /// Begins to read a message that was too long for a buffer.
    fn start_pull(self: &Rc<Core>, sender: Rc<PeerEntry>, header: Header, content: &[u8]) {
        let (region, release) = match decode_pull(content) {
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
        let (local, len) = (content.as_mut_ptr(), header.content_len());
        let request = RmaRequest { direction: Direction::Read, remote: &region, offset: 0, local, len };
        let at_end = AtEnd::Deliver(Box::new(Pulled { header: header.clone(), content, release }));
        // SAFETY: the vector has room for that; its memory stays in place, untouched, in the operation until its end.
        let started = unsafe { self.start_rma(&sender, request, at_end) };
        if let Err(error) = started {
            self.not_pulled(&header, error);
        }
    }
}
