//! When a target with failed storage leaves its pool, and when it stays. `daos_sim --disks` tries the faults at random.

use crate::Scene;
use daos_common::{Der, Rank};
use daos_engine::mgmt::calls;
use daos_proto::drpc::Method;
use daos_proto::mgmt::PoolQueryResp;
use daos_proto::{Message, ctl};
use daos_sim::client::{Client, Deeds, KEYS, LARGE};
use daos_sim::device::{Behaviour, Device};
use daos_sim::enclosure::Tier;
use daos_sim::register::What;
use daos_sim::world::World;
use daos_wire::Opcode;
use daos_wire::shards::{Condition, ShardReport, ShardReportReply, ShardReportRequest};
use rand::SeedableRng;
use rand::rngs::StdRng;
use std::cell::RefCell;
use std::sync::Arc;
use std::time::Duration;
use uuid::Uuid;

/// Three ranks, each with two targets on two devices.
fn world() -> World {
    world_of(3)
}

fn world_of(ranks: u32) -> World {
    let tiers = [Tier { roles: &["wal", "meta", "data"], devices: 2 }];
    World::new(1, ranks).and_then(|it| it.with_devices(2, &tiers, &mut StdRng::seed_from_u64(1))).expect("a world")
}

/// The same, where a device may have one error.
fn strict_world() -> World {
    let world = world();
    for config in (0..3).map(|rank| world.storage(rank).join("daos_nvme.conf")) {
        let limits = r#"{"auto_faulty": {"max_io_errs": 1, "max_csum_errs": 1}, "#;
        let text = std::fs::read_to_string(&config).expect("a configuration").replacen('{', limits, 1);
        std::fs::write(config, text).expect("written");
    }
    world
}

/// The device with a shard of the object.
fn device_of(scene: &Scene, shard: usize) -> Arc<Device> {
    let place = scene.client.object.layout().expect("a layout").shards[shard];
    scene.world.enclosure(place.rank.0).expect("devices").device(place.index as usize)
}

/// Reads or writes a key; `None` if that fails.
async fn operate(scene: &Scene, what: What) -> Option<What> {
    let deeds = RefCell::new(Deeds { histories: vec![Vec::new(); KEYS as usize], ..Deeds::default() });
    scene.client.operate(&scene.world, 0, what, &deeds).await.then(|| deeds.borrow().histories[0][0].what)
}

async fn pool_after(scene: &Scene, seconds: u64) -> PoolQueryResp {
    scene.world.sleep(Duration::from_secs(seconds)).await;
    scene.world.query_pool("tank").await.expect("a pool")
}

async fn assert_whole_after(scene: &Scene, seconds: u64, value: u64) {
    let pool = pool_after(scene, seconds).await;
    assert_eq!((pool.disabled_targets, pool.problems), (0, Vec::new()));
    assert!(!scene.client.is_unclean().await.expect("a status"));
    assert_eq!(operate(scene, What::Read(0)).await, Some(What::Read(value)));
    scene.client.object.verify(&scene.client.context, 0).await.expect("equal replicas");
}

fn pause_is_bounded(behaviour: Behaviour, bound: Duration) {
    Scene::play_in(world, 3, "RP_2G1", async |scene| {
        // The leader of the writes, then a participant.
        for shard in 0..2 {
            operate(scene, What::Write(1)).await.expect("a write");
            let (device, began) = (device_of(scene, shard), scene.world.network.elapsed());
            device.behave(behaviour);
            operate(scene, What::Write(2)).await.expect("a write");
            let pause = scene.world.network.elapsed() - began;
            assert!(pause < bound, "{pause:?}");
            let pool = pool_after(scene, 2).await;
            assert_eq!((pool.disabled_targets, pool.problems.len()), (1, 1), "the engine's other target goes on");
            device.behave(Behaviour::Sound);
            assert_whole_after(scene, 25, 2).await;
        }
    });
}

/// Aim: writes go on within 10 s of a disk's death, and its target returns with it.
#[test]
fn a_dead_disk_is_a_short_pause() {
    pause_is_bounded(Behaviour::Errors(1.0), Duration::from_secs(10));
}

/// Aim: the same within 45 s for a disk that hangs.
#[test]
fn a_hung_disk_is_a_pause() {
    pause_is_bounded(Behaviour::Stalled, Duration::from_secs(45));
}

