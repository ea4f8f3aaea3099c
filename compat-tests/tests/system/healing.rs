//! Several ranks that are lost for good, as an administrator and a program see it. The simulator (`daos_sim --lasting`) tries the
//! orders and the races.

use crate::engines::LIBRARIES;
use crate::harness::{System, compile, text, tree};
use daos_compat_tests::waiting::Waiting;
use serde_json::Value;
use std::io::{BufRead, BufReader, Write};
use std::path::PathBuf;
use std::process::Stdio;

const FILES: usize = 12;

/// A system whose pool `dev` is on all ranks.
pub struct Site {
    pub system: System,
    program: PathBuf,
}

impl Site {
    pub fn start(engines: u32) -> Site {
        let system = System::start_in_memory(&["--engines", &engines.to_string(), "--targets", "1", "--size", "256M"]);
        let program = compile(&tree().join("compat-tests/c/healing/healing.c"), &LIBRARIES, system.dir());
        std::fs::create_dir(system.dir().join("files")).expect("a directory");
        for file in 0..FILES {
            std::fs::write(system.dir().join(format!("files/{file}")), content(file)).expect("written");
        }
        Site { system, program }
    }

    /// What a command prints, and whether it succeeds.
    pub fn attempt(&self, line: &str) -> (String, bool) {
        let words: Vec<&str> = line.split(' ').collect();
        let output = match words[0] {
            "healing" => self.system.command(&self.program).args(&words[1..]).output().expect("it runs"),
            tool => self.system.tool(tool, &words[1..]),
        };
        (text(&output.stdout) + &text(&output.stderr), output.status.success())
    }

    pub fn run(&self, line: &str) -> String {
        let (said, succeeded) = self.attempt(line);
        assert!(succeeded, "{line}: {said}");
        said
    }

    fn query(&self) -> Value {
        let said = self.system.tool("dmg", &["--json", "pool", "query", "dev"]).stdout;
        serde_json::from_slice::<Value>(&said).expect("JSON")["response"].take()
    }

    /// Waits until so many targets are in service, and all is rebuilt.
    pub fn wait_for_rebuild(&self, targets: u32) {
        self.wait_for("the rebuild is done", || {
            let pool = self.query();
            pool["active_targets"] == targets
                && pool["rebuild"]["state"] == "done"
                && pool["rebuild"]["degraded"] == false
        });
    }

    /// Makes a container with the files in it.
    fn store(&self, container: &str, factor: u32) {
        self.run(&format!(
            "daos container create dev {container} --type POSIX --properties rd_fac:{factor},rd_lvl:rank"
        ));
        let files = self.system.dir().join("files");
        self.run(&format!("daos filesystem copy --src {} --dst daos://dev/{container}", files.display()));
    }

    fn check(&self, container: &str) {
        let copy = tempfile::tempdir_in(self.system.dir()).expect("a directory");
        self.run(&format!("daos filesystem copy --src daos://dev/{container}/files --dst {}", copy.path().display()));
        for file in 0..FILES {
            let found = std::fs::read(copy.path().join(format!("files/{file}"))).expect("a file");
            assert!(found == content(file), "file {file} of {container} differs");
        }
    }

    /// The ranks that have no replica of the pool service first, its leader last.
    fn ranks_to_lose(&self, engines: u64) -> Vec<u64> {
        let pool = self.query();
        let mut ranks: Vec<u64> = (0..engines).collect();
        let is_replica = |rank: &u64| pool["svc_reps"].as_array().is_some_and(|all| all.contains(&(*rank).into()));
        ranks.sort_by_key(|rank| (pool["svc_ldr"] == *rank, is_replica(rank)));
        ranks
    }
}

impl Waiting for Site {
    fn diagnosis(&self) -> String {
        self.query().to_string()
    }
}

fn content(file: usize) -> Vec<u8> {
    (0..file * 100_003 + 1).map(|at| ((at * (file + 7)) >> 5) as u8).collect()
}

