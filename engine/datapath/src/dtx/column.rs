//! Column updates at their leader, the data shard: it makes the parts of the parity shards (`daos_wire::tx`).
//!
//! Cost: a local read of the old data, and the parity of the difference. Nothing is left to encode later.

use super::delta::add_stored;
use super::session::Session;
use crate::shard::lost::LostShard;
use crate::xstream::state::Target;
use daos_common::checksum::{SumBytes, Sums};
use daos_common::flags::{COND_AKEY_FETCH, COND_ON_KEYS, LAYOUT_CONDITIONS, WITH_PUNCH};
use daos_common::oclass::ObjectClass;
use daos_common::placement::ObjectLayout;
use daos_common::{Der, Epoch, Iod, IodKind, Iods, Key, Recx, Result, UnitOid};
use daos_erasure::{Cell, Codec, Stripes};
use daos_failpoints::fail_point;
use daos_wire::direct;
use daos_wire::tx::{TxColumnRequest, TxPart, TxTarget, TxWrite};
use smallvec::smallvec;
use std::cell::RefCell;
use std::rc::Rc;

/// Room in an encoded part for all but its data.
const AROUND_DATA_BYTES: usize = 512;
/// Far above any `ec_cell_sz`, and small enough for a stripe's records to be counted.
const CELL_RECORDS_MAX: u64 = 1 << 32;

/// An update of records in one cell.
pub(super) struct ColumnUpdate {
    codec: Rc<Codec>,
    oid: UnitOid,
    dkey: Key,
    flags: u64,
    iod: Iod,
    cell: Cell,
    /// The new data, until the parts are made of it.
    data: RefCell<Vec<u8>>,
}

impl ColumnUpdate {
    /// The update in the leader's part. That loses the conditions which only parity shards can check.
    ///
    /// # Errors
    /// `INVAL`: it is no column update; `CSUM`; `TX_RESTART`: the group has lost data, so all shards have to know of every write.
    pub(super) fn of(
        target: &Target,
        session: &Session,
        own: &mut TxPart,
        request: &TxColumnRequest,
    ) -> Result<ColumnUpdate> {
        let unfit = || {
            Der::INVAL.err("a column update writes within one cell of an erasure-coded array, in a compact container")
        };
        let (sums, update) = match &mut own.writes[..] {
            [TxWrite::Sums(sums), update] => (Some(sums), update),
            [update] => (None, update),
            _ => return Err(unfit()),
        };
        let TxWrite::Update { oid, dkey, flags, iods, data } = update else { return Err(unfit()) };
        let [iod @ Iod { kind: IodKind::Array, size: 1.., .. }] = &iods[..] else { return Err(unfit()) };
        let stripes = Stripes::of(ObjectClass::from_id(oid.oid.class())?, request.cell_records);
        let stripes = stripes.filter(|_| request.cell_records <= CELL_RECORDS_MAX).ok_or_else(unfit)?;
        let cell =
            iod.recxs.first().and_then(|recx| stripes.cells(*recx).next()).filter(|cell| iod.recxs == [cell.recx]);
        let cell =
            cell.filter(|cell| cell.column == oid.shard % (stripes.columns() + stripes.parity())).ok_or_else(unfit)?;
        let has_all = (request.bystanders.len() + 1, request.parity.len())
            == (stripes.columns() as usize, stripes.parity() as usize);
        let is_compact = session.grant.layout.is_some_and(|it| it.spread.object_layout() == ObjectLayout::Compact);
        let is_plain = !oid.is_parity() && own.reads.is_empty() && *flags & COND_ON_KEYS == 0;
        if !has_all || !is_compact || !is_plain || data.len() as u64 > TxColumnRequest::BYTES_MAX {
            return Err(unfit());
        }
        // The parity gets new checksums, which would hide damage.
        sums.filter(|_| !session.grant.verify_updates).map_or(Ok(()), |sums| sums.verify(iods, data))?;
        let map = &session.shard.map;
        if map.has_losses() && LostShard::at(map, session.cont, &session.opened.vos, *oid, Epoch::MAX)?.is_some() {
            return Err(Der::TX_RESTART.err("the group has lost data"));
        }
        let (codec, flags) = (target.codec(stripes), std::mem::replace(flags, *flags & !LAYOUT_CONDITIONS));
        Ok(ColumnUpdate {
            codec,
            oid: *oid,
            dkey: dkey.clone(),
            flags,
            iod: iod.clone(),
            cell,
            data: data.clone().into(),
        })
    }

    /// Whether it has conditions, which the parity shards check.
    pub(super) fn has_conditions(&self) -> bool {
        self.flags & LAYOUT_CONDITIONS != 0
    }

    /// The encoded parts of the parity shards, with the parity of what changes. The records are locked.
    ///
    /// # Errors
    /// `NEED_TX`: the array is new, which all shards have to know; `TX_RESTART`: the old data can't be read.
    pub(super) async fn parity_parts(
        &self,
        target: &Target,
        session: &Session,
        parity: &[(TxTarget, &[u8])],
    ) -> Result<Vec<Vec<u8>>> {
        let mut change = self.data.take();
        add_stored(target, session, self.oid, &self.dkey, &self.iod, COND_AKEY_FETCH, &mut change).await?;
        fail_point!(OldDataRead, target.address().rank, parity[0].0.rank);
        let first = self.oid.shard - self.cell.column + self.codec.stripes().columns();
        let deltas = self.codec.parity_of_column(self.cell.column, &change)?;
        let parts = (first..).zip(parity).zip(deltas).map(|((shard, (to, _)), delta)| {
            let part = self.parity_part(session, *to, UnitOid { shard, ..self.oid }, delta)?;
            Ok(direct::encode_behind(Vec::with_capacity(change.len() + AROUND_DATA_BYTES), &part))
        });
        parts.collect()
    }

    fn parity_part(&self, session: &Session, target: TxTarget, oid: UnitOid, delta: Vec<u8>) -> Result<TxPart> {
        let (ColumnUpdate { dkey, flags, iod, cell, .. }, scheme) = (self, session.grant.scheme);
        let rows: Iods =
            smallvec![Iod { akey: iod.akey.clone(), recxs: vec![Recx { idx: cell.row, nr: cell.recx.nr }], ..*iod }];
        let mut writes = Vec::with_capacity(5);
        writes.push(TxWrite::Elsewhere);
        writes.extend(scheme.map(|scheme| TxWrite::Sums(Sums { scheme, bytes: SumBytes::new() })));
        writes.push(TxWrite::Update {
            oid,
            dkey: dkey.clone(),
            flags: *flags,
            iods: smallvec![iod.clone()],
            data: Vec::new(),
        });
        writes.extend(scheme.map(|scheme| Sums::of(scheme, &rows, &[&delta])).transpose()?.map(TxWrite::Sums));
        writes.push(TxWrite::Update {
            oid: oid.parity(),
            dkey: dkey.clone(),
            flags: flags & WITH_PUNCH,
            iods: rows,
            data: delta,
        });
        Ok(TxPart { target, reads: Vec::new(), writes })
    }
}
