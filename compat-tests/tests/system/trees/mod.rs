//! Whole process trees on a container, against the same on a local file system: every result and errno, and the files in the end.
//!
//! Two worlds of processes get the same seeded operations in turn. In one, `box` is the container; in the other, a mount of a local
//! directory. `TREES_SEEDS` (2), `TREES_FIRST` (1) and `TREES_STEPS` (700) set the runs. `TREES_WORKER` and `TREES_LIBRARIES` name
//! another build of the worker and of the libraries (`consumers/glibc.sh`).

mod compare;
mod generate;
mod world;

use crate::dfuse::{Mount, there_is_multi_user_fuse};
use crate::harness::{System, compile, stage, text, tree};
use compare::{Comparison, Pair};
use generate::{Generator, Mix};
use rand::SeedableRng;
use rand::rngs::StdRng;
use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::os::unix::process::CommandExt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::process::Command;
use world::World;

/// The user and group `nobody`.
const NOBODY: u32 = 65_534;

/// How the workers reach the container.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Setup {
    Dfuse,
    /// A library over a mount.
    Preloaded(&'static str),
    /// libpil4dfs without a mount.
    Standalone,
    /// Two mounts with this option, on a redundant container. A second tree of processes has it by libdfs: libpil4dfs without a mount.
    TwoMounts(&'static str),
    /// Two that cache for fixed times, as they do where there are no leases.
    WithoutLeases,
}

/// A system, and the programs where every user can run them.
struct Bench {
    system: System,
    directory: tempfile::TempDir,
    worker: String,
}

/// A local directory, mounted elsewhere until this drops.
struct Bound(PathBuf);

impl Drop for Bound {
    fn drop(&mut self) {
        let _ = rustix::mount::unmount(&self.0, rustix::mount::UnmountFlags::DETACH);
    }
}

impl Bench {
    fn new(setup: Setup) -> Bench {
        let engines = if matches!(setup, Setup::TwoMounts(_)) { "3" } else { "1" };
        let system = System::start_in_memory(&["--size", "512M", "--engines", engines]);
        let directory = tempfile::Builder::new().prefix("trees").tempdir_in("/tmp").expect("a directory");
        for path in [directory.path(), system.dir(), Path::new(&system.environment["DAOS_AGENT_DRPC_DIR"])] {
            fs::set_permissions(path, Permissions::from_mode(0o755)).expect("permissions");
        }
        let libraries = std::env::var_os("TREES_LIBRARIES").map_or(stage().join("lib"), PathBuf::from);
        for entry in fs::read_dir(libraries).expect("the libraries").flatten() {
            let (from, to) = (entry.path().canonicalize().expect("a file"), directory.path().join(entry.file_name()));
            if entry.file_name().to_string_lossy().contains(".so") && fs::hard_link(&from, &to).is_err() {
                fs::copy(from, to).expect("a copy");
            }
        }
        let compiled =
            || compile(&tree().join("compat-tests/c/trees/worker.c"), &[], directory.path()).display().to_string();
        let bench = Bench { worker: std::env::var("TREES_WORKER").unwrap_or_else(|_| compiled()), system, directory };
        bench.tool("dmg", &["pool", "update-acl", "dev", "-e", "A::nobody@:rw"]);
        bench
    }

    fn tool(&self, name: &str, arguments: &[&str]) {
        let output = self.system.tool(name, arguments);
        assert!(output.status.success(), "{name} {arguments:?}: {}{}", text(&output.stdout), text(&output.stderr));
    }

    fn mount(&self, point: PathBuf, container: &str, options: &[&str]) -> Mount {
        Mount::at(&self.system, point, &[&["dev", container, "--multi-user"], options].concat())
    }

    fn shell(&self, user: u32) -> Command {
        let mut shell = self.system.command("/bin/sh");
        shell.uid(user).gid(user).env("TREES_WORKER", &self.worker).env("LD_LIBRARY_PATH", self.directory.path());
        shell.env("PATH", "/usr/bin:/bin").env("D_IL_NO_BYPASS", "1").env("D_IL_ENFORCE_EXEC_ENV", "0");
        shell
    }

    fn run(&self, setup: Setup, user: u32, seed: u64) {
        let name = format!("run-{user}-{seed}");
        let properties = match setup {
            Setup::TwoMounts(_) => "rd_fac:1,rd_lvl:rank",
            Setup::WithoutLeases => "compression:lz4",
            _ => "rd_fac:0",
        };
        self.tool("daos", &["container", "create", "dev", &name, "--type", "POSIX", "--properties", properties]);
        self.tool("daos", &["container", "update-acl", "dev", &name, "-e", "A::nobody@:rwdtTa"]);
        let run = self.directory.path().join(&name);
        // Names of one length: symlinks hold them.
        let (local, daos, plain, check) = (run.join("ext4"), run.join("daos"), run.join("plain"), run.join("check"));
        let (local_beside, daos_beside) = (run.join("ext4-beside"), run.join("daos-beside"));
        let below =
            [&local, &daos, &local_beside, &daos_beside].map(|top| ["box", "twin", "local"].map(|name| top.join(name)));
        below.iter().flatten().chain([&plain, &check]).for_each(|path| fs::create_dir_all(path).expect("a directory"));
        let _check = self.mount(check.clone(), &name, &["--disable-caching"]);
        for path in [&plain, &check, &local.join("local"), &daos.join("local")] {
            fs::set_permissions(path, Permissions::from_mode(0o777)).expect("permissions");
        }
        let _bound = [local.join("box"), local.join("twin"), local_beside.join("box")].map(|point| {
            rustix::mount::mount_bind(&plain, &point).expect("root can mount");
            Bound(point)
        });
        let options: &[&str] = if let Setup::TwoMounts(option) = setup { &[option] } else { &[] };
        let (mut shell, twin) = (self.shell(user), matches!(setup, Setup::TwoMounts(_) | Setup::WithoutLeases));
        let library = |name: &str| self.directory.path().join(name).display().to_string();
        let libraries = match setup {
            Setup::Preloaded(name) => vec![library(name), library(name), "-".to_owned()],
            Setup::Standalone => vec![library("libpil4dfs.so")],
            _ => vec!["-".to_owned()],
        };
        shell.envs(libraries.first().filter(|first| *first != "-").map(|first| ("LD_PRELOAD", first)));
        let mut mounts = Vec::new();
        if setup == Setup::Standalone {
            without_mount(&mut shell, &daos, &name);
        } else {
            mounts.push(self.mount(daos.join("box"), &name, options));
            mounts.extend(twin.then(|| self.mount(daos.join("twin"), &name, options)));
        }
        let (locks, whole_files) = (setup != Setup::Standalone, setup == Setup::WithoutLeases);
        let mix = Mix { locks, mappings: !twin, stores: seed % 2 == 1, twin, whole_files };
        let generator = Generator { random: StdRng::seed_from_u64(seed), mix, libraries };
        let (reference, subject) = (World::start(&local, self.shell(user)), World::start(&daos, shell));
        let mut pairs = vec![Pair { reference, subject, setup, generator }];
        if let Setup::TwoMounts(_) = setup {
            let (mut shell, libraries) = (self.shell(user), vec![library("libpil4dfs.so")]);
            without_mount(shell.env("LD_PRELOAD", &libraries[0]), &daos_beside, &name);
            pairs.push(Pair {
                reference: World::start(&local_beside, self.shell(user)),
                subject: World::start(&daos_beside, shell),
                setup: Setup::Standalone,
                generator: Generator {
                    random: StdRng::seed_from_u64(!seed),
                    mix: Mix { locks: false, ..mix },
                    libraries,
                },
            });
        }
        let title = format!("{setup:?}, user {user}, seed {seed}");
        Comparison { pairs, title: title.clone(), history: Vec::new() }.play();
        let hidden = fs::read_dir(daos.join("box")).expect("a directory").count();
        assert!(setup != Setup::Standalone || hidden == 0, "{title}: files went to the directory itself");
        assert_eq!(files(&check, &daos), files(&plain, &local), "{title}: the container in the end");
        assert_eq!(
            files(&daos.join("local"), &daos),
            files(&local.join("local"), &local),
            "{title}: local files in the end"
        );
    }
}

/// Has libpil4dfs serve `box` of the world at `top` from a container.
fn without_mount(shell: &mut Command, top: &Path, container: &str) {
    shell.env("D_IL_MOUNT_POINT", top.join("box")).env("D_IL_POOL", "dev").env("D_IL_CONTAINER", container);
}

/// Everything below a directory of the world at `top`, by path.
fn files(directory: &Path, top: &Path) -> BTreeMap<PathBuf, String> {
    let mut all = BTreeMap::new();
    for entry in fs::read_dir(directory).expect("a directory").map(|entry| entry.expect("an entry")) {
        let (path, found) = (entry.path(), entry.metadata().expect("its attributes"));
        let contents = if found.is_dir() {
            all.extend(
                files(&path, top).into_iter().map(|(below, what)| (Path::new(&entry.file_name()).join(below), what)),
            );
            String::new()
        } else if found.is_symlink() {
            fs::read_link(&path).expect("a symlink").to_string_lossy().replace(&*top.to_string_lossy(), "$")
        } else {
            let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one(fs::read(&path).expect("a file"));
            format!("{} links, {} bytes, hash {hash:x}", found.nlink(), found.len())
        };
        // Older times were set by hand.
        let time = (found.mtime() < 1_500_000_000).then(|| (found.mtime(), found.mtime_nsec()));
        all.insert(
            entry.file_name().into(),
            format!("{:o} {}:{} {time:?} {contents}", found.mode(), found.uid(), found.gid()),
        );
    }
    all
}

fn setting(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |value| value.parse().expect("a number"))
}

