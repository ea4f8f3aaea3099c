//! The files, directories and symlinks that the kernel knows, by inode number.
//!
//! The number comes from the object's id, so that it is the same in all mounts; if two ids ever give one number, the later
//! takes the next free one. An inode is kept as long as the kernel refers to it: it counts, we count down. A container stays open
//! as long as one of its inodes is kept. A directory has an inode for each of its [`crate::container::routes`].

use crate::base::outage::Wait;
use crate::base::sync::locked;
use crate::cache::forgotten::{Forgotten, Trail};
use crate::container::caching::Caching;
use crate::container::claims::Claim;
use crate::container::routes::Route;
use crate::container::volume::Volume;
use crate::file::extension::Extensions;
use crate::file::lease::Leases;
use crate::file::page_writes::PageWrites;
use crate::file::pages::Pages;
use crate::file::pending::Pending;
use crate::file::promised::Promised;
use crate::file::truncation::Truncations;
use daos_api::Generation;
use daos_common::{Epoch, ObjectId};
use daos_dfs::layout::entry::Time;
use daos_dfs::layout::location::Location;
use daos_dfs::mount::node::{Node, NodeKind};
use daos_dfs::ops::attr::Stat;
use daos_dfs::ops::promise;
use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};

/// Number of the root.
pub const ROOT: u64 = 1;
/// Numbers below this are those of the root and of [`crate::cache::catalog`].
pub const FIRST_OF_CONTAINERS: u64 = 1 << 24;
/// How long at most the attributes of a locked file are cached. The kernel asks for them before it serves a read from its pages, which
/// is the only chance to refuse that read.
pub const LOCKED_ATTRIBUTE_TIME: Duration = Duration::from_secs(1);

/// A file, directory or symlink that the kernel knows.
pub struct Inode {
    /// Its number in requests.
    pub number: u64,
    /// Its `st_ino`: another number only for a directory that is not on the first route.
    pub shown_number: u64,
    /// It is closed before its container.
    pub node: Node,
    /// Once this mount has removed it. The kernel forgets it then, unless a bind mount or a descriptor has it.
    removed: OnceLock<Claim>,
    /// Its container.
    pub volume: Arc<Volume>,
    /// Who writes to it without the kernel.
    pub leases: Leases,
    /// Its gathered writes.
    pub pending: Pending,
    /// Held while its pages count as dropped, but aren't yet. Reads and writes never take it.
    pub dropping: Mutex<()>,
    /// What reads of its pages have to wait for.
    pub page_writes: Arc<PageWrites>,
    /// What short ones have to wait for.
    pub truncations: Truncations,
    /// What its readers have to wait for.
    pub extensions: Extensions,
    content_changes: AtomicU64,
    known: Mutex<Known>,
}

/// What was last seen of an inode, and what the kernel was told.
#[derive(Clone, Debug)]
pub struct Known {
    /// Attributes.
    pub stat: Stat,
    /// When an open last had the kernel drop a file's pages.
    pub cached_since: Instant,
    /// What those are known to be.
    pub pages: Pages<Generation>,
    /// Whether the kernel may cache a file's attributes under a promise.
    pub promised: Promised,
    /// The kernel has asked for its ACL, and may have that cached.
    pub has_told_acl: bool,
    /// The last answer to that, of a file.
    pub last_acl: Option<Option<Vec<u8>>>,
    /// The name under which the kernel has it, and whether it was known to have others.
    pub told: (Location, bool),
    /// The route on which the kernel was last told of it. A directory's never changes.
    pub route: Route,
    /// Of a container's root: the number of the directory in which the kernel has it, and the name there.
    pub entered_at: Option<(u64, Vec<u8>)>,
    /// When that name times out.
    pub name_until: Instant,
    /// Until when the kernel may still have a file under an earlier name, too.
    pub old_name_until: Option<Instant>,
    /// A lookup has told the kernel that this name is no longer its.
    pub is_name_lost: bool,
    /// Threads that were sent back to look it up again, since another client has moved or removed it.
    pub sent_back: Vec<u32>,
    /// What this mount has done to its name.
    pub standing: Standing,
    /// This mount has tried to remove one of its names. A lookup doesn't undo that: its answer may be from before the removal.
    pub has_had_removal: bool,
    /// Somebody has asked for a lock on it, and has it open still.
    pub has_lockers: bool,
    /// When a directory's default ACL was last read.
    pub default_acl_read: Option<Instant>,
    /// When a write last had to ask the engines for its mode, and got no lease.
    pub mode_read: Option<Instant>,
    /// The thread that is creating it, and is about to ask for its attributes.
    pub created_by: Option<u32>,
    /// The thread that last listed its extended attributes.
    pub listed_by: Option<u32>,
    /// Of a directory: its last change of names that was deferred.
    pub deferred_change: Option<DeferredChange>,
    /// Open handles.
    pub opens: usize,
    /// When this mount last began to write, truncate or allocate it.
    pub written_at: Option<Instant>,
}

