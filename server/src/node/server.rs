//! [`Server`]: this host's engines, and its replica of the system database.
//!
//! The hosts that `mgmt_svc_replicas` names hold the database from the moment the storage of their engine 0 is formatted. One of them
//! leads, and the others ask it by gRPC.

use super::health::Health;
use crate::config::ServerConfig;
use crate::engine::instance::Instance;
use crate::system::System;
use crate::system::member::MemberState;
use crate::system::replica::Place;
use crate::system::replica::startup::History;
use crate::system::state::State;
use daos_common::{Der, Result};
use daos_proto::control::{Caller, Mgmt as MgmtClient, ask_mgmt};
use daos_proto::mgmt::EngineSecret;
use daos_proto::mgmt::engine_secret_req::Holder;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError, RwLock};
use std::time::Duration;
use tokio::sync::{Notify, watch};

/// Limit of one question to the management service.
const ATTEMPT: Duration = Duration::from_secs(10);
/// Most problems that stay unsaid while they repeat: a persistent failure is logged once in so many times.
pub(crate) const LOG_EVERY: u32 = 60;

/// The server of this host; see the module.
pub struct Server {
    /// What its engines know of their secret.
    pub(crate) secrets: Told,
    /// Its configuration.
    pub config: ServerConfig,
    /// Its engines, by number.
    pub instances: Vec<Arc<Instance>>,
    /// `host:port` by which others reach it; host 0.0.0.0 when it doesn't know.
    pub address: String,
    /// As which it calls other servers.
    pub caller: Caller,
    /// Whether this host has a replica of the system database.
    pub is_replica: bool,
    pub(crate) system: RwLock<Option<Arc<System>>>,
    pub(crate) health: Health,
    /// Woken when engines of this host may lack the current group map.
    pub(crate) group_wake: Notify,
    pub(crate) stopping: watch::Sender<bool>,
    pub(crate) event_sequence: Mutex<u64>,
}

impl Server {
    /// The system database, if the replica of this host leads.
    ///
    /// # Errors
    /// `NOTLEADER`; those of [`Server::replica`].
    pub fn system(&self) -> Result<Arc<System>> {
        let replica = self.replica()?;
        if replica.leads() {
            return Ok(replica);
        }
        let standing = replica.standing();
        Err(standing.failure.unwrap_or_else(|| match replica.leader() {
            Some(leader) => {
                Der::NOTLEADER.err(format!("{} doesn't lead the management service; ask {leader}", self.address))
            }
            None => Der::NOTLEADER.err("the management service has no leader at present; try again"),
        }))
    }

    /// The replica of the system database on this host, whoever leads.
    ///
    /// # Errors
    /// `NOTREPLICA` naming the hosts that have one; `NO_SERVICE` until the storage of engine 0 is formatted.
    pub fn replica(&self) -> Result<Arc<System>> {
        if !self.is_replica {
            let replicas = self.config.replicas.join(", ");
            return Err(Der::NOTREPLICA.err(format!("this host isn't a management service replica; ask {replicas}")));
        }
        let system = self.system.read().unwrap_or_else(PoisonError::into_inner);
        system.clone().ok_or_else(|| {
            let cause = match self.instances.first().map(|it| it.status()) {
                Some(status) if status.state == MemberState::Errored => format!("engine 0 has failed: {}", status.info),
                Some(status) if status.state == MemberState::AwaitFormat => {
                    "the storage of engine 0 isn't formatted; run `dmg storage format`".to_owned()
                }
                _ => "the storage of engine 0 hasn't been opened; try again".to_owned(),
            };
            Der::NO_SERVICE.err(format!("the management service isn't up yet: {cause}"))
        })
    }

    /// Opens the replica of the system database, if this host has one and it isn't open.
    ///
    /// # Errors
    /// Those of [`System::open`].
    pub fn open_system(&self, history: History) -> Result<()> {
        let Some(place) = self.is_replica.then(|| place_at(&self.config, self.address.clone(), &self.caller)).flatten()
        else {
            return Ok(());
        };
        let mut system = self.system.write().unwrap_or_else(PoisonError::into_inner);
        if system.is_none() {
            tracing::info!("system database in {}", place.dir.display());
            *system = Some(Arc::new(System::open(place, history)?));
        }
        Ok(())
    }

    /// Ends the replica of the system database, whose storage is to be formatted anew; `false`: there was none.
    pub(crate) fn close_system(&self) -> bool {
        let system = self.system.write().unwrap_or_else(PoisonError::into_inner).take();
        system.inspect(|system| system.close()).is_some()
    }

