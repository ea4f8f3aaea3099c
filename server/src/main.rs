//! daos_server: see the library of the same crate.
#![forbid(unsafe_code)]

use daos_server::cli::{Cli, HELP};
use daos_server::commands::run;

fn main() -> std::process::ExitCode {
    daos_cli::parse_with_help::<Cli>(std::env::args_os(), HELP).map_or_else(|code| code, run::run)
}
