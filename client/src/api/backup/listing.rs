//! The objects that were written between two epochs, in order, merged from the lists of all targets.
//!
//! A round asks every target for its next shards, by one pool map, and gives the objects up to where all have come. If the map changes
//! the round is repeated, so no shard is missed that moves meanwhile. A shard that is stale or being rebuilt only adds a group to look at.

use crate::container::handle::Container;
use crate::pool::targets::TargetRequest;
use crate::read::fan_out::CONCURRENT_SHARDS;
use crate::rpc::retry::Retry;
use crate::runtime::context::Context;
use daos_common::placement::LAYOUT_VERSION;
use daos_common::pool_map::{PoolMap, Target};
use daos_common::props::{self, co};
use daos_common::{Der, Epoch, Error, ObjectId, Result, UnitOid, health};
use daos_wire::diff::{ChangedShard, ContDiffReply, ContDiffRequest, order};
use daos_wire::object::ObjHeader;
use daos_wire::tx::TxTarget;
use daos_wire::{Opcode, decode, encode};
use futures_util::{StreamExt, TryStreamExt, stream};
use std::rc::Rc;

/// Two epochs of a container.
#[derive(Clone, Copy)]
pub(super) struct Between {
    /// The earlier; 0: before anything was written.
    pub(super) since: Epoch,
    /// The later; 0: the newest.
    pub(super) until: Epoch,
}

/// A listing under way.
pub(super) struct Listing<'a> {
    context: &'a Rc<Context>,
    container: &'a Container,
    between: Between,
    after: Option<ObjectId>,
    is_done: bool,
}

impl<'a> Listing<'a> {
    /// Of the objects behind `after`. The tables of object ids and of times are left out: they belong to the epochs of their container.
    pub(super) fn new(
        context: &'a Rc<Context>,
        container: &'a Container,
        between: Between,
        after: Option<ObjectId>,
    ) -> Listing<'a> {
        Listing { context, container, between, after, is_done: false }
    }

    /// The changed shards of the next objects, by object; `None` at the end.
    ///
    /// # Errors
    /// `RF`: a target is away that may have something of which there is no copy; as [`explain`]; `UNREACH`; `TIMEDOUT`.
    pub(super) async fn next(&mut self) -> Result<Option<Vec<ChangedShard>>> {
        if self.is_done {
            return Ok(None);
        }
        let (pool, mut retry) = (&self.container.pool, Retry::patient(self.context));
        let replies = loop {
            let map = pool.map();
            match self.round(&map, &retry).await {
                Ok(replies) => break replies,
                Err(error) if pool.was_stale(self.context, map.version, &error).await? => {}
                Err(error) => pool.back_off(self.context, &mut retry, error).await.map_err(explain)?,
            }
        };
        let last = replies.iter().filter_map(|reply| reply.last).min_by_key(|oid| order(*oid));
        if last.is_some() && last.map(order) <= self.after.map(order) {
            return Err(Der::PROTO.err("a list of changed objects doesn't go on"));
        }
        let mut shards: Vec<ChangedShard> = replies.into_iter().flat_map(|reply| reply.shards).collect();
        shards.retain(|shard| !shard.oid.is_oit() && last.is_none_or(|last| order(shard.oid) <= order(last)));
        shards.sort_unstable_by_key(|shard| (order(shard.oid), shard.shard));
        (self.after, self.is_done) = (last, last.is_none());
        Ok(Some(shards))
    }

    async fn round(&self, map: &PoolMap, retry: &Retry) -> Result<Vec<ContDiffReply>> {
        if !map.targets.iter().all(|target| target.state.takes_part()) {
            self.check_covered(map).await?;
        }
        let targets = map.targets.iter().filter(|target| target.state.takes_part());
        let asked = targets.map(|target| self.ask(target, map.version, retry));
        stream::iter(asked).buffer_unordered(CONCURRENT_SHARDS).try_collect().await
    }

    /// That each object has a shard on a target that takes part in this map. Else one would be left out without a word.
    async fn check_covered(&self, map: &PoolMap) -> Result<()> {
        let status = |list| props::unpack_status(props::number(list, co::STATUS));
        let now = self.container.query(self.context).await?.props;
        let (state, _, version) = status(&now);
        if version > map.version {
            return Err(Der::STALE.err("there is a newer pool map"));
        }
        if state == props::STATUS_UNCLEAN {
            return Err(health::unclean(self.container.uuid));
        }
        let enforces_factor = status(self.container.props()).1 & props::STATUS_ENFORCES_FACTOR != 0;
        match map.targets.iter().find(|target| target.state.failed() && !target.spared.is_all()) {
            Some(away) if !enforces_factor => Err(Der::RF.err(format!(
                "rank {} is away, and a container of the first release may have objects there without a copy: bring it back",
                away.rank
            ))),
            _ => Ok(()),
        }
    }

    async fn ask(&self, target: &Target, map_version: u32, retry: &Retry) -> Result<ContDiffReply> {
        let (pool, Between { since, until }) = (&self.container.pool, self.between);
        let oid = UnitOid { oid: ObjectId::default(), shard: 0, layout: LAYOUT_VERSION };
        let cont_handle = self.container.handle;
        let header = ObjHeader { pool: pool.uuid, cont_handle, oid, map_version, epoch: until, flags: 0 };
        let request = TargetRequest {
            to: TxTarget { rank: target.rank, target: target.index },
            others: &|| false,
            operation: None,
            writes_back: false,
            opcode: Opcode::ContDiff,
            body: encode(&ContDiffRequest { header, since, after: self.after })?,
            payload: &[],
            timeout: retry.remaining(),
        };
        let reply = self.context.send_to_target(pool, request).await;
        decode(reply.map_err(|error| error.at(format_args!("rank {}", target.rank)))?.message.body())
    }
}

/// What an answer of a target means for a backup. `NOTSUPPORTED`: its engine is too old; `NONEXIST`: a snapshot is gone.
pub(super) fn explain(error: Error) -> Error {
    match error.code() {
        Der::UNREG => Der::NOTSUPPORTED.err(format!(
            "an engine of the pool is of a release without backups: upgrade all of them ({})",
            error.message()
        )),
        Der::TX_RESTART => Der::NONEXIST.err(format!("a snapshot was destroyed meanwhile ({})", error.message())),
        _ => error,
    }
}
