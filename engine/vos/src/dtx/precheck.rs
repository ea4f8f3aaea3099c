//! Checks that the writes of a small transaction can be carried out, without trying them.
//!
//! That works if none depends on another: each has its own dkey, or adds to the same array as the one before. The space for the commit is
//! then a generous fixed amount. Other lists, and all on a store that is nearly full, are tried, which costs as much as applying them.

use crate::index::container::ContState;
use crate::media::run::{Room, Run, Tier};
use crate::media::tx::State;
use crate::media::version::Hlc;
use crate::ops::insert::{check_akey, check_iods};
use crate::ops::locate::{DkeyName, Flags, Path};
use crate::ops::placement::Item;
use crate::ops::punch::Punch;
use daos_common::flags::COND_ON_KEYS;
use daos_common::{IodKind, Result, UnitOid};
use daos_wire::tx::{TxWrite, with_data};
use std::collections::VecDeque;

/// Limits of a small transaction: its list, the extents of an update, and the keys, checksums and data that one write copies.
const WRITES_MAX: usize = 12;
const EXTENTS_MAX: usize = 4;
const COPIED_MAX_BYTES: usize = 1024;
/// Space that is held for each write, and once more for the transaction: the largest tree node, and the write's own records.
const HELD_BYTES: u64 = 4224;
/// A store with less free space holds only what is needed.
const AMPLE_BYTES: u64 = 256 << 10;

/// Checks writes whose placed data is in `far`, and reserves space for their commit; `None` if they have to be tried.
///
/// # Errors
/// As [`crate::VosCont::apply`].
pub(super) fn check_and_hold(
    state: &mut State,
    cont: &ContState,
    epoch: Hlc,
    writes: &[TxWrite],
    far: &VecDeque<Run>,
) -> Result<Option<Vec<Run>>> {
    if state.space.available_bytes(Tier::Arena, Room::Ordinary) < AMPLE_BYTES
        || writes.is_empty()
        || !is_small(writes, far)
        || !are_independent(writes)
    {
        return Ok(None);
    }
    let mut count = 1;
    for write in writes.iter().filter(|write| scope(write).is_some()) {
        check(state, cont, epoch, write)?;
        count += 1;
    }
    let held: Vec<Run> =
        (0..count).map_while(|_| state.reserve(Tier::Arena, HELD_BYTES, Room::Ordinary).ok()).collect();
    if held.len() < count {
        held.into_iter().for_each(|run| state.space.give(run));
        return Ok(None);
    }
    Ok(Some(held))
}

/// Whether the writes are within the limits, and have exactly the data and checksums that they describe.
fn is_small(writes: &[TxWrite], far: &VecDeque<Run>) -> bool {
    let (mut runs, mut sums, mut is_placed, mut elsewhere) = (far.iter(), None, false, false);
    for write in writes.iter().take(WRITES_MAX) {
        match write {
            TxWrite::Sums(of_next) => sums = Some(of_next),
            TxWrite::OutOfLine | TxWrite::Staged(_) => is_placed = true,
            TxWrite::Elsewhere => elsewhere = true,
            TxWrite::Punch { dkeys, akeys, .. } => {
                if dkeys.len() > 1 || !akeys.is_empty() || dkeys.iter().any(|dkey| dkey.len() > COPIED_MAX_BYTES) {
                    return false;
                }
                (sums, is_placed, elsewhere) = (None, false, false);
            }
            TxWrite::Update { oid, dkey, iods, data, .. } => {
                let [iod] = &iods[..] else { return false };
                let (given, sums) = (with_data(iods, std::mem::take(&mut elsewhere)), sums.take());
                let copied = dkey.len() + iod.akey.len() + data.len() + sums.map_or(0, |sums| sums.bytes.len());
                if iod.recxs.len() > EXTENTS_MAX || copied > COPIED_MAX_BYTES || check_iods(*oid, iods).is_err() {
                    return false;
                }
                let has_data = match std::mem::take(&mut is_placed) {
                    true => {
                        data.is_empty() && Item::all(&given).all(|item| runs.next().is_some_and(|run| item.fills(*run)))
                    }
                    false => Item::all(&given).map(Item::len).fold(0, u64::saturating_add) == data.len() as u64,
                };
                if !has_data || sums.is_some_and(|sums| sums.check_count(&given).is_err()) {
                    return false;
                }
            }
        }
    }
    writes.len() <= WRITES_MAX && runs.next().is_none()
}

/// The shard that a small write changes, and the dkey unless it changes all.
fn scope(write: &TxWrite) -> Option<(UnitOid, Option<&[u8]>)> {
    match write {
        TxWrite::Update { oid, dkey, .. } => Some((*oid, Some(dkey))),
        TxWrite::Punch { oid, dkeys, .. } => Some((*oid, dkeys.first().map(Vec::as_slice))),
        _ => None,
    }
}

fn are_independent(writes: &[TxWrite]) -> bool {
    let depends = |later: &TxWrite, earlier: &TxWrite| {
        let (Some((oid, dkey)), Some((other_oid, other_dkey))) = (scope(later), scope(earlier)) else { return false };
        oid == other_oid && (dkey == other_dkey || dkey.is_none() || other_dkey.is_none()) && !adds_to(later, earlier)
    };
    let changes = || writes.iter().filter(|write| scope(write).is_some());
    changes().enumerate().all(|(at, later)| !changes().take(at).any(|earlier| depends(later, earlier)))
}

/// Whether an update has no conditions on keys, and writes records of the same size to the array of an earlier one.
fn adds_to(later: &TxWrite, earlier: &TxWrite) -> bool {
    let (TxWrite::Update { flags, iods, .. }, TxWrite::Update { iods: others, .. }) = (later, earlier) else {
        return false;
    };
    let (one, other) = (&iods[0], &others[0]);
    flags & COND_ON_KEYS == 0
        && [one.kind, other.kind] == [IodKind::Array; 2]
        && (&one.akey, one.size) == (&other.akey, other.size)
}

fn check(state: &mut State, cont: &ContState, epoch: Hlc, write: &TxWrite) -> Result<()> {
    let (mem, format) = (&state.arena, state.format());
    match write {
        TxWrite::Update { oid, dkey, flags, iods, .. } => {
            let path = Path::cached(mem, &mut state.index, cont, DkeyName { oid: *oid, dkey }, epoch)?;
            path.check_conditions(mem, Flags(*flags), iods)?;
            let akey = path.akey(mem, &iods[0].akey)?;
            akey.map_or(Ok(()), |akey| check_akey(mem, format, &akey, Some(path.view), &iods[0]))
        }
        TxWrite::Punch { oid, dkeys, akeys, flags } => {
            let punch = Punch { oid: *oid, dkeys, akeys, flags: Flags(*flags) };
            punch.check()?;
            cont.cached_object(mem, *oid)?;
            punch.check_conditions(mem, cont, epoch)
        }
        _ => Ok(()),
    }
}
