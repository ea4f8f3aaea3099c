//! A simulation run. Under one seed, clients read and write keys, alone and in transactions, and create containers, while engines are
//! killed, paused, partitioned and lose power, their clocks are set, and the pool grows. Then the faults end, and what clients have seen
//! and all replicas are checked.

use crate::client::{ACCOUNTS, Client, Deeds, KEYS, LARGE};
use crate::register::What;
use crate::verdict::{Outcome, clear_status, judge, look_after, look_at_replicas, take_all_in};
use crate::world::{CLOCKS_APART, World};
use daos_common::pool_map::Wanted;
use daos_common::{Der, Result};
use daos_failpoints::planted;
use daos_failpoints::planted::Bug;
use futures_util::future::{Either, join_all, select};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::cell::{Cell, RefCell};
use std::pin::pin;
use std::time::Duration;

const POOL: &str = "tank";
const CLIENTS: u32 = 3;
/// Steps of a client.
const STEPS: u32 = 60;
/// How long the faults go on.
const FAULTS: Duration = Duration::from_secs(60);
/// How long a client that is cut off has to read what it can.
const ISLAND_READS: Duration = Duration::from_millis(500);
/// Within this clients go on without a rank that stays away.
const WITHOUT_WITHIN: Duration = Duration::from_secs(15);
/// Within this others begin to get a rank's shards.
const FILLING_WITHIN: Duration = Duration::from_secs(2);
/// How long an administrator waits for all ranks, to set a container healthy again.
const CLEARED_WITHIN: Duration = Duration::from_secs(3);
/// So often, one rank after another.
const AWAY: u64 = 3;
/// Transactions of each client once a rank is away.
const WITHOUT: u32 = 4;

/// Tells the run of a seed in a thread of its own, which begins with nothing: so it is always the same. With a planted bug, if
/// there is to be one.
///
/// # Errors
/// As [`tell`]; `MISC`: it panicked.
pub fn tell_alone(seed: u64, lost_per_million: Option<u32>, bug: Option<Bug>) -> Result<Outcome> {
    alone(seed, bug, move || tell(seed, lost_per_million))
}

/// Runs a simulation in a thread of its own.
///
/// # Errors
/// Its own; `MISC`: it panicked.
pub(crate) fn alone(
    seed: u64,
    bug: Option<Bug>,
    run: impl FnOnce() -> Result<Outcome> + Send + 'static,
) -> Result<Outcome> {
    let told = std::thread::spawn(move || {
        crate::os::enter(seed);
        planted::plant(bug);
        run()
    });
    told.join().unwrap_or_else(|_| Err(Der::MISC.err("panicked")))
}

/// Takes a rank away while all clients are busy: each must get on before it is back.
///
/// # Errors
/// One doesn't; what [`look_at_replicas`] says afterwards.
async fn do_without_one(
    world: &World,
    clients: &[Client],
    (turn, deeds): (u64, &RefCell<Deeds>),
    random: &mut StdRng,
) -> Result<(), String> {
    let (rank, is_away) = (random.random_range(0..world.engines()), Cell::new(false));
    let busy = clients.iter().map(|client| {
        let (mut random, is_away) = (StdRng::seed_from_u64(random.random()), &is_away);
        async move {
            let (mut step, mut left) = (0, WITHOUT);
            while left > 0 {
                (step, left) = (step + 1, left - u32::from(is_away.get()));
                let keys: Vec<u64> = (0..ACCOUNTS).filter(|_| random.random_bool(0.5)).collect();
                let writes = keys.iter().copied().filter(|_| random.random_bool(0.6)).collect();
                let number = u64::from(client.number + 1) << 32 | (turn + 1) << 16 | step;
                client.deal(world, number, &keys, writes, deeds).await;
            }
        }
    });
    let busy = join_all(busy.collect::<Vec<_>>());
    let away = async {
        world.sleep(Duration::from_micros(random.random_range(0..30_000))).await;
        is_away.set(true);
        world.stand_still(rank, true);
        world.sleep(WITHOUT_WITHIN).await;
    };
    let all_got_on = match select(pin!(busy), pin!(away)).await {
        Either::Left(_) => true,
        Either::Right(((), busy)) => {
            world.stand_still(rank, false);
            busy.await;
            false
        }
    };
    world.stand_still(rank, false);
    look_at_replicas(world, &clients[0]).await?;
    match all_got_on {
        true => Ok(()),
        false => Err(format!("without rank {rank} a client hasn't got on within {WITHOUT_WITHIN:?}")),
    }
}

