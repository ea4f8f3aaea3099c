//! Short futures that nobody holds on to: operations of an event queue, and calls beside a blocking one.
//!
//! As a task of the executor each would cost two allocations, and pass its queue twice, a tenth of a small fetch. Here it
//! begins at once, in one of [`SLOTS`] places, each with a waker that stays and with the memory of the last future in it.

use crate::wake::WakeTarget;
use std::any::Any;
use std::cell::{Cell, OnceCell};
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Wake, Waker};

/// Sets of slots are words.
const SLOTS: usize = u64::BITS as usize;

/// A boxed future whose type can be asked for.
trait Job: Future<Output = ()> + Unpin + Any {}

impl<F: Future<Output = ()> + 'static> Job for Pin<Box<F>> {}

/// See the module.
pub(crate) struct Launched {
    slots: [Slot; SLOTS],
    /// Slots whose futures have not ended.
    running: Cell<u64>,
    woken: Arc<Woken>,
}

#[derive(Default)]
struct Slot {
    /// Taken out while it is polled.
    job: Cell<Option<Box<dyn Job>>>,
    waker: OnceCell<Waker>,
}

struct Woken {
    slots: AtomicU64,
    runtime: Arc<WakeTarget>,
}

struct SlotWaker {
    slot: usize,
    woken: Arc<Woken>,
}

impl Wake for SlotWaker {
    fn wake(self: Arc<Self>) {
        if self.woken.slots.fetch_or(1 << self.slot, Ordering::SeqCst) == 0 {
            self.woken.runtime.wake_sleeper();
        }
    }
}

impl Launched {
    /// Of the runtime that `runtime` wakes.
    pub(crate) fn new(runtime: Arc<WakeTarget>) -> Launched {
        let woken = Arc::new(Woken { slots: AtomicU64::new(0), runtime });
        Launched { slots: std::array::from_fn(|_| Slot::default()), running: Cell::new(0), woken }
    }

    /// Whether a slot is free.
    pub(crate) fn has_room(&self) -> bool {
        self.running.get() != u64::MAX
    }

    /// Runs a future until it has to wait. There must be room, and it holds nothing once it has ended, as an `async` block.
    #[inline]
    pub(crate) fn begin<F: Future<Output = ()> + 'static>(&self, make: impl FnOnce() -> F) {
        let slot = self.running.get().trailing_ones() as usize;
        self.running.set(self.running.get() | 1 << slot);
        let mut job = self.slots[slot].job.take();
        match job.as_deref_mut().and_then(|last| (last as &mut dyn Any).downcast_mut::<Pin<Box<F>>>()) {
            Some(last) => last.set(make()),
            None => job = Some(Box::new(Box::pin(make()))),
        }
        self.slots[slot].job.set(job);
        self.poll(slot);
    }

    /// Whether any was woken. Who has announced sleep and then finds none is woken with the next.
    pub(crate) fn is_due(&self) -> bool {
        self.woken.slots.load(Ordering::SeqCst) != 0
    }

    /// Polls those that were woken, until none is or `enough` were; how many.
    pub(crate) fn run(&self, enough: usize) -> usize {
        let mut ran = 0;
        while ran < enough && self.is_due() {
            // A waker may outlive its future.
            let mut due = self.woken.slots.swap(0, Ordering::SeqCst) & self.running.get();
            while due != 0 {
                self.poll(due.trailing_zeros() as usize);
                due &= due - 1;
                ran += 1;
            }
        }
        ran
    }

    /// Drops all.
    pub(crate) fn cancel(&self) {
        self.slots.iter().for_each(|slot| slot.job.set(None));
        self.running.set(0);
    }

    fn poll(&self, slot: usize) {
        let Slot { job: place, waker } = &self.slots[slot];
        let Some(mut job) = place.take() else { return };
        let waker = waker.get_or_init(|| Arc::new(SlotWaker { slot, woken: self.woken.clone() }).into());
        if Pin::new(&mut job).poll(&mut Context::from_waker(waker)).is_ready() {
            self.running.set(self.running.get() & !(1 << slot));
        }
        place.set(Some(job));
    }
}
