//! Parallel and deferred commits with MD-on-SSD: what they cost, and what a leader's crash right after its answer leaves.

use crate::Scene;
use daos_client::object::anchor::Anchor;
use daos_client::{Object, Transaction, UserMemory, View};
use daos_common::pool_map::{ComponentState, Wanted};
use daos_common::{Iod, IodKind, Recx, Result};
use daos_fabric::MemoryConfig;
use daos_sim::client::Client;
use daos_sim::world::World;
use futures_util::future::join;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::time::Duration;

/// Far longer than a message takes, and shorter than anything is deferred.
const FLUSH: Duration = Duration::from_millis(1);
/// Bytes of a cell of the simulator's container.
const CELL: u64 = 4096;

fn play(ranks: u32, class: &'static str, story: impl AsyncFnOnce(&Scene)) {
    let world = || World::on(MemoryConfig::default(), ranks).expect("a world").with_ssds(|_| FLUSH);
    Scene::play_in(world, ranks, class, story);
}

fn play_classic(ranks: u32, class: &'static str, story: impl AsyncFnOnce(&Scene)) {
    let world = || {
        let world = World::on(MemoryConfig::default(), ranks).expect("a world").with_ssds(|_| FLUSH);
        world.makes_classic_containers.set(true);
        world
    };
    Scene::play_in(world, ranks, class, story);
}

fn array(idx: u64, nr: u64) -> Vec<Iod> {
    vec![Iod { akey: b"a".into(), kind: IodKind::Array, size: 1, recxs: vec![Recx { idx, nr }], flags: 0 }]
}

impl Scene {
    /// Fills the first `nr` bytes of a dkey.
    async fn fill(&self, object: &Object, view: View, dkey: u64, nr: u64, byte: u8) -> Result<()> {
        let mut bytes = vec![byte; nr as usize];
        // SAFETY: `bytes` outlives the operation, which is awaited here; a transaction copies them.
        let memory = [unsafe { UserMemory::new([(bytes.as_mut_ptr(), bytes.len())]) }];
        let dkey = dkey.to_le_bytes().to_vec().into();
        object.update(&self.client.context, view, 0, dkey, array(0, nr).into(), &memory).await
    }

    /// Fills some bytes of dkey 0.
    async fn fill_at(&self, client: &Client, idx: u64, nr: u64, byte: u8) {
        let mut bytes = vec![byte; nr as usize];
        // SAFETY: as above.
        let memory = [unsafe { UserMemory::new([(bytes.as_mut_ptr(), bytes.len())]) }];
        let (dkey, iods) = (0u64.to_le_bytes().to_vec().into(), array(idx, nr).into());
        client.object.update(&client.context, View::Newest, 0, dkey, iods, &memory).await.expect("a write");
    }

    async fn set(&self, dkey: u64, nr: u64, byte: u8) {
        self.fill(&self.client.object, View::Newest, dkey, nr, byte).await.expect("a write");
    }

    async fn bytes(&self, dkey: u64, idx: u64, nr: u64) -> Vec<u8> {
        let mut bytes = vec![0; nr as usize];
        // SAFETY: as above.
        let memory = [unsafe { UserMemory::new([(bytes.as_mut_ptr(), bytes.len())]) }];
        let (dkey, client) = (dkey.to_le_bytes().to_vec().into(), &self.client);
        client
            .object
            .fetch(&client.context, View::Newest, 0, dkey, array(idx, nr).into(), &memory)
            .await
            .expect("a read");
        bytes
    }

    /// Messages of clients and targets so far.
    pub(crate) fn messages(&self) -> u64 {
        let sent = self.world.network.sent();
        sent.iter()
            .filter(|(name, _)| name.contains("client") || name.contains("target"))
            .map(|(_, it)| it.messages)
            .sum()
    }

    /// The rank of a shard of the object.
    fn rank_of(&self, shard: usize) -> u32 {
        self.client.object.layout().expect("a layout").shards[shard].rank.0
    }

