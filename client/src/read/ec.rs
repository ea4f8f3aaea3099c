//! EC read: fetches the cells of an erasure-coded array from the shards that hold them, or reconstructs them (degraded read).
//!
//! The group is first asked which records exist, and for the single values. That gives the epoch at which all cells are then
//! read. A read within one cell goes straight to its shard, in one RPC.
//!
//! If a shard is lost, silent or lacks its data, the same rows are read from *k* other shards of its group and decoded.

use crate::object::handle::{Object, Whom};
use crate::object::route::{Route, group_of, is_damage};
use crate::object::split::{Akeys, Fetched};
use crate::rpc::retry::{Retry, is_passing};
use crate::runtime::context::Context;
use crate::runtime::memory::UserMemory;
use crate::tx::transaction::RESTARTS_MAX;
use crate::tx::view::View;
use daos_common::{Der, Epoch, Error, Iod, IodKind, Recx, Result, flags};
use daos_erasure::{Cell, Codec};
use futures_util::future::{join, join_all};
use std::rc::Rc;

/// A part of an array that lies in one cell.
#[derive(Clone, Copy)]
struct Part {
    /// Which akey.
    akey: usize,
    cell: Cell,
    /// Where it goes in the caller's memory.
    at: u64,
}

/// What the parts of one column are read from.
struct Column<'a> {
    object: &'a Object,
    codec: &'a Codec,
    /// First shard of the group.
    first: u32,
    column: u32,
    epoch: Epoch,
    dkey: &'a [u8],
    akeys: &'a Akeys,
    /// Bytes of a record, by akey.
    sizes: &'a [u64],
    parts: Vec<Part>,
}

/// A fetch from an erasure-coded object.
pub(crate) struct EcFetch<'a> {
    pub(crate) object: &'a Object,
    pub(crate) context: &'a Rc<Context>,
    pub(crate) codec: &'a Codec,
    pub(crate) view: &'a View,
    pub(crate) flags: u64,
    pub(crate) dkey: &'a [u8],
    pub(crate) akeys: &'a Akeys,
}

impl EcFetch<'_> {
    /// Reads the data, and tells the epoch that it read.
    ///
    /// # Errors
    /// As [`Object::fetch`]; `DATA_LOSS`: too few shards have what was written.
    pub(crate) async fn run(&self) -> Result<(Vec<Fetched>, Epoch)> {
        let EcFetch { object, context, codec, view, flags, dkey, akeys } = *self;
        if let Some(column) = only_column(codec, flags, akeys) {
            let whom = self.shard_of(column)?;
            let flags = if object.has_column_updates() { flags & !flags::WITH_END } else { flags };
            match object.fetch_shard(context, view, flags | flags::HERE, whom, dkey, akeys).await {
                Err(error) if can_be_made_up_for(&error) => tracing::debug!("{error}; others are asked"),
                outcome => return outcome,
            }
        }
        let (mut retry, mut restarts) = (Retry::new(context), 0);
        loop {
            match self.fetch_each_cell().await {
                // Its state was merged with later ones before all was read.
                Err(error) if error.code() == Der::TX_RESTART && matches!(view, View::Newest) => {
                    restarts += 1;
                    if restarts == RESTARTS_MAX {
                        let text = format!("object {}: no epoch is kept for as long as this fetch takes", object.oid());
                        return Err(Der::TIMEDOUT.err(text));
                    }
                }
                Err(error) if is_passing(error.code()) => {
                    Box::pin(object.container().await_targets(context, &mut retry, error)).await?;
                }
                outcome => return outcome,
            }
        }
    }

    fn shard_of(&self, column: u32) -> Result<Whom> {
        let EcFetch { object, dkey, .. } = *self;
        let (layout, route) = (object.layout()?, object.route(dkey)?);
        let shard = group_of(&layout, route).0 * layout.group_size + column;
        Ok(Whom::shard(shard))
    }

    async fn fetch_each_cell(&self) -> Result<(Vec<Fetched>, Epoch)> {
        let EcFetch { object, context, codec, view, flags, dkey, akeys } = *self;
        let route = object.route(dkey)?;
        let (mut known, mut at) = (Akeys { iods: akeys.iods.clone(), ..Akeys::default() }, 0);
        for (iod, room) in akeys.iods.iter().zip(&akeys.rooms) {
            let own = if iod.kind == IodKind::Single { *room } else { 0 };
            known.data.extend(&akeys.data.slice(at, own));
            known.rooms.push(own);
            at += room;
        }
        let (mut found, epoch) = object.fetch_known(context, view, flags, dkey, &known).await?;
        let mut columns = vec![Vec::new(); codec.stripes().columns() as usize];
        let mut start = 0;
        for (akey, ((iod, room), found)) in akeys.iods.iter().zip(&akeys.rooms).zip(&mut found).enumerate() {
            if iod.kind == IodKind::Array && *room > 0 {
                let wanted =
                    iod.recxs.iter().map(|recx| recx.nr.saturating_mul(found.size)).fold(0, u64::saturating_add);
                if wanted > *room {
                    return Err(Der::REC2BIG.err(format!("{wanted} bytes of data for a room of {room}")));
                }
                for (recx, offset) in placed(iod, &found.present, found.size) {
                    found.covered_bytes = found.covered_bytes.max(offset + recx.nr * found.size);
                    for cell in codec.stripes().cells(recx) {
                        let at = start + offset + (cell.recx.idx - recx.idx) * found.size;
                        columns[cell.column as usize].push(Part { akey, cell, at });
                    }
                }
            }
            start += room;
        }
        let sizes: Vec<u64> = found.iter().map(|found| found.size).collect();
        let layout = object.layout()?;
        let first = group_of(&layout, route).0 * layout.group_size;
        let columns = columns.into_iter().zip(0..).filter(|(parts, _)| !parts.is_empty()).map(|(parts, column)| {
            let sizes = sizes.as_slice();
            Column { object, codec, first, column, epoch, dkey, akeys, sizes, parts }
        });
        read_all(context, &columns.collect::<Vec<_>>()).await?;
        Ok((found, epoch))
    }
}

