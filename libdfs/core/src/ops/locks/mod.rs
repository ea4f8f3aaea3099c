//! Advisory locks on byte ranges (fcntl) and whole files (flock) that hold between all clients of a container.
//!
//! The locks of a file are a table (`daos_locks`) in an object of their own. Who holds locks has a *session*: an object that is written
//! every [`RENEW_EVERY`] while there are any. A lock stands in nobody's way once its session was not renewed for [`LEASE`], so what a
//! killed client held comes free. A client that was cut off for longer may find that others got its locks ([`Lease::Lapsed`]). Engines
//! don't check I/O against locks, so the holder has to ask [`Locks::check`] around it.
//!
//! Cost: taking or giving back a lock is one replicated update, and a query more when another session's lock is in the way. Nothing is
//! sent if the conflict is on this mount, another owner here has the same range, or the table is delegated (`delegation`).
//! [`Locks::acquire`] never waits: who wants to wait asks again.

mod delegation;
mod holdings;
mod session;
mod store;

use crate::errno::{Errno, Result};
use crate::mount::dfs::Dfs;
use daos_api::{NO_TX, Object, ObjectMode};
use daos_common::ObjectId;
use daos_locks::mirror::{Mirror, Remote, State, Verdict};
use daos_locks::table::DKEY;
use daos_locks::{Change, Entry, Outcome, Range, Request};
use delegation::Delegations;
use holdings::Holdings;
use session::Session;
use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use store::Store;

pub use daos_locks::owners::Lock;
pub use session::{LEASE, RENEW_EVERY};

/// How long a holder relies on a heartbeat. The rest of the lease is for I/O that is under way.
const TRUSTED_FOR: Duration = LEASE.saturating_sub(RENEW_EVERY);
/// Mutexes that the files share.
const STRIPES: usize = 31;

/// The mirrors of some files.
type Stripe = HashMap<ObjectId, Mirror>;

/// The locks that are held through one mount. Its mutexes are taken in this order.
#[derive(Default)]
pub struct Locks {
    /// A file's table and its holdings change together, under one of these.
    stripes: [Mutex<Stripe>; STRIPES],
    /// Locked during a heartbeat. It is made when the first lock is wanted.
    session: Mutex<Option<Session>>,
    /// Never locked during a request, as the next.
    holdings: Mutex<Holdings>,
    delegations: Mutex<Delegations>,
    next_tag: AtomicU64,
}

/// A lock that is in the way.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Blocker {
    /// The lock.
    pub lock: Lock,
    /// It is held through this mount. Otherwise its owner and process are 0.
    pub ours: bool,
}

impl From<Entry> for Blocker {
    fn from(entry: Entry) -> Blocker {
        let Range { first, last, exclusive } = entry.range;
        Blocker { lock: Lock { first, last, exclusive, owner: 0, pid: 0 }, ours: false }
    }
}

/// What became of the locks since the last heartbeat.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Lease {
    /// They were held all the time.
    Kept,
    /// Others may have got some of them.
    Lapsed,
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Works on all files; the first error.
fn try_all(files: Vec<ObjectId>, work: impl Fn(ObjectId) -> Result<()>) -> Result<()> {
    Vec::from_iter(files.into_iter().map(work)).into_iter().collect()
}

impl Locks {
    /// Takes a lock, in place of what its owner has in the range. `Some`: not taken, this is in the way.
    ///
    /// # Errors
    /// EPERM: read-only mount; ENOLCK: old clients have filled the table; EIO: the owner has lost a lock on the file; what the object
    /// calls give.
    pub fn acquire(&self, dfs: &Dfs, file: ObjectId, lock: Lock) -> Result<Option<Blocker>> {
        dfs.check_writable()?;
        self.keep_alive(dfs, file)?;
        self.with_file(dfs, file, &mut self.stripe(file), |table, mirror| {
            let blocker = table.acquire(mirror, lock)?;
            // The lock is granted even if this fails; `repair` tries again.
            let _ = mirror.collect_garbage(table);
            Ok(blocker)
        })
    }

    /// Whether all locks that were granted on a file are known to hold, for [`RENEW_EVERY`] at least. Sends nothing.
    pub fn are_certain(&self, file: ObjectId) -> bool {
        let holdings = self.holdings();
        holdings.get(file).is_none_or(|it| it.lost.is_empty() && (it.held.is_empty() || !holdings.is_in_doubt(file)))
    }

    /// The exclusive locks that the owner of `request` holds on any of its bytes. Sends nothing.
    pub fn held_exclusively(&self, file: ObjectId, request: Lock) -> Vec<Lock> {
        let holdings = self.holdings();
        let own = holdings.get(file).into_iter().flat_map(|it| it.held.of(request.owner, request.first..=request.last));
        own.filter(|lock| lock.exclusive).collect()
    }

