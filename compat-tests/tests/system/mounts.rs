//! What dfuse can mount, and what the interception libraries make of each kind of mount, and of none.

use crate::dfuse::{Mount, there_is_fuse, wait_until};
use crate::harness::{System, stage, text};
use crate::pil4dfs::preloaded;
use crate::tools::ask;
use std::fs;
use std::process::Command;

const LIBRARIES: [&str; 2] = ["libioil.so", "libpil4dfs.so"];

fn mount(system: &System, name: &str, arguments: &[&str]) -> Mount {
    fs::create_dir(system.dir().join(name)).expect("a directory");
    Mount::at(system, system.dir().join(name), arguments)
}

/// A shell in the system's directory, with a library that takes in every program.
fn shell(system: &System, library: &str) -> Command {
    let mut command = system.command("bash");
    command.env("LD_PRELOAD", stage().join("lib").join(library)).env("D_IL_NO_BYPASS", "1").current_dir(system.dir());
    command
}

/// What a script prints: stdout, stderr.
fn run(mut shell: Command, script: &str) -> (String, String) {
    let output = shell.env("LC_ALL", "C").args(["-c", script]).output().expect("it runs");
    (text(&output.stdout), text(&output.stderr))
}

fn names(directory: impl AsRef<std::path::Path>) -> Vec<String> {
    let entries = fs::read_dir(directory).expect("a directory");
    let mut names: Vec<_> =
        entries.map(|entry| entry.expect("an entry").file_name().to_string_lossy().into_owned()).collect();
    names.sort();
    names
}

/// Aim: without a container a mount shows the pool's containers, and without a pool the pools, as they come and go; its type is
/// `fuse.daos`, also when root has made it.
#[test]
fn pools_and_containers() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&[]);
    let (all, pool) = (mount(&system, "all", &[]), mount(&system, "pool", &["--pool", "dev"]));
    let table = fs::read_to_string("/proc/self/mounts").expect("the mount table");
    assert!(table.contains(&format!("{} fuse.daos ", system.dir().join("all").display())), "{table}");
    ask(&system, "daos", &["container", "create", "dev", "later", "--type", "POSIX"]);
    let uuid = fs::read_link(pool.path("later")).expect("the label").display().to_string();
    assert!(names(pool.path("")).contains(&uuid) && names(all.path("")).contains(&"dev".to_owned()));
    fs::write(all.path("dev/later/file"), "text").expect("written");
    assert_eq!(fs::read_to_string(pool.path(&uuid).join("file")).expect("read"), "text");
    for library in LIBRARIES {
        assert_eq!(run(shell(&system, library), "cat all/dev/later/file"), ("text".into(), String::new()));
    }
    assert!(fs::create_dir(pool.path("made")).is_err() && !pool.path("nothing").exists());
    ask(&system, "daos", &["container", "destroy", "dev", "later", "--force"]);
    assert!(!names(pool.path("")).contains(&uuid));
}

/// Aim: what is written below a container link lands in the linked container, from its creation on, and on other mounts; the link
/// is destroyed through the mount.
#[test]
fn container_links() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&[]);
    let (one, two) = (Mount::new(&system, "one", &[]), Mount::new(&system, "two", &[]));
    let link = one.path("project").display().to_string();
    ask(&system, "daos", &["container", "create", "dev", "inner", "--type", "POSIX", "--path", &link]);
    fs::write(one.path("project/first"), "1").expect("written");
    fs::write(two.path("project/second"), "2").expect("written");
    assert_eq!(run(shell(&system, "libioil.so"), "echo 3 >one/project/third"), Default::default());
    let inner = mount(&system, "inner", &["dev", "inner"]);
    assert_eq!(names(inner.path("")), ["first", "second", "third"]);
    assert_eq!(fs::read_to_string(inner.path("third")).expect("read"), "3\n");
    let moved = fs::rename(one.path("project/first"), one.path("first"));
    assert_eq!(moved.map_err(|error| error.raw_os_error()), Err(Some(libc::EXDEV)));
    assert_eq!(ask(&system, "daos", &["container", "query", "--path", &link])["container_label"], "inner");
    let process = inner.process();
    drop(inner);
    wait_until("the end of dfuse", || fs::read_link(format!("/proc/{process}/exe")).is_err());
    let evicted = two.path("project").display().to_string();
    ask(&system, "daos", &["filesystem", "evict", &evicted]);
    ask(&system, "daos", &["container", "destroy", "--path", &link, "--force"]);
    assert_eq!(names(one.path("")), [""; 0]);
    assert!(!ask(&system, "daos", &["container", "list", "dev"]).to_string().contains("inner"));
}

