//! What every gRPC client of the control plane needs (dmg, daos_agent, daos_server as a client of others): finding a
//! host that answers, the metadata of each call, and DER_ codes through gRPC ([`status`]).
//!
//! Every call carries `x-daos-component` (`admin`, `agent` or `server`) and `x-daos-version` ([`DAOS_VERSION`]).
//! Without certificates both are only what the caller says of itself. With them ([`TransportConfig`]) both sides know
//! the other's component, and nobody else can read along.

mod certificates;
pub mod expiry;
mod hosts;
pub mod status;
mod transport;

pub use certificates::{Certificates, Keeper, component_of};
pub use hosts::{expand_hosts, expand_numbers};
pub use transport::TransportConfig;

use crate::ctl::ctl_svc_client::CtlSvcClient;
use crate::mgmt::mgmt_svc_client::MgmtSvcClient;
use daos_common::{Der, Error, Result};
use hyper_util::rt::TokioIo;
use status::Elsewhere;
use std::collections::BTreeMap;
use std::future::Future;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};
use tokio_util::either::Either;
use tonic::metadata::MetadataValue;
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::{Channel, Endpoint, Uri};
use tonic::{Code, Request, Status};

/// This project's own version.
pub const RELEASE: &str = env!("CARGO_PKG_VERSION");
/// Upstream's version, which components tell each other and compare, and scripts read: major, minor, patch.
pub const DAOS_VERSION: (u32, u32, u32) = (2, 9 + cfg!(feature = "next") as u32, 100);
/// Port of the control plane when a configuration names none.
pub const DEFAULT_PORT: u16 = 10001;
/// Metadata key: which component calls.
pub const COMPONENT_KEY: &str = "x-daos-component";
/// Metadata key: the version of the caller.
pub const VERSION_KEY: &str = "x-daos-version";
/// Starts a line of `ResponseState.info` that the administrator has to see, although the operation succeeded.
pub const WARNING_PREFIX: &str = "WARNING: ";
/// How long a host has to accept a connection.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// How often a host that is busy with a call has to show that it is alive, and how long it may take for that.
const ALIVE: Duration = Duration::from_secs(10);
/// How long replicas of the management service may take to elect a leader, and how often they are asked meanwhile.
pub const ELECTION: Duration = Duration::from_secs(20);
const ELECTION_LOOK: Duration = Duration::from_millis(250);
/// Largest headers taken from a server, in bytes: a message of an error is in them, in three bytes for one at worst.
const HEADERS_BYTES_MAX: u32 = 64 << 10;
/// Largest message taken from a server, in bytes.
pub const MESSAGE_BYTES_MAX: usize = 256 << 20;

/// [`DAOS_VERSION`] as text.
pub fn daos_version() -> String {
    let (major, minor, patch) = DAOS_VERSION;
    format!("{major}.{minor}.{patch}")
}

/// Which component a caller is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Component {
    /// dmg.
    Admin,
    /// daos_agent.
    Agent,
    /// daos_server.
    Server,
}

impl Component {
    /// The name in the metadata and in certificates.
    pub fn name(self) -> &'static str {
        match self {
            Component::Admin => "admin",
            Component::Agent => "agent",
            Component::Server => "server",
        }
    }

    /// That of a name.
    pub fn from_name(name: &str) -> Option<Component> {
        [Component::Admin, Component::Agent, Component::Server].into_iter().find(|component| component.name() == name)
    }

    /// The program.
    fn program(self) -> &'static str {
        match self {
            Component::Admin => "dmg",
            Component::Agent => "daos_agent",
            Component::Server => "daos_server",
        }
    }

    /// Most that anybody may do with its private key: administrators share one by their group.
    fn key_mode(self) -> u32 {
        match self {
            Component::Admin => 0o440,
            Component::Agent | Component::Server => 0o400,
        }
    }
}

/// Who calls, and how its connections are made.
#[derive(Clone, Debug)]
pub struct Caller {
    /// The component that it is.
    pub component: Component,
    certificates: Option<Arc<Keeper>>,
}

impl Caller {
    /// One without certificates, for systems with `allow_insecure`.
    pub fn insecure(component: Component) -> Caller {
        Caller { component, certificates: None }
    }

    /// One that connects as `config` says. Certificates are read when they are needed, and again when they change.
    pub fn new(config: &TransportConfig) -> Caller {
        let certificates = (!config.allow_insecure).then(|| Arc::new(Keeper::new(config)));
        Caller { component: config.component, certificates }
    }

    /// Where its certificates are; `None` if it goes without.
    pub fn transport(&self) -> Option<&TransportConfig> {
        self.certificates.as_ref().map(|keeper| &keeper.config)
    }

    /// Its certificates as their files are now; none if it goes without.
    ///
    /// # Errors
    /// Those of [`Certificates::load`].
    pub fn certificates(&self) -> Result<Option<Arc<Certificates>>> {
        self.certificates.as_ref().map(|keeper| keeper.current()).transpose()
    }