    /// Checks that an owner still has its locks on a file. Sends nothing while heartbeats are on time; after a gap it reclaims the
    /// locks, unless another client has removed one.
    ///
    /// # Errors
    /// EIO: it has lost one and not given it back yet, or the lease can't be renewed.
    pub fn check(&self, dfs: &Dfs, file: ObjectId, owner: u64) -> Result<()> {
        // The first attempt may itself have waited for longer than a lease.
        const ATTEMPTS: usize = 3;
        let is_in_doubt = || {
            let holdings = self.holdings();
            holdings.is_in_doubt(file) && holdings.get(file).is_some_and(|it| it.held.has(owner))
        };
        let reclaim = || {
            self.keep_alive(dfs, file)?;
            let mut stripe = self.stripe(file);
            // Another thread may have done it meanwhile.
            if is_in_doubt() { self.store_exactly(dfs, file, &mut stripe) } else { Ok(()) }
        };
        for _ in 0..ATTEMPTS {
            if is_in_doubt() && reclaim().is_err() {
                break;
            }
            if !is_in_doubt() {
                return self.check_not_lost(file, owner);
            }
        }
        Errno::err(libc::EIO)
    }

    fn check_not_lost(&self, file: ObjectId, owner: u64) -> Result<()> {
        if self.holdings().get(file).is_some_and(|it| it.lost.has(owner)) { Errno::err(libc::EIO) } else { Ok(()) }
    }

    /// The lock that is in the way of another, if there is one.
    ///
    /// # Errors
    /// What the object calls give.
    pub fn blocker(&self, dfs: &Dfs, file: ObjectId, lock: &Lock) -> Result<Option<Blocker>> {
        let stripe = self.stripe(file);
        let is_delegated = stripe.get(&file).is_some_and(|mirror| mirror.state() == State::Delegated);
        let ours = self.blocker_here(file, lock);
        if ours.is_some() || is_delegated && !self.holdings().is_in_doubt(file) {
            return Ok(ours);
        }
        let session = locked(&self.session).map(|it| it.oid).unwrap_or_default();
        Ok(Store::of(dfs, file).blocker(self.new_entry(session, Range::from(*lock)))?.map(Blocker::from))
    }

    fn blocker_here(&self, file: ObjectId, lock: &Lock) -> Option<Blocker> {
        self.holdings().get_mut(file)?.held.blocker(lock).map(|lock| Blocker { lock, ours: true })
    }

    /// Gives back what an owner has locked from `first` to `last`. Costs nothing if it has no locks on the file.
    ///
    /// # Errors
    /// What the object calls give. The locks have ended on this mount even then, and end for others with [`Locks::repair`].
    pub fn release(&self, dfs: &Dfs, file: ObjectId, owner: u64, first: u64, last: u64) -> Result<()> {
        if !self.holdings().get(file).is_some_and(|it| it.held.has(owner) || it.lost.has(owner)) {
            return Ok(());
        }
        locked(&self.delegations).note_change(file);
        self.with_file(dfs, file, &mut self.stripe(file), |table, mirror| {
            let edit = self.holdings().of(file).release(owner, first..=last);
            let verdict = mirror.unlock(table, &edit)?;
            table.note(verdict);
            mirror.collect_garbage(table)
        })
    }

    /// Lets tables be delegated. The mount has leases, and calls [`Locks::give_back`] for the objects that are due and no files.
    pub fn allow_delegation(&self) {
        locked(&self.delegations).is_allowed = true;
    }

    /// Stores a delegated table, and returns the lease on its object.
    ///
    /// # Errors
    /// What the object calls give. It is tried again with the next change or [`Locks::repair`].
    pub fn give_back(&self, dfs: &Dfs, table_oid: ObjectId) -> Result<()> {
        // The table has the file's number, and so its stripe.
        let mut stripe = self.stripe(table_oid);
        let file = locked(&self.delegations).files().find(|file| dfs.lock_table_oid(*file) == table_oid);
        let stored = file.map_or(Ok(()), |file| self.store_exactly(dfs, file, &mut stripe));
        stored.and(dfs.cont.return_due(table_oid).map_err(Errno::from))
    }

