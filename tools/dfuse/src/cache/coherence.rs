//! What the kernel is told of an inode, and for how long it may rely on that.
//!
//! Under leases, that is a moment for which the mount has a promise ([`daos_dfs::ops::promise`]), and otherwise no time at all. So nothing
//! has to be taken back from the kernel at a recall, which could wait for requests that in turn wait for another mount. Only the mount's
//! own change of a file ends a promise early.
//!
//! The kernel asks for attributes before it reads from its pages. Stale ones are dropped then, and when a lock is taken
//! ([`crate::file::pages`]). That waits for the file's reads and writes, so it runs only where [`crate::base::threads`] lets a request wait.

use crate::base::convert;
use crate::base::outage::Wait;
use crate::base::sync::locked;
use crate::base::system_call::{is_reading, may_map};
use crate::cache::inodes::Inode;
use crate::cache::kernel::Kernel;
use crate::file::pages::{Answer, LastChange, Mark, Occasion, Path, Seen, Step, Version};
use daos_api::Generation;
use daos_common::hlc;
use daos_dfs::layout::entry::Time;
use daos_dfs::mount::node::NodeKind;
use daos_dfs::ops::attr::{self, Stat};
use daos_dfs::ops::promise;
use fuser::{FileAttr, FopenFlags};
use std::time::{Duration, Instant};

/// More than the clocks of two engines can differ by, in seconds.
const SKEW_S: u64 = 2;
/// For this long after a write of this mount, another is expected.
const WRITER_TIME: Duration = Duration::from_secs(1);

/// Attributes as the kernel gets them, and their timeout. They were read after `asked`.
pub fn attributes(
    kernel: &Kernel,
    inode: &Inode,
    mut stat: Stat,
    asked: Mark,
    occasion: Occasion,
) -> (FileAttr, Duration) {
    let began = Instant::now();
    let mut timeout = inode.attribute_timeout();
    let is_file = matches!(inode.node.kind, NodeKind::File(_));
    let changes = inode.known().promised.changes_ended();
    let is_promised = !timeout.is_zero() && is_promised(inode, &stat);
    let is_changing = is_file && is_promised && !inode.known().promised.offer(changes, Instant::now());
    // The kernel checks a directory's permissions at each use. Only its times may be behind then.
    let has_permissions = || inode.is_directory() && promise::permissions(&inode.volume.dfs, &inode.node, &stat);
    if is_changing || (inode.volume.is_leased() && !is_promised && !timeout.is_zero() && !has_permissions()) {
        timeout = Duration::ZERO;
    }
    if is_file {
        let mut answer = revalidate_pages(kernel, inode, &stat, is_promised, asked, occasion);
        // Its bytes count towards the kernel's size before the kernel has added them, and may so have hidden another client's. The
        // size by now has both. A further append begins only when the kernel has added them.
        if occasion == Occasion::Read && inode.known().pages.has_append_since(asked) {
            refresh(kernel, inode);
            answer = inode.known().pages.overtake();
        }
        if matches!(occasion, Occasion::Read | Occasion::Look) {
            let (is_open, thread) = (inode.known().opens > 0, Wait::current().thread());
            if is_open { inode.extensions.wait(thread) } else { inode.extensions.wait_for_resize(thread) }
        }
        // A write or a resize has begun since, so the kernel won't drop the stale pages by itself.
        if matches!(answer, Answer::WithOtherMtime(_)) && !inode.known().pages.is_undisturbed(asked) {
            refresh(kernel, inode);
            answer = inode.known().pages.overtake();
        }
        // The promise has been running while that waited.
        timeout = if answer == Answer::Cached { timeout.saturating_sub(began.elapsed()) } else { Duration::ZERO };
        inode.note_attribute_update();
        match answer {
            Answer::WithMtime(mtime) | Answer::WithOtherMtime(mtime) => stat.mtime = mtime,
            Answer::Overtaken => kernel.drop_attributes(inode),
            Answer::Cached | Answer::Uncached => {}
        }
    }
    if let Some(change) = inode.known().deferred_change.filter(|change| stat.object_epoch <= change.after) {
        stat.mtime = change.time;
        stat.ctime = stat.ctime.max(change.time);
    }
    let mut told = convert::attributes(inode.number, &stat);
    if inode.volume.is_snapshot_directory() {
        // The ACLs say who may make and destroy snapshots, so the kernel has to let everybody ask.
        told.perm = 0o777;
    }
    (told, timeout)
}

