//! Device files under real daemons: traded names, lost records, replacement, and a kernel without io_uring.

use crate::harness::{System, kill, text};
use daos_compat_tests::waiting::retry;
use rustix::fs::{CWD, RenameFlags, renameat_with};
use std::fs;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::time::Duration;

const SIZES: &str = "--targets 1 --size 64M --data-size 1400M";
const LIMIT: Duration = Duration::from_secs(90);

fn content() -> Vec<u8> {
    (0..8u32 << 20).map(|at| (at / 4099 % 251) as u8).collect()
}

/// A system with a file that is striped over all targets, without redundancy.
fn start(options: &str) -> System {
    let system = System::start(&SIZES.split(' ').chain(options.split(' ')).collect::<Vec<_>>());
    fs::write(system.dir().join("file"), content()).expect("written");
    run(&system, "daos container create dev c --type POSIX --file-oclass SX --properties rd_fac:0,cksum:crc32");
    run(&system, "daos filesystem copy --src file --dst daos://dev/c/file");
    system
}

fn try_run(system: &System, line: &str) -> Result<String, String> {
    let output = system.command("sh").args(["-c", line]).current_dir(system.dir()).output().expect("it runs");
    if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) }
}

fn run(system: &System, line: &str) -> String {
    try_run(system, line).unwrap_or_else(|said| panic!("{line}: {said}"))
}

/// Repeats a command line until it succeeds.
fn run_until_ok(system: &System, line: &str) {
    if let Err(said) = retry(LIMIT, Duration::from_millis(200), || try_run(system, line)) {
        panic!("{line}: {said}{}", run(system, "dmg storage query list-devices"));
    }
}

/// Reading may fail for a while, but never gives other bytes.
fn check(system: &System) {
    run_until_ok(system, "rm -f back; daos filesystem copy --src daos://dev/c/file --dst back");
    assert!(fs::read(system.dir().join("back")).expect("the copy") == content());
}

fn restart(system: &System, change: impl FnOnce()) {
    run(system, "dmg system stop");
    change();
    run(system, "dmg system start");
}

fn swap(system: &System) {
    renameat_with(CWD, system.dir().join("data0"), CWD, system.dir().join("data1"), RenameFlags::EXCHANGE)
        .expect("swapped");
}

/// Aim: two engines find their devices under each other's names, also at the first start with devices that have no labels.
#[test]
fn traded_names() {
    let on_ssd = ["control/daos_control/engine0", "control/daos_control/engine1"];
    for (options, homes) in [("--engines 2 --md-on-ssd", on_ssd), ("--engines 2", ["scm", "scm1"])] {
        let system = start(options);
        restart(&system, || swap(&system));
        check(&system);
        restart(&system, || {
            for (home, name) in homes.iter().zip(["data0", "data1"]) {
                fs::remove_file(system.dir().join(home).join("daos_slots.json")).expect("removed");
                let device = fs::File::options().write(true).open(system.dir().join(name)).expect("a device");
                device.write_all_at(&[0; 8192], 8192).expect("its labels are gone");
            }
        });
        check(&system);
        run_until_ok(&system, "head -qc 16384 data0 data1 | grep -ao DAOSLABL | wc -l | grep -x 4");
    }
}

/// Aim: an engine that has lost its directory of a pool keeps the blobs and says so; reintegration adopts them.
#[test]
fn orphans_are_adopted() {
    let system = start("--engines 2 --md-on-ssd");
    let records = run(&system, "ls control/daos_control/engine?/*/rank.json");
    let mut pools = records.lines().map(|record| system.dir().join(record).with_file_name(""));
    let pool: PathBuf = pools.find(|pool| !pool.join("rdb-pool").exists()).expect("a rank without the service");
    restart(&system, || fs::remove_dir_all(pool).expect("removed"));
    let said = run(&system, "dmg storage query list-pools | grep 'no record of it'");
    run_until_ok(&system, &format!("dmg pool reintegrate dev --ranks {}", said.split(' ').nth(1).expect("a rank")));
    check(&system);
    assert!(!run(&system, "dmg storage query list-pools").contains("no record"));
}

/// Aim: a running engine takes a new disk under a listed name, once the old one is faulty; the pool doesn't give up the last copy
/// for it, and the old disk can be put back with its data.
#[test]
fn replaced_while_running() {
    let system = start("--md-on-ssd");
    let uuid = |state| run(&system, &format!("dmg storage query list-devices | awk '/ {state} / {{printf $3}}'"));
    let replace = |old, new| try_run(&system, &format!("dmg storage replace nvme --old-uuid {old} --new-uuid {new}"));
    run(&system, "mv data0 pulled");
    let (old, new) = (uuid("NORMAL"), uuid("NEW"));
    assert!(replace(&old, &new).expect_err("it is in use").contains("nvme-faulty"));
    run(&system, &format!("dmg storage set nvme-faulty --force --uuid {old}"));
    let said = replace(&old, &new).expect("replaced");
    assert!(said.contains("last copy") && said.contains("dmg pool reintegrate dev --ranks 0 --target-idx 0"), "{said}");
    assert_eq!(uuid("NORMAL"), new);
    restart(&system, || drop(run(&system, "mv pulled data0")));
    assert_eq!((&uuid("UNPLUGGED"), &uuid("UNKNOWN")), (&new, &old));
    replace(&new, &old).expect("put back");
    check(&system);
}

/// Aim: where io_uring is forbidden, threads do the I/O, and what was written survives the engine's death.
#[test]
fn without_io_uring() {
    forbid_io_uring();
    let system = start("--md-on-ssd");
    let engines = system.engines();
    run(&system, &format!("grep -s blob-io /proc/{}/task/*/comm | grep -q .", engines[0]));
    kill(engines[0]);
    system.wait_for_new_engine(&engines, LIMIT).expect("a new engine");
    check(&system);
}

/// For this thread and the processes that it starts, as a container runtime does it.
fn forbid_io_uring() {
    let rule = |code: u32, jf, k| libc::sock_filter { code: code as u16, jt: 0, jf, k };
    let mut rules = [
        rule(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, 0, 0),
        rule(libc::BPF_JMP | libc::BPF_JEQ, 1, libc::SYS_io_uring_setup as u32),
        rule(libc::BPF_RET, 0, libc::SECCOMP_RET_ERRNO | libc::EPERM as u32),
        rule(libc::BPF_RET, 0, libc::SECCOMP_RET_ALLOW),
    ];
    let filter = libc::sock_fprog { len: rules.len() as u16, filter: rules.as_mut_ptr() };
    rustix::thread::set_no_new_privs(true).expect("anybody may");
    // SAFETY: the kernel copies the filter, whose rules live until then.
    assert_eq!(unsafe { libc::prctl(libc::PR_SET_SECCOMP, libc::SECCOMP_MODE_FILTER, &raw const filter) }, 0);
}
