//! Calls to daos_agent over its dRPC socket.
//!
//! Each call opens a connection of its own, as the agent takes the caller's identity from it. Calls block, which is
//! short (one local round trip) and only happens when attaching, connecting, disconnecting and leaving, for the key of
//! an encrypted container, and for the addresses of ranks that don't answer.

use daos_common::data_format::{KEY_BYTES, WrappedKey};
use daos_common::{Der, Error, Rank, Result};
use daos_proto::drpc::{Client, Method, Reason};
use daos_proto::{Message, auth, mgmt};
use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use uuid::Uuid;
use zeroize::Zeroizing;

const SOCKET_DIRECTORY: &str = "/var/run/daos_agent";
const SOCKET_NAME: &str = "daos_agent.sock";
/// The agent may have to ask the management service, which has its own, shorter limits.
const CALL_TIMEOUT: Duration = Duration::from_secs(60);

static OUTLASTS_AGENT: AtomicBool = AtomicBool::new(false);

/// Has this process's pool connections stay open when the agent stops. It counts from the next connect.
pub fn outlast_agent() {
    OUTLASTS_AGENT.store(true, Ordering::Relaxed);
}

/// Where the agent listens.
#[derive(Clone, Debug)]
pub struct Agent {
    socket: PathBuf,
    timeout: Duration,
}

/// What the agent says about its system.
#[derive(Clone, Debug, Default)]
pub struct AttachInfo {
    /// Name of the system.
    pub system: String,
    /// Service context of every rank.
    pub uris: HashMap<Rank, String>,
    /// Ranks that answer management requests.
    pub management_ranks: Vec<Rank>,
    /// Fabric provider.
    pub provider: String,
    /// Network interface for this process.
    pub interface: Option<String>,
    /// Fabric domain for this process.
    pub domain: Option<String>,
    /// Time limit of operations in seconds, when the servers set one.
    pub timeout_seconds: Option<u32>,
    /// Version of the servers, when the agent knows it.
    pub server_version: Option<ServerVersion>,
    /// `NAME=VALUE` of variables that clients are to have unless they are set.
    pub variables: Vec<String>,
    /// Whether the engines use a shared receive context, if they say.
    pub shared_receives: Option<bool>,
}

/// A version of the servers.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ServerVersion {
    /// Major, minor and patch number.
    pub numbers: [u32; 3],
    /// Tag; may be empty.
    pub tag: String,
}

impl Agent {
    /// The agent that `DAOS_AGENT_DRPC_DIR` names, or the machine's.
    pub fn from_environment() -> Agent {
        let directory = std::env::var_os("DAOS_AGENT_DRPC_DIR").filter(|directory| !directory.is_empty());
        Agent::at(&directory.map_or_else(|| SOCKET_DIRECTORY.into(), PathBuf::from))
    }

    /// The agent whose socket is in this directory.
    pub fn at(directory: &Path) -> Agent {
        Agent { socket: directory.join(SOCKET_NAME), timeout: CALL_TIMEOUT }
    }

    /// The same agent, whose calls are given up sooner.
    pub(crate) fn with_timeout(&self, timeout: Duration) -> Agent {
        Agent { timeout, ..self.clone() }
    }

    /// Its socket.
    pub fn socket(&self) -> &Path {
        &self.socket
    }

    /// Asks for a system by name (empty: the one it serves).
    ///
    /// # Errors
    /// `AGENT_COMM`: nobody listens; `NO_PERM`: the socket's permissions; what the agent answers: `INVAL` or
    /// `CONTROL_INCOMPAT` for a system it does not serve, `UNREACH` when it finds no management service, `BAD_CERT`.
    pub fn attach(&self, system: &str) -> Result<AttachInfo> {
        self.ask_for_system(system, false)
    }

    /// As [`Agent::attach`], when a rank is unknown or doesn't answer: the agent renews its cache.
    ///
    /// # Errors
    /// As [`Agent::attach`].
    pub(crate) fn attach_anew(&self, system: &str) -> Result<AttachInfo> {
        self.ask_for_system(system, true)
    }

