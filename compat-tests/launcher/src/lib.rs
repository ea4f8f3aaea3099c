//! Launcher of test systems, for all Rust tests that start daemons. `launcher.py` is its counterpart for Python.
//!
//! | a test needs | it uses |
//! |---|---|
//! | a pool and a container | [`System::start`], which runs `daos_server dev` |
//! | hosts, configuration keys, restarts or other builds | [`Cluster`] |
//! | a single daemon, or one in its own process | [`Daemon`], [`Directory`], [`config`] |
//!
//! Systems share no port or directory, so any number can run at once. Dropping one stops its daemons and removes its mounts and
//! files; in a failing test it also prints the end of each log. Errors are panics. This crate links no product code.

mod cluster;
pub mod config;
mod directory;
mod machine;
mod process;
mod system;
pub mod waiting;

pub use cluster::{Cluster, Service};
pub use directory::{Directory, enter_mount_namespace, mount_tmpfs, unmount};
pub use machine::{cannot_run, is_root, reserve_port, stage, tree};
pub use process::{Daemon, Stopped, kill, processes, signal, text};
pub use rustix::process::Signal;
pub use system::System;
