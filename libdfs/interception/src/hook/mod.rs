//! Hooking the C library's system calls: finding them ([`sites`]), patching them ([`patch`]), choosing those to intercept ([`filter`])
//! and their registers ([`frame`]). Knows nothing of files.

pub mod bitmap;
pub mod filter;
pub mod frame;
pub mod patch;
pub mod raw;
mod sites;
pub mod stack;