    /// Connects to `host` (`host:port`).
    ///
    /// # Errors
    /// - INVAL: `host` isn't a host and a port
    /// - UNREACH: nothing accepts a connection there within [`CONNECT_TIMEOUT`]
    /// - BAD_CERT: one side refuses the other's certificate, or only one side has any
    /// - NO_CERT, NO_PERM: the caller's own can't be read
    pub async fn connect(&self, host: &str) -> Result<Channel> {
        let endpoint = Endpoint::from_shared(format!("http://{host}"))
            .map_err(|error| Der::INVAL.err(format!("{host:?} is not an address (host:port): {error}")))?
            .connect_timeout(CONNECT_TIMEOUT)
            .http2_max_header_list_size(HEADERS_BYTES_MAX)
            .http2_keep_alive_interval(ALIVE)
            .keep_alive_timeout(ALIVE);
        let certificates = self.certificates.clone();
        let connector = tower::service_fn(move |place: Uri| {
            let certificates = certificates.clone();
            async move {
                let host = place.authority().map_or("", |authority| authority.as_str());
                Ok::<_, Error>(match certificates {
                    None => TokioIo::new(Either::Left(transport::connect(host).await?)),
                    Some(keeper) => TokioIo::new(Either::Right(transport::connect_secured(host, &keeper).await?)),
                })
            }
        });
        match tokio::time::timeout(CONNECT_TIMEOUT, endpoint.connect_with_connector(connector)).await {
            Ok(Ok(channel)) => Ok(channel),
            Ok(Err(error)) => Err(own_error(&error)
                .cloned()
                .unwrap_or_else(|| Der::UNREACH.err(format!("cannot connect to {host}: {}", root_cause(&error))))),
            Err(_) => Err(Der::UNREACH.err(format!("{host} did not accept a connection in {CONNECT_TIMEOUT:?}"))),
        }
    }

    /// Client of the management service on `host`.
    ///
    /// # Errors
    /// Those of [`Caller::connect`].
    pub async fn mgmt(&self, host: &str) -> Result<Mgmt> {
        let client = MgmtSvcClient::with_interceptor(self.connect(host).await?, Identity::new(self.component));
        Ok(client.max_decoding_message_size(MESSAGE_BYTES_MAX))
    }

    /// Client of the control service of `host`.
    ///
    /// # Errors
    /// Those of [`Caller::connect`].
    pub async fn ctl(&self, host: &str) -> Result<Ctl> {
        let client = CtlSvcClient::with_interceptor(self.connect(host).await?, Identity::new(self.component));
        Ok(client.max_decoding_message_size(MESSAGE_BYTES_MAX))
    }
}

/// Puts the caller's component and version on every call.
#[derive(Clone, Debug)]
pub struct Identity {
    component: Component,
    version: MetadataValue<tonic::metadata::Ascii>,
}

impl Identity {
    /// The identity of this build as `component`.
    pub fn new(component: Component) -> Identity {
        let version = daos_version().parse().unwrap_or_else(|_| MetadataValue::from_static(""));
        Identity { component, version }
    }
}

impl Interceptor for Identity {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        let component = MetadataValue::from_static(self.component.name());
        request.metadata_mut().insert(COMPONENT_KEY, component);
        request.metadata_mut().insert(VERSION_KEY, self.version.clone());
        Ok(request)
    }
}

/// Client of the system management service.
pub type Mgmt = MgmtSvcClient<InterceptedService<Channel, Identity>>;
/// Client of one host's control service.
pub type Ctl = CtlSvcClient<InterceptedService<Channel, Identity>>;

