//! Damaged data: repair by readers, the scrubber and rebuild. And rebuilds of full pools.

use crate::Scene;
use daos_client::{UserMemory, View};
use daos_common::placement::{ObjectLayout, Placer, ShardPlace, Spread};
use daos_common::pool_map::{Balancing, ComponentState, DomainKind, PoolMap, Wanted};
use daos_common::{Der, Iod, IodKind, Rank, Recx, Result};
use daos_datapath::storage::directory::Storage;
use daos_proto::Message;
use daos_proto::drpc::Method;
use daos_proto::mgmt::PoolUpgradeReq;
use daos_sim::client::Client;
use daos_sim::enclosure::Tier;
use daos_sim::world::World;
use futures_util::future::{Either, select};
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use std::collections::HashSet;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::pin::pin;
use std::time::Duration;

/// Bytes that one checksum covers in memory, and a multiple of those on devices.
const CHUNK: usize = 32 << 10;
const SECOND: Duration = Duration::from_secs(1);

/// Random bytes for an akey of an object.
#[derive(Clone)]
struct Data {
    object: u64,
    /// The first record; `None` for a single value.
    first: Option<usize>,
    bytes: Vec<u8>,
}

impl Data {
    fn new(seed: u64, first: Option<usize>, len: usize) -> Data {
        let mut bytes = vec![0; len];
        StdRng::seed_from_u64(seed).fill_bytes(&mut bytes);
        Data { object: 0, first, bytes }
    }

    fn part(&self, at: usize, len: usize) -> Data {
        Data { first: self.first.map(|first| first + at), bytes: self.bytes[at..at + len].to_vec(), ..*self }
    }

    fn iod(&self) -> Iod {
        let len = self.bytes.len() as u64;
        match self.first.map(|first| Recx { idx: first as u64, nr: len }) {
            Some(recx) => Iod { akey: b"array".into(), kind: IodKind::Array, size: 1, recxs: vec![recx], flags: 0 },
            None => Iod { akey: b"single".into(), kind: IodKind::Single, size: len, recxs: Vec::new(), flags: 0 },
        }
    }
}

/// A flipped bit in a store.
struct Flip {
    file: File,
    at: u64,
    before: u8,
}

impl Flip {
    fn is_repaired(&self) -> bool {
        let mut byte = [0];
        self.file.read_exact_at(&mut byte, self.at).unwrap();
        byte == [self.before]
    }
}

impl Scene {
    async fn store(&self, data: &Data) -> Result<()> {
        let (mut bytes, iods) = (data.bytes.clone(), vec![data.iod()].into());
        // SAFETY: `bytes` outlives the operation, which is awaited here.
        let memory = [unsafe { UserMemory::new([(bytes.as_mut_ptr(), bytes.len())]) }];
        self.open(data.object)?.update(&self.client.context, View::Newest, 0, b"d".into(), iods, &memory).await
    }

    async fn stored(&self, seed: u64, first: Option<usize>, len: usize) -> Data {
        let data = Data::new(seed, first, len);
        self.store(&data).await.unwrap();
        data
    }

    /// Reads data back, which has to be right or an error.
    async fn compare(&self, view: View, data: &Data) -> Result<()> {
        let (mut bytes, iods) = (vec![0; data.bytes.len()], vec![data.iod()].into());
        // SAFETY: as above.
        let memory = [unsafe { UserMemory::new([(bytes.as_mut_ptr(), bytes.len())]) }];
        self.open(data.object)?.fetch(&self.client.context, view, 0, b"d".into(), iods, &memory).await?;
        assert!(bytes == data.bytes, "wrong data");
        Ok(())
    }

    async fn check_all_shards(&self) -> Result<()> {
        self.open(0)?.verify(&self.client.context, 0).await.map(drop)
    }

    fn place_of(&self, shard: usize) -> ShardPlace {
        self.open(0).unwrap().layout().unwrap().shards[shard]
    }

