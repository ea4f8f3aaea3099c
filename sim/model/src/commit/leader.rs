//! The leader's steps, as in `engine/datapath/src/dtx/leader`.

use super::state::*;
use super::{Commit, Planted};
use daos_common::Der;
use daos_dtx::fence::check_answer;
use daos_dtx::leader::{Circumstances, Progress, Protocol, State, may_have_prepared, tally};
use daos_wire::tx::{TxPartPlace, TxParty, TxWrite};

impl Commit {
    /// A client's request arrives, placed by `map`. A refusal for now changes nothing, and is no step.
    pub(super) fn send(&self, world: &mut World, tx: TxId, map: Map) -> Option<()> {
        let leader = map.members().find(|id| *id >= self.first_leader(tx))?;
        let client = &mut world.clients[tx];
        let shard = &mut world.shards[leader];
        client.has_resent = client.has_sent;
        client.awaits = None;
        client.fencing = None;
        client.map = map;
        world.resends += u8::from(client.has_resent);
        shard.map = shard.map.max(map);
        if shard.store[tx].prepared().is_some() || shard.memory[tx].running.is_some() {
            return None;
        }
        if shard.store[tx].applied.is_some()
            && (shard.store[tx].entry.is_some() || !self.has(Planted::ResendNotLookedUp))
        {
            shard.flush();
            client.acknowledged = shard.store[tx].applied;
            client.latest_voter = None;
            world.event = Some(Event::ResendRecognised);
            return Some(());
        }
        if shard.memory[tx].aborting.is_some() || map < shard.map {
            return None;
        }
        if shard.blocks(tx) {
            shard.flush();
            self.refuse(world, leader, tx);
            return (!self.waits()).then_some(());
        }
        self.begin(world, tx, Placement { leader, map });
        Some(())
    }

    fn begin(&self, world: &mut World, tx: TxId, placement: Placement) {
        let Placement { leader, map } = placement;
        let shard = &mut world.shards[leader];
        // Real clocks are so fine that two leaders never draw the same number.
        let attempt = shard.tick_after(shard.clock.next_multiple_of(3) + leader);
        world.clients[tx].has_sent = true;
        world.clients[tx].awaits = Some(leader);
        let part = Part { placement, epoch: attempt };
        let mut progress = Progress::new(self.protocol(placement));
        progress.advance(State::Locked);
        if progress.protocol().is_parallel() {
            shard.store[tx].entry = Some(Entry::Prepared(part));
        }
        progress.advance(State::Preparing);
        shard.memory[tx].running = Some(Running { part, progress, votes: Each::default() });
        for to in placement.participants() {
            world.post(Message { tx, from: leader, to, body: Body::Prepare { attempt, map } });
        }
    }

    pub(super) fn protocol(&self, placement: Placement) -> Protocol {
        let promise = placement.promise();
        let place = |party: &TxParty| TxPartPlace { target: party.target, len: 0, groups: party.groups.clone() };
        Protocol::choose(&Circumstances {
            places: &Vec::from_iter([&promise.leader].into_iter().chain(&promise.participants).map(place)),
            writes: &[TxWrite::Elsewhere],
            waits: self.waits(),
            is_column_update: false,
            has_unchecked_conditions: false,
            has_wal: self.has_wal,
            are_peers_current: true,
        })
    }

    /// Decides once all votes are in.
    pub(super) fn decide(&self, world: &mut World, at: ShardId, tx: TxId) -> Option<()> {
        let shard = &mut world.shards[at];
        let Running { part, mut progress, votes } = shard.memory[tx].running.take()?;
        let votes: Vec<_> = part.placement.participants().map(|id| votes[id].map(Vote::real)).collect::<Option<_>>()?;
        self.make_durable(shard, progress);
        progress.advance(State::Voted);
        let client = &mut world.clients[tx];
        match tally(part.epoch.into(), &votes) {
            Ok(epoch) => {
                let part = Part { epoch: epoch as Tick, ..part };
                shard.apply(tx, part.epoch, Entry::Led(part));
                progress.advance(State::Committed);
                self.make_durable(shard, progress);
                if client.awaits.take_if(|leader| *leader == at).is_some() {
                    client.acknowledged = Some(part.epoch);
                    let mut latest = part
                        .placement
                        .participants()
                        .zip(&votes)
                        .filter(|(_, vote)| vote.as_ref().ok() == Some(&epoch));
                    client.latest_voter = latest.next().filter(|_| latest.next().is_none()).map(|(id, _)| id);
                }
                world.event = client.has_resent.then_some(Event::ResendCommitted);
                world.tell_commit(at, tx, part, false);
            }
            Err(error) => {
                shard.store[tx].entry = None;
                progress.advance(State::Aborted);
                self.make_durable(shard, progress);
                shard.memory[tx].aborting = Some(part.epoch);
                if self.has(Planted::SilenceReportedAsAbort) {
                    client.is_refused = true;
                }
                // After any other error the client sends the same transaction again.
                client.awaits.take_if(|leader| *leader == at && error.code() != Der::TX_RESTART);
                for (to, vote) in part.placement.participants().zip(&votes) {
                    if may_have_prepared(vote) {
                        world.post(Message { tx, from: at, to, body: Body::Abort { attempt: part.epoch } });
                    }
                }
            }
        }
        Some(())
    }

