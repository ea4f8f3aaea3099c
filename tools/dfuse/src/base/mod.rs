//! What all layers use: locks, the log, conversions, and waiting for programs and for the engines.

pub mod convert;
pub mod log;
pub mod outage;
pub mod queues;
pub mod reply;
pub mod signals;
pub mod sync;
pub mod sys;
pub mod system_call;
pub mod threads;
pub mod wake;
