//! Reading a directory for the kernel: `.` and `..`, then the entries from a position on ([`daos_dfs::ops::listing`]).

use crate::base::sync::locked;
use crate::cache::catalog::{Catalog, Found};
use crate::cache::handles::Handle;
use crate::cache::inodes::{FIRST_OF_CONTAINERS, Inode, ROOT};
use crate::container::routes::Route;
use crate::ops::snapshots;
use crate::ops::tree::Tree;
use daos_api::Snapshot;
use daos_dfs::errno::{Errno, Result};
use daos_dfs::ops::listing::Listing;
use daos_dfs::ops::lookup;
use std::sync::Arc;

/// Position of the first entry.
const FIRST: u64 = 2;
/// Listed in the place of an inode number that isn't known. The kernel may "forget" it, so no inode has it.
const UNKNOWN: u64 = FIRST_OF_CONTAINERS - 1;
/// Entries that are looked up for one answer with attributes: as many as a page has room for.
const LOOKED_UP: usize = 25;

/// One name of an answer.
pub struct Name<'a> {
    /// The name.
    pub name: &'a [u8],
    /// The position behind it.
    pub behind: u64,
    /// Its inode number.
    pub number: u64,
    /// Its type.
    pub mode: u32,
    /// Its inode, if that was looked up: the kernel gets a reference if it takes the name.
    pub inode: Option<&'a Arc<Inode>>,
}

/// Takes a name into the answer; `false` when that is full.
pub type Add<'a> = dyn FnMut(Name<'_>) -> bool + 'a;

/// Lists names from a position on.
///
/// # Errors
/// What listing gives.
pub fn names(tree: &Tree, handle: &Handle, position: u64, add: &mut Add<'_>) -> Result<()> {
    let Handle { inode: directory, .. } = handle;
    let Some(mut listing) = begin(tree, handle, position, add) else { return Ok(()) };
    if directory.volume.is_snapshot_directory() {
        return each_snapshot(handle, position, |Snapshot { name, epoch }, behind| {
            let number = tree.inodes.number_of_snapshot(directory.volume.live(), *epoch);
            add(Name { name: name.as_bytes(), behind, number, mode: libc::S_IFDIR, inode: None })
        });
    }
    for (behind, (name, entry)) in
        listing.from(&directory.volume.dfs, &directory.node, position.saturating_sub(FIRST))?
    {
        let number = tree.inodes.number(&directory.volume, Route::FIRST, entry.oid);
        if !add(Name { name, behind: behind + FIRST, number, mode: entry.mode, inode: None }) {
            break;
        }
    }
    Ok(())
}

/// As [`names`], with their inodes as they are now: the kernel trusts them for a while.
///
/// # Errors
/// What listing and looking up give.
pub fn names_with_inodes(tree: &Tree, handle: &Handle, position: u64, add: &mut Add<'_>) -> Result<()> {
    let (directory, volume) = (&handle.inode, &handle.inode.volume);
    let Some(mut listing) = begin(tree, handle, position, add) else { return Ok(()) };
    if volume.is_snapshot_directory() {
        return each_snapshot(handle, position, |Snapshot { name, epoch }, behind| {
            let inode = snapshots::enter(tree, directory, name.as_bytes(), *epoch).ok();
            add_looked_up(tree, (name.as_bytes(), libc::S_IFDIR), behind, inode, add)
        });
    }
    let mut position = position.saturating_sub(FIRST);
    // An empty answer would end the listing, also where only some names in a row are gone.
    let there = loop {
        let listed = listing.from(&volume.dfs, &directory.node, position)?;
        if volume.is_leased() {
            directory
                .node
                .directory()?
                .object
                .prefetch_entries(&listed.iter().map(|(_, (name, _))| &name[..]).collect::<Vec<_>>())?;
        }
        let (behind, names): (Vec<u64>, Vec<&[u8]>) =
            listed.into_iter().take(LOOKED_UP).map(|(behind, (name, _))| (behind, &name[..])).unzip();
        let found =
            match lookup::lookup_each(&volume.dfs, &directory.node, &names, volume.open_flags() | libc::O_NOFOLLOW) {
                // One of them is damaged, which must not hide the others.
                Err(Errno(libc::EIO)) => {
                    let listed = listing.from(&volume.dfs, &directory.node, position)?;
                    listed.into_iter().all(|(behind, (name, entry))| {
                        add_looked_up(tree, (name, entry.mode), behind + FIRST, None, add)
                    });
                    return Ok(());
                }
                found => found?,
            };
        match behind.last() {
            Some(last) if found.iter().all(Option::is_none) => position = *last,
            _ => break behind.into_iter().zip(found).filter_map(|(behind, found)| Some((behind, found?))),
        }
    };
    for (behind, (found, stat)) in there {
        let (name, mode) = (found.node.location().name, stat.mode);
        if !add_looked_up(tree, (&name, mode), behind + FIRST, tree.remember(directory, found, stat).ok(), add) {
            break;
        }
    }
    Ok(())
}

