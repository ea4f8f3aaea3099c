//! Simulation runs with failing storage, on engines with several targets and devices.
//!
//! In each episode, up to as many ranks as the redundancy factor covers have a [`Fault`] while clients work. No operation may fail or read
//! wrong. Within [`WITHIN`] the pool has to be redundant again by itself, and within as long whole, with the administrator's help where a
//! store is lost.
//!
//! Under every fourth seed a last episode strikes too many ranks. Then operations may fail, but never read wrong, also after the loss is
//! accepted; and the rebuild has to end.

mod archive;
mod fault;

pub use fault::Fault;

use crate::client::{Client, Deeds, KEYS, LARGE};
use crate::enclosure::Tier;
use crate::files::Files;
use crate::register::What;
use crate::verdict::{Outcome, judge, verify};
use crate::world::World;
use archive::Archive;
use daos_common::Result;
use daos_failpoints::planted::Bug;
use daos_proto::mgmt::pool_rebuild_status::State;
use fault::Incident;
use futures_util::future::{join, join_all};
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, IteratorRandom};
use rand::{RngExt, SeedableRng};
use std::cell::RefCell;
use std::time::Duration;

const POOL: &str = "tank";
/// The bound of every wait: a stall takes 20 s to be noticed, and a rebuild begins after 30 s, or as long after a change of the leader.
const WITHIN: Duration = Duration::from_secs(150);
/// The longest time that a read or write may take.
const PAUSE_MAX: Duration = Duration::from_secs(45);
const EPISODES: u32 = 2;
/// Steps of a client in one episode.
const STEPS: u32 = 36;

/// Object classes by their redundancy factor, from 1.
const CLASSES: [&[&str]; 2] = [&["RP_2G1", "RP_2GX", "EC_2P1G1", "EC_2P1GX"], &["RP_3G1", "RP_3GX", "EC_2P2G1"]];

/// How an engine's devices are used. In the last one, metadata is in persistent memory.
const LAYOUTS: [&[Tier]; 4] = [
    &[Tier { roles: &["wal", "meta", "data"], devices: 2 }],
    &[Tier { roles: &["wal", "meta"], devices: 1 }, Tier { roles: &["data"], devices: 2 }],
    &[Tier { roles: &["wal"], devices: 1 }, Tier { roles: &["meta", "data"], devices: 2 }],
    &[Tier { roles: &[], devices: 2 }],
];

/// Runs a seed in a thread of its own, with a planted bug if there is to be one. Consecutive seeds begin with each fault in turn.
///
/// # Errors
/// What setting the system up says; `MISC`: it panicked.
pub fn tell_alone(seed: u64, bug: Option<Bug>) -> Result<Outcome> {
    crate::run::alone(seed, bug, move || tell(seed))
}

fn tell(seed: u64) -> Result<Outcome> {
    let mut random = StdRng::seed_from_u64(seed);
    let factor = if random.random_ratio(1, 3) { 2 } else { 1 };
    let ranks = if factor == 2 { 5 } else { random.random_range(3..=4) };
    let all_classes = CLASSES[factor as usize - 1];
    let classes = [(); 2].map(|()| *all_classes.choose(&mut random).expect("classes"));
    let (tiers, targets) = (LAYOUTS.choose(&mut random).expect("layouts"), random.random_range(2..=3));
    tracing::info!("{ranks} ranks with {targets} targets on {tiers:?}; {classes:?}");
    let world = World::new(seed, ranks)?.with_devices(targets, tiers, &mut random)?;
    world.makes_classic_containers.set(seed % 7 == 1);
    let deeds = RefCell::new(Deeds { histories: vec![Vec::new(); KEYS as usize], ..Deeds::default() });
    let mut outcome = Outcome::default();
    let run = async {
        for rank in 0..ranks {
            world.start(rank).await?;
        }
        world.create_pool(POOL, ranks, 2 * factor + 1).await?;
        let (mut clients, records) = (Vec::new(), if random.random() { LARGE } else { 1 });
        for number in 0..2 {
            clients.push(Client { records, ..Client::connect(&world, POOL, number, classes).await? });
        }
        let archive = Archive::create(&clients[0], all_classes, &mut random).await?;
        let mut run =
            Run { world: &world, clients: &clients, deeds: &deeds, archive, seed, factor, random, struck: Vec::new() };
        let ended = run.episodes().await;
        outcome.violations.extend(ended.err().map(|why| format!("after {:?}: {why}", run.struck)));
        outcome.faults = run.struck.iter().flatten().count() as u32;
        Ok(())
    };
    world.tell_managed(run)?;
    outcome.took = world.network.elapsed();
    judge(&deeds.borrow(), classes, &mut outcome);
    Ok(outcome)
}

