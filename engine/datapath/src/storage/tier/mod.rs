//! The block tiers: the engine's devices, their life cycle, and where each target's blobs are.
//!
//! At the first start, targets are dealt over the devices of each role in turn. That gives the *slots*: the roles and targets of one
//! device. From then on a slot's device is found by its UUID and label, under whichever name. A slot without a working device has a
//! [`devices::DeviceFault`], and the other slots go on.
//!
//! ```text
//!  NEW --replace--> in use --errors, stall--> offline --no request outstanding--> closed
//!                     ^------------- found again, probed, after a back-off ---------'
//! ```
//!
//! Whatever blocks on a device runs as a [`Job`], and no lock that serving threads take is held over it.

mod add;
mod binding;
mod blobs;
mod config;
pub mod devices;
pub mod disk;
mod inventory;
mod job;
pub mod monitor;
pub mod probation;
mod record;
mod replace;
mod start;
mod state;

pub use add::Move;
pub use job::Job;
pub use replace::Replacement;
pub use state::{Owner, Tiers};

#[cfg(test)]
mod tests;
