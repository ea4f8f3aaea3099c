//! The stores of a pool's service: their cost in flushes, and disks that are slow, hung, full, failing or damaged.

use super::Scene;
use daos_client::{Container, Pool};
use daos_common::label::ContName;
use daos_common::pool_map::Wanted;
use daos_common::{Der, Result, flags};
use daos_engine::node::conditions::Kind;
use daos_engine::pool::service::PoolService;
use daos_sim::service_store::{self, Behaviour};
use daos_wire::pool::AttrAction;
use futures_util::future::{join, join_all};
use rand::{SeedableRng, rngs::StdRng};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

fn play(replicas: u32, story: impl AsyncFnOnce(&Scene)) {
    Scene::play(3, replicas, "RP_2G1", story);
}

async fn until(scene: &Scene, what: &str, holds: impl Fn() -> bool) {
    let end = scene.world.network.elapsed() + Duration::from_secs(60);
    while !holds() {
        assert!(scene.world.network.elapsed() < end, "not in time: {what}");
        scene.world.sleep(Duration::from_millis(100)).await;
    }
}

fn leading(scene: &Scene, rank: u32) -> Option<Rc<PoolService>> {
    scene.world.service(rank)?.pool(scene.client.container.pool().uuid()).ok()
}

fn leader(scene: &Scene) -> Option<u32> {
    (0..3).find(|rank| leading(scene, *rank).is_some())
}

fn damage(scene: &Scene, rank: u32, text: &[u8]) -> Result<usize> {
    service_store::damage(scene.world.storage(rank), scene.client.container.pool().uuid(), text)
}

fn has(scene: &Scene, rank: u32, kind: Kind) -> bool {
    scene.world.service(rank).is_some_and(|it| it.node.conditions.active().iter().any(|it| it.condition.kind == kind))
}

async fn until_healed(scene: &Scene) {
    let voters = || Some(leading(scene, leader(scene)?)?.db.service_ranks().len());
    let is_clean = || (0..3).all(|rank| !has(scene, rank, Kind::ServiceReplica));
    until(scene, "three replicas work", || {
        scene.world.replicas("tank").len() == 3 && voters() == Some(3) && is_clean()
    })
    .await;
}

async fn set(Scene { client, .. }: &Scene, name: &str, value: &[u8]) -> Result<()> {
    client.container.attributes(&client.context, AttrAction::Set(vec![(name.into(), value.into())])).await.map(drop)
}

async fn get(Scene { client, .. }: &Scene, name: &str) -> Result<Vec<u8>> {
    Ok(client.container.attributes(&client.context, AttrAction::Get(vec![name.into()])).await?.values.remove(0))
}

async fn open(Scene { client, .. }: &Scene) -> Arc<Container> {
    let name = ContName::Uuid(client.container.uuid());
    Container::open(&client.context, client.container.pool(), name, flags::OPEN_RO).await.unwrap().container
}

/// The outcome of `work`, and the most flushes that it took on a replica.
async fn flushes<T>(Scene { world, .. }: &Scene, work: impl Future<Output = T>) -> (T, u64) {
    let before = [0, 1, 2].map(|rank| world.service_store(rank).flushes());
    let outcome = work.await;
    world.sleep(Duration::from_millis(300)).await;
    (outcome, (0..3).map(|rank| world.service_store(rank).flushes() - before[rank as usize]).max().unwrap())
}

/// Aim: an open or a close takes at most 2 flushes on a replica, concurrent ones share theirs, and evicting 1,000 handles takes at most 20.
#[test]
fn flushes_are_few() {
    play(3, async |scene| {
        let (container, count) = flushes(scene, open(scene)).await;
        assert!((1..=2).contains(&count), "{count} for an open");
        let (closed, count) = flushes(scene, container.close(&scene.client.context)).await;
        assert!(closed.is_ok() && (1..=2).contains(&count), "{count} for a close");
        let (handles, count) = flushes(scene, join_all((0..1000).map(|_| open(scene)))).await;
        assert!(count < 500, "{count} for 1,000 opens");
        let rank = leader(scene).unwrap();
        let (pool, service) = (leading(scene, rank).unwrap(), scene.world.service(rank).unwrap());
        let (evicted, count) = flushes(scene, pool.db.answer(pool.evict(&service.cluster, &[], ""))).await;
        assert!(evicted.is_ok() && (1..=20).contains(&count), "{count} for the eviction");
        assert_eq!(handles[999].query(&scene.client.context).await.unwrap_err().code(), Der::NO_HDL);
    });
}

