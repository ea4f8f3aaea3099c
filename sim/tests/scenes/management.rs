//! The management service loses replicas while engines fail.

use super::Scene;
use daos_server::system::member::MemberState;
use daos_sim::world::{MANAGEMENT_REPLICAS, World};
use std::time::Duration;

async fn until(world: &World, what: &str, holds: impl Fn() -> bool) {
    let end = world.network.elapsed() + Duration::from_secs(60);
    while !holds() {
        assert!(world.network.elapsed() < end, "not in time: {what}");
        world.sleep(Duration::from_millis(100)).await;
    }
}

/// Aim: a rank that dies together with the leader is excluded by the next leader, and joins again; without a quorum nothing changes;
/// replicas that restart lose nothing.
#[test]
fn membership_survives_its_leader() {
    Scene::play(4, 3, "RP_2G1", async |Scene { world, .. }| {
        let (service, state_of) = (&world.management, |rank| world.state().members[&rank].state);
        until(world, "all replicas vote", || service.is_complete()).await;
        let first = service.leader().unwrap();
        service.kill(first);
        world.keep_down(3, true);
        world.kill(3);
        until(world, "rank 3 is excluded", || state_of(3) == MemberState::Excluded).await;

        let (second, version) = (service.leader().unwrap(), world.state().map_version);
        world.sleep(Duration::from_secs(1)).await;
        service.kill(second);
        world.keep_down(3, false);
        world.sleep(Duration::from_secs(10)).await;
        assert_eq!((service.leader(), world.state().map_version), (None, version));

        for replica in 0..MANAGEMENT_REPLICAS {
            service.kill(replica);
            service.start(replica).unwrap();
        }
        until(world, "rank 3 has joined again", || world.all_run()).await;
        assert_eq!((state_of(3), world.state().map_version), (MemberState::Joined, version + 1));
        assert!(world.state().pool_by_label("tank").is_some());
    });
}
