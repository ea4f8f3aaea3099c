//! What the server needs of its host: system calls, files, interfaces and time.

pub(crate) mod durable;
pub mod mounts;
pub mod network;
pub(crate) mod reason;
pub mod sys;
pub mod time;
pub(crate) mod version;
