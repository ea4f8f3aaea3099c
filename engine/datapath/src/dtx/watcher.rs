//! Decides when a prepared transaction begins to ask for its outcome: after a silence of its leader, on a new pool map, or as soon as a
//! request waits for a deferred commit. Most never do, so one task watches all of a container.

use super::anchor::Anchor;
use crate::runtime::log_scope::LogScope;
use crate::shard::pool_shard::PoolShard;
use crate::shard::transactions::Transactions;
use crate::xstream::state::Target;
use daos_fabric::Task;
use futures_util::future::select;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;
use uuid::Uuid;

/// Silence of the leader before it is asked.
pub(super) const FIRST_QUESTION: Duration = Duration::from_millis(300);
/// Between two looks at the prepared transactions.
const TICK: Duration = Duration::from_millis(50);

/// Starts the task that asks for the outcome of a container's transaction.
pub(super) type Ask = fn(&Rc<Target>, &Rc<PoolShard>, Uuid, Uuid) -> Task<()>;

/// Watches the prepared transactions of a container as long as there are any.
pub(super) fn watch(target: &Rc<Target>, shard: &Rc<PoolShard>, cont: Uuid, dtx: &Rc<Transactions>, ask: Ask) {
    if dtx.is_watched.replace(true) {
        return;
    }
    let (anchor, runtime, dtx) = (Anchor::new(target, shard, cont), target.runtime.clone(), Rc::downgrade(dtx));
    let task = async move {
        while let (Some(dtx), Some(shard)) = (dtx.upgrade(), anchor.shard.upgrade()) {
            if dtx.prepared.borrow().is_empty() {
                return dtx.is_watched.set(false);
            }
            // A container that is being destroyed may stay after all.
            if let Some((target, _)) = anchor.here() {
                let (now, version) = (runtime.now(), shard.map.version());
                for (tx, prepared) in dtx.prepared.borrow().iter() {
                    if now >= prepared.since + FIRST_QUESTION
                        || prepared.promise.map_version < version
                        || dtx.locks.is_wanted(*tx)
                    {
                        prepared.asking.get_or_init(|| ask(&target, &shard, cont, *tx));
                    }
                }
            }
            let news = select(shard.map.changed(), dtx.locks.wanted());
            drop((dtx, shard));
            select(pin!(runtime.sleep(TICK)), news).await;
        }
    };
    target.runtime.spawn(LogScope::task("dtx", shard.pool).over(task)).detach();
}
