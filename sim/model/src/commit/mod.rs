//! Model of parallel and two-phase commit with recovery, on the decisions of `daos_dtx`.
//!
//! Three shards are the replicas of one key, and each of two clients writes it once. Messages arrive in any order, or never. A client
//! may resend at any time. The faults:
//!
//! - A shard crashes, loses what isn't flushed, and restarts. Its messages stay on their way.
//! - A prepare or an abort times out, and may still arrive. Questions time out without counting as faults.
//! - The pool map loses one shard. That goes on running, and each shard and client learns of it at its own time.
//!
//! # Abstracted
//! A participant handles a message and flushes in one step. A question is answered when it is asked; only its answer is late. Clocks are
//! logical, and survive a crash, as does a shard's map. Not modelled: read sets, erasure coding and bystanders, a second loss,
//! reintegration, accepted losses, failing stores, and older releases. Of liveness, only that recovery *can* always end is checked.
//!
//! A client's request arrives before its resend, or never. Fences and the resend table never drop an entry for its age.
//!
//! # Known gap
//! The client of a parallel commit may be told a later epoch than the shards end up with. That takes two faults: the leader crashes before
//! its decision is flushed or told, and the one participant that voted the latest epoch is lost. Nobody who is left knows that epoch, and
//! to keep it would take the second flush that a parallel commit saves. Only this case is exempted, and a test prints it.
//!
//! The write is still applied once, at one epoch on all shards in service, and a read at the acknowledged epoch sees it. But so does a
//! read or a snapshot between the two epochs, even if the lost shard has answered the same read without the write. And the next write of
//! the key may get an epoch below the acknowledged one.

mod leader;
mod participant;
mod recovery;
mod state;
mod tests;

use crate::check::Checkable;
use daos_dtx::leader::Record;
use state::*;
use stateright::{Model, Property};

const ATOMIC: &str = "what one shard has applied, all have applied or prepared";
const SAME_EPOCH: &str = "all shards in service commit at one epoch";
const TOLD_EPOCH: &str = "the client is told the epoch of the commit";
const DURABLE: &str = "an acknowledged commit is never undone";
const ABORT_STANDS: &str = "a reported abort never commits";
const ONCE: &str = "a transaction is applied once";
const ENDS: &str = "without further faults, all locks can be released";

/// The bounds of one check.
#[derive(Clone, Copy, Debug)]
struct Commit {
    work: Work,
    /// Makes commits parallel. Flushes are modelled either way.
    has_wal: bool,
    /// Crashes, timeouts and the exclusion, together.
    faults: u8,
    /// Of both clients together.
    resends: u8,
    /// Runs a recovery from each state, which is slow.
    checks_termination: bool,
    planted: Option<Planted>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Work {
    /// One plain update.
    Single,
    /// Two plain updates, which queue at one leader.
    Queued,
    /// Two transactions with different leaders, which restart when they meet.
    Crossing,
}

/// Protocol errors.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Planted {
    /// The leader skips one flush of `Progress::must_be_durable`.
    NotFlushed(Record),
    ResumePresumesAbort,
    /// A participant votes with its clock, not with the stored epoch.
    VoteIsClock,
    /// An abort counts for all attempts.
    AttemptIgnored,
    /// The question of a resuming leader doesn't fence earlier aborts.
    AttemptNotRenewed,
    StalePrepareAccepted,
    SilenceReportedAsAbort,
    ResendNotLookedUp,
    /// A participant forgets a commit before all have heard.
    CommitForgottenEarly,
    /// A new leader answers a resync with its own part, as in release 0.3.
    NewAttemptCounted,
    /// The outcome of a round is applied to a later part, as in release 0.3.
    RoundOutlivesPart,
    /// An abort counts after the map has lost its leader, as in release 0.3.
    LostLeaderAborts,
    /// An abort counts for all smaller attempts, whoever led them, as in release 0.3.
    ForeignAbortTaken,
    /// A participant's entry may be older than the attempt, as in a two-phase commit of release 0.3.
    EntryBeforeAttempt,
    /// An entry stands for an attempt that is later than its epoch, likewise.
    OldEntryServes,
    /// A leader that resumes takes such an entry for a vote, as in release 0.3.
    OldEntryResumed,
    /// A commit from before the leader's restart counts after that has resumed with a loss, as in release 0.3.
    ForgottenDecisionTaken,
    /// A participant doesn't look into the resend table, as in release 0.3.
    PreparedAfterCommit,
    /// A resend is refused at once, as in release 0.3.
    RefusalNotFenced,
    /// A participant answers a fence, but accepts a late prepare.
    FenceIgnored,
    /// A participant answers the fence of a leader that its map has lost.
    StaleFenceAccepted,
    /// No change of the protocol: lifts the exemption of the known gap.
    KnownGap,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Action {
    Send { tx: TxId, map: Map },
    Deliver(Message),
    TimeOut(Message),
    Decide { at: ShardId, tx: TxId },
    Ask { at: ShardId, tx: TxId, whom: ShardId },
    Conclude { at: ShardId, tx: TxId },
    Fence { at: ShardId, tx: TxId },
    Forget { at: ShardId, tx: TxId },
    Flush(ShardId),
    Crash(ShardId),
    Exclude(ShardId),
    LearnMap(ShardId),
}

impl Commit {
    fn has(&self, error: Planted) -> bool {
        self.planted == Some(error)
    }

