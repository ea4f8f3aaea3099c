//! Counts the requests that the engines of a running system answer, by their metrics.

use std::collections::BTreeMap;
use std::process::Command;

/// Each request of a client or a leader counts in one of these.
const COUNTERS: [&str; 8] =
    ["updates", "fetches", "punches", "lists", "committed", "prepared", "errors", "lease_requests"];

/// The engines of a system.
pub struct Engines<'a> {
    /// The numbers by which `daos_metrics` knows them.
    pub numbers: &'a [String],
    /// Makes a call of that tool.
    pub daos_metrics: &'a dyn Fn() -> Command,
}

impl Engines<'_> {
    /// The requests that each target has answered.
    fn requests(&self, group: &str, counters: &[&str]) -> Vec<u64> {
        let mut by_target = BTreeMap::new();
        for engine in self.numbers {
            let output = (self.daos_metrics)().args(["-C", "-S", engine]).output().expect("it runs");
            for line in String::from_utf8_lossy(&output.stdout).lines().filter_map(|line| line.split_once(group)) {
                if let [name, target, value, ..] = line.1.split(['/', ',']).collect::<Vec<_>>()[..]
                    && counters.contains(&name.trim_end_matches("_total"))
                {
                    *by_target.entry((engine, target.to_owned())).or_default() +=
                        value.parse::<u64>().expect("a number");
                }
            }
        }
        by_target.into_values().collect()
    }

    /// Those during some work, in ascending order.
    pub fn during(&self, work: impl FnOnce()) -> Vec<u64> {
        self.count("/io/", &COUNTERS, work)
    }

    /// The same without fetches. A write to a file that has been open for ten seconds fetches its entry, so they depend on time.
    pub fn writes_during(&self, work: impl FnOnce()) -> Vec<u64> {
        self.count("/io/", &Vec::from_iter(COUNTERS.into_iter().filter(|name| *name != "fetches")), work)
    }

    /// The changes that each target has led.
    pub fn commits_during(&self, work: impl FnOnce()) -> Vec<u64> {
        self.count("/io/", &["updates", "punches", "committed"], work)
    }

    /// The data that all targets have sent.
    pub fn bytes_fetched_during(&self, work: impl FnOnce()) -> u64 {
        self.count("/xferred/", &["fetch"], work).iter().sum()
    }

    fn count(&self, group: &str, counters: &[&str], work: impl FnOnce()) -> Vec<u64> {
        let before = self.requests(group, counters);
        work();
        let mut added: Vec<u64> =
            self.requests(group, counters).iter().zip(before).map(|(after, before)| after - before).collect();
        added.sort_unstable();
        added
    }
}
