//! One client doesn't hold up the others, and clients that have gone leave nothing behind. Only outcomes and counts are judged here;
//! `make bench PARTS=fairness` has the times.

use crate::engines::LIBRARIES;
use crate::harness::{System, compile, stage, text, tree};
use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

fn program(system: &System) -> PathBuf {
    compile(&tree().join("compat-tests/c/fairness/fairness.c"), &LIBRARIES, system.dir())
}

/// Starts a client, and waits until it waits for us.
fn start(command: &mut Command) -> Child {
    let mut client = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("it runs");
    let mut line = String::new();
    BufReader::new(client.stdout.as_mut().expect("piped")).read_line(&mut line).expect("a line");
    assert_eq!(line, "waiting\n");
    client
}

fn finish(mut client: Child) {
    writeln!(client.stdin.take().expect("piped")).expect("written");
    assert!(client.wait().expect("a child").success());
}

/// The fabric port of the first engine, once it is chosen.
fn fabric_port(dir: &Path) -> Option<u16> {
    let settings: serde_json::Value = serde_json::from_slice(&std::fs::read(dir.join("dev.json")).ok()?).ok()?;
    settings["fabric_port"].as_u64()?.try_into().ok()
}

/// Aim: clients that don't poll while their writes are under way hold more than a target's transfer budget; another client is served
/// all the same, and their own writes succeed when they poll again, long after their timeout.
#[test]
fn sleeping_writers_hold_up_nobody() {
    let system = System::start_in_memory(&["--targets", "1", "--size", "768M"]);
    let program = program(&system);
    let sleep =
        |number: u32| start(system.command(&program).env("CRT_TIMEOUT", "5").args(["sleep", &number.to_string()]));
    let sleepers: Vec<Child> = (0..4).map(sleep).collect();
    let ordinary = system.command(&program).arg("ordinary").output().expect("it runs");
    assert!(ordinary.status.success(), "{}", text(&ordinary.stderr));
    std::thread::sleep(Duration::from_secs(12));
    sleepers.into_iter().for_each(finish);
}

/// Aim: 8,192 small extents out of 1 MiB on the data tier are read from the device about once, not once each.
#[test]
fn a_strided_fetch_reads_each_block_once() {
    let system = System::start(&["--targets", "1", "--size", "256M", "--data-size", "2G"]);
    let read_bytes = || {
        let counters = std::fs::read_to_string(format!("/proc/{}/io", system.engines()[0])).expect("its counters");
        let line = counters.lines().find_map(|line| line.strip_prefix("read_bytes: "));
        line.and_then(|bytes| bytes.parse::<u64>().ok()).expect("a number")
    };
    let reader = start(system.command(program(&system)).arg("strided"));
    let before = read_bytes();
    finish(reader);
    let read = read_bytes() - before;
    assert!(read <= 2 << 20, "{read} bytes were read");
}

/// Aim: connections that are closed without a word, and clients that end, leave no descriptor in the engine.
#[test]
fn connections_leave_nothing_behind() {
    /// The engine's two lasting dRPC connections to its server are opened when they are first needed.
    const OPENED_LATER: usize = 2;
    let system = System::start_in_memory(&["--targets", "1", "--size", "256M"]);
    let descriptors = || std::fs::read_dir(format!("/proc/{}/fd", system.engines()[0])).expect("a process").count();
    let (before, port) = (descriptors(), fabric_port(system.dir()).expect("a port"));
    for _ in 0..50 {
        drop(TcpStream::connect(("127.0.0.1", port)).expect("the engine listens"));
    }
    for _ in 0..10 {
        assert!(system.tool("daos", &["container", "list-objects", "dev", "dev"]).status.success());
    }
    let began = Instant::now();
    while descriptors() > before + OPENED_LATER {
        assert!(began.elapsed() < Duration::from_secs(60), "{} descriptors, {before} before", descriptors());
        std::thread::sleep(Duration::from_millis(100));
    }
}

/// Aim: `daos_server dev` comes up although another program takes the port that it has chosen for its engine.
#[test]
fn a_port_that_is_taken_meanwhile() {
    // The engine may be faster than this test.
    let is_taken = || {
        let dir = tempfile::Builder::new().prefix("daos").tempdir_in("/dev/shm").expect("a temporary directory");
        let mut dev = Command::new(stage().join("bin/daos_server"));
        dev.args(["dev", "--size", "256M", "--data-size", "0", "--dir"]).arg(dir.path()).args(["--", "true"]);
        let mut dev = dev.stderr(Stdio::piped()).spawn().expect("it runs");
        while fabric_port(dir.path()).is_none() && dev.try_wait().expect("a child").is_none() {}
        let held = fabric_port(dir.path()).and_then(|port| TcpListener::bind(("127.0.0.1", port)).ok());
        let output = dev.wait_with_output().expect("it ends");
        assert!(output.status.success(), "{}", text(&output.stderr));
        held.is_some_and(|held| fabric_port(dir.path()) != Some(held.local_addr().expect("bound").port()))
    };
    assert!((0..20).any(|_| is_taken()), "the port was never taken before the engine had it");
}
