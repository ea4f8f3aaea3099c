//! Files against a model, and replicas that are killed, on real connections.

use super::disk::Disk;
use super::files::{Content, Database, FORMER, Files, LOG, Record, SNAPSHOT};
use super::log::{Log, Reach, Store};
use super::network::{Envelope, Message, Presence};
use super::startup::History;
use super::types::{Entry, LogId, Proposal, Vote};
use super::{Place, SETTINGS};
use crate::system::System;
use crate::system::replica;
use crate::system::state::{Change, State};
use daos_common::{Der, Result};
use daos_proto::control::status::status_of;
use daos_proto::control::{Caller, Component};
use daos_proto::ms::Letter;
use daos_proto::ms::replicas_server::{Replicas, ReplicasServer};
use daos_raft::{AppendRequest, Leader, LogStore, VoteRequest};
use futures_util::FutureExt;
use openraft::EntryPayload;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, RwLock};
use std::time::{Duration, Instant};
use tokio::net::TcpListener;
use tonic::{Request, Response, Status};

fn entry(index: u64, random: &mut StdRng) -> Entry {
    let values = BTreeMap::from([(format!("k{index}"), "x".repeat(random.random_range(1..200)))]);
    let payload = EntryPayload::Normal(Proposal { base: index, change: Some(Change::SetAttributes(values)) });
    Entry { log_id: LogId::new(Leader { term: 1, node_id: 1 }, index), payload }
}

/// Aim: whatever is cut off of the last record, all that was acknowledged before is there; a flipped bit anywhere is told
/// by name.
#[test]
fn a_torn_log_keeps_what_was_acknowledged() {
    let seed = daos_seeds::seed();
    println!("seed {seed}");
    let mut random = StdRng::seed_from_u64(seed);
    let dir = tempfile::tempdir().unwrap();
    let files = Files::new(dir.path()).unwrap();
    let mut model = files.clear(Some(Database { id: uuid::Uuid::new_v4(), recoveries: 0 })).unwrap();
    let load = |files: &Files| files.load("a:1").map(|content| content.unwrap());
    for _ in 0..300 {
        let (mut log, before) = (files.open_log().unwrap(), std::fs::read(dir.path().join(LOG)).unwrap());
        let acknowledged = model.clone();
        if random.random_bool(0.2) {
            let vote = Vote::new(random.random_range(1..9), 7);
            log.add(&Record::Vote(vote)).unwrap();
            model.start.vote = Some(vote);
        } else {
            let next = model.entries.len() as u64;
            let entries: Vec<Entry> =
                (next..next + random.random_range(1..4)).map(|index| entry(index, &mut random)).collect();
            log.add(&Record::Entries(entries.clone())).unwrap();
            model.entries.extend(entries.into_iter().map(|entry| (entry.log_id.index, entry)));
        }
        assert_eq!(load(&files).unwrap(), model);
        let whole = std::fs::read(dir.path().join(LOG)).unwrap();
        if random.random_bool(0.3) {
            let torn = random.random_range(before.len()..whole.len());
            std::fs::write(dir.path().join(LOG), &whole[..torn]).unwrap();
            assert_eq!(load(&files).unwrap(), acknowledged, "cut at {torn} of {}", whole.len());
            model = acknowledged;
        } else if random.random_bool(0.3) {
            let mut flipped = whole.clone();
            flipped[random.random_range(0..whole.len())] ^= 1 << random.random_range(0..8);
            std::fs::write(dir.path().join(LOG), flipped).unwrap();
            let error = load(&files).unwrap_err();
            assert!(error.code() == Der::DF_INVAL && error.message().contains(LOG), "{error}");
            std::fs::write(dir.path().join(LOG), whole).unwrap();
        }
    }
}

/// Aim: a database of the earlier form is taken over, and there is a way back; a damaged or foreign snapshot is refused by name.
#[test]
fn earlier_and_damaged_snapshots() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files::new(dir.path()).unwrap();
    let mut state = State::new("sys");
    state.apply(&Change::SetAttributes(BTreeMap::from([("a".into(), "b".into())]))).unwrap();
    let body = serde_json::to_string(&state).unwrap();
    let sum = crc_fast::checksum(crc_fast::CrcAlgorithm::Crc64Nvme, body.as_bytes());
    let path = dir.path().join(SNAPSHOT);
    let earlier = format!("{{\"schema\":1,\"crc64\":{sum}}}\n{body}");
    std::fs::write(&path, &earlier).unwrap();
    let Content { image, start, .. } = files.load("a:1").unwrap().unwrap();
    let image = image.unwrap();
    assert_eq!((&image.state, image.membership.voter_ids().collect()), (&state, vec![start.replica]));
    assert_eq!(files.load("a:1").unwrap().unwrap().image, Some(image));
    assert_eq!(std::fs::read_to_string(dir.path().join(FORMER)).unwrap(), earlier);

    let text = std::fs::read_to_string(&path).unwrap();
    for damage in [text[..text.len() / 2].to_owned(), text.replace("\"a\":\"b\"", "\"a\":\"c\"")] {
        std::fs::write(&path, damage).unwrap();
        let error = files.load("a:1").unwrap_err();
        assert!(error.code() == Der::DF_INVAL && error.message().contains(SNAPSHOT), "{error}");
    }
    std::fs::write(&path, text.replace("\"schema\":2", "\"schema\":9")).unwrap();
    assert_eq!(files.load("a:1").unwrap_err().code(), Der::DF_INCOMPT);
}

