//! Checks of the system: are the database, the pools' services and what ranks have at one? `dmg check`.
//!
//! Engines run in a mode of their own meanwhile: pools are open, clients are kept out. Findings and what is to be done about them
//! are in the system database; what compares and mends is [`run`].
//!
//! The engines don't report by themselves, as upstream's do: they are asked (`chk.LookReq`), and told what to mend.

mod checking;
mod compare;
mod run;

use super::pool_ops::Pools;
use super::system_ops::Members;
use crate::base::time::{self, now_s};
use crate::node::server::Server;
use crate::system::checker::{Checker, Finding, classes, policies};
use crate::system::member::MemberState;
use crate::system::ranks;
use crate::system::state::{Change, PoolState, State};
use checking::Checking;
use daos_common::{Der, Result};
use daos_proto::chk::{
    CheckFlag as Flag, CheckInconsistAction as Action, CheckInstStatus as Status, CheckPoolStatus as PoolStatus,
    CheckReport, CheckScanPhase as Phase,
};
use daos_proto::mgmt::{
    CheckActReq, CheckActResp, CheckDisableReq, CheckEnableReq, CheckGetPolicyReq, CheckGetPolicyResp,
    CheckInconsistPolicy, CheckQueryPool, CheckQueryReq, CheckQueryResp, CheckQueryTarget, CheckQueryTime,
    CheckSetPolicyReq, CheckStartReq, CheckStartResp, CheckStopReq, CheckStopResp, DaosResp, SystemStartReq,
    SystemStopReq,
};
use std::collections::BTreeSet;
use std::sync::Arc;
use uuid::Uuid;

/// Checks of the system, with the one that runs on this host.
#[derive(Clone)]
pub struct Checks {
    server: Arc<Server>,
    members: Members,
    pools: Pools,
    checking: Arc<Checking>,
}

impl Checks {
    pub(super) fn new(server: Arc<Server>, members: Members, pools: Pools) -> Checks {
        Checks { server, members, pools, checking: Arc::default() }
    }

    /// Starts all engines for a check.
    ///
    /// # Errors
    /// `BUSY` unless all ranks are stopped or excluded by an administrator. Ranks that don't start are named in an error, too.
    pub async fn check_enable(&self, request: &CheckEnableReq) -> Result<DaosResp> {
        let state = self.server.checked(&request.sys)?;
        if state.checker.enabled {
            return Ok(DaosResp { status: Der::ALREADY.rc() });
        }
        let others = ranks_but(&state, &[MemberState::AdminExcluded, MemberState::Stopped]);
        if !others.is_empty() {
            return Err(Der::BUSY.err(format!(
                "ranks {others} are neither stopped nor excluded; run `dmg system stop` first (and `dmg system exclude` for ranks \
                 that are lost)"
            )));
        }
        self.change_checker(|checker| checker.enabled = true).await?;
        let request = SystemStartReq { check_mode: true, ignore_admin_excluded: true, ..Default::default() };
        let started = self.members.system_start(&request).await?;
        let failed = started.results.iter().find(|result| result.errored);
        match failed {
            Some(rank) => Err(Der::MISC.err(format!("rank {}: {}", rank.rank, rank.msg))),
            None => Ok(DaosResp::default()),
        }
    }

    /// Ends it: engines are stopped.
    ///
    /// # Errors
    /// Those of [`Members::system_stop`].
    pub async fn check_disable(&self, request: &CheckDisableReq) -> Result<DaosResp> {
        if !self.server.checked(&request.sys)?.checker.enabled {
            return Ok(DaosResp { status: Der::ALREADY.rc() });
        }
        self.stop_checking().await?;
        self.change_checker(|checker| checker.enabled = false).await?;
        let stopped =
            self.members.system_stop(&SystemStopReq { ignore_admin_excluded: true, ..Default::default() }).await?;
        match stopped.results.iter().find(|result| result.errored) {
            Some(rank) => Err(Der::MISC.err(format!("rank {}: {}", rank.rank, rank.msg))),
            None => Ok(DaosResp::default()),
        }
    }

