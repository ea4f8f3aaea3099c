//! The plan of a change outside any transaction: which protocol keeps its group's redundancy.
//!
//! | plan | chosen for | carried out by | RPCs of the client |
//! |---|---|---|---|
//! | [`Plan::Replicate`] | classes without an erasure code | [`super::send`] | 1 |
//! | [`Plan::Column`] | an update within one cell, in a healthy group of a compact container | [`super::column`] | 1 |
//! | [`Plan::Encode`] | all else | [`super::parity`] | 1, after a read of what it doesn't overwrite of its rows |
//!
//! The last two may rest on a guess about the dkey, which the leader checks. [`Learned`] takes its refusal, and the next plan is another.

use crate::tx::sets::Change;
use daos_common::{Iod, IodKind, flags};
use daos_erasure::{Cell, Stripes};
use daos_wire::tx::TxColumnRequest;

/// How a change is committed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Plan {
    /// Every shard gets the same change.
    Replicate,
    /// The data shard of this column updates itself and the parity shards.
    Column(u32),
    /// The client computes the parity, and every shard gets its part.
    Encode(RestOfRows),
}

/// How the client learns what else is in the rows that it writes in part.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum RestOfRows {
    /// It reads them, and the commit checks that they haven't changed.
    Read,
    /// They are empty, on the precondition that the dkey is absent.
    Absent,
}

/// How an object's class and its container protect it.
#[derive(Clone, Copy, Debug)]
pub(super) enum Protection {
    Replicas,
    /// Every shard knows all records.
    ClassicCode,
    /// A data shard need know only its column.
    CompactCode(Stripes),
}

/// The state of a redundancy group.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum GroupHealth {
    /// All shards are in service, and none moves.
    Whole,
    Degraded,
}

/// What is believed of the dkey.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Dkey {
    /// It is taken for new if the update begins at record 0.
    Unknown,
    /// A precondition that it is absent has failed, in this change or in an earlier one of the handle.
    Exists,
    /// A column update has found no array, so the dkey is taken for new.
    LacksArray,
    /// And then it wasn't: another writer has come first, or it has other akeys.
    ExistsAfterAll,
}

/// What earlier attempts have shown.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Learned {
    pub(super) dkey: Dkey,
    pub(super) avoids_column: bool,
}

/// Why an attempt has failed that can be made again.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Setback {
    /// A column update has found no array.
    NewArray,
    /// A column update isn't possible: the group has lost a shard or data, or the old data can't be read.
    NoColumnUpdate,
    /// The dkey wasn't absent.
    DkeyExists,
    /// Another write has changed the rows since they were read.
    Conflict,
}

impl Plan {
    pub(super) fn choose(protection: Protection, change: &Change, health: GroupHealth, learned: Learned) -> Plan {
        let is_likely_new =
            || learned.dkey == Dkey::LacksArray || (learned.dkey == Dkey::Unknown && writes_first(change));
        match protection {
            Protection::Replicas => Plan::Replicate,
            _ if is_likely_new() => Plan::Encode(RestOfRows::Absent),
            Protection::CompactCode(stripes) if health == GroupHealth::Whole && !learned.avoids_column => {
                only_cell(stripes, change).map_or(Plan::Encode(RestOfRows::Read), |cell| Plan::Column(cell.column))
            }
            _ => Plan::Encode(RestOfRows::Read),
        }
    }
}

impl Learned {
    pub(super) fn after(self, setback: Setback) -> Learned {
        match (setback, self.dkey) {
            (Setback::NoColumnUpdate, _) | (Setback::NewArray, Dkey::ExistsAfterAll) => {
                Learned { avoids_column: true, ..self }
            }
            (Setback::NewArray, _) => Learned { dkey: Dkey::LacksArray, ..self },
            (Setback::DkeyExists, Dkey::LacksArray) => Learned { dkey: Dkey::ExistsAfterAll, ..self },
            (Setback::DkeyExists, _) => Learned { dkey: Dkey::Exists, ..self },
            // A column update waits for others instead of restarting, and may be possible by now.
            (Setback::Conflict, _) => Learned { avoids_column: false, ..self },
        }
    }
}

/// Whether a change writes record 0 of an array.
fn writes_first(change: &Change) -> bool {
    let Change::Update { iods, .. } = change else { return false };
    iods.iter().any(|iod| iod.kind == IodKind::Array && iod.size != 0 && iod.recxs.iter().any(|recx| recx.idx == 0))
}

/// The cell that a change writes to, if a column update can carry it.
fn only_cell(stripes: Stripes, change: &Change) -> Option<Cell> {
    let Change::Update { iods, flags, .. } = change else { return None };
    let [iod @ Iod { kind: IodKind::Array, size: 1.., .. }] = &iods[..] else { return None };
    let suits = flags & flags::COND_ON_KEYS == 0 && iod.data_bytes().is_ok_and(|it| it <= TxColumnRequest::BYTES_MAX);
    stripes.cells(*iod.recxs.first()?).next().filter(|cell| suits && iod.recxs == [cell.recx])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tx::sets::Data;
    use daos_common::Recx;
    use daos_common::oclass::ObjectClass;

    const CELL: u64 = 128 << 10;
    const NOTHING: Learned = Learned { dkey: Dkey::Unknown, avoids_column: false };
    const READ: Plan = Plan::Encode(RestOfRows::Read);

    fn compact() -> Protection {
        Protection::CompactCode(Stripes::of(ObjectClass::from_name("EC_2P1G1").unwrap(), CELL).unwrap())
    }

    fn update(idx: u64, nr: u64) -> Change {
        let iod = Iod { akey: b"a".into(), kind: IodKind::Array, size: 1, recxs: vec![Recx { idx, nr }], flags: 0 };
        Change::Update { dkey: b"d".into(), flags: 0, iods: vec![iod].into(), data: Data::Copied(Vec::new()) }
    }

    /// Aim: class, extents and health each decide the first plan.
    #[test]
    fn first_plans() {
        for (protection, change, health, plan) in [
            (Protection::Replicas, update(0, 10), GroupHealth::Degraded, Plan::Replicate),
            (compact(), update(CELL + 5, 10), GroupHealth::Whole, Plan::Column(1)),
            (compact(), update(CELL + 5, 10), GroupHealth::Degraded, READ),
            (Protection::ClassicCode, update(CELL + 5, 10), GroupHealth::Whole, READ),
            (compact(), update(CELL - 5, 10), GroupHealth::Whole, READ),
            (compact(), update(5, TxColumnRequest::BYTES_MAX + 1), GroupHealth::Whole, READ),
            (compact(), update(0, 10), GroupHealth::Whole, Plan::Encode(RestOfRows::Absent)),
        ] {
            assert_eq!(Plan::choose(protection, &change, health, NOTHING), plan, "{protection:?}, {health:?}");
        }
    }

    /// The most attempts that can be refused before the plan is one without a guess.
    fn most_guesses(change: &Change, learned: Learned) -> usize {
        let setbacks: &[Setback] = match Plan::choose(compact(), change, GroupHealth::Whole, learned) {
            Plan::Column(_) => &[Setback::NewArray, Setback::NoColumnUpdate],
            Plan::Encode(RestOfRows::Absent) => &[Setback::DkeyExists],
            _ => &[],
        };
        setbacks.iter().map(|setback| 1 + most_guesses(change, learned.after(*setback))).max().unwrap_or(0)
    }

    /// Aim: whatever the leader answers, guessing ends.
    #[test]
    fn guesses_end() {
        assert_eq!([0, 5].map(|idx| most_guesses(&update(idx, 10), NOTHING)), [4, 3]);
    }
}
