//! Targets that get from others what they missed, while engines are killed.

use crate::Scene;
use daos_client::api::times;
use daos_client::object::handle::OPEN_RW;
use daos_client::{Object, UserMemory, View};
use daos_common::oclass::ObjectClass;
use daos_common::pool_map::{ComponentState, Wanted};
use daos_common::{Iod, IodKind, ObjectId, Result};
use daos_failpoints::FailPoint;
use daos_sim::client::Client;
use daos_sim::world::World;
use futures_util::future::{join, join_all};
use std::sync::Arc;
use std::time::Duration;

impl Scene {
    /// Waits until so many targets are in a state.
    pub async fn until(&self, targets: usize, state: ComponentState) {
        loop {
            let queried = self.client.container.pool().query(&self.client.context, false, Vec::new()).await;
            if queried.expect("a pool").map.count_targets(&[state]) == targets {
                return;
            }
            self.world.sleep(Duration::from_millis(100)).await;
        }
    }

    /// Lets others pass a watched fail point until a rank stands there.
    pub async fn await_rank_at(&self, rank: u32, fail_point: FailPoint) {
        for tries in 0.. {
            assert!(tries < 200_000, "rank {rank} doesn't come to {fail_point:?}");
            match daos_failpoints::come() {
                Some(come) if come.here.0 == rank => break,
                Some(_) => {
                    // It has to be gone before the next one waits there.
                    daos_failpoints::go_on();
                    self.world.sleep(Duration::from_micros(1)).await;
                    daos_failpoints::stop_at(fail_point, 0);
                }
                None => self.world.sleep(Duration::from_micros(50)).await,
            }
        }
    }

    /// Kills a rank, and waits until the others go on without it.
    pub async fn lose(&self, rank: u32) {
        self.world.kill(rank);
        self.world.keep_down(rank, true);
        self.until(2, ComponentState::Down).await;
    }

    pub fn open(&self, number: u64) -> Result<Arc<Object>> {
        let (container, class) = (&self.client.container, ObjectClass::from_name(self.class)?);
        let oid = container.generate_oid(ObjectId { lo: 100 + number, hi: 0 }, 0, class.id(), 0)?;
        Object::open(container, oid, OPEN_RW)
    }

    pub async fn write(&self, number: u64, dkey: &[u8], value: u64) {
        let mut bytes = value.to_le_bytes();
        // SAFETY: `bytes` outlives the operation, which is awaited here.
        let memory = unsafe { UserMemory::new([(bytes.as_mut_ptr(), bytes.len())]) };
        let iod = Iod { akey: b"value".into(), kind: IodKind::Single, size: 8, recxs: Vec::new(), flags: 0 };
        let object = self.open(number).expect("an object");
        let written = object
            .update(&self.client.context, View::Newest, 0, dkey.to_vec().into(), vec![iod].into(), &[memory])
            .await;
        written.expect("a write");
    }

    /// Checks that all replicas of an object are the same; how many values they have.
    pub async fn verify(&self, number: u64) -> u64 {
        let object = self.open(number).expect("an object");
        object.verify(&self.client.context, 0).await.expect("equal replicas").akeys
    }
}

/// Aim: a rank that is killed when it has most of what it missed, and is away long enough to be lost again, gets only the rest, and
/// what was changed meanwhile; then all replicas are the same.
#[test]
fn what_was_filled_stays_filled() {
    const OBJECTS: u64 = 300;
    Scene::play(3, 1, "RP_3G1", async |scene| {
        let world = &scene.world;
        scene.lose(2).await;
        for number in 0..OBJECTS {
            scene.write(number, b"d", 1).await;
        }
        world.keep_down(2, false);
        let before = loop {
            world.sleep(Duration::from_micros(100)).await;
            match world.filled("tank", 2) {
                filled if filled > OBJECTS * 3 / 4 => break filled,
                _ => {}
            }
        };
        assert!(before < OBJECTS, "nothing was left to be filled");
        scene.lose(2).await;
        for number in 0..10 {
            scene.write(number, b"d", 2).await;
        }
        world.keep_down(2, false);
        scene.until(6, ComponentState::UpIn).await;
        // Some were counted before they were whole.
        let again = world.filled("tank", 2);
        assert!((OBJECTS - before..=OBJECTS - before + 10 + 20).contains(&again), "{before}, then {again} objects");
        for number in 0..OBJECTS {
            assert_eq!(scene.verify(number).await, 3);
        }
    });
}

