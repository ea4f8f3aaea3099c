//! What every thread of the engine needs: admission control, the clock, the read lease, mailboxes and settings.

pub mod access;
pub mod admission;
pub mod blocking;
pub(crate) mod boxed;
pub mod budget;
pub mod clock;
pub mod faults;
pub mod lease;
pub mod log_scope;
pub mod mailbox;
pub mod signal;
pub mod slots;
pub mod variables;
