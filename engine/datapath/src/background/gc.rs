//! Garbage collection: frees the space of destroyed containers, in slices between requests.

use crate::runtime::log_scope::LogScope;
use crate::shard::pool_shard::PoolShard;
use crate::xstream::state::Target;
use daos_common::Result;
use daos_fabric::Runtime;
use std::rc::Rc;
use std::time::Duration;
use uuid::Uuid;

/// Nodes freed before the thread turns to requests again.
const RECLAIM_STEPS: usize = 128;

/// Frees what destroyed containers of a pool shard held, in slices between requests. One such task runs per share.
pub fn reclaim_in_background(shard: &Rc<PoolShard>, runtime: &Runtime) {
    if shard.reclaiming.replace(true) {
        return;
    }
    // Weak: closing the pool shard ends the task.
    let (weak, own) = (Rc::downgrade(shard), runtime.clone());
    let task = async move {
        loop {
            // One turn of the executor between slices lets requests in.
            own.sleep(Duration::ZERO).await;
            let Some(shard) = weak.upgrade() else { return };
            let sliced = match shard.store() {
                Ok(store) => store.admit(0).await.and_then(|_room| store.vos.reclaim(RECLAIM_STEPS)),
                Err(error) => Err(error),
            };
            match sliced {
                Ok(false) => {}
                Ok(true) => return shard.reclaiming.set(false),
                Err(error) => {
                    tracing::error!("pool {}: space of destroyed containers is not freed: {error}", shard.pool);
                    return shard.reclaiming.set(false);
                }
            }
        }
    };
    runtime.spawn(LogScope::task("gc", shard.pool).over(task)).detach();
}

/// Drops this target's part of a container; its space is freed in the background.
///
/// # Errors
/// As [`Shards::get`](crate::shard::table::Shards::get); `BUSY`: requests on it go on for too long.
pub async fn destroy_container(target: &Rc<Target>, pool: Uuid, cont: Uuid) -> Result<()> {
    let shard = target.shards.get(pool)?;
    shard.destroy_container(cont, &target.runtime).await?;
    // Who asked forgets the container now.
    shard.store()?.settled().await?;
    reclaim_in_background(&shard, &target.runtime);
    Ok(())
}
