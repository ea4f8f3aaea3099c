//! Operation IDs, by which a target recognises a resend for ten minutes.

use super::context::Context;
use daos_common::{Der, OperationId, Result};
use rustc_hash::FxHashMap;
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::{Duration, Instant};
use uuid::Uuid;

/// How long a change that may have been carried out is sent again. The rest of the targets' ten minutes is for the last attempt.
const RESEND_TIME: Duration = Duration::from_secs(8 * 60);

/// The slot of an operation under way. Requests carry this instead of the whole ID, which keeps their futures small.
#[derive(Clone, Copy)]
pub(crate) struct Slot(u32);

impl From<OperationId> for Slot {
    fn from(operation: OperationId) -> Slot {
        Slot(operation.slot)
    }
}

/// The slots of a context.
pub(crate) struct Slots {
    session: u64,
    made: Cell<u32>,
    /// Free ones, each with its next sequence. The last that came back is used first, so that targets know of few.
    free: RefCell<Vec<(u32, u32)>>,
    /// By slot, when an attempt with an unknown outcome was first sent. Only for operations with a waiter: others time out earlier.
    uncertain_since: RefCell<FxHashMap<u32, Instant>>,
}

/// An operation under way; it has its slot as long as this lives. It ends before that only for the client: a target that
/// it still comes to, late, may carry it out, or knows from the next one in the slot that it is over.
pub(crate) struct Operation {
    context: Rc<Context>,
    slot: u32,
    sequence: u32,
    /// An earlier attempt to commit it may have left something, under this plan or another.
    pub(crate) is_resent: Cell<bool>,
}

impl Slots {
    /// Of a new session.
    pub(crate) fn new() -> Slots {
        // 0 is no session.
        Slots {
            session: Uuid::new_v4().as_u64_pair().0 | 1,
            made: Cell::new(0),
            free: RefCell::default(),
            uncertain_since: RefCell::default(),
        }
    }

    /// Notes that an attempt that was sent at this time may have been carried out.
    pub(crate) fn note_uncertain(&self, slot: Slot, sent: Instant) {
        self.uncertain_since.borrow_mut().entry(slot.0).or_insert(sent);
    }

    /// Checks that targets would recognise a resend.
    ///
    /// # Errors
    /// `TX_UNCERTAIN`.
    pub(crate) fn check_resend(&self, slot: Slot, now: Instant) -> Result<()> {
        if self.uncertain_since.borrow().get(&slot.0).is_none_or(|sent| now < *sent + RESEND_TIME) {
            return Ok(());
        }
        Err(Der::TX_UNCERTAIN
            .err("this change was under way when a long outage began; check whether it has taken effect"))
    }

    /// The session: a random number.
    pub(crate) fn session(&self) -> u64 {
        self.session
    }
}

impl Operation {
    /// Begins one.
    pub(crate) fn begin(context: &Rc<Context>) -> Operation {
        let slots = context.slots();
        let (slot, sequence) =
            slots.free.borrow_mut().pop().unwrap_or_else(|| (slots.made.replace(slots.made.get() + 1), 1));
        Operation { context: context.clone(), slot, sequence, is_resent: Cell::new(false) }
    }

    /// Its identity, the same in every resend.
    pub(crate) fn id(&self) -> OperationId {
        OperationId { session: self.context.slots().session, slot: self.slot, sequence: self.sequence }
    }

    /// Identity of the transaction that it commits.
    pub(crate) fn transaction(&self) -> Uuid {
        Uuid::from_u64_pair(self.context.slots().session, u64::from(self.slot) << 32 | u64::from(self.sequence))
    }
}

impl Drop for Operation {
    fn drop(&mut self) {
        let mut uncertain = self.context.slots().uncertain_since.borrow_mut();
        if !uncertain.is_empty() {
            uncertain.remove(&self.slot);
        }
        // A slot whose sequences are used up is not used again.
        if let Some(next) = self.sequence.checked_add(1) {
            let slots = self.context.slots();
            let mut free = slots.free.borrow_mut();
            assert!(
                free.len() < slots.made.get() as usize,
                "a slot is freed once, or two operations would share an ID"
            );
            free.push((self.slot, next));
        }
    }
}
