//! A rank is lost in the middle of a long rollback, after it has reported a later watermark.

use crate::Scene;
use daos_client::Container;
use daos_common::label::ContName;
use daos_common::pool_map::ComponentState;
use daos_common::{Der, Epoch, Result, flags};
use daos_failpoints::FailPoint;
use daos_sim::client::Client;
use futures_util::future::{join, join_all};
use std::time::Duration;

const OBJECTS: u64 = 60;

/// The snapshot and the rollback's result, once the rank is back. Each object has one value in the snapshot, and got another since.
async fn interrupt(scene: &Scene) -> (Epoch, Result<()>) {
    let Client { context, container, .. } = &scene.client;
    join_all((0..OBJECTS).map(|number| scene.write(number, b"before", 1))).await;
    let snapshot = container.create_snapshot(context, String::new()).await.expect("a snapshot");
    join_all((0..OBJECTS).map(|number| scene.write(number, b"after", 1))).await;
    daos_failpoints::take_small_steps(true);
    daos_failpoints::stop_at(FailPoint::PartAggregated, 0);
    let lose_midway = async {
        scene.await_rank_at(2, FailPoint::PartAggregated).await;
        scene.world.sleep(Duration::from_secs(4)).await;
        scene.lose(2).await;
        daos_failpoints::go_on();
    };
    let (outcome, ()) = join(container.rollback(context, snapshot), lose_midway).await;
    scene.world.keep_down(2, false);
    scene.until(6, ComponentState::UpIn).await;
    (snapshot, outcome)
}

/// Aim: it gets the rest of the rollback from the other replicas.
#[test]
fn a_replica_catches_up() {
    Scene::play(3, 1, "RP_3G1", async |scene| {
        interrupt(scene).await.1.expect("a rollback");
        for number in 0..OBJECTS {
            assert_eq!(scene.verify(number).await, 3);
        }
    });
}

/// Aim: if it has the only copies, the rollback fails, and the container doesn't open until it is set healthy. A second one completes it.
#[test]
fn without_another_copy_it_fails() {
    Scene::play(3, 1, "S1", async |scene| {
        let Client { context, container, .. } = &scene.client;
        let (snapshot, outcome) = interrupt(scene).await;
        assert_eq!(outcome.map_err(|error| error.code()), Err(Der::RF));
        let opened = Container::open(context, container.pool(), ContName::Uuid(container.uuid()), flags::OPEN_RO).await;
        assert_eq!(opened.err().map(|error| error.code()), Some(Der::RF));
        scene.client.set_healthy().await.expect("a healthy container");
        container.rollback(context, snapshot).await.expect("a rollback");
        for number in 0..OBJECTS {
            assert_eq!(scene.verify(number).await, 1);
        }
    });
}