    /// Writes, and ends the leader before its decision is durable or told.
    async fn crash_after_answer(&self, is_kept_down: bool) -> u32 {
        for byte in 1..=3 {
            self.set(0, 2 * CELL, byte).await;
        }
        self.world.sleep(Duration::from_secs(1)).await;
        self.set(0, 2 * CELL, 4).await;
        let leader = self.rank_of(if self.class.starts_with("EC") { 2 } else { 0 });
        self.world.kill(leader);
        self.world.keep_down(leader, is_kept_down);
        leader
    }

    async fn check_last_write(&self) {
        assert_eq!(self.bytes(0, 0, 2 * CELL).await, [4; 2 * CELL as usize]);
        self.client.object.verify(&self.client.context, 0).await.expect("equal shards");
    }

    async fn reintegrate(&self, rank: u32) {
        self.world.keep_down(rank, false);
        while !self.world.want("tank", rank, Wanted::In).await {
            self.world.sleep(Duration::from_secs(1)).await;
        }
    }
}

/// Checks flushes in a row and messages for each of many writes of `nr` bytes: to new dkeys, and then all to one.
fn costs(class: &'static str, nr: u64, messages: [u64; 2]) {
    const WRITES: u64 = 100;
    play(3, class, async |scene| {
        for dkey in 1..=3 {
            scene.set(dkey, nr, 1).await;
        }
        for (step, messages) in [1, 0].into_iter().zip(messages) {
            let before = scene.messages();
            let writes = async {
                for number in 0..WRITES {
                    scene.set(10 + number * step, nr, 2).await;
                }
            };
            let (took, sent) = (scene.time(writes).await, scene.messages() - before);
            println!("{class}: {took:?} and {sent} messages for {WRITES} writes");
            assert!(took > FLUSH * WRITES as u32 && took < FLUSH * WRITES as u32 * 3 / 2, "{took:?}");
            assert!(sent <= messages * WRITES + 10, "{sent}");
        }
    });
}

/// Aim: a write without redundancy takes one flush and two messages.
#[test]
fn plain_writes_cost_one_flush() {
    costs("S1", CELL, [2, 2]);
}

/// Aim: a write of three replicas takes one flush in a row and six messages, also when it overwrites the one before.
#[test]
fn replicated_writes_cost_one_flush() {
    costs("RP_3G1", CELL, [6, 6]);
}

/// Aim: so does a whole stripe.
#[test]
fn whole_stripes_cost_one_flush() {
    costs("EC_2P1G1", 2 * CELL, [6, 6]);
}

/// Aim: so does a partial stripe, for which the client reads nothing. Only the first of an array goes to all shards.
#[test]
fn partial_stripes_cost_one_flush() {
    costs("EC_2P1G1", 100, [6, 4]);
}

/// Aim: in a classic container, a partial stripe takes two more messages, to read the other column.
#[test]
fn classic_partial_stripes_are_read() {
    play_classic(3, "EC_2P1G1", async |scene| {
        for dkey in 0..3 {
            scene.set(dkey, CELL, 1).await;
        }
        for byte in [2, 3] {
            let before = scene.messages();
            for number in 0..100 {
                scene.fill_at(&scene.client, CELL + 40 * number, 40, byte).await;
            }
            assert!(scene.messages() - before <= 8 * 100 + 10, "{}", scene.messages() - before);
            scene.client.object.verify(&scene.client.context, 0).await.expect("right parity");
        }
    });
}

/// Aim: clients that write different columns of the same rows at once, at random, leave right parity on both parity shards.
#[test]
fn concurrent_classic_updates_add_up() {
    play_classic(4, "EC_2P2G1", write_two_columns);
}

/// Aim: the same with column updates, which have different leaders.
#[test]
fn concurrent_column_updates_add_up() {
    play(4, "EC_2P2G1", write_two_columns);
}

