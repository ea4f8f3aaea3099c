//! Committed-DTX table: the transactions that this target still has to remember, in batches to be forgotten.

use daos_common::Epoch;
use daos_wire::tx::TxTarget;
use rustc_hash::FxHashMap;
use std::cell::{Cell, RefCell};
use std::collections::hash_map::Entry;
use std::time::Instant;
use uuid::Uuid;

/// Transactions named in one message.
const NAMED: usize = 128;
/// Of more than this many that wait to be named to one target, the rest is left to its question.
const NAMED_LATER: usize = 4096;
/// Entries forgotten in one step.
const FORGOTTEN: usize = 64;

/// Committed transactions of one container on this target.
#[derive(Default)]
pub struct Committed {
    /// That this target led, and of which all have heard: to be named to each.
    heard: RefCell<FxHashMap<TxTarget, Vec<Uuid>>>,
    /// Committed here by another leader's word.
    pub(crate) followed: RefCell<FxHashMap<Uuid, Followed>>,
    /// Entries that nobody needs any more.
    pub(crate) over: RefCell<Vec<Uuid>>,
    pub(crate) tidying: Cell<bool>,
}

impl Committed {
    /// Takes what is to be named to a target with the next message.
    pub(crate) fn take_heard(&self, to: TxTarget) -> Vec<Uuid> {
        match self.heard.borrow_mut().entry(to) {
            Entry::Vacant(_) => Vec::new(),
            Entry::Occupied(all) if all.get().len() <= NAMED => all.remove(),
            Entry::Occupied(mut all) => all.get_mut().drain(..NAMED).collect(),
        }
    }

    /// Takes note that all others have heard of a transaction that was led here.
    pub(crate) fn all_heard(&self, vos: &daos_vos::VosCont, tx: Uuid, others: &[TxTarget]) {
        let mut heard = self.heard.borrow_mut();
        for other in others {
            let txs = heard.entry(*other).or_default();
            if txs.len() < NAMED_LATER {
                txs.push(tx);
            }
        }
        drop(heard);
        self.end(vos, [tx]);
    }

    /// Takes note of one that was committed by another leader's word.
    pub(crate) fn follow(&self, tx: Uuid, followed: Followed) {
        self.followed.borrow_mut().insert(tx, followed);
    }

    /// Forgets transactions of which all have heard, a few at a time.
    pub(crate) fn end(&self, vos: &daos_vos::VosCont, txs: impl IntoIterator<Item = Uuid>) {
        let (mut over, mut followed) = (self.over.borrow_mut(), self.followed.borrow_mut());
        for tx in txs {
            followed.remove(&tx);
            over.push(tx);
        }
        if over.len() >= FORGOTTEN {
            forget(vos, &mut over);
        }
    }
}

/// One that was committed by another leader's word.
#[derive(Clone)]
pub(crate) struct Followed {
    pub(crate) leader: TxTarget,
    pub(crate) participants: Vec<TxTarget>,
    pub(crate) map_version: u32,
    pub(crate) epoch: Epoch,
    pub(crate) since: Instant,
}

pub(crate) fn forget(vos: &daos_vos::VosCont, over: &mut Vec<Uuid>) {
    if let Err(error) = vos.dtx().forget(over) {
        tracing::warn!("{} entries of transactions are not forgotten: {error}", over.len());
    }
    over.clear();
}
