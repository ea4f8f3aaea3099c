//! Rollbacks that a rank misses: it is away, or is lost in the middle of a long one, after it has reported a later watermark.

use crate::Scene;
use crate::lost::{LOST, settle, stop};
use daos_client::Container;
use daos_common::label::ContName;
use daos_common::pool_map::{ComponentState, Wanted};
use daos_common::{Der, Epoch, Result, flags};
use daos_failpoints::FailPoint;
use daos_sim::client::Client;
use daos_sim::world::World;
use daos_wire::pool::RebuildState;
use futures_util::future::{join, join_all};
use std::time::Duration;

const OBJECTS: u64 = 60;

/// Each object has one value in the snapshot, and gets another after it.
async fn write_around_snapshot(scene: &Scene) -> Epoch {
    let Client { context, container, .. } = &scene.client;
    join_all((0..OBJECTS).map(|number| scene.write(number, b"before", 1))).await;
    let snapshot = container.create_snapshot(context, String::new()).await.expect("a snapshot");
    join_all((0..OBJECTS).map(|number| scene.write(number, b"after", 1))).await;
    snapshot
}

/// The snapshot and the rollback's result, once the rank is back.
async fn interrupt(scene: &Scene) -> (Epoch, Result<()>) {
    let Client { context, container, .. } = &scene.client;
    let snapshot = write_around_snapshot(scene).await;
    daos_failpoints::take_small_steps(true);
    daos_failpoints::stop_at(FailPoint::PartAggregated, 0);
    let lose_midway = async {
        scene.await_rank_at(2, FailPoint::PartAggregated).await;
        scene.world.sleep(Duration::from_secs(4)).await;
        scene.lose(2).await;
        daos_failpoints::go_on();
    };
    let (outcome, ()) = join(container.rollback(context, snapshot), lose_midway).await;
    scene.world.keep_down(2, false);
    scene.until(6, ComponentState::UpIn).await;
    (snapshot, outcome)
}

/// Aim: it gets the rest of the rollback from the other replicas.
#[test]
fn a_replica_catches_up() {
    Scene::play(3, 1, "RP_3G1", async |scene| {
        interrupt(scene).await.1.expect("a rollback");
        for number in 0..OBJECTS {
            assert_eq!(scene.verify(number).await, 3);
        }
    });
}

/// Aim: if it has the only copies, the rollback fails, and the container doesn't open until it is set healthy. A second one completes it.
#[test]
fn without_another_copy_it_fails() {
    Scene::play(3, 1, "S1", async |scene| {
        let Client { context, container, .. } = &scene.client;
        let (snapshot, outcome) = interrupt(scene).await;
        assert_eq!(outcome.map_err(|error| error.code()), Err(Der::RF));
        let opened = Container::open(context, container.pool(), ContName::Uuid(container.uuid()), flags::OPEN_RO).await;
        assert_eq!(opened.err().map(|error| error.code()), Some(Der::RF));
        scene.client.set_healthy().await.expect("a healthy container");
        container.rollback(context, snapshot).await.expect("a rollback");
        for number in 0..OBJECTS {
            assert_eq!(scene.verify(number).await, 1);
        }
    });
}

/// Aim: to set the container healthy while the rank is away, and may yet return with its shards, doesn't make a rollback whole.
#[test]
fn an_accepted_absence_is_waited_for() {
    Scene::play(3, 1, "S1", async |scene| {
        let Client { context, container, .. } = &scene.client;
        let snapshot = write_around_snapshot(scene).await;
        scene.lose(2).await;
        scene.client.set_healthy().await.expect("a healthy container");
        assert_eq!(container.rollback(context, snapshot).await.map_err(|error| error.code()), Err(Der::RF));
        scene.world.keep_down(2, false);
        settle(scene, 3).await;
        container.rollback(context, snapshot).await.expect("a rollback");
        for number in 0..OBJECTS {
            assert_eq!(scene.verify(number).await, 1);
        }
    });
}

