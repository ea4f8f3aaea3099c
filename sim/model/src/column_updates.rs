//! Column updates of the same rows by three data shards, at two parity shards (`engine/datapath/src/dtx/{delta,leader/vote}.rs`).
//!
//! A prepare locks the rows, and stores the sum of the parity and its delta. One that finds them locked waits, and may be refused. An
//! aborted update is tried again, any number of times. The model restates these decisions. [`crate::commit`] has crashes and resends.

use crate::check::{Checkable, exhaust, refute};
use stateright::{Model, Property};

const VALID: &str = "parity is that of the committed updates";
const NO_DEADLOCK: &str = "updates that ask in order never wait for each other";
const COLUMNS: usize = 3;
const PARITY: usize = 2;

/// A sum of deltas, with one bit for each column.
type Parity = u8;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Planted {
    ParityReadBeforeLock,
    FirstVoteDecides,
    AskedAtOnce,
}

#[derive(Clone, Copy, Debug)]
struct ColumnUpdates {
    /// So many leaders have met a conflict, and ask the parity shards in order.
    ordered: usize,
    planted: Option<Planted>,
}

/// An update at one parity shard.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
enum Part {
    #[default]
    Unasked,
    /// With the parity that the shard had at its arrival.
    Waiting(Parity),
    Prepared(Parity),
    Refused,
    Ended,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
enum Outcome {
    Committed,
    Aborted,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
struct Update {
    parts: [Part; PARITY],
    outcome: Option<Outcome>,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
struct World {
    updates: [Update; COLUMNS],
    parity: [Parity; PARITY],
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Action {
    Ask { column: usize, shard: usize },
    Prepare { column: usize, shard: usize },
    TimeOut { column: usize, shard: usize },
    Decide { column: usize },
    Tell { column: usize, shard: usize },
    Retry { column: usize },
}

impl Part {
    fn is_prepared(&self) -> bool {
        matches!(self, Part::Prepared(_))
    }

    fn has_voted(&self) -> bool {
        matches!(self, Part::Prepared(_) | Part::Refused)
    }
}

impl World {
    /// A read first learns the outcome of what is prepared.
    fn read(&self, shard: usize) -> Parity {
        let committed = self.updates.iter().find_map(|update| match (update.parts[shard], update.outcome) {
            (Part::Prepared(sum), Some(Outcome::Committed)) => Some(sum),
            _ => None,
        });
        committed.unwrap_or(self.parity[shard])
    }

    fn parity_of_data(&self) -> Parity {
        (0..COLUMNS)
            .filter(|column| self.updates[*column].outcome == Some(Outcome::Committed))
            .map(|column| 1 << column)
            .sum()
    }

    fn has_deadlock(&self) -> bool {
        (0..PARITY).all(|held| {
            self.updates.iter().any(|it| it.parts[held].is_prepared() && matches!(it.parts[1 - held], Part::Waiting(_)))
        })
    }
}

impl ColumnUpdates {
    fn has(&self, error: Planted) -> bool {
        self.planted == Some(error)
    }
}

impl Checkable for ColumnUpdates {}

impl Model for ColumnUpdates {
    type State = World;
    type Action = Action;

    fn init_states(&self) -> Vec<World> {
        vec![World::default()]
    }

    fn actions(&self, world: &World, actions: &mut Vec<Action>) {
        let mut allow = |action, condition: bool| actions.extend(condition.then_some(action));
        for (column, Update { parts, outcome }) in world.updates.into_iter().enumerate() {
            let may_ask_all = column >= self.ordered || parts[0].has_voted() || self.has(Planted::AskedAtOnce);
            for (shard, part) in parts.into_iter().enumerate() {
                let is_waiting = matches!(part, Part::Waiting(_));
                let is_locked = world.updates.iter().any(|other| other.parts[shard].is_prepared());
                allow(Action::Ask { column, shard }, part == Part::Unasked && (shard == 0 || may_ask_all));
                allow(Action::Prepare { column, shard }, is_waiting && !is_locked);
                allow(Action::TimeOut { column, shard }, is_waiting && is_locked);
                allow(Action::Tell { column, shard }, outcome.is_some() && part != Part::Ended);
            }
            allow(Action::Decide { column }, outcome.is_none() && parts.iter().all(Part::has_voted));
            allow(Action::Retry { column }, outcome == Some(Outcome::Aborted) && parts == [Part::Ended; PARITY]);
        }
    }

    fn next_state(&self, world: &World, action: Action) -> Option<World> {
        let World { mut updates, mut parity } = *world;
        match action {
            Action::Ask { column, shard } => updates[column].parts[shard] = Part::Waiting(parity[shard]),
            Action::Prepare { column, shard } => {
                let stored = match updates[column].parts[shard] {
                    Part::Waiting(early) if self.has(Planted::ParityReadBeforeLock) => early,
                    _ => parity[shard],
                };
                updates[column].parts[shard] = Part::Prepared(stored ^ (1 << column));
            }
            Action::TimeOut { column, shard } => updates[column].parts[shard] = Part::Refused,
            Action::Decide { column } => {
                let votes = if self.has(Planted::FirstVoteDecides) { 1 } else { PARITY };
                let is_agreed = updates[column].parts[..votes].iter().all(Part::is_prepared);
                updates[column].outcome = Some(if is_agreed { Outcome::Committed } else { Outcome::Aborted });
            }
            Action::Tell { column, shard } => {
                if let Part::Prepared(sum) = std::mem::replace(&mut updates[column].parts[shard], Part::Ended)
                    && updates[column].outcome == Some(Outcome::Committed)
                {
                    parity[shard] = sum;
                }
            }
            Action::Retry { column } => updates[column] = Update::default(),
        }
        Some(World { updates, parity })
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let always = Property::<Self>::always;
        let sometimes = Property::<Self>::sometimes;
        vec![
            always(VALID, |_, it| (0..PARITY).all(|shard| it.read(shard) == it.parity_of_data())),
            always(NO_DEADLOCK, |model, it| model.ordered < COLUMNS || !it.has_deadlock()),
            sometimes("all commit", |_, it| it.parity == [(1 << COLUMNS) - 1; PARITY]),
            sometimes("one is aborted", |_, it| it.updates[0].outcome == Some(Outcome::Aborted)),
        ]
    }
}

/// Aim: parity stays valid however many leaders ask in order, there is no deadlock once all do, and each planted error is found.
#[test]
fn holds_and_finds_planted_errors() {
    exhaust(&Vec::from_iter((0..=COLUMNS).map(|ordered| ColumnUpdates { ordered, planted: None })));
    let refute_with = |error, invariant| refute(ColumnUpdates { ordered: COLUMNS, planted: Some(error) }, invariant);
    refute_with(Planted::ParityReadBeforeLock, VALID);
    refute_with(Planted::FirstVoteDecides, VALID);
    refute_with(Planted::AskedAtOnce, NO_DEADLOCK);
}
