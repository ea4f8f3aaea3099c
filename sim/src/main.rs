//! `daos_sim`: tells the runs of many seeds, and which of them must not be. `daos_sim growth`: what systems of growing size
//! cost.

use clap::{Parser, Subcommand};
use daos_alloc as _;
use daos_common::{Der, Result};
use daos_failpoints::planted;
use daos_failpoints::planted::Bug;
use daos_sim::disk_faults;
use daos_sim::fault_matrix::Case;
use daos_sim::verdict::Outcome;
use daos_sim::{background, growth, leases, lives, losses, promotions, returns, run, service_faults, skew};
use std::process::ExitCode;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Mutex, PoisonError};

/// Whole systems under faults, simulated
#[derive(Parser)]
#[command(args_conflicts_with_subcommands = true)]
struct Options {
    #[command(subcommand)]
    command: Option<Command>,
    /// Number of seeds
    #[arg(long, default_value_t = 20)]
    seeds: u64,
    /// The first one
    #[arg(long, default_value_t = 1)]
    first: u64,
    /// At once; each has a thread
    #[arg(long, default_value_t = std::thread::available_parallelism().map_or(1, usize::from))]
    jobs: usize,
    /// Of a million messages, so many are lost while clients work; without this some under a third of the seeds
    #[arg(long)]
    lost: Option<u32>,
    /// Runs in which ranks die for good, and the pool has to heal without them
    #[arg(long, conflicts_with = "lost")]
    lasting: bool,
    /// Runs in which disks fail, hang, rot, change their names and go back in time
    #[arg(long, conflicts_with_all = ["lost", "lasting"])]
    disks: bool,
    /// Runs in which clocks step, links break, half of the ranks are lost and the services' stores fail
    #[arg(long, conflicts_with_all = ["lost", "lasting", "disks"])]
    services: bool,
    /// Runs that compare all that a client sees before and after aggregation, rebuild, restarts and upgrades
    #[arg(long, conflicts_with_all = ["lost", "lasting", "disks", "services"])]
    background: bool,
    /// Runs in which clients cache under leases, while holders pause and are cut off, and engines fail
    #[arg(long, conflicts_with_all = ["lost", "lasting", "disks", "services", "background"])]
    leases: bool,
    /// Lives of a site: 30 steps of the runbooks, with the loss of a host or a rack after each
    #[arg(long, conflicts_with_all = ["lost", "lasting", "disks", "services", "background", "leases"])]
    lives: bool,
    /// Plant one bug after another, or this one, and tell runs until it is found; at most `seeds` for each
    #[arg(long, value_name = "BUG", num_args = 0..=1, require_equals = true, default_missing_value = "")]
    planted: Option<String>,
    /// Print every seed, and what engines and clients log (RUST_LOG)
    #[arg(long)]
    verbose: bool,
}

#[derive(Subcommand)]
enum Command {
    /// What a start, a join, a pool and a client cost as the system grows
    Growth {
        /// Numbers of engines, ascending
        #[arg(long, value_delimiter = ',', default_value = "8,16,32,64")]
        engines: Vec<u32>,
    },
    /// Every moment of a list meets every fault of another
    Crossings {
        /// Only those whose names have this in them
        #[arg(default_value = "")]
        only: String,
        /// Only every so many of them
        #[arg(long, default_value_t = 1)]
        every: usize,
        /// At once; each has a thread
        #[arg(long, default_value_t = std::thread::available_parallelism().map_or(1, usize::from))]
        jobs: usize,
        /// Print what engines and clients log (RUST_LOG)
        #[arg(long)]
        verbose: bool,
    },
}

fn main() -> ExitCode {
    let options = Options::parse();
    daos_sim::world::remove_leftovers();
    match &options.command {
        Some(Command::Growth { engines }) => return grow(engines),
        Some(Command::Crossings { only, every, jobs, verbose }) => {
            log(*verbose);
            return cross(only, *every, *jobs);
        }
        None => log(options.verbose),
    }
    if let Some(name) = &options.planted {
        let is_meant = |bug: &Bug| name.is_empty() || *name == format!("{bug:?}");
        return find_planted(&options, &Bug::ALL.into_iter().filter(is_meant).collect::<Vec<_>>());
    }
    let (next, bad) = (AtomicU64::new(options.first), Mutex::new(Vec::new()));
    let last = options.first + options.seeds;
    std::thread::scope(|scope| {
        for _ in 0..options.jobs {
            scope.spawn(|| {
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= last {
                        return;
                    }
                    if !tell(seed, &options) {
                        bad.lock().unwrap_or_else(PoisonError::into_inner).push(seed);
                    }
                }
            });
        }
    });
    let mut bad = bad.into_inner().unwrap_or_else(PoisonError::into_inner);
    bad.sort_unstable();
    println!("{} seeds, {} with violations {bad:?}", options.seeds, bad.len());
    if bad.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn log(verbose: bool) {
    if verbose {
        let filter = tracing_subscriber::EnvFilter::from_default_env();
        tracing_subscriber::fmt().with_env_filter(filter).init();
    }
}

