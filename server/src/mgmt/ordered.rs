//! Changes of a pool whose order matters. They carry a [`Ticket`].
//!
//! If the pool service changes its leader meanwhile, the change may or may not have been made. It is repeated at the next leader, unless a
//! later change of the pool has come, which a repeat could undo.

use super::pool_ops::{POOL_LIMIT, PoolRequest, Pools};
use crate::base::reason::{failed, status_in};
use daos_common::{Der, Result};
use daos_proto::Message;
use daos_proto::drpc::{Method, Ticket, Ticketed};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::{Duration, Instant};

/// How long after its first interruption a change is still sent again.
const REPEAT_LIMIT: Duration = Duration::from_secs(15);
/// For the server to notice that an engine has ended.
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// By the pool's UUID: the newest change that is under way, as the flag that tells it of a later one.
#[derive(Default)]
pub(super) struct NewestChanges(Mutex<BTreeMap<String, Weak<AtomicBool>>>);

impl NewestChanges {
    /// Notes a change. The flag is set when a later one of the same pool begins.
    fn begin(&self, pool: &str) -> Arc<AtomicBool> {
        let mut newest = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        newest.retain(|_, flag| flag.strong_count() > 0);
        let is_overtaken = Arc::default();
        if let Some(earlier) = newest.insert(pool.to_owned(), Arc::downgrade(&is_overtaken)).and_then(|it| it.upgrade())
        {
            earlier.store(true, Ordering::SeqCst);
        }
        is_overtaken
    }
}

/// How an attempt has ended, with the pool service's answer.
enum Attempt<R> {
    /// It was carried out or refused, or no leader was found.
    Final(R),
    /// The leader that it was sent to has lost its quorum, or has died. It may have taken effect.
    Interrupted(R),
}

impl Pools {
    /// As [`Pools::pass_on`]; no request that was passed on so before is carried out after this one. It must be safe to repeat.
    pub(super) async fn pass_on_in_order<Q: PoolRequest, R: Message + Default>(
        &self,
        method: Method,
        mut request: Q,
    ) -> Result<R> {
        self.address(&mut request)?;
        let is_overtaken = self.newest_changes.begin(request.pool());
        let mut request = Ticketed { message: request, ticket: None };
        let began = Instant::now();
        let undecided = match self.attempt(method, &mut request, || began.elapsed() < POOL_LIMIT).await? {
            Attempt::Final(answer) => return Ok(answer),
            Attempt::Interrupted(answer) => answer,
        };
        let interrupted = Instant::now();
        let may_send = || interrupted.elapsed() < REPEAT_LIMIT && !is_overtaken.load(Ordering::SeqCst);
        loop {
            match self.attempt(method, &mut request, may_send).await {
                Ok(Attempt::Interrupted(_)) => {}
                Ok(Attempt::Final(answer)) if status_in(&answer) == 0 => return Ok(answer),
                // A refusal would hide that the first attempt may have taken effect: it may have deleted what is missing now.
                _ => return Ok(undecided),
            }
        }
    }

    /// Gets a ticket, and sends the request with it.
    ///
    /// # Errors
    /// `TIMEDOUT`: `may_send` has turned false; those of the call.
    async fn attempt<Q: PoolRequest, R: Message + Default>(
        &self,
        method: Method,
        request: &mut Ticketed<Q>,
        may_send: impl Fn() -> bool,
    ) -> Result<Attempt<R>> {
        let blank = Some(Ticket::default());
        request.ticket = blank;
        while may_send() {
            // In each round: this host may have ceased to lead.
            let ranks = self.address(&mut request.message)?;
            let Ticketed { message: answer, ticket } = match self.ask_engine_once(&ranks, method, &*request).await {
                // Even the request for a ticket may have taken effect: a leader of 0.3 ignores tickets.
                Err(error) if error.code() == Der::UNREACH => {
                    tokio::time::sleep(RETRY_PAUSE).await;
                    return failed(Der::NOTLEADER).map(Attempt::Interrupted);
                }
                answer => answer?,
            };
            if ticket.is_none() {
                let is_interrupted = request.ticket != blank && status_in(&answer) == Der::NOTLEADER.rc();
                return Ok(if is_interrupted { Attempt::Interrupted(answer) } else { Attempt::Final(answer) });
            }
            let tenure = |ticket: Option<Ticket>| ticket.map(|it| (it.rank, it.tenure_hlc));
            if request.ticket != blank && tenure(ticket) != tenure(request.ticket) {
                return failed(Der::NOTLEADER).map(Attempt::Interrupted);
            }
            request.ticket = ticket;
        }
        Err(Der::TIMEDOUT
            .err(format!("pool {}: other changes kept overtaking this one; try again", request.message.pool())))
    }
}
