//! The threads that copy, and what they share.

use super::acls;
use super::contents::Contents;
use super::hard_links::{HardLinks, Made};
use super::placed::placed;
use super::tree::{Attributes, Directory, Entry, Kind, SmallFile, clear};
use super::{LINK_TO_CONTAINER, MARK};
use std::io::{Error, ErrorKind, Result};
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};

/// Bytes read at a time.
const BLOCK_BYTES: usize = 4 << 20;
/// Bytes of a file that are one piece of work; fewer for the unit tests, so that small files have several.
const PIECE_BYTES: u64 = if cfg!(test) { 1 << 20 } else { 64 << 20 };
/// Files that are imported together, and the size up to which they are.
const BATCH_FILES: usize = 32;
const SMALL_BYTES: usize = 64 << 10;
/// Files, or batches of them, that wait at most: a thread that lists a directory copies further ones itself.
const WAITING_MAX: usize = 4096;

/// What was copied, counted while it goes on.
#[derive(Debug, Default)]
pub struct Counts {
    /// Directories.
    pub directories: AtomicU64,
    /// Files.
    pub files: AtomicU64,
    /// Symlinks.
    pub links: AtomicU64,
    /// Bytes of files.
    pub bytes: AtomicU64,
    /// Of the files, those that were there already.
    pub there: AtomicU64,
    /// Entries that the destination can't have as they are: extended attributes, hard links, devices.
    pub unsupported: AtomicU64,
}

/// A directory that is being copied, until everything in it is.
struct Folder {
    from: Arc<dyn Directory>,
    to: Arc<dyn Directory>,
    /// What the copy gets in the end; `None`: it stays as it is.
    entry: Option<Entry>,
    above: Option<Arc<Folder>>,
    /// Path from the top, for messages.
    path: Vec<u8>,
    /// The destination was made by this copy, and had nothing in it.
    fresh: bool,
    /// Entries of the destination lose the ACLs that their sources lack.
    revokes_acls: bool,
    /// Pieces of work in it that aren't done, its listing included.
    open: AtomicUsize,
}

/// A file to copy.
struct Single {
    folder: Arc<Folder>,
    name: Vec<u8>,
    /// Its name in the destination, if it is another.
    new_name: Option<Vec<u8>>,
    entry: Entry,
}

/// A file that is copied in pieces.
struct Large {
    single: Single,
    contents: Contents,
    /// Pieces that are queued or being copied.
    open: AtomicUsize,
}

enum Work {
    Single(Single),
    /// Small files of one directory.
    Batch(Arc<Folder>, Vec<Single>),
    /// The first data from this offset on. Whoever takes it queues the next piece.
    Piece(Arc<Large>, u64),
}

/// What the threads share.
struct Copy<'a> {
    counts: &'a Counts,
    hard_links: HardLinks,
    queue: Mutex<Queue>,
    changed: Condvar,
}

#[derive(Default)]
struct Queue {
    /// The one found last is taken first, so that few are open at a time.
    directories: Vec<Arc<Folder>>,
    files: Vec<Work>,
    /// Threads at work, which may find more.
    busy: usize,
    failure: Option<Error>,
}

/// Copies what is in a directory into another, which then gets the attributes of the first. `fresh`: the other is new and
/// empty.
///
/// # Errors
/// The first error, with the path from the top; part of the tree is copied then.
pub fn copy_directory(
    from: Arc<dyn Directory>,
    to: Arc<dyn Directory>,
    fresh: bool,
    threads: usize,
    counts: &Counts,
) -> Result<()> {
    let entry = Some(from.own()?);
    let revokes_acls = !fresh && !acls::suspend_default(&*from, &*to)?;
    let top = Folder { from, to, entry, above: None, path: Vec::new(), fresh, revokes_acls, open: AtomicUsize::new(1) };
    let queue = Queue { directories: vec![Arc::new(top)], ..Queue::default() };
    run(queue, threads, counts)
}

