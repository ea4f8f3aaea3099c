//! Opening, listing and destroying containers. A destroyed one is only unlinked; `gc` frees it.

use crate::index::btree::{KeyTree, Probe};
use crate::index::container::{CONTAINERS, ContState, DESTROYED, find, root_word, set_root_word};
use crate::index::keys::{container_words, make_record};
use crate::media::record;
use crate::media::record::Record;
use crate::media::run::Room;
use crate::media::tx::{Tx, set_record_word};
use crate::store::Store;
use daos_common::{Der, Result};
use std::rc::Rc;
use uuid::Uuid;

/// Opens a container.
///
/// # Errors
/// As [`crate::VosPool::container`].
pub(crate) fn open(inner: &Store, cont: Uuid, create: bool) -> Result<Rc<ContState>> {
    let mut state = inner.state.borrow_mut();
    if let Some(open) = inner.containers.borrow().get(&cont) {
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
    let open = Rc::new(ContState::new(record, cont, &state));
    inner.containers.borrow_mut().insert(cont, Rc::clone(&open));
    Ok(open)
}

/// All containers.
///
/// # Errors
/// `DF_INVAL`.
pub(crate) fn containers(inner: &Store) -> Result<Vec<Uuid>> {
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

/// Makes a container unreachable.
///
/// # Errors
/// As [`crate::VosPool::destroy_container`].
pub(crate) fn destroy(inner: &Store, cont: Uuid) -> Result<()> {
    let mut state = inner.state.borrow_mut();
    if let Some(open) = inner.containers.borrow().get(&cont)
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
    state.space.release_all(record);
    if let Some(open) = inner.containers.borrow_mut().remove(&cont) {
        open.dead.set(true);
    }
    Ok(())
}
