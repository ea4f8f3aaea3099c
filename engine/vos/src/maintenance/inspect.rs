//! Offline inspection for `ddb`: every stored version, hidden ones too.
//!
//! Reads go around epochs: hidden and punched versions are shown too. Nothing here is on the data path.

use super::check::report::TreePlace;
use super::gc;
use crate::index::btree::{ExtentTree, KeyTree, Probe};
use crate::index::evtree::Data;
use crate::index::keys::{Value, object_of, probe};
use crate::index::{container, keys};
use crate::media::arena::Arena;
use crate::media::arena::format::BLOB_UNIT;
use crate::media::arena::format::VERSION;
use crate::media::bytes::Mem;
use crate::media::record::{Record, key_bytes};
use crate::store::Store;
use crate::types::Place;
use daos_common::{Der, Epoch, IodKind, Recx, Result, UnitOid};
use uuid::Uuid;

/// Where the bytes of a version are.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Stored {
    /// Nowhere: it was punched.
    Punched,
    /// At an offset in the arena.
    Arena(u64),
    /// At an offset in the target's share of the data tier.
    Blob(u64),
    /// With other shards of its object.
    Elsewhere,
}

/// Something below a place in a store.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Item {
    /// A container.
    Container(Uuid),
    /// An object.
    Object {
        /// Its id.
        oid: UnitOid,
        /// The newest epoch that it was written at.
        newest_epoch: Epoch,
    },
    /// A dkey or an akey.
    Key {
        /// Its bytes.
        key: Vec<u8>,
        /// Of an akey: what it holds.
        kind: Option<IodKind>,
    },
    /// A version of a single value.
    Single {
        /// When it was written.
        epoch: Epoch,
        /// Bytes.
        size: u64,
        /// Where they are.
        stored: Stored,
    },
    /// A version of some records of an array.
    Extent {
        /// When it was written.
        epoch: Epoch,
        /// The records.
        recx: Recx,
        /// Bytes of a record.
        record_bytes: u64,
        /// Where they are.
        stored: Stored,
    },
}

/// What a store is, as its header says.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Superblock {
    /// The pool.
    pub pool: Uuid,
    /// Version of the format.
    pub version: u64,
    /// Bytes of the arena.
    pub arena_bytes: u64,
    /// Bytes of the log in it.
    pub log_bytes: u64,
    /// Bytes of the target's share of the data tier.
    pub blob_bytes: u64,
    /// Values of more bytes go to the data tier.
    pub blob_threshold_bytes: u64,
}

/// A view of everything in a store, for `ddb`.
pub struct Inspector<'a> {
    pub(crate) inner: &'a Store,
}

