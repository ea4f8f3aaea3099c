//! EC encoding: every commit carries the new parity of the rows that it changes.
//!
//! What a row of all columns holds after the commit is what the commit writes there, and for the rest what was there before: that
//! is read first, unless whole rows are written. So it is one more thing that the commit has read, and one that changes in
//! between restarts it.
//!
//! A plain update may have the precondition that its dkey is absent instead ([`super::plan`]).
//!
//! Missing parity counts as zeros. So the parity of rows that a punch leaves empty is punched too, and takes no space.
//!
//! Every shard of a group gets each such change: those of other columns without their data. So any whole shard knows the keys and
//! single values, and in a classic container all records. A compact one also has [column updates](super::column).

use super::plan::RestOfRows;
use super::staging::{Draft, Update};
use crate::container::handle::Container;
use crate::object::handle::{OPEN_RO, OPEN_SALVAGE, Object};
use crate::object::route::{Route, group_of};
use crate::object::split::{Akeys, Fetched};
use crate::runtime::context::Context;
use crate::runtime::memory::UserMemory;
use crate::tx::sets::{Change, Committing, Parity, Read, Write};
use crate::tx::view::View;
use daos_common::checksum::{Scheme, Sums};
use daos_common::head::{CELLS_AKEY, FIRST_DKEY};
use daos_common::oclass::ObjectClass;

use daos_common::{Der, Epoch, Iod, IodKind, Recx, Result, UnitOid, flags};
use daos_erasure::{Cell, Columns, Ranges, Rows, Settled, Stripes};
use daos_failpoints::fail_point;
use daos_wire::tx::{Precondition, ReadScope, TxWrite, with_data};
use smallvec::smallvec;
use std::collections::HashMap;
use std::rc::Rc;
use std::sync::Arc;

/// A shorter run of empty rows between others isn't worth an extent of its own.
const PUNCHED_MIN_BYTES: u64 = 1024;

/// What the writes do to one array, in order.
struct Array<'a> {
    object: Arc<Object>,
    route: Route,
    dkey: &'a [u8],
    akey: &'a [u8],
    /// Bytes of a record; 0: extents are only punched.
    size: u64,
    /// It was punched before: nothing older is left.
    is_new: bool,
    /// It has no record from this one on, which the commit checks.
    end: u64,
    puts: Vec<Put>,
}

struct Put {
    recx: Recx,
    /// Which write has its data, and where there; `None`: it is punched.
    data: Option<(usize, usize)>,
}

/// What was read for it.
struct Reads {
    epoch: Epoch,
    version: u32,
    reads: Vec<Read>,
    rest: RestOfRows,
}

/// What was read of the rest of some rows.
#[derive(Default)]
struct Stored {
    /// That of the cells, one behind the other; holes are zeros.
    data: Vec<u8>,
    /// The records that exist.
    present: Vec<Recx>,
}

/// Adds the parity of what is to be committed, and what it took to read for that.
///
/// # Errors
/// `TX_RESTART`: the pool map has changed since the first read, or the epoch's state is no longer kept; as [`Object::fetch`].
pub(super) async fn complete(
    context: &Rc<Context>,
    container: &Arc<Container>,
    work: &mut Committing,
    rest: RestOfRows,
) -> Result<()> {
    let is_coded = |write: &Write| ObjectClass::from_id(write.oid.class()).is_ok_and(ObjectClass::is_erasure);
    if !work.writes.iter().any(is_coded) {
        return Ok(());
    }
    let memory: Vec<UserMemory> = work.writes.iter().map(|write| write.change.memory()).collect();
    let mut reads = Reads { epoch: work.read_epoch, version: work.read_version, reads: Vec::new(), rest };
    let mut parity = Vec::new();
    for array in arrays(container, work)? {
        Box::pin(array.parity(context, &memory, &mut reads, &mut parity)).await?;
    }
    assert!(work.parity.is_empty(), "parity is made once for each attempt");
    work.parity = parity;
    work.reads.extend(reads.reads);
    (work.read_epoch, work.read_version) = (reads.epoch, reads.version);
    Ok(())
}

