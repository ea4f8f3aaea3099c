//! `daos_engine --inspect-drive ADDRESS` and `--blank-drive ADDRESS`, by which `daos_server` reaches a drive of SPDK when it formats.
//!
//! The answer is the last line of the output, in JSON: `{"Ok": ...}` or `{"Err": [status, message]}`.

use daos_common::Result;
use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

/// SPDK's own timeouts are shorter.
const TIMEOUT: Duration = Duration::from_secs(180);

/// Carries out such a command line; `None` for any other.
pub fn run(arguments: &[OsString]) -> Option<ExitCode> {
    let [_, flag, address] = arguments else { return None };
    let work: fn(&Path) -> serde_json::Value = match flag.to_str()? {
        "--inspect-drive" => |address| answer(daos_blob::inspect(address)),
        "--blank-drive" => |address| answer(daos_blob::blank(address)),
        _ => return None,
    };
    if !daos_blob::is_spdk_address(address.as_ref()) {
        eprintln!("daos_engine: {} is no PCI address", address.display());
        return Some(ExitCode::FAILURE);
    }
    std::thread::spawn(|| {
        std::thread::sleep(TIMEOUT);
        eprintln!("daos_engine: the drive has not answered for {TIMEOUT:?}");
        std::process::exit(1);
    });
    println!("\n{}", work(address.as_ref()));
    Some(ExitCode::SUCCESS)
}

fn answer(outcome: Result<impl serde::Serialize>) -> serde_json::Value {
    serde_json::json!(outcome.map_err(|error| (error.rc(), error.message().to_owned())))
}
