//! Loss records: which redundancy groups went on without their newest state, and from which epoch.
//!
//! Nobody knows what a lost group held, nor which objects had one. But the outages of a recovery ([`crate::health`]) say it of any
//! object id, by placement. So the pool service keeps them when a recovery ends that may have lost something. Targets answer DATA_LOSS
//! to whatever in such a group depends on its state up to the record's epoch, until somebody has the record forgotten.
//!
//! Objects that are made later must not count as lost, and only their id can tell. So the container's OID allocator skips to a new range
//! when a loss is accepted, and when it is recorded. The range is taken from the clock, far from the numbers that programs choose
//! themselves: a random 64-bit number is in it once in 2^28 times. The low 32 bits go on counting, since inode numbers are made of them.
//!
//! Cost: nothing without a record. With one, a request to an older object computes a layout for each outage that its class doesn't
//! tolerate.

use super::health::{Frozen, Losses};
use super::pool_map::PoolMap;
use crate::types::error::{Der, Error, Result};
use crate::types::ids::{Epoch, ObjectId, UnitOid};
use crate::types::planted;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use uuid::Uuid;

/// A punch of this dkey declares that a shard lacks nothing. It is a valid key in every order, and no file name or chunk number.
pub const FORGET_DKEY: [u8; 8] = *b"/\0lost\xfe\xff";

/// Object numbers of one range differ in so many low bits.
pub const RANGE_BITS: u32 = 36;

/// The loss records of a pool.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct LostData {
    /// Oldest first.
    records: Vec<Record>,
    ages: BTreeMap<Uuid, Ages>,
}

/// Recoveries that ended together.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
struct Record {
    /// Later than all that the groups held, and earlier than all that is written to them afterwards.
    epoch: Epoch,
    recovered: Losses,
}

/// The versions of the pool map before which a container's objects didn't exist.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
struct Ages {
    /// Of all.
    created: u32,
    /// By the bits of their numbers above [`RANGE_BITS`].
    ranges: BTreeMap<u64, u32>,
}

/// The answer to a request that depends on lost data.
pub fn data_loss(oid: ObjectId) -> Error {
    Der::DATA_LOSS.err(format!(
        "object {oid} has lost data: more of its shards failed than its class tolerates. Overwrite or remove it; `daos container \
         list-lost` names all that is damaged"
    ))
}

/// The answer to a request for all objects of a container with a loss record.
pub fn objects_unknown() -> Error {
    Der::DATA_LOSS.err(
        "the container has lost data, so whole objects may be missing. See `daos container list-lost`; `daos container forget-lost` \
         goes on with what is left",
    )
}

impl LostData {
    /// Whether any container has a record.
    pub fn has_records(&self) -> bool {
        !self.records.is_empty()
    }

    /// Whether it has anything about a container.
    pub fn knows(&self, cont: Uuid) -> bool {
        self.ages.contains_key(&cont)
    }

    /// The epochs of a container's records, oldest first.
    pub fn epochs(&self, cont: Uuid) -> impl Iterator<Item = Epoch> {
        self.records.iter().filter(move |it| it.recovered.affects(cont)).map(|it| it.epoch)
    }

    /// Has a container's OID allocator, which is at `next_oid`, skip to a new range with a map that is about to be published. `created`
    /// is as [`crate::health::Exposure::created`].
    pub fn begin_range(&mut self, map: &PoolMap, cont: Uuid, created: u32, next_oid: u64) {
        let ages = self.ages.entry(cont).or_insert(Ages { created, ranges: BTreeMap::new() });
        if let Some(next) = next_oid.max(map.made_at).checked_add(1 << RANGE_BITS) {
            ages.ranges.insert(next >> RANGE_BITS, map.version);
        }
    }

    /// The number that a container's OID allocator gives out in the place of `next_oid`.
    pub fn next_oid(&self, cont: Uuid, next_oid: u64) -> u64 {
        let range = self.ages.get(&cont).and_then(|ages| ages.ranges.keys().next_back());
        range.map_or(next_oid, |range| next_oid.max((range << RANGE_BITS) | (next_oid & u64::from(u32::MAX))))
    }

    /// Whether an object may have existed at a loss that its container has accepted, even a forgotten one.
    pub fn predates_loss(&self, cont: Uuid, oid: ObjectId) -> bool {
        self.ages.get(&cont).is_some_and(|ages| ages.ranges.keys().next_back() != Some(&(oid.lo >> RANGE_BITS)))
    }

    /// Records the recoveries of all containers in `recovered`, which end with `map`.
    pub fn record(&mut self, map: &PoolMap, recovered: Losses) {
        assert!(self.records.last().is_none_or(|last| last.epoch < map.made_at), "loss records are in order");
        self.records.push(Record { epoch: map.made_at, recovered });
    }

    /// Forgets all about a container.
    pub fn forget(&mut self, cont: Uuid) {
        self.records.iter_mut().for_each(|record| record.recovered.retain(|other| other != cont));
        self.records.retain(|record| !record.recovered.is_empty());
    }

    /// The lost groups of a container; `None` if it has no record.
    ///
    /// # Errors
    /// `INVAL`: a record is none of this pool.
    pub fn groups(&self, map: &PoolMap, cont: Uuid) -> Result<Option<LostGroups>> {
        let mut records = Vec::new();
        for record in self.records.iter().rev().filter(|_| !planted::is("LossReadsAsHole")) {
            records.extend(record.recovered.recovered(map, cont)?.map(|frozen| (record.epoch, frozen)));
        }
        let ages = self.ages.get(&cont).cloned().unwrap_or_default();
        Ok((!records.is_empty()).then_some(LostGroups { records, ages }))
    }
}

/// The loss records of one container, prepared for placement.
pub struct LostGroups {
    /// Newest first.
    records: Vec<(Epoch, Frozen)>,
    ages: Ages,
}

impl LostGroups {
    /// The epoch up to which the state of a shard's group is unknown, if it was lost.
    pub fn lost_until(&self, oid: UnitOid) -> Option<Epoch> {
        let created = self.ages.ranges.get(&(oid.oid.lo >> RANGE_BITS)).copied().unwrap_or(self.ages.created);
        // The number of an OID table is the epoch of its snapshot.
        let existed = |epoch: Epoch| !oid.oid.is_oit() || oid.oid.lo <= epoch;
        self.records
            .iter()
            .find(|(epoch, frozen)| existed(*epoch) && frozen.loses(oid, created))
            .map(|(epoch, _)| *epoch)
    }
}
