//! Containers: open, destroy, and freeing what destroyed ones held, a few nodes a transaction.
//!
//! | offset | field of the root block |
//! |---|---|
//! | 0 | containers |
//! | 8 | first destroyed container |
//!
//! It is sealed like a record.

use crate::arena::{Arena, Mem, damaged};
use crate::extent::free_entries;
use crate::filled;
use crate::operations;
use crate::record::{self, Record, Value, container_words, free_branch, free_record, make_record};
use crate::store::{ContState, Inner, State};
use crate::transactions::{TAIL_BYTES, promised, reclaim_entries};
use crate::tree::{Cursor, ExtentTree, KeyTree, Probe};
use crate::tx::{Room, Tx, set_record_word};
use daos_common::{Der, IodKind, Result};
use std::rc::Rc;
use uuid::Uuid;

const CONTAINERS: usize = 0;
const DESTROYED: usize = 1;

fn root_word(mem: &impl Mem, off: u64, index: usize) -> Result<u64> {
    let root = Record::read(mem, off)?;
    Ok(if index == CONTAINERS { root.head } else { root.punches })
}

fn set_root_word(tx: &mut Tx<'_>, off: u64, index: usize, value: u64) -> Result<()> {
    set_record_word(tx, off, index, value)
}

/// The first destroyed container; 0 if there is none.
///
/// # Errors
/// `DF_INVAL`.
pub(crate) fn first_destroyed(mem: &Arena) -> Result<u64> {
    root_word(mem, mem.layout().root_off(), DESTROYED)
}

fn find(mem: &impl Mem, root: u64, cont: Uuid) -> Result<Option<(Cursor, u64)>> {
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

/// Opens a container.
///
/// # Errors
/// As [`crate::VosPool::container`].
pub(crate) fn open(inner: &Inner, cont: Uuid, create: bool) -> Result<Rc<ContState>> {
    let mut state = inner.state.borrow_mut();
    if let Some(open) = state.containers.get(&cont) {
        return Ok(Rc::clone(open));
    }
    let root_off = state.arena.layout().root_off();
    let mut root = root_word(&state.arena, root_off, CONTAINERS)?;
    let record = match find(&state.arena, root, cont)? {
        Some((_, record)) => record,
        None if !create => return Err(Der::NONEXIST.err(format!("container {cont} is not on this target"))),
        None => {
            let mut tx = Tx::begin(&mut state, Room::Rebuild)?;
            let words = container_words(cont);
            let record = make_record(&mut tx, [words[0], words[1], 0, 0], &record::close([0; 4]))?;
            let before = root;
            let entry = [words[0], words[1], words[2], record];
            KeyTree::insert(&mut tx, &mut root, &Probe::exact(words), entry)?;
            if root != before {
                set_root_word(&mut tx, root_off, CONTAINERS, root)?;
            }
            tx.commit()?;
            record
        }
    };
    let open = Rc::new(ContState::new(record, cont));
    state.containers.insert(cont, Rc::clone(&open));
    Ok(open)
}

/// All containers.
///
/// # Errors
/// `DF_INVAL`.
pub(crate) fn containers(inner: &Inner) -> Result<Vec<Uuid>> {
    let state = inner.state.borrow();
    let root = root_word(&state.arena, state.arena.layout().root_off(), CONTAINERS)?;
    let mut all = Vec::new();
    let mut cursor = KeyTree::first(&state.arena, root)?;
    while let Some(at) = &mut cursor {
        let entry = KeyTree::entry(&state.arena, at)?;
        all.push(Uuid::from_u64_pair(entry[0], entry[1]));
        if !KeyTree::advance(&state.arena, at)? {
            break;
        }
    }
    Ok(all)
}

/// Holds the space of prepared transactions again, after the store was opened. What can't be read is left to those who
/// need it.
pub(crate) fn promise_all(state: &mut State) {
    let mut promises = Vec::new();
    let mut collect = || -> Result<()> {
        let root = root_word(&state.arena, state.arena.layout().root_off(), CONTAINERS)?;
        let mut cursor = KeyTree::first(&state.arena, root)?;
        while let Some(at) = &mut cursor {
            let record = KeyTree::entry(&state.arena, at)?[3];
            promised(&state.arena, record, |tx, runs| promises.push((record, tx, runs)))?;
            if !KeyTree::advance(&state.arena, at)? {
                break;
            }
        }
        Ok(())
    };
    if let Err(error) = collect() {
        tracing::error!("prepared transactions of a store, whose space is not all kept: {error}");
    }
    for (record, tx, runs) in promises {
        state.promise_again(record, tx, runs);
    }
}

/// Makes a container unreachable.
///
/// # Errors
/// As [`crate::VosPool::destroy_container`].
pub(crate) fn destroy(inner: &Inner, cont: Uuid) -> Result<()> {
    let mut state = inner.state.borrow_mut();
    if let Some(open) = state.containers.get(&cont)
        && open.in_flight.get() != 0
    {
        return Err(Der::BUSY.err(format!("container {cont} has {} calls under way", open.in_flight.get())));
    }
    let root_off = state.arena.layout().root_off();
    let mut root = root_word(&state.arena, root_off, CONTAINERS)?;
    let Some((cursor, record)) = find(&state.arena, root, cont)? else { return Ok(()) };
    let mut tx = Tx::begin(&mut state, Room::Kept)?;
    KeyTree::remove(&mut tx, &mut root, &cursor)?;
    set_root_word(&mut tx, root_off, CONTAINERS, root)?;
    let next = root_word(&tx, root_off, DESTROYED)?;
    set_record_word(&mut tx, record, Record::EXTRA, next)?;
    set_root_word(&mut tx, root_off, DESTROYED, record)?;
    tx.commit()?;
    state.release_all(record);
    if let Some(open) = state.containers.remove(&cont) {
        open.dead.set(true);
    }
    Ok(())
}

/// Frees what destroyed containers held, in at most `steps` transactions of about a node each.
///
/// # Errors
/// As [`crate::VosPool::reclaim`].
pub(crate) fn reclaim(inner: &Inner, steps: usize) -> Result<bool> {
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
        && !operations::reclaim(&mut tx, cont.off)?
        && !filled::reclaim(&mut tx, cont.off)?
        && !step_below(&mut tx, &cont, 0)?
    {
        set_root_word(&mut tx, root_off, DESTROYED, cont.extra)?;
        free_record(&mut tx, &cont, TAIL_BYTES);
    }
    tx.commit()?;
    Ok(true)
}

/// Depth of the akeys, whose trees hold values.
const AKEYS: usize = 3;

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
pub(crate) fn remove_branch(inner: &Inner, parent: u64, record: u64, probe: &Probe<'_>, depth: usize) -> Result<()> {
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
