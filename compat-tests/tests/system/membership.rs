//! Engines that die, stand still or are excluded, as administrators see them.

use crate::engines::Engines;
use crate::harness::{kill, text};
use daos_compat_tests::waiting::Waiting;
use daos_launcher::{Signal, signal};
use std::time::Instant;

const ALL: &str = "0-2 Joined";

/// Aim: an engine that stands still is excluded, ends when it goes on, and joins again; so does a killed one; one that
/// an administrator excluded stays out until that is cleared. Nobody else is excluded meanwhile.
#[test]
fn ranks_that_leave_and_come_back() {
    let system = Engines::start(3);
    for index in 0..3 {
        stands_still(&system, index);
    }
    let victim = system.engine(1).expect("it runs");
    kill(victim);
    system.wait_for("another engine", || system.engine(1).is_some_and(|pid| pid != victim));
    system.wait_for("all joined after a kill", || system.states() == ALL);
    excluded_by_an_administrator(&system);
}

fn stands_still(system: &Engines, index: usize) {
    let victim = system.engine(index).expect("it runs");
    let rank = system.rank(index);
    let without = (0..3).filter(|other| *other != rank).map(|other| other.to_string()).collect::<Vec<_>>();
    let without = format!("{rank} Excluded, {} Joined", without.join(if rank == 1 { "," } else { "-" }));
    signal(victim, Signal::STOP);
    let began = Instant::now();
    system.wait_for("the rank is excluded", || system.states() == without);
    // The tests of SWIM bound this time, on a virtual clock.
    println!("rank {rank} was excluded after {:?}", began.elapsed());
    signal(victim, Signal::CONT);
    system.wait_for("another engine", || system.engine(index).is_some_and(|pid| pid != victim));
    system.wait_for("all joined again", || system.states() == ALL);
    let log = system.read(&format!("engine{index}.log"));
    assert!(log.contains(&format!("rank {rank} is excluded from the system")), "{log}");
}

fn excluded_by_an_administrator(system: &Engines) {
    let said = system.said("dmg", &["system", "exclude", "--ranks", "2"]);
    assert!(said.contains("updated ranks: 2"), "{said}");
    assert_eq!(system.states(), "2 AdminExcluded, 0-1 Joined");
    let index = (0..3).find(|index| system.rank(*index) == 2).expect("an engine of that rank");
    system.wait_for("the engine stays down", || {
        system.engine(index).is_none() && system.read("server.log").contains("excluded by an administrator")
    });
    let refused = system.tool("dmg", &["system", "start", "--ranks", "2"]);
    assert!(text(&refused.stderr).contains("clear-exclude"), "{}", text(&refused.stderr));
    system.said("dmg", &["system", "clear-exclude", "--ranks", "2"]);
    assert_eq!(system.states(), "2 Excluded, 0-1 Joined");
    system.said("dmg", &["system", "start", "--ranks", "2"]);
    assert_eq!(system.states(), ALL);
}
