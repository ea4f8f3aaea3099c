//! `daos_hdf5`: runs a program with HDF5's DAOS connector and `libdaos_hdf5.so`, after checking that the connector starts.
//!
//! | file | idea |
//! |---|---|
//! | `environment` | where the connector and the layer are, and the variables that name them |
//! | `probe` | the check, in a process of its own with those variables |

mod environment;
mod probe;

use clap::Parser;
use environment::Environment;
use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Command, ExitCode};

/// Run a program whose HDF5 files are DAOS containers
///
/// Checks that HDF5's DAOS connector loads and starts, then runs the program with it, and with a library that adds what h5py
/// needs.
#[derive(Parser)]
#[command(name = "daos_hdf5", version)]
#[command(after_help = "Example:\n  daos_hdf5 --connector /opt/vol-daos --pool tank python3 analysis.py")]
struct Cli {
    /// libhdf5_vol_daos.so, or the directory that it was built or installed in
    #[arg(short, long, env = "DAOS_HDF5_CONNECTOR", value_name = "PATH")]
    connector: PathBuf,
    /// Pool for new files; those on a dfuse mount go to the mount's pool
    #[arg(short, long, env = "DAOS_POOL")]
    pool: Option<String>,
    /// Be the process that checks
    #[arg(long, hide = true)]
    probe: bool,
    /// The program and its arguments; without, the connector is only checked
    #[arg(trailing_var_arg = true)]
    program: Vec<OsString>,
}

fn main() -> ExitCode {
    let cli = Cli::parse();
    let result = if cli.probe { probe::run(&cli.connector, cli.pool.as_deref()) } else { launch(&cli) };
    result.unwrap_or_else(|reason| {
        eprintln!("daos_hdf5: {reason}");
        ExitCode::FAILURE
    })
}

fn launch(cli: &Cli) -> Result<ExitCode, String> {
    let itself = std::env::current_exe().map_err(|error| format!("can't find this program's own path: {error}"))?;
    let environment = Environment::find(&itself, &cli.connector, cli.pool.as_deref())?;
    let checked = environment.apply(Command::new(&itself).arg("--probe")).output();
    let checked = checked.map_err(|error| format!("can't run {}: {error}", itself.display()))?;
    if !checked.status.success() {
        eprint!("{}", String::from_utf8_lossy(&checked.stderr));
        return match checked.status.code() {
            Some(1) => Ok(ExitCode::FAILURE),
            _ => Err(format!("the connector crashes at its start ({}): rebuild it for its HDF5", checked.status)),
        };
    }
    let Some((program, arguments)) = cli.program.split_first() else {
        print!("{}", String::from_utf8_lossy(&checked.stdout));
        return Ok(ExitCode::SUCCESS);
    };
    let error = environment.apply(Command::new(program).args(arguments)).exec();
    Err(format!("can't run {}: {error}", program.display()))
}