/// The column that all of a fetch lies in, if it is of one array with records of a known size.
fn only_column(codec: &Codec, flags: u64, akeys: &Akeys) -> Option<u32> {
    let [Iod { kind: IodKind::Array, size: 1.., recxs, flags: own, .. }] = akeys.iods.as_slice() else { return None };
    let [recx] = recxs.as_slice() else { return None };
    let cell = codec.stripes().cells(*recx).next()?;
    ((flags | own) & flags::COND_MASK == 0 && cell.recx == *recx).then_some(cell.column)
}

/// Whether others can answer in the place of a shard.
fn can_be_made_up_for(error: &Error) -> bool {
    is_passing(error.code()) || is_damage(error) || error.code() == Der::DATA_LOSS
}

/// The present parts of an array's extents, each with its offset among the bytes of all.
fn placed<'a>(iod: &'a Iod, present: &'a [Recx], size: u64) -> impl Iterator<Item = (Recx, u64)> + 'a {
    let (mut before, mut present) = (0u64, present.iter().copied().peekable());
    iod.recxs.iter().flat_map(move |recx| {
        let (start, end) = (before, recx.idx + recx.nr);
        before = before.saturating_add(recx.nr);
        let mut inside = Vec::new();
        while let Some(part) = present.next_if(|part| part.idx >= recx.idx && part.idx < end) {
            let nr = part.nr.min(end - part.idx);
            inside.push((Recx { nr, ..part }, (start + part.idx - recx.idx).saturating_mul(size)));
        }
        inside
    })
}

/// Reads columns. What shards that are out of service have follows from the others, most of which are read anyway.
async fn read_all(context: &Rc<Context>, columns: &[Column<'_>]) -> Result<()> {
    let (mut lost, mut unread): (Vec<_>, Vec<_>) = columns.iter().partition(|column| column.is_lost(context));
    let (mut there, mut own_errors) = (Vec::new(), Vec::new());
    loop {
        let at_hand: Vec<&Column> = there.iter().chain(&unread).copied().collect();
        let reads = join_all(unread.iter().map(|column| column.read(context)));
        let others = join_all(lost.iter().map(|column| column.ask_others(context, &at_hand)));
        let (reads, others) = join(reads, others).await;
        let mut silent = Vec::new();
        for (column, read) in unread.drain(..).zip(reads) {
            match read {
                Err(error) if can_be_made_up_for(&error) => {
                    let (oid, shard) = (column.object.oid(), column.first + column.column);
                    tracing::debug!("object {oid}: shard {shard} is made up for: {error}");
                    silent.push(column);
                    own_errors.push((column.column, error));
                }
                outcome => outcome?,
            }
        }
        if silent.is_empty() {
            return lost.iter().zip(others).try_for_each(|(column, others)| {
                let own = own_errors.iter().find(|(of, _)| *of == column.column).map(|(_, error)| error);
                column.make_up(&others.map_err(|error| column.verdict(own, error))?)
            });
        }
        there = at_hand.into_iter().filter(|column| silent.iter().all(|it| it.column != column.column)).collect();
        lost.extend(silent);
    }
}

/// What a column is made from: as many others as there are columns.
struct Others<'a> {
    /// They are in the caller's memory.
    at_hand: Vec<&'a Column<'a>>,
    /// They were asked for the same rows: number in the group, data of all parts.
    asked: Vec<(u32, Vec<u8>)>,
}

