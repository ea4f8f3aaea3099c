//! Admission control: a bounded amount (bytes of transfers, or requests) that the peers of a target get in turn.
//!
//! - No peer has more than half of it, so one alone makes nobody wait.
//! - Peers that wait take turns, whatever the length of their queues. A small request of a peer that has nothing goes first, and may
//!   exceed the limit by a quarter.
//! - Over TCP a transfer moves only while the client polls. A peer whose transfers have stood still for some times as long as requests
//!   usually take is *parked*: what it has doesn't count, and it gets no more, until one of its requests ends. Nothing is taken from it,
//!   so its requests succeed whenever it polls again.
//!
//! So the amount in use is at most 1.25 times the limit, and half the limit more for each parked peer. A request costs two look-ups in a
//! hash table. Peers are looked at for stalls only while somebody waits.

use daos_fabric::{Peer, Runtime};
use futures_channel::oneshot;
use rustc_hash::FxHashMap;
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;
use std::time::{Duration, Instant};

/// A stall parks a peer after so many times the usual duration of a request, within these bounds.
const STALL_FACTOR: u32 = 4;
const STALL_MIN: Duration = Duration::from_millis(20);
const STALL_MAX: Duration = Duration::from_secs(1);
/// Between looks for stalls.
const LOOK: Duration = Duration::from_millis(5);

/// An amount that is shared among peers.
pub struct Admission {
    limit: u64,
    runtime: Runtime,
    /// What peers have that aren't parked.
    counted: Cell<u64>,
    accounts: RefCell<FxHashMap<usize, Account>>,
    /// Peers that wait for others to give something back, in turn: those with a small request, and the rest.
    turns: RefCell<[VecDeque<usize>; 2]>,
    /// Moving average of how long something is held.
    usual: Cell<Duration>,
    is_watched: Cell<bool>,
}

/// What one peer has, and waits for.
struct Account {
    peer: Peer,
    held: u64,
    is_parked: bool,
    /// It is in one of the queues of turns.
    has_turn: bool,
    waiting: VecDeque<(u64, oneshot::Sender<Admitted>)>,
}

/// A part of the amount; dropped, it returns.
pub struct Admitted {
    admission: Rc<Admission>,
    peer: usize,
    amount: u64,
    since: Instant,
}

impl Admission {
    /// Shares `limit` among the peers of a runtime's endpoint.
    pub fn new(limit: u64, runtime: Runtime) -> Rc<Admission> {
        let (counted, accounts, turns, usual, is_watched) = Default::default();
        Rc::new(Admission { limit, runtime, counted, accounts, turns, usual, is_watched })
    }

    /// What peers have that aren't parked.
    pub fn used(&self) -> u64 {
        self.counted.get()
    }

    /// Whether so little is used that any peer would get one more unit at once.
    #[inline]
    pub fn is_slack(&self) -> bool {
        self.counted.get() + 1 < self.limit / 2
    }

    /// Takes an amount for a peer, whatever the limits.
    pub fn force(self: &Rc<Self>, peer: &Peer, amount: u64) -> Admitted {
        let mut accounts = self.accounts.borrow_mut();
        self.hold(accounts.entry(peer.id()).or_insert_with(|| Account::new(peer)), amount)
    }

    /// Takes an amount for a peer, when it is its turn. More than half the limit counts as that.
    pub async fn take(self: &Rc<Self>, peer: &Peer, amount: u64) -> Admitted {
        let amount = amount.clamp(1, self.limit / 2);
        let receiver = {
            let mut accounts = self.accounts.borrow_mut();
            let account = accounts.entry(peer.id()).or_insert_with(|| Account::new(peer));
            let is_first = account.waiting.is_empty() && self.turns.borrow().iter().all(VecDeque::is_empty);
            if is_first && self.is_within_own(account, amount) && self.counted.get() + amount <= self.limit {
                return self.hold(account, amount);
            }
            let (sender, receiver) = oneshot::channel();
            account.waiting.push_back((amount, sender));
            self.line_up(account);
            receiver
        };
        self.admit();
        receiver.await.expect("an account stays while it has waiters")
    }

    /// The peers whose transfers have stood still for so long.
    pub fn stalled(&self, time: Duration) -> Vec<Peer> {
        let now = self.runtime.now();
        self.accounts.borrow().values().filter(|it| it.peer.stall(now) >= time).map(|it| it.peer.clone()).collect()
    }