    /// That engines run for a check, all of them.
    fn ready_to_check(&self, sys: &str) -> Result<Arc<State>> {
        let state = self.server.checked(sys)?;
        if !state.checker.enabled {
            return Err(
                Der::NOTAPPLICABLE.err("checks are not enabled; run `dmg system stop`, then `dmg check enable`")
            );
        }
        let others = ranks_but(&state, &[MemberState::AdminExcluded, MemberState::CheckerStarted]);
        match others.is_empty() {
            true => Ok(state),
            false => Err(Der::NOTAPPLICABLE.err(format!(
                "ranks {others} don't run for a check: what they have would be missed. Start them (`dmg system start`), or exclude \
                 them (`dmg system exclude`)"
            ))),
        }
    }

    /// Begins a check of some pools, or of all.
    ///
    /// # Errors
    /// `NOTAPPLICABLE`: not all ranks are ready; `ALREADY`: one is under way; `NONEXIST`: no such pool; `INVAL`: flags.
    pub async fn check_start(&self, request: &CheckStartReq) -> Result<CheckStartResp> {
        let state = self.ready_to_check(&request.sys)?;
        let is_set = |flag: Flag| request.flags & flag as u32 != 0;
        if (is_set(Flag::CfFailout) && is_set(Flag::CfNoFailout)) || (is_set(Flag::CfAuto) && is_set(Flag::CfNoAuto)) {
            return Err(Der::INVAL.err("a flag is switched on and off at once"));
        }
        let policies = policies(&request.policies)?;
        let serial = self.checking.begin()?;
        let named = request.uuids.iter().map(|id| pool_of(&state, id)).collect::<Result<BTreeSet<_>>>()?;
        let finds_orphans = named.is_empty() || is_set(Flag::CfOrphanPool);
        let ours = state.pools.values().filter(|pool| pool.state != PoolState::Destroying).map(|pool| pool.uuid);
        let orphans = if finds_orphans { self.orphans(&state).await? } else { Vec::new() };
        let pools: BTreeSet<Uuid> = match named.is_empty() {
            true => ours.chain(orphans).collect(),
            false => named.into_iter().chain(orphans).collect(),
        };
        self.change_checker(|checker| checker.begin(&pools, request.flags, policies.clone())).await?;
        let this = self.clone();
        tokio::spawn(async move { this.run_checks(serial, pools.into_iter().collect()).await });
        Ok(CheckStartResp::default())
    }

    /// Stops a check of some pools, or of all, behind what is being mended.
    ///
    /// # Errors
    /// `NONEXIST`: no such pool; those of the database.
    pub async fn check_stop(&self, request: &CheckStopReq) -> Result<CheckStopResp> {
        let state = self.ready_to_check(&request.sys)?;
        let named = request.uuids.iter().map(|id| pool_of(&state, id)).collect::<Result<BTreeSet<_>>>()?;
        if named.is_empty() {
            self.stop_checking().await?;
            return Ok(CheckStopResp::default());
        }
        self.change_checker(|checker| {
            let pools = checker.pools.iter_mut().filter(|(pool, check)| named.contains(pool) && !check.is_over());
            pools.for_each(|(_, check)| check.status = PoolStatus::CpsStopped as i32);
        })
        .await?;
        Ok(CheckStopResp::default())
    }

    async fn stop_checking(&self) -> Result<()> {
        self.checking.stop().await;
        self.change_checker(|checker| {
            checker
                .pools
                .values_mut()
                .filter(|it| !it.is_over())
                .for_each(|it| it.status = PoolStatus::CpsStopped as i32);
            if checker.status == Status::CisRunning as i32 {
                (checker.status, checker.ended_s) = (Status::CisStopped as i32, now_s());
            }
        })
        .await
    }

