//! Enforces container quotas on a target: admits writes, claims more from the pool service, and reports usage (`daos_wire::quota`).
//!
//! Cost: in a pool without quotas one branch for each write; else one or two lookups, and a message for each half of the slack.

use super::aggregation;
use crate::runtime::log_scope::LogScope;
use crate::shard::pool_shard::PoolShard;
use crate::shard::quota::{Admitted, Allowance, Claiming};
use crate::xstream::state::Target;
use daos_common::size::print_size;
use daos_common::{Der, Iod, Result, UnitOid};
use daos_vos::{Priority, Usage, VosCont};
use daos_wire::quota::{Amount, BYTES, ClaimReply, ClaimRequest, OBJECTS, Quota, TargetUsage, TargetUsageRequest, sum};
use daos_wire::tx::{TxWrite, with_data};
use std::rc::Rc;
use std::time::Duration;
use uuid::Uuid;

/// Objects and dkeys that are counted before requests get their turn.
const COUNTED_AT_ONCE: usize = 256;
/// How long counting or aggregating may delay an answer: well within the time that a leader waits for a participant.
const WORK_TIMEOUT: Duration = Duration::from_millis(500);
/// Cleanup and bookkeeping of this size don't wait while the usage is counted.
const UNCOUNTED_BYTES_MAX: u64 = 64 << 10;

/// A container with a quota, on a target.
pub(crate) struct Limited<'a> {
    pub(crate) target: &'a Rc<Target>,
    pub(crate) shard: &'a Rc<PoolShard>,
    pub(crate) cont: Uuid,
    pub(crate) vos: &'a VosCont,
    pub(crate) allowance: Rc<Allowance>,
}

fn amount_of(usage: Usage, quota: Quota) -> Amount {
    [usage.bytes, if quota.counts_entries { usage.entries } else { usage.objects }]
}

