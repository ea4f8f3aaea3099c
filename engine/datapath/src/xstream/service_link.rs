//! [`ServiceLink`]: a target's requests to its engine's service thread, which talks to the pool services and knows the group map.
//!
//! None of it is needed for each request: the target keeps the answers.

use crate::shard::pool_map::Published;
use daos_common::{Rank, Result};
use daos_wire::claims::{ClaimsQuery, ClaimsReply};
use daos_wire::history::ContHistory;
use daos_wire::pool::{HandleCheckReply, ScrubReply};
use daos_wire::quota::{ClaimReply, ClaimRequest};
use daos_wire::rebuild::{RebuildPlanReply, TargetFullRequest, TargetRebuild, TargetRebuiltRequest};
use futures_util::future::LocalBoxFuture;
use uuid::Uuid;

/// An answer of the service thread, awaited on the target's thread. Errors are those of the pool service or of reaching it, or
/// `SHUTDOWN` when the thread has ended.
pub type Answer<'a, T> = LocalBoxFuture<'a, Result<T>>;

/// The service thread, as one target reaches it.
pub trait ServiceLink {
    /// The engine's rank; `Rank::NONE` until it has joined.
    fn rank(&self) -> Answer<'_, Rank>;

    /// URIs of a rank's contexts; `OOG` if it is not in the group map.
    fn context_uris(&self, rank: Rank) -> Answer<'_, Vec<String>>;

    /// Has the link to a rank tested, because a request to it got no answer.
    fn doubt_link(&self, rank: Rank);

    /// What a container handle allows; `NO_HDL` if there is no such handle.
    fn check_handle(&self, pool: Uuid, handle: Uuid) -> Answer<'_, HandleCheckReply>;

    /// Which epochs of a container are still needed.
    fn fetch_history(&self, pool: Uuid, cont: Uuid) -> Answer<'_, ContHistory>;

    /// Which of some removed files a mount has open.
    fn query_claims(&self, query: ClaimsQuery) -> Answer<'_, ClaimsReply>;

    /// Reports what a container uses on the target, and asks for more.
    fn claim_quota(&self, claim: ClaimRequest) -> Answer<'_, ClaimReply>;

    /// The engine's rank, and a pool map of at least this version.
    fn pool_map(&self, pool: Uuid, version: u32) -> Answer<'_, (Rank, Published)>;

    /// The pool map that the pool service has now.
    fn newest_pool_map(&self, pool: Uuid) -> Answer<'_, Published>;

    /// The containers that a rebuild has to cover; `fill` reports its progress.
    fn rebuild_plan(&self, pool: Uuid, fill: Option<TargetRebuild>) -> Answer<'_, RebuildPlanReply>;

    /// Reports that the target has finished a rebuild.
    fn target_rebuilt(&self, told: TargetRebuiltRequest) -> Answer<'_, ()>;

    /// Reports that the target has no space for its rebuild.
    fn report_full(&self, request: TargetFullRequest) -> Answer<'_, ()>;

    /// How a pool's data is to be scrubbed.
    fn scrub_settings(&self, pool: Uuid) -> Answer<'_, ScrubReply>;

    /// Reports that a target of this engine damages data.
    fn report_damaged(&self, pool: Uuid, target: u32) -> Answer<'_, ()>;
}

/// Holds a target's [`ServiceLink`], which comes after the target has started.
#[derive(Default)]
pub struct ServiceSlot(std::cell::OnceCell<Box<dyn ServiceLink>>);

impl ServiceSlot {
    /// Sets the link; the first call counts.
    pub fn set(&self, link: Box<dyn ServiceLink>) {
        let _ = self.0.set(link);
    }

    /// # Errors
    /// `INPROGRESS`: the engine is starting.
    pub(crate) fn get(&self) -> Result<&dyn ServiceLink> {
        self.0.get().map(Box::as_ref).ok_or_else(|| daos_common::Der::INPROGRESS.err("the engine is starting"))
    }
}
