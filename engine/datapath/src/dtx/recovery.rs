//! DTX recovery: resumes a pool shard's transactions when it is opened.
//!
//! Those that are prepared hold their keys again before the first request comes in, and ask their leaders at once. Those
//! that are committed are told to their participants again, or kept for them.

use super::inquiry;
use super::outcome::{News, deliver};
use crate::dtx::committed;
use crate::shard::committed::Followed;
use crate::shard::pool_shard::{Opened, PoolShard};
use crate::shard::transactions::{Kept, Prepared, PreparedBody};
use crate::xstream::state::Target;
use daos_common::{Der, Error, Result, stored};
use daos_vos::{TxEntry, TxState};
use daos_wire::tx::TxOutcome;
use std::cell::Cell;
use std::rc::Rc;

use uuid::Uuid;

/// Takes up the transactions of a pool shard that was just opened.
///
/// # Errors
/// `DF_INVAL`: an entry cannot be read.
pub fn recover(target: &Rc<Target>, shard: &Rc<PoolShard>) -> Result<()> {
    let vos = &shard.store()?.vos;
    for cont in vos.containers()? {
        let entries = vos.container(cont, false)?.dtx().transactions()?;
        if entries.is_empty() {
            continue;
        }
        let opened = shard.opened(cont)?;
        for entry in entries {
            take_up(target, shard, cont, &opened, entry)?;
        }
    }
    Ok(())
}

fn take_up(target: &Rc<Target>, shard: &Rc<PoolShard>, cont: Uuid, opened: &Opened, entry: TxEntry) -> Result<()> {
    let damaged = |error: Error| Der::DF_INVAL.err(format!("entry of transaction {}: {error}", entry.tx));
    match entry.state {
        TxState::Prepared if opened.dtx.prepared(entry.tx).is_some() => {
            return Err(damaged(Der::EXIST.err("it is there twice")));
        }
        TxState::Prepared => {
            let PreparedBody { promise, part } = stored::decode(&entry.body).map_err(damaged)?;
            let part = daos_wire::decode_stored(part).map_err(damaged)?;
            let leader = promise.leader.target;
            tracing::info!(
                "transaction {} is prepared; its leader is target {} of rank {}",
                entry.tx,
                leader.target,
                leader.rank
            );
            opened.dtx.locks.restore(entry.tx, entry.epoch, &part);
            let (since, asking) =
                (target.runtime.now(), inquiry::ask_for_outcome(target, shard, cont, entry.tx).into());
            let prepared =
                Prepared { promise, attempt: Cell::new(0), epoch: entry.epoch, part, since, asking, _admitted: None };
            opened.dtx.prepared.borrow_mut().insert(entry.tx, Rc::new(prepared));
        }
        TxState::Committed => match stored::decode(&entry.body).map_err(damaged)? {
            Kept::Led { others } => {
                // It may have been found without its leader.
                let (outcome, found_at) = (TxOutcome::Committed(entry.epoch), target.clock.now());
                let news = News { tx: entry.tx, attempt: 0, outcome, found_at };
                deliver(target, shard, cont, news, others);
            }
            Kept::Followed { leader, participants, map_version } => {
                let (epoch, since) = (entry.epoch, target.runtime.now());
                let followed = Followed { leader, participants, map_version, epoch, since };
                opened.dtx.committed.follow(entry.tx, followed);
                committed::tidy_later(&opened.dtx, target, shard, cont);
            }
        },
    }
    Ok(())
}
