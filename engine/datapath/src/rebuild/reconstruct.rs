//! EC reconstruction: computes a lost shard of an erasure-coded object from the others in its redundancy group.
//!
//! Any intact shard lists the changes and their epochs, and each is replayed here. Its data is decoded from the same rows of *k* other
//! shards at that epoch, or, where those are aggregated already, at the next epoch that is kept: no read can see a state in between.
//!
//! Where shards are damaged, each chunk is decoded from those that are sound there. One that has too few is [poisoned](poison).

use crate::repair::group::{GroupReader, Records};
use crate::repair::poison;
use crate::shard::pool_shard::PoolShard;
use crate::xstream::state::Target;
use daos_common::Recx;
use daos_common::checksum::Sums;
use daos_common::placement::{Layout, ShardPlace};
use daos_common::{Der, Epoch, Iod, IodKind, Iods, Result, UnitOid};
use daos_erasure::{Codec, Ranges, Stripes};
use daos_wire::rebuild::{RebuildChange, RebuildCont};
use daos_wire::tx::{TxWrite, with_data};
use std::cell::Cell;
use std::rc::Rc;

/// Shorter runs of zeros in parity aren't worth an extent of their own.
const PUNCHED_MIN_BYTES: u64 = 1024;

/// Makes a shard from others.
pub(super) struct Reconstruction<'a> {
    target: &'a Rc<Target>,
    shard: &'a Rc<PoolShard>,
    cont: &'a RebuildCont,
    map_version: u32,
    own: UnitOid,
    /// Number of the own shard in its group.
    index: u32,
    codec: Codec,
    /// Others that are whole, at least as many as there are columns.
    pub(super) others: Vec<ShardPlace>,
    /// Parity is made [afterwards](Reconstruction::parity_of), when the changes of all columns are here.
    pub(super) defers_parity: bool,
    /// The newest epoch whose state was taken for an earlier one's.
    pub(super) skipped_to: Cell<Epoch>,
    /// How far the others had aggregated then. The caller stores that: a decode isn't always polled, so it must not wait for the WAL.
    pub(super) aggregated_to: Cell<Epoch>,
}

impl<'a> Reconstruction<'a> {
    /// Of a shard that is rebuilt by a map, of which `layout` follows.
    ///
    /// # Errors
    /// `INPROGRESS`: too few others are whole.
    pub(super) fn new(
        (target, shard): (&'a Rc<Target>, &'a Rc<PoolShard>),
        cont: &'a RebuildCont,
        own: UnitOid,
        stripes: Stripes,
        layout: &Layout,
    ) -> Result<Reconstruction<'a>> {
        let size = layout.group_size.max(1);
        let index = own.place() % size;
        let is_whole = |place: &&ShardPlace| place.shard != own.place() && !place.failed && !place.rebuilding;
        let others: Vec<_> = layout.group(own.place() / size).iter().filter(is_whole).copied().collect();
        if others.len() < stripes.columns() as usize {
            let (oid, there) = (own.oid, others.len());
            let text = format!("object {oid}: {there} other shards are whole; it takes {}", stripes.columns());
            return Err(Der::INPROGRESS.err(text));
        }
        let (map_version, codec) = (layout.version, Codec::new(stripes));
        Ok(Reconstruction {
            target,
            shard,
            cont,
            map_version,
            own,
            index,
            codec,
            others,
            defers_parity: false,
            skipped_to: Cell::new(0),
            aggregated_to: Cell::new(0),
        })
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
        let (mut own, mut sums) = (Vec::with_capacity(writes.len()), None);
        for write in writes {
            match write {
                TxWrite::Sums(_) => sums = Some(write),
                TxWrite::Elsewhere | TxWrite::OutOfLine | TxWrite::Staged(_) => {}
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
                        // With the source's checksums: it may be poisoned.
                        own.extend(sums.take());
                        own.push(TxWrite::Update { oid: self.own, dkey, flags: 0, iods, data });
                        continue;
                    }
                    // One change is of one akey.
                    self.put(self.own, &dkey, iods.clone(), true, &mut own)?;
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
        let iod = Iod { recxs: cells.iter().map(|cell| cell.recx).collect(), ..iod.clone() };
        self.put_decoded(self.own, epoch, dkey, iod, own).await
    }

    /// The parity of all rows that a change is in.
    async fn parity(&self, epoch: Epoch, dkey: &[u8], iod: &Iod, own: &mut Vec<TxWrite>) -> Result<()> {
        let (mut rows, mut emptied) = (Ranges::default(), Ranges::default());
        for whole in iod.recxs.iter().filter(|_| iod.size == 0).map(|recx| self.codec.stripes().whole_rows(*recx)) {
            emptied.add(whole.start, whole.end);
        }
        self.rows_of(iod).filter(|_| !self.defers_parity).for_each(|it| rows.add(it.idx, it.idx + it.nr));
        self.put_parity((epoch, dkey, iod), rows, emptied, own).await
    }

    /// The rows whose parity a change alters, cell by cell, without those that it punches whole.
    pub(super) fn rows_of(&self, iod: &Iod) -> impl Iterator<Item = Recx> {
        let stripes = self.codec.stripes();
        let rest =
            iod.recxs.iter().flat_map(move |recx| if iod.size == 0 { stripes.edges(*recx) } else { vec![*recx] });
        rest.flat_map(move |recx| stripes.cells(recx)).map(|cell| Recx { idx: cell.row, ..cell.recx })
    }

