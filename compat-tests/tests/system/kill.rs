//! kill -9 of the engine at random moments while a writer runs: nothing acknowledged is lost or torn.

use crate::harness::{System, compile, text, tree};
use std::io::{BufRead, BufReader, Write};
use std::process::Stdio;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// Kills in one run; DAOS_KILLS lengthens it.
const KILLS: u32 = 20;

/// Aim: every record whose update returned 0 is whole after many kills, and no record is ever half there. The seed of the
/// moments is printed; SEED replays it (the machine's own timing stays).
#[test]
fn acknowledged_records_survive_kill() {
    survive_kills(&System::start(&[]), kills());
}

/// Aim: the same where the data tier keeps the metadata. The arena's memory has no name there and goes with the process, so
/// that each kill leaves what a loss of power leaves: the devices.
#[test]
fn acknowledged_records_survive_loss_of_memory() {
    let system = System::start(&["--md-on-ssd", "--size", "256M"]);
    let left = || std::fs::read_dir(system.dir().join("scm")).expect("the memory tier").flatten();
    assert_eq!(
        left().map(|entry| entry.file_name()).collect::<Vec<_>>(),
        ["dev"],
        "nothing is kept in memory but a mark"
    );
    survive_kills(&system, kills().div_ceil(3));
}

fn kills() -> u32 {
    std::env::var("DAOS_KILLS").ok().and_then(|text| text.parse().ok()).unwrap_or(KILLS)
}

fn survive_kills(system: &System, kills: u32) {
    let mut seed = daos_seeds::seed();
    println!("seed {seed}, {kills} kills");
    let program = compile(&tree().join("compat-tests/c/records.c"), &["daos", "daos_common", "gurt"], system.dir());

    let mut writer = system.command(&program);
    let mut writer = writer.args(["write", "1"]).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().expect("it runs");
    let acked = Arc::new(Mutex::new(Vec::<u64>::new()));
    let collector = {
        let acked = Arc::clone(&acked);
        let stdout = writer.stdout.take().expect("piped");
        std::thread::spawn(move || {
            for line in BufReader::new(stdout).lines().map_while(Result::ok) {
                if let Some(number) = line.strip_prefix("ack ").and_then(|text| text.parse().ok()) {
                    acked.lock().expect("no panic holds it").push(number);
                }
            }
        })
    };

    let mut engines = system.engines();
    assert_eq!(engines.len(), 1, "one engine runs");
    for kill in 0..kills {
        let before = acked.lock().expect("no panic holds it").len();
        // A kill counts when the writer got somewhere since the last one.
        let mut waited = Duration::ZERO;
        while acked.lock().expect("no panic holds it").len() == before {
            assert!(waited < Duration::from_secs(60), "the writer makes no progress after {kill} kills");
            assert!(writer.try_wait().expect("a child").is_none(), "the writer ended after {kill} kills");
            std::thread::sleep(Duration::from_millis(2));
            waited += Duration::from_millis(2);
        }
        seed = seed.wrapping_mul(6364136223846793005).wrapping_add(1442695040888963407);
        std::thread::sleep(Duration::from_micros((seed >> 33) % 50_000));
        // Eight short lives in a row would be a crash loop, whose restarts the server delays.
        if kill % 7 == 6 {
            std::thread::sleep(Duration::from_millis(2500));
        }
        engines.iter().copied().for_each(crate::harness::kill);
        let fresh = system.wait_for_new_engine(&engines, Duration::from_secs(60));
        engines = vec![fresh.unwrap_or_else(|| panic!("the server did not restart the engine after kill {kill}"))];
    }
    let _ = writer.kill();
    let _ = writer.wait();
    collector.join().expect("the collector ends");
    let names = std::fs::read_dir(system.dir().join("run")).expect("the socket directory").flatten();
    let sockets = names.filter(|entry| entry.file_name().to_string_lossy().starts_with("daos_engine_")).count();
    assert!(sockets <= 1, "killed engines have left {sockets} sockets");

    let numbers = acked.lock().expect("no panic holds it").clone();
    let list = system.dir().join("acked");
    let mut file = std::fs::File::create(&list).expect("a file");
    numbers.iter().for_each(|number| writeln!(file, "{number}").expect("written"));
    let output = system.command(&program).arg("verify").arg(&list).output().expect("it runs");
    println!("{} kills: {}", kills, text(&output.stdout).trim());
    assert!(output.status.success(), "{}{}", text(&output.stdout), text(&output.stderr));
}
