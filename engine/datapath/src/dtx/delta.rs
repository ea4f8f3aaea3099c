//! Parity deltas: updates of partial stripes for which the client reads nothing (`daos_wire::tx`).
//!
//! New parity = stored parity + parity of the old data + parity of the new data, where + is XOR. What is prepared is always the sum, so
//! commits, recovery and rebuild never see a delta.
//!
//! The leader locks the rows in all columns. So updates of the same rows queue there, and can't deadlock at two parity shards. A parity
//! shard checks that its rows haven't changed since the leader read, which refuses a prepare that arrives after its abort.
//!
//! Cost: a local read at each parity shard. For an overwrite also one at each data shard that it changes, by RPC unless that is the leader.

use super::outcome::while_there;
use super::session::Session;
use crate::io::read::{Run, Source};
use crate::io::validate::{check_iods, check_key, check_part};
use crate::shard::pool_shard::{Opened, PoolShard};
use crate::xstream::state::Target;
use daos_common::checksum::Sums;
use daos_common::oclass::ObjectClass;
use daos_common::{Der, Epoch, Error, Iod, IodKind, Key, Result, UnitOid, flags};
use daos_erasure::{Cell, Codec, Columns, Ranges, Settled, Stripes};
use daos_fabric::Incoming;
use daos_failpoints::planted::Bug;
use daos_failpoints::{fail_point, planted};
use daos_wire as wire;
use daos_wire::Opcode;
use daos_wire::tx::{ReadScope, TxDeltaRequest, TxHeader, TxOldDataRequest, TxPart, TxRead, TxTarget, TxWrite};
use futures_util::future::try_join_all;
use std::rc::Rc;
use std::time::Duration;
use uuid::Uuid;

/// Timeout for a data shard's answer.
const TIMEOUT: Duration = Duration::from_secs(4);
/// Far above any `ec_cell_sz`, and small enough for a stripe's records to be counted.
pub(super) const CELL_RECORDS_MAX: u64 = 1 << 32;

/// An update by parity deltas, at its leader.
pub(super) struct Delta {
    stripes: Stripes,
    /// The leader's shard, which is the first of its group.
    oid: UnitOid,
    dkey: Key,
    iod: Iod,
    rows: Settled,
}

impl Delta {
    /// The update that the leader's part describes, of a group of so many shards.
    ///
    /// # Errors
    /// `INVAL`: it is not one that parity deltas are for.
    pub(super) fn of(own: &TxPart, shards: usize, cell_records: u64) -> Result<Delta> {
        let unfit =
            || Der::INVAL.err("parity deltas are for a small update of one erasure-coded array, on all its shards");
        let update = own.writes.iter().find(|write| matches!(write, TxWrite::Update { .. }));
        let Some(TxWrite::Update { oid, dkey, iods, .. }) = update else { return Err(unfit()) };
        let [iod @ Iod { kind: IodKind::Array, size: 1.., .. }] = &iods[..] else { return Err(unfit()) };
        let stripes = Stripes::of(ObjectClass::from_id(oid.oid.class())?, cell_records).ok_or_else(unfit)?;
        let size = stripes.columns() + stripes.parity();
        let is_first = !oid.is_parity() && oid.shard.is_multiple_of(size);
        if !is_first || shards != size as usize || cell_records > CELL_RECORDS_MAX || !own.reads.is_empty() {
            return Err(unfit());
        }
        let cells = || iod.recxs.iter().flat_map(|recx| stripes.cells(*recx));
        if iod.data_bytes()? > TxDeltaRequest::BYTES_MAX || cells().nth(TxDeltaRequest::CELLS_MAX).is_some() {
            return Err(unfit());
        }
        let mut rows = Ranges::default();
        cells().for_each(|cell| rows.add(cell.row, cell.row + cell.recx.nr));
        Ok(Delta { stripes, oid: *oid, dkey: dkey.clone(), iod: iod.clone(), rows: rows.settle() })
    }

    /// What the leader locks besides its writes: the rows in all columns.
    pub(super) fn rows_read(&self) -> TxRead {
        let of_column = |column| self.rows.iter().flat_map(move |rows| self.stripes.in_column(column, rows));
        let recxs = (0..self.stripes.columns()).flat_map(of_column).map(|cell| cell.recx).collect();
        TxRead {
            oid: self.oid,
            scope: ReadScope::Akey { dkey: self.dkey.to_vec(), akey: self.iod.akey.to_vec(), recxs },
        }
    }