/// Begins a change of a file's contents by this mount ([`crate::file::promised`]). It never waits.
pub fn begin_change(kernel: &Kernel, inode: &Inode, path: Path) {
    let mut known = inode.known();
    let now = Instant::now();
    known.written_at = Some(now);
    known.pages.begin_write(path);
    if known.promised.begin_change(now) {
        drop(known);
        kernel.drop_attributes(inode);
        inode.known().promised.withdrawn();
    }
}

/// Runs a truncation or an allocation. Like a write, it makes the kernel discard other answers.
pub fn resize<T>(kernel: &Kernel, inode: &Inode, work: impl FnOnce() -> T) -> T {
    begin_change(kernel, inode, Path::Direct);
    let result = work();
    let mut known = inode.known();
    known.pages.end_write();
    known.promised.end_change();
    result
}

fn is_promised(inode: &Inode, stat: &Stat) -> bool {
    inode.volume.is_leased()
        && promise::stat(&inode.volume.dfs, &inode.node).is_some_and(|(promised, _)| promised == *stat)
}

/// The version of a file whose attributes were just read.
fn version(inode: &Inode, stat: &Stat) -> Version<Generation> {
    let file = inode.node.file().ok().filter(|_| inode.volume.is_leased());
    // Each group takes epochs from its own engine's clock, so for a moment a write to another chunk may get a lower one.
    let is_recent = hlc::to_unix(stat.object_epoch).as_secs().abs_diff(Time::now().seconds) <= SKEW_S;
    let may_hide_change = is_recent && stat.size > stat.block_bytes && inode.volume.is_live();
    let epoch = match may_hide_change {
        false => Some(LastChange::Settled(stat.object_epoch)),
        // Without leases, pages may be late anyway.
        true => (!inode.volume.is_leased()).then_some(LastChange::Recent(stat.object_epoch)),
    };
    Version { generation: file.and_then(|it| it.generation()), epoch }
}

fn revalidate_pages(
    kernel: &Kernel,
    inode: &Inode,
    stat: &Stat,
    is_promised: bool,
    asked: Mark,
    occasion: Occasion,
) -> Answer {
    let mut known = inode.known();
    known.pages.note_answered_size(stat.size, occasion);
    // A smaller size that comes with a name is overtaken.
    if known.opens == 0 || occasion != Occasion::Entry || !known.pages.may_reach(stat.size) {
        known.pages.short_reads.note_version(stat);
    }
    if known.opens == 0 {
        // The next open looks at the pages.
        return known.pages.told(stat);
    }
    let is_truncated_beside_writers =
        known.pages.are_longer_than(stat.size) && known.written_at.is_some_and(|at| at.elapsed() < WRITER_TIME);
    drop(known);
    // A write that begins before the reader wakes would make the kernel discard the answer, and keep the stale pages. Unlike a seek, a
    // read finds the end by itself, so they are dropped by a notification. That makes the new size late, so it is done only beside writers.
    if occasion == Occasion::Read && is_truncated_beside_writers && is_reading(Wait::current().thread()) {
        inode.known().pages.overtake();
    }
    let seen = Seen { stat, version: version(inode, stat), is_promised, asked };
    if occasion == Occasion::Change {
        let is_dropping = inode.dropping.try_lock().is_err();
        let pages = &mut inode.known().pages;
        pages.changed(stat);
        let are_valid = !is_dropping && (!pages.is_filled() || pages.are_valid(seen.version));
        return if are_valid { Answer::Cached } else { Answer::Uncached };
    }
    // A lookup holds its directory's lock, so it doesn't wait.
    let dropping =
        if occasion == Occasion::Entry { inode.dropping.try_lock().ok() } else { Some(locked(&inode.dropping)) };
    if dropping.is_none() {
        return inode.known().pages.overtake();
    }
    let step = inode.known().pages.step(seen, occasion);
    if let Step::Answer(answer) = step {
        return answer;
    }
    inode.known().pages.begin_drop(Some(seen));
    kernel.drop_pages(inode);
    // Only now: the last of the old pages had zeros behind the old end.
    if step == Step::DropAndExtend && inode.known().pages.begin_extension(seen) {
        kernel.extend(inode, stat.size);
    }
    Answer::Uncached
}

