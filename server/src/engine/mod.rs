//! The engine processes of this host.

pub mod instance;
pub mod process;
pub mod support;
pub mod telemetry;
