//! The file system beyond the C API (`src/files`), each check on a system of its own.

use crate::harness::{System, text};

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
