//! Listings in small steps, for which the library reads ahead, against those in one step.

use crate::{NOW, Place, create, errno, open_folder};
use daos_api::{Anchor, Container};
use daos_common::flags::OPEN_RW;
use daos_common::oclass::ObjectClass;
use daos_dfs::mount::dfs::Dfs;
use daos_dfs::mount::node::Node;
use daos_dfs::ops::{dir, names};
use std::time::Duration;

const FILES: usize = 1500;
/// Longer than names are kept.
const LONG: Duration = Duration::from_millis(150);

pub fn run() {
    let place = Place::new(false);
    let handle = Container::open(place.pool.as_ref(), &place.name, OPEN_RW as u32).expect("a second handle");
    let other = &Dfs::mount(place.pool.as_ref(), handle.as_ref(), libc::O_RDWR, NOW).expect("a mount");
    let own = &place.mount(false);
    // Long names fill an answer before their number does.
    for (name, name_bytes) in [("S1", 255), ("SX", 4)] {
        let class = ObjectClass::from_name(name).expect("a class").id();
        let folder = |dfs: &Dfs| open_folder(dfs, &dfs.root, name, class);
        let (ours, theirs) = (folder(own), folder(other));
        (0..FILES).for_each(|number| drop(create(own, &ours, &format!("{number:name_bytes$}"))));
        steps(own, &ours, (other, &theirs));
        changes(own, || folder(own), (other, &theirs));
    }
}

/// Where groups have few names, several are asked at a time, and may have more than there is room for then.
pub fn thin() {
    let place = Place::new(false);
    let dfs = &place.mount(false);
    let folder = &open_folder(dfs, &dfs.root, "thin", ObjectClass::from_name("SX").expect("a class").id());
    let mut all = Vec::new();
    for name in (10..40).map(|number: u32| number.to_string()) {
        create(dfs, folder, &name);
        all.push(name.into_bytes());
        assert_eq!(errno(names::remove(dfs, &dfs.root, b"thin", false)), libc::ENOTEMPTY);
        let with_inodes = |anchor: &mut Anchor, limit| {
            dir::read_entries(dfs, folder, anchor, limit).expect("entries").into_iter().map(|(name, _)| name).collect()
        };
        let by_room = |anchor: &mut Anchor, limit| {
            let object = &folder.directory().expect("a folder").object;
            object.list_dkeys(dfs.tx, anchor, 2 * limit, 1).expect("names of two bytes").to_vecs()
        };
        for limit in [1, 2, 3, 7, 100] {
            assert_eq!(sorted(limit, |anchor, limit| read(dfs, folder, anchor, limit)), all);
            assert_eq!(sorted(limit, with_inodes), all);
            assert_eq!(sorted(limit, by_room), all);
        }
    }
    names::remove(dfs, &dfs.root, b"thin", true).expect("it goes");
}

fn sorted(limit: usize, step: impl Fn(&mut Anchor, usize) -> Vec<Vec<u8>>) -> Vec<Vec<u8>> {
    let (mut anchor, mut found) = (Anchor::default(), Vec::new());
    while !anchor.is_eof() {
        let names = step(&mut anchor, limit);
        assert!(names.len() <= limit);
        found.extend(names);
    }
    found.sort();
    found
}

fn read(dfs: &Dfs, folder: &Node, anchor: &mut Anchor, limit: usize) -> Vec<Vec<u8>> {
    dir::read(dfs, folder, anchor, limit).expect("names").to_vecs()
}

/// Steps of any length give the same names; each anchor is good again, and for others.
fn steps(own: &Dfs, ours: &Node, (other, theirs): (&Dfs, &Node)) {
    let all = read(other, theirs, &mut Anchor::default(), 2 * FILES);
    assert_eq!(all.len(), FILES);
    for limits in [&[1][..], &[100], &[256], &[7, 300, 24, 1, 255]] {
        let (mut anchor, mut found, mut anchors) = (Anchor::default(), Vec::new(), Vec::new());
        while !anchor.is_eof() {
            anchors.push((anchor, found.len()));
            found.extend(read(own, ours, &mut anchor, limits[anchors.len() % limits.len()]));
        }
        assert!(found == all, "in steps of {limits:?}");
        for (anchor, at) in anchors {
            let next = &all[at..FILES.min(at + 3)];
            assert!(read(other, theirs, &mut { anchor }, 3) == next && read(own, ours, &mut { anchor }, 3) == next);
        }
        std::thread::sleep(LONG);
    }
}

/// A name that was read ahead isn't listed after its removal: by this mount, before the listing began, or long ago.
fn changes(own: &Dfs, folder: impl Fn() -> Node, (other, theirs): (&Dfs, &Node)) {
    let begin = |ours: &Node| {
        let mut anchor = Anchor::default();
        (0..2).for_each(|_| drop(read(own, ours, &mut anchor, 2)));
        anchor
    };
    let remove_next = |dfs, folder: &Node| {
        let first = read(other, theirs, &mut Anchor::default(), 6);
        names::remove(dfs, folder, &first[4], false).expect("a removal");
        first[5..].to_vec()
    };
    let ours = &folder();
    let (mut anchor, next) = (begin(ours), remove_next(own, &folder()));
    assert_eq!(read(own, ours, &mut anchor, 1), next, "after a change of its own");
    let ours = &folder();
    let (_, next) = (begin(ours), remove_next(other, theirs));
    assert_eq!(read(own, ours, &mut begin(ours), 1), next, "in a new listing");
    let ours = &folder();
    let (mut anchor, next) = (begin(ours), remove_next(other, theirs));
    std::thread::sleep(LONG);
    assert_eq!(read(own, ours, &mut anchor, 1), next, "after a while");
}