/// Aim: two ranks that die at once under `rd_fac` 2 are rebuilt without a command, so that two more may go; the first comes back while
/// the others stay away; every tool tells the state; and the pool can be destroyed with ranks down.
#[test]
fn losses_up_to_the_factor() {
    let site = Site::start(7);
    site.store("safe", 2);
    site.run("healing classes safe");
    assert_eq!(site.run("healing rebuild"), "1 0\n", "DRS_NOT_STARTED");
    let lost = site.ranks_to_lose(7);
    site.run(&format!("dmg system stop --force --ranks {},{}", lost[0], lost[1]));
    site.wait_for_rebuild(5);
    let status = site.run("healing rebuild");
    assert!(status.starts_with("2 ") && status != "2 0\n", "not DRS_COMPLETED with a version: {status}");
    for command in ["dmg pool query dev", "dmg pool list"] {
        assert!(site.run(command).contains("TargetsExcluded"), "{command}");
    }

    for rank in &lost[2..4] {
        site.run(&format!("dmg pool exclude dev --ranks {rank}"));
    }
    site.wait_for_rebuild(3);
    site.check("safe");
    site.run(&format!("dmg system start --ranks {}", lost[0]));
    site.wait_for_rebuild(4);
    site.check("safe");
    let log = std::fs::read_to_string(site.system.dir().join("log/server.log")).expect("the log");
    for words in ["pool_rebuild_started", "pool_rebuild_finished", "exclusion of rank", "reintegration of rank"] {
        assert!(log.contains(words), "the server's log lacks {words:?}");
    }

    site.run("dmg pool destroy dev --recursive --force");
    site.run(&format!("dmg pool create dev --scm-size 64M --ranks {}", lost[6]));
}

/// Aim: a container that loses more than its factor is unclean, also for handles that are open, while another one heals. It stays so
/// when the ranks are back, and has all its data once it is set healthy.
#[test]
fn losses_beyond_the_factor() {
    let site = Site::start(5);
    site.store("safe", 2);
    site.store("weak", 1);
    let mut holder = site.system.command(&site.program);
    let mut holder =
        holder.args(["hold", "weak"]).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("it runs");
    let (mut input, mut answers) =
        (holder.stdin.take().expect("piped"), BufReader::new(holder.stdout.take().expect("piped")).lines());
    assert_eq!(answers.next().expect("a line").expect("text"), "0");
    let mut fetch = || {
        writeln!(input).expect("written");
        answers.next().expect("a line").expect("text")
    };

    let lost = site.ranks_to_lose(5);
    let ranks = format!("--ranks {},{}", lost[0], lost[1]);
    site.run(&format!("dmg pool exclude dev {ranks}"));
    site.wait_for_rebuild(3);
    site.check("safe");
    assert_eq!(fetch(), "-2031");
    let read =
        format!("daos filesystem copy --src daos://dev/weak/files --dst {}", site.system.dir().join("weak").display());
    let is_refused = || {
        let (said, succeeded) = site.attempt(&read);
        !succeeded && said.contains("status:healthy")
    };
    assert!(is_refused(), "{:?}", site.attempt(&read));

    site.run(&format!("dmg pool reintegrate dev {ranks}"));
    site.wait_for_rebuild(5);
    assert!(is_refused());
    site.run("daos container set-prop dev weak status:healthy");
    site.wait_for("the open handle works again", || fetch() == "0");
    site.check("weak");
    site.check("safe");
    drop(input);
    assert!(holder.wait().expect("a child").success());
}

/// Aim: a pool grows by a rank while another is dead.
#[test]
fn extension_with_a_dead_rank() {
    let site = Site::start(5);
    site.run("dmg pool destroy dev --recursive --force");
    let said = site.run("dmg pool create dev --scm-size 128M --ranks 0-3");
    assert!(said.contains("Survives"), "{said}");
    site.store("safe", 1);
    site.run(&format!("dmg system stop --force --ranks {}", site.ranks_to_lose(4)[0]));
    site.wait_for("the rank is out", || site.query()["active_targets"] == 3);
    site.run("dmg pool extend dev --ranks 4");
    site.wait_for_rebuild(4);
    site.check("safe");
}
