//! Files with heads in a pool with a past.

use crate::Scene;
use crate::lost::{LOST, lose_both, settle, stop};
use daos_client::api::array::Range;
use daos_client::{Array, UserMemory, View};
use daos_common::Der;
use daos_common::head::HEAD_BYTES;
use daos_common::placement::Layout;
use daos_common::pool_map::Wanted;
use futures_util::future::join;
use futures_util::poll;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

const CHUNK: u64 = 1 << 20;

/// A file as libdfs opens it.
struct File<'a> {
    scene: &'a Scene,
    array: Arc<Array>,
}

impl File<'_> {
    fn open(scene: &Scene, lo: u64) -> File<'_> {
        File { scene, array: scene.open_file(lo, CHUNK) }
    }

    /// The first of whose head and body so many shards are on the ranks that get lost.
    fn losing(scene: &Scene, shards: [usize; 2]) -> File<'_> {
        let lost = |layout: Arc<Layout>| layout.shards.iter().filter(|it| LOST.contains(&it.rank.0)).count();
        let fits = |file: &File| {
            let object = file.array.object();
            [object.head_layout().expect("a layout").expect("a head"), object.layout().expect("a layout")].map(lost)
                == shards
        };
        (1000..3000).map(|lo| File::open(scene, lo)).find(fits).expect("one is there")
    }

    async fn write(&self, index: u64, data: &[u8]) {
        self.try_write(index, data).await.expect("a write");
    }

    async fn try_write(&self, index: u64, data: &[u8]) -> Result<(), Der> {
        let mut data = data.to_vec();
        // SAFETY: `data` outlives the operation, which is awaited here.
        let memory = unsafe { UserMemory::new([(data.as_mut_ptr(), data.len())]) };
        let ranges = [Range { index, cells: data.len() as u64 }];
        self.array.write(&self.scene.client.context, View::Newest, &ranges, &memory).await.map_err(|error| error.code())
    }

    /// Its first 8 bytes at most.
    async fn read(&self, view: View) -> Vec<u8> {
        let mut data = vec![0; 8];
        // SAFETY: as above.
        let memory = unsafe { UserMemory::new([(data.as_mut_ptr(), data.len())]) };
        let count = self.array.read(&self.scene.client.context, view, &[Range { index: 0, cells: 8 }], &memory).await;
        data[..count.expect("a read").read as usize].to_vec()
    }
}

/// Aim: a handle that has promoted a file leaves nothing in the body after a rollback.
#[test]
fn a_rollback_returns_a_file_to_its_head() {
    Scene::play(3, 3, "RP_2G1", async |scene| {
        let context = &scene.client.context;
        let file = File::open(scene, 1000);
        file.write(0, b"old").await;
        let snapshot = scene.client.container.create_snapshot(context, String::new()).await.expect("a snapshot");
        file.write(HEAD_BYTES, b"far").await;
        scene.client.container.rollback(context, snapshot).await.expect("a rollback");
        file.write(3, b"new").await;
        assert_eq!(file.read(View::Newest).await, b"oldnew");
        assert_eq!(file.array.object().is_split(context).await, Ok(false));
    });
}

/// A client that hasn't heard of a rollback, as when processes share the container handle, writes two chunks at once.
async fn write_after_anothers_rollback(scene: &Scene) {
    let context = &scene.client.context;
    let container = &scene.client.container;
    let file = File::open(scene, 1000);
    file.write(0, b"old").await;
    let snapshot = container.create_snapshot(context, String::new()).await.expect("a snapshot");
    file.write(HEAD_BYTES, b"far").await;
    let version = container.pool().map().version;
    // The request is sent, and its answer ignored.
    let mut rollback = pin!(container.rollback(context, snapshot));
    assert!(poll!(rollback.as_mut()).is_pending());
    scene.world.sleep(Duration::from_secs(3)).await;
    assert_eq!(container.pool().map().version, version);
    join(file.write(CHUNK, b"far"), file.write(3, b"new")).await;
    assert_eq!(file.read(View::Newest).await, b"oldnew\0\0");
    assert_eq!(file.array.size(context, View::Newest).await, Ok(CHUNK + 3));
}