/// Adds a name with its inode, whose reference is taken back if the answer is full. What couldn't be looked up is only named: an
/// error would lose the references that the answer holds.
fn add_looked_up(
    tree: &Tree,
    (name, mode): (&[u8], u32),
    behind: u64,
    inode: Option<Arc<Inode>>,
    add: &mut Add<'_>,
) -> bool {
    // `fuser` lists an inode's own number, so a directory that shows another is only named. The kernel gives a reference to the listed
    // number back then, and has to be given one.
    let (inode, is_only_named) = match inode {
        Some(alias) if alias.number != alias.shown_number => {
            tree.inodes.forget(alias.number, 1);
            let node = alias.node.duplicate(&alias.volume.dfs, alias.node.flags).ok();
            (node.map(|node| tree.inodes.remember(&alias.volume, Route::FIRST, node, alias.stat())), true)
        }
        inode => (inode, false),
    };
    let number = inode.as_ref().map_or(UNKNOWN, |inode| inode.number);
    let is_added = add(Name { name, behind, number, mode, inode: inode.as_ref().filter(|_| !is_only_named) });
    if !is_added {
        inode.iter().for_each(|inode| tree.inodes.forget(inode.number, 1));
    }
    is_added
}

/// Gives `take` the snapshots from a position on, each with the position behind it, until it refuses one. They are those of the
/// listing's start, so that positions stay valid while snapshots are destroyed.
fn each_snapshot(handle: &Handle, position: u64, mut take: impl FnMut(&Snapshot, u64) -> bool) -> Result<()> {
    let mut kept = locked(&handle.snapshots);
    let shown = kept.take().filter(|_| position > 0).map_or_else(|| handle.inode.volume.snapshots(), Ok)?;
    let mut from_there = kept.insert(shown).iter().zip(FIRST + 1..).skip(position.saturating_sub(FIRST) as usize);
    from_there.all(|(snapshot, behind)| take(snapshot, behind));
    Ok(())
}

/// Lists a directory of the catalog from a position on.
///
/// # Errors
/// What asking for pools or containers gives.
pub fn of_catalog(catalog: &Catalog, directory: u64, position: u64, add: &mut Add<'_>) -> Result<()> {
    let listed = catalog.list(directory)?;
    let entries = listed.iter().map(|(name, found)| match found {
        Found::Item(number) => (&name[..], *number, catalog.item(*number).map_or(0, |item| catalog.stat(&item).mode)),
        // Its number is known once it is open.
        Found::Container(..) => (&name[..], UNKNOWN, libc::S_IFDIR),
    });
    let all = [(".", directory, libc::S_IFDIR), ("..", ROOT, libc::S_IFDIR)].into_iter().chain(entries);
    let mut from_there = all.zip(1..).skip(position as usize);
    from_there
        .all(|((name, number, mode), behind)| add(Name { name: name.as_bytes(), behind, number, mode, inode: None }));
    Ok(())
}

/// Adds the dots that are wanted; the handle's listing, begun anew at position 0, unless the answer is full.
fn begin<'a>(
    tree: &Tree,
    handle: &'a Handle,
    position: u64,
    add: &mut Add<'_>,
) -> Option<std::sync::MutexGuard<'a, Listing>> {
    handle.inode.commit_entries();
    let mut listing = locked(&handle.listing);
    if position == 0 {
        *listing = Listing::default();
    }
    let parent = tree.name_of(&handle.inode).0;
    let parent = tree.inodes.get(parent).map_or(parent, |parent| parent.shown_number);
    let dots = [(1, &b"."[..], handle.inode.shown_number), (2, b"..", parent)];
    let mut wanted = dots.into_iter().filter(|(behind, ..)| *behind > position);
    wanted
        .all(|(behind, name, number)| add(Name { name, behind, number, mode: libc::S_IFDIR, inode: None }))
        .then_some(listing)
}
