//! Advisory locks on byte ranges (fcntl) and whole files (flock) that hold between all clients of a container.
//!
//! The locks of a file are one value ([`table`]) in an object of their own, changed in transactions. Who holds locks has a
//! *session*: an object that is written every [`RENEW_EVERY`] while there are any. A lock stands in nobody's way once its
//! session was not renewed for [`LEASE`], so what a killed client held comes free. Both times are epochs that engines gave:
//! the clients' clocks don't matter. A client that was cut off for longer than the lease may find that others got its
//! locks ([`Lease::Lapsed`]). Engines know nothing of locks, so the holder has to ask [`Locks::check`] around its I/O.
//!
//! Cost: nothing for files that nobody locks here. Taking or giving back a lock is a transaction: three round trips, and
//! one more when another session's lock is in the way; none while the table is delegated (`delegation`). [`Locks::acquire`] never
//! waits: who wants to wait asks again.

mod delegation;
mod holdings;
pub(crate) mod table;

use crate::errno::{Errno, Result};
use crate::mount::dfs::Dfs;
use crate::mount::transact::in_transaction;
use daos_api::{FetchValue, NO_TX, Object, ObjectMode, TxRef, UpdateValue};
use daos_common::{ObjectId, hlc};
use delegation::{COVER, Delegations};
use holdings::{Holdings, Stamp};
use std::collections::{HashMap, HashSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use table::Table;

pub use table::Lock;

/// How long a lock outlives the last heartbeat of its holder.
pub const LEASE: Duration = Duration::from_secs(15);
/// How often a holder gives a heartbeat.
pub const RENEW_EVERY: Duration = Duration::from_secs(4);
/// How long a holder relies on a heartbeat. The rest of the lease is for I/O that is under way.
const TRUSTED_FOR: Duration = LEASE.saturating_sub(RENEW_EVERY);
/// Mutexes that the files share.
const STRIPES: usize = 31;

const TABLE_DKEY: &[u8] = b"locks";
const TABLE_AKEY: &[u8] = b"table";
const SESSION_DKEY: &[u8] = b"session";
const SESSION_AKEY: &[u8] = b"renewals";

/// The locks that are held through one mount.
#[derive(Default)]
pub struct Locks {
    state: Mutex<State>,
    /// Never locked during a request.
    holdings: Mutex<Holdings>,
    /// Never locked during a request. `None`: tables aren't delegated.
    delegations: Mutex<Option<Delegations>>,
    /// A file's table and its holdings change together, under one of these.
    stripes: [Mutex<()>; STRIPES],
}

#[derive(Default)]
struct State {
    session: Option<Session>,
    /// Owners that may have locks, by file.
    owners: HashMap<ObjectId, HashSet<u64>>,
}

struct Session {
    oid: ObjectId,
    renewals: u64,
    renewed: Stamp,
}

/// A lock that is in the way.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Blocker {
    /// The lock.
    pub lock: Lock,
    /// It is held through this mount, so that its owner means something here.
    pub ours: bool,
}

/// What became of the locks since the last heartbeat.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Lease {
    /// They were held all the time.
    Kept,
    /// Others may have got some of them.
    Lapsed,
}

impl Locks {
    /// Takes a lock, in place of what its owner has in the range. `Some`: not taken, this is in the way.
    ///
    /// # Errors
    /// EPERM: read-only mount; ENOLCK: too many locks on the file; EIO: the owner has lost a lock on it; what the object calls give.
    pub fn acquire(&self, dfs: &Dfs, file: ObjectId, lock: Lock) -> Result<Option<Blocker>> {
        dfs.check_writable()?;
        let session = self.session(dfs)?;
        let _stripe = self.stripe(file);
        // Noted first: if the answer is lost, the lock may be there.
        self.state().owners.entry(file).or_default().insert(lock.owner);
        let gaps = self.holdings().gaps();
        let blocker = self.change(dfs, file, session, |tx, table| {
            self.check_not_lost(file, lock.owner)?;
            let blocker = first_blocker(dfs, tx, table, session, &lock)?;
            if blocker.is_none() {
                table.put(session, lock);
            }
            Ok(blocker)
        })?;
        if blocker.is_none() {
            self.holdings().granted(file, session, lock, gaps);
        }
        Ok(blocker)
    }