    /// The index of the first parity shard among the participants.
    pub(super) fn first_parity(&self) -> usize {
        self.stripes.columns() as usize - 1
    }

    /// The encoded parts of the parity shards with the parity of the old data added; none if nothing is overwritten. The rows are locked.
    ///
    /// # Errors
    /// `TX_RESTART`: the old data can't be read, so the client has to make the parity from the other columns; `CSUM`: a part was damaged on
    /// its way; what a data shard answers.
    pub(super) async fn with_old_data(
        &self,
        target: &Target,
        session: &Session,
        header: &TxHeader,
        others: &[(TxTarget, &[u8])],
    ) -> Result<Vec<Vec<u8>>> {
        let old = self.overwritten(&session.opened).map_err(unreadable)?;
        if old.is_empty() || planted::is(Bug::OldDataIgnored) {
            return Ok(Vec::new());
        }
        let cells_of = |column: u32| old.iter().filter(move |cell| cell.column == column);
        let columns: Vec<u32> =
            (0..self.stripes.columns()).filter(|column| cells_of(*column).next().is_some()).collect();
        let read = async |column: &u32| {
            let iod = Iod { recxs: cells_of(*column).map(|cell| cell.recx).collect(), ..self.iod.clone() };
            let Some(other) = column.checked_sub(1) else {
                return stored(target, (&session.shard, session.cont, &session.opened), self.oid, &self.dkey, &iod)
                    .await;
            };
            let (oid, to) = (UnitOid { shard: self.oid.shard + column, ..self.oid }, others[other as usize].0);
            let body = wire::encode(&TxOldDataRequest { header: header.clone(), oid, dkey: self.dkey.clone(), iod })?;
            let reply = while_there(&session.shard, to, target.peers.call(to, Opcode::TxOldData, &body, &[], TIMEOUT));
            Ok(reply.await?.message.payload().to_vec())
        };
        let data = try_join_all(columns.iter().map(read)).await?;
        fail_point!(OldDataRead, target.address().rank, others[0].0.rank);
        let mut rows = Columns::new(self.stripes, &self.rows, self.iod.size);
        for (column, data) in columns.iter().zip(&data) {
            let mut rest = &data[..];
            for cell in cells_of(*column) {
                rows.put(cell, rest.split_off(..(cell.recx.nr * self.iod.size) as usize).unwrap_or_default().into())?;
            }
        }
        let parity = Codec::new(self.stripes).parity(&rows.slices())?;
        let add = |((_, encoded), addend): (&(TxTarget, &[u8]), &daos_erasure::Rows)| {
            let mut part: TxPart = wire::decode(encoded)?;
            check_part(&part)?;
            verify_parity(&part)?;
            let delta = Some(delta_of(&mut part)?.data).filter(|delta| delta.len() == addend.len());
            daos_erasure::add(delta.ok_or_else(no_delta)?, addend);
            renew_sums(&mut part)?;
            wire::encode(&part)
        };
        others[self.first_parity()..].iter().zip(&parity).map(add).collect()
    }

    /// The cells, or parts of cells, that hold data now. Every shard knows which records exist.
    fn overwritten(&self, opened: &Opened) -> Result<Vec<Cell>> {
        let fetch = opened.vos.fetch(self.oid, Epoch::MAX, &self.dkey, 0, std::slice::from_ref(&self.iod))?;
        let present = || fetch.iods.iter().flat_map(|found| &found.present);
        let is_present = |cell: &Cell| {
            present().any(|recx| recx.idx < cell.recx.idx + cell.recx.nr && cell.recx.idx < recx.idx + recx.nr)
        };
        Ok(self.iod.recxs.iter().flat_map(|recx| self.stripes.cells(*recx)).filter(is_present).collect())
    }
}

