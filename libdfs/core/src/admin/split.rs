//! Split files: release 0.3 has put some of their writes into the body while readers looked in the head.
//!
//! Nothing tells how the writers meant the two parts to go together. So the file keeps what has been read of it, and the hidden writes
//! become a file of their own, at their offsets.

use crate::errno::Result;
use crate::layout::entry::{self, Inode};
use crate::mount::dfs::{Dfs, Ids, new_inode};
use crate::mount::node::Node;
use daos_api::{Array, NO_TX, ObjectMode};
use daos_common::{Der, flags};

/// Bytes that are copied at once.
const COPY_BYTES: u64 = 4 << 20;

/// Moves the hidden writes of a file to a new one in `directory`, for its owner alone. The name is the file's ID and `.hidden`.
///
/// # Errors
/// ENOSPC, EDQUOT: the file stays split; what the calls give.
pub(super) fn separate(dfs: &Dfs, file: &Inode, directory: &Node) -> Result<()> {
    let chunk_bytes = if file.chunk_bytes == 0 { dfs.attributes.chunk_bytes } else { file.chunk_bytes };
    let owner = Ids { uid: file.uid, gid: file.gid };
    let saved = Inode { chunk_bytes, ..new_inode(libc::S_IFREG | 0o600, dfs.new_file_oid(0)?, owner) };
    let hidden = Array::open_salvaging(dfs.cont, file.oid, chunk_bytes)?;
    copy_extents(&hidden, &Array::open_file(dfs.cont, saved.oid, ObjectMode::ReadWrite, chunk_bytes)?)?;
    // Only a whole copy gets a name, and the original goes only after that. A crash in between leaves both.
    let name = format!("{}.hidden", file.oid);
    entry::insert(&directory.directory()?.object, NO_TX, name.as_bytes(), flags::COND_DKEY_INSERT, &saved, b"", &[])?;
    Ok(dfs.cont.mend_split(file.oid)?)
}

/// Copies the data, and leaves holes as holes.
fn copy_extents(from: &Array, to: &Array) -> Result<()> {
    let mut end = 0;
    loop {
        let start = match from.next_data(NO_TX, end) {
            Err(error) if error.code() == Der::NONEXIST => return Ok(()),
            start => start?,
        };
        end = from.next_hole(NO_TX, start)?.max(start + 1);
        for at in (start..end).step_by(COPY_BYTES as usize) {
            let mut data = vec![0; (end - at).min(COPY_BYTES) as usize];
            from.read_bytes(NO_TX, &mut [(at, &mut data)])?;
            to.write_bytes(NO_TX, &[(at, &data)])?;
        }
    }
}
