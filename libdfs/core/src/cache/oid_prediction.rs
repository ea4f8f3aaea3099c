//! OID prediction: guesses the object of a name that isn't in the dentry cache.
//!
//! A mount numbers its objects at equal distances. So a program that goes through files in the order of their creation (a checkpoint, the
//! samples of a data set) meets an arithmetic sequence. The predicted object is asked for its size while the entry is read: a stat takes one
//! round trip instead of two. Its answer counts only if the entry names it.
//!
//! Cost: one RPC in vain where a sequence ends. Any other order of files costs nothing.

use crate::layout::entry::Inode;
use daos_common::ObjectId;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The objects of the last stats that took a guess, or two round trips.
#[derive(Default)]
pub struct OidPrediction(Mutex<State>);

#[derive(Default)]
struct State {
    last: ObjectId,
    /// From the number before to that of the last, modulo 2³²; 0 unless both are of one mount, type and class.
    step: u32,
    /// The inode of the last, with the object that goes on with the series.
    next: Option<Inode>,
}

impl OidPrediction {
    /// Takes note of an inode whose object was not known.
    pub fn follow(&self, inode: &Inode) {
        let (oid, state) = (inode.oid, &mut *self.state());
        // Numbers are the low half of `hi`, and go round.
        let parts = |oid: ObjectId| ((oid.lo, oid.hi >> 32), oid.hi as u32);
        let ((rest, number), (last_rest, last_number)) = (parts(oid), parts(state.last));
        let step = if rest == last_rest { number.wrapping_sub(last_number) } else { 0 };
        let goes_on = step != 0 && step == state.step && is_as_made(inode);
        let next = ObjectId { hi: rest.1 << 32 | u64::from(number.wrapping_add(step)), ..oid };
        *state = State { last: oid, step, next: goes_on.then(|| Inode { oid: next, ..inode.clone() }) };
    }

    /// What the next name may stand for, told once.
    pub fn guess(&self) -> Option<Inode> {
        self.state().next.take()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Whether a file or directory has had this name, and no other, since it was made: moves and links give it a new ctime. Only then
/// does it not matter that a guessed object may have answered before the entry did. Else the size of a file that was still being
/// written under another name could be told for this one.
pub fn is_as_made(inode: &Inode) -> bool {
    matches!(inode.kind(), libc::S_IFREG | libc::S_IFDIR) && inode.ctime == inode.mtime
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::layout::entry::Time;

    const CLASS: u64 = 7 << 32;

    fn file(lo: u64, hi: u64) -> Inode {
        Inode { mode: libc::S_IFREG, oid: ObjectId { lo, hi }, ..Inode::default() }
    }

    fn guess_after(inodes: impl IntoIterator<Item = Inode>) -> Option<Inode> {
        let series = OidPrediction::default();
        inodes.into_iter().for_each(|inode| series.follow(&inode));
        let guess = series.guess();
        assert_eq!(series.guess(), None, "told once");
        guess
    }

    /// Aim: three objects at equal distances, up or down, make a guess, and nothing else does.
    #[test]
    fn equal_steps_go_on() {
        let after = |numbers: &[u64]| guess_after(numbers.iter().map(|number| file(1, CLASS + number)));
        assert_eq!(after(&[9, 4, 5, 6]), Some(file(1, CLASS + 7)));
        assert_eq!(after(&[30, 20, 10]), Some(file(1, CLASS)));
        assert_eq!(after(&[2 << 30, 3 << 30, 0]), Some(file(1, CLASS + (1 << 30))), "round");
        for numbers in [&[4, 5][..], &[4, 5, 7], &[4, 5, 6, 9], &[4, 4, 4], &[0, 1 << 32, 2 << 32]] {
            assert_eq!(after(numbers), None, "{numbers:?}");
        }
        assert_eq!(guess_after([file(1, 4), file(1, 5), file(2, 6)]), None, "of another mount");
        let moved = Inode { ctime: Time { seconds: 0, nanos: 1 }, ..file(1, 6) };
        assert_eq!(guess_after([file(1, 4), file(1, 5), moved]), None, "the next is likely to be moved, too");
    }
}
