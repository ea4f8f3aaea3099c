//! Simulation runs which show that background work is invisible.
//!
//! In each round a client changes objects and takes snapshots, and records all that it can see of them. Then the system works by itself,
//! and the client must see the same. Under every third seed the pool begins with the older format, and is upgraded while ranks lose power.
//!
//! In the last rounds a rank misses some changes, which the others may roll back or aggregate. All shards are compared after each round.

mod contents;

use crate::client::Client;
use crate::enclosure::Tier;
use crate::files::volume::Volume;
use crate::files::{Files, Modelled};
use crate::losses::command;
use crate::verdict::Outcome;
use crate::world::World;
use contents::{Contents, Observation};
use daos_client::{Container, View};
use daos_common::label::ContName;
use daos_common::oclass::ObjectClass;
use daos_common::pool_map::Wanted;
use daos_common::props::{POOL_VERSION, po};
use daos_common::{Der, Epoch, Result, flags};
use daos_failpoints::planted::Bug;
use daos_proto::mgmt::{PoolProperty, PoolQueryResp, pool_property, pool_rebuild_status};
use futures_util::future::join;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use std::sync::Arc;
use std::time::Duration;

const POOL: &str = "tank";
const RANKS: u32 = 4;
const CLASSES: [&str; 4] = ["RP_2G1", "EC_2P1G1", "RP_2G2", "EC_2P1G2"];
const TIERS: [Tier; 1] = [Tier { roles: &["wal", "meta", "data"], devices: 1 }];
/// Changes in a round.
const CHANGES: u32 = 80;
/// Longer than the gap that aggregation keeps, and than its pauses.
const AGGREGATED_AFTER: Duration = Duration::from_secs(60);
const WAIT_MAX_S: u32 = 200;

#[derive(Clone, Copy, Debug)]
enum Work {
    Aggregation,
    Restart,
    Rebuild,
    Upgrade,
    Absence,
}

/// Runs a seed in a thread of its own, with a planted bug if there is to be one.
///
/// # Errors
/// What setting the system up says; `MISC`: it panicked.
pub fn tell_alone(seed: u64, bug: Option<Bug>) -> Result<Outcome> {
    crate::run::alone(seed, bug, move || tell(seed))
}

fn tell(seed: u64) -> Result<Outcome> {
    let mut random = StdRng::seed_from_u64(seed);
    let mut world = World::new(seed, RANKS)?;
    if random.random_ratio(2, 3) {
        world = world.with_devices(2, &TIERS, &mut random)?;
    }
    world.set_client_timeout(Duration::from_secs(60));
    let is_old = seed.is_multiple_of(3);
    let mut rounds = vec![Work::Aggregation, Work::Aggregation, Work::Restart, Work::Rebuild];
    rounds.extend(is_old.then_some(Work::Upgrade));
    rounds.shuffle(&mut random);
    rounds.extend([Work::Absence; 2]);
    let mut outcome = Outcome::default();
    world.tell_managed(async {
        for rank in 0..RANKS {
            world.start(rank).await?;
        }
        let value = Some(pool_property::Value::Numval(POOL_VERSION - u64::from(is_old)));
        let version = vec![PoolProperty { number: po::GLOBAL_VERSION, value }];
        world.create_pool_with(POOL, RANKS, 3, Vec::new(), version).await?;
        let client = Client::connect(&world, POOL, 0, [CLASSES[seed as usize % 2]; 2]).await?;
        let contents = Contents::new(&client, &CLASSES)?;
        let mut run = Run {
            world: &world,
            client: &client,
            contents,
            files: Files::default(),
            container: client.container.clone(),
            snapshots: Vec::new(),
            is_old,
            random,
        };
        for (round, work) in rounds.iter().enumerate() {
            if let Err(error) = run.round(*work).await {
                outcome.violations.push(format!("after {:?}: {error}", &rounds[..=round]));
                break;
            }
            outcome.faults += 1;
            outcome.answered += CHANGES;
        }
        Ok(())
    })?;
    outcome.took = world.network.elapsed();
    Ok(outcome)
}

