//! What a target may add to containers that have a quota (`daos_wire::quota`).

use super::overdraft::Overdraft;
use daos_common::Error;
use daos_wire::quota::{Amount, BYTES, OBJECTS, Quota, sum};
use futures_channel::oneshot;
use rustc_hash::FxHashMap;
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use uuid::Uuid;

/// The containers of a pool shard that have a quota, or had one.
#[derive(Default)]
pub struct Allowances(RefCell<FxHashMap<Uuid, Rc<Allowance>>>);

/// One container's quota on one target.
#[derive(Default)]
pub(crate) struct Allowance {
    pub(crate) quota: Cell<Quota>,
    /// Usage up to this needs no claim.
    pub(crate) ceiling: Cell<Amount>,
    /// Of writes that are admitted and not yet committed.
    pub(crate) admitted: Cell<Amount>,
    pub(crate) overdraft: Cell<Overdraft>,
    /// Who waits for the claim that is under way, if one is.
    waiters: RefCell<Option<Vec<oneshot::Sender<Refusal>>>>,
}

/// What a claim had wanted, and why it was refused for good.
pub(crate) type Refusal = (Amount, Error);

/// A write that counts as used until this is dropped.
pub(crate) struct Admitted(Rc<Allowance>, Amount);

/// The one claim that is under way. Dropped, it wakes those who wait.
pub(crate) struct Claiming(pub(crate) Rc<Allowance>);

impl Allowances {
    /// That of a container whose quota is set.
    #[inline]
    pub(crate) fn of(&self, cont: Uuid) -> Option<Rc<Allowance>> {
        let all = self.0.borrow();
        if all.is_empty() { None } else { all.get(&cont).filter(|found| found.quota.get().is_set()).cloned() }
    }

    /// Takes note of a container's quota, unless a later one is known.
    pub(crate) fn learn(&self, cont: Uuid, quota: Quota) {
        let mut all = self.0.borrow_mut();
        if !quota.is_set() && !all.contains_key(&cont) {
            return;
        }
        let allowance = all.entry(cont).or_default();
        let known = allowance.quota.get();
        if quota.stamp > known.stamp {
            allowance.quota.set(quota);
            if quota.limit != known.limit {
                allowance.ceiling.take();
                let lifted = quota.limit.map(|limit| u64::from(limit == 0));
                allowance.overdraft.update(|overdraft| overdraft.settle(lifted));
            }
        }
    }

    pub(crate) fn forget(&self, cont: Uuid) {
        self.0.borrow_mut().remove(&cont);
    }
}

impl Allowance {
    /// Whether the kinds that are `wanted` stay below the ceiling.
    pub(crate) fn covers(&self, used: Amount, wanted: Amount) -> bool {
        let (needed, ceiling) = (sum(used, wanted), self.ceiling.get());
        [BYTES, OBJECTS].iter().all(|&kind| wanted[kind] == 0 || needed[kind] <= ceiling[kind])
    }

    /// Keeps within the slack of a usage that the service is about to record.
    pub(crate) fn lower_to(&self, used: Amount) {
        let most = sum(used, self.quota.get().slack);
        self.ceiling.update(|ceiling| [BYTES, OBJECTS].map(|kind| ceiling[kind].min(most[kind])));
    }

    pub(crate) fn admit(self: &Rc<Self>, wanted: Amount) -> Admitted {
        self.admitted.update(|admitted| sum(admitted, wanted));
        Admitted(self.clone(), wanted)
    }

    pub(crate) fn is_claiming(&self) -> bool {
        self.waiters.borrow().is_some()
    }

    /// Begins a claim; or, if one is under way, gives what ends with it.
    pub(crate) fn begin_claim(self: &Rc<Self>) -> Result<Claiming, oneshot::Receiver<Refusal>> {
        match &mut *self.waiters.borrow_mut() {
            Some(waiters) => {
                let (sender, receiver) = oneshot::channel();
                waiters.push(sender);
                Err(receiver)
            }
            none => {
                *none = Some(Vec::new());
                Ok(Claiming(self.clone()))
            }
        }
    }
}

impl Claiming {
    /// Ends it, and tells those who wait why.
    pub(crate) fn refuse(self, refusal: &Refusal) {
        let waiters = self.0.waiters.borrow_mut().replace(Vec::new());
        waiters.into_iter().flatten().for_each(|waiter| drop(waiter.send(refusal.clone())));
    }
}

impl Drop for Claiming {
    fn drop(&mut self) {
        self.0.waiters.take();
    }
}

impl Drop for Admitted {
    fn drop(&mut self) {
        self.0.admitted.update(|all| [BYTES, OBJECTS].map(|kind| all[kind].saturating_sub(self.1[kind])));
    }
}
