//! A store with its log and checkpoint: made, opened, kept.

use crate::checkpoint::{Checkpoint, STEP_PAGES, Step, checkpoint_bytes};
use crate::log::{Admission, Log};
use crate::media::{Devices, Media};
use crate::replay;
use crate::stats::Work;
use crate::superblock::VERSION;
use daos_common::{Der, Result};
use daos_vos::Format;
use daos_vos::{Memory, PoolConfig, Recovery, TierBytes, VosPool, Wal};
use futures_util::future::select;
use std::future::Future;
use std::pin::pin;
use std::rc::Rc;
use std::time::{Duration, Instant};
use uuid::Uuid;

/// Longest time between a change and the checkpoint after it, as upstream's default.
const CHECKPOINT_EVERY: Duration = Duration::from_secs(5);
/// After so many of those periods 2 MiB of the checkpoint are verified. Else damage would gather on all hosts until they restart together.
const SCRUB_EVERY: u64 = 12;

/// Keeps one store durable. Its two loops ([`Keeper::write_log`], [`Keeper::checkpoints`]) run as long as the store is
/// used; without the first nothing becomes durable.
pub struct Keeper<M: Media> {
    vos: VosPool,
    log: Rc<Log>,
    devices: Devices<M>,
    image: Checkpoint<M>,
}

impl<M: Media> Keeper<M> {
    /// Bytes that the checkpoint of an arena takes.
    pub fn checkpoint_bytes(arena_bytes: u64) -> u64 {
        checkpoint_bytes(arena_bytes)
    }

    /// Makes a store with an empty log, durably.
    ///
    /// # Errors
    /// `NOSPACE`: memory or a device is too small; `IO`.
    pub async fn create(config: &PoolConfig, memory: &Memory, devices: Devices<M>) -> Result<Keeper<M>> {
        Keeper::create_as(config, Format::NEWEST, memory, devices).await
    }

    /// As [`Keeper::create`], in any format.
    ///
    /// # Errors
    /// As [`Keeper::create`].
    pub async fn create_as(
        config: &PoolConfig,
        format: Format,
        memory: &Memory,
        devices: Devices<M>,
    ) -> Result<Keeper<M>> {
        let generation = Uuid::new_v4().as_u64_pair().0;
        let log = Rc::new(Log::at(devices.log.bytes(), generation, (0, 0), 0));
        let vos = VosPool::create_with_wal_as(config, format, memory, Rc::<Log>::clone(&log))?;
        let image = Checkpoint::format(devices.image.clone(), generation, vos.arena_bytes()).await?;
        let keeper = Keeper { vos, log, devices, image };
        keeper.checkpoint().await?;
        Ok(keeper)
    }

    /// Opens a store: reads its checkpoint into memory and replays its log.
    ///
    /// # Errors
    /// `DF_INVAL`: not a store, or damaged; `DF_INCOMPT`; `NOSPACE`: not enough `memory`; `IO`.
    pub async fn open(memory: &Memory, devices: Devices<M>) -> Result<Keeper<M>> {
        Keeper::open_with(async |bytes| memory.allocate(bytes), devices, TierBytes::default()).await
    }

    /// As [`Keeper::open`], with memory that the caller provides once the arena's size is known. A store that is smaller than
    /// `sizes`, which are from [`VosPool::grown_sizes`], grows.
    ///
    /// # Errors
    /// As [`Keeper::open`]; those of `allocate`.
    pub async fn open_with(
        allocate: impl AsyncFnOnce(u64) -> Result<Memory>,
        devices: Devices<M>,
        sizes: TierBytes,
    ) -> Result<Keeper<M>> {
        let (mut image, superblock, needs) = Checkpoint::open(devices.image.clone()).await?;
        if superblock.log_bytes != devices.log.bytes() {
            let (has, wanted) = (devices.log.bytes(), superblock.log_bytes);
            return Err(Der::DF_INVAL.err(format!("the metadata log has {has} bytes, not {wanted}")));
        }
        let arena_bytes = superblock.arena_bytes.max(sizes.arena);
        let mut rebuild = Recovery::begin(&allocate(arena_bytes).await?, arena_bytes)?;
        image.load(&mut rebuild).await?;
        let log = Rc::new(replay::replay(&devices, &superblock, needs, |record| rebuild.replay(record)).await?);
        if superblock.version < VERSION {
            // Engines of older versions would not verify the data that groups list from now on.
            image.commit(superblock.log_bytes, superblock.tail, superblock.previous).await?;
        }
        let vos = rebuild.finish(Rc::<Log>::clone(&log))?;
        if arena_bytes > superblock.arena_bytes {
            image.grow(arena_bytes, &superblock).await?;
        }
        let vos = vos.grow_recovered(sizes, async |vos| write_checkpoint(&image, &log, vos).await).await?;
        Ok(Keeper { vos, log, devices, image })
    }

