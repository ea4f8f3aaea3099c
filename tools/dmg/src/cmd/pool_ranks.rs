//! `dmg pool exclude`, `drain` and `reintegrate`: rank after rank; `extend`.

use super::ranks_text;
use super::wait::{self, Goal, Wait};
use crate::context::{CALL_TIMEOUT, Context};
use clap::Args;
use daos_cli::{Outcome, Table};
use daos_common::{Der, Error, Result};
use daos_proto::control::{Mgmt, expand_numbers};
use daos_proto::mgmt::{PoolDrainReq, PoolExcludeReq, PoolExtendReq, PoolReintReq};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::future::Future;
use std::time::Duration;
use tonic::{Response, Status};

/// Making storage on the new ranks takes time.
const EXTEND_TIMEOUT: Duration = Duration::from_secs(600);

/// Targets of a pool.
#[derive(Args)]
struct Targets {
    /// Label or UUID of the pool
    pool: String,
    /// The ranks, e.g. 0,2-5
    #[arg(long)]
    ranks: String,
    /// Targets of each of them, e.g. 0,2-5; none for all
    #[arg(long, value_name = "TARGETS")]
    target_idx: Option<String>,
    #[command(flatten)]
    wait: Wait,
}

impl Targets {
    /// Ranks and targets.
    fn numbers(&self) -> Result<(Vec<u32>, Vec<u32>)> {
        let ranks = expand_numbers(&self.ranks).map_err(|error| error.at("--ranks"))?;
        if ranks.is_empty() {
            return Err(Der::INVAL.err("--ranks names no rank"));
        }
        let targets = self.target_idx.as_deref().map(expand_numbers).transpose();
        Ok((ranks, targets.map_err(|error| error.at("--target-idx"))?.unwrap_or_default()))
    }
}

/// Options of `pool exclude`.
#[derive(Args)]
pub struct Exclude {
    #[command(flatten)]
    targets: Targets,
    /// Even if data may be lost
    #[arg(short = 'f', long)]
    force: bool,
}

impl Exclude {
    /// Runs it.
    pub async fn run(self, context: &Context) -> Result<Outcome> {
        let (_, target_idx) = self.targets.numbers()?;
        let (sys, id, svc_ranks, force) = (context.sys(), self.targets.pool.clone(), vec![], self.force);
        let request = PoolExcludeReq { sys, id, rank: 0, target_idx, svc_ranks, force };
        let ask = |mut client: Mgmt, rank| {
            let request = PoolExcludeReq { rank, ..request.clone() };
            async move { client.pool_exclude(request).await }
        };
        each_rank(context, &self.targets, Goal::Excluded, "excluding targets", ask, |answer| answer.status).await
    }
}

/// Options of `pool drain`.
#[derive(Args)]
pub struct Drain {
    #[command(flatten)]
    targets: Targets,
}

impl Drain {
    /// Runs it.
    pub async fn run(self, context: &Context) -> Result<Outcome> {
        let (_, target_idx) = self.targets.numbers()?;
        let (sys, id) = (context.sys(), self.targets.pool.clone());
        let request = PoolDrainReq { sys, id, target_idx, ..Default::default() };
        let ask = |mut client: Mgmt, rank| {
            let request = PoolDrainReq { rank, ..request.clone() };
            async move { client.pool_drain(request).await }
        };
        each_rank(context, &self.targets, Goal::Drained, "draining targets", ask, |answer| answer.status).await
    }
}

/// Options of `pool reintegrate`.
#[derive(Args)]
pub struct Reintegrate {
    #[command(flatten)]
    targets: Targets,
}

impl Reintegrate {
    /// Runs it.
    pub async fn run(self, context: &Context) -> Result<Outcome> {
        let (_, target_idx) = self.targets.numbers()?;
        let (sys, id) = (context.sys(), self.targets.pool.clone());
        let request = PoolReintReq { sys, id, target_idx, ..Default::default() };
        let ask = |mut client: Mgmt, rank| {
            let request = PoolReintReq { rank, ..request.clone() };
            async move { client.pool_reintegrate(request).await }
        };
        each_rank(context, &self.targets, Goal::InService, "taking targets in", ask, |answer| answer.status).await
    }
}

/// Options of `pool extend`.
#[derive(Args)]
pub struct Extend {
    /// Label or UUID of the pool
    pool: String,
    /// The new ranks, e.g. 0,2-5
    #[arg(long)]
    ranks: String,
    #[command(flatten)]
    wait: Wait,
}

