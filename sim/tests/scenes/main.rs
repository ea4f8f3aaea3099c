//! Runs that are written by hand, each in a simulated system of its own.

mod claims;
mod clocks;
mod commits;
mod creation;
mod disks;
#[cfg(feature = "planted")]
mod extension;
mod file_locks;
mod health;
mod lost;
mod management;
mod overload;
mod parity;
mod partitions;
mod places;
mod reach;
mod reading;
mod rebuild;
mod rebuild_costs;
mod repair;
mod rollback;
mod scale;
mod service_store;
mod traffic;
mod truncation;
mod upgrade;
mod writing;

use daos_client::object::handle::{OPEN_NEVER_PUNCHED, OPEN_RW};
use daos_client::{Array, Object};
use daos_common::ObjectId;
use daos_common::head::Seed;
use daos_common::ids::TYPE_BYTE_ARRAY;
use daos_common::oclass::ObjectClass;
use daos_sim::client::Client;
use daos_sim::world::World;
use futures_util::future::{Either, select};
use std::pin::pin;
use std::sync::Arc;

/// A world with a pool on all of its ranks.
struct Scene {
    world: World,
    client: Client,
    class: &'static str,
}

impl Scene {
    /// Sets a world with so many ranks up, some with the replicas of the pool's service, and tells a run in it about objects of a class.
    fn play(ranks: u32, replicas: u32, class: &'static str, story: impl AsyncFnOnce(&Scene)) {
        Scene::play_in(|| World::new(1, ranks).expect("a world"), replicas, class, story);
    }

    /// The array of a file, as libdfs opens it.
    fn open_file(&self, lo: u64, chunk_bytes: u64) -> Arc<Array> {
        let container = &self.client.container;
        let class = ObjectClass::from_name(self.class).expect("a class").id();
        let oid = container.generate_oid(ObjectId { lo, hi: 0 }, TYPE_BYTE_ARRAY, class, 0).expect("an ID");
        let object = Object::open(container, Seed::from_hash_of(oid).give_to(oid), OPEN_RW | OPEN_NEVER_PUNCHED);
        Array::with_attributes(object.expect("an object"), 1, chunk_bytes).expect("an array")
    }

    /// As [`Scene::play`], in a world of the caller's.
    fn play_in(world: impl FnOnce() -> World, replicas: u32, class: &'static str, story: impl AsyncFnOnce(&Scene)) {
        Scene::play_with_free_ranks(world, 0, replicas, class, story);
    }

    /// As [`Scene::play_in`]; the last `free` ranks aren't in the pool.
    fn play_with_free_ranks(
        world: impl FnOnce() -> World,
        free: u32,
        replicas: u32,
        class: &'static str,
        story: impl AsyncFnOnce(&Scene),
    ) {
        tracing_subscriber::fmt().with_env_filter(tracing_subscriber::EnvFilter::from_default_env()).init();
        daos_sim::os::enter(1);
        let world = world();
        let ranks = world.engines();
        let client = world.tell(async {
            for rank in 0..ranks {
                world.start(rank).await.expect("an engine");
            }
            world.create_pool("tank", ranks - free, replicas).await.expect("a pool");
            Client::connect(&world, "tank", 0, [class; 2]).await.expect("a client")
        });
        let scene = Scene { client: client.expect("a beginning"), world, class };
        let told = scene.world.tell(async {
            match select(pin!(story(&scene)), pin!(scene.world.manage())).await {
                Either::Left((told, _)) => told,
                Either::Right(((), _)) => panic!("nobody manages the system"),
            }
        });
        told.expect("a story");
    }
}
