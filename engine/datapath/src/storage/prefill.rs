//! Prefill: zeros that are written ahead of small writes to a data tier in a file.
//!
//! The first write to a preallocated block makes the file system record that it has data, and a flush has to wait for that record. This
//! doubles the latency of a small durable write. So where many of them follow each other into space that was never written, the next
//! [`STEP_BYTES`] are written at once. The allocator takes the shortest free run that fits, so it goes on there.
//!
//! Cost: each block is written once more, at most once after each opening of the store. Nothing is stored.

use futures_channel::mpsc;
use std::cell::{Cell, RefCell};
use std::ops::Range;

/// Bytes that are written at once. Requests behind them wait for the device.
const STEP_BYTES: u64 = 512 << 10;
/// The next step begins when less than this is left of the last one.
const AHEAD_BYTES: u64 = 64 << 10;
/// For a larger write the file system's share is small.
const SMALL_BYTES: u64 = 32 << 10;
/// Small writes in a row before a step.
const SMALL_WRITES: u32 = 16;

/// How far a data tier has been written, and who writes ahead.
pub(crate) struct Prefill {
    /// Space behind this is taken to be unwritten.
    written_until: Cell<u64>,
    small_writes: Cell<u32>,
    writer: RefCell<Option<mpsc::Sender<()>>>,
}

impl Prefill {
    /// Of a data tier that is free from `used_until` on.
    pub(crate) fn new(used_until: u64) -> Prefill {
        Prefill { written_until: Cell::new(used_until), small_writes: Cell::new(0), writer: RefCell::new(None) }
    }

    /// Has an item for each time that a step is due, and ends with the store.
    pub(crate) fn requests(&self) -> mpsc::Receiver<()> {
        let (sender, receiver) = mpsc::channel(0);
        self.writer.replace(Some(sender));
        receiver
    }

    /// Notes a write of whole blocks.
    pub(super) fn note_write(&self, range: Range<u64>) {
        self.written_until.set(self.written_until.get().max(range.end));
        let is_small = range.end - range.start <= SMALL_BYTES;
        self.small_writes.set(if is_small { self.small_writes.get().saturating_add(1) } else { 0 });
        if self.small_writes.get() >= SMALL_WRITES
            && range.end + AHEAD_BYTES > self.written_until.get()
            && let Some(writer) = &mut *self.writer.borrow_mut()
        {
            // It is full if a step is due already.
            let _ = writer.try_send(());
        }
    }

    /// The space of the next step.
    pub(crate) fn next_step(&self) -> Range<u64> {
        self.written_until.get()..self.written_until.get() + STEP_BYTES
    }

    /// Notes that a step has its space.
    pub(crate) fn begin_step(&self, step: &Range<u64>) {
        self.written_until.set(step.end);
        self.small_writes.set(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Writes so many pieces one behind the other; the steps that they ask for.
    fn steps(prefill: &Prefill, start: u64, bytes: u64, count: u64) -> Vec<Range<u64>> {
        let mut requests = prefill.requests();
        let write = |number: u64| {
            prefill.note_write(start + number * bytes..start + (number + 1) * bytes);
            requests.try_recv().ok().map(|()| prefill.next_step()).inspect(|step| prefill.begin_step(step))
        };
        (0..count).filter_map(write).collect()
    }

    /// Aim: zeros go only ahead of many small writes into new space, and nowhere twice.
    #[test]
    fn only_small_writes_into_new_space_ask_for_zeros() {
        assert_eq!(steps(&Prefill::new(0), 0, 1 << 20, 100), []);
        assert_eq!(steps(&Prefill::new(0), 0, 4096, 15), []);
        assert_eq!(steps(&Prefill::new(8 << 20), 0, 4096, 1024), []);
        let found = steps(&Prefill::new(0), 0, 4096, 1024);
        assert_eq!(found.len(), 8);
        assert!(found.windows(2).all(|pair| pair[0].end == pair[1].start));
    }
}