impl Limited<'_> {
    /// Admits an update.
    ///
    /// # Errors
    /// `NOSPACE`: it exceeds the quota; `INPROGRESS`: the usage is still being counted, or the pool service can't be reached.
    pub(crate) async fn admit_update(&self, oid: UnitOid, dkey: &[u8], flags: u64, iods: &[Iod]) -> Result<Admitted> {
        self.admit_as(Priority::of_update(oid.oid, dkey, flags, iods), self.growth((oid, dkey), iods, false)?).await
    }

    /// Admits the writes of a transaction.
    ///
    /// # Errors
    /// As [`Limited::admit_update`].
    pub(crate) async fn admit_writes(&self, writes: &[TxWrite]) -> Result<Admitted> {
        let (mut wanted, mut elsewhere) = (Amount::default(), false);
        for write in writes {
            match write {
                TxWrite::Elsewhere => elsewhere = true,
                TxWrite::Update { oid, dkey, iods, .. } => {
                    wanted = sum(wanted, self.growth((*oid, dkey), iods, std::mem::take(&mut elsewhere))?);
                }
                _ => {}
            }
        }
        self.admit_as(Priority::of_writes(writes), wanted).await
    }

    /// Admits a write within the quota, or else within the overdraft of its priority.
    async fn admit_as(&self, priority: Priority, wanted: Amount) -> Result<Admitted> {
        if let Some(admitted) = self.overdraw(priority, wanted)? {
            return Ok(admitted);
        }
        match self.admit(wanted).await {
            Ok(admitted) => {
                self.allowance.overdraft.update(|overdraft| overdraft.settle(wanted));
                Ok(admitted)
            }
            // The refused claim had the targets aggregate, which may have paid off some of the debt.
            Err(error) if error.code() == Der::NOSPACE => self.overdraw(priority, wanted)?.ok_or_else(|| {
                self.shard.traffic.quota_refused();
                error
            }),
            Err(error) => Err(error),
        }
    }

    /// Admits a write within the overdraft. A heartbeat must wait neither for the pool service nor for the count of the usage, which
    /// each call takes a step further.
    fn overdraw(&self, priority: Priority, wanted: Amount) -> Result<Option<Admitted>> {
        if priority == Priority::Data || wanted == Amount::default() {
            return Ok(None);
        }
        let (before, version) = (self.allowance.overdraft.get(), self.shard.map.version());
        let after = match self.count()? {
            Some(used) => before.draw(priority, used, wanted, version),
            None => (wanted[BYTES] <= UNCOUNTED_BYTES_MAX).then_some(before),
        };
        Ok(after.map(|overdraft| {
            self.allowance.overdraft.set(overdraft);
            self.allowance.admit(wanted)
        }))
    }

    /// What an update adds of the kinds that are limited. Punching extents is a removal.
    fn growth(&self, (oid, dkey): (UnitOid, &[u8]), iods: &[Iod], elsewhere: bool) -> Result<Amount> {
        if iods.iter().all(|iod| iod.size == 0) {
            return Ok(Amount::default());
        }
        let data_bytes = with_data(iods, elsewhere).iter().flat_map(Iod::data_bytes).fold(0, u64::saturating_add);
        let quota = self.allowance.quota.get();
        let growth = amount_of(self.vos.growth(oid, dkey, iods, data_bytes)?, quota);
        Ok([BYTES, OBJECTS].map(|kind| if quota.limit[kind] == 0 { 0 } else { growth[kind] }))
    }

    async fn admit(&self, wanted: Amount) -> Result<Admitted> {
        let allowance = &self.allowance;
        if wanted == Amount::default() {
            return Ok(allowance.admit(wanted));
        }
        let claiming = loop {
            let used = self.used().await?;
            if allowance.covers(used, wanted) {
                self.claim_ahead(sum(used, wanted), wanted);
                return Ok(allowance.admit(wanted));
            }
            match allowance.begin_claim() {
                Ok(claiming) => break claiming,
                Err(other) => match other.await {
                    Ok((refused, error)) if refused.iter().zip(wanted).all(|(theirs, own)| *theirs <= own) => {
                        return Err(error);
                    }
                    _ => {}
                },
            }
        };
        let refused =
            |reply: &ClaimReply| [BYTES, OBJECTS].into_iter().find(|&kind| wanted[kind] != 0 && !reply.granted[kind]);
        let mut reply = self.claim(wanted, true).await?;
        if refused(&reply).is_some() {
            reply = self.claim(wanted, false).await?;
        }
        let Some(kind) = refused(&reply) else { return Ok(allowance.admit(wanted)) };
        let (total, limit) = (reply.total[kind], reply.quota.limit[kind]);
        let usage = match kind {
            BYTES => format!("uses {} of its {} (quota_bytes)", print_size(total), print_size(limit)),
            _ => format!("has {total} of its {limit} objects (quota_objects)"),
        };
        let error = format!("container {} {usage}; remove data or snapshots, or raise the quota", self.cont);
        let refusal = (wanted, daos_common::Error::quota_exceeded(error));
        claiming.refuse(&refusal);
        Err(refusal.1)
    }

    /// The usage, with the writes that are admitted; `None` while it is being counted.
    fn count(&self) -> Result<Option<Amount>> {
        let (quota, admitted) = (self.allowance.quota.get(), self.allowance.admitted.get());
        Ok(self.vos.usage(COUNTED_AT_ONCE)?.map(|usage| sum(amount_of(usage, quota), admitted)))
    }

    /// Waits for [`Limited::count`].
    async fn used(&self) -> Result<Amount> {
        let mut deadline = None;
        loop {
            if let Some(used) = self.count()? {
                return Ok(used);
            }
            let now = self.target.runtime.now();
            if now > *deadline.get_or_insert(now + WORK_TIMEOUT) {
                return Err(Der::INPROGRESS.err(format!("the usage of container {} is being counted", self.cont)));
            }
            self.target.yield_turn().await;
        }
    }

    /// Reports the usage, and moves the ceiling as the service says. The caller has the [`Claiming`].
    async fn claim(&self, wanted: Amount, reclaims: bool) -> Result<ClaimReply> {
        let (Limited { target, shard, allowance, .. }, used) = (self, self.used().await?);
        allowance.lower_to(used);
        shard.traffic.quota_claimed();
        let (pool, cont, stamp) = (shard.pool, self.cont, target.clock.now());
        let request = ClaimRequest { pool, cont, target: target.address(), stamp, used, wanted, reclaims };
        let reply = target.service.get()?.claim_quota(request).await.map_err(|error| match error.code() {
            Der::NONEXIST => Der::CONT_NONEXIST.err(error.message()),
            _ => Der::INPROGRESS.err(format!("the quota of container {cont} can't be checked: {}", error.message())),
        })?;
        shard.allowances.learn(cont, reply.quota);
        // An answer that a change of the limit has overtaken is good for this write only.
        let (is_current, granted) =
            (allowance.quota.get().limit == reply.quota.limit, sum(sum(used, wanted), reply.quota.slack));
        allowance
            .ceiling
            .set([BYTES, OBJECTS].map(|kind| if is_current && reply.granted[kind] { granted[kind] } else { 0 }));
        Ok(reply)
    }

    /// Claims in the background once half of the slack is used, of a kind that is `wanted`.
    fn claim_ahead(&self, used: Amount, wanted: Amount) {
        let slack = self.allowance.quota.get().slack;
        let ahead = [BYTES, OBJECTS].map(|kind| if wanted[kind] == 0 { 0 } else { slack[kind] / 2 });
        if self.allowance.covers(used, ahead) || self.allowance.is_claiming() {
            return;
        }
        let Ok(claiming) = self.allowance.begin_claim() else { return };
        let (target, shard, cont) = (Rc::downgrade(self.target), Rc::downgrade(self.shard), self.cont);
        let claim = async move {
            let (Some(target), Some(shard), Claiming(allowance)) = (&target.upgrade(), &shard.upgrade(), &claiming)
            else {
                return;
            };
            let Some(opened) = shard.known(cont) else { return };
            let limited = Limited { target, shard, cont, vos: &opened.vos, allowance: allowance.clone() };
            if let Err(error) = limited.claim(Amount::default(), false).await {
                tracing::debug!("{error}");
            }
        };
        self.target.runtime.spawn(LogScope::current().over(claim)).detach();
    }
}

