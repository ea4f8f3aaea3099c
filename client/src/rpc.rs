//! Requests to ranks: addresses found when needed, failures retried by one set of rules.
//!
//! | answer | what happens |
//! |---|---|
//! | UNREACH | addresses forgotten, retried with back-off; given up after a few seconds of nothing but this |
//! | TIMEDOUT, INPROGRESS, SHUTDOWN, OOG, TX_BUSY, OVERLOAD_RETRY, NOREPLY, HG | retried with back-off until the operation's time is over |
//! | NOTLEADER, NOTREPLICA | (service calls) the next rank of the service |
//! | STALE | (objects) the pool map is fetched and the operation placed anew |
//! | (no target of an object's group is in service) | until the operation's time is over |
//! | anything else | returned |
//!
//! A target that falls silent may be cut off: after [`SILENCE`] another replica is asked, where one can answer, or the pool's
//! service whether the pool goes on without it ([`Context::send_to_target`]).
//!
//! A resend carries the same operation number, so that an update whose reply was lost is not applied twice.

use crate::context::Context;
use crate::pool::Pool;
use daos_common::{Der, Error, Rank, Result};
use daos_fabric::{Peer, Reply, Request};
use daos_wire::mgmt::{RankInfoReply, RankInfoRequest};
use daos_wire::tx::TxTarget;
use daos_wire::{Opcode, Right, decode, encode};
use futures_util::future::{Either, FutureExt, select};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::cell::RefCell;
use std::future::poll_fn;
use std::pin::pin;
use std::rc::Rc;
use std::task::Poll;
use std::time::{Duration, Instant};

/// How long a rank may refuse connections before an operation fails.
const UNREACHABLE_LIMIT: Duration = Duration::from_secs(4);
/// How long a rank of a service may take to answer before the next one is asked; twice as long in each further round.
pub(crate) const PATIENCE: Duration = Duration::from_secs(1);
/// How long a target may owe an answer without a word before it counts as silent.
const SILENCE: Duration = Duration::from_millis(1500);
/// How long the provider may take to notice that a connection, or memory that was open to a peer, is closed.
const CLOSING_GRACE: Duration = Duration::from_millis(200);
const FIRST_PAUSE: Duration = Duration::from_millis(2);
const LONGEST_PAUSE: Duration = Duration::from_millis(500);

/// A request to a target of a pool.
pub(crate) struct TargetRequest<'a> {
    pub(crate) to: TxTarget,
    /// Whether others can answer it.
    pub(crate) others: &'a dyn Fn() -> bool,
    /// Whether the target may write to the caller's memory.
    pub(crate) writes_back: bool,
    pub(crate) opcode: Opcode,
    pub(crate) body: Vec<u8>,
    pub(crate) payload: &'a [&'a [u8]],
    pub(crate) timeout: Duration,
}

/// Rank and context that a request goes to, and what it asks for.
type Addressee = (Rank, u32, Opcode);

/// Whom a request waits for. Not looked up when it is needed: the addresses of ranks may have changed since.
#[derive(Default)]
struct Asked(RefCell<Option<Peer>>);

/// The retry state of one operation.
pub(crate) struct Retry {
    began: Instant,
    limit: Duration,
    /// Pauses made, all and since the rank became unreachable. They count beside the clock, which need not be the
    /// fabric's.
    paused: Duration,
    unreachable: Option<(Instant, Duration)>,
    unreachable_limit: Duration,
    pause: Duration,
    /// The endpoint's absence when it was last looked at.
    absence: Duration,
}

impl Retry {
    pub(crate) fn new(context: &Context) -> Retry {
        let limit = context.system().operation_timeout();
        let (began, paused) = (Instant::now(), Duration::ZERO);
        let unreachable_limit = UNREACHABLE_LIMIT;
        Retry {
            began,
            limit,
            paused,
            unreachable: None,
            unreachable_limit,
            pause: FIRST_PAUSE,
            absence: context.endpoint().absence(),
        }
    }

