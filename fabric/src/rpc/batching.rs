//! Batching: messages to one peer go out together, in one buffer, with one send and one completion on each side.
//!
//! A message joins the peer's open batch, which is sent at once unless more is about to follow: while requests wait to be accepted (most
//! are answered at once), after a batch has arrived, and while the caller says so ([`crate::Runtime::start`]). All batches are sent when one
//! is full, or at the end of a turn of the executor. A peer gets single messages until it has been heard with a supported version.

use crate::buffer::{BUFFER_BYTES, Buffer};
use crate::state::Core;
use crate::state::peer::{Batch, PeerEntry, Waiting};
use crate::transport::Post;
use crate::wire::{Header, MessageKind};
use daos_common::Error;
use daos_wire::OLDEST;
use std::rc::Rc;

/// Most messages in a batch: its first one waits for the others to be made.
const MESSAGES_MAX: u32 = 16;

impl Core {
    /// Makes a message of at most a buffer's length the next in its peer's batch.
    pub(crate) fn post(self: &Rc<Core>, peer: &Rc<PeerEntry>, header: &Header, body: &[u8], payload: &[&[u8]]) {
        let used = peer.open.borrow().as_ref().map_or(0, |batch| batch.buffer.bytes().len());
        if used + header.message_len() > BUFFER_BYTES {
            self.flush();
        }
        let mut open = peer.open.borrow_mut();
        let batch = open.get_or_insert_with(|| {
            self.outgoing.borrow_mut().push(peer.clone());
            Batch { buffer: self.transport.buffer(), messages: 0, has_requests: false }
        });
        batch.buffer.append(&header.encode());
        batch.buffer.append(&self.transport.address()[..header.address_len as usize]);
        batch.buffer.append(body);
        payload.iter().for_each(|part| batch.buffer.append(part));
        batch.messages += 1;
        batch.has_requests |= header.kind == MessageKind::Request;
        let is_full = batch.messages >= MESSAGES_MAX || peer.protocol.get() < OLDEST;
        drop(open);
        if is_full || !(self.gathers.get() || self.has_incoming()) {
            self.flush();
        }
    }

    /// Sends all open batches.
    pub(crate) fn flush(self: &Rc<Core>) {
        if self.outgoing.borrow().is_empty() {
            return;
        }
        let mut outgoing = self.outgoing.take();
        for peer in outgoing.drain(..) {
            let batch = peer.open.take();
            batch.into_iter().for_each(|batch| self.send_batch(&peer, batch));
        }
        let mut current = self.outgoing.borrow_mut();
        if current.is_empty() {
            // Its room is used again.
            *current = outgoing;
        }
    }

    /// Sends, or puts in line.
    fn send_batch(self: &Rc<Core>, peer: &Rc<PeerEntry>, batch: Batch) {
        let again = match peer.is_stuck() || peer.held.get() {
            true => Some(batch),
            false => self.try_send(peer, batch),
        };
        if let Some(batch) = again {
            self.enqueue(peer, Waiting::Batch(batch));
        }
    }

    /// Sends, unless there is no room or connection yet: the batch comes back.
    pub(crate) fn try_send(&self, peer: &PeerEntry, batch: Batch) -> Option<Batch> {
        let Batch { buffer, messages, has_requests } = batch;
        match self.transport.send(peer.route, buffer, has_requests) {
            Post::Posted => self.statistics.borrow_mut().sent += u64::from(messages),
            Post::Again(buffer) => return Some(Batch { buffer, messages, has_requests }),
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