/// Aim: the target with the last replica stays in the pool, which says that I/O fails; all is well when the disks are back.
#[test]
fn the_last_copy_is_kept() {
    Scene::play_in(world, 3, "RP_2G1", async |scene| {
        operate(scene, What::Write(1)).await.expect("a write");
        let devices = [0, 1].map(|shard| device_of(scene, shard));
        devices.iter().for_each(|device| device.behave(Behaviour::Errors(1.0)));
        let pool = pool_after(scene, 60).await;
        let failing: Vec<bool> = pool.problems.iter().map(|problem| problem.fails_io).take(2).collect();
        assert_eq!((pool.disabled_targets, failing), (1, vec![true, false]), "{pool:?}");
        assert_eq!(operate(scene, What::Read(0)).await, None);
        devices.iter().for_each(|device| device.behave(Behaviour::Sound));
        assert_whole_after(scene, 90, 1).await;
    });
}

/// Loses a rank whose shard finds no spare, writes, and loses a device that the write needs. Then the rank returns.
fn lose_device_after_rank(ranks: u32, class: &'static str, excluded_without_rank: u32) {
    let world = || world_of(ranks);
    Scene::play_in(world, 1, class, async |scene @ Scene { world, .. }| {
        operate(scene, What::Write(1)).await.expect("a write");
        let leader = pool_after(scene, 0).await.svc_ldr;
        let shards = scene.client.object.layout().expect("a layout").shards.clone();
        let away = shards.iter().rev().find(|it| it.rank.0 != leader).expect("another rank").rank.0;
        let place = *shards.iter().find(|it| it.rank.0 != away).expect("another shard");
        let (rank, slot) = (place.rank.0, place.index as usize);
        world.keep_down(away, true);
        world.kill(away);
        assert_eq!(pool_after(scene, 60).await.disabled_targets, 2);
        operate(scene, What::Write(2)).await.expect("a write");

        let enclosure = world.enclosure(rank).expect("devices");
        let device = enclosure.device(slot);
        device.behave(Behaviour::Errors(1.0));
        assert_eq!(pool_after(scene, 60).await.disabled_targets, excluded_without_rank);
        world.keep_down(away, false);
        let pool = pool_after(scene, 120).await;
        assert!(pool.disabled_targets == 1 && pool.rebuild.as_ref().is_some_and(|it| it.degraded), "{pool:?}");
        let health = world.health().await;
        assert!(health.iter().any(|it| it.kind == "frozen"), "{health:?}");

        let service = || world.service(rank).expect("an engine");
        let uuid_in_slot = || service().node.devices(0.0)[slot].uuid.to_string();
        let own_uuid = uuid_in_slot();
        enclosure.plug(slot, Device::new(StdRng::seed_from_u64(2)));
        world.kill(rank);
        world.sleep(Duration::from_secs(60)).await;
        assert_eq!(world.reintegrate_keeping_last_copy("tank", rank, slot as u32).await, Some(Der::RF.rc()));

        device.behave(Behaviour::Sound);
        enclosure.plug(slot, device);
        world.kill(rank);
        world.sleep(Duration::from_secs(30)).await;
        let back = ctl::DevReplaceReq { old_dev_uuid: uuid_in_slot(), new_dev_uuid: own_uuid };
        calls::call(&service(), Method::DevReplace, &back.encode_to_vec()).await.expect("an answer");
        assert_whole_after(scene, 120, 2).await;
    });
}

/// Aim: a replica that a rebuild could not replace leaves a last copy, which neither an exclusion nor a new device gives up.
#[test]
fn the_last_copy_is_kept_after_a_rebuild_without_spares() {
    lose_device_after_rank(2, "RP_2G1", 2);
}

/// Aim: the same for an erasure code that is wider than the container's other classes, for which the target is excluded.
#[test]
fn the_last_shards_are_kept_after_a_rebuild_without_spares() {
    lose_device_after_rank(3, "EC_2P1G1", 3);
}

