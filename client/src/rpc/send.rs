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
//! A [`Waiter`] takes the place of these time limits.
//!
//! A target that falls silent may be cut off: after [`SILENCE`] another replica is asked, where one can answer, or the pool's
//! service whether the pool goes on without it ([`Context::send_to_target`]).
//!
//! After a silence or UNREACH the agent is asked whether ranks have moved to other addresses, at most once a second.
//!
//! A resend carries the same operation number, so that an update whose reply was lost is not applied twice.

use super::retry::{Retry, TIMEOUT, is_elsewhere, may_repeat};
use crate::runtime::context::Context;
use crate::runtime::waiter::Waiter;
use daos_common::{Der, Error, Rank, Result};
use daos_fabric::{Peer, Reply, Request};
use daos_wire::mgmt::{RankInfoReply, RankInfoRequest};
use daos_wire::{Opcode, Right, decode, encode};
use futures_util::future::{Either, FutureExt, select};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::pin::pin;
use std::rc::Rc;
use std::task::Poll;
use std::time::Duration;

/// How long a target may owe an answer without a word before it counts as silent.
pub(crate) const SILENCE: Duration = Duration::from_millis(1500);
/// How long the provider may take to notice that a connection, or memory that was open to a peer, is closed.
pub(crate) const CLOSING_GRACE: Duration = Duration::from_millis(200);

/// Rank and context that a request goes to, and what it asks for.
type Addressee = (Rank, u32, Opcode);

/// Whom a request waits for. Not looked up when it is needed: the addresses of ranks may have changed since.
#[derive(Default)]
pub(crate) struct Asked {
    pub(crate) peer: RefCell<Option<Peer>>,
    /// It is a target, and no longer the rank that is asked for the target's address.
    pub(crate) is_target: Cell<bool>,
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

/// Whether a service's answer is about the request. Where the service runs is then of no help to the user.
pub(crate) fn is_refusal(code: Der) -> bool {
    matches!(code, Der::NONEXIST | Der::EXIST | Der::NO_PERM | Der::BUSY | Der::INVAL)
}

/// The error of an RPC as its caller sees it.
#[cold]
fn explain(error: Error, (rank, context, opcode): Addressee) -> Error {
    let error = match error.code() {
        code if context == 0 && is_refusal(code) => return error,
        Der::NOSPACE if context > 0 && error.known_cause().is_none() => error.at("the pool is full"),
        Der::UNREACH => error.or_remedy("`dmg system query` shows whether the rank runs, `dmg system start` starts it"),
        _ => error,
    };
    error.at(format_args!("{opcode:?} at rank {rank}"))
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

    pub(crate) async fn send_watched(&self, to: Addressee, request: Request<'_>, asked: &Asked) -> Result<Reply> {
        let (rank, context, _) = to;
        let peer = match self.known_peer(rank, context) {
            Some(peer) => peer,
            None => Box::pin(self.find_peer(rank, context, request.timeout, asked)).await?,
        };
        self.ask(peer, request, to, asked).await
    }

    /// Sends a request and waits for the answer. Both are logged: so one sees which messages a call costs.
    pub(crate) fn ask<'a>(
        &'a self,
        peer: Peer,
        request: Request<'_>,
        (rank, context, opcode): Addressee,
        asked: &Asked,
    ) -> impl Future<Output = Result<Reply>> + use<'a> {
        tracing::debug!("{opcode:?} to rank {rank}, context {context}");
        let call = self.endpoint().call(&peer, request);
        asked.peer.replace(Some(peer));
        asked.is_target.set(context > 0);
        call.map(move |reply| {
            tracing::debug!("answer to {opcode:?} from rank {rank}, context {context}");
            reply.map_err(|error| {
                if error.code() == Der::UNREACH {
                    self.system().forget_rank(rank);
                }
                explain(error, (rank, context, opcode))
            })
        })
    }

    /// Resolves a context of a rank, asking the rank for its addresses unless they are known.
    async fn find_peer(&self, rank: Rank, context: u32, timeout: Duration, asked: &Asked) -> Result<Peer> {
        if context == 0 {
            let uri = self.system().service_uri(rank)?;
            return self.learn_peer(rank, 0, &uri);
        }
        // A rank that had fewer targets may have been restarted with more.
        let info = match self.system().known_rank(rank).filter(|info| (context as usize) < info.context_uris.len()) {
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

    /// As [`Context::send`], but `UNREACH` as soon as the rank is silent and found at another address.
    async fn send_to_service(&self, to: Addressee, request: Request<'_>, retry: &Retry) -> Result<Reply> {
        let (asked, rank) = (Asked::default(), to.0);
        let uri = self.system().service_uri(rank)?;
        let is_silent = || asked.peer.borrow().as_ref().is_some_and(|peer| self.endpoint().silence(peer) >= SILENCE);
        let moved = async {
            while self.system().service_uri(rank)? == uri {
                self.runtime().sleep(SILENCE).await;
                if retry.is_given_up() {
                    return Err(Der::TIMEDOUT.err(format!("{:?}: rank {rank} has not answered", to.2)));
                }
                if is_silent() {
                    self.look_for_moves();
                }
            }
            Err(Der::UNREACH.err(format!("rank {rank} has moved from {uri}")))
        };
        select(pin!(self.send_watched(to, request, &asked)), pin!(moved)).await.factor_first().0
    }

    /// Calls a service that one of `ranks` leads, until one answers for good; which one did. They are asked in order, and
    /// again after a pause.
    pub(crate) async fn call_service<Q: Serialize, R: DeserializeOwned>(
        self: &Rc<Self>,
        ranks: &[Rank],
        opcode: Opcode,
        body: &Q,
    ) -> Result<(R, Rank)> {
        let limit = if ranks.len() > 1 { TIMEOUT } else { Duration::MAX };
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
        let mut retry = Retry::of_service(self, opcode);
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
                let request =
                    Request { opcode: opcode as u16, body: body.clone(), payload: &[&credential], timeout: limit };
                match self.send_to_service((rank, 0, opcode), request, &retry).await {
                    Ok(reply) => return Ok((decode(reply.message.body())?, rank)),
                    Err(error) if is_elsewhere(error.code()) => {
                        match error.code() {
                            // A long wait must not keep the agent busy, nor the calls that share this endpoint waiting for that.
                            Der::UNREACH if Waiter::current().is_some() => self.look_for_moves(),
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
