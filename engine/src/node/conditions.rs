//! Health conditions: the faults that this engine knows of at present, each with its remedy.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// What a condition is about.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Kind {
    /// The host's clock has stepped, or disagrees with the others.
    Clock,
    /// Another engine can't be reached, though it is alive.
    Link,
    /// A serving thread has stalled.
    Stall,
    /// The engine has no read lease.
    ReadLease,
    /// A pool service's replica is damaged, slow or failed.
    ServiceReplica,
    /// A pool service's store is full, or nearly.
    ServiceSpace,
    /// A link breaks again and again.
    Flapping,
    /// Large messages don't get through to a target.
    Port,
    /// What an administrator has ordered has failed.
    Operation,
}

/// How bad a condition is.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Severity {
    /// Programs work, but something needs attention.
    Warning,
    /// Operations fail.
    Error,
}

/// One fault. Kind and subject identify it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Condition {
    /// What it is about.
    pub kind: Kind,
    /// How bad it is.
    pub severity: Severity,
    /// The thing that has it, such as `rank 3`.
    pub subject: String,
    /// What is wrong.
    pub detail: String,
    /// The command or the step that mends it.
    pub remedy: String,
}

/// A condition that holds.
#[derive(Clone, Debug)]
pub struct Active {
    /// As it was last raised.
    pub condition: Condition,
    since: Instant,
}

impl Active {
    /// How long it has held, by the monotonic clock: the time of day may be what is wrong.
    pub fn age(&self) -> Duration {
        self.since.elapsed()
    }
}

/// The conditions of an engine.
#[derive(Default)]
pub struct Conditions(RefCell<BTreeMap<(Kind, String), Active>>);

impl Conditions {
    /// Records that a condition holds. One that held already keeps its age.
    pub fn raise(&self, condition: Condition) {
        let (mut all, key) = (self.0.borrow_mut(), (condition.kind, condition.subject.clone()));
        let since = all.get(&key).map_or_else(Instant::now, |known| known.since);
        all.insert(key, Active { condition, since });
    }

    /// Records that a condition doesn't hold.
    pub fn clear(&self, kind: Kind, subject: &str) {
        self.0.borrow_mut().remove(&(kind, subject.to_owned()));
    }

    /// Those that hold.
    pub fn active(&self) -> Vec<Active> {
        self.0.borrow().values().cloned().collect()
    }
}