/// Aim: a follower gets a backlog in messages of bounded size, each with its flush, and an entry above that size passes too.
#[test]
fn appends_are_bounded() {
    play(3, async |scene| {
        let Scene { world, client, .. } = scene;
        let follower = world.service_store((leader(scene).unwrap() + 1) % 3);
        follower.behave(Behaviour::Hung);
        let many = (0..4096).map(|number| (number.to_string(), vec![1])).collect();
        client.container.attributes(&client.context, AttrAction::Set(many)).await.unwrap();
        for _ in 0..20 {
            set(scene, "a", &vec![1; 100_000]).await.unwrap();
        }
        let ((), count) = flushes(scene, async { follower.behave(Behaviour::Sound) }).await;
        assert!((10..15).contains(&count), "{count} flushes for 2 MB");
    });
}

/// Aim: flushes that take longer than an election timeout depose no leader and exclude no rank, and an election succeeds despite them.
#[test]
fn slow_disks_only_slow_it_down() {
    play(3, async |scene| {
        let (world, first) = (&scene.world, leader(scene).unwrap());
        let version = world.state().map_version;
        world.service_store(first).behave(Behaviour::Slow(Duration::from_secs(4)));
        set(scene, "a", b"1").await.unwrap();
        (0..3).for_each(|rank| world.service_store(rank).behave(Behaviour::Slow(Duration::from_secs(2))));
        set(scene, "a", b"2").await.unwrap();
        assert_eq!((leader(scene), world.state().map_version), (Some(first), version));
        world.keep_down(first, true);
        world.kill(first);
        until(scene, "another leads", || leader(scene).is_some()).await;
        assert_eq!(get(scene, "a").await.unwrap(), b"2");
    });
}

/// Aim: a leader whose disk hangs or fails gives way, says so, stays in the system, and comes back with its disk.
#[test]
fn a_leader_without_a_disk_gives_way() {
    play(3, async |scene| {
        let (world, version) = (&scene.world, scene.world.state().map_version);
        for (behaviour, seconds) in [(Behaviour::Hung, 2), (Behaviour::Failing, 2), (Behaviour::Failing, 40)] {
            let first = leader(scene).unwrap();
            world.service_store(first).behave(behaviour);
            set(scene, "a", b"1").await.unwrap();
            world.sleep(Duration::from_secs(seconds)).await;
            assert!(leading(scene, first).is_none() && has(scene, first, Kind::ServiceReplica), "{behaviour:?}");
            world.service_store(first).behave(Behaviour::Sound);
            until_healed(scene).await;
        }
        assert_eq!(world.state().map_version, version);
    });
}

/// Aim: a change is not answered while only the leader, or only its followers, could have flushed it; once answered it survives the power.
#[test]
fn answers_wait_for_the_disks() {
    play(3, async |scene| {
        let (world, first) = (&scene.world, leader(scene).unwrap());
        for hung in [vec![first], vec![(first + 1) % 3, (first + 2) % 3]] {
            let behave = |behaviour| hung.iter().for_each(|rank| world.service_store(*rank).behave(behaviour));
            behave(Behaviour::Hung);
            let answered = async { set(scene, "a", &[hung.len() as u8]).await.map(|()| world.network.elapsed()) };
            let released = async {
                world.sleep(Duration::from_secs(1)).await;
                behave(Behaviour::Sound);
                world.network.elapsed()
            };
            let (answered, released) = join(answered, released).await;
            assert!(answered.unwrap() >= released);
        }
        (0..3).for_each(|rank| world.cut_power(rank, &mut StdRng::seed_from_u64(1)).unwrap());
        until_healed(scene).await;
        assert_eq!(get(scene, "a").await.unwrap(), [2]);
    });
}

