//! File system check: finds leaked objects, wrong link counts and split files, and gathers statistics.
//!
//! A crash between the steps of a change in a relaxed mount leaves objects without a name. They are those that the targets list and no
//! directory leads to. Nothing is written to find them.
//!
//! Cost: a message for each directory, for every few hundred entries or shards, and for each file with hard links. Memory grows only with
//! the damage that is found; with `verify` or after a loss also with the files that have hard links.
//!
//! A damaged object is reported, and the check goes on. Where names may be missing, what has none is never removed.

use super::damage::{Depth, Finding};
use super::inventory::{Inventory, LinkedFile};
use super::{damage, split};
use crate::errno::{Errno, Result};
use crate::inode::links;
use crate::layout::entry;
use crate::layout::entry::Inode;
use crate::layout::ids::TYPE_LOCKS;
use crate::layout::superblock::MODE_BALANCED;
use crate::mount::dfs::{Dfs, Ids, new_inode};
use crate::mount::node::Node;
use crate::ops::tree::{BATCH, Batch, Walk};
use crate::ops::{attr, lookup, open};
use daos_api::{Anchor, Container, NO_TX, Object, ObjectMode, PoolRef, TemporarySnapshot};
use daos_common::{Der, ObjectId, flags};
use std::collections::{BTreeMap, HashMap, HashSet};
use std::fmt;

/// Open exclusively and revoke all other handles (`DAOS_COO_EVICT_ALL`).
const EVICT_ALL: u32 = 64;
/// Flags of the entries that the checker makes: it has to work above a quota and in a full pool.
const NEW_NAME: u64 = flags::COND_DKEY_INSERT | flags::WITH_PUNCH;

/// What [`check`] does beside counting.
#[derive(Clone, Debug, Default)]
pub struct Wanted {
    /// Tell each object.
    pub print: bool,
    /// Remove objects that no name leads to; set wrong numbers of names right.
    pub remove: bool,
    /// Give such objects names in a new directory below `/lost+found`, and so the hidden writes of split files; set wrong numbers of names right.
    pub relink: bool,
    /// Compare the replicas of every object.
    pub verify: bool,
    /// Revoke other handles of the container first.
    pub evict: bool,
    /// Name of the new directory; `None`: the time.
    pub directory: Option<Vec<u8>>,
}

/// What [`check`] found.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Found {
    /// Entries that it looked at.
    pub entries: u64,
    /// Objects that no name leads to; with `relink` only those that got a name, not what is below them.
    pub leaked: u64,
    /// Files with another number of names than they say.
    pub miscounted: u64,
    /// Objects whose replicas differ, that can't be read, or that have lost data.
    pub damaged: u64,
    /// Those of them that have lost data.
    pub lost: u64,
    /// Objects without a name that were to be removed or relinked, and were left as they are.
    pub kept: u64,
    /// Files that have hidden writes, and were left so.
    pub split: u64,
}

impl Found {
    /// Whether wrong numbers of names were left so. With too low a number, a file goes before its last name.
    #[doc(hidden)]
    pub fn leaves_miscounted(&self, wanted: &Wanted) -> bool {
        self.miscounted > 0 && !wanted.remove && !wanted.relink
    }
}

impl fmt::Display for Found {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "DFS checker: marked {} files/directories", self.entries)?;
        if self.damaged > 0 {
            writeln!(f, "DFS checker: {} OIDs failed data consistency check!", self.damaged)?;
        }
        if self.kept > 0 {
            writeln!(f, "DFS checker: {} leaked OIDs are kept: their names may be in a damaged directory", self.kept)?;
        }
        if self.split > 0 {
            writeln!(f, "DFS checker: {} files have hidden writes; relink saves them in /lost+found", self.split)?;
        }
        writeln!(f, "DFS checker: Number of files with a wrong number of names = {}", self.miscounted)?;
        write!(f, "DFS checker: Number of leaked OIDs in namespace = {}", self.leaked)
    }
}

