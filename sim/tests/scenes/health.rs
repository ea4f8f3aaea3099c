//! What engines tell `dmg system health`.

use super::Scene;
use daos_sim::client::Client;
use daos_sim::device::Behaviour;
use daos_sim::world::World;
use futures_util::future::{join, join_all};
use std::collections::BTreeSet;
use std::time::Duration;
use uuid::Uuid;

async fn until_kinds(world: &World, wanted: &[&str]) {
    let mut kinds = BTreeSet::new();
    for _ in 0..120 {
        kinds = world.health().await.into_iter().map(|it| it.kind).collect();
        if kinds.iter().eq(wanted) {
            return;
        }
        world.sleep(Duration::from_secs(1)).await;
    }
    panic!("the conditions are {kinds:?}, not {wanted:?}");
}

fn lose_one_of_three(class: &'static str, after_rebuild: &[&str]) {
    Scene::play(3, 3, class, async |scene @ Scene { world, .. }| {
        for number in 0..8 {
            scene.write(number, b"dkey", number).await;
        }
        until_kinds(world, &[]).await;
        world.keep_down(2, true);
        world.kill(2);
        until_kinds(world, &["degraded", "rebuild", "targets_out"]).await;
        until_kinds(world, after_rebuild).await;
        world.keep_down(2, false);
        until_kinds(world, &[]).await;
    });
}

/// Aim: groups that no rebuild can complete are told until their rank is back.
#[test]
fn too_wide_groups_are_told() {
    lose_one_of_three("RP_3G1", &["targets_out", "too_wide"]);
}

/// Aim: groups that were rebuilt are not told.
#[test]
fn rebuilt_groups_are_not_told() {
    lose_one_of_three("RP_2G1", &["targets_out"]);
}

/// Aim: groups that lose another shard while they are too wide are an error, until that rank is back.
#[test]
fn unreadable_groups_are_told() {
    Scene::play(5, 3, "EC_4P1G1", async |scene @ Scene { world, .. }| {
        for number in 0..8 {
            scene.write(number, b"dkey", number).await;
        }
        for rank in [4, 3] {
            world.keep_down(rank, true);
            world.kill(rank);
            world.sleep(Duration::from_secs(60)).await;
        }
        until_kinds(world, &["frozen", "targets_out"]).await;
        assert!(world.query_pool("tank").await.unwrap().rebuild.unwrap().degraded);
        world.keep_down(3, false);
        until_kinds(world, &["targets_out", "too_wide"]).await;
    });
}

/// Aim: two failures that a container has survived don't count against a less redundant one that is created afterwards.
#[test]
fn a_new_container_is_not_degraded_by_earlier_failures() {
    Scene::play(7, 5, "RP_3G1", async |scene @ Scene { world, .. }| {
        scene.write(0, b"dkey", 1).await;
        for rank in [5, 6] {
            world.keep_down(rank, true);
            world.kill(rank);
        }
        world.sleep(Duration::from_secs(60)).await;
        Client::connect_to(world, "tank", 1, (Uuid::from_u128(8), 1), ["RP_2G1"; 2]).await.expect("a container");
        until_kinds(world, &["targets_out"]).await;
        assert!(!world.query_pool("tank").await.unwrap().rebuild.unwrap().degraded);
    });
}

async fn is_told(world: &World, kind: &str) -> bool {
    world.health().await.iter().any(|it| it.kind == kind)
}

/// Aim: a link that breaks for the third time is told also while it works, and is forgotten later.
#[test]
fn a_flapping_link_is_told() {
    Scene::play(3, 1, "RP_2G1", async |Scene { world, .. }| {
        for _ in 0..3 {
            assert!(!is_told(world, "flapping").await);
            world.break_link(1, 2);
            world.sleep(Duration::from_secs(20)).await;
            world.heal();
            world.sleep(Duration::from_secs(10)).await;
        }
        until_kinds(world, &["flapping"]).await;
        world.sleep(Duration::from_secs(450)).await;
        until_kinds(world, &[]).await;
    });
}

/// Aim: the requests that a target doesn't answer are told, before its device is given up.
#[test]
fn timeouts_are_told() {
    Scene::play_in(super::repair::on_devices, 1, "RP_3G1", async |scene @ Scene { world, .. }| {
        world.enclosure(3).unwrap().device(0).behave(Behaviour::Stalled);
        let watch = async {
            for _ in 0..60 {
                if world.health().await.iter().any(|it| it.title() == "timeouts: rank 3") {
                    return;
                }
                world.sleep(Duration::from_secs(1)).await;
            }
            panic!("no timeouts were told");
        };
        join(watch, join_all((0..16).map(|number| scene.write(number, b"dkey", number)))).await;
    });
}
