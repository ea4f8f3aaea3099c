//! Applies the writes of a distributed transaction (DTX) on this target atomically.
//!
//! The writes of a list go into one transaction of the store in order. Each sees those before it, also where it
//! checks its conditions, and later ones hide earlier ones at the list's one epoch.
//!
//! Cost: the data is copied once, into the arena; trying copies none. It stays there whatever its size, each value and extent
//! in one piece, but for what the caller has put in its place before ([`crate::dtx::out_of_line`]).

use super::out_of_line::{OutOfLine, lengths};
use crate::index::container::ContState;
use crate::media::priority::Priority;
use crate::media::record::Version;
use crate::media::run::{Room, Run, Tier};
use crate::media::tx::Tx;
use crate::ops::locate::{check_conditions, locate};
use crate::ops::update::{Punch, Written, check_iods, insert};
use crate::store::Store;
use crate::types::Place;
use daos_common::flags::{COND_MASK, WITH_PUNCH};
use daos_common::{Der, Epoch, Iod, Result};
use daos_wire::tx::{TxWrite, with_data};
use std::collections::VecDeque;
use std::rc::Rc;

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
}

/// See [`crate::VosCont::apply_with`].
pub(crate) fn apply_with(
    inner: &Rc<Store>,
    cont: &Rc<ContState>,
    epoch: Epoch,
    writes: &[TxWrite],
    far: &mut OutOfLine,
) -> Result<()> {
    cont.check_alive()?;
    let mut state = inner.state.borrow_mut();
    let mut tx = Tx::begin(&mut state, if is_removal(writes) { Room::Punch } else { far.room })?;
    write_all(&mut tx, cont, epoch, writes, &mut far.runs, Aim::Write)?;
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
    epoch: Epoch,
    writes: &[TxWrite],
    far: &mut VecDeque<Run>,
    aim: Aim,
) -> Result<()> {
    check_numbers(writes)?;
    tx.note_epoch(epoch);
    let mut seq = tx.seq();
    let (mut of_next, mut placed, mut elsewhere) = (None, Placed::Nothing, false);
    for write in writes {
        let version = Version { epoch, seq };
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
                let mut data = Data { rest: data, placed, far, aim };
                let given = with_data(iods, elsewhere);
                of_next.map_or(Ok(()), |sums| sums.check_count(&given))?;
                if aim != Aim::WriteDecided && flags & COND_MASK != 0 {
                    let path = locate(tx, cont, *oid, dkey, epoch)?;
                    check_conditions(tx, &path, *oid, epoch, *flags, iods)?;
                }
                let places = &data.store(tx, &given)?;
                let written = Written { iods, places, sums: of_next, elsewhere, way: None };
                insert(tx, cont, *oid, dkey, version, written)?;
                seq += iods.len() as u64;
            }
            TxWrite::Punch { oid, dkeys, akeys, flags } => {
                let punch = Punch { oid: *oid, dkeys, akeys, flags: *flags };
                punch.check()?;
                if aim != Aim::WriteDecided {
                    punch.check_conditions(tx, cont, epoch)?;
                }
                punch.insert(tx, cont, version)?;
                seq += 1;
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
    rest: &'a [u8],
    placed: Placed,
    /// Where that is.
    far: &'a mut VecDeque<Run>,
    aim: Aim,
}

impl Data<'_> {
    /// Stores the data of sound descriptors in new space; the places in order.
    fn store(&mut self, tx: &mut Tx<'_>, iods: &[Iod]) -> Result<Vec<Place>> {
        let (given, mut places) = (self.rest.len(), Vec::with_capacity(iods.len()));
        for (len, header) in lengths(iods) {
            places.push(self.store_one(tx, len, header)?);
        }
        match self.rest.len() {
            0 => Ok(places),
            more => Err(Der::INVAL.err(format!("{given} bytes of data, {more} more than the descriptors say"))),
        }
    }

    fn store_one(&mut self, tx: &mut Tx<'_>, len: u64, header: u64) -> Result<Place> {
        let short = || Der::INVAL.err("less data than the descriptors say");
        let tier = tx.tier_of(len);
        if self.placed == Placed::All || (self.placed, tier) == (Placed::Far, Tier::Blob) {
            let header = if tier == Tier::Arena { header } else { 0 };
            let units = len.saturating_add(header).div_ceil(tier.unit());
            let run = self.far.pop_front_if(|run| (run.tier, run.units) == (tier, units)).ok_or_else(short)?;
            tx.adopt(run);
            let offset = run.unit * tier.unit() + header;
            if tier == Tier::Blob {
                return Ok(Place::Blob { offset, len });
            }
            // That of a prepared transaction is durable with its entry.
            if self.aim == Aim::Write {
                tx.note_leased(offset, len)?;
            }
            return Ok(Place::Arena { offset, len });
        }
        let len_here = usize::try_from(len).map_err(|_| short())?;
        let (head, tail) = self.rest.split_at_checked(len_here).ok_or_else(short)?;
        self.rest = tail;
        let offset = tx.alloc(len.checked_add(header).ok_or_else(short)?)? + header;
        if self.aim != Aim::Try {
            tx.write_new(offset, head)?;
        }
        Ok(Place::Arena { offset, len })
    }
}