/// Waits until a rank gets shards of others, or what it missed, then has versions merged, and in the midst of both kills this
/// rank, cuts its power, or kills one that it may get them from. Clients write parts of stripes all the time.
async fn cross(world: &World, client: &Client, random: &mut StdRng) -> Result<()> {
    let Some(filled) = world.filling(POOL, FILLING_WITHIN).await else { return Ok(()) };
    let (merging, pause) = (client.container.aggregate(&client.context, 0), random.random_range(0..20_000));
    select(pin!(merging), pin!(world.sleep(Duration::from_micros(pause)))).await;
    tracing::info!("rank {filled} gets shards while versions are merged");
    match random.random_range(0..3) {
        0 => world.kill(filled),
        1 => world.cut_power(filled, random)?,
        _ => world.kill((filled + random.random_range(1..world.engines())) % world.engines()),
    }
    Ok(())
}

/// Does harm for a while, then lets all be well; how often.
///
/// # Errors
/// What a loss of power says.
async fn harm(
    world: &World,
    clients: &[Client],
    (redundant, crosses): (bool, bool),
    deeds: &RefCell<Deeds>,
    random: &mut StdRng,
) -> Result<u32> {
    let mut count = 0;
    while world.network.elapsed() < FAULTS {
        let pause = Duration::from_millis(random.random_range(500..8000));
        world.announce_fault(pause);
        world.sleep(pause).await;
        let rank = random.random_range(0..world.engines());
        let lasting = Duration::from_millis(random.random_range(100..12_000));
        count += 1;
        if random.random_ratio(1, 4) {
            world.set_clock(
                random.random_range(0..world.engines()),
                CLOCKS_APART.mul_f64(random.random_range(0.0..1.0)),
            );
        }
        match random.random_range(0..8) {
            // Others get its shards, and give them back.
            6 | 7 => {
                let wanted = if random.random() { Wanted::Excluded } else { Wanted::Drained };
                world.want(POOL, rank, wanted).await;
                // Some don't hear of it, or aren't there to give what they have.
                let other = random.random_range(0..world.engines());
                match random.random_range(0..if crosses { 6 } else { 3 }) {
                    0 => world.cut(other, (other + 1) % world.engines()),
                    1 => {
                        world.cut_power(other, random)?;
                        world.keep_down(other, true);
                    }
                    3.. => cross(world, &clients[0], random).await?,
                    _ => {}
                }
                world.sleep(lasting).await;
                world.keep_down(other, false);
                world.heal();
                // What it alone has is waited for.
                let is_missed = wanted == Wanted::Excluded && !redundant;
                if is_missed || random.random() {
                    while !world.want(POOL, rank, Wanted::In).await && is_missed {
                        world.sleep(Duration::from_secs(1)).await;
                    }
                    // What goes wrong here is found in the end.
                    let _ = clear_status(world, &clients[0], CLEARED_WITHIN).await;
                }
            }
            0 => world.kill(rank),
            1 => world.cut_power(rank, random)?,
            2 => {
                world.cut_power(rank, random)?;
                world.keep_down(rank, true);
                world.sleep(lasting).await;
                world.keep_down(rank, false);
            }
            3 => {
                world.stand_still(rank, true);
                world.sleep(lasting).await;
                world.stand_still(rank, false);
            }
            4 => {
                let client = &clients[random.random_range(0..clients.len())];
                tracing::info!("rank {rank} is cut off for {lasting:?}, with client {}", client.number);
                world.cut_off(rank, client.number);
                world.sleep(lasting).await;
                // What it reads there must not be old, whatever the others have done meanwhile.
                let reads = join_all((0..KEYS).map(|key| client.operate(world, key, What::Read(0), deeds)));
                select(pin!(reads), pin!(world.sleep(ISLAND_READS))).await;
                world.heal();
            }
            _ => {
                world.cut(rank, (rank + 1) % world.engines());
                world.sleep(lasting).await;
                world.heal();
            }
        }
    }
    Ok(count)
}

