//! Space of sparse files, and of the pool.

use crate::{Place, create};
use daos_dfs::attr::stat_node;
use daos_dfs::io;
use daos_dfs::mount::Dfs;
use daos_dfs::node::Node;
use daos_dfs::space::of_pool;
use daos_sys as sys;
use std::ptr::null_mut;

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
    daos_dfs::size::punch(&dfs, &file, 100, 200).expect("a hole");
    holds(&dfs, &file, 1327);
    // A long file without holes, and one hole of whole chunks.
    let full = create(&dfs, &dfs.root, "full");
    write(&dfs, &full, 0, 12 * CHUNK + 5);
    holds(&dfs, &full, 12 * CHUNK + 5);
    daos_dfs::size::punch(&dfs, &full, 2 * CHUNK, 3 * CHUNK).expect("a hole");
    holds(&dfs, &full, 9 * CHUNK + 5);
    let after = of_pool(&dfs).expect("the pool's space");
    assert!(after.free < before.free && after.total == before.total, "{before:?} {after:?}");
}

fn holds(dfs: &Dfs, file: &Node, bytes: u64) {
    let stat = stat_node(dfs, file).expect("attributes");
    assert_eq!(stat.blocks, bytes.div_ceil(512), "of {} bytes", stat.size);
}

fn write(dfs: &Dfs, file: &Node, offset: u64, bytes: u64) {
    let mut data = vec![7u8; bytes as usize];
    let mut iov = sys::d_iov_t { iov_buf: data.as_mut_ptr().cast(), iov_buf_len: data.len(), iov_len: data.len() };
    let mut list = sys::d_sg_list_t { sg_nr: 1, sg_nr_out: 0, sg_iovs: &mut iov };
    // SAFETY: list and buffer live through the call, which only reads the data.
    unsafe {
        let ranges = io::whole_range(&mut list, offset).expect("a range");
        io::write(dfs, file, ranges, &mut list, null_mut()).expect("a write");
    }
}
