//! Retry policy: which errors are retried, with exponential back-off, and until when.

use crate::runtime::context::Context;
use crate::runtime::waiter::Waiter;
use daos_common::{Der, Error, Result};
use daos_wire::Opcode;
use std::rc::Rc;
use std::time::{Duration, Instant};

/// How long a rank may refuse connections before an operation fails.
const UNREACHABLE_LIMIT: Duration = Duration::from_secs(4);
/// How long a rank of a service may take to answer before the next one is asked; twice as long in each further round.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(1);
const FIRST_PAUSE_MS: u16 = 2;
const LONGEST_PAUSE_MS: u16 = 500;

/// The retry state of one operation.
pub(crate) struct Retry {
    began: Instant,
    limit: Duration,
    /// Pauses made, all and since the rank became unreachable. They count beside the clock, which need not be the
    /// fabric's.
    paused: Duration,
    unreachable: Option<Box<(Instant, Duration)>>,
    /// Of the pool map by which it was unreachable.
    map_version: u32,
    /// It has asked for a newer one in the second half of the time for which a rank may be unreachable.
    has_looked_late: bool,
    /// A rank may be unreachable for all of `limit`.
    is_patient: bool,
    pause_ms: u16,
    /// The endpoint's absence when it was last looked at.
    absence: Duration,
    /// It decides in place of the limits, and `limit` is the time of one attempt.
    waiter: Option<Waiter>,
}

impl Retry {
    pub(crate) fn new(context: &Context) -> Retry {
        let limit = context.system().operation_timeout();
        let (began, paused) = (Instant::now(), Duration::ZERO);
        Retry {
            began,
            limit,
            paused,
            unreachable: None,
            map_version: 0,
            has_looked_late: false,
            is_patient: false,
            pause_ms: FIRST_PAUSE_MS,
            absence: context.endpoint().absence(),
            waiter: Waiter::current(),
        }
    }

    /// For an operation whose outcome matters more than an early answer: a rank that refuses connections may take all the
    /// time that the operation has.
    pub(crate) fn patient(context: &Context) -> Retry {
        Retry { is_patient: true, ..Retry::new(context) }
    }

    /// For a request to a service. One that must not be carried out twice is not repeated after a timeout, whatever a waiter says.
    pub(crate) fn of_service(context: &Context, opcode: Opcode) -> Retry {
        let retry = Retry::new(context);
        Retry { waiter: retry.waiter.filter(|_| may_repeat(opcode)), ..retry }
    }

    /// Time that the operation has in all.
    pub(crate) fn limit(&self) -> Duration {
        self.limit
    }

    /// Time left for the operation.
    pub(crate) fn remaining(&self) -> Duration {
        if self.waiter.is_some() {
            return self.limit;
        }
        self.limit.saturating_sub(self.spent()).max(Duration::from_millis(1))
    }

    /// Whether the operation has had its time.
    pub(crate) fn is_over(&self) -> bool {
        match self.waiter {
            Some(waiter) => waiter.gives_up(self.spent()),
            None => self.spent() >= self.limit,
        }
    }

    /// Whether the quick attempts are over.
    pub(crate) fn is_at_longest_pause(&self) -> bool {
        self.pause_ms == LONGEST_PAUSE_MS
    }

    /// Whether its waiter has given it up.
    pub(crate) fn is_given_up(&self) -> bool {
        self.waiter.is_some() && self.is_over()
    }

    /// Notes the pool map of the next attempt. A new one may name other ranks, which get their own time.
    pub(crate) fn note_map(&mut self, version: u32) {
        if std::mem::replace(&mut self.map_version, version) != version {
            self.unreachable = None;
            self.has_looked_late = false;
        }
    }

    /// Notes that the operation has asked for a newer pool map.
    pub(crate) fn note_look(&mut self) {
        self.has_looked_late = self.unreachable_for() >= self.unreachable_limit() / 2;
    }

