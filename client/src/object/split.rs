//! Request splitting: cuts an update or a fetch that exceeds the limits of one RPC (`daos_wire::object`).
//!
//! It is cut between akeys, between extents, and inside an extent between records. A single value is never cut.
//!
//! | operation | what holds when it is split |
//! |---|---|
//! | fetch | all of it is the state of one epoch |
//! | update in a transaction | as any other: all or nothing when it commits |
//! | update with conditions | all or nothing: it becomes a transaction, with the limits of one |
//! | other update | its parts are written in order, each atomically; after an error or a crash the first ones may stand |

use super::handle::Object;
use super::route::{Route, changes_by_transaction};
use crate::runtime::memory::UserMemory;
use daos_common::{Der, Iod, IodKind, Iods, Recx, Result};
use daos_wire::object::{DATA_MAX_BYTES, IODS_MAX, RECXS_MAX};
use daos_wire::tx::PARTS_MAX_BYTES;
use smallvec::SmallVec;

/// What one request may hold.
pub(crate) struct Limits {
    iods: usize,
    recxs: usize,
    bytes: u64,
    /// It goes to one target.
    pub(crate) is_one_target: bool,
    /// Records of a stripe, if the object is erasure-coded: pieces end with one if they can.
    stripe: u64,
}

impl Limits {
    /// What an update of an object may hold. One of what several targets have is a transaction, in which its data is once for each.
    ///
    /// # Errors
    /// As [`Object::layout`].
    pub(crate) fn of_updates(object: &Object, route: Route, iods: &[Iod]) -> Result<Limits> {
        match changes_by_transaction(&*object.borrow_layout()?, object.oid(), route) {
            true => Limits::of_transaction(object, iods),
            false => Ok(REQUEST),
        }
    }

    /// What an update of an object may hold if it is a transaction.
    ///
    /// # Errors
    /// As [`Object::layout`].
    pub(crate) fn of_transaction(object: &Object, iods: &[Iod]) -> Result<Limits> {
        let has_singles = iods.iter().any(|iod| iod.kind == IodKind::Single);
        let layout = object.borrow_layout()?;
        // Each shard may be on its way to another target. Coded data is there once, with at most as much parity, single values in
        // every shard.
        let stripe = object.codec().map_or(1, |codec| codec.stripes().records());
        let most = 2 * if stripe > 1 && !has_singles { 2 } else { layout.group_size };
        let recxs = (RECXS_MAX / most as usize).max(1);
        Ok(Limits { iods: IODS_MAX, recxs, bytes: REPLICAS_MAX_BYTES / u64::from(most), is_one_target: false, stripe })
    }

    /// Whether an operation goes in one request.
    pub(crate) fn hold(&self, akeys: &Akeys) -> bool {
        let recxs: usize = akeys.iods.iter().map(|iod| iod.recxs.len()).sum();
        self.allow(akeys.iods.len(), recxs, akeys.data.len())
    }

    /// Whether one request may have so many descriptors, extents and bytes.
    pub(crate) fn allow(&self, iods: usize, recxs: usize, bytes: u64) -> bool {
        iods <= self.iods && recxs <= self.recxs && bytes <= self.bytes
    }

    /// Limits for an update whose stored form keeps these, although each extent may bring two more blocks of that size.
    pub(crate) fn before_framing(&self, block_bytes: u64) -> Limits {
        let recxs = (self.bytes / 5 / block_bytes).max(1) as usize;
        Limits { iods: self.iods / 2, recxs, bytes: self.bytes / 3, is_one_target: false, stripe: block_bytes }
    }

    /// Cuts an operation into pieces in order.
    pub(crate) fn cut(&self, akeys: &Akeys) -> Vec<Piece> {
        let mut pieces = vec![Piece::default()];
        for (index, (iod, room)) in akeys.iods.iter().zip(&akeys.rooms).enumerate() {
            match iod.kind {
                IodKind::Single => self.piece_for(&mut pieces, index, 0, *room).add(iod, Vec::new(), *room),
                IodKind::Array => self.cut_array(&mut pieces, index, iod, *room),
            }
        }
        let mut at = 0;
        for piece in &mut pieces {
            piece.akeys.data = akeys.data.slice(at, piece.bytes);
            at += piece.bytes;
        }
        pieces
    }

    fn cut_array(&self, pieces: &mut Vec<Piece>, index: usize, iod: &Iod, room: u64) {
        let record = if room == 0 { 0 } else { iod.size };
        let (mut left, mut done) = (iod.recxs.iter().copied(), 0);
        let mut next = left.next();
        while next.is_some() {
            let piece = self.piece_for(pieces, index, done, record);
            // A record that is larger than a request goes alone, for the target to refuse.
            let least = u64::from(piece.akeys.iods.is_empty());
            let fit = self.bytes.saturating_sub(piece.bytes).checked_div(record).unwrap_or(u64::MAX).max(least);
            let (mut recxs, mut records) = (Vec::new(), 0);
            while let Some(recx) = next.filter(|_| piece.recxs + recxs.len() < self.recxs && records < fit) {
                let mut nr = recx.nr.min(fit - records);
                if nr < recx.nr {
                    // Else both pieces have to read what is in the rest of the stripe.
                    let end = (recx.idx + nr) / self.stripe * self.stripe;
                    nr = if end > recx.idx { end - recx.idx } else { nr };
                }
                recxs.push(Recx { idx: recx.idx, nr });
                records += nr;
                next = match recx.nr - nr {
                    0 => left.next(),
                    rest => Some(Recx { idx: recx.idx + nr, nr: rest }),
                };
            }
            let bytes = records.saturating_mul(record);
            piece.add(iod, recxs, bytes);
            done += bytes;
        }
    }

