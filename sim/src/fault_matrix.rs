//! The fault matrix: one run for each [`FailPoint`] × fault ([`Deed`]) × workload ([`Work`]) × object class, instead of leaving them to chance.
//!
//! In each run a rebuild is under way: to spares, back, or to a rank that was away ([`Way`], in rotation). The first task to reach the fail
//! point waits there while clients go on, until the fault has shown. Then the faults end, and all is checked as after any run. The earlier
//! data is also in a snapshot, which must not change.

use crate::client::{Client, Deeds, KEYS};
use crate::register::What;
use crate::verdict::{Outcome, judge, look_after, take_all_in};
use crate::world::World;
use daos_common::pool_map::{ComponentState, PoolMap, Wanted};
use daos_common::{Der, Epoch, Rank, Result};
use daos_failpoints as failpoints;
use daos_failpoints::planted::Bug;
use daos_failpoints::{Come, FailPoint, planted};
use futures_util::future::{Either, join, join_all, select};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::cell::{Cell, RefCell};
use std::fmt;
use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;

const POOL: &str = "tank";
/// How often each key is written before.
const BEFORE: u64 = 5;
/// After so many steps a client seldom works on files.
const FILE_STEPS: u64 = 80;
/// Most operations on a key.
const OPERATIONS: usize = 100;
/// Within this somebody comes to the fail point. What takes two replicas may have to wait for half a minute until a lost one is replaced.
const COMES_WITHIN: Duration = Duration::from_secs(60);
/// Within this a rank that is away is given up by the pool, and shards that move have moved.
const MOVES_WITHIN: Duration = Duration::from_secs(30);
/// How long clients work while somebody waits at the fail point, before the fault.
const WAITS: Duration = Duration::from_millis(30);
/// Who works when shards begin to move waits until they do.
const BEGINS: Duration = Duration::from_millis(1500);
/// After this a rank is taken for dead, and others go on without it.
const DEAD_AFTER: Duration = Duration::from_secs(8);
/// How long all goes on afterwards before it must be well.
const AFTERMATH: Duration = Duration::from_secs(2);
/// No story takes longer.
const LONGEST: Duration = Duration::from_secs(600);

/// What happens at the fail point.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Deed {
    /// The engine is killed, and starts again.
    Killed,
    /// Its host loses power, and stays away until others go on without it.
    PowerLost,
    /// The one that it works with is killed.
    OtherKilled,
    /// All others of the group are killed, and start again.
    GroupKilled,
    /// It stands still until it is taken for dead.
    StandsStill,
    /// An administrator excludes it, and takes it in again.
    OutAndIn,
}

/// What a client does meanwhile, beside one that writes parts of stripes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Work {
    /// It does so, too.
    Updates,
    /// It reads, also what isn't all there.
    Reads,
    /// It reads, and has versions merged.
    Merging,
    /// No client does anything, and versions were aggregated before. A restarted engine then learns nothing by checking a handle.
    Idle,
    /// All clients work on files, too.
    Files,
    /// As [`Work::Updates`], in a classic container.
    Classic,
}

/// Where shards are going.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Way {
    /// To others, because a rank is excluded.
    Spares,
    /// Back to it.
    Home,
    /// To a rank that was away: what it missed.
    Missed,
}

/// A run of the list.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Case {
    fail_point: FailPoint,
    deed: Deed,
    work: Work,
    class: &'static str,
    way: Way,
    /// Its seed: at first its place in the list.
    number: u32,
}

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Case { fail_point, deed, work, class, .. } = self;
        write!(f, "{fail_point:?}+{deed:?}+{work:?}+{class}")
    }
}

impl Case {
    /// The same case with other random choices; round 0 is the case itself.
    #[must_use]
    pub fn in_round(self, round: u32) -> Case {
        Case { number: self.number + (round << 16), ..self }
    }

