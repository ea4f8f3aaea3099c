//! What the loss of a target's store means for the containers.

use crate::pool_map::state::MapService;
use daos_common::Result;
use daos_common::health::{Losses, StoreLoss};
use daos_common::pool_map::PoolMap;

impl MapService {
    /// Notes that failed targets have lost their stores. They are rebuilt whole when they return.
    ///
    /// # Errors
    /// As [`PoolMap::wipe`].
    pub(super) fn write_off(&self, map: &mut PoolMap, losses: &mut Losses, ids: &[u32], _: StoreLoss) -> Result<()> {
        map.wipe(ids)?;
        losses.wipe(ids);
        Ok(())
    }
}
