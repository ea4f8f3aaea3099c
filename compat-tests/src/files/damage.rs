//! `file-checks damage superblock|super-object|root|type|chunk`: takes something out of the container that `DAOS_CONT` names, for
//! `daos filesystem fix-sb`, `fix-root` and `fix-entry` to mend. The entry is that of the file `/large`.

use super::{NOW, pool};
use daos_api::Container;
use daos_api::NO_TX;
use daos_common::flags;
use daos_dfs::layout::entry;
use daos_dfs::layout::entry::offset;
use daos_dfs::layout::superblock;
use daos_dfs::mount::dfs::Dfs;

pub fn run(what: &str) {
    let name = std::env::var("DAOS_CONT").expect("DAOS_CONT names a container");
    let pool = pool();
    let cont = Container::open(pool.as_ref(), &name, flags::OPEN_RW as u32).expect("the container");
    let dfs = Dfs::mount(pool.as_ref(), cont.as_ref(), libc::O_RDWR, NOW).expect("a mount");
    let root = &dfs.root.directory().expect("a directory").object;
    let entry = |field: u64, bytes: &[u8]| entry::update_fields(root, NO_TX, b"large", &[(field, bytes)]);
    match what {
        "superblock" => superblock::remove(&dfs.super_object),
        "super-object" => dfs.super_object.punch(NO_TX, 0).map_err(Into::into),
        "root" => dfs.super_object.punch_dkey(NO_TX, 0, b"/").map_err(Into::into),
        "type" => entry(offset::MODE, &(libc::S_IFDIR | 0o755).to_ne_bytes()),
        "chunk" => entry(offset::CHUNK, &4096u64.to_ne_bytes()),
        other => panic!("no such damage: {other}"),
    }
    .expect("the damage is done");
}
