//! Container quotas: the pool service's records of what each target uses, and its answers to claims (`daos_wire::quota`).
//!
//! The records are volatile. A new leader, and one whose pool map has changed, asks all ranks before it answers.

use super::state::{ContService, Ledger, Record};
use crate::membership::cluster::Cluster;
use crate::pool_db::props;
use daos_common::pool_map::ComponentState;
use daos_common::props::{CONT_LAYOUT_POSIX, Prop, co, number};
use daos_common::{Der, Result};
use daos_wire::Opcode;
use daos_wire::quota::{
    Amount, BYTES, ClaimReply, ClaimRequest, OBJECTS, Quota, TargetUsage, TargetUsageRequest, UsageReply, sum,
};
use daos_wire::tx::TxTarget;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;
use uuid::Uuid;

/// The slack of all targets together is the limit divided by this.
const SLACK_DIVISOR: u64 = 20;
/// But each has this much, or small quotas would ask the service for every write.
const SLACK_MIN: Amount = [1 << 20, 8];
/// Between two rounds of asking all ranks; more if the last one took longer.
const ROUND_PAUSE: Duration = Duration::from_millis(20);
/// Between looks whether another round has ended.
const LOOK: Duration = Duration::from_millis(2);

/// The limits that properties set.
pub(super) fn limit_of(list: &[Prop]) -> Amount {
    [number(list, co::QUOTA_BYTES), number(list, co::QUOTA_OBJECTS)]
}

/// Whether going from one limit to another allows more of anything.
pub(super) fn is_raised(before: Amount, after: Amount) -> bool {
    before.into_iter().zip(after).any(|(before, after)| before != 0 && (after == 0 || after > before))
}

/// A round of asking all ranks; dropped, the next one may begin after a pause.
struct Round<'a> {
    ledger: &'a RefCell<Ledger>,
    cluster: &'a Cluster,
    began: std::time::Instant,
}

impl Drop for Round<'_> {
    fn drop(&mut self) {
        let (now, mut ledger) = (self.cluster.node.runtime.now(), self.ledger.borrow_mut());
        (ledger.is_asking, ledger.next_round) =
            (false, Some(now + (now - self.began).clamp(ROUND_PAUSE, 10 * ROUND_PAUSE)));
    }
}

impl ContService {
    /// A container's quota.
    ///
    /// # Errors
    /// `NONEXIST`.
    pub(super) fn quota(&self, cluster: &Cluster, cont: Uuid) -> Result<Quota> {
        let state = self.db.state.borrow();
        let found = state.conts.get(&cont).filter(|found| !found.destroying);
        let found = found.ok_or_else(|| Der::NONEXIST.err(format!("pool {} has no container {cont}", self.db.pool)))?;
        let (stamp, limit) = (cluster.node.clock.now(), limit_of(&found.props));
        if limit == Amount::default() {
            return Ok(Quota { stamp, ..Quota::default() });
        }
        let targets = self.db.map().count_targets(&[ComponentState::UpIn, ComponentState::Up, ComponentState::Drain]);
        let slack =
            [BYTES, OBJECTS].map(|kind| (limit[kind] / SLACK_DIVISOR / targets.max(1) as u64).max(SLACK_MIN[kind]));
        Ok(Quota { stamp, limit, slack, counts_entries: number(&found.props, co::LAYOUT_TYPE) == CONT_LAYOUT_POSIX })
    }

