//! `daos_csi` over its sockets, called as a provisioner and a kubelet would. `make containers` has it on Kubernetes.

mod driver;
mod recovery;

use crate::dfuse::wait_until;
use crate::harness::{System, kill, processes};
use crate::tools::ask;
use daos_csi::csi::volume_capability::AccessType;
use daos_csi::csi::{CreateVolumeRequest, Empty, Mode, PublishRequest, Unit};
use daos_csi::tonic::{Code, Status};
use driver::{Controller, MIB, Node, capability, request};
use serde_json::json;
use std::fmt::Debug;
use std::fs::{self, File};
use std::io::{ErrorKind, Write};
use std::path::Path;

#[track_caller]
fn refused<T: Debug>(answer: Result<T, Status>, code: Code, words: &str) {
    let status = answer.expect_err(words);
    assert!(status.code() == code && status.message().contains(words), "not {code:?} with {words:?}: {status:?}");
}

fn container(system: &System, arguments: &[&str]) -> serde_json::Value {
    ask(system, "daos", &[&["container"], arguments].concat())
}

fn id_of(container: &serde_json::Value) -> String {
    ["pool_uuid", "container_uuid"].map(|key| container[key].as_str().expect("a UUID")).join("/")
}

fn labels(system: &System) -> Vec<String> {
    let listed = container(system, &["list", "dev"]);
    let label = |entry: &serde_json::Value| entry["label"].as_str().expect("a label").to_owned();
    let mut labels: Vec<String> = listed.as_array().expect("a list").iter().map(label).collect();
    labels.sort();
    labels
}

fn write(path: &Path, mebibytes: usize) -> std::io::Result<()> {
    let mut file = File::create(path)?;
    (0..mebibytes).try_for_each(|_| file.write_all(&[7; MIB as usize]))
}

fn signal(pid: i32, signal: rustix::process::Signal) {
    rustix::process::kill_process(rustix::process::Pid::from_raw(pid).expect("a process"), signal).expect("sent");
}

/// Aim: a repeated call gives the same answer, also from a new process and after one that died halfway; a different one is refused.
#[test]
fn controller_is_idempotent() {
    let system = System::start_in_memory(&[]);
    let controller = Controller::start(&system, 60);
    let mut wanted = request("one", 8 * MIB);
    let given = [("properties", "quota_objects:99,cksum:off"), ("file-oclass", "S1"), ("chunk-size", "64KiB")];
    let claim = [("csi.storage.k8s.io/pvc/namespace", "lab"), ("csi.storage.k8s.io/pvc/name", "data")];
    wanted.parameters.extend(given.iter().chain(&claim).map(|(key, value)| (key.to_string(), value.to_string())));
    let one = controller.create(&wanted).expect("a volume");
    let made = container(&system, &["query", "dev", "one"]);
    let shape = ["quota_bytes", "quota_objects", "file_object_class", "chunk_size"].map(|key| made[key].clone());
    assert_eq!(json!(shape), json!([8 * MIB, 99, "S1", 65536]));
    let named = system.tool("daos", &["container", "get-attr", "dev", "one", "daos_csi.claim"]);
    assert!(crate::harness::text(&named.stdout).contains("lab/data"));

    drop(controller);
    let controller = Controller::start(&system, 60);
    assert_eq!(controller.create(&wanted).expect("the same volume"), one);
    refused(controller.create(&request("one", 8 * MIB)), Code::AlreadyExists, "other parameters");
    wanted.capacity_range = request("one", 9 * MIB).capacity_range;
    refused(controller.create(&wanted), Code::AlreadyExists, "another size");
    for bytes in [16 * MIB, 16 * MIB, 4 * MIB] {
        assert_eq!(controller.expand(&one.volume_id, bytes).expect("expanded"), 16 * MIB);
    }
    assert!(controller.validate(&one.volume_id, capability(&[])).expect("an answer").confirmed.is_some());
    assert!(controller.validate(&one.volume_id, capability(&["suid"])).expect("an answer").message.contains("suid"));

    // What a controller leaves that dies after the first step: not even a file system.
    container(&system, &["create", "dev", "two.unfinished", "--group=daos_csi@"]);
    controller.create(&request("two", MIB)).expect("a volume");
    for id in [&one.volume_id, &one.volume_id, "no volume"] {
        controller.delete(id).expect("it is gone");
    }
    refused(controller.expand(&one.volume_id, MIB), Code::NotFound, "no such container");
    assert_eq!(labels(&system), ["dev", "two"]);
}