/// Aim: under either library a snapshot mount shows the snapshot, and neither it nor a read-only mount lets anything be changed.
#[test]
fn flags_of_mounts_count() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&[]);
    let (live, container) = (Mount::new(&system, "live", &[]), &system.environment["DAOS_CONT"]);
    fs::write(live.path("file"), "old").expect("written");
    ask(&system, "daos", &["container", "create-snap", "dev", container, "--snap", "before"]);
    fs::write(live.path("file"), "newer").expect("written");
    let _mounts =
        [Mount::new(&system, "snapshot", &["--snap", "before"]), Mount::new(&system, "fixed", &["--read-only"])];
    for library in LIBRARIES {
        for (name, contents) in [("snapshot", "old"), ("fixed", "newer")] {
            let (said, errors) =
                run(shell(&system, library), &format!("cd {name}; cat file; rm -f file; echo x >file; mkdir d"));
            assert_eq!((&said[..], errors.matches("Read-only file system").count()), (contents, 3), "{errors}");
        }
    }
    assert_eq!(
        (names(live.path("")), fs::read(live.path("file")).expect("read")),
        (vec!["file".to_owned()], b"newer".to_vec())
    );
}

/// Aim: libioil's variables: the report counts reads and writes that went past the kernel, also over a shared event queue, and a
/// value that makes no sense is told.
#[test]
fn variables_of_libioil() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&[]);
    let mount = Mount::new(&system, "mount", &[]);
    fs::write(mount.path("in"), [7; 3000]).expect("written");
    let copy = |variables: &str| {
        run(
            shell(&system, "libioil.so"),
            &format!("rm -f mount/out; {variables} dd if=mount/in of=mount/out bs=1000 status=none"),
        )
        .1
    };
    for variables in ["D_IL_REPORT=2", "D_IL_REPORT=2 D_IL_MAX_EQ=1"] {
        let report = copy(variables);
        assert!(report.contains("Performed 3 reads and 3 writes from 2 files"), "{report}");
        assert_eq!(report.matches("Intercepting write of size 1000").count(), 2, "{report}");
        assert_eq!(fs::read(mount.path("out")).expect("read"), [7; 3000]);
    }
    assert!(copy("D_IL_MAX_EQ=many").contains("nothing is intercepted: D_IL_MAX_EQ"));
}

/// Aim: an isolated mount lends no handles, so the libraries leave its files to the kernel if they can't open the container themselves.
#[test]
fn an_isolated_mount_lends_no_handles() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&[]);
    let [usual, _isolated] = [Mount::new(&system, "usual", &[]), Mount::new(&system, "isolated", &["--isolated"])];
    fs::write(usual.path("in"), "content").expect("written");
    ask(&system, "dmg", &["pool", "update-acl", "dev", "--entry", "A::OWNER@:"]);
    for library in LIBRARIES {
        for (mount, lends) in [("usual", true), ("isolated", false)] {
            let (read, report) = run(shell(&system, library), &format!("dd if={mount}/in status=none"));
            assert_eq!(read, "content");
            assert_eq!(report.contains("left to dfuse"), !lends, "{library} on {mount}: {report}");
        }
    }
}

/// Aim: without a mount, the working directory is left for good, a program without the library gets errors from descriptors and the
/// working directory, and what needs a mount is refused with a line that says so.
#[test]
fn without_a_mount() {
    let system = System::start_in_memory(&[]);
    let alone = |script: &str| {
        let mut shell = preloaded(&system, "bash");
        shell.current_dir(system.dir()).env("D_IL_ENFORCE_EXEC_ENV", "0");
        run(shell, script)
    };
    let left = alone("echo ours >mount/data; echo local >data; cd mount; cd ..; rm data; cat mount/data data");
    assert!(left.0 == "ours\n" && left.1.contains("data: No such file"), "{left:?}");
    for stranger in
        ["cat <mount/data", "cat /dev/stdin <mount/data", "seq 3 >mount/out", "(cd mount; LD_PRELOAD= touch x)"]
    {
        let script = if stranger.starts_with('(') { stranger.to_owned() } else { format!("LD_PRELOAD= {stranger}") };
        let (said, errors) = alone(&format!("{script} || echo failed"));
        assert!(said == "failed\n" && !errors.is_empty(), "{stranger}: {said} {errors}");
    }
    let (said, errors) = alone("flock mount/data echo locked");
    assert!(said.is_empty() && errors.contains("can't be done without a mount"), "{errors}");
    assert_eq!(names(system.dir().join("mount")), [""; 0]);
}

/// Aim: on a full pool, every file can be removed at once, and the space comes back.
#[test]
fn removal_on_a_full_pool() {
    const SCRIPT: &str = r#"cd mount
        dd if=/dev/zero of=big bs=1M 2>&1 | grep -c 'No space'
        for text in "$(printf %3000s)" ""; do while printf %s "$text" >$((++files)); do :; done; done 2>/dev/null
        rm $(seq "$((files < 22 ? files - 2 : 20))") big && echo removed
        for _ in $(seq 120); do dd if=/dev/zero of=again bs=1M count=4 2>/dev/null && echo free && break; sleep 0.5; done"#;
    let system = System::start_in_memory(&["--size", "64M"]);
    assert_eq!(
        run(preloaded(&system, "bash"), &format!("cd {}; {SCRIPT}", system.dir().display())),
        ("1\nremoved\nfree\n".into(), String::new())
    );
}