fn compare(setup: Setup) {
    if there_is_multi_user_fuse() {
        let (bench, first) = (Bench::new(setup), setting("TREES_FIRST", 1));
        let runs = (first..first + setting("TREES_SEEDS", 1)).flat_map(|seed| [(0, seed), (NOBODY, seed + 1000)]);
        // All run, so that one long run shows every fault that it can.
        let fails =
            |&(user, seed): &(u32, u64)| catch_unwind(AssertUnwindSafe(|| bench.run(setup, user, seed))).is_err();
        let failed: Vec<u64> = runs.filter(fails).map(|(_, seed)| seed).collect();
        assert!(failed.is_empty(), "these seeds have failed: {failed:?}");
    }
}

/// Aim: processes on a dfuse mount can't tell it from a local file system.
#[test]
fn on_dfuse() {
    compare(Setup::Dfuse);
}

/// Aim: nor can they when some of them have libioil.
#[test]
fn with_libioil() {
    compare(Setup::Preloaded("libioil.so"));
}

/// Aim: nor when some have libpil4dfs.
#[test]
fn with_libpil4dfs() {
    compare(Setup::Preloaded("libpil4dfs.so"));
}

/// Aim: nor with libpil4dfs and no mount, locks aside; a program without the library gets the truth or an error.
#[test]
fn with_libpil4dfs_alone() {
    compare(Setup::Standalone);
}

