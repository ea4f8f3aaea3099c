//! DTX resync: when the pool map has lost a transaction's leader, its participants determine the outcome among themselves.
//!
//! `daos_wire::tx` says why that is safe, and what each answer means. Cost: one RPC to each other participant.

use crate::shard::pool_shard::PoolShard;
use crate::shard::transactions::{Prepared, Promise};
use crate::xstream::state::Target;
use daos_common::pool_map::ComponentState;
use daos_common::{Der, Result};
use daos_failpoints::planted;
use daos_failpoints::planted::Bug;
use daos_wire as wire;
use daos_wire::Opcode;
use daos_wire::tx::{TxGroup, TxOutcome, TxParty, TxStatusReply, TxStatusRequest, TxTarget};
use futures_util::future::join_all;
use std::collections::HashMap;
use std::rc::Rc;
use std::time::Duration;
use uuid::Uuid;

/// Timeout of a request.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The version of the pool map that has lost a target since version `than`, if one has. A target that came back since counts as
/// lost, too: others may have decided without it.
pub(super) fn has_lost(shard: &PoolShard, target: TxTarget, than: u32) -> Option<u32> {
    let known = shard.map.target(target)?;
    let is_away = matches!(known.state, ComponentState::Down | ComponentState::DownOut);
    (is_away || known.out_version > than).then(|| shard.map.version())
}

/// A redundancy group that too few of the participants speak for, of those that fit. Who was lost before the leader speaks for
/// none: the others may have gone on without it.
pub(super) fn unspoken(promise: &Promise, shard: &PoolShard, fits: impl Fn(ComponentState) -> bool) -> Option<u32> {
    let recency = shard.map.target(promise.leader.target).map(|leader| leader.recency());
    let speaks = |party: &&TxParty| {
        let known = shard.map.target(party.target);
        known.is_some_and(|it| {
            fits(it.state) && !it.is_blank() && (it.state.in_service() || Some(it.recency()) >= recency)
        })
    };
    let mut speakers = HashMap::new();
    let spoken = promise.participants.iter().filter(speaks).flat_map(|party| &party.groups);
    spoken.for_each(|group| *speakers.entry(group.number).or_insert(0) += 1);
    let mut groups = promise.participants.iter().chain([&promise.leader]).flat_map(|party| &party.groups);
    let needed = |group: &TxGroup| if planted::is(Bug::OneSpeaksForAll) { group.needed.min(1) } else { group.needed };
    let is_unspoken = |group: &&TxGroup| speakers.get(&group.number).copied().unwrap_or(0) < needed(group);
    groups.find(is_unspoken).map(|group| group.number)
}

/// Whether each redundancy group has `spare` more speakers among `parties` than it needs.
pub(super) fn speak_for_all<'a>(
    parties: impl Iterator<Item = &'a [TxGroup]> + Clone,
    mut groups: impl Iterator<Item = &'a TxGroup>,
    spare: usize,
) -> bool {
    groups.all(|group| parties.clone().filter(|party| party.contains(group)).count() >= group.needed as usize + spare)
}

/// Whether the participants may go on without the leader.
pub(super) fn needs_no_leader(promise: &Promise, shard: &PoolShard) -> bool {
    unspoken(promise, shard, |_| true).is_none()
}

/// Whether somebody has accepted the loss of the leader, and of all participants that are away. Those that are left decide then,
/// though the others might have refused.
fn is_written_off(promise: &Promise, shard: &PoolShard, cont: Uuid) -> bool {
    let Some(&accepted) = shard.map.health().accepted.get(&cont) else { return false };
    let failed_in =
        |party: &TxParty| shard.map.target(party.target).filter(|it| it.state.failed()).map(|it| it.out_version);
    failed_in(&promise.leader).is_some_and(|version| version <= accepted)
        && promise.participants.iter().filter_map(failed_in).all(|version| version <= accepted)
}

/// The version of the pool map by which the participants are to go on without the leader, if they are.
pub(super) fn orphaned(promise: &Promise, shard: &PoolShard, cont: Uuid) -> Option<u32> {
    if needs_no_leader(promise, shard) || is_written_off(promise, shard, cont) {
        has_lost(shard, promise.leader.target, promise.map_version)
    } else {
        None
    }
}

/// Asks the other participants how a transaction ends.
///
/// # Errors
/// `UNREACH`: too few are left who speak for one of the groups; a participant doesn't answer; `STALE`: the map changed meanwhile. To
/// be tried again.
pub(super) async fn find_outcome(
    target: &Rc<Target>,
    shard: &Rc<PoolShard>,
    cont: Uuid,
    (tx, prepared): (Uuid, &Prepared),
    version: u32,
) -> Result<TxOutcome> {
    if planted::is(Bug::SkippedResync) {
        return Ok(TxOutcome::Aborted);
    }
    let promise = &prepared.promise;
    if let Some(group) = unspoken(promise, shard, ComponentState::takes_part)
        && !is_written_off(promise, shard, cont)
    {
        return Err(Der::UNREACH.err(format!("too many of those who speak for redundancy group {group} are away")));
    }
    let takes_part = |other: &TxTarget| shard.map.target(*other).is_some_and(|it| it.state.takes_part());
    let others = promise.preparing().map(|party| party.target).filter(|other| *other != target.address());
    let asked: Vec<TxTarget> = others.filter(takes_part).collect();
    let question = TxStatusRequest {
        pool: shard.pool,
        cont,
        tx,
        placed_by: Some(promise.map_version),
        lost_in: version,
        resumed: 0,
    };
    let answers = join_all(asked.iter().map(|other| ask(target, *other, &question))).await;
    if shard.map.version() != version {
        return Err(Der::STALE.err("the pool map has changed"));
    }
    let known = answers.iter().flatten().find(|outcome| matches!(outcome, TxOutcome::Committed(_)));
    if let Some(known) = known {
        return Ok(*known);
    }
    // One that was lost since may have come back with an empty or older store, so what it doesn't know proves nothing.
    let was_lost = |other: TxTarget| has_lost(shard, other, promise.map_version).is_some();
    let is_reliable = |party: &&TxParty| {
        !was_lost(party.target) && shard.map.target(party.target).is_some_and(|it| it.state.in_service())
    };
    let reliable = promise.participants.iter().filter(is_reliable).map(|party| &party.groups[..]);
    let groups = promise.participants.iter().chain([&promise.leader]).flat_map(|party| &party.groups);
    let (mut epoch, mut aborted, is_spoken) = (prepared.epoch, false, speak_for_all(reliable, groups, 0));
    for (other, answer) in asked.into_iter().zip(answers) {
        match answer? {
            TxOutcome::Committed(_) => {}
            TxOutcome::Prepared(other) => epoch = epoch.max(other),
            TxOutcome::Aborted | TxOutcome::Undecided => aborted |= !(is_spoken && was_lost(other)),
        }
    }
    Ok(if aborted { TxOutcome::Aborted } else { TxOutcome::Committed(epoch) })
}

pub(super) async fn ask(target: &Rc<Target>, to: TxTarget, question: &TxStatusRequest) -> Result<TxOutcome> {
    let reply = target.peers.call(to, Opcode::TxStatus, &wire::encode(question)?, &[], TIMEOUT).await?;
    Ok(wire::decode::<TxStatusReply>(reply.message.body())?.outcome)
}
