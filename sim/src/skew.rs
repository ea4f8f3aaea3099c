//! Simulation runs in which one engine's time is ahead of the others', within the allowed offset.
//!
//! One client commits a transaction for each key, and another reads them as soon as that is done. Its transactions may begin at an earlier
//! epoch than a commit has, and must see that commit all the same. Other runs seldom get there: the engines' times converge within seconds.

use crate::client::{ACCOUNTS, Client, Deeds, KEYS};
use crate::verdict::{Outcome, judge};
use crate::world::World;
use daos_common::Result;
use daos_common::hlc::MAX_OFFSET;
use daos_failpoints::planted::Bug;
use futures_util::future::join_all;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::cell::RefCell;
use std::time::Duration;

const POOL: &str = "tank";
const CLASSES: [&str; 2] = ["SX", "RP_2GX"];
/// Until the engines' times have converged after their start.
const SETTLE: Duration = Duration::from_secs(3);

/// Runs a seed in a thread of its own, with a planted bug if there is to be one.
///
/// # Errors
/// What setting the system up says; `MISC`: it panicked.
pub fn tell_alone(seed: u64, bug: Option<Bug>) -> Result<Outcome> {
    crate::run::alone(seed, bug, move || tell(seed))
}

fn tell(seed: u64) -> Result<Outcome> {
    let mut random = StdRng::seed_from_u64(seed);
    let classes = [CLASSES[seed as usize % CLASSES.len()]; 2];
    let world = World::new(seed, random.random_range(4..=6))?;
    let deeds = RefCell::new(Deeds { histories: vec![Vec::new(); KEYS as usize], ..Deeds::default() });
    let run = async {
        for rank in 0..world.engines() {
            world.start(rank).await?;
        }
        world.create_pool(POOL, world.engines(), 1).await?;
        let writer = Client::connect(&world, POOL, 0, classes).await?;
        let reader = Client::connect(&world, POOL, 1, classes).await?;
        world.sleep(SETTLE).await;
        let rank = random.random_range(0..world.engines());
        let time = world.service(rank).and_then(|service| service.node.clock.time()).expect("the engine has its time");
        world.set_engine_time(rank, time + random.random_range(MAX_OFFSET / 4..MAX_OFFSET / 2));
        let write = async |key: u64| writer.deal(&world, 1 << 32 | key, &[key], vec![key], &deeds).await;
        join_all((0..ACCOUNTS).map(write)).await;
        // So that no read begins at the instant at which a commit is answered.
        world.sleep(Duration::from_micros(1)).await;
        let read =
            async |key: u64| reader.deal(&world, 2 << 32 | key, &[(key + 1) % ACCOUNTS, key], Vec::new(), &deeds).await;
        join_all((0..ACCOUNTS).map(read)).await;
        Ok(())
    };
    world.tell_managed(run)?;
    let mut outcome = Outcome { faults: 1, took: world.network.elapsed(), ..Outcome::default() };
    judge(&deeds.borrow(), classes, &mut outcome);
    Ok(outcome)
}