    fn is_within_own(&self, account: &Account, amount: u64) -> bool {
        !account.is_parked && account.held + amount <= self.limit / 2
    }

    fn hold(self: &Rc<Self>, account: &mut Account, amount: u64) -> Admitted {
        account.held += amount;
        self.counted.set(self.counted.get() + if account.is_parked { 0 } else { amount });
        let since = self.runtime.endpoint().looked_at();
        Admitted { admission: self.clone(), peer: account.peer.id(), amount, since }
    }

    /// Gives a peer a turn, if only others keep it from getting what it waits for.
    fn line_up(&self, account: &mut Account) {
        let Some(&(amount, _)) = account.waiting.front() else { return };
        if !account.has_turn && self.is_within_own(account, amount) {
            let is_small = account.held == 0 && amount <= (self.limit / 64).max(1);
            self.turns.borrow_mut()[usize::from(!is_small)].push_back(account.peer.id());
            account.has_turn = true;
        }
    }

    /// Lets in those whose turn it is.
    fn admit(self: &Rc<Self>) {
        let mut admitted = Vec::new();
        for (queue, limit) in [(0, self.limit + self.limit / 4), (1, self.limit)] {
            let mut accounts = self.accounts.borrow_mut();
            loop {
                let Some(id) = self.turns.borrow()[queue].front().copied() else { break };
                let account = accounts.get_mut(&id).expect("an account stays while it has a turn");
                let amount = account.waiting.front().expect("a turn is for a waiter").0;
                let is_within_own = self.is_within_own(account, amount);
                if is_within_own && self.counted.get() + amount > limit {
                    break;
                }
                self.turns.borrow_mut()[queue].pop_front();
                account.has_turn = false;
                if is_within_own && let Some((_, sender)) = account.waiting.pop_front() {
                    admitted.push((sender, self.hold(account, amount)));
                    self.line_up(account);
                }
            }
        }
        for (sender, held) in admitted {
            // A waiter that is gone drops what it was given, which comes back here.
            let _ = sender.send(held);
        }
        if self.has_turns() && !self.is_watched.replace(true) {
            self.watch();
        }
    }

    fn has_turns(&self) -> bool {
        self.turns.borrow().iter().any(|queue| !queue.is_empty())
    }

    /// Parks peers that stall, as long as others wait.
    fn watch(self: &Rc<Self>) {
        let (own, runtime) = (Rc::downgrade(self), self.runtime.clone());
        let task = async move {
            while let Some(admission) = own.upgrade() {
                admission.park_stalled();
                admission.admit();
                if !admission.has_turns() {
                    return admission.is_watched.set(false);
                }
                drop(admission);
                runtime.sleep(LOOK).await;
            }
        };
        self.runtime.spawn(task).detach();
    }

    fn park_stalled(&self) {
        let (now, limit) = (self.runtime.now(), (self.usual.get() * STALL_FACTOR).clamp(STALL_MIN, STALL_MAX));
        for account in self.accounts.borrow_mut().values_mut() {
            if !account.is_parked && account.held > 0 && account.peer.stall(now) >= limit {
                account.is_parked = true;
                self.counted.set(self.counted.get() - account.held);
            }
        }
    }

    fn give_back(self: &Rc<Self>, held: &Admitted) {
        {
            let mut accounts = self.accounts.borrow_mut();
            let account = accounts.get_mut(&held.peer).expect("an account stays while it holds something");
            if std::mem::take(&mut account.is_parked) {
                self.counted.set(self.counted.get() + account.held);
            } else {
                // One request that slept while nobody waited must not make all stalls look usual.
                let took = self.runtime.endpoint().looked_at().saturating_duration_since(held.since);
                self.usual.set((self.usual.get() * 7 + took.min(self.usual.get() * 2 + STALL_MIN)) / 8);
            }
            account.held -= held.amount;
            self.counted.set(self.counted.get() - held.amount);
            self.line_up(account);
            if account.held == 0 && account.waiting.is_empty() {
                accounts.remove(&held.peer);
            }
        }
        if self.has_turns() {
            self.admit();
        }
    }
}

impl Account {
    fn new(peer: &Peer) -> Account {
        Account { peer: peer.clone(), held: 0, is_parked: false, has_turn: false, waiting: VecDeque::new() }
    }
}

impl Drop for Admitted {
    fn drop(&mut self) {
        self.admission.give_back(self);
    }
}

#[cfg(test)]
#[path = "admission_tests.rs"]
mod tests;
