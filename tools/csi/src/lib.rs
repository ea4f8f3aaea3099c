//! The CSI driver: a volume is a POSIX container with a quota, and pods get it through dfuse. `docs/kubernetes.md` is its manual.
//!
//! ```text
//! API server ◀── kubernetes ──▶ controller ──▶ daos (the command)
//! kubelet ──▶ node ──▶ mounter ──▶ dfuse
//! ```
//!
//! Each of [`controller`], [`node`] and [`node::mounter`] is a process. Only the mounter has state, its dfuse processes: what the
//! others know is in the containers' attributes and in the kernel's mount table. None of them loads libdaos, so a call that DAOS doesn't
//! answer ends at its deadline with the process that made it.
#![forbid(unsafe_code)]

mod base;
pub mod controller;
pub mod kubernetes;
pub mod node;

#[allow(missing_docs, clippy::all, rustdoc::all)]
mod packages {
    include!(concat!(env!("OUT_DIR"), "/packages.rs"));
}

pub use base::socket::channel;
pub use packages::csi::v1 as csi;
pub use tonic;

/// What storage classes and persistent volumes call the driver.
pub const DRIVER: &str = "csi.daos.io";
