//! [`Instance`]: the status of one engine of this host, what is wanted of it, and calls to it.

use crate::base::{reason, sys};
use crate::system::member::MemberState;
use daos_common::{Der, Error, Result};
use daos_proto::Message;
use daos_proto::drpc::{AsyncClient, Method};
use daos_proto::mgmt::{DaosResp, GroupUpdateReq, GroupUpdateResp};
use daos_proto::srv::NotifyReadyReq;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tokio::sync::{Mutex, Notify, mpsc, watch};

/// Limit of a call to an engine that answers from memory.
const SHORT_CALL: Duration = Duration::from_secs(60);
/// Limit of sending the group map, which is sent again: an engine that is stuck must not keep a newer one from the others.
const GROUP_CALL: Duration = Duration::from_secs(2);

/// How long a crash is reported.
pub(crate) const CRASH_MEMORY: Duration = Duration::from_secs(3600);

/// What is asked of an instance.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Wanted {
    /// The engine runs, and is restarted when it crashes.
    Run,
    /// The engine is stopped: SIGTERM first.
    Stop,
    /// The engine is stopped at once.
    Kill,
    /// The server ends: the engine is stopped and the task returns.
    Exit,
    /// The server ends: the engine is killed and the task returns.
    ExitNow,
}

impl Wanted {
    fn is_end(self) -> bool {
        matches!(self, Wanted::Exit | Wanted::ExitNow)
    }
}

/// What is known of an instance.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Status {
    /// Its state as far as this host knows.
    pub state: MemberState,
    /// The code of its last failure.
    pub failure: Option<Der>,
    /// Its rank, once it has one.
    pub rank: Option<u32>,
    /// Process id while it runs.
    pub pid: Option<u32>,
    /// The engine's dRPC socket, once it told.
    pub socket: Option<PathBuf>,
    /// Of its last start, once it told.
    pub incarnation: u64,
    /// Why it is in this state.
    pub info: String,
}

/// One engine of this host.
pub struct Instance {
    /// Its number in the configuration.
    pub index: usize,
    pub(crate) status: watch::Sender<Status>,
    pub(crate) wanted: watch::Sender<Wanted>,
    /// Woken when the storage was formatted.
    pub(crate) formatted: Notify,
    /// The engine is to run for a check of the system.
    pub(crate) for_check: AtomicBool,
    /// The engine is to take the place of the rank that had its addresses.
    replaces: AtomicBool,
    /// When it has lately ended unasked, and why.
    pub(crate) crashes: watch::Sender<Vec<(Instant, String)>>,
    ready_in: mpsc::Sender<NotifyReadyReq>,
    pub(crate) ready_out: Mutex<mpsc::Receiver<NotifyReadyReq>>,
}

impl Instance {
    /// Engine number `index`; nothing is started yet.
    pub fn new(index: usize) -> Instance {
        let (ready_in, ready_out) = mpsc::channel(4);
        let status = Status {
            state: MemberState::Unknown,
            failure: None,
            rank: None,
            pid: None,
            socket: None,
            incarnation: 0,
            info: String::new(),
        };
        Instance {
            index,
            status: watch::Sender::new(status),
            wanted: watch::Sender::new(Wanted::Run),
            formatted: Notify::new(),
            for_check: AtomicBool::new(false),
            replaces: AtomicBool::new(false),
            crashes: watch::Sender::default(),
            ready_in,
            ready_out: Mutex::new(ready_out),
        }
    }

    /// What is known of it now.
    pub fn status(&self) -> Status {
        self.status.borrow().clone()
    }

    /// Follows what is known of it.
    pub fn watch(&self) -> watch::Receiver<Status> {
        self.status.subscribe()
    }

    /// Asks for something; the task acts on it.
    pub fn want(&self, wanted: Wanted) {
        self.wanted.send_if_modified(|current| {
            let changes = *current != wanted && !current.is_end();
            if changes {
                *current = wanted;
            }
            changes
        });
    }

    /// Asks for the engine to run, also when it failed for good before, or waits for its automatic restart.
    pub fn start(&self) {
        self.set(|status| {
            if matches!(status.state, MemberState::Errored | MemberState::Stopped) {
                status.state = MemberState::Starting;
                status.info.clear();
            }
        });
        self.want(Wanted::Run);
        // It may have been wanted all along.
        self.wanted.send_modify(|_| ());
    }

    /// Kills the engine's process. The supervisor takes it as a crash.
    pub(crate) fn fence(&self) {
        if let Some(pid) = self.status().pid {
            sys::signal(pid, libc::SIGKILL);
        }
    }

    /// Has the engine reopen its log. One that is starting is told when it is ready: before that, the signal might end it.
    pub fn reopen_log(&self) {
        let mut status = self.watch();
        tokio::spawn(async move {
            let settled = status.wait_for(|status| status.pid.is_none() || status.socket.is_some()).await;
            if let Some(pid) = settled.ok().and_then(|status| status.pid) {
                sys::signal(pid, libc::SIGHUP);
            }
        });
    }