/// Repeats a check until it passes.
async fn eventually(world: &World, mut check: impl AsyncFnMut() -> Result<(), String>) -> Result<(), String> {
    let began = world.network.elapsed();
    loop {
        match check().await {
            Err(why) if world.network.elapsed() - began > WITHIN => {
                return Err(format!("still after {WITHIN:?}: {why}"));
            }
            Err(_) => world.sleep(Duration::from_secs(1)).await,
            Ok(()) => return Ok(()),
        }
    }
}

struct Run<'a> {
    world: &'a World,
    clients: &'a [Client],
    deeds: &'a RefCell<Deeds>,
    archive: Archive<'a>,
    seed: u64,
    factor: u32,
    random: StdRng,
    /// The faults of each episode so far.
    struck: Vec<Vec<Fault>>,
}

impl<'a> Run<'a> {
    async fn episodes(&mut self) -> Result<(), String> {
        for episode in 0..EPISODES {
            let mut faults = self.choose(&Fault::ALL, self.factor);
            if episode == 0 {
                faults[0] = Fault::ALL[self.seed as usize % Fault::ALL.len()];
            }
            self.within_redundancy(episode, faults).await?;
        }
        if self.seed.is_multiple_of(4) { self.beyond_redundancy().await } else { Ok(()) }
    }

    fn choose(&mut self, faults: &[Fault], count: u32) -> Vec<Fault> {
        (0..count).map(|_| *faults.choose(&mut self.random).expect("faults")).collect()
    }

