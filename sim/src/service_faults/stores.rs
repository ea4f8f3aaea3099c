//! The faults of the stores of the pool service and the management service.

use super::{POOL, until};
use crate::client::Client;
use crate::service_store::{self, Behaviour};
use crate::world::World;
use daos_common::label::ContName;
use daos_common::{Der, Error};
use daos_engine::node::conditions::Kind;
use daos_server::system::replica::files::{Files, SNAPSHOT};
use daos_wire::pool::AttrAction;
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use std::time::Duration;
use uuid::Uuid;

/// An attribute that is set at each fault, and how its value begins.
const PROBE: &str = "owner";
const PROBE_TEXT: &str = "carol@";
/// Entries of 100 kB that a follower misses.
const BACKLOG: u64 = 20;

/// What happens to a store. None may cost a rank.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum StoreFault {
    /// The flushes of a pool service's replica take up to 4 s.
    Slow,
    /// They don't end.
    Hung,
    /// They fail.
    Failing,
    /// A bit flips in it while the power is off.
    Damaged,
    /// One container's attributes fill the service, and it is destroyed.
    Full,
    /// A follower misses large entries, and then the leader restarts.
    Backlog,
    /// A bit flips in a replica of the management service.
    ControlDamaged,
}

/// One fault.
pub(super) struct Incident<'a> {
    pub(super) world: &'a World,
    pub(super) client: &'a Client,
    pub(super) random: &'a mut StdRng,
}

fn failed(what: &str) -> impl FnOnce(Error) -> String {
    move |error| format!("{what} fails: {error}")
}

async fn set(client: &Client, attributes: Vec<(String, Vec<u8>)>) -> Result<(), Error> {
    client.container.attributes(&client.context, AttrAction::Set(attributes)).await.map(drop)
}

