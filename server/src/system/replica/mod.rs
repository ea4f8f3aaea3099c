//! A replica of the system database: Raft (`daos_raft`) over [`files`]. Its futures can't change threads, so others talk to it by
//! [`Request`]s and read what it publishes.
//!
//! The first of `mgmt_svc_replicas` founds the database, unless another one has it already. The leader adds the others as soon as they
//! answer, which they do once their storage is formatted, and two at a time. One whose storage was formatted anew comes back under
//! another number, in place of the old; a new host takes the place of one that is no longer configured. One whose disk fails or hangs leaves service, and tries again each second ([`startup`]).

pub(crate) mod disk;
pub mod files;
pub(crate) mod hosted;
mod log;
mod machine;
pub mod network;
pub mod startup;
#[cfg(test)]
mod tests;
pub mod types;

use super::state::State;
use daos_common::{Der, Error, Result};
use daos_proto::control::Caller;
use daos_raft::{Executor, LogContent, Node, Settings};
use disk::Disk;
use files::{Content, Database, Files, Image};
use futures_util::StreamExt;
use futures_util::future::{LocalBoxFuture, join_all};
use futures_util::stream::FuturesUnordered;
use log::{Log, Reach};
use machine::Machine;
use network::{Envelope, HELLO, Link, Message, Network, Presence};
use openraft::BasicNode;
use openraft::rt::WatchReceiver;
use startup::{History, Startup};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{mpsc, oneshot, watch};
use types::{Proposal, Types};

const SETTINGS: Settings = Settings {
    heartbeat_ms: 750,
    election_ms: (1000, 2000),
    silence_ms: 1500,
    retry_ms: 500,
    snapshot_entries: 128,
    kept_entries: 32,
};
/// Leader lease: so long after a quorum has answered, a leader serves reads without asking. Shorter than an election takes.
const LEASE: Duration = Duration::from_millis(1500);
/// The same for the only replica: nobody else can lead.
const ALONE: Duration = Duration::from_secs(3600);
/// Between renewals of the lease.
const RENEWAL: Duration = Duration::from_millis(SETTINGS.retry_ms / 2);
/// Between checks of the disk, and between attempts to return to service.
const DISK_CHECK: Duration = Duration::from_secs(1);
/// Checks for which one write may last. Then the replica leaves service, so that another can lead.
const HUNG_CHECKS: u32 = 10;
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
    /// Whether it is one of them.
    pub is_voter: bool,
    /// Whether the database was ever restored or recovered, and so may lack changes.
    pub was_recovered: bool,
    /// Why it is out of service.
    pub failure: Option<Error>,
}

/// What others want of a replica.
pub enum Request {
    /// A change; answered with whether it took effect.
    Propose(Proposal, oneshot::Sender<Result<bool>>),
    /// Does it lead now?
    Confirm(oneshot::Sender<Result<()>>),
    /// All that is committed, if it leads.
    Backup(oneshot::Sender<Result<Image>>),
    /// Which of the others don't answer?
    Down(oneshot::Sender<Result<Vec<String>>>),
    /// A message of another replica.
    Answer(Vec<u8>, oneshot::Sender<Result<Vec<u8>>>),
}

impl Request {
    /// Answers for a replica that is out of service.
    fn refuse(self, failure: Error) {
        match self {
            Request::Propose(_, answer) => drop(answer.send(Err(failure))),
            Request::Confirm(answer) => drop(answer.send(Err(failure))),
            Request::Backup(answer) => drop(answer.send(Err(failure))),
            Request::Down(answer) => drop(answer.send(Err(failure))),
            // By this code, a leader pauses between its attempts.
            Request::Answer(_, answer) => drop(answer.send(Err(Der::UNREACH.err(failure.message().to_owned())))),
        }
    }
}

/// Why a replica stops serving.
enum End {
    Closed,
    Failed,
    /// The database was recovered elsewhere.
    Overtaken(Database),
}

/// A replica that is yet to run.
pub struct Runner {
    pub(super) place: Place,
    pub(super) requests: mpsc::Receiver<Request>,
    pub(super) state: watch::Sender<Arc<State>>,
    pub(super) standing: watch::Sender<Standing>,
    pub(super) disk: Disk,
    pub(super) history: History,
}

