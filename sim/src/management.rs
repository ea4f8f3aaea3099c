//! The management service: `daos_server`'s own system database, replicated over the simulated network, with its own rules for joins and
//! RAS events. Its gRPC front and its orchestration of pool operations don't run here.

use daos_common::{Der, Result};
use daos_fabric::{MemoryNetwork, Request, Runtime};
use daos_proto::control::{Caller, Component};
use daos_server::system::System;
use daos_server::system::replica::Place;
use daos_server::system::replica::network::Link;
use daos_server::system::state::{Change, State};
use futures_util::future::{Either, LocalBoxFuture, select};
use std::cell::RefCell;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::rc::Rc;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// Name of the system.
pub const SYSTEM: &str = "simulated";

/// Between looks for a leader.
const RETRY: Duration = Duration::from_millis(50);

/// The replicas, by number; `None` while one is down. Other threads read their state.
pub struct Replicas(Mutex<Vec<Option<Arc<System>>>>);

impl Replicas {
    fn all(&self) -> MutexGuard<'_, Vec<Option<Arc<System>>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The newest state that a running replica has.
    pub fn state(&self) -> Arc<State> {
        let newest = self.all().iter().flatten().map(|system| system.state()).max_by_key(|state| state.version);
        newest.unwrap_or_else(|| Arc::new(State::new(SYSTEM)))
    }
}

/// The hosts of the management service. They have no engines.
pub struct Management {
    /// Their replicas.
    pub replicas: Arc<Replicas>,
    network: MemoryNetwork,
    directory: PathBuf,
    runtimes: RefCell<Vec<Option<Runtime>>>,
}

struct OverFabric(Runtime);

impl Link for OverFabric {
    fn send<'a>(&'a self, address: &'a str, body: Vec<u8>, timeout: Duration) -> LocalBoxFuture<'a, Result<Vec<u8>>> {
        Box::pin(async move {
            let endpoint = self.0.endpoint();
            let peer = endpoint.peer(&format!("memory://{address}"))?;
            Ok(endpoint.call(&peer, Request { opcode: 0, body, payload: &[], timeout }).await?.body().to_vec())
        })
    }
}

fn name(number: usize) -> String {
    format!("ms{number}")
}

impl Management {
    /// Starts so many replicas, with their files below `directory`.
    pub(crate) fn new(network: &MemoryNetwork, directory: &Path, count: usize) -> Result<Management> {
        let (replicas, runtimes) = (Arc::new(Replicas(Mutex::new(vec![None; count]))), RefCell::new(vec![None; count]));
        let management = Management { replicas, network: network.clone(), directory: directory.to_owned(), runtimes };
        (0..count).try_for_each(|number| management.start(number))?;
        Ok(management)
    }

    /// Starts a replica on what its files hold.
    ///
    /// # Errors
    /// `BUSY`: it runs; as [`System::load`].
    pub fn start(&self, number: usize) -> Result<()> {
        let runtime = Runtime::new(self.network.open(&name(number))?)?;
        let (system, runner) = System::load(Place {
            dir: self.directory.join(name(number)),
            system: SYSTEM.into(),
            address: name(number),
            replicas: (0..self.runtimes.borrow().len()).map(name).collect(),
            caller: Caller::insecure(Component::Server),
        })?;
        let system = Arc::new(system);
        runtime.spawn(runner.run(Rc::new(runtime.clone()), Rc::new(OverFabric(runtime.clone())))).detach();
        runtime.spawn(serve(runtime.clone(), system.clone())).detach();
        self.replicas.all()[number] = Some(system);
        self.runtimes.borrow_mut()[number] = Some(runtime);
        Ok(())
    }

    /// The directory of a replica.
    pub fn files(&self, number: usize) -> PathBuf {
        self.directory.join(name(number))
    }

    /// Kills a replica, if it runs.
    pub fn kill(&self, number: usize) {
        self.replicas.all()[number] = None;
        let _ = self.network.crash(&name(number));
        self.runtimes.borrow_mut()[number].take().inspect(Runtime::cancel_tasks);
    }

    /// The replica that leads.
    pub fn leader(&self) -> Option<usize> {
        self.replicas.all().iter().position(|system| system.as_ref().is_some_and(|system| system.leads()))
    }

    /// Whether all replicas run, and know of each other as voters.
    pub fn is_complete(&self) -> bool {
        let all = self.replicas.all();
        all.iter().all(|system| {
            system.as_ref().is_some_and(|system| system.standing().is_voter && system.standing().voters == all.len())
        })
    }

    /// Has the leader make the change that `decide` derives, as a `daos_server` would: it asks again until one leads.
    pub(crate) async fn commit(
        &self,
        clock: &Runtime,
        decide: impl Fn(&State) -> Result<Option<Change>>,
    ) -> Result<Arc<State>> {
        loop {
            let leader = self.leader().and_then(|number| self.replicas.all()[number].clone());
            if let Some(leader) = leader {
                match select(pin!(leader.commit(&decide)), pin!(clock.sleep(Duration::from_secs(10)))).await {
                    Either::Left((Err(error), _)) if matches!(error.code(), Der::NOTLEADER | Der::SHUTDOWN) => {}
                    Either::Left((outcome, _)) => return outcome,
                    Either::Right(_) => {}
                }
            }
            clock.sleep(RETRY).await;
        }
    }

    /// The runtimes of the replicas that run.
    pub(crate) fn runtimes(&self) -> Vec<Runtime> {
        self.runtimes.borrow().iter().flatten().cloned().collect()
    }
}

impl Drop for Management {
    fn drop(&mut self) {
        self.runtimes().iter().for_each(Runtime::cancel_tasks);
    }
}

/// Hands the messages of other replicas to this one.
async fn serve(runtime: Runtime, system: Arc<System>) {
    loop {
        let (incoming, system) = (runtime.endpoint().accept().await, system.clone());
        let answer = async move {
            match system.answer(incoming.message.body().to_vec()).await {
                Ok(answer) => incoming.reply(&answer, &[]),
                Err(error) => incoming.fail(&error),
            }
        };
        runtime.spawn(answer).detach();
    }
}
