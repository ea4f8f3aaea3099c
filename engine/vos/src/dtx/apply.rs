//! Applies the writes of a distributed transaction (DTX) on this target atomically.
//!
//! The writes of a list go into one transaction of the store in order. Each sees those before it, also where it
//! checks its conditions, and later ones hide earlier ones at the list's one epoch.
//!
//! Cost: the data is copied once, into the arena; trying copies none. It stays there whatever its size,
//! but for what the caller has put in its place before ([`crate::dtx::out_of_line`]).

use super::out_of_line::OutOfLine;
use crate::index::checksums::Given;
use crate::index::container::ContState;
use crate::media::address::Addr;
use crate::media::priority::Priority;
use crate::media::run::{Room, Run, Tier};
use crate::media::tx::{State, Tx};
use crate::media::version::Hlc;
use crate::ops::insert::{Insertion, check_iods};
use crate::ops::locate::{DkeyName, Flags, Path};
use crate::ops::placement::Item;
use crate::ops::punch::Punch;
use crate::ops::times::Origin;
use crate::types::Place;
use daos_common::checksum::Sums;
use daos_common::flags::{COND_MASK, WITH_PUNCH};
use daos_common::{Der, Error, Iod, Result};
use daos_wire::tx::{TxWrite, with_data};
use std::collections::VecDeque;

/// Descriptors and punches of one list: each needs a number in its version, which has 16 bits for it.
pub(crate) const NUMBERS: u64 = 1 << 16;

/// What a list of writes is put into a transaction for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Aim {
    /// To see whether it can be carried out; the transaction is not committed, so no data is copied.
    Try,
    /// To carry it out if its conditions hold.
    Write,
    /// To carry it out: its conditions held when it was prepared, and its keys are locked since.
    WriteDecided,
    /// To copy versions of another shard.
    Rebuild,
}

/// See [`crate::VosCont::apply_with`].
pub(crate) fn apply_with(
    state: &mut State,
    cont: &ContState,
    epoch: Hlc,
    writes: &[TxWrite],
    far: &mut OutOfLine,
) -> Result<()> {
    let aim = if far.origin == Origin::Rebuild { Aim::Rebuild } else { Aim::Write };
    let mut tx = Tx::begin(state, if is_removal(writes) { Room::Punch } else { far.room() })?;
    write_all(&mut tx, cont, epoch, writes, &mut far.runs, aim)?;
    tx.commit()
}

/// Whether the writes are a removal: punches, and the small updates that go with them.
pub fn is_removal(writes: &[TxWrite]) -> bool {
    writes.iter().all(|write| !matches!(write, TxWrite::Update { flags, .. } if flags & WITH_PUNCH == 0))
}

/// The space that a transaction of these writes may take.
pub(crate) fn room_for(writes: &[TxWrite]) -> Room {
    Priority::of_writes(writes).into()
}

/// Puts all writes into a transaction, which takes over the runs of `far` that they have data in.
///
/// # Errors
/// As [`VosCont::apply`]; the transaction is to be dropped then.
pub(crate) fn write_all(
    tx: &mut Tx<'_>,
    cont: &ContState,
    epoch: Hlc,
    writes: &[TxWrite],
    far: &mut VecDeque<Run>,
    aim: Aim,
) -> Result<()> {
    check_numbers(writes)?;
    tx.note_epoch(epoch);
    let (mut version, origin) = (tx.version(epoch), if aim == Aim::Rebuild { Origin::Rebuild } else { Origin::Client });
    let (mut of_next, mut placed, mut elsewhere) = (None, Placed::Nothing, false);
    for write in writes {
        match write {
            TxWrite::Sums(sums) => {
                of_next = Some(sums);
                continue;
            }
            TxWrite::OutOfLine => {
                placed = Placed::Far;
                continue;
            }
            TxWrite::Staged(_) => {
                placed = Placed::All;
                continue;
            }
            TxWrite::Elsewhere => {
                elsewhere = true;
                continue;
            }
            TxWrite::Update { oid, dkey, flags, iods, data } => {
                check_iods(*oid, iods)?;
                let name = DkeyName { oid: *oid, dkey };
                let given = with_data(iods, elsewhere);
                of_next.map_or(Ok(()), |sums| sums.check_count(&given))?;
                if aim != Aim::WriteDecided && flags & COND_MASK != 0 {
                    Path::for_conditions(tx, cont, name, epoch, Flags(*flags))?.check_conditions(
                        tx,
                        Flags(*flags),
                        iods,
                    )?;
                }
                let places = &Data { inline: data, far, sums: of_next, aim, places: Vec::with_capacity(given.len()) }
                    .store(tx, &given, placed)?;
                Insertion { name, version, origin, places, sums: of_next.map(Given::new), elsewhere }
                    .run(tx, cont, iods, None)?;
                version = version.plus(iods.len());
            }
            TxWrite::Punch { oid, dkeys, akeys, flags } => {
                let punch = Punch { oid: *oid, dkeys, akeys, flags: Flags(*flags) };
                punch.check()?;
                if aim != Aim::WriteDecided {
                    punch.check_conditions(tx, cont, epoch)?;
                }
                punch.insert(tx, cont, version, origin)?;
                version = version.plus(1);
            }
        }
        (of_next, placed, elsewhere) = (None, Placed::Nothing, false);
    }
    Ok(())
}