    /// Whether all locks that were granted on a file are known to hold, for [`RENEW_EVERY`] at least. Sends nothing.
    pub fn are_certain(&self, file: ObjectId) -> bool {
        let holdings = self.holdings();
        !holdings.is_in_doubt(file, |_| true) && !holdings.has_lost(file, |_| true)
    }

    /// The exclusive locks that an owner holds on a file. Sends nothing.
    pub fn held_exclusively(&self, file: ObjectId, owner: u64) -> Vec<Lock> {
        self.holdings().held(file).filter(|lock| lock.owner == owner && lock.exclusive).collect()
    }

    /// Checks that an owner still has its locks on a file. Sends nothing while heartbeats are on time; after a gap it reclaims the
    /// locks, unless another client has removed them.
    ///
    /// # Errors
    /// EIO: it has lost one and not given it back yet, or the lease can't be renewed.
    pub fn check(&self, dfs: &Dfs, file: ObjectId, owner: u64) -> Result<()> {
        // The first attempt may itself have waited for longer than a lease.
        const ATTEMPTS: usize = 3;
        let is_in_doubt = || self.holdings().is_in_doubt(file, |it| it == owner);
        for _ in 0..ATTEMPTS {
            if is_in_doubt() && self.reclaim(dfs, file).is_err() {
                break;
            }
            if !is_in_doubt() {
                return self.check_not_lost(file, owner);
            }
        }
        Errno::err(libc::EIO)
    }

    fn check_not_lost(&self, file: ObjectId, owner: u64) -> Result<()> {
        if self.holdings().has_lost(file, |it| it == owner) { Errno::err(libc::EIO) } else { Ok(()) }
    }

    /// Renews the lease, and finds out whether the locks on a file are still there.
    fn reclaim(&self, dfs: &Dfs, file: ObjectId) -> Result<()> {
        let (session, _stripe) = (self.session(dfs)?, self.stripe(file));
        let gaps = self.holdings().gaps();
        self.undelegate(dfs, file, session)?;
        // Written even though it is the same, so that a client that has just taken the session for dead must start again.
        change_if(
            dfs,
            file,
            |_, after| !after.is_empty(),
            |_, table| {
                self.holdings().compare(file, session, table);
                Ok(())
            },
        )?;
        self.holdings().reclaimed(file, gaps);
        Ok(())
    }

    /// The lock that is in the way of another, if there is one.
    ///
    /// # Errors
    /// What the object calls give.
    pub fn blocker(&self, dfs: &Dfs, file: ObjectId, lock: &Lock) -> Result<Option<Blocker>> {
        let session = self.state().session.as_ref().map(|session| session.oid).unwrap_or_default();
        let _stripe = self.stripe(file);
        if let Some(mut table) = self.delegated(dfs, file, session)? {
            return first_blocker(dfs, NO_TX, &mut table, session, lock);
        }
        in_transaction(dfs, |tx| first_blocker(dfs, tx, &mut read(dfs, file, tx)?, session, lock))
    }

    /// Gives back what an owner has locked from `first` to `last`.
    ///
    /// # Errors
    /// ENOLCK: too many locks on the file, since one fell apart; what the object calls give.
    pub fn release(&self, dfs: &Dfs, file: ObjectId, owner: u64, first: u64, last: u64) -> Result<()> {
        let _stripe = self.stripe(file);
        let mut state = self.state();
        let Some(session) = state.session.as_ref().map(|session| session.oid) else { return Ok(()) };
        let known = state.owners.get(&file).is_some_and(|owners| owners.contains(&owner));
        if !known {
            return Ok(());
        }
        if (first, last) == (0, u64::MAX) {
            state.forget(file, owner);
        }
        drop(state);
        self.holdings().released(file, session, owner, first, last);
        let released = self.change(dfs, file, session, |_, table| {
            table.clear(session, owner, first, last);
            Ok(())
        });
        if released.is_err() {
            self.state().owners.entry(file).or_default().insert(owner);
        }
        released
    }

