//! Removed files that a client claims.

use crate::Scene;
use crate::lost::{settle, stop};
use daos_client::api::array::Range;
use daos_client::{Array, Transaction, UserMemory, View};
use daos_common::pool_map::Wanted;
use daos_common::{Der, Epoch, ObjectId};
use daos_wire::claims::{LEASE, RENEW_EVERY};
use futures_util::future::select;
use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

const RANKS: u32 = 5;
const CHUNK: u64 = 256 << 10;
/// Longer than aggregation keeps old versions.
const AGED: Duration = Duration::from_secs(40);

struct File<'a> {
    scene: &'a Scene,
    array: Arc<Array>,
    contents: Vec<u8>,
    before_removal: Epoch,
}

impl File<'_> {
    fn open(scene: &Scene, lo: u64) -> File<'_> {
        let array = scene.open_file(lo, CHUNK);
        File { scene, array, contents: Vec::new(), before_removal: 0 }
    }

    async fn write(&mut self, start: usize, bytes: usize) {
        self.contents.resize(self.contents.len().max(start + bytes), 0);
        let data = &mut self.contents[start..][..bytes];
        data.iter_mut().enumerate().for_each(|(at, byte)| *byte = ((at + bytes) % 251) as u8 + 1);
        // SAFETY: `data` outlives the operation, which is awaited here.
        let memory = unsafe { UserMemory::new([(data.as_mut_ptr(), bytes)]) };
        let ranges = [Range { index: start as u64, cells: bytes as u64 }];
        self.array.write(&self.scene.client.context, View::Newest, &ranges, &memory).await.expect("a write");
    }

    async fn remove(&mut self) {
        // Until all shards know the outcome of its last write.
        self.scene.world.sleep(Duration::from_millis(50)).await;
        let context = &self.scene.client.context;
        let object = self.array.object();
        let transaction = Transaction::open(&self.scene.client.container, 0).expect("a transaction");
        object.punch(context, View::In(transaction.clone()), 0).await.expect("a punch");
        transaction.commit(context).await.expect("a commit");
        let found = object.query_key(context, View::Newest, 0, Vec::new(), Vec::new()).await.expect("its epoch");
        self.before_removal = found.max_epoch - 1;
    }

    /// Reads its last state, which has to be right if it is given.
    async fn check(&self) -> Result<(), Der> {
        let mut data = vec![0; self.contents.len()];
        // SAFETY: as above.
        let memory = unsafe { UserMemory::new([(data.as_mut_ptr(), data.len())]) };
        let ranges = [Range { index: 0, cells: data.len() as u64 }];
        let read = self.array.read(&self.scene.client.context, View::At(self.before_removal), &ranges, &memory).await;
        read.map(|_| assert!(data == self.contents, "wrong data")).map_err(|error| error.code())
    }
}

async fn renew(Scene { world, client, .. }: &Scene, claimed: &BTreeSet<ObjectId>) {
    loop {
        let _ = client.container.claim_files(&client.context, claimed).await;
        world.sleep(RENEW_EVERY).await;
    }
}

fn removed_shards(scene: &Scene) -> usize {
    let stores = (0..RANKS).filter_map(|rank| scene.world.store("tank", rank));
    let of_store = |store: daos_vos::VosPool| {
        let removed = |cont| {
            store.container(cont, false).and_then(|it| it.removed_files(0, None, 1000)).expect("a list").files.len()
        };
        store.containers().expect("a list").into_iter().map(removed).sum::<usize>()
    };
    stores.map(of_store).sum()
}

/// A small and a large file stay whole while every rank restarts, leaves and returns. They give errors once their client is silent, even
/// though a snapshot keeps older parts of them, and go with that.
fn outlive_everything(class: &'static str) {
    Scene::play(RANKS, 3, class, async |scene| {
        let Scene { world, client, .. } = scene;
        let mut files = [1000, 1001, 1002].map(|lo| File::open(scene, lo));
        for (file, bytes) in files.iter_mut().zip([9000, 700_000, 300_000]) {
            file.write(0, bytes).await;
        }
        let snapshot = client.container.create_snapshot(&client.context, String::new()).await.expect("a snapshot");
        for file in &mut files {
            file.write(4000, file.contents.len() / 2).await;
            file.remove().await;
        }
        let claimed = BTreeSet::from_iter(files[..2].iter().map(|file| file.array.object().oid()));
        let check = async |expected: Result<(), Der>, after: &str| {
            world.sleep(Duration::from_secs(10)).await;
            for (file, expected) in files.iter().zip([expected, expected, Err(Der::TX_RESTART)]) {
                assert_eq!(file.check().await, expected, "{} bytes, after {after}", file.contents.len());
            }
        };
        let disturb = async {
            world.sleep(AGED).await;
            check(Ok(()), "aggregation").await;
            for rank in 0..RANKS {
                world.kill(rank);
                check(Ok(()), "a restart").await;
                for (wanted, ranks) in [(Wanted::Excluded, RANKS - 1), (Wanted::In, RANKS)] {
                    assert!(world.want("tank", rank, wanted).await);
                    settle(scene, ranks as usize).await;
                    check(Ok(()), &format!("rank {rank} is {wanted:?}")).await;
                }
            }
        };
        select(pin!(renew(scene, &claimed)), pin!(disturb)).await;
        assert!(removed_shards(scene) > 0);
        world.sleep(LEASE + 2 * RENEW_EVERY).await;
        check(Err(Der::TX_RESTART), "the lease").await;
        client.container.destroy_snapshots(&client.context, snapshot, snapshot).await.expect("destroyed");
        world.sleep(AGED).await;
        assert_eq!(removed_shards(scene), 0);
    });
}

/// Aim: claimed files outlive their removal, with replicas.
#[test]
fn replicated() {
    outlive_everything("RP_2G2");
}

/// Aim: also with erasure coding, whose rebuild decodes them.
#[test]
fn erasure_coded() {
    outlive_everything("EC_2P1G1");
}

/// Aim: a rank that dies just after a removal has its shards still when it is back, though it pulls what others have aggregated since.
/// Sizes are told during its return, when files count as reaching all groups.
#[test]
fn a_rank_that_was_away() {
    Scene::play(RANKS, 3, "RP_2G3", async |scene| {
        let world = &scene.world;
        let mut files = Vec::from_iter((1000..1020).map(|lo| File::open(scene, lo)));
        for (file, start) in files.iter_mut().zip([0, 70_000, 3 * CHUNK as usize].into_iter().cycle()) {
            file.write(start, 900).await;
            file.remove().await;
        }
        let claimed = BTreeSet::from_iter(files.iter().map(|file| file.array.object().oid()));
        let story = async {
            world.sleep(Duration::from_secs(15)).await;
            stop(scene, 4, 1).await;
            settle(scene, RANKS as usize - 1).await;
            for lo in 2000..2020 {
                File::open(scene, lo).write(0, 900).await;
            }
            world.sleep(AGED).await;
            world.keep_down(4, false);
            let sizes = async {
                for file in files.iter().cycle() {
                    let size = |view| file.array.size(&scene.client.context, view);
                    assert_eq!(size(View::Newest).await, Ok(0));
                    assert_eq!(size(View::At(file.before_removal)).await, Ok(file.contents.len() as u64));
                    world.sleep(Duration::from_millis(10)).await;
                }
            };
            select(pin!(settle(scene, RANKS as usize)), pin!(sizes)).await;
            world.sleep(AGED).await;
            for file in &files {
                assert_eq!(file.check().await, Ok(()));
            }
        };
        select(pin!(renew(scene, &claimed)), pin!(story)).await;
    });
}