/// Aim: a target of the map that its engine doesn't have, as release 0.3 made them, is named and left to the administrator.
#[test]
fn a_target_that_does_not_exist_is_named() {
    Scene::play_in(world, 1, "RP_2G1", async |scene @ Scene { world, .. }| {
        let before = pool_after(scene, 60).await;
        let (leader, rank) = (before.svc_ldr, (before.svc_ldr + 1) % 3);
        let shards = vec![ShardReport { condition: Condition::Serving, watermark: None, problem: None }];
        let request = ShardReportRequest { pool: before.uuid.parse().expect("a UUID"), rank: Rank(rank), shards };
        let cluster = world.service(rank).expect("an engine").cluster.clone();
        let reply: ShardReportReply = cluster.call_rank(Rank(leader), Opcode::PoolShardReport, &request).await.unwrap();
        assert_eq!(reply.verdicts.len(), 1);
        let pool = pool_after(scene, 0).await;
        assert!(pool.disabled_targets == 0 && format!("{:?}", pool.problems).contains("doesn't exist"), "{pool:?}");
    });
}

/// Aim: a device with too many errors stays in use while a container without redundancy exists, and not afterwards.
#[test]
fn a_failing_device_goes_when_all_can_spare_it() {
    Scene::play_in(strict_world, 3, "RP_2G1", async |scene| {
        let cont = Uuid::from_u128(8);
        let plain = Client::connect_to(&scene.world, "tank", 1, (cont, 0), ["S1"; 2]).await.expect("a client");
        let device = device_of(scene, 0);
        let large = Client {
            records: LARGE,
            ..Client::connect(&scene.world, "tank", 2, [scene.class; 2]).await.expect("a client")
        };
        let deeds = RefCell::new(Deeds { histories: vec![Vec::new(); KEYS as usize], ..Deeds::default() });
        for _ in 0..3 {
            assert!(large.operate(&scene.world, 0, What::Write(u64::from_le_bytes([0x5a; 8])), &deeds).await);
            device.restore(device.image().into_iter().filter(|(_, block)| block[..] != [0x5a; 4096]).collect());
            // It finds the damage, and may or may not wait for the repair.
            let _ = large.object.verify(&large.context, 0).await;
            scene.world.sleep(Duration::from_secs(1)).await;
        }
        let pool = pool_after(scene, 20).await;
        assert!(pool.disabled_targets == 0 && pool.problems[0].text.contains("too many errors"), "{pool:?}");
        operate(scene, What::Write(5)).await.expect("a write");
        let name = daos_common::label::ContName::Uuid(cont);
        plain.container.pool().destroy_container(&plain.context, name, true).await.expect("destroyed");
        let pool = pool_after(scene, 10).await;
        assert!(pool.disabled_targets == 1 && pool.problems[0].text.contains("faulty"), "{pool:?}");
        assert_eq!(operate(scene, What::Read(0)).await, Some(What::Read(5)));
    });
}

/// Aim: a copy from before the last start is recognised, though all ranks restart together right after a write.
#[test]
fn an_old_image_is_recognised_after_a_restart_of_all() {
    Scene::play_in(world, 3, "RP_2G1", async |scene| {
        operate(scene, What::Write(1)).await.expect("a write");
        let device = device_of(scene, 0);
        (0..3).for_each(|rank| scene.world.kill(rank));
        let image = device.image();
        operate(scene, What::Write(2)).await.expect("a write");
        (0..3).for_each(|rank| scene.world.kill(rank));
        device.restore(image);
        assert_eq!(operate(scene, What::Read(0)).await, Some(What::Read(2)));
        assert_whole_after(scene, 20, 2).await;
    });
}

/// Aim: also on the leader of the pool service, whose replica went back with its stores.
#[test]
fn an_old_image_of_the_leader_does_not_lead() {
    Scene::play(3, 3, "RP_3G1", async |scene| {
        operate(scene, What::Write(1)).await.expect("a write");
        let pool = pool_after(scene, 5).await;
        let files = scene.world.storage(pool.leader).join(pool.uuid).read_dir().expect("a directory").flatten();
        let image: Vec<_> = files.map(|file| (file.path(), std::fs::read(file.path()).expect("a file"))).collect();
        operate(scene, What::Write(2)).await.expect("a write");
        scene.world.sleep(Duration::from_secs(6)).await;
        (0..3).for_each(|rank| scene.world.kill(rank));
        image.iter().for_each(|(path, content)| daos_sim::disk::restore(path, content).expect("written"));
        assert_whole_after(scene, 30, 2).await;
    });
}

