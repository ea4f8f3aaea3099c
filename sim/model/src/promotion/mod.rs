//! Model of a file's promotion from its head to its body, on the transitions of `daos_wire::place`.
//!
//! Shards 0 and 1 are the replicas of the head, and shard 2 is the body. Two clients read, write and promote, each with a cached place.
//! Every write has a record of its own in the first chunk, so contents are sets of writes.
//!
//! Faults: a lost message aborts an attempt, which is sent again. A client crashes, and its request goes on without it. A loss of other
//! data is accepted at any time. The file begins new, or as a body whose marker was lost.
//!
//! A transaction is as [`crate::commit`] checks it: shards prepare and lock one by one, the decision is one step, and each shard learns
//! it at any later time. Not modelled: removal, truncation, rollback, reads at older epochs, a program's own transactions, older releases.

mod client;
mod shard;
mod tests;

use crate::check::Checkable;
use client::{Client, Phase};
use daos_wire::place::{Fit, HeadRecord, Place};
use shard::{Change, Lock, Request, Shard};
use stateright::{Model, Property};

const KEPT: &str = "no acknowledged write vanishes";
const READS: &str = "a read has all that was acknowledged or read before it, and only what is committed";
const ONE_PART: &str = "the file is never in both parts";
const RECORDED: &str = "a body is written only behind a marker";

const HEADS: [usize; 2] = [0, 1];
const BODY: usize = 2;
/// The slot of the request of a crashed client.
const ORPHAN: usize = 2;

/// A bit for each write.
type Writes = u8;

/// The bounds of one check.
#[derive(Clone, Copy, Debug)]
struct Promotion {
    /// Of both clients together; at most 7.
    writes: u8,
    /// Of both clients together. Reads and lost messages have no bound.
    crashes: u8,
    planted: Option<Planted>,
}

/// Protocol errors.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Planted {
    /// A promotion commits although the head was written after its read.
    CopyNotValidated,
    /// A head takes writes whatever its place.
    WriteNotChecked,
    /// The promotion of an empty head commits although that was written since.
    AbsenceNotChecked,
    /// The promotion of an empty head replaces the body too.
    EmptyHeadCopied,
    /// A read doesn't wait for a prepared transaction.
    ReadPassesLock,
    /// A client caches the body as the place before its promotion has committed.
    CachedEarly,
    /// After a loss, a read takes a sound head for one without a record, as in release 0.3.
    RecordOverlooked,
    /// A writer adds no marker to a head without a record, as in release 0.3.
    MarkerNotAdded,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
struct World {
    shards: [Shard; 3],
    clients: [Client; 2],
    /// Those of the clients, and then the [`ORPHAN`].
    requests: [Option<Request>; 3],
    predates_loss: bool,
    writes: u8,
    crashes: u8,
    committed: Writes,
    /// Acknowledged, or returned by a read.
    visible: Writes,
    has_misread: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Action {
    BeginWrite {
        client: usize,
        fit: Fit,
    },
    BeginRead {
        client: usize,
    },
    /// A shard answers a client's read, or one of the two reads of its promotion.
    Fetch {
        client: usize,
        at: usize,
    },
    Prepare {
        slot: usize,
        at: usize,
    },
    Commit {
        slot: usize,
    },
    LoseMessage {
        slot: usize,
    },
    LearnOutcome {
        at: usize,
    },
    Crash {
        client: usize,
    },
    AcceptLoss,
}

impl Promotion {
    fn has(&self, error: Planted) -> bool {
        self.planted == Some(error)
    }
}

impl World {
    /// Whether something holds of each head and the body, once they know what is decided.
    fn each_head(&self, holds: impl Fn(Shard, Shard) -> bool) -> bool {
        HEADS.into_iter().all(|at| holds(self.shards[at].settled(at), self.shards[BODY].settled(BODY)))
    }

    fn is_promoting(&self, slot: usize) -> bool {
        self.requests[slot].is_some_and(|it| matches!(it.change, Change::Promote(_)))
    }
}

impl Checkable for Promotion {}

impl Model for Promotion {
    type State = World;
    type Action = Action;

    fn init_states(&self) -> Vec<World> {
        let mut unrecorded = World { predates_loss: true, committed: 1, visible: 1, ..World::default() };
        unrecorded.shards[BODY].contents = 1;
        vec![World::default(), unrecorded]
    }

