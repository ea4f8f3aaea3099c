//! Hosts with other users, an earlier installation, or an MPI.

use crate::harness::{System, is_root, text};
use daos_launcher::waiting::wait_until;
use daos_launcher::{Cluster, Directory};
use std::process::Command;

/// What a shell script prints in the system's directory.
fn shell(system: &System, script: &str) -> String {
    let output = Command::new("sh").args(["-ec", script]).current_dir(system.dir()).output().expect("sh runs");
    assert!(output.status.success(), "{script}: {}", text(&output.stderr));
    text(&output.stdout)
}

/// Aim: other users can read nothing that an engine stores: of a new system, or of an older one after its next start. What isn't ours
/// keeps its permissions.
#[test]
fn stored_data_is_private() {
    rustix::process::umask(rustix::fs::Mode::empty());
    let cluster = Cluster::start(1);
    cluster.said("dmg", &["pool", "create", "tank", "--scm-size", "64MiB"]);
    let shared = || shell(&cluster, "ls scm0/*/vos-0 scm0/*/rdb-pool >&2; find scm0 -mindepth 1 -perm /077 ! -empty");
    assert_eq!(shared(), "");
    cluster.restart(|cluster| drop(shell(cluster, "echo mine >scm0/notes; chmod -R go+rX scm0")));
    assert_eq!(shared(), "scm0/notes\n");
}

/// Aim: a link that another user leaves among the pools doesn't make the server change the permissions of what it points to.
#[test]
fn links_of_other_users_are_not_followed() {
    if !is_root("it gives a link to another user") {
        return;
    }
    let cluster = Cluster::start(1);
    let script = "link=scm0/11111111-2222-4333-8444-555555555555; mkdir -m 755 public; ln -s ../public $link; chown -h 4242 $link";
    cluster.restart(|cluster| drop(shell(cluster, script)));
    assert_eq!(shell(&cluster, "stat -c %a public"), "755\n");
}

/// Aim: a server on upstream's storage says so and changes nothing, until a format is forced.
#[test]
fn storage_of_upstream_is_left_alone() {
    let mut cluster = Cluster::new(Directory::in_memory(), &[1]);
    shell(
        &cluster,
        "pool=11111111-2222-4333-8444-555555555555
        mkdir -p scm0; cd scm0; mkdir control_raft daos_sys ZOMBIES ZOMBIES/$pool $pool
        for file in control_raft/daos_system.db daos_sys/sys_db $pool/vos-0; do echo theirs >$file; done
        printf 'version: 1\\nuuid: %s\\nsystem: daos_server\\nrank: 0\\nvalidrank: true\\n' $pool >superblock",
    );
    let state = |cluster: &Cluster| shell(cluster, "find scm0 -printf '%p %m %s %C@\\n' | sort");
    let before = state(&cluster);
    cluster.boot_unformatted();
    wait_until("the server names the cause", || cluster.logs().contains("formatted by upstream DAOS"));
    for command in [["system", "query"], ["storage", "format"]] {
        let refused = cluster.tool("dmg", &command);
        let said = text(&refused.stdout) + &text(&refused.stderr);
        assert!(!refused.status.success() && said.contains("upstream DAOS"), "{said}");
    }
    assert_eq!(state(&cluster), before);

    cluster.said("dmg", &["storage", "format", "--force"]);
    cluster.wait_until_joined();
}

/// Aim: what a job sets for the libfabric of its MPI doesn't stop a TCP client. With the system's libfabric, the error names it.
#[test]
fn variables_for_an_mpi_leave_tcp_alone() {
    let system = System::start_in_memory(&["--targets", "1"]);
    let query = |variables: &[(&str, &str)]| {
        let mut command = system.command(crate::harness::stage().join("bin/daos"));
        command.args(["pool", "query", "dev"]).envs(variables.iter().copied()).output().expect("daos runs")
    };
    for variable in [
        ("FI_PROVIDER", "psm3"),
        ("FI_PROVIDER", "^tcp"),
        ("FI_TCP_IFACE", "ib0"),
        ("FI_TCP_IO_URING", "1"),
        ("FI_TCP_PROV_NAME", "other"),
        ("FI_PROVIDER_PATH", "/opt/mpi/prov"),
        ("FI_OFFLOAD_COLL_PROVIDER", "sharp"),
        ("FI_HOOK", "perf"),
        ("FI_HMEM", "cuda"),
        ("FI_MR_CACHE_MONITOR", "memhooks"),
    ] {
        let output = query(&[variable]);
        assert!(output.status.success(), "{variable:?}: {}", text(&output.stderr));
    }
    let said = text(&query(&[("FI_PROVIDER", "udp"), ("DAOS_LIBFABRIC", "libfabric.so.1")]).stderr);
    assert!(said.contains("FI_PROVIDER=\"udp\""), "{said}");
}
