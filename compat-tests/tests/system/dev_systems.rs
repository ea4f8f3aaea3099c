//! `daos_server dev` on hosts, and for users, that aren't set up like ours.

use crate::dfuse::there_is_fuse;
use crate::harness::{System, is_root, stage, text, tree};
use daos_launcher::{Daemon, Directory, mount_tmpfs};
use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::Command;

/// A shell function that prints the free space of the pool's memory tier.
const FREE_MIB: &str = r#"free_mib() {
    dmg -j pool query dev | python3 -c 'import json, sys; print(json.load(sys.stdin)["response"]["tier_stats"][0]["free"] >> 20)'
}"#;

/// `daos_server dev` from a directory of programs, without a data tier.
fn dev(bin: &Path) -> Command {
    let mut command = Command::new(bin.join("daos_server"));
    command.args(["dev", "--targets", "1", "--data-size", "0"]).env_remove("DAOS_THIN_MEMORY");
    command
}

/// Runs a shell script in the system, and returns what it prints. Each of its commands has to succeed.
fn run(dev: &mut Command, script: &str) -> String {
    let output = dev.args(["--", "bash", "-euxo", "pipefail", "-c", script]).output().expect("daos_server runs");
    assert!(output.status.success(), "{}{}", text(&output.stdout), text(&output.stderr));
    text(&output.stdout)
}

/// Aim: the command finds this server's tools, and all other programs where the shell would.
#[test]
fn the_path_hides_only_other_installations() {
    let dir = Directory::on_disk();
    let [usr, venv] = ["usr/bin", "venv/bin"].map(|name| dir.path().join(name));
    for (place, program, says) in [(&usr, "python3", "usr"), (&venv, "python3", "venv"), (&venv, "daos", "another")] {
        fs::create_dir_all(place).unwrap();
        fs::write(place.join(program), format!("#!/bin/sh\necho {says}\n")).unwrap();
        fs::set_permissions(place.join(program), fs::Permissions::from_mode(0o755)).unwrap();
    }
    fs::copy(stage().join("bin/daos_server"), usr.join("daos_server")).unwrap();
    for name in ["bin/daos", "bin/daos_agent", "bin/daos_engine", "lib"] {
        symlink(stage().join(name), dir.path().join("usr").join(name)).unwrap();
    }
    let path = format!("{}:{}:/usr/bin:/bin", venv.display(), usr.display());
    assert_eq!(
        run(dev(&usr).env("PATH", path), "python3; daos container query dev dev | grep -o POSIX"),
        "venv\nPOSIX\n"
    );
}

/// Aim: directories and names reach agent, dmg and gateway as they are, whatever they would mean in YAML.
#[test]
fn paths_and_names_stay_text() {
    let dir = Directory::in_memory();
    for (place, name) in [("a: \"b\" #c\\e\u{301}\u{7f}", "no"), ("two\nlines ' [x]", "a: #b")] {
        let mut command = dev(&stage().join("bin"));
        command.args(["--name", name, "--s3", "--pool", "1e3", "--dir"]).arg(dir.path().join(place));
        run(&mut command, "daos container query 1e3 dev; dmg pool query 1e3");
    }
    let not_text = dir.path().join(OsStr::from_bytes(b"caf\xe9"));
    let output = dev(&stage().join("bin")).arg("--dir").arg(not_text).args(["--", "true"]).output().unwrap();
    assert!(!output.status.success() && text(&output.stderr).contains("isn't UTF-8"), "{output:?}");
}

/// Aim: three engines take little memory while they are empty, and give redundancy to who asks for it.
#[test]
fn three_engines_are_small_and_three_fault_domains() {
    let system = System::start_in_memory(&["--engines", "3", "--size", "1G"]);
    let used = Command::new("du").arg("-sm").arg(system.dir()).output().unwrap();
    let used_mib: u64 = text(&used.stdout).split('\t').next().unwrap().parse().unwrap();
    assert!(used_mib < 256, "{used_mib} MiB");
    system.said("daos", &["container", "create", "dev", "safe", "--type", "POSIX", "--properties", "rd_fac:2"]);
    system.said("daos", &["container", "create", "dev", "plain", "--type", "POSIX", "--oclass", "S1"]);
}

