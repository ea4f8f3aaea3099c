//! The system this process is attached to: its name, how to reach its ranks, how to open the fabric.

use super::agent::{Agent, AttachInfo, ServerVersion};
use super::fork;
use super::fork::Shared;
use super::metrics::ClientMetrics;
use daos_common::{Der, Rank, Result};
use daos_fabric::FabricConfig;
use daos_wire::mgmt::RankInfoReply;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// How long an operation is tried at most, unless `CRT_TIMEOUT` or the system says otherwise.
const OPERATION_TIMEOUT: Duration = Duration::from_secs(60);
/// How long the agent may take to say whether ranks have moved: without its cache it asks the management service, which may be down too.
const MOVES_TIMEOUT: Duration = Duration::from_secs(1);
/// The least time between two such questions.
const MOVES_INTERVAL: Duration = Duration::from_secs(1);
/// The soft limit on descriptors that a client of a TCP fabric takes, as upstream's does.
const TCP_DESCRIPTORS: u64 = 128 * 1024;

/// The limit on tiny ranges in one array call. Upstream has one by default, with which ROMIO's non-blocking calls silently do nothing.
fn list_io_limit() -> usize {
    let Ok(text) = std::env::var("DAOS_ARRAY_LIST_IO_LIMIT") else { return usize::MAX };
    match text.trim().parse() {
        Ok(0) => usize::MAX,
        Ok(limit) => limit,
        Err(_) => {
            tracing::warn!("DAOS_ARRAY_LIST_IO_LIMIT={text} is not a decimal number; there is no limit");
            usize::MAX
        }
    }
}

/// Raises the soft limit to [`TCP_DESCRIPTORS`], or as far as the hard one allows.
fn raise_descriptor_limit() {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let current = current.map(|current| current.max(TCP_DESCRIPTORS).min(maximum.unwrap_or(u64::MAX)));
    // Refused: it goes with what it has.
    let _ = setrlimit(Resource::Nofile, Rlimit { current, maximum });
}

/// An attached system. Shared by every context of the process; what it caches is plain data.
pub struct System {
    name: String,
    identity: u64,
    fork_depth: u32,
    agent: Agent,
    fabric: FabricConfig,
    management_ranks: Vec<Rank>,
    operation_timeout: Duration,
    pub(crate) list_io_limit: usize,
    server_version: Option<ServerVersion>,
    metrics: Option<ClientMetrics>,
    uris: Shared<HashMap<Rank, String>>,
    ranks: Shared<HashMap<Rank, Arc<RankInfoReply>>>,
    /// Raised whenever an address is forgotten, so that contexts drop the peers they resolved.
    addresses_version: AtomicU64,
    /// How often the agent has told another address for a rank.
    moves: AtomicU64,
    /// Until then the agent isn't asked for moves again.
    moves_known_until: Shared<Option<Instant>>,
}

impl System {
    /// Asks the agent for the system it serves; `identity` tells this attachment from others of the process.
    ///
    /// # Errors
    /// As [`Agent::attach`]; `INVAL`: the system names no ranks.
    pub fn attach(agent: Agent, identity: u64) -> Result<System> {
        let info = agent.attach("")?;
        fork::set_variables(&info.variables);
        let metrics = ClientMetrics::start(&agent, &info.system);
        let system = System { metrics, ..System::new(agent, info, identity) };
        // Each endpoint has a socket for each target.
        if system.provider().contains("tcp") {
            raise_descriptor_limit();
        }
        Ok(system)
    }

    pub(crate) fn new(agent: Agent, info: AttachInfo, identity: u64) -> System {
        let environment = |name: &str, old: &str, hint: Option<String>| {
            let set = |name| std::env::var(name).ok().filter(|value: &String| !value.is_empty());
            set(name).or_else(|| set(old)).or(hint)
        };
        let timeout = std::env::var("CRT_TIMEOUT").ok().and_then(|text| text.trim().parse().ok());
        let timeout = timeout.or(info.timeout_seconds).filter(|&seconds| seconds > 0);
        System {
            fabric: FabricConfig {
                provider: environment("D_PROVIDER", "CRT_PHY_ADDR_STR", Some(info.provider)).unwrap_or_default(),
                interface: environment("D_INTERFACE", "OFI_INTERFACE", info.interface),
                domain: environment("D_DOMAIN", "OFI_DOMAIN", info.domain),
                auth_key: std::env::var("D_PROVIDER_AUTH_KEY").ok().filter(|key| !key.is_empty()),
                shared_receives: info.shared_receives,
                ..FabricConfig::default()
            },
            name: info.system,
            identity,
            fork_depth: fork::depth(),
            agent,
            management_ranks: info.management_ranks,
            operation_timeout: timeout.map_or(OPERATION_TIMEOUT, |seconds| Duration::from_secs(seconds.into())),
            list_io_limit: list_io_limit(),
            server_version: info.server_version,
            metrics: None,
            uris: Shared::new(info.uris),
            ranks: Shared::new(HashMap::new()),
            addresses_version: AtomicU64::new(0),
            moves: AtomicU64::new(0),
            moves_known_until: Shared::new(None),
        }
    }

