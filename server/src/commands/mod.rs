//! The subcommands of `daos_server`.

pub(crate) mod host;
pub mod ms;
mod nvme;
pub mod run;
pub(crate) mod validate;
