//! Atomic appends: which write requests of a handle belong to one append of a program.
//!
//! The kernel splits a write after 256 pages, and a buffered one also at a page that it hasn't cached. It doesn't say that more follows,
//! and doesn't pass `RWF_APPEND` on. So the [system call](crate::base::system_call) is looked at. An append in several requests is stored whole at
//! its first one, from the program's memory, and the others are only acknowledged. The kernel holds the inode's lock meanwhile.
//!
//! Cost: a read of `/proc` for a handle's first write, for each append that may be split, and while a handle is written by `pwritev2`.

use crate::base::system_call::{WriteCall, beside_write};
use crate::file::pages::Path;
use std::sync::Arc;

/// A shorter direct request can't have used up the kernel's 256 page descriptors.
const SPLIT_MIN_BYTES: usize = 256;
/// A longer append isn't copied, and stands in pieces.
const WHOLE_MAX_BYTES: usize = 64 << 20;

/// A write request.
#[derive(Clone, Copy)]
pub struct Piece<'a> {
    pub thread: u32,
    /// Where the kernel believes it to go.
    pub offset: u64,
    pub data: &'a [u8],
    /// The descriptor's `O_*` flags.
    pub flags: i32,
    pub path: Path,
}

/// What to do with a request.
pub enum Action {
    /// Write it at its offset.
    Write,
    /// Append it.
    Append,
    /// Append this, which begins with it.
    AppendWhole(Arc<Vec<u8>>),
    /// Nothing: it was appended with an earlier one.
    Acknowledge,
}

/// The appends through one handle.
#[derive(Default)]
pub struct Appends {
    /// It has been written by a call without `RWF_*` flags.
    is_plain: bool,
    /// A call couldn't be seen. From then on a request can't be known to be the first of its call.
    is_blind: bool,
    rest: Option<Rest>,
}

/// The requests that are still to come of an append.
struct Rest {
    thread: u32,
    /// Of the append's first request.
    call_offset: u64,
    offset: u64,
    bytes: usize,
    /// The whole append, if it was stored.
    stored: Option<Arc<Vec<u8>>>,
}

/// An append as its system call shows it.
struct Seen {
    bytes: usize,
    /// Its data, if that is more than the request has, and can be copied.
    whole: Option<Vec<u8>>,
}

impl Seen {
    fn of(call: WriteCall, request_bytes: usize, path: Path, number: u64) -> Option<Seen> {
        let buffers = call.buffers()?;
        let bytes = buffers.iter().fold(0, |sum: usize, buffer| sum.saturating_add(buffer.bytes));
        // A buffered request keeps a page of the file locked, which the copy would wait for.
        let avoided = (path == Path::Buffered).then_some(number);
        let is_copied = bytes > request_bytes
            && bytes <= WHOLE_MAX_BYTES
            && call.goes_whole_to(number)
            && call.may_read(&buffers, avoided);
        Some(Seen { bytes, whole: is_copied.then(|| call.read(&buffers)).flatten() })
    }
}

impl Rest {
    /// What is left after a request that it begins with.
    fn after(self, piece: Piece<'_>) -> Option<Rest> {
        let bytes = self.bytes.saturating_sub(piece.data.len());
        (bytes > 0).then_some(Rest { offset: piece.offset + piece.data.len() as u64, bytes, ..self })
    }

    /// The call may have ended early, and this may be of the next.
    fn begins_with(&self, piece: Piece<'_>) -> bool {
        self.thread == piece.thread
            && self.offset == piece.offset
            && self.bytes >= piece.data.len()
            && self.stored.as_ref().is_none_or(|whole| whole[whole.len() - self.bytes..].starts_with(piece.data))
    }
}

impl Appends {
    /// Whether a request with these flags may be an append.
    pub fn may_include(&self, flags: i32) -> bool {
        flags & libc::O_APPEND != 0 || (!self.is_plain && flags & libc::O_DIRECT == 0)
    }

    /// Where the kernel believes the call of a request to begin, if that is an append. `None`: it can't be known.
    pub fn call_offset(&self, piece: Piece<'_>) -> Option<u64> {
        let rest = self.rest.as_ref().filter(|rest| rest.thread == piece.thread && rest.offset == piece.offset);
        (self.may_include(piece.flags) && !self.is_blind).then(|| rest.map_or(piece.offset, |rest| rest.call_offset))
    }

    /// Decides about a request to the file with this inode number.
    pub fn action(&mut self, piece: Piece<'_>, number: u64) -> Action {
        let bytes = piece.data.len();
        if let Some(rest) = self.rest.take().filter(|rest| rest.begins_with(piece)) {
            let action = if rest.stored.is_some() { Action::Acknowledge } else { Action::Append };
            self.rest = rest.after(piece);
            return action;
        }
        let has_flag = piece.flags & libc::O_APPEND != 0;
        let is_whole = piece.path == Path::Direct && bytes < SPLIT_MIN_BYTES;
        // With O_DIRECT the caller need not be waiting.
        if has_flag && (is_whole || self.is_blind || piece.flags & libc::O_DIRECT != 0) {
            return Action::Append;
        }
        // Buffered writes and appends block their caller. A direct overwrite may come from `io_submit`, whose caller keeps running.
        let is_blocking = has_flag || piece.path == Path::Buffered;
        let call = if is_blocking { WriteCall::of_blocking(piece.thread) } else { WriteCall::of(piece.thread) };
        let flags = call.and_then(|call| call.flags);
        self.is_plain |= flags.is_none();
        if !has_flag && flags.is_none_or(|flags| flags & libc::RWF_APPEND == 0) {
            return Action::Write;
        }
        let seen = call.filter(|_| !self.is_blind).and_then(|call| match piece.path {
            Path::Buffered => beside_write(move || Seen::of(call, bytes, Path::Buffered, number)),
            Path::Direct => Seen::of(call, bytes, Path::Direct, number),
        });
        let Some(seen) = seen else {
            self.is_blind = true;
            return Action::Append;
        };
        let whole = seen.whole.filter(|whole| whole.starts_with(piece.data)).map(Arc::new);
        let Piece { thread, offset, .. } = piece;
        self.rest = Rest { thread, call_offset: offset, offset, bytes: seen.bytes, stored: whole.clone() }.after(piece);
        whole.map_or(Action::Append, Action::AppendWhole)
    }

    /// Notes that a request has failed, which ends its call.
    pub fn note_failure(&mut self) {
        self.rest = None;
    }
}
