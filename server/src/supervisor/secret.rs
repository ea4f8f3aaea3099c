//! Hands the engines of this host the secret that they prove to each other, where the system has certificates.
//!
//! An engine gets it before it joins. Afterwards the management service is asked now and then, since whether the secret is enforced depends
//! on the versions of all ranks (`mgmt/secret.rs`).

use crate::engine::instance::Instance;
use crate::mgmt::secret::engine_secret;
use crate::node::server::Server;
use daos_common::{Der, Result};
use daos_proto::drpc::Method;
use daos_proto::mgmt::engine_secret_req::Holder;
use daos_proto::mgmt::{EngineSecret, EngineSecretReq};
use std::sync::Arc;
use std::time::Duration;

/// Between two questions: less than it takes SWIM to give up a rank whose requests are refused.
const POLL: Duration = Duration::from_secs(2);
/// The same while the leader is of the first release, which logs each as refused.
const POLL_OLD_LEADER: Duration = Duration::from_secs(10);

/// Gives an engine that is about to join the secret.
///
/// # Errors
/// What reaching the management service or the engine says.
pub async fn before_join(server: &Arc<Server>, instance: &Instance, holder: Holder) -> Result<()> {
    if server.config.transport.allow_insecure {
        return Ok(());
    }
    let secret = ask(server, vec![holder.clone()]).await?.unwrap_or_default();
    tell(server, instance, holder, secret).await
}

/// Keeps the engines up to date, for ever.
pub async fn maintain(server: Arc<Server>) {
    let mut pause = POLL;
    loop {
        tokio::time::sleep(pause).await;
        match refresh(&server).await {
            Ok(next) => pause = next,
            Err(error) => tracing::debug!("the engines' secret is not refreshed: {error}"),
        }
    }
}

/// Brings the engines up to date; when to do so again.
pub(crate) async fn refresh(server: &Arc<Server>) -> Result<Duration> {
    let mut told = server.secrets.0.lock().await.clone();
    told.retain(|index, (holder, _)| {
        server.instances[*index].is_joined() && server.instances[*index].status().incarnation == holder.incarnation
    });
    if told.is_empty() {
        return Ok(POLL);
    }
    let holders = told.values().filter(|(_, told)| !told.secret.is_empty()).map(|(holder, _)| holder.clone());
    let current = ask(server, holders.collect()).await?;
    for (index, (holder, before)) in told {
        let secret = current.clone().unwrap_or(EngineSecret { enforced: false, ..before.clone() });
        if secret != before {
            tell(server, &server.instances[index], holder, secret).await?;
        }
    }
    Ok(if current.is_some() { POLL } else { POLL_OLD_LEADER })
}

/// `None`: the management service is of the first release, and doesn't know the method.
async fn ask(server: &Arc<Server>, holders: Vec<Holder>) -> Result<Option<EngineSecret>> {
    let request = EngineSecretReq { holders };
    if server.leads().await {
        return engine_secret(server, &request).await.map(Some);
    }
    let answer = server.ask_leader(|mut client| {
        let request = request.clone();
        async move { client.system_engine_secret(request).await }
    });
    match answer.await {
        Err(error) if matches!(error.code(), Der::NO_PERM | Der::NOSYS) => Ok(None),
        answer => answer.map(Some),
    }
}

async fn tell(server: &Server, instance: &Instance, holder: Holder, secret: EngineSecret) -> Result<()> {
    instance.command(Method::SetSecret, &secret).await?;
    let (index, enforced) = (instance.index, secret.enforced);
    let before = server.secrets.0.lock().await.insert(index, (holder, secret));
    match (before.is_some_and(|(_, before)| before.enforced == enforced), enforced) {
        (true, _) => {}
        (false, true) => tracing::info!("engine {index} enforces engine authentication"),
        (false, false) => {
            tracing::warn!("engine {index} doesn't enforce engine authentication until every rank is upgraded")
        }
    }
    Ok(())
}
