//! Recovery of this rank's replicas that are out of service.
//!
//! A failed replica is opened again from its store. One whose store is damaged, or keeps failing, is reported to the leader as lost, and
//! answers no Raft message meanwhile. The leader removes it from the voters, which takes a quorum of the others, and then adds a new
//! one (`pool_db::reconfiguration`). Only that deletes the file, so it stays if the service has no quorum without it.

use super::state::{Outage, Service};
use crate::node::conditions::{Kind, Severity};
use crate::pool::service::PoolService;
use crate::rsvc::health::Alarm;
use daos_common::{Der, Error};
use daos_failpoints::planted::{self, Bug};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;
use uuid::Uuid;

/// Between looks at the replicas.
const LOOK: Duration = Duration::from_millis(500);
/// Longest pause between attempts to open a replica.
const RETRY_MAX: Duration = Duration::from_secs(10);
/// How long a replica has to run until its outage is over.
const PROBATION: Duration = Duration::from_secs(2);
/// How long a replica may keep failing until it is replaced.
const REPLACE_AFTER: Duration = Duration::from_secs(30);

impl Service {
    /// Whether this rank has a store of the pool's service that has to be replaced.
    pub(super) fn is_replica_lost(&self, pool: Uuid) -> bool {
        let is_long = |outage: &Outage| self.node.runtime.now() - outage.since >= REPLACE_AFTER;
        match self.replica_failure(pool).filter(|_| !planted::is(Bug::FailedReplicaStaysDown)).map(|error| error.code())
        {
            Some(Der::DF_INVAL | Der::CSUM) => true,
            None | Some(Der::DF_INCOMPT) => false,
            Some(_) => self.outages.borrow().get(&pool).is_some_and(is_long),
        }
    }

    /// Reports replicas that are out of service, and opens them again.
    pub(super) async fn recover_replicas(self: Rc<Self>) {
        let mut alarms = BTreeMap::new();
        loop {
            self.node.runtime.sleep(LOOK).await;
            let pools: Vec<Uuid> = self.shards.records.borrow().keys().copied().collect();
            let failed: BTreeMap<Uuid, Error> =
                pools.into_iter().filter_map(|pool| Some((pool, self.replica_fault(pool)?))).collect();
            let now = self.node.runtime.now();
            self.outages
                .borrow_mut()
                .retain(|pool, outage| failed.contains_key(pool) || now - outage.last_attempt < PROBATION);
            alarms.retain(|pool, _| self.outages.borrow().contains_key(pool));
            for (&pool, error) in &failed {
                let new = || Alarm::new(&self.node, Kind::ServiceReplica, format!("service replica of pool {pool}"));
                let (severity, remedy) = self.advice(pool, error);
                alarms.entry(pool).or_insert_with(new).raise(severity, error.to_string(), remedy);
            }
            for pool in failed.into_keys() {
                if self.begin_attempt(pool) && !planted::is(Bug::FailedReplicaStaysDown) {
                    self.reopen_replica(pool).await;
                }
            }
        }
    }

    /// Why a replica that this rank should have doesn't work.
    fn replica_fault(&self, pool: Uuid) -> Option<Error> {
        let is_expected = self.shards.service_ranks(pool).is_ok_and(|ranks| ranks.contains(&self.node.rank()));
        if is_expected && !self.pools.borrow().contains_key(&pool) && self.changing.try_lock().is_some() {
            return Some(Der::NONEXIST.err(format!("{} is missing", self.replica_path(pool).display())));
        }
        self.replica_failure(pool)
    }

    fn advice(&self, pool: Uuid, error: &Error) -> (Severity, &'static str) {
        let has_others = self.has_other_replicas(pool);
        let remedy = match error.code() {
            Der::DF_INCOMPT => "install the version that wrote the file",
            Der::DF_INVAL | Der::CSUM | Der::NONEXIST if has_others => {
                "the other replicas replace it; if most of them are lost too, run `dmg check`"
            }
            Der::DF_INVAL | Der::CSUM | Der::NONEXIST => "it is the only replica: restore the file from a copy",
            _ => "repair the file system of the store, or free space in it; the replica then starts by itself",
        };
        (if has_others { Severity::Warning } else { Severity::Error }, remedy)
    }

    /// Whether an attempt is due. The pauses double.
    fn begin_attempt(&self, pool: Uuid) -> bool {
        let (mut outages, now) = (self.outages.borrow_mut(), self.node.runtime.now());
        let outage = outages.entry(pool).or_insert(Outage { since: now, last_attempt: now });
        let is_due = now - outage.last_attempt >= (outage.last_attempt - outage.since).min(RETRY_MAX);
        if is_due {
            outage.last_attempt = now;
        }
        is_due
    }

    async fn reopen_replica(&self, pool: Uuid) {
        let _changing = self.changing.lock().await;
        let Some(cause) = self.replica_failure(pool) else { return };
        let before = self.pools.borrow_mut().insert(pool, Err(cause));
        if let Some(Ok(failed)) = before {
            failed.stop().await;
        }
        let opened = PoolService::open(&self.cluster, &self.replica_path(pool), pool).await;
        match &opened {
            Ok(_) => tracing::info!("pool {pool}: this rank's replica of its service runs again"),
            Err(error) => tracing::debug!("pool {pool}: this rank's replica of its service doesn't open: {error}"),
        }
        self.pools.borrow_mut().insert(pool, opened);
    }
}
