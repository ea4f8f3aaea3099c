//! Container quotas: where writers stop, what is counted, and what users are told.

use crate::dfuse::{Mount, there_is_fuse, wait_until};
use crate::encryption::Site;
use crate::harness::{System, metrics_numbers, text};
use serde_json::Value;
use std::fs;
use std::path::PathBuf;
use std::process::Stdio;

const MIB: u64 = 1 << 20;

/// A site with the container `limited`.
struct Limited {
    site: Site,
    fill: PathBuf,
}

impl Limited {
    fn of(system: System, properties: &str) -> Limited {
        let site = Site::of(system);
        site.create("limited", properties);
        Limited { fill: site.compile("compat-tests/tests/system/quotas/fill.c"), site }
    }

    fn json(&self, line: &str) -> Value {
        serde_json::from_str::<Value>(&self.site.said(line)).expect("JSON")["response"].take()
    }

    /// Bytes and objects.
    fn used(&self) -> [u64; 2] {
        let found = self.json("daos -j container query dev limited");
        ["used_bytes", "used_objects"].map(|name| found[name].as_u64().unwrap_or_else(|| panic!("{name}: {found}")))
    }

    fn aggregate(&self) {
        self.site.run(&self.fill, "limited", &[]);
    }

    /// Runs writers at the same time, each until it is refused; the bytes that all have written.
    fn fill(&self, names: &[&str]) -> u64 {
        let start = |name: &&str| {
            let mut command = self.site.system.command(&self.fill);
            command
                .arg(name)
                .env("DAOS_CONT", "limited")
                .stdout(Stdio::piped())
                .stderr(Stdio::piped())
                .spawn()
                .expect("it runs")
        };
        let writers: Vec<_> = names.iter().map(start).collect();
        let written = writers.into_iter().map(|writer| {
            let output = writer.wait_with_output().expect("it ends");
            assert!(output.status.success(), "{}", text(&output.stderr));
            let said = text(&output.stdout);
            said.lines().find_map(|line| line.strip_prefix("written ")?.parse::<u64>().ok()).expect("a count")
        });
        written.sum()
    }

    /// The sum of a counter over all targets.
    fn metric(&self, name: &str) -> u64 {
        let system = &self.site.system;
        let show = |number: String| text(&system.tool("daos_metrics", &["-S", &number, "-C", "-p", "pool"]).stdout);
        let all: String = metrics_numbers(system).into_iter().map(show).collect();
        let lines = all.lines().filter(|line| line.contains(&format!("/quota/{name}_total/")));
        lines.map(|line| line.rsplit(',').next().and_then(|value| value.parse::<u64>().ok()).expect("a number")).sum()
    }

    fn mount(&self) -> Mount {
        let directory = self.site.system.dir().join("mount");
        fs::create_dir(&directory).expect("made");
        Mount::at(&self.site.system, directory, &["dev", "limited", "--disable-caching"])
    }
}

/// Aim: four writers on six targets stop between the limit and its stated overshoot, with few messages to the pool service. The usage is
/// that of what they wrote, the same after a rebuild and after a restart, and what it was at first once their files are removed.
#[test]
fn writers_stop_and_usage_is_exact() {
    const LIMIT: u64 = 120 * MIB;
    let system = System::start_in_memory(&["--engines", "3", "--targets", "2", "--size", "1G"]);
    let limited = Limited::of(system, &format!("rd_fac:1,rd_lvl:rank,quota_bytes:{LIMIT},quota_objects:1000"));
    let site = &limited.site;
    site.said("daos filesystem set-attr dev limited --dfs-path / --oclass RP_2GX");
    limited.aggregate();
    let empty = limited.used();

    let written = limited.fill(&["a", "b", "c", "d"]);
    limited.aggregate();
    let full = limited.used();
    println!("limit {LIMIT}, used {full:?}, written {written}, {} claims", limited.metric("claims"));
    assert!((LIMIT - MIB..=LIMIT + LIMIT / 20).contains(&full[0]), "{full:?}");
    assert!((2 * written..2 * written + written / 100).contains(&(full[0] - empty[0])), "{full:?} for {written} bytes");
    assert_eq!(full[1], empty[1] + 4);
    assert!(limited.metric("refusals") >= 4 && limited.metric("claims") < (written >> 16) / 2);

    for change in ["exclude", "reintegrate"] {
        site.said(&format!("dmg pool {change} dev --ranks 2"));
        wait_until("the rebuild", || limited.json("dmg -j pool query dev")["rebuild"]["state"] == "done");
        wait_until(&format!("the usage is {full:?} after {change}"), || limited.used() == full);
    }
    site.said("dmg system stop; dmg system start");
    assert_eq!(limited.used(), full, "after a restart");

    if there_is_fuse() {
        let mount = limited.mount();
        ["a", "b", "c", "d"].iter().for_each(|name| fs::remove_file(mount.path(name)).expect("removal always works"));
        limited.aggregate();
        assert_eq!(limited.used(), empty);
    }
}

