//! A received request, and the answer that it is owed.

use crate::message::Message;
use crate::state::peer::{Peer, PeerEntry};
use crate::state::{CallId, Core};
use daos_common::{Der, Error};
use std::rc::Rc;

/// A received request, to be answered exactly once; dropped unanswered it is answered NOREPLY.
pub struct Incoming {
    /// Number of the operation.
    pub opcode: u16,
    /// Body and payload.
    pub message: Message,
    pub(crate) is_trusted: bool,
    pub(crate) answer: Answer,
}

impl Incoming {
    /// Whether the sender has proved the secret, or no proof is asked for ([`crate::Trust`]).
    pub fn is_trusted(&self) -> bool {
        self.is_trusted
    }

    /// The sender, as a peer for RMA.
    pub fn peer(&self) -> &Peer {
        &self.answer.peer
    }

    /// Answers with success.
    pub fn reply(mut self, body: &[u8], payload: &[&[u8]]) {
        self.answer.send(0, body, payload);
    }

    /// Answers with success: a body of so many bytes, and the payload behind it, in one piece, which isn't copied if it is long.
    pub fn reply_whole(mut self, content: Vec<u8>, body_len: usize) {
        self.answer.send_whole(content, body_len);
    }

    /// Answers with an error.
    pub fn fail(mut self, error: &Error) {
        self.answer.fail(error);
    }
}

/// Where an answer goes. Sends NOREPLY on drop when nothing was answered.
pub(crate) struct Answer {
    core: Rc<Core>,
    peer: Peer,
    call: CallId,
    answered: bool,
}

impl Answer {
    pub(crate) fn new(core: Rc<Core>, entry: Rc<PeerEntry>, call: CallId) -> Answer {
        Answer { core, peer: Peer { entry }, call, answered: false }
    }

    pub(crate) fn send(&mut self, status: i32, body: &[u8], payload: &[&[u8]]) {
        if !std::mem::replace(&mut self.answered, true) {
            self.core.owed.borrow_mut().remove(&self.call);
            self.core.send_reply(&self.peer, self.call, status, body, payload);
        }
    }

    fn send_whole(&mut self, content: Vec<u8>, body_len: usize) {
        if !std::mem::replace(&mut self.answered, true) {
            self.core.owed.borrow_mut().remove(&self.call);
            self.core.send_reply_whole(&self.peer, self.call, content, body_len);
        }
    }

    pub(crate) fn fail(&mut self, error: &Error) {
        self.send(error.rc(), &daos_wire::encode_error(error), &[]);
    }
}

impl Drop for Answer {
    fn drop(&mut self) {
        if !self.answered {
            self.fail(&Error::new(Der::NOREPLY, "the peer gave the request up without an answer"));
        }
    }
}
