//! Questions about the records of an erasure-coded group in a compact container, where a data shard doesn't hear of the updates of
//! other columns (`daos_wire::tx`).
//!
//! A parity shard is asked. If none answers, all data shards are, at one epoch, and their answers are merged: each knows every punch, and
//! all records of its own column.

use crate::object::handle::{Object, Whom};
use crate::object::route::{Route, beyond_redundancy, group_of, is_damage};
use crate::object::split::Fetched;
use crate::rpc::retry::{Retry, is_passing};
use crate::runtime::context::Context;
use crate::tx::view::View;
use daos_common::lost::FORGET_DKEY;
use daos_common::{Der, Epoch, Iod, Recx, Result, flags};
use daos_erasure::{Ranges, Stripes};
use daos_failpoints::planted::{self, Bug};
use daos_wire::object::{
    ListKind, Listed, ListedRecx, ObjListReply, ObjListRequest, ObjQueryKeyReply, Summary, recx_anchor,
};
use daos_wire::{Opcode, decode, encode};
use futures_util::future::join_all;
use std::rc::Rc;

/// What a group has answered.
pub(crate) enum Answers<T> {
    /// A shard that knows all.
    Whole(T),
    /// Each data shard, in order.
    Columns(Vec<T>),
}

impl<T> Answers<T> {
    pub(crate) fn merge(self, merge: impl FnOnce(Vec<T>) -> T) -> T {
        match self {
            Answers::Whole(answer) => answer,
            Answers::Columns(answers) => merge(answers),
        }
    }
}

/// A question about the records of the redundancy group that a route leads to.
#[derive(Clone, Copy)]
pub(crate) struct GroupQuery<'a> {
    pub(crate) object: &'a Object,
    pub(crate) context: &'a Rc<Context>,
    pub(crate) view: &'a View,
    pub(crate) route: Route,
}

impl GroupQuery<'_> {
    /// Asks a shard that knows all records, or else each data shard.
    ///
    /// # Errors
    /// Those of `ask`; `RF`: too few shards are in service.
    pub(crate) async fn ask<T>(self, ask: impl AsyncFn(&View, Whom) -> Result<T>) -> Result<Answers<T>> {
        let GroupQuery { object, view, route, .. } = self;
        match object.has_column_updates() && !matches!(route, Route::Shard(_)) {
            true => Box::pin(self.ask_parity_or_columns(ask)).await,
            false => ask(view, Whom::anyone(route)).await.map(Answers::Whole),
        }
    }

    async fn ask_parity_or_columns<T>(self, ask: impl AsyncFn(&View, Whom) -> Result<T>) -> Result<Answers<T>> {
        let GroupQuery { object, context, view, route } = self;
        let (layout, mut retry) = (object.layout()?, Retry::new(context));
        let first = group_of(&layout, route).0 * layout.group_size;
        loop {
            for shard in first + layout.needed..first + layout.group_size {
                match ask(view, Whom::shard(shard)).await {
                    Err(error) if is_passing(error.code()) || is_damage(&error) => {
                        tracing::debug!("{error}; others are asked")
                    }
                    outcome => return outcome.map(Answers::Whole),
                }
            }
            let columns = first..first + if planted::is(Bug::OneColumnAsked) { 1 } else { layout.needed };
            let attempt = async {
                let view = match view {
                    View::Newest | View::At(Epoch::MAX) => {
                        let clocks = all(join_all(columns.clone().map(|shard| self.clock_of(shard))).await)?;
                        &View::At(clocks.into_iter().fold(object.container.seen_epoch(), Epoch::max))
                    }
                    view => view,
                };
                all(join_all(columns.clone().map(|shard| ask(view, Whom::shard(shard)))).await)
            };
            let error = match attempt.await {
                // Aggregation has passed the epoch.
                Err(error) if error.code() == Der::TX_RESTART && matches!(view, View::Newest) => {
                    Der::TX_BUSY.err(error.message())
                }
                Err(error) if is_passing(error.code()) => error,
                outcome => return outcome.map(Answers::Columns),
            };
            Box::pin(object.container.await_targets(context, &mut retry, error)).await.map_err(beyond_redundancy)?;
        }
    }

    /// The clock of a shard's target, by a read of no dkey: that also fails if the container may not be used.
    async fn clock_of(&self, shard: u32) -> Result<Epoch> {
        let GroupQuery { object, context, .. } = *self;
        let ask = |header| {
            encode(&ObjListRequest {
                header,
                what: ListKind::Akeys,
                dkey: FORGET_DKEY.into(),
                anchor: Vec::new(),
                limit: 1,
                room_bytes: 0,
            })
        };
        let reply =
            object.call_shard(context, Whom::shard(shard).request(Opcode::ObjList, flags::SALVAGE, 0), ask).await?;
        Ok(decode::<ObjListReply>(reply.message.body())?.epoch)
    }
}

/// All answers, or an error: a lasting one if there is any.
fn all<T>(mut outcomes: Vec<Result<T>>) -> Result<Vec<T>> {
    outcomes.sort_by_key(|outcome| !outcome.as_ref().is_err_and(|error| !is_passing(error.code())));
    outcomes.into_iter().collect()
}

