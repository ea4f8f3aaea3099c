//! The state of a mount, and the replies that several kinds of requests share.

use crate::base::convert;
use crate::base::outage::Wait;
use crate::base::queues::Transfers;
use crate::base::reply::answered;
use crate::base::threads::Threads;
use crate::cache::catalog::{Catalog, Found, Item};
use crate::cache::coherence;
use crate::cache::handles::{Handle, Handles};
use crate::cache::inodes::{Inode, ROOT};
use crate::container::rights::{Admissions, Use};
use crate::file::pages::{Mark, Occasion};
use crate::ops::data::Data;
use crate::ops::deferred::Deferring;
use crate::ops::file_handles::FileHandles;
use crate::ops::files;
use crate::ops::ioctl::Ioctls;
use crate::ops::locks::LockDesk;
use crate::ops::tree::{Content, Tree};
use crate::ops::write_back::WriteBack;
use daos_common::hash::mix;
use daos_dfs::errno;
use daos_dfs::mount::dfs::Ids;
use daos_dfs::ops::attr::Stat;
use fuser::{FileAttr, FileHandle, Generation, INodeNo, Owner, ReplyAttr, ReplyCreate, ReplyEntry};
use std::sync::Arc;
use std::time::Duration;

/// How long the kernel may rely on pools and their labels.
pub const CATALOG_TIME: Duration = Duration::from_secs(5);
/// That of the root, and of what is in no container.
pub const GENERATION: Generation = Generation(0);

/// How requests are served.
#[derive(Clone, Copy, Debug)]
pub struct Manner {
    /// Event queues for reads and writes.
    pub queues: usize,
    /// Other mounts see the locks.
    pub shared_locks: bool,
    /// Changes are refused.
    pub is_read_only: bool,
}

/// Who has made a request.
#[derive(Clone, Copy)]
pub struct Caller {
    pub thread: u32,
    pub uid: Option<u32>,
    pub gid: Option<u32>,
}

/// What requests are answered from.
pub struct Answers {
    pub tree: Arc<Tree>,
    pub handles: Arc<Handles>,
    pub desk: Arc<LockDesk>,
    pub write_back: Arc<WriteBack>,
    pub data: Arc<Data>,
    pub ioctls: Ioctls,
    pub manner: Manner,
    pub threads: Arc<Threads>,
    admissions: Admissions,
    file_handles: FileHandles,
}

impl Answers {
    /// Of a tree.
    pub fn new(
        tree: Tree,
        desk: Arc<LockDesk>,
        write_back: Arc<WriteBack>,
        threads: Arc<Threads>,
        manner: Manner,
    ) -> Answers {
        let (tree, handles) = (Arc::new(tree), Arc::<Handles>::default());
        let ioctls = Ioctls {
            tree: tree.clone(),
            handles: handles.clone(),
            desk: desk.clone(),
            write_back: write_back.is_enabled(),
            is_read_only: manner.is_read_only,
        };
        let data = Data::new(
            Transfers::new(threads.clone(), manner.queues),
            desk.clone(),
            write_back.clone(),
            tree.kernel.clone(),
        );
        Answers {
            tree,
            handles,
            desk,
            write_back,
            data: Arc::new(data),
            ioctls,
            manner,
            threads,
            admissions: Admissions::default(),
            file_handles: FileHandles::default(),
        }
    }

    /// Checks that the caller may use an inode's container. What was mounted is open to all users of the mount, but any of them can
    /// make a link to any other container.
    ///
    /// # Errors
    /// EACCES.
    pub fn admit(&self, caller: Caller, number: INodeNo, wanted: Use) -> errno::Result<()> {
        let Some(inode) = self.tree.inodes.get(number.0) else { return Ok(()) };
        let volume = inode.volume.live();
        if self.tree.links.is_mounted(volume) {
            return Ok(());
        }
        let (uid, gid) = caller.uid.zip(caller.gid).ok_or(errno::Errno(libc::EACCES))?;
        self.admissions.check(volume, Ids { uid, gid }, wanted)
    }

    /// The handle of a request for a file's contents; EIO as [`LockDesk::check`].
    pub fn handle_for_io(&self, caller: Caller, number: FileHandle) -> errno::Result<Arc<Handle>> {
        let handle = self.handles.get(number.0)?;
        self.desk.check(number.0, &handle, caller.thread).map(|()| handle)
    }