impl Inspector<'_> {
    /// What the header says.
    pub fn superblock(&self) -> Superblock {
        let state = self.inner.state.borrow();
        let layout = state.arena.layout();
        Superblock {
            pool: layout.pool,
            version: VERSION,
            arena_bytes: layout.arena_bytes,
            log_bytes: layout.log_bytes,
            blob_bytes: layout.blob_bytes,
            blob_threshold_bytes: layout.blob_threshold_bytes,
        }
    }

    /// Shows what is right below a place, in the order of the trees, until `visit` says `false`.
    ///
    /// # Errors
    /// `NONEXIST`: there is no such place; `INVAL`: a key that its object can't have; `DF_INVAL`: damage.
    pub fn items(&self, place: &TreePlace, visit: &mut dyn FnMut(Item) -> bool) -> Result<()> {
        let state = self.inner.state.borrow();
        let mem = &state.arena;
        let record = match place.container {
            None => None,
            Some(_) => Some(find(mem, place)?),
        };
        if let Some(akey) = record.filter(|akey| place.akey.is_some() && akey.kind() == Some(IodKind::Array)) {
            return extents(mem, &akey, visit);
        }
        let root = match record {
            Some(record) => record.root,
            None => container::containers_root(mem)?,
        };
        let mut cursor = KeyTree::first(mem, root)?;
        while let Some(at) = &mut cursor {
            let entry = KeyTree::entry(mem, at)?;
            let item = match place {
                TreePlace { container: None, .. } => Item::Container(Uuid::from_u64_pair(entry[0], entry[1])),
                TreePlace { object: None, .. } => Item::Object {
                    oid: object_of([entry[0], entry[1], entry[2]]),
                    newest_epoch: Record::read(mem, entry[3])?.extra,
                },
                TreePlace { akey: None, .. } => {
                    Item::Key { key: key_bytes(mem, entry[3])?.to_vec(), kind: Record::read(mem, entry[3])?.kind() }
                }
                _ => single(mem, entry[0], entry[3])?,
            };
            if !visit(item) || !KeyTree::advance(mem, at)? {
                break;
            }
        }
        Ok(())
    }

    /// The epochs at which an object, dkey or akey was punched, itself and not what is above.
    ///
    /// # Errors
    /// As [`VosPool::items`].
    pub fn punches(&self, place: &TreePlace) -> Result<Vec<Epoch>> {
        if place.object.is_none() {
            return Err(Der::INVAL.err("only objects, dkeys and akeys are punched"));
        }
        let state = self.inner.state.borrow();
        let mem = &state.arena;
        let mut epochs = Vec::new();
        let mut cursor = KeyTree::first(mem, find(mem, place)?.punches)?;
        while let Some(at) = &mut cursor {
            epochs.push(KeyTree::entry(mem, at)?[0]);
            if !KeyTree::advance(mem, at)? {
                break;
            }
        }
        Ok(epochs)
    }

    /// Takes a container, object, dkey or akey out with all that is below, every version of it, and frees the space. A crash
    /// meanwhile leaves a part of it; repeating removes the rest.
    ///
    /// # Errors
    /// `NONEXIST`; `INVAL`: the store itself; `BUSY`: calls are under way; `DF_INVAL`: damage.
    pub fn remove(&self, place: &TreePlace) -> Result<()> {
        let Some(container) = place.container else { return Err(Der::INVAL.err("the store as a whole")) };
        let way = way(&self.inner.state.borrow().arena, place)?;
        let Some(oid) = place.object else {
            crate::ops::container::destroy(self.inner, container)?;
            while !gc::reclaim(self.inner, 1000)? {}
            return Ok(());
        };
        let depth = way.len() - 1;
        let probe = match (&place.dkey, &place.akey) {
            (Some(_), Some(akey)) => probe(oid.oid.akey_order(), akey)?,
            (Some(dkey), None) => probe(oid.oid.dkey_order(), dkey)?,
            _ => Probe::exact(keys::object_words(oid)),
        };
        gc::remove_branch(self.inner, way[depth - 1], way[depth], &probe, depth)
    }

    /// Free runs of the data tier: offset and bytes of each.
    pub fn free_blob_runs(&self) -> Vec<(u64, u64)> {
        let runs = self.inner.state.borrow_mut().space.free_blob_runs();
        runs.into_iter().map(|(unit, units)| (unit * BLOB_UNIT, units * BLOB_UNIT)).collect()
    }
}

/// Offsets of the records on the way to a place, the container's first.
fn way(mem: &Arena, place: &TreePlace) -> Result<Vec<u64>> {
    let missing = || Der::NONEXIST.err(format!("{place} is not in this store"));
    let there = |off: u64| if off == 0 { Err(missing()) } else { Ok(off) };
    let container = place.container.ok_or_else(missing)?;
    let mut way = vec![there(container::find_container(mem, container)?)?];
    let Some(oid) = place.object else { return Ok(way) };
    way.push(there(keys::find_object(mem, way[0], oid)?)?);
    for (order, key) in [(oid.oid.dkey_order(), &place.dkey), (oid.oid.akey_order(), &place.akey)] {
        let Some(key) = key else { break };
        let root = Record::read(mem, way[way.len() - 1])?.root;
        way.push(there(keys::look_up(mem, root, order, key, &probe(order, key)?)?)?);
    }
    Ok(way)
}

fn find(mem: &Arena, place: &TreePlace) -> Result<Record> {
    Record::read(mem, way(mem, place)?.pop().unwrap_or_default())
}

fn single(mem: &impl Mem, epoch: Epoch, off: u64) -> Result<Item> {
    if off == 0 {
        return Ok(Item::Single { epoch, size: 0, stored: Stored::Punched });
    }
    let value = Value::read(mem, off)?;
    let stored = match value.place() {
        Place::Blob { offset, .. } => Stored::Blob(offset),
        Place::Arena { offset, .. } | Place::Hole { len: offset } => Stored::Arena(offset),
    };
    Ok(Item::Single { epoch, size: value.len, stored })
}

fn extents(mem: &impl Mem, akey: &Record, visit: &mut dyn FnMut(Item) -> bool) -> Result<()> {
    let mut cursor = ExtentTree::first(mem, akey.root)?;
    while let Some(at) = &mut cursor {
        let entry = ExtentTree::entry(mem, at)?;
        let stored = match Data::decode(entry[3]) {
            Data::Punched => Stored::Punched,
            Data::Arena(off) => Stored::Arena(off),
            Data::Blob(off) => Stored::Blob(off),
            Data::Elsewhere => Stored::Elsewhere,
        };
        let recx = Recx { idx: entry[0], nr: entry[4].saturating_sub(entry[0]) };
        let item = Item::Extent { epoch: !entry[1], recx, record_bytes: akey.extra, stored };
        if !visit(item) || !ExtentTree::advance(mem, at)? {
            break;
        }
    }
    Ok(())
}