/// Aim: a damaged replica doesn't help to elect one that lacks a committed change, and is replaced from a snapshot in several chunks.
#[test]
fn a_damaged_replica_is_replaced() {
    play(3, async |scene| {
        let (world, first) = (&scene.world, leader(scene).unwrap());
        let (damaged, behind) = ((first + 1) % 3, (first + 2) % 3);
        for number in 0..120 {
            set(scene, &number.to_string(), &[7; 5000]).await.unwrap();
        }
        world.service_store(behind).behave(Behaviour::Failing);
        set(scene, "owner", b"carol@").await.unwrap();
        world.keep_down(first, true);
        [first, damaged].into_iter().for_each(|rank| world.kill(rank));
        world.service_store(behind).behave(Behaviour::Sound);
        assert_eq!(damage(scene, damaged, b"carol@").unwrap(), 1);
        world.sleep(Duration::from_secs(8)).await;
        assert!(leader(scene).is_none() && has(scene, damaged, Kind::ServiceReplica));
        world.keep_down(first, false);
        until_healed(scene).await;
        // Only the new replica gets the next change, so it has to lead then.
        let second = leader(scene).unwrap();
        let other = world.service_store(3 - second - damaged);
        other.behave(Behaviour::Failing);
        set(scene, "a", b"1").await.unwrap();
        world.keep_down(second, true);
        world.kill(second);
        other.behave(Behaviour::Sound);
        until(scene, "the new replica leads", || leader(scene) == Some(damaged)).await;
        assert_eq!(get(scene, "owner").await.unwrap(), b"carol@");
        assert_eq!(get(scene, "0").await.unwrap(), [7; 5000]);
    });
}

/// Aim: the only replica's damaged file is named and kept, and serves again once it is restored.
#[test]
fn the_only_replica_is_kept() {
    play(1, async |scene| {
        let (world, rank) = (&scene.world, leader(scene).unwrap());
        set(scene, "owner", b"carol@").await.unwrap();
        world.kill(rank);
        damage(scene, rank, b"carol@").unwrap();
        until(scene, "it is reported", || has(scene, rank, Kind::ServiceReplica)).await;
        let error = get(scene, "owner").await.unwrap_err();
        assert!(error.code() == Der::DF_INVAL && error.message().contains("rdb-pool"), "{error}");
        assert_eq!(damage(scene, rank, b"barol@").unwrap(), 1);
        until(scene, "it is back", || !has(scene, rank, Kind::ServiceReplica)).await;
        assert_eq!(get(scene, "owner").await.unwrap(), b"carol@");
    });
}

/// Aim: a store that is full, because the followers' file systems are, takes map changes, a close, a connect and a destroy.
#[test]
fn a_full_store_can_be_emptied() {
    // SAFETY: each scene has a process of its own, and no thread of it reads the environment yet.
    unsafe { std::env::set_var("DAOS_MD_CAP", "16") };
    play(3, async |scene| {
        let (Scene { world, client, .. }, first) = (scene, leader(scene).unwrap());
        [1, 2].into_iter().for_each(|next| world.service_store((first + next) % 3).behave(Behaviour::Full));
        let mut names = (0..).map(|number| format!("a{number}"));
        for (size, pause_ms) in [(512 << 10, 500), (16 << 10, 0), (160, 0)] {
            let refusal = loop {
                match set(scene, &names.next().unwrap(), &vec![1; size]).await {
                    Ok(()) => world.sleep(Duration::from_millis(pause_ms)).await,
                    Err(error) => break error,
                }
            };
            assert_eq!(refusal.code(), Der::NOSPACE, "{refusal}");
        }
        until(scene, "it is reported", || (0..3).all(|rank| has(scene, rank, Kind::ServiceSpace))).await;
        assert!(world.want("tank", (first + 1) % 3, Wanted::Drained).await);
        client.container.close(&client.context).await.unwrap();
        let pool = Pool::connect(&client.context, "tank", "", flags::OPEN_RW).await.unwrap();
        pool.destroy_container(&client.context, ContName::Uuid(client.container.uuid()), true).await.unwrap();
        until(scene, "all is well", || (0..3).all(|rank| !has(scene, rank, Kind::ServiceSpace))).await;
        pool.attributes(&client.context, AttrAction::Set(vec![("a".into(), vec![1; 100_000])])).await.unwrap();
    });
}
