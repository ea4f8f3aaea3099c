//! The `daos_engine` program: command line, log, engine, exit status.

use clap::Parser;
use clap::error::ErrorKind;
use daos_alloc as _;
use daos_engine::engine;
use daos_engine::process::cli::Options;
use daos_engine::process::{drive, logging, watch};
use std::process::ExitCode;

fn main() -> ExitCode {
    daos_blob::guard_bus_errors();
    if let Some(code) = drive::run(&Vec::from_iter(std::env::args_os())) {
        return code;
    }
    let options = match Options::try_parse() {
        Ok(options) => options,
        Err(error) => {
            let asked = matches!(error.kind(), ErrorKind::DisplayHelp | ErrorKind::DisplayVersion);
            // Nothing is left to report to when the terminal is gone.
            let _ = error.print();
            return if asked { ExitCode::SUCCESS } else { ExitCode::FAILURE };
        }
    };
    // Before the first thread: a thread inherits which signals are blocked.
    let outcome = watch::Signals::block().and_then(|signals| {
        options.check()?;
        logging::start()?;
        engine::run(&options, signals)
    });
    match outcome {
        Ok(()) => watch::exit_stopped(),
        Err(error) => {
            tracing::error!("{error}");
            daos_log::flush();
            eprintln!("daos_engine: {error}");
            ExitCode::FAILURE
        }
    }
}
