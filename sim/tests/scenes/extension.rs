//! Ranks that are out while their pool grows.

use crate::Scene;
use crate::lost::{settle, stop};
use daos_client::Object;
use daos_common::pool_map::{ComponentState, Wanted};
use daos_failpoints::FailPoint;
use daos_sim::world::World;
use std::sync::Arc;
use std::time::Duration;

const OBJECTS: u64 = 60;
const DKEYS: u8 = 30;
const AWAY: u32 = 5;

async fn write_objects(scene: &Scene) -> Vec<Arc<Object>> {
    let objects: Vec<_> = (0..OBJECTS).map(|number| scene.open(number).expect("an object")).collect();
    for number in 0..OBJECTS {
        for dkey in 0..DKEYS {
            scene.write(number, &[dkey], 1).await;
        }
    }
    objects
}

async fn verify(scene: &Scene, objects: Vec<Arc<Object>>) {
    for object in objects {
        assert_eq!(object.verify(&scene.client.context, 0).await.expect("equal replicas").akeys, 4 * u64::from(DKEYS));
    }
}

/// An extension gives an excluded rank shards that it never had, and the rank is killed when it has a part of one. It is reintegrated
/// after the extension, or beside it.
fn interrupt_a_new_home(awaits_extension: bool) {
    // Only shards of wide objects move between old ranks.
    let world = || World::new(1, 7).expect("a world");
    Scene::play_with_free_ranks(world, 1, 1, "RP_4G3", async |scene| {
        let world = &scene.world;
        let objects = write_objects(scene).await;
        let shards_there = || {
            let of = |object: &Arc<Object>| {
                let shards = object.layout().expect("a layout").shards.clone();
                Vec::from_iter(
                    shards.iter().filter(|it| it.rank.0 == AWAY).map(|it| (object.oid(), it.shard, it.index)),
                )
            };
            Vec::from_iter(objects.iter().flat_map(of))
        };
        let at_first = shards_there();
        world.sleep(Duration::from_secs(30)).await;
        assert!(world.want("tank", AWAY, Wanted::Excluded).await);
        settle(scene, 5).await;
        assert!(world.extend("tank", 6).await);
        if awaits_extension {
            settle(scene, 6).await;
        }
        daos_failpoints::take_small_steps(true);
        daos_failpoints::stop_at(FailPoint::PartWritten, 0);
        assert!(world.want("tank", AWAY, Wanted::In).await);
        scene.await_rank_at(AWAY, FailPoint::PartWritten).await;
        world.sleep(Duration::from_secs(1)).await;
        world.kill(AWAY);
        daos_failpoints::go_on();
        settle(scene, 7).await;
        assert!(shards_there().iter().any(|shard| !at_first.contains(shard)), "it is the new home of none");
        verify(scene, objects).await;
    });
}

/// Aim: a part of a shard doesn't pass for an unchanged old copy, in a pool that has grown while its rank was out.
#[test]
fn a_partial_shard_is_completed_after_an_extension() {
    interrupt_a_new_home(true);
}

/// Aim: nor in one that is growing.
#[test]
fn a_partial_shard_is_completed_during_an_extension() {
    interrupt_a_new_home(false);
}

/// Aim: nor when the new rank dies, and the extension is taken back.
#[test]
fn a_partial_shard_is_completed_without_the_extension() {
    const NEW: u32 = 6;
    Scene::play_with_free_ranks(
        || World::new(1, 7).expect("a world"),
        1,
        1,
        "RP_4G1",
        async |scene| {
            let world = &scene.world;
            let objects = write_objects(scene).await;
            world.sleep(Duration::from_secs(30)).await;
            stop(scene, AWAY, 1).await;
            assert!(world.extend("tank", NEW).await);
            world.sleep(Duration::from_secs(5)).await;
            daos_failpoints::take_small_steps(true);
            daos_failpoints::stop_at(FailPoint::PartWritten, 0);
            world.keep_down(AWAY, false);
            scene.await_rank_at(AWAY, FailPoint::PartWritten).await;
            world.keep_down(NEW, true);
            world.kill(NEW);
            scene.until(2, ComponentState::DownOut).await;
            world.kill(AWAY);
            daos_failpoints::go_on();
            settle(scene, 6).await;
            verify(scene, objects).await;
        },
    );
}