    /// Gives back all locks of an owner on a file, as its closing does. Costs nothing if there are none.
    ///
    /// # Errors
    /// What the object calls give.
    pub fn release_all(&self, dfs: &Dfs, file: ObjectId, owner: u64) -> Result<()> {
        self.release(dfs, file, owner, 0, u64::MAX)
    }

    /// Lets tables be delegated. The mount has leases, and calls [`Locks::give_back`] for the objects that are due and no files.
    pub fn allow_delegation(&self) {
        self.delegations().get_or_insert_default();
    }

    /// Stores a delegated table, and returns the lease on its object.
    ///
    /// # Errors
    /// What the object calls give. It is tried again with the next change or heartbeat.
    pub fn give_back(&self, dfs: &Dfs, table_oid: ObjectId) -> Result<()> {
        let session = self.state().session.as_ref().map(|session| session.oid).unwrap_or_default();
        // The table has the file's number, and so its stripe.
        let _stripe = self.stripe(table_oid);
        let is_it = |file: &&ObjectId| dfs.lock_table_oid(**file) == table_oid;
        let file = self.delegations().iter().flat_map(|it| it.tables.keys()).find(is_it).copied();
        let stored = file.map_or(Ok(()), |file| self.undelegate(dfs, file, session));
        stored.and(dfs.cont.return_due(table_oid).map_err(Errno::from))
    }

    /// Changes the table of a file, whose stripe is locked: in memory if it is delegated, else in a transaction.
    fn change<T>(
        &self,
        dfs: &Dfs,
        file: ObjectId,
        session: ObjectId,
        mut work: impl FnMut(TxRef, &mut Table) -> Result<T>,
    ) -> Result<T> {
        let is_frequent = self.delegations().as_mut().is_some_and(|it| it.note_change(file));
        if let Some(mut table) = self.delegated(dfs, file, session)? {
            let result = work(NO_TX, &mut table)?;
            table.pack().ok_or(Errno(libc::ENOLCK))?;
            self.delegations().get_or_insert_default().tables.insert(file, table);
            return Ok(result);
        }
        let is_fresh = self.state().session.as_ref().is_some_and(|it| it.renewed.elapsed() < RENEW_EVERY);
        let is_leased = is_frequent && is_fresh && dfs.cont.hold_exclusively(dfs.lock_table_oid(file), TABLE_DKEY)?;
        let (mut before, mut kept) = (None, None);
        let changed = change_if(dfs, file, Table::ne, |tx, table| {
            self.holdings().compare(file, session, table);
            (before, kept) = (Some(table.clone()), None);
            let result = work(tx, table)?;
            if is_leased && table.iter().all(|(holder, _)| holder == session) {
                kept = Some(std::mem::take(table));
                table.put(session, COVER);
            }
            Ok(result)
        });
        match (self.delegations().as_mut(), kept, &changed) {
            (Some(delegations), Some(table), Ok(_)) => drop(delegations.tables.insert(file, table)),
            // The cover may have been stored.
            (Some(delegations), Some(_), Err(_)) => {
                delegations.tables.insert(file, before.unwrap_or_default());
                delegations.overdue.push(file);
            }
            (Some(delegations), None, _) if is_leased => delegations.note_sharing(file),
            _ => {}
        }
        changed
    }

