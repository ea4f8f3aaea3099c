//! Simulation runs with lasting losses, and their liveness check.
//!
//! A container has redundancy factor 1 to 3. In each of one or two waves up to so many ranks die for good, at once or one after another,
//! while clients work, clocks are set, and an administrator excludes, reintegrates, drains and extends. After a wave, with the dead
//! staying dead, every command must have ended and every object be whole again within [`HEALED_WITHIN`].
//!
//! A second container in the same pool has a lower factor, so it loses more than it covers. That must not hold up the first, and its
//! clients must never read anything wrong. In the end either all ranks come back, and it has all its data; or the loss is accepted, and
//! each key reads right or fails until it is written again.

use crate::client::{Client, Deeds, KEYS};
use crate::register::What;
use crate::verdict::{Outcome, clear_status, judge, look_after, look_at_data, take_all_in, verify};
use crate::world::{CLOCKS_APART, World};
use daos_common::oclass::ObjectClass;
use daos_common::pool_map::{ComponentState, Target, Wanted};
use daos_common::{Der, Result};
use daos_failpoints::planted::Bug;
use daos_wire::pool::RebuildState;
use futures_util::future::{join, join_all};
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, IteratorRandom};
use rand::{RngExt, SeedableRng};
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::time::Duration;
use uuid::Uuid;

const POOL: &str = "tank";
/// Within this a pool is whole after the last fault. It waits 30 s for a dead rank, and as long again under each new leader.
const HEALED_WITHIN: Duration = Duration::from_secs(120);
/// Within this a command is carried out, which is repeated while the pool has no leader.
const COMMAND_WITHIN: Duration = Duration::from_secs(60);
/// Steps of a client in one wave, and of a client of the weaker container: each of those may take its whole timeout.
const STEPS: u32 = 30;
const WEAK_STEPS: u32 = 8;
/// Object classes by the redundancy factor that they have.
const CLASSES: [&[&str]; 4] = [
    &["S1", "SX", "RP_2G1"],
    &["RP_2G1", "RP_2GX", "EC_2P1G1", "EC_2P1GX"],
    &["RP_3G1", "RP_3GX", "EC_2P2G1", "EC_4P2G1"],
    &["RP_4G1", "RP_4GX", "EC_4P3G1"],
];

/// Runs a seed in a thread of its own, with a planted bug if there is to be one.
///
/// # Errors
/// What setting the system up says; `MISC`: it panicked.
pub fn tell_alone(seed: u64, bug: Option<Bug>) -> Result<Outcome> {
    crate::run::alone(seed, bug, move || tell(seed))
}

fn container_of(first_client: u32) -> Uuid {
    Uuid::from_u64_pair(u64::MAX, first_client.into())
}

