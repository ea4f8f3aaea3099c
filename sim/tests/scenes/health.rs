//! What engines tell `dmg system health`.

use super::Scene;
use daos_sim::world::World;
use std::collections::BTreeSet;
use std::time::Duration;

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
        assert_eq!(world.query_pool("tank").await.unwrap().unmeasured_targets, 2);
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
