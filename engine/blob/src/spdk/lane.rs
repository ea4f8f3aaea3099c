//! One thread's requests to one drive. Nothing here blocks: what can't be submitted now waits for the next poll.
//!
//! A request may complete with fewer bytes than it has, and its owner then submits the rest.

use super::admin::Drive;
use super::channel::{Channel, Operation, Submission};
use super::dma::{BOUNCE_BYTES, Bounce};
use crate::command::Completion;
use std::collections::VecDeque;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};

/// The NVMe driver refuses a request that splits into more commands than its queue holds.
const TRANSFER_BYTES_MAX: u32 = 2 << 20;
/// A drive that hangs must leave bounce buffers to the others.
const BOUNCES_OF_A_DRIVE: usize = 4;

pub(crate) struct Request {
    pub(crate) slot: usize,
    pub(crate) operation: Operation,
    pub(crate) offset: u64,
    pub(crate) address: *mut u8,
    /// Less than 2 GiB.
    pub(crate) len: u32,
    /// The memory is from [`super::dma::allocate`].
    pub(crate) is_dma: bool,
}

// SAFETY: nobody else touches the memory until the completion.
unsafe impl Send for Request {}

pub(crate) struct Lane {
    drive: Arc<Drive>,
    channel: Arc<Mutex<Channel>>,
    waiting: VecDeque<Request>,
    /// Submitted through bounce buffers.
    bounced: Vec<(Request, Bounce)>,
    /// Requests whose completions haven't been taken.
    outstanding: usize,
}

impl Lane {
    pub(super) fn new(drive: Arc<Drive>) -> Lane {
        Lane { channel: drive.new_channel(), drive, waiting: VecDeque::new(), bounced: Vec::new(), outstanding: 0 }
    }

    /// # Safety
    /// The request's memory stays, untouched, until [`Lane::poll`] has given its completion. No outstanding request has its slot.
    pub(crate) unsafe fn submit(&mut self, request: Request) {
        self.outstanding += 1;
        self.waiting.push_back(request);
        self.with_channel(Lane::submit_waiting);
    }

    /// Appends completions.
    pub(crate) fn poll(&mut self, completions: &mut Vec<Completion>) {
        if self.outstanding == 0 {
            return;
        }
        self.with_channel(|lane, channel| {
            channel.is_attended = true;
            channel.poll();
            for completion in channel.completions.drain(..) {
                lane.complete(completion);
                completions.push(completion);
            }
            lane.submit_waiting(channel);
        });
    }

    /// Does nothing while the admin thread has the channel.
    fn with_channel(&mut self, work: impl FnOnce(&mut Lane, &mut Channel)) {
        let shared = self.channel.clone();
        if let Ok(mut channel) = shared.try_lock() {
            work(self, &mut channel);
        }
    }

    fn submit_waiting(&mut self, channel: &mut Channel) {
        while let Some(request) = self.waiting.pop_front() {
            if let Err(request) = self.try_submit(channel, request) {
                return self.waiting.push_front(request);
            }
        }
    }

    /// Gives the request back if it has to wait.
    fn try_submit(&mut self, channel: &mut Channel, request: Request) -> Result<(), Request> {
        let Request { slot, operation, offset, address, len, is_dma } = request;
        let moves_data = !matches!(operation, Operation::Flush | Operation::Discard);
        if operation == Operation::Flush && !self.drive.bdev.has_cache && !self.drive.bdev.is_closing() {
            channel.completions.push(Completion { slot, result: 0 });
            return Ok(());
        }
        let len = if moves_data { len.min(TRANSFER_BYTES_MAX) } else { len };
        let mut submission = Submission { slot: slot as u32, operation, offset, address, len };
        let mut bounce = None;
        if moves_data && !is_dma && !self.drive.bdev.is_closing() {
            let Some(taken) = self.take_bounce() else { return Err(request) };
            (submission.address, submission.len) = (taken.address(), len.min(BOUNCE_BYTES as u32));
            if operation == Operation::Write {
                // SAFETY: both have that many bytes.
                unsafe { submission.address.copy_from_nonoverlapping(address, submission.len as usize) };
            }
            bounce = Some(taken);
        }
        // SAFETY: the promise of `submit`; a bounce buffer is kept below.
        match unsafe { channel.submit(&self.drive.bdev, &submission) } {
            0 => {}
            rc if rc == -libc::ENOMEM => {
                self.drive.bdev.bounces.fetch_sub(bounce.is_some().into(), Ordering::Relaxed);
                return Err(request);
            }
            result => channel.completions.push(Completion { slot, result }),
        }
        self.bounced.extend(bounce.map(|bounce| (request, bounce)));
        Ok(())
    }

    fn take_bounce(&self) -> Option<Bounce> {
        let taken = &self.drive.bdev.bounces;
        let bounce = (taken.fetch_add(1, Ordering::Relaxed) < BOUNCES_OF_A_DRIVE).then(Bounce::take).flatten();
        taken.fetch_sub(bounce.is_none().into(), Ordering::Relaxed);
        bounce
    }

    fn complete(&mut self, Completion { slot, result }: Completion) {
        self.outstanding -= 1;
        if result < 0 {
            self.drive.bdev.has_failed.store(true, Ordering::Relaxed);
        }
        let Some(index) = self.bounced.iter().position(|(request, _)| request.slot == slot) else { return };
        let (request, bounce) = self.bounced.swap_remove(index);
        if request.operation == Operation::Read && result > 0 {
            assert!(result as u32 <= request.len, "no more is read than was asked for");
            // SAFETY: both have that many bytes, by the promise of `submit`.
            unsafe { request.address.copy_from_nonoverlapping(bounce.address(), result as usize) };
        }
        self.drive.bdev.bounces.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Drop for Lane {
    fn drop(&mut self) {
        // The drive may still write to these.
        self.bounced.drain(..).for_each(std::mem::forget);
    }
}
