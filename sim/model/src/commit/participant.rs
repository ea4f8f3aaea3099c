//! A participant's steps, as in `participant.rs`, `settlement.rs` and `committed.rs` of `engine/datapath/src/dtx`.

use super::state::*;
use super::{Commit, Planted};
use daos_common::Epoch;
use daos_dtx::MapView;
use daos_dtx::participant::{Proposal, Settlement};
use daos_wire::tx::TxOutcome;

/// An outcome, and how it was learned.
pub(super) struct Word {
    pub outcome: TxOutcome,
    pub attempt: Epoch,
    /// Without the leader.
    pub is_found: bool,
}

impl Commit {
    /// Handles a message, flushes, and answers.
    pub(super) fn deliver(&self, world: &mut World, message: Message) -> Option<()> {
        let Message { tx, from, to, body } = message;
        world.network.retain(|other| *other != message);
        match body {
            Body::Prepare { attempt, map } => {
                let vote = self.prepare(&mut world.shards[to], tx, Placement { leader: from, map }, attempt)?;
                world.count_vote(message, vote);
            }
            Body::Abort { attempt } => {
                let shard = &world.shards[to];
                if let Some(part) = shard.held(tx).filter(|_| !self.has(Planted::ForeignAbortTaken)) {
                    part.held(shard.memory[tx].attempt).check_aborted_attempt(attempt.into()).ok()?;
                }
                let attempt = if self.has(Planted::AttemptIgnored) { Epoch::MAX } else { attempt.into() };
                self.settle(world, to, tx, Word { outcome: TxOutcome::Aborted, attempt, is_found: false })?;
                world.event = world.shards[to].held(tx).map(|_| Event::LateAbortIgnored);
            }
            Body::Commit { epoch, is_found, is_final } => {
                let attempt = if is_final { Epoch::MAX } else { 0 };
                self.settle(world, to, tx, Word { outcome: TxOutcome::Committed(epoch.into()), attempt, is_found })?;
            }
        }
        world.shards[to].flush();
        Some(())
    }

    /// `None` while it waits for the key.
    fn prepare(&self, shard: &mut Shard, tx: TxId, placement: Placement, attempt: Tick) -> Option<Vote> {
        let is_parallel = self.protocol(placement).is_parallel();
        shard.map = shard.map.max(placement.map);
        let is_stale = placement.map < shard.map && !self.has(Planted::StalePrepareAccepted);
        let proposal = Proposal { promise: placement.promise(), attempt: attempt.into(), is_parallel };
        let epoch = match shard.held(tx) {
            None if shard.store[tx].entry.is_some() => return Some(Vote::InProgress),
            _ if is_stale => return Some(Vote::Stale),
            Some(part) if part.held(shard.memory[tx].attempt).can_serve(proposal) => part.epoch,
            Some(part) if self.has(Planted::OldEntryServes) && part.placement == placement => part.epoch,
            Some(_) => return Some(Vote::InProgress),
            None if shard.blocks(tx) && self.waits() => return None,
            None if self.is_late(shard, tx, placement.map, attempt) => return Some(Vote::InProgress),
            None if shard.blocks(tx) => return Some(Vote::Conflict),
            None => {
                let epoch = shard.tick_after(if self.has(Planted::EntryBeforeAttempt) { 0 } else { attempt });
                shard.store[tx].entry = Some(Entry::Prepared(Part { placement, epoch }));
                epoch
            }
        };
        shard.memory[tx].attempt = attempt;
        Some(Vote::Prepared(if self.has(Planted::VoteIsClock) { shard.tick_after(0) } else { epoch }))
    }

    fn is_late(&self, shard: &Shard, tx: TxId, map: Map, attempt: Tick) -> bool {
        let looks_up = !self.has(Planted::PreparedAfterCommit) && !self.has(Planted::ResendNotLookedUp);
        let fence = shard.memory[tx].fence.filter(|_| !self.has(Planted::FenceIgnored));
        looks_up && shard.store[tx].applied.is_some()
            || fence.is_some_and(|fence| fence.real().stops(map.version(), attempt.into()))
    }

    /// Applies an outcome; `None` if it is refused.
    pub(super) fn settle(&self, world: &mut World, at: ShardId, tx: TxId, word: Word) -> Option<()> {
        let shard = &mut world.shards[at];
        let Some(part) = shard.held(tx) else { return Some(()) };
        let held = part.held(shard.memory[tx].attempt);
        if !word.is_found && !self.has(Planted::LostLeaderAborts) {
            held.check_told(word.outcome, &shard.map, target(at)).ok()?;
        }
        if matches!(word.outcome, TxOutcome::Committed(_)) && !self.has(Planted::ForgottenDecisionTaken) {
            held.check_committed_attempt(word.attempt).ok()?;
        }
        match held.settlement(word.outcome, word.attempt) {
            Settlement::Keep => return Some(()),
            Settlement::Discard => shard.store[tx].entry = None,
            Settlement::Commit(epoch) => {
                let part = Part { epoch: epoch as Tick, ..part };
                if word.is_found || part.placement.leader == at {
                    shard.apply(tx, part.epoch, Entry::Led(part));
                    let has_losses = shard.map != part.placement.map;
                    world.tell_commit(at, tx, part, word.is_found || has_losses);
                } else {
                    shard.apply(tx, part.epoch, Entry::Followed(part));
                }
            }
        }
        world.shards[at].memory[tx].attempt = 0;
        if !self.has(Planted::RoundOutlivesPart) {
            world.shards[at].memory[tx].round = None;
        }
        Some(())
    }

    /// Whether nobody needs a committed entry any more.
    pub(super) fn may_forget(&self, world: &World, at: ShardId, tx: TxId) -> bool {
        let is_untold = |it: &Message| it.from == at && it.tx == tx && matches!(it.body, Body::Commit { .. });
        match world.shards[at].disk[tx].entry {
            Some(Entry::Led(_)) => !world.network.iter().any(is_untold),
            Some(Entry::Followed(_)) if self.has(Planted::CommitForgottenEarly) => true,
            Some(Entry::Followed(Part { placement, .. })) => {
                let leader = &world.shards[placement.leader];
                world.shards[at].map.lost != Some(placement.leader) && leader.store[tx].entry.is_none()
            }
            _ => false,
        }
    }
}