    /// The piece that the next part of an akey goes to: the last one, if it has room for `bytes` more.
    fn piece_for<'a>(&self, pieces: &'a mut Vec<Piece>, first: usize, before: u64, bytes: u64) -> &'a mut Piece {
        let fits = |last: &Piece| {
            let room = last.bytes.saturating_add(bytes) <= self.bytes;
            let iods = last.akeys.iods.len();
            iods == 0 || (iods < self.iods && last.recxs < self.recxs && room)
        };
        if !pieces.last().is_some_and(fits) {
            pieces.push(Piece { first, before, ..Piece::default() });
        }
        let last = pieces.len() - 1;
        &mut pieces[last]
    }
}

/// What a target takes.
pub(crate) const REQUEST: Limits =
    Limits { iods: IODS_MAX, recxs: RECXS_MAX, bytes: DATA_MAX_BYTES, is_one_target: true, stripe: 1 };

/// Data for all replicas in one change; the rest of what a transaction may hold is for descriptors.
const REPLICAS_MAX_BYTES: u64 = PARTS_MAX_BYTES as u64 / 4 * 3;

/// Akeys of one dkey with the memory of their data.
#[derive(Default)]
pub(crate) struct Akeys {
    pub(crate) iods: Iods,
    /// Bytes of each one's data.
    pub(crate) rooms: SmallVec<[u64; 1]>,
    /// The data of all, one behind the other.
    pub(crate) data: UserMemory,
}

impl Akeys {
    /// Takes the first bytes of `memory[i]` for the data of `iods[i]`: as many as `room` tells, given how many there are.
    ///
    /// # Errors
    /// What `room` answers.
    pub(crate) fn new(iods: Iods, memory: &[UserMemory], room: impl Fn(&Iod, u64) -> Result<u64>) -> Result<Akeys> {
        let (mut rooms, mut data) = (SmallVec::with_capacity(iods.len()), UserMemory::default());
        for (index, iod) in iods.iter().enumerate() {
            let given = memory.get(index).map_or(0, UserMemory::len);
            let room = room(iod, given).map_err(|error| error.at(format_args!("akey {index}")))?;
            if room > 0 {
                data.extend_by(&memory[index], room);
            }
            rooms.push(room);
        }
        Ok(Akeys { iods, rooms, data })
    }

    /// The memory of each one's data.
    pub(crate) fn memory_of_each(&self) -> Vec<UserMemory> {
        let mut end = 0;
        let next = |room: &u64| {
            end += room;
            self.data.slice(end - room, *room)
        };
        self.rooms.iter().map(next).collect()
    }

    /// Checks the descriptors as a target would, for those that it never sees.
    ///
    /// # Errors
    /// `INVAL`.
    pub(crate) fn check(&self) -> Result<()> {
        let is_sound = |iod: &Iod| match iod.kind {
            IodKind::Single => iod.recxs.is_empty(),
            IodKind::Array => iod.recxs.iter().all(|recx| recx.nr > 0 && recx.idx.checked_add(recx.nr).is_some()),
        };
        match !self.iods.is_empty() && self.iods.iter().all(is_sound) {
            true => Ok(()),
            false => {
                Err(Der::INVAL
                    .err("no I/O descriptor, or extents that are empty, overflow, or stand with a single value"))
            }
        }
    }

    /// Whether records of an array are to be read.
    pub(crate) fn wants_records(&self) -> bool {
        self.iods.iter().zip(&self.rooms).any(|(iod, room)| iod.kind == IodKind::Array && *room > 0)
    }

    /// Whether there is an array whose records' size the caller doesn't know, though it wants them.
    pub(crate) fn lacks_sizes(&self) -> bool {
        let mut akeys = self.iods.iter().zip(&self.rooms);
        akeys.any(|(iod, room)| iod.kind == IodKind::Array && iod.size == 0 && *room > 0)
    }
}

/// What of an operation goes in one request.
#[derive(Default)]
pub(crate) struct Piece {
    pub(crate) akeys: Akeys,
    /// Which akey of the operation the first one is; the others follow it.
    first: usize,
    /// Bytes of that akey's data in the pieces before.
    before: u64,
    recxs: usize,
    bytes: u64,
}

