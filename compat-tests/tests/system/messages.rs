//! What calls cost: the messages of each, and how many of them go out only after an answer to another came.

use crate::dfuse::{Mount, there_is_fuse};
use crate::harness::{System, compile, text, tree};
use crate::pil4dfs::preloaded;

/// Messages of a call, and how many of them in a row.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
struct Cost {
    messages: u32,
    in_a_row: u32,
}

/// The costs by the log, in the order of the calls.
fn costs(log: &str) -> Vec<(String, Cost)> {
    let mut calls: Vec<(String, Cost)> = Vec::new();
    let mut answered = true;
    for line in log.lines() {
        if let Some(call) = line.strip_prefix("call ") {
            calls.push((call.to_owned(), Cost::default()));
            answered = true;
        } else if line.contains(" answer to ") {
            answered = true;
        } else if let Some((_, cost)) = calls.last_mut()
            && (line.contains(" to rank ") || line.contains(" to the agent"))
        {
            cost.messages += 1;
            cost.in_a_row += u32::from(std::mem::take(&mut answered));
        }
    }
    calls.retain(|(call, _)| call != "-");
    calls
}

/// Messages, and those in a row, of each call with two targets.
const COSTS: [(&str, [(u32, u32); 2]); 39] = [
    // Relaxed, balanced. From nothing to the end of the first operation: the agent's addresses, pool, handle of the pool,
    // handle of the container, addresses of the rank's targets, the operation; two more to the agent beside these.
    ("first operation", [(8, 6), (8, 6)]),
    ("connect", [(8, 6), (8, 6)]),
    // Numbers for objects come first.
    ("first mkdir", [(2, 2), (2, 2)]),
    ("mkdir", [(1, 1), (1, 1)]),
    ("lookup /dir", [(1, 1), (1, 1)]),
    ("create", [(1, 1), (1, 1)]),
    ("write", [(1, 1), (1, 1)]),
    ("read", [(1, 1), (1, 1)]),
    ("read over the end", [(1, 1), (1, 1)]),
    // Then the entry: a removed file would look the same.
    ("read at the end", [(2, 2), (2, 2)]),
    ("read of a hole", [(1, 1), (1, 1)]),
    ("read of the next hole", [(1, 1), (1, 1)]),
    ("get_size", [(1, 1), (1, 1)]),
    ("open", [(1, 1), (1, 1)]),
    // The second name is asked for in the directory that the first one named before.
    ("lookup /dir/file", [(2, 1), (2, 1)]),
    ("stat", [(1, 1), (1, 1)]),
    ("lookup with stat", [(2, 1), (2, 1)]),
    ("lookup_rel with stat", [(1, 1), (1, 1)]),
    ("stat of a directory", [(2, 1), (2, 1)]),
    ("ostat of a directory", [(2, 1), (2, 1)]),
    ("ostat", [(2, 1), (2, 1)]),
    ("osetattr", [(3, 2), (3, 2)]),
    // The commit, which presumes that the entries are as they were seen.
    ("rename", [(1, 1), (1, 1)]),
    ("unlink", [(1, 1), (1, 1)]),
    // Whether it is empty; the commit.
    ("rmdir", [(2, 2), (2, 2)]),
    ("readdir", [(1, 1), (1, 1)]),
    // Twenty calls: the first one's names, and all others. Two more where a busy machine lets them get old.
    ("readdir in steps", [(4, 4), (4, 4)]),
    // The entries with their inodes; then the sizes of the 100 files.
    ("readdirplus", [(2, 2), (2, 2)]),
    ("replace", [(1, 1), (1, 1)]),
    ("unlink after chmod", [(2, 2), (2, 2)]),
    // By another mount.
    ("stat, not seen", [(1, 1), (1, 1)]),
    // Both names and the attributes at the same time; the commit.
    ("rename, not seen", [(4, 2), (4, 2)]),
    // A commit whose refusal tells what has the new name; the commit.
    ("replace, not seen", [(2, 2), (2, 2)]),
    ("replace, neither seen", [(4, 2), (4, 2)]),
    ("the next such", [(4, 2), (4, 2)]),
    ("unlink, not seen", [(1, 1), (1, 1)]),
    // By the first one again, after a commit whose refusal tells the entry.
    ("unlink, replaced", [(2, 2), (2, 2)]),
    // A commit for each.
    ("remove with 93 files", [(103, 103), (103, 103)]),
    ("umount", [(3, 3), (3, 3)]),
];

/// Aim: no call costs more messages, or more in a row, than it is known to need.
#[test]
fn calls_cost_what_they_need() {
    let system = System::start(&["--targets", "2"]);
    let program = compile(&tree().join("compat-tests/c/messages/messages.c"), &["dfs", "daos"], system.dir());
    let mut wrong = Vec::new();
    for (number, mode) in ["relaxed", "balanced"].into_iter().enumerate() {
        let log = system.dir().join(mode);
        let mut command = system.command(&program);
        let output = command.arg(mode).env("D_LOG_MASK", "DEBUG").env("D_LOG_FILE", &log).output().expect("it runs");
        assert!(output.status.success(), "{}{}", text(&output.stdout), text(&output.stderr));
        let found = costs(&std::fs::read_to_string(&log).expect("the log"));
        assert_eq!(found.len(), COSTS.len(), "{found:?}");
        for ((call, cost), (wanted_call, wanted)) in found.iter().zip(COSTS) {
            println!("{mode} {call}: {cost:?}");
            let (messages, in_a_row) = wanted[number];
            if call != wanted_call || cost.messages > messages || cost.in_a_row > in_a_row {
                wrong.push(format!("{mode} {call}: {cost:?}, not {messages} and {in_a_row}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// Round trips of a program's calls: with libpil4dfs; through dfuse with nothing cached, where the kernel looks up each name and asks
/// for the attributes of each folder on the way. The first three have paths of four folders.
const PROGRAM_COSTS: [(&str, [u32; 2]); 7] = [
    ("stat", [1, 11]),
    ("lstat", [1, 11]),
    ("stat of a folder", [1, 9]),
    // Of 100 entries.
    ("list", [4, 6]),
    ("open to append", [1, 3]),
    ("rename", [1, 7]),
    ("unlink", [1, 4]),
];

/// Aim: the same for programs that know nothing of DAOS.
#[test]
fn programs_pay_what_they_need() {
    let mut system = System::start_in_memory(&["--targets", "2"]);
    for (number, way) in ["mount", "dfuse"].into_iter().enumerate().take(1 + usize::from(there_is_fuse())) {
        let log = system.dir().join(format!("{way}.log"));
        system.environment.insert("D_LOG_MASK".into(), "DEBUG".into());
        system.environment.insert("D_LOG_FILE".into(), log.display().to_string());
        let mount = (way == "dfuse").then(|| Mount::new(&system, way, &["--disable-caching"]));
        let mut command = if mount.is_some() { system.command("python3") } else { preloaded(&system, "python3") };
        command.arg(tree().join("compat-tests/pil4dfs/messages.py")).arg(system.dir().join(way).join(way));
        let output = command.output().expect("it runs");
        assert!(output.status.success(), "{}", text(&output.stderr));
        let found = costs(&std::fs::read_to_string(&log).expect("the log"));
        assert_eq!(found.len(), PROGRAM_COSTS.len(), "{found:?}");
        for ((call, cost), (wanted_call, wanted)) in found.iter().zip(PROGRAM_COSTS) {
            assert!(call == wanted_call && (1..=wanted[number]).contains(&cost.in_a_row), "{way} {call}: {found:?}");
        }
    }
}