    fn flip_where(&self, shard: usize, find: impl Fn(&[u8]) -> Option<usize>) -> Flip {
        let (place, pool) = (self.place_of(shard), self.client.container.pool().uuid().to_string());
        let path = Storage::target_path(&self.world.storage(place.rank.0).join(pool), place.index);
        let (bytes, file) = (std::fs::read(&path).unwrap(), File::options().read(true).write(true).open(path).unwrap());
        let at = find(&bytes).expect("the data is in the store");
        file.write_all_at(&[bytes[at] ^ 1], at as u64).unwrap();
        Flip { file, at: at as u64, before: bytes[at] }
    }

    fn flip_in(&self, shard: usize, data: &Data, at: usize) -> Flip {
        self.flip_where(shard, |store| store.windows(16).position(|bytes| bytes == &data.bytes[at..at + 16]))
    }

    /// Excludes a rank, and waits until its shards are rebuilt.
    async fn rebuild_without(&self, rank: u32) {
        assert!(self.world.want("tank", rank, Wanted::Excluded).await);
        self.until(2, ComponentState::DownOut).await;
        self.world.sleep(SECOND).await;
    }
}

/// Aim: a read succeeds though each replica has a bad chunk of it, and leaves both repaired.
#[test]
fn reads_repair() {
    Scene::play(3, 1, "RP_2G1", async |scene| {
        let data = scene.stored(1, Some(0), 3 * CHUNK).await;
        let flips = [scene.flip_in(0, &data, 5), scene.flip_in(1, &data, 2 * CHUNK)];
        scene.compare(View::Newest, &data).await.unwrap();
        scene.world.sleep(SECOND).await;
        assert!(flips.iter().all(Flip::is_repaired));
    });
}

/// Aim: a verification reports damage, and goes on to other akeys and replicas, so that all of it is repaired.
#[test]
fn verification_repairs_everything() {
    Scene::play(3, 1, "RP_3G1", async |scene| {
        let all = [scene.stored(1, Some(0), 3 * CHUNK).await, scene.stored(2, None, 3 * CHUNK).await];
        let flips: Vec<Flip> = all.iter().flat_map(|data| [0, 2].map(|shard| scene.flip_in(shard, data, 9))).collect();
        assert_eq!(scene.check_all_shards().await.unwrap_err().code(), Der::CSUM);
        scene.world.sleep(SECOND).await;
        assert!(flips.iter().all(Flip::is_repaired));
    });
}

/// Aim: a new pool's scrubber repairs what nobody reads: a cell that only a snapshot keeps, parity, and a single value.
#[test]
fn new_pools_are_scrubbed() {
    Scene::play(4, 1, "EC_2P2G1", async |scene| {
        let (context, container) = (&scene.client.context, &scene.client.container);
        let old = scene.stored(1, Some(0), 8 * CHUNK).await;
        let is_random = |bytes: &[u8]| bytes[0] != 0 && bytes.iter().collect::<HashSet<_>>().len() > 150;
        let parity = scene.flip_where(2, |store| store.chunks(256).position(is_random).map(|at| at * 256 + 128));
        let snapshot = container.create_snapshot(context, String::new()).await.unwrap();
        scene.stored(2, Some(0), 8 * CHUNK).await;
        let single = scene.stored(3, None, 3 * CHUNK).await;
        let flips = [parity, scene.flip_in(0, &old, 0), scene.flip_in(3, &single, 0)];
        scene.world.sleep(310 * SECOND).await;
        assert_eq!(flips.each_ref().map(Flip::is_repaired), [true; 3]);
        scene.compare(View::At(snapshot), &old).await.unwrap();
    });
}

/// Aim: aggregation has a chunk repaired whose damaged part is overwritten, and gone on the other replica.
#[test]
fn a_chunk_that_others_have_cut_is_repaired() {
    Scene::play(3, 1, "RP_2G1", async |scene| {
        let old = scene.stored(1, Some(0), 3 * CHUNK).await;
        let new = scene.stored(2, Some(0), CHUNK / 2).await;
        scene.flip_in(0, &old, 100);
        // The clock of the pool service has to pass the writes.
        scene.world.sleep(SECOND).await;
        scene.client.container.aggregate(&scene.client.context, 0).await.unwrap();
        scene.world.sleep(3 * SECOND).await;
        scene.check_all_shards().await.unwrap();
        scene.compare(View::Newest, &new).await.unwrap();
        scene.compare(View::Newest, &old.part(CHUNK / 2, CHUNK)).await.unwrap();
    });
}