/// Checks a container, which must not be open elsewhere. `say` gets lines to print.
///
/// # Errors
/// EINVAL: remove and relink together, or no POSIX container; EBUSY: open elsewhere; EPERM; EEXIST: the directory is
/// there; what the calls give.
pub fn check(pool: PoolRef, name: &str, wanted: &Wanted, say: &mut dyn FnMut(String)) -> Result<Found> {
    check_with_progress(pool, name, wanted, say, &mut drop)
}

/// How far a check is.
#[derive(Clone, Copy, Debug)]
pub struct Progress {
    /// Entries that it has looked at.
    pub entries: u64,
    /// Objects of the container. Most entries have one, but not those that are empty.
    pub objects: u64,
}

/// As [`check`], and calls `show` after each entry.
///
/// # Errors
/// As [`check`].
pub fn check_with_progress(
    pool: PoolRef,
    name: &str,
    wanted: &Wanted,
    say: &mut dyn FnMut(String),
    show: &mut dyn FnMut(Progress),
) -> Result<Found> {
    if wanted.remove && wanted.relink {
        return Errno::err(libc::EINVAL);
    }
    let bits = flags::OPEN_EX as u32 | if wanted.evict { EVICT_ALL } else { 0 };
    let mut cont = Container::open(pool, name, bits)?;
    let losses = cont.as_ref().losses()?;
    let has_losses = losses.recorded.is_some() || losses.is_pending;
    if has_losses {
        // Only such a handle gets a list of the objects that are left.
        drop(cont);
        cont = Container::open(pool, name, bits | flags::OPEN_FORCE as u32)?;
    }
    let dfs = Dfs::mount(pool, cont.as_ref(), libc::O_RDWR | MODE_BALANCED as i32, u64::MAX)?;
    let snapshot = TemporarySnapshot::new(cont.as_ref())?;
    let mut inventory = Inventory::of(&snapshot)?;
    let (found, reported) = Default::default();
    let mut check = Check {
        dfs: &dfs,
        snapshot,
        objects: inventory.unmarked()?.count()?,
        inventory,
        examined_links: HashSet::new(),
        wanted,
        say,
        show,
        found,
        reported,
        has_losses,
        has_unlisted: false,
        split: BTreeMap::new(),
        directory: None,
    };
    check.mark(dfs.super_oid, damage::SUPERBLOCK)?;
    check.mark(dfs.root.oid, b"/")?;
    check.mark_below(dfs.root.oid, b"/", Depth::Tree)?;
    if wanted.relink && !check.has_unlisted {
        check.relink()?;
    } else {
        check.count_names()?;
        check.remove()?;
    }
    check.separate_split()?;
    Ok(check.found)
}

struct Check<'a> {
    dfs: &'a Dfs,
    snapshot: TemporarySnapshot,
    objects: u64,
    inventory: Inventory,
    /// The shared inodes of the files with hard links that were examined, if objects are.
    examined_links: HashSet<ObjectId>,
    wanted: &'a Wanted,
    say: &'a mut dyn FnMut(String),
    show: &'a mut dyn FnMut(Progress),
    found: Found,
    /// The damaged objects.
    reported: HashSet<ObjectId>,
    /// The container has a loss record.
    has_losses: bool,
    /// Some directory couldn't be listed.
    has_unlisted: bool,
    /// The entries of split files.
    split: BTreeMap<ObjectId, Inode>,
    /// The new directory below `/lost+found`, once there is one.
    directory: Option<Node>,
}

