//! Long commands that are ended by a signal, and unfinished receives whose snapshots are destroyed.

use super::site::Site;
use super::{MIB, PAST_A_FRAME};
use daos_compat_tests::waiting::Waiting;
use std::os::unix::process::ExitStatusExt;
use std::process::Command;
use std::time::Duration;

/// Runs a command, and sends it a signal once it has made some RPCs. Whether that came in time to end it.
fn interrupt(site: &Site, line: &str, signal: i32, rpcs: usize) -> bool {
    let log = site.path("command.log");
    std::fs::write(&log, "").expect("written");
    let mut child = site.command(line).env("D_LOG_MASK", "DEBUG").env("D_LOG_FILE", &log).spawn().expect("it runs");
    while child.try_wait().expect("it is ours").is_none() {
        if std::fs::read_to_string(&log).expect("a log").matches(" to rank ").count() >= rpcs {
            Command::new("kill").args([format!("-{signal}"), child.id().to_string()]).status().expect("it runs");
            break;
        }
        std::thread::sleep(Duration::from_millis(1));
    }
    let output = child.wait_with_output().expect("it ends");
    assert!(output.status.success() || output.status.signal() == Some(signal), "{line}: {output:?}");
    !output.status.success()
}

fn labels(site: &Site) -> Vec<String> {
    let listed = site.json("daos container list dev");
    let label = |it: &serde_json::Value| it["label"].as_str().unwrap_or_default().to_owned();
    let mut labels: Vec<String> = listed.as_array().expect("a list").iter().map(label).collect();
    labels.sort();
    labels
}

/// A system whose container `dev` has the directory `tree`.
fn site_with_tree() -> Site {
    let site = Site::start(1);
    std::fs::create_dir(site.path("tree")).expect("made");
    // A copy takes the small files in batches, and the others one by one.
    for (at, bytes) in (0..100).zip([9000, 70_000].into_iter().cycle()) {
        std::fs::write(site.path(&format!("tree/{at}")), vec![at; bytes]).expect("written");
    }
    site.run("daos filesystem copy -s tree -d daos://dev/dev");
    site
}

fn has_tree(site: &Site, cont: &str) {
    site.run(&format!("daos filesystem copy -s daos://dev/{cont}/tree -d back"));
    assert!(
        Command::new("diff")
            .arg("-r")
            .args(["tree", "back"].map(|it| site.path(it)))
            .status()
            .expect("it runs")
            .success()
    );
    std::fs::remove_dir_all(site.path("back")).expect("removed");
}

/// Aim: whenever a long command gets SIGTERM, it leaves no snapshot, no part of a container, and all files.
#[test]
fn interrupted_commands_leave_nothing() {
    let site = site_with_tree();
    for line in [
        "daos container clone --src daos://dev/dev --dst daos://dev/copy",
        "daos container check dev dev",
        "daos container list-objects dev dev",
        "daos container stat dev dev",
        "daos filesystem check dev dev --flags remove",
        "daos pool autotest dev",
    ] {
        let mut ended = 0;
        for rpcs in [0, 2, 4, 8, 16, 64, 256] {
            ended += u32::from(interrupt(&site, line, libc::SIGTERM, rpcs));
            if labels(&site) == ["copy", "dev"] {
                has_tree(&site, "copy");
                site.run("daos container destroy dev copy");
            }
            assert_eq!(
                (labels(&site), site.snapshots("dev")),
                (vec!["dev".to_owned()], vec![]),
                "{line} after {rpcs} RPCs"
            );
        }
        assert!(ended > 0, "{line} was never interrupted");
    }
    has_tree(&site, "dev");
}

/// Aim: a clone or a copy that was killed is completed by the same command, which removes what was left.
#[test]
fn killed_commands_are_repeated() {
    let site = site_with_tree();
    let clone = "daos container clone --src daos://dev/dev --dst daos://dev/copy";
    assert!(interrupt(&site, clone, libc::SIGKILL, 64));
    assert!(labels(&site)[0].starts_with("copy.cloning-") && site.snapshots("dev")[0].0.starts_with("temporary-"));
    site.wait_for("the next clone", || site.command(clone).output().expect("it runs").status.success());
    assert!(labels(&site) == ["copy", "dev"] && site.snapshots("dev").is_empty());
    has_tree(&site, "copy");

    let copy = "daos filesystem copy -s tree -d daos://dev/files";
    assert!(interrupt(&site, copy, libc::SIGKILL, 64));
    site.run(copy);
    has_tree(&site, "files");
}

/// Aim: an unfinished receive keeps its base, and can be ended whichever other snapshots go.
#[test]
fn pruning_wedges_no_receive() {
    let site = site_with_tree();
    for (name, base) in [("a", ""), ("b", "--from-snap a"), ("c", "--from-snap b")] {
        if name == "c" {
            std::fs::write(site.path("tree/large"), vec![1; (PAST_A_FRAME + MIB) as usize]).expect("written");
            site.run("daos filesystem copy -s tree/large -d daos://dev/dev/tree");
        }
        site.run(&format!("daos container create-snap dev dev --snap {name}"));
        site.run(&format!("daos container send dev dev --snap {name} {base} --output {name}"));
    }
    let stream = std::fs::read(site.path("c")).expect("a stream");
    std::fs::write(site.path("cut"), &stream[..PAST_A_FRAME as usize]).expect("written");
    let begin = || {
        site.run("daos container receive dev copy --input b");
        site.refuses("daos container receive dev copy --input cut --resumable", "what has arrived is kept");
    };
    site.run("daos container receive dev copy --input a");
    begin();
    site.run("daos container rollback dev copy --snap a");
    site.run("daos container receive dev copy --abort");
    begin();
    site.refuses("daos container destroy-snap dev copy --snap b", "base of an unfinished receive");
    site.run(&format!("daos container destroy-snap dev copy --snap {}", site.snapshots("copy")[2].0));
    site.run("daos container destroy-snap dev copy --snap a");
    site.run("daos container receive dev copy --input c --resumable");
    site.run("daos container destroy-snap dev copy --snap b");
    has_tree(&site, "copy");
}
