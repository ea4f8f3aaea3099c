//! Work that blocks, and the watchdog.

use crate::world::World;
use daos_datapath::runtime::blocking::offload;
use daos_engine::node::conditions::Kind;
use std::time::Duration;

/// Aim: a serving thread goes on while an offloaded job blocks, and is woken when that ends.
#[test]
fn offloaded_work_blocks_nothing() {
    let (world, (release, released)) = (World::empty(|_| None), std::sync::mpsc::channel());
    let job = offload(&world.runtime, move || Ok(released.recv()));
    let other = async { release.send(7).unwrap() };
    assert_eq!(world.runtime.block_on(futures_util::future::join(job, other)).0, Ok(Ok(7)));
}

/// Aim: a stall of the service thread becomes a health condition.
#[test]
fn a_stall_is_reported() {
    let world = World::new();
    let stall = || {
        world.service().post(async |_| std::thread::sleep(Duration::from_millis(3200))).unwrap();
        let asked = world.service().ask_blocking(async |service| {
            service.node.runtime.sleep(Duration::from_millis(10)).await;
            Ok(service.node.conditions.active())
        });
        asked.unwrap().into_iter().map(|active| active.condition).find(|it| it.subject == "thread service of rank 0")
    };
    assert_eq!((0..5).find_map(|_| stall()).map(|condition| condition.kind), Some(Kind::Stall));
}
