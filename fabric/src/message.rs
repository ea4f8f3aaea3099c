//! A received message.

use crate::buffer::Buffer;
use std::rc::Rc;

/// A received message's bytes; the buffer returns to the endpoint's pool on drop.
pub struct Message {
    content: Content,
    body: std::ops::Range<usize>,
    payload: std::ops::Range<usize>,
}

/// Where a message's bytes are.
pub(crate) enum Content {
    /// Alone in a receive buffer.
    Pooled(Buffer),
    /// In one with others.
    Shared(Rc<Buffer>),
    /// In memory of its own.
    Owned(Vec<u8>),
}

impl Content {
    /// All of it.
    pub(crate) fn bytes(&self) -> &[u8] {
        match self {
            Content::Pooled(buffer) => buffer.bytes(),
            Content::Shared(buffer) => buffer.bytes(),
            Content::Owned(bytes) => bytes,
        }
    }
}

impl Message {
    /// Empties it and returns its buffer, for a request that is answered much later.
    pub fn discard(&mut self) {
        *self = Message { content: Content::Owned(Vec::new()), body: 0..0, payload: 0..0 };
    }

    /// A message in a receive buffer: `start..` is body, then payload. The caller has checked the lengths.
    pub(crate) fn received(content: Content, start: usize, body: usize, payload: usize) -> Message {
        let middle = start + body;
        Message { content, body: start..middle, payload: middle..middle + payload }
    }

    /// A message of its own memory, body then payload.
    pub(crate) fn owned(bytes: Vec<u8>, body: usize) -> Message {
        let len = bytes.len();
        Message { content: Content::Owned(bytes), body: 0..body, payload: body..len }
    }

    /// Drops the end of the body.
    pub(crate) fn truncate_body(&mut self, len: usize) {
        self.body.end = self.body.end.min(self.body.start + len);
    }

    /// The encoded body.
    pub fn body(&self) -> &[u8] {
        self.content.bytes().get(self.body.clone()).unwrap_or_default()
    }

    /// The bytes behind it.
    pub fn payload(&self) -> &[u8] {
        self.content.bytes().get(self.payload.clone()).unwrap_or_default()
    }
}