impl Runner {
    /// Runs it until its [`crate::system::System`] is dropped. It may be dropped at any point, as it may be killed.
    pub async fn run(mut self, executor: Rc<dyn Executor>, link: Rc<dyn Link>) {
        loop {
            match self.run_once(&executor, &link).await {
                Ok(End::Closed) => return,
                Ok(End::Failed) => self.history = History::Failed,
                Ok(End::Overtaken(newer)) => {
                    tracing::warn!("the system database was recovered elsewhere: what this replica has is replaced");
                    self.history = History::Overtaken(newer);
                }
                Err(error) => fail(&self.standing, &error),
            }
        }
    }

    async fn run_once(&mut self, executor: &Rc<dyn Executor>, link: &Rc<dyn Link>) -> Result<End> {
        let (place, failure) = (&self.place, self.standing.borrow().failure.clone());
        let startup = Startup { place, disk: &self.disk, network: Network { link: link.clone(), log: None } };
        let (store, Content { image, start, entries }) = match failure {
            None => startup.open(self.history).await?,
            Some(failure) => {
                let refusing = async {
                    while let Some(request) = self.requests.recv().await {
                        request.refuse(failure.clone());
                    }
                };
                let retry = async {
                    executor.sleep(DISK_CHECK).await;
                    startup.open(self.history).await
                };
                tokio::select! {
                    biased;
                    opened = retry => opened?,
                    () = refusing => return Ok(End::Closed),
                }
            }
        };
        if image.is_none() {
            self.state.send_replace(Arc::new(State::new(&place.system)));
        }
        let (id, logged) = (start.replica, LogContent { vote: start.vote, purged: start.purged, entries });
        let log = Log::new(self.disk.clone(), store);
        let machine = Machine::open(&log, image, self.state.clone());
        let network = Network { link: link.clone(), log: Some(log.clone()) };
        let raft = Node::start(
            (id, SETTINGS),
            (executor.clone(), rand::random()),
            (log.clone(), logged),
            machine.clone(),
            network.clone(),
        );
        let raft = raft.await?;
        let replica =
            Replica { id, place, raft, executor: &**executor, log, machine, network, standing: &self.standing };
        let end = replica.serve(&mut self.requests).await;
        replica.raft.stop().await;
        Ok(end)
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

struct Replica<'a> {
    id: u64,
    place: &'a Place,
    raft: Rc<Node<Types, Machine>>,
    executor: &'a dyn Executor,
    log: Log,
    machine: Machine,
    network: Network,
    standing: &'a watch::Sender<Standing>,
}

impl Drop for Replica<'_> {
    fn drop(&mut self) {
        // It fails only for a replica that has nothing to write.
        let _ = self.machine.store_batch();
    }
}

