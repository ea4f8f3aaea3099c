//! Hard links: names, counts and what names share, in relaxed and balanced mounts, from two mounts at a time.

use crate::{Place, create, errno, open};
use daos_api::{Anchor, Container};
use daos_dfs::admin::check::{Wanted, check};
use daos_dfs::admin::global;
use daos_dfs::inode::links;
use daos_dfs::layout::entry::Time;
use daos_dfs::mount::dfs::{Dfs, Ids};
use daos_dfs::mount::node::Node;
use daos_dfs::ops::attr;
use daos_dfs::ops::setattr;
use daos_dfs::ops::setattr::Change;
use daos_dfs::ops::{dir, lookup, names, xattr};
use std::sync::atomic::{AtomicBool, Ordering};

pub fn run() {
    for balanced in [false, true] {
        let place = Place::new(balanced);
        let (dfs, other) = (place.mount(balanced), place.mount(balanced));
        one_file_many_names(&dfs, &other);
        counts_changed_by_others(&dfs, &other);
        replaced_and_moved(&dfs);
        whole_trees(&dfs);
        concurrent_names(&place, balanced);
        replaced_at_once(&place, balanced);
    }
    lost_names();
}

/// Names that vanish without being removed: the check counts again, and finds the file whose last one went.
fn lost_names() {
    let Place { pool, cont, .. } = Place::new(false);
    let uuid = {
        let dfs = Dfs::mount(pool.as_ref(), cont.as_ref(), libc::O_RDWR, crate::NOW).expect("a mount");
        let root = &dfs.root;
        for (first, others) in [("some", &["some2", "some3"][..]), ("all", &["all2"])] {
            let file = create(&dfs, root, first);
            fill(&dfs, &file);
            others.iter().for_each(|name| links::link(&dfs, &file, root, name.as_bytes()).expect("a name"));
            setattr::chmod(&dfs, root, Some(first.as_bytes()), 0o640).expect("chmod");
        }
        for name in [&b"some3"[..], b"all", b"all2"] {
            root.directory().expect("the root").object.punch_dkey(dfs.tx, 0, name).expect("a name lost");
        }
        dfs.cont_uuid.to_string()
    };
    drop(cont);
    let wanted = Wanted { relink: true, directory: Some(b"back".to_vec()), ..Wanted::default() };
    let found = check(pool.as_ref(), &uuid, &wanted, &mut |_| {}).expect("a check");
    assert_eq!((found.miscounted, found.leaked), (1, 1));
    let found = check(pool.as_ref(), &uuid, &Wanted::default(), &mut |_| {}).expect("a check");
    assert_eq!((found.miscounted, found.leaked), (0, 0));
    let cont = Container::open(pool.as_ref(), &uuid, daos_common::flags::OPEN_RW as u32).expect("the container");
    let dfs = Dfs::mount(pool.as_ref(), cont.as_ref(), libc::O_RDWR, crate::NOW).expect("a mount");
    assert_eq!(links_of(&dfs, "some"), 2);
    let back = lookup::lookup(&dfs, b"/lost+found/back", libc::O_RDWR).expect("the directory").node;
    let entries = dir::read_with_stats(&dfs, &back, &mut Anchor::default(), 10).expect("its entries");
    let modes: Vec<_> = entries.iter().map(|(_, stat)| (stat.mode & 0o7777, stat.links, stat.size)).collect();
    assert_eq!(modes, [(0o640, 1, 10)]);
}

fn links_of(dfs: &Dfs, name: &str) -> u32 {
    attr::stat(dfs, &dfs.root, Some(name.as_bytes())).expect("a stat").links
}

/// Whether the file's object holds anything.
fn alive(dfs: &Dfs, file: &Node) -> bool {
    file.file().expect("a file").size(dfs.tx).expect("a size") > 0
}

fn fill(dfs: &Dfs, file: &Node) {
    file.file().expect("a file").set_size(dfs.tx, 10).expect("a size set");
}

