//! What writes of replicated and erasure-coded arrays cost, in bytes and in simulated time, and what they leave behind.

use crate::Scene;
use daos_client::{UserMemory, View};
use daos_common::label::ContName;
use daos_common::{Der, Iod, IodKind, Recx, Result, flags};
use futures_util::future::{join, join_all};
use std::cell::Cell;
use std::time::Duration;

const MIB: u64 = 1 << 20;

/// What [`Scene::put`] writes.
pub fn content(idx: u64, nr: u64) -> Vec<u8> {
    (idx..idx + nr).map(|at| (at % 251) as u8).collect()
}

impl Scene {
    /// Writes `nr` bytes at `idx` of the only array.
    pub async fn put(&self, flags: u64, idx: u64, nr: u64) -> Result<()> {
        let mut bytes = content(idx, nr);
        // SAFETY: `bytes` outlives the operation, which is awaited here.
        let memory = [unsafe { UserMemory::new([(bytes.as_mut_ptr(), bytes.len())]) }];
        let iod = Iod { akey: b"a".into(), kind: IodKind::Array, size: 1, recxs: vec![Recx { idx, nr }], flags: 0 };
        self.client
            .object
            .update(&self.client.context, View::Newest, flags, b"d".into(), vec![iod].into(), &memory)
            .await
    }

    /// Bytes that were sent and read so far.
    fn moved(&self) -> u64 {
        self.world.network.sent().iter().map(|(_, traffic)| traffic.bytes).sum()
    }

    /// Free bytes of the pool.
    async fn free(&self) -> u64 {
        let queried = self.client.container.pool().query(&self.client.context, true, Vec::new()).await;
        queried.unwrap().space.unwrap().sum[0].free
    }

    pub async fn time(&self, work: impl Future) -> Duration {
        let began = self.world.network.elapsed();
        work.await;
        self.world.network.elapsed() - began
    }
}

fn moves_what_is_stored(class: &'static str, stored: u64) {
    Scene::play(3, 1, class, async |scene| {
        let before = scene.moved();
        scene.put(0, 0, MIB).await.unwrap();
        let moved = scene.moved() - before;
        assert!((stored..stored + MIB / 16).contains(&moved), "{moved} bytes");
        scene.client.object.verify(&scene.client.context, 0).await.unwrap();
    });
}

/// Aim: each replica crosses the fabric once, not through the leader.
#[test]
fn replicas_move_once() {
    moves_what_is_stored("RP_3G1", 3 * MIB);
}

/// Aim: so does each cell, and parity.
#[test]
fn cells_move_once() {
    moves_what_is_stored("EC_2P1G1", 3 * MIB / 2);
}

/// Aim: writes of different records of a dkey don't take turns, and while they go on without a pause, a question about the whole
/// object and a write that needs the dkey alone get through.
#[test]
fn writers_share_a_dkey() {
    Scene::play(3, 1, "RP_3G1", async |scene| {
        let put = async |number: u64| scene.put(0, number * 100, 100).await.unwrap();
        put(0).await;
        let (one, all) = (scene.time(put(1)).await, scene.time(join_all((2..34).map(put))).await);
        assert!(all < 4 * one, "{one:?} for one, {all:?} for 32");

        let (next, last) = (Cell::new(34), Cell::new(3000));
        let stream = join_all((0..32).map(async |_| {
            while next.get() < last.get() {
                put(next.replace(next.get() + 1)).await;
            }
        }));
        let others = async {
            scene.world.sleep(10 * one).await;
            scene
                .client
                .object
                .query_key(&scene.client.context, View::Newest, 0, Vec::new(), Vec::new())
                .await
                .unwrap();
            scene.put(flags::COND_DKEY_UPDATE, 0, 1).await.unwrap();
            assert!(next.get() < last.replace(0) / 3, "they have waited until write {}", next.get());
        };
        join(stream, others).await;
        scene.client.object.verify(&scene.client.context, 0).await.unwrap();
    });
}

/// Aim: old versions make room for large replicated writes, as they do for others.
#[test]
fn a_full_target_merges() {
    Scene::play(3, 1, "RP_2G1", async |scene| {
        for _ in 0..40 {
            scene.put(0, 0, MIB).await.unwrap();
        }
    });
}

/// Aim: data that a client has staged and given up doesn't pile up, goes after a while, and keeps no container alive.
#[test]
fn staged_data_goes() {
    Scene::play(3, 1, "RP_2G1", async |scene| {
        // From then on the client knows both replicas, and a write asks them at once.
        scene.put(0, 0, MIB).await.unwrap();
        let free = scene.free().await;
        let kept = async || (free + MIB / 2 - scene.free().await) / MIB;
        let give_up = async || {
            let mut write = std::pin::pin!(scene.put(0, 0, MIB));
            assert!(futures_util::poll!(&mut write).is_pending());
            scene.world.sleep(Duration::from_secs(1)).await;
        };
        for _ in 0..3 {
            give_up().await;
            assert_eq!(kept().await, 2);
        }
        scene.world.sleep(Duration::from_secs(75)).await;
        assert_eq!(kept().await, 0);
        assert_eq!(scene.put(flags::COND_DKEY_INSERT, 0, MIB).await.unwrap_err().code(), Der::EXIST);
        assert_eq!(kept().await, 0);
        give_up().await;
        let (container, context) = (&scene.client.container, &scene.client.context);
        container.pool().destroy_container(context, ContName::Uuid(container.uuid()), true).await.unwrap();
        assert!(scene.free().await + MIB / 2 > free);
    });
}
