//! Telling participants the outcome of a transaction, with retries until all have heard.

use super::anchor::Anchor;
use super::committed;
use crate::runtime::log_scope::LogScope;
use crate::shard::pool_shard::PoolShard;
use crate::xstream::state::Target;
use daos_common::{Der, Epoch, Result};
use daos_wire as wire;
use daos_wire::Opcode;
use daos_wire::tx::{TxDecideRequest, TxOutcome, TxTarget};
use futures_channel::oneshot;
use futures_util::future::{Either, join_all, select};
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;
use uuid::Uuid;

/// Timeout for one attempt to tell a participant the outcome.
pub(super) const TELL_TIMEOUT: Duration = Duration::from_secs(5);
/// How long participants are told of an abort before they are left to ask.
const ABORT_TIMEOUT: Duration = Duration::from_secs(30);
const FIRST_PAUSE: Duration = Duration::from_millis(20);
const LONGEST_PAUSE: Duration = Duration::from_secs(2);

/// What is told.
#[derive(Clone, Copy)]
pub(super) struct News {
    pub(super) tx: Uuid,
    pub(super) attempt: Epoch,
    pub(super) outcome: TxOutcome,
    /// [`TxDecideRequest::found_at`].
    pub(super) found_at: Epoch,
}

/// Tells participants the outcome, in the background, until all have heard.
pub(super) fn deliver(target: &Rc<Target>, shard: &Rc<PoolShard>, cont: Uuid, news: News, others: Vec<TxTarget>) {
    drop(tell_all(target, shard, cont, news, others));
}

/// As [`deliver`]; what it gives resolves when all have heard.
pub(super) fn tell_all(
    target: &Rc<Target>,
    shard: &Rc<PoolShard>,
    cont: Uuid,
    news: News,
    others: Vec<TxTarget>,
) -> oneshot::Receiver<()> {
    let anchor = Anchor::new(target, shard, cont);
    let (sender, heard) = oneshot::channel();
    let task = async move {
        let told = join_all(others.iter().map(|to| tell(&anchor, *to, news))).await;
        let mut all = told.iter().all(|told| *told);
        if all && matches!(news.outcome, TxOutcome::Committed(_)) {
            all = anchor.settled().await;
        }
        let Some((target, shard, opened)) = anchor.all() else { return };
        match news.outcome {
            TxOutcome::Committed(_) if all => {
                opened.dtx.committed.all_heard(&opened.vos, news.tx, &others);
                committed::tidy_later(&opened.dtx, &target, &shard, cont);
            }
            TxOutcome::Committed(_) => {}
            _ => drop(opened.dtx.led.borrow_mut().remove(&news.tx)),
        }
        if all {
            // Most don't wait for it.
            let _ = sender.send(());
        }
    };
    target.runtime.spawn(LogScope::current().over(task)).detach();
    heard
}

/// Whether it has heard; everything is given up when the pool shard is closed, an abort after a while.
///
/// Of an abort the pool's lost targets needn't hear: they ask when they are back. Until all others have, the transaction can't
/// be tried again.
async fn tell(anchor: &Anchor, to: TxTarget, news: News) -> bool {
    let (mut began, mut pause) = (None, FIRST_PAUSE);
    loop {
        let (Some((target, _)), Some(pool)) = (anchor.here(), anchor.pool()) else { return false };
        let began = *began.get_or_insert_with(|| target.runtime.now());
        let News { tx, attempt, outcome, found_at } = news;
        let Ok(body) = wire::encode(&TxDecideRequest { pool, cont: anchor.cont, tx, attempt, outcome, found_at })
        else {
            return false;
        };
        let telling = target.peers.call(to, Opcode::TxDecide, &body, &[], TELL_TIMEOUT);
        let told = match (outcome, anchor.shard.upgrade()) {
            (TxOutcome::Aborted, Some(shard)) => while_there(&shard, to, telling).await,
            _ => telling.await,
        };
        match told {
            Ok(_) => return true,
            // The participants decide. A later attempt to tell it would find nothing prepared, and seem to succeed.
            Err(error) if outcome == TxOutcome::Aborted && error.code() == Der::STALE => return false,
            Err(error) => tracing::debug!("transaction {tx}: {error}"),
        }
        if outcome == TxOutcome::Aborted && anchor.shard.upgrade().is_some_and(|shard| has_failed(&shard, to)) {
            return true;
        }
        if outcome == TxOutcome::Aborted && target.runtime.now().duration_since(began) > ABORT_TIMEOUT {
            return false;
        }
        let resting = target.runtime.sleep(pause);
        drop(target);
        resting.await;
        pause = (pause * 2).min(LONGEST_PAUSE);
    }
}

fn has_failed(shard: &PoolShard, target: TxTarget) -> bool {
    shard.map.target(target).is_some_and(|target| target.state.failed())
}

/// What a target answers, unless the pool map loses it meanwhile.
///
/// # Errors
/// `UNREACH`: it does; what the answer says.
pub(super) async fn while_there<T>(
    shard: &PoolShard,
    to: TxTarget,
    answer: impl Future<Output = Result<T>>,
) -> Result<T> {
    let mut answer = pin!(answer);
    loop {
        let changed = shard.map.changed();
        if has_failed(shard, to) {
            return Err(Der::UNREACH.err(format!("target {} of rank {} is out of service", to.target, to.rank)));
        }
        if let Either::Left((answer, _)) = select(answer.as_mut(), changed).await {
            return answer;
        }
    }
}