/// The times that a directory shows until a change is committed.
#[derive(Clone, Copy, Debug)]
pub struct DeferredChange {
    /// The directory's last committed change before it.
    pub after: Epoch,
    pub time: Time,
}

/// What a mount has done to the name of an inode.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Standing {
    /// Nothing.
    Named,
    /// It has tried to remove or replace it, perhaps with success.
    MaybeRemoved,
    /// It has made the directory a link to a container, whose root takes its place.
    Superseded,
    /// The directory is a link to a container that can't be opened. It can only be removed.
    BrokenLink,
}

impl Inode {
    /// The attributes that were last seen.
    pub fn stat(&self) -> Stat {
        self.known().stat.clone()
    }

    /// What was last seen; not to be asked for twice in one statement.
    pub fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes an answer or notification that overtakes the requests under way ([`crate::file::short_reads`]).
    pub fn note_attribute_update(&self) {
        self.known().pages.short_reads.note_update(Wait::current().thread());
    }

    /// The writes, truncations and allocations through this mount that have ended, in whichever way.
    pub fn content_changes(&self) -> u64 {
        self.content_changes.load(Ordering::SeqCst)
    }

    /// Counts one, before it is answered.
    pub fn note_content_change(&self) {
        self.content_changes.fetch_add(1, Ordering::SeqCst);
    }

    /// Its size, if its creation is still deferred.
    pub fn size_if_new(&self) -> Option<usize> {
        self.volume.deferred.size_if_new(self.node.oid)
    }

    /// Has to come before its entry is read.
    pub fn commit_entry(&self) {
        self.volume.deferred.commit_entry_of(&self.volume.dfs, self.node.oid);
    }

    /// Has to come before a directory is listed; whether anything was deferred in it.
    pub fn commit_entries(&self) -> bool {
        self.volume.deferred.commit_entries_in(&self.volume.dfs, self.node.oid)
    }

    /// As [`Known::route`].
    pub fn route(&self) -> Route {
        self.known().route
    }

    /// Whether it is the root directory of its container.
    pub fn is_container_root(&self) -> bool {
        self.node.oid == self.volume.dfs.root.oid
    }

    /// Whether it is an entry of `.snap`.
    fn is_snapshot_root(&self) -> bool {
        self.volume.is_view() && !self.volume.is_snapshot_directory() && self.is_container_root()
    }

    /// Whether it is a directory.
    pub fn is_directory(&self) -> bool {
        matches!(self.node.kind, NodeKind::Directory(_))
    }

    /// Has a file stay readable if it is removed.
    pub fn claim(&self) -> Option<Claim> {
        (self.volume.is_live() && matches!(self.node.kind, NodeKind::File(_)))
            .then(|| self.volume.claims.claim(self.node.oid))
    }

