//! FUSE requests: what each waits for, on which thread it runs, and its reply.

pub mod answers;
pub mod locking;
pub mod names;
pub mod open_files;
pub mod service;
pub mod setattr;
pub mod shutdown;
