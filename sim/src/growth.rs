//! What starting a system, joining it, making a pool, connecting, reading, writing, a change of the pool map and its rebuild cost as the system
//! grows; and how large the map is.
//!
//! Every message takes [`DELAY`], so time divided by it is the number of rounds: of messages that had to wait for each
//! other, and of whatever else the step waited for. Messages and bytes are counted by the network, by who sends them;
//! those of SWIM and the probes of ports are among them (the step "rest", ten seconds long, is nothing else).
//!
//! The management service is on the host of rank 0 and tells only that rank of changes, at the pace of daos_server; a rank that
//! joins gets the map from its own daos_server. Engines have one target each, and their files lie in the directory for temporary files: 16 MiB
//! for each engine, allocated by the file system and hardly written.

#[cfg(test)]
mod tests;

use crate::client::Client;
use crate::files::volume::{HeadPlace, Volume};
use crate::world::World;
use daos_client::object::handle::OPEN_RW;
use daos_client::runtime::agent::Agent;
use daos_client::runtime::system::System;
use daos_client::{Context, Object, Pool, UserMemory, View};
use daos_common::pool_map::{PoolMap, RankPlace, Wanted};
use daos_common::{Der, Iod, IodKind, ObjectId, Rank, Result, flags};
use daos_engine::mgmt::calls;
use daos_engine::service::state::Service;
use daos_fabric::{MemoryConfig, Traffic};
use daos_proto::drpc::{GROUP_UPDATE_GAP, Method};
use daos_proto::{Message, mgmt};
use daos_wire::encode;
use futures_util::future::{Either, select};
use std::future::poll_fn;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;
use uuid::Uuid;

/// How long each message takes.
const DELAY: Duration = Duration::from_millis(1);
/// What is still on its way when a step has ended belongs to it.
const AFTERMATH: Duration = Duration::from_millis(20);
/// How long nothing happens in the steps that are to show it.
const REST: Duration = Duration::from_secs(10);
/// A step that takes longer has failed.
const PATIENCE: Duration = Duration::from_secs(60);
// The fault domains.
const ENGINES_PER_HOST: u32 = 2;
const HOSTS_PER_RACK: u32 = 4;
const POOL: &str = "tank";

/// Classes of the objects that are written and read.
const CLASSES: [&str; 2] = ["S1", "RP_3G1"];
/// What is done to each small file, in order.
pub const FILE_STEPS: [&str; 5] = ["create and write", "stat", "open and read", "append", "unlink"];
/// Writes and reads of each step.
const OPERATIONS: u64 = 16;
/// Replicated objects for each engine, so that the same amount moves when one is excluded.
const OBJECTS_PER_ENGINE: u32 = 4;
/// Targets of each engine, where only the map is made.
const MAP_TARGETS: u32 = 16;

/// What a step cost.
#[derive(Clone, PartialEq, Debug)]
pub struct Cost {
    /// What was done.
    pub step: String,
    /// Number of engines.
    pub engines: u32,
    /// How long it took, in times that a message takes.
    pub rounds: f64,
    /// Messages that engines sent, by their number; of an operation on an object: all that it takes.
    pub messages: f64,
    /// Their bytes, divided in the same way.
    pub bytes: f64,
    /// Messages of the engine that sent most.
    pub most: u64,
}

/// How large the map of a pool over so many engines is, with [`MAP_TARGETS`] targets each: bytes in messages, and bytes in the memory
/// of whoever knows it.
///
/// # Errors
/// `INVAL`, `MISC`: the map can't be made or encoded.
pub fn pool_map_bytes(engines: u32) -> Result<[usize; 2]> {
    let place = |rank: u32| RankPlace {
        rank: Rank(rank),
        targets: MAP_TARGETS,
        fault_domain: format!("/rack{}/host{}", rank / (ENGINES_PER_HOST * HOSTS_PER_RACK), rank / ENGINES_PER_HOST),
    };
    let map = PoolMap::from_ranks(1, &(0..engines).map(place).collect::<Vec<_>>())?;
    let kept = size_of_val(&map) + size_of_val(&map.domains[..]) + size_of_val(&map.targets[..]);
    Ok([encode(&map)?.len(), kept])
}

