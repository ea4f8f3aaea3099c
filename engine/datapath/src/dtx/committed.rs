//! Garbage collection of the committed-DTX table.
//!
//! The leader keeps its entry until every participant has acknowledged the commit. Participants keep one too: if the leader is lost
//! before it has told all, they are the ones who know. The leader piggybacks the IDs that all have acknowledged on its next transactions.
//! A participant asks about those that aren't named soon ([`TxKeptRequest`]), and takes over the telling if the leader is lost.

use super::anchor::Anchor;
use super::map::LiveMap;
use super::outcome::{News, deliver};
use crate::runtime::log_scope::LogScope;
use crate::shard::committed::forget;
use crate::shard::pool_shard::{Opened, PoolShard};
use crate::shard::transactions::Transactions;
use crate::xstream::state::Target;
use daos_common::{Epoch, Result};
use daos_dtx::MapView;
use daos_fabric::Incoming;
use daos_wire as wire;
use daos_wire::Opcode;
use daos_wire::tx::{TxKeptReply, TxKeptRequest, TxOutcome, TxTarget};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;
use uuid::Uuid;

const TIDY_EVERY: Duration = Duration::from_secs(5);
/// Age after which the leader is asked.
const OLD: Duration = Duration::from_secs(10);
/// Timeout of that request.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Has what is left over tidied up in the background, as long as there is something.
pub(super) fn tidy_later(dtx: &Transactions, target: &Rc<Target>, shard: &Rc<PoolShard>, cont: Uuid) {
    if dtx.committed.tidying.replace(true) {
        return;
    }
    let (anchor, runtime) = (Anchor::new(target, shard, cont), target.runtime.clone());
    let task = async move {
        loop {
            runtime.sleep(TIDY_EVERY).await;
            let Some((target, shard, opened)) = anchor.all() else { return };
            let table = &opened.dtx.committed;
            forget(&opened.vos, &mut table.over.borrow_mut());
            ask_leaders(&target, &shard, cont, &opened).await;
            if table.followed.borrow().is_empty() && table.over.borrow().is_empty() {
                return table.tidying.set(false);
            }
        }
    };
    target.runtime.spawn(LogScope::task("dtx", shard.pool).over(task)).detach();
}

/// Finds out about those that no leader has named for long.
async fn ask_leaders(target: &Rc<Target>, shard: &Rc<PoolShard>, cont: Uuid, opened: &Opened) {
    let (mut questions, mut orphans) = (BTreeMap::<TxTarget, Vec<Uuid>>::new(), Vec::new());
    let map = LiveMap { shard, cont };
    let now = target.runtime.now();
    for (tx, followed) in opened.dtx.committed.followed.borrow().iter() {
        if now.duration_since(followed.since) < OLD {
            continue;
        }
        match map.has_lost(followed.leader, followed.map_version) {
            true => orphans.push((*tx, followed.clone())),
            false => questions.entry(followed.leader).or_default().push(*tx),
        }
    }
    for (tx, followed) in orphans {
        opened.dtx.committed.followed.borrow_mut().remove(&tx);
        let own = target.address();
        let others = followed.participants.iter().copied().filter(|other| *other != own);
        // The leader of a parallel commit may have lost its decision.
        let others = others.chain([followed.leader]).collect();
        let (outcome, found_at) = (TxOutcome::Committed(followed.epoch), target.clock.now());
        let news = News { tx, attempt: Epoch::MAX, outcome, found_at };
        deliver(target, shard, cont, news, others);
    }
    for (leader, txs) in questions {
        match ask(target, leader, TxKeptRequest { pool: shard.pool, cont, txs: txs.clone() }).await {
            Ok(kept) => opened.dtx.committed.end(&opened.vos, txs.into_iter().filter(|tx| !kept.contains(tx))),
            Err(error) => tracing::debug!("{} committed transactions: {error}", txs.len()),
        }
    }
}

async fn ask(target: &Rc<Target>, leader: TxTarget, request: TxKeptRequest) -> Result<Vec<Uuid>> {
    let reply = target.peers.call(leader, Opcode::TxKept, &wire::encode(&request)?, &[], TIMEOUT).await?;
    Ok(wire::decode::<TxKeptReply>(reply.message.body())?.txs)
}

/// Answers which transactions not all have heard of.
pub fn kept(target: &Rc<Target>, incoming: &Incoming) -> Result<Vec<u8>> {
    let request: TxKeptRequest = wire::decode(incoming.message.body())?;
    let shard = target.shards.get(request.pool)?;
    shard.store()?;
    let mut txs = request.txs;
    match shard.existing(request.cont)? {
        None => txs.clear(),
        Some(opened) => {
            let mut failed = None;
            let over = opened.dtx.committed.over.borrow();
            txs.retain(|tx| match opened.vos.dtx().outcome(*tx) {
                // A prepared one may be a parallel commit that this target resumes.
                Ok(entry) => entry.is_some() && !over.contains(tx),
                Err(error) => {
                    failed = Some(error);
                    true
                }
            });
            if let Some(error) = failed {
                return Err(error);
            }
        }
    }
    wire::encode(&TxKeptReply { txs })
}