/// A removal goes by the number of names that is stored, not by the one that its mount has seen last.
fn counts_changed_by_others(dfs: &Dfs, other: &Dfs) {
    let file = create(dfs, &dfs.root, "first");
    fill(dfs, &file);
    links::link(dfs, &file, &dfs.root, b"second").expect("a name");
    names::remove(dfs, &dfs.root, b"first", false).expect("a name less");
    let theirs = open(other, &other.root, "second", libc::O_RDWR).expect("the file");
    links::link(other, &theirs, &other.root, b"third").expect("a name");
    names::remove(dfs, &dfs.root, b"second", false).expect("what seems to be the last name");
    assert!(alive(dfs, &file) && links_of(dfs, "third") == 1);

    links::link(dfs, &file, &dfs.root, b"fourth").expect("a name");
    names::remove(other, &other.root, b"third", false).expect("a name less");
    names::remove(dfs, &dfs.root, b"fourth", false).expect("what seems to be one of two names");
    assert!(!alive(dfs, &file));
}

fn one_file_many_names(dfs: &Dfs, other: &Dfs) {
    let (root, theirs) = (&dfs.root, &other.root);
    let file = create(dfs, root, "a");
    fill(dfs, &file);
    xattr::set(dfs, &file, b"user.early", b"1", 0).expect("an attribute");
    let early = open(other, theirs, "a", libc::O_RDWR).expect("the file");
    assert_eq!(links_of(dfs, "a"), 1);
    links::link(dfs, &file, root, b"b").expect("a second name");
    assert_eq!(errno(links::link(dfs, &file, root, b"b")), libc::EEXIST);
    assert_eq!(errno(links::link(dfs, root, root, b"c")), libc::EPERM);
    names::mkdir(dfs, root, b"dir", 0o755, 0, Ids::of_process()).expect("a directory");
    let directory = lookup::lookup(dfs, b"/dir", libc::O_RDWR).expect("the directory").node;
    links::link(dfs, &file, &directory, b"c").expect("a third name");
    assert_eq!((links_of(dfs, "a"), links_of(other, "b")), (3, 3));

    // Everything that belongs to the file is the same by all names, also through a node opened before there were several.
    setattr::chmod(other, theirs, Some(b"b"), 0o600).expect("chmod");
    setattr::chown(dfs, &directory, Some(b"c"), 77, u32::MAX, 0).expect("chown");
    let mtime = Time { seconds: 1_000_000_000, nanos: 3 };
    setattr::set(other, &early, Change { mtime: Some(mtime), ..Change::default() }).expect("mtime");
    xattr::set(other, &early, b"user.late", b"22", libc::XATTR_CREATE).expect("an attribute");
    for (directory, name) in [(root, &b"a"[..]), (root, b"b"), (&directory, b"c")] {
        let stat = attr::stat(dfs, directory, Some(name)).expect("a stat");
        assert_eq!((stat.mode & 0o7777, stat.uid, stat.mtime, stat.size), (0o600, 77, mtime, 10));
        let node = lookup::lookup_in(dfs, directory, name, libc::O_RDWR).expect("the file").node;
        assert_eq!((node.oid, node.mode & 0o7777), (file.oid, 0o600));
        assert_eq!(xattr::get(dfs, &node, b"user.early", &mut []).expect("its size"), 1);
        assert_eq!(xattr::list(dfs, &node).expect("names").len(), "user.early user.late ".len());
    }
    assert_eq!(xattr::get(dfs, &file, b"user.late", &mut []).expect("its size"), 2);

    // A node outlives the name it was opened by, and passes to another process.
    names::remove(dfs, root, b"a", false).expect("a name less");
    assert_eq!(attr::stat_node(dfs, &file).expect("a stat").links, 2);
    let passed = global::unpack_node(other, 0, &global::pack_node(dfs, &file).expect("bytes")).expect("a node");
    assert_eq!(attr::stat_node(other, &passed).expect("a stat").links, 2);
    xattr::remove(other, &passed, b"user.early").expect("an attribute less");
    assert_eq!(errno(xattr::remove(dfs, &file, b"user.early")), libc::ENODATA);
    links::link(dfs, &file, root, b"a").expect("a name again");
    names::remove(other, theirs, b"b", false).expect("a name less");
    names::remove(dfs, root, b"a", false).expect("a name less");
    assert_eq!(attr::stat(dfs, &directory, Some(b"c")).expect("a stat").links, 1);
    assert!(alive(dfs, &file));
    names::remove(dfs, &directory, b"c", false).expect("the last name");
    assert!(!alive(dfs, &file), "the object outlives its last name");
    assert_eq!(errno(attr::stat_node(dfs, &file)), libc::ENOENT);
    assert_eq!(errno(links::link(dfs, &file, root, b"z")), libc::ENOENT);
}

