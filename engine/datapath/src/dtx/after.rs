//! What is kept of committed transactions until all have heard of them.
//!
//! The leader tells the others, and keeps its entry until each has heard. Those who have heard keep one, too: should the leader
//! be lost before it has told everybody, they are the ones who know. With its next transactions the leader names the ones that
//! all have heard of; what it doesn't name soon is asked for ([`TxKeptRequest`]). If the leader was lost, whoever has an entry
//! does the telling.

use super::leader::{News, deliver};
use super::orphans::has_lost;
use super::{Anchor, Transactions};
use crate::target::Target;
use crate::target::share::{Opened, Share};
use daos_common::{Epoch, Result};
use daos_fabric::Incoming;
use daos_vos::TxState;
use daos_wire as wire;
use daos_wire::Opcode;
use daos_wire::tx::{TxKeptReply, TxKeptRequest, TxOutcome, TxTarget};
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, HashMap};
use std::rc::Rc;
use std::time::{Duration, Instant};
use uuid::Uuid;

/// Transactions named in one message.
const NAMED: usize = 128;
/// Of more than this many that wait to be named to one target, the rest is left to its question.
const NAMED_LATER: usize = 4096;
/// Entries forgotten in one step.
const FORGOTTEN: usize = 64;
const TIDY_EVERY: Duration = Duration::from_secs(5);
/// Age after which the leader is asked.
const OLD: Duration = Duration::from_secs(10);
/// Patience with its answer.
const PATIENCE: Duration = Duration::from_secs(5);

/// Committed transactions of one container on this target.
#[derive(Default)]
pub struct After {
    /// That this target led, and of which all have heard: to be named to each.
    heard: RefCell<HashMap<TxTarget, Vec<Uuid>>>,
    /// Committed here by another leader's word.
    followed: RefCell<BTreeMap<Uuid, Followed>>,
    /// Entries that nobody needs any more.
    over: RefCell<Vec<Uuid>>,
    tidying: Cell<bool>,
}

/// One that was committed by another leader's word.
#[derive(Clone)]
pub(super) struct Followed {
    pub(super) leader: TxTarget,
    pub(super) participants: Vec<TxTarget>,
    pub(super) map_version: u32,
    pub(super) epoch: Epoch,
    pub(super) since: Instant,
}

impl After {
    /// Takes what is to be named to a target with the next message.
    pub(super) fn take_heard(&self, to: TxTarget) -> Vec<Uuid> {
        let mut heard = self.heard.borrow_mut();
        let Some(txs) = heard.get_mut(&to) else { return Vec::new() };
        let some = txs.split_off(txs.len().saturating_sub(NAMED));
        if txs.is_empty() {
            heard.remove(&to);
        }
        some
    }

    /// Takes note that all others have heard of a transaction that was led here.
    pub(super) fn all_heard(&self, opened: &Opened, tx: Uuid, others: &[TxTarget]) {
        let mut heard = self.heard.borrow_mut();
        for other in others {
            let txs = heard.entry(*other).or_default();
            if txs.len() < NAMED_LATER {
                txs.push(tx);
            }
        }
        drop(heard);
        self.end(opened, [tx]);
    }

    /// Takes note of one that was committed by another leader's word.
    pub(super) fn follow(&self, tx: Uuid, followed: Followed) {
        self.followed.borrow_mut().insert(tx, followed);
    }

    /// Forgets transactions of which all have heard, a few at a time.
    pub(super) fn end(&self, opened: &Opened, txs: impl IntoIterator<Item = Uuid>) {
        let (mut over, mut followed) = (self.over.borrow_mut(), self.followed.borrow_mut());
        for tx in txs {
            followed.remove(&tx);
            over.push(tx);
        }
        if over.len() >= FORGOTTEN {
            forget(opened, &mut over);
        }
    }
}

fn forget(opened: &Opened, over: &mut Vec<Uuid>) {
    if let Err(error) = opened.vos.forget(over) {
        tracing::warn!("{} entries of transactions are not forgotten: {error}", over.len());
    }
    over.clear();
}

impl Transactions {
    /// Has what is left over tidied up in the background, as long as there is something.
    pub(super) fn tidy_later(self: &Rc<Self>, target: &Rc<Target>, share: &Rc<Share>, cont: Uuid) {
        if self.after.tidying.replace(true) {
            return;
        }
        let (anchor, runtime) = (Anchor::new(target, share, cont), target.runtime.clone());
        let task = async move {
            loop {
                runtime.sleep(TIDY_EVERY).await;
                let Some((target, share, opened)) = anchor.all() else { return };
                let after = &opened.dtx.after;
                forget(&opened, &mut after.over.borrow_mut());
                ask_leaders(&target, &share, cont, &opened).await;
                if after.followed.borrow().is_empty() && after.over.borrow().is_empty() {
                    return after.tidying.set(false);
                }
            }
        };
        target.runtime.spawn(task).detach();
    }
}

/// Finds out about those that no leader has named for long.
async fn ask_leaders(target: &Rc<Target>, share: &Rc<Share>, cont: Uuid, opened: &Opened) {
    let (mut questions, mut orphans) = (BTreeMap::<TxTarget, Vec<Uuid>>::new(), Vec::new());
    let now = target.runtime.now();
    for (tx, followed) in opened.dtx.after.followed.borrow().iter() {
        if now.duration_since(followed.since) < OLD {
            continue;
        }
        match has_lost(share, followed.leader, followed.map_version) {
            Some(_) => orphans.push((*tx, followed.clone())),
            None => questions.entry(followed.leader).or_default().push(*tx),
        }
    }
    for (tx, followed) in orphans {
        opened.dtx.after.followed.borrow_mut().remove(&tx);
        let own = target.address();
        let others = followed.participants.iter().copied().filter(|other| *other != own).collect();
        let (outcome, found_at) = (TxOutcome::Committed(followed.epoch), target.clock.now());
        let news = News { tx, attempt: Epoch::MAX, outcome, found_at };
        deliver(target, share, cont, news, others);
    }
    for (leader, txs) in questions {
        match ask(target, leader, TxKeptRequest { pool: share.pool, cont, txs: txs.clone() }).await {
            Ok(kept) => opened.dtx.after.end(opened, txs.into_iter().filter(|tx| !kept.contains(tx))),
            Err(error) => tracing::debug!("{} committed transactions: {error}", txs.len()),
        }
    }
}

async fn ask(target: &Rc<Target>, leader: TxTarget, request: TxKeptRequest) -> Result<Vec<Uuid>> {
    let reply = target.call_target(leader, Opcode::TxKept, &wire::encode(&request)?, &[], PATIENCE).await?;
    Ok(wire::decode::<TxKeptReply>(reply.message.body())?.txs)
}

/// Answers which transactions not all have heard of.
pub fn kept(target: &Rc<Target>, incoming: &Incoming) -> Result<Vec<u8>> {
    let request: TxKeptRequest = wire::decode(incoming.message.body())?;
    let share = target.share(request.pool)?;
    share.store()?;
    let mut txs = request.txs;
    match share.existing(request.cont)? {
        None => txs.clear(),
        Some(opened) => {
            let mut failed = None;
            let over = opened.dtx.after.over.borrow();
            txs.retain(|tx| match opened.vos.outcome(*tx) {
                Ok(entry) => entry.is_some_and(|entry| entry.state == TxState::Committed) && !over.contains(tx),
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
