//! What the log makes of the store's records.
//!
//! A proposal counts only on the version that it was made on. So none takes effect that a leader made of what it lost
//! since, and none twice.

use super::{Types, damaged, storage_error};
use crate::pool::store::{Store, Write};
use daos_common::{Result, stored};
use daos_wire as wire;
use openraft::storage::RaftStateMachine;
use openraft::{
    EmptyNode, Entry, EntryPayload, ErrorSubject, ErrorVerb, LogId, Membership, OptionalSend, RaftSnapshotBuilder,
    Snapshot, SnapshotMeta, StorageError, StoredMembership,
};
use serde::{Deserialize, Serialize};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

/// What of the store's records belongs to the replica, not to the pool.
const OWN: &[u8] = b"r/";
const APPLIED: &[u8] = b"r/applied";

/// Records of the pool, by key.
pub type Records = BTreeMap<Vec<u8>, Vec<u8>>;

/// Changes that a leader proposes.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Proposal {
    /// The version that they were made on.
    pub base: u64,
    /// The records.
    pub writes: Vec<Write>,
}

/// How far the log has been applied.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(in crate::pool) struct Applied {
    log: Option<LogId<u32>>,
    membership: StoredMembership<u32, EmptyNode>,
    /// Number of proposals that took effect.
    version: u64,
}

/// The records as the log has them. Clones are the same.
#[derive(Clone)]
pub struct Machine {
    store: Rc<Store>,
    applied: Rc<RefCell<Applied>>,
    snapshot: Rc<RefCell<Option<Snapshot<Types>>>>,
}

/// Content of a snapshot.
#[derive(Serialize, Deserialize)]
struct Image {
    version: u64,
    records: Records,
}

impl Machine {
    /// The records that are in the store.
    ///
    /// # Errors
    /// `DF_INVAL`: the note of what was applied is damaged.
    pub fn open(store: Rc<Store>, records: &Records) -> Result<Machine> {
        let applied = match records.get(APPLIED) {
            Some(value) => stored::decode(value).map_err(|_| damaged(APPLIED))?,
            None => Applied::default(),
        };
        Ok(Machine { store, applied: Rc::new(RefCell::new(applied)), snapshot: Rc::default() })
    }

    /// The pool's records and their version.
    ///
    /// # Errors
    /// `DF_INVAL`, `IO`: damaged.
    pub fn read(&self) -> Result<(u64, Records)> {
        Ok((self.applied.borrow().version, of_the_pool(self.store.load()?)))
    }

    /// As [`Machine::read`], as they are at the call; other tasks run meanwhile.
    ///
    /// # Errors
    /// As [`Store::load_by_steps`].
    pub async fn read_by_steps(&self) -> Result<(u64, Records)> {
        let version = self.applied.borrow().version;
        Ok((version, of_the_pool(self.store.load_by_steps().await?)))
    }

    fn carry_out(&self, entries: impl IntoIterator<Item = Entry<Types>>) -> Result<Vec<bool>> {
        let mut applied = self.applied.borrow().clone();
        let (mut writes, mut outcomes) = (BTreeMap::new(), Vec::new());
        for entry in entries {
            applied.log = Some(entry.log_id);
            let mut fits = false;
            match entry.payload {
                EntryPayload::Blank => {}
                EntryPayload::Membership(membership) => {
                    applied.membership = StoredMembership::new(Some(entry.log_id), membership);
                }
                EntryPayload::Normal(proposal) => {
                    fits = proposal.base == applied.version;
                    if fits {
                        applied.version += 1;
                        writes.extend(proposal.writes);
                    }
                }
            }
            outcomes.push(fits);
        }
        writes.insert(APPLIED.to_vec(), Some(stored::encode(&applied)?));
        self.store.commit(&writes.into_iter().collect::<Vec<_>>())?;
        self.applied.replace(applied);
        Ok(outcomes)
    }