fn rebuilds_around_damage(class: &'static str) {
    Scene::play(5, 1, class, async |scene| {
        let data = scene.stored(1, Some(0), 8 * CHUNK).await;
        scene.flip_in(0, &data, 0);
        let second = scene.flip_in(1, &data, 8 * CHUNK - 16);
        scene.rebuild_without(scene.place_of(2).rank.0).await;
        // The rebuild need not have read this one.
        second.file.write_all_at(&[second.before], second.at).unwrap();
        scene.check_all_shards().await.unwrap();
        scene.compare(View::Newest, &data).await.unwrap();
    });
}

/// Aim: a rebuild ends with three sound replicas though each source has a bad chunk.
#[test]
fn rebuild_uses_all_replicas() {
    rebuilds_around_damage("RP_3G1");
}

/// Aim: so does a reconstruction.
#[test]
fn reconstruction_uses_all_shards() {
    rebuilds_around_damage("EC_2P2G1");
}

fn lost_chunks_stay_errors(class: &'static str) {
    Scene::play(4, 1, class, async |scene| {
        let (data, single) = (scene.stored(1, Some(0), 8 * CHUNK).await, scene.stored(2, None, 3 * CHUNK).await);
        scene.flip_in(0, &data, 0);
        let width = scene.open(0).unwrap().group_size() as usize;
        (0..width - 1).for_each(|shard| drop(scene.flip_in(shard, &single, 0)));
        let rank = scene.place_of(width - 1).rank.0;
        scene.rebuild_without(rank).await;
        for lost in [&data.part(0, 10), &data, &single] {
            assert_eq!(scene.compare(View::Newest, lost).await.unwrap_err().code(), Der::CSUM);
        }
        scene.compare(View::Newest, &data.part(4 * CHUNK, 4 * CHUNK)).await.unwrap();
        assert!(scene.world.want("tank", rank, Wanted::In).await);
        scene.until(8, ComponentState::UpIn).await;
        scene.world.sleep(SECOND).await;
        scene.check_all_shards().await.unwrap();
        scene.compare(View::Newest, &data).await.unwrap();
    });
}

/// Aim: a chunk without a sound source doesn't stop a rebuild, is an error afterwards, and is repaired when a good copy is back.
#[test]
fn lost_chunks_of_replicas_stay_errors() {
    lost_chunks_stay_errors("RP_2G1");
}

/// Aim: the same with an erasure code.
#[test]
fn lost_cells_stay_errors() {
    lost_chunks_stay_errors("EC_2P1G1");
}

/// Aim: a reintegration doesn't replace the only good copy of a chunk by a damaged one, however late in the object that comes.
#[test]
fn reintegration_keeps_the_good_copy() {
    Scene::play(2, 1, "RP_2G1", async |scene| {
        for mebibyte in 0..2 {
            scene.stored(1, Some(mebibyte << 20), 1 << 20).await;
        }
        let (data, rank) = (scene.stored(2, Some(4 << 20), 3 * CHUNK).await, 1);
        let other = usize::from(scene.place_of(0).rank.0 == rank);
        scene.rebuild_without(rank).await;
        scene.stored(3, None, 8).await;
        scene.flip_in(other, &data, 0);
        assert!(scene.world.want("tank", rank, Wanted::In).await);
        scene.until(4, ComponentState::UpIn).await;
        scene.check_all_shards().await.unwrap();
        scene.compare(View::Newest, &data).await.unwrap();
    });
}

/// Aim: what has rotted on a target while it was excluded is repaired by its reintegration, though nothing has changed.
#[test]
fn reintegration_verifies_what_it_keeps() {
    Scene::play(3, 1, "RP_2G1", async |scene| {
        let (data, rank) = (scene.stored(1, Some(0), 3 * CHUNK).await, scene.place_of(1).rank.0);
        scene.world.sleep(2 * SECOND).await;
        let flip = scene.flip_in(1, &data, 0);
        scene.rebuild_without(rank).await;
        assert!(scene.world.want("tank", rank, Wanted::In).await);
        scene.until(6, ComponentState::UpIn).await;
        assert!(flip.is_repaired());
    });
}

