//! Groups that go on without their data.

use crate::Scene;
use daos_client::object::handle::OPEN_RW;
use daos_client::{Array, Object, Transaction, UserMemory, View};
use daos_common::head::Seed;
use daos_common::oclass::ObjectClass;
use daos_common::pool_map::{ComponentState, Wanted};
use daos_common::{Der, Iod, IodKind, ObjectId, Recx, flags};
use daos_wire::pool::RebuildState;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

/// Records of a cell.
const CELL: u64 = 4096;
/// The ranks that are lost.
pub(crate) const LOST: [u32; 2] = [3, 4];

/// A byte array with a single group, which has as many shards as can be on the ranks that are lost. Dkeys are its chunks.
struct Victim<'a> {
    scene: &'a Scene,
    object: Arc<Object>,
}

impl Victim<'_> {
    /// The first from an object number on.
    fn from(scene: &Scene, first: u64) -> Victim<'_> {
        let (container, class) = (&scene.client.container, ObjectClass::from_name(scene.class).expect("a class"));
        let open =
            |lo| Object::open(container, container.generate_oid(ObjectId { lo, hi: 0 }, 13, class.id(), 0)?, OPEN_RW);
        let is_hit = |object: &Arc<Object>| {
            let shards = &object.layout().expect("a layout").shards;
            shards.iter().filter(|place| LOST.contains(&place.rank.0)).count() == shards.len().min(LOST.len())
        };
        let object = (first..first + 1000).map(|lo| open(lo).expect("an object")).find(is_hit).expect("one is there");
        Victim { scene, object }
    }

    async fn write_if(&self, conditions: u64, dkey: u64, records: Range<u64>, byte: u8) -> Result<(), Der> {
        let mut bytes = vec![byte; records.clone().count()];
        // SAFETY: `bytes` outlives the operation, which is awaited here.
        let memory = [unsafe { UserMemory::new([(bytes.as_mut_ptr(), bytes.len())]) }];
        let (context, dkey) = (&self.scene.client.context, key(dkey).into());
        let written =
            self.object.update(context, View::Newest, conditions, dkey, vec![iod(records)].into(), &memory).await;
        written.map_err(|error| error.code())
    }

    async fn write(&self, dkey: u64, records: Range<u64>, byte: u8) {
        self.write_if(0, dkey, records, byte).await.expect("a write");
    }

    /// The byte that all of some records have.
    async fn read_in(&self, view: View, dkey: u64, records: Range<u64>) -> Result<u8, Der> {
        let mut bytes = vec![0; records.clone().count()];
        // SAFETY: as above.
        let memory = [unsafe { UserMemory::new([(bytes.as_mut_ptr(), bytes.len())]) }];
        let (context, dkey) = (&self.scene.client.context, key(dkey).into());
        self.object.fetch(context, view, 0, dkey, vec![iod(records)].into(), &memory).await.map_err(|it| it.code())?;
        assert!(bytes.iter().all(|byte| *byte == bytes[0]));
        Ok(bytes[0])
    }

    async fn read(&self, dkey: u64, records: Range<u64>) -> Result<u8, Der> {
        self.read_in(View::Newest, dkey, records).await
    }

    fn array(&self) -> Arc<Array> {
        Array::with_attributes(self.object.clone(), 1, 1 << 20).expect("an array")
    }

    async fn size(&self) -> Result<u64, Der> {
        self.array().size(&self.scene.client.context, View::Newest).await.map_err(|error| error.code())
    }
}

fn key(dkey: u64) -> Vec<u8> {
    dkey.to_le_bytes().to_vec()
}

fn iod(records: Range<u64>) -> Iod {
    let recxs = vec![Recx { idx: records.start, nr: records.end - records.start }];
    Iod { akey: b"0".into(), kind: IodKind::Array, size: 1, recxs, flags: 0 }
}

