//! Simulation runs in which a redundancy group loses more shards than it can bear, and gets them back.
//!
//! The pool has no spare rank. Its ranks are excluded one after another, and all keys are written in between, so each has missed other
//! writes. Then they are reintegrated in a random order. Those that left last have everything and must be read, though they haven't been
//! rebuilt; the others must not. In the end every key has its last value, and all shards agree.

use crate::client::{Client, Deeds, KEYS};
use crate::losses::command;
use crate::register::What;
use crate::verdict::{Outcome, judge, look_after};
use crate::world::World;
use daos_common::Result;
use daos_common::oclass::ObjectClass;
use daos_common::pool_map::Wanted;
use daos_failpoints::planted::Bug;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use std::cell::RefCell;
use std::time::Duration;

const POOL: &str = "tank";
const CLASSES: [&str; 3] = ["EC_2P1G1", "EC_2P2G1", "EC_4P2G1"];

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
    let class = ObjectClass::from_name(classes[0])?;
    let world = World::new(seed, class.group_size(0))?;
    let mut leaving: Vec<u32> = (0..world.engines()).collect();
    leaving.shuffle(&mut random);
    leaving.truncate(class.tolerated_failures() as usize + 1);
    let deeds = RefCell::new(Deeds { histories: vec![Vec::new(); KEYS as usize], ..Deeds::default() });
    let mut outcome = Outcome { faults: leaving.len() as u32, ..Outcome::default() };
    let run = async {
        for rank in 0..world.engines() {
            world.start(rank).await?;
        }
        world.create_pool(POOL, world.engines(), 3).await?;
        let clients =
            [Client::connect(&world, POOL, 0, classes).await?, Client::connect(&world, POOL, 1, classes).await?];
        outcome.violations.extend(leave_and_return(&world, &clients[0], leaving, &deeds, &mut random).await.err());
        outcome.violations.extend(look_after(&world, &clients, &deeds).await);
        Ok(())
    };
    world.tell_managed(run)?;
    outcome.took = world.network.elapsed();
    judge(&deeds.borrow(), classes, &mut outcome);
    Ok(outcome)
}

async fn leave_and_return(
    world: &World,
    client: &Client,
    mut ranks: Vec<u32>,
    deeds: &RefCell<Deeds>,
    random: &mut StdRng,
) -> Result<(), String> {
    let want =
        async |rank, wanted| command(world, "a change of a rank", async || world.want(POOL, rank, wanted).await).await;
    for (round, rank) in (0..).zip(&ranks) {
        for key in 0..KEYS {
            if !client.operate(world, key, What::Write(round * KEYS + key + 1), deeds).await {
                return Err(format!("key {key} can't be written with {round} ranks away"));
            }
        }
        want(*rank, Wanted::Excluded).await?;
        world.sleep(Duration::from_millis(random.random_range(500..5000))).await;
    }
    ranks.shuffle(random);
    for rank in ranks {
        want(rank, Wanted::In).await?;
        world.sleep(Duration::from_millis(random.random_range(0..3000))).await;
    }
    Ok(())
}