    /// How far the last check has come, and what it found.
    ///
    /// # Errors
    /// `NONEXIST`: no such pool.
    pub fn check_query(&self, request: &CheckQueryReq) -> Result<CheckQueryResp> {
        let state = self.server.checked(&request.sys)?;
        let checker = &state.checker;
        let named = request.uuids.iter().map(|id| pool_of(&state, id)).collect::<Result<BTreeSet<_>>>()?;
        let is_wanted = |pool: &Uuid| named.is_empty() || named.contains(pool);
        let findings = checker.findings.iter().filter(|(number, finding)| {
            is_wanted(&finding.pool) && (request.seqs.is_empty() || request.seqs.contains(number))
        });
        let pools = checker.pools.iter().filter(|(pool, _)| is_wanted(pool) && request.seqs.is_empty());
        let leader = state.members.values().find(|member| member.state == MemberState::CheckerStarted);
        let phases = checker.pools.values().filter(|check| !check.is_over()).map(|check| check.phase);
        let done = if checker.pools.is_empty() { Phase::CspPrepare } else { Phase::CspDone };
        Ok(CheckQueryResp {
            req_status: 0,
            // One that was under way when this server was restarted isn't any more.
            ins_status: match checker.status == Status::CisRunning as i32 && !self.checking.is_alive(checker) {
                true => Status::CisPaused as i32,
                false => checker.status,
            },
            ins_phase: phases.min().unwrap_or(done as i32),
            inconsistency: Some(checker.count(|_| true)),
            time: Some(time(checker.began_s, checker.ended_s)),
            pools: pools.map(|(pool, check)| query_pool(&state, pool, check)).collect(),
            reports: findings.map(|(number, finding)| report(*number, finding)).collect(),
            leader: leader.map_or(u32::MAX, |member| member.rank),
        })
    }

    /// How findings are to be treated.
    ///
    /// # Errors
    /// Those of the database.
    pub fn check_get_policy(&self, request: &CheckGetPolicyReq) -> Result<CheckGetPolicyResp> {
        let state = self.server.checked(&request.sys)?;
        let checker = &state.checker;
        let known = if request.last_used { &checker.policies_used } else { &checker.policies };
        let classes: Vec<i32> = match request.classes.is_empty() {
            true => classes().collect(),
            false => request.classes.clone(),
        };
        let policy = |class: i32| CheckInconsistPolicy {
            inconsist_cas: class,
            inconsist_act: known.get(&class).copied().unwrap_or(Action::CiaDefault as i32),
        };
        Ok(CheckGetPolicyResp { status: 0, flags: checker.flags, policies: classes.into_iter().map(policy).collect() })
    }

    /// Says how findings are to be treated from now on.
    ///
    /// # Errors
    /// `INVAL`: not a class or an action.
    pub async fn check_set_policy(&self, request: &CheckSetPolicyReq) -> Result<DaosResp> {
        self.server.checked(&request.sys)?;
        let policies = policies(&request.policies)?;
        self.change_checker(|checker| checker.policies.extend(policies.clone())).await?;
        Ok(DaosResp::default())
    }