/// Aim: a new leader of the pool service, which has no records, holds writers to the quota as the old one did.
#[test]
fn a_new_leader_keeps_the_quota() {
    const LIMIT: u64 = 80 * MIB;
    let system = System::start_in_memory(&["--engines", "4", "--targets", "1", "--size", "1G"]);
    let limited = Limited::of(system, &format!("rd_fac:1,rd_lvl:rank,quota_objects:1000,quota_bytes:{}", LIMIT / 2));
    let (site, pool) = (&limited.site, || limited.json("dmg -j pool query dev"));
    site.said("daos filesystem set-attr dev limited --dfs-path / --oclass RP_2GX");
    limited.fill(&["a", "b"]);
    site.said(&format!("daos container set-prop dev limited quota_bytes:{LIMIT}"));

    let leader = pool()["svc_ldr"].clone();
    site.said(&format!("dmg system stop --force --ranks {leader}; dmg pool exclude dev --ranks {leader}"));
    wait_until("the rebuild", || pool()["rebuild"]["state"] == "done");
    assert_ne!(pool()["svc_ldr"], leader);
    limited.fill(&["c", "d"]);
    limited.aggregate();
    let used = limited.used();
    assert!((LIMIT - MIB..=LIMIT + LIMIT / 20).contains(&used[0]), "{used:?}");
}

/// Aim: on a mount, `df` shows both quotas; each gives EDQUOT; what is removed can be used again at once, unless a snapshot holds it;
/// a quota that is set, lowered or lifted counts for handles that are open.
#[test]
fn quotas_on_a_mount() {
    if !there_is_fuse() {
        return;
    }
    let limited = Limited::of(System::start_in_memory(&["--targets", "2"]), "rd_fac:0");
    let (site, mount) = (&limited.site, limited.mount());
    let write = |name: &str, bytes: u64| {
        fs::write(mount.path(name), vec![1; bytes as usize]).map_err(|error| error.raw_os_error())
    };
    let (set, exceeded) =
        (|text: &str| site.said(&format!("daos container set-prop dev limited {text}")), Err(Some(libc::EDQUOT)));
    assert_eq!(write("before", 8 * MIB), Ok(()));
    set("quota_bytes:20MiB,quota_objects:40");
    let df = site.said("df -B1M --output=size,used,itotal,iused mount | tail -1");
    assert_eq!(df.split_whitespace().collect::<Vec<_>>(), ["20", "9", "40", &limited.used()[1].to_string()]);

    assert_eq!(write("large", 16 * MIB), exceeded);
    fs::remove_file(mount.path("large")).expect("removed");
    assert_eq!(write("fits", 10 * MIB), Ok(()));
    site.said("daos container create-snap dev limited --snap kept");
    fs::remove_file(mount.path("fits")).expect("removed");
    assert_eq!(write("again", 10 * MIB), exceeded);
    site.said("daos container destroy-snap dev limited --snap kept");
    assert_eq!(write("again", 10 * MIB), Ok(()));

    let made = (0..100).take_while(|number| write(&format!("empty{number}"), 0).is_ok()).count();
    assert_eq!(write("one more", 0), exceeded);
    assert!((40..=40 + 2 * 8).contains(&limited.used()[1]), "{made} files, {:?}", limited.used());
    let refusal = site.refusal("echo > file; daos filesystem copy -s file -d daos://dev/limited");
    assert!(refusal.contains("of its 40 objects (quota_objects)"), "{refusal}");

    set("quota_bytes:1");
    assert_eq!(write("before", 1), exceeded, "far above the quota, truncating works and writing doesn't");
    assert_eq!(fs::metadata(mount.path("before")).expect("there").len(), 0);
    fs::rename(mount.path("empty0"), mount.path("renamed")).expect("renamed");
    site.said("rm mount/*");
    set("quota_bytes:0,quota_objects:0");
    assert_eq!(write("free", 24 * MIB), Ok(()));
}

/// Aim: an owner without the pool's right to delete containers can set and lower a quota, but not raise or lift it.
#[test]
fn owners_can_be_held_to_a_quota() {
    let limited = Limited::of(System::start_in_memory(&[]), "quota_bytes:1GiB");
    let (site, set) = (&limited.site, |text: &str| format!("daos container set-prop dev limited {text}"));
    site.said(&set("quota_bytes:2GiB"));
    site.said("echo A::OWNER@:ct > acl; dmg pool overwrite-acl dev --acl-file acl");
    site.said(&set("quota_bytes:1GiB,quota_objects:10"));
    for raised in ["quota_bytes:2GiB", "quota_bytes:0", "quota_objects:11"] {
        assert!(site.refusal(&set(raised)).contains("the right d"), "{raised}");
    }
    assert_eq!(limited.json("daos -j container query dev limited")["quota_bytes"], 1 << 30);
}