struct Snapshot {
    epoch: Epoch,
    /// The live objects when it was taken.
    seen: Observation,
    files: Vec<Modelled>,
}

struct Run<'a> {
    world: &'a World,
    client: &'a Client,
    contents: Contents<'a>,
    files: Files,
    /// The handle that files are read with. It is opened anew after an upgrade, unlike the one that writes them.
    container: Arc<Container>,
    snapshots: Vec<Snapshot>,
    /// The pool has the format that stores no times for snapshots.
    is_old: bool,
    random: StdRng,
}

impl Run<'_> {
    async fn round(&mut self, work: Work) -> Result<()> {
        self.change().await?;
        let mut seen = self.contents.observe(View::Newest).await?;
        self.contents.check_bytes(&seen)?;
        let rank = self.random.random_range(0..RANKS);
        match work {
            Work::Aggregation => self.world.sleep(AGGREGATED_AFTER).await,
            Work::Restart => {
                self.world.sleep(AGGREGATED_AFTER.mul_f64(self.random.random())).await;
                (0..RANKS).try_for_each(|rank| self.world.cut_power(rank, &mut self.random))?;
            }
            Work::Rebuild => {
                self.want(rank, Wanted::Excluded).await?;
                self.await_pool(|pool| pool.disabled_targets > 0).await?;
                self.compare(&seen).await?;
                self.want(rank, Wanted::In).await?;
            }
            Work::Upgrade => self.upgrade(rank).await?,
            Work::Absence => seen = Box::pin(self.absence(rank)).await?,
        }
        self.await_pool(|pool| pool.disabled_targets == 0 && self.world.all_serve(POOL)).await?;
        Box::pin(self.files.verify(&self.client.volume()?)).await?;
        for epoch in self.snapshots.iter().map(|snapshot| snapshot.epoch).chain([0]) {
            Box::pin(self.contents.verify(epoch)).await?;
        }
        self.compare(&seen).await
    }

    /// Has a rank miss some changes and return; what the client saw before its return.
    async fn absence(&mut self, rank: u32) -> Result<Observation> {
        let Client { container, context, .. } = self.client;
        if self.random.random() {
            // Only then can aggregation drop the punch of an older key.
            for Snapshot { epoch, .. } in std::mem::take(&mut self.snapshots) {
                container.destroy_snapshots(context, epoch, epoch).await?;
            }
        }
        let way_back = match self.random.random_ratio(1, 4) {
            true => Some((self.snapshot().await?, self.contents.model())),
            false => None,
        };
        self.change_a_little().await?;
        self.world.sleep(Duration::from_secs(self.random.random_range(0..40))).await;
        self.world.keep_down(rank, true);
        self.world.cut_power(rank, &mut self.random)?;
        self.await_query(|pool| pool.disabled_targets > 0).await?;
        self.change_a_little().await?;
        if let Some((epoch, model)) = way_back {
            self.roll_back(epoch).await?;
            self.contents.restore_model(model);
        } else if self.random.random_ratio(1, 4) {
            self.snapshot().await?;
        }
        self.change_a_little().await?;
        // Long enough for spares to be rebuilt, and then aggregated.
        self.world.sleep(AGGREGATED_AFTER * 2 * self.random.random_range(0..2)).await;
        let seen = self.contents.observe(View::Newest).await?;
        self.contents.check_bytes(&seen)?;
        // These objects then count as large.
        daos_failpoints::take_small_steps(self.random.random_ratio(3, 4));
        self.world.keep_down(rank, false);
        self.want(rank, Wanted::In).await?;
        Ok(seen)
    }

    async fn roll_back(&mut self, snapshot: Epoch) -> Result<()> {
        let Client { container, context, .. } = self.client;
        // A rollback wants the only handle.
        if !Arc::ptr_eq(&self.container, container) {
            self.container.close(context).await?;
        }
        // A target that waits for a prepared transaction ends its slice by the clock, which stands still within a task here.
        daos_failpoints::take_small_steps(true);
        container.rollback(context, snapshot).await?;
        daos_failpoints::take_small_steps(false);
        if !Arc::ptr_eq(&self.container, container) {
            self.reopen().await?;
        }
        Ok(())
    }

    /// Leaves some dkeys of most objects as they are.
    async fn change_a_little(&mut self) -> Result<()> {
        for _ in 0..self.random.random_range(0..12) {
            self.contents.change(&mut self.random).await?;
        }
        Ok(())
    }

    async fn snapshot(&mut self) -> Result<Epoch> {
        let seen = self.contents.observe(View::Newest).await?;
        let epoch = self.client.container.create_snapshot(&self.client.context, String::new()).await?;
        let seen = if self.is_old { seen.without_times() } else { seen };
        self.snapshots.push(Snapshot { epoch, files: self.files.modelled(), seen });
        Ok(epoch)
    }

    async fn change(&mut self) -> Result<()> {
        let Client { container, context, .. } = self.client;
        for _ in 0..CHANGES {
            match self.random.random_range(0..80) {
                0..2 => _ = self.snapshot().await?,
                2 if !self.snapshots.is_empty() => {
                    let epoch = self.snapshots.remove(self.random.random_range(0..self.snapshots.len())).epoch;
                    container.destroy_snapshots(context, epoch, epoch).await?;
                }
                _ => {
                    self.contents.change(&mut self.random).await?;
                    Box::pin(self.files.step(&self.client.volume()?, &mut self.random)).await?;
                }
            }
        }
        Ok(())
    }

    async fn compare(&self, live: &Observation) -> Result<()> {
        live.compare(&self.contents.observe(View::Newest).await?, "live")?;
        let redundancy = ObjectClass::from_id(self.client.object.oid().class())?.redundancy();
        let volume = Volume::new(&self.client.context, &self.container, redundancy)?;
        Box::pin(self.files.check(&volume)).await?;
        for Snapshot { epoch, seen, files } in &self.snapshots {
            for file in files {
                Box::pin(file.check(&volume, &View::At(*epoch))).await?;
            }
            seen.compare(&self.contents.observe(View::At(*epoch)).await?, &format!("in snapshot {epoch}"))?;
        }
        Ok(())
    }

    async fn want(&self, rank: u32, wanted: Wanted) -> Result<()> {
        let done = command(self.world, "a change of a rank", async || self.world.want(POOL, rank, wanted).await).await;
        done.map_err(|why| Der::TIMEDOUT.err(why))
    }

    async fn upgrade(&mut self, failing: u32) -> Result<()> {
        let world = self.world;
        let fault = async {
            world.sleep(Duration::from_micros(self.random.random_range(0..40_000))).await;
            world.cut_power(failing, &mut self.random)
        };
        let (done, fault) = join(command(world, "the upgrade", async || world.upgrade(POOL).await), fault).await;
        fault.and(done.map_err(|why| Der::TIMEDOUT.err(why)))?;
        self.is_old = false;
        self.await_pool(|pool| u64::from(pool.pool_layout_ver) == POOL_VERSION).await?;
        self.reopen().await
    }

    async fn reopen(&mut self) -> Result<()> {
        let (pool, name) = (self.container.pool(), ContName::Uuid(self.container.uuid()));
        self.container = Container::open(&self.client.context, pool, name, flags::OPEN_RW).await?.container;
        Ok(())
    }

    /// Waits until no rebuild is due and a condition holds.
    async fn await_pool(&self, holds: impl Fn(&PoolQueryResp) -> bool) -> Result<()> {
        let is_rebuilt = |pool: &PoolQueryResp| {
            pool.rebuild.is_some_and(|it| it.state() != pool_rebuild_status::State::Busy && !it.degraded)
        };
        self.await_query(|pool| is_rebuilt(pool) && holds(pool)).await
    }

    async fn await_query(&self, holds: impl Fn(&PoolQueryResp) -> bool) -> Result<()> {
        for _ in 0..WAIT_MAX_S {
            self.world.sleep(Duration::from_secs(1)).await;
            if self.world.query_pool(POOL).await.is_some_and(|pool| holds(&pool)) {
                return Ok(());
            }
        }
        Err(Der::TIMEDOUT.err(format!("the pool doesn't settle: {:?}", self.world.query_pool(POOL).await)))
    }
}