/// Aim: an administrator can take a rank back at once, though the pool's service hears a moment later that it has joined; not one that
/// stays away.
#[test]
fn who_has_just_joined_is_taken_back() {
    Scene::play(3, 1, "RP_3G1", async |scene| {
        scene.lose(2).await;
        assert!(!scene.world.want("tank", 2, Wanted::In).await);
        scene.world.keep_down(2, false);
        assert!(scene.world.want("tank", 2, Wanted::In).await);
        scene.until(6, ComponentState::UpIn).await;
    });
}

/// Aim: a rank that comes back loses what was removed while it was away, also if those that it learns that from only have copies,
/// made when nothing was left of the removal itself.
#[test]
fn what_is_gone_stays_gone() {
    const OBJECTS: u64 = 30;
    Scene::play(4, 1, "RP_2G1", async |scene| {
        let Client { context, container, .. } = &scene.client;
        for number in 0..OBJECTS {
            scene.write(number, b"stays", 1).await;
            scene.write(number, b"goes", 1).await;
        }
        scene.lose(3).await;
        for number in 0..OBJECTS {
            let object = scene.open(number).expect("an object");
            object.punch_dkey(context, View::Newest, 0, b"goes".to_vec()).await.expect("a punch");
        }
        container.aggregate(context, 0).await.expect("merged versions");
        scene.until(2, ComponentState::DownOut).await;
        scene.world.keep_down(3, false);
        scene.until(8, ComponentState::UpIn).await;
        for number in 0..OBJECTS {
            assert_eq!(scene.verify(number).await, 2);
        }
    });
}

/// Aim: a rank that comes back while its groups have too few other shards to be made from keeps what it has.
#[test]
fn shards_without_enough_sources_are_kept() {
    const OBJECTS: u64 = 60;
    Scene::play(8, 1, "EC_2P2G1", async |scene| {
        for number in 0..OBJECTS {
            scene.write(number, b"d", 1).await;
        }
        scene.lose(7).await;
        for rank in [5, 6] {
            scene.world.kill(rank);
            scene.world.keep_down(rank, true);
        }
        scene.until(6, ComponentState::Down).await;
        scene.world.keep_down(7, false);
        scene.until(2, ComponentState::Up).await;
        scene.world.sleep(Duration::from_secs(2)).await;
        [5, 6].into_iter().for_each(|rank| scene.world.keep_down(rank, false));
        scene.until(16, ComponentState::UpIn).await;
        for number in 0..OBJECTS {
            assert_eq!(scene.verify(number).await, 1);
        }
    });
}

/// Aim: a rank that comes back knows nothing of what a container was taken back from while it was away.
#[test]
fn what_was_taken_back_stays_so() {
    const OBJECTS: u64 = 30;
    Scene::play(3, 1, "RP_3G1", async |scene| {
        let Client { context, container, .. } = &scene.client;
        for number in 0..OBJECTS / 2 {
            scene.write(number, b"before", 1).await;
        }
        let snapshot = container.create_snapshot(context, String::new()).await.expect("a snapshot");
        for number in 0..OBJECTS {
            scene.write(number, b"after", 1).await;
        }
        scene.lose(2).await;
        container.rollback(context, snapshot).await.expect("a way back");
        scene.world.keep_down(2, false);
        scene.until(6, ComponentState::UpIn).await;
        for number in 0..OBJECTS {
            assert_eq!(scene.verify(number).await, if number < OBJECTS / 2 { 3 } else { 0 });
        }
    });
}

/// Aim: the ranks of the pool's service are lost for good one after another, whoever leads among them: others take their places, and
/// go on with all that there was. Who comes back has no replica any more.
#[test]
fn the_service_outlives_its_ranks() {
    Scene::play(7, 3, "RP_3G1", async |scene| {
        let (world, Client { context, container, .. }) = (&scene.world, &scene.client);
        let pool = container.pool();
        scene.write(1, b"d", 1).await;
        let mut lost = Vec::new();
        for round in 0..4 {
            let seen = pool.query(context, false, Vec::new()).await.expect("a pool");
            assert_eq!(seen.service_ranks.len(), 3);
            let follower = seen.service_ranks.iter().find(|rank| **rank != seen.leader).expect("another replica");
            let victim = if round % 2 == 0 { seen.leader } else { *follower };
            world.kill(victim.0);
            world.keep_down(victim.0, true);
            lost.push(victim);
            while !matches!(pool.query(context, false, Vec::new()).await, Ok(seen) if !seen.service_ranks.contains(&victim))
            {
                world.sleep(Duration::from_millis(100)).await;
            }
        }
        assert_eq!(scene.verify(1).await, 3);
        lost.iter().for_each(|rank| world.keep_down(rank.0, false));
        scene.until(14, ComponentState::UpIn).await;
        let service = pool.query(context, false, Vec::new()).await.expect("a pool").service_ranks;
        while world.replicas("tank").len() > service.len() {
            world.sleep(Duration::from_millis(100)).await;
        }
    });
}