    /// Applies what is left of `entries`, and makes `rank` the only replica, together with other changes of the store.
    ///
    /// # Errors
    /// `NOSPACE`, `IO`.
    pub fn stand_alone(&self, rank: u32, entries: Vec<Entry<Types>>, mut writes: Vec<Write>) -> Result<()> {
        let known = self.applied.borrow().log;
        self.carry_out(entries.into_iter().filter(|entry| Some(entry.log_id) > known))?;
        let mut applied = self.applied.borrow_mut();
        applied.membership = StoredMembership::new(applied.log, Membership::new(vec![BTreeSet::from([rank])], ()));
        writes.push((APPLIED.to_vec(), Some(stored::encode(&*applied)?)));
        self.store.commit(&writes)
    }

    async fn image(&self) -> Result<Snapshot<Types>> {
        let applied = self.applied.borrow().clone();
        let (version, records) = self.read_by_steps().await?;
        let data = wire::encode(&Image { version, records })?;
        let meta = SnapshotMeta {
            last_log_id: applied.log,
            last_membership: applied.membership.clone(),
            snapshot_id: version.to_string(),
        };
        Ok(Snapshot { meta, snapshot: Box::new(data) })
    }

    fn take_over(&self, meta: &SnapshotMeta<u32, EmptyNode>, data: &[u8]) -> Result<()> {
        let Image { version, mut records } = wire::decode(data)?;
        let applied = Applied { log: meta.last_log_id, membership: meta.last_membership.clone(), version };
        let own = self.store.load()?.into_iter().filter(|(key, _)| key.starts_with(OWN));
        records.extend(own);
        records.insert(APPLIED.to_vec(), stored::encode(&applied)?);
        self.store.rewrite(records)?;
        self.applied.replace(applied);
        Ok(())
    }
}

fn of_the_pool(mut records: Records) -> Records {
    records.retain(|key, _| !key.starts_with(OWN));
    records
}

fn failed(subject: ErrorSubject<u32>, verb: ErrorVerb) -> impl Fn(daos_common::Error) -> StorageError<u32> {
    move |error| storage_error(subject.clone(), verb, &error)
}

impl RaftSnapshotBuilder<Types> for Machine {
    async fn build_snapshot(&mut self) -> Result<Snapshot<Types>, StorageError<u32>> {
        let image = self.image().await.map_err(failed(ErrorSubject::StateMachine, ErrorVerb::Read))?;
        // A newer one may have been installed meanwhile.
        if self.snapshot.borrow().as_ref().is_none_or(|known| known.meta.last_log_id <= image.meta.last_log_id) {
            self.snapshot.replace(Some(image.clone()));
        }
        Ok(image)
    }
}

impl RaftStateMachine<Types> for Machine {
    type SnapshotBuilder = Machine;

    async fn applied_state(
        &mut self,
    ) -> Result<(Option<LogId<u32>>, StoredMembership<u32, EmptyNode>), StorageError<u32>> {
        let applied = self.applied.borrow();
        Ok((applied.log, applied.membership.clone()))
    }

    async fn apply<I>(&mut self, entries: I) -> Result<Vec<bool>, StorageError<u32>>
    where
        I: IntoIterator<Item = Entry<Types>> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        self.carry_out(entries).map_err(failed(ErrorSubject::StateMachine, ErrorVerb::Write))
    }

    async fn get_snapshot_builder(&mut self) -> Machine {
        self.clone()
    }

    async fn begin_receiving_snapshot(&mut self) -> Result<Box<Vec<u8>>, StorageError<u32>> {
        Ok(Box::default())
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta<u32, EmptyNode>,
        snapshot: Box<Vec<u8>>,
    ) -> Result<(), StorageError<u32>> {
        self.take_over(meta, &snapshot).map_err(failed(ErrorSubject::StateMachine, ErrorVerb::Write))?;
        self.snapshot.replace(Some(Snapshot { meta: meta.clone(), snapshot }));
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot<Types>>, StorageError<u32>> {
        Ok(self.snapshot.borrow().clone())
    }
}
