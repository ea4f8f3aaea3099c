//! Refused writes: what is never refused, and what a refusal leaves behind (`src/files/{exhausted,refusals}.rs`).

use crate::encryption::Site;
use crate::harness::System;
use std::path::Path;

const THREE_ENGINES: &[&str] = &["--engines", "3", "--targets", "1", "--size", "64M"];

/// Commands that only read a container, though they make a snapshot of it.
const READERS: &str = "daos container list-objects dev plain; daos container create-snap dev plain --snap now; \
    daos container send dev plain --snap now --output stream; daos container destroy-snap dev plain --snap now";

/// Runs a check of `file-checks` in new containers, which are what their labels say.
fn holds(system: System, check: &str, labels: &str) -> Site {
    let site = Site::of(system);
    for label in labels.split(' ') {
        let pick = |word, with, without| if label.contains(word) { with } else { without };
        let (mode, class) = (pick("balanced", "balanced", "relaxed"), pick("coded", "EC_2P1G1", "SX"));
        let properties = [
            pick("coded", "rd_fac:1,ec_cell_sz:32768", "rd_fac:0"),
            pick("encrypted", ",encryption:aes-gcm256", ""),
            pick("compressed", ",compression:lz4", ""),
        ];
        site.create(label, &format!("rd_lvl:rank,{} --mode {mode} --file-oclass {class}", properties.concat()));
    }
    println!("{}", site.said(&format!("'{}' {check} {labels}", env!("CARGO_BIN_EXE_file-checks"))));
    site
}

fn with_faults(arguments: &[&str]) -> System {
    System::start_in_environment(arguments, &[("DAOS_FAULT_INJECTION", Path::new("1"))])
}

/// Aim: whichever RPC of a libdfs call is refused, the call changes nothing or succeeds whole.
#[test]
fn failed_calls_change_nothing() {
    holds(with_faults(&[]), "refusals", "plain encrypted-balanced");
}

/// Aim: the same with erasure-coded files and replicated directories.
#[test]
fn failed_calls_change_no_shard() {
    holds(with_faults(THREE_ENGINES), "refusals", "coded");
}

/// Aim: above both quotas nothing can be added, and all that reads, frees or keeps the books works, within a bound.
#[test]
fn cleanup_works_above_a_quota() {
    let site = holds(System::start_in_memory(THREE_ENGINES), "above-quota", "plain coded-encrypted-compressed");
    site.said(READERS);
    site.said("daos container clone --src daos://dev/plain --dst daos://dev/copy");
}

/// Aim: the same with all targets full.
#[test]
fn cleanup_works_in_a_full_pool() {
    holds(System::start_in_memory(THREE_ENGINES), "full-pool", "plain coded-encrypted-compressed").said(READERS);
}

/// Aim: the same with a full data tier, where the large values of a truncate or a rename belong.
#[test]
#[ignore = "writes more than a gigabyte: make refusals"]
fn cleanup_works_with_a_full_data_tier() {
    holds(System::start(&["--targets", "1", "--size", "64M", "--data-size", "1400M"]), "full-pool", "plain encrypted");
}

/// Aim: both rules hold for each kind of file by itself, in both modes.
#[test]
#[ignore = "takes minutes: make refusals"]
fn the_rules_hold_for_each_kind() {
    holds(with_faults(&[]), "refusals", "plain encrypted plain-balanced encrypted-balanced");
    holds(with_faults(THREE_ENGINES), "refusals", "coded coded-balanced");
    for check in ["above-quota", "full-pool"] {
        holds(System::start_in_memory(THREE_ENGINES), check, "plain coded encrypted coded-compressed");
    }
}