/// Aim: when others fill the file system below a memory tier, writes fail cleanly, the rest works, and it survives a restart.
#[test]
fn a_full_file_system_costs_no_data() {
    if !is_root("it mounts a tmpfs") {
        return;
    }
    let dir = Directory::on_disk();
    let memory = dir.path().join("memory");
    fs::create_dir(&memory).unwrap();
    mount_tmpfs(&memory, "size=200M");
    let start = |script: &str| {
        let mut command = dev(&stage().join("bin"));
        command.current_dir(dir.path()).args(["--size", "128M", "--dir", "memory/system"]);
        run(&mut command, &format!("copy() {{ daos filesystem copy --src $1 --dst $2; }}\n{FREE_MIB}\n{script}"))
    };
    start(
        "head -c 20M /dev/urandom >file
        copy file daos://dev/dev/first
        cat /dev/zero >memory/other || truncate --size=-1M memory/other
        if copy file daos://dev/dev/second 2>said; then exit 1; fi
        grep -iE 'space|full' said
        test $(free_mib) -lt 16
        cat /dev/zero >memory/rest || true
        for number in $(seq 20); do dmg system set-attr full:$(printf %01000d $number); done
        rm memory/rest
        copy daos://dev/dev/first back; cmp file back
        if grep 'ended unasked' memory/system/log/server.log; then exit 1; fi",
    );
    start(
        "copy daos://dev/dev/first again; cmp file again
        rm memory/other
        copy file daos://dev/dev/third; copy daos://dev/dev/third last; cmp file last
        test $(free_mib) -gt 32",
    );
}

/// Aim: engines that together want more than their file system has leave enough of it for the next start.
#[test]
fn a_system_does_not_fill_its_own_file_system() {
    if !is_root("it mounts a tmpfs") {
        return;
    }
    let dir = Directory::on_disk();
    let memory = dir.path().join("memory");
    fs::create_dir(&memory).unwrap();
    mount_tmpfs(&memory, "size=170M");
    let mut command = dev(&stage().join("bin"));
    command.current_dir(dir.path()).args(["--engines", "2", "--size", "128M", "--dir", "memory/system"]);
    let script = "head -c 160M /dev/urandom >file
        if daos filesystem copy --src file --dst daos://dev/dev/file 2>said; then exit 1; fi
        grep 'file system of the memory tier is full' said
        head -c 8M /dev/zero >memory/other";
    run(&mut command, script);
}

/// Aim: a user of a directory service, with a domain and a group without a name, runs a system, owns what they make, and is admitted
/// by ACL entries for that name and for that group.
#[test]
fn users_of_a_directory_service() {
    let dir = Directory::in_memory();
    let gid = rustix::process::getegid().as_raw();
    let passwd = format!("ann@corp.example:x:{}:{gid}:Ann:/:/bin/sh\n", rustix::process::geteuid().as_raw());
    fs::write(dir.path().join("passwd"), passwd).unwrap();
    fs::write(dir.path().join("group"), "domain users@corp.example:x:70000:ann@corp.example\n").unwrap();
    let mut command = dev(&stage().join("bin"));
    command.arg("--s3").current_dir(dir.path()).env("LD_PRELOAD", "libnss_wrapper.so").env("GROUP", gid.to_string());
    command.env("NSS_WRAPPER_PASSWD", dir.path().join("passwd")).env("NSS_WRAPPER_GROUP", dir.path().join("group"));
    let script = r#"
        daos container get-acl dev dev | grep -x '# Owner: ann@corp.example'
        daos container set-owner dev dev --user ann@corp.example --group "$GROUP"
        dmg pool create own --scm-size 32MiB
        admits() { echo "$1" >acl; dmg pool overwrite-acl own --acl-file acl || exit; daos pool query own; }
        admits A::OWNER@:r
        admits A:G:GROUP@:r
        admits A::ann@corp.example:r
        admits "A:G:$GROUP@:r"
        admits 'A:G:domain users@corp.example:r'
        if admits A::ann@:r || admits A::ann@other.example:r; then exit 1; fi"#;
    run(&mut command, script);
}