/// Copies a file of a directory into another, under a name there.
///
/// # Errors
/// As [`copy_directory`].
pub fn copy_file(
    from: (Arc<dyn Directory>, Vec<u8>),
    to: (Arc<dyn Directory>, Vec<u8>),
    threads: usize,
    counts: &Counts,
) -> Result<()> {
    let ((from, name), (to, new_name)) = (from, to);
    let entry = from.entry(&name)?.ok_or(ErrorKind::NotFound)?;
    let open = AtomicUsize::new(1);
    let folder = Arc::new(Folder {
        from,
        to,
        entry: None,
        above: None,
        path: Vec::new(),
        fresh: false,
        revokes_acls: false,
        open,
    });
    let single = Single { folder, name, new_name: Some(new_name), entry };
    run(Queue { files: vec![Work::Single(single)], ..Queue::default() }, threads, counts)
}

fn run(queue: Queue, threads: usize, counts: &Counts) -> Result<()> {
    let copy = Copy { counts, hard_links: HardLinks::default(), queue: Mutex::new(queue), changed: Condvar::new() };
    std::thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| copy.help());
        }
    });
    copy.lock().failure.take().map_or(Ok(()), Err)
}

impl Copy<'_> {
    fn lock(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Works until there is nothing left, or something failed.
    fn help(&self) {
        let mut block = vec![0; BLOCK_BYTES];
        let mut queue = self.lock();
        while queue.failure.is_none() {
            // Files first: their number is what is bounded.
            let file = queue.files.pop();
            let directory = if file.is_none() { queue.directories.pop() } else { None };
            if file.is_none() && directory.is_none() {
                if queue.busy == 0 {
                    break;
                }
                queue = self.changed.wait(queue).unwrap_or_else(PoisonError::into_inner);
                continue;
            }
            queue.busy += 1;
            drop(queue);
            let done = match (file, directory) {
                (Some(work), _) => self.carry_out(work, &mut block),
                (None, Some(folder)) => self.list(&folder, &mut block),
                (None, None) => Ok(()),
            };
            queue = self.lock();
            queue.busy -= 1;
            if let Err(error) = done {
                queue.failure.get_or_insert(error);
            }
            self.changed.notify_all();
        }
    }

    fn carry_out(&self, work: Work, block: &mut [u8]) -> Result<()> {
        match work {
            Work::Single(single) => self.copy(single, block),
            Work::Batch(folder, singles) => self.copy_batch(&folder, singles, block),
            Work::Piece(large, offset) => self.copy_piece(&large, offset, block),
        }
    }

    /// Finds what is in a directory; makes the directories and symlinks.
    fn list(&self, folder: &Arc<Folder>, block: &mut [u8]) -> Result<()> {
        let mut batch = Vec::new();
        let visit = &mut |name: Vec<u8>, entry: Entry| {
            let path = folder.path_of(&name);
            let done = match entry.kind {
                Kind::Directory => self.enter(folder, name, entry),
                Kind::File => {
                    folder.open.fetch_add(1, Ordering::Relaxed);
                    let single = Single { folder: folder.clone(), name, new_name: None, entry };
                    let is_small = entry.bytes <= SMALL_BYTES as u64 && entry.links < 2 && !entry.is_sparse;
                    if !is_small || folder.to.importer().is_none() {
                        return self.copy_or_queue(Work::Single(single), block);
                    }
                    batch.push(single);
                    if batch.len() < BATCH_FILES {
                        return Ok(());
                    }
                    self.copy_or_queue(Work::Batch(folder.clone(), std::mem::take(&mut batch)), block)
                }
                Kind::Symlink | Kind::Special(..) => self.copy_without_contents(folder, &name, &entry),
            };
            done.map_err(|error| placed(error, &path))
        };
        folder.from.each(visit).map_err(|error| placed(error, &folder.path))?;
        self.copy_batch(folder, batch, block)?;
        self.leave(folder)
    }

    fn enter(&self, above: &Arc<Folder>, name: Vec<u8>, entry: Entry) -> Result<()> {
        let from = above.from.directory(&name)?;
        let (to, fresh) = open_or_make(&*above.to, &name, above.fresh)?;
        if !fresh && above.revokes_acls {
            acls::revoked(&*from, &*to)?.iter().try_for_each(|name| to.remove_xattr(name))?;
        }
        let revokes_acls = !fresh && !acls::suspend_default(&*from, &*to)?;
        above.open.fetch_add(1, Ordering::Relaxed);
        let (path, above) = (above.path_of(&name), Some(above.clone()));
        let folder =
            Folder { from, to, entry: Some(entry), above, path, fresh, revokes_acls, open: AtomicUsize::new(1) };
        self.lock().directories.push(Arc::new(folder));
        self.changed.notify_one();
        Ok(())
    }

    /// Copies a symlink or a special file.
    fn copy_without_contents(&self, folder: &Folder, name: &[u8], entry: &Entry) -> Result<()> {
        let copy = || {
            let target = if entry.kind == Kind::Symlink { Some(folder.from.target(name)?) } else { None };
            let there = if folder.fresh { None } else { folder.to.entry(name)? };
            match (there, &target) {
                (Some(there), None) if there.kind == entry.kind && is_copy_of(&there, entry) => return Ok(()),
                (Some(there), None) if there.kind == entry.kind => folder.to.remove(name)?,
                (Some(there), Some(target)) if is_copy_of(&there, entry) && folder.to.target(name)? == *target => {
                    return Ok(());
                }
                _ => clear(&*folder.to, name, there.as_ref())?,
            }
            match target {
                Some(target) => folder.to.symlink(name, &target, entry),
                None => folder.to.make_special(name, entry),
            }
        };
        match self.hard_links.make(entry, (&*folder.from, name), (&folder.to, name), copy) {
            Err(error) if error.raw_os_error() == Some(libc::EPERM) && entry.kind != Kind::Symlink => {
                count(&self.counts.unsupported, 1);
            }
            made => count(&self.counts.unsupported, matches!(made?, Made::CopyInsteadOfLink(())).into()),
        }
        count(&self.counts.links, (entry.kind == Kind::Symlink).into());
        Ok(())
    }

    fn copy_or_queue(&self, work: Work, block: &mut [u8]) -> Result<()> {
        let mut queue = self.lock();
        if queue.files.len() >= WAITING_MAX {
            drop(queue);
            return self.carry_out(work, block);
        }
        queue.files.push(work);
        self.changed.notify_one();
        Ok(())
    }

    fn copy_batch(&self, folder: &Arc<Folder>, singles: Vec<Single>, block: &mut [u8]) -> Result<()> {
        let (mut files, mut together, mut alone) = (Vec::new(), Vec::new(), Vec::new());
        for single in singles {
            // The ordinary way reports the errors.
            let file = single.read_if_plain(block).unwrap_or(None);
            if file.is_some() { &mut together } else { &mut alone }.push(single);
            files.extend(file);
        }
        if let Some(importer) = folder.to.importer().filter(|_| !files.is_empty())
            && importer.import(&files).map_err(|error| placed(error, &folder.path))?
        {
            count(&self.counts.files, files.len() as u64);
            count(&self.counts.bytes, files.iter().map(|file| file.data.len() as u64).sum());
            together.drain(..).try_for_each(|single| self.leave(&single.folder))?;
        }
        together.into_iter().chain(alone).try_for_each(|single| self.copy_or_queue(Work::Single(single), block))
    }

    /// Copies a file, or makes pieces of it.
    fn copy(&self, single: Single, block: &mut [u8]) -> Result<()> {
        let path = single.folder.path_of(&single.name);
        self.begin(single, block).map_err(|error| placed(error, &path))
    }

    fn begin(&self, single: Single, block: &mut [u8]) -> Result<()> {
        let (folder, name) = (&single.folder, single.new_name.as_ref().unwrap_or(&single.name));
        let open = || {
            let there = if folder.fresh { None } else { folder.to.entry(name)? };
            let usable = there.filter(|there| there.kind == Kind::File && !single.has_revoked_acl());
            if let Some(there) = usable.filter(|there| is_copy_of(there, &single.entry))
                && self.update_xattrs(&single, name, &there)?
            {
                count(&self.counts.there, 1);
                count(&self.counts.bytes, there.bytes);
                return Ok(None);
            }
            // The earlier copy stays if the source can't be opened.
            let from = folder.from.open(&single.name)?;
            if !usable.is_some_and(|there| single.may_overwrite(&there)) {
                clear(&*folder.to, name, there.as_ref())?;
            }
            let to = folder.to.create(name)?;
            Ok(Some(Contents { from, to, is_sparse: single.entry.is_sparse }))
        };
        let made = self.hard_links.make(&single.entry, (&*folder.from, &single.name), (&folder.to, name), open)?;
        count(&self.counts.unsupported, matches!(made, Made::CopyInsteadOfLink(_)).into());
        let (Made::Copy(Some(contents)) | Made::CopyInsteadOfLink(Some(contents))) = made else {
            count(&self.counts.files, 1);
            return self.leave(folder);
        };
        if single.entry.bytes > PIECE_BYTES {
            return self.copy_next_data(&Arc::new(Large { single, contents, open: AtomicUsize::new(1) }), 0, block);
        }
        contents.copy(0..u64::MAX, block, &self.counts.bytes)?;
        self.end(&single, &contents)
    }

    /// Gives an earlier copy the extended attributes that have changed since, which its time doesn't show. `false`: it has to be replaced.
    fn update_xattrs(&self, single: &Single, name: &[u8], there: &Entry) -> Result<bool> {
        let wanted = copied_xattrs(&*single.folder.from.open(&single.name)?)?;
        if wanted.is_empty() {
            return Ok(true);
        }
        let to = single.folder.to.open(name)?;
        let found = to.xattrs()?;
        if wanted.iter().all(|xattr| found.contains(xattr)) {
            return Ok(true);
        }
        if !single.may_overwrite(there) {
            return Ok(false);
        }
        self.set_xattrs(&*to, wanted).map(|()| true)
    }

    fn copy_piece(&self, large: &Arc<Large>, offset: u64, block: &mut [u8]) -> Result<()> {
        let done = self.copy_next_data(large, offset, block);
        done.map_err(|error| placed(error, &large.single.folder.path_of(&large.single.name)))
    }

    fn copy_next_data(&self, large: &Arc<Large>, offset: u64, block: &mut [u8]) -> Result<()> {
        let Large { single, contents, open } = &**large;
        let size = single.entry.bytes;
        let start = contents.next_data(offset)?.unwrap_or(size).min(size);
        let end = size.min(start.saturating_add(PIECE_BYTES));
        count(&self.counts.bytes, start - offset);
        if end < size {
            open.fetch_add(1, Ordering::Relaxed);
            self.lock().files.push(Work::Piece(large.clone(), end));
            self.changed.notify_one();
        }
        contents.copy(start..end, block, &self.counts.bytes)?;
        if open.fetch_sub(1, Ordering::AcqRel) > 1 {
            return Ok(());
        }
        contents.to.set_bytes(size)?;
        self.end(single, contents)
    }

    fn end(&self, single: &Single, contents: &Contents) -> Result<()> {
        self.give_attributes(&*contents.from, &*contents.to, &single.entry)?;
        count(&self.counts.files, 1);
        self.leave(&single.folder)
    }

    /// One piece of work in a directory is done; the last one ends the directory, and perhaps those above.
    fn leave(&self, folder: &Arc<Folder>) -> Result<()> {
        let mut at = folder;
        while at.open.fetch_sub(1, Ordering::AcqRel) == 1 {
            let above = at.above.as_ref();
            if let Some(entry) = &at.entry {
                if above.is_none() {
                    // It is whole now; that it has no mark is as good.
                    let _ = at.to.remove_xattr(MARK);
                }
                self.give_attributes(&*at.from, &*at.to, entry).map_err(|error| placed(error, &at.path))?;
                count(&self.counts.directories, 1);
            }
            let Some(above) = above else { break };
            at = above;
        }
        Ok(())
    }

    fn give_attributes(&self, from: &dyn Attributes, to: &dyn Attributes, entry: &Entry) -> Result<()> {
        self.set_xattrs(to, copied_xattrs(from)?)?;
        to.set_like(entry)
    }

    fn set_xattrs(&self, to: &dyn Attributes, xattrs: Vec<(Vec<u8>, Vec<u8>)>) -> Result<()> {
        let mut unsupported = false;
        for (name, value) in xattrs {
            match to.set_xattr(&name, &value) {
                Err(error) if matches!(error.kind(), ErrorKind::Unsupported | ErrorKind::PermissionDenied) => {
                    unsupported = true;
                }
                done => done?,
            }
        }
        count(&self.counts.unsupported, unsupported.into());
        Ok(())
    }
}