/// Aim: a target that returns drops a container that was destroyed meanwhile, and keeps one that the pool service knows nothing of.
#[test]
fn only_a_recorded_destroy_removes_a_container() {
    Scene::play(3, 3, "RP_3G1", async |scene| {
        let (destroyed, unknown) = (Uuid::from_u128(8), Uuid::from_u128(9));
        let client =
            Client::connect_to(&scene.world, "tank", 1, (destroyed, 0), [scene.class; 2]).await.expect("a client");
        let store = || scene.world.store("tank", 2).expect("a store");
        for cont in [destroyed, unknown] {
            store().container(cont, true).expect("a container");
        }
        operate(scene, What::Write(1)).await.expect("a write");
        scene.world.keep_down(2, true);
        scene.world.kill(2);
        assert_eq!(pool_after(scene, 20).await.disabled_targets, 2);
        let name = daos_common::label::ContName::Uuid(destroyed);
        client.container.pool().destroy_container(&client.context, name, true).await.expect("destroyed");
        scene.world.keep_down(2, false);
        assert_whole_after(scene, 30, 1).await;
        let held = store().containers().expect("a list");
        assert!(held.contains(&unknown) && !held.contains(&destroyed), "{held:?}");
    });
}

/// Aim: the last write before a restart from an old copy of a data device is repaired, and not dropped as a torn one.
#[test]
fn an_old_data_device_does_not_undo_the_last_write() {
    let tiers = [Tier { roles: &["wal", "meta"], devices: 1 }, Tier { roles: &["data"], devices: 1 }];
    let world =
        || World::new(1, 3).and_then(|it| it.with_devices(2, &tiers, &mut StdRng::seed_from_u64(1))).expect("a world");
    Scene::play_in(world, 3, "RP_2G1", async |scene| {
        let client = Client::connect(&scene.world, "tank", 1, [scene.class; 2]).await.expect("a client");
        let client = Client { records: LARGE, ..client };
        let deeds = RefCell::new(Deeds { histories: vec![Vec::new(); KEYS as usize], ..Deeds::default() });
        for (value, place) in (1..).zip(&client.object.layout().expect("a layout").shards) {
            let device = scene.world.enclosure(place.rank.0).expect("devices").device(1);
            scene.world.kill(place.rank.0);
            let image = device.image();
            scene.world.sleep(Duration::from_secs(20)).await;
            assert!(client.operate(&scene.world, 0, What::Write(value), &deeds).await);
            scene.world.cut_power(place.rank.0, &mut StdRng::seed_from_u64(1)).expect("files");
            device.restore(image);
            scene.world.sleep(Duration::from_secs(20)).await;
            // It finds the damage, and may or may not wait for the repair.
            let _ = client.object.verify(&client.context, 0).await;
            scene.world.sleep(Duration::from_secs(5)).await;
            client.object.verify(&client.context, 0).await.expect("equal replicas");
            assert_eq!(client.read_at(0, 0).await.expect("a read"), value);
        }
    });
}

/// Aim: a rank that leads a new pool, and loses its last writes before any watermark was reported and saved, gets those writes again.
#[test]
fn a_cache_that_is_lost_in_a_new_pool_is_made_up_for() {
    Scene::play_in(world, 3, "RP_3G1", async |scene| {
        let leader = pool_after(scene, 0).await.svc_ldr;
        assert!(operate(scene, What::Write(1)).await.is_some());
        // Until all replicas have the commit on their devices.
        scene.world.sleep(Duration::from_millis(500)).await;
        let devices = scene.world.enclosure(leader).expect("devices").devices();
        let images: Vec<_> = devices.iter().map(|device| device.image()).collect();
        assert!(operate(scene, What::Write(2)).await.is_some());
        scene.world.sleep(Duration::from_millis(500)).await;
        scene.world.keep_down(leader, true);
        scene.world.cut_power(leader, &mut StdRng::seed_from_u64(1)).expect("files");
        devices.iter().zip(images).for_each(|(device, image)| device.restore(image));
        assert_eq!(pool_after(scene, 20).await.disabled_targets, 2);
        scene.world.keep_down(leader, false);
        assert_whole_after(scene, 20, 2).await;
    });
}