impl Check<'_> {
    /// Marks an object as one that a name leads to, and examines it.
    fn mark(&mut self, oid: ObjectId, path: &[u8]) -> Result<()> {
        self.inventory.mark(oid)?;
        self.examine(oid, path)
    }

    /// Asks whether an object has lost data, and compares its replicas if that is wanted.
    fn examine(&mut self, oid: ObjectId, path: &[u8]) -> Result<()> {
        let mut finding = if self.has_losses { Finding::probe(self.dfs.cont, oid, NO_TX, path)? } else { None };
        if finding.is_none() && self.wanted.verify {
            finding = Finding::verify(self.dfs.cont, oid, self.snapshot.epoch(), path)?;
        }
        finding.into_iter().for_each(|finding| self.report(finding));
        Ok(())
    }

    fn report(&mut self, finding: Finding) {
        if self.reported.insert(finding.oid) {
            self.found.damaged += 1;
            self.found.lost += u64::from(finding.error.code() == Der::DATA_LOSS);
            (self.say)(finding.to_string());
        }
    }

    /// Whether all names were seen that the file system is meant to have.
    fn knows_all_names(&self) -> bool {
        !self.has_losses && !self.has_unlisted
    }

    /// Marks what is below a directory.
    fn mark_below(&mut self, top: ObjectId, top_path: &[u8], depth: Depth) -> Result<()> {
        let dfs = self.dfs;
        let unlisted = damage::walk_paths(dfs, top, top_path, depth, &mut |parent, path, inode| {
            self.found.entries += 1;
            (self.show)(Progress { entries: self.found.entries, objects: self.objects });
            if inode.has_location_record() {
                let locks = dfs.lock_table_oid(inode.oid);
                // Most files have none, and what doesn't exist may count as lost.
                if self.has_losses { self.inventory.mark(locks)? } else { self.mark(locks, path)? }
            }
            if let Some(shared) = inode.shared() {
                let name = path.rsplit(|byte| *byte == b'/').next().unwrap_or_default();
                self.inventory.add_name(shared, parent, name, inode)?;
                if (self.has_losses || self.wanted.verify) && !self.examined_links.insert(shared) {
                    return Ok(());
                }
                self.mark(shared, path)?;
            }
            match damage::own_object(inode) {
                Some(oid) => self.mark(oid, path).and_then(|()| self.look_for_split(inode, path)),
                None => Ok(self.inventory.mark(inode.oid)?),
            }
        })?;
        self.has_unlisted |= !unlisted.is_empty();
        unlisted.into_iter().for_each(|finding| self.report(finding));
        Ok(())
    }

    fn look_for_split(&mut self, entry: &Inode, path: &[u8]) -> Result<()> {
        let oid = entry.oid;
        if entry.kind() != libc::S_IFREG || self.reported.contains(&oid) || !self.inventory.suspects.remove(&oid) {
            return Ok(());
        }
        match self.dfs.cont.is_split(oid) {
            Ok(false) => {}
            Ok(true) => {
                (self.say)(Finding::of(oid, path, Der::MISMATCH.err("has hidden writes"))?.to_string());
                self.split.insert(oid, entry.clone());
            }
            Err(error) => self.report(Finding::of(oid, path, error)?),
        }
        Ok(())
    }

    /// Saves the hidden writes of split files, if that is wanted.
    fn separate_split(&mut self) -> Result<()> {
        if !self.wanted.relink {
            self.found.split = self.split.len() as u64;
            return Ok(());
        }
        for entry in std::mem::take(&mut self.split).into_values() {
            let inode = links::resolve(self.dfs, NO_TX, entry.clone())?.unwrap_or(entry);
            split::separate(self.dfs, &inode, self.lost_and_found()?)?;
        }
        Ok(())
    }

    /// Compares the numbers of names.
    fn count_names(&mut self) -> Result<()> {
        let mut files = self.inventory.linked_files()?;
        while let Some(LinkedFile { shared, entry, count }) = files.pop()? {
            let says = match links::resolve(self.dfs, NO_TX, entry.clone()) {
                Ok(inode) => inode.map(|inode| inode.links()),
                Err(errno) => {
                    self.report(damage::finding_of(shared, b"", errno)?);
                    continue;
                }
            };
            if says == Some(count) {
                continue;
            }
            self.found.miscounted += 1;
            (self.say)(format!("file {} has {count} names and says {}", entry.oid, says.unwrap_or(0)));
            if (self.wanted.remove || self.wanted.relink) && self.knows_all_names() {
                // For a shared inode that is lost. The entry has the permissions of the day when it was linked, which may be wider.
                let Ids { uid, gid } = Ids::of_process();
                let mode = if entry.kind() == libc::S_IFLNK { entry.mode } else { entry.kind() | 0o600 };
                match links::set_count(self.dfs, &Inode { mode, uid, gid, ..entry.clone() }, count) {
                    Ok(()) if says.is_none() => (self.say)(format!(
                        "file {} has lost its owner, permissions and extended attributes; only user {uid} may use it now",
                        entry.oid
                    )),
                    // Its shared inode was removed: the names lead to nothing, and can be removed too.
                    Err(Errno(libc::ENOENT)) => self.tell(|| format!("file {} is lost", entry.oid)),
                    set => set?,
                }
            }
        }
        Ok(())
    }

    /// Tells, and if that is wanted removes, what has no mark.
    fn remove(&mut self) -> Result<()> {
        self.each_unmarked(|check, oid| {
            check.leaked(oid)?;
            if !check.knows_all_names() {
                check.found.kept += u64::from(check.wanted.remove || check.wanted.relink);
            } else if check.wanted.remove {
                // A punch alone would reach only the head of such a file.
                if check.dfs.cont.is_split(oid)? {
                    check.dfs.cont.mend_split(oid)?;
                }
                Object::open_file(check.dfs.cont, oid, ObjectMode::ReadWrite)?.punch(NO_TX, 0)?;
            }
            Ok(())
        })
    }

    /// The shared inode that an object without a mark holds.
    fn shared_inode_in(&self, oid: ObjectId) -> Result<Option<Inode>> {
        let has_none = is_file(oid) || (self.has_losses && self.dfs.cont.has_lost(oid, NO_TX)?);
        if has_none { Ok(None) } else { links::shared_inode_in(self.dfs, oid) }
    }

    /// Gives names to what has no mark and is not below something else without a mark.
    fn relink(&mut self) -> Result<()> {
        // Their subdirectories have no mark either, so each name is counted once.
        self.each_unmarked(|check, oid| match is_file(oid) || check.shared_inode_in(oid)?.is_some() {
            true => Ok(()),
            false => check.mark_below(oid, format!("{oid}/").as_bytes(), Depth::Entries),
        })?;
        let mut inodes: HashMap<ObjectId, Inode> = HashMap::new();
        self.each_unmarked(|check, oid| {
            let Some(inode) = check.shared_inode_in(oid)? else { return Ok(()) };
            check.mark(oid, b"")?;
            if inode.kind() != libc::S_IFLNK {
                inodes.insert(inode.oid, inode);
            } else if !check.has_unlisted {
                // No data is lost with it.
                Object::open(check.dfs.cont, oid, ObjectMode::ReadWrite)?.punch(NO_TX, 0)?;
            }
            Ok(())
        })?;
        // Names below such a directory count: it comes back.
        self.count_names()?;
        if self.has_unlisted {
            // A second name that the file doesn't count would take its data with it.
            return self.remove();
        }
        self.each_unmarked(|check, oid| {
            check.leaked(oid)?;
            let inode = match inodes.remove(&oid) {
                Some(inode) => {
                    links::set_count(check.dfs, &inode, 1)?;
                    Inode { class: 0, ..inode }
                }
                None => check.inode_for(oid)?,
            };
            check.look_for_split(&inode, b"")?;
            let directory = check.lost_and_found()?;
            let (object, name) = (&directory.directory()?.object, oid.to_string());
            entry::insert(object, NO_TX, name.as_bytes(), NEW_NAME, &inode, b"", &[])
        })
    }

    /// The new directory below `/lost+found`.
    fn lost_and_found(&mut self) -> Result<&Node> {
        let directory = self.directory.take().map_or_else(|| self.make_directory(), Ok)?;
        Ok(self.directory.insert(directory))
    }

    fn make_directory(&mut self) -> Result<Node> {
        let dfs = self.dfs;
        let make = |parent: &Node, name: &[u8]| {
            let above = parent.directory()?;
            entry::check_name(name)?;
            let inode = open::new_directory_inode(dfs, above, libc::S_IFDIR | 0o755, 0, Ids::of_process())?;
            entry::insert(&above.object, NO_TX, name, NEW_NAME, &inode, b"", &[])?;
            Node::from_inode(dfs, parent.oid, name, &inode, Vec::new(), libc::O_RDWR)
        };
        let top = match make(&dfs.root, b"lost+found") {
            Err(Errno(libc::EEXIST)) => {
                lookup::lookup_in(dfs, &dfs.root, b"lost+found", libc::O_RDWR | libc::O_NOFOLLOW)?.node
            }
            made => made?,
        };
        let name = self.wanted.directory.clone().unwrap_or_else(|| time_name().into_bytes());
        let path = format!("/lost+found/{}", String::from_utf8_lossy(&name));
        let directory = make(&top, &name).map_err(|error| match error {
            Errno(libc::EEXIST) => Errno::explained(Der::EXIST.err(format!("{path} exists; choose another name"))),
            _ => error,
        })?;
        (self.say)(format!("DFS checker: Leaked OIDs are inserted in {path}"));
        Ok(directory)
    }

    /// An inode for an object whose entry is lost.
    fn inode_for(&mut self, oid: ObjectId) -> Result<Inode> {
        let mode = if is_file(oid) { libc::S_IFREG | 0o600 } else { libc::S_IFDIR | 0o700 };
        let mut inode = new_inode(mode, oid, Ids::of_process());
        inode.chunk_bytes = self.dfs.attributes.chunk_bytes;
        if is_file(oid) {
            // The chunk size stood in the entry. What lies far behind in a chunk says that it is larger than usual.
            let Chunks { longest, has_later } = chunks_of(self.dfs, oid)?;
            inode.chunk_bytes = inode.chunk_bytes.max(longest);
            if has_later && longest != self.dfs.attributes.chunk_bytes {
                (self.say)(format!(
                    "DFS checker: file {oid}: its chunk size is lost, and its data may be at wrong offsets: {} bytes are assumed, and \
                     its longest chunk has {longest}; `daos filesystem fix-entry --chunk-size` sets another",
                    inode.chunk_bytes
                ));
            }
        }
        Ok(inode)
    }

    fn leaked(&mut self, oid: ObjectId) -> Result<()> {
        let number = self.found.leaked;
        self.tell(|| format!("oid[{number}]: {oid}"));
        self.found.leaked += 1;
        self.examine(oid, b"")
    }

    fn tell(&mut self, line: impl FnOnce() -> String) {
        if self.wanted.print {
            (self.say)(line());
        }
    }

    fn each_unmarked(&mut self, mut act: impl FnMut(&mut Self, ObjectId) -> Result<()>) -> Result<()> {
        let mut unmarked = self.inventory.unmarked()?;
        while let Some(oid) = unmarked.pop()? {
            if oid.type_byte() != TYPE_LOCKS {
                act(self, oid)?;
            } else if (self.wanted.remove || self.wanted.relink) && self.knows_all_names() {
                // No name leads to locks. What a killed client left of them is of no use to anybody.
                Object::open(self.dfs.cont, oid, ObjectMode::ReadWrite)?.punch(NO_TX, 0)?;
            }
        }
        Ok(())
    }
}