    /// Notes that this mount has removed or replaced one of its names.
    pub fn note_removal(&self) {
        // The kernel keeps one that has other names for as long as it likes.
        if self.stat().links <= 1
            && let Some(claim) = self.claim()
        {
            let _ = self.removed.set(claim);
        }
    }

    /// Notes that the kernel has it under this name now.
    pub fn moved_to(&self, location: Location) {
        self.node.set_location(location.clone());
        let mut known = self.known();
        (known.told, known.sent_back) = ((location, self.node.shared().is_some()), Vec::new());
        known.is_name_lost = false;
    }

    /// Whether the kernel has it under this name, as far as known.
    pub fn is_told_as(&self, name: &Location) -> bool {
        let known = self.known();
        known.told.0 == *name && !known.is_name_lost
    }

    /// Whether the kernel may have a file that has one name, this one, under another.
    pub fn has_other_name(&self, name: &Location) -> bool {
        let known = self.known();
        let until = if known.told.0 == *name { known.old_name_until } else { Some(known.name_until) };
        !self.is_directory() && self.node.shared().is_none() && until.is_some_and(|until| Instant::now() < until)
    }

    /// How long the kernel may rely on its attributes; under leases, if they are promised.
    pub fn attribute_timeout(&self) -> Duration {
        let volume = &self.volume;
        let may_change_elsewhere = self.is_directory() && volume.is_live() && !volume.routes.is_only_used(self.route());
        if self.leases.has_writers() || may_change_elsewhere || self.may_have_lost_locks() {
            return Duration::ZERO;
        }
        let time = if volume.is_leased() { promise::TIME } else { volume.caching().attributes };
        time.min(if self.known().has_lockers { LOCKED_ATTRIBUTE_TIME } else { Duration::MAX })
    }

    /// How a write to it waits through an outage. Under a lock it must not land long after others have taken that.
    pub fn wait_of_write(&self, wait: Wait) -> Wait {
        if self.known().has_lockers { wait.under_lock() } else { wait }
    }

    /// Whether a lock on it is lost or in doubt.
    pub fn may_have_lost_locks(&self) -> bool {
        let has_lockers = self.known().has_lockers;
        has_lockers && !self.volume.locks.are_certain(self.node.oid)
    }

    /// How long the kernel may rely on its name. Of a file with several, nothing would tell which of them has gone.
    pub fn name_timeout(&self) -> Duration {
        let (caching, standing) = (self.volume.caching(), self.known().standing);
        match standing {
            Standing::BrokenLink => Duration::ZERO,
            _ if self.node.shared().is_some() || self.is_snapshot_root() => Duration::ZERO,
            _ if self.volume.is_leased() && self.is_container_root() => Caching::DEFAULT.directory_names,
            _ if self.volume.is_leased() => self.volume.promise_name(&self.node.location(), Some(self.node.oid)),
            _ if self.is_directory() => caching.directory_names,
            _ => caching.names,
        }
    }
}

/// Inodes with the kernel's references to them.
type Table = HashMap<u64, (Arc<Inode>, u64)>;

/// All inodes that the kernel knows.
#[derive(Default)]
pub struct Inodes {
    table: Mutex<Table>,
    /// Locked after the table.
    forgotten: Mutex<Forgotten>,
}

impl Inodes {
    /// Makes a container's root the mount's.
    pub fn set_root(&self, volume: &Arc<Volume>, root: Node, stat: Stat) {
        self.table().insert(ROOT, (new_inode(ROOT, ROOT, volume, Route::FIRST, root, stat), 1));
    }

    /// The inode of a number that the kernel has.
    pub fn get(&self, number: u64) -> Option<Arc<Inode>> {
        self.table().get(&number).map(|(inode, _)| inode.clone())
    }

    /// As [`Inodes::get`], and it gets one more reference.
    pub fn reference(&self, number: u64) -> Option<Arc<Inode>> {
        self.table().get_mut(&number).map(|(inode, references)| {
            *references += 1;
            inode.clone()
        })
    }