/// Of a fetch: the records that any has found.
pub(super) fn merge_fetches(iods: &[Iod], mut answers: Vec<(Vec<Fetched>, Epoch)>) -> (Vec<Fetched>, Epoch) {
    let (mut merged, epoch) = answers.swap_remove(0);
    for (at, (iod, found)) in iods.iter().zip(&mut merged).enumerate() {
        let (others, mut present) = (|| answers.iter().map(|(other, _)| &other[at]), Ranges::default());
        others()
            .chain([&*found])
            .flat_map(|it| &it.present)
            .for_each(|recx| present.add(recx.idx, recx.idx.saturating_add(recx.nr)));
        let present = present.settle().recxs();
        let within = |asked: &Recx| {
            let (from, end) = (asked.idx, asked.idx + asked.nr);
            let met = present[present.partition_point(|it| it.idx + it.nr <= from)..]
                .iter()
                .take_while(move |it| it.idx < end);
            met.map(move |it| Recx { idx: it.idx.max(from), nr: end.min(it.idx + it.nr) - it.idx.max(from) })
        };
        let size = others().map(|it| it.size).fold(found.size, u64::max);
        (found.present, found.size, found.summary) =
            (iod.recxs.iter().flat_map(within).collect(), size, Summary::Untold);
    }
    (merged, epoch)
}

/// Merges the answers to a key query. Each shard counts only its own records, and skips keys without any that it knows, so the answers
/// may name different keys.
pub(super) fn merge_queries(answers: Vec<ObjQueryKeyReply>, wants_max: bool) -> ObjQueryKeyReply {
    let number = |key: &Option<Vec<u8>>| key.as_deref().and_then(<[u8]>::first_chunk).copied().map(u64::from_le_bytes);
    let position = |answer: &&ObjQueryKeyReply| {
        let record = answer.recx.map(|it| if wants_max { it.idx.saturating_add(it.nr) } else { it.idx });
        [number(&answer.dkey), number(&answer.akey), record]
    };
    let found = answers.iter().filter(|answer| position(answer) != [None; 3]);
    let best = if wants_max { found.max_by_key(position) } else { found.min_by_key(position) };
    let ObjQueryKeyReply { dkey, akey, recx, .. } = best.cloned().unwrap_or_default();
    let records = answers.iter().map(|answer| answer.records).fold(0, u64::saturating_add);
    let reach = answers.iter().filter_map(|answer| answer.reach).max();
    ObjQueryKeyReply {
        dkey,
        akey,
        recx,
        records,
        reach,
        ..answers.into_iter().max_by_key(|answer| answer.max_epoch).unwrap_or_default()
    }
}

/// Of a listing of extents: at most `limit`, as far as all have come.
pub(super) fn merge_extents(
    answers: Vec<ObjListReply>,
    stripes: Stripes,
    descending: bool,
    limit: usize,
) -> ObjListReply {
    let behind = |it: &ListedRecx| if descending { it.recx.idx } else { it.recx.idx.saturating_add(it.recx.nr) };
    let (mut listed, mut covered) = (Vec::new(), 0..u64::MAX);
    for (answer, column) in answers.iter().zip(0..) {
        let Listed::Recxs(extents) = &answer.entries else { return answer.clone() };
        for extent in extents {
            let own = stripes.cells(extent.recx).filter(|cell| cell.column == column);
            listed.extend(own.map(|cell| ListedRecx { recx: cell.recx, ..*extent }));
        }
        match extents.last().filter(|_| !answer.eof).map(behind) {
            Some(reached) if descending => covered.start = covered.start.max(reached),
            Some(reached) => covered.end = covered.end.min(reached),
            None => {}
        }
    }
    listed.retain_mut(|ListedRecx { recx, .. }| {
        let idx = recx.idx.max(covered.start);
        *recx = Recx { idx, nr: covered.end.min(recx.idx + recx.nr).saturating_sub(idx) };
        recx.nr > 0
    });
    listed.sort_unstable_by_key(|it| it.recx.idx);
    listed.dedup_by(|next, last| {
        let continues = (last.recx.idx + last.recx.nr, last.epoch) == (next.recx.idx, next.epoch);
        last.recx.nr += if continues { next.recx.nr } else { 0 };
        continues
    });
    if descending {
        listed.reverse();
    }
    let (limit, reached) = (limit.max(1), if descending { covered.start } else { covered.end });
    let (eof, next) = if listed.len() > limit {
        (false, behind(&listed[limit - 1]))
    } else {
        (answers.iter().all(|it| it.eof), reached)
    };
    listed.truncate(limit);
    ObjListReply {
        entries: Listed::Recxs(listed),
        anchor: recx_anchor(next, descending),
        eof,
        key_bytes_needed: 0,
        epoch: answers[0].epoch,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: where data shards find records under different dkeys, or none, the dkey and the extent of the answer are of one shard.
    #[test]
    fn queries_merge_by_dkey_first() {
        let answer = |dkey: u64, idx| ObjQueryKeyReply {
            dkey: Some(dkey.to_le_bytes().into()),
            recx: Some(Recx { idx, nr: 1 }),
            ..Default::default()
        };
        let newest = ObjQueryKeyReply { max_epoch: 7, ..Default::default() };
        let answers = vec![answer(256, 5), answer(3, 900), newest, answer(256, 4), answer(3, 800)];
        for (wants_max, best) in [(true, answer(256, 5)), (false, answer(3, 800))] {
            assert_eq!(merge_queries(answers.clone(), wants_max), ObjQueryKeyReply { max_epoch: 7, ..best });
        }
    }
}
