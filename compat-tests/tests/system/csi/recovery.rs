//! The mounts of pods, when their dfuse dies or is evicted.

use super::driver::{Controller, MIB, Node, capability, mounts_of, request};
use super::{container, refused};
use crate::dfuse::{Mount, there_are_private_mounts, there_is_fuse, wait_until};
use crate::harness::{Stopped, System, kill};
use daos_csi::csi::PublishRequest;
use daos_csi::tonic::Code;
use std::fs;
use std::io::ErrorKind;

/// Aim: the paths of pods work again after the death of dfuse and of the mounter, with their options and restrictions; a mount of a
/// subdirectory never comes to show the whole volume; a mount that fails isn't handed out.
#[test]
fn dead_mounts_are_replaced() {
    if !there_are_private_mounts() {
        return;
    }
    let system = System::start_in_memory(&[]);
    let id = &Controller::start(&system, 60).create(&request("data", 8 * MIB)).expect("a volume").volume_id;
    let mut node = Node::start(&system);
    let [writer, reader, part, late] = ["writer", "reader", "part", "late"].map(|name| system.path(name));
    let volume_capability = Some(capability(&["disable_caching", "outage_timeout=90"]));
    let [writing, reading, starting] = [&writer, &reader, &late].map(|pod| PublishRequest {
        readonly: *pod == reader,
        volume_capability: volume_capability.clone(),
        ..node.publishing(id, pod)
    });
    [&writing, &reading].into_iter().for_each(|request| node.publish(request).expect("published"));
    fs::write(writer.join("file"), "kept").expect("written");
    [&writer.join("part"), &part].into_iter().for_each(|path| fs::create_dir(path).expect("a directory"));
    rustix::mount::mount_bind(writer.join("part"), &part).expect("bound");

    for mounter_dies in [false, true] {
        if mounter_dies {
            node.mounter = None;
        }
        let old = node.dfuse();
        old.iter().copied().for_each(kill);
        if mounter_dies {
            node.start_mounter();
        }
        wait_until("another dfuse", || node.dfuse().iter().any(|pid| !old.contains(pid)));
        wait_until("its mounts", || {
            [&writer, &reader].iter().all(|pod| fs::read(pod.join("file")).is_ok_and(|it| it == b"kept"))
        });
        fs::write(writer.join("new"), "").expect("written");
        assert_eq!(fs::write(reader.join("new"), "").expect_err("read-only").kind(), ErrorKind::ReadOnlyFilesystem);
        assert_eq!(fs::read(part.join("file")).expect_err("still dead").kind(), ErrorKind::NotConnected);
        assert_eq!(mounts_of(id), 4);
        node.publish(&writing).expect("it has the same options");
    }

    container(&system, &["evict", "dev", "data", "--all"]);
    node.publish(&starting).expect("it has connected again");
    node.unpublish(id, &late).expect("unpublished");
    container(&system, &["destroy", "dev", "data", "--force"]);
    refused(node.publish(&starting), Code::Unavailable, "its mount on this node fails");
}

/// Aim: a volume is deleted in the end, though a node that never returns has it open.
#[test]
fn a_volume_of_a_dead_node_is_deleted() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&[]);
    let controller = Controller::start_evicting(&system);
    let id = &controller.create(&request("data", 8 * MIB)).expect("a volume").volume_id;
    fs::create_dir(system.path("dead")).expect("a directory");
    let mount = Mount::at(&system, system.path("dead"), &["dev", "data"]);
    let _dead = Stopped::new(mount.process());
    refused(controller.delete(id), Code::FailedPrecondition, "still open");
    wait_until("its deletion", || controller.delete(id).is_ok());
}