/// Aim: each name that CSI allows gives a volume of its own, and the same one again.
#[test]
fn names_need_not_be_labels() {
    let system = System::start_in_memory(&[]);
    let controller = Controller::start(&system, 60);
    let names = ["a,quota_bytes:0", "a\nb", "a.unfinished", &"n".repeat(128), "11111111-2222-4333-8444-555555555555"];
    let create = |name| controller.create(&request(name, MIB)).expect(name);
    assert_eq!(names.map(create), names.map(create));
    assert_eq!(labels(&system).len(), 1 + names.len());
}

/// Aim: a redundant volume holds the bytes of its claim and shows that size, also after an expansion.
#[test]
fn redundant_volumes_hold_their_claims() {
    if !crate::dfuse::there_are_private_mounts() {
        return;
    }
    let system = System::start_in_memory(&["--engines", "3", "--targets", "1"]);
    let controller = Controller::start(&system, 60);
    let node = Node::start(&system);
    let mut wanted = request("replicated", 8 * MIB);
    let given = [("properties", "rd_fac:1,rd_lvl:rank"), ("file-oclass", "RP_3G1")];
    wanted.parameters.extend(given.map(|(key, value)| (key.into(), value.into())));
    let volume = controller.create(&wanted).expect("a volume");
    assert_eq!(controller.create(&wanted).expect("the same volume"), volume);
    let pod = system.path("pod");
    node.publish(&node.publishing(&volume.volume_id, &pod)).expect("published");
    for (name, bytes) in [("first", 8 * MIB), ("second", 16 * MIB)] {
        assert_eq!(controller.expand(&volume.volume_id, bytes).expect("expanded"), bytes);
        wait_until("its size", || node.stats(&volume.volume_id, &pod).expect("usage").usage[0].total == bytes);
        write(&pod.join(name), 7).expect("it fits");
    }
    assert_eq!(write(&pod.join("third"), 7).expect_err("too much").kind(), ErrorKind::QuotaExceeded);
}

/// Aim: bad requests are refused with their reason, and containers of others are neither adopted, changed nor destroyed.
#[test]
fn controller_refuses() {
    let system = System::start_in_memory(&[]);
    let controller = Controller::start(&system, 60);
    let invalid = |words: &str, change: &dyn Fn(&mut CreateVolumeRequest)| {
        let mut bad = request("bad", MIB);
        change(&mut bad);
        refused(controller.create(&bad), Code::InvalidArgument, words);
    };
    for name in ["", "a\u{1b}b", &"n".repeat(129)] {
        invalid("1 to 128 bytes", &|it| it.name = name.into());
    }
    for [key, value, words] in [
        ["pool", "", "label or UUID of a pool"],
        ["pool", "--help", "no pool --help"],
        ["colour", "red", "unknown parameter"],
        ["properties", "quota_bytes:0", "come from the claim"],
        ["properties", "label=dev", "come from the claim"],
        ["properties", "nonsense:1", "nonsense"],
        ["properties", "rd_fac:2", "fault domains"],
        ["file-oclass", "S1 --force", "unknown object class"],
        ["chunk-size", "1\0", "control character"],
    ] {
        invalid(words, &|it| drop(it.parameters.insert(key.into(), value.into())));
    }
    invalid("no size", &|it| it.capacity_range = request("", -1).capacity_range);
    invalid("capability is missing", &|it| it.volume_capabilities.clear());
    invalid("access mode", &|it| it.volume_capabilities[0].access_mode = None);
    invalid("block", &|it| it.volume_capabilities[0].access_type = Some(AccessType::Block(Empty {})));
    invalid("unknown mount option", &|it| it.volume_capabilities.push(capability(&["ro,container=dev"])));
    invalid("unknown mount option", &|it| it.volume_capabilities.push(capability(&["outage_timeout=soon"])));
    invalid("exclude each other", &|it| it.volume_capabilities.push(capability(&["wb_cache", "disable_caching"])));
    invalid("data source", &|it| it.volume_content_source = Some(Empty {}));
    refused(controller.delete(""), Code::InvalidArgument, "missing");

    let own = controller.create(&request("own", MIB)).expect("a volume");
    // A clone has the attributes of its original.
    let mark = format!("--attrs=daos_csi.volume:{}", own.volume_id);
    let copy = id_of(&container(&system, &["create", "dev", "copy", "--type=POSIX", "--group=daos_csi@", &mark]));
    container(&system, &["create", "dev", "mine.unfinished"]);
    for name in ["dev", "copy", "mine"] {
        refused(controller.create(&request(name, MIB)), Code::AlreadyExists, "did not make");
    }
    for id in ["dev/dev", &copy] {
        refused(controller.delete(id), Code::FailedPrecondition, "did not make");
        refused(controller.expand(id, MIB), Code::FailedPrecondition, "did not make");
    }
    assert_eq!(labels(&system), ["copy", "dev", "mine.unfinished", "own"]);
}

