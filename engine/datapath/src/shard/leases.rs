//! Lease table of a pool shard, in memory only. `daos_wire::lease` has the protocol.
//!
//! A change is checked in the same step in which it takes its locks or commits. So a holder either has its lease recalled, or reads
//! after the change.
//!
//! Cost: while the table is empty, a request reads one flag; otherwise it looks up its object. At most [`RECORDS_MAX`] leases are kept.

use daos_common::{ObjectId, head};
use daos_failpoints::planted::{self, Bug};
use daos_wire::lease::{LEASES_MAX, Lease, Mode, QUIET, TERM, Token};
use futures_channel::oneshot;
use rustc_hash::FxHashMap;
use std::cell::{Cell, RefCell};
use std::time::{Duration, Instant};
use uuid::Uuid;

/// Leases that are kept, with those that have expired: about 30 MiB.
const RECORDS_MAX: usize = 1 << 16;
/// How long the token of an expired lease is kept, if there is space.
const TOKEN_TIME: Duration = Duration::from_secs(600);
/// Time between two sweeps; of a full table, [`QUIET`].
const SWEEP_PERIOD: Duration = Duration::from_secs(30);
/// How long a holder that has left a recall unanswered gets no leases.
const PENALTY: Duration = Duration::from_secs(10);

/// A container handle.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct User {
    /// The container.
    pub cont: Uuid,
    /// The handle.
    pub handle: Uuid,
}

/// What a request does to an object.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Access {
    /// It meets exclusive leases.
    Read,
    /// It meets all.
    Write,
}

/// A lease that a holder asks for.
#[derive(Clone, Copy, Debug)]
pub struct Wanted {
    /// The object.
    pub oid: ObjectId,
    /// The mode.
    pub mode: Mode,
    /// The token that the holder has.
    pub known: Option<Token>,
    /// The one that it gets if that isn't valid.
    pub fresh: Token,
    /// Version of the pool map.
    pub map_version: u32,
}

/// What a watch does next.
#[derive(Debug)]
pub enum Watch {
    /// It answers with these recalls.
    Answer(Vec<Lease>),
    /// It looks again when this resolves, or at that time. It ends if this is cancelled: a newer one has taken its place.
    Wait(oneshot::Receiver<()>, Instant),
}

/// The leases of one pool shard.
#[derive(Default)]
pub struct Leases {
    /// Writes have to be checked; reads have to.
    checks_writes: Cell<bool>,
    checks_reads: Cell<bool>,
    table: RefCell<Table>,
}

#[derive(Default)]
struct Table {
    objects: FxHashMap<(Uuid, ObjectId), Leased>,
    holders: FxHashMap<Uuid, Holder>,
    /// Of all objects.
    records: usize,
    /// Until when leases may last that were granted before the store was opened.
    unknown_until: Option<Instant>,
    /// When the last lease of each version of the pool map expires.
    by_map: Vec<(u32, Instant)>,
    swept: Option<Instant>,
    waiting: Vec<oneshot::Sender<()>>,
}

#[derive(Default)]
struct Leased {
    /// By handle.
    records: FxHashMap<Uuid, Record>,
    writes: Uses,
    /// Noted once it has had an exclusive lease.
    reads: Option<Uses>,
}

struct Record {
    token: Token,
    until: Instant,
    exclusive_until: Option<Instant>,
    is_recalled: bool,
}

#[derive(Default)]
struct Holder {
    /// When its last lease expires.
    until: Option<Instant>,
    barred_until: Option<Instant>,
    recalls: Vec<Lease>,
    watch: Option<oneshot::Sender<()>>,
}

/// The last use of an object, and the last one by another handle than that.
#[derive(Default)]
struct Uses {
    last: Option<(Uuid, Instant)>,
    other: Option<Instant>,
}

impl Uses {
    fn note(&mut self, handle: Uuid, at: Instant) {
        if let Some((_, before)) = self.last.replace((handle, at)).filter(|(last, _)| *last != handle) {
            self.other = Some(before);
        }
    }

    /// Whether nobody but `handle` has used it lately.
    fn is_quiet_for(&self, handle: Uuid, now: Instant) -> bool {
        let foreign = self.last.filter(|(last, _)| *last != handle).map(|(_, at)| at).or(self.other);
        foreign.is_none_or(|at| now >= at + QUIET)
    }
}