    /// Has the engine run for a check of the system, or to serve clients, from its next start on.
    pub fn run_for_check(&self, for_check: bool) {
        self.for_check.store(for_check, Ordering::Relaxed);
    }

    /// Has the engine take the place of the rank that had its addresses when it joins next, or not.
    pub fn replace(&self, replaces: bool) {
        self.replaces.store(replaces, Ordering::Relaxed);
    }

    /// Whether it is to.
    pub fn replaces(&self) -> bool {
        self.replaces.load(Ordering::Relaxed)
    }

    /// Notes that the engine has ended unasked.
    pub(crate) fn note_crash(&self, reason: &Error) {
        self.crashes.send_modify(|crashes| {
            crashes.retain(|(at, _)| at.elapsed() < CRASH_MEMORY);
            crashes.push((Instant::now(), reason.message().to_owned()));
        });
    }

    /// Forgets the rank: the storage has been formatted anew.
    pub fn forget(&self) {
        self.set(|status| status.rank = None);
    }

    /// Says that the storage has been formatted.
    pub fn storage_formatted(&self) {
        self.formatted.notify_one();
    }

    /// Hands the engine's NOTIFY_READY to the task. One that comes again, its answer lost, changes nothing.
    ///
    /// # Errors
    /// `ALREADY` when the engine has told before, and otherwise; `BUSY` when it sends more of them than can be handled.
    pub fn notify_ready(&self, request: NotifyReadyReq) -> Result<()> {
        let status = self.status();
        if status.state != MemberState::Starting {
            return match status.incarnation == request.incarnation {
                true => Ok(()),
                false => Err(Der::ALREADY.err(format!("engine {} isn't starting", self.index))),
            };
        }
        self.ready_in
            .try_send(request)
            .map_err(|_| Der::BUSY.err(format!("engine {} sent NOTIFY_READY too often", self.index)))
    }

    pub(crate) fn set(&self, change: impl FnOnce(&mut Status)) {
        self.status.send_modify(change);
    }

    pub(crate) fn set_state(&self, state: MemberState, info: impl Into<String>) {
        let info = info.into();
        self.set(|status| {
            status.state = state;
            status.info = info;
        });
    }

    /// Whether the engine answers calls.
    pub fn is_joined(&self) -> bool {
        self.status.borrow().state == MemberState::Joined
    }

    /// Calls the engine by dRPC.
    ///
    /// # Errors
    /// `NO_SERVICE` when it isn't up, `TIMEDOUT`, and those of [`AsyncClient::call_message`].
    pub async fn call<R: Message + Default>(
        &self,
        method: Method,
        request: &impl Message,
        limit: Duration,
    ) -> Result<R> {
        let answer = self.call_encoded(method, request.encode_to_vec(), limit).await?;
        reason::note(&answer);
        R::decode(answer.as_slice())
            .map_err(|error| Der::PROTO.err(format!("engine {}: its answer to {method}: {error}", self.index)))
    }

    /// As [`Instance::call`], with encoded bodies.
    ///
    /// # Errors
    /// As [`Instance::call`].
    pub(crate) async fn call_encoded(&self, method: Method, body: Vec<u8>, limit: Duration) -> Result<Vec<u8>> {
        let Some(socket) = self.status.borrow().socket.clone() else {
            return Err(Der::NO_SERVICE.err(format!("engine {} of this host isn't running", self.index)));
        };
        let call = async { AsyncClient::connect(socket)?.call(method, body).await };
        match tokio::time::timeout(limit, call).await {
            // Its socket is gone, or closed, or its listener has no service thread left to ask.
            Ok(Err(error)) if matches!(error.code(), Der::NONEXIST | Der::UNREACH | Der::MISC) => Err(Der::UNREACH
                .err(format!(
                    "engine {} has ended before it answered {method}; see `dmg system query`, and try again",
                    self.index
                ))),
            Ok(result) => result,
            Err(_) => Err(Der::TIMEDOUT.err(format!(
                "engine {} didn't answer {method} within {} s",
                self.index,
                limit.as_secs()
            ))),
        }
    }

    /// A call whose answer is only a status.
    ///
    /// # Errors
    /// As [`Instance::call`], and the status when it isn't 0.
    pub async fn command(&self, method: Method, request: &impl Message) -> Result<()> {
        let response: DaosResp = self.call(method, request, SHORT_CALL).await?;
        Error::from_status(response.status, format!("{method} on engine {}", self.index))
    }

    /// Sends the group map.
    ///
    /// # Errors
    /// As [`Instance::command`].
    pub async fn group_update(&self, request: &GroupUpdateReq) -> Result<()> {
        let response: GroupUpdateResp = self.call(Method::GroupUpdate, request, GROUP_CALL).await?;
        Error::from_status(response.status, format!("{} on engine {}", Method::GroupUpdate, self.index))
    }
}
