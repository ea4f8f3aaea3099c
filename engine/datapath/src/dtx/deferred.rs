//! Deferred commits: the leader tells them with its next prepare to each participant, or else in a batch after a few milliseconds.

use super::anchor::Anchor;
use super::committed;
use super::outcome::{News, TELL_TIMEOUT, deliver};
use super::session::Session;
use crate::shard::outbox::Commits;
use crate::shard::transactions::Transactions;
use crate::xstream::state::Target;
use daos_common::{Epoch, Result};
use daos_wire as wire;
use daos_wire::Opcode;
use daos_wire::tx::{TxCommittedRequest, TxOutcome, TxTarget};
use std::rc::Rc;
use std::time::Duration;
use uuid::Uuid;

/// Between two looks at the outbox. A commit waits for one to two of them.
const TICK: Duration = Duration::from_millis(4);
/// Longest time before a commit is sent.
pub const DELAY_MAX: Duration = TICK.saturating_mul(2);

/// Has a commit told later.
pub(super) fn defer(target: &Rc<Target>, session: &Session, tx: Uuid, epoch: Epoch, participants: Vec<TxTarget>) {
    let outbox = &session.opened.dtx.outbox;
    outbox.add(tx, epoch, participants);
    if outbox.is_tended.replace(true) {
        return;
    }
    let (anchor, runtime) = (Anchor::new(target, &session.shard, session.cont), target.runtime.clone());
    let dtx = Rc::downgrade(&session.opened.dtx);
    let task = async move {
        loop {
            runtime.sleep(TICK).await;
            let Some(dtx) = dtx.upgrade() else { return };
            if dtx.outbox.is_empty() {
                return dtx.outbox.is_tended.set(false);
            }
            for (to, commits) in dtx.outbox.take_overdue() {
                runtime.spawn(send(anchor.clone(), dtx.clone(), to, commits)).detach();
            }
            let told = dtx.outbox.take_told();
            if !told.is_empty() {
                runtime.spawn(finish(anchor.clone(), told)).detach();
            }
        }
    };
    target.runtime.spawn(task).detach();
}

/// Sends a batch once. If that fails, each of its commits is told by itself, with retries.
async fn send(anchor: Anchor, dtx: Rc<Transactions>, to: TxTarget, committed: Commits) {
    // A container that is being destroyed may stay after all.
    let (Some((target, _)), Some(pool)) = (anchor.here(), anchor.pool()) else {
        return dtx.outbox.put_back(to, committed);
    };
    let request = TxCommittedRequest { pool, cont: anchor.cont, committed };
    let sent = call(&target, to, &request).await;
    let Err(error) = sent else { return dtx.outbox.acknowledge(&request.committed) };
    let Some((target, shard, _)) = anchor.all() else { return dtx.outbox.put_back(to, request.committed) };
    tracing::debug!("{} deferred commits: {error}", request.committed.len());
    for (tx, epoch) in request.committed {
        if let Some(participants) = dtx.outbox.withdraw(tx) {
            let news = News { tx, attempt: 0, outcome: TxOutcome::Committed(epoch), found_at: 0 };
            deliver(&target, &shard, anchor.cont, news, participants);
        }
    }
}

async fn call(target: &Target, to: TxTarget, request: &TxCommittedRequest) -> Result<()> {
    target.peers.call(to, Opcode::TxCommitted, &wire::encode(request)?, &[], TELL_TIMEOUT).await.map(drop)
}

/// Lets everybody forget commits that all have acknowledged.
async fn finish(anchor: Anchor, told: Vec<(Uuid, Vec<TxTarget>)>) {
    let is_durable = anchor.settled().await;
    let Some((target, shard, opened)) = anchor.all().filter(|_| is_durable) else { return };
    told.iter().for_each(|(tx, participants)| opened.dtx.committed.all_heard(&opened.vos, *tx, participants));
    committed::tidy_later(&opened.dtx, &target, &shard, anchor.cont);
}