/// Takes note of a container's quota, and tells what it uses here; `None` if this target has no part of the pool.
///
/// # Errors
/// Why the pool shard is out of service; `DF_INVAL`.
pub async fn report(target: &Rc<Target>, request: TargetUsageRequest) -> Result<Option<TargetUsage>> {
    let TargetUsageRequest { pool, cont, quota, reclaim, counts } = request;
    let Ok(shard) = &target.shards.get(pool) else { return Ok(None) };
    shard.allowances.learn(cont, quota);
    let (mut used, mut is_claiming) = (Some(Amount::default()), false);
    if let (Some(allowance), Some(opened)) = (shard.allowances.of(cont), shard.existing(cont)?) {
        let mut may_free_more = false;
        if let Some(history) = reclaim {
            aggregation::catch_up(target, shard, (cont, history), WORK_TIMEOUT).await?;
            may_free_more = shard.may_aggregate() && shard.history(cont).awaits_review();
        }
        let limited = Limited { target, shard, cont, vos: &opened.vos, allowance };
        used = match limited.used().await {
            Err(error) if error.code() == Der::INPROGRESS => None,
            // What was removed is yet to be freed, so the writer tries again.
            outcome => (!may_free_more).then_some(outcome?),
        };
        used.into_iter().for_each(|used| limited.allowance.lower_to(used));
        is_claiming = limited.allowance.is_claiming();
    } else if counts {
        used = count_until(target, shard, cont, target.runtime.now() + WORK_TIMEOUT)
            .await?
            .map(|usage| amount_of(usage, quota));
    }

    Ok(Some(TargetUsage { target: target.address(), stamp: target.clock.now(), used, is_claiming }))
}

/// Goes on counting what a container uses here; `None` if that isn't done by the deadline.
///
/// # Errors
/// The shard is out of service.
pub async fn count_until(
    target: &Target,
    shard: &PoolShard,
    cont: Uuid,
    deadline: std::time::Instant,
) -> Result<Option<Usage>> {
    loop {
        let Some(opened) = shard.existing(cont)? else { return Ok(Some(Usage::default())) };
        let usage = opened.vos.usage(COUNTED_AT_ONCE)?;
        target.yield_turn().await;
        if usage.is_some() || target.runtime.now() > deadline {
            return Ok(usage);
        }
    }
}