    fn waits(&self) -> bool {
        self.work != Work::Crossing
    }

    fn first_leader(&self, tx: TxId) -> ShardId {
        if self.work == Work::Crossing { tx } else { 0 }
    }

    fn shard_actions(&self, world: &World, at: ShardId, actions: &mut Vec<Action>) {
        let shard = &world.shards[at];
        let may_fail = world.faults < self.faults;
        actions.extend((shard.disk != shard.store).then_some(Action::Flush(at)));
        actions.extend((shard.map != world.map).then_some(Action::LearnMap(at)));
        actions.extend(may_fail.then_some(Action::Crash(at)));
        actions.extend((may_fail && world.map.lost.is_none()).then_some(Action::Exclude(at)));
        for tx in TXS {
            let Memory { running, round, .. } = shard.memory[tx];
            actions.extend(running.map(|_| Action::Decide { at, tx }));
            actions.extend(round.map(|_| Action::Conclude { at, tx }));
            actions.extend(world.clients[tx].fencing.filter(|it| it.is_awaited[at]).map(|_| Action::Fence { at, tx }));
            actions.extend(self.may_forget(world, at, tx).then_some(Action::Forget { at, tx }));
            let is_open = |whom: &ShardId| {
                *whom != at && round.map_or(shard.held(tx).is_some(), |it| it.answers[*whom].is_none())
            };
            actions.extend(SHARDS.into_iter().filter(is_open).map(|whom| Action::Ask { at, tx, whom }));
        }
    }

    /// Whether a few turns of a fair schedule leave no survivor with anything under way.
    fn can_end(&self, mut world: World) -> bool {
        const TURNS_MAX: usize = 6;
        let is_idle = |shard: &Shard| {
            each(|tx| {
                shard.store[tx].prepared().is_none() && Memory { fence: None, ..shard.memory[tx] } == Memory::default()
            })
        };
        for at in SHARDS {
            world = self.next_state(&world, Action::LearnMap(at)).unwrap_or(world);
        }
        for _ in 0..TURNS_MAX {
            if world.survivors().all(is_idle) {
                return true;
            }
            let mut actions: Vec<_> = world.network.iter().copied().map(Action::Deliver).collect();
            for at in world.map.members() {
                for tx in TXS {
                    actions.extend(world.map.members().map(|whom| Action::Ask { at, tx, whom }));
                    actions.extend([Action::Conclude { at, tx }, Action::Decide { at, tx }]);
                }
            }
            for action in actions {
                world = self.next_state(&world, action).unwrap_or(world);
            }
        }
        false
    }

    fn is_told_epoch(&self, world: &World, tx: TxId) -> bool {
        let client = &world.clients[tx];
        let Some(told) = client.acknowledged else { return true };
        let is_vote_lost = world.map.lost.is_some() && world.map.lost == client.latest_voter;
        let is_in_gap = self.has_wal && client.is_decision_lost && is_vote_lost && !self.has(Planted::KnownGap);
        epochs(world, tx).all(|epoch| epoch == told || is_in_gap && epoch < told)
    }
}

impl Checkable for Commit {}

impl Model for Commit {
    type State = World;
    type Action = Action;

    fn init_states(&self) -> Vec<World> {
        // One clock is ahead: a participant's, so that the votes differ, or the leader's, so that its successor draws smaller attempts.
        let ahead = |at: &ShardId| {
            let mut world = World::default();
            world.shards[*at].clock = 6;
            world
        };
        let choices: &[ShardId] = if self.work == Work::Single { &[2, 0] } else { &[2] };
        choices.iter().map(ahead).collect()
    }

