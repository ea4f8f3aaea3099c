//! The management service loses replicas, their disks and their files.

use super::Scene;
use daos_common::Rank;
use daos_common::pool_map::Wanted;
use daos_server::system::member::MemberState;
use daos_server::system::replica::files::{Files, LOG, SNAPSHOT};
use daos_sim::world::{MANAGEMENT_REPLICAS, World};
use daos_wire::pool::ReplicasRequest;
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

/// Whether a copy of a replica's snapshot file would restore a pool.
fn has_pool(world: &World, replica: usize, label: &str) -> bool {
    Files::read_copy(&world.management.files(replica).join(SNAPSHOT))
        .is_ok_and(|(state, ..)| state.pool_by_label(label).is_some())
}

/// Aim: the snapshot file has each change. A leader whose writes fail makes way, and counts again when they work.
#[test]
fn a_failed_control_disk_comes_back() {
    Scene::play(2, 1, "RP_2G1", async |Scene { world, .. }| {
        let service = &world.management;
        let first = service.leader().unwrap();
        assert!(has_pool(world, first, "tank"));
        until(world, "all replicas vote", || service.is_complete()).await;
        world.sleep(Duration::from_secs(1)).await;
        let obstacle = service.files(first).join(format!("{SNAPSHOT}.new"));
        std::fs::create_dir(&obstacle).unwrap();
        world.create_pool("second", 2, 1).await.unwrap();
        assert!(service.leader() != Some(first) && !service.is_complete());

        service.kill(service.leader().unwrap());
        std::fs::remove_dir(&obstacle).unwrap();
        until(world, "it has caught up", || service.leader().is_some() && has_pool(world, first, "second")).await;
    });
}

/// Aim: a replica with a flipped bit helps no outdated one to lead, and is refilled once the others have a leader.
#[test]
fn a_damaged_replica_elects_nobody() {
    Scene::play(2, 1, "RP_2G1", async |Scene { world, .. }| {
        let service = &world.management;
        for (file, label) in [(LOG, "second"), (SNAPSHOT, "third")] {
            until(world, "all replicas vote", || service.is_complete()).await;
            world.sleep(Duration::from_secs(1)).await;
            let [leader, damaged, outdated] =
                [0, 1, 2].map(|step| (service.leader().unwrap() + step) % MANAGEMENT_REPLICAS);
            service.kill(outdated);
            world.create_pool(label, 2, 1).await.unwrap();
            service.kill(leader);
            service.kill(damaged);
            let path = service.files(damaged).join(file);
            let mut bytes = std::fs::read(&path).unwrap();
            *bytes.iter_mut().nth_back(20).unwrap() ^= 1;
            std::fs::write(&path, &bytes).unwrap();
            service.start(damaged).unwrap();
            service.start(outdated).unwrap();
            world.sleep(Duration::from_secs(15)).await;
            assert_eq!((service.leader(), path.exists()), (None, true));

            service.start(leader).unwrap();
            until(world, "it is refilled", || service.is_complete() && has_pool(world, damaged, label)).await;
            assert_eq!(std::fs::read(path.with_added_extension("damaged")).unwrap(), bytes);
        }
    });
}

/// Aim: a client finds a pool service that has left all ranks that it knew, while the management service is down.
#[test]
fn a_pool_finds_its_service_alone() {
    Scene::play(4, 1, "RP_2G1", async |scene @ Scene { world, client, .. }| {
        let first = world.leader("tank").unwrap();
        assert!(world.want("tank", first, Wanted::Drained).await);
        until(world, "the service has moved", || world.leader("tank").is_some_and(|rank| rank != first)).await;
        scene.pass_s(20).await;
        world.keep_down(first, true);
        world.kill(first);
        (0..MANAGEMENT_REPLICAS).for_each(|replica| world.management.kill(replica));
        let pool = client.container.pool().query(&client.context, false, Vec::new()).await.unwrap();
        assert_ne!(pool.leader.0, first);
    });
}

/// Aim: a pool is created although a rank needs longer for its stores than other requests may take.
#[test]
fn a_slow_rank_creates_its_stores() {
    daos_sim::os::enter(1);
    let flush_time = |target| if target < 2 { Duration::from_micros(100) } else { Duration::from_secs(4) };
    let world = World::new(1, 2).expect("a world").with_ssds(flush_time);
    let told = world.tell_managed(async {
        world.start(0).await?;
        world.start(1).await?;
        let began = world.network.elapsed();
        world.create_pool("tank", 2, 1).await?;
        Ok(world.network.elapsed() - began)
    });
    let took = told.expect("a pool");
    assert!(took > Duration::from_secs(30), "{took:?}");
}

/// Aim: a rank is told to make a replica that would replace the leader's, and the change is never made. It still finds the leader.
#[test]
fn a_rank_finds_the_leader_after_an_aborted_change_of_replicas() {
    Scene::play(4, 3, "RP_2G1", async |Scene { world, .. }| {
        let (pool, leader) = (world.state().pool_by_label("tank").unwrap().uuid, world.leader("tank").unwrap());
        let spare = world.service((0..4).find(|rank| !world.replicas("tank").contains(rank)).unwrap()).unwrap();
        let replicas = (0..4).filter(|rank| *rank != leader).map(Rank).collect();
        spare.learn_replicas(ReplicasRequest { pool, replicas, since: 1, make: true }).await.unwrap();
        world.sleep(Duration::from_secs(10)).await;
        assert_eq!(world.leader("tank"), Some(leader));
        spare.shards.scrub_settings(pool).await.unwrap();
    });
}