/// Fills a pool on four of six ranks and excludes one, which stalls its rebuild; tells `story` what was written.
fn play_full(story: impl AsyncFnOnce(&Scene, &[Data])) {
    tracing_subscriber::fmt().with_env_filter(tracing_subscriber::EnvFilter::from_default_env()).init();
    daos_sim::os::enter(1);
    let (world, class) = (World::new(1, 6).unwrap(), "RP_2G1");
    let client = world.tell(async {
        for rank in 0..6 {
            world.start(rank).await.unwrap();
        }
        world.create_pool("tank", 4, 1).await.unwrap();
        Client::connect(&world, "tank", 0, [class; 2]).await.unwrap()
    });
    let scene = Scene { client: client.unwrap(), world, class };
    let run = async {
        let (model, mut all) = (Data::new(1, Some(0), 4 * CHUNK), Vec::new());
        for object in 0..520 {
            let data = Data { object, ..model.clone() };
            match scene.store(&data).await {
                Ok(()) => all.push(data),
                Err(error) => assert_eq!(error.code(), Der::NOSPACE),
            }
        }
        assert!(scene.world.want("tank", 3, Wanted::Excluded).await);
        scene.world.sleep(10 * SECOND).await;
        assert!(scene.world.is_moving("tank"), "the pool wasn't full");
        let problems = async || scene.world.query_pool("tank").await.unwrap().problems;
        assert!(problems().await.iter().any(|problem| problem.text.contains("the target is full")));
        story(&scene, &all).await;
        assert_eq!(problems().await, []);
        for object in 1000..1020 {
            scene.store(&Data { object, ..model.clone() }).await.unwrap();
        }
    };
    let is_told =
        scene.world.tell(async { matches!(select(pin!(run), pin!(scene.world.manage())).await, Either::Left(_)) });
    assert!(is_told.unwrap());
}

impl Scene {
    async fn check_rebuilt(&self, all: &[Data]) {
        self.world.sleep(20 * SECOND).await;
        assert!(!self.world.is_moving("tank"), "the rebuild doesn't end");
        for data in all {
            self.compare(View::Newest, data).await.unwrap();
        }
        for data in all.iter().step_by(8) {
            assert_eq!(self.open(data.object).unwrap().verify(&self.client.context, 0).await.unwrap().akeys, 2);
        }
    }
}

/// Aim: the rebuild of a full pool ends when the pool is extended, and it takes writes again.
#[test]
fn a_full_pool_is_extended() {
    play_full(async |scene, all| {
        assert!(scene.world.extend("tank", 4).await && scene.world.extend("tank", 5).await);
        scene.check_rebuilt(all).await;
    });
}

/// Aim: so it does when data is removed, which stays removed.
#[test]
fn a_full_pool_is_emptied() {
    play_full(async |scene, all| {
        let (context, (kept, removed)) = (&scene.client.context, all.split_at(all.len() / 3));
        for data in removed {
            scene.open(data.object).unwrap().punch_dkey(context, View::Newest, 0, b"d".to_vec()).await.unwrap();
        }
        scene.check_rebuilt(kept).await;
        for data in removed {
            assert_eq!(scene.open(data.object).unwrap().verify(context, 0).await.unwrap().akeys, 0);
        }
    });
}