    /// The calls that may be deferred.
    pub fn deferring(&self) -> Deferring<'_> {
        Deferring { tree: &self.tree, write_back: &self.write_back }
    }

    /// The pool or label that a number stands for.
    pub fn in_catalog(&self, number: INodeNo) -> Option<(&Catalog, Item)> {
        self.tree.catalog.as_ref().and_then(|catalog| Some((catalog, catalog.item(number.0)?)))
    }

    /// Answers a lookup above the containers.
    pub fn lookup_in_catalog(&self, catalog: &Catalog, parent: INodeNo, name: &[u8], reply: ReplyEntry) {
        match answered!(reply, catalog.lookup(parent.0, name)) {
            Found::Container(pool, container) => {
                let uuids = (&pool.to_string()[..], &container.to_string()[..]);
                self.reply_entry(self.tree.enter((parent.0, name), Default::default(), uuids), reply);
            }
            Found::Item(number) => self.lookup_number(0, number, reply),
        }
    }

    /// Answers a thread with what has a number.
    pub fn lookup_number(&self, thread: u32, number: u64, reply: ReplyEntry) {
        match self.in_catalog(INodeNo(number)) {
            Some((catalog, item)) => {
                reply.entry(&CATALOG_TIME, &convert::attributes(number, &catalog.stat(&item)), GENERATION)
            }
            None => self.reply_entry(self.file_handles.find(&self.tree, thread, number), reply),
        }
    }

    /// Answers with an inode and its name.
    pub fn reply_entry(&self, found: errno::Result<Arc<Inode>>, reply: ReplyEntry) {
        let inode = answered!(reply, found);
        let (attributes, timeout) = self.entry_attributes(&inode);
        reply.entry_with_ttls(
            &unless_acl_is_cached(&inode, timeout),
            &self.tree.name_timeout(&inode),
            &attributes,
            generation(&inode),
        );
    }

    /// Answers with a new file, opened with `O_*` flags. `creator` is the thread, if the file has a name.
    pub fn reply_created(&self, creator: Option<u32>, handle: Handle, flags: i32, reply: ReplyCreate) {
        let inode = handle.inode.clone();
        let (handle, (attributes, timeout)) = (self.handles.insert(handle), self.entry_attributes(&inode));
        let timeout = if timeout.is_zero() { timeout } else { timeout.min(inode.name_timeout()) };
        // Without a timeout, the kernel asks for the attributes again before the open returns. These are good enough for that.
        inode.known().created_by = creator.filter(|thread| timeout.is_zero() && *thread != 0);
        reply.created(
            &timeout,
            &attributes,
            generation(&inode),
            FileHandle(handle),
            coherence::open_flags(&inode, flags),
        );
    }

    /// The attributes that come with a name, and their timeout. They can't have another `st_ino` than the inode's number.
    pub fn entry_attributes(&self, inode: &Arc<Inode>) -> (FileAttr, Duration) {
        inode.known().created_by = None;
        if inode.pending.is_used() {
            self.write_back.flush(inode);
            // A lookup can't fail any more. Attributes that aren't promised are asked for again.
            let _ = files::stat(inode);
        }
        let asked = inode.known().pages.mark();
        let (attributes, timeout) = self.attributes(inode, inode.stat(), asked, Occasion::Entry);
        (attributes, if inode.number == inode.shown_number { timeout } else { Duration::ZERO })
    }

    /// As [`coherence::attributes`], with the link count that [`crate::file::link_counts`] asks for.
    fn attributes(&self, inode: &Inode, stat: Stat, asked: Mark, occasion: Occasion) -> (FileAttr, Duration) {
        let (counts, caller) = (&self.tree.link_counts, Wait::current().thread());
        if occasion == Occasion::Look && counts.wait(inode.number, caller) {
            inode.known().pages.overtake();
        }
        let (told, timeout) = coherence::attributes(&self.tree.kernel, inode, stat, asked, occasion);
        let is_unseen = matches!(occasion, Occasion::Entry | Occasion::Read);
        if is_unseen && told.nlink > 0 && counts.is_pending(inode.number, caller) {
            return (FileAttr { nlink: told.nlink.saturating_add(1), ..told }, Duration::ZERO);
        }
        (told, timeout)
    }

    /// Answers without a name, with attributes that were read after `asked`.
    pub fn reply_attributes(
        &self,
        inode: &Inode,
        stat: Stat,
        asked: Mark,
        occasion: Occasion,
        timeout_max: Duration,
        reply: ReplyAttr,
    ) {
        let (attributes, mut timeout) = self.attributes(inode, stat, asked, occasion);
        if occasion == Occasion::Change {
            timeout = unless_acl_is_cached(inode, timeout);
        }
        let timeout = if timeout_max.is_zero() { timeout_max } else { timeout };
        reply.attr(&timeout, &FileAttr { ino: INodeNo(inode.shown_number), ..attributes });
    }

    /// Makes an entry in a directory.
    pub fn make(
        &self,
        (caller, parent): (Caller, INodeNo),
        name: &[u8],
        (mode, umask): (u32, u32),
        owner: Owner,
        content: Content<'_>,
    ) -> errno::Result<Arc<Inode>> {
        self.admit(caller, parent, Use::Write)?;
        let parent = self.tree.directory_to_fill(caller.thread, parent.0)?;
        self.tree.make(&parent, name, files::without_umask(&parent, mode, umask)?, ids(owner), content)
    }
}

/// The timeout of attributes that the kernel hasn't asked for. It drops a cached ACL when it asks, and would else keep it for as long.
fn unless_acl_is_cached(inode: &Inode, timeout: Duration) -> Duration {
    if inode.known().has_told_acl { Duration::ZERO } else { timeout }
}

/// The rest of an inode's file handle. Another container or snapshot that is mounted later has the same numbers, but not this.
pub fn generation(inode: &Inode) -> Generation {
    let dfs = &inode.volume.dfs;
    let (high, low) = dfs.cont_uuid.as_u64_pair();
    if inode.number == ROOT { GENERATION } else { Generation(mix(mix(high, low), dfs.epoch) >> u32::BITS) }
}

/// The owner of something new.
pub fn ids(owner: Owner) -> Ids {
    Ids { uid: owner.uid, gid: owner.gid }
}