impl Replica<'_> {
    /// Serves until nobody wants it any more, it fails, or the database was recovered elsewhere.
    async fn serve(&self, requests: &mut mpsc::Receiver<Request>) -> End {
        let (overtaken, mut newer) = mpsc::channel(1);
        let mut duties = FuturesUnordered::<LocalBoxFuture<()>>::new();
        duties.push(Box::pin(self.watch()));
        duties.push(Box::pin(self.take_in_others()));
        let mut failure = std::pin::pin!(self.watch_disk());
        loop {
            let request = tokio::select! {
                biased;
                Some(database) = newer.recv() => return End::Overtaken(database),
                error = &mut failure => {
                    // Before the requests in progress are dropped, whose callers then look for the reason.
                    fail(self.standing, &error);
                    return End::Failed;
                }
                Some(()) = duties.next() => continue,
                request = requests.recv() => request,
            };
            let Some(request) = request else { return End::Closed };
            let overtaken = overtaken.clone();
            // None waits for another. A caller may have stopped waiting.
            duties.push(Box::pin(async move {
                match request {
                    Request::Propose(proposal, answer) => drop(answer.send(self.propose(proposal).await)),
                    Request::Confirm(answer) => drop(answer.send(self.settle().await)),
                    Request::Backup(answer) => drop(answer.send(self.backup().await)),
                    Request::Down(answer) => drop(answer.send(Ok(self.down().await))),
                    Request::Answer(json, answer) => drop(answer.send(self.answer(&json, overtaken).await)),
                }
            }));
        }
    }

    /// Runs until the disk fails or hangs, or Raft ends.
    async fn watch_disk(&self) -> Error {
        let (mut write, mut checks) = (None, 0);
        loop {
            let failure = self.raft.within(DISK_CHECK, self.log.failed()).await;
            let failure = failure.or_else(|| self.raft.failure().map(|why| Der::IO.err(why)));
            if let Some(error) = failure.or_else(|| self.machine.store_batch().err()) {
                return error;
            }
            let before = std::mem::replace(&mut write, self.log.in_progress());
            checks = if write.is_some() && write == before { checks + 1 } else { 0 };
            // The only replica makes way for nobody, and only has to tell.
            if checks >= HUNG_CHECKS * if self.voters().len() == 1 { 2 } else { 1 } {
                return Der::TIMEDOUT.err(format!("a write to {} hangs", self.place.dir.display()));
            }
        }
    }

    /// Makes sure that it leads, and that all committed changes are published.
    async fn settle(&self) -> Result<()> {
        self.confirm().await?;
        self.flushed().await
    }

    async fn backup(&self) -> Result<Image> {
        self.confirm().await?;
        let image = self.machine.image()?;
        self.flushed().await.map(|()| image)
    }

    async fn flushed(&self) -> Result<()> {
        self.log.flushed().await.map_err(|error| out_of_service(&error))
    }

    async fn propose(&self, proposal: Proposal) -> Result<bool> {
        let outcome = self.raft.within(QUORUM_TIMEOUT, self.raft.commit(proposal)).await;
        let outcome = outcome.ok_or_else(|| Der::NOTLEADER.err("most replicas of the system database don't answer"))?;
        self.flushed().await?;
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
            (None, Some(theirs)) => self.log.adopt(theirs),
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
                let leads = Some(self.standing.borrow().leads_until.is_some_and(|until| self.executor.now() < until));
                serde_json::to_vec(&Presence { replica: self.id, database: self.log.database(), misses_leader, leads })
            }
            message => {
                let reach = Reach::of(&message);
                let reply = self.raft.receive(message).await?;
                self.log.covers(reach).await?;
                serde_json::to_vec(&reply)
            }
        }
        .map_err(wrong)
    }

    /// The addresses of the voters.
    fn voters(&self) -> BTreeMap<u64, String> {
        self.raft.voters().into_iter().map(|(id, node)| (id, node.addr)).collect()
    }

    /// Publishes how this replica stands.
    async fn watch(&self) {
        let mut metrics = self.raft.metrics();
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
                Some(id) if id == self.id => leads.then(|| self.place.address.clone()),
                Some(id) => self.voters().get(&id).cloned().filter(|_| !self.raft.misses_leader()),
                None => None,
            };
            let voters = self.voters().len();
            let lease = if voters == 1 { ALONE } else { LEASE };
            self.publish(Standing {
                leader,
                leads_until: leads.then(|| asked + lease),
                was_led: false,
                voters,
                is_voter: self.voters().contains_key(&self.id),
                failure: None,
                was_recovered: self.log.database().is_some_and(|it| it.recoveries > 0),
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
            if standing.failure.is_some() {
                tracing::warn!("this replica of the system database is in service again");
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
        let mut unlisted = voters.clone();
        unlisted.retain(|id, address| *id != self.id && !self.place.replicas.contains(address));
        for address in self.place.others() {
            let Ok(other) = self.network.hello(address, HELLO).await else { continue };
            // It may be listed under another name.
            unlisted.remove(&other.replica);
            if !voters.contains_key(&other.replica) {
                self.add_learner(&other, address).await.map_err(|error| error.at(address))?;
                ready.push((other.replica, address));
            }
        }
        for (replica, address) in &ready {
            // Whoever had this address before has lost its storage.
            let former = voters.iter().find(|(_, known)| known == address).map(|(id, _)| *id);
            if let Some(replaced) = former.or_else(|| unlisted.pop_first().map(|(id, _)| id)) {
                voters.remove(&replaced);
            }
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

/// `NOTLEADER`, so that callers turn to the other replicas.
fn out_of_service(cause: &Error) -> Error {
    Der::NOTLEADER.err(format!("this replica of the system database is out of service: {}", cause.message()))
}

fn fail(standing: &watch::Sender<Standing>, cause: &Error) {
    let failure = out_of_service(cause);
    let before = standing.send_replace(Standing { failure: Some(failure.clone()), ..Standing::default() });
    if before.failure.as_ref() != Some(&failure) {
        tracing::error!("{}", failure.message());
    }
}

fn not_leader() -> Error {
    Der::NOTLEADER.err("this replica of the system database doesn't lead")
}