    /// The table of a file, if it is delegated and may stay so. Its stripe is locked.
    fn delegated(&self, dfs: &Dfs, file: ObjectId, session: ObjectId) -> Result<Option<Table>> {
        let found = self
            .delegations()
            .as_ref()
            .and_then(|it| Some((it.tables.get(&file)?.clone(), it.overdue.contains(&file))));
        match found {
            Some((table, false)) if dfs.cont.hold_exclusively(dfs.lock_table_oid(file), TABLE_DKEY)? => Ok(Some(table)),
            _ => self.undelegate(dfs, file, session).map(|()| None),
        }
    }

    /// Stores a file's table in the place of its cover, if it is delegated. Its stripe is locked.
    fn undelegate(&self, dfs: &Dfs, file: ObjectId, session: ObjectId) -> Result<()> {
        let Some(kept) = self.delegations().as_ref().and_then(|it| it.tables.get(&file).cloned()) else {
            return Ok(());
        };
        let stored = change_if(dfs, file, Table::ne, |_, table| {
            self.holdings().compare(file, session, table);
            // Else another client has taken the session for dead.
            if table.iter().any(|held| held == (session, COVER)) {
                table.drop_session(session);
                kept.iter().for_each(|(_, lock)| table.put(session, lock));
            }
            Ok(())
        });
        if let Some(delegations) = self.delegations().as_mut() {
            delegations.overdue.retain(|other| *other != file);
            if stored.is_ok() { drop(delegations.tables.remove(&file)) } else { delegations.overdue.push(file) }
        }
        stored
    }

    fn delegations(&self) -> MutexGuard<'_, Option<Delegations>> {
        self.delegations.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The heartbeat; to be called every [`RENEW_EVERY`]. Costs nothing without locks.
    ///
    /// # Errors
    /// What the update gives; the locks last until [`LEASE`] after the last that went well.
    pub fn renew(&self, dfs: &Dfs) -> Result<Lease> {
        let lease = self.renew_session(dfs)?;
        let overdue = self.delegations().iter().flat_map(|it| it.overdue.clone()).collect::<Vec<_>>();
        overdue.into_iter().try_for_each(|file| self.give_back(dfs, dfs.lock_table_oid(file))).map(|()| lease)
    }

    fn renew_session(&self, dfs: &Dfs) -> Result<Lease> {
        let mut state = self.state();
        let State { session, owners } = &mut *state;
        match session {
            Some(session) if !owners.is_empty() && session.renewed.elapsed() >= RENEW_EVERY / 2 => {
                let lapsed = session.renewed.elapsed() >= LEASE;
                self.heartbeat(dfs, session)?;
                Ok(if lapsed { Lease::Lapsed } else { Lease::Kept })
            }
            _ => Ok(Lease::Kept),
        }
    }

    /// Whether locks may be held.
    pub fn any(&self) -> bool {
        !self.state().owners.is_empty()
    }

    /// Ends the session. Locks that are left come free after the lease.
    ///
    /// # Errors
    /// What punching gives.
    pub fn end(&self, dfs: &Dfs) -> Result<()> {
        let Some(session) = self.state().session.take() else { return Ok(()) };
        let delegated: Vec<_> = self.delegations().iter().flat_map(|it| it.tables.keys().copied()).collect();
        let stored = delegated.into_iter().try_for_each(|file| self.undelegate(dfs, file, session.oid));
        Object::open(dfs.cont, session.oid, ObjectMode::ReadWrite)?.punch(NO_TX, 0)?;
        stored
    }

    /// The session's object; made when the first lock is wanted, alive when this returns.
    fn session(&self, dfs: &Dfs) -> Result<ObjectId> {
        let mut state = self.state();
        if let Some(session) = &mut state.session {
            if session.renewed.elapsed() >= RENEW_EVERY {
                self.heartbeat(dfs, session)?;
            }
            return Ok(session.oid);
        }
        let oid = dfs.new_lock_session_oid()?;
        let mut session = Session { oid, renewals: 0, renewed: Stamp::now() };
        self.heartbeat(dfs, &mut session)?;
        state.session = Some(session);
        Ok(oid)
    }