/// The costs of systems of growing size as a table, step by step: behind each figure how it grows when the engines double.
pub fn table(costs: &[Vec<Cost>]) -> String {
    let mut lines = vec![format!(
        "{:<26}{:>8}{:>18}{:>20}{:>22}{:>20}",
        "step", "engines", "rounds", "messages per rank", "bytes per rank", "most by one rank"
    )];
    for step in 0..costs.first().map_or(0, Vec::len) {
        let rows: Vec<&Cost> = costs.iter().filter_map(|costs| costs.get(step)).collect();
        for (at, cost) in rows.iter().enumerate() {
            let before = at.checked_sub(1).map(|before| rows[before]);
            let figure = |of: fn(&Cost) -> f64, places: usize| {
                let doublings =
                    before.map_or(0.0, |before| (f64::from(cost.engines) / f64::from(before.engines)).log2());
                let growth = before.map(|before| (of(cost) / of(before)).powf(1.0 / doublings));
                let growth = growth.filter(|growth| growth.is_finite());
                format!("{:.places$} {:>6}", of(cost), growth.map_or(String::new(), |growth| format!("x{growth:.2}")))
            };
            lines.push(format!(
                "{:<26}{:>8}{:>18}{:>20}{:>22}{:>20}",
                cost.step,
                cost.engines,
                figure(|cost| cost.rounds, 0),
                figure(|cost| cost.messages, 1),
                figure(|cost| cost.bytes, 0),
                figure(|cost| cost.most as f64, 0),
            ));
        }
    }
    lines.join("\n")
}

/// What each step costs a system of so many engines. Runs in a thread of its own, so that it is always the same.
///
/// # Errors
/// What setting the world up says; `TIMEDOUT`: a step didn't end; `MISC`: it panicked.
pub fn measure(engines: u32) -> Result<Vec<Cost>> {
    let measured = std::thread::spawn(move || {
        crate::os::enter(u64::from(engines));
        let config = MemoryConfig { delay_min: DELAY, delay_max: DELAY, ..Default::default() };
        let world = World::over(config, tempfile::tempdir()?, engines, 1, 1)?;
        let mut growth = Growth { world: &world, costs: Vec::new() };
        let told = world.tell(async {
            match select(pin!(growth.steps()), pin!(serve_first(&world))).await {
                Either::Left((told, _)) => told,
                Either::Right(((), _)) => Err(Der::MISC.err("nobody serves the engine beside the database")),
            }
        });
        told??;
        Ok(growth.costs)
    });
    measured.join().unwrap_or_else(|_| Err(Der::MISC.err("panicked")))
}

struct Growth<'a> {
    world: &'a World,
    costs: Vec<Cost>,
}

