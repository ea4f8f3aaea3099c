//! The objects of which a handle holds back writes, under exclusive leases.
//!
//! An object becomes *due* when its lease is recalled or about to expire. Its user then sends the writes and returns it. Only then is a
//! recalled lease released.

use daos_common::{Key, ObjectId};
use futures_channel::oneshot;
use rustc_hash::FxHashSet;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// How long before the end of its lease an object is due.
const FLUSH_TIME: Duration = Duration::from_millis(250);

#[derive(Default)]
pub(crate) struct Exclusives {
    objects: BTreeMap<ObjectId, Exclusive>,
    /// Who waits for the next one that is due.
    pub(crate) user: Option<oneshot::Sender<()>>,
}

struct Exclusive {
    /// Those whose groups are leased.
    dkeys: FxHashSet<Key>,
    /// `None`: its user has been told.
    due_at: Option<Instant>,
    /// Recalls that wait for its return.
    recalls: Vec<oneshot::Sender<()>>,
}

impl Exclusives {
    /// Whether writes of a dkey may be held back; `None` if that takes another lease.
    pub(crate) fn allows(&self, oid: ObjectId, dkey: &[u8], now: Instant) -> Option<bool> {
        let exclusive = self.objects.get(&oid)?;
        if exclusive.due_at <= Some(now) {
            return Some(false);
        }
        exclusive.dkeys.contains(&Key::from(dkey)).then_some(true)
    }

    /// Notes a lease that covers a dkey.
    pub(crate) fn add(&mut self, oid: ObjectId, dkey: &[u8], until: Instant) {
        let due_at = until.checked_sub(FLUSH_TIME);
        let exclusive =
            self.objects.entry(oid).or_insert(Exclusive { dkeys: FxHashSet::default(), due_at, recalls: Vec::new() });
        exclusive.dkeys.insert(dkey.into());
        exclusive.due_at = exclusive.due_at.min(due_at);
        self.user = None;
    }

    /// Makes an object due. The result ends when it is returned.
    pub(crate) fn recall(&mut self, oid: ObjectId, now: Instant) -> Option<oneshot::Receiver<()>> {
        let (exclusive, (sender, receiver)) = (self.objects.get_mut(&oid)?, oneshot::channel());
        exclusive.due_at = exclusive.due_at.min(Some(now));
        exclusive.recalls.push(sender);
        self.user = None;
        Some(receiver)
    }

    /// Takes an object that is due; else tells when the next one is.
    pub(crate) fn take_due(&mut self, now: Instant) -> Result<ObjectId, Option<Instant>> {
        let next = self.objects.iter_mut().filter(|(_, it)| it.due_at.is_some()).min_by_key(|(_, it)| it.due_at);
        match next {
            Some((oid, exclusive)) if exclusive.due_at <= Some(now) => {
                exclusive.due_at = None;
                Ok(*oid)
            }
            next => Err(next.and_then(|(_, exclusive)| exclusive.due_at)),
        }
    }

    /// Notes that no write of an object is held back any more.
    pub(crate) fn remove(&mut self, oid: ObjectId) {
        self.objects.remove(&oid);
    }
}
