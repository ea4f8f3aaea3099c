//! `dmg system drain`, `reintegrate` and `ok-to-stop`: ranks of all pools.

use super::pool_ranks::{PoolResults, results_text};
use super::ranks_text;
use super::system::Ranks;
use super::wait::{Goal, Wait};
use crate::context::{CALL_TIMEOUT, Context};
use clap::Args;
use daos_cli::Outcome;
use daos_common::{Der, Result};
use daos_proto::mgmt::{SystemDrainReq, SystemOkToStopReq};
use serde_json::{Value, json};

/// Options of `system drain` and `system reintegrate`.
#[derive(Args)]
pub struct Drain {
    #[command(flatten)]
    ranks: Ranks,
    #[command(flatten)]
    wait: Wait,
}

impl Drain {
    /// Drains the ranks, or takes them in (`reint`).
    pub async fn run(self, context: &Context, reint: bool) -> Result<Outcome> {
        let (ranks, hosts) = self.ranks.checked(context)?;
        if ranks.is_empty() && hosts.is_empty() {
            return Err(Der::INVAL.err("name ranks (--ranks) or hosts (--rank-hosts)"));
        }
        let request = SystemDrainReq { sys: context.sys(), ranks, hosts, reint };
        let what = if reint { "taking ranks in" } else { "draining ranks" };
        let ask = |mut client: daos_proto::control::Mgmt| {
            let request = request.clone();
            async move { client.system_drain(request).await }
        };
        let answer = context.mgmt(what, CALL_TIMEOUT, ask).await?;
        let result =
            |result: &daos_proto::shared::RankResult| (result.rank, result.errored.then(|| result.msg.clone()));
        let mut pools: Vec<PoolResults> = answer
            .responses
            .iter()
            .map(|pool| PoolResults { pool: pool.id.clone(), ranks: pool.results.iter().map(result).collect() })
            .collect();
        for pool in pools.iter_mut().filter(|_| self.wait.wait) {
            pool.follow(context, &[], if reint { Goal::InService } else { Goal::Drained }).await;
        }
        let failed = pools.iter().find_map(|pool| {
            let wrong = pool.ranks.iter().find_map(|(rank, wrong)| Some((rank, wrong.as_ref()?)));
            wrong.map(|(rank, wrong)| Der::MISC.err(format!("pool {}, rank {rank}: {wrong}", pool.pool)))
        });
        let responses: Vec<Value> = pools.iter().map(PoolResults::json).collect();
        let text = if pools.is_empty() { "No pool is on these ranks\n".into() } else { results_text(&pools) };
        Ok(Outcome::new(json!({ "reint": reint, "responses": responses }), text).with_failure(failed))
    }
}

/// Options of `system ok-to-stop`.
#[derive(Args)]
pub struct OkToStop {
    #[command(flatten)]
    ranks: Ranks,
    /// They are not to come back
    #[arg(long)]
    remove: bool,
}

impl OkToStop {
    /// Runs it.
    pub async fn run(self, context: &Context) -> Result<Outcome> {
        let (ranks, hosts) = self.ranks.checked(context)?;
        let request = SystemOkToStopReq { sys: context.sys(), ranks, hosts, remove: self.remove };
        let ask = |mut client: daos_proto::control::Mgmt| {
            let request = request.clone();
            async move { client.system_ok_to_stop(request).await }
        };
        let answer = context.mgmt("asking the pools", CALL_TIMEOUT, ask).await?;
        let is_ok = answer.obstacles.is_empty();
        let verb = if self.remove { "removed" } else { "stopped" };
        let mut text =
            format!("Ranks {} {} be {verb}\n", ranks_text(&answer.ranks), if is_ok { "can" } else { "can't" });
        text.extend(answer.obstacles.iter().map(|obstacle| format!("- {}\n", obstacle.replace(char::is_control, " "))));
        let failure =
            (!is_ok).then(|| Der::BUSY.err("that would cost data or a quorum; remove the obstacles, and ask again"));
        Ok(Outcome::new(json!({ "ok": is_ok, "ranks": answer.ranks, "obstacles": answer.obstacles }), text)
            .with_failure(failure))
    }
}
