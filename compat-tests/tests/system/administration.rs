//! What administrators do with a system beside its pools: logs, metrics, self-healing, replaced storage, the end of it.

use crate::engines::Engines;
use crate::harness::{System, metrics_numbers, text, tree};
use crate::moves::{check, query, settled, write};
use daos_compat_tests::waiting::Waiting;
use std::collections::BTreeSet;
use std::path::Path;

fn refused(system: &Engines, arguments: &[&str], code: &str) {
    let output = system.tool("dmg", arguments);
    let said = text(&output.stderr);
    assert!(!output.status.success() && said.contains(code), "{arguments:?}: {said}");
}

/// Aim: engines log what they are told to, at once and until it is taken back; versions, networks and metrics are the real ones; all
/// logs are in the folder and in the archive; a stopped system is erased, and its hosts begin anew.
#[test]
fn a_system_from_logs_to_its_end() {
    let system = Engines::start_with_data_tier(2);
    system.said("dmg", &["pool", "create", "tank", "--scm-size", "128M"]);
    assert!(system.said("dmg", &["server-version"]).contains("DAOS Control Server v"));
    let networks = system.said("dmg", &["network", "scan", "--provider", "ofi+tcp"]);
    assert!(networks.contains("ofi+tcp") && networks.contains("lo"), "{networks}");
    system.said("dmg", &["pool", "upgrade", "tank"]);

    logs_as_told(&system);
    metrics_of_engines(&system);
    collected(&system);

    refused(&system, &["system", "erase"], "DER_BUSY");
    system.said("dmg", &["system", "stop", "--full"]);
    system.said("dmg", &["system", "erase"]);
    // These servers format what isn't formatted.
    system.wait_for("a new system", || system.states() == "0-1 Joined");
    assert!(!system.said("dmg", &["pool", "list"]).contains("tank"));
    system.said("dmg", &["pool", "create", "tank", "--scm-size", "128M"]);
}

fn logs_as_told(system: &Engines) {
    let lines =
        || system.read("engine0.log").matches(" DBUG ").count() + system.read("engine1.log").matches(" DBUG ").count();
    let use_it = || {
        system.said("daos", &["container", "create", "tank", "some"]);
        system.said("daos", &["container", "destroy", "tank", "some"]);
    };
    use_it();
    assert_eq!(lines(), 0, "engines log errors only");
    let log = system.path("dmg.log").display().to_string();
    system.said("dmg", &["--log-file", &log, "--json-logging", "server", "set-logmasks", "-m", "DEBUG", "-d", "io"]);
    use_it();
    system.wait_for("debug lines", || lines() > 0);
    refused(system, &["server", "set-logmasks", "-m", "LOUD"], "DER_INVAL");
    system.said("dmg", &["server", "set-logmasks"]);
    let before = lines();
    use_it();
    assert_eq!(lines(), before, "the masks of the configuration count again");
    let own = system.read("dmg.log");
    let events = own.lines().map(|line| serde_json::from_str::<serde_json::Value>(line).expect("JSON"));
    assert!(events.count() >= 2 && own.contains("set-logmasks") && own.contains("log-masks updated"), "{own}");
}

fn metrics_of_engines(system: &Engines) {
    let port = system.hosts[0].config["telemetry_port"].to_string();
    let place = ["--host", "127.0.0.1", "--port", &port];
    let listed = system.said("dmg", &[&["telemetry", "metrics", "list"][..], &place].concat());
    assert!(listed.contains("engine_io_latency_update_mean"), "{listed}");
    assert!(listed.contains("engine_io_ops_update_latency") && listed.contains("histogram"), "{listed}");
    for metric in metrics_of_dashboard() {
        assert!(listed.lines().any(|line| line.split(' ').next() == Some(&metric)), "no {metric}: {listed}");
    }
    let wanted = ["--json", "telemetry", "metrics", "query", "-m", "engine_pid"];
    let said = system.said("dmg", &[&wanted[..], &place].concat());
    let said: serde_json::Value = serde_json::from_str(&said).expect("JSON");
    let values = said["response"]["metric_sets"][0]["metrics"].as_array().expect("metrics");
    for index in 0..2 {
        let pid = f64::from(system.engine(index).expect("it runs"));
        let rank = system.rank(index).to_string();
        let is_it = |value: &serde_json::Value| value["labels"]["rank"] == rank.as_str() && value["value"] == pid;
        assert!(values.iter().any(is_it), "rank {rank} is process {pid}: {said}");
    }
    refused(
        system,
        &[&["telemetry", "metrics", "query", "-m", "nothing"][..], &place].concat(),
        "DER_METRIC_NOT_FOUND",
    );
    let folder = system.path("").display().to_string();
    system.said("dmg", &["telemetry", "config", "-i", &folder]);
    assert!(system.read("prometheus.yml").contains("127.0.0.1:9191"), "{}", system.read("prometheus.yml"));
}