    /// The deferred parity of some rows of a change.
    ///
    /// # Errors
    /// What the others answer.
    pub(super) async fn parity_of(&self, epoch: Epoch, dkey: &[u8], iod: &Iod, rows: Ranges) -> Result<RebuildChange> {
        let mut writes = Vec::new();
        self.put_parity((epoch, dkey, iod), rows, Ranges::default(), &mut writes).await?;
        Ok(RebuildChange { epoch, writes })
    }

    async fn put_parity(
        &self,
        (epoch, dkey, iod): (Epoch, &[u8], &Iod),
        rows: Ranges,
        mut emptied: Ranges,
        own: &mut Vec<TxWrite>,
    ) -> Result<()> {
        let rows = rows.settle();
        let mut size = iod.size;
        if size == 0 && !rows.is_empty() {
            size = self.decode(self.own.parity(), epoch, dkey, &Iod { recxs: rows.recxs(), ..iod.clone() }).await?.size;
        }
        if size == 0 {
            rows.iter().for_each(|rows| emptied.add(rows.start, rows.end));
        }
        let emptied = emptied.settle();
        if !emptied.is_empty() {
            let iod = Iod { size: 0, recxs: emptied.recxs(), ..iod.clone() };
            self.put(self.own.parity(), dkey, vec![iod].into(), false, own)?;
        }
        if size == 0 || rows.is_empty() {
            return Ok(());
        }
        let is_punch = iod.size == 0;
        let iod = Iod { size, recxs: rows.recxs(), ..iod.clone() };
        self.put_decoded(self.own.parity(), epoch, dkey, iod, own).await?;
        if is_punch { self.punch_zeros(dkey, own) } else { Ok(()) }
    }

    /// Adds a punch of the zeros in the parity that was added last, so that aggregation frees them. Missing parity counts as zeros.
    fn punch_zeros(&self, dkey: &[u8], own: &mut Vec<TxWrite>) -> Result<()> {
        let Some(TxWrite::Update { iods, data, .. }) = own.last() else { unreachable!("parity was just added") };
        // Poisoned chunks must stay unreadable.
        if matches!(&own[..], [.., TxWrite::Sums(sums), _] if sums.verify(iods, data).is_err()) {
            return Ok(());
        }
        let iod = &iods[0];
        let rows = iod.recxs.iter().flat_map(|recx| recx.idx..recx.idx + recx.nr);
        let mut zeros = Ranges::default();
        for (row, record) in rows.zip(data.chunks(iod.size as usize)) {
            if record.iter().all(|byte| *byte == 0) {
                zeros.add(row, row + 1);
            }
        }
        let mut recxs = zeros.settle().recxs();
        recxs.retain(|run| run.nr * iod.size >= PUNCHED_MIN_BYTES);
        if recxs.is_empty() {
            return Ok(());
        }
        let punch = Iod { size: 0, recxs, ..iod.clone() };
        self.put(self.own.parity(), dkey, vec![punch].into(), false, own)
    }

    /// Adds an update that has no data here.
    fn put(&self, oid: UnitOid, dkey: &[u8], iods: Iods, elsewhere: bool, own: &mut Vec<TxWrite>) -> Result<()> {
        own.extend(elsewhere.then_some(TxWrite::Elsewhere));
        if let Some(scheme) = self.cont.scheme {
            own.push(TxWrite::Sums(Sums::of(scheme, &with_data(&iods, elsewhere), &[&[]])?));
        }
        own.push(TxWrite::Update { oid, dkey: dkey.into(), flags: 0, iods, data: Vec::new() });
        Ok(())
    }

    /// Adds an update of records that are decoded from the others.
    async fn put_decoded(
        &self,
        oid: UnitOid,
        epoch: Epoch,
        dkey: &[u8],
        iod: Iod,
        own: &mut Vec<TxWrite>,
    ) -> Result<()> {
        let (iods, mut data, mut lost) = (std::slice::from_ref(&iod), Vec::new(), Vec::new());
        match (self.decode(oid, epoch, dkey, &iod).await, self.cont.scheme) {
            (Err(error), Some(scheme)) if matches!(error.code(), Der::CSUM | Der::IO) => {
                for chunk in scheme.covered(iods) {
                    let end = data.len() + chunk.bytes as usize;
                    match self.decode(oid, epoch, dkey, &Iod { recxs: vec![chunk.recx], ..iod.clone() }).await {
                        Err(error) if error.code() == Der::CSUM => lost.push(data.len()..end),
                        found => data.extend(found?.data),
                    }
                    data.resize(end, 0);
                }
            }
            (found, _) => data = found?.data,
        }
        if let Some(scheme) = self.cont.scheme {
            own.push(TxWrite::Sums(poison::sums_without(scheme, iods, &mut data, &lost)?));
        }
        own.push(TxWrite::Update { oid, dkey: dkey.into(), flags: 0, iods: vec![iod].into(), data });
        Ok(())
    }

    /// Records of the own shard or its parity at an epoch, or at the next one that the others have kept.
    async fn decode(&self, own: UnitOid, epoch: Epoch, dkey: &[u8], iod: &Iod) -> Result<Records> {
        let (pool, cont, map_version) = (self.shard.pool, self.cont.cont, self.map_version);
        let group = GroupReader { target: self.target, pool, cont, map_version, own, dkey };
        let found = group.decode(&self.codec, &self.others, epoch, iod).await?;
        if found.epoch != epoch {
            self.skipped_to.update(|before| before.max(found.epoch));
            self.aggregated_to.update(|before| before.max(found.aggregated_to));
        }
        Ok(found)
    }
}