impl Column<'_> {
    /// Whether its shard can't be read.
    fn is_lost(&self, context: &Rc<Context>) -> bool {
        let place =
            self.object.layout().ok().and_then(|it| it.shards.get((self.first + self.column) as usize).copied());
        place.is_some_and(|it| it.failed || it.rebuilding || context.silent_ranks().contains(&it.rank))
    }

    /// The error of a column that neither its own shard nor the others have given: a passing one if waiting may help.
    fn verdict(&self, own: Option<&Error>, of_others: Error) -> Error {
        let lacks_others = || {
            self.object.layout().is_ok_and(|layout| {
                let group = layout.group(self.first / layout.group_size);
                group.iter().filter(|place| !place.failed).count() <= layout.needed as usize
            })
        };
        match own {
            Some(own) if is_passing(own.code()) && is_damage(&of_others) => own.clone(),
            Some(own) if is_damage(own) && lacks_others() => own.clone(),
            _ => of_others,
        }
    }

    async fn read(&self, context: &Rc<Context>) -> Result<()> {
        self.read_from(context, self.first + self.column, |part| Some(part.cell.recx), self.memory(), true).await
    }

    fn memory(&self) -> UserMemory {
        let mut memory = UserMemory::default();
        self.parts.iter().for_each(|part| memory.extend(&self.akeys.data.slice(part.at, self.bytes(part))));
        memory
    }

    fn bytes(&self, part: &Part) -> u64 {
        part.cell.recx.nr * self.sizes[part.akey]
    }

    /// Reads for each part the records that `which` says of a shard; it must have them if they are `its_own`.
    async fn read_from(
        &self,
        context: &Rc<Context>,
        shard: u32,
        which: impl Fn(&Part) -> Option<Recx>,
        data: UserMemory,
        its_own: bool,
    ) -> Result<()> {
        let (mut iods, mut rooms) = (Vec::<Iod>::new(), Vec::new());
        let (mut last, mut records) = (None, 0);
        for part in &self.parts {
            let recx = which(part).ok_or_else(|| Der::INVAL.err("a record behind the last possible one"))?;
            if last != Some(part.akey) {
                let (akey, size) = (self.akeys.iods[part.akey].akey.clone(), self.sizes[part.akey]);
                iods.push(Iod { akey, kind: IodKind::Array, size, recxs: Vec::new(), flags: 0 });
                rooms.push(0);
                last = Some(part.akey);
            }
            if let (Some(iod), Some(room)) = (iods.last_mut(), rooms.last_mut()) {
                iod.recxs.push(recx);
                *room += recx.nr * iod.size;
                records += recx.nr;
            }
        }
        let of_parity = shard - self.first >= self.codec.stripes().columns();
        let whom = Whom { route: Route::Shard(shard), of_parity, has_substitute: true };
        let (view, akeys) = (View::At(self.epoch), Akeys { iods: iods.into(), rooms: rooms.into(), data });
        // The wanted records are known not to be lost. Lost ones in the same rows count as zeros in the parity.
        let (found, _) =
            self.object.fetch_shard(context, &view, flags::HERE | flags::SALVAGE, whom, self.dkey, &akeys).await?;
        let present: u64 = found.iter().flat_map(|found| &found.present).map(|recx| recx.nr).sum();
        if its_own && present != records {
            let (oid, lacking) = (self.object.oid(), records - present.min(records));
            return Err(Der::DATA_LOSS.err(format!("object {oid}: shard {shard} lacks {lacking} of {records} records")));
        }
        Ok(())
    }

    /// Where in the caller's memory the rows of a part are that another column has, if they are all read.
    fn at_hand(&self, part: &Part, other: &Column) -> Option<u64> {
        let rows = part.cell.row..part.cell.row + part.cell.recx.nr;
        let wanted = self.codec.stripes().in_column(other.column, rows).next()?.recx;
        let behind = other.parts.partition_point(|it| (it.akey, it.cell.recx.idx) <= (part.akey, wanted.idx));
        // Extents may stand in any order; then it isn't found, and asked for.
        let Part { cell: Cell { recx, .. }, akey, at } = *other.parts.get(behind.checked_sub(1)?)?;
        let is_inside = recx.idx <= wanted.idx && wanted.idx + wanted.nr <= recx.idx + recx.nr;
        (akey == part.akey && is_inside && wanted.nr == part.cell.recx.nr)
            .then(|| at + (wanted.idx - recx.idx) * self.sizes[akey])
    }

    /// Asks others of the group for what is in the rows of the parts, unless enough of them are at hand.
    async fn ask_others<'a>(&self, context: &Rc<Context>, at_hand: &[&'a Column<'a>]) -> Result<Others<'a>> {
        let (stripes, object) = (self.codec.stripes(), self.object);
        let bytes = self.parts.iter().map(|part| self.bytes(part)).sum::<u64>() as usize;
        let layout = object.layout()?;
        let silent = context.silent_ranks();
        let has_all = |other: &&&Column| self.parts.iter().all(|part| self.at_hand(part, other).is_some());
        let at_hand: Vec<_> = at_hand.iter().filter(has_all).copied().collect();
        let group = layout.group(self.first / layout.group_size);
        let mut able: Vec<u32> = (0..)
            .zip(group)
            .filter(|(index, place)| *index != self.column && !place.failed && !place.rebuilding)
            .filter(|(index, _)| at_hand.iter().all(|other| other.column != *index))
            .map(|(index, place)| (silent.contains(&place.rank), index))
            .collect::<std::collections::BTreeSet<_>>()
            .into_iter()
            .map(|(_, index)| index)
            .rev()
            .collect();
        let (mut asked, mut last) = (Vec::new(), None);
        while at_hand.len() + asked.len() < stripes.columns() as usize {
            let lacking = stripes.columns() as usize - at_hand.len() - asked.len();
            if able.len() < lacking {
                let text =
                    format!("object {}: too few shards to read shard {} from", object.oid(), self.first + self.column);
                return Err(last.unwrap_or_else(|| Der::UNREACH.err(text)));
            }
            let next = able.split_off(able.len() - lacking);
            let reads = next.into_iter().map(|index| async move {
                let mut buffer = vec![0; bytes];
                let data = UserMemory::of_buffer(&mut buffer);
                let which = |part: &Part| match index < stripes.columns() {
                    true => stripes.in_column(index, part.cell.row..part.cell.row + part.cell.recx.nr).next(),
                    false => Some(Cell { recx: Recx { idx: part.cell.row, ..part.cell.recx }, ..part.cell }),
                };
                let which = |part: &Part| which(part).map(|cell| cell.recx);
                let read = self.read_from(context, self.first + index, which, data, false).await;
                read.map(|()| (index, buffer))
            });
            for read in join_all(reads).await {
                match read {
                    Ok(found) => asked.push(found),
                    // One that may answer later is worth another attempt.
                    Err(error) if can_be_made_up_for(&error) => {
                        last = last.filter(|last: &Error| is_passing(last.code())).or(Some(error))
                    }
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(Others { at_hand, asked })
    }

    /// Makes the parts from what others of the group have in their rows.
    fn make_up(&self, others: &Others) -> Result<()> {
        let numbers =
            others.at_hand.iter().map(|other| other.column).chain(others.asked.iter().map(|(index, _)| *index));
        let (way, mut from) = (self.codec.way_to(self.column, &numbers.collect::<Vec<u32>>())?, 0);
        for part in &self.parts {
            let len = self.bytes(part);
            let mut read = Vec::with_capacity(others.at_hand.len());
            for other in &others.at_hand {
                let at = self.at_hand(part, other).ok_or_else(|| Der::INVAL.err("a part that was to be at hand"))?;
                read.push(self.akeys.data.slice(at, len));
            }
            let read = read.iter().map(UserMemory::in_one_piece).collect::<Result<Vec<_>>>()?;
            let asked = others.asked.iter().map(|(_, rows)| &rows[from..from + len as usize]);
            let rows: Vec<&[u8]> = read.iter().map(|rows| &**rows).chain(asked).collect();
            self.akeys.data.write_at(part.at, &way.make(&rows)?);
            from += len as usize;
        }
        Ok(())
    }
}
