//! The RPCs of operations on small files with default classes and `rd_fac` 1, and where data goes, by the engines' counters.

use crate::{Place, create, open, open_folder, pool};
use daos_api::{Anchor, PropList};
use daos_common::placement::ObjectLayout;
use daos_common::props::co;
use daos_compat_tests::requests::Engines;
use daos_dfs::admin::check::{Wanted, check};
use daos_dfs::admin::cont;
use daos_dfs::layout::superblock::Attributes;
use daos_dfs::mount::dfs::Dfs;
use daos_dfs::mount::node::Node;
use daos_dfs::ops::{attr, dir, io, names};
use std::process::Command;

const FILES: usize = 1000;
const DATA: [u8; 3901] = [7; 3901];
/// RPCs for each file on top of a limit: a transaction may meet the locks of the one before.
const RETRIES: f64 = 0.02;

pub fn engines_of(numbers: &[String]) -> Engines<'_> {
    Engines { numbers, daos_metrics: &|| Command::new("daos_metrics") }
}

/// A container with `rd_fac` 1 over ranks.
pub fn container(layout: Option<ObjectLayout>) -> Place {
    let (pool, mut props) = (pool(), PropList::new());
    props.set_number(co::REDUN_FAC, 1);
    props.set_number(co::REDUN_LVL, 1);
    layout.into_iter().for_each(|layout| props.set_number(co::OBJECT_LAYOUT, layout as u64));
    let (uuid, cont) = cont::create(pool.as_ref(), props, &Attributes::default()).expect("a container");
    Place { pool, cont, name: uuid.to_string() }
}

