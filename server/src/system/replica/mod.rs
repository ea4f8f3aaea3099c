//! A replica of the system database: Raft (`daos_raft`) over [`files`]. Its futures can't change threads, so others talk to it by
//! [`Request`]s and read what it publishes.
//!
//! The first of `mgmt_svc_replicas` founds the database, unless another one has it already. The leader adds the others as soon as they
//! answer, which they do once their storage is formatted, and two at a time. One whose storage was formatted anew comes back under
//! another number, in place of the old.

pub mod files;
pub(crate) mod hosted;
mod log;
mod machine;
pub mod network;
#[cfg(test)]
mod tests;
pub mod types;

use super::state::State;
use daos_common::{Der, Error, Result};
use daos_proto::control::Caller;
use daos_raft::{Executor, LogContent, Node, Settings};
use files::{Content, Database, Files};
use futures_util::StreamExt;
use futures_util::future::{LocalBoxFuture, join_all};
use futures_util::stream::FuturesUnordered;
use log::Log;
use machine::Machine;
use network::{Envelope, Link, Message, Network, Presence};
use openraft::BasicNode;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{mpsc, oneshot, watch};
use types::{Proposal, Types};

const SETTINGS: Settings = Settings {
    heartbeat_ms: 500,
    election_ms: (1000, 2000),
    missed_heartbeats: 3,
    snapshot_entries: 128,
    kept_entries: 32,
};
/// Leader lease: so long after a quorum has answered, a leader serves reads without asking. Shorter than an election takes.
const LEASE: Duration = Duration::from_millis(1500);
/// The same for the only replica: nobody else can lead.
const ALONE: Duration = Duration::from_secs(3600);
/// Between renewals of the lease.
const RENEWAL: Duration = Duration::from_millis(SETTINGS.heartbeat_ms / 2);
/// How long a replica that is asked who it is may take.
const HELLO: Duration = Duration::from_secs(2);
/// How often a leader looks for replicas to add.
const TAKE_IN: Duration = Duration::from_secs(1);
/// How long a new replica may take to catch up.
const CATCH_UP: Duration = Duration::from_secs(60);
/// How long a leader waits for a quorum.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(10);

/// Where a replica is, and which.
#[derive(Clone, Debug)]
pub struct Place {
    /// The directory.
    pub dir: PathBuf,
    /// Name of the system.
    pub system: String,
    /// `host:port` of this one.
    pub address: String,
    /// All that there are to be, in the order of the configuration.
    pub replicas: Vec<String>,
    /// As which it calls the others.
    pub caller: Caller,
}

impl Place {
    /// The addresses of the others.
    pub fn others(&self) -> impl Iterator<Item = &String> {
        self.replicas.iter().filter(|address| **address != self.address)
    }
}

/// How a replica stands among the others.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Standing {
    /// Address of the leader, if one is known.
    pub leader: Option<String>,
    /// This one leads, has all that was ever promised, and needs to ask nobody until then.
    pub leads_until: Option<Instant>,
    /// Whether it has ever heard of a leader since it was started: what it has isn't just what was on the disk.
    pub was_led: bool,
    /// Number of replicas that it knows of and that count.
    pub voters: usize,
    /// Why it is out of service.
    pub failure: Option<Error>,
}

/// What others want of a replica.
pub enum Request {
    /// A change; answered with whether it took effect.
    Propose(Proposal, oneshot::Sender<Result<bool>>),
    /// Does it lead now?
    Confirm(oneshot::Sender<Result<()>>),
    /// Which of the others don't answer?
    Down(oneshot::Sender<Result<Vec<String>>>),
    /// A message of another replica.
    Answer(Vec<u8>, oneshot::Sender<Result<Vec<u8>>>),
}

/// A replica that has been loaded and is yet to run.
pub struct Runner {
    pub(super) place: Place,
    pub(super) requests: mpsc::Receiver<Request>,
    pub(super) state: watch::Sender<Arc<State>>,
    pub(super) standing: watch::Sender<Standing>,
    pub(super) content: Option<Content>,
}

