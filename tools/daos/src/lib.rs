//! The parts of the `daos` tool that need no system: the command tree, reading of arguments, how results look,
//! copying of trees, times of messages.
//!
//! The binary (`main.rs`) does the commands, over the C ABI by way of `daos-api`.
#![forbid(unsafe_code)]

pub mod cli;
pub mod copy;
pub mod help;
pub mod latency;
pub mod options;
pub mod view;