impl Incident<'_> {
    /// Makes it happen, and checks that the service keeps a change. Returns the condition that has to report it until it is mended.
    pub(super) async fn strike(mut self, fault: StoreFault) -> Result<Option<Kind>, String> {
        let world = self.world;
        until(world, "the pool service has no leader", || world.leader(POOL).is_some()).await?;
        let (leader, replicas) = (world.leader(POOL).expect("a leader"), world.replicas(POOL));
        let followers = Vec::from_iter(replicas.into_iter().filter(|rank| *rank != leader));
        let follower = *followers.choose(self.random).ok_or("the pool service has one replica")?;
        let rank = if self.random.random() { leader } else { follower };
        tracing::info!("{fault:?} store of rank {rank}; rank {leader} leads");
        world.service_store(rank).behave(match fault {
            StoreFault::Slow => Behaviour::Slow(Duration::from_millis(self.random.random_range(500..4000))),
            StoreFault::Hung => Behaviour::Hung,
            StoreFault::Failing => Behaviour::Failing,
            StoreFault::Full => Behaviour::Full,
            _ => Behaviour::Sound,
        });
        let value = format!("{PROBE_TEXT}{}", self.random.random::<u32>()).into_bytes();
        set(self.client, vec![(PROBE.into(), value.clone())]).await.map_err(failed("a change"))?;
        match fault {
            StoreFault::Slow if world.leader(POOL) != Some(leader) => {
                return Err("a slow disk deposes the leader".into());
            }
            StoreFault::Slow | StoreFault::Hung | StoreFault::Failing => {}
            StoreFault::Damaged => self.damage(rank, &value).await?,
            StoreFault::Full => self.fill_and_destroy().await?,
            StoreFault::Backlog => self.catch_up(follower).await.map(|()| world.kill(leader))?,
            StoreFault::ControlDamaged => self.damage_management().await?,
        }
        let read = self.client.container.attributes(&self.client.context, AttrAction::Get(vec![PROBE.into()])).await;
        if read.map_err(failed("a query"))?.values != [value] {
            return Err("an attribute has a value that nobody set last".into());
        }
        Ok(matches!(fault, StoreFault::Hung | StoreFault::Failing).then_some(Kind::ServiceReplica))
    }

    async fn damage(&mut self, rank: u32, value: &[u8]) -> Result<(), String> {
        let world = self.world;
        // Damage to the very last frame can't be told from a torn write.
        for _ in 0..2 {
            world.sleep(Duration::from_millis(300)).await;
            set(self.client, vec![("later".into(), Vec::new())]).await.map_err(failed("a change"))?;
        }
        world.cut_power(rank, self.random).map_err(failed("cutting the power"))?;
        let damage = || service_store::damage(world.storage(rank), self.client.container.pool().uuid(), value);
        if damage().map_err(failed("damaging a store"))? == 0 {
            return Err("a replica has not stored a change".into());
        }
        let has_value = |rank| service_store::holds(world.storage(rank), self.client.container.pool().uuid(), value);
        let is_whole = || world.replicas(POOL).into_iter().filter(|rank| has_value(*rank)).count() >= 3;
        until(world, "a damaged replica is not replaced", is_whole).await
    }

    /// A client of a new container.
    async fn connect(&mut self) -> Result<Client, String> {
        let (number, cont) = (self.random.random_range(10..u32::MAX), Uuid::from_u128(self.random.random()));
        Client::connect_to(self.world, POOL, number, (cont, 0), ["S1"; 2]).await.map_err(failed("a connect"))
    }

    async fn destroy(&self, other: &Client) -> Result<(), String> {
        other.container.close(&other.context).await.map_err(failed("a close"))?;
        let name = ContName::Uuid(other.container.uuid());
        other.container.pool().destroy_container(&other.context, name, true).await.map_err(failed("a destroy"))
    }

    async fn fill_and_destroy(&mut self) -> Result<(), String> {
        let (world, other) = (self.world, self.connect().await?);
        for (bytes, pause_ms) in [(512 << 10, 500), (16 << 10, 0), (160, 0)] {
            for number in 0.. {
                match set(&other, vec![(format!("{bytes}/{number}"), vec![1; bytes])]).await {
                    Ok(()) => world.sleep(Duration::from_millis(pause_ms)).await,
                    Err(error) if error.code() == Der::NOSPACE => break,
                    Err(error) => return Err(failed("filling the service")(error)),
                }
            }
        }
        let is_reported = || world.conditions().iter().any(|it| it.kind == Kind::ServiceSpace);
        until(world, "a full service is not reported", is_reported).await?;
        self.destroy(&other).await
    }

    async fn catch_up(&mut self, follower: u32) -> Result<(), String> {
        let (disk, other) = (self.world.service_store(follower), self.connect().await?);
        disk.behave(Behaviour::Hung);
        let many = (0..4096).map(|number| (number.to_string(), vec![1])).collect();
        set(&other, many).await.map_err(failed("a change of many records"))?;
        for _ in 0..BACKLOG {
            set(&other, vec![("large".into(), vec![1; 100_000])]).await.map_err(failed("a large change"))?;
        }
        let before = disk.flushes();
        disk.behave(Behaviour::Sound);
        self.world.sleep(Duration::from_secs(2)).await;
        // Each message has its flush.
        match disk.flushes() - before {
            messages if messages < BACKLOG / 2 => Err(format!("a backlog of 2 MB is sent in {messages} messages")),
            _ => self.destroy(&other).await,
        }
    }

    async fn damage_management(&mut self) -> Result<(), String> {
        let (service, replica) = (&self.world.management, self.random.random_range(0..3));
        await_recovery(self.world).await?;
        service.kill(replica);
        let path = service.files(replica).join(SNAPSHOT);
        let mut bytes = std::fs::read(&path).map_err(|error| error.to_string())?;
        let at = self.random.random_range(0..bytes.len());
        bytes[at] ^= 1 << self.random.random_range(0..8);
        std::fs::write(&path, bytes).map_err(|error| error.to_string())?;
        service.start(replica).map_err(failed("the start of a damaged replica"))
    }
}

/// Waits until both services have all their replicas, and a copy of any system database would restore the pool.
pub(super) async fn await_recovery(world: &World) -> Result<(), String> {
    until(world, "the pool service lacks a replica", || world.replicas(POOL).len() >= 3).await?;
    until(world, "the management service lacks a replica", || world.management.is_complete()).await?;
    let has_pool = |replica| {
        let copy = Files::read_copy(&world.management.files(replica).join(SNAPSHOT));
        copy.is_ok_and(|(state, ..)| state.pool_by_label(POOL).is_some())
    };
    until(world, "a copy of the system database lacks the pool", || (0..3).all(has_pool)).await
}
