//! Garbage collection: frees what destroyed containers held, about one tree node per local transaction.
//!
//! Destroyed containers form a persistent list, so collection continues after a crash. All functions fail with `DF_INVAL` on damage.

use super::walk::{AtAkey, AtDkey};
use crate::dtx::record::DtxRecord;
use crate::index::container::{CONTAINER_BYTES, Container, Tables};
use crate::index::keys::{KeyEntry, KeyTree};
use crate::index::marks::Marks;
use crate::index::object::Object;
use crate::index::root::{MarkKind, Root};
use crate::media::address::Addr;
use crate::media::bytes::Mem;
use crate::media::tx::{State, Tx};
use crate::media::version::Hlc;
use crate::types::Format;
use daos_common::Result;

/// See [`crate::VosPool::reclaim`].
pub(crate) fn reclaim(state: &mut State, steps: usize) -> Result<bool> {
    for _ in 0..steps {
        let Some(first) = Root::read(&state.arena)?.destroyed else { break };
        state.maintain(|tx| shrink_container(tx, first))?;
    }
    Ok(Root::read(&state.arena)?.destroyed.is_none())
}

/// Frees a part of the first destroyed container, and in the end its records.
fn shrink_container(tx: &mut Tx<'_>, at: Addr) -> Result<()> {
    let (container, mut tables) = (Container::read(tx, at)?, Tables::read(tx, at)?);
    if !(tables.transactions.is_empty() && tables.resends.is_empty() && tables.rebuilt.is_empty()) {
        tables.transactions.pop_leaf(tx)?.into_iter().try_for_each(|entry| DtxRecord::free(tx, entry))?;
        tables.resends.pop_leaf(tx)?;
        tables.rebuilt.pop_leaf(tx)?;
        return tables.store(tx);
    }
    if let Some(first) = container.objects.first(tx)? {
        let object = Object::read(tx, first)?;
        return shrink_object(tx, container, object);
    }
    let progress = Marks { owner: at, kind: MarkKind::Aggregated };
    if tx.format() >= Format::V9 && progress.remove_some(tx, Hlc::MIN..=Hlc::MAX)? {
        return Ok(());
    }
    tx.free(at, CONTAINER_BYTES);
    Root { destroyed: container.next_destroyed, ..Root::read(tx)? }.store(tx)
}

/// Frees a part of an object, and in the end its record.
pub(super) fn shrink_object(tx: &mut Tx<'_>, container: Container, mut object: Object) -> Result<()> {
    if let Some(entry) = first_key(tx, &object.dkeys)? {
        let dkey = AtDkey::read(tx, object, entry)?;
        return shrink_dkey(tx, dkey);
    }
    object.punches.pop_leaf(tx)?;
    match object.remove_marks(tx, &(Hlc::MIN..=Hlc::MAX))? || !object.punches.is_empty() {
        true => object.store(tx),
        false => container.remove_object(tx, &object),
    }
}

/// As [`shrink_object`].
pub(super) fn shrink_dkey(tx: &mut Tx<'_>, mut at: AtDkey) -> Result<()> {
    if let Some(entry) = first_key(tx, &at.dkey.akeys)? {
        let akey = at.child(tx, entry)?;
        return shrink_akey(tx, &akey);
    }
    at.dkey.punches.pop_leaf(tx)?;
    at.store_or_remove(tx, None)
}

/// As [`shrink_object`].
pub(super) fn shrink_akey(tx: &mut Tx<'_>, at: &AtAkey) -> Result<()> {
    let mut rest = at.akey;
    rest.free_some(tx)?;
    if !rest.has_versions() {
        rest.punches.pop_leaf(tx)?;
    }
    at.store_or_remove(tx, rest)
}

/// The first entry of a key tree. A sole key is not read, so damage to it doesn't keep its space from being freed.
fn first_key(mem: &impl Mem, keys: &KeyTree) -> Result<Option<KeyEntry>> {
    match keys.sole() {
        Some(record) => Ok(Some(KeyEntry { words: [0; 3], record })),
        None => keys.entries(mem)?.first(mem),
    }
}
