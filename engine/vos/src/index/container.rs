//! The tree of containers, and what is cached of an open one.
//!
//! | offset | field of the root block |
//! |---|---|
//! | 0 | containers |
//! | 8 | first destroyed container |
//!
//! The root block has the format and the checksum of a record.

use super::btree::node::Words;
use super::btree::{Cursor, KeyTree, Probe};
use super::keys::{container_words, find_object, make_record, object_words};
use super::meter::Meter;
use super::spots::Spots;
use crate::media::arena::Arena;
use crate::media::bytes::Mem;
use crate::media::record::{RECORD_BYTES, Record};
use crate::media::tx;
use crate::media::tx::{State, Tx, set_record_word};
use crate::types::AkeyPath;
use daos_common::lost::LostGroups;
use daos_common::{Der, Epoch, Result, UnitOid};
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use uuid::Uuid;

pub(crate) const CONTAINERS: usize = 0;
pub(crate) const DESTROYED: usize = 1;
/// Bytes of the second half of a container's record.
pub(crate) const TAIL_BYTES: u64 = RECORD_BYTES;

/// An open container, shared by its handles.
pub(crate) struct ContState {
    /// Offset of its record.
    pub(crate) record: u64,
    pub(crate) uuid: Uuid,
    /// Destroyed: every call fails.
    pub(crate) dead: Cell<bool>,
    /// Updates and fetches under way.
    pub(crate) in_flight: Cell<u64>,
    /// How far forgetting old operations has come.
    pub(crate) swept: Cell<Words>,
    /// Where operations were found.
    pub(crate) spots: Spots,
    /// Its usage.
    pub(crate) meter: Meter,
    /// Its groups that have lost data, for aggregation.
    pub(crate) lost: RefCell<Option<Rc<LostGroups>>>,
    /// Arrays in which aggregation has met damaged data.
    pub(crate) suspects: RefCell<Vec<AkeyPath>>,
    /// The objects that were found last and before, with their records: a directory and a file in it take turns.
    objects: Cell<[Option<(UnitOid, u64)>; 2]>,
    /// The store's count of freed objects, and its value when `objects` was last checked.
    frees: (Rc<Cell<u64>>, Cell<u64>),
}

impl ContState {
    /// Of the container whose record is at `record`.
    pub(crate) fn new(record: u64, uuid: Uuid, state: &State) -> ContState {
        let (dead, in_flight, swept) = (Cell::new(false), Cell::new(0), Cell::default());
        let frees = (Rc::clone(&state.object_frees), Cell::new(state.object_frees.get()));
        let (spots, meter, lost, suspects, objects) = Default::default();
        ContState { record, uuid, dead, in_flight, swept, spots, meter, lost, suspects, objects, frees }
    }

    /// The object's record as committed; 0 when absent.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub(crate) fn find_object(&self, arena: &Arena, oid: UnitOid) -> Result<u64> {
        let off = self.object_in(arena, oid)?;
        let ([last, _], found) = (self.objects.get(), Some((oid, off)));
        if off != 0 && last != found {
            self.objects.set([found, last]);
        }
        Ok(off)
    }

    /// As [`ContState::find_object`], also as a transaction sees it; so nothing is remembered.
    #[inline]
    pub(crate) fn object_in(&self, mem: &impl Mem, oid: UnitOid) -> Result<u64> {
        let frees = self.frees.0.get();
        if self.frees.1.replace(frees) != frees {
            self.objects.take();
        }
        match self.objects.get() {
            [Some((known, off)), _] | [_, Some((known, off))] if known == oid => Ok(off),
            _ => find_object(mem, self.record, oid),
        }
    }
}

impl ContState {
    /// That the container was not destroyed since it was opened.
    ///
    /// # Errors
    /// `CONT_NONEXIST`.
    pub(crate) fn check_alive(&self) -> Result<()> {
        if self.dead.get() {
            return Err(Der::CONT_NONEXIST.err(format!("container {} was destroyed", self.uuid)));
        }
        Ok(())
    }
}

pub(crate) fn root_word(mem: &impl Mem, off: u64, index: usize) -> Result<u64> {
    let root = Record::read(mem, off)?;
    Ok(if index == CONTAINERS { root.head } else { root.punches })
}

pub(crate) fn set_root_word(tx: &mut Tx<'_>, off: u64, index: usize, value: u64) -> Result<()> {
    set_record_word(tx, off, index, value)
}

/// The first destroyed container; 0 if there is none.
///
/// # Errors
/// `DF_INVAL`.
pub(crate) fn first_destroyed(mem: &Arena) -> Result<u64> {
    root_word(mem, mem.layout().root_off(), DESTROYED)
}

pub(crate) fn find(mem: &impl Mem, root: u64, cont: Uuid) -> Result<Option<(Cursor, u64)>> {
    let words = container_words(cont);
    let Some(cursor) = KeyTree::seek(mem, root, &Probe::exact(words))? else { return Ok(None) };
    let entry = KeyTree::entry(mem, &cursor)?;
    Ok((entry[..3] == words).then_some((cursor, entry[3])))
}

/// The tree of containers.
///
/// # Errors
/// `DF_INVAL`.
pub(crate) fn containers_root(mem: &Arena) -> Result<u64> {
    root_word(mem, mem.layout().root_off(), CONTAINERS)
}

/// Offset of a container's record; 0 when absent.
///
/// # Errors
/// `DF_INVAL`.
pub(crate) fn find_container(mem: &Arena, cont: Uuid) -> Result<u64> {
    Ok(find(mem, containers_root(mem)?, cont)?.map_or(0, |(_, record)| record))
}

/// The second half of the container's record at `cont`.
///
/// # Errors
/// `DF_INVAL`.
pub(crate) fn cont_tail(mem: &impl Mem, cont: u64) -> Result<Record> {
    Record::read(mem, cont.saturating_add(RECORD_BYTES))
}

/// Notes that aggregation goes up to `epoch`.
///
/// # Errors
/// `NOSPACE`: never in practice; `DF_INVAL`.
pub(crate) fn set_aggregated_to(tx: &mut Tx<'_>, cont: &ContState, epoch: Epoch) -> Result<()> {
    let tail = cont_tail(tx, cont.record)?;
    if tail.head < epoch { set_record_word(tx, tail.off, 0, epoch) } else { Ok(()) }
}

/// The object's record, made if it is absent.
///
/// # Errors
/// `NOSPACE`.
pub(crate) fn find_or_make_object(tx: &mut Tx<'_>, cont: &ContState, oid: UnitOid) -> Result<u64> {
    let container = cont.record;
    match cont.object_in(tx, oid)? {
        0 => {
            let mut root = Record::read(tx, container)?.root;
            let off = make_record(tx, [0; 4], &[])?;
            let words = object_words(oid);
            let before = root;
            KeyTree::insert(tx, &mut root, &Probe::exact(words), [words[0], words[1], words[2], off])?;
            if root != before {
                tx::set_record_word(tx, container, Record::ROOT, root)?;
            }
            if cont.meter.is_on() {
                tx.tally().add_object();
                tx.charge(cont.meter.account(oid, None));
            }
            Ok(off)
        }
        off => Ok(off),
    }
}