/// The clients of one container.
struct Users {
    classes: [&'static str; 2],
    clients: Vec<Client>,
    deeds: RefCell<Deeds>,
}

impl Users {
    async fn connect(world: &World, first: u32, factor: u32, classes: [&'static str; 2]) -> Result<Users> {
        let mut clients = Vec::new();
        for number in first..first + 2 {
            let cont = (container_of(first), factor);
            clients.push(Client::connect_to(world, POOL, number, cont, classes).await?);
        }
        let deeds = RefCell::new(Deeds { histories: vec![Vec::new(); KEYS as usize], ..Deeds::default() });
        for key in 0..KEYS {
            clients[0].operate(world, key, What::Write(key + 1), &deeds).await;
        }
        Ok(Users { classes, clients, deeds })
    }

    async fn work(&self, world: &World, seed: u64, wave: u32, steps: u32) {
        let steps = wave * steps..(wave + 1) * steps;
        join_all(self.clients.iter().map(|client| client.work(world, seed, steps.clone(), &self.deeds))).await;
    }
}

/// The ranks of a run.
struct Ranks {
    /// Those that are to be in service.
    wanted: BTreeSet<u32>,
    dead: BTreeSet<u32>,
    /// One that the pool may grow by.
    spare: Option<u32>,
    may_drain: bool,
}

fn tell(seed: u64) -> Result<Outcome> {
    let mut random = StdRng::seed_from_u64(seed);
    let (factor, waves) = (seed as u32 % 3 + 1, random.random_range(1..=2));
    let weak_factor = random.random_range(0..factor);
    let mut classes = |factor: u32| [(); 2].map(|()| *CLASSES[factor as usize].choose(&mut random).expect("classes"));
    let (strong_classes, weak_classes) = (classes(factor), classes(weak_factor));
    let sizes = strong_classes
        .iter()
        .chain(&weak_classes)
        .map(|class| ObjectClass::from_name(class).map(|it| it.group_size(0)));
    let widest = sizes.collect::<Result<Vec<_>>>()?.into_iter().max().unwrap_or(1);
    // Enough for every shard after all losses and a drain, and for all replicas of the service before each wave.
    let ranks = (widest + factor).max(2 * factor + 1) + (waves - 1) * factor + 1;
    let world = World::new(seed, ranks + 1)?;
    let mut outcome = Outcome::default();
    let run = async {
        for rank in 0..=ranks {
            world.start(rank).await?;
        }
        world.create_pool(POOL, ranks, 2 * factor + 1).await?;
        let strong = Users::connect(&world, 0, factor, strong_classes).await?;
        let weak = Users::connect(&world, 2, weak_factor, weak_classes).await?;
        let mut ranks =
            Ranks { wanted: (0..ranks).collect(), dead: BTreeSet::new(), spare: Some(ranks), may_drain: true };
        for wave in 0..waves {
            let work = join(strong.work(&world, seed, wave, STEPS), weak.work(&world, seed, wave, WEAK_STEPS));
            let faults = async {
                outcome.faults += strike(&world, &mut ranks, factor, &mut random).await?;
                await_healing(&world, &strong, &ranks, factor).await
            };
            outcome.violations.extend(join(work, faults).await.1.err());
            outcome.violations.extend(look_at_data(&world, &strong.clients, &strong.deeds).await);
            outcome.violations.extend(verify(&strong.clients[0]).await.err());
            if !outcome.violations.is_empty() {
                return Ok(());
            }
        }
        match random.random() {
            true => outcome.violations.extend(bring_back(&world, [&strong, &weak], &ranks).await),
            false => outcome.violations.extend(accept_loss(&world, [&strong, &weak], &ranks, factor).await.err()),
        }
        judge(&strong.deeds.borrow(), strong.classes, &mut outcome);
        judge(&weak.deeds.borrow(), weak.classes, &mut outcome);
        outcome.violations.extend(command(&world, "destroy", async || world.destroy_pool(POOL).await).await.err());
        Ok(())
    };
    world.tell_managed(run)?;
    outcome.took = world.network.elapsed();
    Ok(outcome)
}

/// One wave of faults and commands; the number of faults.
async fn strike(world: &World, ranks: &mut Ranks, factor: u32, random: &mut StdRng) -> Result<u32, String> {
    let count = if random.random_ratio(3, 4) { factor } else { random.random_range(1..=factor) };
    // At once, before the first rebuild, or during and after it.
    let apart_ms = *[1, 15_000, 45_000].choose(random).expect("times");
    let mut lost = Vec::new();
    for index in 0..count {
        let pause = Duration::from_millis(random.random_range(0..if index == 0 { 8000 } else { apart_ms }));
        world.announce_fault(pause);
        world.sleep(pause).await;
        let rank = *ranks.wanted.iter().choose(random).expect("ranks are left");
        tracing::info!("rank {rank} dies for good");
        world.cut_power(rank, random).map_err(|error| error.to_string())?;
        world.keep_down(rank, true);
        world.set_clock(random.random_range(0..world.engines()), CLOCKS_APART.mul_f64(random.random()));
        ranks.wanted.remove(&rank);
        ranks.dead.insert(rank);
        lost.push(rank);
    }
    for _ in 0..random.random_range(0..=2) {
        world.sleep(Duration::from_millis(random.random_range(0..35_000))).await;
        meddle(world, ranks, &lost, random).await?;
    }
    Ok(count)
}

/// One command, or a fault that passes, while ranks are dead.
async fn meddle(world: &World, ranks: &mut Ranks, lost: &[u32], random: &mut StdRng) -> Result<(), String> {
    let alive = *ranks.wanted.iter().choose(random).expect("ranks are left");
    let want =
        async |rank, wanted| command(world, "a change of a rank", async || world.want(POOL, rank, wanted).await).await;
    match (random.random_range(0..5), ranks.spare) {
        (0, _) => {
            for rank in lost.iter().filter(|rank| ranks.dead.contains(rank)) {
                want(*rank, Wanted::Excluded).await?;
            }
        }
        (1, _) if ranks.dead.remove(&lost[0]) => {
            tracing::info!("rank {}, which was lost first, comes back", lost[0]);
            world.keep_down(lost[0], false);
            ranks.wanted.insert(lost[0]);
            want(lost[0], Wanted::In).await?;
        }
        (2, Some(spare)) => {
            command(world, "an extension", async || world.extend(POOL, spare).await).await?;
            ranks.wanted.extend(ranks.spare.take());
        }
        (3, _) if std::mem::take(&mut ranks.may_drain) => {
            // It is refused or cancelled where the weaker container needs the rank.
            world.want(POOL, alive, Wanted::Drained).await;
            ranks.wanted.remove(&alive);
        }
        _ => world.kill(alive),
    }
    Ok(())
}

/// Repeats a command until it is carried out.
pub(crate) async fn command(world: &World, what: &str, run: impl AsyncFn() -> bool) -> Result<(), String> {
    let began = world.network.elapsed();
    while !run().await {
        if world.network.elapsed() - began > COMMAND_WITHIN {
            return Err(format!("{what} is still refused after {COMMAND_WITHIN:?}"));
        }
        world.sleep(Duration::from_secs(1)).await;
    }
    Ok(())
}

/// That the pool heals in time.
async fn await_healing(world: &World, users: &Users, ranks: &Ranks, factor: u32) -> Result<(), String> {
    let began = world.network.elapsed();
    loop {
        match is_healed(world, &users.clients[0], ranks, factor).await {
            Ok(()) => return Ok(()),
            Err(why) if world.network.elapsed() - began > HEALED_WITHIN => {
                return Err(format!(
                    "with ranks {:?} dead, factor {factor}, after {HEALED_WITHIN:?}: {why}",
                    ranks.dead
                ));
            }
            Err(_) => world.sleep(Duration::from_secs(1)).await,
        }
    }
}

async fn is_healed(world: &World, client: &Client, ranks: &Ranks, factor: u32) -> Result<(), String> {
    let pool =
        client.container.pool().query(&client.context, false, Vec::new()).await.map_err(|error| error.to_string())?;
    let is_right = |target: &&Target| match (ranks.dead.contains(&target.rank.0), ranks.wanted.contains(&target.rank.0))
    {
        (true, _) => target.state == ComponentState::DownOut,
        (_, true) => target.state == ComponentState::UpIn,
        _ => matches!(target.state, ComponentState::DownOut | ComponentState::UpIn),
    };
    if let Some(target) = pool.map.targets.iter().find(|target| !is_right(target)) {
        return Err(format!("target {} of rank {} is {:?}", target.index, target.rank, target.state));
    }
    if pool.rebuild.state == RebuildState::Busy || (pool.rebuild.degraded && !only_weak_is_frozen(world).await) {
        return Err(format!("the rebuild is {:?}", pool.rebuild));
    }
    for object in [&client.object, &client.ledger] {
        let layout = object.layout().map_err(|error| error.to_string())?;
        if let Some(shard) = layout.shards.iter().find(|shard| shard.failed || shard.rebuilding) {
            return Err(format!("a shard isn't whole: {shard:?}"));
        }
    }
    let in_service = pool.map.ranks_in_service().count();
    let alive =
        pool.service_ranks.iter().filter(|rank| !ranks.dead.contains(&rank.0) && world.service(rank.0).is_some());
    if alive.count() < (2 * factor as usize + 1).min(in_service) {
        return Err(format!("the pool service is on ranks {:?}", pool.service_ranks));
    }
    match client.is_unclean().await {
        Ok(false) => Ok(()),
        other => Err(format!("whether the container is unclean: {other:?}")),
    }
}

/// The weaker container may have frozen groups without being unclean, if one of the ranks that it lost together has come back.
async fn only_weak_is_frozen(world: &World) -> bool {
    let frozen = Vec::from_iter(world.health().await.into_iter().filter(|it| it.kind == "frozen"));
    !frozen.is_empty() && frozen.iter().all(|it| !it.subject.contains(&container_of(0).to_string()))
}

/// Brings all ranks back: then nothing of either container is lost.
async fn bring_back(world: &World, users: [&Users; 2], ranks: &Ranks) -> Vec<String> {
    ranks.dead.iter().for_each(|rank| world.keep_down(*rank, false));
    take_all_in(world, POOL, world.engines() - u32::from(ranks.spare.is_some())).await;
    let mut violations = Vec::from_iter(clear_status(world, &users[1].clients[0], HEALED_WITHIN).await.err());
    for users in users {
        violations.extend(look_after(world, &users.clients, &users.deeds).await);
    }
    violations
}

/// Goes on without the dead: every key of the weaker container reads right or is lost, and can be written and read again. Its shards agree.
async fn accept_loss(world: &World, [strong, weak]: [&Users; 2], ranks: &Ranks, factor: u32) -> Result<(), String> {
    let client = &weak.clients[0];
    client.set_healthy().await.map_err(|error| format!("a loss can't be accepted: {error}"))?;
    for key in 0..KEYS {
        // A read that is answered goes into the history, where an empty or an old value isn't linearizable.
        if !client.operate(world, key, What::Read(0), &weak.deeds).await
            && let Err(error) = client.read_at(key, 0).await
            && error.code() != Der::DATA_LOSS
        {
            return Err(format!("key {key} of class {} is neither read nor lost: {error}", weak.classes[0]));
        }
    }
    let deeds = RefCell::new(Deeds { histories: vec![Vec::new(); KEYS as usize], ..Deeds::default() });
    for key in 0..KEYS {
        let (writes, reads) = (What::Write(u64::MAX - key), What::Read(0));
        let is_done =
            client.operate(world, key, writes, &deeds).await && client.operate(world, key, reads, &deeds).await;
        if !is_done || deeds.borrow().histories[key as usize][1].what != What::Read(u64::MAX - key) {
            return Err(format!("key {key} of class {} isn't usable after its loss was accepted", weak.classes[0]));
        }
    }
    await_healing(world, weak, ranks, factor).await?;
    client.container.forget_losses(&client.context).await.map_err(|error| format!("a loss stays: {error}"))?;
    verify(client).await?;
    verify(&strong.clients[0]).await
}