/// Waits until so many ranks are in service, and nothing is rebuilt.
pub(crate) async fn settle(scene: &Scene, ranks: usize) {
    loop {
        scene.world.sleep(Duration::from_secs(1)).await;
        let pool = scene.client.container.pool().query(&scene.client.context, false, Vec::new()).await.expect("a pool");
        if pool.rebuild.state == RebuildState::Done && pool.map.count_targets(&[ComponentState::UpIn]) == 2 * ranks {
            return;
        }
    }
}

pub(crate) async fn stop(scene: &Scene, rank: u32, down: usize) {
    // No commit is left deferred.
    scene.world.sleep(Duration::from_secs(1)).await;
    scene.world.kill(rank);
    scene.world.keep_down(rank, true);
    scene.until(2 * down, ComponentState::Down).await;
}

/// Loses both ranks, and accepts that.
pub(crate) async fn lose_both(scene: &Scene) {
    for rank in LOST {
        assert!(scene.world.want("tank", rank, Wanted::Excluded).await);
    }
    settle(scene, 3).await;
    scene.client.set_healthy().await.expect("a status");
    settle(scene, 3).await;
}

/// Lost records are errors, and overwritten or punched ones are sound, also after aggregation, a rebuild and a restart.
async fn overwrite_after_a_loss(scene: &Scene) {
    let (context, container) = (&scene.client.context, &scene.client.container);
    let [patched, removed, emptied] = [1000, 2000, 3000].map(|first| Victim::from(scene, first));
    for victim in [&patched, &removed, &emptied] {
        victim.write(1, 0..2 * CELL, 1).await;
    }
    let snapshot = container.create_snapshot(context, "before".into()).await.expect("a snapshot");
    lose_both(scene).await;
    // Small and large parts of stripes, and the beginning of a dkey.
    let patches = [(1, 10..20), (1, 3 * CELL..100 * CELL + 1), (2, 0..100 * CELL + 1)];
    for (dkey, records) in patches.clone() {
        patched.write(dkey, records, 2).await;
    }
    patched.object.punch_dkey(context, View::Newest, 0, key(3)).await.expect("a punch");
    removed.object.punch(context, View::Newest, 0).await.expect("a punch");
    emptied.array().set_size(context, View::Newest, 0).await.expect("a truncation");
    let check = async || {
        for (dkey, records) in patches.clone() {
            assert_eq!(patched.read(dkey, records).await, Ok(2));
        }
        for (dkey, records) in [(1, 9..20), (1, CELL + 10..CELL + 20), (2, 101 * CELL..101 * CELL + 1), (4, 0..1)] {
            assert_eq!(patched.read(dkey, records).await, Err(Der::DATA_LOSS));
        }
        assert_eq!(patched.write_if(flags::COND_DKEY_INSERT, 4, 0..1, 3).await, Err(Der::DATA_LOSS));
        assert_eq!(patched.write_if(flags::COND_DKEY_INSERT, 1, 0..1, 3).await, Err(Der::EXIST));
        assert_eq!(patched.read(3, 0..CELL).await, Ok(0));
        assert_eq!(
            [patched.size().await, removed.size().await, emptied.size().await],
            [Err(Der::DATA_LOSS), Ok(0), Ok(0)]
        );
        assert_eq!(removed.read_in(View::At(snapshot), 1, 0..1).await, Err(Der::DATA_LOSS));
    };
    check().await;
    container.aggregate(context, 0).await.expect("aggregation");
    check().await;
    for rank in LOST {
        while !scene.world.want("tank", rank, Wanted::In).await {
            scene.world.sleep(Duration::from_secs(1)).await;
        }
    }
    settle(scene, 5).await;
    (0..5).for_each(|rank| scene.world.kill(rank));
    scene.world.sleep(Duration::from_secs(30)).await;
    settle(scene, 5).await;
    check().await;
    let new = Victim::from(scene, container.alloc_oids(context, 1000).await.expect("numbers"));
    assert_eq!(new.size().await, Ok(0));
    if let [first, _, ..] = &patched.object.layout().expect("a layout").shards[..] {
        stop(scene, first.rank.0, 1).await;
        check().await;
    }
    container.forget_losses(context).await.expect("no record");
    assert_eq!(patched.read(1, 0..10).await, Ok(0));
}