/// Aim: once its shards are given up, the rest can be rolled back, and the rank brings nothing with it when it returns.
#[test]
fn what_was_given_up_stays_away() {
    Scene::play(3, 1, "S1", async |scene| {
        let Client { context, container, .. } = &scene.client;
        let snapshot = write_around_snapshot(scene).await;
        assert!(scene.world.want("tank", 2, Wanted::Excluded).await);
        settle(scene, 2).await;
        scene.client.set_healthy().await.expect("a healthy container");
        container.rollback(context, snapshot).await.expect("a rollback");
        assert!(scene.world.want("tank", 2, Wanted::In).await);
        settle(scene, 3).await;
        let mut sound = 0;
        for number in 0..OBJECTS {
            match scene.open(number).expect("an object").verify(context, 0).await {
                Ok(verified) => {
                    assert_eq!(verified.akeys, 1);
                    sound += 1;
                }
                Err(error) => assert_eq!(error.code(), Der::DATA_LOSS),
            }
        }
        assert!(sound > 0);
    });
}

/// Aim: a rollback doesn't run beside the rebuild of frozen groups, which could bring back what it discards.
#[test]
fn a_recovery_ends_first() {
    Scene::play(5, 1, "RP_2G1", async |scene| {
        let Client { context, container, .. } = &scene.client;
        let snapshot = write_around_snapshot(scene).await;
        for (before, rank) in LOST.into_iter().enumerate() {
            stop(scene, rank, before + 1).await;
        }
        for rank in LOST {
            assert!(scene.world.want("tank", rank, Wanted::Excluded).await);
        }
        settle(scene, 3).await;
        scene.client.set_healthy().await.expect("a healthy container");
        container.rollback(context, snapshot).await.expect("a rollback");
        let pool = container.pool().query(context, false, Vec::new()).await.expect("a pool");
        assert_eq!(pool.rebuild.state, RebuildState::Done);
    });
}

/// The rollback is refused while the ranks `away` are, and succeeds once they are back.
async fn assert_refused_without(scene: &Scene, away: &[u32], snapshot: Epoch) {
    let Client { context, container, .. } = &scene.client;
    assert_eq!(container.rollback(context, snapshot).await.map_err(|error| error.code()), Err(Der::RF));
    away.iter().for_each(|rank| scene.world.keep_down(*rank, false));
    settle(scene, 5).await;
    container.rollback(context, snapshot).await.expect("a rollback");
    for number in 0..OBJECTS {
        assert_eq!(scene.verify(number).await, 2, "one value, in two replicas");
    }
}

/// Aim: a container that is clean, but has frozen groups, isn't rolled back: their recovery would bring the later data back.
#[test]
fn frozen_groups_are_waited_for() {
    Scene::play(5, 1, "RP_2G1", async |scene| {
        let snapshot = write_around_snapshot(scene).await;
        stop(scene, LOST[0], 1).await;
        stop(scene, LOST[1], 2).await;
        scene.world.keep_down(LOST[0], false);
        scene.until(8, ComponentState::UpIn).await;
        assert_refused_without(scene, &LOST[1..], snapshot).await;
    });
}

/// Aim: nor is it while a whole rack is away, although it stays clean: a group may have had most of its shards there.
#[test]
fn a_rack_is_waited_for() {
    let two_racks = || {
        let world = World::new(1, 5).expect("a world");
        for rank in 0..5 {
            world.set_fault_path(rank, format!("/rack{}/host{rank}", u32::from(LOST.contains(&rank))));
        }
        world
    };
    Scene::play_in(two_racks, 1, "RP_2G1", async |scene| {
        let snapshot = write_around_snapshot(scene).await;
        stop(scene, LOST[0], 1).await;
        stop(scene, LOST[1], 2).await;
        let Client { context, container, .. } = &scene.client;
        let opened = Container::open(context, container.pool(), ContName::Uuid(container.uuid()), flags::OPEN_RO).await;
        opened.expect("a clean container").container.close(context).await.expect("a closed one");
        assert_refused_without(scene, &LOST, snapshot).await;
    });
}
