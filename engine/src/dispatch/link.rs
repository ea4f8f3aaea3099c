//! The service thread's side of [`ServiceLink`]: each question of a target is a job in its mailbox.

use crate::service::state::Service;
use daos_common::Rank;
use daos_datapath::runtime::mailbox::Remote;
use daos_datapath::shard::pool_map::Published;
use daos_datapath::xstream::service_link::{Answer, ServiceLink};
use daos_datapath::xstream::state::Target;
use daos_fabric::RemoteWaker;
use daos_wire::claims::{ClaimsQuery, ClaimsReply};
use daos_wire::history::ContHistory;
use daos_wire::pool::{HandleCheckReply, ScrubReply};
use daos_wire::quota::{ClaimReply, ClaimRequest};
use daos_wire::rebuild::{RebuildPlanReply, TargetFullRequest, TargetRebuild, TargetRebuiltRequest};
use std::rc::Rc;
use uuid::Uuid;

/// Connects a target to its service thread. To be called on the target's thread.
pub fn connect(target: &Target, service: Remote<Service>) {
    target.service.set(Box::new(Link { service, home: target.runtime.remote_waker() }));
}

struct Link {
    service: Remote<Service>,
    /// Wakes the target's thread.
    home: RemoteWaker,
}

impl Link {
    fn ask<R: Send + 'static, Job: Future<Output = daos_common::Result<R>> + 'static>(
        &self,
        job: impl FnOnce(Rc<Service>) -> Job + Send + 'static,
    ) -> Answer<'_, R> {
        Box::pin(self.service.ask(&self.home, job))
    }
}

impl ServiceLink for Link {
    fn rank(&self) -> Answer<'_, Rank> {
        self.ask(|service| async move { Ok(service.node.rank()) })
    }

    fn context_uris(&self, rank: Rank) -> Answer<'_, Vec<String>> {
        self.ask(move |service| async move { service.cluster.context_uris(rank).await })
    }

    fn doubt_link(&self, rank: Rank) {
        // The end of the service thread ends the engine.
        let _ = self.service.post(async move |service| service.cluster.routes.doubt(rank));
    }

    fn check_handle(&self, pool: Uuid, handle: Uuid) -> Answer<'_, HandleCheckReply> {
        self.ask(move |service| async move { service.shards.check_handle(pool, handle).await })
    }

    fn query_claims(&self, query: ClaimsQuery) -> Answer<'_, ClaimsReply> {
        self.ask(move |service| async move { service.shards.query_claims(query).await })
    }

    fn fetch_history(&self, pool: Uuid, cont: Uuid) -> Answer<'_, ContHistory> {
        self.ask(move |service| async move { service.shards.fetch_history(pool, cont).await })
    }

    fn claim_quota(&self, claim: ClaimRequest) -> Answer<'_, ClaimReply> {
        self.ask(move |service| async move { service.shards.claim_quota(claim).await })
    }

    fn pool_map(&self, pool: Uuid, version: u32) -> Answer<'_, (Rank, Published)> {
        self.ask(move |service| async move { Ok((service.node.rank(), service.shards.pool_map(pool, version).await?)) })
    }

    fn newest_pool_map(&self, pool: Uuid) -> Answer<'_, Published> {
        self.ask(move |service| async move { service.shards.newest_pool_map(pool).await })
    }

    fn rebuild_plan(&self, pool: Uuid, fill: Option<TargetRebuild>) -> Answer<'_, RebuildPlanReply> {
        self.ask(move |service| async move { service.shards.rebuild_plan(pool, fill).await })
    }

    fn target_rebuilt(&self, told: TargetRebuiltRequest) -> Answer<'_, ()> {
        self.ask(move |service| async move { service.shards.target_rebuilt(told).await })
    }

    fn report_full(&self, request: TargetFullRequest) -> Answer<'_, ()> {
        self.ask(move |service| async move { service.shards.report_full(request).await })
    }

    fn scrub_settings(&self, pool: Uuid) -> Answer<'_, ScrubReply> {
        self.ask(move |service| async move { service.shards.scrub_settings(pool).await })
    }

    fn report_damaged(&self, pool: Uuid, target: u32) -> Answer<'_, ()> {
        self.ask(move |service| async move { service.shards.report_damaged(pool, target).await })
    }
}
