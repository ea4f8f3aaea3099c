//! A wide file without redundancy, while the rank of its first chunk is away.

use daos_client::api::array::Range;
use daos_client::object::handle::{OPEN_NEVER_PUNCHED, OPEN_RW};
use daos_client::{Array, Object, Transaction, UserMemory, View};
use daos_common::ids::TYPE_BYTE_ARRAY;
use daos_common::oclass::ObjectClass;
use daos_common::placement::Layout;
use daos_common::pool_map::Wanted;
use daos_common::props::POOL_VERSION;
use daos_common::{ObjectId, Result};
use daos_sim::client::Client;
use daos_sim::world::World;
use futures_util::future::join;
use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

const RANKS: u32 = 5;
const CHUNK_BYTES: u64 = 4096;
/// Not the rank that creates the pool.
const HOME_RANK: u32 = 4;

/// A file on all ranks, whose home is on [`HOME_RANK`].
struct File {
    client: Client,
    array: Arc<Array>,
}

impl File {
    /// With new handles, which know nothing of it.
    async fn open(world: &World, client_number: u32) -> Result<File> {
        let client = Client::connect(world, "tank", client_number, ["S1"; 2]).await?;
        let class = ObjectClass::from_name("SX")?.id();
        for lo in 100.. {
            let oid = client.container.generate_oid(ObjectId { lo, hi: 0 }, TYPE_BYTE_ARRAY, class, 0)?;
            let object = Object::open(&client.container, oid, OPEN_RW | OPEN_NEVER_PUNCHED)?;
            if rank_of_chunk(&*object.layout()?, 0) == HOME_RANK {
                return Ok(File { client, array: Array::with_attributes(object, 1, CHUNK_BYTES)? });
            }
        }
        unreachable!("one is on that rank")
    }

    /// Writes the first byte of a chunk on another rank; the size that the file then has.
    async fn write_far(&self) -> Result<u64> {
        let layout = self.array.object().layout()?;
        let chunk = (20..).find(|chunk| rank_of_chunk(&layout, *chunk) != HOME_RANK).expect("a chunk");
        self.write_chunk(chunk).await
    }

    async fn write_chunk(&self, chunk: u64) -> Result<u64> {
        let (mut byte, ranges) = ([7], [Range { index: chunk * CHUNK_BYTES, cells: 1 }]);
        // SAFETY: `byte` outlives the operation, which is awaited here.
        let memory = unsafe { UserMemory::new([(byte.as_mut_ptr(), 1)]) };
        self.array.write(&self.client.context, View::Newest, &ranges, &memory).await.map(|()| ranges[0].index + 1)
    }

    async fn size(&self) -> Result<u64> {
        self.array.size(&self.client.context, View::Newest).await
    }
}

fn rank_of_chunk(layout: &Layout, chunk: u64) -> u32 {
    layout.group(layout.group_of(chunk + 1))[0].rank.0
}

fn play(story: impl AsyncFnOnce(&World) -> Result<()>) {
    tracing_subscriber::fmt().with_env_filter(tracing_subscriber::EnvFilter::from_default_env()).init();
    daos_sim::os::enter(1);
    let world = World::new(1, RANKS).expect("a world");
    let told = world.tell_managed(async {
        for rank in 0..RANKS {
            world.start(rank).await?;
        }
        story(&world).await
    });
    told.expect("a story");
}

fn take_home_away(world: &World) {
    world.keep_down(HOME_RANK, true);
    world.kill(HOME_RANK);
}

/// Aim: the first write to another group is answered only when home knows of it, so that no later stat misses it.
#[test]
fn a_first_write_waits_for_home() {
    play(async |world| {
        world.create_pool("tank", RANKS, 3).await?;
        let (file, is_back) = (File::open(world, 0).await?, Cell::new(false));
        take_home_away(world);
        let write = async { file.write_far().await.map(|size| (size, is_back.get())) };
        let restart = async {
            world.sleep(Duration::from_secs(1)).await;
            world.keep_down(HOME_RANK, false);
            is_back.set(true);
        };
        let (size, has_waited) = join(write, restart).await.0?;
        assert!(has_waited);
        assert_eq!(File::open(world, 1).await?.size().await, Ok(size));
        Ok(())
    });
}

