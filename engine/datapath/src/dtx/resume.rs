//! A leader's own prepared part after a restart: it may have answered the parallel commit, so it finds the outcome again.
//!
//! While the pool map has not lost it, it decides: committed if all have prepared. Once the participants go on without it, it follows
//! them. They keep a commit until it has heard, so a transaction that none of them knows was aborted.

use super::resync::{ask, has_lost, orphaned, unspoken};
use crate::dtx::resync::speak_for_all;
use crate::shard::pool_shard::{Opened, PoolShard};
use crate::shard::transactions::{Prepared, Promise};
use crate::xstream::state::Target;
use daos_common::pool_map::ComponentState;
use daos_common::{Der, Epoch, Result, UnitOid};
use daos_failpoints::planted;
use daos_failpoints::planted::Bug;
use daos_wire::tx::{TxOutcome, TxParty, TxStatusRequest, TxWrite};
use futures_util::future::join_all;
use std::rc::Rc;
use uuid::Uuid;

/// Whether an administrator has accepted the loss of all participants that are away, and there are some.
fn are_written_off(promise: &Promise, shard: &PoolShard, cont: Uuid) -> bool {
    let known = promise.participants.iter().filter_map(|party| shard.map.target(party.target));
    let newest = known.filter(|it| it.state.failed()).map(|it| it.out_version).max();
    newest.zip(shard.map.health().accepted.get(&cont).copied()).is_some_and(|(lost, accepted)| lost <= accepted)
}

/// Asks the participants. The outcome, and whether a target may lack the commit or have it at another epoch.
///
/// # Errors
/// `UNREACH`: too few participants are left; one doesn't answer; `STALE`: the map changed meanwhile. To be tried again.
pub(super) async fn find_outcome(
    target: &Rc<Target>,
    shard: &Rc<PoolShard>,
    cont: Uuid,
    (tx, prepared): (Uuid, &Prepared),
) -> Result<(TxOutcome, bool)> {
    if planted::is(Bug::ParallelCommitAborted) {
        return Ok((TxOutcome::Aborted, false));
    }
    let (promise, version) = (&prepared.promise, shard.map.version());
    let (lost_in, is_written_off) = (orphaned(promise, shard, cont), are_written_off(promise, shard, cont));
    let others_decide = lost_in.is_some() && unspoken(promise, shard, ComponentState::takes_part).is_none();
    let resumed = if lost_in.is_some() { 0 } else { prepared.epoch };
    let placed_by = Some(promise.map_version);
    let question = TxStatusRequest { pool: shard.pool, cont, tx, placed_by, lost_in: lost_in.unwrap_or(0), resumed };
    let takes_part = |party: &&TxParty| shard.map.target(party.target).is_some_and(|it| it.state.takes_part());
    let asked: Vec<&TxParty> = promise.preparing().filter(takes_part).collect();
    let answers = join_all(asked.iter().map(|party| ask(target, party.target, &question))).await;
    if shard.map.version() != version {
        return Err(Der::STALE.err("the pool map has changed"));
    }
    let was_lost = |party: &TxParty| has_lost(shard, party.target, promise.map_version).is_some();
    let has_losses = promise.participants.iter().chain([&promise.leader]).any(was_lost);
    if let Some(known) = answers.iter().flatten().find(|outcome| matches!(outcome, TxOutcome::Committed(_))) {
        return Ok((*known, has_losses));
    }
    let (mut epoch, mut ready, mut unaware) = (prepared.epoch, Vec::new(), Vec::new());
    for (party, answer) in asked.into_iter().zip(answers) {
        match answer? {
            TxOutcome::Prepared(other) => {
                epoch = epoch.max(other);
                ready.push(party);
            }
            _ => unaware.push(party),
        }
    }
    let too_few = || Err(Der::UNREACH.err("too many participants are away to find the outcome"));
    if others_decide {
        return Ok((if ready.is_empty() { TxOutcome::Aborted } else { TxOutcome::Undecided }, false));
    } else if lost_in.is_some() && !is_written_off {
        return too_few();
    }
    // One that was lost since may have come back empty, so what it doesn't know proves nothing.
    let stands_by = |party: &&TxParty| {
        party.is_bystander() && shard.map.target(party.target).is_some_and(|it| it.state.in_service())
    };
    let speakers = ready
        .iter()
        .copied()
        .filter(|party| !was_lost(party))
        .chain(promise.participants.iter().filter(stands_by))
        .chain([&promise.leader]);
    let groups = promise.participants.iter().chain([&promise.leader]).flat_map(|party| &party.groups);
    let is_spoken =
        ready.len() == promise.preparing().count() || speak_for_all(speakers.map(|party| &party.groups[..]), groups, 0);
    if unaware.iter().any(|party| !is_spoken || !was_lost(party)) {
        Ok((TxOutcome::Aborted, false))
    } else if is_spoken || is_written_off {
        Ok((TxOutcome::Committed(epoch), has_losses))
    } else {
        too_few()
    }
}

/// Stops waiting for the outcome of transactions whose objects are all `pulled` from other targets: own parallel commits, and those of a
/// leader that was given up while this target was away. Those who know the outcome may be gone for good, but their data is not.
///
/// The rebuild has to pull what has changed since [`abandoned_since`], and then to call [`drop_abandoned`]. Until then the entries stay
/// in VOS, for a restart.
pub(crate) fn abandon(
    target: &Target,
    shard: &PoolShard,
    (cont, opened): (Uuid, &Opened),
    pulled: impl Fn(UnitOid) -> bool,
) {
    let is_replaced = |prepared: &Prepared| {
        let is_pulled = |write: &TxWrite| match write {
            TxWrite::Update { oid, .. } | TxWrite::Punch { oid, .. } => pulled(*oid),
            _ => true,
        };
        let Promise { leader, map_version, .. } = &prepared.promise;
        let is_given_up = shard.map.target(leader.target).is_some_and(|it| it.state.failed() && !it.awaits_rebuild());
        let has_no_outcome = match leader.target == target.address() {
            true => orphaned(&prepared.promise, shard, cont).is_some(),
            false => is_given_up && has_lost(shard, target.address(), *map_version).is_some(),
        };
        has_no_outcome && prepared.part.writes.iter().all(is_pulled)
    };
    let dropped: Vec<_> = opened.dtx.prepared.borrow_mut().extract_if(|_, prepared| is_replaced(prepared)).collect();
    for (tx, prepared) in dropped {
        tracing::info!("transaction {tx} has no known outcome; its objects are rebuilt");
        opened.dtx.abandoned.borrow_mut().push((tx, prepared.epoch));
        opened.dtx.locks.give_back(tx);
    }
}

/// The epoch up to which no abandoned transaction can have written.
pub(crate) fn abandoned_since(opened: &Opened) -> Epoch {
    opened.dtx.abandoned.borrow().iter().map(|(_, epoch)| epoch - 1).min().unwrap_or(Epoch::MAX)
}

/// Removes the entries of abandoned transactions.
///
/// # Errors
/// What VOS says.
pub(crate) fn drop_abandoned(opened: &Opened) -> Result<()> {
    let mut abandoned = opened.dtx.abandoned.borrow_mut();
    abandoned.iter().try_for_each(|(tx, _)| opened.vos.dtx().abort_prepared(*tx).map(drop))?;
    abandoned.clear();
    Ok(())
}