    /// For an operation whose outcome matters more than an early answer: a rank that refuses connections may take all the
    /// time that the operation has.
    pub(crate) fn patient(context: &Context) -> Retry {
        let retry = Retry::new(context);
        Retry { unreachable_limit: retry.limit, ..retry }
    }

    /// Time that the operation has in all.
    pub(crate) fn limit(&self) -> Duration {
        self.limit
    }

    /// Time left for the operation.
    pub(crate) fn remaining(&self) -> Duration {
        self.limit.saturating_sub(self.spent()).max(Duration::from_millis(1))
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
        if self.spent() >= self.limit {
            return Err(error);
        }
        self.pause(context, &error).await;
        Ok(())
    }

    async fn pause(&mut self, context: &Rc<Context>, error: &Error) {
        tracing::debug!("retrying in {:?}: {error}", self.pause);
        let due = Instant::now() + self.pause + LONGEST_PAUSE;
        context.runtime().sleep(self.pause).await;
        // Whether or not the endpoint has counted it.
        self.excuse(Instant::now().saturating_duration_since(due));
        self.absence = context.endpoint().absence();
        self.paused += self.pause;
        self.pause = (self.pause * 2).min(LONGEST_PAUSE);
    }

    /// Time in which the program did not poll is none that the operation had.
    fn excuse_absence(&mut self, context: &Context) {
        let before = std::mem::replace(&mut self.absence, context.endpoint().absence());
        self.excuse(self.absence - before);
    }

    fn excuse(&mut self, time: Duration) {
        let now = Instant::now();
        self.began = now.min(self.began + time);
        self.unreachable.iter_mut().for_each(|(since, _)| *since = now.min(*since + time));
    }

    fn spent(&self) -> Duration {
        self.began.elapsed().max(self.paused)
    }

    fn allows(&mut self, error: &Error) -> bool {
        if self.spent() >= self.limit {
            return false;
        }
        match error.code() {
            Der::UNREACH => {
                let (since, paused) = *self.unreachable.get_or_insert((Instant::now(), self.paused));
                since.elapsed().max(self.paused - paused) < self.unreachable_limit
            }
            code => {
                self.unreachable = None;
                is_passing(code)
            }
        }
    }
}

