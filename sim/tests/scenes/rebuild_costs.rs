//! What a rebuild and a reintegration send.

use crate::Scene;
use daos_client::api::array::Range;
use daos_client::object::handle::OPEN_RW;
use daos_client::{Array, Object, UserMemory, View};
use daos_common::pool_map::{ComponentState, Wanted};
use daos_vos::Discard;
use futures_util::future::join_all;
use std::time::Duration;

const CHUNK: u64 = 32 << 10;
const CHUNKS: u64 = 400;
/// What a target sends now and then to try its links with large frames.
const PROBE_BYTES: u64 = 25_000;

impl Scene {
    async fn write_bytes_of(&self, file: &Array, index: u64, cells: u64, byte: u8) {
        let mut data = vec![byte; cells as usize];
        // SAFETY: `data` outlives the operation, which is awaited here.
        let memory = unsafe { UserMemory::new([(data.as_mut_ptr(), data.len())]) };
        file.write(&self.client.context, View::Newest, &[Range { index, cells }], &memory).await.unwrap();
    }

    async fn exclude_when_settled(&self, rank: u32) {
        self.world.sleep(Duration::from_secs(20)).await;
        assert!(self.world.want("tank", rank, Wanted::Excluded).await);
        self.world.sleep(Duration::from_secs(5)).await;
    }

    /// Reintegrates a rank; the messages and bytes that targets send for that.
    async fn cost_of_return(&self, rank: u32) -> [u64; 2] {
        let sent = || {
            let targets = self.world.network.sent().into_iter().filter(|(name, _)| name.contains("-target"));
            targets.fold([0, 0], |[messages, bytes], (_, sent)| [messages + sent.messages, bytes + sent.bytes])
        };
        let before = sent();
        assert!(self.world.want("tank", rank, Wanted::In).await);
        self.until(2 * self.world.engines() as usize, ComponentState::UpIn).await;
        [0, 1].map(|index| sent()[index] - before[index])
    }
}

/// Each rank in turn misses one byte of a file.
fn check_returns(ranks: u32, class: &'static str) {
    Scene::play(ranks, 3, class, async |scene| {
        let file = scene.open_file(1000, CHUNK);
        for chunk in 0..CHUNKS {
            scene.write_bytes_of(&file, chunk * CHUNK, CHUNK, 1).await;
        }
        for rank in 0..ranks {
            scene.exclude_when_settled(rank).await;
            scene.write_bytes_of(&file, 77 * CHUNK + 5, 1, 2 + rank as u8).await;
            let [_, bytes] = scene.cost_of_return(rank).await;
            // That is under 4 MiB for 1,600 chunks of 1 MiB.
            assert!(
                bytes < 3 * CHUNK + 100 * CHUNKS + PROBE_BYTES * u64::from(2 * ranks),
                "{bytes} bytes for rank {rank}"
            );
            file.object().verify(&scene.client.context, 0).await.unwrap();
        }
    });
}

/// Aim: a returning replica gets the chunk that has changed, and the names of the others.
#[test]
fn a_replica_gets_what_it_missed() {
    check_returns(3, "RP_2G1");
}

/// Aim: the same for data and parity shards that are decoded from the others.
#[test]
fn a_decoded_shard_gets_what_it_missed() {
    check_returns(3, "EC_2P1G1");
}

/// Aim: the same for those that a spare has rebuilt meanwhile.
#[test]
fn a_spared_shard_gets_what_it_missed() {
    check_returns(4, "EC_2P1G1");
}

/// Aim: an array that was punched and written anew comes whole, and none of its old chunks is left.
#[test]
fn a_punched_object_comes_whole() {
    Scene::play(2, 1, "RP_2G1", async |scene| {
        // Unlike a file, a plain array can be written after its punch.
        let object = Object::open(&scene.client.container, scene.open_file(1000, CHUNK).object().oid(), OPEN_RW);
        let (file, context) = (Array::with_attributes(object.unwrap(), 1, CHUNK).unwrap(), &scene.client.context);
        scene.write_bytes_of(&file, 0, 40 * CHUNK, 1).await;
        scene.exclude_when_settled(1).await;
        file.object().punch(context, View::Newest, 0).await.unwrap();
        scene.write_bytes_of(&file, 0, 20 * CHUNK, 2).await;
        scene.world.sleep(Duration::from_secs(60)).await;
        let [_, bytes] = scene.cost_of_return(1).await;
        assert!(bytes > 20 * CHUNK, "{bytes} bytes");
        file.object().verify(context, 0).await.unwrap();
        scene.exclude_when_settled(0).await;
        assert_eq!(file.size(context, View::Newest).await, Ok(20 * CHUNK));
    });
}

/// Aim: a copy that an interrupted attempt has begun to replace is pulled again, even from a source for which nothing has changed.
#[test]
fn a_torn_copy_is_not_kept() {
    const OBJECTS: u64 = 8;
    Scene::play(2, 1, "RP_2G1", async |scene| {
        for number in 0..OBJECTS {
            scene.write(number, b"kept", 1).await;
            scene.write(number, b"dropped", 1).await;
        }
        scene.exclude_when_settled(1).await;
        let store = scene.world.store("tank", 1).unwrap();
        let cont = store.container(scene.client.container.uuid(), false).unwrap();
        let copies = cont.objects(None, 100).unwrap();
        assert!(!copies.is_empty());
        for (oid, _) in copies {
            cont.rebuild_log().note_torn(&[oid]).unwrap();
            let mut pass = Discard::object(oid, u64::MAX).of_dkeys(Some(vec![b"dropped".to_vec()]));
            while !cont.discard(&mut pass, 100).unwrap() {}
        }
        scene.cost_of_return(1).await;
        for number in 0..OBJECTS {
            assert_eq!(scene.open(number).unwrap().verify(&scene.client.context, 0).await.unwrap().akeys, 4);
        }
    });
}

/// Aim: small objects take at most 0.05 RPCs each. Over several pages of each source, those that were removed go and the others stay.
#[test]
fn small_objects_come_in_batches() {
    const OBJECTS: u64 = 3000;
    Scene::play(2, 1, "RP_2G1", async |scene| {
        let context = &scene.client.context;
        let write_all = async |dkey: &[u8]| {
            for first in (0..OBJECTS).step_by(50) {
                join_all((first..first + 50).map(|number| scene.write(number, dkey, 1))).await;
            }
        };
        write_all(b"before").await;
        scene.exclude_when_settled(1).await;
        write_all(b"after").await;
        for number in (0..OBJECTS).step_by(70) {
            scene.open(number).unwrap().punch(context, View::Newest, 0).await.unwrap();
        }
        scene.world.sleep(Duration::from_secs(60)).await;
        let [messages, _] = scene.cost_of_return(1).await;
        assert!(messages / 2 <= OBJECTS / 20, "{messages} messages");
        for number in (0..OBJECTS).step_by(7) {
            let verified = scene.open(number).unwrap().verify(context, 0).await.unwrap();
            assert_eq!(verified.akeys, if number % 70 == 0 { 0 } else { 4 });
        }
    });
}
