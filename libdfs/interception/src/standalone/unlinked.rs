//! Files that are open somewhere in the session outlive their last name ([`daos_dfs::mount::open_files`]). Whoever finds that the last descriptor
//! and the last mapping of one are gone destroys it: the process that closes it, or, if that was killed, the next one that ends.

use super::placeholder::{self, Name};
use super::{cache, connection};
use crate::hook::raw;
use daos_common::ObjectId;
use std::cell::Cell;
use std::sync::atomic::Ordering::SeqCst;

thread_local! {
    /// The file that this thread's last removal found open.
    static KEPT: Cell<Option<ObjectId>> = const { Cell::new(None) };
}

/// Whether any process has a file open or mapped; all of them are then told that it may have no name.
pub fn keep(file: ObjectId) -> bool {
    let mut is_open = cache::keep(file);
    for (name, slot) in placeholder::all().filter(|(_, slot)| slot.file.oid() == file) {
        // Marked first: who closes it meanwhile has to see that.
        slot.file.may_be_orphan.store(true, SeqCst);
        is_open |= name.is_open();
    }
    KEPT.set(is_open.then_some(file));
    is_open
}

/// After a removal or rename: the file that it kept may have been closed before it became an orphan.
pub fn settle() {
    KEPT.take().into_iter().for_each(destroy_if_closed);
}

/// Destroys a file if it is an orphan that nobody has open. What fails here is left to the checker.
pub fn destroy_if_closed(file: ObjectId) {
    if !keep(file) {
        let _ = connection::get().and_then(|connection| connection.dfs.destroy_orphan(file));
    }
    KEPT.set(None);
}

/// After a descriptor was closed: frees its slot if that was the last, and perhaps its file; whether it was.
pub fn closed(name: Name) -> bool {
    let Ok(slot) = name.slot() else { return true };
    let (file, may_be_orphan) = (slot.file.oid(), slot.file.may_be_orphan.load(SeqCst));
    let was_last = name.free_if_closed();
    if was_last && may_be_orphan {
        destroy_if_closed(file);
    }
    was_last
}

/// At the end of a process: closes its descriptors of orphans, and destroys all that nobody has open.
pub fn close_all() {
    let orphans: Vec<Name> =
        placeholder::all().filter(|(_, slot)| slot.file.may_be_orphan.load(SeqCst)).map(|(name, _)| name).collect();
    if !orphans.is_empty() {
        let listed = std::fs::read_dir("/proc/self/fd").into_iter().flatten().flatten();
        let own: Vec<i32> = listed.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect();
        for fd in own.into_iter().filter(|fd| placeholder::name_of(*fd).is_some_and(|name| orphans.contains(&name))) {
            raw::close(fd);
        }
    }
    orphans.into_iter().for_each(|name| _ = closed(name));
    cache::free_unmapped().into_iter().for_each(destroy_if_closed);
}