    fn ask_for_system(&self, system: &str, misses_rank: bool) -> Result<AttachInfo> {
        let environment = |name| std::env::var(name).unwrap_or_default();
        let request = mgmt::GetAttachInfoReq {
            sys: system.to_owned(),
            all_ranks: true,
            misses_rank,
            interface: environment("D_INTERFACE"),
            domain: environment("D_DOMAIN"),
        };
        let reply: mgmt::GetAttachInfoResp = self.call(Method::GetAttachInfo, &request)?;
        Error::from_status(reply.status, format_args!("attaching to system {system:?} through {}", self.place()))?;
        let hint = reply.client_net_hint.unwrap_or_default();
        if hint.provider.is_empty() || reply.rank_uris.is_empty() {
            return Err(Der::INVAL
                .err("the system has no ranks to talk to yet; see `dmg system query`")
                .at(self.place()));
        }
        let given = |text: String| (!text.is_empty()).then_some(text);
        Ok(AttachInfo {
            system: if reply.sys.is_empty() { system.to_owned() } else { reply.sys },
            uris: reply.rank_uris.into_iter().map(|entry| (Rank(entry.rank), entry.uri)).collect(),
            management_ranks: reply.ms_ranks.into_iter().map(Rank).collect(),
            provider: hint.provider,
            interface: given(hint.interface),
            domain: given(hint.domain),
            server_version: (reply.build_info)
                .map(|build| ServerVersion { numbers: [build.major, build.minor, build.patch], tag: build.tag }),
            timeout_seconds: (hint.crt_timeout > 0).then_some(hint.crt_timeout),
            variables: hint.env_vars,
            shared_receives: (hint.srv_srx_set >= 0).then_some(hint.srv_srx_set > 0),
        })
    }

    /// Asks for a credential of this process's user, encoded.
    ///
    /// # Errors
    /// `AGENT_COMM`; what the agent answers; `NO_PERM`: it gave none.
    pub fn credential(&self) -> Result<Vec<u8>> {
        let reply: auth::GetCredResp = self.call(Method::RequestCreds, &())?;
        Error::from_status(reply.status, format_args!("asking {} for a credential", self.place()))?;
        let credential = reply.cred.ok_or_else(|| Der::NO_PERM.err(format!("{} gave no credential", self.place())))?;
        Ok(credential.encode_to_vec())
    }

    /// Has a data key wrapped with the newest master key.
    ///
    /// # Errors
    /// As [`Agent::unwrap_key`].
    pub(crate) fn wrap_key(&self, key: &[u8; KEY_BYTES]) -> Result<WrappedKey> {
        let reply = self.call_with_key(Method::WrapKey, auth::DataKey { key: key.to_vec(), ..Default::default() })?;
        Ok(WrappedKey { master: reply.master, bytes: reply.wrapped })
    }

    /// Has a data key unwrapped.
    ///
    /// # Errors
    /// `AGENT_COMM`; `NO_PERM`: it lacks the master key, or has another of that name; `NOTSUPPORTED`: it is of an older version.
    pub(crate) fn unwrap_key(&self, key: &WrappedKey) -> Result<Zeroizing<[u8; KEY_BYTES]>> {
        let request = auth::DataKey { master: key.master.clone(), wrapped: key.bytes.clone(), ..Default::default() };
        let key = Zeroizing::new(self.call_with_key(Method::UnwrapKey, request)?.key);
        key[..].try_into().map(Zeroizing::new).map_err(|_| Der::PROTO.err(format!("{} gave no data key", self.place())))
    }

    fn call_with_key(&self, method: Method, request: auth::DataKey) -> Result<auth::DataKey> {
        self.call(method, &request).map_err(|error| match error.code() {
            Der::NOSYS => Der::NOTSUPPORTED.err(format!("{} has no keys for encryption: upgrade it", self.place())),
            _ => error,
        })
    }

    /// Tells it of a new pool handle, which it will close if this process dies.
    ///
    /// # Errors
    /// `AGENT_COMM`.
    pub fn notify_connect(&self, system: &str, pool: Uuid, handle: Uuid) -> Result<()> {
        self.notify(Method::NotifyPoolConnect, system, pool, handle)
    }

