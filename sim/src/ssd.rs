//! Simulated SSDs for MD-on-SSD: the real WAL and checkpoint over devices whose writes take time.
//!
//! A write is durable when it completes, and lost if its engine ends before. Torn writes are left to the WAL's own tests.

use daos_common::{Der, Result};
use daos_datapath::storage::media::FIRST_FORMAT;
use daos_datapath::storage::media::WalStores;
use daos_datapath::storage::store::Kept;
use daos_fabric::Runtime;
use daos_vos::{Memory, PoolConfig};
use daos_wal::checkpoint::checkpoint_bytes;
use daos_wal::{BLOCK, Devices, Keeper, Media};
use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use uuid::Uuid;

/// Small, so that it wraps around.
const LOG_BYTES: u64 = 4 << 20;

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A range of an SSD; only written blocks take memory.
struct Blocks {
    bytes: u64,
    written: Mutex<BTreeMap<u64, Vec<u8>>>,
}

/// The SSD of one target, which outlives its engine.
#[derive(Clone)]
pub(crate) struct Ssd {
    flush_time: Duration,
    /// Log and checkpoint of each pool.
    stores: Arc<Mutex<BTreeMap<Uuid, [Arc<Blocks>; 2]>>>,
}

impl Ssd {
    pub(crate) fn new(flush_time: Duration) -> Ssd {
        Ssd { flush_time, stores: Arc::default() }
    }

    fn devices(&self, pool: Uuid, runtime: &Runtime) -> Result<Devices<Device>> {
        let store = lock(&self.stores).get(&pool).cloned().ok_or_else(|| Der::NONEXIST.err("no such store"))?;
        let [log, image] = store.map(|blocks| Device { blocks, flush_time: self.flush_time, runtime: runtime.clone() });
        Ok(Devices { log, image, data: None })
    }
}

impl WalStores for Ssd {
    fn create(&self, config: PoolConfig, memory: Memory, runtime: Runtime) -> LocalBoxFuture<'_, Result<()>> {
        let blank = |bytes| Arc::new(Blocks { bytes, written: Mutex::default() });
        lock(&self.stores).insert(config.pool, [LOG_BYTES, checkpoint_bytes(config.arena_bytes)].map(blank));
        async move {
            Keeper::create_as(&config, FIRST_FORMAT, &memory, self.devices(config.pool, &runtime)?).await.map(drop)
        }
        .boxed_local()
    }

    fn open(&self, pool: Uuid, memory: Memory, runtime: Runtime) -> LocalBoxFuture<'_, Result<Kept>> {
        async move { Ok(Kept::start(Keeper::open(&memory, self.devices(pool, &runtime)?).await?, &runtime)) }
            .boxed_local()
    }
}

#[derive(Clone)]
struct Device {
    blocks: Arc<Blocks>,
    flush_time: Duration,
    runtime: Runtime,
}

impl Media for Device {
    type Buffer = Vec<u8>;

    fn bytes(&self) -> u64 {
        self.blocks.bytes
    }

    fn buffer(&self, bytes: usize) -> Vec<u8> {
        vec![0; bytes]
    }

    async fn read(&self, offset: u64, bytes: usize) -> Result<Vec<u8>> {
        let mut data = vec![0; bytes];
        for (at, block) in lock(&self.blocks.written).range(offset..offset + bytes as u64) {
            data[(at - offset) as usize..][..block.len()].copy_from_slice(block);
        }
        Ok(data)
    }

    async fn write(&self, offset: u64, data: Vec<u8>) -> Result<()> {
        self.runtime.sleep(self.flush_time).await;
        self.write_behind(offset, data).await
    }

    async fn write_behind(&self, offset: u64, data: Vec<u8>) -> Result<()> {
        let blocks = data.chunks(BLOCK as usize).map(<[u8]>::to_vec);
        lock(&self.blocks.written).extend((offset..).step_by(BLOCK as usize).zip(blocks));
        Ok(())
    }

    async fn flush(&self) -> Result<()> {
        self.runtime.sleep(self.flush_time).await;
        Ok(())
    }

    fn is_beside(&self, _: &Device) -> bool {
        true
    }
}
