//! The requests of lease holders (`daos_wire::lease`).

use crate::io::reply::{decode, fail, reply};
use crate::shard::leases::{User, Wanted, Watch};
use crate::shard::pool_shard::PoolShard;
use crate::xstream::state::Target;
use daos_common::{Der, Result};
use daos_fabric::{Incoming, Runtime};
use daos_wire as wire;
use daos_wire::lease::{
    Holder, LEASES_MAX, Lease, LeaseAcquireReply, LeaseAcquireRequest, LeaseReleaseRequest, LeaseWatchReply, Mode,
    Token, WATCH_TIME,
};
use futures_util::future::{Either, select};
use std::pin::pin;
use std::rc::{Rc, Weak};
use uuid::Uuid;

/// Watches that a target keeps open. The leases of further holders end by expiry.
const WATCHES_MAX: usize = 1 << 15;

/// Grants leases.
pub(super) async fn acquire(target: &Rc<Target>, incoming: &Incoming) -> Result<Vec<u8>> {
    target.counters.lease_requests.add(1);
    let LeaseAcquireRequest { holder, map_version, mode, wanted } = decode(target, incoming)?;
    check_count(wanted.len())?;
    let (shard, grant) = target.grant(holder.pool, holder.cont_handle).await?;
    grant.check_read()?;
    if mode == Mode::Exclusive {
        grant.check_write()?;
    }
    if !grant.has_leases() {
        return Err(Der::NOTSUPPORTED.err("only POSIX containers in pools of the newest format have leases"));
    }
    target.ensure_map(&shard, map_version).await?;
    target.catch_up(&shard).await?;
    shard.check_map_version(map_version)?;
    shard.history(grant.cont).check_serving()?;
    // What an unclean container answers changes without a write.
    let is_usable = !shard.map.has_losses() || shard.map.check_usable(grant.cont, std::iter::empty()).is_ok();
    let (user, now) = (User { cont: grant.cont, handle: holder.cont_handle }, target.runtime.now());
    let tokens = wanted.into_iter().map(|(oid, known)| {
        let wanted = Wanted { oid, mode, known, fresh: Token(target.clock.now()), map_version };
        is_usable.then(|| shard.leases.grant(user, wanted, now)).flatten()
    });
    wire::encode(&LeaseAcquireReply { tokens: tokens.collect() })
}

/// Takes leases back.
pub(super) async fn release(target: &Rc<Target>, incoming: &Incoming) -> Result<Vec<u8>> {
    target.counters.lease_requests.add(1);
    let LeaseReleaseRequest { holder, leases } = decode(target, incoming)?;
    check_count(leases.len())?;
    let (shard, grant) = target.grant(holder.pool, holder.cont_handle).await?;
    shard.leases.release(User { cont: grant.cont, handle: holder.cont_handle }, &leases);
    wire::encode(&())
}

/// Begins a watch. It goes on by itself, without a receive buffer or a place among the target's requests.
pub(super) async fn watch(target: &Rc<Target>, mut incoming: Incoming) {
    target.counters.lease_requests.add(1);
    let begin = async {
        let Holder { pool, cont_handle } = decode(target, &incoming)?;
        let (shard, _) = target.grant(pool, cont_handle).await?;
        let place = target.lease_waiters.watches.enter(WATCHES_MAX);
        Ok((Rc::downgrade(&shard), cont_handle, place.ok_or_else(|| Der::TX_BUSY.err("too many clients hold leases"))?))
    };
    let (shard, handle, place) = match begin.await {
        Ok(begun) => begun,
        Err(error) => return fail(target, incoming, &error),
    };
    incoming.message.discard();
    let (runtime, own) = (target.runtime.clone(), Rc::downgrade(target));
    let task = async move {
        let recalled = await_recalls(&runtime, &shard, handle).await;
        drop(place);
        if let Some(target) = own.upgrade() {
            reply(&target, incoming, wire::encode(&LeaseWatchReply { recalled }));
        }
    };
    target.runtime.spawn(task).detach();
}

async fn await_recalls(runtime: &Runtime, shard: &Weak<PoolShard>, handle: Uuid) -> Vec<Lease> {
    let end = runtime.now() + WATCH_TIME;
    loop {
        let now = runtime.now();
        match shard.upgrade().filter(|_| now < end).map(|shard| shard.leases.watch(handle, now)) {
            None => return Vec::new(),
            Some(Watch::Answer(recalled)) => return recalled,
            Some(Watch::Wait(woken, until)) => {
                if let Either::Left((Err(_), _)) = select(woken, pin!(runtime.sleep(until.min(end) - now))).await {
                    return Vec::new();
                }
            }
        }
    }
}

fn check_count(leases: usize) -> Result<()> {
    if leases > LEASES_MAX {
        return Err(Der::INVAL.err(format!("{leases} leases in one request; at most {LEASES_MAX}")));
    }
    Ok(())
}
