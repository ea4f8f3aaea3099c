//! Many handles, attributes and snapshots, and a pool service that changes its leader while they go.

use super::Scene;
use daos_client::{Container, View};
use daos_common::acl::OPEN_EVICT;
use daos_common::flags::{OPEN_EX, OPEN_RO, OPEN_RW};
use daos_common::label::ContName;
use daos_common::{Der, Result};
use daos_sim::client::Client;
use daos_wire::pool::AttrAction;
use futures_util::future::{join, try_join_all};
use std::sync::Arc;
use std::time::Duration;

impl Scene {
    async fn open_again(&self, flags: u64) -> Result<Arc<Container>> {
        let (context, cont) = (&self.client.context, &self.client.container);
        Ok(Container::open(context, cont.pool(), ContName::Uuid(cont.uuid()), flags).await?.container)
    }

    /// More than one step closes.
    async fn open_many(&self) {
        try_join_all((0..1100).map(|_| self.open_again(OPEN_RO))).await.unwrap();
    }

    async fn service_leader(&self) -> u32 {
        self.client.container.pool().query(&self.client.context, false, Vec::new()).await.unwrap().leader.0
    }
}

/// Aim: the handles of a large container end when its destroy is answered, and the next leader removes what is left of it.
#[test]
fn the_next_leader_finishes_a_destroy() {
    Scene::play(3, 3, "RP_2G1", async |scene| {
        let (context, cont) = (&scene.client.context, &scene.client.container);
        let attrs = (0..4096).map(|number| (number.to_string(), Vec::new())).collect();
        cont.attributes(context, AttrAction::Set(attrs)).await.unwrap();
        let leader = scene.service_leader().await;
        cont.pool().destroy_container(context, ContName::Uuid(cont.uuid()), true).await.unwrap();
        let create = || cont.pool().create_container(context, cont.uuid(), Vec::new());
        assert_eq!(create().await.unwrap_err().code(), Der::BUSY);
        scene.world.kill(leader);
        assert_eq!(cont.query(context).await.unwrap_err().code(), Der::NO_HDL);
        scene.world.sleep(Duration::from_secs(20)).await;
        create().await.unwrap();
        let new = scene.open_again(OPEN_RW).await.unwrap();
        assert_eq!(new.attributes(context, AttrAction::List).await.unwrap().names, [""; 0]);
    });
}

/// Aim: evictions of several steps close all handles: by an open, and by an administrator while the leader loses its quorum.
#[test]
fn evictions_go_in_steps() {
    Scene::play(3, 3, "RP_2G1", async |scene| {
        let (world, context) = (&scene.world, &scene.client.context);
        scene.open_many().await;
        assert_eq!(scene.open_again(OPEN_EX).await.err().unwrap().code(), Der::BUSY);
        let last = scene.open_again(OPEN_RW | OPEN_EVICT).await.unwrap();
        assert_eq!(last.query(context).await.unwrap().handles, 1);

        scene.open_many().await;
        let leader = scene.service_leader().await;
        (0..3).filter(|rank| *rank != leader).for_each(|rank| world.cut(leader, rank));
        let heal = async {
            world.sleep(Duration::from_secs(3)).await;
            world.heal();
        };
        assert!(join(world.evict("tank"), heal).await.0);
        assert_eq!(last.query(context).await.unwrap_err().code(), Der::NO_HDL);
        assert_eq!(last.pool().list_containers(context).await.unwrap_err().code(), Der::NO_HDL);
    });
}

/// Aim: snapshots keep their data through their migration, through aggregation on targets that were sent only changes, and through a
/// restart of all ranks; a rollback removes the later ones.
#[test]
fn many_snapshots_keep_their_data() {
    Scene::play(3, 3, "RP_2G1", async |Scene { world, client, .. }| {
        let (Client { context, container, object, .. }, mut kept) = (client, Vec::new());
        for number in 0..48 {
            client.write(object, View::Newest, 0, number).await.unwrap();
            kept.push((number, container.create_snapshot(context, number.to_string()).await.unwrap()));
        }
        assert_eq!(container.create_snapshot(context, "3".into()).await.unwrap_err().code(), Der::EXIST);
        let gone: Vec<_> = kept.drain(30..36).map(|(_, epoch)| epoch).collect();
        container.destroy_snapshots(context, gone[0], gone[5]).await.unwrap();
        container.aggregate(context, 0).await.unwrap();
        assert_eq!(client.read_at(0, gone[2]).await.unwrap_err().code(), Der::TX_RESTART);

        (0..3).for_each(|rank| world.kill(rank));
        while !world.all_serve("tank") {
            world.sleep(Duration::from_millis(100)).await;
        }
        for (number, epoch) in &kept {
            assert_eq!(client.read_at(0, *epoch).await, Ok(*number));
        }
        container.rollback(context, kept[39].1).await.unwrap();
        let found = container.query(context).await.unwrap();
        assert_eq!((found.snapshots, found.unlisted_snapshots), (vec![kept[39].1], 39));
    });
}
