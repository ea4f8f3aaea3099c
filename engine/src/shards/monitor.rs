//! Shard monitor: checks this rank's pool shards, reports them to their pool services, and opens failed ones again.
//!
//! Cost: one job for each target every [`CHECK_EVERY`], and as often one RPC for each pool that is being written or has a problem.

use crate::shards::gray_failures::GrayFailures;
use crate::shards::state::RankPools;
use daos_common::health::Width;
use daos_common::{Der, Result};
use daos_datapath::dispatch::{shards, supervision};
use daos_datapath::rebuild::too_wide;
use daos_datapath::storage::directory::Storage;
use daos_datapath::xstream::state::Target;
use daos_wire::Opcode;
use daos_wire::rebuild::WidthsRequest;
use daos_wire::shards::{Condition, ShardReport, ShardReportReply, ShardReportRequest, Verdict};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};
use uuid::Uuid;

const CHECK_EVERY: Duration = Duration::from_secs(1);
/// A report is repeated so long after a change: the leader may be replaced before it has stored the watermarks.
const REPEAT_FOR: Duration = Duration::from_secs(6);
/// Between reports of shards that wait for the pool service to come up, and how many are sent before the next check.
const START_RETRY: Duration = Duration::from_millis(100);
const START_ROUNDS: u32 = 20;

/// The exchange with one pool's service.
#[derive(Default)]
struct Exchange {
    is_running: bool,
    /// What the service has last answered, and its verdicts.
    reports: Vec<ShardReport>,
    verdicts: Vec<Verdict>,
    repeat_until: Option<Instant>,
}

fn is_well(report: &ShardReport) -> bool {
    report.condition == Condition::Serving && report.problem.is_none()
}

impl RankPools {
    /// Runs as long as the engine.
    pub(crate) async fn monitor(self: Rc<Self>) {
        self.cluster.clock_set().await;
        self.node.runtime.spawn(self.clone().keep_leases()).detach();
        let mut exchanges = BTreeMap::<Uuid, Rc<RefCell<Exchange>>>::new();
        let mut gray = GrayFailures::default();
        loop {
            gray.update(&self.cluster);
            let pools = self.check_shards(&gray).await;
            exchanges.retain(|pool, _| pools.contains_key(pool));
            for (pool, reports) in pools {
                let exchange = exchanges.entry(pool).or_default();
                let mut last = exchange.borrow_mut();
                let is_recent = last.repeat_until.is_some_and(|until| self.node.runtime.now() < until);
                // Problems are repeated, so that a new leader learns of them.
                let has_problem = !reports.iter().all(is_well) || !self.nonexistent_targets(pool).is_empty();
                if !last.is_running && (is_recent || reports != last.reports || has_problem) {
                    last.is_running = true;
                    self.node.runtime.spawn(self.clone().exchange(pool, reports, exchange.clone())).detach();
                }
            }
            self.close_dispensable(&mut gray, &exchanges);
            self.evict_failing_devices(&exchanges).await;
            self.node.runtime.sleep(CHECK_EVERY).await;
        }
    }

    /// The reports of all pools, by target.
    async fn check_shards(&self, gray: &GrayFailures) -> BTreeMap<Uuid, Vec<ShardReport>> {
        let found = self.node.on_targets(async |target| Ok(supervision::check_all(&target))).await;
        let (count, mut pools) = (found.len(), BTreeMap::<Uuid, Vec<ShardReport>>::new());
        for (index, findings) in found.into_iter().enumerate() {
            for mut finding in findings.into_iter().flatten() {
                if let Some(cause) = gray.cause(index as u32).filter(|_| finding.report.condition == Condition::Serving)
                {
                    (finding.report.condition, finding.report.problem) = (Condition::Failing, Some(cause.clone()));
                }
                if finding.may_reopen && (finding.is_needed || !gray.keeps_out(index as u32, self.node.runtime.now())) {
                    self.reopen(finding.pool, index);
                }
                pools.entry(finding.pool).or_default().push(finding.report);
            }
        }
        // The others are being created or destroyed.
        pools.retain(|_, reports| reports.len() == count);
        for device in self.node.failing_devices() {
            let all = pools.values_mut().flat_map(|reports| (0..).zip(reports));
            for (_, report) in all.filter(|(index, report)| device.targets.contains(index) && is_well(report)) {
                report.condition = Condition::Failing;
                report.problem = Some(format!("device {} ({}) has had too many errors", device.uuid, device.name));
            }
        }
        pools
    }

    fn reopen(&self, pool: Uuid, index: usize) {
        let Some(blob_bytes) = self.records.borrow().get(&pool).map(|record| record.blob_bytes) else { return };
        let path = Storage::target_path(&self.node.storage.directory(pool), index as u32);
        // A failure is logged, and is in the next report.
        let _ = self.node.targets.borrow()[index].post(async move |target| {
            if target.shards.get(pool).is_ok() {
                let _ = shards::open_shard(&target, pool, path, blob_bytes).await;
            }
        });
    }

    /// Closes the shards with a gray failure that their pools can spare.
    fn close_dispensable(&self, gray: &mut GrayFailures, exchanges: &BTreeMap<Uuid, Rc<RefCell<Exchange>>>) {
        for (&pool, exchange) in exchanges {
            for (index, _) in
                (0..).zip(&exchange.borrow().verdicts).filter(|(_, verdict)| **verdict == Verdict::Dispensable)
            {
                if let Some(cause) = gray.quarantine(index, self.node.runtime.now()) {
                    let _ = self.node.targets.borrow()[index as usize]
                        .post(async move |target| supervision::withdraw(&target, pool, &cause));
                }
            }
        }
    }