    /// The list.
    pub fn all() -> Vec<Case> {
        let mut all = Vec::new();
        for (index, fail_point) in FailPoint::ALL.into_iter().enumerate() {
            for (turn, class) in ["EC_2P1G1", "EC_2P2G1", "RP_2G1"].into_iter().enumerate() {
                let is_of_parity = matches!(
                    fail_point,
                    FailPoint::CellsReconstructed
                        | FailPoint::RowsRead
                        | FailPoint::OldDataRead
                        | FailPoint::ParityRead
                );
                if is_of_parity && !class.starts_with("EC") {
                    continue;
                }
                for deed in [Deed::Killed, Deed::PowerLost, Deed::OtherKilled, Deed::StandsStill, Deed::OutAndIn] {
                    let works = match fail_point {
                        FailPoint::Registered | FailPoint::HeadRead => &[Work::Files][..],
                        FailPoint::CellsReconstructed | FailPoint::RowsRead => {
                            &[Work::Updates, Work::Reads, Work::Merging, Work::Files, Work::Classic]
                        }
                        _ => &[Work::Updates, Work::Reads, Work::Merging, Work::Files],
                    };
                    for &work in works {
                        let way = match fail_point {
                            FailPoint::ShardLeaves | FailPoint::ShardLeft | FailPoint::OffersMade => Way::Home,
                            // Column updates take a group with all shards in service.
                            FailPoint::OldDataRead | FailPoint::ParityRead => Way::Spares,
                            // Whoever comes home gets its own shard from the one that stood for it.
                            FailPoint::CellsReconstructed => {
                                [Way::Spares, Way::Missed][(turn + deed as usize + work as usize) % 2]
                            }
                            _ => [Way::Spares, Way::Home, Way::Missed]
                                [(index + turn + deed as usize + work as usize) % 3],
                        };
                        all.push(Case { fail_point, deed, work, class, way, number: all.len() as u32 });
                    }
                }
            }
        }
        for class in ["EC_2P1G1", "EC_2P2G1"] {
            for deed in [Deed::Killed, Deed::OtherKilled] {
                let (fail_point, work, way) = (FailPoint::ObjectListed, Work::Idle, Way::Missed);
                all.push(Case { fail_point, deed, work, class, way, number: all.len() as u32 });
            }
        }
        // A spare reconstructs old versions, also from ranks that list no changes and so haven't asked for the snapshots.
        for class in ["EC_2P1G1", "EC_2P2G1"] {
            let (fail_point, deed, work, way) = (FailPoint::ObjectListed, Deed::GroupKilled, Work::Idle, Way::Spares);
            all.push(Case { fail_point, deed, work, class, way, number: all.len() as u32 });
        }
        all
    }

    /// The moment of it.
    pub fn fail_point(&self) -> FailPoint {
        self.fail_point
    }

    /// Whether somebody comes to it because shards move; else because of clients, and they move meanwhile.
    fn is_of_moving(&self) -> bool {
        use FailPoint::*;
        !matches!(
            self.fail_point,
            AggregationBegins
                | PartAggregated
                | RowsRead
                | OldDataRead
                | ParityRead
                | PartPrepared
                | AllPrepared
                | Decided
                | Registered
                | HeadRead
        )
    }

    /// Tells it in a thread of its own, with a planted bug if there is to be one.
    ///
    /// # Errors
    /// What setting the world up says; `MISC`: it panicked.
    pub fn tell_alone(self, bug: Option<Bug>) -> Result<Outcome> {
        let told = std::thread::spawn(move || {
            crate::os::enter(u64::from(self.number));
            planted::plant(bug);
            failpoints::take_small_steps(true);
            self.tell()
        });
        told.join().unwrap_or_else(|_| Err(Der::MISC.err("panicked")))
    }

    fn tell(self) -> Result<Outcome> {
        let engines = if self.class.starts_with("EC_2P2") { 5 } else { 4 };
        let world = World::new(self.number.into(), engines)?;
        world.makes_classic_containers.set(self.work == Work::Classic);
        let deeds = RefCell::new(Deeds { histories: vec![Vec::new(); KEYS as usize], ..Deeds::default() });
        let mut outcome = Outcome { faults: 1, ..Outcome::default() };
        let story = async {
            for rank in 0..engines {
                world.start(rank).await?;
            }
            world.create_pool(POOL, engines, 3).await?;
            let mut clients = Vec::new();
            for number in 0..3 {
                clients.push(Client::connect(&world, POOL, number, [self.class; 2]).await?);
            }
            let scene =
                Scene { crossing: self, world: &world, clients: &clients, deeds: &deeds, busy: Cell::new(true) };
            let snapshot = scene.prepare().await?;
            let (came, ()) = join(scene.cross(), scene.work()).await;
            failpoints::go_on();
            take_all_in(&world, POOL, engines).await;
            outcome.violations = look_after(&world, &clients, &deeds).await;
            outcome.violations.extend(came.err().map(|error| error.to_string()));
            outcome.violations.extend(scene.look_at(&snapshot).await.err());
            Ok(())
        };
        let told = world.tell(async {
            match select(pin!(story), pin!(select(pin!(world.manage()), pin!(world.sleep(LONGEST))))).await {
                Either::Left((told, _)) => told,
                Either::Right(_) => Err(Der::TIMEDOUT.err(format!("it isn't over after {LONGEST:?}"))),
            }
        });
        told??;
        outcome.took = world.network.elapsed();
        judge(&deeds.borrow(), [self.class; 2], &mut outcome);
        Ok(outcome)
    }
}

