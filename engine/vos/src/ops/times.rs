//! Modification times of objects, from which libdfs derives the mtime of files and directories.
//!
//! An object has two: its newest write, and the newest creation or punch of a dkey. The second is a directory's mtime, since a `chmod` of
//! an entry only updates its dkey. The record has both, and stays until the object is punched, even if it is empty.
//!
//! Since format 9, a time that a write replaces is kept as a [mark](crate::index::marks) if a snapshot may need it. So the time in a
//! snapshot is the newest mark at or before it. Writes may commit out of order: then the older epoch is the one that is kept.
//!
//! Cost: one mark for the first write to an object after a snapshot, and for each write while one is being created. Aggregation leaves
//! one for each snapshot.
//!
//! For other epochs, and in format 8, past times are searched for among the versions that aggregation has left.

use crate::index::akey::Values;
use crate::index::container::ContState;
use crate::index::evtree::ALL_RECORDS;
use crate::index::object::{Object, is_directory};
use crate::index::root::MarkKind;
use crate::media::bytes::Mem;
use crate::media::tx::Tx;
use crate::media::version::Hlc;
use crate::types::Format;
use daos_common::{Epoch, Result, UnitOid};
use daos_wire::stream::Times as ObjectTimes;

/// A search gives up after so many dkeys, and answers with the epoch that was asked for.
const SEARCHED_DKEYS_MAX: usize = 16 * 1024;

/// The times of the shard that another one was rebuilt from.
#[derive(Clone, Copy, Debug)]
pub struct Times {
    /// When it last changed, as [`crate::VosCont::objects`] tells.
    pub changed: Epoch,
    /// As [`crate::VosCont::resynced`] tells.
    pub resynced: Epoch,
    /// Its newest change to the set of dkeys, which is 0 if there was none; `None` if the source doesn't record that.
    pub keys_changed: Option<Epoch>,
    /// They account for all writes up to this epoch.
    pub until: Epoch,
    /// It has been written. Then the rebuilt shard gets a record for its times, even if no version was copied.
    pub was_written: bool,
}

/// What a write changes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Touch {
    Values,
    /// It creates or punches a dkey.
    Keys,
}

/// Who writes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Origin {
    Client,
    /// Rebuild copies old versions in any order, and [the times](adopt) afterwards.
    Rebuild,
}

/// Notes a write in the times of an object, which the caller stores.
///
/// # Errors
/// `NOSPACE`; `DF_INVAL`.
#[inline]
pub(crate) fn note_write(
    tx: &mut Tx<'_>,
    cont: &ContState,
    object: &mut Object,
    epoch: Hlc,
    touch: Touch,
    origin: Origin,
) -> Result<()> {
    tx.note_epoch(epoch);
    let (bound, keys_changed) = match (origin, touch) {
        (Origin::Rebuild, _) => (Hlc::MIN, Hlc::MIN),
        (Origin::Client, Touch::Values) => (cont.snapshot_bound.get(), Hlc::MIN),
        (Origin::Client, Touch::Keys) => (cont.snapshot_bound.get(), epoch),
    };
    merge(tx, cont, object, ObjectTimes { written: epoch.0, keys_changed: keys_changed.0 }, bound)
}

/// Adds times that an object has had. Of each kind the record gets the newer one, and the older one becomes a mark if it is within `bound`.
///
/// # Errors
/// `NOSPACE`; `DF_INVAL`.
#[inline]
pub(crate) fn merge(
    tx: &mut Tx<'_>,
    cont: &ContState,
    object: &mut Object,
    times: ObjectTimes,
    bound: Hlc,
) -> Result<()> {
    let mut newer = |object: &mut Object, kind, one: Hlc, other: Hlc| {
        let older = one.min(other);
        if older <= bound && older > Hlc::MIN && one != other && tx.format() >= Format::V9 && !object.oid.is_parity() {
            object.add_mark(tx, kind, older)?;
        }
        Result::<_>::Ok(one.max(other))
    };
    let (written, keys_changed) = (object.written, object.keys_changed);
    object.written = newer(object, MarkKind::Written, written, Hlc(times.written))?;
    cont.changes.note_written(object);
    object.keys_changed = match is_directory(object.oid) {
        true => newer(object, MarkKind::KeysChanged, keys_changed, Hlc(times.keys_changed.min(times.written)))?,
        false => object.written,
    };
    Ok(())
}