    /// Records what a target uses, and says whether it may have more.
    ///
    /// # Errors
    /// `NONEXIST`; `INPROGRESS`: a target is still counting, or the container is being rolled back.
    pub(crate) async fn claim_quota(&self, cluster: &Rc<Cluster>, request: ClaimRequest) -> Result<ClaimReply> {
        let ClaimRequest { cont, target, stamp, used, wanted, reclaims, .. } = request;
        if self.quota(cluster, cont)?.is_set() && self.ledger(cont).borrow().as_of != Some(self.version()) {
            self.ask_all(cluster, cont, false).await?;
        }
        let (quota, ledger) = (self.quota(cluster, cont)?, self.ledger(cont));
        let (total, granted) = {
            let mut ledger = ledger.borrow_mut();
            ledger.records.insert(target, Record { stamp, used, promised: Amount::default() });
            let total = ledger.total();
            let fits = |kind: usize| quota.limit[kind] == 0 || sum(total, wanted)[kind] <= quota.limit[kind];
            let granted = [BYTES, OBJECTS].map(fits);
            let promised = [BYTES, OBJECTS].map(|kind| if granted[kind] { sum(used, wanted)[kind] } else { 0 });
            ledger.records.insert(target, Record { stamp, used, promised });
            (total, granted)
        };
        if reclaims && [BYTES, OBJECTS].iter().any(|&kind| wanted[kind] != 0 && !granted[kind]) {
            self.ask_all(cluster, cont, true).await?;
        }
        Ok(ClaimReply { quota, granted, total })
    }

    /// A container's usage and limits.
    ///
    /// # Errors
    /// `NO_HDL`; `NO_PERM`: the handle reads neither data nor properties; as [`ContService::claim_quota`].
    pub(crate) async fn usage(&self, cluster: &Rc<Cluster>, cont_handle: Uuid) -> Result<UsageReply> {
        let handle = self.db.cont_handle(cont_handle)?;
        if !props::may_read_props(handle.permissions) {
            return Err(Der::NO_PERM.err(format!("the handle does not allow reading container {}", handle.cont)));
        }
        let quota = self.quota(cluster, handle.cont)?;
        if !quota.is_set() {
            return Ok(UsageReply::default());
        }
        self.ask_all(cluster, handle.cont, false).await?;
        let (ledger, map) = (self.ledger(handle.cont), self.db.map());
        let ledger = ledger.borrow();
        let mut serving = map
            .targets
            .iter()
            .filter(|it| it.state.in_service())
            .map(|it| TxTarget { rank: it.rank, target: it.index });
        match serving.find(|target| !ledger.records.contains_key(target)) {
            Some(silent) => {
                Err(Der::INPROGRESS.err(format!("rank {} hasn't told the container's usage yet", silent.rank)))
            }
            None => Ok(UsageReply { used: ledger.total(), limit: quota.limit }),
        }
    }

    /// As [`ContService::usage`], also without a quota. Targets count a container when they are first asked, and keep that up.
    ///
    /// # Errors
    /// As [`ContService::usage`]; `NOTSUPPORTED`: a rank is of an older release.
    pub(crate) async fn space(&self, cluster: &Rc<Cluster>, cont_handle: Uuid) -> Result<UsageReply> {
        const COUNTS_SINCE: u16 = 26;
        let mut reply = self.usage(cluster, cont_handle).await?;
        if reply.limit != Amount::default() {
            return Ok(reply);
        }
        let (cont, ranks) = (self.db.cont_handle(cont_handle)?.cont, self.db.ranks());
        cluster.require_version(&ranks, COUNTS_SINCE).await?;
        let request = TargetUsageRequest {
            pool: self.db.pool,
            cont,
            quota: self.quota(cluster, cont)?,
            reclaim: None,
            counts: true,
        };
        let answers: Vec<Vec<TargetUsage>> = cluster.broadcast_all(&ranks, Opcode::ContTargetUsage, &request).await?;
        let counted: BTreeMap<TxTarget, Amount> =
            answers.into_iter().flatten().filter_map(|it| Some((it.target, it.used?))).collect();
        for target in self.db.map().targets.iter().filter(|it| it.state.in_service()) {
            let used = counted.get(&TxTarget { rank: target.rank, target: target.index });
            reply.used = sum(
                reply.used,
                *used.ok_or_else(|| Der::INPROGRESS.err(format!("the usage of container {cont} is being counted")))?,
            );
        }
        Ok(reply)
    }

