//! Crashes and the termination protocol, as in `recovery.rs`, `inquiry.rs` and `status.rs` of `engine/datapath/src/dtx`.

use super::participant::Word;
use super::state::*;
use super::{Commit, Planted};
use daos_common::{Der, Epoch};
use daos_dtx::MapView;
use daos_dtx::participant::Recovery;
use daos_dtx::resume::Resume;
use daos_dtx::resync::Resync;
use daos_dtx::status::{self, Knowledge, Question, Response};
use daos_wire::tx::{TxOutcome, TxParty};

impl World {
    /// A shard crashes and restarts.
    pub(super) fn crash(&mut self, at: ShardId) {
        self.faults += 1;
        for tx in TXS {
            self.clients[tx].is_decision_lost |= self.shards[at].store[tx].applied != self.shards[at].disk[tx].applied;
        }
        self.shards[at].store = self.shards[at].disk;
        self.shards[at].memory = Each::default();
        // A prepare fails with its connection. Outcomes are sent again, unless their sender has forgotten them.
        for message in std::mem::take(&mut self.network) {
            let decided = self.shards[message.from].store[message.tx].applied;
            match message.body {
                Body::Prepare { .. } if message.to == at => self.count_vote(message, Vote::Silent),
                Body::Commit { epoch, .. } if message.to == at && decided != Some(epoch) => {}
                _ => self.network.push(message),
            }
        }
        for tx in TXS {
            self.clients[tx].awaits.take_if(|leader| *leader == at);
            if let Some(Entry::Led(part)) = self.shards[at].store[tx].entry {
                self.tell_commit(at, tx, part, true);
            }
        }
    }
}

impl Commit {
    /// One question of a round is answered. The first begins the round.
    pub(super) fn ask(&self, world: &mut World, at: ShardId, tx: TxId, whom: ShardId) -> Option<()> {
        let shard = &world.shards[at];
        let begin = |part| Round { part, attempt: shard.memory[tx].attempt, map: shard.map, answers: Each::default() };
        let mut round = shard.memory[tx].round.or(shard.held(tx).map(begin))?;
        let held = round.part.held(round.attempt);
        let is_among = |asked: &[&TxParty]| asked.iter().any(|party| party.target == target(whom));
        let question = match held.recovery(&round.map, target(at)) {
            Recovery::AskLeader => {
                is_among(&[&held.promise.leader]).then(|| Question::to_leader(held.promise, &round.map))?
            }
            Recovery::Resume => Some(Resume::begin(held, &round.map)).filter(|it| is_among(&it.asked))?.question,
            Recovery::Resync => {
                Resync::begin(held, &round.map, target(at)).ok().filter(|it| is_among(&it.asked))?.question
            }
        };
        round.answers[whom] = Some(self.answer(world, whom, tx, question)?);
        world.shards[at].memory[tx].round = Some(round);
        Some(())
    }

    pub(super) fn answer(&self, world: &mut World, at: ShardId, tx: TxId, question: Question) -> Option<Outcome> {
        let shard = &mut world.shards[at];
        if question.lost_in > shard.map.version() {
            shard.map = world.map;
        }
        question.check_authority(&shard.map, target(at)).ok()?;
        let known = Knowledge {
            entry: shard.store[tx].entry.map(|entry| match entry {
                Entry::Prepared(part) => status::Entry::Prepared(part.epoch.into()),
                Entry::Led(part) | Entry::Followed(part) => status::Entry::Committed(part.epoch.into()),
            }),
            held: shard.held(tx).map(|part| part.held(shard.memory[tx].attempt)),
            is_running: shard.memory[tx].running.is_some()
                && !(question.lost_in != 0 && self.has(Planted::NewAttemptCounted)),
            // More often than in the engine, which only saves flushes.
            is_deferred: matches!(shard.store[tx].entry, Some(Entry::Led(part)) if part.placement.leader == at)
                && self.waits(),
        };
        let outcome = match question.answer(known, &shard.map, target(at)).ok()? {
            Response::Running => return None,
            Response::Deferred(epoch) => return Outcome::of(TxOutcome::Committed(epoch)),
            Response::Settled(outcome) => outcome,
            Response::Renewed { attempt, epoch } => {
                if !self.has(Planted::AttemptNotRenewed) {
                    shard.memory[tx].attempt = attempt as Tick;
                }
                let is_raised = self.has(Planted::OldEntryResumed) && attempt != Epoch::MAX;
                TxOutcome::Prepared(if is_raised { epoch.max(attempt) } else { epoch })
            }
        };
        shard.flush();
        Outcome::of(outcome)
    }

    /// Ends a round. Answers that are missing have timed out.
    pub(super) fn conclude(&self, world: &mut World, at: ShardId, tx: TxId) -> Option<()> {
        let round = world.shards[at].memory[tx].round.take()?;
        let map = world.shards[at].map;
        let held = round.part.held(round.attempt);
        let answer = |party: &&TxParty| {
            round.answers[party.target.rank.0 as ShardId].map(Outcome::real).ok_or_else(|| Der::TIMEDOUT.into())
        };
        let recovery = held.recovery(&round.map, target(at));
        let found = match recovery {
            Recovery::AskLeader => answer(&&held.promise.leader),
            Recovery::Resume if self.has(Planted::ResumePresumesAbort) => Ok(TxOutcome::Aborted),
            Recovery::Resume => {
                let resume = Resume::begin(held, &round.map);
                resume.conclude(&map, resume.asked.iter().map(answer).collect())
            }
            Recovery::Resync => {
                let resync = Resync::begin(held, &round.map, target(at)).ok()?;
                resync.conclude(&map, resync.asked.iter().map(answer).collect())
            }
        };
        let Ok(outcome) = found else { return Some(()) };
        world.event = match (recovery, outcome) {
            (Recovery::Resume, TxOutcome::Committed(_)) => Some(Event::ResumeCommitted),
            (Recovery::Resume, TxOutcome::Aborted) => Some(Event::ResumeAborted),
            (Recovery::Resync, TxOutcome::Committed(_)) => Some(Event::ResyncCommitted),
            (Recovery::Resync, TxOutcome::Aborted) => Some(Event::ResyncAborted),
            _ => None,
        };
        let attempt = if recovery == Recovery::AskLeader { held.attempt } else { Epoch::MAX };
        // The round is over even if its outcome is refused.
        self.settle(world, at, tx, Word { outcome, attempt, is_found: recovery == Recovery::Resync });
        Some(())
    }
}