/// What was there before.
struct Snapshot {
    epoch: Epoch,
    values: Vec<u64>,
}

/// Where a crossing takes place.
struct Scene<'a> {
    crossing: Case,
    world: &'a World,
    clients: &'a [Client],
    deeds: &'a RefCell<Deeds>,
    /// Clients are at work.
    busy: Cell<bool>,
}

impl Scene<'_> {
    /// Writes every key several times, and makes a snapshot of them.
    async fn prepare(&self) -> Result<Snapshot> {
        let [client, ..] = self.clients else { return Err(Der::INVAL.err("no clients")) };
        let mut values = Vec::new();
        for turn in 1..=BEFORE {
            values.clear();
            for key in 0..KEYS {
                values.push(turn << 8 | key);
                client.operate(self.world, key, What::Write(turn << 8 | key), self.deeds).await;
            }
        }
        client.deal(self.world, 1, &[0, 1], vec![0, 1], self.deeds).await;
        let epoch = client.container.create_snapshot(&client.context, "before".into()).await?;
        // So that there is something to merge behind it.
        for key in 0..KEYS {
            client.operate(self.world, key, What::Write(1 << 16 | key), self.deeds).await;
        }
        if self.crossing.work == Work::Idle {
            client.container.aggregate(&client.context, 0).await?;
        }
        Ok(Snapshot { epoch, values })
    }

    /// That a snapshot is as it was, by the data and on all shards.
    async fn look_at(&self, snapshot: &Snapshot) -> Result<(), String> {
        let client = &self.clients[0];
        for (key, value) in (0..KEYS).zip(&snapshot.values) {
            match client.read_at(key, snapshot.epoch).await {
                Ok(found) if found == *value => {}
                Ok(found) => return Err(format!("key {key} is {found} in a snapshot, and was {value}")),
                Err(error) => return Err(format!("key {key} of a snapshot can't be read: {error}")),
            }
        }
        let verified = client.object.verify(&client.context, snapshot.epoch).await;
        verified.map(drop).map_err(|error| format!("replicas of a snapshot aren't in order: {error}"))
    }

    /// What clients do until it is over.
    async fn work(&self) {
        let works = self.clients.iter().map(|client| async move {
            let mut random = StdRng::seed_from_u64(u64::from(client.number) << 32 | u64::from(self.crossing.number));
            let mut step = 1;
            while self.busy.get() && self.crossing.work != Work::Idle {
                step += 1;
                let number = u64::from(client.number + 1) << 32 | step;
                // Often while somebody waits at the fail point, else seldom.
                let longest = if failpoints::come().is_some() { 10 } else { 600 };
                self.world.sleep(Duration::from_millis(random.random_range(0..longest))).await;
                if self.crossing.work == Work::Files && (step < FILE_STEPS || random.random_ratio(1, 20)) {
                    let _ =
                        client.use_files(self.deeds, async |files, volume| files.step(volume, &mut random).await).await;
                }
                let key = step % KEYS;
                if self.deeds.borrow().histories[key as usize].len() >= OPERATIONS {
                    continue;
                }
                match (client.number, self.crossing.work) {
                    (0, _) | (1, Work::Updates | Work::Classic) => {
                        client.operate(self.world, key, What::Write(number), self.deeds).await;
                    }
                    (1, work) => {
                        client.operate(self.world, key, What::Read(0), self.deeds).await;
                        if work == Work::Merging && step % 4 == 0 {
                            self.merge(client).await;
                        }
                    }
                    _ => {
                        client.deal(self.world, number, &[key, (key + 1) % KEYS], vec![key], self.deeds).await;
                    }
                }
            }
        });
        join_all(works.collect::<Vec<_>>()).await;
    }

    /// Has versions merged, for a short while.
    async fn merge(&self, client: &Client) {
        let merging = client.container.aggregate(&client.context, 0);
        select(pin!(merging), pin!(self.world.sleep(Duration::from_millis(200)))).await;
    }

    /// Has the fault meet the fail point.
    async fn cross(&self) -> Result<()> {
        let outcome = self.meet().await;
        failpoints::go_on();
        self.world.sleep(AFTERMATH).await;
        self.busy.set(false);
        outcome
    }

    async fn meet(&self) -> Result<()> {
        let Case { fail_point, deed, way, number, .. } = self.crossing;
        let group = self.group()?;
        let moving = group[number as usize % group.len()];
        tracing::info!("{}: shards of rank {moving} go to {way:?}", self.crossing);
        self.lead_up(way, moving).await?;
        failpoints::stop_at(fail_point, 0);
        let then = async |pause| {
            let come = self.comes().await?;
            self.world.sleep(pause).await;
            let outcome = self.act(deed, come, &group).await;
            failpoints::go_on();
            outcome
        };
        if self.crossing.is_of_moving() {
            return join(self.begin(way, moving), then(WAITS)).await.1;
        }
        if matches!(fail_point, FailPoint::AggregationBegins | FailPoint::PartAggregated) {
            join(self.merge(&self.clients[2]), self.comes()).await.1?;
        }
        self.comes().await?;
        join(self.begin(way, moving), then(BEGINS)).await.1
    }

    /// The ranks that the keys are on.
    fn group(&self) -> Result<Vec<u32>> {
        Ok(self.clients[0].object.layout()?.group(0).iter().map(|place| place.rank.0).collect())
    }

    async fn map(&self) -> Result<PoolMap> {
        let client = &self.clients[1];
        Ok(client.container.pool().query(&client.context, false, Vec::new()).await?.map)
    }

    /// Waits until the pool's map is so.
    async fn until(&self, what: &str, is_so: impl Fn(&PoolMap) -> bool) -> Result<()> {
        let began = self.world.network.elapsed();
        while !is_so(&self.map().await?) {
            if self.world.network.elapsed() - began > MOVES_WITHIN {
                return Err(Der::TIMEDOUT.err(format!("{what} within {MOVES_WITHIN:?}")));
            }
            self.world.sleep(Duration::from_millis(200)).await;
        }
        Ok(())
    }

    /// Brings about what is before shards go that way.
    async fn lead_up(&self, way: Way, moving: u32) -> Result<()> {
        match way {
            Way::Spares => return Ok(()),
            Way::Home => {
                self.world.want(POOL, moving, Wanted::Excluded).await;
                let has_moved = |map: &PoolMap| !map.is_moving() && is_all(map, moving, ComponentState::DownOut);
                self.until("shards haven't moved", has_moved).await?;
            }
            Way::Missed => {
                self.world.kill(moving);
                self.world.keep_down(moving, true);
                self.until("a rank isn't missed", |map| is_all(map, moving, ComponentState::Down)).await?;
            }
        }
        // Else there may be nothing that it lacks.
        for key in 0..KEYS {
            self.clients[0].operate(self.world, key, What::Write(2 << 16 | key), self.deeds).await;
        }
        Ok(())
    }

    /// Has shards go that way.
    async fn begin(&self, way: Way, moving: u32) {
        match way {
            Way::Spares => drop(self.world.want(POOL, moving, Wanted::Excluded).await),
            Way::Home => drop(self.world.want(POOL, moving, Wanted::In).await),
            Way::Missed => self.world.keep_down(moving, false),
        }
    }

    /// Waits until somebody has come to the fail point.
    ///
    /// # Errors
    /// `TIMEDOUT`: nobody does.
    async fn comes(&self) -> Result<Come> {
        let comes = poll_fn(|_| failpoints::come().map_or(Poll::Pending, Poll::Ready));
        match select(comes, pin!(self.world.sleep(COMES_WITHIN))).await {
            Either::Left((come, _)) => Ok(come),
            Either::Right(_) => Err(Der::TIMEDOUT.err(format!("nobody comes to {:?}", self.crossing.fail_point))),
        }
    }

    async fn act(&self, deed: Deed, come: Come, group: &[u32]) -> Result<()> {
        let here = if come.here == Rank::NONE { group[0] } else { come.here.0 };
        let others = [come.with].into_iter().filter(|rank| *rank != Rank::NONE).map(|rank| rank.0);
        let with = others.chain(group.iter().copied()).find(|rank| *rank != here).unwrap_or(here);
        tracing::info!("{:?} on rank {here}, with {with}: {deed:?}", self.crossing.fail_point);
        let world = self.world;
        match deed {
            Deed::Killed => world.kill(here),
            Deed::OtherKilled => world.kill(with),
            Deed::GroupKilled => group.iter().filter(|rank| **rank != here).for_each(|rank| world.kill(*rank)),
            Deed::PowerLost => {
                world.cut_power(here, &mut StdRng::seed_from_u64(self.crossing.number.into()))?;
                world.keep_down(here, true);
                world.sleep(DEAD_AFTER).await;
                world.keep_down(here, false);
            }
            Deed::StandsStill => {
                world.stand_still(here, true);
                world.sleep(DEAD_AFTER).await;
                world.stand_still(here, false);
            }
            Deed::OutAndIn => {
                world.want(POOL, here, Wanted::Excluded).await;
                world.sleep(BEGINS).await;
                world.want(POOL, here, Wanted::In).await;
                world.sleep(BEGINS).await;
            }
        }
        Ok(())
    }
}

fn is_all(map: &PoolMap, rank: u32, state: ComponentState) -> bool {
    map.targets.iter().filter(|target| target.rank.0 == rank).all(|target| target.state == state)
}
