//! The system database: members, pools, attributes, properties, and the version of the group map.
//!
//! [`System`] is a replica of it: it holds the [`State`] as far as the replicated log has told it ([`replica`]). Only the
//! leading one decides on changes, by [`System::commit`].

pub mod checker;
pub mod domains;
pub mod events;
pub mod member;
pub mod membership;
pub mod properties;
pub mod ranks;
pub mod replica;
pub mod state;

use daos_common::{Der, Result};
use replica::disk::Disk;
use replica::files::{Files, Image};
use replica::startup::History;
use replica::types::Proposal;
use replica::{Request, hosted};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};
use tokio::sync::{mpsc, oneshot, watch};

pub use checker::Checker;
pub use member::{Member, MemberState};
pub use replica::{Place, Standing};
pub use state::{Change, PoolService, PoolState, State};

/// Requests that wait for the replica's thread.
const REQUESTS_MAX: usize = 256;
/// How long an election may take.
const ELECTION: Duration = Duration::from_secs(10);

/// A replica of the database. Shared by all requests.
pub struct System {
    place: Place,
    state: watch::Receiver<Arc<State>>,
    standing: watch::Receiver<Standing>,
    requests: mpsc::Sender<Request>,
    /// What ends the replica's thread, and the thread.
    running: Mutex<Option<(oneshot::Sender<()>, JoinHandle<()>)>>,
    /// Changes are decided on one after the other: each on what the last has left.
    serial: tokio::sync::Mutex<()>,
}

impl System {
    /// The replica that is in a directory, or a new one.
    ///
    /// # Errors
    /// `DF_INVAL` when what is there belongs to another system; `DF_INCOMPT`. For the only replica, also why its files can't be read.
    pub fn open(place: Place, history: History) -> Result<System> {
        let caller = place.caller.clone();
        let (mut system, runner) = System::load(place)?;
        let disk = Disk::spawn()?;
        let runner = replica::Runner { disk: disk.clone(), history, ..runner };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let (stop, stopped) = oneshot::channel();
        let run = move || {
            let host = std::rc::Rc::new(hosted::Hosted { caller, clients: Default::default() });
            let replica = Box::pin(runner.run(host.clone(), host));
            tokio::task::LocalSet::new().block_on(&runtime, futures_util::future::select(replica, stopped));
            disk.drain();
        };
        system.running = Mutex::new(Some((stop, std::thread::Builder::new().name("system".to_owned()).spawn(run)?)));
        Ok(system)
    }

    /// As [`System::open`], without a thread: the caller runs the replica.
    ///
    /// # Errors
    /// As [`System::open`].
    pub fn load(place: Place) -> Result<(System, replica::Runner)> {
        let content = match Files::new(&place.dir).and_then(|files| files.load(&place.address)) {
            // The host's engines can work with the other replicas, which may also refill this one.
            Err(error) if error.code() != Der::DF_INCOMPT && place.replicas.len() > 1 => None,
            loaded => loaded?,
        };
        let other = content.as_ref().and_then(|content| content.image.as_ref()).map(|image| &image.state.system);
        if let Some(other) = other.filter(|other| **other != place.system) {
            return Err(Der::DF_INVAL.err(format!(
                "the system database in {} belongs to system {other:?}, the configuration names {:?}",
                place.dir.display(),
                place.system
            )));
        }
        let (requests, inbox) = mpsc::channel(REQUESTS_MAX);
        let (state_out, state) = watch::channel(Arc::new(State::new(&place.system)));
        let (standing_out, standing) = watch::channel(Standing::default());
        let runner = replica::Runner {
            place: place.clone(),
            requests: inbox,
            state: state_out,
            standing: standing_out,
            disk: Disk::Inline,
            history: History::None,
        };
        Ok((System { place, state, standing, requests, running: Mutex::new(None), serial: Default::default() }, runner))
    }

    /// The state as this replica knows it; a snapshot that later changes don't touch. The newest if it leads.
    pub fn state(&self) -> Arc<State> {
        Arc::clone(&self.state.borrow())
    }

    /// How this replica stands among the others.
    pub fn standing(&self) -> Standing {
        self.standing.borrow().clone()
    }

