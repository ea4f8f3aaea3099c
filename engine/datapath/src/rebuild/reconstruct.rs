//! EC reconstruction: computes a lost shard of an erasure-coded object from the others in its redundancy group.
//!
//! Any intact shard lists the changes and their epochs, and each is replayed here. Its data is decoded from the same rows of *k* other
//! shards at that epoch, or, where those are aggregated already, at the next epoch that is kept: no read can see a state in between.

use super::source::TIMEOUT;
use crate::shard::pool_shard::{Opened, PoolShard};
use crate::xstream::state::Target;
use daos_common::checksum::Sums;
use daos_common::placement::{Layout, ShardPlace};
use daos_common::{Der, Epoch, Iod, IodKind, Iods, Recx, Result, UnitOid};
use daos_erasure::{Codec, Ranges, Stripes};
use daos_fabric::Reply;
use daos_wire as wire;
use daos_wire::Opcode;
use daos_wire::rebuild::{RebuildCellsReply, RebuildCellsRequest, RebuildChange, RebuildCont};
use daos_wire::tx::{TxTarget, TxWrite, with_data};
use futures_util::future::try_join_all;
use std::ops::Range;
use std::rc::Rc;

/// Makes a shard from others.
pub(super) struct Reconstruction<'a> {
    target: &'a Rc<Target>,
    shard: &'a Rc<PoolShard>,
    opened: &'a Opened,
    cont: &'a RebuildCont,
    map_version: u32,
    own: UnitOid,
    /// Number of the own shard in its group.
    index: u32,
    codec: Codec,
    /// Others that are whole, as many as there are columns, with their numbers in the group.
    others: Vec<(u32, ShardPlace)>,
}

/// What others have in some rows of an array.
struct Rows {
    /// Bytes of a record; 0: none has any.
    size: u64,
    data: Vec<(u32, Found)>,
}

/// What one of them has.
enum Found {
    /// All rows, as it answered.
    Answered(Reply),
    /// The same where the array doesn't exist, or ends before.
    Rebuilt(Vec<u8>),
}

impl Found {
    fn bytes(&self) -> &[u8] {
        match self {
            Found::Answered(reply) => reply.payload(),
            Found::Rebuilt(bytes) => bytes,
        }
    }
}

