//! `file-checks`: what the file system does beyond the C API (`daos_dfs`): `file-checks links|append|follow|races|stale|paths|listing|thin|space|head-classes|crowding`,
//! `rewritten|split|fill|fill-created`, and `damage WHAT` for tools to mend. `refusals|above-quota|full-pool CONTAINER...` run in the empty containers that they are given.
//! `rpcs|spread|promotion ENGINE...` count requests at the engines that `daos_metrics` knows by these numbers.
//! `aggregate CONTAINER` waits for a pass of aggregation.
//!
//! Runs on the system that the environment names (`DAOS_POOL`; see `daos_server dev`), in a container of its own. Says what
//! doesn't hold and exits with 1.

mod append;
mod calls;
mod costs;
mod damage;
mod exhausted;
mod fixture;
mod follow;
mod heads;
mod links;
mod listing;
mod paths;
mod places;
mod races;
mod refusals;
mod space;
mod stale;

use daos_api::{Container, Pool, PropList};
use daos_dfs::admin::cont;
use daos_dfs::errno::{Errno, Result};
use daos_dfs::layout::superblock::{Attributes, MODE_BALANCED};
use daos_dfs::mount::dfs::{Dfs, Ids};
use daos_dfs::mount::node::Node;
use daos_dfs::ops::open;
use daos_dfs::ops::open::OpenRequest;

/// An epoch for "now" in a mount.
const NOW: u64 = u64::MAX;

/// A container of its own, connected.
struct Place {
    pool: Pool,
    cont: Container,
    name: String,
}

impl Place {
    /// Makes a container; a balanced one is mounted so.
    fn new(balanced: bool) -> Place {
        let pool = pool();
        let attributes = Attributes { mode: if balanced { MODE_BALANCED } else { 0 }, ..Attributes::default() };
        let (uuid, cont) = cont::create(pool.as_ref(), PropList::new(), &attributes).expect("a container");
        Place { pool, cont, name: uuid.to_string() }
    }

    fn mount(&self, balanced: bool) -> Dfs {
        let flags = libc::O_RDWR | if balanced { MODE_BALANCED as i32 } else { 0 };
        Dfs::mount(self.pool.as_ref(), self.cont.as_ref(), flags, NOW).expect("a mount")
    }
}

fn pool() -> Pool {
    let name = std::env::var("DAOS_POOL").expect("DAOS_POOL names a pool");
    Pool::connect(&name, None, true).expect("the pool")
}

/// Opens or makes a file.
fn open(dfs: &Dfs, parent: &Node, name: &str, flags: i32) -> Result<Node> {
    let mode = libc::S_IFREG | 0o644;
    let request = OpenRequest { mode, flags, class: 0, chunk_bytes: 0, target: None, owner: Ids::of_process() };
    open::open(dfs, parent, name.as_bytes(), request).map(|(node, _)| node)
}

/// Opens a folder, which is made of a class if it isn't there.
fn open_folder(dfs: &Dfs, parent: &Node, name: &str, class: u32) -> Node {
    let (mode, flags) = (libc::S_IFDIR | 0o755, libc::O_CREAT | libc::O_RDWR);
    let request = OpenRequest { mode, flags, class, chunk_bytes: 0, target: None, owner: Ids::of_process() };
    open::open(dfs, parent, name.as_bytes(), request).expect("a folder").0
}

fn create(dfs: &Dfs, parent: &Node, name: &str) -> Node {
    open(dfs, parent, name, libc::O_CREAT | libc::O_EXCL | libc::O_RDWR).expect("a new file")
}

/// The errno of what has to fail.
fn errno<T>(result: Result<T>) -> i32 {
    result.err().map_or(0, |Errno(number)| number)
}

fn main() {
    let arguments: Vec<String> = std::env::args().collect();
    daos_api::init().expect("the library starts");
    match arguments.get(1).map(String::as_str) {
        Some("links") => links::run(),
        Some("append") => append::run(&arguments[0]),
        Some("follow") => follow::run(),
        Some("races") => races::run(),
        Some("moved-out") => races::moved_out(),
        Some("exchanged") => races::exchanged(),
        Some("stale") => stale::run(),
        Some("paths") => paths::run(),
        Some("listing") => listing::run(),
        Some("thin") => listing::thin(),
        Some("space") => space::run(),
        Some("head-classes") => heads::classes(),
        Some("crowding") => heads::crowding(),
        Some("rewritten") => places::rewritten(),
        Some("split") => places::split(),
        Some("lost-chunk-size") => places::lost_chunk_size(),
        Some("fill") => places::fill(0),
        Some("fill-created") => places::fill(3000),
        Some("promotion") => places::promotes_once(&arguments[2..]),
        Some("rpcs") => costs::rpcs(&arguments[2..]),
        Some("spread") => costs::spread(&arguments[2..]),
        Some("tree-removal") => costs::tree_removal(&arguments[2..]),
        Some("aggregate") => costs::aggregate(&arguments[2]),
        Some("refusals") => refusals::run(&arguments[2..]),
        Some("above-quota") => exhausted::run(exhausted::Limit::Quota, &arguments[2..]),
        Some("full-pool") => exhausted::run(exhausted::Limit::Pool, &arguments[2..]),
        Some("append-writer") => append::writer(&arguments[2..]),
        Some("damage") => damage::run(arguments.get(2).map_or("", String::as_str)),
        _ => {
            eprintln!("usage: file-checks links|append|follow|races|stale|paths|listing|thin|space");
            std::process::exit(2);
        }
    }
    daos_api::fini().expect("the library ends");
    println!("ok");
}