    /// Gives each fault a rank of its own, and changes the archive after the copies that they need are made.
    async fn prepare(&mut self, faults: Vec<Fault>) -> Result<Vec<Incident<'a>>, String> {
        let (ranks, mut incidents) = ((0..self.world.engines()).sample(&mut self.random, faults.len()), Vec::new());
        self.struck.push(faults.clone());
        for (rank, fault) in ranks.into_iter().zip(faults) {
            let mut incident =
                Incident::new(self.world, &self.clients[0], rank, fault, StdRng::from_rng(&mut self.random));
            incident.prepare(incidents.len()).await?;
            eventually(self.world, async || self.is_whole().await).await?;
            incidents.push(incident);
        }
        self.archive.change(&mut self.random).await?;
        Ok(incidents)
    }

    async fn strike(&mut self, incidents: &mut [Incident<'a>]) -> Result<(), String> {
        let (world, pause) = (self.world, Duration::from_millis(self.random.random_range(500..3000)));
        world.announce_fault(pause);
        world.sleep(pause).await;
        join_all(incidents.iter_mut().map(Incident::strike)).await.into_iter().collect()
    }

    fn work(&self, steps: std::ops::Range<u32>) -> impl Future<Output = Vec<()>> + use<'a> {
        let Run { world, clients, deeds, seed, .. } = *self;
        join_all(clients.iter().map(move |client| client.work(world, seed, steps.clone(), deeds)))
    }

    async fn within_redundancy(&mut self, episode: u32, faults: Vec<Fault>) -> Result<(), String> {
        let (mut incidents, first) = (self.prepare(faults).await?, episode * STEPS);
        let (early, late) = (self.work(first..first + STEPS * 2 / 3), self.work(first + STEPS * 2 / 3..first + STEPS));
        let degrade = async {
            self.strike(&mut incidents).await?;
            self.read_all().await?;
            self.archive.change(&mut self.random).await
        };
        join(early, degrade).await.1?;
        // Else the administrator is there before the rebuild.
        if self.random.random() {
            eventually(self.world, async || self.is_rebuilt().await.map(drop)).await?;
        }
        let heal = eventually(self.world, async || {
            self.mend(&mut incidents).await?;
            self.is_whole().await
        });
        join(late, heal).await.1?;
        eventually(self.world, async || self.archive.verify().await.and(verify(&self.clients[0]).await)).await?;
        self.read_all().await?;
        self.clients[1].use_files(self.deeds, Files::check).await?;
        let deeds = self.deeds.borrow();
        let longest = deeds.histories.iter().flatten().filter_map(|it| Some(it.answered? - it.called)).max();
        match (deeds.errors.first(), longest) {
            (Some(error), _) => Err(format!("an operation has failed: {error}")),
            (_, Some(pause)) if pause > PAUSE_MAX => Err(format!("an operation took {pause:?}")),
            _ => Ok(()),
        }
    }

    async fn beyond_redundancy(&mut self) -> Result<(), String> {
        let faults = self.choose(&[Fault::Dead, Fault::Blank, Fault::OldImage], self.factor + 1);
        let mut incidents = self.prepare(faults).await?;
        let work = self.work(EPISODES * STEPS..EPISODES * STEPS + 3);
        let degrade = async {
            self.strike(&mut incidents).await?;
            self.read_all().await?;
            eventually(self.world, async || {
                let problems = self.world.query_pool(POOL).await.map(|pool| pool.problems).unwrap_or_default();
                for problem in problems.iter().filter(|problem| problem.fails_io) {
                    self.world.force_out(POOL, problem.rank, problem.target).await;
                }
                self.mend(&mut incidents).await?;
                self.is_whole().await
            })
            .await
        };
        join(work, degrade).await.1?;
        self.clients[0].set_healthy().await.map_err(|error| format!("a loss can't be accepted: {error}"))?;
        eventually(self.world, async || self.is_whole().await).await?;
        // Only a wrong result counts, which is recorded.
        let _ = self.clients[1].use_files(self.deeds, Files::check).await;
        self.read_all().await
    }

    /// Errors go to the clients' others.
    async fn read_all(&self) -> Result<(), String> {
        let keys = join_all((0..KEYS).map(|key| self.clients[1].operate(self.world, key, What::Read(0), self.deeds)));
        let errors = join(self.archive.read(), keys).await.0?;
        self.deeds.borrow_mut().errors.extend(errors);
        Ok(())
    }

    async fn mend(&self, incidents: &mut [Incident<'a>]) -> Result<(), String> {
        for incident in incidents {
            incident.mend().await?;
        }
        Ok(())
    }

    /// That no rebuild is due; the pool's state.
    async fn is_rebuilt(&self) -> Result<daos_proto::mgmt::PoolQueryResp, String> {
        let pool = self.world.query_pool(POOL).await.ok_or("the pool can't be queried")?;
        match pool.rebuild.is_some_and(|rebuild| rebuild.state() != State::Busy && !rebuild.degraded) {
            true => Ok(pool),
            false => Err(format!("the pool is not rebuilt: {:?}", pool.problems)),
        }
    }

    /// That all targets serve, on devices that work.
    async fn is_whole(&self) -> Result<(), String> {
        let pool = self.is_rebuilt().await?;
        let mut devices =
            (0..self.world.engines()).filter_map(|rank| self.world.enclosure(rank)).flat_map(|it| it.devices());
        let are_sound = devices.all(|device| device.behaviour() == crate::device::Behaviour::Sound);
        match pool.disabled_targets == 0 && pool.problems.is_empty() && are_sound && self.world.all_serve(POOL) {
            true => Ok(()),
            false => {
                Err(format!("the pool is not whole; {} targets are out: {:?}", pool.disabled_targets, pool.problems))
            }
        }
    }
}