    /// The store.
    pub fn vos(&self) -> &VosPool {
        &self.vos
    }

    /// Writes the log as commits come. Ends when the device fails; every wait ends with the error then.
    pub async fn write_log<F: Future>(&self, sleep: impl Fn(Duration) -> F) {
        self.log.write_groups(&self.devices, sleep).await;
    }

    /// The log, for admission, writes to the data tier, and waiting until commits are durable.
    pub fn log(&self) -> &Rc<Log> {
        &self.log
    }

    /// Writes checkpoints when the log is half full, or some time after a change. Ends when a device fails.
    pub async fn checkpoints<F: Future>(&self, sleep: impl Fn(Duration) -> F) {
        for period in 1.. {
            select(pin!(self.log.checkpoint_wanted()), pin!(sleep(CHECKPOINT_EVERY))).await;
            let mut written = if self.log.used() > 0 { self.checkpoint().await } else { Ok(()) };
            if written.is_ok() && period % SCRUB_EVERY == 0 {
                written = self.scrub(period / SCRUB_EVERY - 1).await;
            }
            if let Err(error) = written {
                // Pages that were taken for it are in no later one.
                return self.log.fail(error.at("metadata checkpoint"));
            }
        }
    }

    /// Verifies a part of the checkpoint, and writes again from memory what is damaged.
    ///
    /// # Errors
    /// `IO`: it can't be written.
    pub(crate) async fn scrub(&self, round: u64) -> Result<()> {
        for pages in self.image.find_damage(round).await.chunks(STEP_PAGES) {
            write_step(&self.image, &self.log, &self.image.step_of(&self.vos, pages)?).await?;
            tracing::error!("pool {}: {} damaged pages of a checkpoint are repaired", self.vos.pool(), pages.len());
        }
        Ok(())
    }

    /// Brings the checkpoint up to date with this moment and moves the log's tail here.
    ///
    /// # Errors
    /// `IO`.
    pub(crate) async fn checkpoint(&self) -> Result<()> {
        write_checkpoint(&self.image, &self.log, &self.vos).await
    }

    /// Waits for room for a change with `bytes` of data in the arena, and keeps it while the answer lives.
    ///
    /// # Errors
    /// `NOSPACE`: there will never be that much; `IO`: a device has failed.
    pub async fn admit(&self, bytes: u64) -> Result<Admission> {
        self.log.admit(bytes).await
    }

    #[cfg(test)]
    pub(crate) fn appended(&self) -> u64 {
        self.log.appended()
    }

    #[cfg(test)]
    pub(crate) fn durable(&self) -> u64 {
        self.log.durable()
    }

    #[cfg(test)]
    pub(crate) fn log_end(&self) -> u64 {
        self.log.durable_end()
    }

    /// Bytes of the log that a start now would replay.
    pub fn log_used(&self) -> u64 {
        self.log.used()
    }

    /// Whether everything committed so far is durable.
    pub fn is_settled(&self) -> bool {
        self.log.durable() >= self.log.appended()
    }

    /// Waits until everything committed so far is durable.
    ///
    /// # Errors
    /// `IO`: it may never be.
    pub async fn settled(&self) -> Result<()> {
        self.log.wait(self.log.appended()).await
    }
}

async fn write_step<M: Media>(image: &Checkpoint<M>, log: &Log, step: &Step) -> Result<()> {
    log.wait(log.appended()).await?;
    image.write(step, log.durable_end()).await
}

async fn write_checkpoint<M: Media>(image: &Checkpoint<M>, log: &Log, vos: &VosPool) -> Result<()> {
    let mark = log.mark();
    let mut from = 0;
    let (began, mut count) = (Instant::now(), 0);
    while let Some(step) = image.collect(vos, &mut from)? {
        write_step(image, log, &step).await?;
        count += step.pages;
    }
    log.wait(mark.records).await?;
    assert!(log.durable() >= mark.records, "the log has all that a checkpoint shows");
    image.commit(log.bytes(), mark.position, mark.previous).await?;
    let used = log.used();
    log.release(mark.position);
    log.stats.borrow_mut().checkpoint = Work { count, bytes: used.saturating_sub(log.used()), took: began.elapsed() };
    Ok(())
}
