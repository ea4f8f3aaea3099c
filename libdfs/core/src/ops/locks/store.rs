//! Requests to a file's stored table, and the removal of expired sessions' locks from it.

use super::session;
use crate::errno::{Errno, Result};
use crate::mount::dfs::Dfs;
use crate::mount::transact::in_transaction;
use daos_api::{FetchValue, Object, ObjectMode, TxRef, UpdateValue, read_epoch};
use daos_common::{Der, Epoch, Error, ObjectId};
use daos_locks::table::{self, DKEY, VALUE_BYTES_MAX, Writes};
use daos_locks::{BATCH, Change, Entry, Outcome, Reply, Request, decode, encode};
use std::collections::BTreeSet;

/// The stored table of one file.
#[derive(Clone, Copy)]
pub(super) struct Store<'a> {
    pub(super) dfs: &'a Dfs,
    pub(super) oid: ObjectId,
}

impl<'a> Store<'a> {
    pub(super) fn of(dfs: &'a Dfs, file: ObjectId) -> Store<'a> {
        Store { dfs, oid: dfs.lock_table_oid(file) }
    }

    pub(super) fn request(self, change: Change) -> Request {
        Request { change, overflow: session::overflow(self.dfs), ..Request::default() }
    }

    /// Has the table's leader apply a request; if it can't, applies it in a transaction.
    pub(super) fn send(self, request: &Request) -> Result<Reply> {
        let mode = if request.is_dry_run { ObjectMode::ReadOnly } else { ObjectMode::ReadWrite };
        let mut reply = vec![0; Reply::BYTES_MAX];
        match Object::open(self.dfs.cont, self.oid, mode)?.change_locks(&encode(request), &mut reply) {
            Ok(Some(len)) => Ok(decode(&reply[..len])?),
            Ok(None) => in_transaction(self.dfs, |tx| {
                let (outcome, writes) = self.reading(tx, |reader| table::apply(request, reader))?;
                self.write(tx, writes)?;
                Ok(Reply { outcome, epoch: read_epoch(tx)? })
            }),
            Err(error) => Err(errno_of(error)),
        }
    }

    /// A live session's lock that is in the way of an entry.
    pub(super) fn blocker(self, entry: Entry) -> Result<Option<Entry>> {
        let request = Request { is_dry_run: true, ..self.request(Change { add: vec![entry], ..Change::default() }) };
        let mut evicted = Vec::new();
        loop {
            let Reply { outcome: Outcome::Blocked(blockers), epoch } = self.send(&request)? else { return Ok(None) };
            let alive = self.first_alive(&blockers, epoch)?;
            if alive.is_some() || blockers.len() < BATCH {
                return Ok(alive);
            }
            // There may be more behind them.
            if !self.dfs.writable {
                return Errno::err(libc::ENOLCK);
            }
            self.evict(blockers, &mut evicted)?;
        }
    }

    /// The first of the entries, read at an epoch, whose session has not expired.
    pub(super) fn first_alive(self, entries: &[Entry], epoch: Epoch) -> Result<Option<Entry>> {
        let mut asked = BTreeSet::new();
        for entry in entries {
            if asked.insert(entry.session) && session::is_alive(self.dfs, entry.session, epoch)? {
                return Ok(Some(*entry));
            }
        }
        Ok(None)
    }

    /// Removes entries whose sessions had expired when they were read, unless they have been reclaimed since. `last` has those of the
    /// call before: if they are the same, the table is damaged.
    pub(super) fn evict(self, mut remove: Vec<Entry>, last: &mut Vec<Entry>) -> Result<()> {
        if std::mem::replace(last, remove.clone()) == remove {
            return Errno::err(libc::EIO);
        }
        for session in BTreeSet::from_iter(remove.iter().map(|entry| entry.session)) {
            if session::is_old(self.dfs, session)? {
                self.evict_old(session)?;
                remove.retain(|entry| entry.session != session);
            }
        }
        self.send(&self.request(Change { remove, ..Change::default() })).map(drop)
    }

    /// An old client expects all of its entries or none, and reclaims them by writing the same bytes: only a transaction notices that.
    fn evict_old(self, session: ObjectId) -> Result<()> {
        in_transaction(self.dfs, |tx| {
            let writes = self.reading(tx, |it| table::drop_old_session(session, session::overflow(self.dfs), it))?;
            if session::is_alive(self.dfs, session, read_epoch(tx)?)? { Ok(()) } else { self.write(tx, writes) }
        })
    }

    fn reading<T>(self, tx: TxRef, work: impl FnOnce(&mut Reader<'_>) -> daos_common::Result<T>) -> Result<T> {
        let mut reader = Reader { store: self, tx, failure: None };
        work(&mut reader).map_err(|error| reader.failure.unwrap_or_else(|| errno_of(error)))
    }

    fn write(self, tx: TxRef, writes: Writes) -> Result<()> {
        let open = || Object::open(self.dfs.cont, self.oid, ObjectMode::ReadWrite);
        match writes {
            Writes::None => {}
            Writes::Punch => open()?.punch_dkey(tx, 0, DKEY)?,
            Writes::Akeys { update, punch } => {
                let object = open()?;
                punch.iter().try_for_each(|akey| object.punch_akey(tx, 0, DKEY, akey))?;
                let values = Vec::from_iter(update.iter().map(|(akey, value)| (&akey[..], UpdateValue::Single(value))));
                object.update(tx, 0, DKEY, &values)?;
            }
        }
        Ok(())
    }
}

fn errno_of(error: Error) -> Errno {
    if error.code() == Der::REC2BIG { Errno(libc::ENOLCK) } else { error.into() }
}

/// Reads a table in a transaction.
struct Reader<'a> {
    store: Store<'a>,
    tx: TxRef,
    /// Why a read has failed.
    failure: Option<Errno>,
}

impl table::Source for &mut Reader<'_> {
    const VISITS_MAX: u32 = 1 << 20;

    fn value(&mut self, akey: &[u8]) -> daos_common::Result<Vec<u8>> {
        let (Store { dfs, oid }, mut value) = (self.store, vec![0; VALUE_BYTES_MAX]);
        let mut akeys = [(akey, FetchValue::Single { room: &mut value, size: 0 })];
        self.failure = dfs.read_side_object(oid, |object| object.fetch(self.tx, 0, DKEY, &mut akeys)).err();
        let (None, &FetchValue::Single { size, .. }) = (self.failure, &akeys[0].1) else {
            return Err(Der::IO.err("the lock table can't be read"));
        };
        value.truncate(size);
        Ok(value)
    }
}
