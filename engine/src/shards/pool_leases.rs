//! Pool leases: an engine without the majority's read lease gets one for each pool from its service, which also learns of broken links so.
//!
//! Cost: nothing while the majority's lease holds. Else one request for each pool every [`RENEW_EVERY`].

use crate::node::conditions::{Condition, Kind, Severity};
use crate::shards::state::RankPools;
use daos_common::{Error, Result};
use daos_datapath::runtime::lease::LEASE;
use daos_fabric::Task;
use daos_failpoints::planted::{self, Bug};
use daos_wire::Opcode;
use daos_wire::peers::{LeaseReply, LeaseRequest};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;
use uuid::Uuid;

const RENEW_EVERY: Duration = Duration::from_millis(500);
/// A lease that is missing for less is not reported: an election or an exclusion takes that long.
const REPORT_AFTER: Duration = Duration::from_secs(6);

impl RankPools {
    /// Runs as long as the engine.
    pub(super) async fn keep_leases(self: Rc<Self>) {
        let mut renewals = BTreeMap::<Uuid, Task<()>>::new();
        while !planted::is(Bug::LeaseNeedsMajority) {
            self.node.runtime.sleep(RENEW_EVERY).await;
            renewals.retain(|_, task| !task.is_finished());
            if self.needs_leases() {
                let pools: BTreeSet<Uuid> = self.records.borrow().keys().copied().collect();
                for pool in pools.into_iter().filter(|pool| self.spans_ranks(*pool)) {
                    renewals.entry(pool).or_insert_with(|| self.node.runtime.spawn(self.clone().keep_lease(pool)));
                }
            }
        }
    }

    fn needs_leases(&self) -> bool {
        !self.cluster.report_links().is_empty() || !self.cluster.reads_by_majority()
    }

    fn spans_ranks(&self, pool: Uuid) -> bool {
        self.records.borrow().contains_key(&pool)
            && self.maps.borrow().get(&pool).is_none_or(|it| it.map.ranks().nth(1).is_some())
    }

    async fn keep_lease(self: Rc<Self>, pool: Uuid) {
        let (runtime, subject) = (&self.node.runtime, format!("pool {pool} on rank {}", self.node.rank()));
        let (mut renewed, mut is_logged) = (runtime.now(), false);
        while self.needs_leases() && self.spans_ranks(pool) {
            match self.renew_lease(pool).await {
                Ok(()) => {
                    (renewed, is_logged) = (runtime.now(), false);
                    self.node.conditions.clear(Kind::ReadLease, &subject);
                }
                Err(error) if runtime.now() - renewed > REPORT_AFTER => {
                    let condition = missing_lease(&subject, &error);
                    if !std::mem::replace(&mut is_logged, true) {
                        tracing::error!("{subject}: {}", condition.detail);
                    }
                    self.node.conditions.raise(condition);
                }
                Err(error) => tracing::debug!("{subject}: no read lease: {error}"),
            }
            runtime.sleep(RENEW_EVERY).await;
        }
        self.node.conditions.clear(Kind::ReadLease, &subject);
    }

    async fn renew_lease(self: &Rc<Self>, pool: Uuid) -> Result<()> {
        let (rank, until) = (self.node.rank(), self.node.runtime.now() + LEASE);
        let request = LeaseRequest { pool, rank, unreachable: self.cluster.report_links() };
        let LeaseReply { map_version } = self.ask_pool_service(pool, Opcode::PoolLease, &request).await?;
        let map = self.pool_map(pool, map_version).await?;
        let taken = self.node.on_targets(move |target| {
            target.set_rank(rank);
            std::future::ready(target.take_pool_lease(pool, map.clone(), until))
        });
        taken.await.into_iter().collect()
    }
}

fn missing_lease(subject: &str, cause: &Error) -> Condition {
    Condition {
        kind: Kind::ReadLease,
        severity: Severity::Error,
        subject: subject.to_owned(),
        detail: format!(
            "redundant data is not read: neither a majority of engines nor the pool service gives a lease ({cause})"
        ),
        remedy: "start the missing ranks (`dmg system start`), or mend the network".to_owned(),
    }
}
