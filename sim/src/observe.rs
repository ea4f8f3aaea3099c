//! What a run sees of the engines without sending a message.

use crate::world::World;
use daos_datapath::runtime::clock::{SECOND, host_time};
use daos_engine::node::conditions::Condition;
use std::collections::BTreeSet;

impl World {
    /// The health conditions of all engines that run.
    pub fn conditions(&self) -> Vec<Condition> {
        let services = (0..self.engines()).filter_map(|rank| self.service(rank));
        services.flat_map(|service| service.node.conditions.active()).map(|active| active.condition).collect()
    }

    /// The rank that leads a pool's service, with the newest map if several believe they do.
    pub fn leader(&self, label: &str) -> Option<u32> {
        let pool = self.pool(label)?;
        let version = |rank: u32| Some((self.service(rank)?.pool(pool).ok()?.db.map_version(), rank));
        (0..self.engines()).filter_map(version).max().map(|(_, rank)| rank)
    }

    /// The ranks that have excluded targets in a pool; `None` without a leader.
    pub fn excluded(&self, label: &str) -> Option<BTreeSet<u32>> {
        let map = self.service(self.leader(label)?)?.pool(self.pool(label)?).ok()?.db.map();
        Some(map.targets.iter().filter(|target| target.state.failed()).map(|target| target.rank.0).collect())
    }

    /// Seconds by which the newest epoch of any engine is ahead of the true time.
    pub fn epochs_ahead_s(&self) -> u64 {
        let newest = (0..self.engines()).filter_map(|rank| Some(self.service(rank)?.node.clock.newest())).max();
        newest.unwrap_or(0).saturating_sub(host_time()) / SECOND
    }
}
