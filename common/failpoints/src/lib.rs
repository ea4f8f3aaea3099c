//! Fail points: named places in the engine where the simulator stops a task and injects a fault.
//!
//! The simulator has the first who comes to one wait there ([`stop_at`]), does what is to happen, and lets it go on. Everything else goes
//! on meanwhile, of the same engine, too. One fail point at a time is watched, for a thread.
//!
//! As [`crate::planted`], they are in the code only with the feature `planted`; else [`fail_point!`](crate::fail_point) is nothing at all.

#![forbid(unsafe_code)]

pub mod planted;

#[doc(hidden)]
pub use daos_common::Rank;
use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::task::{Poll, Waker};

/// Where somebody is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum FailPoint {
    /// A source has told the rebuilt target of an object that it has for it.
    ObjectListed,
    /// A source has looked up some of an object's versions, and is about to read their data.
    VersionsFound,
    /// The rebuilt target has dropped an object's old versions, and has written none.
    OldVersionsDropped,
    /// It has made a shard's change from the cells of others, and hasn't written it.
    CellsReconstructed,
    /// It has written some of an object's versions; more are to come.
    PartWritten,
    /// It has written the last.
    ObjectRebuilt,
    /// It has all that it is to have, and is about to tell the pool service.
    AllRebuilt,
    /// The pool service has heard it.
    RebuiltReported,
    /// The pool service has made its next map, and nobody knows.
    MapMade,
    /// The next map comes to a rank; others have it, or will.
    MapArrives,
    /// A shard that has moved away is about to be dropped.
    ShardLeaves,
    /// It was dropped.
    ShardLeft,
    /// Aggregation is allowed, and about to begin.
    AggregationBegins,
    /// Some versions are aggregated.
    PartAggregated,
    /// The client has read what it doesn't overwrite of some rows.
    RowsRead,
    /// A participant of a transaction has prepared its part; others haven't.
    PartPrepared,
    /// All have, and the leader is about to decide.
    AllPrepared,
    /// It has decided, and nobody has heard.
    Decided,
    /// The leader of a column update has read what it overwrites, and has prepared nobody.
    OldDataRead,
    /// A parity shard has added its stored parity to a delta, and hasn't locked it.
    ParityRead,
    /// A shard has registered at the home of its file, and isn't written yet.
    Registered,
    /// A client has read a head that it is about to move.
    HeadRead,
    /// A source has made its offers to the targets that get objects from it.
    OffersMade,
}

impl FailPoint {
    /// All of them.
    pub const ALL: [FailPoint; 23] = [
        FailPoint::ObjectListed,
        FailPoint::VersionsFound,
        FailPoint::OldVersionsDropped,
        FailPoint::CellsReconstructed,
        FailPoint::PartWritten,
        FailPoint::ObjectRebuilt,
        FailPoint::AllRebuilt,
        FailPoint::RebuiltReported,
        FailPoint::MapMade,
        FailPoint::MapArrives,
        FailPoint::ShardLeaves,
        FailPoint::ShardLeft,
        FailPoint::AggregationBegins,
        FailPoint::PartAggregated,
        FailPoint::RowsRead,
        FailPoint::PartPrepared,
        FailPoint::AllPrepared,
        FailPoint::Decided,
        FailPoint::OldDataRead,
        FailPoint::ParityRead,
        FailPoint::Registered,
        FailPoint::HeadRead,
        FailPoint::OffersMade,
    ];
}

/// Who has come to a fail point.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Come {
    /// The engine that is there; [`Rank::NONE`]: it is a client.
    pub here: Rank,
    /// The one that it works with: source, leader, pool service; [`Rank::NONE`]: any.
    pub with: Rank,
}

/// The moment that is watched.
#[derive(Default)]
struct Watch {
    fail_point: Option<FailPoint>,
    /// So many pass by before one has to wait.
    passing: u32,
    come: Option<Come>,
    waiting: Option<Waker>,
}

thread_local! {
    static WATCH: RefCell<Watch> = RefCell::default();
    static SMALL_STEPS: Cell<bool> = const { Cell::new(false) };
}

/// Has whoever comes to a fail point after so many others wait there until [`go_on`].
pub fn stop_at(fail_point: FailPoint, others: u32) {
    go_on();
    WATCH.set(Watch { fail_point: Some(fail_point), passing: others, ..Watch::default() });
}

/// Who waits, if somebody has come.
pub fn come() -> Option<Come> {
    WATCH.with_borrow(|watch| watch.come)
}

/// Lets whoever waits go on, and watches nothing any more.
pub fn go_on() {
    let before = WATCH.take();
    before.waiting.into_iter().for_each(Waker::wake);
}

/// Has work that is done in steps pause after each, however short it was, so that fail points lie between them.
pub fn take_small_steps(small: bool) {
    SMALL_STEPS.set(small);
}

/// Whether it has to.
#[inline(always)]
pub fn in_small_steps() -> bool {
    crate::planted::AVAILABLE && SMALL_STEPS.get()
}

/// Comes to a fail point: waits there if that is watched, and nobody has come before. To be called by [`fail_point!`](crate::fail_point) alone.
pub async fn pass(fail_point: FailPoint, here: Rank, with: Rank) {
    let is_meant = WATCH.with_borrow_mut(|watch| {
        if watch.fail_point != Some(fail_point) || watch.come.is_some() {
            return false;
        }
        if watch.passing > 0 {
            watch.passing -= 1;
            return false;
        }
        watch.come = Some(Come { here, with });
        true
    });
    if !is_meant {
        return;
    }
    poll_fn(|task| {
        WATCH.with_borrow_mut(|watch| match watch.come {
            Some(_) => {
                watch.waiting = Some(task.waker().clone());
                Poll::Pending
            }
            None => Poll::Ready(()),
        })
    })
    .await;
}

/// Comes to a [`FailPoint`]: which one, the engine, and the one that it works with, as far as there are any.
#[cfg(feature = "planted")]
#[macro_export]
macro_rules! fail_point {
    ($fail_point:ident) => {
        $crate::fail_point!($fail_point, $crate::Rank::NONE)
    };
    ($fail_point:ident, $here:expr) => {
        $crate::fail_point!($fail_point, $here, $crate::Rank::NONE)
    };
    ($fail_point:ident, $here:expr, $with:expr) => {{
        // What it takes to tell who is there is not held meanwhile.
        let (here, with) = ($here, $with);
        $crate::pass($crate::FailPoint::$fail_point, here, with).await
    }};
}

/// Comes to a [`FailPoint`]; nothing in this build.
#[cfg(not(feature = "planted"))]
#[macro_export]
macro_rules! fail_point {
    ($($fail_point:tt)*) => {};
}