    /// Removes from the tables what failed calls have left there. To be called every [`RENEW_EVERY`], but not by the thread that gives the
    /// heartbeats: it waits for engines that are away.
    ///
    /// # Errors
    /// What the object calls give, after all files were tried.
    pub fn repair(&self, dfs: &Dfs) -> Result<()> {
        let files = self.holdings().needing_repair();
        let repair = |table: &mut Table<'_>, mirror: &mut Mirror| {
            if mirror.state() == State::Stale {
                table.reclaim(mirror)?;
            }
            mirror.sweep(table)
        };
        try_all(files, |file| self.with_file(dfs, file, &mut self.stripe(file), repair))
    }

    /// The heartbeat; to be called every [`RENEW_EVERY`]. Costs nothing without locks.
    ///
    /// # Errors
    /// What the update gives; the locks last until [`LEASE`] after the last that went well.
    pub fn renew(&self, dfs: &Dfs) -> Result<Lease> {
        let mut guard = locked(&self.session);
        let Some(session) = guard.as_mut() else { return Ok(Lease::Kept) };
        let age = session.renewed.elapsed();
        if !self.any() {
            return Ok(Lease::Kept);
        } else if age >= RENEW_EVERY / 2 {
            *session = self.heartbeat(dfs, session.oid)?;
        }
        Ok(if age >= LEASE { Lease::Lapsed } else { Lease::Kept })
    }

    /// The heartbeat of the overflow session, if a table needs it; to be called every [`RENEW_EVERY`]. It goes to other engines than
    /// [`Locks::renew`], and must not delay that.
    ///
    /// # Errors
    /// What the update gives.
    pub fn renew_overflow(&self, dfs: &Dfs) -> Result<()> {
        if self.holdings().any_overflows() { self.overflow_heartbeat(dfs, RENEW_EVERY / 2) } else { Ok(()) }
    }

    /// Whether locks may be held or stored.
    pub fn any(&self) -> bool {
        !self.holdings().is_empty()
    }

    /// Ends the session, after the last other call. Locks that are left come free after the lease.
    ///
    /// # Errors
    /// What the object calls give.
    pub fn end(&self, dfs: &Dfs) -> Result<()> {
        let Some(session) = *locked(&self.session) else { return Ok(()) };
        let delegated = locked(&self.delegations).files().collect();
        let stored = try_all(delegated, |file| self.store_exactly(dfs, file, &mut self.stripe(file)));
        Object::open(dfs.cont, session.oid, ObjectMode::ReadWrite)?.punch(NO_TX, 0)?;
        stored
    }

    /// Makes a file's table have the locks that are held here, and no others of this session.
    fn store_exactly(&self, dfs: &Dfs, file: ObjectId, stripe: &mut Stripe) -> Result<()> {
        self.with_file(dfs, file, stripe, |table, mirror| {
            table.reclaim(mirror).and_then(|()| mirror.collect_garbage(table))
        })
    }

    /// Changes the locks on a file.
    fn with_file<T>(
        &self,
        dfs: &Dfs,
        file: ObjectId,
        stripe: &mut Stripe,
        work: impl FnOnce(&mut Table<'_>, &mut Mirror) -> Result<T>,
    ) -> Result<T> {
        // First: from here on the heartbeats go on.
        self.holdings().of(file);
        let session = locked(&self.session).expect("the first lock has made the session").oid;
        let mirror = stripe.entry(file).or_default();
        let mut table = Table { locks: self, file, store: Store::of(dfs, file), session, evicts: true };
        let outcome = work(&mut table, mirror);
        self.holdings().note_mirror(file, mirror);
        locked(&self.delegations).note_state(file, mirror.state());
        if mirror.is_empty() {
            stripe.remove(&file);
        }
        outcome
    }

    /// Makes the session, or renews what the locks on a file rely on if that is due.
    fn keep_alive(&self, dfs: &Dfs, file: ObjectId) -> Result<()> {
        if self.holdings().get(file).is_some_and(|it| it.overflows) {
            self.overflow_heartbeat(dfs, 2 * RENEW_EVERY)?;
        }
        let mut session = locked(&self.session);
        *session = Some(match *session {
            None => self.heartbeat(dfs, dfs.new_lock_session_oid()?)?,
            Some(it) if it.renewed.elapsed() >= RENEW_EVERY => self.heartbeat(dfs, it.oid)?,
            Some(it) => it,
        });
        Ok(())
    }

    fn heartbeat(&self, dfs: &Dfs, oid: ObjectId) -> Result<Session> {
        let renewed = session::renew(dfs, oid)?;
        let rebuild_version = dfs.cont.rebuild_version()?;
        self.holdings().renewed(renewed, TRUSTED_FOR, rebuild_version);
        Ok(Session { oid, renewed })
    }

    fn overflow_heartbeat(&self, dfs: &Dfs, age_max: Duration) -> Result<()> {
        if self.holdings().overflow_age() >= age_max {
            let renewed = session::renew(dfs, session::overflow(dfs))?;
            self.holdings().renewed_overflow(renewed, TRUSTED_FOR);
        }
        Ok(())
    }

    fn new_entry(&self, session: ObjectId, range: Range) -> Entry {
        Entry { range, session, tag: self.next_tag.fetch_add(1, Ordering::Relaxed), pid: 0 }
    }

    fn holdings(&self) -> MutexGuard<'_, Holdings> {
        locked(&self.holdings)
    }

    fn stripe(&self, file: ObjectId) -> MutexGuard<'_, Stripe> {
        locked(&self.stripes[(file.lo ^ (file.hi & u64::from(u32::MAX))) as usize % STRIPES])
    }
}

