//! Calls that wait for their reply.
//!
//! A call's id is its slot's number and generation: a late reply to a call that was given up finds another generation
//! and is dropped. A random mask over it keeps those who were never called from forging replies. Deadlines are not in a queue of their own: the table remembers the earliest one that it has seen
//! and is swept when that has passed, so that a call costs no ordered insertion.
//!
//! A call that takes long is asked about ([`Calls::overdue`]); one that its peer doesn't know twice ([`Calls::doubt`]) was
//! lost on its way, or its answer was. Once is not enough: they may still be coming.

use crate::state::peer::PeerEntry;
use crate::types::Reply;
use daos_common::{Der, Error, Result};
use std::rc::Rc;
use std::task::{Poll, Waker};
use std::time::{Duration, Instant};

/// A call is looked at after this time, and again after as long; sooner once its peer has said that it doesn't know it.
const LOOK_AFTER: Duration = Duration::from_millis(500);
const LOOK_AGAIN_AFTER: Duration = Duration::from_millis(125);
/// Calls that are looked at at once.
const LOOKS_MAX: usize = 64;

enum State {
    Free,
    Waiting(Waiting),
    Done(Result<Reply>),
}

struct Waiting {
    peer: Rc<PeerEntry>,
    deadline: Instant,
    opcode: u16,
    waker: Option<Waker>,
    /// When it was begun or last looked at.
    looked_at: Instant,
    /// Its answer is being read.
    is_answered: bool,
    /// The peer has said that it doesn't know it.
    doubted: bool,
}

struct Slot {
    generation: u32,
    state: State,
}

impl Slot {
    fn id(&self, index: usize, mask: u64) -> u64 {
        (u64::from(self.generation) << 32 | index as u64) ^ mask
    }
}

/// A call that has waited long.
pub(crate) struct Overdue {
    /// The call, if its peer is to be asked about it.
    pub(crate) ask: Option<u64>,
    pub(crate) peer: Rc<PeerEntry>,
    /// Who waits may want to give it up.
    pub(crate) waker: Option<Waker>,
}

/// The calls of an endpoint.
#[derive(Default)]
pub(crate) struct Calls {
    mask: u64,
    slots: Vec<Slot>,
    free: Vec<u32>,
    /// No deadline is earlier; `None`: nobody waits.
    next_sweep: Option<Instant>,
    waiting: usize,
    /// When to look next for calls that have waited long, and from which slot on.
    next_look: Option<Instant>,
    look_from: usize,
}

impl Calls {
    pub(crate) fn new(mask: u64) -> Calls {
        // The highest bit of a slot's number is never set, so no id is 0.
        Calls { mask: mask | 1 << 31, ..Calls::default() }
    }

    /// A new call; its id is never 0.
    pub(crate) fn start(&mut self, peer: &Rc<PeerEntry>, opcode: u16, now: Instant, deadline: Instant) -> u64 {
        let state = State::Waiting(Waiting {
            peer: peer.clone(),
            deadline,
            opcode,
            waker: None,
            looked_at: now,
            is_answered: false,
            doubted: false,
        });
        let index = match self.free.pop() {
            Some(index) => index,
            None => {
                self.slots.push(Slot { generation: 1, state: State::Free });
                (self.slots.len() - 1) as u32
            }
        };
        let slot = &mut self.slots[index as usize];
        slot.state = state;
        peer.calls.set(peer.calls.get() + 1);
        self.waiting += 1;
        self.next_sweep = Some(self.next_sweep.map_or(deadline, |next| next.min(deadline)));
        slot.id(index as usize, self.mask)
    }

    fn slot(&mut self, id: u64) -> Option<&mut Slot> {
        let id = id ^ self.mask;
        let slot = self.slots.get_mut((id & 0xffff_ffff) as usize)?;
        (u64::from(slot.generation) == id >> 32).then_some(slot)
    }

    /// Whether `id` waits, and for `peer`.
    pub(crate) fn waits_for(&mut self, id: u64, peer_instance: u64) -> Option<Rc<PeerEntry>> {
        match self.slot(id) {
            Some(Slot { state: State::Waiting(Waiting { peer, .. }), .. }) => {
                let known = peer.instance.get();
                (known == 0 || known == peer_instance).then(|| peer.clone())
            }
            _ => None,
        }
    }

    /// Ends a waiting call; the waker to wake.
    pub(crate) fn finish(&mut self, id: u64, result: Result<Reply>) -> Option<Waker> {
        let slot = self.slot(id)?;
        if !matches!(slot.state, State::Waiting(_)) {
            return None;
        }
        let State::Waiting(Waiting { peer, waker, .. }) = std::mem::replace(&mut slot.state, State::Done(result))
        else {
            return None;
        };
        peer.calls.set(peer.calls.get().saturating_sub(1));
        self.waiting -= 1;
        waker
    }

    /// Takes the result of a call and frees its slot, or registers `waker` while it waits.
    pub(crate) fn poll(&mut self, id: u64, waker: &Waker) -> Poll<Option<Result<Reply>>> {
        let Some(Slot { state: State::Waiting(waiting), .. }) = self.slot(id) else {
            return Poll::Ready(self.forget(id));
        };
        if !waiting.waker.as_ref().is_some_and(|old| old.will_wake(waker)) {
            waiting.waker = Some(waker.clone());
        }
        Poll::Pending
    }

