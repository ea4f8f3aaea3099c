//! Repair of buffered writes whose data the kernel has zeroed.
//!
//! When the kernel takes another size from an answer, it zeroes the cached page from there to its end: the *tail*. A write request that
//! waits in its queue refers to that page, and arrives with those zeros. The kernel prevents this only for a write that extends the file.
//! So a request with zeros in a recent tail is read again from the program's memory, if its [system call](crate::base::system_call) can be seen.
//!
//! Cost: for such a request, a thread, some reads of `/proc` and a copy of its data. Others only search the tails that they cover.

use crate::base::sys;
use crate::base::system_call::{WriteCall, beside_write};
use crate::file::appends::Piece;
use std::ops::Range;
use std::time::{Duration, Instant};

/// The kernel takes an answer only when its caller runs again, which can take seconds on a busy host.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);
/// Once it has taken one, it discards the answers to all earlier requests.
const TAILS_MAX: usize = 8;

/// The tails that the kernel may zero in one file, oldest first.
#[derive(Clone, Debug, Default)]
pub struct Tails(Vec<Tail>);

#[derive(Clone, Debug)]
struct Tail {
    bytes: Range<u64>,
    answered: Instant,
}

/// The tails in which a request has zeros.
pub struct Suspicion(Vec<Range<u64>>);

impl Tails {
    /// Notes an answer whose size may differ from the kernel's.
    pub fn note_size(&mut self, size: u64) {
        let bytes = size..size.checked_next_multiple_of(sys::page_bytes()).unwrap_or(size);
        if bytes.is_empty() {
            return;
        }
        self.0.retain(|tail| tail.bytes != bytes);
        self.0.drain(..self.0.len().saturating_sub(TAILS_MAX - 1));
        self.0.push(Tail { bytes, answered: Instant::now() });
    }

    /// Whether the data of a buffered write may have been zeroed.
    pub fn suspect(&mut self, offset: u64, data: &[u8]) -> Option<Suspicion> {
        self.0.retain(|tail| tail.answered.elapsed() < ANSWER_TIMEOUT);
        let index = |at: u64| at.saturating_sub(offset).min(data.len() as u64) as usize;
        let tails = self.0.iter().map(|tail| tail.bytes.clone());
        let zeroed = Vec::from_iter(tails.filter(|tail| data[index(tail.start)..index(tail.end)].contains(&0)));
        (!zeroed.is_empty()).then_some(Suspicion(zeroed))
    }
}

impl Suspicion {
    /// What the program has written to the file with this inode number. `None`: the request has just that, or it can't be seen.
    ///
    /// `append_offset` is where its call begins if that is an append.
    pub fn original(&self, piece: Piece<'_>, number: u64, append_offset: Option<u64>) -> Option<Vec<u8>> {
        let call = WriteCall::of_blocking(piece.thread).filter(|call| call.goes_to(number))?;
        let is_append = piece.flags & libc::O_APPEND != 0 || call.flags.unwrap_or(0) & libc::RWF_APPEND != 0;
        let call_offset = if is_append { append_offset } else { call.offset() }?;
        let skipped = usize::try_from(piece.offset.checked_sub(call_offset)?).ok()?;
        let part = skipped..skipped + piece.data.len();
        let original = beside_write(move || {
            // The request may keep a page of the file locked, which the copy would wait for.
            call.read(&call.buffers_of(part).filter(|buffers| call.may_read(buffers, Some(number)))?)
        })?;
        (original != piece.data && self.explains(piece, &original)).then_some(original)
    }

    /// Whether a request differs from these bytes only by zeros in the tails.
    fn explains(&self, piece: Piece<'_>, original: &[u8]) -> bool {
        let is_in_tail = |at: u64| self.0.iter().any(|tail| tail.contains(&at));
        let mut pairs = piece.data.iter().zip(original).zip(piece.offset..);
        original.len() == piece.data.len() && pairs.all(|((got, own), at)| got == own || (*got == 0 && is_in_tail(at)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::file::pages::Path;

    /// Aim: only zeros between a new size and the end of its page are suspect, and only they may be replaced.
    #[test]
    fn only_tails_are_repaired() {
        let page = sys::page_bytes() as usize;
        let mut tails = Tails::default();
        tails.note_size(page as u64 + 100);
        tails.note_size(2 * page as u64);
        let original = vec![7; 3 * page];
        for (at, is_in_tail) in [(page + 99, false), (page + 100, true), (2 * page - 1, true), (2 * page, false)] {
            let mut data = original.clone();
            data[at] = 0;
            assert_eq!(tails.suspect(50, &data[50..]).is_some(), is_in_tail, "{at}");
            data[page + 200] = 0;
            let piece = Piece { thread: 0, offset: 50, data: &data[50..], flags: 0, path: Path::Buffered };
            assert_eq!(tails.suspect(50, piece.data).unwrap().explains(piece, &original[50..]), is_in_tail, "{at}");
        }
    }
}