    /// Does about a finding what an administrator has decided, and goes on with that pool.
    ///
    /// # Errors
    /// `NONEXIST`: no such finding, or it has gone by itself; `INVAL`: it has no such choice; `ALREADY`: it was decided, or a check is
    /// under way. How the repair went is the `status` of the answer.
    pub async fn check_repair(&self, request: &CheckActReq) -> Result<CheckActResp> {
        let state = self.ready_to_check(&request.sys)?;
        let known = state.checker.findings.get(&request.seq);
        let known = known.ok_or_else(|| Der::NONEXIST.err(format!("there is no finding {:#x}", request.seq)))?;
        if known.action != Action::CiaInteract as i32 {
            return Err(Der::ALREADY.err(format!("nothing is to be decided about finding {:#x}", request.seq)));
        }
        if known.choices.iter().all(|(action, _)| *action != request.act) {
            let choices: Vec<&str> = known.choices.iter().map(|(action, _)| action_name(*action)).collect();
            return Err(Der::INVAL.err(format!(
                "finding {:#x}: {} isn't one of its choices, which are {}",
                request.seq,
                action_name(request.act),
                choices.join(", ")
            )));
        }
        let serial = self.checking.begin()?;
        let (this, number, action) = (self.clone(), request.seq, request.act);
        // A repair that was begun is brought to its end, whoever waits for it.
        let mended = tokio::spawn(async move { this.decide(serial, number, action).await });
        match mended.await {
            Ok(Ok(())) => Ok(CheckActResp::default()),
            Ok(Err(error)) if error.code() == Der::NONEXIST => Err(error),
            Ok(Err(error)) => {
                tracing::error!("finding {number:#x}: {error}");
                Ok(CheckActResp { status: error.rc() })
            }
            Err(error) => Err(Der::CANCELED.err(format!("the repair was cut off: {error}"))),
        }
    }

    async fn change_checker(&self, change: impl Fn(&mut Checker)) -> Result<()> {
        let changed = |state: &State| {
            let mut checker = Box::new(state.checker.clone());
            change(&mut checker);
            Ok(Some(Change::SetChecker(checker)))
        };
        self.server.replica()?.commit(changed).await.map(drop)
    }
}

/// Ranks that are in none of these states.
fn ranks_but(state: &State, states: &[MemberState]) -> String {
    ranks::format(state.members.values().filter(|member| !states.contains(&member.state)).map(|member| member.rank))
}

/// A pool by label or UUID; also one that only ranks know.
fn pool_of(state: &State, id: &str) -> Result<Uuid> {
    match Uuid::parse_str(id) {
        Ok(uuid) => Ok(uuid),
        Err(_) => state.find_pool(id).map(|pool| pool.uuid),
    }
}

fn action_name(action: i32) -> &'static str {
    Action::try_from(action).map_or("no action", |action| action.as_str_name())
}

fn time(began_s: u64, ended_s: u64) -> CheckQueryTime {
    let until = if ended_s == 0 { now_s() } else { ended_s };
    let misc_time = if began_s == 0 { 0 } else { until.saturating_sub(began_s) };
    CheckQueryTime { start_time: began_s, misc_time }
}

fn query_pool(state: &State, pool: &Uuid, check: &crate::system::checker::PoolCheck) -> CheckQueryPool {
    let ranks = state.pools.get(pool).map(|pool| pool.ranks.clone()).unwrap_or_default();
    let counted = state.checker.count(|finding| finding.pool == *pool);
    let time = if check.is_over() {
        time(check.began_s, check.ended_s)
    } else {
        CheckQueryTime { misc_time: 0, ..time(check.began_s, 0) }
    };
    let target = |rank: u32| CheckQueryTarget { rank, ..Default::default() };
    CheckQueryPool {
        uuid: pool.to_string(),
        status: check.status,
        phase: check.phase,
        inconsistency: Some(counted),
        time: Some(time),
        targets: ranks.into_iter().map(target).collect(),
    }
}

fn report(number: u64, finding: &Finding) -> CheckReport {
    let texts: Vec<String> = finding.choices.iter().map(|(_, text)| text.clone()).collect();
    CheckReport {
        seq: number,
        class: finding.class,
        action: finding.action,
        result: finding.result,
        rank: finding.rank.unwrap_or(u32::MAX),
        target: finding.target.unwrap_or(u32::MAX),
        pool_uuid: finding.pool.to_string(),
        pool_label: finding.label.clone(),
        cont_uuid: finding.container.map(|cont| cont.to_string()).unwrap_or_default(),
        timestamp: time::timestamp(finding.found_s),
        msg: finding.text.clone(),
        act_choices: finding.choices.iter().map(|(action, _)| *action).collect(),
        act_details: texts.clone(),
        act_msgs: texts,
        ..Default::default()
    }
}
