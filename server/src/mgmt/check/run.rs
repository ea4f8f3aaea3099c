//! Carrying out a check: pool by pool, phase by phase, each on what ranks and database say then.
//!
//! What is mended in one phase is there in the next. A pool about which an administrator has to decide something waits with its later
//! phases until that is done.

use super::Checks;
use super::compare::{Choice, Found, Known, PHASES, Repair};
use crate::base::reason::status_in;
use crate::base::time::now_s;
use crate::mgmt::pool_ops::PROP_LABEL;
use crate::system::checker::{Checker, DRY_RUN, Finding, result_of};
use crate::system::member::MemberState;
use crate::system::state::{Change, PoolService, State};
use daos_common::{Der, Error, Result};
use daos_proto::Message;
use daos_proto::chk::{
    CheckFlag as Flag, CheckInconsistAction as Action, CheckPoolStatus as PoolStatus, CheckScanPhase as Phase, LookReq,
    LookResp, MendReq, RankLook, mend_req,
};
use daos_proto::drpc::Method;
use daos_proto::mgmt::{
    DaosResp, PoolExcludeReq, PoolExcludeResp, PoolProperty, PoolSetPropReq, PoolSetPropResp, pool_property,
};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::OwnedMutexGuard;
use uuid::Uuid;

/// How long the service of a pool may take to find a leader, and between looks.
const ELECTION: Duration = Duration::from_secs(20);
const LOOK: Duration = Duration::from_millis(250);
/// How often a repair is sent to a pool's service that keeps losing its leader.
const ATTEMPTS: u32 = 3;

impl Checks {
    /// Pools that ranks have and the database doesn't.
    pub(super) async fn orphans(&self, state: &State) -> Result<Vec<Uuid>> {
        let looked = self.look(state, None).await?;
        let pools = looked.iter().flat_map(|rank| &rank.pools).filter_map(|part| Uuid::parse_str(&part.uuid).ok());
        Ok(pools.filter(|pool| !state.pools.contains_key(pool)).collect::<BTreeSet<_>>().into_iter().collect())
    }

    /// What all ranks have of a pool, or of all pools.
    ///
    /// # Errors
    /// The first of a rank that can't say: without its part nothing is certain.
    async fn look(&self, state: &State, pool: Option<Uuid>) -> Result<Vec<RankLook>> {
        let ranks: Vec<u32> = with_check(state).collect();
        let pool = pool.map(|pool| pool.to_string()).unwrap_or_default();
        let request = LookReq { ranks: ranks.clone(), pool };
        let answer: LookResp = self.pools.ask_engine(&ranks, Method::ChkLook, &request).await?;
        Error::from_status(answer.status, "looking at ranks")?;
        for rank in &answer.ranks {
            Error::from_status(rank.status, format!("looking at rank {}", rank.rank))?;
        }
        Ok(answer.ranks)
    }

    async fn know(&self, pool: Uuid) -> Result<Known> {
        let state = self.server.system()?.state();
        let looked = self.look(&state, Some(pool)).await?;
        let looked_at = looked.iter().map(|rank| rank.rank).collect();
        let parts = looked.into_iter().flat_map(|rank| rank.pools.into_iter().map(move |part| (rank.rank, part)));
        Ok(Known { pool, entry: state.pools.get(&pool).cloned(), parts: parts.collect(), looked_at })
    }

    /// As [`Checks::know`], with a leader of the service; `None` when there is nothing to compare (any more).
    async fn know_led(&self, pool: Uuid) -> Result<Option<Known>> {
        let began = std::time::Instant::now();
        loop {
            let known = self.know(pool).await?;
            match known.leader().is_some() {
                true => return Ok(known.entry.is_some().then_some(known)),
                false if known.entry.is_none() || !known.can_lead() => return Ok(None),
                false if began.elapsed() > ELECTION => {
                    return Err(Der::TIMEDOUT.err("the replicas of the pool's service don't agree on a leader"));
                }
                false => tokio::time::sleep(LOOK).await,
            }
        }
    }

    /// Checks pools, one after the other.
    pub(super) async fn run_checks(&self, serial: OwnedMutexGuard<()>, pools: Vec<Uuid>) {
        for pool in pools {
            if let Err(error) = self.check_pool(pool).await {
                tracing::error!("checking pool {pool}: {error}");
                let failed = self.change_checker(|checker| checker.fail(pool, &error)).await;
                let fails_out = self.server.system().is_ok_and(|it| it.state().checker.has(Flag::CfFailout));
                if failed.is_err() || fails_out {
                    break;
                }
            }
        }
        if let Err(error) = self.change_checker(Checker::end).await {
            tracing::error!("the end of a check wasn't written down: {error}");
        }
        drop(serial);
    }