/// Drops pages of a file whose version isn't known. The caller holds [`Inode::dropping`].
fn drop_all(kernel: &Kernel, inode: &Inode) {
    inode.known().pages.begin_drop(None);
    kernel.drop_pages(inode);
}

/// Has the thread that has got a lock see all that was written before, also in mappings.
pub fn after_lock(kernel: &Kernel, inode: &Inode, thread: u32) {
    inode.extensions.wait_for_resize(thread);
    inode.known().pages.short_reads.forget_versions();
    let pages = inode.known().pages.clone();
    let is_leased = inode.volume.is_leased();
    // Under a lease the next read needs these attributes anyway, and finds them cached. A mapping never asks for the size.
    let needs_stat = pages.has_generation() || may_map(thread, inode.number);
    let stat = needs_stat.then(|| attr::stat_node(&inode.volume.dfs, &inode.node)).and_then(Result::ok);
    if stat.is_none() || !is_leased {
        let _dropping = locked(&inode.dropping);
        let is_filled = inode.known().pages.is_filled();
        if is_filled {
            drop_all(kernel, inode);
        } else if !is_leased {
            kernel.drop_attributes(inode);
        }
    }
    if let Some(stat) = stat {
        revalidate_pages(kernel, inode, &stat, false, pages.mark(), Occasion::Lock);
        inode.extensions.wait(thread);
    }
}

/// Brings the pages and the size of a file up to date, without an answer that has attributes.
pub fn refresh(kernel: &Kernel, inode: &Inode) {
    let asked = inode.known().pages.mark();
    match attr::stat_node(&inode.volume.dfs, &inode.node) {
        Ok(stat) => _ = revalidate_pages(kernel, inode, &stat, false, asked, Occasion::Lock),
        // The reads find out what has become of it.
        Err(_) => {
            let _dropping = locked(&inode.dropping);
            drop_all(kernel, inode);
        }
    }
}

/// How the kernel may cache the contents of a file that is being opened with `flags`, and whose attributes were just read.
pub fn open_flags(inode: &Inode, flags: i32) -> FopenFlags {
    let caching = inode.volume.caching();
    // An append goes where the file ends when it arrives, which the page cache can't know.
    let is_direct = !caching.any_data() || flags & libc::O_APPEND != 0;
    let stat = inode.stat();
    let version = version(inode, &stat);
    let is_dropping = inode.dropping.try_lock().is_err();
    let mut known = inode.known();
    let is_young = known.cached_since.elapsed() < caching.data && !caching.data_while_open;
    // If they count as dropped, another open may be yet to drop them.
    if !is_direct && !is_dropping && is_young && known.pages.is_filled() && known.pages.are_valid(version) {
        return FopenFlags::FOPEN_KEEP_CACHE;
    }
    known.cached_since = Instant::now();
    // The kernel drops them after the answer, and other handles may read them until then.
    if known.opens == 1 {
        let asked = known.pages.mark();
        known.pages.begin_drop(Some(Seen { stat: &stat, version, is_promised: false, asked }));
    }
    if is_direct { FopenFlags::FOPEN_DIRECT_IO | FopenFlags::FOPEN_PARALLEL_DIRECT_WRITES } else { FopenFlags::empty() }
}