fn arrays<'a>(container: &Arc<Container>, work: &'a Committing) -> Result<Vec<Array<'a>>> {
    let (mut arrays, mut index_of, mut objects) = (Vec::<Array<'a>>::new(), HashMap::new(), HashMap::new());
    let mut punches: Vec<&Write> = Vec::new();
    for (number, write) in work.writes.iter().enumerate() {
        // Lost records count as zeros in the parity, and stay lost.
        let open = || Object::at(container, write.oid, OPEN_RO | OPEN_SALVAGE, work.layouts[&write.oid].clone());
        let object = objects.entry(write.oid).or_insert_with(open);
        if object.codec().is_none() {
            continue;
        }
        let Change::Update { dkey, iods, flags, .. } = &write.change else {
            for array in &mut arrays {
                if array.is_punched_by(write)? {
                    (array.puts, array.size, array.is_new) = (Vec::new(), 0, true);
                }
            }
            punches.push(write);
            continue;
        };
        let mut at = 0;
        for iod in iods {
            if iod.kind == IodKind::Single {
                at += iod.size as usize;
                continue;
            }
            let index = match index_of.get(&(write.oid, &dkey[..], &iod.akey[..])) {
                Some(index) => *index,
                None => {
                    let (object, route, puts) = (object.clone(), write.route, Vec::new());
                    let mut array = Array {
                        object,
                        route,
                        dkey,
                        akey: &iod.akey,
                        size: 0,
                        is_new: false,
                        end: end_by(*flags, dkey, iods),
                        puts,
                    };
                    for punch in &punches {
                        array.is_new |= array.is_punched_by(punch)?;
                    }
                    index_of.insert((write.oid, &dkey[..], &iod.akey[..]), arrays.len());
                    arrays.push(array);
                    arrays.len() - 1
                }
            };
            let array = &mut arrays[index];
            array.size = array.size.max(iod.size);
            for recx in &iod.recxs {
                array.puts.push(Put { recx: *recx, data: (iod.size != 0).then_some((number, at)) });
                at += (recx.nr * iod.size) as usize;
            }
        }
    }
    Ok(arrays)
}

