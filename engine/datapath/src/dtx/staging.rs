//! Data staging: pulls a transaction's large data from the client before the commit (`daos_wire::tx`).
//!
//! It goes to its place for good as that of a single update does, by RMA and without a copy. No key is held meanwhile, and nothing
//! of it is durable. What no part comes for is dropped with the next data from its client's slot, or after [`KEPT`].

use super::anchor::Anchor;
use crate::io::arrival::Arrival;
use crate::io::validate::{check_iods, check_regions};
use crate::shard::pool_shard::PoolShard;
use crate::shard::staged::{Staging, Waiting, name};
use crate::xstream::state::Target;
use daos_common::{Der, Result};
use daos_fabric::Incoming;
use daos_wire as wire;
use daos_wire::tx::{PARTS_MAX_BYTES, TxStageRequest};
use std::rc::Rc;
use std::time::Duration;
use uuid::Uuid;

/// How long data waits for its part: a program may compute for long before it looks after its operations again.
const KEPT: Duration = Duration::from_secs(60);
const SWEEP_EVERY: Duration = Duration::from_secs(10);

/// Reads the data of an update from a client, and keeps it.
pub(super) async fn stage(target: &Rc<Target>, incoming: &Incoming) -> Result<Vec<u8>> {
    let request: TxStageRequest = wire::decode(incoming.message.body())?;
    let (iods, sums) = (&request.iods[..], request.sums.as_ref());
    let bytes = check_iods(iods)?;
    if bytes > PARTS_MAX_BYTES as u64 {
        return Err(Der::REC2BIG.err(format!("{bytes} bytes for a transaction; at most {PARTS_MAX_BYTES}")));
    }
    check_regions(&request.regions, bytes)?;
    let (shard, grant) = target.grant(request.pool, request.cont_handle).await?;
    grant.check_write()?;
    grant.check_scheme(sums)?;
    sums.map_or(Ok(()), |sums| sums.check_count(iods))?;
    shard.opened(grant.cont)?.dtx.staging.drop_before(request.operation);

    let _held = target.budget.take(incoming.peer(), bytes).await;
    // Without space the data goes with the commit, which frees some. Aggregation from here would pass what the transaction has read, and so
    // restart it and every later attempt.
    let mut data = shard.container(grant.cont)?.stage_summed(iods, sums)?;
    let arrival = Arrival { target, store: shard.store()?, iods, sums: sums.filter(|_| grant.verify_updates) };
    let arrived = arrival.pull(incoming, &mut data, &request.regions).await;
    arrived.inspect_err(|error| target.counters.damaged_updates.add(u64::from(error.code() == Der::CSUM)))?;

    // Anew: the container may be on its way out by now.
    let staging = &shard.opened(grant.cont)?.dtx.staging;
    let (name, since) = (name(request.operation, request.id), target.runtime.now());
    staging.waiting.borrow_mut().insert(name, Waiting { request, data, since });
    sweep_later(staging, target, &shard, grant.cont);
    wire::encode(&())
}

/// Has what is old dropped in the background, as long as there is something.
fn sweep_later(staging: &Staging, target: &Rc<Target>, shard: &Rc<PoolShard>, cont: Uuid) {
    if staging.is_swept.replace(true) {
        return;
    }
    let (anchor, runtime) = (Anchor::new(target, shard, cont), target.runtime.clone());
    let task = async move {
        loop {
            runtime.sleep(SWEEP_EVERY).await;
            let Some((_, opened)) = anchor.here() else { return };
            let (now, mut waiting) = (runtime.now(), opened.dtx.staging.waiting.borrow_mut());
            waiting.retain(|_, data| now.duration_since(data.since) < KEPT);
            if waiting.is_empty() {
                return opened.dtx.staging.is_swept.set(false);
            }
        }
    };
    target.runtime.spawn(task).detach();
}