async fn write_two_columns(scene: &Scene) {
    let other = Client::connect(&scene.world, "tank", 7, ["EC_2P2G1"; 2]).await.expect("a client");
    let write = async |client: &Client, column: u64| {
        let (mut random, mut model) = (StdRng::seed_from_u64(column), vec![0; CELL as usize]);
        for byte in 1..=100 {
            let idx = random.random_range(0..CELL);
            let nr = random.random_range(1..=CELL - idx);
            scene.fill_at(client, column * CELL + idx, nr, byte).await;
            model[idx as usize..][..nr as usize].fill(byte);
        }
        model
    };
    let (first, second) = join(write(&scene.client, 0), write(&other, 1)).await;
    scene.client.object.verify(&scene.client.context, 0).await.expect("right parity");
    assert_eq!(scene.bytes(0, 0, 2 * CELL).await, [first, second].concat());
}

/// Aim: an update too large for a column update, at the start of a dkey that exists, keeps the parity of the rest.
#[test]
fn a_wrong_precondition_is_refused() {
    play(3, "EC_2P1G1", async |scene| {
        scene.set(0, 34 * CELL, 1).await;
        scene.set(0, 33 * CELL, 2).await;
        scene.client.object.verify(&scene.client.context, 0).await.expect("right parity");
        assert_eq!(scene.bytes(0, 33 * CELL, 100).await, [1; 100]);
    });
}

/// Aim: a read at a participant doesn't wait for a deferred commit, and a transaction of another leader isn't restarted by one.
#[test]
fn deferred_commits_are_asked_for() {
    play(3, "EC_2P1G1", async |scene| {
        let others: Vec<_> = (0..6).map(|number| scene.open(number).expect("an object")).collect();
        for (byte, other) in (1..).zip(&others) {
            scene.set(0, 2 * CELL, byte).await;
            let took = scene.time(async { assert_eq!(scene.bytes(0, CELL, 8).await, [byte; 8]) }).await;
            assert!(byte == 1 || took < FLUSH * 2, "{took:?}");

            scene.set(0, 2 * CELL, byte).await;
            let transaction = Transaction::open(&scene.client.container, 0).expect("a transaction");
            for object in [other, &scene.client.object] {
                scene.fill(object, View::In(transaction.clone()), 0, 2 * CELL, 9).await.expect("a write");
            }
            transaction.commit(&scene.client.context).await.expect("no restart");
        }
    });
}

/// Aim: a leader that restarts without its decision commits what it has answered.
#[test]
fn a_restarted_leader_resumes() {
    play(3, "EC_2P1G1", async |scene| {
        scene.crash_after_answer(false).await;
        scene.world.sleep(Duration::from_secs(3)).await;
        scene.check_last_write().await;
    });
}

/// Aim: also when it comes back after the participants have gone on without it.
#[test]
fn a_lost_leader_follows() {
    play(3, "RP_3G1", async |scene| {
        let leader = scene.crash_after_answer(true).await;
        scene.until(2, ComponentState::Down).await;
        scene.world.sleep(Duration::from_secs(30)).await;
        scene.reintegrate(leader).await;
        scene.until(6, ComponentState::UpIn).await;
        scene.check_last_write().await;
    });
}

/// Aim: and when the participants are gone for good by then, so that only their spares have the write.
#[test]
fn a_lost_leader_is_rebuilt_without_its_participants() {
    play(5, "RP_2G1", async |scene| {
        let participant = scene.rank_of(1);
        let leader = scene.crash_after_answer(true).await;
        scene.world.sleep(Duration::from_secs(10)).await;
        while !scene.world.want("tank", leader, Wanted::Excluded).await {}
        scene.until(2, ComponentState::DownOut).await;
        scene.world.kill(participant);
        scene.world.keep_down(participant, true);
        scene.world.sleep(Duration::from_secs(10)).await;
        while !scene.world.want("tank", participant, Wanted::Excluded).await {}
        scene.until(4, ComponentState::DownOut).await;
        scene.reintegrate(leader).await;
        scene.until(8, ComponentState::UpIn).await;
        assert_eq!(scene.rank_of(0), leader);
        scene.check_last_write().await;
    });
}