    /// By target: the widths of its groups; `None` while it doesn't know.
    pub async fn group_widths(&self, WidthsRequest { pool, map_version }: WidthsRequest) -> Vec<Option<Vec<Width>>> {
        let found = self.node.on_targets(move |target| async move {
            let shard = target.shards.get(pool)?;
            let is_current = shard.store().is_ok() && shard.map.get().is_some_and(|map| map.version >= map_version);
            Ok(is_current.then(|| too_wide::widths(&target, &shard)).flatten())
        });
        found.await.into_iter().map(|found| found.ok()?).collect()
    }

    /// Marks the devices faulty that have had too many errors, once no pool needs them.
    async fn evict_failing_devices(&self, exchanges: &BTreeMap<Uuid, Rc<RefCell<Exchange>>>) {
        for device in self.node.failing_devices() {
            let can_spare = |exchange: &Rc<RefCell<Exchange>>| {
                let verdict = |target: &u32| exchange.borrow().verdicts.get(*target as usize).copied();
                device.targets.iter().all(|it| matches!(verdict(it), Some(Verdict::Dispensable | Verdict::Excluded)))
            };
            if exchanges.values().all(can_spare) {
                tracing::error!("device {} fails too often: {:?}", device.uuid, device.errors);
                // Why a mark can't be kept is logged there.
                let _ = self.node.set_faulty(device.uuid, true).await;
            }
        }
    }

    /// Reports a pool's shards and has them follow the verdicts. Starting a shard takes two rounds.
    async fn exchange(self: Rc<Self>, pool: Uuid, mut reports: Vec<ShardReport>, exchange: Rc<RefCell<Exchange>>) {
        for _ in 0..START_ROUNDS {
            let is_unverified = |report: &ShardReport| report.condition == Condition::Unverified;
            match self.report_and_follow(pool, &reports).await {
                Ok(verdicts) => {
                    let advances =
                        reports.iter().zip(&verdicts).any(|(it, to)| is_unverified(it) && *to == Verdict::Serve);
                    let mut last = exchange.borrow_mut();
                    if reports != last.reports {
                        last.repeat_until = Some(self.node.runtime.now() + REPEAT_FOR);
                    }
                    (last.reports, last.verdicts) = (reports, verdicts);
                    if !advances {
                        break;
                    }
                }
                Err(error) => {
                    tracing::debug!("pool {pool}: its shards are not reported: {error}");
                    exchange.replace(Exchange { is_running: true, ..Exchange::default() });
                    if !reports.iter().any(is_unverified) {
                        break;
                    }
                    self.node.runtime.sleep(START_RETRY).await;
                }
            }
            let Ok(next) = self.reports_of(pool).await else { break };
            reports = next;
        }
        exchange.borrow_mut().is_running = false;
    }

    /// The conditions of a pool's shards, by target.
    ///
    /// # Errors
    /// `NONEXIST`: the pool is not on this rank.
    pub(super) async fn reports_of(&self, pool: Uuid) -> Result<Vec<ShardReport>> {
        let report =
            move |target: Rc<Target>| async move { Ok(supervision::report(&target, &*target.shards.get(pool)?)) };
        self.node.on_targets(report).await.into_iter().collect()
    }

    /// # Errors
    /// What reaching the pool service says.
    pub(super) async fn send_reports(self: &Rc<Self>, pool: Uuid, reports: &[ShardReport]) -> Result<ShardReportReply> {
        self.check_probation(pool, reports).await?;
        let request = ShardReportRequest { pool, rank: self.node.rank(), shards: reports.to_vec() };
        match self.ask_pool_service(pool, Opcode::PoolShardReport, &request).await {
            // A leader of an older version neither verifies nor excludes shards.
            Err(error) if error.code() == Der::UNREG => {
                let verdict = |report: &ShardReport| match report.condition {
                    Condition::Unverified | Condition::Serving => Verdict::Serve,
                    _ => Verdict::Kept,
                };
                Ok(ShardReportReply { map_version: 0, verdicts: reports.iter().map(verdict).collect() })
            }
            answer => answer,
        }
    }

    async fn report_and_follow(self: &Rc<Self>, pool: Uuid, reports: &[ShardReport]) -> Result<Vec<Verdict>> {
        let ShardReportReply { map_version, verdicts } = self.send_reports(pool, reports).await?;
        if reports.iter().all(is_well) {
            return Ok(verdicts);
        }
        let (rank, map) = (self.node.rank(), self.pool_map(pool, map_version).await?);
        let judged: Arc<[_]> = reports.iter().cloned().zip(verdicts.iter().copied()).collect();
        let followed = self.node.on_targets(move |target| {
            let (judged, map) = (judged.clone(), map.clone());
            async move {
                let Some((report, verdict)) = judged.get(target.index as usize) else { return Ok(()) };
                let shard = target.shards.get(pool)?;
                target.set_rank(rank);
                target.learn_map(&shard, map)?;
                supervision::follow(&target, &shard, report, *verdict).await
            }
        });
        followed.await.into_iter().collect::<Result<()>>().map(|()| verdicts)
    }
}
