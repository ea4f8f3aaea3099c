//! Attach information: where the ranks of the system are and how to talk to them. Asked of the management service
//! once and kept; completed for each caller with the fabric interface chosen for it.

use crate::config::AgentConfig;
use crate::fabric::{Fabric, Wanted, numa_node_of, wanted_class};
use daos_common::{Der, Error, Result};
use daos_proto::control::ask_mgmt;
use daos_proto::mgmt::{GetAttachInfoReq, GetAttachInfoResp};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Mutex;

/// How long one management host has to answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(20);

/// The least time between renewals, and how long a client waits for one.
const RENEW_EVERY: Duration = Duration::from_secs(2);
const RENEW_WAIT: Duration = Duration::from_millis(300);

/// The kept answer of the management service.
#[derive(Debug, Default)]
pub struct AttachCache {
    /// Held while asking, so that a crowd of clients makes one question.
    state: Arc<Mutex<State>>,
}

#[derive(Debug, Default)]
struct State {
    kept: Option<(Instant, Arc<GetAttachInfoResp>)>,
    /// When the last question failed, and how: callers that waited for it don't ask again.
    failed: Option<(Instant, Error)>,
    /// No renewal begins before this.
    next_renewal: Option<Instant>,
}

impl AttachCache {
    /// The information for a caller, from the kept answer or the management service.
    ///
    /// # Errors
    /// - INVAL: the caller names another system than this agent serves
    /// - CONTROL_INCOMPAT: the management service is of another system
    /// - UNREACH: no management service answered
    /// - NONEXIST: no fabric interface of this machine fits
    pub async fn answer(
        &self,
        request: &GetAttachInfoReq,
        pid: i32,
        config: &AgentConfig,
        fabric: &Fabric,
    ) -> Result<GetAttachInfoResp> {
        // A client that has not been told a system's name leaves it empty.
        if !request.sys.is_empty() && request.sys != config.name {
            return Err(Der::INVAL.err(format!(
                "client asks for system {:?}; this agent serves {:?} (key \"name\" of daos_agent.yml)",
                request.sys, config.name
            )));
        }
        if request.misses_rank && !config.disable_caching {
            self.renew(config).await;
        }
        let kept = self.get(config).await?;
        let mut answer = complete((*kept).clone(), request, pid, fabric)?;
        if let Some(hint) = answer.client_net_hint.as_mut().filter(|_| config.telemetry.wants(pid)) {
            hint.env_vars.extend(["D_CLIENT_METRICS_ENABLE=1", "D_CLIENT_METRICS_REGISTER=1"].map(str::to_owned));
        }
        Ok(answer)
    }

    /// Forgets the kept answer.
    pub async fn clear(&self) {
        *self.state.lock().await = State::default();
    }

    /// Asks again in the background. The kept answer stays in use meanwhile, and if the management service is down.
    async fn renew(&self, config: &AgentConfig) {
        let mut state = self.state.lock().await;
        if state.kept.is_none() || state.next_renewal.is_some_and(|next| Instant::now() < next) {
            return;
        }
        state.next_renewal = Some(Instant::now() + ANSWER_TIMEOUT);
        drop(state);
        let (state, config) = (Arc::clone(&self.state), config.clone());
        let renewal = tokio::spawn(async move {
            let answer = fetch(&config).await;
            let mut state = state.lock().await;
            state.next_renewal = Some(Instant::now() + RENEW_EVERY);
            if let (Ok(mut answer), Some((_, old))) = (answer, &state.kept) {
                // Ranks that are down are missing, and clients of older releases never ask for a renewal.
                let mut down = old.rank_uris.clone();
                down.retain(|old| answer.rank_uris.iter().all(|new| new.rank != old.rank && new.uri != old.uri));
                answer.rank_uris.extend(down);
                answer.rank_uris.sort_by_key(|it| it.rank);
                if answer.ms_ranks.len() < old.ms_ranks.len() {
                    answer
                        .ms_ranks
                        .extend(old.ms_ranks.iter().filter(|rank| !answer.ms_ranks.contains(rank)).collect::<Vec<_>>());
                }
                state.kept = Some((Instant::now(), Arc::new(answer)));
            }
        });
        let _ = tokio::time::timeout(RENEW_WAIT, renewal).await;
    }

    /// The answer of the management service, kept or new.
    ///
    /// # Errors
    /// As [`AttachCache::answer`].
    pub async fn get(&self, config: &AgentConfig) -> Result<Arc<GetAttachInfoResp>> {
        let asked_at = Instant::now();
        let mut state = self.state.lock().await;
        if let Some((made, kept)) = &state.kept
            && !config.disable_caching
            && (config.cache_expiration.is_zero() || made.elapsed() < config.cache_expiration)
        {
            return Ok(Arc::clone(kept));
        }
        if let Some((when, error)) = &state.failed
            && *when >= asked_at
        {
            return Err(error.clone());
        }
        match fetch(config).await {
            Ok(answer) => {
                let answer = Arc::new(answer);
                *state = State { kept: Some((Instant::now(), Arc::clone(&answer))), ..State::default() };
                Ok(answer)
            }
            Err(error) => {
                state.failed = Some((Instant::now(), error.clone()));
                Err(error)
            }
        }
    }
}

async fn fetch(config: &AgentConfig) -> Result<GetAttachInfoResp> {
    let request = GetAttachInfoReq { sys: config.name.clone(), all_ranks: true, ..Default::default() };
    let answer = ask_mgmt(&config.access_points, &config.caller, ANSWER_TIMEOUT, |mut client| {
        let request = request.clone();
        async move { client.get_attach_info(request).await }
    })
    .await?;
    Error::from_status(answer.status, "asking the management service for attach information")?;
    if answer.sys != config.name && !answer.sys.is_empty() {
        return Err(Der::CONTROL_INCOMPAT.err(format!(
            "the management service at {} is of system {:?}, this agent serves {:?}: correct \"name\" or \
             \"access_points\" in daos_agent.yml",
            config.access_points.join(", "),
            answer.sys,
            config.name
        )));
    }
    tracing::info!(ranks = answer.rank_uris.len(), version = answer.data_version, "attach information received");
    Ok(answer)
}

/// Fills in what depends on the caller: interface and domain. What the caller asks for by itself is taken as it is.
fn complete(
    mut answer: GetAttachInfoResp,
    request: &GetAttachInfoReq,
    pid: i32,
    fabric: &Fabric,
) -> Result<GetAttachInfoResp> {
    let mut hint = answer.client_net_hint.take().unwrap_or_default();
    let class = wanted_class(hint.net_dev_class, &answer.rank_uris);
    let provider = hint.provider.clone();
    let wanted = Wanted { provider: &provider, class };
    if request.interface.is_empty() {
        let interface = fabric.choose(wanted, numa_node_of(pid))?;
        hint.interface = interface.name.clone();
        hint.domain = interface.domain(&provider);
    } else {
        hint.interface = request.interface.clone();
        hint.domain = match request.domain.as_str() {
            "" => fabric.domain_of(&request.interface, &provider),
            domain => domain.to_string(),
        };
    }
    answer.numa_fabric_interfaces = fabric.by_node(wanted);
    answer.client_net_hint = Some(hint);
    Ok(answer)
}