impl Array<'_> {
    fn is_punched_by(&self, write: &Write) -> Result<bool> {
        let Change::Punch { dkeys, akeys, .. } = &write.change else { return Ok(false) };
        if write.oid != self.object.oid() {
            return Ok(false);
        }
        let layout = self.object.layout()?;
        Ok(match dkeys.is_empty() {
            true => group_of(&layout, write.route).0 == group_of(&layout, self.route).0,
            false => {
                dkeys.iter().any(|dkey| dkey == self.dkey)
                    && (akeys.is_empty() || akeys.iter().any(|akey| akey == self.akey))
            }
        })
    }

    fn iod(&self, size: u64, recxs: Vec<Recx>) -> Iod {
        Iod { akey: self.akey.into(), kind: IodKind::Array, size, recxs, flags: 0 }
    }

    async fn parity(
        &self,
        context: &Rc<Context>,
        memory: &[UserMemory],
        reads: &mut Reads,
        all: &mut Vec<Parity>,
    ) -> Result<()> {
        let Some(codec) = self.object.codec() else { return Ok(()) };
        let stripes = codec.stripes();
        let mut add = |iod: Iod, rows: Vec<Rows>| {
            let (oid, route, dkey) = (self.object.oid(), self.route, self.dkey.to_vec());
            all.push(Parity { oid, route, dkey, iod, rows });
        };
        let (mut rows, mut emptied) = (Ranges::default(), Ranges::default());
        for put in &self.puts {
            let mut rest = vec![put.recx];
            if put.data.is_none() {
                let whole = stripes.whole_rows(put.recx);
                emptied.add(whole.start, whole.end);
                rest = stripes.edges(put.recx);
            }
            let cells = rest.into_iter().flat_map(|recx| stripes.cells(recx));
            cells.for_each(|cell| rows.add(cell.row, cell.row + cell.recx.nr));
        }
        let (rows, emptied) = (rows.settle(), emptied.settle());
        if !emptied.is_empty() {
            add(self.iod(0, emptied.recxs()), vec![Rows::default(); stripes.parity() as usize]);
        }
        let size = match self.size {
            0 if rows.is_empty() || self.is_new => 0,
            0 => self.stored_size(context, reads).await?,
            size => size,
        };
        if size == 0 {
            return Ok(());
        }
        let mut missing = if self.is_new { Vec::new() } else { self.missing(stripes, &rows) };
        if reads.rest == RestOfRows::Absent && !missing.is_empty() {
            let scope = ReadScope::Presumed { dkey: self.dkey.into(), precondition: Precondition::Absent };
            reads.reads.push(Read { oid: self.object.oid(), route: self.route, scope });
            missing.clear();
        }
        let stored =
            if missing.is_empty() { Stored::default() } else { self.stored(context, size, &missing, reads).await? };
        let mut rows = rows;
        if self.puts.iter().any(|put| put.data.is_none()) {
            let empty = self.empty_rows(stripes, &rows, &stored.present, size);
            if !empty.is_empty() {
                add(self.iod(0, empty.recxs()), vec![Rows::default(); stripes.parity() as usize]);
                rows = ranges_of(rows.recxs().into_iter().flat_map(|some| empty.gaps(some)));
            }
            if rows.is_empty() {
                return Ok(());
            }
        }
        let mut columns = Columns::new(stripes, &rows, size);
        let mut old = &stored.data[..];
        for cell in &missing {
            let data = old.split_off(..(cell.recx.nr * size) as usize).expect("each missing cell was read");
            for part in rows.inside(Recx { idx: cell.row, nr: cell.recx.nr }) {
                let skipped = part.idx - cell.row;
                let kept = Cell { recx: Recx { idx: cell.recx.idx + skipped, nr: part.nr }, row: part.idx, ..*cell };
                columns.put(&kept, data[(skipped * size) as usize..][..(part.nr * size) as usize].into())?;
            }
        }
        assert!(old.is_empty(), "all that was read belongs to a missing cell");
        self.put_new(stripes, &rows, size, memory, &mut columns)?;
        add(self.iod(size, rows.recxs()), codec.parity(&columns.slices())?);
        Ok(())
    }

    /// Those of the rows that hold nothing afterwards, given the `present` records that aren't overwritten.
    fn empty_rows(&self, stripes: Stripes, rows: &Settled, present: &[Recx], size: u64) -> Settled {
        let written = self.puts.iter().filter(|put| put.data.is_some()).map(|put| &put.recx);
        let cells = written.chain(present).flat_map(|recx| stripes.cells(*recx));
        let used = ranges_of(cells.map(|cell| Recx { idx: cell.row, nr: cell.recx.nr }));
        let gaps = |some: Recx| used.gaps(some).filter(move |gap| *gap == some || gap.nr * size >= PUNCHED_MIN_BYTES);
        ranges_of(rows.recxs().into_iter().flat_map(gaps))
    }

    /// Puts the writes over the old contents of the rows, in their order.
    fn put_new<'m>(
        &self,
        stripes: Stripes,
        rows: &Settled,
        size: u64,
        memory: &'m [UserMemory],
        columns: &mut Columns<'m>,
    ) -> Result<()> {
        for Put { recx, data } in &self.puts {
            match data {
                Some((write, at)) => {
                    for cell in stripes.cells(*recx) {
                        let from = *at as u64 + (cell.recx.idx - recx.idx) * size;
                        columns.put(&cell, memory[*write].bytes(from, cell.recx.nr * size))?;
                    }
                }
                None => {
                    // Of a long one only what is in a row that also holds something else.
                    let inside = rows.iter().flat_map(|rows| {
                        (0..stripes.columns()).flat_map(move |column| stripes.in_column(column, rows.clone()))
                    });
                    for cell in inside.filter_map(|cell| part_of(&cell, recx)) {
                        columns.put(&cell, vec![0; (cell.recx.nr * size) as usize].into())?;
                    }
                }
            }
        }
        Ok(())
    }

    /// What may be in these rows and is not written, cell by cell.
    fn missing(&self, stripes: Stripes, rows: &Settled) -> Vec<Cell> {
        let mut written = Ranges::default();
        self.puts.iter().for_each(|put| written.add(put.recx.idx, put.recx.idx + put.recx.nr));
        let (written, mut missing) = (written.settle(), Vec::new());
        for rows in rows.iter() {
            for column in 0..stripes.columns() {
                for cell in stripes.in_column(column, rows.clone()).filter(|cell| cell.recx.idx < self.end) {
                    missing.extend(written.gaps(cell.recx).filter_map(|gap| part_of(&cell, &gap)));
                }
            }
        }
        missing
    }

    /// Bytes of a stored record; 0: there are none.
    async fn stored_size(&self, context: &Rc<Context>, reads: &mut Reads) -> Result<u64> {
        let recxs: Vec<Recx> = self.puts.iter().map(|put| put.recx).collect();
        let akeys = Akeys { iods: smallvec![self.iod(0, recxs)], rooms: smallvec![0], data: UserMemory::default() };
        Ok(self.read(context, akeys, Vec::new(), reads).await?.size)
    }

    async fn stored(&self, context: &Rc<Context>, size: u64, cells: &[Cell], reads: &mut Reads) -> Result<Stored> {
        let recxs: Vec<Recx> = cells.iter().map(|cell| cell.recx).collect();
        let mut old = vec![0; recxs.iter().map(|recx| recx.nr * size).sum::<u64>() as usize];
        let data = UserMemory::of_buffer(&mut old);
        let akeys = Akeys { iods: smallvec![self.iod(size, recxs.clone())], rooms: smallvec![data.len()], data };
        let present = self.read(context, akeys, recxs, reads).await?.present;
        fail_point!(RowsRead);
        Ok(Stored { data: old, present })
    }

    /// Reads at the commit's epoch, which the first read gives, and takes note of it.
    async fn read(&self, context: &Rc<Context>, akeys: Akeys, recxs: Vec<Recx>, reads: &mut Reads) -> Result<Fetched> {
        let version = self.object.container().pool.map_version();
        if reads.version != 0 && reads.version != version {
            return Err(Der::TX_RESTART.err("the pool map has changed since the transaction's first read"));
        }
        let view = View::from(reads.epoch);
        let (found, epoch) = self.object.send_fetch(context, &view, flags::IN_TRANSACTION, self.dkey, &akeys).await?;
        (reads.epoch, reads.version) = (epoch, version);
        let scope = ReadScope::Akey { dkey: self.dkey.to_vec(), akey: self.akey.to_vec(), recxs };
        reads.reads.push(Read { oid: self.object.oid(), route: self.route, scope });
        Ok(found.into_iter().next().unwrap_or_default())
    }
}

