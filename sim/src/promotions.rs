//! Simulation runs in which a client writes to a small file between another client's read of its head and the commit of the promotion.
//!
//! The write has to be in the body afterwards. Other runs seldom get there: both clients must choose the same file at that moment.

use crate::client::Client;
use crate::verdict::Outcome;
use crate::world::World;
use daos_client::api::array::Range;
use daos_client::object::handle::{OPEN_NEVER_PUNCHED, OPEN_RW};
use daos_client::{Array, Object, UserMemory, View};
use daos_common::head::Seed;
use daos_common::ids::TYPE_BYTE_ARRAY;
use daos_common::oclass::ObjectClass;
use daos_common::{Der, ObjectId, Result};
use daos_failpoints::planted::Bug;
use daos_failpoints::{self as failpoints, FailPoint};
use futures_util::future::join;
use std::sync::Arc;
use std::time::Duration;

const POOL: &str = "tank";
const ENGINES: u32 = 4;
const CLASSES: [&str; 2] = ["RP_2G1", "EC_2P1G1"];
const CHUNK_BYTES: u64 = 1 << 20;
/// For the promotion to have read the head, and for the write to be committed everywhere.
const PAUSE: Duration = Duration::from_secs(1);

/// A file as libdfs opens it.
struct File {
    client: Client,
    array: Arc<Array>,
}

impl File {
    async fn open(world: &World, client: u32, class: &'static str) -> Result<File> {
        let client = Client::connect(world, POOL, client, [class; 2]).await?;
        let class = ObjectClass::from_name(class).expect("a class").id();
        let oid = client.container.generate_oid(ObjectId { lo: 1000, hi: 0 }, TYPE_BYTE_ARRAY, class, 0)?;
        let object =
            Object::open(&client.container, Seed::from_hash_of(oid).give_to(oid), OPEN_RW | OPEN_NEVER_PUNCHED)?;
        Ok(File { client, array: Array::with_attributes(object, 1, CHUNK_BYTES)? })
    }

    async fn write(&self, index: u64, mut byte: u8) -> Result<()> {
        // SAFETY: `byte` outlives the operation, which is awaited here.
        let memory = unsafe { UserMemory::new([(&raw mut byte, 1)]) };
        self.array.write(&self.client.context, View::Newest, &[Range { index, cells: 1 }], &memory).await
    }

    async fn first_byte(&self) -> Result<u8> {
        let mut byte = 0;
        // SAFETY: `byte` outlives the operation, which is awaited here.
        let memory = unsafe { UserMemory::new([(&raw mut byte, 1)]) };
        self.array.read(&self.client.context, View::Newest, &[Range { index: 0, cells: 1 }], &memory).await?;
        Ok(byte)
    }
}

/// Runs a seed in a thread of its own, with a planted bug if there is to be one.
///
/// # Errors
/// What setting the world up says; `TIMEDOUT`: no promotion has read the head; `MISC`: it panicked.
pub fn tell_alone(seed: u64, bug: Option<Bug>) -> Result<Outcome> {
    crate::run::alone(seed, bug, move || tell(seed))
}

fn tell(seed: u64) -> Result<Outcome> {
    let class = CLASSES[seed as usize % CLASSES.len()];
    let world = World::new(seed, ENGINES)?;
    let mut violations = Vec::new();
    let run = async {
        for rank in 0..ENGINES {
            world.start(rank).await?;
        }
        world.create_pool(POOL, ENGINES, 1).await?;
        let promoter = File::open(&world, 0, class).await?;
        let writer = File::open(&world, 1, class).await?;
        writer.write(0, 1).await?;
        failpoints::stop_at(FailPoint::HeadRead, 0);
        let overwrite = async {
            world.sleep(PAUSE).await;
            let written = match failpoints::come() {
                Some(_) => writer.write(0, 2).await,
                None => Err(Der::TIMEDOUT.err("no promotion has read the head")),
            };
            world.sleep(PAUSE).await;
            failpoints::go_on();
            written
        };
        let (promoted, written) = join(promoter.write(CHUNK_BYTES, 3), overwrite).await;
        promoted.and(written)?;
        let found = promoter.first_byte().await?;
        violations.extend((found != 2).then(|| format!("a promotion has lost a write: the byte is {found}, not 2")));
        Ok(())
    };
    world.tell_managed(run)?;
    Ok(Outcome { faults: 1, took: world.network.elapsed(), violations, ..Outcome::default() })
}