    /// Reports an abort if all have heard of it.
    pub(super) fn end_abort(&self, world: &mut World, at: ShardId, tx: TxId) {
        let is_untold = |it: &Message| it.from == at && it.tx == tx && world.is_awaited(*it);
        if world.shards[at].memory[tx].aborting.is_some() && !world.network.iter().any(is_untold) {
            world.shards[at].memory[tx].aborting = None;
            if world.clients[tx].awaits.take_if(|leader| *leader == at).is_some() {
                self.refuse(world, at, tx);
            }
        }
    }

    /// Refuses a request for good, or begins to fence if it is a resend.
    fn refuse(&self, world: &mut World, leader: ShardId, tx: TxId) {
        let client = &mut world.clients[tx];
        if !client.has_resent || self.has(Planted::RefusalNotFenced) {
            client.is_refused = true;
            return;
        }
        let fence = SmallFence { map: client.map, attempt: world.shards[leader].clock };
        let is_awaited = Each(SHARDS.map(|id| id != leader && client.map.lost != Some(id)));
        client.fencing = Some(Fencing { fence, is_awaited });
    }

    /// A participant gets a fence. After an answer that doesn't do, the client can only resend.
    pub(super) fn fence(&self, world: &mut World, at: ShardId, tx: TxId) -> Option<()> {
        let Fencing { fence, mut is_awaited } = world.clients[tx].fencing.take()?;
        let shard = &mut world.shards[at];
        if fence.map < shard.map && !self.has(Planted::StaleFenceAccepted) {
            return None;
        }
        shard.memory[tx].fence = shard.memory[tx].fence.max(Some(fence));
        let answer = self.answer(world, at, tx, fence.real().question());
        if check_answer(answer.map(Outcome::real).ok_or_else(|| Der::INPROGRESS.into())).is_err() {
            return Some(());
        }
        is_awaited[at] = false;
        if is_awaited.0.contains(&true) {
            world.clients[tx].fencing = Some(Fencing { fence, is_awaited });
        } else {
            world.clients[tx].is_refused = true;
            world.event = Some(Event::ResendRefused);
        }
        Some(())
    }

    fn make_durable(&self, shard: &mut Shard, progress: Progress) {
        if progress.must_be_durable().is_some_and(|record| !self.has(Planted::NotFlushed(record))) {
            shard.flush();
        }
    }
}

impl World {
    /// Sends a commit to all other parties. A deferred one is just a message that arrives late. A final one has a `found_at`.
    pub(super) fn tell_commit(&mut self, from: ShardId, tx: TxId, part: Part, is_final: bool) {
        let body = Body::Commit { epoch: part.epoch, is_found: from != part.placement.leader, is_final };
        for to in part.placement.map.members().filter(|to| *to != from) {
            self.post(Message { tx, from, to, body });
        }
    }

    /// Hands a vote to the leader, if that still waits for it.
    pub(super) fn count_vote(&mut self, prepare: Message, vote: Vote) {
        if self.is_awaited(prepare)
            && let Some(running) = &mut self.shards[prepare.from].memory[prepare.tx].running
        {
            running.votes[prepare.to] = Some(vote);
        }
    }

    /// Whether the sender of a prepare or an abort waits for its answer.
    pub(super) fn is_awaited(&self, message: Message) -> bool {
        let sender = &self.shards[message.from];
        let memory = &sender.memory[message.tx];
        match message.body {
            Body::Prepare { attempt, .. } => {
                memory.running.is_some_and(|it| it.part.epoch == attempt && it.votes[message.to].is_none())
            }
            Body::Abort { attempt } => memory.aborting == Some(attempt) && sender.map.lost != Some(message.to),
            Body::Commit { .. } => false,
        }
    }

    /// The sender stops waiting. The message may still arrive, so this stands for a lost answer too.
    pub(super) fn time_out(&mut self, message: Message) {
        self.faults += u8::from(self.shards[message.from].map.lost != Some(message.to));
        self.count_vote(message, Vote::Silent);
        if self.shards[message.from].memory[message.tx].aborting.take().is_some() {
            self.clients[message.tx].awaits.take_if(|leader| *leader == message.from);
        }
    }
}