/// Aim: in a pool of the older format, an object that never had a key keeps its times through a rebuild, also when aggregation has
/// left no version of it to copy.
#[test]
fn an_emptied_object_keeps_its_times_in_the_older_format() {
    Scene::play(3, 1, "RP_2G1", async |scene| {
        let world = &scene.world;
        world.create_old_pool("old", 3, 3).await.expect("a pool");
        let Client { context, container, .. } =
            &Client::connect(world, "old", 1, ["RP_2G1"; 2]).await.expect("a client");
        let class = ObjectClass::from_name("RP_2G1").expect("a class").id();
        let mut written = Vec::new();
        for lo in 100..120 {
            let oid = container.generate_oid(ObjectId { lo, hi: 0 }, 0, class, 0).expect("an ID");
            let object = Object::open(container, oid, OPEN_RW).expect("an object");
            object
                .punch_akeys(context, View::Newest, 0, b"absent".to_vec(), vec!["value".into()])
                .await
                .expect("a punch");
            let times = times::of(&object, context, View::Newest).await.expect("times");
            assert!(times.written != 0 && times.keys_changed == 0, "{times:?}");
            written.push((object, times));
        }
        container.aggregate(context, 0).await.expect("an aggregation");
        // In the end every replica is a rebuilt one.
        for rank in 0..3 {
            for (wanted, targets, state) in
                [(Wanted::Excluded, 2, ComponentState::DownOut), (Wanted::In, 6, ComponentState::UpIn)]
            {
                assert!(world.want("old", rank, wanted).await);
                while container
                    .pool()
                    .query(context, false, Vec::new())
                    .await
                    .expect("a pool")
                    .map
                    .count_targets(&[state])
                    != targets
                {
                    world.sleep(Duration::from_millis(100)).await;
                }
            }
        }
        for (object, before) in written {
            assert_eq!(times::of(&object, context, View::Newest).await.expect("times"), before);
        }
    });
}

/// Aim: a drain whose shards are to go to a rank that is away waits for that, and doesn't fail.
#[test]
fn a_drain_outlasts_a_crash() {
    Scene::play(4, 1, "RP_3G1", async |scene @ Scene { world, .. }| {
        for number in 0..16 {
            scene.write(number, b"dkey", number).await;
        }
        scene.lose(3).await;
        assert!(world.want("tank", 2, Wanted::Drained).await);
        world.sleep(Duration::from_secs(5)).await;
        world.keep_down(3, false);
        scene.until(2, ComponentState::DownOut).await;
    });
}

/// Aim: a rank that is back at once, but without the pool, never answers that something doesn't exist. It is excluded and named.
#[test]
fn a_rank_without_the_pool_is_excluded() {
    let world = || World::on(daos_fabric::MemoryConfig::default(), 4).unwrap();
    Scene::play_in(world, 3, "RP_2G1", async |scene @ Scene { world, client, .. }| {
        // A rank without a replica of the service, and then its leader.
        for rank in [3, 0] {
            for number in 0..16 {
                scene.write(number, b"dkey", number).await;
            }
            world.kill(rank);
            std::fs::remove_dir_all(world.storage(rank).join(client.container.pool().uuid().to_string())).unwrap();
            world.sleep(Duration::from_secs(1)).await;
            let writes = (0..16).map(|number| scene.write(number, b"later", number));
            join(client.container.query(&client.context), join_all(writes)).await.0.unwrap();
            scene.until(2, ComponentState::Down).await;
            assert!(world.health().await.iter().any(|it| it.detail.contains("without this pool")));
            assert!(world.want("tank", rank, Wanted::In).await);
            scene.until(8, ComponentState::UpIn).await;
            assert_eq!(join_all((0..16).map(|number| scene.verify(number))).await, [4; 16]);
        }
    });
}
