//! Availability of a pool shard: whether its store may be used, and what the pool service has decided about it.
//!
//! `daos_wire::shards` has the states. A shard never returns from a failure: another one is opened in its place.

use daos_common::{Der, Error, Result};
use daos_wire::shards::{Verdict, Watermark};
use std::cell::{Cell, RefCell};
use std::time::{Duration, Instant};

/// The pause before a store is opened again. It doubles with each failure, so that a flapping one causes few rebuilds.
const REOPEN_DELAY_MIN: Duration = Duration::from_secs(1);
const REOPEN_DELAY_MAX: Duration = Duration::from_secs(300);

/// Where a pool shard is in its life.
#[derive(Clone, Debug)]
pub(crate) enum Stage {
    /// Its store is open and unchanged. The pool service has yet to compare its stamp.
    Opened,
    /// The pool service has found that the store went back in time.
    RolledBack,
    /// It has passed and has a new stamp. It serves once the pool service has recorded that, so that every copy made before this start
    /// will be recognised.
    Stamped,
    Serving,
    /// Its store is closed for a moment, to grow or to change its device. Clients wait, and the pool map stays as it is.
    Paused,
    /// Its store is closed, and is opened again when its devices work.
    Failed(Error),
    /// Its store is missing or damaged.
    Lost(Error),
}

/// When a failed store is opened again.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Backoff {
    delay: Duration,
    due: Option<Instant>,
}

impl Backoff {
    /// After another failure.
    pub(crate) fn next(self, now: Instant) -> Backoff {
        let is_recent = self.due.is_some_and(|due| now < due + REOPEN_DELAY_MAX);
        let delay = if is_recent { (2 * self.delay).min(REOPEN_DELAY_MAX) } else { REOPEN_DELAY_MIN };
        Backoff { delay, due: Some(now + delay) }
    }

    pub(crate) fn is_due(self, now: Instant) -> bool {
        self.due.is_none_or(|due| due <= now)
    }
}

/// The last stamp that was written to a store.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Stamp {
    pub(crate) watermark: Watermark,
    /// The store's commits up to it.
    pub(crate) commits: u64,
    /// It is durable with so many records of the WAL.
    pub(crate) wal_records: u64,
}

/// See the module.
pub(crate) struct Availability {
    stage: RefCell<Stage>,
    pub(crate) verdict: Cell<Verdict>,
    pub(crate) backoff: Cell<Backoff>,
    /// Held while its store is opened again or replaced.
    pub(crate) reopening: futures_util::lock::Mutex<()>,
    /// The latest one that is durable.
    pub(crate) watermark: Cell<Watermark>,
    pub(crate) stamp: Cell<Option<Stamp>>,
}

impl Availability {
    pub(crate) fn new(stage: Stage) -> Availability {
        let (backoff, reopening, watermark, stamp) = Default::default();
        let (stage, verdict) = (RefCell::new(stage), Cell::new(Verdict::Wait));
        Availability { stage, verdict, backoff, reopening, watermark, stamp }
    }

    pub(crate) fn stage(&self) -> Stage {
        self.stage.borrow().clone()
    }

    pub(crate) fn enter(&self, stage: Stage) {
        self.stage.replace(stage);
    }

    /// Whether it only waits for an answer of the pool service.
    pub(crate) fn is_starting(&self) -> bool {
        matches!(*self.stage.borrow(), Stage::Opened | Stage::Stamped)
    }

    /// Whether it doesn't serve, and the pool service has yet to say what becomes of it.
    pub(crate) fn awaits_verdict(&self) -> bool {
        let is_paused = || matches!(*self.stage.borrow(), Stage::Paused);
        self.is_starting() || (self.verdict.get() == Verdict::Wait && !is_paused() && self.check().is_err())
    }

    /// # Errors
    /// Why the store may not be used.
    #[inline]
    pub(crate) fn check(&self) -> Result<()> {
        if matches!(*self.stage.borrow(), Stage::Serving) { Ok(()) } else { Err(self.refusal()) }
    }

    #[cold]
    fn refusal(&self) -> Error {
        match self.stage() {
            Stage::Failed(error) | Stage::Lost(error) => match error.code() {
                Der::DF_INVAL | Der::DF_INCOMPT | Der::NVME_IO => error,
                // A client would take others, such as NONEXIST, for an answer about its data.
                _ => Der::IO.err(error.message()),
            },
            Stage::Paused => Der::INPROGRESS.err("the target's store is growing, or moving to another device"),
            Stage::RolledBack => Der::IO.err("the target's store went back in time; `dmg pool query` says what to do"),
            _ => Der::INPROGRESS.err("the pool service has not confirmed yet that the target's store is up to date"),
        }
    }
}