/// What [`scan`] counted.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Census {
    /// Regular files; one with several names once.
    pub files: u64,
    /// Directories without the one where it began.
    pub directories: u64,
    /// Symlinks.
    pub symlinks: u64,
    /// Deepest entry; 1 is the first directory's own.
    pub depth: u64,
    /// Sizes of all files in bytes.
    pub bytes: u64,
    /// Size of the largest file in bytes.
    pub largest_file: u64,
    /// Entries of the largest directory.
    pub largest_directory: u64,
}

impl fmt::Display for Census {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "DFS scanner: {} scanned objects", self.files + self.directories + self.symlinks)?;
        writeln!(f, "DFS scanner: {} files", self.files)?;
        writeln!(f, "DFS scanner: {} symlinks", self.symlinks)?;
        writeln!(f, "DFS scanner: {} directories", self.directories)?;
        writeln!(f, "DFS scanner: {} max tree depth", self.depth)?;
        writeln!(f, "DFS scanner: {} bytes of total data", self.bytes)?;
        if let Some(average) = self.bytes.checked_div(self.files) {
            writeln!(f, "DFS scanner: {average} bytes per file on average")?;
        }
        writeln!(f, "DFS scanner: {} bytes is largest file size", self.largest_file)?;
        write!(f, "DFS scanner: {} entries in the largest directory", self.largest_directory)
    }
}