impl<'a> Reconstruction<'a> {
    /// Of a shard that is rebuilt by a map, of which `layout` follows.
    ///
    /// # Errors
    /// `INPROGRESS`: too few others are whole.
    pub(super) fn new(
        (target, shard): (&'a Rc<Target>, &'a Rc<PoolShard>),
        (cont, opened): (&'a RebuildCont, &'a Opened),
        own: UnitOid,
        stripes: Stripes,
        layout: &Layout,
    ) -> Result<Reconstruction<'a>> {
        let size = layout.group_size.max(1);
        let index = own.place() % size;
        let is_whole = |(number, place): &(u32, &ShardPlace)| *number != index && !place.failed && !place.rebuilding;
        let others = (0..).zip(layout.group(own.place() / size)).filter(is_whole);
        let others: Vec<_> = others.map(|(number, place)| (number, *place)).take(stripes.columns() as usize).collect();
        if others.len() < stripes.columns() as usize {
            let (oid, there) = (own.oid, others.len());
            let text = format!("object {oid}: {there} other shards are whole; it takes {}", stripes.columns());
            return Err(Der::INPROGRESS.err(text));
        }
        let (map_version, codec) = (layout.version, Codec::new(stripes));
        Ok(Reconstruction { target, shard, opened, cont, map_version, own, index, codec, others })
    }

    fn is_parity(&self) -> bool {
        self.index >= self.codec.stripes().columns()
    }

    /// What this shard has to write for a change that another tells of.
    ///
    /// # Errors
    /// What the others answer.
    pub(super) async fn own(&self, change: RebuildChange) -> Result<RebuildChange> {
        let RebuildChange { epoch, writes } = change;
        let mut own = Vec::with_capacity(writes.len());
        for write in writes {
            match write {
                TxWrite::Sums(_) | TxWrite::Elsewhere | TxWrite::OutOfLine | TxWrite::Staged(_) => {}
                TxWrite::Punch { dkeys, akeys, .. } => {
                    if self.is_parity() {
                        let (oid, dkeys, akeys) = (self.own.parity(), dkeys.clone(), akeys.clone());
                        own.push(TxWrite::Punch { oid, dkeys, akeys, flags: 0 });
                    }
                    own.push(TxWrite::Punch { oid: self.own, dkeys, akeys, flags: 0 });
                }
                TxWrite::Update { dkey, iods, data, .. } => {
                    let has_records = |iod: &Iod| iod.kind == IodKind::Array;
                    if !iods.iter().any(has_records) {
                        self.put(self.own, &dkey, iods, data, false, &mut own)?;
                        continue;
                    }
                    // One change is of one akey.
                    self.put(self.own, &dkey, iods.clone(), Vec::new(), true, &mut own)?;
                    for iod in iods {
                        match self.is_parity() {
                            true => self.parity(epoch, &dkey, &iod, &mut own).await?,
                            false => self.column(epoch, &dkey, &iod, &mut own).await?,
                        }
                    }
                }
            }
        }
        Ok(RebuildChange { epoch, writes: own })
    }

    /// The records of the own column.
    async fn column(&self, epoch: Epoch, dkey: &[u8], iod: &Iod, own: &mut Vec<TxWrite>) -> Result<()> {
        if iod.size == 0 {
            return Ok(());
        }
        let cells = iod.recxs.iter().flat_map(|recx| self.codec.stripes().cells(*recx));
        let cells: Vec<_> = cells.filter(|cell| cell.column == self.index).collect();
        if cells.is_empty() {
            return Ok(());
        }
        let rows: Vec<Range<u64>> = cells.iter().map(|cell| cell.row..cell.row + cell.recx.nr).collect();
        let data = self.restore(self.read(epoch, dkey, iod, &rows).await?)?;
        let iod = Iod { recxs: cells.iter().map(|cell| cell.recx).collect(), ..iod.clone() };
        self.put(self.own, dkey, vec![iod].into(), data, false, own)
    }

    /// The parity of all rows that a change is in.
    async fn parity(&self, epoch: Epoch, dkey: &[u8], iod: &Iod, own: &mut Vec<TxWrite>) -> Result<()> {
        let (stripes, mut rows, mut emptied) = (self.codec.stripes(), Ranges::default(), Ranges::default());
        for recx in &iod.recxs {
            let mut rest = vec![*recx];
            if iod.size == 0 {
                let whole = stripes.whole_rows(*recx);
                emptied.add(whole.start, whole.end);
                rest = stripes.edges(*recx);
            }
            let cells = rest.into_iter().flat_map(|recx| stripes.cells(recx));
            cells.for_each(|cell| rows.add(cell.row, cell.row + cell.recx.nr));
        }
        let rows = rows.settle();
        let ranges: Vec<Range<u64>> = rows.iter().collect();
        let mut size = iod.size;
        if size == 0 && !rows.is_empty() {
            size = self.read(epoch, dkey, iod, &ranges).await?.size;
        }
        if size == 0 {
            rows.iter().for_each(|rows| emptied.add(rows.start, rows.end));
        }
        let emptied = emptied.settle();
        if !emptied.is_empty() {
            let iod = Iod { size: 0, recxs: emptied.recxs(), ..iod.clone() };
            self.put(self.own.parity(), dkey, vec![iod].into(), Vec::new(), false, own)?;
        }
        if size == 0 || rows.is_empty() {
            return Ok(());
        }
        let iod = Iod { size, recxs: rows.recxs(), ..iod.clone() };
        let data = self.restore(self.read(epoch, dkey, &iod, &ranges).await?)?;
        self.put(self.own.parity(), dkey, vec![iod].into(), data, false, own)
    }

    fn restore(&self, rows: Rows) -> Result<Vec<u8>> {
        let others: Vec<(u32, &[u8])> = rows.data.iter().map(|(index, data)| (*index, data.bytes())).collect();
        self.codec.restore(self.index, &others).map(Vec::from)
    }

    fn put(
        &self,
        oid: UnitOid,
        dkey: &[u8],
        iods: Iods,
        data: Vec<u8>,
        elsewhere: bool,
        own: &mut Vec<TxWrite>,
    ) -> Result<()> {
        own.extend(elsewhere.then_some(TxWrite::Elsewhere));
        if let Some(scheme) = self.cont.scheme {
            own.push(TxWrite::Sums(Sums::of(scheme, &with_data(&iods, elsewhere), &[&data])?));
        }
        own.push(TxWrite::Update { oid, dkey: dkey.into(), flags: 0, iods, data });
        Ok(())
    }

    /// What the others have in some rows at an epoch, or at the next one that all of them have kept.
    async fn read(&self, epoch: Epoch, dkey: &[u8], iod: &Iod, rows: &[Range<u64>]) -> Result<Rows> {
        let (stripes, mut at) = (self.codec.stripes(), epoch);
        loop {
            let answers = self.others.iter().map(|(index, place)| async move {
                let recxs = match *index < stripes.columns() {
                    true => {
                        rows.iter().flat_map(|rows| stripes.in_column(*index, rows.clone())).map(|it| it.recx).collect()
                    }
                    false => rows.iter().map(|rows| Recx { idx: rows.start, nr: rows.end - rows.start }).collect(),
                };
                let oid = UnitOid { shard: place.shard, ..self.own };
                let oid = if *index < stripes.columns() { oid } else { oid.parity() };
                let (pool, cont, map_version) = (self.shard.pool, self.cont.cont, self.map_version);
                let (dkey, iod) = (dkey.to_vec(), Iod { recxs, ..iod.clone() });
                let body = wire::encode(&RebuildCellsRequest { pool, cont, map_version, oid, dkey, iod, epoch: at })?;
                let to = TxTarget { rank: place.rank, target: place.index };
                let reply = self.target.peers.call(to, Opcode::RebuildCells, &body, &[], TIMEOUT).await?;
                let answer: RebuildCellsReply = wire::decode(reply.message.body())?;
                Ok::<_, daos_common::Error>((*index, answer, reply))
            });
            let answers = try_join_all(answers).await?;
            let kept = answers.iter().map(|(_, answer, _)| answer.epoch).max().unwrap_or(at);
            if at != epoch {
                // Here, too, nothing in between is to be read.
                let merged = answers.iter().map(|(_, answer, _)| answer.aggregated_to).max().unwrap_or(0);
                let _room = self.shard.store()?.admit(0).await?;
                self.opened.vos.conflicts().note_aggregated(merged)?;
            }
            if kept == at {
                let size = answers.iter().map(|(_, answer, _)| answer.size).max().unwrap_or(0);
                let wanted = rows.iter().map(|rows| rows.end - rows.start).sum::<u64>() * iod.size;
                let data = answers.into_iter().map(|(index, _, reply)| {
                    if reply.payload().len() as u64 == wanted {
                        return (index, Found::Answered(reply));
                    }
                    let mut data = reply.payload().to_vec();
                    data.resize(wanted as usize, 0);
                    (index, Found::Rebuilt(data))
                });
                return Ok(Rows { size, data: data.collect() });
            }
            at = kept;
        }
    }
}
