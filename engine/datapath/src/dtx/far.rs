//! Large values of transactions: they are written to the data tier before the part that they belong to is prepared or decided.

use super::Session;
use crate::object::read::blob_of;
use crate::target::Target;
use crate::target::share::{Opened, Share};
use daos_common::{Der, OperationId, Result};
use daos_vos::{FarSpace, Place};
use daos_wire::tx::{TxHeader, TxPart, TxWrite, with_data};
use futures_util::future::join_all;
use std::ops::Range;

impl Session {
    /// As [`move_far`], of a part.
    ///
    /// # Errors
    /// As [`move_far`].
    pub(super) async fn move_far(&self, target: &Target, header: &TxHeader, part: &mut TxPart) -> Result<FarSpace> {
        move_far(target, &self.share, &self.opened, (header.operation, self.opened.vos.far_space()), &mut part.writes)
            .await
    }
}

/// Moves the large values of writes to the data tier: durable when this returns. The writes keep the data of the others.
/// The space has also what `operation` has staged for them.
///
/// # Errors
/// `NOSPACE`; `IO`; `INPROGRESS`, `INVAL`: that is gone, or something else.
pub async fn move_far(
    target: &Target,
    share: &Share,
    opened: &Opened,
    (operation, mut space): (OperationId, FarSpace),
    writes: &mut Vec<TxWrite>,
) -> Result<FarSpace> {
    let (mut elsewhere, mut sums, mut staged, mut moved) = (false, None, None, Vec::new());
    for (at, write) in writes.iter_mut().enumerate() {
        match write {
            TxWrite::Elsewhere => elsewhere = true,
            TxWrite::Sums(of_next) => sums = Some(&*of_next),
            TxWrite::Staged(id) => staged = Some(*id),
            TxWrite::Far | TxWrite::Punch { .. } => {}
            TxWrite::Update { iods, data, .. } => {
                let (iods, sums) = (with_data(iods, std::mem::take(&mut elsewhere)), sums.take());
                if let Some(id) = staged.take() {
                    space.add(opened.dtx.staging.take(operation, id, &iods, sums)?);
                    continue;
                }
                let moves = space.take(&iods)?;
                if !moves.is_empty() {
                    write_far(target, share, data, &moves).await?;
                    *data = without(data, moves.into_iter().map(|(_, range)| range));
                    moved.push(at);
                }
            }
        }
    }
    if !moved.is_empty() {
        let marked = |(at, write)| moved.binary_search(&at).is_ok().then_some(TxWrite::Far).into_iter().chain([write]);
        *writes = writes.drain(..).enumerate().flat_map(marked).collect();
    }
    Ok(space)
}

async fn write_far(target: &Target, share: &Share, data: &[u8], moves: &[(Place, Range<usize>)]) -> Result<()> {
    let none = || Der::IO.err("the store names the data tier, but the engine has none");
    let (blob, ring) = (blob_of(share.store()?)?, target.ring().ok_or_else(none)?);
    if moves.iter().any(|(_, range)| range.end > data.len()) {
        return Err(Der::INVAL.err("a transaction has less data than it describes"));
    }
    let mut writes = Vec::with_capacity(moves.len());
    for (place, range) in moves {
        let Place::Blob { offset, len } = *place else { continue };
        let mut buffer = ring.buffer(range.len());
        buffer.copy_from_slice(&data[range.clone()]);
        target.counters.bytes_blob.add(len);
        writes.push(blob.write(offset, buffer));
    }
    // Also after an error to the end: nobody may get the space while the device writes to it.
    join_all(writes).await.into_iter().collect()
}

/// `data` without some ranges of it, which are in order.
fn without(data: &[u8], ranges: impl Iterator<Item = Range<usize>>) -> Vec<u8> {
    let (mut rest, mut at) = (Vec::new(), 0);
    for range in ranges {
        rest.extend_from_slice(&data[at..range.start]);
        at = range.end;
    }
    rest.extend_from_slice(&data[at..]);
    rest
}
