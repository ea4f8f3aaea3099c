//! Recovery from an eviction: an operation with a [`Waiter`] opens a handle again, under the same UUID and by the ACL as it is now.
//!
//! Opening is idempotent, so threads don't exclude each other. They only share the time of the next attempt, and the last refusal.

use crate::rpc::retry::{Retry, is_passing};
use crate::runtime::context::Context;
use crate::runtime::fork::Shared;
use crate::runtime::waiter::Waiter;
use daos_common::{Der, Epoch, Error, Result, flags};
use futures_util::future::LocalBoxFuture;
use std::rc::Rc;
use std::time::{Duration, Instant};

/// How long a handle stays closed. Whoever has evicted it can destroy or roll back the container meanwhile, and its leases expire.
const GRACE: Duration = Duration::from_secs(3);
/// Between two attempts.
const INTERVAL: Duration = Duration::from_secs(1);
/// The code of a refusal that is final. Callers take `NONEXIST` for a missing key, and `NO_HDL` for a wrong argument.
pub(crate) const GONE: Der = Der::OP_CANCELED;

/// How a container handle was first opened.
#[derive(Clone, Copy)]
pub(crate) struct OpenRecord {
    pub(crate) flags: u64,
    /// By the pool service's clock.
    pub(crate) epoch: Epoch,
}

/// Whether a handle is evicted, as far as this process knows.
pub(crate) struct Eviction(Shared<State>);

enum State {
    Open { reopened: Option<Instant> },
    Evicted { noticed: Instant, next_attempt: Instant, is_attempted: bool, refusal: Option<Error> },
    Gone(Error),
}

impl Eviction {
    pub(crate) fn new() -> Eviction {
        Eviction(Shared::new(State::Open { reopened: None }))
    }

    /// Whether the current operation recovers from this error, on a handle with these flags. An exclusive one has lost what it was for.
    pub(crate) fn is_recoverable(error: &Error, open_flags: u64) -> bool {
        error.code() == Der::NO_HDL && open_flags & flags::OPEN_EX == 0 && Waiter::current().is_some()
    }

    /// Opens the handle of `what` again, if it is time. The result replaces the operation's `NO_HDL`: an error that is retried, or a refusal.
    pub(crate) async fn recover(&self, context: &Context, what: &str, reopen: LocalBoxFuture<'_, Result<()>>) -> Error {
        let noticed = self.noticed(context.runtime().now());
        let mut reopened = None;
        if self.begin_attempt(what, context.runtime().now()) {
            let outcome = reopen.await;
            // Another thread's attempt may have been quicker.
            reopened = self.reopened();
            match outcome {
                Ok(()) => {
                    self.note_open(context.runtime().now());
                    tracing::error!("{what} is open again after its eviction");
                }
                Err(error) => self.note_failure(what, error),
            }
        }
        let end = reopened.unwrap_or_else(|| context.runtime().now());
        let evicted_for = noticed.map(|noticed| end.saturating_duration_since(noticed));
        let is_late = Waiter::current().zip(evicted_for).is_some_and(|(waiter, time)| waiter.gives_up_evicted(time));
        match &*self.0.read() {
            State::Evicted { refusal: Some(refusal), .. } | State::Gone(refusal) => refusal.clone(),
            _ if is_late => GONE.err(format!("{what} was evicted for longer than this call may wait")),
            _ => Der::TIMEDOUT.err(format!("{what} was evicted, and is being opened again")),
        }
    }

    pub(crate) fn note_open(&self, now: Instant) {
        *self.0.write() = State::Open { reopened: Some(now) };
    }

    fn reopened(&self) -> Option<Instant> {
        if let State::Open { reopened } = *self.0.read() { reopened } else { None }
    }

    /// When the present eviction was noticed. One that nobody has come back for is forgotten: it was a late answer from before the
    /// last reopening, and the resend has succeeded.
    fn noticed(&self, now: Instant) -> Option<Instant> {
        let mut state = self.0.write();
        match *state {
            State::Evicted { next_attempt, is_attempted: false, .. } if now > next_attempt + GRACE => {
                *state = State::Open { reopened: None };
                None
            }
            State::Evicted { noticed, .. } => Some(noticed),
            _ => None,
        }
    }

    fn begin_attempt(&self, what: &str, now: Instant) -> bool {
        let mut state = self.0.write();
        match &mut *state {
            // The answer to a request from before.
            State::Open { reopened: Some(reopened) } if now < *reopened + INTERVAL => false,
            State::Open { .. } => {
                *state = State::Evicted { noticed: now, next_attempt: now + GRACE, is_attempted: false, refusal: None };
                tracing::error!(
                    "{what} was evicted, by an administrator or by the agent; calls wait until it is open again"
                );
                false
            }
            State::Evicted { next_attempt, is_attempted, .. } if now >= *next_attempt => {
                *is_attempted = true;
                *next_attempt = now + INTERVAL;
                true
            }
            State::Evicted { .. } | State::Gone(_) => false,
        }
    }

    fn note_failure(&self, what: &str, error: Error) {
        let mut state = self.0.write();
        let State::Evicted { refusal, .. } = &mut *state else { return };
        let code = error.code();
        if is_passing(code) || matches!(code, Der::AGENT_COMM | Der::BUSY | Der::NO_HDL | Der::AGAIN | Der::UNINIT) {
            *refusal = None;
            return tracing::warn!("{what} can't be opened again yet: {error}");
        }
        let error = error.at(format_args!("{what} was evicted, and can't be opened again"));
        if refusal.as_ref().map(Error::code) != Some(code) {
            tracing::error!("{error}");
        }
        match code {
            GONE | Der::NONEXIST | Der::CONT_NONEXIST => *state = State::Gone(GONE.err(error.message())),
            _ => *refusal = Some(error),
        }
    }
}

/// Repeats a call to the pool service for as long as `recover` turns its `NO_HDL` into an error that is retried.
pub(crate) async fn call_recovering<R>(
    context: &Rc<Context>,
    call: impl AsyncFn() -> Result<R>,
    recover: impl AsyncFn(Error) -> Error,
) -> Result<R> {
    let mut retry = Retry::new(context);
    loop {
        match call().await {
            Err(error) if error.code() == Der::NO_HDL => retry.after(context, recover(error).await).await?,
            answer => return answer,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: an eviction counts from its own beginning, not from a late answer about the one before; and so while attempts fail.
    #[test]
    fn a_late_answer_is_forgotten() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let eviction = Eviction::new();
        let refused = |seconds| (eviction.noticed(at(seconds)), eviction.begin_attempt("pool", at(seconds)));
        eviction.note_open(start);
        assert_eq!(refused(2), (None, false));
        assert_eq!(refused(13), (None, false));
        assert_eq!(refused(16), (Some(at(13)), true));
        assert_eq!(refused(60), (Some(at(13)), true));
    }
}
