//! Lock tables that their leaders change.

use crate::Scene;
use crate::lost::settle;
use daos_client::Object;
use daos_common::ObjectId;
use daos_common::pool_map::Wanted;
use daos_locks::{BATCH, Change, Entry, Outcome, Range, Request};
use daos_sim::world::World;
use futures_util::future::{join, join_all};
use std::cell::Cell;
use std::time::Duration;

fn entry(session: u64, range: Range, tag: u64) -> Entry {
    Entry { range, session: ObjectId { lo: session, hi: 1 }, tag, pid: 0 }
}

fn byte(at: u64) -> Range {
    Range { first: at, last: at, exclusive: true }
}

impl Scene {
    async fn change_locks(&self, table: &Object, change: Change) -> Outcome {
        let request = Request { change, renews_overflow: true, ..Request::default() };
        let reply = table.change_locks(&self.client.context, &request).await.expect("an answer");
        reply.expect("the leader applies it").outcome
    }

    async fn lock(&self, table: &Object, entries: &[Entry]) -> Outcome {
        self.change_locks(table, Change { add: entries.into(), ..Change::default() }).await
    }

    /// Each has to be there, so this fails if it is applied twice.
    async fn unlock(&self, table: &Object, entries: &[Entry]) {
        let change = Change { require: entries.into(), remove: entries.into(), add: Vec::new() };
        assert_eq!(self.change_locks(table, change).await, Outcome::Done);
    }
}

/// Aim: 100,000 sessions hold a shared lock on one file. Further ones, all at once, cost the four messages of an update each.
#[test]
fn a_hundred_thousand_holders() {
    const HOLDERS: u64 = 100_000;
    const MORE: u64 = 50;
    Scene::play(3, 1, "RP_2G1", async |scene| {
        let table = &scene.open(0).expect("an object");
        let reader = |session| entry(session, Range { exclusive: false, ..Range::ALL }, 0);
        let writer = &[entry(u64::MAX, byte(7), 0)];
        let readers = Vec::from_iter((0..HOLDERS).map(|number| reader(2 * number)));
        for batch in readers.chunks(BATCH) {
            assert_eq!(scene.lock(table, batch).await, Outcome::Done);
            // Time for aggregation.
            scene.world.sleep(Duration::from_millis(50)).await;
        }
        let before = scene.messages();
        let come_and_go = async |number| {
            let own = &[reader(2 * number * (HOLDERS / MORE) + 1)];
            assert_eq!(scene.lock(table, own).await, Outcome::Done);
            scene.unlock(table, own).await;
        };
        join_all((0..MORE).map(&come_and_go)).await;
        let sent = scene.messages() - before;
        // Meanwhile the pool service may poll each of the six targets, with two requests.
        assert!((8 * MORE..=8 * MORE + 12).contains(&sent), "{sent}");
        for batch in readers.chunks(BATCH) {
            assert_eq!(scene.lock(table, writer).await, Outcome::Blocked(batch.into()));
            scene.unlock(table, batch).await;
            scene.world.sleep(Duration::from_millis(50)).await;
        }
        assert_eq!(scene.lock(table, writer).await, Outcome::Done);
    });
}

/// Sessions compete for two bytes of a table with a tree, while each of its replicas is killed, excluded and reintegrated.
fn compete_through_failures(world: impl FnOnce() -> World) {
    const RANKS: usize = 5;
    Scene::play_in(world, 3, "RP_3G1", async |scene| {
        let (world, table) = (&scene.world, &scene.open(0).expect("an object"));
        let lasting = Vec::from_iter((100..300).map(|at| entry(at, byte(at), 0)));
        for batch in lasting.chunks(BATCH) {
            assert_eq!(scene.lock(table, batch).await, Outcome::Done);
        }
        let (is_over, is_held) = (Cell::new(false), [const { Cell::new(false) }; 2]);
        let (granted, under_way) = (Cell::new(0), Cell::new(0));
        let compete = async |session: u64| {
            for tag in (0..).take_while(|_| !is_over.get()) {
                let (own, is_held) = (&[entry(session, byte(session % 2), tag)], &is_held[session as usize % 2]);
                under_way.update(|count| count + 1);
                let outcome = scene.lock(table, own).await;
                under_way.update(|count| count - 1);
                if outcome == Outcome::Done {
                    assert!(!is_held.replace(true), "two sessions have the lock");
                    granted.update(|count| count + 1);
                    world.sleep(Duration::from_millis(60)).await;
                    is_held.set(false);
                    scene.unlock(table, own).await;
                }
                world.sleep(Duration::from_millis(100 + 7 * session)).await;
            }
        };
        let fail = async {
            for rank in Vec::from_iter(table.layout().expect("a layout").places(0).map(|place| place.rank.0)) {
                for delay in [50, 150, 300, 600] {
                    while under_way.get() == 0 {
                        world.sleep(Duration::from_micros(20)).await;
                    }
                    world.sleep(Duration::from_micros(delay)).await;
                    world.kill(rank);
                    world.sleep(Duration::from_secs(6)).await;
                }
                for (wanted, ranks) in [(Wanted::Excluded, RANKS - 1), (Wanted::In, RANKS)] {
                    let before = granted.get();
                    assert!(world.want("tank", rank, wanted).await);
                    settle(scene, ranks).await;
                    assert!(granted.get() > before);
                }
            }
            is_over.set(true);
        };
        join(join_all((0..6).map(&compete)), fail).await;
        assert!(table.verify(&scene.client.context, 0).await.expect("equal replicas").akeys > 3);
        for batch in lasting.chunks(BATCH) {
            scene.unlock(table, batch).await;
        }
        assert_eq!(scene.lock(table, &[entry(99, Range::ALL, 0)]).await, Outcome::Done, "a lock was left");
    });
}

/// Aim: locks exclude each other, and are neither lost nor left behind, through restarts, rebuilds and changes of the leader.
#[test]
fn locks_survive_failures() {
    compete_through_failures(|| World::new(1, 5).expect("a world"));
}

/// Aim: the same with parallel commits.
#[test]
fn locks_survive_failures_on_ssds() {
    compete_through_failures(|| World::new(1, 5).expect("a world").with_ssds(|_| Duration::from_micros(200)));
}
