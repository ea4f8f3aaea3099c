//! Changes of a pool whose order matters. They carry a [`Ticket`], and are repeated if the pool service changes its leader meanwhile.

use super::pool_ops::{POOL_LIMIT, PoolRequest, Pools};
use crate::base::reason::status_in;
use daos_common::{Der, Result};
use daos_proto::Message;
use daos_proto::drpc::{Method, Ticket, Ticketed};
use daos_proto::mgmt::GetAclReq;
use std::time::Instant;

/// How an attempt has ended, with the pool service's answer.
enum Attempt<R> {
    /// It was carried out or refused, or no leader was found.
    Final(R),
    /// The leader that took it has lost its tenure, and can't tell whether it took effect.
    Interrupted(R),
}

impl Pools {
    /// As [`Pools::pass_on`]; no request that was passed on so before is carried out after this one. It must be safe to repeat.
    pub(super) async fn pass_on_in_order<Q: PoolRequest, R: Message + Default>(
        &self,
        method: Method,
        request: Q,
    ) -> Result<R> {
        let mut request = Ticketed { message: request, ticket: None };
        let deadline = Instant::now() + POOL_LIMIT;
        match self.attempt(method, &mut request, deadline).await? {
            Attempt::Final(answer) => Ok(answer),
            // A later refusal would hide that the first attempt may have taken effect.
            Attempt::Interrupted(answer) => match self.repeat(method, &mut request, deadline).await {
                Ok(later) if status_in(&later) == 0 => Ok(later),
                _ => Ok(answer),
            },
        }
    }

    /// Has the next leader carry out an interrupted request.
    async fn repeat<Q: PoolRequest, R: Message + Default>(
        &self,
        method: Method,
        request: &mut Ticketed<Q>,
        deadline: Instant,
    ) -> Result<R> {
        let answer = loop {
            if let Attempt::Final(answer) = self.attempt(method, request, deadline).await? {
                break answer;
            }
        };
        if method != Method::PoolDeleteAcl || status_in(&answer) != Der::NONEXIST.rc() {
            return Ok(answer);
        }
        // An interrupted attempt has removed the entry.
        let mut read = GetAclReq { id: request.message.pool().clone(), ..Default::default() };
        let ranks = self.address(&mut read)?;
        self.ask_engine(&ranks, Method::PoolGetAcl, &read).await
    }

    /// Gets a ticket, and sends the request with it.
    async fn attempt<Q: PoolRequest, R: Message + Default>(
        &self,
        method: Method,
        request: &mut Ticketed<Q>,
        deadline: Instant,
    ) -> Result<Attempt<R>> {
        let blank = Some(Ticket::default());
        request.ticket = blank;
        while Instant::now() < deadline {
            // In each round: this host may have ceased to lead.
            let ranks = self.address(&mut request.message)?;
            let Ticketed { message: answer, ticket } = self.ask_engine(&ranks, method, &*request).await?;
            if ticket.is_none() {
                let is_interrupted = request.ticket != blank && status_in(&answer) == Der::NOTLEADER.rc();
                return Ok(if is_interrupted { Attempt::Interrupted(answer) } else { Attempt::Final(answer) });
            }
            request.ticket = ticket;
        }
        Err(Der::TIMEDOUT
            .err(format!("pool {}: other changes kept overtaking this one; try again", request.message.pool())))
    }
}