impl Runner {
    /// Runs it until its [`crate::system::System`] is dropped, or it fails. It may be dropped at any point, as it may be killed.
    pub async fn run(mut self, executor: Rc<dyn Executor>, link: Rc<dyn Link>) {
        if let Err(error) = self.try_run(executor, link).await {
            tracing::error!("system database: {error}");
            self.standing.send_modify(|standing| standing.failure = Some(error));
        }
    }

    async fn try_run(&mut self, executor: Rc<dyn Executor>, link: Rc<dyn Link>) -> Result<()> {
        let (files, place) = (Files::new(&self.place.dir)?, &self.place);
        let mut content = match self.content.take() {
            Some(content) => content,
            None => begin(&files, place, Network { link: link.clone(), log: None }).await?,
        };
        loop {
            let Content { image, start, entries } = content;
            let (id, logged) = (start.replica, LogContent { vote: start.vote, purged: start.purged, entries });
            let log = Log::open(&files, start)?;
            let machine = Machine::open(&files, &log, image, self.state.clone());
            let network = Network { link: link.clone(), log: Some(log.clone()) };
            let raft = Node::start(
                (id, SETTINGS),
                (executor.clone(), rand::random()),
                (log.clone(), logged),
                machine,
                network.clone(),
            );
            let raft = raft.await.map_err(|error| error.at("system database"))?;
            let replica = Replica { id, place, raft, executor: &*executor, log, network, standing: &self.standing };
            let newer = replica.serve(&mut self.requests).await;
            replica.raft.stop().await;
            let Some(newer) = newer else { return Ok(()) };
            tracing::warn!("the system database was recovered elsewhere: what this replica has is replaced");
            content = files.clear(Some(newer))?;
            self.state.send_replace(Arc::new(State::new(&place.system)));
        }
    }
}

/// Makes the replica of a directory the only one of its database, when others are lost for good. It goes on from all that it has:
/// more than had been agreed on, perhaps, and less than others had. Those that come back are filled from it.
///
/// # Errors
/// `NONEXIST`: there is none; `DF_INVAL`: damaged; what the file system says.
pub fn recover(place: &Place) -> Result<Content> {
    let files = Files::new(&place.dir)?;
    let content = files.load(&place.address)?;
    let Some(Content { image: Some(image), entries, .. }) = content else {
        return Err(Der::NONEXIST.err(format!("{} has no system database", place.dir.display())));
    };
    let database = Database { recoveries: image.database.recoveries + 1, ..image.database };
    let (mut applied, mut state) = machine::unpack(image);
    let newer = entries.into_values().filter(|entry| Some(entry.log_id) > applied.log).collect();
    machine::apply(&mut applied, &mut state, newer);
    files.found(&place.address, database, Arc::unwrap_or_clone(state), applied.log)
}

/// A first start: the first of the replicas founds the database, unless another one has it.
async fn begin(files: &Files, place: &Place, network: Network) -> Result<Content> {
    if place.replicas.first() != Some(&place.address) {
        return files.clear(None);
    }
    let asked = place.others().map(|address| network.hello(address, HELLO));
    let mut present = join_all(asked).await.into_iter().flatten();
    if present.any(|other| other.database.is_some()) {
        tracing::info!("other replicas have the system database: they fill this one");
        return files.clear(None);
    }
    let database = Database { id: uuid::Uuid::new_v4(), recoveries: 0 };
    files.found(&place.address, database, State::new(&place.system), None)
}

struct Replica<'a> {
    id: u64,
    place: &'a Place,
    raft: Rc<Node<Types>>,
    executor: &'a dyn Executor,
    log: Log,
    network: Network,
    standing: &'a watch::Sender<Standing>,
}

