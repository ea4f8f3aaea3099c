//! The bytes that reads and writes of a file send, and who sends them, with default properties.

use crate::Scene;
use daos_client::api::array::Range;
use daos_client::object::handle::{OPEN_NEVER_PUNCHED, OPEN_RW};
use daos_client::{Array, Object, UserMemory, View};
use daos_common::ObjectId;
use daos_common::ids::TYPE_BYTE_ARRAY;
use daos_common::oclass::ObjectClass;
use daos_common::props::{self, Prop, PropValue, co};
use daos_sim::client::Client;
use futures_util::future::join_all;
use std::collections::BTreeMap;
use std::sync::Arc;
use uuid::Uuid;

const MIB: u64 = 1 << 20;

/// One client's handle of the file.
struct File {
    client: Client,
    array: Arc<Array>,
}

fn contents(offset: u64, bytes: u64) -> Vec<u8> {
    (offset..offset + bytes).map(|at| (at % 251) as u8).collect()
}

impl File {
    /// Opens it, with the scene's class, for so many new clients.
    async fn open(scene: &Scene, clients: u32) -> Vec<File> {
        let cont = Uuid::from_u128(80);
        let props = [(co::REDUN_FAC, 2), (co::LAYOUT_TYPE, props::CONT_LAYOUT_POSIX)]
            .map(|(number, value)| Prop { number, value: PropValue::Number(value) });
        let pool = scene.client.container.pool();
        pool.create_container(&scene.client.context, cont, props.into()).await.expect("a container");
        let class = ObjectClass::from_name(scene.class).expect("a class").id();
        let mut files = Vec::new();
        for number in 1..=clients {
            let client =
                Client::connect_to(&scene.world, "tank", number, (cont, 2), [scene.class; 2]).await.expect("a client");
            let oid = client.container.generate_oid(ObjectId { lo: 1000, hi: 0 }, TYPE_BYTE_ARRAY, class, 0);
            let object = Object::open(&client.container, oid.expect("an ID"), OPEN_RW | OPEN_NEVER_PUNCHED);
            let array = Array::with_attributes(object.expect("an object"), 1, MIB).expect("an array");
            files.push(File { client, array });
        }
        files
    }

    async fn write(&self, index: u64, cells: u64) {
        let mut data = contents(index, cells);
        // SAFETY: `data` outlives the operation, which is awaited here.
        let memory = unsafe { UserMemory::new([(data.as_mut_ptr(), data.len())]) };
        self.array
            .write(&self.client.context, View::Newest, &[Range { index, cells }], &memory)
            .await
            .expect("a write");
    }

    async fn check(&self, index: u64, cells: u64) {
        let mut data = vec![0; cells as usize];
        // SAFETY: as above.
        let memory = unsafe { UserMemory::new([(data.as_mut_ptr(), data.len())]) };
        self.array.read(&self.client.context, View::Newest, &[Range { index, cells }], &memory).await.expect("a read");
        assert!(data == contents(index, cells));
    }
}

/// The bytes that each client and target sends or pulls during some work. The services' traffic has its own schedule.
async fn bytes_during(scene: &Scene, work: impl Future) -> Vec<u64> {
    let before = BTreeMap::from_iter(scene.world.network.sent());
    work.await;
    let after =
        scene.world.network.sent().into_iter().filter(|(name, _)| name.contains("client") || name.contains("target"));
    after.map(|(name, sent)| sent.bytes - before.get(&name).map_or(0, |sent| sent.bytes)).collect()
}

/// Checks the bytes sent for each byte, when writers fill a new file with adjacent pieces, all at the same time.
fn check_amplification(writers: u32, piece_bytes: u64, limit: f64) {
    Scene::play(10, 3, "EC_8P2G1", async |scene| {
        let files = File::open(scene, writers).await;
        let round_bytes = u64::from(writers) * piece_bytes;
        let rounds = 24 * MIB / round_bytes;
        let writes = async {
            for round in 0..rounds {
                let offsets = (round * round_bytes..).step_by(piece_bytes as usize);
                join_all(files.iter().zip(offsets).map(|(file, offset)| file.write(offset, piece_bytes))).await;
            }
        };
        let times = bytes_during(scene, writes).await.iter().sum::<u64>() as f64 / (rounds * round_bytes) as f64;
        println!("{writers} writers of {piece_bytes} bytes: {times:.2} times");
        files[0].check(0, rounds * round_bytes).await;
        files[0].array.object().verify(&files[0].client.context, 0).await.expect("valid parity");
        assert!((3.0..=limit).contains(&times), "{times}");
    });
}

/// Aim: a write of one cell sends it to its data shard and the parity shards, and reads nothing back.
#[test]
fn whole_cells_are_column_updates() {
    check_amplification(1, 128 << 10, 3.3);
}

/// Aim: so do unaligned writes of neighbours, across cells and into new chunks.
#[test]
fn unaligned_neighbours_send_little_more() {
    check_amplification(8, 47_008, 3.5);
}

/// Aim: on 20 engines, a write of 1 MiB is a whole stripe of the widest class.
#[test]
fn a_chunk_reaches_all_shards() {
    Scene::play(20, 3, "EC_16P2G1", async |scene| {
        let file = &File::open(scene, 1).await[0];
        for _ in 0..2 {
            let bytes = bytes_during(scene, file.write(0, MIB)).await;
            assert_eq!(bytes.iter().filter(|bytes| **bytes >= MIB / 16).count(), 18, "{bytes:?}");
            assert!(bytes.iter().sum::<u64>() < MIB * 12 / 10, "{bytes:?}");
        }
        file.check(0, MIB).await;
    });
}

/// Aim: all replicas serve the clients that read one block, and have the last write.
#[test]
fn all_replicas_serve_a_hot_file() {
    Scene::play(3, 3, "RP_3G1", async |scene| {
        let files = File::open(scene, 24).await;
        files[0].write(0, 4096).await;
        let bytes = bytes_during(scene, join_all(files.iter().map(|file| file.check(0, 4096)))).await;
        assert_eq!(bytes.iter().filter(|bytes| **bytes > 3 * 4096).count(), 3, "{bytes:?}");
    });
}
