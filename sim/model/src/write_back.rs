//! Write-back of names (`daos_dfs::ops::deferred`): a mount defers changes of two names, while another client uses their directory.
//!
//! The mount has a program's thread, a committer, and the thread that returns the lease. Its lease may expire at any point, and the stored
//! state is at any point what a kill would leave. The queue needs libdaos, so this model restates its decisions.

use crate::check::{Checkable, exhaust, refute};
use stateright::{Model, Property};

const SEEN: &str = "within the lease, others see each change that has returned";
const PREFIX: &str = "within the lease, a prefix of the changes is stored";
const SPARED: &str = "a change takes effect only on the file that it was made on";

/// The file that a name leads to.
type Entry = Option<u8>;
type Directory = [Entry; 2];

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Planted {
    PermitOutlivesLease,
    ReturnPassesCommit,
    OrdinaryCallOvertakes,
    NoPreconditions,
}

#[derive(Clone, Copy, Debug)]
struct WriteBack {
    /// Of both clients together.
    calls: u8,
    planted: Option<Planted>,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct Change {
    name: usize,
    before: Entry,
    after: Entry,
}

/// As the mount knows it.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
enum Lease {
    #[default]
    None,
    Held,
    Due,
    /// Permits have ended, and the batches are waited for.
    Returning,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
struct World {
    stored: Directory,
    lease: Lease,
    /// The engines make others wait.
    is_exclusive: bool,
    has_expired: bool,
    permitted: Option<Change>,
    open: Vec<Change>,
    committing: Vec<Change>,
    /// The directory after each call that has returned.
    history: Vec<Directory>,
    calls: u8,
    has_lost: bool,
    has_clobbered: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Action {
    Acquire,
    Permit(usize),
    Add,
    Ordinary(usize),
    BeginCommit,
    EndCommit,
    Recall,
    BeginReturn,
    EndReturn,
    Expire,
    Foreign(usize),
}

impl World {
    /// Creates the file of a free name, and removes that of a used one.
    fn toggle(&mut self, name: usize) -> Change {
        self.calls += 1;
        let before = self.stored[name];
        Change { name, before, after: before.is_none().then_some(self.calls) }
    }

    fn acknowledge(&mut self, change: Change) {
        let mut directory = self.history.last().copied().unwrap_or_default();
        directory[change.name] = change.after;
        self.history.push(directory);
    }
}

impl Checkable for WriteBack {}

impl Model for WriteBack {
    type State = World;
    type Action = Action;

    fn init_states(&self) -> Vec<World> {
        vec![World { history: vec![Directory::default()], ..World::default() }]
    }

    fn actions(&self, world: &World, actions: &mut Vec<Action>) {
        let has = |error| self.planted == Some(error);
        let mut allow = |action, condition: bool| actions.extend(condition.then_some(action));
        let is_committed = world.open.is_empty() && world.committing.is_empty();
        for name in (0..world.stored.len()).filter(|_| world.calls < self.calls) {
            let may_call =
                world.permitted.is_none() && world.open.iter().chain(&world.committing).all(|it| it.name != name);
            allow(Action::Permit(name), may_call && world.lease == Lease::Held);
            allow(Action::Ordinary(name), may_call && (is_committed || has(Planted::OrdinaryCallOvertakes)));
            allow(Action::Foreign(name), !world.is_exclusive);
        }
        allow(Action::Acquire, world.lease == Lease::None);
        allow(Action::Add, world.permitted.is_some());
        allow(Action::BeginCommit, world.committing.is_empty() && !world.open.is_empty());
        allow(Action::EndCommit, !world.committing.is_empty());
        allow(Action::Recall, world.lease == Lease::Held);
        allow(Action::BeginReturn, world.lease == Lease::Due);
        allow(
            Action::EndReturn,
            world.lease == Lease::Returning
                && (is_committed || world.open.is_empty() && has(Planted::ReturnPassesCommit)),
        );
        allow(Action::Expire, world.is_exclusive);
    }

    fn next_state(&self, world: &World, action: Action) -> Option<World> {
        let mut world = world.clone();
        match action {
            Action::Acquire => (world.lease, world.is_exclusive) = (Lease::Held, true),
            Action::Permit(name) => world.permitted = Some(world.toggle(name)),
            Action::Add => {
                let change = world.permitted.take()?;
                world.open.push(change);
                world.acknowledge(change);
            }
            Action::Ordinary(name) | Action::Foreign(name) => {
                let change = world.toggle(name);
                world.stored[name] = change.after;
                world.acknowledge(change);
            }
            Action::BeginCommit => world.committing = std::mem::take(&mut world.open),
            Action::EndCommit => {
                for Change { name, before, after } in std::mem::take(&mut world.committing) {
                    if world.stored[name] == before || self.planted == Some(Planted::NoPreconditions) {
                        world.has_clobbered |= std::mem::replace(&mut world.stored[name], after) != before;
                    } else {
                        world.has_lost = true;
                    }
                }
            }
            Action::Recall => world.lease = Lease::Due,
            Action::BeginReturn => {
                world.lease = Lease::Returning;
                world.permitted.take_if(|_| self.planted != Some(Planted::PermitOutlivesLease));
            }
            Action::EndReturn => (world.lease, world.is_exclusive) = (Lease::None, false),
            Action::Expire => (world.is_exclusive, world.has_expired) = (false, true),
        }
        Some(world)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::<Self>::always(SEEN, |_, it| {
                it.has_expired || it.is_exclusive || it.history.last() == Some(&it.stored)
            }),
            Property::<Self>::always(PREFIX, |_, it| it.has_expired || !it.has_lost && it.history.contains(&it.stored)),
            Property::<Self>::always(SPARED, |_, it| !it.has_clobbered),
            Property::<Self>::sometimes("a late change is lost", |_, it| it.has_lost),
            Property::<Self>::sometimes("two changes share a commit", |_, it| it.committing.len() == 2),
        ]
    }
}

/// Aim: the invariants hold for four calls, and each planted error violates one.
#[test]
fn holds_and_finds_planted_errors() {
    let model = WriteBack { calls: 4, planted: None };
    exhaust(&[model]);
    let refute_with = |error, invariant| refute(WriteBack { planted: Some(error), ..model }, invariant);
    refute_with(Planted::PermitOutlivesLease, SEEN);
    refute_with(Planted::ReturnPassesCommit, SEEN);
    refute_with(Planted::OrdinaryCallOvertakes, PREFIX);
    refute_with(Planted::NoPreconditions, SPARED);
}
