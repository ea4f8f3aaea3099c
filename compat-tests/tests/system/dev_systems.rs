//! `daos_server dev` on hosts, and for users, that aren't set up like ours.

use crate::harness::{System, is_root, stage, text};
use daos_launcher::{Daemon, Directory, mount_tmpfs};
use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;
use std::process::Command;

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
        run(&mut command, &format!("copy() {{ daos filesystem copy --src $1 --dst $2; }}\n{script}"))
    };
    start(
        "head -c 20M /dev/urandom >file
        copy file daos://dev/dev/first
        cat /dev/zero >memory/other || truncate --size=-1M memory/other
        if copy file daos://dev/dev/second 2>said; then exit 1; fi
        grep -iE 'space|full' said
        copy daos://dev/dev/first back; cmp file back
        if grep 'ended unasked' memory/system/log/server.log; then exit 1; fi",
    );
    start(
        "copy daos://dev/dev/first again; cmp file again
        rm memory/other
        copy file daos://dev/dev/third; copy daos://dev/dev/third last; cmp file last",
    );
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
