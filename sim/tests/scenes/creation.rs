//! Creations of pools that meet an election or a destruction, at each moment.

use super::Scene;
use daos_common::{Der, Error, Result};
use daos_engine::mgmt::calls;
use daos_proto::drpc::Method;
use daos_proto::{Message, mgmt};
use daos_sim::world::World;
use futures_util::future::join;
use std::time::Duration;
use uuid::Uuid;

const RANKS: [u32; 3] = [0, 1, 2];

async fn call<A: Message + Default>(world: &World, rank: u32, method: Method, request: impl Message) -> A {
    let answer = calls::call(&world.service(rank).unwrap(), method, &request.encode_to_vec()).await;
    A::decode(answer.unwrap().as_slice()).unwrap()
}

async fn create(world: &World, rank: u32, pool: Uuid) -> Result<mgmt::PoolCreateResp> {
    let (uuid, ranks, tier_bytes) = (pool.to_string(), RANKS.to_vec(), vec![32 << 20]);
    let request = mgmt::PoolCreateReq { uuid, ranks, tier_bytes, num_svc_reps: 3, ..Default::default() };
    let answer: mgmt::PoolCreateResp = call(world, rank, Method::PoolCreate, request).await;
    Error::from_status(answer.status, "creating it").map(|()| answer)
}

async fn destroy(world: &World, rank: u32, pool: Uuid) {
    let request =
        mgmt::PoolDestroyReq { id: pool.to_string(), force: true, svc_ranks: RANKS.to_vec(), ..Default::default() };
    assert_eq!(call::<mgmt::PoolDestroyResp>(world, rank, Method::PoolDestroy, request).await.status, 0);
}

/// Whether all ranks have a replica of the pool's service, and it answers.
async fn is_whole(world: &World, pool: Uuid) -> bool {
    let request = mgmt::GetAclReq { id: pool.to_string(), svc_ranks: RANKS.to_vec(), ..Default::default() };
    call::<mgmt::AclResp>(world, 2, Method::PoolGetAcl, request).await.status == 0
        && RANKS.iter().all(|rank| world.service(*rank).unwrap().replica(pool).is_ok())
}

/// So many moments, spread over the time of an undisturbed creation.
async fn moments(world: &World, count: u32) -> impl Iterator<Item = Duration> {
    let (pool, began) = (Uuid::new_v4(), world.network.elapsed());
    create(world, 0, pool).await.unwrap();
    let time = world.network.elapsed() - began;
    destroy(world, 0, pool).await;
    (0..count).map(move |step| time * step / count)
}

/// Aim: the creating rank stalls for longer than an election takes. The pool is created, whichever replica leads then.
#[test]
fn another_replica_is_elected() {
    Scene::play(3, 3, "RP_2G1", async |Scene { world, .. }| {
        let mut led_elsewhere = 0;
        for moment in moments(world, 20).await {
            let stall = async {
                world.sleep(moment).await;
                world.stand_still(0, true);
                world.sleep(Duration::from_secs(3)).await;
                world.stand_still(0, false);
            };
            let pool = Uuid::new_v4();
            let (created, ()) = join(create(world, 0, pool), stall).await;
            let created = created.unwrap_or_else(|error| panic!("stalled after {moment:?}: {error}"));
            assert_eq!((created.svc_reps.len(), created.tgt_ranks.as_slice()), (3, &RANKS[..]));
            led_elsewhere += u32::from(created.svc_ldr != 0);
            assert!(is_whole(world, pool).await, "stalled after {moment:?}");
            destroy(world, 0, pool).await;
            world.sleep(Duration::from_secs(10)).await;
        }
        assert!(led_elsewhere > 0, "no stall has met the election");
    });
}

/// Aim: a new leader of the management service destroys a pool whose creation is still running, and creates it anew. When the first
/// creation cleans up, it takes nothing of the second.
#[test]
fn a_canceled_creation_spares_the_next() {
    Scene::play(3, 3, "RP_2G1", async |Scene { world, .. }| {
        let mut canceled = 0;
        for (moment, rank) in moments(world, 40).await.zip(RANKS.into_iter().cycle()) {
            let pool = Uuid::new_v4();
            let anew = async {
                world.sleep(moment).await;
                destroy(world, rank, pool).await;
                create(world, rank, pool).await.map(drop)
            };
            let (first, second) = join(create(world, 0, pool), anew).await;
            canceled += u32::from(first.is_err_and(|error| error.code() == Der::CANCELED));
            assert_eq!(second, Ok(()), "destroyed after {moment:?} by rank {rank}");
            assert!(is_whole(world, pool).await, "destroyed after {moment:?} by rank {rank}");
            destroy(world, 0, pool).await;
        }
        assert!(canceled > 0, "no destruction has met a creation");
    });
}