    fn actions(&self, world: &World, actions: &mut Vec<Action>) {
        for tx in TXS {
            let client = &world.clients[tx];
            // Queued updates are alike, so the first to start is number 0.
            let may_start =
                tx == 0 || self.work == Work::Crossing || self.work == Work::Queued && world.clients[0].has_sent;
            // Also after an acknowledgement, which may have been lost.
            if may_start && !client.is_refused && (!client.has_sent || world.resends < self.resends) {
                actions.push(Action::Send { tx, map: client.map });
                actions.extend((client.map != world.map).then_some(Action::Send { tx, map: world.map }));
            }
        }
        for message in &world.network {
            actions.push(Action::Deliver(*message));
            actions.extend(world.is_awaited(*message).then_some(Action::TimeOut(*message)));
        }
        SHARDS.into_iter().for_each(|at| self.shard_actions(world, at, actions));
    }

    fn next_state(&self, before: &World, action: Action) -> Option<World> {
        let mut world = World { event: None, ..before.clone() };
        match action {
            Action::Send { tx, map } => self.send(&mut world, tx, map)?,
            Action::Deliver(message) => self.deliver(&mut world, message)?,
            Action::TimeOut(message) => world.time_out(message),
            Action::Decide { at, tx } => self.decide(&mut world, at, tx)?,
            Action::Ask { at, tx, whom } => self.ask(&mut world, at, tx, whom)?,
            Action::Conclude { at, tx } => self.conclude(&mut world, at, tx)?,
            Action::Fence { at, tx } => self.fence(&mut world, at, tx)?,
            Action::Forget { at, tx } => {
                world.shards[at].store[tx].entry = None;
                world.shards[at].disk[tx].entry = None;
            }
            Action::Flush(at) => world.shards[at].flush(),
            Action::Crash(at) => world.crash(at),
            Action::Exclude(at) => {
                world.faults += 1;
                world.map.lost = Some(at);
            }
            Action::LearnMap(at) => world.shards[at].map = world.map,
        }
        for at in SHARDS {
            TXS.into_iter().for_each(|tx| self.end_abort(&mut world, at, tx));
            // With no crash left, states that differ only in what is flushed have the same future.
            if world.faults == self.faults {
                world.shards[at].flush();
            }
        }
        Some(world)
    }

    fn within_boundary(&self, world: &World) -> bool {
        world.faults <= self.faults
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let always = Property::<Self>::always;
        let sometimes = Property::<Self>::sometimes;
        vec![
            always(ATOMIC, |_, world| {
                each(|tx| !is_applied(world, tx) || world.survivors().all(|it| it.store[tx].has_writes()))
            }),
            always(SAME_EPOCH, |_, world| each(|tx| epochs(world, tx).min() == epochs(world, tx).max())),
            always(TOLD_EPOCH, |model, world| each(|tx| model.is_told_epoch(world, tx))),
            always(DURABLE, |_, world| {
                each(|tx| {
                    world.clients[tx].acknowledged.is_none() || world.survivors().all(|it| it.disk[tx].has_writes())
                })
            }),
            always(ABORT_STANDS, |_, world| each(|tx| !world.clients[tx].is_refused || !is_applied(world, tx))),
            always(ONCE, |_, world| each(|tx| world.survivors().all(|it| !it.store[tx].is_applied_twice))),
            always(ENDS, |model, world| !model.checks_termination || model.can_end(world.clone())),
            sometimes("both commit", |_, world| each(|tx| world.survivors().all(|it| it.disk[tx].applied.is_some()))),
            sometimes("both are refused", |_, world| each(|tx| world.clients[tx].is_refused)),
            sometimes("a crash loses an acknowledged decision", |_, world| {
                world.clients[0].acknowledged.is_some() && world.map.lost.is_none() && !is_applied(world, 0)
            }),
            sometimes("a restarted leader commits", |_, world| world.event == Some(Event::ResumeCommitted)),
            sometimes("a restarted leader aborts", |_, world| world.event == Some(Event::ResumeAborted)),
            sometimes("a resync commits", |_, world| world.event == Some(Event::ResyncCommitted)),
            sometimes("a resync aborts", |_, world| world.event == Some(Event::ResyncAborted)),
            sometimes("a late abort is ignored", |_, world| world.event == Some(Event::LateAbortIgnored)),
            sometimes("a resend is recognised", |_, world| world.event == Some(Event::ResendRecognised)),
            sometimes("a resend is refused", |model, world| {
                // Takes two clients and a fault, which the small bounds don't have.
                model.faults == 0 || world.event == Some(Event::ResendRefused)
            }),
            sometimes("a new attempt commits", |_, world| world.event == Some(Event::ResendCommitted)),
        ]
    }
}

fn each(holds: impl Fn(TxId) -> bool) -> bool {
    TXS.into_iter().all(holds)
}

fn epochs(world: &World, tx: TxId) -> impl Iterator<Item = Tick> {
    world.survivors().filter_map(move |shard| shard.store[tx].applied)
}

fn is_applied(world: &World, tx: TxId) -> bool {
    world.survivors().any(|shard| shard.store[tx].applied.is_some())
}
