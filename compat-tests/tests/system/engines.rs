//! A system of some engines started by `daos_server start`, administered by dmg, used through daos_agent: pools over all
//! ranks, an engine killed and an engine stopped.

use crate::harness::{compile, kill, text, tree};
pub use daos_launcher::Cluster as Engines;
use daos_launcher::Directory;
use daos_launcher::waiting::{LIMIT, Waiting};
use std::io::{BufRead, BufReader, Write};
use std::process::Stdio;

pub const LIBRARIES: [&str; 6] = ["dfs", "duns", "daos", "daos_common", "gurt", "uuid"];

/// Runs a C program that must succeed.
fn run(system: &Engines, source: &str) {
    let program = compile(&tree().join(source), &LIBRARIES, system.dir());
    let output = system.command(program).output().expect("it runs");
    assert!(output.status.success(), "{source}: {}{}", text(&output.stdout), text(&output.stderr));
}

/// Aim: a pool spans both ranks; objects, arrays, key-values and files spread over them hold; records acknowledged while
/// one engine, then the other, is killed are whole; a stopped rank is reported and takes no pool with it, and a pool
/// destroyed meanwhile is gone everywhere once the rank is back.
#[test]
fn two_engines() {
    let system = Engines::start_with_data_tier(2);
    let made = system.said("dmg", &["pool", "create", "tank", "--scm-size", "1G"]);
    assert!(made.lines().any(|line| line.contains("Storage Ranks") && line.ends_with("0-1")), "{made}");
    system.said("daos", &["container", "create", "tank", "posix", "--type", "POSIX"]);
    for source in
        ["compat-tests/c/dfs_basic.c", "libdaos/tests/c/object.c", "libdaos/tests/c/array.c", "libdaos/tests/c/kv.c"]
    {
        run(&system, source);
    }
    killed_engines_come_back(&system, None);
    stopped_rank(&system);
    run(&system, "compat-tests/c/dfs_basic.c");
}

/// Records written while engines are killed are whole; with `copies`, those of a replicated object.
pub fn killed_engines_come_back(system: &Engines, copies: Option<&str>) {
    let program = compile(&tree().join("compat-tests/c/records.c"), &LIBRARIES, system.dir());
    let run = || {
        let mut command = system.command(&program);
        command.envs(copies.map(|copies| ("COPIES", copies)));
        command
    };
    let mut writer = run();
    let mut writer = writer.args(["write", "1"]).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().expect("it runs");
    let mut lines = BufReader::new(writer.stdout.take().expect("piped")).lines();
    let mut acked = std::fs::File::create(system.path("acked")).expect("a file");
    let mut collect = |count: usize| {
        for line in lines.by_ref().map_while(Result::ok).take(count) {
            if let Some(number) = line.strip_prefix("ack ") {
                writeln!(acked, "{number}").expect("written");
            }
        }
    };
    collect(20);
    for index in [1, 0, 1] {
        let victim = system.engine(index).expect("it runs");
        kill(victim);
        system.wait_for("another engine", || system.engine(index).is_some_and(|pid| pid != victim));
        collect(20);
    }
    let _ = writer.kill();
    let _ = writer.wait();
    let output = run().arg("verify").arg(system.path("acked")).output().expect("it runs");
    println!("{}", text(&output.stdout).trim());
    assert!(output.status.success(), "{}{}", text(&output.stdout), text(&output.stderr));
    system.wait_for("both ranks joined", || system.states() == "0-1 Joined");
}

/// The rank that doesn't have the service of `tank`, whose one replica has to stay.
pub fn rank_without_service(system: &Engines) -> String {
    let query = system.said("dmg", &["--json", "pool", "query", "tank"]);
    let query: serde_json::Value = serde_json::from_str(&query).expect("JSON");
    if query["response"]["svc_ldr"] == 0 { "1" } else { "0" }.to_owned()
}

fn stopped_rank(system: &Engines) {
    let rank = &rank_without_service(system);
    let has_rank = |index: &usize| system.rank(*index).to_string() == *rank;
    let index = (0..2).find(has_rank).expect("an engine of that rank");
    let pools = || std::fs::read_dir(system.path(&format!("scm{index}"))).expect("a folder").flatten().count();
    let before = pools();
    system.said("dmg", &["pool", "create", "barrel", "--scm-size", "256M"]);
    assert_eq!(pools(), before + 1, "the pool has a folder on rank {rank}");

    system.said("dmg", &["system", "stop", "--ranks", rank]);
    let states = if rank == "1" { "0 Joined, 1 Stopped" } else { "0 Stopped, 1 Joined" };
    assert_eq!(system.states(), states);
    let seen = system.said("dmg", &["pool", "query", "tank"]);
    assert!(seen.contains(&format!("Dead ranks: [{rank}]\n")), "{seen}");
    system.said("daos", &["container", "create", "tank", "more"]);
    system.said("daos", &["container", "destroy", "tank", "more"]);
    system.said("dmg", &["pool", "destroy", "barrel", "--force"]);
    let listed = || system.said("dmg", &["pool", "list"]);
    assert!(!listed().contains("barrel"), "{}", listed());

    system.said("dmg", &["system", "start", "--ranks", rank]);
    system.wait_for("nothing of the pool is left on that rank", || pools() == before);
    assert!(listed().contains("tank"), "{}", listed());
}

/// Aim: units of `Type=notify` are told when the services can be used, and when they stop.
#[test]
fn systemd_is_told() {
    let mut system = Engines::new(Directory::in_memory(), &[1]);
    system.hosts[0].options.clear();
    for (program, service) in [("daos_server", &mut system.hosts[0]), ("daos_agent", &mut system.agent)] {
        let path = service.file.with_extension("notify");
        let socket = std::os::unix::net::UnixDatagram::bind(&path).expect("a socket");
        socket.set_read_timeout(Some(LIMIT)).expect("a limit");
        let told = || {
            let mut message = [0; 100];
            let length = socket.recv(&mut message).expect("a message in time");
            text(&message[..length])
        };
        service.prefix.push(format!("NOTIFY_SOCKET={}", path.display()));
        service.start();
        assert_eq!(told().trim(), "READY=1", "{program}");
        service.stop();
        assert_eq!(told().trim(), "STOPPING=1", "{program}");
    }
}
