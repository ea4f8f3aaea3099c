//! Offline inspection for `ddb`: every stored version, hidden ones too.
//!
//! Reads go around epochs: hidden and punched versions are shown too. Nothing here is on the data path.

use super::check::report::TreePlace;
use super::gc;
use super::walk::{AtAkey, AtDkey};
use crate::index::akey::Values;
use crate::index::container::Container;
use crate::index::data::{Data, Value};
use crate::index::history::Revision;
use crate::index::object::{Object, object_key};
use crate::index::root::{Root, UuidEntry};
use crate::media::arena::format::BLOB_UNIT;
use crate::media::bytes::Mem;
use crate::store::Store;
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
    /// See [`crate::PoolConfig::blob_threshold_bytes`].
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
            version: layout.format as u64,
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
        let mem = &self.inner.state.borrow().arena;
        let mut ends_at = |item| Ok(!visit(item));
        if place.container.is_none() {
            return Root::read(mem)?.containers.any(mem, |entry| ends_at(Item::Container(entry.uuid))).map(drop);
        }
        match require(mem, place)? {
            Found::Container(container) => container.objects.any(mem, |entry| {
                ends_at(Item::Object { oid: entry.oid, newest_epoch: Object::read(mem, entry)?.written.0 })
            }),
            Found::Object(_, object) => {
                object.dkeys.any(mem, |dkey| ends_at(Item::Key { key: dkey.key(mem)?.to_vec(), kind: None }))
            }
            Found::Dkey(at) => at.dkey.akeys.any(mem, |akey| {
                ends_at(Item::Key { key: akey.key(mem)?.to_vec(), kind: at.dkey.akey(mem, akey)?.kind() })
            }),
            Found::Akey(at) => match at.akey.values {
                Values::None => Ok(false),
                Values::Single(history) => history.any(mem, |revision| ends_at(single(mem, revision)?)),
                Values::Array(array) => array.tree.any(mem, |entry| {
                    let extent = array.extent(entry);
                    let (epoch, record_bytes) = (extent.version.epoch.0, extent.record_bytes);
                    ends_at(Item::Extent { epoch, recx: extent.recx(), record_bytes, stored: stored(extent.data) })
                }),
            },
        }
        .map(drop)
    }

    /// The epochs at which an object, dkey or akey was punched, itself and not what is above.
    ///
    /// # Errors
    /// As [`Self::items`].
    pub fn punches(&self, place: &TreePlace) -> Result<Vec<Epoch>> {
        let mem = &self.inner.state.borrow().arena;
        let punches = match place.object.map(|_| require(mem, place)).transpose()? {
            None | Some(Found::Container(_)) => return Err(Der::INVAL.err("only objects, dkeys and akeys are punched")),
            Some(Found::Object(_, object)) => object.punches,
            Some(Found::Dkey(at)) => at.dkey.punches,
            Some(Found::Akey(at)) => at.akey.punches,
        };
        punches.iter(mem)?.map(|punch| Ok(punch?.version.epoch.0)).collect()
    }

    /// Takes a container, object, dkey or akey out with all that is below, every version of it, and frees the space. A crash
    /// meanwhile leaves a part of it; repeating removes the rest.
    ///
    /// # Errors
    /// `NONEXIST`; `INVAL`: the store itself; `BUSY`: calls are under way; `DF_INVAL`: damage.
    pub fn remove(&self, place: &TreePlace) -> Result<()> {
        let Some(container) = place.container else { return Err(Der::INVAL.err("the store as a whole")) };
        require(&self.inner.state.borrow().arena, place)?;
        if place.object.is_none() {
            crate::ops::container::destroy(self.inner, container)?;
            return gc::reclaim(&mut self.inner.state.borrow_mut(), usize::MAX).map(drop);
        }
        let mut state = self.inner.state.borrow_mut();
        while let Some(found) = find(&state.arena, place)? {
            state.maintain(|tx| match found {
                Found::Container(_) => unreachable!("the place names an object"),
                Found::Object(container, object) => gc::shrink_object(tx, container, object),
                Found::Dkey(at) => gc::shrink_dkey(tx, at),
                Found::Akey(at) => gc::shrink_akey(tx, &at),
            })?;
        }
        Ok(())
    }

    /// Free runs of the data tier: offset and bytes of each.
    pub fn free_blob_runs(&self) -> Vec<(u64, u64)> {
        let runs = self.inner.state.borrow_mut().space.free_blob_runs();
        runs.into_iter().map(|(unit, units)| (unit * BLOB_UNIT, units * BLOB_UNIT)).collect()
    }
}

/// The record at a place.
enum Found {
    Container(Container),
    Object(Container, Object),
    Dkey(AtDkey),
    Akey(AtAkey),
}

fn find(mem: &impl Mem, place: &TreePlace) -> Result<Option<Found>> {
    let Some(uuid) = place.container else { return Ok(None) };
    let Some(entry) = Root::read(mem)?.containers.get(mem, UuidEntry::key_of(uuid))? else { return Ok(None) };
    let container = Container::read(mem, entry.record)?;
    let Some(oid) = place.object else { return Ok(Some(Found::Container(container))) };
    let Some(entry) = container.objects.get(mem, object_key(oid))? else { return Ok(None) };
    let object = Object::read(mem, entry)?;
    let Some(dkey) = &place.dkey else { return Ok(Some(Found::Object(container, object))) };
    let Some(at) = AtDkey::find(mem, object, dkey)? else { return Ok(None) };
    let Some(akey) = &place.akey else { return Ok(Some(Found::Dkey(at))) };
    at.dkey.akeys.find_entry(mem, akey)?.map(|entry| at.child(mem, entry).map(Found::Akey)).transpose()
}

fn require(mem: &impl Mem, place: &TreePlace) -> Result<Found> {
    find(mem, place)?.ok_or_else(|| Der::NONEXIST.err(format!("{place} is not in this store")))
}

fn single(mem: &impl Mem, Revision { version, value }: Revision) -> Result<Item> {
    let value = value.map(|at| Value::read(mem, at)).transpose()?;
    let (size, data) = value.map_or((0, Data::Punched), |value| (value.len, value.data()));
    Ok(Item::Single { epoch: version.epoch.0, size, stored: stored(data) })
}

fn stored(data: Data) -> Stored {
    match data {
        Data::Punched => Stored::Punched,
        Data::Arena(at) => Stored::Arena(at.get()),
        Data::Blob(at) => Stored::Blob(at.0),
        Data::Elsewhere => Stored::Elsewhere,
    }
}