/// Aim: overwrites of several times a target's size succeed during a rebuild, running or stopped, and all copies agree afterwards.
#[test]
fn overwrites_go_on_during_a_rebuild() {
    Scene::play(3, 1, "RP_2G1", async |scene @ Scene { world, .. }| {
        let model = Data::new(1, Some(0), 4 * CHUNK);
        let mut all = Vec::from_iter((0..200).map(|object| Data { object, ..model.clone() }));
        for data in &all {
            scene.store(data).await.unwrap();
        }
        let rank = scene.place_of(0).rank.0;
        for wanted in [Wanted::Excluded, Wanted::In] {
            assert!(world.want("tank", rank, wanted).await);
            while !world.is_moving("tank") {
                world.sleep(Duration::from_millis(1)).await;
            }
            for paused in [true, false] {
                assert!(world.pause_rebuild("tank", paused).await);
                for _ in 0..200 {
                    all[0].bytes.rotate_left(1);
                    scene.store(&all[0]).await.unwrap();
                }
                assert!(world.is_moving("tank") || !paused, "the rebuild has ended before the writes");
            }
            scene.check_rebuilt(&all).await;
        }
    });
}

pub fn on_devices() -> World {
    let tiers = [Tier { roles: &["wal", "meta", "data"], devices: 2 }];
    World::new(1, 4).unwrap().with_devices(2, &tiers, &mut StdRng::seed_from_u64(1)).unwrap()
}

impl Scene {
    /// Makes the block of the first shard unreadable that the chunks on both sides of record [`CHUNK`] share.
    async fn break_block(&self, data: &Data) {
        self.world.sleep(SECOND).await;
        let place = self.open(data.object).unwrap().layout().unwrap().shards[0];
        let device = self.world.enclosure(place.rank.0).unwrap().device(place.index as usize);
        let (all, mut one) = (device.image(), device.image());
        one.retain(|_, block| block[..] == data.bytes[CHUNK - 4096..CHUNK]);
        assert_eq!(one.len(), 1);
        device.restore(one);
        device.break_sector();
        device.restore(all);
    }
}

/// Aim: an unreadable sector is read around and rewritten. One of the last copy delays a rebuild, and is an error afterwards.
#[test]
fn unreadable_sectors() {
    Scene::play_in(on_devices, 1, "RP_2G1", async |scene| {
        let data = scene.stored(1, Some(100), 4 * CHUNK).await;
        scene.break_block(&data).await;
        scene.compare(View::Newest, &data.part(CHUNK - 200, 10)).await.unwrap();
        scene.world.sleep(10 * SECOND).await;
        scene.check_all_shards().await.unwrap();

        scene.break_block(&data).await;
        scene.rebuild_without(scene.place_of(1).rank.0).await;
        let code = scene.compare(View::Newest, &data).await.unwrap_err().code();
        assert!(matches!(code, Der::CSUM | Der::IO), "{code}");
        scene.compare(View::Newest, &data.part(2 * CHUNK, 2 * CHUNK)).await.unwrap();
    });
}

/// Aim: an unreadable sector that lies between the pieces of a fetch doesn't fail it, and only the first fetch waits for it.
#[test]
fn unreadable_sector_in_a_gap() {
    Scene::play_in(on_devices, 0, "S1", async |scene| {
        let mut data = scene.stored(1, Some(0), 4 * CHUNK).await;
        scene.break_block(&data).await;
        let patch = scene.stored(2, Some(CHUNK - 4096), 4096).await;
        data.bytes[CHUNK - 4096..CHUNK].copy_from_slice(&patch.bytes);
        scene.compare(View::Newest, &data).await.unwrap();
        let (again, timeout) = (pin!(scene.compare(View::Newest, &data)), pin!(scene.world.sleep(SECOND)));
        assert!(matches!(select(again, timeout).await, Either::Left((Ok(()), _))));
    });
}

