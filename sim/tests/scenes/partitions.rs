//! Broken links, and read leases without a majority.

use crate::Scene;
use daos_engine::node::conditions::Kind;
use daos_proto::Message;
use daos_proto::drpc::Method;
use daos_proto::mgmt::{PoolQueryReq, PoolQueryResp};
use daos_sim::client::Client;

/// Aim: one end of a one-way link is excluded, stays out under another leader, and is back when the link is.
#[test]
fn a_broken_link_costs_one_rank() {
    Scene::play(4, 3, "RP_4G1", async |scene| {
        let world = &scene.world;
        world.break_one_way(2, 3);
        scene.assert_works().await;
        assert_eq!(scene.subjects(Kind::Link), ["ranks 2 and 3"; 2]);
        scene.pass_s(1).await;
        let version = world.oldest_map("tank");
        world.kill(world.leader("tank").unwrap());
        scene.pass_s(15).await;
        assert_eq!((world.excluded("tank"), world.oldest_map("tank")), (Some([3].into()), version));
        world.heal();
        scene.pass_s(12).await;
        scene.assert_works().await;
        assert_eq!((world.excluded("tank"), world.conditions()), (Some([].into()), Vec::new()));
    });
}

/// Aim: a pool without redundancy loses no rank to a broken link, not even to that of its only service replica.
#[test]
fn unprotected_data_stays_available() {
    Scene::play(3, 1, "SX", async |scene| {
        scene.world.break_link(0, 2);
        scene.pass_s(15).await;
        scene.assert_works().await;
        scene.client.container.aggregate(&scene.client.context, 0).await.unwrap();
        assert_eq!(scene.world.excluded("tank"), Some([].into()));
    });
}

/// Aim: of two halves, that with the pool service's quorum goes on. The other serves nothing stale, and says why.
#[test]
fn the_half_with_the_quorum_serves() {
    Scene::play(4, 3, "RP_4G1", async |scene| {
        let (world, other) = (&scene.world, Client::connect(&scene.world, "tank", 1, ["RP_4G1"; 2]).await.unwrap());
        scene.assert_works().await;
        other.object.verify(&other.context, 0).await.unwrap();
        for rank in [0, 1] {
            world.cut_client(1, rank);
            (2..4).for_each(|far| world.break_link(rank, far));
        }
        scene.assert_works().await;
        assert!(other.read_at(0, u64::MAX).await.is_err());
        assert_eq!((world.excluded("tank"), scene.subjects(Kind::ReadLease).len()), (Some([2, 3].into()), 2));
        world.heal();
        scene.pass_s(15).await;
        assert_eq!((world.excluded("tank"), world.conditions()), (Some([].into()), Vec::new()));
    });
}

/// Aim: a message that is lost between engines fails no management call, and leaves no rank out of its answer.
#[test]
fn a_query_survives_lost_messages() {
    Scene::play(4, 3, "RP_2G1", async |scene| {
        let pool = scene.client.container.pool();
        scene.world.network.lose(20_000);
        for _ in 0..100 {
            let id = pool.uuid().to_string();
            let request = PoolQueryReq { id, svc_ranks: (0..4).collect(), query_mask: 1, ..Default::default() };
            let answer = scene.world.ask(Method::PoolQuery, &request.encode_to_vec()).await.unwrap();
            let answer = PoolQueryResp::decode(answer.as_slice()).unwrap();
            assert_eq!((answer.status, answer.tier_stats.first().map(|it| it.total)), (0, Some(8 * (16 << 20))));
        }
    });
}
