//! Opening an evicted container handle again ([`crate::pool::eviction`]).
//!
//! That is refused after a rollback or an exclusive use, such as a check or a receive. What this process knows of the container may be
//! wrong then: the places of files, its locks, and its range of object IDs.

use super::handle::Container;
use crate::pool::eviction::{Eviction, GONE, call_recovering};
use crate::runtime::context::Context;
use daos_common::label::ContName;
use daos_common::{Der, Epoch, Error, Result, flags};
use daos_wire::Opcode;
use daos_wire::history::LAST_TAKEOVER_ATTRIBUTE;
use daos_wire::pool::{AttrAction, AttrReply, AttrRequest, ContHandleRequest, ContOpenReply};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::rc::Rc;
use uuid::Uuid;

/// The flags that a handle is opened with again. Those that evict others have done their work.
const KEPT_FLAGS: u64 = flags::OPEN_RO | flags::OPEN_RW | flags::OPEN_FORCE;

impl Container {
    /// Sends a request that names the container handle to the pool's service.
    pub(crate) async fn call<Q: Serialize, R: DeserializeOwned>(
        &self,
        context: &Rc<Context>,
        opcode: Opcode,
        body: &Q,
    ) -> Result<R> {
        let call = async || self.pool.call_once(context, opcode, body).await;
        call_recovering(context, call, async |error| self.recover(context, error).await).await
    }

    /// As [`Eviction::recover`]. Other errors stay as they are.
    pub(crate) async fn recover(&self, context: &Rc<Context>, error: Error) -> Error {
        let is_ours = || self.is_owned() && self.pool.is_owned() && self.check_open().is_ok();
        if !(Eviction::is_recoverable(&error, self.flags | self.pool.flags) && is_ours()) {
            return error;
        }
        self.eviction.recover(context, &format!("container {}", self.uuid), Box::pin(self.reopen(context))).await
    }

    async fn reopen(&self, context: &Rc<Context>) -> Result<()> {
        let opened = self.pool.opened.read().get(&(self.uuid, self.handle)).copied();
        let since = opened.ok_or_else(|| GONE.err("its handle was closed"))?.epoch;
        self.pool.reconnect(context).await?;
        // The service refuses an open after a takeover. Whether it is one that can is asked through another handle: other threads
        // resend their writes as soon as the real one is open.
        let probe = Uuid::new_v4();
        let reopened = async {
            self.open_handle(context, probe, flags::OPEN_RO | self.flags & flags::OPEN_FORCE, since).await?;
            self.check_takeovers_are_recorded(context, probe).await?;
            self.open_handle(context, self.handle, self.flags, since).await?;
            self.reopen_later_handles(context, since).await;
            Ok(())
        };
        let reopened = reopened.await;
        let close = ContHandleRequest { pool: self.pool.uuid, cont_handle: probe };
        if let Err(error) = self.pool.call_once::<_, ()>(context, Opcode::ContClose, &close).await {
            tracing::warn!("container {}: a handle stays open until the pool is disconnected: {error}", self.uuid);
        }
        reopened
    }

    /// Those that are lent to other processes have no operation here that would notice their eviction. The check for a takeover covers
    /// only those that are no older than this one.
    async fn reopen_later_handles(&self, context: &Rc<Context>, since: Epoch) {
        let of_container = (self.uuid, Uuid::nil())..=(self.uuid, Uuid::max());
        let all: Vec<_> = self.pool.opened.read().range(of_container).map(|(key, it)| (key.1, *it)).collect();
        for (handle, opened) in all.into_iter().filter(|(_, it)| it.epoch > since && it.flags & flags::OPEN_EX == 0) {
            if let Err(error) = self.open_handle(context, handle, opened.flags, since).await {
                tracing::warn!("container {}: another handle of this process stays evicted: {error}", self.uuid);
            }
        }
    }

    async fn open_handle(&self, context: &Rc<Context>, handle: Uuid, open_flags: u64, since: Epoch) -> Result<()> {
        let mut body = self.pool.open_request(ContName::Uuid(self.uuid), handle, open_flags & KEPT_FLAGS);
        body.first_opened = Some(since);
        self.pool.call_once::<_, ContOpenReply>(context, Opcode::ContOpen, &body).await.map(drop)
    }

    async fn check_takeovers_are_recorded(&self, context: &Rc<Context>, handle: Uuid) -> Result<()> {
        let action = AttrAction::Get(vec![LAST_TAKEOVER_ATTRIBUTE.to_owned()]);
        let body = AttrRequest { pool: self.pool.uuid, handle, action };
        match self.pool.call_once::<_, AttrReply>(context, Opcode::ContAttr, &body).await {
            Err(error) if error.code() == Der::NONEXIST => Err(GONE.err(
                "its pool service is of release 0.3 or older, which keeps no record of rollbacks; mount it again",
            )),
            Err(error) if error.code() == Der::NO_PERM => {
                Err(error.with_message("its ACL no longer lets this user read; see `daos container get-acl`"))
            }
            reply => reply.map(drop),
        }
    }
}
