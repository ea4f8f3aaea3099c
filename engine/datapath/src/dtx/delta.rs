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
const CELL_RECORDS_MAX: u64 = 1 << 32;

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
            add_to_parity(&mut part, addend)?;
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

/// Turns the delta in a parity shard's part into the new parity. The part reads the rows from then on, so that its prepare checks them.
///
/// # Errors
/// `TX_RESTART`: the stored parity can't be read; `TX_BUSY`; `CSUM`: the delta was damaged on its way; `INVAL`: the part has none.
pub(super) async fn add_stored_parity(
    target: &Target,
    session: &Session,
    header: &TxHeader,
    part: &mut TxPart,
) -> Result<()> {
    session.until_free(target, (header, part), |locks| locks.blocks(part)).await?;
    let (oid, dkey, iod) = delta_of(part)?;
    let parity = stored(target, (&session.shard, session.cont, &session.opened), oid, dkey, iod).await?;
    fail_point!(ParityRead, target.address().rank);
    let scope = ReadScope::Akey { dkey: dkey.to_vec(), akey: iod.akey.to_vec(), recxs: iod.recxs.clone() };
    part.reads.push(TxRead { oid, scope });
    if planted::is(Bug::DeltaNotAdded) { Ok(()) } else { add_to_parity(part, &parity) }
}

/// The rows of the delta that a parity shard's part ends with. All its data is in the part, which bounds what is read for it.
fn delta_of(part: &TxPart) -> Result<(UnitOid, &Key, &Iod)> {
    let Some(TxWrite::Update { oid, dkey, iods, data, .. }) = part.writes.last() else { return Err(no_delta()) };
    match &iods[..] {
        [iod @ Iod { kind: IodKind::Array, size: 1.., .. }]
            if oid.is_parity() && iod.data_bytes()? == data.len() as u64 =>
        {
            Ok((*oid, dkey, iod))
        }
        _ => Err(no_delta()),
    }
}

/// Adds rows to the parity that a part writes last. Its checksums are verified, and made anew.
fn add_to_parity(part: &mut TxPart, addend: &[u8]) -> Result<()> {
    let [.., before, TxWrite::Update { oid, iods, data, .. }] = &mut part.writes[..] else { return Err(no_delta()) };
    if !oid.is_parity() || data.len() != addend.len() {
        return Err(no_delta());
    }
    if let TxWrite::Sums(sums) = before {
        sums.verify(iods, data)?;
    }
    data.iter_mut().zip(addend).for_each(|(byte, other)| *byte ^= other);
    if let TxWrite::Sums(sums) = before {
        *sums = Sums::of(sums.scheme, iods, &[data])?;
    }
    Ok(())
}

/// The newest data of some records here, verified, with zeros for holes.
async fn stored(
    target: &Target,
    (shard, cont, opened): (&PoolShard, Uuid, &Opened),
    oid: UnitOid,
    dkey: &[u8],
    iod: &Iod,
) -> Result<Vec<u8>> {
    let fetch = opened.vos.fetch(oid, Epoch::MAX, dkey, flags::HERE, std::slice::from_ref(iod)).map_err(unreadable)?;
    let (source, mut data) = (Source { target, shard, cont, oid, dkey, akey: &iod.akey }, Vec::new());
    let bytes = iod.data_bytes()? as usize;
    data.reserve_exact(bytes);
    // An array that was punched may have had records of another size.
    if fetch.iods.iter().any(|found| !found.present.is_empty()) {
        let add = |run: Run<'_>| match run {
            Run::Bytes(bytes) => data.extend_from_slice(bytes),
            Run::Hole(len) => data.resize(data.len() + len as usize, 0),
        };
        source.each_run(&fetch, 0, add).await.map_err(unreadable)?;
    }
    data.resize(bytes, 0);
    Ok(data)
}

fn unreadable(error: Error) -> Error {
    Der::TX_RESTART.err(format!("no parity delta can be made: {error}"))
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
        assert_eq!(delta_of(&part).unwrap_err().code(), Der::INVAL);
    }
}