impl Single {
    /// Whether the earlier copy has an ACL that the source has lost, or can't be examined.
    fn has_revoked_acl(&self) -> bool {
        let Single { folder, name, .. } = self;
        let revoked = || acls::revoked(&*folder.from.open(name)?, &*folder.to.open(name)?);
        folder.revokes_acls && !revoked().is_ok_and(|names| names.is_empty())
    }

    /// Whether the file that is `there` is written in place, rather than removed first.
    fn may_overwrite(&self, there: &Entry) -> bool {
        // A set-id file would run the new contents with the old owner's rights.
        let is_set_id = there.mode & (libc::S_ISUID | libc::S_ISGID) != 0;
        // In a tree, its other names may stand for other files of the source by now.
        let is_shared = there.links > 1;
        let is_read_only = there.mode & libc::S_IWUSR == 0;
        !is_set_id && !(self.new_name.is_none() && (is_shared || is_read_only))
    }

    /// The whole file, if it is still small, has no extended attributes, and its name is free in the destination.
    fn read_if_plain(&self, block: &mut [u8]) -> Result<Option<SmallFile>> {
        let Single { folder, name, entry, .. } = self;
        if !folder.fresh && folder.to.entry(name)?.is_some() {
            return Ok(None);
        }
        let file = folder.from.open(name)?;
        if !file.xattrs()?.is_empty() {
            return Ok(None);
        }
        let bytes = file.read_at(0, &mut block[..=SMALL_BYTES])?;
        Ok((bytes <= SMALL_BYTES).then(|| SmallFile {
            name: name.clone(),
            entry: *entry,
            data: block[..bytes].to_vec(),
        }))
    }
}

