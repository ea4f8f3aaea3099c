//! Sets of descriptors that can be read and changed anywhere: in signal handlers, inside `malloc`, during a fork.

use std::sync::atomic::{AtomicU32, Ordering};

/// Descriptors from this number on are in no set.
pub const DESCRIPTORS: usize = 1 << 16;

/// One bit for each descriptor.
#[repr(transparent)]
pub struct Bitmap([AtomicU32; DESCRIPTORS / 32]);

impl Bitmap {
    /// The empty set.
    pub const fn new() -> Bitmap {
        Bitmap([const { AtomicU32::new(0) }; DESCRIPTORS / 32])
    }

    /// Adds a descriptor.
    pub fn insert(&self, fd: i32) {
        self.word(fd).map(|word| word.fetch_or(1 << (fd % 32), Ordering::Relaxed));
    }

    /// Takes one out.
    pub fn remove(&self, fd: i32) {
        if self.contains(fd) {
            self.word(fd).map(|word| word.fetch_and(!(1 << (fd % 32)), Ordering::Relaxed));
        }
    }

    /// Whether one is in it.
    pub fn contains(&self, fd: i32) -> bool {
        self.word(fd).is_some_and(|word| word.load(Ordering::Relaxed) & (1 << (fd % 32)) != 0)
    }

    /// Its descriptors, in order.
    pub fn iter(&self) -> impl Iterator<Item = i32> {
        let words = self.0.iter().map(|word| word.load(Ordering::Relaxed)).zip(0..).filter(|(word, _)| *word != 0);
        words.flat_map(|(word, at)| (0..32).filter(move |bit| word & (1 << bit) != 0).map(move |bit| at * 32 + bit))
    }

    fn word(&self, fd: i32) -> Option<&AtomicU32> {
        self.0.get(usize::try_from(fd).ok()? / 32)
    }
}