/// Those of engines that the dashboard for Grafana asks for.
fn metrics_of_dashboard() -> BTreeSet<String> {
    let dashboard = std::fs::read_to_string(tree().join("packaging/grafana/daos.json")).expect("a dashboard");
    let dashboard: serde_json::Value = serde_json::from_str(&dashboard).expect("JSON");
    let panels = dashboard["panels"].as_array().expect("panels").iter();
    let targets = panels.flat_map(|panel| panel["targets"].as_array().expect("targets"));
    let names = targets.flat_map(|target| {
        let words =
            target["expr"].as_str().expect("an expression").split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        words.filter(|word| word.starts_with("engine_"))
    });
    // Those of a histogram belong to the one metric.
    let base =
        |name: &str| ["_bucket", "_sum", "_count"].iter().find_map(|end| name.strip_suffix(end).map(str::to_owned));
    let names: BTreeSet<String> = names.map(|name| base(name).unwrap_or(name.to_owned())).collect();
    assert!(names.len() > 10, "{names:?}");
    // Scrubbers count from their first pass on.
    names.into_iter().filter(|name| !name.starts_with("engine_pool_scrubber")).collect()
}

fn collected(system: &Engines) {
    let is_there = |folder: &Path, names: &[&str]| {
        let host = std::fs::read_dir(folder).expect("a folder").flatten().map(|entry| entry.path());
        let host = host.into_iter().find(|path| path.join("DaosServerConfig").is_dir()).expect("the host's folder");
        for name in names {
            let size = std::fs::metadata(host.join(name)).map(|it| it.len()).unwrap_or_default();
            assert!(size > 0, "{name} is missing in {}", host.display());
        }
    };
    let logs =
        ["EngineLogs/engine0.log", "ControlLogs/server.log", "DaosServerConfig/daos_server.yml", "GenSystemInfo/mount"];
    let folder = system.path("support");
    let place = folder.display().to_string();
    system.said("dmg", &["support", "collect-log", "-z", "-t", &place]);
    is_there(&folder, &[&logs[..], &["DmgNodeLogs/daos_metrics"]].concat());
    let members = system.read("support/DmgSystemLogs/dmg_system_query_v");
    assert!(members.contains("Joined"), "{members}");
    assert!(system.path("support.tar.gz").is_file());
    let (alone, config) = (system.path("alone"), system.path("server.yml").display().to_string());
    system.said("daos_server", &["support", "collect-log", "-o", &config, "-t", &alone.display().to_string()]);
    is_there(&alone, &logs);
}

/// Aim: dead ranks are left alone where the system's `self_heal` doesn't allow more, until it does and is evaluated; an engine whose
/// storage was lost takes its old rank, and has all data of its pool again, from which it can be read.
#[test]
fn lost_storage_is_replaced() {
    let system = Engines::start_with_data_tier(3);
    system.said("dmg", &["pool", "create", "tank", "--scm-size", "128M", "--nsvc", "1"]);
    system
        .said("daos", &["container", "create", "tank", "safe", "--type", "POSIX", "--properties", "rd_fac:1,rd_lvl:1"]);
    let all = query(&system)["total_targets"].as_u64().expect("a number");
    write(&system, "safe", "before", 1);

    // Engine 0 has the system's database, and one has the pool's service.
    let leader = query(&system)["svc_ldr"].as_u64().expect("a rank");
    let has_service = |index: &usize| u64::from(system.rank(*index)) == leader;
    let index = (1..3).find(|index| !has_service(index)).expect("another engine");
    let other = (0..3).find(|other| *other != index && !has_service(other)).expect("one more");
    let [rank, other] = [index, other].map(|index| system.rank(index).to_string());
    system.said("dmg", &["system", "set-prop", "self_heal:none"]);
    system.said("dmg", &["system", "stop", "--force", "--ranks", &rank]);
    std::thread::sleep(std::time::Duration::from_secs(15));
    assert_eq!(query(&system)["active_targets"], all, "the pool went on without the rank");
    system.said("dmg", &["system", "set-prop", "self_heal:exclude;pool_exclude;pool_rebuild"]);
    system.said("dmg", &["system", "self-heal", "eval"]);
    system.wait_for("the pool goes on without the rank", || query(&system)["active_targets"] == all - all / 3);
    write(&system, "safe", "meanwhile", 2);

    for entry in std::fs::read_dir(system.path(&format!("scm{index}"))).expect("a folder").flatten() {
        let path = entry.path();
        let removed = if path.is_dir() { std::fs::remove_dir_all(&path) } else { std::fs::remove_file(&path) };
        removed.expect("removed");
    }
    std::fs::remove_file(system.path(&format!("bdev{index}"))).expect("removed");
    system.said("dmg", &["storage", "format", "--replace"]);
    system.wait_for("all joined", || system.states() == "0-2 Joined");
    system.wait_for("it has its rank again", || system.rank(index).to_string() == rank);
    system.said("dmg", &["pool", "reintegrate", "tank", "--ranks", &rank]);
    settled(&system, all);

    // What was on these two is read from the one that was empty.
    system.said("dmg", &["system", "stop", "--ranks", &other]);
    check(&system, "safe", "before", 1);
    check(&system, "safe", "meanwhile", 2);
}

/// Aim: a pool's space is in the metrics as soon as the pool exists.
#[test]
fn metrics_have_the_space_of_a_new_pool() {
    let system = System::start_in_memory(&["--targets", "1"]);
    let number = metrics_numbers(&system).remove(0);
    system.said("dmg", &["pool", "destroy", "dev", "--recursive"]);
    system.said("dmg", &["pool", "create", "new", "--scm-size", "32MiB"]);
    let metrics = system.said("daos_metrics", &["-C", "-S", &number]);
    let sizes = Vec::from_iter(metrics.lines().filter(|line| line.contains("/vos_space/scm_")));
    assert!(!sizes.is_empty() && sizes.iter().all(|line| !line.ends_with(",0")), "{sizes:?}");
}
