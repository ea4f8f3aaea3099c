//! A ring's requests to drives of SPDK. Each registered drive has a lane, which ends with the registration.

use super::{Inner, Transfer};
use crate::command::{Action, Command};
use crate::spdk::{Disk, Operation, Request};
use std::rc::Weak;

impl Inner {
    pub(super) fn submit_to_lane(&self, disk: &Disk, transfer: &Transfer, slot: usize) {
        let Command { action, offset, address, len, .. } = transfer.command(slot);
        let operation = match action {
            Action::Read => Operation::Read,
            // The blob adds the flush of a durable write.
            Action::Write | Action::WriteBehind => Operation::Write,
            Action::Flush => Operation::Flush,
        };
        let request = Request { slot, operation, offset, address, len, is_dma: transfer.part.buffer.is_dma() };
        let mut lane = transfer.part.file.registration.lane.borrow_mut();
        // SAFETY: the slot keeps the buffer and the registration until the completion.
        unsafe { lane.get_or_insert_with(|| disk.new_lane()).submit(request) };
        self.in_lanes.set(self.in_lanes.get() + 1);
    }

    /// Takes their completions; how many.
    pub(super) fn reap_lanes(&self) -> usize {
        let mut completions = self.from_lanes.take();
        for registration in self.files.borrow().iter().filter_map(Weak::upgrade) {
            if let Some(lane) = registration.lane.borrow_mut().as_mut() {
                lane.poll(&mut completions);
            }
        }
        let count = completions.len();
        self.in_lanes.set(self.in_lanes.get() - count);
        completions.drain(..).for_each(|completion| self.complete(completion));
        self.from_lanes.set(completions);
        if count > 0 {
            self.advance();
        }
        count
    }
}