/// Aim: [`overwrite_after_a_loss`] of replicas.
#[test]
fn lost_replicas() {
    Scene::play(5, 3, "RP_2G1", overwrite_after_a_loss);
}

/// Aim: the same of an erasure code, whose partial stripes are written and read degraded.
#[test]
fn lost_stripes() {
    Scene::play(5, 3, "EC_2P1G1", overwrite_after_a_loss);
}

/// Aim: the same without redundancy.
#[test]
fn lost_unprotected_shards() {
    Scene::play(5, 3, "S1", overwrite_after_a_loss);
}

/// Aim: an outdated replica isn't read, not even where aggregation could join it with new records, until the loss is forgotten.
#[test]
fn an_outdated_replica() {
    Scene::play(5, 1, "RP_2G1", async |scene| {
        let (context, victim) = (&scene.client.context, Victim::from(scene, 1000));
        victim.write(1, 0..10, 1).await;
        stop(scene, LOST[0], 1).await;
        victim.write(1, 0..10, 2).await;
        stop(scene, LOST[1], 2).await;
        scene.world.keep_down(LOST[0], false);
        settle(scene, 4).await;
        scene.client.set_healthy().await.expect("a status");
        settle(scene, 4).await;
        victim.write(1, 10..20, 3).await;
        scene.client.container.aggregate(context, 0).await.expect("aggregation");
        assert_eq!([victim.read(1, 0..10).await, victim.read(1, 10..20).await], [Err(Der::DATA_LOSS), Ok(3)]);
        victim.object.forget_losses(context, View::Newest).await.expect("a punch");
        assert_eq!(victim.read(1, 0..10).await, Ok(1));
    });
}

/// Aim: the rebuild also ends if the outdated replica has a prepared write, whose leader had the only other one.
#[test]
fn an_outdated_replica_with_a_prepared_write() {
    Scene::play(5, 1, "RP_2G1", async |scene| {
        let victim = Victim::from(scene, 1000);
        let [leader, participant] = [0, 1].map(|shard| victim.object.layout().expect("a layout").shards[shard].rank.0);
        for byte in 1..=3 {
            victim.write(1, 0..10, byte).await;
        }
        scene.world.kill(participant);
        scene.world.keep_down(participant, true);
        victim.write(1, 0..10, 4).await;
        stop(scene, leader, 2).await;
        scene.world.keep_down(participant, false);
        settle(scene, 4).await;
        scene.client.set_healthy().await.expect("a status");
        settle(scene, 4).await;
        assert_eq!(victim.read(1, 0..10).await, Err(Der::DATA_LOSS));
    });
}

/// Aim: a small file that has lost nothing stays in its head for a reader at an earlier epoch, also after the loss is forgotten.
#[test]
fn a_sound_head_at_an_earlier_epoch() {
    Scene::play(5, 3, "RP_3G1", async |scene| {
        let context = &scene.client.context;
        let container = &scene.client.container;
        assert!(container.has_heads());
        let plain = Victim::from(scene, 1000).object.oid();
        let object = Object::open(container, Seed::from_hash_of(plain).give_to(plain), OPEN_RW).expect("an object");
        let file = Victim { scene, object };
        file.write(1, 0..10, 1).await;
        lose_both(scene).await;
        container.forget_losses(context).await.expect("no record");

        let reader = Transaction::open(container, 0).expect("a transaction");
        assert_eq!(file.read_in(View::In(reader.clone()), 1, 0..5).await, Ok(1));
        scene.world.sleep(Duration::from_secs(2)).await;
        file.write(1, 0..10, 2).await;
        assert_eq!(file.read_in(View::At(reader.epoch().expect("an epoch")), 1, 5..10).await, Ok(1));
    });
}
