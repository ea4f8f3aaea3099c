//! Modification times of objects, from which libdfs derives the mtime of files and directories.
//!
//! An object's record has two: the newest epoch written, and the newest epoch at which a dkey was created or punched. The second is
//! a directory's mtime, since its entries are dkeys and a `chmod` of one only updates it. It is kept for objects of the type of
//! directories and stored as a distance from the first, so that 0 means "the same" in every other object.
//!
//! Cost: nothing for the present. For a snapshot of an object that was written since, the times are searched for in its trees, in at
//! most [`SEARCHED_DKEYS_MAX`] dkeys.
//!
//! The search sees only what aggregation has left. If the last change before the snapshot was a punch, it may be gone, and the time is
//! that of the change before. If a dkey's first version was overwritten or coalesced, a later version counts as its creation. Exact
//! times would have to be stored for each snapshot, and the object's record has no room for that.

use crate::index::btree::{KeyTree, Probe};
use crate::index::container::ContState;
use crate::index::keys::punched;
use crate::index::meter::TYPE_OF_DIRECTORIES;
use crate::index::{evtree, keys, visibility};
use crate::media::bytes::Mem;
use crate::media::record::{Record, Version};
use crate::media::run::Room;
use crate::media::tx::Tx;
use crate::store::Store;
use daos_common::{Epoch, IodKind, Result, UnitOid};
use std::rc::Rc;

/// With more dkeys than this, an object that was written after a snapshot has the snapshot's own time in it.
const SEARCHED_DKEYS_MAX: usize = 16 * 1024;

/// The times of the shard that another one was rebuilt from.
#[derive(Clone, Copy, Debug)]
pub struct Times {
    /// Its newest write.
    pub changed: Epoch,
    /// Its newest change to the set of dkeys; 0 if that isn't known.
    pub keys_changed: Epoch,
    /// Versions up to this epoch were copied.
    pub until: Epoch,
}

/// Whether the object keeps the time of changes to its set of dkeys apart from other changes.
pub(crate) fn tracks_keys(oid: UnitOid) -> bool {
    oid.oid.type_byte() == TYPE_OF_DIRECTORIES
}

/// Whether an update at `epoch` creates the dkey.
pub(crate) fn is_new_dkey(mem: &impl Mem, object: &Record, dkey: &Record, epoch: Epoch) -> Result<bool> {
    if dkey.root == 0 || (dkey.punches == 0 && object.punches == 0) {
        return Ok(dkey.root == 0);
    }
    Ok(!visibility::dkey_exists(mem, dkey, epoch, punched(mem, object, epoch, Version::default())?)?)
}

/// See [`crate::VosCont::keys_changed`].
pub(crate) fn keys_changed(inner: &Rc<Store>, cont: &Rc<ContState>, oid: UnitOid) -> Result<Epoch> {
    cont.check_alive()?;
    let mem = &inner.state.borrow().arena;
    match cont.object_in(mem, oid)? {
        0 => Ok(0),
        off => Ok(Record::read(mem, off)?.keys_changed()),
    }
}

/// See [`crate::VosCont::times_at`].
pub(crate) fn times_at(inner: &Rc<Store>, cont: &Rc<ContState>, oid: UnitOid, epoch: Epoch) -> Result<(Epoch, Epoch)> {
    cont.check_alive()?;
    let mem = &inner.state.borrow().arena;
    let object = match cont.object_in(mem, oid)? {
        0 => return Ok((0, 0)),
        off => Record::read(mem, off)?,
    };
    if object.extra <= epoch {
        return Ok((object.extra, object.keys_changed()));
    }
    let (written, keys_changed) = search(mem, &object, epoch)?.unwrap_or((epoch, epoch));
    Ok(match object.keys_changed() {
        _ if !tracks_keys(oid) => (written, written),
        known if known <= epoch => (written.max(known), known),
        _ => (written, keys_changed),
    })
}

/// See [`crate::VosCont::take_times`].
pub(crate) fn take_times(inner: &Rc<Store>, cont: &Rc<ContState>, oid: UnitOid, times: Times) -> Result<()> {
    cont.check_alive()?;
    let mut state = inner.state.borrow_mut();
    let object = keys::find_object(&state.arena, cont.record, oid)?;
    if object == 0 {
        return Ok(());
    }
    let found = Record::read(&state.arena, object)?;
    let extra = found.extra.max(times.changed);
    let keys_changed = match found.keys_changed() {
        _ if !tracks_keys(oid) || times.keys_changed == 0 => extra,
        later if later > times.until => later,
        _ => times.keys_changed.min(extra),
    };
    if (extra, keys_changed) == (found.extra, found.keys_changed()) {
        return Ok(());
    }
    let mut tx = Tx::begin(&mut state, Room::Kept)?;
    tx.touch(oid, None);
    tx.note_epoch(extra);
    keys::change(&mut tx, object, |_, object| {
        (object.extra, object.head) = (extra, extra - keys_changed);
        Ok(())
    })?;
    tx.commit()
}

/// Both times of an object at `epoch` by its trees; `None`: it has too many dkeys.
fn search(mem: &impl Mem, object: &Record, epoch: Epoch) -> Result<Option<(Epoch, Epoch)>> {
    let floor = punched(mem, object, epoch, Version::default())?;
    let (mut written, mut keys_changed, mut searched) = (floor.epoch, floor.epoch, 0);
    let gave_up = KeyTree::any(mem, object.root, |entry| {
        let dkey = Record::read(mem, entry[3])?;
        let punch = punched(mem, &dkey, epoch, floor)?.epoch;
        let mut created = None;
        KeyTree::any(mem, dkey.root, |entry| {
            let akey = Record::read(mem, entry[3])?;
            written = written.max(punched(mem, &akey, epoch, Version::default())?.epoch);
            if let Some((first, last)) = span(mem, &akey, punch, epoch)? {
                (created, written) = (Some(created.unwrap_or(first).min(first)), written.max(last));
            }
            Ok(false)
        })?;
        (written, keys_changed) = (written.max(punch), keys_changed.max(created.unwrap_or(punch)));
        searched += 1;
        Ok(searched > SEARCHED_DKEYS_MAX)
    })?;
    Ok((!gave_up).then_some((written, keys_changed)))
}

/// The first and last epoch from `from` to `to` at which an akey was written.
fn span(mem: &impl Mem, akey: &Record, from: Epoch, to: Epoch) -> Result<Option<(Epoch, Epoch)>> {
    if akey.kind() == Some(IodKind::Array) {
        return evtree::span(mem, akey.root, &(from..=to));
    }
    let last = KeyTree::peek_floor(mem, akey.root, &Probe::exact([to, u64::MAX, u64::MAX]))?;
    Ok(last.map(|entry| (entry[0], entry[0])).filter(|(epoch, _)| *epoch >= from))
}