    /// The system's name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The fabric provider in use.
    pub fn provider(&self) -> &str {
        &self.fabric.provider
    }

    /// Version of the servers, when the agent told it.
    pub fn server_version(&self) -> Option<&ServerVersion> {
        self.server_version.as_ref()
    }

    /// The agent.
    pub fn agent(&self) -> &Agent {
        &self.agent
    }

    /// Ranks that answer management requests.
    pub fn management_ranks(&self) -> &[Rank] {
        &self.management_ranks
    }

    /// The ranks that it has addresses of, in order.
    pub(crate) fn known_ranks(&self) -> Vec<Rank> {
        let mut ranks = Vec::from_iter(self.uris.read().keys().copied());
        ranks.sort_unstable();
        ranks
    }

    /// Every known rank with the URI of its service context, by rank.
    pub fn rank_uris(&self) -> Vec<(Rank, String)> {
        let uris = self.uris.read();
        let mut list: Vec<_> = uris.iter().map(|(rank, uri)| (*rank, uri.clone())).collect();
        list.sort_by_key(|(rank, _)| *rank);
        list
    }

    /// Checks the system name that a caller gave.
    ///
    /// # Errors
    /// What the agent answers about a name other than its own; `INVAL` if it accepts one that we are not attached to.
    pub fn check_name(&self, wanted: &str) -> Result<()> {
        if wanted.is_empty() || wanted == self.name {
            return Ok(());
        }
        self.agent.attach(wanted)?;
        Err(Der::INVAL.err(format!(
            "system {wanted:?} is not the one this process is attached to ({:?}); name that one or none",
            self.name
        )))
    }

    /// The metrics of this process, if it has any.
    pub(crate) fn metrics(&self) -> Option<&ClientMetrics> {
        self.metrics.as_ref()
    }

    pub(crate) fn identity(&self) -> u64 {
        self.identity
    }

    pub(crate) fn fork_depth(&self) -> u32 {
        self.fork_depth
    }

    pub(crate) fn fabric(&self) -> &FabricConfig {
        &self.fabric
    }

    pub(crate) fn operation_timeout(&self) -> Duration {
        self.operation_timeout
    }

    pub(crate) fn addresses_version(&self) -> u64 {
        self.addresses_version.load(Ordering::Acquire)
    }

    /// URI of a rank's service context, asking the agent again for a rank that is new.
    pub(crate) fn service_uri(&self, rank: Rank) -> Result<String> {
        if let Some(uri) = self.uris.read().get(&rank) {
            return Ok(uri.clone());
        }
        self.refresh_uris()?;
        let uris = self.uris.read();
        uris.get(&rank).cloned().ok_or_else(|| {
            Der::UNREACH.err(format!("rank {rank} of system {:?} has no address (is it up?)", self.name))
        })
    }

    /// Asks the agent for the ranks' addresses again.
    pub(crate) fn refresh_uris(&self) -> Result<()> {
        self.learn_uris(self.agent.attach_anew(&self.name)?.uris);
        Ok(())
    }

    /// Refreshes the addresses after a rank has timed out: it may have moved, with its old address dropping packets. Blocks for up to
    /// [`MOVES_TIMEOUT`], and is rate-limited to a fifth of the caller's time.
    pub(crate) fn look_for_moves(&self, now: impl Fn() -> Instant) {
        let began = now();
        {
            let mut known_until = self.moves_known_until.write();
            if known_until.is_some_and(|until| began < until) {
                return;
            }
            *known_until = Some(began + MOVES_TIMEOUT);
        }
        match self.agent.with_timeout(MOVES_TIMEOUT).attach_anew(&self.name) {
            Ok(info) => self.learn_uris(info.uris),
            Err(error) => tracing::debug!("asking for the addresses of ranks: {error}"),
        }
        let ended = now();
        *self.moves_known_until.write() = Some(ended + MOVES_INTERVAL.max(4 * ended.duration_since(began)));
    }

    /// Changes whenever a rank is found at another address.
    pub(crate) fn moves(&self) -> u64 {
        self.moves.load(Ordering::Acquire)
    }

    fn learn_uris(&self, uris: HashMap<Rank, String>) {
        let before = std::mem::replace(&mut *self.uris.write(), uris.clone());
        for (rank, _) in before.iter().filter(|(rank, uri)| uris.get(rank).is_some_and(|now| now != *uri)) {
            self.forget_rank(*rank);
            self.moves.fetch_add(1, Ordering::AcqRel);
        }
    }

    pub(crate) fn known_rank(&self, rank: Rank) -> Option<Arc<RankInfoReply>> {
        self.ranks.read().get(&rank).cloned()
    }

    pub(crate) fn learn_rank(&self, rank: Rank, info: RankInfoReply) -> Arc<RankInfoReply> {
        let info = Arc::new(info);
        self.ranks.write().insert(rank, info.clone());
        info
    }

    /// Forgets a rank's addresses, because it does not answer at them.
    pub(crate) fn forget_rank(&self, rank: Rank) {
        self.ranks.write().remove(&rank);
        self.addresses_version.fetch_add(1, Ordering::AcqRel);
    }
}