impl Folder {
    fn path_of(&self, name: &[u8]) -> Vec<u8> {
        if self.path.is_empty() { name.to_vec() } else { [&self.path, &b"/"[..], name].concat() }
    }
}

/// Opens a directory, or makes it; whether it is new. Its owner may write to it.
///
/// # Errors
/// ENOTDIR: something else is there; what making it gives.
pub fn open_or_make(above: &dyn Directory, name: &[u8], fresh: bool) -> Result<(Arc<dyn Directory>, bool)> {
    let there = if fresh { None } else { above.entry(name)? };
    let Some(there) = there else { return Ok((above.make_directory(name)?, true)) };
    if there.kind != Kind::Directory {
        return Err(Error::new(
            ErrorKind::NotADirectory,
            "the destination has something that is no directory there; remove it, and copy again",
        ));
    }
    let opened = above.directory(name)?;
    if there.mode & 0o300 != 0o300 {
        opened.set_like(&Entry { mode: there.mode | 0o700, ..there })?;
    }
    Ok((opened, false))
}

/// Whether what is `there` has all that a copy of an entry gets last.
fn is_copy_of(there: &Entry, entry: &Entry) -> bool {
    let has_owner = there.owner == entry.owner || !rustix::process::geteuid().is_root();
    has_owner
        && (there.kind, there.bytes, there.mtime, there.mode)
            == (entry.kind, entry.bytes, entry.mtime, entry.mode_for(there.owner))
}

fn copied_xattrs(from: &dyn Attributes) -> Result<Vec<(Vec<u8>, Vec<u8>)>> {
    let mut xattrs = from.xattrs()?;
    xattrs.retain(|(name, _)| name != LINK_TO_CONTAINER && name != MARK);
    // An ACL may take away the right to set the others.
    xattrs.sort_by_key(|(name, _)| name.starts_with(b"system."));
    Ok(xattrs)
}

fn count(counter: &AtomicU64, number: u64) {
    counter.fetch_add(number, Ordering::Relaxed);
}
