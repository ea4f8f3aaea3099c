//! Space of sparse files, and of the pool.

use crate::{Place, create};
use daos_dfs::mount::dfs::Dfs;
use daos_dfs::mount::node::Node;
use daos_dfs::ops::attr::stat_node;
use daos_dfs::ops::io;
use daos_dfs::ops::size;
use daos_dfs::ops::space::of_pool;

const CHUNK: u64 = 1 << 20;

pub fn run() {
    let place = Place::new(false);
    let dfs = place.mount(false);
    let before = of_pool(&dfs).expect("the pool's space");
    assert!(before.total > before.free && before.free >= before.available && before.available > 0, "{before:?}");

    let file = create(&dfs, &dfs.root, "sparse");
    holds(&dfs, &file, 0);
    write(&dfs, &file, 100, 1000);
    write(&dfs, &file, 600, 1000);
    holds(&dfs, &file, 1500);
    write(&dfs, &file, 3 * CHUNK - 10, 20);
    holds(&dfs, &file, 1520);
    // Far behind: few chunks of many.
    write(&dfs, &file, 5000 * CHUNK, 7);
    holds(&dfs, &file, 1527);
    size::punch(&dfs, &file, 100, 200).expect("a hole");
    holds(&dfs, &file, 1327);
    // A long file without holes, and one hole of whole chunks.
    let full = create(&dfs, &dfs.root, "full");
    write(&dfs, &full, 0, 12 * CHUNK + 5);
    holds(&dfs, &full, 12 * CHUNK + 5);
    size::punch(&dfs, &full, 2 * CHUNK, 3 * CHUNK).expect("a hole");
    holds(&dfs, &full, 9 * CHUNK + 5);
    let after = of_pool(&dfs).expect("the pool's space");
    assert!(after.free < before.free && after.total == before.total, "{before:?} {after:?}");
}

fn holds(dfs: &Dfs, file: &Node, bytes: u64) {
    let stat = stat_node(dfs, file).expect("attributes");
    assert_eq!(stat.blocks, bytes.div_ceil(512), "of {} bytes", stat.size);
}

fn write(dfs: &Dfs, file: &Node, offset: u64, bytes: u64) {
    io::write_at(dfs, file, offset, &vec![7u8; bytes as usize]).expect("a write");
}