impl Leases {
    /// Notes that the store was opened, and has forgotten its leases.
    pub fn note_restart(&self, now: Instant) {
        if !planted::is(Bug::LeasesForgottenAtRestart) {
            self.table.borrow_mut().unknown_until = Some(now + TERM);
            self.checks_writes.set(true);
            self.checks_reads.set(true);
        }
    }

    /// Whether an access has to be [checked](Leases::clear_way).
    #[inline]
    pub fn concerns(&self, access: Access) -> bool {
        if access == Access::Read { self.checks_reads.get() } else { self.checks_writes.get() }
    }

    /// Recalls the leases that are in the way of an access. `None`: there are none, and it may go on in this step. Else the time at which
    /// they have expired.
    pub fn clear_way(&self, user: User, oid: ObjectId, access: Access, now: Instant) -> Option<Instant> {
        let mut table = self.table.borrow_mut();
        if table.unknown_until.take_if(|until| *until <= now).is_some() || table.is_sweep_due(now) {
            self.sweep(&mut table, now);
        }
        table.clear_way(user, oid, access, now).max(table.unknown_until)
    }

    /// Whether an object has had an exclusive lease lately.
    pub fn was_exclusive(&self, cont: Uuid, oid: ObjectId) -> bool {
        self.table.borrow().objects.get(&(cont, oid)).is_some_and(|leased| leased.reads.is_some())
    }

    /// Grants or renews a lease, unless others use the object.
    pub fn grant(&self, user: User, wanted: Wanted, now: Instant) -> Option<Token> {
        let (mut table, Wanted { oid, mode, .. }) = (self.table.borrow_mut(), wanted);
        if table.is_sweep_due(now) {
            self.sweep(&mut table, now);
        }
        if table.holders.get(&user.handle).is_some_and(|holder| holder.barred_until > Some(now))
            || table.objects.get(&(user.cont, oid)).is_some_and(|leased| !leased.admits(user.handle, mode, now))
            || table.records >= RECORDS_MAX
                && !table.objects.get(&(user.cont, oid)).is_some_and(|leased| leased.records.contains_key(&user.handle))
            || mode == Mode::Exclusive
                && table.clear_way(user, oid, Access::Write, now).max(table.unknown_until) > Some(now)
        {
            return None;
        }
        self.checks_writes.set(true);
        self.checks_reads.set(self.checks_reads.get() || mode == Mode::Exclusive);
        Some(table.insert(user, wanted, now + TERM))
    }

    /// Ends leases, and wakes the requests that wait.
    pub fn release(&self, user: User, leases: &[Lease]) {
        let table = &mut *self.table.borrow_mut();
        for Lease { oid, token } in leases {
            if let Some(leased) = table.objects.get_mut(&(user.cont, *oid))
                && leased.records.get(&user.handle).is_some_and(|record| record.token == *token)
            {
                leased.records.remove(&user.handle);
                table.records -= 1;
            }
        }
        table.waiting.clear();
    }

    /// Ends when a lease was released.
    pub fn released(&self) -> oneshot::Receiver<()> {
        let ((sender, receiver), waiting) = (oneshot::channel(), &mut self.table.borrow_mut().waiting);
        if waiting.len() == waiting.capacity() {
            waiting.retain(|waiter| !waiter.is_canceled());
        }
        waiting.push(sender);
        receiver
    }

    /// One step of a holder's watch.
    pub fn watch(&self, handle: Uuid, now: Instant) -> Watch {
        let mut table = self.table.borrow_mut();
        let Some(holder) = table.holders.get_mut(&handle) else { return Watch::Answer(Vec::new()) };
        match holder.until.filter(|until| *until > now && holder.recalls.is_empty()) {
            Some(until) => {
                let (sender, receiver) = oneshot::channel();
                holder.watch = Some(sender);
                Watch::Wait(receiver, until)
            }
            None => Watch::Answer(holder.recalls.drain(..holder.recalls.len().min(LEASES_MAX)).collect()),
        }
    }

    /// Whether all leases have expired that were granted by a pool map older than `version`.
    pub fn is_past(&self, version: u32, now: Instant) -> bool {
        let table = self.table.borrow();
        planted::is(Bug::LeasesOutliveRebuild)
            || table.unknown_until <= Some(now)
                && table.by_map.iter().all(|(by, until)| *by >= version || *until <= now)
    }

