//! Reads and writes of peers' memory: split by the peer's regions and by [`SEGMENT_BYTES`], many segments in flight.
//!
//! The operations live in a table of the endpoint, which posts their segments as room appears; the future only waits.

use crate::state::peer::{PeerEntry, Waiting};
use crate::state::transfers::{AtEnd, Direction, RmaOp, RmaRequest};
use crate::state::{Core, WRITTEN_PER_TURN};
use crate::transport::{Post, Segment};
use daos_common::{Der, Error, Result};
use daos_wire::object::BulkDesc;
use std::rc::Rc;

/// Longest segment: long enough to cost no bandwidth, short enough that messages get between two of them on a shared
/// connection.
pub(crate) const SEGMENT_BYTES: usize = 1 << 20;
/// Segments of one operation in flight.
const IN_FLIGHT: usize = 16;

impl Core {
    /// Starts an operation; its number.
    ///
    /// # Safety
    /// As [`crate::Endpoint::rma_read`] and `rma_write`.
    pub(crate) unsafe fn start_rma(
        self: &Rc<Core>,
        peer: &Rc<PeerEntry>,
        request: RmaRequest<'_>,
        at_end: AtEnd,
    ) -> Result<usize> {
        let RmaRequest { direction, remote, offset, local, len } = request;
        let total = remote.iter().try_fold(0u64, |sum, region| sum.checked_add(region.len));
        let fits = total.zip(offset.checked_add(len as u64)).is_some_and(|(total, end)| end <= total);
        if !fits {
            return Err(Error::new(
                Der::INVAL,
                format!("{len} bytes at {offset} are outside of the {} regions of {}", remote.len(), peer.uri),
            ));
        }
        let (region, region_offset) = locate(remote, offset);
        let op = RmaOp {
            peer: peer.clone(),
            write: direction == Direction::Write,
            remote: remote.to_vec(),
            region,
            region_offset,
            local,
            left: len,
            in_flight: 0,
            error: None,
            waiting: false,
            abandoned: false,
            done: false,
            at_end,
        };
        if direction == Direction::Write && len >= WRITTEN_PER_TURN {
            // What is ready to go doesn't wait for so much data.
            self.flush();
        }
        if peer.transfers.replace(peer.transfers.get() + 1) == 0 {
            peer.moved_at.set(self.now());
        }
        let index = self.rma.borrow_mut().insert(op);
        self.statistics.borrow_mut().rma_bytes += len as u64;
        if peer.is_stuck() || peer.held.get() {
            if let Some(op) = self.rma.borrow_mut().get(index) {
                op.waiting = true;
            }
            self.enqueue(peer, Waiting::Rma(index));
        } else if !self.post_segments_now(index) {
            self.enqueue(peer, Waiting::Rma(index));
        }
        Ok(index)
    }

    /// Posts what can be posted; `false`: there was no room for more, and the operation belongs in its peer's queue.
    pub(crate) fn post_segments_now(self: &Rc<Core>, index: usize) -> bool {
        let mut table = self.rma.borrow_mut();
        let Some(op) = table.get(index) else { return true };
        op.waiting = false;
        let longest = self.transport.max_segment().min(SEGMENT_BYTES);
        while op.left > 0 && op.in_flight < IN_FLIGHT && op.error.is_none() && !op.abandoned {
            let Some(region) = op.remote.get(op.region) else { break };
            let in_region = region.len - op.region_offset;
            if in_region == 0 {
                (op.region, op.region_offset) = (op.region + 1, 0);
                continue;
            }
            let len = in_region.min(op.left as u64).min(longest as u64) as usize;
            let segment = Segment {
                write: op.write,
                local: op.local,
                len,
                region,
                offset: op.region_offset,
                behind: &op.remote[op.region + 1..],
            };
            // SAFETY: the starter of the operation keeps the memory valid until its end.
            match unsafe { self.transport.rma(op.peer.route, &segment, index as u64) } {
                Post::Posted => {
                    op.in_flight += 1;
                    self.written.set(self.written.get() + if op.write { len } else { 0 });
                    op.left -= len;
                    op.region_offset += len as u64;
                    // SAFETY: stays within the operation's memory, or at its end.
                    op.local = unsafe { op.local.add(len) };
                }
                Post::Again(()) => {
                    op.waiting = true;
                    return false;
                }
                Post::Failed((), error) => op.error = Some(error.at(&op.peer.uri)),
            }
        }
        drop(table);
        self.end_if_over(index);
        true
    }

    /// A segment of operation `index` ended.
    pub(crate) fn segment_done(self: &Rc<Core>, index: usize, result: Result<()>) {
        let peer = {
            let mut table = self.rma.borrow_mut();
            let Some(op) = table.get(index) else { return };
            op.in_flight = op.in_flight.saturating_sub(1);
            match result {
                Ok(()) => [&op.peer.heard_at, &op.peer.moved_at].iter().for_each(|at| at.set(self.looked_at.get())),
                Err(error) if op.error.is_none() => op.error = Some(error.at(&op.peer.uri)),
                Err(_) => {}
            }
            if op.waiting {
                return;
            }
            op.peer.clone()
        };
        if !self.post_segments_now(index) {
            self.enqueue(&peer, Waiting::Rma(index));
        }
    }

    /// The peer is gone: what is not posted won't be.
    pub(crate) fn fail_rma(self: &Rc<Core>, index: usize, error: &Error) {
        if let Some(op) = self.rma.borrow_mut().get(index) {
            op.waiting = false;
            op.error.get_or_insert_with(|| error.clone());
        }
        self.end_if_over(index);
    }

    fn end_if_over(self: &Rc<Core>, index: usize) {
        let mut table = self.rma.borrow_mut();
        let Some(op) = table.get(index) else { return };
        let stopped = op.error.is_some() || op.abandoned;
        if op.done || op.in_flight > 0 || (op.left > 0 && !stopped) {
            return;
        }
        op.done = true;
        if op.abandoned {
            table.remove(index);
            return;
        }
        match &mut op.at_end {
            AtEnd::Wake(waker) => {
                if let Some(waker) = waker.take() {
                    drop(table);
                    waker.wake();
                }
            }
            AtEnd::Deliver(_) => {
                let op = table.remove(index);
                drop(table);
                if let Some(RmaOp { at_end: AtEnd::Deliver(pulled), peer, error, .. }) = op {
                    self.pulled(peer, *pulled, error);
                }
            }
        }
    }
}

/// The region that holds byte `offset` of the regions, and the offset in it.
fn locate(remote: &[BulkDesc], mut offset: u64) -> (usize, u64) {
    for (index, region) in remote.iter().enumerate() {
        if offset < region.len {
            return (index, offset);
        }
        offset -= region.len;
    }
    (remote.len(), 0)
}