/// Aim: [`write_after_anothers_rollback`] without redundancy.
#[test]
fn a_stale_place_is_confirmed() {
    Scene::play(3, 3, "S2", write_after_anothers_rollback);
}

/// Aim: the same with parity.
#[test]
fn a_stale_place_is_confirmed_with_parity() {
    Scene::play(3, 3, "EC_2P1G1", write_after_anothers_rollback);
}

/// Aim: a file whose marker is lost is read from its body: before a writer adds another, in a snapshot from then, and after a rollback.
#[test]
fn a_lost_marker_is_written_again() {
    Scene::play(5, 3, "RP_2G1", async |scene| {
        let context = &scene.client.context;
        let container = &scene.client.container;
        let file = File::losing(scene, [2, 0]);
        file.write(0, &[b'a'; HEAD_BYTES as usize + 1]).await;
        lose_both(scene).await;
        container.forget_losses(context).await.expect("no record");
        assert_eq!(file.read(View::Newest).await, b"aaaaaaaa");
        let snapshot = container.create_snapshot(context, String::new()).await.expect("a snapshot");
        file.write(1, b"b").await;
        assert_eq!(file.read(View::Newest).await, b"abaaaaaa");
        assert_eq!(file.read(View::At(snapshot)).await, b"aaaaaaaa");
        container.rollback(context, snapshot).await.expect("a rollback");
        assert_eq!(file.read(View::Newest).await, b"aaaaaaaa");
    });
}

/// Aim: a small file with a lost, empty body has holes behind its first chunk, and stays sound if it grows before the loss is recorded.
#[test]
fn a_sound_head_with_a_lost_body() {
    Scene::play(5, 3, "RP_2G1", async |scene| {
        let context = &scene.client.context;
        let [small, growing] = [0, 1].map(|of_head| File::losing(scene, [of_head, 2]));
        small.write(0, b"small").await;
        growing.write(0, b"growing!").await;
        for rank in LOST {
            assert!(scene.world.want("tank", rank, Wanted::Excluded).await);
        }
        settle(scene, 3).await;
        scene.client.set_healthy().await.expect("a status");
        assert!(scene.client.container.losses(context).await.expect("an answer").is_pending);
        growing.write(CHUNK, b"x").await;
        settle(scene, 3).await;
        assert_eq!(growing.array.size(context, View::Newest).await, Ok(CHUNK + 1));
        assert_eq!(small.array.next_data(context, View::Newest, CHUNK).await, Ok(None));
    });
}

/// Aim: with a head from before its promotion, a file's later data neither shows nor is dropped, whatever is done to the head.
#[test]
fn an_outdated_head_hides_its_body() {
    Scene::play(5, 1, "RP_2G1", async |scene| {
        let context = &scene.client.context;
        let file = File::losing(scene, [2, 0]);
        file.write(0, b"old").await;
        stop(scene, LOST[0], 1).await;
        file.write(3 * CHUNK, b"hidden").await;
        stop(scene, LOST[1], 2).await;
        scene.world.keep_down(LOST[0], false);
        settle(scene, 4).await;
        scene.client.set_healthy().await.expect("a status");
        settle(scene, 4).await;
        scene.client.container.forget_losses(context).await.expect("no record");

        assert_eq!(file.read(View::Newest).await, b"old");
        assert_eq!(file.try_write(HEAD_BYTES, b"x").await, Err(Der::MISMATCH));
        file.array.punch(context, View::Newest, &[Range { index: 0, cells: 3 }]).await.expect("a hole");
        assert_eq!(file.try_write(HEAD_BYTES, b"x").await, Err(Der::MISMATCH));
        assert_eq!(file.array.object().is_split(context).await, Ok(true));
    });
}