    /// Checks that a request is meant for this system.
    ///
    /// # Errors
    /// `CONTROL_INCOMPAT` naming both systems.
    pub(crate) fn check_name(&self, sys: &str) -> Result<()> {
        let own = &self.config.name;
        let asked = strip_version(sys);
        match asked.is_empty() || asked == own {
            true => Ok(()),
            false => Err(Der::CONTROL_INCOMPAT.err(format!(
                "the request is for system {asked:?}; this is system {own:?}: check `name` on both sides"
            ))),
        }
    }

    /// Checks that a request is meant for this system, and gives the current state of the database, whose replica here must lead.
    ///
    /// # Errors
    /// Those of [`Server::check_name`] and [`Server::system`].
    pub(crate) fn checked(&self, sys: &str) -> Result<Arc<State>> {
        self.check_name(sys)?;
        Ok(self.system()?.state())
    }

    /// Engine `index`.
    ///
    /// # Errors
    /// `NONEXIST` when the configuration has no such engine.
    pub fn instance(&self, index: u32) -> Result<&Arc<Instance>> {
        self.instances
            .get(index as usize)
            .ok_or_else(|| Der::NONEXIST.err(format!("engine {index} isn't in the configuration of {}", self.address)))
    }

    /// Whether an engine of this host is up, and not excluded: one that stands still has its process all the same.
    pub fn serves(&self, instance: &Instance) -> bool {
        let is_excluded = |rank: u32| {
            let state = self.system().map(|system| system.state());
            state.is_ok_and(|state| state.members.get(&rank).is_some_and(|member| !member.state.is_in_group()))
        };
        instance.is_joined() && !instance.status().rank.is_some_and(is_excluded)
    }

    /// An engine of this host that serves calls, one of `preferred` ranks if there is one.
    ///
    /// # Errors
    /// `NO_SERVICE` when none does.
    pub fn any_engine(&self, preferred: &[u32]) -> Result<&Arc<Instance>> {
        let joined = || self.instances.iter().filter(|instance| self.serves(instance));
        joined()
            .find(|instance| instance.status().rank.is_some_and(|rank| preferred.contains(&rank)))
            .or_else(|| joined().next())
            .ok_or_else(|| Der::NO_SERVICE.err("no engine of the management service's host is up; try again"))
    }

    /// Whether the replica of this host leads; waits while a leader is being elected.
    pub(crate) async fn leads(&self) -> bool {
        let Ok(replica) = self.replica() else { return false };
        replica.led().await;
        replica.leads()
    }

    /// Asks the leading replica of the management service.
    ///
    /// # Errors
    /// Those of [`ask_mgmt`].
    pub async fn ask_leader<T, F, Fut>(&self, ask: F) -> Result<T>
    where
        F: Fn(MgmtClient) -> Fut,
        Fut: Future<Output = Result<tonic::Response<T>, tonic::Status>>,
    {
        ask_mgmt(&self.config.replicas, &self.caller, ATTEMPT, ask).await
    }

    /// Says that an engine of this host may lack the group map.
    pub(crate) fn group_changed(&self) {
        self.group_wake.notify_one();
    }

    /// Waits for [`Server::group_changed`].
    pub(crate) async fn group_awaited(&self) {
        self.group_wake.notified().await;
    }

    /// Waits until the server is asked to stop.
    pub async fn stopped(&self) {
        let mut stopping = self.stopping.subscribe();
        let _ = stopping.wait_for(|stop| *stop).await;
    }
}

/// Older clients append `-x.y.z` to the system's name.
pub(crate) fn strip_version(sys: &str) -> &str {
    let Some((name, version)) = sys.rsplit_once('-') else { return sys };
    let mut parts = version.split('.');
    let three = (0..3).all(|_| parts.next().is_some_and(|part| part.parse::<u32>().is_ok()));
    match three && parts.next().is_none() {
        true => name,
        false => sys,
    }
}

pub(crate) fn place_at(config: &ServerConfig, address: String, caller: &Caller) -> Option<Place> {
    Some(Place {
        dir: config.database_dir()?,
        system: config.name.clone(),
        address,
        replicas: config.replicas.clone(),
        caller: caller.clone(),
    })
}

/// What each engine of this host was told last, by its index.
#[derive(Default)]
pub struct Told(pub(crate) tokio::sync::Mutex<BTreeMap<usize, (Holder, EngineSecret)>>);
