//! [`Node`]: this engine's rank, its targets, and what all parts of the service thread use.

use super::conditions::Conditions;
use super::self_heal;
use super::server_client::ServerClient;
use super::service_disk::ServiceDisk;
use daos_common::{Der, Rank, Result};
use daos_datapath::dispatch::thread::TargetReady;
use daos_datapath::runtime::blocking::offload;
use daos_datapath::runtime::clock::Clock;
use daos_datapath::runtime::mailbox::Remote;
use daos_datapath::storage::directory::Storage;
use daos_datapath::storage::tier::Tiers;
use daos_datapath::telemetry::{Gauge, Metrics};
use daos_datapath::xstream::state::Target;
use daos_fabric::{RemoteWaker, Runtime, Trust};
use daos_proto::mgmt::EngineSecret;
use daos_vos::Durability;
use daos_wire::mgmt::{RankInfoReply, RankInfoRequest};
use futures_channel::oneshot;
use futures_util::future::join_all;
use std::cell::{Cell, RefCell};
use std::future::Future;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

/// This engine, as its service thread sees it.
pub struct Node {
    /// Its executor.
    pub runtime: Runtime,
    /// Wakes it.
    pub home: RemoteWaker,
    /// The engine's clock.
    pub clock: Arc<Clock>,
    /// The way to daos_server.
    pub server: ServerClient,
    /// Timeout of a request to another engine.
    pub timeout: Duration,
    /// Name of the system.
    pub system: String,
    /// What commits survive.
    pub durability: Durability,
    /// Changes with every start.
    pub incarnation: u64,
    /// Where metrics of pools go.
    pub pool_metrics: Metrics,
    /// What is wrong at present.
    pub conditions: Conditions,
    /// Why the last attempt to move a target to an added device has failed.
    pub(crate) move_failure: RefCell<Option<daos_common::Error>>,
    pub(crate) rank_gauge: Gauge,
    pub(crate) storage: Arc<Storage>,
    pub(crate) service_disk: Arc<dyn ServiceDisk>,
    pub(crate) tier: RefCell<Option<Arc<Tiers>>>,
    pub(crate) targets: RefCell<Vec<Remote<Target>>>,
    pub(crate) uris: RefCell<Vec<String>>,
    pub(crate) rank: Cell<Rank>,
    /// Clients are kept out: the system is being checked.
    pub(crate) closed: Cell<bool>,
    pub(crate) self_heal: self_heal::SelfHeal,
    pub(crate) stop: RefCell<Option<oneshot::Sender<Result<()>>>>,
}

impl Node {
    /// Gives the thread its targets, by index.
    pub fn set_targets(&self, targets: Vec<TargetReady>) {
        for target in targets {
            self.uris.borrow_mut().push(target.uri);
            self.targets.borrow_mut().push(target.remote);
        }
    }

    /// URIs of the contexts.
    pub fn uris(&self) -> Vec<String> {
        self.uris.borrow().clone()
    }

    /// The rank; [`Rank::NONE`] until daos_server has told it.
    pub fn rank(&self) -> Rank {
        self.rank.get()
    }

    /// Takes the rank that the system gave this engine.
    ///
    /// # Errors
    /// `ALREADY`: it has another one.
    pub fn set_rank(&self, rank: Rank) -> Result<()> {
        let known = self.rank.get();
        if known != Rank::NONE && known != rank {
            return Err(Der::ALREADY.err(format!("this engine is rank {known}, it cannot become rank {rank}")));
        }
        self.rank.set(rank);
        self.rank_gauge.set(u64::from(rank.0));
        Ok(())
    }

    /// Asks the thread to stop.
    pub fn stop(&self) {
        self.end(Ok(()));
    }

    /// Has the thread end with an outcome; an error ends the engine.
    pub(crate) fn end(&self, outcome: Result<()>) {
        if let Some(stop) = self.stop.borrow_mut().take() {
            let _ = stop.send(outcome);
        }
    }

    pub(crate) fn rank_info(&self, request: &RankInfoRequest) -> Result<RankInfoReply> {
        if !request.system.is_empty() && request.system != self.system {
            let message = format!("this engine belongs to system {:?}, not {:?}", self.system, request.system);
            return Err(Der::INVAL.err(message));
        }
        let context_uris = self.uris.borrow().clone();
        Ok(RankInfoReply {
            rank: self.rank.get(),
            incarnation: self.incarnation,
            context_uris,
            version: daos_wire::VERSION,
        })
    }

    /// The engine's directory.
    pub fn storage(&self) -> &Storage {
        &self.storage
    }
}

impl Node {
    /// Runs a job on every target.
    pub(crate) async fn on_targets<R, F, Fut>(&self, job: F) -> Vec<Result<R>>
    where
        R: Send + 'static,
        F: Fn(Rc<Target>) -> Fut + Clone + Send + 'static,
        Fut: Future<Output = Result<R>> + 'static,
    {
        let targets = self.targets.borrow().clone();
        join_all(targets.iter().map(|target| target.ask(&self.home, job.clone()))).await
    }

    /// Offloads work on the engine's directory.
    ///
    /// # Errors
    /// As [`offload`].
    pub(crate) async fn on_storage<T: Send + 'static>(
        &self,
        job: impl FnOnce(&Storage) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let storage = self.storage.clone();
        offload(&self.runtime, move || job(&storage)).await
    }
}

impl Node {
    /// Gives all contexts the secret, and tells them whether to insist on it.
    ///
    /// # Errors
    /// `INVAL`: it has another length than 0 or 32 bytes; `SHUTDOWN`: a target has ended.
    pub async fn set_secret(&self, given: EngineSecret) -> Result<()> {
        let wrong = |_| Der::INVAL.err(format!("the engines' secret has {} bytes instead of 32", given.secret.len()));
        let secret = (!given.secret.is_empty()).then(|| given.secret[..].try_into().map_err(wrong)).transpose()?;
        let trust = Trust { secret, is_enforced: given.enforced };
        self.runtime.endpoint().set_trust(trust);
        let targets = self.targets.borrow().clone();
        for target in targets {
            let set = move |target: Rc<Target>| async move {
                target.runtime.endpoint().set_trust(trust);
                Ok(())
            };
            target.ask(&self.home, set).await?;
        }
        Ok(())
    }
}

impl Node {
    /// Keeps clients out, or lets them in.
    pub fn keep_clients_out(&self, closed: bool) {
        self.closed.set(closed);
    }

    /// Whether clients are kept out.
    pub fn keeps_clients_out(&self) -> bool {
        self.closed.get()
    }
}