    /// Notes that the kernel is told of a node once more.
    pub fn remember(&self, volume: &Arc<Volume>, route: Route, node: Node, stat: Stat) -> Arc<Inode> {
        let mut table = self.table();
        let shown_number = number_in(&table, volume, Route::FIRST, node.oid);
        let is_directory = matches!(node.kind, NodeKind::Directory(_));
        let number = if is_directory { number_in(&table, volume, route, node.oid) } else { shown_number };
        let Some((inode, references)) = table.get_mut(&number) else {
            let inode = new_inode(number, shown_number, volume, route, node, stat);
            table.insert(number, (inode.clone(), 1));
            return inode;
        };
        *references += 1;
        let inode = inode.clone();
        drop(table);
        inode.node.learn_from(&node);
        locked(&inode.pending.not_created).take();
        let (location, (told, was_shared)) = (node.location(), inode.known().told.clone());
        // Of a directory the kernel keeps one name, and none of a file that was known to have several.
        let keeps_old_name = !inode.is_directory() && !was_shared && (told != location || node.shared().is_some());
        inode.moved_to(location);
        let mut known = inode.known();
        if keeps_old_name {
            known.old_name_until = Some(known.name_until);
        }
        known.name_until = name_end(volume);
        (known.stat, known.standing, known.route) = (stat, Standing::Named, route);
        drop(known);
        inode
    }

    /// Notes that the kernel forgot so many of its references.
    pub fn forget(&self, number: u64, references: u64) {
        let mut table = self.table();
        if let Some((_, left)) = table.get_mut(&number)
            && number != ROOT
        {
            *left = left.saturating_sub(references);
            if *left == 0 {
                let (gone, _) = table.remove(&number).expect("it was just found");
                self.forgotten().note(number, trail_of(&table, &gone));
                // Closing an object takes other locks, and closing a container messages.
                drop(table);
                drop(gone);
            }
        }
    }

    /// Drops the inodes of a volume and its views without waiting for the kernel to forget them, unless one of them is open or
    /// the mount's root.
    pub fn drop_volume(&self, volume: &Arc<Volume>) {
        let mut table = self.table();
        let is_in_it = |inode: &Inode| Arc::ptr_eq(&inode.volume, volume) || Arc::ptr_eq(inode.volume.live(), volume);
        if !table.values().any(|(inode, _)| is_in_it(inode) && (inode.number == ROOT || inode.known().opens > 0)) {
            table.retain(|_, (inode, _)| !is_in_it(inode));
        }
    }

    /// On how many routes the kernel has a volume. Looks at all inodes.
    pub fn count_routes(&self, volume: &Arc<Volume>) -> usize {
        self.table()
            .values()
            .filter(|(inode, _)| Arc::ptr_eq(&inode.volume, volume) && inode.is_container_root())
            .count()
    }

    /// The inode of an object in the container and on the route of `near`, if the kernel knows it.
    pub fn find(&self, near: &Inode, oid: ObjectId) -> Option<Arc<Inode>> {
        let (route, table) = (near.route(), self.table());
        let on = |route| table.get(&number_in(&table, &near.volume, route, oid)).map(|(inode, _)| inode);
        on(route).or_else(|| on(Route::FIRST).filter(|inode| !inode.is_directory())).cloned()
    }

    /// Notes that a name no longer leads to what the kernel may have under it; whether it may have had anything. Looks at all inodes.
    pub fn lose_name(&self, volume: &Arc<Volume>, name: &Location) -> bool {
        let had_it = |inode: &&Arc<Inode>| {
            let mut known = inode.known();
            Arc::ptr_eq(&inode.volume, volume)
                && known.told.0 == *name
                && !std::mem::replace(&mut known.is_name_lost, true)
        };
        self.all().iter().filter(had_it).count() > 0
    }