/// Aim: where a transaction removes a small file and a wide one, only the wide one is punched beyond its home.
#[test]
fn a_wide_file_widens_no_other_removal() {
    play(async |world| {
        world.create_pool("tank", RANKS, 3).await?;
        let writer = File::open(world, 0).await?;
        for chunk in 0..100 {
            writer.write_chunk(chunk).await?;
        }
        let wide = File::open(world, 1).await?;
        let Client { container, context, .. } = &wide.client;
        let class = wide.array.object().oid().class();
        let oid = container.generate_oid(ObjectId { lo: 99, hi: 0 }, TYPE_BYTE_ARRAY, class, 0)?;
        let small = Object::open(container, oid, OPEN_RW | OPEN_NEVER_PUNCHED)?;
        let transaction = Transaction::open(container, 0)?;
        for file in [&small, wide.array.object()] {
            file.punch(context, View::In(transaction.clone()), 0).await?;
        }
        transaction.commit(context).await?;
        world.sleep(Duration::from_secs(1)).await;

        let ranks_with = |file| {
            let stores =
                (0..RANKS).filter_map(|rank| world.store("tank", rank)?.container(container.uuid(), false).ok());
            stores.filter(|cont| cont.objects(None, 100).unwrap().iter().any(|(shard, _)| shard.oid == file)).count()
        };
        assert_eq!(ranks_with(wide.array.object().oid()), RANKS as usize);
        assert!(ranks_with(oid) <= 1);
        assert_eq!(File::open(world, 2).await?.size().await, Ok(0));
        Ok(())
    });
}

/// Aim: an upgrade doesn't end before the groups of an old file are registered at its home, which is away and excluded. It
/// ends when that is back, though the container is unclean.
#[test]
fn an_upgrade_waits_for_home() {
    play(async |world| {
        let version = async || world.query_pool("tank").await.map(|pool| u64::from(pool.pool_layout_ver));
        world.create_old_pool("tank", RANKS, 3).await?;
        let file = File::open(world, 0).await?;
        let size = file.write_far().await?;
        take_home_away(world);
        world.sleep(Duration::from_secs(30)).await;
        assert!(world.upgrade("tank").await);
        world.sleep(Duration::from_secs(10)).await;
        assert_eq!(version().await, Some(POOL_VERSION - 1));
        world.keep_down(HOME_RANK, false);
        world.sleep(Duration::from_secs(15)).await;
        assert_eq!((version().await, file.client.is_unclean().await), (Some(POOL_VERSION), Ok(true)));
        file.client.set_healthy().await?;
        assert_eq!(File::open(world, 1).await?.size().await, Ok(size));
        Ok(())
    });
}

/// Aim: while an upgrade waits for home, another rank of the file is reintegrated. The upgrade still has its shard registered.
#[test]
fn an_upgrade_holds_up_no_reintegration() {
    play(async |world| {
        world.create_old_pool("tank", RANKS, RANKS).await?;
        let file = File::open(world, 0).await?;
        let layout = file.array.object().layout()?;
        let chunk_on = |rank| (20..).find(|chunk| rank_of_chunk(&layout, *chunk) == rank).expect("a chunk");
        let size = file.write_chunk(chunk_on(2)).await?.max(file.write_chunk(chunk_on(3)).await?);
        let want = async |rank, wanted| {
            assert!(world.want("tank", rank, wanted).await);
            world.sleep(Duration::from_secs(20)).await;
        };
        want(3, Wanted::Excluded).await;
        want(HOME_RANK, Wanted::Excluded).await;
        assert!(world.upgrade("tank").await);
        want(3, Wanted::In).await;
        let pool = file.client.container.pool().query(&file.client.context, false, Vec::new()).await?;
        assert_eq!(pool.map.ranks_in_service().count() as u32, RANKS - 1);
        want(HOME_RANK, Wanted::In).await;
        assert_eq!(world.query_pool("tank").await.map(|pool| u64::from(pool.pool_layout_ver)), Some(POOL_VERSION));
        file.client.set_healthy().await?;
        assert_eq!(File::open(world, 1).await?.size().await, Ok(size));
        Ok(())
    });
}
