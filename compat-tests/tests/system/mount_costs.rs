//! What everyday commands on a mount cost in RPCs, those between engines and those for leases included.

use crate::dfuse::{Mount, there_is_fuse};
use crate::harness::{System, metrics_numbers, stage, text};
use crate::mount_leases::QUIET;
use crate::tools::ask;
use daos_compat_tests::requests::Engines;
use std::fs;
use std::path::Path;

const DIRECTORIES: usize = 10;
const FILES_PER_DIRECTORY: usize = 100;
const FILE_BYTES: usize = 3901;

/// Whether a step has a new mount, which has cached nothing.
#[derive(PartialEq)]
enum Start {
    Cold,
    Warm,
}

/// Commands in the mount, and their most RPCs for each file. Git's own directory is on the mount, too.
const STEPS: [(Start, &str, Option<f64>); 8] = [
    (Start::Cold, "tar xf ../tree.tar", Some(12.0)),
    (Start::Cold, "ls -lR tree", Some(0.2)),
    (Start::Cold, "grep -rc value tree", Some(1.5)),
    (Start::Warm, "sleep 2; grep -rc value tree", Some(0.2)),
    (Start::Warm, "tar xf ../git.tar && cd tree && git status", None),
    (Start::Cold, "cd tree && test -z \"$(git status -s || echo failed)\"", Some(0.3)),
    (Start::Cold, "cd tree && python3 -B -m everything", Some(2.0)),
    (Start::Cold, "rm -r tree/package*", Some(3.0)),
];

/// Python packages, and a module that imports all of them.
fn make_tree(system: &System) {
    let (tree, mut imports) = (system.dir().join("tree"), String::new());
    for directory in 0..DIRECTORIES {
        fs::create_dir_all(tree.join(format!("package{directory}"))).expect("a directory");
        for file in 0..FILES_PER_DIRECTORY {
            let source = format!("{:#<width$}\n", format!("value = {directory} + {file} "), width = FILE_BYTES - 1);
            fs::write(tree.join(format!("package{directory}/module{file}.py")), source).expect("written");
            imports += &format!("import package{directory}.module{file}\n");
        }
    }
    fs::write(tree.join("everything.py"), imports).expect("written");
    let commit = "git -c user.name=test -c user.email=test@localhost commit -qm first";
    let repository = format!("cd tree && git init -q && git add . && {commit} && git gc -q");
    run(system, system.dir(), &format!("tar cf tree.tar tree && ({repository}) && tar cf git.tar tree/.git"));
}

fn run(system: &System, directory: &Path, script: &str) {
    let mut shell = system.command("sh");
    let output = shell.args(["-c", script]).current_dir(directory).env("GIT_CONFIG_GLOBAL", "/dev/null").output();
    let output = output.expect("it runs");
    assert!(output.status.success(), "{script}: {}", text(&output.stderr));
}

fn counts_hold(targets: &str) {
    let system = System::start_in_memory(&["--engines", "3", "--targets", targets, "--size", "768M"]);
    ask(
        &system,
        "daos",
        &["container", "create", "dev", "work", "--type", "POSIX", "--properties", "rd_fac:1,rd_lvl:rank"],
    );
    make_tree(&system);
    let (numbers, point) = (metrics_numbers(&system), system.dir().join("mount"));
    let engines = Engines { numbers: &numbers, daos_metrics: &|| system.command("daos_metrics") };
    fs::create_dir(&point).expect("a directory");
    let (mut mount, mut too_dear) = (None, Vec::new());
    for (start, script, limit) in STEPS {
        if start == Start::Cold {
            mount.take().into_iter().for_each(Mount::end);
            // What the last mount has just written would get no lease.
            std::thread::sleep(QUIET);
            mount = Some(Mount::at(&system, point.clone(), &["dev", "work"]));
        }
        let requests = engines.during(|| run(&system, &point, script));
        let each = requests.iter().sum::<u64>() as f64 / (DIRECTORIES * FILES_PER_DIRECTORY) as f64;
        println!("{} targets, {script}: {each}", requests.len());
        too_dear.extend(limit.filter(|limit| each > *limit).map(|_| (script, each)));
    }
    assert_eq!(too_dear, []);
}

/// Aim: everyday commands take few RPCs for each small file, and no more on 48 targets than on 3 (`make soak`).
#[test]
fn everyday_commands() {
    if there_is_fuse() {
        daos_seeds::short_or_long(&["16"][..], &["1", "16"]).iter().copied().for_each(counts_hold);
    }
}