/// Answers a leader's request for old data: the payload behind its body, and the length of that body.
///
/// # Errors
/// `STALE`; `TX_BUSY`; `TX_RESTART`: it can't be read; `INVAL`.
pub async fn old_data(target: &Rc<Target>, incoming: &Incoming) -> Result<(Vec<u8>, usize)> {
    let TxOldDataRequest { header, oid, dkey, iod } = wire::decode(incoming.message.body())?;
    let iods = std::slice::from_ref(&iod);
    check_key("dkey", &dkey)?;
    if check_iods(iods)? > TxDeltaRequest::BYTES_MAX {
        return Err(Der::INVAL.err("more old data is asked for than a parity delta may overwrite"));
    }
    let (shard, grant) = target.grant(header.pool, header.cont_handle).await?;
    target.ensure_map(&shard, header.map_version).await?;
    let opened = shard.opened(grant.cont)?;
    target
        .lock_waiters
        .wait_while(&opened.dtx.locks, |locks| locks.blocks_fetch(oid, &dkey, (0, iods), Epoch::MAX))
        .await?;
    shard.check_map_version(header.map_version)?;
    let mut answer = wire::encode(&())?;
    let body_len = answer.len();
    answer.extend(stored(target, (&shard, grant.cont, &opened), oid, &dkey, &iod).await?);
    Ok((answer, body_len))
}

/// Turns the delta in a parity shard's part into the new parity. Nobody holds the rows.
///
/// # Errors
/// `TX_RESTART`: the stored parity can't be read; `CSUM`: the delta was damaged on its way; `INVAL`: the part has none.
pub(super) async fn add_stored_parity(target: &Target, session: &Session, part: &mut TxPart) -> Result<()> {
    if !session.grant.verify_updates {
        verify_parity(part)?;
    }
    let ParityDelta { oid, dkey, iod, data } = delta_of(part)?;
    let sum = if planted::is(Bug::DeltaNotAdded) { &mut [] } else { data };
    add_stored(target, (&session.shard, session.cont, &session.opened), oid, dkey, iod, 0, sum).await?;
    fail_point!(ParityRead, target.address().rank);
    renew_sums(part)
}

/// The read of the rows whose parity a part writes last.
pub(super) fn rows_of(part: &TxPart) -> Option<TxRead> {
    read_of(part.writes.last()?)
}

/// The read of the records that an update writes.
pub(super) fn read_of(write: &TxWrite) -> Option<TxRead> {
    let TxWrite::Update { oid, dkey, iods, .. } = write else { return None };
    let scope = |iod: &Iod| ReadScope::Akey { dkey: dkey.to_vec(), akey: iod.akey.to_vec(), recxs: iod.recxs.clone() };
    iods.first().map(|iod| TxRead { oid: *oid, scope: scope(iod) })
}

fn verify_parity(part: &TxPart) -> Result<()> {
    match &part.writes[..] {
        [.., TxWrite::Sums(sums), TxWrite::Update { iods, data, .. }] => sums.verify(iods, data),
        _ => Ok(()),
    }
}

/// The update that a parity shard's part ends with. All its data is in the part, which bounds what is read for it.
#[derive(Debug)]
struct ParityDelta<'a> {
    oid: UnitOid,
    dkey: &'a Key,
    iod: &'a Iod,
    data: &'a mut [u8],
}

fn delta_of(part: &mut TxPart) -> Result<ParityDelta<'_>> {
    let Some(TxWrite::Update { oid, dkey, iods, data, .. }) = part.writes.last_mut() else { return Err(no_delta()) };
    match &iods[..] {
        [iod @ Iod { kind: IodKind::Array, size: 1.., .. }]
            if oid.is_parity() && iod.data_bytes()? == data.len() as u64 =>
        {
            Ok(ParityDelta { oid: *oid, dkey, iod, data })
        }
        _ => Err(no_delta()),
    }
}

/// Makes new checksums for the parity that a part writes last. The old ones were verified before it changed.
fn renew_sums(part: &mut TxPart) -> Result<()> {
    if let [.., TxWrite::Sums(sums), TxWrite::Update { iods, data, .. }] = &mut part.writes[..] {
        *sums = Sums::of(sums.scheme, iods, &[data])?;
    }
    Ok(())
}

