//! What redundancy costs: reads without a rank beside those with all, and how fast and how noticeable a rebuild is.

use crate::Run;
use crate::class::Class;
use crate::client::load::Action;
use crate::system::System;
use daos_compat_tests::waiting::Waiting;
use std::path::Path;
use std::time::{Duration, Instant};

/// Times that each bandwidth is taken; the median counts.
const TIMES: usize = 3;
/// Most MiB written to one target, which has data of all kinds already.
const ONE_MIB_MAX: u64 = 128;
/// Seconds of small updates.
const SMALL_S: u64 = 6;

/// Measures each class of a run with so many MiB, and prints a line for each.
pub fn measure(run: &Run, mib: u64, folder: &Path) {
    let system = System::start(folder, run);
    println!(
        "{:<8}{:>8}{:>8}{:>10}{:>8}{:>10}{:>10}{:>8}{:>12}{:>12}",
        "class", "write", "read", "degraded", "ratio", "rebuild", "target", "ratio", "p50/p99 us", "meanwhile"
    );
    for class in &run.classes {
        measure_class(&system, class, mib);
    }
}

fn measure_class(system: &System, class: &Class, mib: u64) {
    let load = |action, amount| system.load(class, action, amount);
    let median = |action, mib| {
        let mut all: Vec<f64> = (0..TIMES).map(|_| load(action, mib).mib_s).collect();
        all.sort_by(f64::total_cmp);
        all[TIMES / 2]
    };
    let (write, one) = (load(Action::Write, mib).mib_s, median(Action::WriteOne, (mib / 4).min(ONE_MIB_MAX)));
    let read = median(Action::Read, mib);
    let quiet = load(Action::Small, SMALL_S);
    let host = system.hosts() - 1;
    system.set_running(host, false);
    system.wait_for("the pool goes on without a rank", || system.lacks_targets());
    let degraded = median(Action::Read, mib);
    system.set_running(host, true);
    wait_until_whole(system);
    let rebuild = rebuild(system, host);
    let busy = std::thread::scope(|scope| {
        let small = scope.spawn(|| load(Action::Small, SMALL_S));
        self::rebuild(system, host);
        small.join().unwrap_or_default()
    });
    println!(
        "{:<8}{write:>8.0}{read:>8.0}{degraded:>10.0}{:>8.2}{rebuild:>10.0}{one:>10.0}{:>8.2}{:>12}{:>12}",
        class.to_string(),
        degraded / read,
        rebuild / one,
        format!("{:.0}/{:.0}", quiet.p50_us, quiet.p99_us),
        format!("{:.0}/{:.0}", busy.p50_us, busy.p99_us),
    );
}

/// Has others take over the shards of a host, and gives them back; how many MiB a second went there.
fn rebuild(system: &System, host: usize) -> f64 {
    let (moved, began) = (system.used_mib(host), Instant::now());
    system.move_rank("exclude", host);
    system.wait_for("others have the shards", || system.is_idle());
    let took = began.elapsed().as_secs_f64();
    system.move_rank("reintegrate", host);
    wait_until_whole(system);
    moved / took
}

fn wait_until_whole(system: &System) {
    system.wait_for("the pool is whole", || system.lacks().is_none());
    std::thread::sleep(Duration::from_secs(1));
}
