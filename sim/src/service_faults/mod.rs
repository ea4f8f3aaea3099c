//! Simulation runs with faults that threaten the services rather than the data.
//!
//! Each episode has one [`Fault`] while clients work, and then mends it. No operation may fail or read wrong, and no epoch may come from a
//! wrong clock. Just as many ranks are excluded as the fault requires, each once. A health condition names the fault while it lasts.
//! Afterwards the pool is whole by itself, and no condition is left.

mod fault;
mod stores;

pub use fault::Fault;
pub use stores::StoreFault;

use crate::client::{Client, Deeds, KEYS};
use crate::verdict::{Outcome, judge, look_at_data, look_at_replicas};
use crate::world::World;
use daos_common::Result;
use daos_failpoints::planted::Bug;
use futures_util::future::{join, join_all, select};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::pin::pin;
use std::time::Duration;

const POOL: &str = "tank";
const EPISODES: u32 = 2;
/// Steps of a client while a fault lasts, and as many afterwards.
const STEPS: u32 = 10;
/// Within this a fault has to be reported and settled, and after its end forgotten.
const WITHIN: Duration = Duration::from_secs(30);
/// Between looks at the system.
const LOOK: Duration = Duration::from_millis(250);

/// Numbers of ranks, with a redundancy factor and classes that have it.
const SYSTEMS: [(u32, u32, [&str; 2]); 5] = [
    (3, 1, ["RP_2GX", "EC_2P1G1"]),
    (4, 1, ["EC_2P1G1", "RP_2GX"]),
    (4, 2, ["RP_3GX", "EC_2P2G1"]),
    (4, 3, ["RP_4G1", "RP_4G1"]),
    (5, 2, ["RP_3G1", "RP_3GX"]),
];

/// Runs a seed in a thread of its own, with a planted bug if there is to be one. Consecutive seeds begin with each fault in turn.
///
/// # Errors
/// What setting the system up says; `MISC`: it panicked.
pub fn tell_alone(seed: u64, bug: Option<Bug>) -> Result<Outcome> {
    crate::run::alone(seed, bug, move || tell(seed))
}

fn tell(seed: u64) -> Result<Outcome> {
    let (mut random, mut fault) = (StdRng::seed_from_u64(seed), Fault::ALL[seed as usize % Fault::ALL.len()]);
    let systems: Vec<_> = SYSTEMS.into_iter().filter(|(ranks, factor, _)| fault.fits(*ranks, *factor)).collect();
    let (ranks, factor, classes) = *systems.choose(&mut random).expect("a system for each fault");
    let faults: Vec<Fault> = Fault::ALL.iter().copied().filter(|fault| fault.fits(ranks, factor)).collect();
    let world = World::new(seed, ranks)?;
    let deeds = RefCell::new(Deeds { histories: vec![Vec::new(); KEYS as usize], ..Deeds::default() });
    let mut outcome = Outcome::default();
    world.tell_managed(async {
        world.set_client_timeout(WITHIN);
        for rank in 0..ranks {
            world.start(rank).await?;
        }
        world.create_pool(POOL, ranks, 3).await?;
        let clients =
            [Client::connect(&world, POOL, 0, classes).await?, Client::connect(&world, POOL, 1, classes).await?];
        let run = Run { world: &world, clients: &clients, deeds: &deeds, seed, exclusions: RefCell::default() };
        while outcome.faults < EPISODES && outcome.violations.is_empty() {
            let ended =
                select(pin!(run.episode(outcome.faults, fault, &mut random)), pin!(run.watch())).await.factor_first().0;
            outcome
                .violations
                .extend(ended.err().map(|why| format!("{fault:?} with {ranks} ranks and {classes:?}: {why}")));
            outcome.faults += 1;
            fault = *faults.choose(&mut random).expect("faults");
        }
        Ok(())
    })?;
    outcome.took = world.network.elapsed();
    judge(&deeds.borrow(), classes, &mut outcome);
    Ok(outcome)
}

struct Run<'a> {
    world: &'a World,
    clients: &'a [Client],
    deeds: &'a RefCell<Deeds>,
    seed: u64,
    /// The rank of each exclusion in this episode.
    exclusions: RefCell<Vec<u32>>,
}

impl Run<'_> {
    async fn episode(&self, number: u32, fault: Fault, random: &mut StdRng) -> Result<(), String> {
        let (world, pause) = (self.world, Duration::from_millis(random.random_range(500..3000)));
        world.announce_fault(pause);
        let strike = async {
            world.sleep(pause).await;
            fault.strike(world, &self.clients[0], random).await
        };
        let expected = join(self.work(2 * number), strike).await.1?;
        let is_reported = || expected.condition.is_none_or(|kind| world.conditions().iter().any(|it| it.kind == kind));
        until(world, "the fault is not reported", is_reported).await?;
        until(world, "too few ranks are excluded", || self.exclusions.borrow().len() >= expected.exclusions).await?;
        // At times long enough for a rebuild.
        world.sleep(Duration::from_secs(if random.random_ratio(1, 8) { 40 } else { 2 })).await;
        self.check_operations().await?;
        fault::mend(world);
        self.work(2 * number + 1).await;
        look_at_replicas(world, &self.clients[0]).await?;
        stores::await_recovery(world).await?;
        until(world, "conditions outlast the fault", || world.conditions().is_empty()).await?;
        self.check_operations().await?;
        let excluded = self.exclusions.take();
        match excluded.len() == expected.exclusions && excluded.iter().all(|rank| expected.candidates.contains(rank)) {
            true => Ok(()),
            false => Err(format!("ranks {excluded:?} were excluded; {expected:?}")),
        }
    }

    async fn work(&self, part: u32) {
        let steps = part * STEPS..(part + 1) * STEPS;
        join_all(self.clients.iter().map(|client| client.work(self.world, self.seed, steps.clone(), self.deeds))).await;
    }

    async fn check_operations(&self) -> Result<(), String> {
        let violations = look_at_data(self.world, self.clients, self.deeds).await;
        self.deeds.borrow().errors.iter().chain(&violations).next().cloned().map_or(Ok(()), Err)
    }

    /// Records exclusions, until an epoch is wrong.
    async fn watch(&self) -> Result<(), String> {
        let mut before = BTreeSet::new();
        while self.world.epochs_ahead_s() == 0 {
            if let Some(excluded) = self.world.excluded(POOL) {
                self.exclusions.borrow_mut().extend(excluded.difference(&before));
                before = excluded;
            }
            self.world.sleep(LOOK).await;
        }
        Err(format!("an epoch is {} s ahead of the true time", self.world.epochs_ahead_s()))
    }
}

async fn until(world: &World, otherwise: &str, holds: impl Fn() -> bool) -> Result<(), String> {
    let deadline = world.network.elapsed() + WITHIN;
    while !holds() {
        if world.network.elapsed() > deadline {
            return Err(format!("{otherwise}; conditions: {:?}", world.conditions()));
        }
        world.sleep(LOOK).await;
    }
    Ok(())
}