/// The newest data of some records here, verified, with zeros for holes.
async fn stored(
    target: &Target,
    store: (&PoolShard, Uuid, &Opened),
    oid: UnitOid,
    dkey: &[u8],
    iod: &Iod,
) -> Result<Vec<u8>> {
    let mut data = vec![0; iod.data_bytes()? as usize];
    add_stored(target, store, oid, dkey, iod, 0, &mut data).await.map(|()| data)
}

/// Adds the newest data of some records here to `sum`, verified. After an error `sum` is undefined.
///
/// # Errors
/// `NEED_TX`: one of the `conditions` doesn't hold; `TX_RESTART`: it can't be read.
pub(super) async fn add_stored(
    target: &Target,
    (shard, cont, opened): (&PoolShard, Uuid, &Opened),
    oid: UnitOid,
    dkey: &[u8],
    iod: &Iod,
    conditions: u64,
    sum: &mut [u8],
) -> Result<()> {
    let fetch = opened
        .vos
        .fetch(oid, Epoch::MAX, dkey, flags::HERE | conditions, std::slice::from_ref(iod))
        .map_err(unreadable)?;
    // An array that was punched may have had records of another size.
    if fetch.iods.iter().all(|found| found.present.is_empty()) {
        return Ok(());
    }
    let (source, mut at) = (Source { target, shard, cont, oid, dkey, akey: &iod.akey }, 0);
    let add = |run: Run<'_>| match run {
        Run::Bytes(bytes) => {
            daos_erasure::add(sum.get_mut(at..).unwrap_or_default(), bytes);
            at += bytes.len();
        }
        Run::Hole(len) => at += len as usize,
    };
    source.each_run(&fetch, 0, add).await.map_err(unreadable)
}

fn unreadable(error: Error) -> Error {
    let code = if error.code() == Der::NONEXIST { Der::NEED_TX } else { Der::TX_RESTART };
    code.err(format!("no parity delta can be made: {error}"))
}

fn no_delta() -> Error {
    Der::INVAL.err("the part of a parity shard doesn't end with its parity delta")
}

#[cfg(test)]
mod tests {
    use super::*;
    use daos_common::{ObjectId, Rank, Recx};

    fn part(class: &str, shard: u32, nr: u64) -> TxPart {
        let oid = ObjectId { lo: 1, hi: 0 }.with_class(0, ObjectClass::from_name(class).unwrap().id());
        let oid = UnitOid { oid, shard, layout: 0 };
        let iod = Iod { akey: b"a".into(), kind: IodKind::Array, size: 1, recxs: vec![Recx { idx: 5, nr }], flags: 0 };
        let update = TxWrite::Update { oid, dkey: b"d".into(), flags: 0, iods: vec![iod].into(), data: Vec::new() };
        TxPart {
            target: TxTarget { rank: Rank(0), target: 0 },
            reads: Vec::new(),
            writes: vec![TxWrite::Elsewhere, update],
        }
    }

    /// Aim: a leader refuses what parity deltas aren't for, whatever sizes the request names.
    #[test]
    fn unfit_updates_are_refused() {
        assert!(Delta::of(&part("EC_2P1G1", 0, 100), 3, 4096).is_ok());
        for (class, shard, nr, shards, cell_records) in [
            ("RP_3G1", 0, 100, 3, 4096),
            ("EC_2P1G1", 1, 100, 3, 4096),
            ("EC_2P1G1", 0, 1 << 40, 3, 4096),
            ("EC_2P1G1", 0, 100, 1, 4096),
            ("EC_2P1G1", 0, 100, 3, 1),
            ("EC_2P1G1", 0, 100, 3, u64::MAX),
        ] {
            let refusal = Delta::of(&part(class, shard, nr), shards, cell_records).err().map(|error| error.code());
            assert_eq!(refusal, Some(Der::INVAL), "{class}, {shard}, {nr}, {shards}, {cell_records}");
        }
    }

    /// Aim: a parity shard reads nothing for a delta that describes more data than it has.
    #[test]
    fn a_delta_without_its_data_is_refused() {
        let mut part = part("EC_2P1G1", 2, 1 << 40);
        if let Some(TxWrite::Update { oid, .. }) = part.writes.last_mut() {
            *oid = oid.parity();
        }
        assert_eq!(delta_of(&mut part).unwrap_err().code(), Der::INVAL);
    }
}
