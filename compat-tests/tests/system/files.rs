//! The file system beyond the C API (`src/files`), each check on a system of its own.

use crate::harness::{System, metrics_numbers, text};

fn holds(check: &str) {
    holds_on(&System::start(&[]), check);
}

fn holds_on(system: &System, check: &str) {
    let output = system.command(env!("CARGO_BIN_EXE_file-checks")).arg(check).output().expect("it runs");
    println!("{}{}", text(&output.stdout), text(&output.stderr));
    assert!(output.status.success(), "{check}: {}", output.status);
}

/// Aim: files with several names: counts, shared attributes, moves and removals, from several mounts at a time.
#[test]
fn hard_links() {
    holds("links");
}

/// Aim: holes take no space, also in long files; the pool's space is told.
#[test]
fn space() {
    holds("space");
}

/// Aim: appends of several processes to one file all stand whole and in order.
#[test]
fn appends() {
    holds("append");
}

/// Aim: a file that one mount moves while another removes it loses its data with its last name, not before and not later.
#[test]
fn races() {
    holds("races");
}

/// Aim: recursive removal doesn't follow a directory that is moved out of its tree.
#[test]
fn a_moved_directory_keeps_its_new_files() {
    holds("moved-out");
}

/// Aim: nor does it go on with another tree that takes the name.
#[test]
fn an_exchanged_tree_stays() {
    holds("exchanged");
}

/// Aim: what a mount remembers of entries decides nothing when another one has changed them.
#[test]
fn stale_entries() {
    holds("stale");
}

/// Aim: paths lead where they do now, whatever a mount remembers of their directories.
#[test]
fn stale_paths() {
    holds("paths");
}

/// Aim: what is written behind a file's end while that is read is not taken for a hole.
#[test]
fn growing_files() {
    holds("follow");
}

/// Aim: listings that read ahead have each name once, and miss no change that they must show.
#[test]
fn listings() {
    holds("listing");
}

/// Aim: a folder with few names on many targets lists each once, in steps of any length, and is empty only without any.
#[test]
fn thin_listings() {
    holds_on(&System::start_in_memory(&["--targets", "12"]), "thin");
}

/// Runs a check that counts requests, on three engines with so many targets each.
fn counts_hold(check: &str, targets: &str) {
    let system = System::start_in_memory(&["--engines", "3", "--targets", targets, "--size", "768M"]);
    let status = system.command(env!("CARGO_BIN_EXE_file-checks")).arg(check).args(metrics_numbers(&system)).status();
    assert!(status.expect("it runs").success());
}

/// Aim: operations on a small file take the same few RPCs on 48 targets as on 3 (`make soak`), in new and in classic containers.
#[test]
fn small_files_cost_the_same_in_any_pool() {
    for targets in daos_seeds::short_or_long(&["16"][..], &["1", "16"]) {
        counts_hold("rpcs", targets);
    }
}

/// Aim: recursive removal takes under 0.1 commits for each file.
#[test]
fn trees_are_removed_in_batches() {
    counts_hold("tree-removal", "2");
}

/// Aim: without a hint, a large file and the small files of a large directory spread over the pool.
#[test]
fn data_spreads() {
    counts_hold("spread", "16");
}

/// Aim: a file whose class was chosen has a head only if that is of the same class, and `daos object query` shows where it is.
#[test]
fn heads_keep_to_a_chosen_class() {
    holds_on(&System::start_in_memory(&["--engines", "3", "--targets", "2"]), "head-classes");
}

/// Aim: targets that are short of space take few heads of one directory.
#[test]
fn heads_spread_early_when_space_is_short() {
    holds_on(&System::start_in_memory(&["--targets", "4", "--size", "256M"]), "crowding");
}

/// Aim: a directory of small files fills more than two thirds of a pool of small targets.
#[test]
fn small_files_fill_all_targets() {
    for check in ["fill", "fill-created"] {
        holds_on(&System::start_in_memory(&["--targets", "4", "--size", "128M"]), check);
    }
}

/// Aim: the chunks of one write share a promotion; libdfs sees a file that the array API has replaced; split files keep both parts.
#[test]
fn files_have_one_place() {
    let system = System::start_in_memory(&["--engines", "3", "--targets", "2"]);
    for check in ["promotion", "rewritten", "split", "lost-chunk-size"] {
        let status =
            system.command(env!("CARGO_BIN_EXE_file-checks")).arg(check).args(metrics_numbers(&system)).status();
        assert!(status.expect("it runs").success(), "{check}");
    }
}
