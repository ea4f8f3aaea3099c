//! Reintegration of a replaced device's targets in all pools. No pool gives up a last copy for it.

use crate::node::server::Server;
use daos_common::{Der, Result};
use daos_proto::mgmt::{ListPoolsReq, PoolReintReq};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How long the administrator's command waits for the pools.
const WAIT: Duration = Duration::from_secs(120);
/// How long a pool is asked again while it is excluding the targets or electing a leader, and the pause between the attempts.
const RETRY_FOR: Duration = Duration::from_secs(15);
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// Some targets of one engine.
pub(super) struct Targets {
    pub(super) rank: u32,
    pub(super) indices: Vec<u32>,
}

impl Targets {
    /// The command that reintegrates them by hand.
    fn command(&self, pool: &str) -> String {
        let indices: Vec<String> = self.indices.iter().map(u32::to_string).collect();
        format!("`dmg pool reintegrate {pool} --ranks {} --target-idx {}`", self.rank, indices.join(","))
    }
}

/// Starts the reintegration in each pool that has the targets; a warning for each in which it has not started. It goes on if the caller leaves.
pub(super) async fn in_all_pools(server: &Arc<Server>, targets: Targets) -> Vec<String> {
    let (server, by_hand) = (server.clone(), targets.command("POOL"));
    let work = tokio::spawn(async move { ask_all(&server, &targets).await });
    let cause = match tokio::time::timeout(WAIT, work).await {
        Ok(Ok(Ok(warnings))) => return warnings,
        Ok(Ok(Err(error))) => error.to_string(),
        Ok(Err(error)) => error.to_string(),
        Err(_) => format!("not all have answered within {WAIT:?}"),
    };
    vec![format!(
        "pools may not be reintegrating the targets: {cause}. Where `dmg system health` says so, run {by_hand}"
    )]
}

async fn ask_all(server: &Server, targets: &Targets) -> Result<Vec<String>> {
    let request = ListPoolsReq { sys: server.config.name.clone() };
    let listed = server.ask_leader(|mut client| {
        let request = request.clone();
        async move { client.list_pools(request).await }
    });
    let mut warnings = Vec::new();
    for pool in listed.await?.pools {
        if let Err(error) = ask(server, &pool.uuid, targets).await {
            let (label, by_hand) = (&pool.label, targets.command(&pool.label));
            let warning = format!("pool {label} does not reintegrate the targets: {error}. That is left to {by_hand}");
            tracing::warn!("{warning}");
            warnings.push(warning);
        }
    }
    Ok(warnings)
}

async fn ask(server: &Server, pool: &str, targets: &Targets) -> Result<()> {
    let request = PoolReintReq {
        sys: server.config.name.clone(),
        id: pool.to_owned(),
        rank: targets.rank,
        target_idx: targets.indices.clone(),
        keep_last_copy: true,
        ..Default::default()
    };
    let deadline = Instant::now() + RETRY_FOR;
    loop {
        let answer = server.ask_leader(|mut client| {
            let request = request.clone();
            async move { client.pool_reintegrate(request).await }
        });
        let Err(error) = answer.await else { return Ok(()) };
        match error.code() {
            // The pool is not on this rank, or has just been destroyed.
            Der::NONEXIST => return Ok(()),
            Der::BUSY | Der::TIMEDOUT if Instant::now() < deadline => tokio::time::sleep(RETRY_PAUSE).await,
            _ => return Err(error),
        }
    }
}
