//! The task that writes zeros ahead on a data tier in a file ([`crate::storage::prefill`]).

use crate::shard::pool_shard::PoolShard;
use crate::xstream::state::Target;
use futures_util::StreamExt;
use std::rc::{Rc, Weak};

/// Prefills a pool shard's data tier until the shard is closed; nothing if that is no file.
pub fn run_in_background(target: &Target, shard: &Rc<PoolShard>) {
    let Some(prefill) = shard.store().ok().and_then(|store| store.prefill.as_ref()) else { return };
    let mut requests = prefill.requests();
    let shard = Rc::downgrade(shard);
    // Detached, so that it isn't dropped during a write: nobody may get the space while the device writes to it.
    let task = async move {
        while requests.next().await.is_some() {
            write_step(&shard).await;
            // Those that came meanwhile are for this step.
            while requests.try_recv().is_ok() {}
        }
    };
    target.runtime.spawn(task).detach();
}

/// `None`: the space isn't free, or the device has failed, which the next write finds too.
async fn write_step(shard: &Weak<PoolShard>) -> Option<()> {
    let shard = shard.upgrade()?;
    let store = shard.store().ok()?;
    let (prefill, blob) = store.prefill.as_ref().zip(store.blob.as_ref())?;
    let step = prefill.next_step();
    let withheld = store.vos.withhold(step.clone())?;
    prefill.begin_step(&step);
    if let Some(kept) = &store.kept {
        kept.log.release_data(withheld.ranges()).await.ok()?;
    }
    let mut zeros = blob.buffer((step.end - step.start) as usize);
    zeros.fill(0);
    blob.write(step.start, zeros).await.ok()
}