/// Does `work`, which blocks, while `future` is under way: after its first message went out.
pub(crate) async fn meanwhile<F: Future, T>(future: F, work: impl FnOnce() -> T) -> (F::Output, T) {
    let mut future = pin!(future);
    let begun = poll_fn(|task| Poll::Ready(future.as_mut().poll(task))).await;
    let done = work();
    match begun {
        Poll::Ready(output) => (output, done),
        Poll::Pending => (future.await, done),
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
fn is_elsewhere(code: Der) -> bool {
    matches!(code, Der::UNREACH | Der::TIMEDOUT | Der::NOTLEADER | Der::NOTREPLICA)
}

/// Whether a request to a service takes no long time, and does no harm when it is sent again though it was carried out.
fn may_repeat(opcode: Opcode) -> bool {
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

impl Context {
    /// Sends an encoded request to one context of a rank, once.
    pub(crate) async fn send(
        &self,
        rank: Rank,
        context: u32,
        opcode: Opcode,
        body: Vec<u8>,
        payload: &[&[u8]],
        timeout: Duration,
    ) -> Result<Reply> {
        let request = Request { opcode: opcode as u16, body, payload, timeout };
        self.send_watched((rank, context, opcode), request, &Asked::default()).await
    }

    async fn send_watched(&self, to: Addressee, request: Request<'_>, asked: &Asked) -> Result<Reply> {
        let (rank, context, _) = to;
        let peer = match self.known_peer(rank, context) {
            Some(peer) => peer,
            None => Box::pin(self.find_peer(rank, context, request.timeout, asked)).await?,
        };
        self.ask(peer, request, to, asked).await
    }

    /// As [`Context::send`], to a target of a pool. It isn't waited for any longer when it is silent and others can answer
    /// instead, or the pool's newest map is without it; nothing of it comes to the caller's memory afterwards.
    ///
    /// # Errors
    /// `TIMEDOUT`: so it is.
    pub(crate) async fn send_to_target(self: &Rc<Self>, pool: &Pool, request: TargetRequest<'_>) -> Result<Reply> {
        let TargetRequest { to, others, writes_back, opcode, body, payload, timeout } = request;
        let (request, asked) = (Request { opcode: opcode as u16, body, payload, timeout }, Asked::default());
        let silence = || asked.0.borrow().as_ref().map_or(Duration::ZERO, |peer| self.endpoint().silence(peer));
        let addressee = (to.rank, to.target + 1, opcode);
        let mut sending = pin!(match self.known_peer(to.rank, to.target + 1) {
            Some(peer) => Either::Left(self.ask(peer, request, addressee, &asked)),
            None => Either::Right(Box::pin(self.send_watched(addressee, request, &asked))),
        });
        let answer = loop {
            // The endpoint has a call looked at now and then while it waits.
            let mut is_new = true;
            let answer = poll_fn(|task| match sending.as_mut().poll(task) {
                Poll::Ready(answer) => Poll::Ready(Some(answer)),
                Poll::Pending if !std::mem::take(&mut is_new) && silence() >= SILENCE => Poll::Ready(None),
                Poll::Pending => Poll::Pending,
            });
            if let Some(answer) = answer.await {
                break Some(answer);
            }
            if others() {
                break None;
            }
            if let Either::Left((answer, _)) = select(sending.as_mut(), Box::pin(pool.look_for_map(self))).await {
                break Some(answer);
            }
            if !pool.map().find_target(to.rank, to.target).is_ok_and(|target| target.state.takes_part()) {
                break None;
            }
        };
        let error = match answer {
            Some(Err(error)) if error.code() == Der::TIMEDOUT => error,
            Some(answer) => return answer,
            None => {
                self.note_silence(to.rank);
                Der::TIMEDOUT.err(format!("{opcode:?}: rank {} is silent", to.rank))
            }
        };
        // The target is stuck, not dead, and may be in the middle of a write.
        if let Some(peer) = asked.0.take().filter(|_| writes_back) {
            self.endpoint().hang_up(&peer);
            self.runtime().sleep(CLOSING_GRACE).await;
        }
        Err(error)
    }

    /// Sends a request and waits for the answer. Both are logged: so one sees which messages a call costs.
    fn ask<'a>(
        &'a self,
        peer: Peer,
        request: Request<'_>,
        (rank, context, opcode): Addressee,
        asked: &Asked,
    ) -> impl Future<Output = Result<Reply>> + use<'a> {
        tracing::debug!("{opcode:?} to rank {rank}, context {context}");
        let call = self.endpoint().call(&peer, request);
        asked.0.replace(Some(peer));
        call.map(move |reply| {
            tracing::debug!("answer to {opcode:?} from rank {rank}, context {context}");
            reply.map_err(|error| {
                if error.code() == Der::UNREACH {
                    self.system().forget_rank(rank);
                }
                error.at(format_args!("{opcode:?} at rank {rank}"))
            })
        })
    }

    /// Resolves a context of a rank, asking the rank for its addresses unless they are known.
    async fn find_peer(&self, rank: Rank, context: u32, timeout: Duration, asked: &Asked) -> Result<Peer> {
        if context == 0 {
            let uri = self.system().service_uri(rank)?;
            return self.learn_peer(rank, 0, &uri);
        }
        let info = match self.system().known_rank(rank) {
            Some(info) => info,
            None => {
                let info = self.ask_rank(rank, timeout, asked).await?;
                self.system().learn_rank(rank, info)
            }
        };
        match info.context_uris.get(context as usize) {
            Some(uri) => self.learn_peer(rank, context, uri),
            None => Err(Der::STALE.err(format!("rank {rank} has no target {}", context.saturating_sub(1)))),
        }
    }

    async fn ask_rank(&self, rank: Rank, timeout: Duration, asked: &Asked) -> Result<RankInfoReply> {
        let peer = match self.known_peer(rank, 0) {
            Some(peer) => peer,
            None => self.learn_peer(rank, 0, &self.system().service_uri(rank)?)?,
        };
        let body = encode(&RankInfoRequest { system: self.system().name().to_owned() })?;
        let request = Request { opcode: Opcode::RankInfo as u16, body, payload: &[], timeout };
        let reply = self.ask(peer, request, (rank, 0, Opcode::RankInfo), asked).await?;
        let info: RankInfoReply = decode(reply.message.body())?;
        if info.rank != rank {
            self.system().forget_rank(rank);
            let _ = self.system().refresh_uris();
            return Err(Der::STALE.err(format!("the engine at the address of rank {rank} is rank {}", info.rank)));
        }
        Ok(info)
    }

    /// Calls a service that one of `ranks` leads, until one answers for good; which one did. They are asked in order, and
    /// again after a pause.
    pub(crate) async fn call_service<Q: Serialize, R: DeserializeOwned>(
        self: &Rc<Self>,
        ranks: &[Rank],
        opcode: Opcode,
        body: &Q,
    ) -> Result<(R, Rank)> {
        let limit = if ranks.len() > 1 { PATIENCE } else { Duration::MAX };
        self.call_moving_service(&mut ranks.to_vec(), opcode, body, limit, async || None).await
    }

    /// The same for a service that may move: each time that none of `ranks` has answered for good, `moved` may say where it is now.
    /// `patience` is how long the first one may take.
    pub(crate) async fn call_moving_service<Q: Serialize, R: DeserializeOwned>(
        self: &Rc<Self>,
        ranks: &mut Vec<Rank>,
        opcode: Opcode,
        body: &Q,
        patience: Duration,
        moved: impl AsyncFn() -> Option<Vec<Rank>>,
    ) -> Result<(R, Rank)> {
        let mut retry = Retry::new(self);
        let body = encode(body)?;
        // A connect has it in its body.
        let needs_credential = opcode.right() == Right::Credential && opcode != Opcode::PoolConnect;
        let credential = if needs_credential { self.system().agent().credential()? } else { Vec::new() };
        let mut patience = if may_repeat(opcode) { patience } else { Duration::MAX };
        loop {
            let mut last = Der::NO_SERVICE.err(format!("{opcode:?}: no rank of the service is known"));
            let silent = self.silent_ranks();
            let (later, first): (Vec<Rank>, Vec<Rank>) = ranks.iter().partition(|rank| silent.contains(rank));
            for rank in first.into_iter().chain(later) {
                let limit = retry.remaining().min(patience);
                match self.send(rank, 0, opcode, body.clone(), &[&credential], limit).await {
                    Ok(reply) => return Ok((decode(reply.message.body())?, rank)),
                    Err(error) if is_elsewhere(error.code()) => {
                        match error.code() {
                            Der::UNREACH => drop(self.system().refresh_uris()),
                            Der::TIMEDOUT => self.note_silence(rank),
                            _ => {}
                        }
                        // That one of them has no leader yet says more than that another can't be reached.
                        if last.code() != Der::NOTLEADER {
                            last = error;
                        }
                    }
                    Err(error) => {
                        last = error;
                        break;
                    }
                }
            }
            retry.after(self, last).await?;
            // Who could say it may be silent, too.
            let limit = retry.remaining().min(patience);
            if let Either::Left((Some(now), _)) = select(pin!(moved()), pin!(self.runtime().sleep(limit))).await {
                *ranks = now;
            }
            patience = patience.saturating_mul(2);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;
    use std::cell::{Cell, RefCell};

    /// Aim: the future begins before the work and ends after it, also one that is done at once.
    #[test]
    fn work_is_done_between_message_and_answer() {
        let order = RefCell::new(Vec::new());
        let note = |what: &'static str| order.borrow_mut().push(what);
        let answered = Cell::new(false);
        let call = async {
            note("sent");
            poll_fn(|_| if answered.get() { Poll::Ready(()) } else { Poll::Pending }).await;
            note("answered");
            7
        };
        let work = || {
            note("work");
            answered.set(true);
            8
        };
        assert_eq!(meanwhile(call, work).now_or_never(), Some((7, 8)));
        assert_eq!(*order.borrow(), ["sent", "work", "answered"]);
        assert_eq!(meanwhile(async { 1 }, || 2).now_or_never(), Some((1, 2)));
    }
}