impl Extend {
    /// Runs it.
    pub async fn run(self, context: &Context) -> Result<Outcome> {
        let ranks = expand_numbers(&self.ranks).map_err(|error| error.at("--ranks"))?;
        let request = PoolExtendReq { sys: context.sys(), id: self.pool.clone(), ranks, ..Default::default() };
        let ask = |mut client: Mgmt| {
            let request = request.clone();
            async move { client.pool_extend(request).await }
        };
        let answer = context.mgmt("adding ranks", EXTEND_TIMEOUT, ask).await?;
        Error::from_status(answer.status, format!("extending pool {}", self.pool))?;
        for rank in request.ranks.iter().filter(|_| self.wait.wait) {
            wait::for_targets(context, &self.pool, *rank, &[], Goal::InService).await?;
        }
        let share = if self.wait.wait {
            "have their share of the data"
        } else {
            "get their share of the data (dmg pool query shows how far it is)"
        };
        let text = format!("Extension command succeeded: ranks {} {share}\n", ranks_text(&request.ranks));
        Ok(Outcome::new(json!({ "id": self.pool, "ranks": request.ranks, "tier_bytes": answer.tier_bytes }), text))
    }
}

/// Asks for one rank after another, and shows what became of each.
async fn each_rank<T, Fut>(
    context: &Context,
    targets: &Targets,
    goal: Goal,
    what: &str,
    ask: impl Fn(Mgmt, u32) -> Fut,
    status: impl Fn(&T) -> i32,
) -> Result<Outcome>
where
    Fut: Future<Output = Result<Response<T>, Status>>,
{
    let (mut results, mut failure) = (Vec::new(), None);
    let (ranks, indices) = targets.numbers()?;
    for rank in ranks {
        let answer = context.mgmt(what, CALL_TIMEOUT, |client| ask(client, rank)).await;
        let done = answer.and_then(|answer| Error::from_status(status(&answer), format!("rank {rank}")));
        let done = done.map_err(|error| match error.code() {
            Der::RF => error.at(
                "some data may have no copy in service then: wait until others are rebuilt, bring them back, or use -f",
            ),
            Der::UNREACH => error.or_remedy("it must be up: dmg system start"),
            _ => error,
        });
        results.push((rank, done.as_ref().err().map(ToString::to_string)));
        failure = failure.or(done.err());
    }
    let mut results = PoolResults { pool: targets.pool.clone(), ranks: results };
    if targets.wait.wait {
        failure = failure.or(results.follow(context, &indices, goal).await);
    }
    Ok(Outcome::new(results.json(), results_text(std::slice::from_ref(&results))).with_failure(failure))
}

/// What became of ranks of a pool: what went wrong, if something did.
pub(super) struct PoolResults {
    pub(super) pool: String,
    pub(super) ranks: Vec<(u32, Option<String>)>,
}

impl PoolResults {
    /// Waits for the ranks whose orders were accepted, and notes what has become of them; the first failure.
    pub(super) async fn follow(&mut self, context: &Context, targets: &[u32], goal: Goal) -> Option<Error> {
        let mut failure: Option<Error> = None;
        for (rank, wrong) in self.ranks.iter_mut().filter(|(_, wrong)| wrong.is_none()) {
            // A rebuild that is stuck is so for all of them.
            let error = match failure.clone().filter(|error| error.code() == Der::BUSY) {
                None => wait::for_targets(context, &self.pool, *rank, targets, goal).await.err(),
                stuck => stuck,
            };
            *wrong = error.as_ref().map(ToString::to_string);
            failure = failure.or(error);
        }
        failure
    }

    /// For programs.
    pub(super) fn json(&self) -> Value {
        let result = |(rank, wrong): &(u32, Option<String>)| json!({ "rank": rank, "errored": wrong.is_some(), "msg": wrong.as_deref().unwrap_or_default() });
        json!({ "id": self.pool, "results": self.ranks.iter().map(result).collect::<Vec<_>>() })
    }
}

/// Ranks of a pool with the same result share a line.
pub(super) fn results_text(pools: &[PoolResults]) -> String {
    let mut table = Table::new(&["Pool", "Ranks", "Result", "Reason"]);
    for PoolResults { pool, ranks } in pools {
        let mut by_result: BTreeMap<&Option<String>, Vec<u32>> = BTreeMap::new();
        for (rank, wrong) in ranks {
            by_result.entry(wrong).or_default().push(*rank);
        }
        for (wrong, ranks) in by_result {
            let outcome = if wrong.is_some() { "FAIL" } else { "OK" };
            let reason = wrong.as_deref().unwrap_or("-");
            table.row([pool.clone(), ranks_text(&ranks), outcome.to_string(), reason.to_string()]);
        }
    }
    table.render()
}