    /// Forgets old tokens, and all expired ones if the table is full.
    fn sweep(&self, table: &mut Table, now: Instant) {
        let kept_for = if table.records >= RECORDS_MAX { Duration::ZERO } else { TOKEN_TIME };
        table.objects.retain(|_, leased| {
            leased.records.retain(|_, record| now < record.until + kept_for);
            !leased.records.is_empty() || !leased.admits(Uuid::nil(), Mode::Exclusive, now)
        });
        table.holders.retain(|_, holder| holder.until.max(holder.barred_until) > Some(now));
        table.records = table.objects.values().map(|leased| leased.records.len()).sum();
        table.swept = Some(now);
        let is_restarted = table.unknown_until.is_some();
        self.checks_writes.set(is_restarted || !table.objects.is_empty());
        self.checks_reads.set(is_restarted || table.objects.values().any(|leased| leased.reads.is_some()));
    }
}

impl Table {
    fn is_sweep_due(&self, now: Instant) -> bool {
        let period = if self.records >= RECORDS_MAX { QUIET } else { SWEEP_PERIOD };
        self.swept.is_none_or(|swept| now >= swept + period)
    }

    fn clear_way(&mut self, user: User, oid: ObjectId, access: Access, now: Instant) -> Option<Instant> {
        // A family has only shared leases.
        let family = (oid.is_head() && access == Access::Write && !planted::is(Bug::HeadsNotRecalled))
            .then(|| head::family(oid));
        family.into_iter().chain([oid]).map(|oid| self.recall(user, oid, access, now)).max().flatten()
    }

    fn recall(&mut self, user: User, oid: ObjectId, access: Access, now: Instant) -> Option<Instant> {
        let leased = self.objects.get_mut(&(user.cont, oid))?;
        let (before, mut last_expiry) = (leased.records.len(), None);
        leased.records.retain(|handle, record| {
            let until = if access == Access::Write { Some(record.until) } else { record.exclusive_until };
            let Some(until) = until.filter(|_| *handle != user.handle) else { return true };
            if until <= now {
                if record.is_recalled && record.until <= now {
                    self.holders.entry(*handle).or_default().barred_until = Some(now + PENALTY);
                }
                return access == Access::Read && !(record.is_recalled && record.until <= now)
                    || planted::is(Bug::TokenOutlivesWrite) && !record.is_recalled;
            }
            if !std::mem::replace(&mut record.is_recalled, true) {
                let holder = self.holders.entry(*handle).or_default();
                holder.recalls.push(Lease { oid, token: record.token });
                holder.watch.take().map(|watch| watch.send(()));
            }
            last_expiry = last_expiry.max(Some(until));
            true
        });
        self.records -= before - leased.records.len();
        // No new lease may keep a waiting request out.
        let uses = if access == Access::Write { Some(&mut leased.writes) } else { leased.reads.as_mut() };
        uses.into_iter().for_each(|uses| uses.note(user.handle, last_expiry.unwrap_or(now)));
        last_expiry
    }

    fn insert(&mut self, user: User, Wanted { oid, mode, known, fresh, map_version }: Wanted, until: Instant) -> Token {
        let leased = self.objects.entry((user.cont, oid)).or_default();
        let record = leased.records.entry(user.handle).or_insert_with(|| {
            self.records += 1;
            Record { token: fresh, until, exclusive_until: None, is_recalled: false }
        });
        // A release of the old token may still be on its way.
        if known != Some(record.token) || record.is_recalled {
            (record.token, record.is_recalled) = (fresh, false);
        }
        record.until = until;
        if mode == Mode::Exclusive {
            record.exclusive_until = Some(until);
            leased.reads.get_or_insert_default();
        }
        self.holders.entry(user.handle).or_default().until = Some(until);
        self.by_map.retain(|(by, last)| *by != map_version && *last + TERM > until);
        self.by_map.push((map_version, until));
        record.token
    }
}

impl Leased {
    /// Whether a handle can have a lease, as far as the use of the object goes.
    fn admits(&self, handle: Uuid, mode: Mode, now: Instant) -> bool {
        self.writes.is_quiet_for(handle, now)
            && (mode == Mode::Shared || self.reads.as_ref().is_none_or(|reads| reads.is_quiet_for(handle, now)))
            && self.records.get(&handle).is_none_or(|record| !record.is_recalled || record.until <= now)
    }
}

#[cfg(test)]
#[path = "leases_tests.rs"]
mod tests;
