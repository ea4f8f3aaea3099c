//! The hosts and pools of a site, and what `dmg` and daos_server would do with them.

use crate::world::{Profile, World};
use daos_common::{Der, Error, Result};
use daos_proto::drpc::{Method, Reason};
use daos_proto::health::{Kind, Severity};
use daos_proto::{Message, mgmt};
use daos_server::system::state::Change;
use rand::RngExt;
use rand::rngs::StdRng;
use std::collections::BTreeMap;
use std::time::Duration;

pub(super) const RACKS: u32 = 3;
/// Nothing that is waited for takes longer.
const TIMEOUT: Duration = Duration::from_secs(300);

#[derive(Clone)]
pub(super) struct Pool {
    pub(super) label: String,
    pub(super) id: String,
    pub(super) is_balanced: bool,
    /// Of each target.
    pub(super) tier_bytes: [u64; 2],
}

pub(super) struct Site<'a> {
    pub(super) world: &'a World,
    pub(super) random: StdRng,
    /// The rack of each rank that isn't retired. All pools are on all of them.
    pub(super) hosts: BTreeMap<u32, u32>,
    pub(super) retired: Vec<u32>,
    pub(super) pools: Vec<Pool>,
}

impl Site<'_> {
    pub(super) fn new(world: &World, random: StdRng) -> Site<'_> {
        Site { world, random, hosts: BTreeMap::new(), retired: Vec::new(), pools: Vec::new() }
    }

    pub(super) fn ranks(&self) -> Vec<u32> {
        self.hosts.keys().copied().collect()
    }

    pub(super) fn rack(&self, rack: u32) -> Vec<u32> {
        self.hosts.iter().filter(|(_, own)| **own == rack).map(|(rank, _)| *rank).collect()
    }

    pub(super) fn any_host(&mut self) -> u32 {
        self.ranks()[self.random.random_range(0..self.hosts.len())]
    }

    pub(super) fn next_rank(&self) -> u32 {
        (self.hosts.len() + self.retired.len()) as u32
    }

    /// The sizes of a pool on the largest host.
    pub(super) fn rank_bytes(&self, pool: &Pool) -> Vec<u64> {
        let most = self.world.state().targets_of(&self.ranks()).into_iter().max().unwrap_or(1);
        pool.tier_bytes.map(|bytes| bytes * u64::from(most)).into()
    }

    /// Has a new host join; its rank.
    pub(super) async fn buy(&mut self, rack: u32) -> Result<u32> {
        let (rank, targets) = (self.next_rank(), Some(self.random.random_range(1..=3)));
        *self.world.profile(rank) =
            Profile { targets, fault_path: format!("/rack{rack}/host{rank}"), subnet: String::new() };
        self.world.start(rank).await?;
        self.world.keep_down(rank, false);
        self.hosts.insert(rank, rack);
        Ok(rank)
    }

    pub(super) fn switch_off(&mut self, rank: u32) -> Result<()> {
        self.world.keep_down(rank, true);
        self.world.cut_power(rank, &mut self.random)
    }

    pub(super) async fn commit(&self, change: Change) -> Result<()> {
        self.world.management.commit(&self.world.narrator, |_| Ok(Some(change.clone()))).await.map(drop)
    }

    /// A call about a pool.
    pub(super) async fn call<A: Message + Default>(&self, method: Method, request: &impl Message) -> Result<A> {
        decode(
            &self
                .world
                .ask(method, &request.encode_to_vec())
                .await
                .ok_or_else(|| Der::UNREACH.err("the engine has died"))?,
        )
    }

    /// Waits until nothing is in the way.
    pub(super) async fn await_no(&self, obstacle: impl AsyncFn() -> Option<String>) -> Result<()> {
        let deadline = self.world.network.elapsed() + TIMEOUT;
        while let Some(obstacle) = obstacle().await {
            if self.world.network.elapsed() > deadline {
                return Err(Der::TIMEDOUT.err(obstacle));
            }
            self.world.sleep(Duration::from_secs(1)).await;
        }
        Ok(())
    }

    /// What keeps the system from being healthy.
    pub(super) async fn complaint(&self) -> Option<String> {
        let runs =
            |rank: &u32| self.world.service(*rank).is_some() && self.world.state().group().any(|it| it.rank == *rank);
        let conditions = self.world.health().await;
        let found = conditions.iter().find(|it| it.severity() > Severity::Notice || it.is(Kind::Rebuild));
        let down = self.hosts.keys().find(|rank| !runs(rank)).map(|rank| format!("rank {rank} is down"));
        found.map(|it| format!("{}: {}", it.title(), it.detail)).or(down)
    }

    /// Waits until all pools are rebuilt without some ranks, and have all others.
    pub(super) async fn await_rebuild(&self, without: &[u32]) -> Result<()> {
        let out: u32 = self.world.state().targets_of(without).iter().sum();
        let is_done = |it: &mgmt::PoolQueryResp| {
            let rebuild = it.rebuild.unwrap_or_default();
            it.disabled_targets == it.retired_targets + out
                && !rebuild.degraded
                && rebuild.state() != mgmt::pool_rebuild_status::State::Busy
        };
        for pool in &self.pools {
            let obstacle = async || {
                Some(self.world.query_pool(&pool.label).await)
                    .filter(|it| !it.as_ref().is_some_and(is_done))
                    .map(|it| format!("{it:?}"))
            };
            self.await_no(obstacle).await?;
        }
        Ok(())
    }

    /// Waits until the system is healthy, and each pool's service would survive the loss of a rack.
    pub(super) async fn settle(&self) -> Result<()> {
        self.await_no(async || self.complaint().await).await?;
        self.await_rebuild(&[]).await?;
        for pool in &self.pools {
            let obstacle = async || {
                let voters = self.world.query_pool(&pool.label).await.unwrap_or_default().svc_reps;
                let works =
                    |rank: &u32| self.hosts.contains_key(rank) && self.world.replicas(&pool.label).contains(rank);
                let is_spread = (0..RACKS)
                    .all(|rack| voters.iter().filter(|rank| works(rank) && self.hosts[rank] != rack).count() >= 3);
                (!is_spread || voters.len() != 5)
                    .then(|| format!("pool {} has its service on {voters:?} of {:?}", pool.label, self.hosts))
            };
            self.await_no(obstacle).await?;
        }
        Ok(())
    }
}

/// An engine's answer, or its reason for a failure.
pub(super) fn decode<A: Message + Default>(answer: &[u8]) -> Result<A> {
    let Reason { rc, text } = Reason::decode(answer).unwrap_or_default();
    Error::from_status(rc, text)?;
    A::decode(answer).map_err(|error| Der::PROTO.err(error.to_string()))
}