/// Aim: two mounts that cache nothing and a libdfs client are one file system, and the mounts have one set of locks.
#[test]
fn on_two_mounts() {
    compare(Setup::TwoMounts("--disable-caching"));
}

/// Aim: so it is if the mounts cache under leases.
#[test]
fn on_two_caching_mounts() {
    compare(Setup::TwoMounts("--enable-caching"));
}

/// Aim: and if they gather writes.
#[test]
fn on_two_mounts_with_write_back() {
    compare(Setup::TwoMounts("--enable-wb-cache"));
}

/// Aim: without leases, whoever opens a file on one mount gets what was last closed or renamed on the other.
#[test]
fn on_two_mounts_without_leases() {
    compare(Setup::WithoutLeases);
}

/// Aim: what `make trees` has found stays mended: `chown(-1, -1)` drops set-id bits; a permission that another client has just given
/// counts; a `sendfile` of no bytes from a directory succeeds; `O_CREAT` doesn't follow a symlink that has a slash behind it; a removed directory
/// keeps its permissions.
#[test]
fn seeds_that_failed() {
    if there_is_multi_user_fuse() {
        let two_mounts = Setup::TwoMounts("--enable-caching");
        for (setup, user, seed) in [
            (Setup::Dfuse, 0, 11),
            (two_mounts, NOBODY, 1008),
            (Setup::Standalone, NOBODY, 1031),
            (two_mounts, 0, 32),
            (Setup::Standalone, NOBODY, 1032),
        ] {
            Bench::new(setup).run(setup, user, seed);
        }
    }
}