    /// Whether this replica leads, and may answer for all.
    pub fn leads(&self) -> bool {
        self.standing.borrow().leads_until.is_some_and(|until| Instant::now() < until)
    }

    /// Address of the leading replica, if there is one.
    pub fn leader(&self) -> Option<String> {
        let leader = self.standing.borrow().leader.clone();
        leader.filter(|leader| *leader != self.place.address || self.leads())
    }

    /// Addresses of the replicas that don't answer.
    pub async fn down(&self) -> Vec<String> {
        self.ask(Request::Down).await.unwrap_or_default()
    }

    /// Waits until a leader is known, for as long as an election may take.
    pub async fn led(&self) {
        let mut standing = self.standing.clone();
        let is_over = standing.wait_for(|standing| standing.leader.is_some() || standing.failure.is_some());
        // Who asks finds out by itself.
        let _ = tokio::time::timeout(ELECTION, is_over).await;
    }

    /// Makes the change that `decide` derives from the newest state; nothing can come between. `Ok(None)` from
    /// `decide` means that there is nothing to do. It may be asked again, on a later state.
    ///
    /// # Errors
    /// Those of `decide` and of the change itself: the state is as before then. `NOTLEADER`: another replica leads; the
    /// change may have been made all the same if it led before.
    pub async fn commit(&self, decide: impl Fn(&State) -> Result<Option<Change>>) -> Result<Arc<State>> {
        let _serial = self.serial.lock().await;
        loop {
            let state = self.state();
            let decided = decide(&state).and_then(|change| match change {
                Some(change) => State::clone(&state).apply(&change).map(|()| Some(change)),
                None => Ok(None),
            });
            let is_over = match decided {
                Ok(Some(change)) => {
                    let proposal = Proposal { base: state.version, change: Some(change) };
                    self.ask(|answer| Request::Propose(proposal, answer)).await?.then_some(Ok(()))
                }
                // That is an answer, too: it must hang on nothing that was changed elsewhere.
                other => {
                    self.ask(Request::Confirm).await?;
                    (self.state().version == state.version).then_some(other.map(drop))
                }
            };
            if let Some(outcome) = is_over {
                return outcome.map(|()| self.state());
            }
        }
    }

    /// All that is committed now.
    ///
    /// # Errors
    /// `NOTLEADER`.
    pub async fn backup(&self) -> Result<Image> {
        self.ask(Request::Backup).await
    }

    /// Answers a message of another replica.
    ///
    /// # Errors
    /// `PROTO`; `DF_INVAL`, `STALE`: it is of another database; `UNREACH`: this one is out of service.
    pub async fn answer(&self, message: Vec<u8>) -> Result<Vec<u8>> {
        self.ask(|answer| Request::Answer(message, answer)).await
    }

    async fn ask<T>(&self, request: impl FnOnce(oneshot::Sender<Result<T>>) -> Request) -> Result<T> {
        let (sender, answer) = oneshot::channel();
        let ended = || self.standing().failure.unwrap_or_else(|| Der::SHUTDOWN.err("the system database is closed"));
        self.requests.send(request(sender)).await.map_err(|_| ended())?;
        answer.await.map_err(|_| ended())?
    }

