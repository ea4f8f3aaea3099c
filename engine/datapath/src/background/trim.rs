//! Background discard (TRIM) of the space that aggregation and container destruction have freed on block devices.

use crate::shard::pool_shard::PoolShard;
use crate::xstream::state::Target;
use daos_fabric::Runtime;
use std::rc::{Rc, Weak};
use std::time::Duration;

/// Between looks for freed space: what is soon written again needs no discard.
const EVERY: Duration = Duration::from_secs(5);
/// Between looks whether the device is done.
const POLL: Duration = Duration::from_millis(2);

/// Discards a pool shard's freed space until the shard is closed; nothing if its device takes no discards.
pub fn run_in_background(target: &Target, shard: &Rc<PoolShard>) {
    let Some(store) = shard.store().ok().filter(|store| store.blob.as_ref().is_some_and(|blob| blob.can_discard()))
    else {
        return;
    };
    store.vos.track_frees();
    let (shard, runtime) = (Rc::downgrade(shard), target.runtime.clone());
    let task = async move {
        while shard.strong_count() > 0 {
            runtime.sleep(EVERY).await;
            while discard_batch(&shard, &runtime).await.is_some() {}
        }
    };
    target.runtime.spawn(task).detach();
}

/// `None`: there was nothing to discard.
async fn discard_batch(shard: &Weak<PoolShard>, runtime: &Runtime) -> Option<()> {
    let shard = shard.upgrade()?;
    let store = shard.store().ok()?;
    // The space returns to the allocator after the discard has ended, also when this task is dropped.
    let trim = store.vos.trim()?;
    if let Some(kept) = &store.kept {
        kept.log.release_data(trim.ranges()).await.ok()?;
    }
    let discarding = store.blob.as_ref()?.discard(trim.ranges().to_vec());
    while !discarding.is_finished() {
        runtime.sleep(POLL).await;
    }
    Some(())
}