    async fn check_pool(&self, pool: Uuid) -> Result<()> {
        for phase in PHASES {
            let checker = &self.server.system()?.state().checker;
            let is_stopped = checker.pools.get(&pool).is_none_or(|check| check.status == PoolStatus::CpsStopped as i32);
            if is_stopped || self.checking.stops.load(Ordering::Relaxed) {
                return Ok(());
            }
            self.change_checker(|checker| checker.enter(pool, phase, PoolStatus::CpsChecking)).await?;
            let known = match phase {
                Phase::CspPoolList => Some(self.know(pool).await?),
                _ => self.know_led(pool).await?,
            };
            let Some(known) = known else { break };
            for found in known.compare(phase, |label| self.free_label(label, pool)) {
                self.treat(&known, found).await?;
            }
            if self.server.system()?.state().checker.waits(pool) {
                return self.change_checker(|checker| checker.enter(pool, phase, PoolStatus::CpsPending)).await;
            }
        }
        self.change_checker(|checker| checker.enter(pool, Phase::CspDone, PoolStatus::CpsChecked)).await
    }

    /// Does about a finding what the policies say, and writes it down.
    async fn treat(&self, known: &Known, found: Found) -> Result<()> {
        let checker = &self.server.system()?.state().checker;
        let policy = checker.policies_used.get(&(found.class as i32)).copied().unwrap_or(Action::CiaDefault as i32);
        let choice = match policy == Action::CiaDefault as i32 {
            true => found.choices.first().filter(|_| !found.asks),
            false => found.choices.iter().find(|choice| choice.action as i32 == policy),
        };
        let leave = found.choices.last().filter(|_| checker.has(Flag::CfAuto));
        let (mut action, mut result) = (Action::CiaInteract, 0);
        if let Some(choice) = choice.or(leave) {
            action = choice.action;
            result = match checker.has(Flag::CfDryrun) {
                true => DRY_RUN,
                false => result_of(&self.carry_out(known, choice).await),
            };
        }
        let finding = found.finding(known, action, result);
        tracing::info!("pool {}: {}: {}", known.pool, finding.text, action.as_str_name());
        self.change_checker(|checker| checker.add(finding.clone())).await?;
        match result < 0 && checker.has(Flag::CfFailout) {
            true => Err(Der::from_number(result).unwrap_or(Der::MISC).err("a repair failed")),
            false => Ok(()),
        }
    }

    /// Carries out what an administrator has decided about a finding, as things are now, and goes on with the pool.
    ///
    /// # Errors
    /// `NONEXIST`: it isn't so any more; those of the repair.
    pub(super) async fn decide(&self, serial: OwnedMutexGuard<()>, number: u64, action: i32) -> Result<()> {
        let checker = self.server.system()?.state().checker.clone();
        let finding = checker.findings.get(&number).ok_or_else(|| Der::NONEXIST.err("the finding is gone"))?;
        let pool = finding.pool;
        let phase = checker.pools.get(&pool).and_then(|check| Phase::try_from(check.phase).ok());
        let phase = phase.ok_or_else(|| Der::NONEXIST.err("the pool isn't being checked"))?;
        let known = self.know(pool).await?;
        let mut found = known.compare(phase, |label| self.free_label(label, pool)).into_iter();
        let same = found.find(|it| {
            it.class as i32 == finding.class
                && (it.rank, it.target, it.container) == (finding.rank, finding.target, finding.container)
        });
        let choice = same.as_ref().and_then(|it| it.choices.iter().find(|choice| choice.action as i32 == action));
        let outcome = match choice {
            Some(choice) => self.carry_out(&known, choice).await,
            None => Err(Der::NONEXIST.err(format!("finding {number:#x} isn't so any more; check the pool again"))),
        };
        let result = result_of(&outcome);
        self.change_checker(|checker| {
            if let Some(finding) = checker.findings.get_mut(&number) {
                (finding.action, finding.result) = (action, result);
            }
        })
        .await?;
        if !self.server.system()?.state().checker.waits(pool) {
            let this = self.clone();
            tokio::spawn(async move { this.run_checks(serial, vec![pool]).await });
        }
        outcome
    }