/// A planned move keeps the only copy of a sector that can't be read, and doesn't hold up the rebuild of another rank for that. It goes on
/// when the sector is readable again. `preview` does to a map what `order` does to the pool.
fn move_an_unreadable_sector(preview: impl Fn(&mut PoolMap), order: impl AsyncFn(&Scene)) {
    const FAILED: u32 = 3;
    let tiers = [Tier { roles: &["wal", "meta", "data"], devices: 2 }];
    let world = || World::new(1, 5).unwrap().with_devices(2, &tiers, &mut StdRng::seed_from_u64(1)).unwrap();
    Scene::play_with_free_ranks(world, 1, 3, "S1", async |scene @ Scene { world, .. }| {
        let mut after = PoolMap::clone(&scene.client.container.pool().map());
        preview(&mut after);
        while after.move_on().unwrap() {}
        let placer = Placer::of(&after, Spread::new(DomainKind::Node, 8, ObjectLayout::Compact)).unwrap();
        let source_of = |number| {
            let object = scene.open(number).unwrap();
            let [from, to] = [object.layout().unwrap().shards[0], placer.layout(object.oid()).unwrap().shards[0]];
            (from.rank != to.rank && from.rank.0 != FAILED && to.rank.0 != FAILED).then_some(from)
        };
        let data = Data {
            object: (0..200).find(|it| source_of(*it).is_some()).unwrap(),
            ..Data::new(1, Some(100), 4 * CHUNK)
        };
        scene.store(&data).await.unwrap();
        scene.break_block(&data).await;

        let still_waits = async |active_targets| {
            world.sleep(120 * SECOND).await;
            let pool = world.query_pool("tank").await.unwrap();
            assert!(pool.active_targets == active_targets && !pool.rebuild.unwrap().degraded, "{pool:?}");
            assert!(pool.problems.iter().any(|it| it.stalls_rebuild), "{pool:?}");
        };
        order(scene).await;
        still_waits(8).await;
        assert!(world.want("tank", FAILED, Wanted::Excluded).await);
        still_waits(6).await;

        let source = source_of(data.object).unwrap();
        world.enclosure(source.rank.0).unwrap().device(source.index as usize).mend_sectors();
        world.sleep(60 * SECOND).await;
        assert!(!world.is_moving("tank"));
        scene.client.set_healthy().await.unwrap();
        world.sleep(10 * SECOND).await;
        scene.compare(View::Newest, &data).await.unwrap();
    });
}

#[test]
fn a_drain_waits_for_an_unreadable_sector() {
    move_an_unreadable_sector(
        |map| assert!(map.change_rank(Rank(1), ComponentState::Drain).unwrap()),
        async |scene| assert!(scene.world.want("tank", 1, Wanted::Drained).await),
    );
}

#[test]
fn an_extension_waits_for_an_unreadable_sector() {
    let hosts = (0..5).flat_map(|rank| [1, 2 + rank, 1]);
    let tree = Vec::from_iter([0, 2, 1, 5].into_iter().chain(hosts).chain(0..5));
    move_an_unreadable_sector(
        |map| assert!(map.extend(&tree, 2).unwrap()),
        async |scene| assert!(scene.world.extend("tank", 4).await),
    );
}

/// Aim: a change of placement gives way to a rebuild that it holds up, and ends afterwards.
#[test]
fn balancing_gives_way_to_a_rebuild() {
    Scene::play_in(on_devices, 3, "RP_2G1", async |scene @ Scene { world, client, .. }| {
        scene.break_block(&scene.stored(1, Some(100), 4 * CHUNK).await).await;
        let (pool, other) = (client.container.pool(), scene.place_of(1).rank.0);
        let request = PoolUpgradeReq {
            id: pool.uuid().to_string(),
            svc_ranks: (0..4).collect(),
            balance: true,
            ..Default::default()
        };
        let beginning = async {
            while !world.is_moving("tank") {
                world.sleep(Duration::from_micros(20)).await;
            }
        };
        select(pin!(world.ask(Method::PoolUpgrade, &request.encode_to_vec())), pin!(beginning)).await;
        world.keep_down(other, true);
        world.kill(other);
        assert!(world.want("tank", other, Wanted::Excluded).await);
        let mut phases = Vec::new();
        for _ in 0..600 {
            phases.push(pool.query(&client.context, false, Vec::new()).await.unwrap().map.balancing);
            world.sleep(SECOND / 4).await;
        }
        phases.dedup();
        assert!(matches!(phases[..], [Balancing::Rebuilding, Balancing::Off, .., Balancing::On(_)]), "{phases:?}");
        let pool = world.query_pool("tank").await.unwrap();
        assert!(pool.pool_layout_ver == 6 && !pool.rebuild.unwrap().degraded, "{pool:?}");
    });
}