    /// Whether it is about to give up on unreachable ranks without a recent look for a newer map. They may have left the pool long ago,
    /// and the looks of other operations may have met an election.
    pub(crate) fn needs_last_look(&self) -> bool {
        !self.has_looked_late && self.unreachable_for() >= self.unreachable_limit() && !self.is_over()
    }

    fn unreachable_for(&self) -> Duration {
        self.unreachable.as_deref().map_or(Duration::ZERO, |(since, paused)| since.elapsed().max(self.paused - *paused))
    }

    fn unreachable_limit(&self) -> Duration {
        if self.is_patient { self.limit } else { UNREACHABLE_LIMIT }
    }

    /// Waits before another attempt, or gives the error back because there must be none.
    pub(crate) async fn after(&mut self, context: &Rc<Context>, error: Error) -> Result<()> {
        self.excuse_absence(context);
        if !self.allows(&error) {
            return Err(error);
        }
        self.pause(context, &error).await;
        Ok(())
    }

    /// As [`Retry::after`], for as long as the operation has time: it waits for the pool to have a target in service again,
    /// which its service looks after.
    pub(crate) async fn patiently(&mut self, context: &Rc<Context>, error: Error) -> Result<()> {
        self.excuse_absence(context);
        if self.is_over() {
            return Err(error);
        }
        self.pause(context, &error).await;
        Ok(())
    }

    async fn pause(&mut self, context: &Rc<Context>, error: &Error) {
        let pause = Duration::from_millis(self.pause_ms.into());
        tracing::debug!("retrying in {pause:?}: {error}");
        let due = Instant::now() + pause + Duration::from_millis(LONGEST_PAUSE_MS.into());
        context.runtime().sleep(pause).await;
        // Whether or not the endpoint has counted it.
        self.excuse(Instant::now().saturating_duration_since(due));
        self.absence = context.endpoint().absence();
        self.paused += pause;
        self.pause_ms = (self.pause_ms * 2).min(LONGEST_PAUSE_MS);
    }

    /// Time in which the program did not poll is none that the operation had.
    fn excuse_absence(&mut self, context: &Context) {
        let before = std::mem::replace(&mut self.absence, context.endpoint().absence());
        self.excuse(self.absence - before);
    }

    fn excuse(&mut self, time: Duration) {
        let now = Instant::now();
        self.began = now.min(self.began + time);
        if let Some((since, _)) = self.unreachable.as_deref_mut() {
            *since = now.min(*since + time);
        }
    }

    fn spent(&self) -> Duration {
        self.began.elapsed().max(self.paused)
    }

    fn allows(&mut self, error: &Error) -> bool {
        if !is_passing(error.code()) || self.is_over() {
            return false;
        }
        if error.code() != Der::UNREACH || self.waiter.is_some() {
            self.unreachable = None;
            return true;
        }
        self.unreachable.get_or_insert_with(|| Box::new((Instant::now(), self.paused)));
        self.unreachable_for() < self.unreachable_limit()
    }
}

/// Whether an answer may change by itself in a short while.
pub(crate) fn is_passing(code: Der) -> bool {
    matches!(
        code,
        Der::UNREACH
            | Der::TIMEDOUT
            | Der::INPROGRESS
            | Der::SHUTDOWN
            | Der::OOG
            | Der::TX_BUSY
            | Der::OVERLOAD_RETRY
            | Der::NOREPLY
            | Der::HG
            | Der::STALE
            | Der::NOTLEADER
            | Der::NOTREPLICA
    )
}

/// Whether another rank of a service may answer instead.
pub(crate) fn is_elsewhere(code: Der) -> bool {
    matches!(code, Der::UNREACH | Der::TIMEDOUT | Der::NOTLEADER | Der::NOTREPLICA)
}

/// Whether a request to a service takes no long time, and does no harm when it is sent again though it was carried out.
pub(crate) fn may_repeat(opcode: Opcode) -> bool {
    !matches!(
        opcode,
        Opcode::ContDestroy
            | Opcode::ContSnapCreate
            | Opcode::ContSnapDestroy
            | Opcode::ContAggregate
            | Opcode::ContRollback
            | Opcode::PoolStopService
    )
}