/// Aim: pods share a volume up to its quota and beyond after expansion; their mounts outlive the node plugin; after the mounter's
/// death new mounts work; and nothing but the volume is ever unmounted or removed.
#[test]
fn pods_mount_volumes() {
    if !crate::dfuse::there_are_private_mounts() {
        return;
    }
    let system = System::start_in_memory(&[]);
    let (controller, mut node) = (Controller::start(&system, 60), Node::start(&system));
    let id = &controller.create(&request("shared", 8 * MIB)).expect("a volume").volume_id;
    let [first, second, reader] = ["first pod", "second", "reader"].map(|name| system.dir().join(name));
    let mut reading = PublishRequest { readonly: true, ..node.publishing(id, &reader) };
    for _ in 0..2 {
        node.stage(id, &["wb_cache"]).expect("staged");
        assert!(
            node.dfuse()
                .iter()
                .all(|pid| fs::read_to_string(format!("/proc/{pid}/cmdline")).unwrap().contains("wb_cache"))
        );
    }
    refused(node.stage(id, &[]), Code::AlreadyExists, "other options");
    refused(node.stage("dev/dev", &[]), Code::AlreadyExists, "is mounted at");
    node.unstage(id).expect("unstaged");
    wait_until("the end of dfuse", || node.dfuse().is_empty());
    refused(node.stage("dev/none", &[]), Code::NotFound, "container none");
    for _ in 0..2 {
        node.stage(id, &[]).expect("staged");
        for request in [&node.publishing(id, &first), &node.publishing(id, &second), &reading] {
            node.publish(request).expect("published");
        }
    }
    assert_eq!((node.dfuse().len(), driver::mounts_of(id)), (1, 4));
    refused(node.publish(&node.publishing(id, &reader)), Code::AlreadyExists, "other options");
    refused(node.publish(&node.publishing(id, Path::new("relative"))), Code::InvalidArgument, "absolute");

    let mut log = File::create(first.join("log")).expect("a file");
    log.write_all(b"before ").expect("written");
    node.restart_plugin();
    log.write_all(b"after").expect("written");
    assert_eq!(fs::read(reader.join("log")).expect("read"), b"before after");
    assert_eq!(write(&reader.join("log"), 1).expect_err("read-only").kind(), ErrorKind::ReadOnlyFilesystem);
    assert_eq!(write(&second.join("large"), 16).expect_err("too much").kind(), ErrorKind::QuotaExceeded);
    controller.expand(id, 32 * MIB).expect("expanded");
    write(&second.join("large"), 16).expect("it fits now");
    wait_until("the new usage", || {
        let bytes = node.stats(id, &first).expect("usage").usage[0];
        bytes.unit() == Unit::Bytes && bytes.total == 32 * MIB && bytes.used > 16 * MIB && bytes.available < 16 * MIB
    });
    refused(node.stats(id, system.dir()), Code::NotFound, "isn't mounted");
    refused(controller.delete(id), Code::FailedPrecondition, "still open");

    fs::create_dir(first.join("link")).expect("a directory");
    let link = format!("DAOS.POSIX://{}\0", id_of(&container(&system, &["query", "dev", "dev"])));
    rustix::fs::setxattr(first.join("link"), "user.daos", link.as_bytes(), rustix::fs::XattrFlags::empty())
        .expect("set");
    assert_eq!(fs::read_dir(second.join("link")).expect_err("no way out").raw_os_error(), Some(libc::ENOLINK));

    drop(log);
    node.mounter = None;
    node.dfuse().into_iter().for_each(kill);
    refused(node.publish(&reading), Code::Unavailable, "mounter");
    node.unpublish(id, &reader).expect("it needs no mounter");
    node.start_mounter();
    wait_until("the new mounts", || [&first, &second].iter().all(|pod| node.stats(id, pod).is_ok()));
    reading.readonly = false;
    reading.volume_capability = Some(capability(&["noexec"]));
    reading
        .volume_capability
        .as_mut()
        .expect("set")
        .access_mode
        .as_mut()
        .expect("set")
        .set_mode(Mode::MultiNodeReaderOnly);
    for request in [&node.publishing(id, &first), &reading] {
        node.publish(request).expect("published");
        assert_eq!(fs::read(Path::new(&request.target_path).join("log")).expect("read"), b"before after");
    }
    let flags = rustix::fs::statvfs(&reader).expect("its flags").f_flag;
    assert!(flags.contains(rustix::fs::StatVfsMountFlags::RDONLY | rustix::fs::StatVfsMountFlags::NOEXEC));

    refused(node.unpublish("dev/dev", &first), Code::FailedPrecondition, "left alone");
    refused(node.unpublish(id, &system.dir().join("log")), Code::Internal, "not empty");
    for _ in 0..2 {
        [&first, &second, &reader].iter().for_each(|path| node.unpublish(id, path).expect("unpublished"));
        node.unstage(id).expect("unstaged");
    }
    assert!(driver::mounts_of(id) == 0 && !first.exists());
    wait_until("the deletion", || controller.delete(id).is_ok());
    assert_eq!(labels(&system), ["dev"]);
}