impl Growth<'_> {
    async fn steps(&mut self) -> Result<()> {
        let world = self.world;
        let mut services = Vec::new();
        for rank in 0..world.engines() {
            services.push(world.open(rank).await?);
        }
        let start = async {
            for (rank, service) in services.iter().enumerate() {
                join(world, rank as u32, service).await?;
                world.sleep(DELAY).await;
            }
            all_know(world).await
        };
        self.step("start", start).await?;
        drop(services);
        world.sleep(Duration::from_secs(5)).await;

        let last = world.engines() - 1;
        world.kill(last);
        let service = world.open(last).await?;
        let rejoin = async {
            join(world, last, &service).await?;
            all_know(world).await
        };
        self.step("join", rejoin).await?;
        drop(service);

        self.step("rest", rest(world)).await?;
        self.step(
            "pool create",
            world.create_pool_with(POOL, world.engines(), 1, fault_domains(world.engines()), Vec::new()),
        )
        .await?;
        self.step("connect", connect(world)).await?;
        // Before the pool is filled: the clean-up of those transactions would count for these operations.
        self.operations().await?;
        Box::pin(self.file_operations()).await?;
        let client = Client::connect_to(world, POOL, 2, (Uuid::from_u128(8), 2), [CLASSES[1]; 2]).await?;
        for lo in 0..u64::from(OBJECTS_PER_ENGINE * world.engines()) {
            let oid = ObjectId { lo: lo + 3, ..client.object.oid() };
            transfer(&client, &*Object::open(&client.container, oid, OPEN_RW)?, 0, true).await?;
        }

        let before = world.oldest_map(POOL);
        let leave = async {
            let all_work_by = until(world, "some lack the pool's map", || world.oldest_map(POOL) > before);
            // All know it before the administrator hears that it is done.
            match select(pin!(all_work_by), pin!(world.want(POOL, last, Wanted::Excluded))).await {
                Either::Left((known, _)) => known,
                Either::Right((_, known)) => known.await,
            }
        };
        self.step("pool map change", leave).await?;
        until(world, "shards don't begin to move", || world.is_moving(POOL)).await?;
        self.step("rebuild", until(world, "shards haven't moved", || !world.is_moving(POOL))).await?;
        world.sleep(Duration::from_secs(2)).await;
        self.step("rest with a pool", rest(world)).await
    }

    /// Writes and reads 4 KiB, one key after another.
    async fn operations(&mut self) -> Result<()> {
        let client = Client::connect(self.world, POOL, 1, CLASSES).await?;
        for (object, class) in [&client.object, &client.ledger].into_iter().zip(CLASSES) {
            // With the first time go questions for addresses and handles.
            for step in ["", "write", "read"] {
                let cost = self
                    .of_each(format!("{step} 4 KiB, {class}"), async |key| {
                        transfer(&client, object, key, step != "read").await
                    })
                    .await?;
                self.costs.extend((!step.is_empty()).then_some(cost));
            }
        }
        Ok(())
    }

    /// Small files whose class is as wide as the pool, in a compact container and in a classic one.
    async fn file_operations(&mut self) -> Result<()> {
        for (number, suffix) in [(3, ""), (4, ", classic")] {
            self.world.makes_classic_containers.set(!suffix.is_empty());
            let client =
                Client::connect_to(self.world, POOL, number, (Uuid::from_u128(number.into()), 1), ["EC_2P1G1"; 2])
                    .await?;
            let volume = client.volume()?;
            // The targets of these files get to know the handle and each other.
            for number in 0..OPERATIONS {
                volume.write(volume.new_id(number, HeadPlace::BesideEntry)?, &View::Newest, 0, &mut [1]).await?;
            }
            for step in FILE_STEPS {
                let cost = self
                    .of_each(format!("{step}{suffix}"), async |number| use_file(&volume, step, number).await)
                    .await?;
                self.costs.push(cost);
            }
        }
        Ok(())
    }

    /// The mean cost of some operations, one after another.
    async fn of_each(&self, step: String, operation: impl AsyncFn(u64) -> Result<()>) -> Result<Cost> {
        let (began, before) = (self.world.network.elapsed(), self.sent_for_data());
        for number in 0..OPERATIONS {
            operation(number).await?;
        }
        let (sent, each) = (self.sent_for_data() - before, |figure: f64| figure / OPERATIONS as f64);
        let rounds = each((self.world.network.elapsed() - began).as_secs_f64() / DELAY.as_secs_f64());
        self.world.sleep(AFTERMATH).await;
        Ok(Cost {
            step,
            engines: self.world.engines(),
            rounds,
            messages: each(sent.messages as f64),
            bytes: each(sent.bytes as f64),
            most: 0,
        })
    }

    async fn step(&mut self, step: &str, deed: impl Future<Output = Result<()>>) -> Result<()> {
        let network = &self.world.network;
        let (began, before) = (network.elapsed(), self.sent());
        deed.await.map_err(|error| error.at(format!("{step} with {} engines", self.world.engines())))?;
        let took = network.elapsed() - began;
        self.world.sleep(AFTERMATH).await;
        let sent: Vec<Traffic> = self.sent().iter().zip(before).map(|(after, before)| *after - before).collect();
        let mean = |figure: fn(&Traffic) -> u64| sent.iter().map(figure).sum::<u64>() as f64 / sent.len() as f64;
        self.costs.push(Cost {
            step: step.into(),
            engines: self.world.engines(),
            rounds: took.as_secs_f64() / DELAY.as_secs_f64(),
            messages: mean(|sent| sent.messages),
            bytes: mean(|sent| sent.bytes),
            most: sent.iter().map(|sent| sent.messages).max().unwrap_or_default(),
        });
        Ok(())
    }

    /// What clients and targets have sent; not the threads of services, which are never silent.
    fn sent_for_data(&self) -> Traffic {
        let mut sum = Traffic::default();
        for (name, sent) in self.world.network.sent() {
            if name.contains("target") || name.starts_with("client") {
                sum += sent;
            }
        }
        sum
    }

    /// What each rank has sent, from all of its endpoints.
    fn sent(&self) -> Vec<Traffic> {
        let mut ranks = vec![Traffic::default(); self.world.engines() as usize];
        for (name, sent) in self.world.network.sent() {
            let rank = name.strip_prefix("rank").and_then(|name| name.split('-').next()?.parse::<usize>().ok());
            if let Some(rank) = rank.and_then(|rank| ranks.get_mut(rank)) {
                *rank += sent;
            }
        }
        ranks
    }
}

