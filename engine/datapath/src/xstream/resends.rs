//! Resend detection: an update or punch takes effect once, however often it is sent.
//!
//! A resend of an operation that was carried out gets the same answer, which the store tells ([`daos_vos::ResendTable::operation`]), also
//! after a restart; of one under way, it waits for it; of one that failed, it is tried again.

use daos_common::{Der, Epoch, OperationId, Result};
use daos_vos::{Known, VosCont};
use futures_channel::oneshot;
use rustc_hash::FxHashMap;
use std::cell::RefCell;

/// Operations under way on one target, with who waits for each.
#[derive(Default)]
pub struct Operations {
    running: RefCell<FxHashMap<OperationId, Vec<oneshot::Sender<()>>>>,
}

/// What to do with a request.
pub enum Verdict<'a> {
    /// It is new: do it while this lives.
    New(Running<'a>),
    /// It was done, at this epoch.
    Done(Epoch),
}

/// An operation under way.
pub struct Running<'a> {
    operations: &'a Operations,
    id: OperationId,
}

impl Operations {
    /// Looks an operation up; waits while it is under way.
    ///
    /// # Errors
    /// `CANCELED`: its client has given it up; `DF_INVAL`.
    pub async fn begin(&self, cont: &VosCont, id: OperationId) -> Result<Verdict<'_>> {
        loop {
            match cont.resends().operation(id)? {
                Known::New => {}
                Known::Done(epoch) => return Ok(Verdict::Done(epoch)),
                Known::Over => return Err(Der::CANCELED.err("an operation that its client has given up")),
            }
            let Some(ended) = self.wait_for(id) else { return Ok(Verdict::New(Running { operations: self, id })) };
            let _ = ended.await;
        }
    }

    /// Waits for an operation that is under way, or puts it down as such.
    fn wait_for(&self, id: OperationId) -> Option<oneshot::Receiver<()>> {
        if id.is_none() {
            return None;
        }
        let mut running = self.running.borrow_mut();
        match running.get_mut(&id) {
            Some(waiting) => {
                let (sender, receiver) = oneshot::channel();
                waiting.push(sender);
                Some(receiver)
            }
            None => {
                running.insert(id, Vec::new());
                None
            }
        }
    }
}

impl Drop for Running<'_> {
    fn drop(&mut self) {
        for waiter in self.operations.running.borrow_mut().remove(&self.id).unwrap_or_default() {
            // Who waits no longer needs no word.
            let _ = waiter.send(());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use daos_common::{ObjectId, UnitOid};
    use daos_vos::{Durability, PoolConfig, VosPool};
    use futures_util::FutureExt;
    use uuid::Uuid;

    /// Aim: under way → waits; failed → tried again; done → the same answer; given up → refused.
    #[test]
    fn resends() {
        let dir = tempfile::tempdir().unwrap();
        let config = PoolConfig {
            path: dir.path().join("vos-0"),
            pool: Uuid::from_u128(1),
            arena_bytes: 16 << 20,
            blob_bytes: 0,
            blob_threshold_bytes: 0,
            durability: Durability::Process,
        };
        let cont = VosPool::create(&config).unwrap().container(Uuid::from_u128(2), true).unwrap();
        let operations = Operations::default();
        let id = OperationId { session: 1, slot: 2, sequence: 3 };
        let Some(Ok(Verdict::New(running))) = operations.begin(&cont, id).now_or_never() else { panic!() };
        let mut resend = Box::pin(operations.begin(&cont, id));
        assert!(resend.as_mut().now_or_never().is_none());
        drop(running);
        let Some(Ok(Verdict::New(running))) = resend.as_mut().now_or_never() else { panic!() };
        let oid = UnitOid { oid: ObjectId::default(), shard: 0, layout: 0 };
        cont.punch_as(id, oid, 5, &[], &[], 0).unwrap();
        drop(running);
        assert!(matches!(operations.begin(&cont, id).now_or_never(), Some(Ok(Verdict::Done(5)))));
        let before = OperationId { sequence: 2, ..id };
        let given_up = operations.begin(&cont, before).now_or_never().unwrap();
        assert_eq!(given_up.err().unwrap().code(), Der::CANCELED);
        assert!(operations.running.borrow().is_empty());
    }
}