/// As [`note_resync`], for a change that leaves the versions as they are.
///
/// # Errors
/// `NOSPACE`; `DF_INVAL`.
pub(crate) fn note_change(tx: &mut Tx<'_>, cont: &ContState, object: &mut Object, epoch: Hlc) -> Result<()> {
    tx.note_epoch(epoch);
    if epoch > object.written { note_resync(tx, cont, object, epoch) } else { Ok(()) }
}

/// Has rebuild take all of an object for changed at an epoch. Since format 9 that leaves its times alone.
///
/// # Errors
/// `NOSPACE`; `DF_INVAL`.
pub(crate) fn note_resync(tx: &mut Tx<'_>, cont: &ContState, object: &mut Object, epoch: Hlc) -> Result<()> {
    tx.note_epoch(epoch);
    if tx.format() < Format::V9 {
        return merge(tx, cont, object, ObjectTimes { written: epoch.0, keys_changed: 0 }, Hlc::MIN);
    }
    if epoch > resynced(tx, object)? {
        object.marks(MarkKind::Resynced).remove_some(tx, Hlc::MIN..=epoch)?;
        object.add_mark(tx, MarkKind::Resynced, epoch)?;
    }
    Ok(())
}

/// Whether an object's marks have its times in each snapshot.
pub(crate) fn has_past_times(object: &Object) -> bool {
    object.stores_times && !object.oid.is_parity()
}

/// Gives an object that has lost all later versions and marks the times of a snapshot. For rebuild it has changed `now`.
///
/// # Errors
/// `NOSPACE`; `DF_INVAL`.
pub(crate) fn roll_back(tx: &mut Tx<'_>, cont: &ContState, object: &mut Object, snapshot: Hlc, now: Hlc) -> Result<()> {
    let past = in_snapshot(tx, object, snapshot)?;
    // Readers take an object without a time for one without versions.
    let lacks_mark = past.written == 0 && !(object.dkeys.is_empty() && object.punches.is_empty());
    object.written = if lacks_mark { snapshot } else { Hlc(past.written) };
    object.keys_changed = Hlc(past.keys_changed).min(object.written);
    if object.has_marks {
        object.marks(MarkKind::Written).remove_some(tx, object.written..=snapshot)?;
        object.marks(MarkKind::KeysChanged).remove_some(tx, object.keys_changed..=snapshot)?;
    }
    note_resync(tx, cont, object, now)
}

/// A replica that was whole at this epoch or later lacks nothing of the object.
///
/// # Errors
/// `DF_INVAL`.
pub(crate) fn changed(mem: &impl Mem, object: &Object) -> Result<Hlc> {
    Ok(resynced(mem, object)?.max(object.written))
}

/// See [`crate::VosCont::resynced`].
pub(crate) fn resynced(mem: &impl Mem, object: &Object) -> Result<Hlc> {
    Ok(object.mark_at(mem, MarkKind::Resynced, Hlc::MAX)?.unwrap_or_default())
}

/// See [`crate::VosCont::snapshot_times`].
pub(crate) fn in_snapshot(mem: &impl Mem, object: &Object, epoch: Hlc) -> Result<ObjectTimes> {
    if !object.stores_times {
        return searched(mem, object, epoch);
    }
    let at = |kind, newest: Hlc| match newest <= epoch {
        true => Result::<_>::Ok(newest.0),
        false => Ok(object.mark_at(mem, kind, epoch)?.unwrap_or_default().0),
    };
    let written = at(MarkKind::Written, object.written)?;
    let keys_changed = if is_directory(object.oid) { at(MarkKind::KeysChanged, object.keys_changed)? } else { written };
    Ok(ObjectTimes { written, keys_changed })
}

