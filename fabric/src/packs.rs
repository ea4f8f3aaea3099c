//! Messages to one peer that go out together, as a *pack*: one buffer, one send, one completion on each side.
//!
//! A message takes its place in the peer's open pack, which goes out at once unless more is about to be sent: while requests wait
//! to be accepted, since most are answered at once, after a pack has come, and while the caller says so
//! ([`crate::Runtime::start`]). All packs go out when one is full or at the end of a turn, whichever is first. Only peers that are known
//! to speak [`PACKS_SINCE`] get more than one message in a pack.

use crate::buffer::{BUFFER_BYTES, Buffer};
use crate::endpoint::Core;
use crate::peer::{PeerEntry, Waiting};
use crate::transport::Post;
use crate::wire::{Header, MessageKind};
use daos_common::Error;
use std::rc::Rc;

/// The version of the protocol since which several messages may come in one buffer.
const PACKS_SINCE: u16 = 13;
/// Most messages in a pack: its first one waits for the others to be made.
const MESSAGES_MAX: u32 = 16;

/// Messages, one behind the other.
pub(crate) struct Pack {
    buffer: Buffer,
    messages: u32,
    /// There are requests among them: who waits for an answer must hear that they didn't go out.
    has_requests: bool,
}

impl Core {
    /// Makes a message of at most a buffer's length the next in its peer's pack.
    pub(crate) fn post(self: &Rc<Core>, peer: &Rc<PeerEntry>, header: &Header, body: &[u8], payload: &[&[u8]]) {
        let used = peer.open.borrow().as_ref().map_or(0, |pack| pack.buffer.bytes().len());
        if used + header.message_len() > BUFFER_BYTES {
            self.flush();
        }
        let mut open = peer.open.borrow_mut();
        let pack = open.get_or_insert_with(|| {
            self.outgoing.borrow_mut().push(peer.clone());
            Pack { buffer: self.transport.buffer(), messages: 0, has_requests: false }
        });
        pack.buffer.append(&header.encode());
        pack.buffer.append(&self.transport.address()[..header.address_len as usize]);
        pack.buffer.append(body);
        payload.iter().for_each(|part| pack.buffer.append(part));
        pack.messages += 1;
        pack.has_requests |= header.kind == MessageKind::Request;
        let is_full = pack.messages >= MESSAGES_MAX || peer.protocol.get() < PACKS_SINCE;
        drop(open);
        if is_full || !(self.gathers.get() || self.has_incoming()) {
            self.flush();
        }
    }

    /// Sends all open packs.
    pub(crate) fn flush(self: &Rc<Core>) {
        if self.outgoing.borrow().is_empty() {
            return;
        }
        let mut outgoing = self.outgoing.take();
        for peer in outgoing.drain(..) {
            let pack = peer.open.take();
            pack.into_iter().for_each(|pack| self.send_pack(&peer, pack));
        }
        let mut current = self.outgoing.borrow_mut();
        if current.is_empty() {
            // Its room is used again.
            *current = outgoing;
        }
    }

    /// Sends, or puts in line.
    fn send_pack(self: &Rc<Core>, peer: &Rc<PeerEntry>, pack: Pack) {
        let again = match peer.is_stuck() || peer.held.get() {
            true => Some(pack),
            false => self.try_send(peer, pack),
        };
        if let Some(pack) = again {
            self.enqueue(peer, Waiting::Pack(pack));
        }
    }

    /// Sends, unless there is no room or connection yet: the pack comes back.
    pub(crate) fn try_send(&self, peer: &PeerEntry, pack: Pack) -> Option<Pack> {
        let Pack { buffer, messages, has_requests } = pack;
        match self.transport.send(peer.route, buffer, has_requests) {
            Post::Posted => self.statistics.borrow_mut().sent += u64::from(messages),
            Post::Again(buffer) => return Some(Pack { buffer, messages, has_requests }),
            Post::Failed(buffer, error) => self.not_sent(&buffer, &error.at(&peer.uri)),
        }
        None
    }

    /// Ends the calls whose requests are in a buffer that didn't go out.
    pub(crate) fn not_sent(&self, buffer: &Buffer, error: &Error) {
        tracing::debug!(%error, "messages not sent");
        let mut rest = buffer.bytes();
        while let Some(header) = Header::first(rest) {
            if header.kind == MessageKind::Request {
                self.end_call(header.id, error.clone());
            }
            rest = &rest[header.message_len()..];
        }
    }
}
