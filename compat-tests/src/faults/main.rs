//! `faults`: a system of several engines under faults, used meanwhile by clients that know what must be there.
//!
//! Some hosts, each with a `daos_server` and an engine, on a network of this machine's own (`sandbox`, `network`); client
//! processes with verified workloads (`client`); rounds of one fault each, or of shards that are moved while engines are killed, drawn
//! from a printed seed (`fault`, `rounds`). After
//! each round everything is read back and compared, on all replicas. In the end another process does so again by the
//! clients' journals, and the recorded histories are judged (`daos_compat_tests::checks`).
//!
//! Exit status: 0 all is well; 1 lost or wrong data, or a system that doesn't come back; 2 wrong arguments.

mod class;
mod client;
mod clients;
mod fault;
mod measure;
mod network;
mod report;
mod rounds;
mod sandbox;
mod system;

use clap::{Parser, Subcommand};
use class::Class;
use daos_compat_tests::checks::history::load;
use daos_compat_tests::checks::judge::judge;
use fault::Kind;
use std::path::PathBuf;
use std::process::ExitCode;

/// Faults under a verified workload.
#[derive(Parser)]
#[command(name = "faults", about, version)]
struct Arguments {
    #[command(subcommand)]
    mode: Option<Mode>,
    #[command(flatten)]
    run: Run,
}

#[derive(Subcommand)]
enum Mode {
    /// One of the clients; the harness starts them.
    #[command(hide = true)]
    Client(client::protocol::Setup),
    /// A load; `measure` starts them.
    #[command(hide = true)]
    Load(client::load::Load),
    /// Measures reads without a rank, and rebuilds, of each class (`--classes`), in MiB a second.
    Measure {
        /// MiB of data.
        #[arg(long, default_value_t = 256)]
        mib: u64,
        #[command(flatten)]
        run: Run,
    },
    /// Judges the histories of a run again, in the folder that it has left.
    Judge {
        /// The folder.
        folder: PathBuf,
    },
}

/// What a run is like.
#[derive(Clone, clap::Args)]
struct Run {
    /// Rounds, each with one fault.
    #[arg(long, default_value_t = 10)]
    rounds: u64,
    /// Seed of faults and workloads; their timing differs from run to run all the same.
    #[arg(long)]
    seed: Option<u64>,
    /// Hosts, each with one engine.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u64).range(2..=32))]
    hosts: u64,
    /// Hosts that the pool isn't on at first; it grows by them in rounds of `extend`.
    #[arg(long, default_value_t = 0)]
    spare: u64,
    /// SCM of the pool on each host.
    #[arg(long, default_value = "1G")]
    scm_size: String,
    /// Classes of the objects without numbers of groups, a container for each. Faults hit as many ranks at once as all of them bear.
    #[arg(long, value_delimiter = ',', default_value = "RP_2,RP_3")]
    classes: Vec<Class>,
    /// What the clients do.
    #[arg(long, value_delimiter = ',', default_value = "objects,files,accounts,registers,lists")]
    work: Vec<client::protocol::Kind>,
    /// Faults to choose from.
    #[arg(long, value_delimiter = ',', default_value = "kill,stop,restart,partition")]
    only: Vec<Kind>,
    /// Longest time, in seconds, that a rank stands still or is cut off.
    #[arg(long, default_value_t = 15, value_parser = clap::value_parser!(u64).range(2..=600))]
    longest: u64,
    /// An installation of another version, of which every second host and the agent run the programs.
    #[arg(long, value_name = "PREFIX")]
    beside: Option<PathBuf>,
    /// Give the engines a data tier too (15 GB of disk space).
    #[arg(long)]
    data_tier: bool,
    /// One JSON object a line for each round and for the end, instead of the table.
    #[arg(long)]
    json: bool,
    /// Lose an object on purpose before the last round, to see that this is found.
    #[arg(long)]
    harm: bool,
    /// Keep logs, journals and histories although all is well.
    #[arg(long)]
    keep: bool,
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    match &arguments.mode {
        Some(Mode::Client(setup)) => {
            client::run(setup);
            return ExitCode::SUCCESS;
        }
        Some(Mode::Judge { folder }) => {
            let judged = judge(&load(folder).expect("histories"));
            println!("{judged:#?}");
            return ExitCode::from(u8::from(judged.is_err()));
        }
        Some(Mode::Load(load)) => {
            client::load::run(load);
            return ExitCode::SUCCESS;
        }
        Some(Mode::Measure { .. }) | None => {}
    }
    let run = match &arguments.mode {
        Some(Mode::Measure { run, .. }) => run,
        _ => &arguments.run,
    };
    let Some(folder) = sandbox::folder() else { return sandbox::run_inside(run.keep) };
    sandbox::prepare();
    if let Some(Mode::Measure { mib, run }) = &arguments.mode {
        measure::measure(run, *mib, &folder);
        return ExitCode::SUCCESS;
    }
    ExitCode::from(u8::from(!rounds::run(&arguments.run, &folder)))
}
