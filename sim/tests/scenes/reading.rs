//! Which replicas are read.

use crate::Scene;
use crate::writing::content;
use daos_client::{UserMemory, View};
use daos_common::pool_map::{ComponentState, Wanted};
use daos_common::{Der, Iod, IodKind, Recx, Result};
use daos_datapath::storage::directory::Storage;
use daos_sim::client::Client;
use futures_util::future::{join, join_all, try_join_all};
use std::os::unix::fs::FileExt;
use std::time::Duration;

/// Bytes of a read by RMA.
const LARGE: u64 = 64 << 10;

/// Reads the first bytes of the only array, which have to be those that were put.
async fn read(client: &Client, nr: u64) -> Result<()> {
    let mut bytes = vec![0; nr as usize];
    // SAFETY: `bytes` outlives the operation, which is awaited here.
    let memory = [unsafe { UserMemory::new([(bytes.as_mut_ptr(), bytes.len())]) }];
    let iod = Iod { akey: b"a".into(), kind: IodKind::Array, size: 1, recxs: vec![Recx { idx: 0, nr }], flags: 0 };
    client.object.fetch(&client.context, View::Newest, 0, b"d".into(), vec![iod].into(), &memory).await?;
    assert!(bytes == content(0, nr));
    Ok(())
}

/// Aim: large reads of many clients are served by all replicas.
#[test]
fn all_replicas_serve() {
    Scene::play(3, 1, "RP_3G1", async |scene| {
        scene.put(0, 0, LARGE).await.unwrap();
        let before = scene.world.network.sent();
        for number in 1..=20 {
            let client = Client::connect(&scene.world, "tank", number, ["RP_3G1"; 2]).await.unwrap();
            read(&client, LARGE).await.unwrap();
        }
        let sent = scene.world.network.sent().into_iter().zip(before).map(|(after, before)| after.1 - before.1);
        assert_eq!(sent.filter(|sent| sent.bytes >= LARGE).count(), 3);
    });
}

/// Aim: damaged data is read from another replica, as long as there is a sound one.
#[test]
fn damaged_replicas_are_passed_over() {
    Scene::play(3, 1, "RP_3G1", async |scene| {
        scene.put(0, 0, LARGE).await.unwrap();
        let (pool, head) = (scene.client.container.pool().uuid().to_string(), content(1, 200));
        let shards = &scene.client.object.layout().unwrap().shards;
        let damage = |count: usize| {
            for place in &shards[..count] {
                let path = Storage::target_path(&scene.world.storage(place.rank.0).join(&pool), place.index);
                let at = std::fs::read(&path).unwrap().windows(head.len()).position(|bytes| bytes == head).unwrap();
                std::fs::File::options().write(true).open(path).unwrap().write_all_at(b"?", at as u64 - 1).unwrap();
            }
        };
        // Anew for each read, which has it repaired.
        for (count, nr) in [(1, 10), (1, LARGE), (2, 10), (2, LARGE)] {
            damage(count);
            read(&scene.client, nr).await.unwrap();
            scene.world.sleep(Duration::from_secs(1)).await;
        }
        damage(3);
        for nr in [10, LARGE] {
            assert_eq!(read(&scene.client, nr).await.unwrap_err().code(), Der::CSUM);
        }
    });
}

/// Aim: a reader whose pool map names only retired ranks goes on with the new map, even if that comes when it is about to give up.
#[test]
fn a_late_pool_map_is_tried() {
    const RANKS: u32 = 5;
    Scene::play(RANKS, 3, "RP_2G1", async |scene| {
        let world = &scene.world;
        scene.put(0, 0, 10).await.unwrap();
        let mut clients = Vec::new();
        for number in 1..=6 {
            clients.push((number, Client::connect(world, "tank", number, ["RP_2G1"; 2]).await.unwrap()));
        }
        let retired = Vec::from_iter(scene.client.object.layout().unwrap().shards.iter().map(|place| place.rank.0));
        for (count, &rank) in (1..).zip(&retired) {
            assert!(world.want("tank", rank, Wanted::Drained).await);
            scene.until(2 * count, ComponentState::DownOut).await;
            scene.pass_s(20).await;
            world.keep_down(rank, true);
            world.kill(rank);
        }
        for rank in (0..RANKS).filter(|rank| !retired.contains(rank)) {
            clients.iter().for_each(|(number, _)| world.cut_client(*number, rank));
        }
        let reads = clients.iter().map(async |(number, client)| {
            world.sleep(*number * Duration::from_millis(400)).await;
            // Only one of several reads asks for the map at first, so the others reach their limit sooner.
            let at_once = if *number < 4 { 1 } else { 3 };
            try_join_all((0..at_once).map(|_| read(client, 10))).await.map(drop).map_err(|error| error.code())
        });
        let heal = async {
            world.sleep(Duration::from_secs(6)).await;
            world.heal();
        };
        assert_eq!(join(join_all(reads), heal).await.0, [Ok(()); 6]);
    });
}
