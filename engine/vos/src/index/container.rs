//! The two records of a container, which follow one another, and what is cached of an open one.
//!
//! | word | [`Container`] | [`Tables`] |
//! |---|---|---|
//! | 0 | UUID | epoch up to which aggregation may have dropped versions |
//! | 1 | UUID | rebuild log |
//! | 2 | tree of objects | DTX table |
//! | 3 | next destroyed container | resend table |
//!
//! All functions fail with `DF_INVAL` on damage, and changes with `NOSPACE`.

use super::btree::{Entry, Spot, Tree, Words};
use super::change_index::ChangeIndex;
use super::meter::Meter;
use super::object::{Object, ObjectEntry, object_key, object_of};
use super::root::UuidEntry;
use super::zone_map::Wanted;
use crate::media::address::Addr;
use crate::media::arena::Arena;
use crate::media::bytes::Mem;
use crate::media::record::{self, RECORD_BYTES};
use crate::media::tx::{State, Tx};
use crate::media::version::Hlc;
use crate::types::AkeyPath;
use daos_common::lost::LostGroups;
use daos_common::{Der, OperationId, Result, UnitOid};
use rustc_hash::FxHashMap;
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use uuid::Uuid;

/// Bytes of both records.
pub(crate) const CONTAINER_BYTES: u64 = 2 * RECORD_BYTES;
/// Damaged akeys that a container remembers until they are taken.
const SUSPECTS_MAX: usize = 64;

/// The first record of a container.
pub(crate) struct Container {
    pub(crate) at: Addr,
    pub(crate) uuid: Uuid,
    pub(crate) objects: Tree<ObjectEntry>,
    pub(crate) next_destroyed: Option<Addr>,
}

impl Container {
    /// Writes the records of an empty one.
    pub(crate) fn create(tx: &mut Tx<'_>, uuid: Uuid) -> Result<UuidEntry> {
        let (hi, lo) = uuid.as_u64_pair();
        Ok(UuidEntry { uuid, record: tx.new_record([hi, lo, 0, 0], &record::encode([0; 4]))? })
    }

    pub(crate) fn read(mem: &impl Mem, at: Addr) -> Result<Container> {
        let [hi, lo, objects, next] = record::read(mem, at)?;
        Ok(Container {
            at,
            uuid: Uuid::from_u64_pair(hi, lo),
            objects: Tree::decode(objects),
            next_destroyed: Addr::new(next),
        })
    }

    pub(crate) fn store(&mut self, tx: &mut Tx<'_>) -> Result<()> {
        let ((hi, lo), objects) = (self.uuid.as_u64_pair(), self.objects.persist(tx)?);
        tx.set_record(self.at, [hi, lo, objects, Addr::encode(self.next_destroyed)])
    }

    /// Removes and frees an object that has no dkeys, no punches and few marks.
    pub(crate) fn remove_object(mut self, tx: &mut Tx<'_>, object: &Object) -> Result<()> {
        assert!(object.dkeys.is_empty() && object.punches.is_empty(), "only an empty object is removed");
        while object.remove_marks(tx, &(Hlc::MIN..=Hlc::MAX))? {}
        self.objects.remove(tx, &ObjectEntry { oid: object.oid, record: object.at })?;
        tx.forget_objects();
        tx.tally().free_object();
        tx.free(object.at, RECORD_BYTES);
        self.store(tx)
    }
}

/// The second record of a container.
pub(crate) struct Tables {
    at: Addr,
    stored: [u64; 4],
    pub(crate) aggregated_to: Hlc,
    pub(crate) rebuilt: Tree<RebuiltEntry>,
    pub(crate) transactions: Tree<UuidEntry>,
    pub(crate) resends: Tree<ResendEntry>,
}

impl Tables {
    #[inline]
    pub(crate) fn read(mem: &impl Mem, container: Addr) -> Result<Tables> {
        let at = container.plus(RECORD_BYTES);
        let stored @ [aggregated_to, rebuilt, transactions, resends] = record::read(mem, at)?;
        let (rebuilt, transactions, resends) =
            (Tree::decode(rebuilt), Tree::decode(transactions), Tree::decode(resends));
        Ok(Tables { at, stored, aggregated_to: Hlc(aggregated_to), rebuilt, transactions, resends })
    }