fn check_numbers(writes: &[TxWrite]) -> Result<()> {
    let numbers = writes.iter().map(|write| match write {
        TxWrite::Update { iods, .. } => iods.len() as u64,
        TxWrite::Punch { .. } => 1,
        TxWrite::Sums(_) | TxWrite::OutOfLine | TxWrite::Elsewhere | TxWrite::Staged(_) => 0,
    });
    match numbers.sum() {
        0..=NUMBERS => Ok(()),
        count => Err(Der::INVAL
            .err(format!("a transaction of {count} descriptors and punches on one target; at most {NUMBERS}"))),
    }
}

/// What of an update's data is in its place already.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Placed {
    Nothing,
    /// What belongs on the data tier.
    Far,
    All,
}

/// The data of an update that is yet to be stored.
struct Data<'a> {
    /// What has come with it.
    inline: &'a [u8],
    /// The runs that have the rest.
    far: &'a mut VecDeque<Run>,
    sums: Option<&'a Sums>,
    aim: Aim,
    places: Vec<Place>,
}

fn too_short() -> Error {
    Der::INVAL.err("less data than the descriptors say")
}

impl Data<'_> {
    /// Stores the data of checked descriptors, and returns its places in order.
    fn store(mut self, tx: &mut Tx<'_>, iods: &[Iod], placed: Placed) -> Result<Vec<Place>> {
        let given = self.inline.len();
        let inline_max = match placed {
            Placed::Nothing => u64::MAX,
            Placed::Far => self.largest_inline(iods),
            Placed::All => 0,
        };
        for item in Item::all(iods) {
            if item.len() <= inline_max { self.copy(tx, item)? } else { self.adopt(tx, item)? }
        }
        match self.inline.len() {
            0 => Ok(self.places),
            more => Err(Der::INVAL.err(format!("{given} bytes of data, {more} more than the descriptors say"))),
        }
    }

    /// The smallest items are the inline ones. The threshold doesn't tell which: an upgrade may have moved it since the prepare.
    fn largest_inline(&self, iods: &[Iod]) -> u64 {
        if self.inline.is_empty() {
            return 0;
        }
        let (mut lengths, mut total) = (Vec::from_iter(Item::all(iods).map(Item::len)), 0u64);
        lengths.sort_unstable();
        let is_last = |len: &u64| {
            total = total.saturating_add(*len);
            total >= self.inline.len() as u64
        };
        lengths.into_iter().find(is_last).unwrap_or(u64::MAX)
    }

    /// Takes over the run of an item, or those of its halves.
    fn adopt(&mut self, tx: &mut Tx<'_>, item: Item) -> Result<()> {
        let Some(run) = self.far.pop_front_if(|run| item.fills(*run)) else {
            return item.halves(self.sums).ok_or_else(too_short)?.into_iter().try_for_each(|half| self.adopt(tx, half));
        };
        tx.adopt(run);
        self.places.push(item.place_in(run));
        match (item.place_in(run), self.aim) {
            // That of a prepared transaction is durable with its entry.
            (Place::Arena { offset, len }, Aim::Write | Aim::Rebuild) => tx.note_leased(offset, len),
            _ => Ok(()),
        }
    }

    /// Copies an item into the arena, in parts if no free run is long enough.
    fn copy(&mut self, tx: &mut Tx<'_>, item: Item) -> Result<()> {
        let (bytes, rest) = self.inline.split_at_checked(item.len() as usize).ok_or_else(too_short)?;
        let place = match tx.alloc(item.allocation(Tier::Arena)) {
            Ok(at) => item.place_in(at.run(item.len())),
            Err(full) => {
                return item.halves(self.sums).ok_or(full)?.into_iter().try_for_each(|half| self.copy(tx, half));
            }
        };
        self.inline = rest;
        self.places.push(place);
        match place {
            Place::Arena { offset, .. } if self.aim != Aim::Try => tx.write_new(Addr::decode(offset)?, bytes),
            _ => Ok(()),
        }
    }
}