/// Counts what is in a container, from the directory `path` on.
///
/// # Errors
/// EINVAL: no POSIX container; ENOENT, ENOTDIR: no such container or directory; what the calls give.
pub fn scan(pool: PoolRef, name: &str, path: &[u8]) -> Result<Census> {
    let cont = Container::open(pool, name, flags::OPEN_RO as u32)?;
    let dfs = &Dfs::mount(pool, cont.as_ref(), libc::O_RDONLY | MODE_BALANCED as i32, u64::MAX)?;
    let refuse = |code: Der, why| Errno::explained(code.err(format!("{}: {why}", String::from_utf8_lossy(path))));
    let top = match lookup::lookup(dfs, path, libc::O_RDONLY) {
        Err(Errno(libc::ENOENT)) => return Err(refuse(Der::NONEXIST, "no such directory; check the path")),
        Err(Errno(libc::EINVAL)) if !path.starts_with(b"/") => {
            return Err(refuse(Der::INVAL, "the path is relative; begin it with /, the container's root"));
        }
        found => found?.node,
    };
    top.directory()?;
    let mut census = Census::default();
    let mut seen = HashSet::new();
    let mut in_directory: (Option<ObjectId>, u64) = (None, 0);
    let mut walk = Walk::new(top.oid);
    while let Some(Batch { place, entries }) = walk.next_batch(dfs, NO_TX)? {
        let before = if in_directory.0 == Some(place.directory) { in_directory.1 } else { 0 };
        in_directory = (Some(place.directory), before + entries.len() as u64);
        census.largest_directory = census.largest_directory.max(in_directory.1);
        let mut files = Vec::new();
        for (_, inode) in entries {
            census.depth = census.depth.max(place.depth);
            match inode.kind() {
                libc::S_IFDIR => census.directories += 1,
                libc::S_IFLNK => census.symlinks += 1,
                _ if inode.shared().is_some() && !seen.insert(inode.oid) => {}
                libc::S_IFREG => files.push(inode),
                _ => census.files += 1,
            }
        }
        for stat in attr::of_inodes(dfs, dfs.tx, &files)? {
            census.files += 1;
            census.bytes = census.bytes.saturating_add(stat.size);
            census.largest_file = census.largest_file.max(stat.size);
        }
    }
    Ok(census)
}