/// Adds the ranks to the pool that it doesn't have yet, in the midst of the faults.
async fn grow(world: &World, ranks: u32, seed: u64) {
    world.sleep(FAULTS.mul_f64(StdRng::seed_from_u64(seed).random_range(0.0..0.9))).await;
    for rank in ranks..world.engines() {
        while !world.extend(POOL, rank).await {
            world.sleep(Duration::from_secs(1)).await;
        }
    }
}

/// Tells the run of a seed, in a thread that [`crate::os::enter`] has made a simulated one.
///
/// # Errors
/// What setting the world up says.
pub fn tell(seed: u64, lost_per_million: Option<u32>) -> Result<Outcome> {
    let mut random = StdRng::seed_from_u64(seed);
    let engines = match random.random_range(0..100) {
        0..90 => random.random_range(3..=5),
        90..99 => random.random_range(6..=16),
        _ => random.random_range(17..=64),
    };
    let mut class = || ["S1", "SX", "RP_2G1", "RP_2GX", "RP_3G1", "RP_3GX"][random.random_range(0..6)];
    let (plain, coded) = ([class(), class()], ["EC_2P1G1", "EC_2P1GX"]);
    let classes = if seed % 4 == 3 { coded } else { plain };
    let is_redundant = |class: &str| !class.starts_with('S');
    let redundant = classes.iter().all(|class| is_redundant(class));
    let replicas = if random.random_bool(0.5) { 3 } else { 1 };
    let grows = seed % 4 >= 2 && engines > 3;
    // Of half of those with erasure code.
    let crosses = seed % 8 == 3;
    let records = if seed.is_multiple_of(5) { LARGE } else { 1 };
    // More than a reliable fabric loses.
    let lost = if random.random_ratio(1, 3) { 2000 } else { 0 };
    let world = World::new(seed, engines)?;
    world.makes_classic_containers.set(seed % 3 == 1);
    let deeds = RefCell::new(Deeds { histories: vec![Vec::new(); KEYS as usize], ..Deeds::default() });
    let mut outcome = Outcome::default();
    let story = async {
        for rank in 0..engines {
            world.start(rank).await?;
        }
        let ranks = if grows { engines - 1 } else { engines };
        world.create_pool(POOL, ranks, replicas).await?;
        let mut clients = Vec::new();
        for number in 0..CLIENTS {
            clients.push(Client { records, ..Client::connect(&world, POOL, number, classes).await? });
        }
        world.network.lose(lost_per_million.unwrap_or(lost));
        let work = join_all(clients.iter().map(|client| client.work(&world, seed, 0..STEPS, &deeds)));
        let harm = harm(&world, &clients, (redundant, crosses), &deeds, &mut random);
        let (_, faults, ()) = futures_util::join!(work, harm, grow(&world, ranks, seed));
        outcome.faults = faults?;
        world.network.lose(0);
        take_all_in(&world, POOL, engines).await;
        outcome.violations = look_after(&world, &clients, &deeds).await;
        if replicas > 1 && is_redundant(classes[1]) {
            for turn in 0..AWAY {
                let done = do_without_one(&world, &clients, (turn, &deeds), &mut random).await;
                outcome.violations.extend(done.err());
            }
        }
        Ok(())
    };
    world.tell_managed(story)?;
    outcome.took = world.network.elapsed();
    judge(&deeds.borrow(), classes, &mut outcome);
    Ok(outcome)
}
