//! What is known of checks of the system: how findings are to be treated, how far a check has come, and what it found.
//!
//! Classes, actions, states and phases are the numbers of `daos_proto::chk`.

use crate::base::time::now_s;
use daos_common::{Der, Error, Result};
use daos_proto::chk::{
    CheckFlag as Flag, CheckInconsistAction as Action, CheckInconsistClass as Class, CheckInstStatus as Status,
    CheckPoolStatus as PoolStatus, CheckScanPhase as Phase,
};
use daos_proto::mgmt::{CheckInconsistPolicy, CheckQueryInconsist};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use uuid::Uuid;

/// All of it.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Checker {
    /// Engines run for a check: clients and operations on pools are kept out.
    pub enabled: bool,
    /// Actions by class of findings; none: what is suggested.
    pub policies: BTreeMap<i32, i32>,
    /// Those that the last check went by.
    pub policies_used: BTreeMap<i32, i32>,
    /// Flags of the last check (`CheckFlag`).
    pub flags: u32,
    /// `CheckInstStatus`.
    pub status: i32,
    /// When the last check began and ended, seconds since 1970; 0: it hasn't.
    pub began_s: u64,
    /// See `began_s`.
    pub ended_s: u64,
    /// Pools that it is about.
    pub pools: BTreeMap<Uuid, PoolCheck>,
    /// By number.
    pub findings: BTreeMap<u64, Finding>,
}

/// How far a pool's check has come.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct PoolCheck {
    /// `CheckPoolStatus`.
    pub status: i32,
    /// `CheckScanPhase`.
    pub phase: i32,
    /// When it began and ended, seconds since 1970; 0: it hasn't.
    pub began_s: u64,
    /// See `began_s`.
    pub ended_s: u64,
}

/// Something that isn't as it should be.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Finding {
    /// `CheckInconsistClass`.
    pub class: i32,
    /// `CheckInconsistAction`: what was done, or that an administrator is to decide.
    pub action: i32,
    /// How that went: 0, a negative DER_ code, or 1 when a dry run only says what would be done.
    pub result: i32,
    /// The pool.
    pub pool: Uuid,
    /// Its label, if that is known.
    pub label: String,
    /// The rank, if it is about one.
    pub rank: Option<u32>,
    /// The target of that rank, if it is about one.
    pub target: Option<u32>,
    /// The container, if it is about one.
    pub container: Option<Uuid>,
    /// What is wrong.
    pub text: String,
    /// Seconds since 1970.
    pub found_s: u64,
    /// Actions to choose from, and what they mean.
    pub choices: Vec<(i32, String)>,
}

impl PoolCheck {
    /// Whether nothing more happens by itself, or by a decision.
    pub(crate) fn is_over(&self) -> bool {
        let going_on = [PoolStatus::CpsUnchecked, PoolStatus::CpsChecking, PoolStatus::CpsPending];
        !going_on.map(|status| status as i32).contains(&self.status)
    }
}

impl Checker {
    /// Notes that a check of pools begins. What was found about them before is forgotten, and with [`Flag::CfReset`] everything; what
    /// was to be decided about others can't be any more.
    pub(crate) fn begin(&mut self, pools: &BTreeSet<Uuid>, flags: u32, policies: BTreeMap<i32, i32>) {
        if flags & Flag::CfReset as u32 != 0 {
            self.findings.clear();
        }
        self.findings.retain(|_, finding| !pools.contains(&finding.pool));
        for finding in self.findings.values_mut().filter(|it| it.action == Action::CiaInteract as i32) {
            finding.action = Action::CiaStale as i32;
        }
        // What was switched on stays so until it is switched off.
        let kept = |on: Flag, off: Flag| match flags & off as u32 != 0 {
            true => 0,
            false => (flags | self.flags) & on as u32,
        };
        let kept = kept(Flag::CfFailout, Flag::CfNoFailout) | kept(Flag::CfAuto, Flag::CfNoAuto);
        self.flags = kept | flags & (Flag::CfDryrun as u32 | Flag::CfOrphanPool as u32);
        self.policies_used = self.policies.clone();
        self.policies_used.extend(policies);
        (self.status, self.began_s, self.ended_s) = (Status::CisRunning as i32, now_s(), 0);
        self.pools = pools.iter().map(|pool| (*pool, Default::default())).collect();
    }