fn replaced_and_moved(dfs: &Dfs) {
    let root = &dfs.root;
    let (file, single) = (create(dfs, root, "m1"), create(dfs, root, "single"));
    fill(dfs, &file);
    fill(dfs, &single);
    for name in [&b"m2"[..], b"m3", b"m4"] {
        links::link(dfs, &file, root, name).expect("a name");
    }
    // Two names of one file: rename(2) does nothing.
    assert_eq!(names::rename(dfs, root, b"m1", root, b"m2").expect("a rename").replaced, None);
    assert_eq!(links_of(dfs, "m1"), 4);
    names::rename(dfs, root, b"m1", root, b"moved").expect("a rename");
    assert_eq!(links_of(dfs, "moved"), 4);
    // Over one of several names, and with one of several names over a file with one.
    names::rename(dfs, root, b"single", root, b"m2").expect("a rename");
    assert_eq!((links_of(dfs, "m2"), links_of(dfs, "m3")), (1, 3));
    assert!(alive(dfs, &file) && alive(dfs, &single));
    names::exchange(dfs, root, b"m2", root, b"m3").expect("an exchange");
    assert_eq!((links_of(dfs, "m2"), links_of(dfs, "m3")), (3, 1));
    names::rename(dfs, root, b"m2", root, b"m3").expect("a rename");
    assert_eq!(links_of(dfs, "m3"), 3);
    assert!(!alive(dfs, &single));
    for name in [&b"m3"[..], b"m4", b"moved"] {
        assert!(alive(dfs, &file));
        names::remove(dfs, root, name, false).expect("a name less");
    }
    assert!(!alive(dfs, &file));
}

fn whole_trees(dfs: &Dfs) {
    let root = &dfs.root;
    names::mkdir(dfs, root, b"tree", 0o755, 0, Ids::of_process()).expect("a directory");
    let tree = lookup::lookup(dfs, b"/tree", libc::O_RDWR).expect("the directory").node;
    let file = create(dfs, &tree, "inner");
    fill(dfs, &file);
    links::link(dfs, &file, &tree, b"inner2").expect("a name");
    links::link(dfs, &file, root, b"outer").expect("a name");
    names::remove(dfs, root, b"tree", true).expect("the tree goes");
    assert_eq!(links_of(dfs, "outer"), 1);
    assert!(alive(dfs, &file));
    names::remove(dfs, root, b"outer", false).expect("the last name");
    assert!(!alive(dfs, &file));
}

/// A name that is replaced again and again is there whenever one looks, and leads to a whole file.
fn replaced_at_once(place: &Place, balanced: bool) {
    const ROUNDS: usize = 30;
    let (dfs, other) = (place.mount(balanced), place.mount(balanced));
    fill(&dfs, &create(&dfs, &dfs.root, "state"));
    let done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            while !done.load(Ordering::Relaxed) {
                let state = open(&other, &other.root, "state", libc::O_RDONLY).expect("the name is there");
                assert_eq!(state.mode & libc::S_IFMT, libc::S_IFREG);
            }
        });
        for _ in 0..ROUNDS {
            fill(&dfs, &create(&dfs, &dfs.root, "state.new"));
            names::rename(&dfs, &dfs.root, b"state.new", &dfs.root, b"state").expect("a rename");
        }
        done.store(true, Ordering::Relaxed);
    });
}

/// Several threads, each with a mount, link and unlink one file: the count is right afterwards.
fn concurrent_names(place: &Place, balanced: bool) {
    const THREADS: usize = 3;
    const ROUNDS: usize = 12;
    let dfs = place.mount(balanced);
    let file = create(&dfs, &dfs.root, "shared");
    fill(&dfs, &file);
    links::link(&dfs, &file, &dfs.root, b"keep").expect("a name");
    std::thread::scope(|scope| {
        for thread in 0..THREADS {
            let mounted = place.mount(balanced);
            scope.spawn(move || {
                let file = open(&mounted, &mounted.root, "shared", libc::O_RDWR).expect("the file");
                for round in 0..ROUNDS {
                    let name = format!("t{thread}.{round}");
                    links::link(&mounted, &file, &mounted.root, name.as_bytes()).expect("a name");
                    if round % 3 != 0 {
                        names::remove(&mounted, &mounted.root, name.as_bytes(), false).expect("a name less");
                    }
                }
            });
        }
    });
    assert_eq!(links_of(&dfs, "keep") as usize, 2 + THREADS * ROUNDS.div_ceil(3));
}
