//! Hooking the C library's system calls: finding them ([`sites`]), patching them ([`patch`]), and the way from there into Rust
//! ([`gate`]). Knows nothing of files.

pub mod bitmap;
pub mod gate;
pub mod patch;
pub mod raw;
mod sites;