/// Aim: `tar x` takes no more RPCs under libpil4dfs than on the plain mount.
#[test]
fn interception_adds_no_rpcs() {
    const FILES: u64 = 200;
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&["--targets", "1"]);
    let files = format!("head -c {} /dev/zero | split -b {FILE_BYTES} - tree/", FILES * FILE_BYTES as u64);
    run(&system, system.dir(), &format!("mkdir tree && {files} && tar cf tree.tar tree"));
    let mount = Mount::new(&system, "mount", &[]);
    let engines = Engines { numbers: &metrics_numbers(&system), daos_metrics: &|| system.command("daos_metrics") };
    let preload = format!("D_IL_NO_BYPASS=1 LD_PRELOAD='{}'", stage().join("lib/libpil4dfs.so").display());
    let [plain, intercepted] = [("plain", ""), ("intercepted", &preload)].map(|(directory, variables)| {
        let script = format!("mkdir {directory} && {variables} tar xf ../tree.tar -C {directory}");
        engines.during(|| run(&system, &mount.path(""), &script)).iter().sum::<u64>()
    });
    println!("{intercepted} RPCs, and {plain} without interception");
    // Renewals of leases go by time.
    assert!(intercepted <= plain + FILES / 5);
    run(&system, &mount.path(""), "diff -r ../tree intercepted/tree");
}

/// Aim: with write-back, `tar x` takes 1.7 commits for each file, directories included, and `rm -r` 0.3 for each entry.
#[test]
fn write_back_batches_commits() {
    const SMALL_DIRECTORIES: usize = 40;
    const FILES: usize = SMALL_DIRECTORIES * 8;
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&["--engines", "3", "--targets", "1", "--size", "128M"]);
    ask(&system, "daos", &["container", "create", "dev", "work", "--type=POSIX", "--properties=rd_fac:1,rd_lvl:rank"]);
    let fill =
        format!("mkdir -p tree/$n && seq $n 9999 | head -c {} | split -b {FILE_BYTES} - tree/$n/", 8 * FILE_BYTES);
    run(
        &system,
        system.dir(),
        &format!(
            "for n in $(seq {SMALL_DIRECTORIES}); do {fill}; done; tar cf tree.tar --mtime=@9 tree && mkdir mount"
        ),
    );
    let mount = Mount::at(&system, system.path("mount"), &["--enable-wb-cache", "dev", "work"]);
    let engines = Engines { numbers: &metrics_numbers(&system), daos_metrics: &|| system.command("daos_metrics") };
    let commits = |script| engines.commits_during(|| run(&system, &mount.path(""), script)).iter().sum::<u64>() as f64;
    let per_file = commits("tar xf ../tree.tar && sync .") / FILES as f64;
    run(&system, &mount.path(""), "tar df ../tree.tar && test -z \"$(find tree -newermt @9)\"");
    let per_entry = commits("rm -r tree && sync .") / (FILES + SMALL_DIRECTORIES) as f64;
    println!("{per_file} commits for each file, and {per_entry} for each removal");
    assert!(per_file <= 1.7 && per_entry <= 0.3);
    assert!(!mount.path("tree").exists());
}

/// Aim: to publish a file by `link` and `unlink`, as git does, takes their two commits and reads nothing back.
#[test]
fn link_and_unlink_read_nothing_back() {
    const FILES: u64 = 100;
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&["--targets", "1"]);
    let mount = Mount::new(&system, "mount", &[]);
    let engines = Engines { numbers: &metrics_numbers(&system), daos_metrics: &|| system.command("daos_metrics") };
    let requests = |directory: &str, publish: fn(&Path, &Path)| {
        fs::create_dir(mount.path(directory)).expect("a directory");
        let store = |number| {
            let [draft, name] = ["draft", "file"].map(|name| mount.path(&format!("{directory}/{name}{number}")));
            fs::write(&draft, "contents").expect("a file");
            publish(&draft, &name);
        };
        engines.during(|| (0..FILES).for_each(store)).iter().sum::<u64>()
    };
    let renamed = requests("renamed", |draft, name| fs::rename(draft, name).expect("a rename"));
    let linked = requests("linked", |draft, name| {
        fs::hard_link(draft, name).and_then(|()| fs::remove_file(draft)).expect("a link and an unlink")
    });
    println!("{linked} RPCs with links, and {renamed} with renames");
    assert!(linked <= renamed + 3 * FILES / 2);
    assert_eq!(fs::read_to_string(mount.path("linked/file0")).expect("a read"), "contents");
}