/// Aim: while DAOS hangs, calls end in time, leave no process behind, and pods can be deleted; a full pool lets volumes be deleted; a
/// volume counts as deleted when its pool is gone, but not when DAOS can't be asked.
#[test]
fn daos_hangs_fills_up_and_goes() {
    use rustix::process::Signal;
    if !crate::dfuse::there_are_private_mounts() {
        return;
    }
    let system = System::start_in_memory(&["--size", "256M"]);
    let (controller, node, pod) = (Controller::start(&system, 60), Node::start(&system), system.dir().join("pod"));
    let id = &controller.create(&request("large", 1024 * MIB)).expect("a volume").volume_id;
    node.publish(&node.publishing(id, &pod)).expect("published");
    assert_eq!(write(&pod.join("all"), 256).expect_err("too much").kind(), ErrorKind::StorageFull);
    assert!(node.stats(id, &pod).expect("usage").usage[0].available < 256 * MIB, "the pool limits it");

    let (hasty, mut node) = (Controller::start(&system, 1), node);
    node.timeout_s = 1;
    node.restart_plugin();
    let engine = system.engines()[0];
    signal(engine, Signal::STOP);
    let late = "did not answer within 1 s";
    refused(hasty.create(&request("hung-volume", MIB)), Code::DeadlineExceeded, late);
    refused(hasty.delete(id), Code::DeadlineExceeded, late);
    refused(node.stats(id, &pod), Code::DeadlineExceeded, late);
    refused(node.stats(id, &pod), Code::Aborted, "still under way");
    node.unpublish(id, &pod).expect("unpublished");
    node.unstage(id).expect("unstaged");
    refused(node.stage("dev/dev", &[]), Code::DeadlineExceeded, late);
    wait_until("the end of what hangs", || processes("daos", "hung-volume").is_empty() && node.dfuse().len() == 1);
    signal(engine, Signal::CONT);

    wait_until("the deletion", || controller.delete(id).is_ok());
    let id = &controller.create(&request("hung-volume", MIB)).expect("there is space again").volume_id;
    refused(Controller::start_without_agent(&system).delete(id), Code::Unavailable, "daos_agent");
    ask(&system, "dmg", &["pool", "destroy", "dev", "--recursive", "--force"]);
    controller.delete(id).expect("it went with its pool");
    refused(controller.create(&request("late", MIB)), Code::InvalidArgument, "no pool dev");
}