    /// Frees a call's slot, in whatever state; what it held is for the caller to drop.
    pub(crate) fn forget(&mut self, id: u64) -> Option<Result<Reply>> {
        let slot = self.slot(id)?;
        let state = std::mem::replace(&mut slot.state, State::Free);
        slot.generation = slot.generation.wrapping_add(1).max(1);
        self.free.push((id ^ self.mask) as u32);
        match state {
            State::Waiting(Waiting { peer, .. }) => {
                peer.calls.set(peer.calls.get().saturating_sub(1));
                self.waiting -= 1;
                None
            }
            State::Done(result) => Some(result),
            State::Free => None,
        }
    }

    /// Calls that wait.
    pub(crate) fn waiting(&self) -> usize {
        self.waiting
    }

    /// When to sweep next.
    pub(crate) fn next_sweep(&self) -> Option<Instant> {
        self.next_sweep.filter(|_| self.waiting > 0)
    }

    /// Ends every call whose deadline has passed; the wakers to wake.
    pub(crate) fn sweep(&mut self, now: Instant) -> Vec<Waker> {
        if self.next_sweep.is_none_or(|next| next > now) {
            return Vec::new();
        }
        let mut next = None::<Instant>;
        let mut late = Vec::new();
        for (index, slot) in self.slots.iter().enumerate() {
            if let State::Waiting(Waiting { deadline, peer, opcode, .. }) = &slot.state {
                if *deadline <= now {
                    let id = slot.id(index, self.mask);
                    let what = format!("no answer from {} to request {opcode} in time", peer.uri);
                    late.push((id, Error::new(Der::TIMEDOUT, what)));
                } else {
                    next = Some(next.map_or(*deadline, |next| next.min(*deadline)));
                }
            }
        }
        self.next_sweep = next;
        late.into_iter().filter_map(|(id, error)| self.finish(id, Err(error))).collect()
    }

    /// Moves the deadlines by a time that has just passed, or by the part of it in which each call waited.
    pub(crate) fn extend(&mut self, time: Duration, now: Instant) {
        for slot in &mut self.slots {
            if let State::Waiting(waiting) = &mut slot.state {
                waiting.deadline += time.min(now.saturating_duration_since(waiting.looked_at));
            }
        }
    }

    /// Calls that have waited long, or long since they were last looked at.
    pub(crate) fn overdue(&mut self, now: Instant) -> Vec<Overdue> {
        if self.next_look.is_some_and(|next| now < next) {
            return Vec::new();
        }
        self.next_look = Some(now + LOOK_AGAIN_AFTER);
        let (count, from) = (self.slots.len(), self.look_from);
        let mut found = Vec::new();
        for index in (0..count).map(|offset| (from + offset) % count) {
            let slot = &mut self.slots[index];
            let id = slot.id(index, self.mask);
            let State::Waiting(waiting) = &mut slot.state else { continue };
            let patience = if waiting.doubted { LOOK_AGAIN_AFTER } else { LOOK_AFTER };
            if now.saturating_duration_since(waiting.looked_at) < patience {
                continue;
            }
            waiting.looked_at = now;
            let can_ask = !waiting.is_answered && !waiting.peer.is_stuck();
            let ask = can_ask.then_some(id);
            found.push(Overdue { ask, peer: waiting.peer.clone(), waker: waiting.waker.clone() });
            if found.len() == LOOKS_MAX {
                self.look_from = index + 1;
                break;
            }
        }
        found
    }

    /// Takes note that the answer to a call has begun to come.
    pub(crate) fn answer_comes(&mut self, id: u64) {
        if let Some(Slot { state: State::Waiting(waiting), .. }) = self.slot(id) {
            waiting.is_answered = true;
        }
    }

    /// Takes note that its peer doesn't know a call; the waker to wake if that ends it.
    pub(crate) fn doubt(&mut self, id: u64) -> Option<Waker> {
        let Some(Slot { state: State::Waiting(waiting), .. }) = self.slot(id) else { return None };
        if waiting.is_answered || !std::mem::replace(&mut waiting.doubted, true) {
            return None;
        }
        let what = format!("request {} to {}, or its answer, was lost on its way", waiting.opcode, waiting.peer.uri);
        self.finish(id, Err(Error::new(Der::NOREPLY, what)))
    }

    /// Ends every call to `peer`; the wakers to wake.
    pub(crate) fn fail_peer(&mut self, peer: &PeerEntry, error: &Error) -> Vec<Waker> {
        let ids: Vec<u64> = (self.slots.iter().enumerate())
            .filter(|(_, slot)| matches!(&slot.state, State::Waiting(it) if std::ptr::eq(Rc::as_ptr(&it.peer), peer)))
            .map(|(index, slot)| slot.id(index, self.mask))
            .collect();
        ids.into_iter().filter_map(|id| self.finish(id, Err(error.clone()))).collect()
    }
}