/// Aim: after a loss, a read of a sound small file still learns its end in the same RPC.
#[test]
fn a_loss_costs_sound_files_nothing() {
    Scene::play(5, 3, "RP_2G1", async |scene| {
        let file = File::losing(scene, [0, 0]);
        file.write(0, b"x").await;
        lose_both(scene).await;
        let before = scene.messages();
        for _ in 0..100 {
            assert_eq!(file.read(View::Newest).await, b"x");
        }
        assert!(scene.messages() - before < 300, "{}", scene.messages() - before);
    });
}

/// Aim: files that are cut keep no parity for what is gone, also after a rebuild, and the rest can be decoded.
#[test]
fn holes_have_no_parity() {
    const FILES: u64 = 40;
    Scene::play(4, 3, "EC_2P1G1", async |scene| {
        let context = &scene.client.context;
        let used = async || {
            scene.world.sleep(Duration::from_secs(20)).await;
            scene.client.container.aggregate(context, 0).await.expect("aggregation");
            let spaces = (0..3).map(|rank| scene.world.store("tank", rank).expect("a store").space());
            spaces.map(|it| it.arena_total - it.arena_free + it.blob_total - it.blob_free).sum::<u64>()
        };
        let at_first = used().await;
        let files: Vec<File> = (0..FILES).map(|number| File::open(scene, 1000 + number)).collect();
        for file in &files {
            file.write(0, &[7; HEAD_BYTES as usize + 1]).await;
            for index in (4..HEAD_BYTES + 1).step_by(4000) {
                file.array.punch(context, View::Newest, &[Range { index, cells: 4000 }]).await.expect("a hole");
            }
        }
        // These three targets have half of the parity at most, which was 32 KiB for each file.
        let limit = at_first + FILES * 6000;
        assert!(used().await < limit);
        assert!(scene.world.want("tank", 3, Wanted::Excluded).await);
        settle(scene, 3).await;
        assert!(used().await < limit);
        for file in &files {
            assert_eq!(file.read(View::Newest).await, [7; 4]);
            file.array.object().verify(context, 0).await.expect("right parity");
        }
    });
}

/// Empties files after `leave` has taken some of five ranks out, and writes them again when those are back.
async fn empty_while_away(scene: &Scene, away: &[u32], leave: impl Future<Output = ()>) {
    /// In both groups: that of the first chunk keeps a record of its parity.
    const CHUNKS: [u64; 4] = [CHUNK, 2 * CHUNK, 3 * CHUNK, 4 * CHUNK];
    let context = &scene.client.context;
    let files: Vec<File> = (1000..1030).map(|lo| File::open(scene, lo)).collect();
    let data: Vec<u8> = (0..1000).map(|at| (at % 251) as u8).collect();
    for file in &files {
        for index in CHUNKS {
            file.write(index, &data).await;
        }
    }
    leave.await;
    for file in &files {
        file.array.set_size(context, View::Newest, 0).await.expect("a truncate");
    }
    scene.world.sleep(Duration::from_secs(20)).await;
    scene.client.container.aggregate(context, 0).await.expect("aggregation");
    for &rank in away {
        while !scene.world.want("tank", rank, Wanted::In).await {
            scene.world.sleep(Duration::from_secs(1)).await;
        }
    }
    settle(scene, 5).await;
    for file in &files {
        for index in CHUNKS {
            file.write(index, b"new").await;
        }
        file.array.object().verify(context, 0).await.expect("right parity");
    }
}

/// Aim: a rank that returns drops its old parity of a shard whose spare has none left.
#[test]
fn old_parity_goes_at_reintegration() {
    Scene::play(5, 3, "EC_2P1G2", async |scene| {
        let exclude = async {
            assert!(scene.world.want("tank", 4, Wanted::Excluded).await);
            settle(scene, 4).await;
        };
        empty_while_away(scene, &[4], exclude).await;
    });
}

/// Aim: the same where the group was lost, so that the spare has never had that parity.
#[test]
fn old_parity_goes_after_a_loss() {
    Scene::play(5, 3, "EC_2P1G2", async |scene| empty_while_away(scene, &LOST, lose_both(scene)).await);
}