    /// Waits until the version of the group map changes, or who leads. `seen` has what was known, and then what is.
    pub async fn map_changed(&self, seen: &mut Option<(u32, bool)>) {
        let (mut state, mut standing) = (self.state.clone(), self.standing.clone());
        loop {
            let now = (state.borrow_and_update().map_version, self.leads());
            standing.mark_unchanged();
            if seen.replace(now) != Some(now) {
                return;
            }
            let changed = tokio::select! {
                changed = state.changed() => changed,
                changed = standing.changed() => changed,
            };
            if changed.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    /// Ends the replica, and waits for that: its files aren't touched any more.
    pub fn close(&self) {
        let running = self.running.lock().unwrap_or_else(PoisonError::into_inner).take();
        let Some((stop, thread)) = running else { return };
        // It may have ended by itself.
        let _ = stop.send(());
        if thread.join().is_err() {
            tracing::error!("the thread of the system database ended by a panic");
        }
    }
}

impl Drop for System {
    fn drop(&mut self) {
        self.close();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use uuid::Uuid;

    fn member(rank: u32) -> Member {
        Member {
            rank,
            uuid: Uuid::from_u128(u128::from(rank) + 1),
            incarnation: 1,
            address: "127.0.0.1:10001".into(),
            uri: format!("ofi+tcp://127.0.0.1:{}", 20000 + rank),
            contexts: 3,
            fault_domain: "/host".into(),
            state: MemberState::Joined,
            info: String::new(),
            updated_s: 0,
        }
    }

    /// Aim: a refused change leaves no trace, and the map version moves exactly with the group.
    #[test]
    fn the_map_version_moves_with_the_group() {
        let mut state = State::new("sys");
        let first = state.map_version;
        state.apply(&Change::AddMember(member(0))).unwrap();
        assert_eq!(state.map_version, first + 1);
        let before = state.clone();
        assert_eq!(state.apply(&Change::AddMember(member(0))).unwrap_err().code(), Der::EXIST);
        assert_eq!(state, before);
        let same_group = Member { info: "fine".into(), ..member(0) };
        state.apply(&Change::UpdateMember(same_group)).unwrap();
        assert_eq!(state.map_version, first + 1);
        let gone = Member { state: MemberState::Excluded, ..member(0) };
        state.apply(&Change::UpdateMember(gone)).unwrap();
        assert_eq!(state.map_version, first + 2);
    }

    /// Aim: a stopped rank is known as that, whether the stop or the report of its death is recorded first.
    #[test]
    fn a_stop_is_not_taken_for_a_death() {
        let death = daos_proto::shared::RasEvent { id: events::SWIM_RANK_DEAD, incarnation: 1, ..Default::default() };
        for order in [[true, false], [false, true]] {
            let mut state = State::new("sys");
            state.apply(&Change::AddMember(member(0))).unwrap();
            for is_stop in order {
                let change = if is_stop {
                    membership::on_stop(&state, &member(0))
                } else {
                    membership::on_event(&state, &death).unwrap()
                };
                state.apply(&change.unwrap()).unwrap();
            }
            let Member { state: end, info, .. } = &state.members[&0];
            assert!(*end == MemberState::Excluded && info.contains("it was stopped"), "{end:?}: {info}");
        }
    }

    /// Aim: labels are unique, pools are found by label and UUID, and only ready ones are served.
    #[test]
    fn pools_by_label_and_uuid() {
        let mut state = State::new("sys");
        let pool = |n: u128, label: &str| PoolService {
            uuid: Uuid::from_u128(n),
            label: label.into(),
            state: PoolState::Creating,
            replicas: vec![],
            replicas_since: 0,
            ranks: vec![0],
            tier_bytes: vec![1, 2],
        };
        state.apply(&Change::AddPool(pool(1, "a"))).unwrap();
        let taken = state.apply(&Change::AddPool(pool(2, "a")));
        assert!(taken.unwrap_err().message().contains("\"a\" is in use"));
        assert_eq!(state.ready_pool("a").unwrap_err().code(), Der::AGAIN);
        let ready = PoolService { state: PoolState::Ready, ..pool(1, "a") };
        state.apply(&Change::UpdatePool(ready)).unwrap();
        assert_eq!(state.ready_pool(&Uuid::from_u128(1).to_string()).unwrap().label, "a");
        let digits = "0123456789abcdef".repeat(2);
        state.apply(&Change::AddPool(pool(2, &digits))).unwrap();
        assert_eq!(state.find_pool(&digits).unwrap().uuid, Uuid::from_u128(2));
        assert_eq!(state.find_pool("b").unwrap_err().code(), Der::NONEXIST);
    }

    /// Aim: transitions follow the table of states.
    #[test]
    fn forbidden_transitions() {
        use MemberState as S;
        assert!(!S::Joined.may_become(S::Ready));
        assert!(!S::Excluded.may_become(S::Stopped));
        assert!(!S::Errored.may_become(S::Joined));
        assert!(!S::AdminExcluded.may_become(S::Excluded));
        assert!(S::Joined.may_become(S::Excluded));
        assert!(S::Joined.may_become(S::Stopped));
    }
}
