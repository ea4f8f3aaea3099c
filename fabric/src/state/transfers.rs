//! The table of RMA operations that an endpoint has started.

use crate::state::peer::PeerEntry;
use crate::wire::Header;
use daos_common::Error;
use daos_wire::object::BulkDesc;
use std::rc::Rc;
use std::task::Waker;

/// Which way data goes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Direction {
    Read,
    Write,
}

/// A read or write to start.
pub(crate) struct RmaRequest<'a> {
    pub(crate) direction: Direction,
    /// The peer's regions, as one byte string, and where to begin in it.
    pub(crate) remote: &'a [BulkDesc],
    pub(crate) offset: u64,
    pub(crate) local: *mut u8,
    pub(crate) len: usize,
}

/// What an operation's end does.
pub(crate) enum AtEnd {
    /// Wakes the future.
    Wake(Option<Waker>),
    /// Delivers a message that was too long for a buffer.
    Deliver(Box<Pulled>),
}

/// A long message being pulled.
pub(crate) struct Pulled {
    pub(crate) header: Header,
    pub(crate) content: Vec<u8>,
    pub(crate) release: u64,
}

/// One operation.
pub(crate) struct RmaOp {
    pub(crate) peer: Rc<PeerEntry>,
    pub(crate) write: bool,
    pub(crate) remote: Vec<BulkDesc>,
    /// The next byte to post: a region and an offset in it.
    pub(crate) region: usize,
    pub(crate) region_offset: u64,
    pub(crate) local: *mut u8,
    /// Bytes not posted yet.
    pub(crate) left: usize,
    pub(crate) in_flight: usize,
    pub(crate) error: Option<Error>,
    /// In the peer's queue.
    pub(crate) waiting: bool,
    /// Its future is gone; it only waits for its segments.
    pub(crate) abandoned: bool,
    pub(crate) done: bool,
    pub(crate) at_end: AtEnd,
}

/// The operations of an endpoint.
#[derive(Default)]
pub(crate) struct RmaTable {
    ops: Vec<Option<RmaOp>>,
    free: Vec<usize>,
}

impl RmaTable {
    pub(crate) fn is_empty(&self) -> bool {
        self.ops.len() == self.free.len()
    }

    pub(crate) fn insert(&mut self, op: RmaOp) -> usize {
        match self.free.pop() {
            Some(index) => {
                self.ops[index] = Some(op);
                index
            }
            None => {
                self.ops.push(Some(op));
                self.ops.len() - 1
            }
        }
    }

    pub(crate) fn get(&mut self, index: usize) -> Option<&mut RmaOp> {
        self.ops.get_mut(index)?.as_mut()
    }

    pub(crate) fn remove(&mut self, index: usize) -> Option<RmaOp> {
        let op = self.ops.get_mut(index)?.take();
        if let Some(op) = &op {
            op.peer.transfers.set(op.peer.transfers.get() - 1);
            self.free.push(index);
        }
        op
    }
}