    /// Whether a flag is set.
    pub(crate) fn has(&self, flag: Flag) -> bool {
        self.flags & flag as u32 != 0
    }

    pub(crate) fn count(&self, wanted: impl Fn(&Finding) -> bool) -> CheckQueryInconsist {
        let mut counted = CheckQueryInconsist::default();
        for finding in self.findings.values().filter(|finding| wanted(finding)) {
            counted.total += 1;
            match (finding.result, Action::try_from(finding.action)) {
                (..0, _) => counted.failed += 1,
                (_, Ok(Action::CiaIgnore)) => counted.ignored += 1,
                (_, Ok(Action::CiaInteract | Action::CiaStale)) => {}
                _ => counted.repaired += 1,
            }
        }
        counted
    }

    /// Notes a finding, under the next number.
    pub(crate) fn add(&mut self, finding: Finding) {
        let last = self.findings.last_key_value().map_or(0, |(number, _)| *number);
        // Times of begin are apart: numbers of earlier checks don't come again.
        self.findings.insert(last.max(self.began_s << 20) + 1, finding);
    }
}

impl Checker {
    pub(crate) fn enter(&mut self, pool: Uuid, phase: Phase, status: PoolStatus) {
        let check = self.pools.entry(pool).or_default();
        (check.phase, check.status) = (phase as i32, status as i32);
        if check.began_s == 0 {
            check.began_s = now_s();
        }
        if check.is_over() {
            check.ended_s = now_s();
        }
    }

    pub(crate) fn fail(&mut self, pool: Uuid, error: &Error) {
        let phase = self.pools.get(&pool).and_then(|check| Phase::try_from(check.phase).ok());
        self.enter(pool, phase.unwrap_or(Phase::CspPrepare), PoolStatus::CpsFailed);
        self.add(Finding {
            class: daos_proto::chk::CheckInconsistClass::CicUnknown as i32,
            action: Action::CiaIgnore as i32,
            result: error.rc(),
            pool,
            label: String::new(),
            rank: None,
            target: None,
            container: None,
            text: format!("it can't be checked: {error}"),
            found_s: now_s(),
            choices: Vec::new(),
        });
    }

    /// Whether an administrator has to decide something about a pool before its check can go on.
    pub(crate) fn waits(&self, pool: Uuid) -> bool {
        let is_open = |finding: &Finding| finding.pool == pool && finding.action == Action::CiaInteract as i32;
        !self.has(Flag::CfDryrun) && self.findings.values().any(is_open)
    }

    /// Notes that nothing more happens by itself.
    pub(crate) fn end(&mut self) {
        let has = |status: PoolStatus| self.pools.values().any(|check| check.status == status as i32);
        if has(PoolStatus::CpsPending) {
            return;
        }
        let status = match (has(PoolStatus::CpsFailed), self.pools.values().any(|check| !check.is_over())) {
            (true, _) => Status::CisFailed,
            (false, true) => Status::CisStopped,
            (false, false) => Status::CisCompleted,
        };
        (self.status, self.ended_s) = (status as i32, now_s());
    }
}

/// What an outcome is in a report.
pub(crate) fn result_of(outcome: &Result<(), Error>) -> i32 {
    outcome.as_ref().err().map_or(0, Error::rc)
}

/// Result of a finding of a dry run (`CheckResult`).
pub(crate) const DRY_RUN: i32 = 1;

/// What a request says is to be done about findings, by their class.
///
/// # Errors
/// `INVAL`: no such class or action.
pub(crate) fn policies(asked: &[CheckInconsistPolicy]) -> Result<BTreeMap<i32, i32>> {
    let policies = asked.iter().map(|policy| (policy.inconsist_cas, policy.inconsist_act));
    let is_known = |class: i32, action| classes().any(|known| known == class) && Action::try_from(action).is_ok();
    match policies.clone().find(|(class, action)| !is_known(*class, *action)) {
        Some((class, action)) => Err(Der::INVAL.err(format!("no policy: class {class}, action {action}"))),
        None => Ok(policies.collect()),
    }
}

/// All classes of findings.
pub(crate) fn classes() -> impl Iterator<Item = i32> {
    (Class::CicPoolLessSvcWithQuorum as i32..=Class::CicObjDataInconsist as i32)
        .filter(|it| Class::try_from(*it).is_ok())
}
