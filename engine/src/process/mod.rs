//! The process: command line, environment, log, CPU cores and signals.

pub mod cli;
pub(crate) mod cores;
pub mod drive;
pub mod environment;
pub mod logging;
pub mod watch;