    pub(crate) fn store(mut self, tx: &mut Tx<'_>) -> Result<()> {
        let words = [
            self.aggregated_to.0,
            self.rebuilt.persist(tx)?,
            self.transactions.persist(tx)?,
            self.resends.persist(tx)?,
        ];
        if words == self.stored { Ok(()) } else { tx.set_record(self.at, words) }
    }
}

/// An entry of the rebuild log. The low 16 bits of the epoch are not stored.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct RebuiltEntry {
    pub(crate) oid: UnitOid,
    pub(crate) until: Hlc,
}

impl Entry for RebuiltEntry {
    fn encode(&self) -> [u64; 4] {
        let [hi, lo, shard] = object_key(self.oid);
        [hi, lo, shard, self.until.0 >> 16]
    }

    fn decode([hi, lo, shard, until]: [u64; 4]) -> Result<RebuiltEntry> {
        Ok(RebuiltEntry { oid: object_of([hi, lo, shard]), until: Hlc(until << 16) })
    }
}

/// An entry of the resend table: the last operation of a client's slot.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct ResendEntry {
    pub(crate) id: OperationId,
    pub(crate) epoch: Hlc,
}

impl Entry for ResendEntry {
    fn encode(&self) -> [u64; 4] {
        // With a third word of 0 the entry would get a narrower slot, and could not be replaced in place.
        [self.id.session, self.id.slot.into(), self.epoch.0.max(1), self.id.sequence.into()]
    }

    fn decode([session, slot, epoch, sequence]: [u64; 4]) -> Result<ResendEntry> {
        Ok(ResendEntry { id: OperationId { session, slot: slot as u32, sequence: sequence as u32 }, epoch: Hlc(epoch) })
    }
}

/// Where the entries of the DTX table are; `dtx::entries` keeps it.
#[derive(Default)]
pub(crate) struct DtxIndex {
    pub(crate) is_loaded: bool,
    pub(crate) records: FxHashMap<Uuid, Addr>,
    pub(crate) free_slots: Vec<Addr>,
}

/// An open container, shared by its handles.
pub(crate) struct ContState {
    pub(crate) record: Addr,
    pub(crate) uuid: Uuid,
    /// Destroyed: every call fails.
    pub(crate) dead: Cell<bool>,
    /// Updates and fetches under way.
    pub(crate) in_flight: Cell<u64>,
    /// See [`crate::VosCont::set_snapshot_bound`].
    pub(crate) snapshot_bound: Cell<Hlc>,
    /// See [`crate::VosCont::set_coalescing_floor`].
    pub(crate) coalescing_floor: Cell<Option<Hlc>>,
    /// See [`crate::VosCont::take_oldest_removal`].
    pub(crate) oldest_removal: Cell<Hlc>,
    /// The last entry of the resend table that was checked for its age.
    pub(crate) resends_swept: Cell<Words>,
    /// Where entries of the committed resend table are, by session and slot. Cleared when one is inserted or removed.
    pub(crate) resend_spots: RefCell<FxHashMap<(u64, u32), Spot>>,
    pub(crate) dtx_index: RefCell<DtxIndex>,
    pub(crate) meter: Meter,
    pub(crate) changes: ChangeIndex,
    /// Its groups that have lost data, for aggregation.
    pub(crate) lost: RefCell<Option<Rc<LostGroups>>>,
    /// Akeys in which aggregation has met damaged data.
    pub(crate) suspects: RefCell<Vec<AkeyPath>>,
    /// The last two objects that were found: a directory and a file in it take turns.
    recent: Cell<[Option<ObjectEntry>; 2]>,
    /// The store's count of freed objects, and its value when `recent` was last valid.
    object_frees: Rc<Cell<u64>>,
    recent_as_of: Cell<u64>,
}

impl ContState {
    pub(crate) fn new(UuidEntry { uuid, record }: UuidEntry, state: &State) -> ContState {
        ContState {
            record,
            uuid,
            dead: Cell::default(),
            in_flight: Cell::default(),
            snapshot_bound: Cell::new(Hlc::MAX),
            coalescing_floor: Cell::default(),
            oldest_removal: Cell::new(Hlc::MIN),
            resends_swept: Cell::default(),
            resend_spots: RefCell::default(),
            dtx_index: RefCell::default(),
            meter: Meter::default(),
            changes: ChangeIndex::new(Container::read(&state.arena, record).ok().map(|stored| stored.objects)),
            lost: RefCell::default(),
            suspects: RefCell::default(),
            recent: Cell::default(),
            object_frees: Rc::clone(&state.object_frees),
            recent_as_of: Cell::default(),
        }
    }