/// A replica behind a port that stays open while it is down.
struct Host {
    place: Place,
    system: Arc<RwLock<Option<Arc<System>>>>,
}

struct Service(Arc<RwLock<Option<Arc<System>>>>);

#[tonic::async_trait]
impl Replicas for Service {
    async fn tell(&self, request: Request<Letter>) -> Result<Response<Letter>, Status> {
        let system = self.0.read().unwrap().clone().ok_or_else(|| Status::unavailable("down"))?;
        let answer = system.answer(request.into_inner().json).await;
        answer.map(|json| Response::new(Letter { json })).map_err(|error| status_of(&error))
    }
}

impl Host {
    fn start(&self) {
        *self.system.write().unwrap() = Some(Arc::new(System::open(self.place.clone(), History::None).unwrap()));
    }

    fn kill(&self) {
        let system = self.system.write().unwrap().take();
        system.unwrap().close();
    }

    fn system(&self) -> Option<Arc<System>> {
        self.system.read().unwrap().clone()
    }
}

async fn hosts(dir: &Path, count: usize) -> Vec<Host> {
    let mut listeners = Vec::new();
    for _ in 0..count {
        listeners.push(TcpListener::bind("127.0.0.1:0").await.unwrap());
    }
    let replicas: Vec<String> = listeners.iter().map(|it| it.local_addr().unwrap().to_string()).collect();
    let hosts = listeners.into_iter().zip(replicas.clone()).map(|(listener, address)| {
        let system = Arc::new(RwLock::new(None));
        let incoming = tonic::transport::server::TcpIncoming::from(listener);
        let service = ReplicasServer::new(Service(Arc::clone(&system)));
        tokio::spawn(tonic::transport::Server::builder().add_service(service).serve_with_incoming(incoming));
        let dir = dir.join(address.replace(':', "-"));
        let caller = Caller::insecure(Component::Server);
        Host { place: Place { dir, system: "sys".into(), address, replicas: replicas.clone(), caller }, system }
    });
    hosts.collect()
}

