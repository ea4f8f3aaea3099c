//! Tests against the reference: the ABI check (`src/abi`) and builds of unmodified consumers (`consumers`).
//!
//! This library has what the fault harness (`src/faults`) judges by, which needs no running system: [`checks`]. It counts [`requests`],
//! and re-exports the launcher's [`waiting`].
#![forbid(unsafe_code)]

pub mod checks;
pub mod requests;

pub use daos_launcher::waiting;
