//! Fair queues for the appends to a shard.
//!
//! An append names the end that it expects, and loses if another has come between. A steady appender would always win, since it needn't
//! ask for the end. So a container handle that has lost is queued, and the appends of others wait until those before them have tried
//! again. This only delays requests: their conditions decide as without it.
//!
//! Cost: a lookup in a table that is empty without contention.

use crate::runtime::signal::{Notified, Signal};
use daos_common::flags::AT_END;
use daos_common::head::CELLS_AKEY;
use daos_common::{Der, Error, UnitOid};
use daos_fabric::Runtime;
use daos_wire::refusal::Refusal;
use daos_wire::tx::{ReadScope, TxPart, TxWrite};
use futures_util::future::select;
use rustc_hash::FxHashMap;
use std::cell::RefCell;
use std::collections::VecDeque;
use std::pin::pin;
use std::time::{Duration, Instant};
use uuid::Uuid;

/// How long the first of a queue is waited for. Then the whole queue ends: the file's end may have moved to another shard.
const RETRY_TIMEOUT: Duration = Duration::from_millis(100);
/// The longest wait of a request.
const WAIT_TIMEOUT: Duration = Duration::from_secs(2);
/// Beyond these, appends compete in no order.
const QUEUES_MAX: usize = 256;
const HANDLES_MAX: usize = 1024;

/// Those of a container on one target.
#[derive(Default)]
pub(crate) struct AppendQueues(RefCell<FxHashMap<UnitOid, Queue>>);

struct Queue {
    /// Never empty.
    handles: VecDeque<Uuid>,
    expires: Instant,
    advanced: Signal,
}

/// A request that writes behind the end of an array.
#[derive(Clone, Copy)]
pub(crate) struct Append {
    oid: UnitOid,
    handle: Uuid,
}

impl Append {
    /// Of an update with these flags, if it is one.
    pub(crate) fn of_update(handle: Uuid, oid: UnitOid, flags: u64) -> Option<Append> {
        (flags & AT_END != 0).then_some(Append { oid, handle })
    }

    /// Of a transaction that is such an update, or writes cells to a shard whose end it has read.
    pub(crate) fn of_part(handle: Uuid, part: &TxPart) -> Option<Append> {
        let first = part.writes.iter().find(|write| matches!(write, TxWrite::Update { .. }));
        let Some(TxWrite::Update { oid, flags, iods, .. }) = first else { return None };
        let has_read_end = part.reads.iter().any(|read| read.oid == *oid && read.scope == ReadScope::Object);
        if has_read_end && iods.iter().any(|iod| iod.akey[..] == *CELLS_AKEY) {
            return Some(Append { oid: *oid, handle });
        }
        Append::of_update(handle, *oid, *flags)
    }
}

impl AppendQueues {
    /// Waits until no other handle is queued before it.
    pub(crate) async fn wait(&self, runtime: &Runtime, append: Append) {
        let deadline = runtime.now() + WAIT_TIMEOUT;
        while runtime.now() < deadline
            && let Some((advanced, expires)) = self.blocker(append, runtime.now())
        {
            select(advanced, pin!(runtime.sleep(expires.saturating_duration_since(runtime.now())))).await;
        }
    }

    /// Joins its queue, if there is one. What to wait for and until when, unless it is the first.
    fn blocker(&self, append: Append, now: Instant) -> Option<(Notified, Instant)> {
        let mut queues = self.0.borrow_mut();
        let queue = queues.get_mut(&append.oid).filter(|queue| now < queue.expires)?;
        let position = queue.join(append.handle)?;
        (position > 0).then(|| (queue.advanced.notified(), queue.expires))
    }

    /// Notes how it has ended.
    pub(crate) fn note(&self, append: Append, error: Option<&Error>, now: Instant) {
        let mut queues = self.0.borrow_mut();
        queues.retain(|_, queue| now < queue.expires);
        let has_lost = error.is_some_and(|error| error.code() == Der::TX_RESTART || Refusal::NotAtEnd.matches(error));
        let expires = now + RETRY_TIMEOUT;
        let has_space = queues.len() < QUEUES_MAX;
        match queues.get_mut(&append.oid) {
            Some(queue) if has_lost => _ = queue.join(append.handle),
            Some(queue) => {
                if queue.handles[0] == append.handle {
                    queue.expires = expires;
                    queue.advanced.notify();
                }
                queue.handles.retain(|handle| *handle != append.handle);
                if queue.handles.is_empty() {
                    queues.remove(&append.oid);
                }
            }
            None if has_lost && has_space => {
                queues.insert(
                    append.oid,
                    Queue { handles: [append.handle].into(), expires, advanced: Signal::default() },
                );
            }
            None => {}
        }
    }
}

impl Queue {
    /// The position of a handle, which is added if it is new. `None`: the queue is full.
    fn join(&mut self, handle: Uuid) -> Option<usize> {
        if self.handles.len() < HANDLES_MAX && !self.handles.contains(&handle) {
            self.handles.push_back(handle);
        }
        self.handles.iter().position(|queued| *queued == handle)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: a loser goes first and the others follow in order; one that doesn't come back holds nobody up for long.
    #[test]
    fn losers_go_first() {
        let appends =
            [1, 2, 3].map(|number| Append { oid: UnitOid::from_sort_key([1; 3]), handle: Uuid::from_u128(number) });
        let queues = AppendQueues::default();
        let now = Instant::now();
        let waiting = |at| appends.map(|append| queues.blocker(append, at).is_some());
        assert_eq!(waiting(now), [false; 3]);
        queues.note(appends[1], Some(&Refusal::NotAtEnd.into()), now);
        assert_eq!(waiting(now), [true, false, true]);
        queues.note(appends[1], None, now);
        queues.note(appends[0], Some(&Der::TX_RESTART.into()), now);
        assert_eq!(waiting(now), [false, true, true]);
        queues.note(appends[0], Some(&Der::NOSPACE.into()), now);
        assert_eq!(waiting(now), [true, true, false]);
        assert_eq!(waiting(now + RETRY_TIMEOUT), [false; 3]);
    }
}
