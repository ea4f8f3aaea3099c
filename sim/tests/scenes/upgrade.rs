//! What `dmg pool upgrade` hears.

use daos_client::object::handle::OPEN_RW;
use daos_client::{Object, View};
use daos_common::ObjectId;
use daos_common::oclass::ObjectClass;
use daos_common::props::{self, POOL_VERSION, UpgradeStatus, po};
use daos_sim::client::Client;
use daos_sim::world::World;
use futures_util::future::{Either, join, join_all, select};
use std::pin::pin;
use std::time::Duration;

const RANKS: u32 = 2;
const OBJECTS: u64 = 400;
const WRITERS: u64 = 16;

/// Aim: a pool tells how far its upgrade is, and that grows while its records are migrated.
#[test]
fn an_upgrade_shows_its_progress() {
    daos_sim::os::enter(1);
    let world = World::new(1, RANKS).expect("a world");
    let told = world.tell_managed(async {
        for rank in 0..RANKS {
            world.start(rank).await?;
        }
        world.create_old_pool("tank", RANKS, 1).await?;
        let client = Client::connect(&world, "tank", 0, ["RP_2G1"; 2]).await?;
        let class = ObjectClass::from_name("RP_2G1")?.id();
        for lo in 100..100 + OBJECTS {
            let oid = client.container.generate_oid(ObjectId { lo, hi: 0 }, 0, class, 0)?;
            client.write(&*Object::open(&client.container, oid, OPEN_RW)?, View::Newest, 0, 1).await?;
        }
        daos_failpoints::take_small_steps(true);
        let watch = async {
            let mut seen = Vec::new();
            loop {
                let pool = world.query_targets("tank").await.expect("an answer");
                if u64::from(pool.pool_layout_ver) == POOL_VERSION {
                    return seen;
                }
                seen.extend(Some(pool.upgraded_permille).filter(|done| *done > 0));
            }
        };
        // Simulated work takes no time, but a target pauses its upgrade while it has requests.
        let keep_busy = async |key| {
            world.sleep(Duration::from_micros(13 * key)).await;
            loop {
                client.write(&client.object, View::Newest, key, 1).await.expect("a write");
            }
        };
        let (upgrade, writers) = (pin!(join(world.upgrade("tank"), watch)), join_all((0..WRITERS).map(keep_busy)));
        let Either::Left(((is_accepted, mut seen), _)) = select(upgrade, writers).await else {
            unreachable!("the writers never end")
        };
        seen.dedup();
        assert!(is_accepted && seen.len() >= 5 && seen.is_sorted() && seen[seen.len() - 1] <= 1000, "{seen:?}");
        Ok(())
    });
    told.expect("a story");
}

/// Aim: a request that is resent after a rank has died isn't refused if the upgrade has begun.
#[test]
fn a_resent_upgrade_is_accepted() {
    daos_sim::os::enter(1);
    let world = World::new(1, RANKS).expect("a world");
    let told = world.tell_managed(async {
        for rank in 0..RANKS {
            world.start(rank).await?;
        }
        world.create_old_pool("tank", RANKS, 1).await?;
        let client = Client::connect(&world, "tank", 0, ["RP_2G1"; 2]).await?;
        let follower = 1 - world.replicas("tank")[0];
        let has_begun = async || {
            let answer = client.container.pool().query(&client.context, false, vec![po::UPGRADE_STATUS]).await;
            props::number(&answer.expect("an answer").props, po::UPGRADE_STATUS) == UpgradeStatus::InProgress as u64
        };
        client.write(&client.object, View::Newest, 0, 1).await?;
        let kill = async {
            while !has_begun().await {}
            world.keep_down(follower, true);
            world.kill(follower);
        };
        join(world.upgrade("tank"), kill).await;
        assert!(has_begun().await && world.upgrade("tank").await);
        Ok(())
    });
    told.expect("a story");
}