/// Where an array ends by the condition of an append, which so needn't read what is behind.
fn end_by(flags: u64, dkey: &[u8], iods: &[Iod]) -> u64 {
    match iods {
        [iod] if flags & flags::AT_END != 0 && dkey == FIRST_DKEY && iod.akey[..] == *CELLS_AKEY => {
            iod.recxs.first().map_or(u64::MAX, |first| first.idx)
        }
        _ => u64::MAX,
    }
}

fn ranges_of(extents: impl Iterator<Item = Recx>) -> Settled {
    let mut ranges = Ranges::default();
    extents.for_each(|recx| ranges.add(recx.idx, recx.idx + recx.nr));
    ranges.settle()
}

/// The part of a cell that is in an extent.
fn part_of(cell: &Cell, recx: &Recx) -> Option<Cell> {
    let (lo, end) = (cell.recx.idx.max(recx.idx), (cell.recx.idx + cell.recx.nr).min(recx.idx + recx.nr));
    let row = cell.row + lo.saturating_sub(cell.recx.idx);
    (lo < end).then(|| Cell { recx: Recx { idx: lo, nr: end - lo }, row, ..*cell })
}

/// A shard of a group, and how its data is to be summed.
#[derive(Clone, Copy)]
pub(crate) struct ShardPart {
    pub(crate) oid: UnitOid,
    /// Its number in the group.
    pub(crate) index: u32,
    pub(crate) stripes: Stripes,
    pub(crate) scheme: Option<Scheme>,
}