impl Replica<'_> {
    /// Serves until nobody wants it any more, or the database was recovered elsewhere: that one.
    async fn serve(&self, requests: &mut mpsc::Receiver<Request>) -> Option<Database> {
        let (overtaken, mut newer) = mpsc::channel(1);
        let mut duties = FuturesUnordered::<LocalBoxFuture<()>>::new();
        duties.push(Box::pin(self.watch()));
        duties.push(Box::pin(self.take_in_others()));
        loop {
            let request = tokio::select! {
                biased;
                Some(database) = newer.recv() => return Some(database),
                Some(()) = duties.next() => continue,
                request = requests.recv() => request?,
            };
            let overtaken = overtaken.clone();
            // None waits for another. A caller may have stopped waiting.
            duties.push(Box::pin(async move {
                match request {
                    Request::Propose(proposal, answer) => drop(answer.send(self.propose(proposal).await)),
                    Request::Confirm(answer) => drop(answer.send(self.confirm().await)),
                    Request::Down(answer) => drop(answer.send(Ok(self.down().await))),
                    Request::Answer(json, answer) => drop(answer.send(self.answer(&json, overtaken).await)),
                }
            }));
        }
    }

    async fn propose(&self, proposal: Proposal) -> Result<bool> {
        let outcome = self.raft.within(QUORUM_TIMEOUT, async { self.raft.propose(proposal)?.await }).await;
        let outcome = outcome.ok_or_else(|| Der::NOTLEADER.err("most replicas of the system database don't answer"))?;
        outcome.map_err(|error| if error.code() == Der::NOTLEADER { not_leader() } else { error.at("system database") })
    }

    async fn confirm(&self) -> Result<()> {
        self.raft.within(QUORUM_TIMEOUT, self.raft.confirm()).await.and_then(Result::ok).ok_or_else(not_leader)
    }

    async fn down(&self) -> Vec<String> {
        let others = self.place.others().map(|address| async move {
            let answer = self.network.hello(address, HELLO).await;
            answer.is_err().then(|| address.clone())
        });
        join_all(others).await.into_iter().flatten().collect()
    }

    /// Answers a message of another replica.
    async fn answer(&self, json: &[u8], overtaken: mpsc::Sender<Database>) -> Result<Vec<u8>> {
        let wrong = |error: serde_json::Error| Der::PROTO.err(format!("message of another replica: {error}"));
        let Envelope { database, to, message } = serde_json::from_slice(json).map_err(wrong)?;
        let is_hello = matches!(message, Message::Hello);
        match (self.log.database(), database) {
            (Some(ours), Some(theirs)) if ours.id == theirs.id && ours.recoveries < theirs.recoveries => {
                // Full: it is known already.
                let _ = overtaken.try_send(theirs);
                return Err(Der::AGAIN.err("this replica makes a new start"));
            }
            (ours, theirs) if is_hello || ours == theirs => {}
            (None, Some(theirs)) => self.log.adopt(theirs)?,
            (Some(ours), Some(theirs)) if ours.id != theirs.id => {
                return Err(Der::DF_INVAL.err(format!(
                    "{} has the database of another system of that name: format its storage anew if that one isn't needed",
                    self.place.address
                )));
            }
            _ => return Err(Der::STALE.err("the database was recovered since without the sender")),
        }
        if to.is_some_and(|to| to != self.id) {
            let place = &self.place.address;
            return Err(
                Der::UNREACH.err(format!("{place}: the storage of the replica that was here was formatted anew"))
            );
        }
        match message {
            Message::Hello => {
                let misses_leader = self.raft.misses_leader();
                serde_json::to_vec(&Presence { replica: self.id, database: self.log.database(), misses_leader })
            }
            message => serde_json::to_vec(&self.raft.receive(message).await?),
        }
        .map_err(wrong)
    }

    /// The addresses of the voters.
    fn voters(&self) -> BTreeMap<u64, String> {
        self.raft.voters().into_iter().map(|(id, node)| (id, node.addr)).collect()
    }

    /// Publishes how this replica stands.
    async fn watch(&self) {
        let mut metrics = self.raft.raft().server_metrics();
        // The term in which it leads and has what former leaders promised.
        let mut caught_up = None;
        loop {
            let (term, leader, leads) = {
                let metrics = metrics.borrow_and_update();
                (metrics.vote.leader_id.term, metrics.current_leader, metrics.state.is_leader())
            };
            if leads && caught_up != Some(term) {
                // Entries that aren't agreed on yet may be in the log. This comes behind them.
                let last = Proposal { base: 0, change: None };
                caught_up = self.propose(last).await.is_ok().then_some(term);
            }
            let asked = self.executor.now();
            let leads = leads && caught_up == Some(term) && self.confirm().await.is_ok();
            let leader = match leader {
                Some(id) if id == self.id => Some(self.place.address.clone()).filter(|_| leads),
                Some(id) => self.voters().get(&id).cloned().filter(|_| !self.raft.misses_leader()),
                None => None,
            };
            let failure =
                self.raft.failure().map(|why| Der::IO.err(format!("the system database is out of service: {why}")));
            let voters = self.voters().len();
            let lease = if voters == 1 { ALONE } else { LEASE };
            self.publish(Standing {
                leader,
                leads_until: leads.then(|| asked + lease),
                was_led: false,
                voters,
                failure,
            });
            if let Some(Err(_)) = self.raft.within(RENEWAL, metrics.changed()).await {
                return;
            }
        }
    }

    fn publish(&self, new: Standing) {
        self.standing.send_modify(|standing| {
            match &new.leader {
                leader if *leader == standing.leader => {}
                Some(leader) => tracing::info!("the management service is led by {leader}"),
                None => tracing::info!("the management service has no leader"),
            }
            if let Some(failure) = new.failure.as_ref().filter(|_| standing.failure.is_none()) {
                tracing::error!("{failure}");
            }
            *standing = Standing { was_led: standing.was_led || new.leader.is_some(), ..new };
        });
    }

    /// While it leads: makes voters of replicas that have come up.
    async fn take_in_others(&self) {
        let mut said = None;
        loop {
            self.executor.sleep(TAKE_IN).await;
            if !self.raft.is_leader() {
                continue;
            }
            match self.take_in_present().await {
                Err(error) if said.as_ref() != Some(&error) => {
                    tracing::warn!("the system database gets no new replicas yet: {error}");
                    said = Some(error);
                }
                _ => {}
            }
        }
    }

    /// Their number stays odd: a second one alone would only be one more that must not fail.
    async fn take_in_present(&self) -> Result<()> {
        self.raft.finish_change().await?;
        let (mut voters, mut ready) = (self.voters(), Vec::new());
        for address in self.place.others() {
            let Ok(other) = self.network.hello(address, HELLO).await else { continue };
            if !voters.contains_key(&other.replica) {
                self.add_learner(&other, address).await.map_err(|error| error.at(address))?;
                ready.push((other.replica, address));
            }
        }
        for (replica, address) in &ready {
            // Whoever had this address before has lost its storage.
            voters.retain(|_, known| known != *address);
            voters.insert(*replica, (*address).clone());
        }
        if voters.len().is_multiple_of(2)
            && let Some((left_out, _)) = ready.pop()
        {
            voters.remove(&left_out);
        }
        if ready.is_empty() {
            return Ok(());
        }
        self.raft.change_voters(voters.keys().copied().collect()).await?;
        let addresses: Vec<&str> = voters.values().map(String::as_str).collect();
        tracing::info!("the system database has the replicas {}", addresses.join(", "));
        Ok(())
    }

    /// Gives a new replica all there is, before it counts.
    async fn add_learner(&self, other: &Presence, address: &str) -> Result<()> {
        let (ours, theirs) = (self.log.database().map(|it| it.id), other.database.map(|it| it.id));
        if theirs.is_some() && theirs != ours {
            return Err(Der::DF_INVAL.err("it has the database of another system"));
        }
        if self.raft.members().membership().get_node(&other.replica).is_some() {
            return Ok(());
        }
        let added = self.raft.within(CATCH_UP, self.raft.add_learner(other.replica, BasicNode::new(address))).await;
        added.ok_or_else(|| Der::TIMEDOUT.err(format!("it didn't catch up within {CATCH_UP:?}")))?
    }
}

fn not_leader() -> Error {
    Der::NOTLEADER.err("this replica of the system database doesn't lead")
}
