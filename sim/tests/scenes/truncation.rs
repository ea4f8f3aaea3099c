//! Reads of several chunks beside truncations.

use crate::Scene;
use daos_client::api::array::Range;
use daos_client::tx::transaction::Transaction;
use daos_client::{Array, UserMemory, View};
use daos_common::Der;
use futures_util::future::{join, join_all};
use std::cell::Cell;

const CHUNK_BYTES: u64 = 64;
const FILE_BYTES: usize = 6 * CHUNK_BYTES as usize;

/// Fills the file with ones in one transaction, so that it never has a hole.
async fn fill(scene: &Scene, array: &Array) {
    let context = &scene.client.context;
    let mut data = [1; FILE_BYTES];
    // SAFETY: `data` outlives the operations, which are awaited here.
    let memory = unsafe { UserMemory::new([(data.as_mut_ptr(), data.len())]) };
    let ranges = [Range { index: 0, cells: FILE_BYTES as u64 }];
    let transaction = Transaction::open(&scene.client.container, 0).expect("a transaction");
    loop {
        array.write(context, View::In(transaction.clone()), &ranges, &memory).await.expect("a write");
        let Err(error) = transaction.commit(context).await else { return };
        assert_eq!(error.code(), Der::TX_RESTART);
        transaction.restart(context).await.expect("a restart");
    }
}

async fn read(scene: &Scene, array: &Array) -> Vec<u8> {
    let mut data = [0; 3 * CHUNK_BYTES as usize];
    // SAFETY: as above.
    let memory = unsafe { UserMemory::new([(data.as_mut_ptr(), data.len())]) };
    let ranges = [Range { index: CHUNK_BYTES, cells: data.len() as u64 }];
    let count = array.read(&scene.client.context, View::Newest, &ranges, &memory).await.expect("a read");
    data[..count.read as usize].to_vec()
}

/// Aim: a file that never has a hole never reads as zeros, however the messages of a read and a truncation interleave.
#[test]
fn a_read_beside_truncations_finds_no_hole() {
    Scene::play(3, 1, "SX", async |scene| {
        let is_over = Cell::new(false);
        let rewrite = async {
            let array = scene.open_file(1000, CHUNK_BYTES);
            for _ in 0..300 {
                fill(scene, &array).await;
                array.set_size(&scene.client.context, View::Newest, 0).await.expect("a truncation");
            }
            is_over.set(true);
        };
        let readers = (0..8).map(async |_| {
            let array = scene.open_file(1000, CHUNK_BYTES);
            let mut bytes = 0;
            while !is_over.get() {
                let data = read(scene, &array).await;
                assert!(!data.contains(&0), "{data:?}");
                bytes += data.len();
            }
            assert!(bytes > 0);
        });
        join(rewrite, join_all(readers)).await;
    });
}

/// Aim: a sparse file that is cut within its hole never seems to end with its data, though the old and the new end are in other groups.
#[test]
fn a_size_beside_truncations_is_never_too_small() {
    const LEAST_CHUNKS: u64 = 20;
    Scene::play(3, 1, "SX", async |scene| {
        let (context, is_over) = (&scene.client.context, Cell::new(false));
        let array = scene.open_file(1000, CHUNK_BYTES);
        fill(scene, &array).await;
        let cut =
            async |chunks| array.set_size(context, View::Newest, chunks * CHUNK_BYTES).await.expect("a truncation");
        cut(300).await;
        let shrink = async {
            for chunks in (LEAST_CHUNKS..300).rev() {
                cut(chunks).await;
            }
            is_over.set(true);
        };
        let readers = (0..8).map(async |_| {
            let array = scene.open_file(1000, CHUNK_BYTES);
            while !is_over.get() {
                let size = array.size(context, View::Newest).await.expect("a size");
                assert!(size >= LEAST_CHUNKS * CHUNK_BYTES, "{size}");
            }
        });
        join(shrink, join_all(readers)).await;
    });
}