/// Aim: an empty `TMPDIR`, an ignored SIGCHLD, and variables for the site's own DAOS and S3 do no harm.
#[test]
fn inherited_settings_do_no_harm() {
    let mut command = Command::new("bash");
    command.args(["-c", r#"trap "" CHLD; exec "$0" dev --data-size 0 "$@""#]).arg(stage().join("bin/daos_server"));
    command.arg("--s3").envs([("TMPDIR", ""), ("OFI_INTERFACE", "ib0"), ("D_PROVIDER", "ofi+verbs")]);
    command.envs(["AWS_ENDPOINT_URL_S3", "http_proxy"].map(|name| (name, "http://127.0.0.1:0")));
    run(&mut command, r#"daos container query dev dev; curl --silent "$AWS_ENDPOINT_URL_S3""#);
}

/// Aim: a first start that is refused, or killed as soon as the pool's files appear, doesn't keep the next one from coming up.
#[test]
fn a_killed_first_start_is_completed() {
    let dir = Directory::in_memory();
    let in_dir = || {
        let mut command = dev(&stage().join("bin"));
        command.arg("--dir").arg(dir.path());
        command
    };
    let refused = in_dir().args(["--size", "100T", "--", "true"]).output().unwrap();
    assert!(text(&refused.stderr).contains("--size needs"), "{refused:?}");
    let mut first = Daemon::start(&mut in_dir(), &dir.path().join("first.out"));
    let has_pool = |place| {
        fs::read_dir(dir.path().join(place)).into_iter().flatten().flatten().any(|it| it.path().join("vos-0").exists())
    };
    while !has_pool("scm/NEWBORNS") && !has_pool("scm") {
        assert_eq!(first.status(), None);
        std::thread::sleep(std::time::Duration::from_millis(1));
    }
    first.kill();
    let lock = fs::File::open(dir.path().join("scm/.engine.lock")).unwrap();
    lock.lock().and_then(|()| lock.unlock()).expect("the engine has ended");
    run(&mut in_dir(), "daos container query dev dev");
}

/// Aim: without its keys, nobody administers a secure system or attaches an agent to it. An existing system can become secure, and stays so.
#[test]
fn a_secure_system_admits_only_who_has_its_keys() {
    let dir = Directory::in_memory();
    let start = |options: &[&str], script: &str| {
        let mut command = dev(&stage().join("bin"));
        command.current_dir(dir.path()).args(["--engines", "2", "--size", "128M", "--dir", "system"]).args(options);
        run(&mut command, script)
    };
    start(
        &[],
        "echo data >file; daos filesystem copy --src file --dst daos://dev/dev/file; dmg -i pool list; chmod 755 system/run",
    );
    let script = r#"
        rm -f back; daos filesystem copy --src daos://dev/dev/file --dst back; cmp file back
        dmg pool list
        test "$(stat -c %a "$DAOS_AGENT_DRPC_DIR")" = 700
        if dmg -i pool list 2>said; then exit 1; fi
        grep 'wants certificates' said
        other=$(mktemp -d -p "$PWD")
        daos_agent -o system/daos_agent.yml -i -s "$other" start >agent.out 2>&1 &
        until test -S "$other/daos_agent.sock"; do kill -0 $!; sleep 0.05; done
        if DAOS_AGENT_DRPC_DIR=$other daos pool query dev 2>said; then exit 1; fi
        grep 'wants certificates' said"#;
    start(&["--secure", "--s3"], script);
    start(&[], script);
}

/// Aim: a mount that the command leaves is unmounted, and the writes that it has gathered are kept.
#[test]
fn mounts_end_before_the_system() {
    if !there_is_fuse() {
        return;
    }
    let dir = Directory::in_memory();
    let start = |script| run(dev(&stage().join("bin")).current_dir(dir.path()).args(["--dir", "system"]), script);
    // The writer keeps its file open, and the command ends as soon as the last write has returned.
    start(
        r#"mkdir mnt; mkfifo written; dfuse --enable-wb-cache mnt dev dev
        python3 -c 'import time
file = open("mnt/file", "ab", buffering=0)
for _ in range(500): file.write(b"kept\n")
open("written", "w").close()
time.sleep(1000)' &
        cat written"#,
    );
    start(
        "sh -c 'trap : TERM; dfuse --foreground mnt dev dev; :' & until test -e mnt/file; do kill -0 $!; sleep 0.05; done",
    );
    assert_eq!(fs::read_dir(dir.path().join("mnt")).unwrap().count(), 0);
    assert_eq!(start("dfuse mnt dev dev; cat mnt/file"), "kept\n".repeat(500));
}

/// Aim: a process that the command has detached leaves no zombie, so that a script can wait for its end.
#[test]
fn detached_processes_are_reaped() {
    let script = "pid=$(sleep 0.2 >/dev/null & echo $!); timeout 60 tail --pid=$pid -f /dev/null; echo gone";
    assert_eq!(run(&mut dev(&stage().join("bin")), script), "gone\n");
}

/// Aim: with metadata on SSD, too, the next start takes from other users what an older release has left to them.
#[test]
fn metadata_on_ssd_becomes_private() {
    let dir = Directory::in_memory();
    let start = |script: &str| {
        let mut command = Command::new(stage().join("bin/daos_server"));
        command.args(["dev", "--targets", "1", "--size", "32M", "--md-on-ssd", "--data-size", "1400M", "--dir", "."]);
        run(
            command.current_dir(dir.path()),
            &format!("find control scm data0 master_keys -type f -perm /077 ! -empty; {script}"),
        )
    };
    assert_eq!(start("chmod -R go+rX control scm data0 master_keys"), "");
    assert_eq!(start("find control -name rdb-pool -printf %f"), "rdb-pool");
}

/// Aim: the first line of the error says why an engine can't start.
#[test]
fn the_error_of_an_engine_is_shown() {
    let output = dev(&stage().join("bin")).args(["--fabric-iface", "nosuch0", "--", "true"]).output().unwrap();
    let said = text(&output.stderr);
    assert!(said.lines().next().is_some_and(|line| line.contains("no network interface nosuch0")), "{said}");
}

/// Aim: a system that its user has taken out of service comes up, so that this can be undone.
#[test]
fn a_system_out_of_service_starts() {
    let dir = Directory::in_memory();
    let start = |script| run(dev(&stage().join("bin")).arg("--dir").arg(dir.path()), script);
    start("dmg system stop; dmg check enable");
    start("dmg check disable");
    start("dmg system stop; dmg system exclude --ranks 0");
    start("dmg system clear-exclude --ranks 0");
    start("dmg pool update-acl dev --entry A::OWNER@:");
    start("dmg pool update-acl dev --entry A::OWNER@:rw");
    start("daos container query dev dev");
}

/// Aim: a copy of a system, started beside the original, has none of the original's addresses, not even for an excluded rank.
#[test]
fn a_copy_does_not_reach_its_original() {
    let dir = Directory::in_memory();
    let start = |script| {
        let mut command = dev(&stage().join("bin"));
        run(command.current_dir(dir.path()).args(["--engines", "3", "--size", "64M", "--dir", "original"]), script)
    };
    start("dmg system stop; dmg system exclude --ranks 0; cp -a original copy");
    start(
        r#"dmg -j system query >first; daos_server dev --dir copy -- dmg -j system query >second
        for file in first second; do grep -oE '127.0.0.1:[0-9]+' $file | sort -u >$file.ports; done
        test $(wc -l <second.ports) = 4
        test -z "$(comm -12 first.ports second.ports)""#,
    );
    start("dmg system stop; cp -a original later");
    let mut later = dev(&stage().join("bin"));
    let script = "if cmp original/daos_control.yml later/daos_control.yml; then exit 1; fi";
    run(later.current_dir(dir.path()).args(["--dir", "later"]), script);
}

/// Aim: tools and libraries under a copy don't take a path on the original's mount for the copy's container, although the UUIDs are equal.
/// A second agent of the original resolves it.
#[test]
fn a_copy_does_not_claim_the_mounts_of_its_original() {
    if !there_is_fuse() {
        return;
    }
    let dir = Directory::in_memory();
    let under_copy = r#"
        refused() { if "$@" 2>said; then exit 1; fi; grep 'mount of another DAOS system' said; }
        refused daos container query --path mnt
        refused daos container destroy --force --path mnt/inner
        refused daos container link dev inner --path mnt/again
        refused daos container create --type POSIX --path mnt/new
        refused daos container clone --src mnt --dst daos://dev/clone
        refused daos filesystem get-attr --path mnt/file
        refused dfuse --path mnt/inner empty
        refused /usr/bin/python3 -B -c 'import pydaos; pydaos.DCont(path="mnt/inner")'
        daos container query dev inner
        daos filesystem copy --src mnt/file --dst back; grep -x later back
        LD_PRELOAD=libioil.so dd if=mnt/file status=none | grep -x later
        LD_PRELOAD=libpil4dfs.so dd of=mnt/file conv=notrunc status=none <<<final
        daos filesystem copy --src daos://dev/dev/file --dst own; grep -x first own"#;
    // The copy is made beside the mount, so that it has the handles that dfuse lends to the interception libraries.
    let script = r#"
        mkdir mnt empty other; dfuse mnt dev dev
        daos container create dev inner --type POSIX --path mnt/inner
        echo first >mnt/file; LD_PRELOAD=libioil.so dd if=mnt/file
        pkill -STOP -P $PPID daos_engine; cp -a original copy; pkill -CONT -P $PPID daos_engine
        echo later >mnt/file
        daos_server dev --dir copy -- bash -euxo pipefail -c "$UNDER_COPY"
        grep -x final mnt/file
        daos_agent -o original/daos_agent.yml -s "$PWD/other" start >agent.out 2>&1 &
        until test -S other/daos_agent.sock; do kill -0 $!; sleep 0.05; done
        DAOS_AGENT_DRPC_DIR=$PWD/other daos container destroy --force --path mnt/inner"#;
    let mut command = dev(&stage().join("bin"));
    command.current_dir(dir.path()).env("UNDER_COPY", under_copy).env("LD_LIBRARY_PATH", stage().join("lib"));
    command.env("PYTHONPATH", tree().join("pydaos/src"));
    run(command.args(["--size", "64M", "--dir", "original"]), script);
}

/// Aim: a memory tier on a disk that was in use when its host went down is refused until the user accepts that, and so is its copy.
/// One whose system was stopped, or only killed, starts.
#[test]
fn a_power_failure_is_not_passed_over() {
    let dir = Directory::on_disk();
    let in_dir = || {
        let mut command = dev(&stage().join("bin"));
        command.args(["--size", "64M", "--dir"]).arg(dir.path());
        command
    };
    let kill = || {
        let status = in_dir().args(["--", "sh", "-c", "kill -9 $PPID"]).status().unwrap();
        assert_eq!(status.signal(), Some(9));
        let lock = fs::File::open(dir.path().join("scm/.engine.lock")).unwrap();
        lock.lock().expect("the engine has ended");
    };
    let marker = dir.path().join("scm/unflushed");
    kill();
    run(&mut in_dir(), "daos container create dev kept");
    assert!(!marker.exists());

    kill();
    let boot_id = fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap();
    fs::write(&marker, fs::read_to_string(&marker).unwrap().replace(boot_id.trim(), "an-earlier-boot")).unwrap();
    let copy = Directory::on_disk();
    assert!(Command::new("cp").arg("-aT").args([dir.path(), copy.path()]).status().unwrap().success());
    for place in [&dir, &dir, &copy] {
        let mut command = dev(&stage().join("bin"));
        let output = command.args(["--size", "64M", "--dir"]).arg(place.path()).args(["--", "true"]).output().unwrap();
        let said = text(&output.stderr);
        assert!(!output.status.success() && said.lines().next().unwrap().contains("scm/unflushed"), "{said}");
    }
    fs::remove_file(&marker).unwrap();
    run(&mut in_dir(), "daos container query dev kept");
}

/// Aim: a first start that fails doesn't fix the sizes, and a later one that fails removes nothing.
#[test]
fn a_failed_first_start_is_undone() {
    let dir = Directory::in_memory();
    let in_dir = |options: &[&str]| {
        let mut command = dev(&stage().join("bin"));
        command.arg("--dir").arg(dir.path()).args(options);
        command
    };
    let fails = || !in_dir(&["--engines", "2", "--fabric-iface", "nosuch0", "--", "true"]).status().unwrap().success();
    assert!(fails());
    run(&mut in_dir(&[]), "daos container create dev kept; test $(dmg system query -v | grep -c Joined) = 1");
    assert!(fails());
    run(&mut in_dir(&[]), "daos container query dev kept");
}

/// Aim: a dfuse that can't end after SIGTERM, because its engine doesn't take a mapped page, does after SIGKILL.
#[test]
fn a_stuck_mount_can_be_killed() {
    if !there_is_fuse() {
        return;
    }
    let dir = Directory::in_memory();
    let script = r#"
        mkdir mnt; dfuse --foreground mnt dev dev & dfuse=$!
        until mountpoint -q mnt; do kill -0 $dfuse; sleep 0.05; done
        trap 'umount -f mnt || fusermount3 -uz mnt' EXIT
        echo old >mnt/file
        coproc python3 -uc 'import mmap, os; page = mmap.mmap(os.open("mnt/file", os.O_RDWR), 1); page[0] = 1; print(); os.read(0, 1)'
        read -r <&"${COPROC[0]}"
        pkill -STOP -P $PPID daos_engine
        kill $dfuse; sleep 1; kill -9 $dfuse
        timeout 30 tail --pid $dfuse -s 0.05 -f /dev/null"#;
    run(dev(&stage().join("bin")).current_dir(dir.path()), script);
}

/// Aim: a closed terminal ends a system in order, unless it runs under `nohup`.
#[test]
fn a_hangup_ends_a_system() {
    let dir = Directory::in_memory();
    for (disposition, code) in [("--default-signal=HUP", 129), ("--ignore-signal=HUP", 0)] {
        let mut command = Command::new("env");
        command.arg(disposition).arg(stage().join("bin/daos_server")).env("TMPDIR", dir.path());
        command.args(["dev", "--data-size", "0", "--", "sh", "-c", "kill -HUP $PPID; sleep 2; dmg pool list"]);
        assert_eq!(command.output().unwrap().status.code(), Some(code));
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0);
    }
}

/// Aim: the removal of a throw-away system spares what is mounted in its directory.
#[test]
fn mounted_files_are_not_removed() {
    if !is_root("it mounts a directory") {
        return;
    }
    let dir = Directory::in_memory();
    let mut command = Command::new("unshare");
    command.arg("--mount").arg(stage().join("bin/daos_server")).args(["dev", "--data-size", "0"]);
    let script = "mkdir mine $DAOS_AGENT_DRPC_DIR/mnt; touch mine/file; mount --bind mine $DAOS_AGENT_DRPC_DIR/mnt";
    run(command.current_dir(dir.path()).env("TMPDIR", dir.path()), script);
    assert!(dir.path().join("mine/file").exists());
}
