//! Out-of-line values of a transaction: large ones are written to the data tier before their part is prepared or committed.

use super::session::Session;
use crate::shard::pool_shard::{Opened, PoolShard};
use crate::xstream::state::Target;
use daos_common::{Der, OperationId, Result};
use daos_vos::{OutOfLine, Place, Priority};
use daos_wire::tx::{TxHeader, TxPart, TxWrite, with_data};
use futures_util::future::join_all;
use smallvec::SmallVec;
use std::ops::Range;

/// Smaller data stays in a prepared entry, and is copied again by the commit.
const PLACED_MIN_BYTES: usize = 192;

/// Which data goes to its final place in advance.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Placing {
    DataTier,
    /// For a part that is prepared: its data is then logged once.
    AllTiers,
}

impl Session {
    /// As [`move_out_of_line`], of a part.
    ///
    /// # Errors
    /// As [`move_out_of_line`].
    pub(super) async fn move_out_of_line(
        &self,
        target: &Target,
        header: &TxHeader,
        part: &mut TxPart,
        placing: Placing,
    ) -> Result<OutOfLine> {
        let space = (header.operation, self.opened.vos.out_of_line());
        place(target, &self.shard, &self.opened, space, &mut part.writes, placing).await
    }
}

/// Moves the large values of writes to the data tier, where they are durable with the next commit. The writes keep the data of the others.
/// The space has also what `operation` has staged for them.
///
/// # Errors
/// `NOSPACE`; `IO`; `INPROGRESS`, `INVAL`: that is gone, or something else.
pub async fn move_out_of_line(
    target: &Target,
    shard: &PoolShard,
    opened: &Opened,
    space: (OperationId, OutOfLine),
    writes: &mut Vec<TxWrite>,
) -> Result<OutOfLine> {
    place(target, shard, opened, space, writes, Placing::DataTier).await
}

async fn place(
    target: &Target,
    shard: &PoolShard,
    opened: &Opened,
    (operation, mut space): (OperationId, OutOfLine),
    writes: &mut Vec<TxWrite>,
    placing: Placing,
) -> Result<OutOfLine> {
    let (mut elsewhere, mut sums, mut staged, mut moved) = (false, None, None, SmallVec::<[usize; 2]>::new());
    let may_stay_inline = Priority::of_writes(writes) >= Priority::Cleanup;
    for (at, write) in writes.iter_mut().enumerate() {
        match write {
            TxWrite::Elsewhere => elsewhere = true,
            TxWrite::Sums(of_next) => sums = Some(&*of_next),
            TxWrite::Staged(id) => staged = Some(*id),
            TxWrite::OutOfLine | TxWrite::Punch { .. } => {}
            TxWrite::Update { iods, data, .. } => {
                let (iods, sums) = (with_data(iods, std::mem::take(&mut elsewhere)), sums.take());
                if let Some(id) = staged.take() {
                    space.add(opened.dtx.staging.take(operation, id, &iods, sums)?);
                    continue;
                }
                let moves = if may_stay_inline { space.take_if_free(&iods) } else { space.take(&iods)? };
                if !moves.is_empty() {
                    write_out_of_line(target, shard, data, &moves).await?;
                    *data = without(data, moves.into_iter().map(|(_, range)| range));
                    moved.push(at);
                } else if placing == Placing::AllTiers
                    && !may_stay_inline
                    && data.len() >= PLACED_MIN_BYTES
                    && space.store_in_arena(&iods, data)?
                {
                    *data = Vec::new();
                    moved.push(at);
                }
            }
        }
    }
    if let [only] = moved[..] {
        writes.insert(only, TxWrite::OutOfLine);
    } else if !moved.is_empty() {
        let marked =
            |(at, write)| moved.binary_search(&at).is_ok().then_some(TxWrite::OutOfLine).into_iter().chain([write]);
        *writes = writes.drain(..).enumerate().flat_map(marked).collect();
    }
    Ok(space)
}

async fn write_out_of_line(
    target: &Target,
    shard: &PoolShard,
    data: &[u8],
    moves: &[(Place, Range<usize>)],
) -> Result<()> {
    let none = || Der::IO.err("the store names the data tier, but the engine has none");
    let (store, ring) = (shard.store()?, target.media.ring().ok_or_else(none)?);
    if moves.iter().any(|(_, range)| range.end > data.len()) {
        return Err(Der::INVAL.err("a transaction has less data than it describes"));
    }
    let mut writes = Vec::with_capacity(moves.len());
    for (place, range) in moves {
        let Place::Blob { offset, len } = *place else { continue };
        let mut buffer = ring.buffer(range.len());
        buffer.copy_from_slice(&data[range.clone()]);
        target.counters.bytes_blob.add(len);
        writes.push(store.write_data(offset, buffer));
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