/// Tells the crossings of the list that are meant.
fn cross(only: &str, every: usize, jobs: usize) -> ExitCode {
    if !planted::AVAILABLE {
        eprintln!("daos_sim: this build has no moments to wait at; `make sim-crossings` makes one");
        return ExitCode::FAILURE;
    }
    let is_meant = |crossing: &Case| crossing.to_string().contains(only);
    let list: Vec<Case> = Case::all().into_iter().filter(is_meant).step_by(every.max(1)).collect();
    let (next, bad) = (AtomicUsize::new(0), Mutex::new(Vec::new()));
    std::thread::scope(|scope| {
        for _ in 0..jobs {
            scope.spawn(|| {
                while let Some(crossing) = list.get(next.fetch_add(1, Ordering::Relaxed)) {
                    let began = std::time::Instant::now();
                    let violations = match crossing.tell_alone(None) {
                        Ok(outcome) => {
                            tracing::info!("{crossing}: {outcome:?}, {:?}", began.elapsed());
                            outcome.violations
                        }
                        Err(error) => vec![error.to_string()],
                    };
                    violations.iter().for_each(|violation| println!("{crossing}: {violation}"));
                    if !violations.is_empty() {
                        bad.lock().unwrap_or_else(PoisonError::into_inner).push(*crossing);
                    }
                }
            });
        }
    });
    let bad = bad.into_inner().unwrap_or_else(PoisonError::into_inner);
    println!("{} crossings, {} with violations", list.len(), bad.len());
    bad.iter().for_each(|crossing| println!("  daos_sim crossings {crossing}"));
    if bad.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Whether each of the planted bugs is found.
fn find_planted(options: &Options, bugs: &[Bug]) -> ExitCode {
    if !planted::AVAILABLE || bugs.is_empty() {
        eprintln!(
            "daos_sim: no such bug is planted in this build; `make sim-planted` makes one that has {:?}",
            Bug::ALL
        );
        return ExitCode::FAILURE;
    }
    // Bugs make engines panic, too; that is found like all else.
    std::panic::set_hook(Box::new(|_| {}));
    let next = AtomicUsize::new(0);
    let missed = AtomicUsize::new(0);
    println!("{:<20} {:<45} what it saw", "planted bug", "found by");
    std::thread::scope(|scope| {
        for _ in 0..options.jobs {
            scope.spawn(|| {
                while let Some(bug) = bugs.get(next.fetch_add(1, Ordering::Relaxed)) {
                    let (by, why) = find(*bug, options).unwrap_or_else(|| {
                        missed.fetch_add(1, Ordering::Relaxed);
                        ("-".into(), "nothing".into())
                    });
                    println!("{:<20} {by:<45} {}", format!("{bug:?}"), why.lines().next().unwrap_or_default());
                }
            });
        }
    });
    if missed.into_inner() == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// How often the crossings of a bug are run, with other seeds: whether one shows it depends on timing.
const CROSSING_ROUNDS: u32 = 8;

/// Bugs that only failing disks show.
const OF_DISKS: [Bug; 7] = [
    Bug::DevicesTakenByName,
    Bug::FailedTargetStays,
    Bug::StallUnnoticed,
    Bug::StoreNotRenewed,
    Bug::DamageNotRepaired,
    Bug::RollbackUnnoticed,
    Bug::LossReadsAsHole,
];

/// Bugs that only the faults of services show.
const OF_SERVICES: &[Bug] = &[
    Bug::FlushBlocksService,
    Bug::LargeEntryNotApplied,
    Bug::ClockStepTrusted,
    Bug::NoReserveForRemovals,
    Bug::ServiceStoreUnchecked,
    Bug::UnboundedAppend,
    Bug::BrokenLinkIgnored,
    Bug::LeaseNeedsMajority,
    Bug::BackupIsStale,
    Bug::FailedReplicaStaysDown,
];

/// Bugs that make background work visible.
const OF_BACKGROUND: &[Bug] = &[
    Bug::EmptiedObjectDropped,
    Bug::SnapshotTimesNotKept,
    Bug::SnapshotTimesNotRebuilt,
    Bug::WitnessDropped,
    Bug::ReachNotRebuilt,
    Bug::RegisteredAtOneShard,
    Bug::ReachDroppedEarly,
    Bug::ExistingNotRegistered,
    Bug::OneColumnRebuilt,
    Bug::DroppedPunchMissed,
];

/// Bugs that let a cache be out of date.
const OF_LEASES: &[Bug] = &[
    Bug::LeasesForgottenAtRestart,
    Bug::LeasesOutliveRebuild,
    Bug::HeadsNotRecalled,
    Bug::TokenOutlivesWrite,
    Bug::LeaseOnlyAtLeader,
    Bug::LeaseOutlivesTerm,
    Bug::ReachNotRecalled,
];

/// The first seed or crossing that finds a bug, and what it has found.
fn find(bug: Bug, options: &Options) -> Option<(String, String)> {
    let found = |told: Result<Outcome>| match told {
        Ok(outcome) => outcome.violations.into_iter().next(),
        // It panicked, or got stuck; anything else is no story.
        Err(error) => matches!(error.code(), Der::MISC | Der::TIMEDOUT).then(|| error.to_string()),
    };
    if !bug.fail_points().is_empty() {
        // The cases that are made for one bug are at the end of the list.
        let crossings = || Case::all().into_iter().rev().filter(|it| bug.fail_points().contains(&it.fail_point()));
        return (0..CROSSING_ROUNDS).find_map(|round| {
            crossings()
                .find_map(|it| Some((format!("{it}, round {round}"), found(it.in_round(round).tell_alone(Some(bug)))?)))
        });
    }
    let (kind, run): (_, &dyn Fn(_, _) -> _) = match bug {
        Bug::OneFailureAtATime | Bug::DoubleFaultCountedOnce => ("--lasting, ", &losses::tell_alone),
        Bug::LastOneIsEnough => ("returns, ", &returns::tell_alone),
        Bug::ZoneBoundTooLow => ("backups, ", &daos_sim::backups::tell_alone),
        Bug::MoveNotValidated => ("promotions, ", &promotions::tell_alone),
        Bug::NoUncertaintyWindow => ("skew, ", &skew::tell_alone),
        _ if OF_DISKS.contains(&bug) => ("--disks, ", &disk_faults::tell_alone),
        _ if OF_SERVICES.contains(&bug) => ("--services, ", &service_faults::tell_alone),
        _ if OF_BACKGROUND.contains(&bug) => ("--background, ", &background::tell_alone),
        _ if OF_LEASES.contains(&bug) => ("--leases, ", &leases::tell_alone),
        _ => ("", &|seed, bug| run::tell_alone(seed, options.lost, bug)),
    };
    let mut seeds = options.first..options.first + options.seeds;
    seeds.find_map(|seed| Some((format!("{kind}seed {seed}"), found(run(seed, Some(bug)))?)))
}

/// Whether all was in order.
fn tell(seed: u64, options: &Options) -> bool {
    let told = if options.disks {
        disk_faults::tell_alone(seed, None)
    } else if options.services {
        service_faults::tell_alone(seed, None)
    } else if options.background {
        background::tell_alone(seed, None)
    } else if options.lives {
        lives::tell_alone(seed, lives::STEPS)
    } else if options.leases {
        leases::tell_alone(seed, None)
    } else if options.lasting {
        losses::tell_alone(seed, None)
    } else {
        run::tell_alone(seed, options.lost, None)
    };
    match told {
        Ok(Outcome { answered, unanswered, faults, took, violations }) => {
            if options.verbose || !violations.is_empty() {
                println!("seed {seed}: {answered} answered, {unanswered} not, {faults} faults, {took:?}");
                violations.iter().for_each(|violation| println!("seed {seed}: {violation}"));
            }
            violations.is_empty()
        }
        Err(error) => {
            println!("seed {seed}: {error}");
            false
        }
    }
}

fn grow(engines: &[u32]) -> ExitCode {
    let mut costs = Vec::new();
    for &engines in engines {
        match growth::measure(engines) {
            Ok(measured) => costs.push(measured),
            Err(error) => {
                eprintln!("{engines} engines: {error}");
                return ExitCode::FAILURE;
            }
        }
    }
    println!(
        "{}\n\nmap of a pool with 16 targets for each engine\n{:>8}{:>18}{:>18}",
        growth::table(&costs),
        "engines",
        "bytes sent",
        "bytes kept"
    );
    for engines in [1, 10, 100, 1000, 10_000] {
        match growth::pool_map_bytes(engines) {
            Ok([sent, kept]) => println!("{engines:>8}{sent:>18}{kept:>18}"),
            Err(error) => {
                eprintln!("{engines} engines: {error}");
                return ExitCode::FAILURE;
            }
        }
    }
    ExitCode::SUCCESS
}