impl ShardPart {
    /// What the shard gets of an update with all its data.
    ///
    /// # Errors
    /// `INVAL`: less data than the descriptors say.
    pub(crate) fn of_update(&self, update: &Update<'_>, draft: &mut Draft) -> Result<()> {
        let (mut singles, mut own, mut data, mut at) = (UserMemory::default(), Vec::new(), UserMemory::default(), 0);
        for iod in update.iods.iter().filter(|iod| iod.size != 0) {
            if iod.kind == IodKind::Single {
                singles.extend(&update.data.slice(at, iod.size));
                at += iod.size;
                continue;
            }
            let mut recxs = Vec::new();
            for cell in iod.recxs.iter().flat_map(|recx| self.stripes.cells(*recx)) {
                if cell.column == self.index {
                    recxs.push(cell.recx);
                    data.extend(&update.data.slice(at, cell.recx.nr * iod.size));
                }
                at += cell.recx.nr * iod.size;
            }
            if !recxs.is_empty() {
                own.push(Iod { recxs, ..iod.clone() });
            }
        }
        self.put(&Update { elsewhere: true, data: &singles, ..*update }, draft)?;
        match own.is_empty() {
            true => Ok(()),
            false => {
                self.put(&Update { flags: update.flags & flags::WITH_PUNCH, iods: &own, data: &data, ..*update }, draft)
            }
        }
    }

    /// What the shard gets of new parity; nothing unless it has some.
    ///
    /// # Errors
    /// Never in practice.
    pub(crate) fn of_parity(&self, parity: &Parity, flags: u64, draft: &mut Draft) -> Result<()> {
        let rows = self.index.checked_sub(self.stripes.columns()).and_then(|index| parity.rows.get(index as usize));
        let Some(rows) = rows else { return Ok(()) };
        let (oid, iods, data) = (self.oid.parity(), std::slice::from_ref(&parity.iod), &UserMemory::of_bytes(rows));
        self.put(&Update { oid, dkey: &parity.dkey, flags, iods, elsewhere: false, data }, draft)
    }

    /// What the shard gets of a punch.
    pub(crate) fn of_punch(&self, punch: TxWrite, writes: &mut Vec<TxWrite>) {
        if let TxWrite::Punch { oid, dkeys, akeys, .. } = &punch
            && self.index >= self.stripes.columns()
        {
            let (oid, dkeys, akeys) = (oid.parity(), dkeys.clone(), akeys.clone());
            writes.push(TxWrite::Punch { oid, dkeys, akeys, flags: 0 });
        }
        writes.push(punch);
    }

    fn put(&self, update: &Update<'_>, draft: &mut Draft) -> Result<()> {
        let (iods, data) = (with_data(update.iods, update.elsewhere), update.data.as_slices(update.data.len()));
        draft.add(update, self.scheme.map(|scheme| Sums::of(scheme, &iods, &data)).transpose()?);
        Ok(())
    }
}