/// See [`crate::VosCont::times_at`].
pub(crate) fn searched(mem: &impl Mem, object: &Object, epoch: Hlc) -> Result<ObjectTimes> {
    let known = object.keys_changed.0;
    if object.written <= epoch {
        return Ok(ObjectTimes { written: object.written.0, keys_changed: known });
    }
    Ok(match search(mem, object, epoch)? {
        found if !is_directory(object.oid) => ObjectTimes { keys_changed: found.written, ..found },
        found if known <= epoch.0 => ObjectTimes { written: found.written.max(known), keys_changed: known },
        found => found,
    })
}

fn search(mem: &impl Mem, object: &Object, epoch: Hlc) -> Result<ObjectTimes> {
    let view = object.view(mem, epoch)?;
    let (mut written, mut keys_changed, mut searched) = (view.floor.epoch, view.floor.epoch, 0);
    let gave_up = object.dkeys.any(mem, |dkey| {
        let dkey = object.dkey(mem, dkey)?;
        let (punched, mut created) = (dkey.punches.narrow(mem, view)?.floor.epoch, None);
        dkey.akeys.any(mem, |akey| {
            let akey = dkey.akey(mem, akey)?;
            let newest = match &akey.values {
                Values::None => Hlc::MIN,
                Values::Single(history) => history.newest_epoch(mem, epoch)?,
                Values::Array(array) => array.newest_epoch(mem, ALL_RECORDS, written, epoch)?,
            };
            written = written.max(newest).max(akey.punches.newest_epoch(mem, epoch)?);
            created = akey.oldest_epoch(mem, punched)?.filter(|first| *first <= epoch).into_iter().chain(created).min();
            Ok(false)
        })?;
        (written, keys_changed) = (written.max(punched), keys_changed.max(created.unwrap_or(punched)));
        searched += 1;
        Ok(searched > SEARCHED_DKEYS_MAX)
    })?;
    let [written, keys_changed] = if gave_up { [epoch.0; 2] } else { [written.0, keys_changed.0] };
    Ok(ObjectTimes { written, keys_changed })
}

/// See [`crate::VosCont::take_history`].
pub(crate) fn adopt(
    tx: &mut Tx<'_>,
    cont: &ContState,
    oid: UnitOid,
    source: Times,
    history: &[ObjectTimes],
) -> Result<()> {
    let needs_record = source.was_written && !oid.is_parity();
    let found = if needs_record { Some(cont.ensure_object(tx, oid)?) } else { cont.object(tx, oid)? };
    let Some(mut object) = found else { return Ok(()) };
    tx.touch(oid, None);
    // Updates of dkeys that had not arrived yet were taken for creations.
    while object.has_marks && object.marks(MarkKind::KeysChanged).remove_some(tx, Hlc::MIN..=Hlc(source.until))? {}
    if object.keys_changed <= Hlc(source.until) {
        object.keys_changed = Hlc::MIN;
    }
    if history.is_empty() {
        let written = source.changed.max(object.written.0);
        let keys_changed = source.keys_changed.unwrap_or(written);
        merge(tx, cont, &mut object, ObjectTimes { written, keys_changed }, Hlc::MIN)?;
    }
    for (index, times) in history.iter().enumerate() {
        // This target may not know the source's snapshots yet.
        merge(tx, cont, &mut object, *times, if index == 0 { cont.snapshot_bound.get() } else { Hlc::MAX })?;
    }
    note_resync(tx, cont, &mut object, Hlc(source.resynced))?;
    note_change(tx, cont, &mut object, Hlc(source.changed))?;
    object.stores_times = !history.is_empty() && tx.format() >= Format::V9;
    tx.note_epoch(object.written);
    object.store(tx)
}