    fn actions(&self, world: &World, actions: &mut Vec<Action>) {
        for (client, state) in world.clients.iter().enumerate() {
            match state.phase {
                Phase::Idle => {
                    actions.push(Action::BeginRead { client });
                    if world.writes < self.writes {
                        actions.extend([Fit::Head, Fit::OnlyBody].map(|fit| Action::BeginWrite { client, fit }));
                    }
                }
                Phase::Reading { .. } if state.place != Place::Head => actions.push(Action::Fetch { client, at: BODY }),
                Phase::Reading { .. } | Phase::Locating(_) | Phase::Copying(_) => {
                    actions.extend(HEADS.map(|at| Action::Fetch { client, at }))
                }
                Phase::Committing(_) => {}
            }
            actions.extend(
                (world.crashes < self.crashes && world.requests[ORPHAN].is_none()).then_some(Action::Crash { client }),
            );
        }
        for (slot, request) in world.requests.iter().enumerate() {
            let Some(request) = request else { continue };
            let shards = request.change.shards();
            // The leader is first.
            let asked = if request.prepared[shards[0]] { shards } else { &shards[..1] };
            actions.extend(asked.iter().filter(|at| !request.prepared[**at]).map(|&at| Action::Prepare { slot, at }));
            actions.extend(shards.iter().all(|at| request.prepared[*at]).then_some(Action::Commit { slot }));
            actions.push(Action::LoseMessage { slot });
        }
        for (at, shard) in world.shards.iter().enumerate() {
            actions.extend(shard.lock.filter(|lock| *lock != Lock::Undecided).map(|_| Action::LearnOutcome { at }));
        }
        actions.extend((!world.predates_loss).then_some(Action::AcceptLoss));
    }

    fn next_state(&self, before: &World, action: Action) -> Option<World> {
        let mut world = *before;
        match action {
            Action::BeginWrite { client, fit } => self.begin_write(&mut world, client, fit),
            Action::BeginRead { client } => world.clients[client].phase = Phase::Reading { floor: world.visible },
            Action::Fetch { client, at } => self.fetch(&mut world, client, at)?,
            Action::Prepare { slot, at } => {
                if let Err(error) = self.prepare(&mut world, slot, at)? {
                    world.abort(slot);
                    self.answer(&mut world, slot, Err(error));
                }
            }
            Action::Commit { slot } => {
                let change = world.commit(slot);
                self.answer(&mut world, slot, Ok(change));
            }
            Action::LoseMessage { slot } => {
                let change = world.abort(slot);
                world.requests[slot] = (slot != ORPHAN).then_some(Request::new(change));
            }
            Action::LearnOutcome { at } => world.shards[at] = world.shards[at].settled(at),
            Action::Crash { client } => {
                world.crashes += 1;
                world.clients[client] = Client::default();
                world.requests.swap(client, ORPHAN);
            }
            Action::AcceptLoss => world.predates_loss = true,
        }
        Some(world)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let always = Property::<Self>::always;
        let sometimes = Property::<Self>::sometimes;
        vec![
            always(KEPT, |_, world| {
                world.each_head(|head, body| {
                    let part = if Place::of(head.record(), world.predates_loss) == Place::Head { head } else { body };
                    world.visible & !part.contents == 0
                })
            }),
            always(READS, |_, world| !world.has_misread),
            always(ONE_PART, |_, world| world.each_head(|head, body| head.contents == 0 || body.contents == 0)),
            // Write 1 is from before the loss.
            always(RECORDED, |_, world| {
                world.each_head(|head, body| body.contents <= 1 || head.record() == HeadRecord::Marker)
            }),
            sometimes("two promotions race", |_, world| world.is_promoting(0) && world.is_promoting(1)),
            sometimes("a promotion outlives its client", |_, world| world.is_promoting(ORPHAN)),
            sometimes("a write overtakes a promotion", |_, world| {
                world.requests[0].is_some_and(|it| it.change == Change::Mark) && world.shards[0].contents != 0
            }),
            sometimes("a replica lags behind a promotion", |_, world| {
                world.shards[1].contents & world.shards[BODY].contents != 0
            }),
            sometimes("a writer's place is out of date", |_, world| {
                world.shards[0].has_marker
                    && world.requests[0].is_some_and(|it| matches!(it.change, Change::WriteHead(_)))
            }),
            sometimes("a marker is added", |_, world| world.shards[0].lock == Some(Lock::Committed(Change::Mark))),
        ]
    }
}