    async fn carry_out(&self, known: &Known, choice: &Choice) -> Result<()> {
        let (pool, system) = (known.pool, self.server.replica()?);
        let on: Vec<u32> = known.parts.iter().map(|(rank, _)| *rank).collect();
        match choice.repair.clone() {
            Repair::Nothing => Ok(()),
            Repair::Enter(entry) => {
                let change = |state: &State| match state.pools.contains_key(&pool) {
                    true => Change::UpdatePool(entry.clone()),
                    false => Change::AddPool(entry.clone()),
                };
                system.commit(|state| Ok(Some(change(state)))).await.map(drop)
            }
            Repair::Forget => system.commit(|_| Ok(Some(Change::RemovePool(pool)))).await.map(drop),
            Repair::Destroy => {
                self.mend(pool, on, mend_req::Deed::DropShare(Default::default())).await?;
                system.commit(|state| Ok(state.pools.get(&pool).map(|_| Change::RemovePool(pool)))).await.map(drop)
            }
            Repair::Adopt { rank, replicas } => {
                let data_bytes = known.entry.as_ref().and_then(|entry| entry.tier_bytes.get(1)).copied().unwrap_or(0);
                self.mend(pool, vec![rank], mend_req::Deed::Adopt(daos_proto::chk::Adopt { replicas, data_bytes }))
                    .await
            }
            Repair::DropShare(rank) => self.mend(pool, vec![rank], mend_req::Deed::DropShare(Default::default())).await,
            Repair::DropContainer { on, container } => {
                let uuid = container.to_string();
                self.mend(pool, on, mend_req::Deed::DropContainer(daos_proto::chk::DropContainer { uuid })).await
            }
            Repair::SetService { on, replicas } => {
                let service = daos_proto::chk::SetService { replicas: replicas.clone() };
                self.mend(pool, on, mend_req::Deed::SetService(service)).await?;
                let moved = |entry: &PoolService| PoolService { replicas: replicas.clone(), ..entry.clone() };
                system.commit(|state| Ok(state.pools.get(&pool).map(moved).map(Change::UpdatePool))).await.map(drop)
            }
            Repair::Exclude { rank, target } => {
                let target_idx = target.into_iter().collect();
                let id = pool.to_string();
                let request = PoolExcludeReq { id, rank, target_idx, force: true, ..self.about(known) };
                let answer: PoolExcludeResp = self.ask_leader(&on, Method::PoolExclude, &request).await?;
                Error::from_status(answer.status, "excluding it")
            }
            Repair::Relabel(label) => {
                let property = PoolProperty { number: PROP_LABEL, value: Some(pool_property::Value::Strval(label)) };
                let svc_ranks = known.leader().map(|(rank, _)| rank).into_iter().collect();
                let (sys, id) = (self.server.config.name.clone(), pool.to_string());
                let request = PoolSetPropReq { sys, id, svc_ranks, properties: vec![property] };
                let answer: PoolSetPropResp = self.ask_leader(&on, Method::PoolSetProp, &request).await?;
                Error::from_status(answer.status, "setting the label")
            }
        }
    }

    /// Sends a change to the pool's service, and again if its leader steps down. During a check there is no other change to undo.
    async fn ask_leader<R: Message + Default>(
        &self,
        ranks: &[u32],
        method: Method,
        request: &impl Message,
    ) -> Result<R> {
        for _ in 1..ATTEMPTS {
            let answer = self.pools.ask_engine(ranks, method, request).await?;
            if status_in(&answer) != Der::NOTLEADER.rc() || self.checking.stops.load(Ordering::Relaxed) {
                return Ok(answer);
            }
            // This host may have ceased to lead the management service.
            self.server.checked(&self.server.config.name)?;
        }
        self.pools.ask_engine(ranks, method, request).await
    }

    fn about(&self, known: &Known) -> PoolExcludeReq {
        let svc_ranks = known.leader().map(|(rank, _)| rank).into_iter().collect();
        PoolExcludeReq { sys: self.server.config.name.clone(), svc_ranks, ..Default::default() }
    }

    async fn mend(&self, pool: Uuid, ranks: Vec<u32>, deed: mend_req::Deed) -> Result<()> {
        let request = MendReq { ranks: ranks.clone(), pool: pool.to_string(), deed: Some(deed) };
        let answer: DaosResp = self.pools.ask_engine(&ranks, Method::ChkMend, &request).await?;
        Error::from_status(answer.status, "mending")
    }

    /// A label, or one like it if another pool has that.
    fn free_label(&self, label: &str, pool: Uuid) -> String {
        let is_taken = |state: Arc<State>| crate::mgmt::rename::check_free(&state, label, pool).is_err();
        let short = pool.simple().to_string().split_off(24);
        match label.is_empty() || self.server.system().is_ok_and(|system| is_taken(system.state())) {
            true if label.is_empty() => format!("pool-{short}"),
            true => format!("{label}-{short}"),
            false => label.to_owned(),
        }
    }
}

/// Ranks that run for a check.
fn with_check(state: &State) -> impl Iterator<Item = u32> {
    state.members.values().filter(|member| member.state == MemberState::CheckerStarted).map(|member| member.rank)
}

impl Found {
    fn finding(self, known: &Known, action: Action, result: i32) -> Finding {
        let of_database = known.entry.as_ref().map(|entry| entry.label.clone());
        Finding {
            class: self.class as i32,
            action: action as i32,
            result,
            pool: known.pool,
            label: of_database.or_else(|| known.own_label()).unwrap_or_default(),
            rank: self.rank,
            target: self.target,
            container: self.container,
            text: self.text,
            found_s: now_s(),
            choices: self.choices.into_iter().map(|choice| (choice.action as i32, choice.text)).collect(),
        }
    }
}