/// The error that a connector gave, which tonic has wrapped.
fn own_error<'a>(error: &'a (dyn std::error::Error + 'static)) -> Option<&'a Error> {
    std::iter::successors(Some(error), |error| error.source()).find_map(|error| error.downcast_ref())
}

/// The innermost error: tonic's own text is only "transport error".
pub fn root_cause(error: &dyn std::error::Error) -> String {
    let mut innermost = error;
    while let Some(source) = innermost.source() {
        innermost = source;
    }
    innermost.to_string()
}

/// Asks the management service: the replica that led last, then `hosts`, and whoever they send the question to, within
/// `timeout` for each. While the replicas elect a leader, it waits.
///
/// # Errors
/// - UNREACH: no host answered; the message names each
/// - BAD_CERT, NO_CERT, NO_PERM: the same, and it is for certificates
/// - NOTLEADER: the replicas have elected no leader for [`ELECTION`]
/// - TIMEDOUT: a host took the question and didn't answer in time
/// - else the DER_ code that the service answered with
pub async fn ask_mgmt<T, F, Fut>(hosts: &[String], caller: &Caller, timeout: Duration, ask: F) -> Result<T>
where
    F: Fn(Mgmt) -> Fut,
    Fut: Future<Output = Result<tonic::Response<T>, Status>>,
{
    let (began, mut search) = (Instant::now(), Search::new(hosts));
    loop {
        let Some(host) = search.next() else {
            if !search.can_wait || began.elapsed() >= ELECTION {
                return Err(search.failure());
            }
            tokio::time::sleep(ELECTION_LOOK).await;
            search.again();
            continue;
        };
        let client = match caller.mgmt(&host).await {
            Ok(client) => client,
            Err(error) => {
                search.reasons.push(error.message().to_string());
                if search.code == Der::UNREACH {
                    search.code = error.code();
                }
                continue;
            }
        };
        let refusal = match tokio::time::timeout(timeout, ask(client)).await {
            Ok(Ok(response)) => {
                search.found(host);
                return Ok(response.into_inner());
            }
            Ok(Err(refusal)) => refusal,
            Err(_) => return Err(Der::TIMEDOUT.err(format!("{host} gave no answer within {timeout:?}"))),
        };
        match Elsewhere::of(&refusal) {
            Some(elsewhere) => search.sent_on(elsewhere),
            None if goes_on(&refusal) => {}
            None => return Err(status::error_of(&refusal).at(host)),
        }
        search.reasons.push(format!("{host}: {}", status::error_of(&refusal).message()));
    }
}

/// Who led last, by the first host of the list that was asked.
static LEADERS: Mutex<BTreeMap<String, String>> = Mutex::new(BTreeMap::new());

/// The search for the leading replica.
struct Search {
    /// Under what the leader is remembered.
    key: String,
    /// All hosts that are known.
    hosts: Vec<String>,
    /// Those that are still to be asked, the next one last.
    waiting: Vec<String>,
    /// Those that were asked since the search began, or began again.
    asked: Vec<String>,
    /// What they said.
    reasons: Vec<String>,
    /// Why none could be connected to: the first reason that isn't silence.
    code: Der,
    /// Whether replicas answer: there will be a leader.
    can_wait: bool,
}

impl Search {
    fn new(hosts: &[String]) -> Search {
        let key = hosts.first().cloned().unwrap_or_default();
        let known = LEADERS.lock().unwrap_or_else(PoisonError::into_inner).get(&key).cloned();
        let (asked, reasons) = (Vec::new(), Vec::new());
        let waiting = hosts.iter().rev().cloned().chain(known).collect();
        Search { key, hosts: hosts.to_vec(), waiting, asked, reasons, code: Der::UNREACH, can_wait: false }
    }

    fn next(&mut self) -> Option<String> {
        let asked = &self.asked;
        self.waiting.retain(|host| !asked.contains(host));
        let next = self.waiting.pop()?;
        self.asked.push(next.clone());
        Some(next)
    }

    fn sent_on(&mut self, to: Elsewhere) {
        self.can_wait = true;
        for replica in to.replicas {
            if !self.hosts.contains(&replica) {
                self.hosts.push(replica.clone());
                self.waiting.insert(0, replica);
            }
        }
        self.waiting.extend(to.leader);
    }

    fn again(&mut self) {
        (self.asked, self.reasons, self.can_wait) = (Vec::new(), Vec::new(), false);
        self.code = Der::UNREACH;
        self.waiting = self.hosts.iter().rev().cloned().collect();
    }

    fn found(self, host: String) {
        LEADERS.lock().unwrap_or_else(PoisonError::into_inner).insert(self.key, host);
    }

    fn failure(&self) -> Error {
        match self.can_wait {
            true => Der::NOTLEADER.err(format!(
                "the management service has no leader ({}): are most of its replicas running?",
                self.reasons.join("; ")
            )),
            false => unreachable(&self.reasons, self.code),
        }
    }
}

/// Whether another host should be asked: this one isn't ready, or ended before it answered.
fn goes_on(refusal: &Status) -> bool {
    let is_cut_off = std::error::Error::source(refusal).is_some();
    let elsewhere = matches!(refusal.code(), Code::Unavailable | Code::FailedPrecondition);
    (elsewhere || is_cut_off) && !status::carries_der(refusal)
}

fn unreachable(reasons: &[String], code: Der) -> Error {
    match reasons {
        [] => Der::INVAL.err("the list of management hosts is empty: name at least one host:port"),
        reasons if code != Der::UNREACH => code.err(reasons.join("; ")),
        reasons => Der::UNREACH.err(format!(
            "no management service answered ({}): is daos_server running, and is the host list right?",
            reasons.join("; ")
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: the leader that a replica names is asked next; each host is asked once in a round; who led is asked first later on.
    #[test]
    fn the_search_follows_hints() {
        let hosts = ["a:1", "b:1"].map(str::to_owned);
        let mut search = Search::new(&hosts);
        assert_eq!(search.next().as_deref(), Some("a:1"));
        search.sent_on(Elsewhere {
            leader: Some("c:1".into()),
            replicas: ["a:1", "b:1", "c:1"].map(str::to_owned).into(),
        });
        assert_eq!(search.next().as_deref(), Some("c:1"));
        search.sent_on(Elsewhere { leader: Some("a:1".into()), replicas: vec![] });
        assert_eq!(search.next().as_deref(), Some("b:1"));
        assert_eq!(search.next(), None);
        assert!(search.can_wait);
        search.again();
        let round: Vec<String> = std::iter::from_fn(|| search.next()).collect();
        assert_eq!(round, ["a:1", "b:1", "c:1"]);
        search.found("c:1".into());
        assert_eq!(Search::new(&hosts).next().as_deref(), Some("c:1"));
    }
}