    fn heartbeat(&self, dfs: &Dfs, session: &mut Session) -> Result<()> {
        session.renew(dfs).map(|()| self.holdings().renewed(session.renewed, TRUSTED_FOR))
    }

    fn holdings(&self) -> MutexGuard<'_, Holdings> {
        self.holdings.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn stripe(&self, file: ObjectId) -> MutexGuard<'_, ()> {
        self.stripes[(file.lo ^ (file.hi & u64::from(u32::MAX))) as usize % STRIPES]
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn forget(&mut self, file: ObjectId, owner: u64) {
        if let Some(owners) = self.owners.get_mut(&file) {
            owners.remove(&owner);
            if owners.is_empty() {
                self.owners.remove(&file);
            }
        }
    }
}

impl Session {
    fn renew(&mut self, dfs: &Dfs) -> Result<()> {
        // The lease is counted from before the message, so that it is never thought longer than it is.
        let now = Stamp::now();
        self.renewals += 1;
        let count = self.renewals.to_le_bytes();
        let object = Object::open(dfs.cont, self.oid, ObjectMode::ReadWrite)?;
        object.update(NO_TX, 0, SESSION_DKEY, &[(SESSION_AKEY, UpdateValue::Single(&count))])?;
        self.renewed = now;
        Ok(())
    }
}

/// Changes the table of a file in a transaction; `is_stored` says by the table before and after whether to write it.
fn change_if<T>(
    dfs: &Dfs,
    file: ObjectId,
    is_stored: fn(&Table, &Table) -> bool,
    mut work: impl FnMut(TxRef, &mut Table) -> Result<T>,
) -> Result<T> {
    let object = Object::open(dfs.cont, dfs.lock_table_oid(file), ObjectMode::ReadWrite)?;
    in_transaction(dfs, |tx| {
        let before = read(dfs, file, tx)?;
        let mut table = before.clone();
        let result = work(tx, &mut table)?;
        if !is_stored(&before, &table) {
            return Ok(result);
        }
        if table.is_empty() {
            object.punch_dkey(tx, 0, TABLE_DKEY)?;
        } else {
            let value = table.pack().ok_or(Errno(libc::ENOLCK))?;
            object.update(tx, 0, TABLE_DKEY, &[(TABLE_AKEY, UpdateValue::Single(&value))])?;
        }
        Ok(result)
    })
}

fn read(dfs: &Dfs, file: ObjectId, tx: TxRef) -> Result<Table> {
    let mut room = vec![0; table::BYTES_MAX];
    let mut akeys = [(TABLE_AKEY, FetchValue::Single { room: &mut room, size: 0 })];
    dfs.read_side_object(dfs.lock_table_oid(file), |object| object.fetch(tx, 0, TABLE_DKEY, &mut akeys))?;
    let FetchValue::Single { size, .. } = akeys[0].1 else { return Errno::err(libc::EIO) };
    Table::unpack(&room[..size]).ok_or(Errno(libc::EIO))
}

/// What is in the way of a lock, after the locks of dead sessions are out of the table.
fn first_blocker(dfs: &Dfs, tx: TxRef, table: &mut Table, session: ObjectId, lock: &Lock) -> Result<Option<Blocker>> {
    while let Some((holder, found)) = table.blocker(session, lock) {
        if holder == session || is_alive(dfs, tx, holder)? {
            return Ok(Some(Blocker { lock: found, ours: holder == session }));
        }
        table.drop_session(holder);
    }
    Ok(None)
}

/// Whether a session was renewed within the lease before the epoch that the transaction reads at.
fn is_alive(dfs: &Dfs, tx: TxRef, session: ObjectId) -> Result<bool> {
    let now = daos_api::read_epoch(tx)?;
    let renewed = dfs.read_side_object(session, |object| object.max_epoch(NO_TX))?;
    Ok(renewed != 0 && hlc::to_unix(now).saturating_sub(hlc::to_unix(renewed)) < LEASE)
}