/// Aim: a participant that was lost with a prepared part is reintegrated, though its leader is gone for good by then.
#[test]
fn a_lost_participant_is_rebuilt_without_its_leader() {
    play(5, "RP_2G1", async |scene| {
        let (leader, participant) = (scene.rank_of(0), scene.rank_of(1));
        for byte in 1..=4 {
            scene.set(0, 2 * CELL, byte).await;
        }
        for (rank, out) in [(participant, 2), (leader, 4)] {
            scene.world.kill(rank);
            scene.world.keep_down(rank, true);
            scene.world.sleep(Duration::from_secs(10)).await;
            while !scene.world.want("tank", rank, Wanted::Excluded).await {}
            scene.until(out, ComponentState::DownOut).await;
        }
        scene.reintegrate(participant).await;
        scene.until(8, ComponentState::UpIn).await;
        assert_eq!(scene.rank_of(1), participant);
        scene.check_last_write().await;
    });
}

/// Aim: a write within one cell touches its data shard and the parity shards, and no other, then or later.
#[test]
fn partial_stripes_touch_one_column() {
    play(6, "EC_4P2G1", async |scene| {
        scene.set(0, 4 * CELL, 1).await;
        let sent_by = |shard| -> u64 {
            let is_own =
                |name: &str| name.starts_with(&format!("rank{}-", scene.rank_of(shard))) && name.contains("target");
            scene.world.network.sent().iter().filter(|(name, _)| is_own(name)).map(|(_, it)| it.messages).sum()
        };
        scene.world.sleep(Duration::from_secs(62)).await;
        for column in 0..4 {
            // Idle targets answer the probes of their ports.
            let idle: Vec<u64> = (0..6).map(sent_by).collect();
            scene.world.sleep(Duration::from_secs(60)).await;
            let before: Vec<u64> = (0..6).map(sent_by).collect();
            scene.fill_at(&scene.client, column as u64 * CELL + 7, 100, 2).await;
            scene.world.sleep(Duration::from_secs(60)).await;
            let touched: Vec<usize> =
                (0..6).filter(|shard| sent_by(*shard) - before[*shard] > before[*shard] - idle[*shard]).collect();
            assert_eq!(touched, [column, 4, 5]);
        }
        scene.client.object.verify(&scene.client.context, 0).await.expect("right parity");
    });
}

/// Aim: when any one shard is lost right after column updates, the others give all data and list all extents, and so does its rebuild.
#[test]
fn column_updates_survive_each_shard() {
    play(3, "EC_2P1G1", async |scene| {
        let (Client { object, context, .. }, mut random, mut model) =
            (&scene.client, StdRng::seed_from_u64(1), vec![0; 6 * CELL as usize]);
        for shard in 0..3 {
            for byte in 1..=20 {
                let idx = random.random_range(0..model.len() / 64) * 64;
                scene.fill_at(&scene.client, idx as u64, 50, byte).await;
                model[idx..][..50].fill(byte);
            }
            let rank = scene.rank_of(shard);
            scene.world.kill(rank);
            scene.world.keep_down(rank, true);
            scene.until(2, ComponentState::Down).await;
            assert!(scene.bytes(0, 0, 6 * CELL).await == model, "without shard {shard}");
            for descending in [false, true] {
                let (mut anchor, mut listed) = (Anchor::default(), Vec::new());
                while !anchor.eof {
                    let page = object
                        .list_recxs(context, View::Newest, vec![0; 8], b"a".into(), None, descending, &mut anchor, 3)
                        .await;
                    listed.extend(page.expect("a page").recxs.iter().map(|it| (it.recx.idx as usize, it.recx.nr)));
                }
                if descending {
                    listed.reverse();
                }
                let written = (0..model.len()).step_by(64).filter(|idx| model[*idx] != 0);
                assert_eq!(listed, Vec::from_iter(written.map(|idx| (idx, 50))), "without shard {shard}");
            }
            scene.reintegrate(rank).await;
            scene.until(6, ComponentState::UpIn).await;
            object.verify(context, 0).await.expect("right parity");
        }
    });
}