    /// Tells it that a pool handle is closed.
    ///
    /// # Errors
    /// `AGENT_COMM`.
    pub fn notify_disconnect(&self, system: &str, pool: Uuid, handle: Uuid) -> Result<()> {
        self.notify(Method::NotifyPoolDisconnect, system, pool, handle)
    }

    /// Tells it that this process leaves the library; it closes what is still open.
    ///
    /// # Errors
    /// `AGENT_COMM`.
    pub fn notify_exit(&self) -> Result<()> {
        self.exchange(Method::NotifyExit, Vec::new()).map(drop)
    }

    /// Has it read the metrics that this process keeps in the shared memory with this key; the user that it runs as, who has to be able to.
    ///
    /// # Errors
    /// `AGENT_COMM`; `UNINIT`: it doesn't want any.
    pub(crate) fn register_metrics(&self, system: &str, key: i32) -> Result<u32> {
        let request = mgmt::ClientTelemetryReq { sys: system.to_owned(), jobid: job(), shm_key: key };
        let reply: mgmt::ClientTelemetryResp = self.call(Method::SetupClientTelem, &request)?;
        Error::from_status(reply.status, format_args!("registering metrics at {}", self.place()))?;
        u32::try_from(reply.agent_uid).map_err(|_| Der::PROTO.err(format!("{}: no user", self.place())))
    }

    fn notify(&self, method: Method, system: &str, pool: Uuid, handle: Uuid) -> Result<()> {
        let request = mgmt::PoolMonitorReq {
            sys: system.to_owned(),
            pool_uuid: pool.to_string(),
            pool_handle_uuid: handle.to_string(),
            jobid: job(),
            outlasts_agent: OUTLASTS_AGENT.load(Ordering::Relaxed),
        };
        self.exchange(method, request.encode_to_vec()).map(drop)
    }

    fn call<R: Message + Default>(&self, method: Method, request: &impl Message) -> Result<R> {
        let body = self.exchange(method, request.encode_to_vec())?;
        if let Some(Reason { rc, text }) = Reason::decode(body.as_slice()).ok().filter(|reason| reason.rc != 0) {
            return Err(Der::from_number(rc).unwrap_or(Der::MISC).err(format!("{}: {text}", self.place())));
        }
        R::decode(body.as_slice())
            .map_err(|error| Der::PROTO.err(format!("{}: malformed answer: {error}", self.place())))
    }

    fn exchange(&self, method: Method, body: Vec<u8>) -> Result<Vec<u8>> {
        let mut client = Client::connect(&self.socket).map_err(|error| match error.code() {
            Der::NO_PERM => error.or_remedy("open the runtime_dir of daos_agent to this user"),
            Der::EXCEEDS_PATH_LEN => error,
            Der::NONEXIST | Der::UNREACH => Der::AGENT_COMM.err(format!(
                "no daos_agent listens on {}; start it (`systemctl start daos_agent`), or name its directory in \
                 DAOS_AGENT_DRPC_DIR",
                self.socket.display()
            )),
            _ => Der::AGENT_COMM
                .err(format!("daos_agent can't be reached: {}; check DAOS_AGENT_DRPC_DIR", error.message())),
        })?;
        client.set_timeout(Some(self.timeout))?;
        tracing::debug!("{method:?} to the agent");
        let answer = client.call(method, body);
        tracing::debug!("answer to {method:?} from the agent");
        answer.map_err(|error| match error.code() {
            Der::UNREACH | Der::TIMEDOUT => Der::AGENT_COMM.err(error.message()),
            _ => error,
        })
    }

    fn place(&self) -> String {
        format!("daos_agent at {}", self.socket.display())
    }
}

/// What names this process's job: the variable that `DAOS_JOBID_ENV` names or `DAOS_JOBID`, else host and process.
pub(crate) fn job() -> String {
    let variable = std::env::var("DAOS_JOBID_ENV").unwrap_or_else(|_| "DAOS_JOBID".to_owned());
    std::env::var(variable).unwrap_or_else(|_| {
        let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
        format!("{}-{}", host.trim(), std::process::id())
    })
}
