//! What the kernel is told of an inode, and for how long it may rely on that.
//!
//! Under leases, that is a moment for which the mount has a promise ([`daos_dfs::ops::promise`]), and otherwise no time at all. So nothing
//! has to be taken back from the kernel at a recall, which could wait for requests that in turn wait for another mount.
//!
//! # Pages
//! The kernel asks for attributes before it reads from its pages, and drops them all if the mtime differs from the last one. The mount's own
//! writes change that, too, though they have gone through the pages. While only this mount has changed an open file, the kernel therefore
//! keeps the old mtime: it is given that one before reads, and other answers are marked as overtaken, so that they reach only the program.

use crate::convert;
use crate::inodes::{Inode, Pages};
use crate::kernel::Kernel;
use daos_api::Generation;
use daos_dfs::mount::node::NodeKind;
use daos_dfs::ops::attr::Stat;
use daos_dfs::ops::promise;
use fuser::FileAttr;
use std::time::Duration;

/// The size of a file with more chunks and groups than this is costly to ask for before each read.
const WIDE: u64 = 16;
/// How long its pages are then used without a lease.
const WIDE_TIME: Duration = Duration::from_secs(1);

/// Why the kernel is told attributes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Occasion {
    /// A lookup, or a program's stat.
    Look,
    /// It is about to read.
    Read,
    /// It has changed them, and takes the mtime without a look at its pages.
    Change,
}

/// The attributes that were last read of an inode as the kernel gets them, and their timeout.
pub fn attributes(kernel: &Kernel, inode: &Inode, occasion: Occasion) -> (FileAttr, Duration) {
    let (mut stat, mut timeout) = (inode.stat(), inode.attribute_timeout());
    if inode.volume.is_leased() {
        let promised = (!timeout.is_zero()).then(|| promise::stat(&inode.volume.dfs, &inode.node)).flatten();
        let promised = promised.filter(|(promised, _)| *promised == stat).map(|(_, generation)| generation);
        timeout = match promised {
            Some(_) => timeout,
            // The kernel checks a directory's permissions at each use. Only its times may be behind then.
            None if inode.is_directory() && promise::permissions(&inode.volume.dfs, &inode.node, &stat) => timeout,
            None if occasion == Occasion::Read && !timeout.is_zero() && is_wide(inode, &stat) => WIDE_TIME,
            None => Duration::ZERO,
        };
        if matches!(inode.node.kind, NodeKind::File(_))
            && !keep_pages(kernel, inode, occasion, promised.flatten(), &mut stat)
        {
            timeout = Duration::ZERO;
        }
    }
    let mut told = convert::attributes(inode.number, &stat);
    if inode.volume.is_snapshot_directory() {
        // The ACLs say who may make and destroy snapshots, so the kernel has to let everybody ask.
        told.perm = 0o777;
    }
    (told, timeout)
}

fn is_wide(inode: &Inode, stat: &Stat) -> bool {
    u64::from(inode.node.oid.groups()) > WIDE && stat.size / WIDE > stat.block_bytes
}

/// Has the kernel keep a file's pages if they are up to date, and drop them otherwise. Whether it may cache the attributes.
fn keep_pages(
    kernel: &Kernel,
    inode: &Inode,
    occasion: Occasion,
    generation: Option<Generation>,
    stat: &mut Stat,
) -> bool {
    let mut known = inode.known();
    let (is_open, current) =
        (known.opens > 0, generation.map_or(Pages::OfItsTime, |it| Pages::Current(it, stat.mtime)));
    match (known.pages, occasion) {
        (Pages::Current(since, mtime), Occasion::Read | Occasion::Look)
            if is_open && Some(since) == generation && mtime != stat.mtime =>
        {
            drop(known);
            if occasion == Occasion::Read {
                stat.mtime = mtime
            } else {
                kernel.drop_attributes(inode)
            }
            return false;
        }
        (Pages::Current(since, _), Occasion::Change) if Some(since) == generation => known.pages = current,
        (Pages::Suspect, Occasion::Read) => {
            stat.mtime.nanos ^= 1;
            known.pages = Pages::OfItsTime;
            return false;
        }
        (Pages::Suspect, _) | (_, Occasion::Change) if is_open => {
            known.pages = Pages::Suspect;
            return false;
        }
        _ => known.pages = current,
    }
    true
}
