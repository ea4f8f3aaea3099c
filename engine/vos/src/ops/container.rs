//! Opening, listing and destroying containers. A destroyed one is only unlinked; `gc` frees it.

use crate::index::container::{ContState, Container};
use crate::index::root::{Root, UuidEntry};
use crate::media::run::Room;
use crate::media::tx::Tx;
use crate::store::Store;
use daos_common::{Der, Result};
use std::rc::Rc;
use uuid::Uuid;

/// See [`crate::VosPool::container`].
pub(crate) fn open(store: &Store, cont: Uuid, create: bool) -> Result<Rc<ContState>> {
    if let Some(open) = store.containers.borrow().get(&cont) {
        return Ok(Rc::clone(open));
    }
    let mut state = store.state.borrow_mut();
    let mut root = Root::read(&state.arena)?;
    let entry = match root.containers.get(&state.arena, UuidEntry::key_of(cont))? {
        Some(entry) => entry,
        None if !create => return Err(Der::NONEXIST.err(format!("container {cont} is not on this target"))),
        None => {
            let mut tx = Tx::begin(&mut state, Room::Rebuild)?;
            let entry = Container::create(&mut tx, cont)?;
            root.containers.insert(&mut tx, entry)?;
            root.store(&mut tx)?;
            tx.commit().map(|()| entry)?
        }
    };
    let open = Rc::new(ContState::new(entry, &state));
    store.containers.borrow_mut().insert(cont, Rc::clone(&open));
    Ok(open)
}

/// See [`crate::VosPool::containers`].
pub(crate) fn containers(store: &Store) -> Result<Vec<Uuid>> {
    let mem = &store.state.borrow().arena;
    Root::read(mem)?.containers.iter(mem)?.map(|entry| Ok(entry?.uuid)).collect()
}

/// See [`crate::VosPool::destroy_container`].
pub(crate) fn destroy(store: &Store, cont: Uuid) -> Result<()> {
    if let Some(open) = store.containers.borrow().get(&cont).filter(|open| open.in_flight.get() != 0) {
        return Err(Der::BUSY.err(format!("container {cont} has {} calls under way", open.in_flight.get())));
    }
    let mut state = store.state.borrow_mut();
    let mut root = Root::read(&state.arena)?;
    let Some(entry) = root.containers.get(&state.arena, UuidEntry::key_of(cont))? else { return Ok(()) };
    let mut tx = Tx::begin(&mut state, Room::Kept)?;
    root.containers.remove(&mut tx, &entry)?;
    let next_destroyed = root.destroyed.replace(entry.record);
    Container { next_destroyed, ..Container::read(&tx, entry.record)? }.store(&mut tx)?;
    root.store(&mut tx)?;
    tx.commit()?;
    state.space.release_all(entry.record);
    if let Some(open) = store.containers.borrow_mut().remove(&cont) {
        open.dead.set(true);
    }
    Ok(())
}
