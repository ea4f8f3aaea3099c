//! A pool shard's map, as `daos_dtx` reads it.

use crate::shard::pool_shard::PoolShard;
use daos_dtx::{MapView, Standing};
use daos_wire::tx::TxTarget;
use uuid::Uuid;

/// Always shows the newest map, so it may change across an await.
pub(super) struct LiveMap<'a> {
    pub(super) shard: &'a PoolShard,
    pub(super) cont: Uuid,
}

impl MapView for LiveMap<'_> {
    fn version(&self) -> u32 {
        self.shard.map.version()
    }

    fn standing(&self, target: TxTarget) -> Option<Standing> {
        let it = self.shard.map.target(target)?;
        Some(Standing { state: it.state, out_version: it.out_version, is_blank: it.is_blank(), recency: it.recency() })
    }

    fn accepted(&self) -> Option<u32> {
        self.shard.map.health().accepted.get(&self.cont).copied()
    }
}