    /// Tells all targets that a container's quota has changed.
    ///
    /// # Errors
    /// That of a rank that can't be told.
    pub(super) async fn push_quota(&self, cluster: &Rc<Cluster>, cont: Uuid) -> Result<()> {
        self.db.settled().await?;
        self.ledgers.borrow_mut().remove(&cont);
        let request = TargetUsageRequest {
            pool: self.db.pool,
            cont,
            quota: self.quota(cluster, cont)?,
            reclaim: None,
            counts: false,
        };
        let told =
            cluster.broadcast_all::<_, Vec<TargetUsage>>(&self.db.ranks(), Opcode::ContTargetUsage, &request).await;
        told.map(drop).map_err(|error| error.at("the quota is stored, but not yet in force everywhere: set it again"))
    }

    fn ledger(&self, cont: Uuid) -> Rc<RefCell<Ledger>> {
        self.ledgers.borrow_mut().entry(cont).or_default().clone()
    }

    /// What records are valid for.
    fn version(&self) -> (u64, u32) {
        (self.db.replica.tenure(), self.db.map_version())
    }

    /// Renews the records by a round that begins after this call does; callers share it. A rank that doesn't answer keeps its records.
    async fn ask_all(&self, cluster: &Rc<Cluster>, cont: Uuid, reclaims: bool) -> Result<()> {
        let (ledger, runtime, called) = (&*self.ledger(cont), &cluster.node.runtime, cluster.node.clock.now());
        loop {
            {
                let mut ledger = ledger.borrow_mut();
                if called < if reclaims { ledger.reclaimed_at } else { ledger.asked_at } {
                    return Ok(());
                }
                if !ledger.is_asking && ledger.next_round <= Some(runtime.now()) {
                    ledger.is_asking = true;
                    break;
                }
            }
            runtime.sleep(LOOK).await;
        }
        let _round = Round { ledger, cluster, began: runtime.now() };
        let (quota, version, ranks) = (self.quota(cluster, cont)?, self.version(), self.db.ranks());
        let reclaim = reclaims.then(|| self.history(cluster, cont)).transpose()?;
        // A target may aggregate what this history doesn't name.
        self.db.settled().await?;
        let request = TargetUsageRequest { pool: self.db.pool, cont, quota, reclaim, counts: false };
        let answers = cluster.broadcast::<_, Vec<TargetUsage>>(&ranks, Opcode::ContTargetUsage, &request).await;
        let (map, mut ledger) = (self.db.map(), ledger.borrow_mut());
        for usage in answers.into_iter().flat_map(|(_, answer)| answer.unwrap_or_default()) {
            ledger
                .note(&usage)
                .ok_or_else(|| Der::INPROGRESS.err(format!("the usage of container {cont} is being counted")))?;
        }
        let is_out = |state| matches!(state, ComponentState::Down | ComponentState::DownOut);
        ledger
            .records
            .retain(|at, _| map.targets_of(at.rank).get(at.target as usize).is_some_and(|it| !is_out(it.state)));
        (ledger.as_of, ledger.asked_at) = (Some(version), quota.stamp);
        ledger.reclaimed_at = if reclaims { quota.stamp } else { ledger.reclaimed_at };
        Ok(())
    }
}

impl Ledger {
    fn total(&self) -> Amount {
        let counted = |record: &Record| [BYTES, OBJECTS].map(|kind| record.used[kind].max(record.promised[kind]));
        self.records.values().map(counted).fold(Amount::default(), sum)
    }

    /// Takes a target's figure, unless a later claim has brought one; `None` if it has none yet.
    fn note(&mut self, usage: &TargetUsage) -> Option<()> {
        let (used, record) = (usage.used?, self.records.entry(usage.target).or_default());
        if usage.stamp > record.stamp {
            let promised = if usage.is_claiming { record.promised } else { Amount::default() };
            *record = Record { stamp: usage.stamp, used, promised };
        }
        Some(())
    }
}