/// Whether an object is a file's.
fn is_file(oid: ObjectId) -> bool {
    daos_common::oclass::is_array_type(oid.type_byte())
}

/// What a file's data shows of its chunk size.
#[derive(Default)]
struct Chunks {
    /// The furthest end of data in any chunk.
    longest: u64,
    /// There is data behind the first, so the chunk size matters.
    has_later: bool,
}

fn chunks_of(dfs: &Dfs, oid: ObjectId) -> Result<Chunks> {
    let object = Object::open_salvaging(dfs.cont, oid)?;
    let mut anchor = Anchor::default();
    let mut chunks = Chunks::default();
    while !anchor.is_eof() {
        for dkey in object.list_dkeys(NO_TX, &mut anchor, BATCH, 8)?.iter() {
            let end = object.last_record_end(NO_TX, dkey, b"0")?;
            chunks.longest = chunks.longest.max(end);
            chunks.has_later |= end > 0 && dkey != daos_common::head::FIRST_DKEY;
        }
    }
    Ok(chunks)
}

/// The time as a name for a directory: `2026-12-17-15:04:05` of the local zone.
pub fn time_name() -> String {
    let parts = daos_api::host::local_time(entry::Time::now().seconds as libc::time_t);
    let (year, month) = (parts.tm_year + 1900, parts.tm_mon + 1);
    let (day, hour, minute, second) = (parts.tm_mday, parts.tm_hour, parts.tm_min, parts.tm_sec);
    format!("{year:04}-{month:02}-{day:02}-{hour:02}:{minute:02}:{second:02}")
}