async fn leader(hosts: &[Host]) -> Arc<System> {
    let began = Instant::now();
    loop {
        if let Some(leader) = hosts.iter().filter_map(Host::system).find(|system| system.leads()) {
            return leader;
        }
        assert!(began.elapsed() < Duration::from_secs(60), "no leader");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Sets an attribute by whoever leads; how often that took effect can't be told, but it has at least once.
async fn set(hosts: &[Host], key: &str, value: u64) {
    let change = Change::SetAttributes(BTreeMap::from([(key.to_owned(), value.to_string())]));
    loop {
        match leader(hosts).await.commit(|_| Ok(Some(change.clone()))).await {
            Ok(state) => return assert_eq!(state.attributes[key], value.to_string()),
            Err(error) => assert!(matches!(error.code(), Der::NOTLEADER | Der::SHUTDOWN), "{error}"),
        }
    }
}

async fn agree(hosts: &[Host], wanted: &BTreeMap<String, String>) {
    let began = Instant::now();
    let agrees = |host: &Host| host.system().is_some_and(|system| system.state().attributes == *wanted);
    while !hosts.iter().all(agrees) {
        let all = || hosts.iter().map(|host| host.system().map(|it| (it.state().attributes.clone(), it.standing())));
        assert!(began.elapsed() < Duration::from_secs(60), "wanted {wanted:?}, not {:#?}", all().collect::<Vec<_>>());
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Aim: a replica whose storage was formatted anew doesn't vote as the one that it replaces.
#[tokio::test]
async fn a_new_replica_keeps_no_promises_of_the_old() {
    let dir = tempfile::tempdir().unwrap();
    let hosts = hosts(dir.path(), 1).await;
    hosts[0].start();
    let system = hosts[0].system().unwrap();
    let letter = |database, to, message| serde_json::to_vec(&Envelope { database, to, message }).unwrap();
    let answer = system.answer(letter(None, None, Message::Hello)).await.unwrap();
    let own: Presence = serde_json::from_slice(&answer).unwrap();
    let vote =
        |to| letter(own.database, Some(to), Message::Vote(VoteRequest { vote: Vote::new(99, 5), last_log_id: None }));
    assert_eq!(system.answer(vote(own.replica ^ 1)).await.unwrap_err().code(), Der::UNREACH);
    system.answer(vote(own.replica)).await.unwrap();
}

/// Aim: three replicas find together, whoever leads is killed again and again, and one is long away and gets a snapshot: all have all
/// that was acknowledged. One whose storage was lost is filled again, and one that was made the only one takes the others in.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn acknowledged_changes_outlive_leaders() {
    // Shown when it fails.
    let _ = tracing_subscriber::fmt().with_test_writer().try_init();
    let dir = tempfile::tempdir().unwrap();
    let hosts = hosts(dir.path(), 3).await;
    hosts.iter().rev().for_each(Host::start);
    while hosts.iter().any(|host| host.system().unwrap().standing().voters < 3) {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    let mut model = BTreeMap::new();
    for round in 0..4_u64 {
        for value in 0..60 {
            let key = format!("{}", value % 7);
            set(&hosts, &key, round * 100 + value).await;
            model.insert(key, (round * 100 + value).to_string());
        }
        agree(&hosts, &model).await;
        let leading = leader(&hosts).await.leader();
        let killed = hosts.iter().find(|host| Some(&host.place.address) == leading.as_ref()).unwrap();
        killed.kill();
        // None that was there before: whoever was away must be seen to have caught up.
        let missed = round * 1000..round * 1000 + 150;
        for value in missed.clone() {
            set(&hosts, "away", value).await;
        }
        model.insert("away".into(), (missed.end - 1).to_string());
        if round == 1 {
            std::fs::remove_dir_all(&killed.place.dir).unwrap();
        }
        killed.start();
        agree(&hosts, &model).await;
    }

    hosts.iter().for_each(Host::kill);
    replica::recover(&hosts[2].place).unwrap();
    // Two of the others could still agree on something, and would lose it: it goes on before they are back.
    hosts[2].start();
    set(&hosts[2..], "recovered", 1).await;
    model.insert("recovered".into(), "1".into());
    hosts[..2].iter().for_each(Host::start);
    agree(&hosts, &model).await;
}

/// Aim: a host that the configuration names in the place of a lost one gets its vote, so the service survives the next loss.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_host_replaces_one_that_is_no_longer_configured() {
    let dir = tempfile::tempdir().unwrap();
    let mut hosts = hosts(dir.path(), 4).await;
    let addresses = hosts[0].place.replicas.clone();
    hosts.iter_mut().for_each(|host| host.place.replicas = addresses[..3].to_vec());
    hosts[..3].iter().for_each(Host::start);
    until("three voters", || hosts[..3].iter().all(|host| host.system().unwrap().standing().voters == 3)).await;
    set(&hosts, "key", 1).await;

    hosts[..3].iter().for_each(Host::kill);
    hosts.iter_mut().for_each(|host| host.place.replicas = addresses[1..].to_vec());
    hosts[1..].iter().for_each(Host::start);
    let has_moved = |host: &Host| host.system().map(|it| it.standing()).is_some_and(|it| it.is_voter && it.voters == 3);
    until("the new host's vote", || hosts[1..].iter().all(has_moved)).await;
    hosts[1].kill();
    set(&hosts, "key", 2).await;
    agree(&hosts[2..], &BTreeMap::from([("key".into(), "2".into())])).await;
}

/// Aim: a change that is asked for after the leader has lost its quorum is made when the quorum returns.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_change_waits_for_the_quorum() {
    let dir = tempfile::tempdir().unwrap();
    let hosts = hosts(dir.path(), 3).await;
    hosts.iter().for_each(Host::start);
    until("three voters", || hosts.iter().all(|host| host.system().unwrap().standing().voters == 3)).await;
    set(&hosts, "key", 1).await;
    let system = leader(&hosts).await;
    let others: Vec<&Host> = hosts.iter().filter(|host| !Arc::ptr_eq(&host.system().unwrap(), &system)).collect();
    others.iter().for_each(|host| host.kill());
    tokio::time::sleep(Duration::from_millis(SETTINGS.election_ms.1 + SETTINGS.heartbeat_ms)).await;

    let change = Change::SetAttributes(BTreeMap::from([("key".to_owned(), "2".to_owned())]));
    let returns = async {
        tokio::time::sleep(Duration::from_millis(SETTINGS.heartbeat_ms)).await;
        others[0].start();
    };
    let (state, ()) = tokio::join!(system.commit(|_| Ok(Some(change.clone()))), returns);
    assert_eq!(state.unwrap().attributes["key"], "2");
}

async fn until(what: &str, holds: impl Fn() -> bool) {
    let began = Instant::now();
    while !holds() {
        assert!(began.elapsed() < Duration::from_secs(60), "never: {what}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Aim: while a write hangs, the replica answers its peers, and shows nothing of the change. When the write fails, it comes back.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_hung_write_blocks_only_its_change() {
    let dir = tempfile::tempdir().unwrap();
    let hosts = hosts(dir.path(), 1).await;
    hosts[0].start();
    let system = leader(&hosts).await;
    // Opening a FIFO blocks until it has a reader, and flushing it fails.
    let fifo = hosts[0].place.dir.join(format!("{SNAPSHOT}.new"));
    rustix::fs::mkfifoat(rustix::fs::CWD, &fifo, rustix::fs::Mode::RWXU).unwrap();
    let meanwhile = async {
        until("it is logged", || {
            std::fs::read(hosts[0].place.dir.join(LOG)).unwrap().windows(4).any(|it| it == b"slow")
        })
        .await;
        for _ in 0..2 {
            let lease = system.standing().leads_until;
            until("a round of heartbeats", || system.standing().leads_until > lease).await;
        }
        let seen = system.state();
        std::fs::read(&fifo).unwrap();
        assert!(seen.attributes.is_empty());
    };
    tokio::join!(set(&hosts, "slow", 1), meanwhile);
    assert_eq!(Files::read_copy(&hosts[0].place.dir.join(SNAPSHOT)).unwrap().0, system.backup().await.unwrap().state);
}

/// Aim: a message waits for the writes that it rests on, and for no others.
#[test]
fn messages_wait_for_their_entries() {
    let dir = tempfile::tempdir().unwrap();
    let (files, disk) = (Files::new(dir.path()).unwrap(), Disk::spawn().unwrap());
    let log = Log::new(disk.clone(), Store::open(files.clone(), &files.clear(None).unwrap()).unwrap());
    let entries = [0, 1].map(|index| entry(index, &mut StdRng::seed_from_u64(0)));
    let vote = Vote::new_committed(1, 1);
    let passes = |more: &[Entry]| {
        let request =
            AppendRequest { vote, prev_log_id: Some(entries[0].log_id), entries: more.to_vec(), leader_commit: None };
        log.covers(Reach::of(&Message::Append(request))).now_or_never() == Some(Ok(()))
    };
    log.append(&entries[..1]).unwrap();
    disk.drain();
    let (release, held) = std::sync::mpsc::channel::<()>();
    disk.submit(move || _ = held.recv());
    log.append(&entries[1..]).unwrap();
    assert!(passes(&[]) && !passes(&entries[1..]));
    log.save_vote(&vote).unwrap();
    assert!(!passes(&[]));
    drop(release);
    disk.drain();
    assert!(passes(&entries[1..]));
    log.write(None, |_| Err(Der::NOSPACE.err("full")));
    disk.drain();
    assert!(!passes(&[]));
}

/// Aim: a member that has lost the database founds no second one while the other replicas are away, or not configured.
#[tokio::test]
async fn a_member_founds_no_second_database() {
    for count in [3, 1] {
        let dir = tempfile::tempdir().unwrap();
        let hosts = hosts(dir.path(), count).await;
        let system = System::open(hosts[0].place.clone(), History::Member).unwrap();
        system.led().await;
        assert!(system.standing().failure.unwrap().message().contains("is missing"));
    }
}

/// Aim: the only replica leads as soon as it starts, but refuses nothing by a state that lacks entries of its log.
#[tokio::test]
async fn a_restarted_replica_decides_by_its_whole_log() {
    let dir = tempfile::tempdir().unwrap();
    let hosts = hosts(dir.path(), 1).await;
    let snapshot = hosts[0].place.dir.join(SNAPSHOT);
    hosts[0].start();
    set(&hosts, "key", 0).await;
    for value in 1..6 {
        let lagging = std::fs::read(&snapshot).unwrap();
        set(&hosts, "key", value).await;
        hosts[0].kill();
        std::fs::write(&snapshot, lagging).unwrap();
        hosts[0].start();
        let state = hosts[0].system().unwrap().commit(|_| Ok(None)).await.unwrap();
        assert_eq!(state.attributes["key"], value.to_string());
    }
}