    /// # Errors
    /// `CONT_NONEXIST`: it was destroyed since it was opened.
    #[inline]
    pub(crate) fn check_alive(&self) -> Result<()> {
        if self.dead.get() {
            return Err(Der::CONT_NONEXIST.err(format!("container {} was destroyed", self.uuid)));
        }
        Ok(())
    }

    pub(crate) fn objects(&self, mem: &impl Mem) -> Result<Tree<ObjectEntry>> {
        Ok(Container::read(mem, self.record)?.objects)
    }

    /// The objects that have changed, and some of their neighbours.
    pub(crate) fn changed_objects<'m, M: Mem>(
        &'m self,
        mem: &'m M,
        wanted: Wanted<'_>,
    ) -> Result<impl Iterator<Item = Result<ObjectEntry>> + use<'m, M>> {
        self.changes.objects(mem, self.objects(mem)?, wanted)
    }

    #[inline]
    pub(crate) fn tables(&self, mem: &impl Mem) -> Result<Tables> {
        Tables::read(mem, self.record)
    }

    /// Finds an object, as committed or as a transaction sees it.
    #[inline]
    pub(crate) fn object(&self, mem: &impl Mem, oid: UnitOid) -> Result<Option<Object>> {
        self.object_entry(mem, oid)?.map(|entry| Object::read(mem, entry)).transpose()
    }

    /// Finds a committed object, and caches where it is.
    #[inline]
    pub(crate) fn cached_object(&self, arena: &Arena, oid: UnitOid) -> Result<Option<Object>> {
        let Some(entry) = self.object_entry(arena, oid)? else { return Ok(None) };
        let [last, _] = self.recent.get();
        if last.is_none_or(|last| last.record != entry.record) {
            self.recent.set([Some(entry), last]);
        }
        Object::read(arena, entry).map(Some)
    }

    #[inline]
    fn object_entry(&self, mem: &impl Mem, oid: UnitOid) -> Result<Option<ObjectEntry>> {
        if self.recent_as_of.replace(self.object_frees.get()) != self.object_frees.get() {
            self.recent.take();
        }
        match self.recent.get() {
            [Some(known), _] | [_, Some(known)] if known.oid == oid => Ok(Some(known)),
            _ => self.objects(mem)?.get(mem, object_key(oid)),
        }
    }

    /// Finds an object, or creates it.
    #[inline]
    pub(crate) fn ensure_object(&self, tx: &mut Tx<'_>, oid: UnitOid) -> Result<Object> {
        let entry = match self.object_entry(tx, oid)? {
            Some(entry) => entry,
            None => self.create_object(tx, oid)?,
        };
        Object::read(tx, entry)
    }

    fn create_object(&self, tx: &mut Tx<'_>, oid: UnitOid) -> Result<ObjectEntry> {
        let (mut container, entry) = (Container::read(tx, self.record)?, Object::create(tx, oid)?);
        let before = container.objects;
        container.objects.insert(tx, entry)?;
        if container.objects != before {
            container.store(tx)?;
        }
        self.changes.note_new_object(tx, &container.objects, oid);
        if self.meter.is_on() {
            tx.tally().add_object();
            tx.charge(self.meter.account(oid, None));
        }
        Ok(entry)
    }

    /// As [`Container::remove_object`], and charges that to the container.
    pub(crate) fn remove_object(&self, tx: &mut Tx<'_>, object: &Object) -> Result<()> {
        Container::read(tx, self.record)?.remove_object(tx, object)?;
        tx.charge(self.meter.account(object.oid, None));
        self.changes.note_removed_object(tx, &self.objects(tx)?, object)
    }

    /// Notes that versions up to an epoch may be dropped.
    pub(crate) fn raise_aggregated_to(&self, tx: &mut Tx<'_>, epoch: Hlc) -> Result<()> {
        let tables = self.tables(tx)?;
        Tables { aggregated_to: tables.aggregated_to.max(epoch), ..tables }.store(tx)
    }

    /// Queues an akey for repair.
    pub(crate) fn suspect(&self, path: AkeyPath) {
        let mut suspects = self.suspects.borrow_mut();
        if suspects.len() < SUSPECTS_MAX && !suspects.contains(&path) {
            suspects.push(path);
        }
    }
}
