//! Ends background work on a pool shard that has failed or was closed, so that the work lets go of it.

use super::state::Target;
use crate::shard::pool_shard::PoolShard;
use daos_common::{Der, Result};
use futures_util::future::select;
use std::pin::pin;
use std::time::Duration;

/// Between looks at the pool shard.
const POLL: Duration = Duration::from_millis(200);

/// Runs `work`, unless the pool shard goes out of service first.
///
/// # Errors
/// Those of the work; why the pool shard is out of service.
pub(crate) async fn while_open<T>(
    target: &Target,
    shard: &PoolShard,
    work: impl Future<Output = Result<T>>,
) -> Result<T> {
    let closed = async {
        loop {
            target.runtime.sleep(POLL).await;
            shard.store()?;
            if !std::ptr::eq(&raw const *target.shards.get(shard.pool)?, shard) {
                return Err(Der::CANCELED.err("the pool shard was replaced"));
            }
        }
    };
    select(pin!(work), pin!(closed)).await.factor_first().0
}