impl Piece {
    fn add(&mut self, iod: &Iod, recxs: Vec<Recx>, room: u64) {
        self.recxs += recxs.len();
        self.bytes += room;
        let (akey, kind, size, flags) = (iod.akey.clone(), iod.kind, iod.size, iod.flags);
        self.akeys.iods.push(Iod { akey, kind, size, recxs, flags });
        self.akeys.rooms.push(room);
    }

    /// Adds what a fetch of this piece found to what those of the pieces before found.
    pub(crate) fn join(&self, found: Vec<Fetched>, all: &mut Vec<Fetched>) {
        for (number, part) in found.into_iter().enumerate() {
            let before = if number == 0 { self.before } else { 0 };
            match all.get_mut(self.first + number) {
                None => all.push(part),
                Some(whole) => {
                    whole.size = whole.size.max(part.size);
                    if part.covered_bytes > 0 {
                        whole.covered_bytes = before + part.covered_bytes;
                    }
                    whole.present.extend(part.present);
                }
            }
        }
    }
}

/// What a fetch found for one iod.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Fetched {
    /// Record size (array) or size of the value (single); 0 when nothing is there.
    pub size: u64,
    /// Bytes of the memory up to the end of the last data; holes before it count, holes behind it do not.
    pub covered_bytes: u64,
    /// Parts of the requested extents that hold data, in the order of the request. Empty for a single value.
    pub present: Vec<Recx>,
    /// With the first akey, what the flags `WITH_END` and `WITH_HEAD` ask for.
    pub summary: daos_wire::object::Summary,
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn akey() -> impl Strategy<Value = Iod> {
        let recxs = prop::collection::vec((1u64..9, 0u64..3), 1..9).prop_map(|runs| {
            let mut at = 0;
            let place = |(nr, gap)| {
                let recx = Recx { idx: at + gap, nr };
                at = recx.idx + nr;
                recx
            };
            runs.into_iter().map(place).collect::<Vec<_>>()
        });
        (prop::option::of(recxs), 1u64..4).prop_map(|(recxs, size)| match recxs {
            Some(recxs) => Iod { akey: b"a".into(), kind: IodKind::Array, size, recxs, flags: 0 },
            None => Iod { akey: b"s".into(), kind: IodKind::Single, size, recxs: Vec::new(), flags: 0 },
        })
    }

    /// Every record: its akey's number, its index, the bytes of its data.
    fn records(akeys: &Akeys, first: usize) -> Vec<(usize, u64, Vec<u8>)> {
        let data = akeys.data.as_slices(akeys.data.len()).concat();
        let cells = akeys.iods.iter().enumerate().flat_map(|(number, iod)| {
            let single = (iod.kind == IodKind::Single).then_some(Recx { idx: 0, nr: 1 });
            let recxs = iod.recxs.iter().copied().chain(single);
            recxs.flat_map(|recx| recx.idx..recx.idx + recx.nr).map(move |cell| (first + number, cell, iod.size))
        });
        let mut rest = data.as_slice();
        let records = cells.map(|(akey, cell, size)| {
            let (record, behind) = rest.split_at(size as usize);
            rest = behind;
            (akey, cell, record.to_vec())
        });
        let records = records.collect();
        assert!(rest.is_empty());
        records
    }

    proptest! {
        /// Aim: pieces hold every record once, in order, with its own memory; none is larger than a request; what
        /// they find is joined to what the whole would.
        #[test]
        fn pieces_are_the_operation(
            iods in prop::collection::vec(akey(), 1..6), most in 1usize..5, recxs in 1usize..5, bytes in 4u64..20,
        ) {
            let rooms: SmallVec<[u64; 1]> = iods.iter().map(|iod| iod.data_bytes().unwrap()).collect();
            let mut buffer: Vec<u8> = (0..rooms.iter().sum()).map(|at: u64| at as u8).collect();
            let akeys = Akeys { iods: iods.into(), rooms, data: UserMemory::of_buffer(&mut buffer) };
            let limits = Limits { iods: most, recxs, bytes, is_one_target: true, stripe: 1 };
            let (mut all, mut joined) = (Vec::new(), Vec::new());
            for piece in limits.cut(&akeys) {
                prop_assert!(limits.hold(&piece.akeys));
                all.extend(records(&piece.akeys, piece.first));
                let found = piece.akeys.iods.iter().zip(&piece.akeys.rooms).map(|(iod, room)| Fetched { summary: Default::default(),
                    size: iod.size, covered_bytes: *room, present: iod.recxs.clone(),
                });
                piece.join(found.collect(), &mut joined);
            }
            prop_assert_eq!(all, records(&akeys, 0));
            prop_assert_eq!(joined.iter().map(|found| found.covered_bytes).collect::<Vec<_>>(), akeys.rooms.to_vec());
            prop_assert!(joined.iter().zip(&akeys.iods).all(|(found, iod)| found.size == iod.size));
            let whole = Limits { iods: 100, recxs: 100, bytes: 1000, is_one_target: true, stripe: 1 }.cut(&akeys);
            prop_assert!(whole.len() == 1 && whole[0].akeys.iods == akeys.iods);
        }
    }
}