    /// All of them.
    pub fn all(&self) -> Vec<Arc<Inode>> {
        self.table().values().map(|(inode, _)| inode.clone()).collect()
    }

    /// The number that an object has, or would get now.
    pub fn number(&self, volume: &Arc<Volume>, route: Route, oid: ObjectId) -> u64 {
        number_in(&self.table(), volume, route, oid)
    }

    /// As [`Inodes::number`], for the root of a snapshot that need not be open.
    pub fn number_of_snapshot(&self, live: &Volume, epoch: u64) -> u64 {
        let (oid, salt) = (live.dfs.root.oid, live.salt_of_view(epoch));
        first_free(&self.table(), oid, salt, |inode| inode.node.oid == oid && inode.volume.salt == salt)
    }

    fn table(&self) -> MutexGuard<'_, Table> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Those that the kernel has known.
    pub fn forgotten(&self) -> MutexGuard<'_, Forgotten> {
        self.forgotten.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn trail_of(table: &Table, inode: &Inode) -> Trail {
    if let Some((parent, name)) = inode.known().entered_at.clone() {
        return Trail::Root { parent, name };
    }
    let root = number_in(table, &inode.volume, inode.route(), inode.volume.dfs.root.oid);
    Trail::Entry { root, oid: inode.node.oid, last_seen: inode.node.location() }
}

fn new_inode(number: u64, shown_number: u64, volume: &Arc<Volume>, route: Route, node: Node, stat: Stat) -> Arc<Inode> {
    let told = (node.location(), node.shared().is_some());
    let known = Known {
        cached_since: Instant::now(),
        pages: Pages::new(&stat),
        promised: Promised::default(),
        has_told_acl: false,
        last_acl: None,
        stat,
        told,
        route,
        entered_at: None,
        name_until: name_end(volume),
        old_name_until: None,
        is_name_lost: false,
        sent_back: Vec::new(),
        standing: Standing::Named,
        has_had_removal: false,
        has_lockers: false,
        default_acl_read: None,
        mode_read: None,
        created_by: None,
        listed_by: None,
        deferred_change: None,
        opens: 0,
        written_at: None,
    };
    Arc::new(Inode {
        number,
        shown_number,
        node,
        removed: OnceLock::new(),
        volume: volume.clone(),
        leases: Leases::default(),
        pending: Pending::default(),
        dropping: Mutex::default(),
        page_writes: Arc::default(),
        truncations: Truncations::default(),
        extensions: Extensions::default(),
        content_changes: AtomicU64::new(0),
        known: Mutex::new(known),
    })
}

/// When a file's name that the kernel is told now has surely timed out there.
fn name_end(volume: &Volume) -> Instant {
    const DELAY: Duration = Duration::from_millis(50);
    Instant::now() + if volume.caching().names.is_zero() { Duration::ZERO } else { volume.caching().names + DELAY }
}

fn number_in(table: &Table, volume: &Arc<Volume>, route: Route, oid: ObjectId) -> u64 {
    let is_it = |inode: &Inode| {
        inode.node.oid == oid && Arc::ptr_eq(&inode.volume, volume) && (!inode.is_directory() || inode.route() == route)
    };
    if table.get(&ROOT).is_some_and(|(root, _)| is_it(root)) {
        return ROOT;
    }
    first_free(table, oid, volume.salt ^ route.0, is_it)
}

/// The first of an object's numbers that no other inode has.
fn first_free(table: &Table, oid: ObjectId, salt: u64, is_it: impl Fn(&Inode) -> bool) -> u64 {
    // The low half is a small number that few objects share, the lower 32 bits of the high half tell those apart.
    let mut number = oid.lo ^ (oid.hi << 32) ^ salt;
    while number < FIRST_OF_CONTAINERS || table.get(&number).is_some_and(|(other, _)| !is_it(other)) {
        number = number.wrapping_add(0x9e37_79b9_7f4a_7c15);
    }
    number
}
