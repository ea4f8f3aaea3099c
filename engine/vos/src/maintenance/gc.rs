//! Garbage collection: frees what destroyed containers held, about one tree node per local transaction.
//!
//! Destroyed containers form a persistent list, so collection continues after a crash.

use super::rebuild_log;
use crate::dtx::table::reclaim_entries;
use crate::index::btree::{ExtentTree, KeyTree, Probe};
use crate::index::container::{DESTROYED, TAIL_BYTES, root_word, set_root_word};
use crate::index::evtree::free_entries;
use crate::index::keys::{Value, free_branch, free_record};
use crate::media::bytes::damaged;
use crate::media::record;
use crate::media::record::Record;
use crate::media::run::Room;
use crate::media::tx::{State, Tx, set_record_word};
use crate::ops::resend;
use crate::store::Store;
use daos_common::{IodKind, Result};

/// Depth of the akeys, whose trees hold values.
const AKEYS: usize = 3;

/// Frees what destroyed containers held, in at most `steps` transactions of about a node each.
///
/// # Errors
/// As [`crate::VosPool::reclaim`].
pub(crate) fn reclaim(inner: &Store, steps: usize) -> Result<bool> {
    let mut state = inner.state.borrow_mut();
    for _ in 0..steps {
        if !step(&mut state)? {
            return Ok(true);
        }
    }
    let root_off = state.arena.layout().root_off();
    Ok(root_word(&state.arena, root_off, DESTROYED)? == 0)
}

/// Frees one leaf or record of the first destroyed container; `false` when there is none.
fn step(state: &mut State) -> Result<bool> {
    let root_off = state.arena.layout().root_off();
    let cont = root_word(&state.arena, root_off, DESTROYED)?;
    if cont == 0 {
        return Ok(false);
    }
    let mut tx = Tx::begin(state, Room::Kept)?;
    tx.touch_nothing();
    let cont = Record::read(&tx, cont)?;
    if !reclaim_entries(&mut tx, cont.off)?
        && !resend::reclaim(&mut tx, cont.off)?
        && !rebuild_log::reclaim(&mut tx, cont.off)?
        && !step_below(&mut tx, &cont, 0)?
    {
        set_root_word(&mut tx, root_off, DESTROYED, cont.extra)?;
        free_record(&mut tx, &cont, TAIL_BYTES);
    }
    tx.commit()?;
    Ok(true)
}

/// Frees something below a record: of its first child, or that child; `false` when nothing is below.
fn step_below(tx: &mut Tx<'_>, record: &Record, depth: usize) -> Result<bool> {
    if depth > 0 && record.punches != 0 {
        let mut root = record.punches;
        KeyTree::pop_leaf(tx, &mut root)?;
        set_record_word(tx, record.off, Record::PUNCHES, root)?;
        return Ok(true);
    }
    if record.root == 0 {
        return Ok(false);
    }
    let mut root = record.root;
    if depth == AKEYS {
        pop_values(tx, record, &mut root)?;
        set_record_word(tx, record.off, Record::ROOT, root)?;
        return Ok(true);
    }
    let Some(cursor) = KeyTree::first(tx, root)? else { return Ok(false) };
    let child = Record::read(tx, KeyTree::entry(tx, &cursor)?[3])?;
    if step_below(tx, &child, depth + 1)? {
        return Ok(true);
    }
    KeyTree::remove(tx, &mut root, &cursor)?;
    if root != record.root {
        set_record_word(tx, record.off, Record::ROOT, root)?;
    }
    free_branch(tx, &child, if depth == 0 { 0 } else { child.key_len() });
    Ok(true)
}

/// Takes out the record at `record`, which `probe` finds below the one at `parent`, with all that is below; `depth` is
/// 1 for an object, 2 for a dkey, 3 for an akey.
///
/// # Errors
/// `DF_INVAL`.
pub(crate) fn remove_branch(inner: &Store, parent: u64, record: u64, probe: &Probe<'_>, depth: usize) -> Result<()> {
    let mut state = inner.state.borrow_mut();
    loop {
        let mut tx = Tx::begin(&mut state, Room::Kept)?;
        let branch = Record::read(&tx, record)?;
        if step_below(&mut tx, &branch, depth)? {
            tx.commit()?;
            continue;
        }
        let parent = Record::read(&tx, parent)?;
        let mut root = parent.root;
        let mut cursor = KeyTree::seek(&tx, root, probe)?;
        // Hashes of several keys may be the same.
        while let Some(at) = &mut cursor
            && KeyTree::entry(&tx, at)?[3] != record
        {
            if !KeyTree::advance(&tx, at)? {
                cursor = None;
            }
        }
        let Some(cursor) = cursor else { return Err(damaged("a key is not where it is looked for")) };
        KeyTree::remove(&mut tx, &mut root, &cursor)?;
        set_record_word(&mut tx, parent.off, Record::ROOT, root)?;
        free_branch(&mut tx, &branch, if depth == 1 { 0 } else { branch.key_len() });
        return tx.commit();
    }
}

fn pop_values(tx: &mut Tx<'_>, akey: &Record, root: &mut u64) -> Result<()> {
    if akey.kind() == Some(IodKind::Array) {
        let entries = ExtentTree::pop_leaf(tx, root)?;
        return free_entries(tx, &entries, akey.extra);
    }
    for entry in KeyTree::pop_leaf(tx, root)? {
        if entry[3] != 0 {
            record::sound_offset(entry[3])?;
            Value::read(tx, entry[3])?.free(tx)?;
        }
    }
    Ok(())
}