/// An operation, and its most RPCs in a new container and in a classic one.
type Step = (&'static str, [f64; 2], fn(&Dfs, &Node, &str));

const STEPS: [Step; 6] = [
    ("create and write", [4.0, 5.0], |dfs, dir, name| {
        io::write_at(dfs, &create(dfs, dir, name), 0, &DATA).expect("a write")
    }),
    ("stat", [1.0, 2.0], |dfs, dir, name| {
        assert_eq!(attr::stat(dfs, dir, Some(name.as_bytes())).expect("a stat").size, DATA.len() as u64)
    }),
    ("open and read", [2.0, 2.0], |dfs, dir, name| {
        let (file, mut buffer) = (open(dfs, dir, name, libc::O_RDONLY).expect("the file"), [0; 8192]);
        let bytes = io::read_at(dfs, &file, 0, &mut buffer).expect("a read");
        assert_eq!(buffer[..bytes], DATA);
    }),
    ("listing with attributes", [0.1, 0.25], |dfs, dir, name| {
        if name == "0" {
            let listed = dir::read_with_stats(dfs, dir, &mut Anchor::default(), FILES).expect("a listing");
            assert_eq!(listed.iter().filter(|(_, stat)| stat.size == DATA.len() as u64).count(), FILES);
        }
    }),
    // One of them is the open.
    ("open and append", [3.0, 6.0], |dfs, dir, name| {
        let file = open(dfs, dir, name, libc::O_WRONLY).expect("the file");
        assert_eq!(io::append_bytes(dfs, &file, &[8; 4096]), Ok(DATA.len() as u64));
    }),
    ("unlink", [2.0, 6.0], |dfs, dir, name| names::unlink(dfs, dir, name.as_bytes(), false).expect("an unlink")),
];

/// Each step has a new handle and a new mount, which have seen no file.
pub fn rpcs(engines: &[String]) {
    let mut too_dear = Vec::new();
    for (column, layout) in [None, Some(ObjectLayout::Classic)].into_iter().enumerate() {
        let mut place = container(layout);
        for (step, limits, operation) in STEPS {
            place.cont =
                daos_api::Container::open(place.pool.as_ref(), &place.name, daos_common::flags::OPEN_RW as u32)
                    .expect("a handle");
            let dfs = place.mount(false);
            let dir = open_folder(&dfs, &dfs.root, "dir", 0);
            let requests =
                engines_of(engines).during(|| (0..FILES).for_each(|name| operation(&dfs, &dir, &name.to_string())));
            let each = requests.iter().sum::<u64>() as f64 / FILES as f64;
            println!("{} targets, {layout:?}, {step}: {each}", requests.len());
            too_dear.extend((each == 0.0 || each > limits[column] + RETRIES).then_some((layout, step)));
        }
    }
    assert_eq!(too_dear, []);
}

/// A large file gets to all targets of its class, and the small files of a large directory get evenly to all of the pool.
pub fn spread(engines: &[String]) {
    let (place, engines) = (container(None), engines_of(engines));
    let dfs = place.mount(false);
    let dir = open_folder(&dfs, &dfs.root, "dir", 0);
    let large = create(&dfs, &dir, "large");
    let requests =
        engines.during(|| (0..300).for_each(|chunk| io::write_at(&dfs, &large, chunk << 20, &DATA).expect("a write")));
    assert!(
        requests.iter().filter(|count| **count > 0).count() >= 3 * large.oid.groups() as usize
            && large.oid.groups() >= 10,
        "{requests:?}"
    );

    let files: Vec<Node> = (0..6 * FILES).map(|name| create(&dfs, &dir, &name.to_string())).collect();
    let requests = engines.writes_during(|| {
        files[5 * FILES..].iter().for_each(|file| io::write_at(&dfs, file, 0, &DATA).expect("a write"))
    });
    let mean = (2 * FILES / requests.len()) as u64;
    assert!(requests.iter().all(|count| (mean / 4..mean * 2).contains(count)), "{requests:?}");
}

/// A tree goes in few commits, and leaves nothing behind. A file that is open, or has a name elsewhere, keeps its data.
pub fn tree_removal(engines: &[String]) {
    for layout in [None, Some(ObjectLayout::Classic)] {
        remove_a_tree(container(layout), engines);
    }
}

fn remove_a_tree(place: Place, engines: &[String]) {
    let dfs = place.mount(false);
    let tree = open_folder(&dfs, &dfs.root, "tree", 0);
    let directories = [open_folder(&dfs, &tree, "sub", 0), tree];
    let files = Vec::from_iter((0..FILES).map(|name| create(&dfs, &directories[name % 2], &name.to_string())));
    files.iter().for_each(|file| io::write_at(&dfs, file, 0, &DATA).expect("a write"));
    let (wide, linked, held) = (&files[0], &files[1], &files[2]);
    io::write_at(&dfs, wide, 10 << 20, &DATA).expect("a write");
    for (parent, name) in [(&directories[1], "second"), (&directories[1], "third"), (&dfs.root, "outside")] {
        names::link(&dfs, linked, parent, name.as_bytes()).expect("a link");
    }
    let hold = dfs.hold(held.oid);

    let remove = || names::unlink(&dfs, &dfs.root, b"tree", true).expect("the tree goes");
    let commits: u64 = engines_of(engines).commits_during(remove).iter().sum();
    assert!(commits < FILES as u64 / 10, "{commits} commits");
    assert_eq!(attr::stat(&dfs, &dfs.root, Some(b"outside")).expect("a stat").links, 1);
    for file in [linked, held] {
        let mut buffer = [0; DATA.len()];
        assert_eq!((io::read_at(&dfs, file, 0, &mut buffer), buffer), (Ok(DATA.len()), DATA));
    }

    drop((hold, files, directories));
    drop(dfs);
    let Place { pool, cont, name } = place;
    drop(cont);
    let found = check(pool.as_ref(), &name, &Wanted::default(), &mut drop).expect("a check");
    assert_eq!((found.entries, found.leaked, found.miscounted), (1, 0, 0));
}

/// Aggregates a container up to now.
pub fn aggregate(label: &str) {
    let pool = pool();
    let cont = daos_api::Container::open(pool.as_ref(), label, daos_common::flags::OPEN_RW as u32).expect("a handle");
    cont.as_ref().aggregate().expect("aggregation");
}
