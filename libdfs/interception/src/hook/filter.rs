//! System call filter: the tables from which the gate decides, without entering Rust, whether a call is intercepted.

use super::bitmap::Bitmap;
use std::sync::atomic::{AtomicU8, AtomicU32, Ordering};

/// System calls known by number.
pub const NUMBERS: usize = 512;

/// How a system call is looked at.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(u8)]
pub enum Look {
    /// Unless its first argument is a descriptor in [`FOREIGN`].
    AtDescriptor = 1,
    /// Always.
    Always = 2,
}

/// [`Look`] by number of the system call; 0 for not at all.
pub static LOOKS: [AtomicU8; NUMBERS] = [const { AtomicU8::new(0) }; NUMBERS];
/// Descriptors that are known to be none of our business, until they are closed.
pub static FOREIGN: Bitmap = Bitmap::new();
/// How many children may be running in this process's memory (vfork): their descriptors are not those of [`FOREIGN`].
pub static BORROWERS: AtomicU32 = AtomicU32::new(0);

/// Says how a system call is looked at.
pub fn look(number: i64, how: Look) {
    LOOKS[number as usize].store(how as u8, Ordering::Relaxed);
}
