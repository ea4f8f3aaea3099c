//! The faults of a run with leases: first those of holders, then those of engines.

use super::{HOLDERS, POOL};
use crate::world::World;
use daos_common::Result;
use daos_common::pool_map::Wanted;
use rand::RngExt;
use rand::rngs::StdRng;
use std::cell::Cell;
use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;

const MOVE_TIMEOUT: Duration = Duration::from_secs(20);

/// Stops all that a client does, as SIGSTOP would. For the others it is dead meanwhile.
#[derive(Default)]
pub(super) struct Pause {
    until: Cell<Duration>,
}

impl Pause {
    /// Runs `work`, except while the client is paused.
    pub(super) async fn around<T>(&self, world: &World, work: impl Future<Output = T>) -> T {
        let (mut work, left) = (pin!(work), || self.until.get().saturating_sub(world.network.elapsed()));
        loop {
            match poll_fn(|cx| if left().is_zero() { work.as_mut().poll(cx).map(Some) } else { Poll::Ready(None) })
                .await
            {
                Some(done) => return done,
                None => world.sleep(left()).await,
            }
        }
    }
}

fn millis(random: &mut StdRng, range: std::ops::Range<u64>) -> Duration {
    Duration::from_millis(random.random_range(range))
}

/// Pauses a holder, or cuts it off from some or all engines.
pub(super) async fn of_holder(world: &World, pauses: &[Pause], random: &mut StdRng) {
    let (holder, lasting) = (random.random_range(0..HOLDERS), millis(random, 200..4000));
    match random.random_range(0..3) {
        0 => pauses[holder as usize].until.set(world.network.elapsed() + lasting),
        1 => (0..world.engines()).for_each(|rank| world.cut_client(holder, rank)),
        _ => world.cut_client(holder, random.random_range(0..world.engines())),
    }
    world.sleep(lasting).await;
    world.heal();
    world.sleep(millis(random, 500..3000)).await;
}

/// Restarts engines at once, so that leases of the old processes are still in use.
pub(super) async fn restart(world: &World, ranks: &[u32]) -> Result<()> {
    for &rank in ranks {
        world.kill(rank);
        world.keep_down(rank, true);
    }
    for &rank in ranks {
        world.start(rank).await?;
        world.keep_down(rank, false);
    }
    Ok(())
}

/// Drains or reintegrates ranks, and returns as soon as their shards have moved.
pub(super) async fn move_shards(world: &World, ranks: &[u32], wanted: Wanted) {
    let before = world.oldest_map(POOL);
    for &rank in ranks {
        world.want(POOL, rank, wanted).await;
    }
    let end = world.network.elapsed() + MOVE_TIMEOUT;
    while (world.oldest_map(POOL) == before || world.is_moving(POOL)) && world.network.elapsed() < end {
        world.sleep(Duration::from_millis(10)).await;
    }
}

/// Restarts engines, changes the leaders of groups, moves shards, or steps a clock.
pub(super) async fn of_engine(world: &World, is_redundant: bool, random: &mut StdRng) -> Result<()> {
    let rank = random.random_range(0..world.engines());
    match random.random_range(0..6) {
        0 => world.cut_power(rank, random)?,
        1 => restart(world, &[rank]).await?,
        2 => {
            world.stand_still(rank, true);
            world.sleep(millis(random, 200..8000)).await;
            world.stand_still(rank, false);
        }
        3 => {
            world.step_clock(rank, random.random_range(-3600..3600));
            world.sleep(millis(random, 500..3000)).await;
            world.step_clock(rank, 0);
        }
        _ => {
            world
                .want(POOL, rank, if is_redundant && random.random() { Wanted::Excluded } else { Wanted::Drained })
                .await;
            world.sleep(millis(random, 1000..5000)).await;
            world.want(POOL, rank, Wanted::In).await;
        }
    }
    world.sleep(millis(random, 2000..6000)).await;
    Ok(())
}
