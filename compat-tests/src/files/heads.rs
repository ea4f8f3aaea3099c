//! Which files have heads, and where those are.

use crate::{Place, costs, create, open_folder};
use daos_common::head::{self, HEAD_BYTES};
use daos_common::oclass::ObjectClass;
use daos_dfs::mount::dfs::{Dfs, Ids};
use daos_dfs::mount::node::Node;
use daos_dfs::ops::open::{self, OpenRequest};
use daos_dfs::ops::{attr, io, space};
use std::process::Command;

fn class(name: &str) -> u32 {
    ObjectClass::from_name(name).expect("a class").id()
}

fn is_beside(file: &Node, directory: &Node) -> bool {
    head::of(file.oid).is_some_and(|head| head::is_beside(head, directory.oid))
}

/// Writes a file's contents, and reads them back.
fn holds(dfs: &Dfs, file: &Node, bytes: u64) {
    let written: Vec<u8> = (0..bytes).map(|at| (at % 251) as u8).collect();
    io::write_at(dfs, file, 0, &written).expect("a write");
    let mut read = vec![0; written.len() + 1];
    let length = io::read_at(dfs, file, 0, &mut read).expect("a read");
    assert!(read[..length] == written && attr::stat_node(dfs, file).expect("attributes").size == bytes);
}

/// What `daos object query` prints of a file.
fn query(place: &Place, file: &Node) -> String {
    let (pool, oid) = (std::env::var("DAOS_POOL").expect("a pool"), file.oid.to_string());
    let output = Command::new("daos").args(["object", "query", &pool, &place.name, &oid]).output().expect("it runs");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// Files of chosen classes in a replicated directory.
pub fn classes() {
    let place = costs::container(None);
    let dfs = place.mount(false);
    let dir = open_folder(&dfs, &dfs.root, "dir", class("RP_2G1"));
    let of_dir = &place.cont.as_ref().layout(dir.oid).expect("a layout").groups[0];
    let lines = of_dir.iter().enumerate().map(|(shard, at)| format!("replica {shard} {}:{}\n", at.rank, at.target));
    let on_its_targets = format!("grp_nr: 1\ngrp: 0\n{}", String::from_iter(lines));
    for (name, has_head) in [("RP_2G1", true), ("RP_2G2", false), ("EC_2P1G1", false), ("RP_3G1", false)] {
        let (mode, flags) = (libc::S_IFREG | 0o644, libc::O_CREAT | libc::O_RDWR);
        let request =
            OpenRequest { mode, flags, class: class(name), chunk_bytes: 0, target: None, owner: Ids::of_process() };
        let file = open::open(&dfs, &dir, name.as_bytes(), request).expect("a file").0;
        assert_eq!((file.oid.class(), head::of(file.oid).is_some()), (class(name), has_head), "{name}");
        let shown = query(&place, &file);
        let of_head = shown.split_once("\nhead").map(|(_, lines)| lines.ends_with(&on_its_targets));
        assert_eq!(of_head, has_head.then_some(true), "{shown}");
        [100, HEAD_BYTES + 1].into_iter().for_each(|bytes| holds(&dfs, &file, bytes));
    }
    assert_eq!(head::of(open_folder(&dfs, &dir, "below", class("RP_2G1")).oid), None);
}

/// The same directory of small files in an empty pool, and in one that is two thirds full.
pub fn crowding() {
    const FILES: usize = 200;
    let place = Place::new(false);
    let dfs = place.mount(false);
    let heads_beside = |name: &str| {
        let dir = open_folder(&dfs, &dfs.root, name, 0);
        let files: Vec<Node> = (0..FILES).map(|name| create(&dfs, &dir, &name.to_string())).collect();
        files.iter().for_each(|file| holds(&dfs, file, 100));
        files.iter().filter(|file| is_beside(file, &dir)).count()
    };
    assert_eq!(heads_beside("roomy"), FILES);
    let (ballast, chunk) = (create(&dfs, &dfs.root, "ballast"), vec![1; 256 << 10]);
    let is_roomy = |_: &u64| space::of_pool(&dfs).map(|it| it.free > it.total / 3).expect("the pool's space");
    (0..).take_while(is_roomy).for_each(|at| io::write_at(&dfs, &ballast, at << 20, &chunk).expect("a write"));
    let beside = heads_beside("short");
    assert!((1..FILES / 4).contains(&beside), "{beside} of {FILES} heads are beside their entries");
}
