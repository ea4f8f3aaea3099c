//! Raft state machine of the pool service: applies proposals to the records of its store, together with the position in the log.

use super::store::{Store, Write};
use super::types::{Applied, Records, Types, decode, record};
use daos_common::{Result, stored};
use daos_raft::StateMachine;
use daos_wire as wire;
use openraft::{Entry, Membership, Snapshot, StoredMembership};
use serde::{Deserialize, Serialize};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

/// What of the store's records belongs to the replica, not to the pool.
const OWN: &[u8] = b"r/";
const APPLIED: &[u8] = b"r/applied";

/// The state machine. Clones are the same.
#[derive(Clone)]
pub struct Machine {
    store: Rc<Store>,
    applied: Rc<RefCell<Applied>>,
}

/// Content of a snapshot.
#[derive(Serialize, Deserialize)]
struct SnapshotData {
    version: u64,
    records: Records,
}

impl Machine {
    /// The state that is in the store.
    ///
    /// # Errors
    /// `DF_INVAL`: the position in the log is damaged.
    pub fn open(store: Rc<Store>, records: &Records) -> Result<Machine> {
        let applied = records.get(APPLIED).map(|value| decode(APPLIED, value)).transpose()?;
        Ok(Machine { store, applied: Rc::new(RefCell::new(applied.unwrap_or_default())) })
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

    /// Applies what is left of `entries`, and makes `rank` the only replica, together with other changes of the store.
    ///
    /// # Errors
    /// `NOSPACE`, `IO`.
    pub fn stand_alone(&self, rank: u32, entries: BTreeMap<u64, Entry<Types>>, mut writes: Vec<Write>) -> Result<()> {
        let known = self.applied.borrow().log;
        self.apply(entries.into_values().filter(|entry| Some(entry.log_id) > known).collect())?;
        let mut applied = self.applied.borrow_mut();
        applied.membership = StoredMembership::new(applied.log, Membership::new(vec![BTreeSet::from([rank])], ()));
        writes.push(record(APPLIED, &*applied)?);
        self.store.commit(&writes)
    }
}

impl StateMachine<Types> for Machine {
    fn applied(&self) -> Applied {
        self.applied.borrow().clone()
    }

    fn apply(&self, entries: Vec<Entry<Types>>) -> Result<Vec<bool>> {
        let (mut applied, mut writes) = (self.applied(), BTreeMap::new());
        let outcomes = applied.advance(entries, |proposal| {
            writes.extend(proposal.writes);
            true
        });
        writes.extend([record(APPLIED, &applied)?]);
        self.store.commit(&writes.into_iter().collect::<Vec<_>>())?;
        self.applied.replace(applied);
        Ok(outcomes)
    }

    async fn snapshot(&self) -> Result<Snapshot<Types>> {
        let applied = self.applied();
        let (version, records) = self.read_by_steps().await?;
        Ok(applied.snapshot(wire::encode(&SnapshotData { version, records })?))
    }

    fn install(&self, Snapshot { meta, snapshot }: &Snapshot<Types>) -> Result<()> {
        let SnapshotData { version, mut records } = wire::decode(snapshot)?;
        let applied = Applied { log: meta.last_log_id, membership: meta.last_membership.clone(), version };
        records.extend(self.store.load()?.into_iter().filter(|(key, _)| key.starts_with(OWN)));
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
