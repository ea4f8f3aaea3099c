//! Requests to a pool's targets: what to do when one is silent, or has a newer pool map.

use super::handle::Pool;
use crate::rpc::retry::{Retry, is_passing};
use crate::rpc::send::{Asked, CLOSING_GRACE, SILENCE};
use crate::runtime::context::Context;
use crate::runtime::operation::Slot;
use crate::runtime::waiter::Waiter;
use daos_common::{Der, Error, Result};
use daos_fabric::{Reply, Request};
use daos_wire::Opcode;
use daos_wire::tx::TxTarget;
use futures_util::future::{Either, select};
use std::future::poll_fn;
use std::pin::pin;
use std::rc::Rc;
use std::task::Poll;
use std::time::Duration;

impl Pool {
    /// Whether a target refused a request because map `version` is stale, and a newer one is here now to place it by.
    pub(crate) async fn was_stale(&self, context: &Rc<Context>, version: u32, error: &Error) -> Result<bool> {
        if error.code() != Der::STALE {
            return Ok(false);
        }
        self.refresh_map(context, version).await?;
        Ok(self.map_version() > version)
    }

    /// As [`Retry::after`], for the error of a target: one that doesn't answer may have left the pool, or moved.
    pub(crate) async fn back_off(&self, context: &Rc<Context>, retry: &mut Retry, error: Error) -> Result<()> {
        if matches!(error.code(), Der::UNREACH | Der::TIMEDOUT) {
            context.look_for_moves();
        }
        if is_passing(error.code()) && (self.is_look_due(context) || retry.needs_last_look()) {
            self.look_for_map_now(context).await;
            retry.note_look();
        }
        retry.note_map(self.map_version());
        retry.after(context, error).await
    }
}

/// A request to a target of a pool.
pub(crate) struct TargetRequest<'a> {
    pub(crate) to: TxTarget,
    /// Whether others can answer it.
    pub(crate) others: &'a dyn Fn() -> bool,
    /// Whether the target may write to the caller's memory.
    pub(crate) writes_back: bool,
    /// Of a change.
    pub(crate) operation: Option<Slot>,
    pub(crate) opcode: Opcode,
    pub(crate) body: Vec<u8>,
    pub(crate) payload: &'a [&'a [u8]],
    pub(crate) timeout: Duration,
}

impl Context {
    /// As [`Context::send`], to a target of a pool. It isn't waited for any longer when it is silent and others can answer
    /// instead, a rank has moved, or the pool's newest map is without it; nothing of it comes to the caller's memory afterwards.
    ///
    /// # Errors
    /// `TIMEDOUT`: so it is, or the waiter has given up; `TX_UNCERTAIN`: it is too late for a resend.
    pub(crate) async fn send_to_target(self: &Rc<Self>, pool: &Pool, request: TargetRequest<'_>) -> Result<Reply> {
        let TargetRequest { to, others, writes_back, operation, opcode, body, payload, timeout } = request;
        let attempt = operation.filter(|_| Waiter::current().is_some()).map(|slot| (slot, self.runtime().now()));
        if let Some((slot, now)) = attempt {
            self.slots().check_resend(slot, now)?;
        }
        let (request, asked) = (Request { opcode: opcode as u16, body, payload, timeout }, Asked::default());
        let silence = || asked.peer.borrow().as_ref().map_or(Duration::ZERO, |peer| self.endpoint().silence(peer));
        let (addressee, moves) = ((to.rank, to.target + 1, opcode), self.system().moves());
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
            self.look_for_moves();
            let is_given_up = || Waiter::current().is_some_and(|waiter| waiter.gives_up(silence()));
            if others() || self.system().moves() != moves || is_given_up() {
                break None;
            }
            if let Either::Left((answer, _)) = select(sending.as_mut(), Box::pin(pool.look_for_map(self))).await {
                break Some(answer);
            }
            if !pool.map().find_target(to.rank, to.target).is_ok_and(|target| target.state.takes_part()) {
                break None;
            }
        };
        if let Some((slot, sent)) = attempt
            && asked.is_target.get()
            && answer.as_ref().is_none_or(|answer| answer.as_ref().is_err_and(|error| is_passing(error.code())))
        {
            self.slots().note_uncertain(slot, sent);
        }
        let error = match answer {
            Some(Err(error)) if error.code() == Der::TIMEDOUT => error,
            Some(Err(error)) if error.code() == Der::UNREACH => {
                // Here, since a reader that finds other shards never backs off.
                self.look_for_moves();
                return Err(error);
            }
            Some(answer) => return answer,
            None => {
                self.note_silence(to.rank);
                Der::TIMEDOUT.err(format!("{opcode:?}: rank {} is silent", to.rank))
            }
        };
        // The target is stuck, not dead, and may be in the middle of a write.
        if let Some(peer) = asked.peer.take().filter(|_| writes_back) {
            self.endpoint().hang_up(&peer);
            self.runtime().sleep(CLOSING_GRACE).await;
        }
        Err(error)
    }
}