/// The table of a file whose stripe is locked.
struct Table<'a> {
    locks: &'a Locks,
    file: ObjectId,
    store: Store<'a>,
    session: ObjectId,
    /// Locks of expired sessions are removed if they are in the way.
    evicts: bool,
}

impl Table<'_> {
    fn acquire(&mut self, mirror: &mut Mirror, lock: Lock) -> Result<Option<Blocker>> {
        let Table { locks, file, .. } = *self;
        // What is granted or refused without a message relies on the entries that are stored.
        let is_in_doubt = locks.holdings().is_in_doubt(file);
        if is_in_doubt || mirror.state() == State::Stale || self.has_ended(mirror)? {
            self.reclaim(mirror)?;
        }
        locks.check_not_lost(file, lock.owner)?;
        if let Some(blocker) = locks.blocker_here(file, &lock) {
            return Ok(Some(blocker));
        }
        self.consider_delegation(mirror)?;
        locks.check_not_lost(file, lock.owner)?;
        let edit = locks.holdings().of(file).held.locking(lock);
        let verdict = mirror.lock(self, &edit).inspect_err(|_| {
            // A downgrade may have been stored, while its owner goes on as a writer.
            let downgraded = edit.old.iter().filter(|old| old.exclusive && !lock.exclusive).copied().collect();
            mirror.give_up(&locks.holdings().of(file).lose(downgraded));
        })?;
        self.note(verdict);
        match verdict {
            Verdict::Done => locks.holdings().of(file).held.apply(&edit),
            Verdict::Blocked(entry) => return Ok(Some(entry.into())),
            Verdict::Lost => return Errno::err(libc::EIO),
        }
        Ok(None)
    }

    fn consider_delegation(&mut self, mirror: &mut Mirror) -> Result<()> {
        let is_frequent = locked(&self.locks.delegations).note_change(self.file);
        if is_frequent && mirror.state() == State::Exact && mirror.is_small() && self.is_leased()? {
            let verdict = mirror.delegate(&mut Table { evicts: false, ..*self })?;
            self.note(verdict);
        }
        if is_frequent && mirror.state() != State::Delegated {
            locked(&self.locks.delegations).note_sharing(self.file);
        }
        Ok(())
    }

    /// Whether a delegation has to end. It does while that still takes one request, so that a recall is answered in time.
    fn has_ended(&self, mirror: &Mirror) -> Result<bool> {
        Ok(mirror.state() == State::Delegated && !(mirror.is_small() && self.is_leased()?))
    }

    fn is_leased(&self) -> Result<bool> {
        Ok(self.store.dfs.cont.hold_exclusively(self.store.oid, DKEY)?)
    }

    fn reclaim(&mut self, mirror: &mut Mirror) -> Result<()> {
        // Before the requests: a gap during them puts the file in doubt again.
        let gaps = self.locks.holdings().gaps();
        let verdict = mirror.reclaim(self)?;
        self.note(verdict);
        self.locks.holdings().of(self.file).stored_after = gaps;
        Ok(())
    }

    fn note(&self, verdict: Verdict) {
        if verdict == Verdict::Lost {
            self.locks.holdings().of(self.file).lose_all();
        }
    }
}

impl Remote for Table<'_> {
    type Error = Errno;

    fn new_entry(&mut self, range: Range) -> Entry {
        self.locks.new_entry(self.session, range)
    }

    fn apply(&mut self, change: &Change) -> Result<Verdict> {
        let mut evicted = Vec::new();
        loop {
            let renews_overflow = self.locks.holdings().of(self.file).overflows;
            let reply = self.store.send(&Request { renews_overflow, ..self.store.request(change.clone()) })?;
            match reply.outcome {
                Outcome::Done => return Ok(Verdict::Done),
                Outcome::Missing => return Ok(Verdict::Lost),
                Outcome::RootFull => {
                    self.locks.overflow_heartbeat(self.store.dfs, RENEW_EVERY)?;
                    self.locks.holdings().of(self.file).overflows = true;
                }
                Outcome::Blocked(blockers) if !self.evicts => {
                    return blockers.first().copied().map(Verdict::Blocked).ok_or(Errno(libc::EIO));
                }
                Outcome::Blocked(blockers) => match self.store.first_alive(&blockers, reply.epoch)? {
                    Some(alive) => return Ok(Verdict::Blocked(alive)),
                    None => self.store.evict(blockers, &mut evicted)?,
                },
            }
        }
    }
}
