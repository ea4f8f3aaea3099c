//! The parity delta of a column update, at a parity shard (`daos_wire::tx`).
//!
//! New parity = stored parity + parity of the old data + parity of the new data, where + is XOR. What is prepared is always the sum, so
//! commits, recovery and rebuild never see a delta.
//!
//! Cost: a local read at each parity shard.

use super::session::Session;
use crate::io::read::{Run, Source};
use crate::xstream::state::Target;
use daos_common::checksum::Sums;
use daos_common::{Der, Epoch, Error, Iod, IodKind, Key, Result, UnitOid, flags};
use daos_failpoints::fail_point;
use daos_wire::refusal::Refusal;
use daos_wire::tx::{ReadScope, TxPart, TxRead, TxWrite};

/// The answer to each step of a classic parity delta, which releases 0.2 and 0.3 send. Their leaders pass the code on to the client.
///
/// After `NOTSUPPORTED` the client reads the rows and sends TxCommit *as the same operation*. So a delta that an older engine has
/// committed is recognised as a resend. The other two codes that make it fall back won't do:
///
/// - After `TX_RESTART` it begins a new operation, which would apply such a delta twice.
/// - After `UNREG` a client of 0.3 also gives up column updates, in all its containers.
#[cold]
pub(super) fn retired() -> Error {
    Der::NOTSUPPORTED.err("parity deltas are served only as column updates; send the parity of the whole rows")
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
    add_stored(target, session, oid, dkey, iod, 0, data).await?;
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

/// Adds the newest data of some records here to `sum`, verified. After an error `sum` is undefined.
///
/// # Errors
/// `NEED_TX`: one of the `conditions` doesn't hold; `TX_RESTART`: it can't be read.
pub(super) async fn add_stored(
    target: &Target,
    session: &Session,
    oid: UnitOid,
    dkey: &[u8],
    iod: &Iod,
    conditions: u64,
    sum: &mut [u8],
) -> Result<()> {
    let fetch = session
        .opened
        .vos
        .fetch(oid, Epoch::MAX, dkey, flags::HERE | conditions, std::slice::from_ref(iod))
        .map_err(unreadable)?;
    // An array that was punched may have had records of another size.
    if fetch.iods.iter().all(|found| found.present.is_empty()) {
        return Ok(());
    }
    let source = Source { target, shard: &session.shard, cont: session.cont, oid, dkey, akey: &iod.akey };
    let mut at = 0;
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
    match error.code() {
        Der::NONEXIST => Refusal::NewArray.into(),
        _ => Der::TX_RESTART.err(format!("no parity delta can be made: {error}")),
    }
}

fn no_delta() -> Error {
    Der::INVAL.err("the part of a parity shard doesn't end with its parity delta")
}

#[cfg(test)]
mod tests {
    use super::*;
    use daos_common::oclass::ObjectClass;
    use daos_common::{ObjectId, Rank, Recx};
    use daos_wire::tx::TxTarget;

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