/// The part of the daos_server beside the system database: tells its engine, rank 0, of new versions of the group map.
async fn serve_first(world: &World) {
    let mut told = world.state().map_version;
    loop {
        poll_fn(|_| if world.state().map_version == told { Poll::Pending } else { Poll::Ready(()) }).await;
        told = world.state().map_version;
        if let Some(first) = world.service(0) {
            let _ = calls::call(&first, Method::GroupUpdate, &world.group_map().encode_to_vec()).await;
        }
        world.sleep(GROUP_UPDATE_GAP).await;
    }
}

/// The part of an engine's own daos_server: makes it a member, and sends it the map.
async fn join(world: &World, rank: u32, service: &Rc<Service>) -> Result<()> {
    world.join(rank, service).await?;
    let _ = calls::call(service, Method::SetUp, &mgmt::DaosResp::default().encode_to_vec()).await;
    let _ = calls::call(service, Method::GroupUpdate, &world.group_map().encode_to_vec()).await;
    Ok(())
}

/// Waits until every engine has the newest group map.
async fn all_know(world: &World) -> Result<()> {
    let newest = world.group_map().map_version;
    let knows = |rank| world.service(rank).is_none_or(|service| service.cluster.group_version() >= newest);
    until(world, "some lack the group map", || (0..world.engines()).all(knows)).await
}

/// Waits until it `is_so`; `lacks` says what isn't if that takes too long.
async fn until(world: &World, lacks: &str, is_so: impl Fn() -> bool) -> Result<()> {
    let end = world.network.elapsed() + PATIENCE;
    poll_fn(|_| match is_so() {
        true => Poll::Ready(Ok(())),
        false if world.network.elapsed() > end => Poll::Ready(Err(Der::TIMEDOUT.err(lacks))),
        false => Poll::Pending,
    })
    .await
}

/// Racks of hosts of engines, in the form that daos_server sends.
fn fault_domains(engines: u32) -> Vec<u32> {
    let children = |count: u32, most: u32| (0..count.div_ceil(most)).map(move |at| most.min(count - at * most));
    let hosts: Vec<u32> = children(engines, ENGINES_PER_HOST).collect();
    let racks: Vec<u32> = children(hosts.len() as u32, HOSTS_PER_RACK).collect();
    // Flag 2: there is a level above the hosts.
    let mut tree = vec![2, 3, 1, racks.len() as u32];
    let domains = racks.iter().map(|hosts| (2, hosts)).chain(hosts.iter().map(|engines| (1, engines)));
    tree.extend(domains.zip(2..).flat_map(|((level, children), id)| [level, id, *children]));
    tree.extend(0..engines);
    tree
}

/// Writes or reads 4 KiB.
async fn transfer(client: &Client, object: &Object, key: u64, write: bool) -> Result<()> {
    let mut bytes = [0; 4096];
    // SAFETY: `bytes` outlives the operation, which is awaited here.
    let memory = unsafe { UserMemory::new([(bytes.as_mut_ptr(), bytes.len())]) };
    let (dkey, size) = (key.to_le_bytes().to_vec(), bytes.len() as u64);
    let iod = Iod { akey: b"value".into(), kind: IodKind::Single, size, recxs: Vec::new(), flags: 0 };
    match write {
        true => object.update(&client.context, View::Newest, 0, dkey.into(), vec![iod].into(), &[memory]).await,
        false => {
            object.fetch(&client.context, View::Newest, 0, dkey.into(), vec![iod].into(), &[memory]).await.map(drop)
        }
    }
}

async fn use_file(volume: &Volume<'_>, step: &str, number: u64) -> Result<()> {
    let (file, bytes) = (volume.new_id(number, HeadPlace::BesideEntry)?, &mut vec![1; 3901]);
    match step {
        "create and write" => {
            volume.create(file).await?;
            volume.write(file, &View::Newest, 0, bytes).await
        }
        "stat" => volume.stat(file).await.map(drop),
        "open and read" => {
            volume.look_up(file).await?;
            volume.read(file, &View::Newest, bytes).await.map(drop)
        }
        "append" => volume.append(file, bytes).await.map(drop),
        _ => volume.unlink(file).await,
    }
}

async fn rest(world: &World) -> Result<()> {
    world.sleep(REST).await;
    Ok(())
}

async fn connect(world: &World) -> Result<()> {
    let system = Arc::new(System::attach(Agent::at(world.agent()), 1)?);
    let context = Context::over(system, world.network.open("client")?)?;
    world.add_client(context.runtime().clone());
    Pool::connect(&context, POOL, "", flags::OPEN_RW).await?;
    Ok(())
}
