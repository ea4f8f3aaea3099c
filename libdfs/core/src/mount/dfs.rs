//! A mounted file system: handles, attributes, the root, object numbers.

use super::node::{DefaultAcl, Directory, Node, NodeKind};
use super::open_files::Held;
use crate::cache::crowded::Crowded;
use crate::cache::dentry::DentryCache;
use crate::cache::parents::ParentCache;
use crate::errno::{Errno, Result};
use crate::layout::entry::Inode;
use crate::layout::ids::prop;
use crate::layout::ids::{TYPE_DIRECTORY, TYPE_FILE, TYPE_LOCKS};
use crate::layout::location::Location;
use crate::layout::superblock::{Attributes, MODE_BALANCED};
use crate::layout::{classes, entry, hints, superblock};
use daos_api::{
    AtSnapshot, ContInfo, ContRef, Container, NO_TX, Object, ObjectMode, Pool, PoolRef, PropList, TxRef,
    generate_stored_oid,
};
use daos_common::head;
use daos_common::ids::EPOCH_MAX;
use daos_common::lost::RANGE_BITS;
use daos_common::props::CONT_LAYOUTS;
use daos_common::{Der, ObjectId};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use uuid::Uuid;

/// Step of the 32-bit counter that spreads one allocated number over many object ids.
const OID_STEP: u32 = 999_999_937;
/// Most low parts that are allocated at once.
const LOWS_MAX: u64 = 256;

/// Who opened the pool and container handles of a mount.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Owner {
    /// The caller (`dfs_mount`): `dfs_umount` leaves them open.
    Caller,
    /// This library (`dfs_connect`, `dfs_global2local_all`): `dfs_disconnect` closes them.
    Library,
}

/// A mounted file system; `dfs_t` points to one.
pub struct Dfs {
    /// Pool handle.
    pub pool: PoolRef,
    /// Container handle.
    pub cont: ContRef,
    /// UUID of the container.
    pub cont_uuid: Uuid,
    /// The same handles, if this library opened them. Only a disconnect closes them.
    pub(crate) handles: Option<std::mem::ManuallyDrop<(Container, Pool)>>,
    /// Changes are allowed.
    pub writable: bool,
    /// Transaction of reads: none, or a snapshot's.
    pub tx: TxRef,
    _snapshot: Option<AtSnapshot>,
    /// Epoch of the snapshot; [`EPOCH_MAX`] for none.
    pub epoch: u64,
    /// Attributes from the superblock.
    pub attributes: Attributes,
    /// Class hints for directories and files.
    pub dir_hint: u16,
    /// The container's redundancy factor.
    pub redundancy: u64,
    /// See `dir_hint`.
    pub file_hint: u16,
    /// The superblock's object id.
    pub super_oid: ObjectId,
    /// The superblock's object, which also holds the root's own entry.
    pub super_object: Object,
    /// The root directory.
    pub root: Node,
    /// Path prefix that `dfs_lookup` skips; empty for none.
    pub prefix: Mutex<Vec<u8>>,
    /// Users that got the pool handle (`dfs_pool_get`).
    pub pool_users: AtomicU32,
    /// Users that got the container handle (`dfs_cont_get`).
    pub cont_users: AtomicU32,
    /// A stat of a file that has lost data succeeds ([`crate::ops::attr`]).
    pub stats_damaged_files: bool,
    /// A file that another client has removed can be read as a replaced one can ([`crate::ops::removed`]).
    pub reads_removed_files: bool,
    /// Where directories were last seen.
    pub(crate) parents: ParentCache,
    /// Which files and directories entries named.
    pub(crate) dentries: DentryCache,
    /// Its files can have heads (`daos_common::head`).
    pub(crate) has_heads: bool,
    pub(crate) crowded: Crowded,
    /// Open files that stay when their last name goes.
    pub(crate) held: Arc<Held>,
    numbers: Mutex<OidNumbers>,
}

/// Object numbers: `lo` from the container's allocator, `hi` stepped through all 32-bit values.
#[derive(Default)]
struct OidNumbers {
    lo: u64,
    /// How many low parts were allocated, from `lo` on.
    lows: u64,
    hi: u32,
    /// Bits of the high part that it uses.
    hi_bits: u32,
    /// Steps until `hi` is where it started.
    left: u64,
    /// Process that may use them: a forked child's copy is still its parent's.
    process: u32,
    /// [`ContRef::rebuild_version`] when `lo` was allocated. A later rebuild may record a loss that covers all older numbers.
    rebuild_version: u32,
}

impl OidNumbers {
    /// A mount that has used up its numbers takes more the next time.
    fn next_lows(&self) -> u64 {
        if self.left == 0 { (2 * self.lows).clamp(1, LOWS_MAX) } else { 1 }
    }

    fn start(lo: u64, lows: u64, hi_bits: u32, process: u32) -> OidNumbers {
        // The high parts start at a place of their own, so that ids of one `lo` are spread over placement.
        OidNumbers { lo, lows, hi: start_number(lo), hi_bits, left: lows << hi_bits, process, rebuild_version: 0 }
    }

    /// The next number; none if another `lo` is needed.
    fn next(&mut self, process: u32) -> Option<ObjectId> {
        while self.process == process && self.left > 0 {
            self.left -= 1;
            self.hi = self.hi.wrapping_add(OID_STEP);
            let number =
                ObjectId { lo: self.lo + (self.left >> self.hi_bits), hi: u64::from(self.hi) % (1 << self.hi_bits) };
            assert!(self.left >> self.hi_bits < self.lows, "a mount uses only the numbers that it was given");
            // The superblock's object and the root directory.
            if number.lo != 0 || number.hi > 1 {
                return Some(number);
            }
        }
        None
    }
}

impl Dfs {
    /// Mounts a POSIX container. `flags` are `O_RDONLY` or `O_RDWR`, with [`MODE_BALANCED`] for transactions.
    ///
    /// # Errors
    /// EINVAL: not a POSIX container; ENOENT: no superblock; EPERM: a balanced container mounted relaxed;
    /// EIO: no roots; EPROTO: another layout version.
    pub fn mount(pool: PoolRef, cont: ContRef, flags: i32, epoch: u64) -> Result<Dfs> {
        let mut props = PropList::query(&[prop::LAYOUT_TYPE, prop::ROOTS, prop::REDUN_FAC]);
        let (info, super_oid, root_oid) = roots(cont, &mut props)?;
        let redundancy = props.number(prop::REDUN_FAC).unwrap_or(0);
        let mut dfs = Dfs::assemble(pool, cont, info.uuid, flags, epoch, super_oid, root_oid)?;
        (dfs.attributes, dfs.redundancy) = (superblock::open(&dfs.super_object, dfs.tx)?, redundancy);
        if !dfs.attributes.hints.is_empty() {
            (dfs.dir_hint, dfs.file_hint) = hints::parse(&dfs.attributes.hints, redundancy)?;
        }
        // All mounts are balanced; who asks for a relaxed one is refused where upstream does so.
        if dfs.attributes.mode & !(flags as u32) & MODE_BALANCED != 0 {
            return Err(Der::NO_PERM.err("the container's mode is balanced; mount it with DFS_BALANCED").into());
        }
        let root = entry::fetch(&dfs.super_object, dfs.tx, b"/")?.ok_or(Errno(libc::ENOENT))?;
        if root.kind() != libc::S_IFDIR {
            return Errno::err(libc::ENOTDIR);
        }
        dfs.root.mode = root.mode;
        dfs.root.directory()?.inherit(Some(root.class), Some(root.chunk_bytes));
        dfs.root.directory()?.note_default_acl(DefaultAcl::of(&root));
        Ok(dfs)
    }

    /// A mount from parts already known, with no message but the opening of a snapshot.
    ///
    /// # Errors
    /// What opening the objects gives.
    pub fn assemble(
        pool: PoolRef,
        cont: ContRef,
        cont_uuid: Uuid,
        flags: i32,
        epoch: u64,
        super_oid: ObjectId,
        root_oid: ObjectId,
    ) -> Result<Dfs> {
        let mode = access_mode(flags)?;
        let writable = mode == ObjectMode::ReadWrite && epoch == EPOCH_MAX;
        let super_object = Object::open(cont, super_oid, mode)?;
        let root_object = Object::open_directory(cont, root_oid, mode)?;
        let kind = NodeKind::Directory(Directory::new(root_object, 0, 0));
        let root = Node::new(root_oid, Location::new(super_oid, b"/"), libc::S_IFDIR | 0o755, flags, kind);
        let snapshot =
            (epoch != EPOCH_MAX).then(|| AtSnapshot::open(cont, epoch)).transpose().map_err(Errno::explained)?;
        Ok(Dfs {
            pool,
            cont,
            cont_uuid,
            handles: None,
            writable,
            tx: snapshot.as_ref().map_or(NO_TX, AtSnapshot::tx),
            _snapshot: snapshot,
            epoch,
            attributes: Attributes { chunk_bytes: superblock::DEFAULT_CHUNK_BYTES, ..Attributes::default() },
            dir_hint: 0,
            redundancy: 0,
            file_hint: 0,
            super_oid,
            super_object,
            root,
            prefix: Mutex::new(Vec::new()),
            pool_users: AtomicU32::new(0),
            cont_users: AtomicU32::new(0),
            stats_damaged_files: false,
            reads_removed_files: false,
            parents: ParentCache::default(),
            dentries: DentryCache::default(),
            has_heads: cont.has_heads()?,
            crowded: Crowded::default(),
            held: Held::new(cont),
            numbers: Mutex::default(),
        })
    }

    /// Sets what lookups cut off the begin of paths; nothing for none.
    ///
    /// # Errors
    /// EINVAL: not absolute, or too long.
    pub fn set_prefix(&self, prefix: &[u8]) -> Result<()> {
        if !prefix.is_empty() && (prefix[0] != b'/' || prefix.len() >= entry::PATH_MAX) {
            return Errno::err(libc::EINVAL);
        }
        let prefix = prefix.strip_suffix(b"/").unwrap_or(prefix).to_vec();
        *self.prefix.lock().unwrap_or_else(std::sync::PoisonError::into_inner) = prefix;
        Ok(())
    }

    /// Who opened its pool and container handles.
    pub fn owner(&self) -> Owner {
        if self.handles.is_some() { Owner::Library } else { Owner::Caller }
    }

    /// Refuses changes on a read-only mount.
    ///
    /// # Errors
    /// EPERM.
    pub fn check_writable(&self) -> Result<()> {
        if self.writable { Ok(()) } else { Errno::err(libc::EPERM) }
    }

    /// The class of a new object: the one that is `asked` for, else the first of those that are handed down; 0 leaves it to libdaos.
    /// Containers of the first release may hand down a class below their redundancy factor: it is passed over.
    ///
    /// # Errors
    /// EINVAL: the one that is asked for is below the factor.
    pub fn new_class(&self, asked: u32, inherited: [u32; 2]) -> Result<u32> {
        classes::check_redundancy(asked, self.redundancy)?;
        let fits = |class: &u32| *class != 0 && classes::check_redundancy(*class, self.redundancy).is_ok();
        Ok([asked].into_iter().chain(inherited).find(fits).unwrap_or(0))
    }

    /// A new object id for a directory or symlink.
    ///
    /// # Errors
    /// What allocating numbers gives; EINVAL: a class that doesn't fit.
    pub fn new_directory_oid(&self, class: u32) -> Result<ObjectId> {
        Ok(generate_stored_oid(self.cont, self.next_number()?, TYPE_DIRECTORY, class, self.dir_hint)?)
    }

    /// A new object id for a file.
    ///
    /// # Errors
    /// As [`Dfs::new_directory_oid`].
    pub fn new_file_oid(&self, class: u32) -> Result<ObjectId> {
        Ok(generate_stored_oid(self.cont, self.next_number()?, TYPE_FILE, class, self.file_hint)?)
    }

    /// A new object id for a session of locks ([`crate::ops::locks`]).
    ///
    /// # Errors
    /// As [`Dfs::new_directory_oid`].
    pub fn new_lock_session_oid(&self) -> Result<ObjectId> {
        let class = self.new_class(0, [self.attributes.dir_class, 0])?;
        Ok(generate_stored_oid(self.cont, self.next_number()?, TYPE_LOCKS, class, self.dir_hint)?)
    }

    /// The id of the object with the shared inode of a file that has several names ([`crate::inode::links`]): the file's number,
    /// protected as directories are, in one redundancy group.
    pub fn shared_inode_oid(&self, file: ObjectId) -> ObjectId {
        self.beside(file, TYPE_DIRECTORY)
    }

    /// The id of the object with the locks of a file or directory ([`crate::ops::locks`]) and its location record ([`crate::layout::location`]).
    pub fn lock_table_oid(&self, file: ObjectId) -> ObjectId {
        self.beside(file, TYPE_LOCKS)
    }

    /// Reads an object of locks or location records; if it counts as lost, what is left of it. Sound files have such objects too, and
    /// their users cope with missing records.
    pub(crate) fn read_side_object<T>(
        &self,
        oid: ObjectId,
        mut read: impl FnMut(&Object) -> daos_common::Result<T>,
    ) -> Result<T> {
        match read(&Object::open(self.cont, oid, ObjectMode::ReadOnly)?) {
            Err(error) if error.code() == daos_common::Der::DATA_LOSS => {
                Ok(read(&Object::open_salvaging(self.cont, oid)?)?)
            }
            outcome => Ok(outcome?),
        }
    }

    fn beside(&self, file: ObjectId, kind: u8) -> ObjectId {
        let class = self.root.oid.class();
        // Classes without an ordinal have one group anyway.
        let class = if class >> 24 == 0 { class } else { (class & 0xff00_0000) | 1 };
        file.with_class(kind, class)
    }

    /// To be called when the entry of a new object is stored. That may be how this process first hears of a loss that the object's
    /// number is older than: it is then declared whole. If that fails, it stays a damaged one.
    pub fn note_made(&self, oid: ObjectId) {
        let declare = || -> Result<()> {
            let OidNumbers { lo, rebuild_version, .. } = *self.numbers();
            let newest = if rebuild_version < self.cont.rebuild_version()? { self.next_number()?.lo } else { lo };
            if newest >> RANGE_BITS != oid.lo >> RANGE_BITS {
                for oid in [oid, self.lock_table_oid(oid), self.shared_inode_oid(oid)] {
                    self.cont.forget_losses(Some(oid))?;
                }
            }
            Ok(())
        };
        let _ = declare();
    }

    fn numbers(&self) -> MutexGuard<'_, OidNumbers> {
        self.numbers.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
    }

    fn next_number(&self) -> Result<ObjectId> {
        let (process, rebuild_version) = (std::process::id(), self.cont.rebuild_version()?);
        let next =
            |numbers: &mut OidNumbers| numbers.next(process).filter(|_| numbers.rebuild_version >= rebuild_version);
        loop {
            if let Some(number) = next(&mut self.numbers()) {
                return Ok(number);
            }
            // Not under the lock: a child forked meanwhile would find it taken for ever.
            let (lows, hi_bits) =
                if self.has_heads { (self.numbers().next_lows(), head::FREE_BITS) } else { (1, u32::BITS) };
            let lo = self.cont.alloc_oids(lows)?;
            *self.numbers() = OidNumbers { rebuild_version, ..OidNumbers::start(lo, lows, hi_bits, process) };
        }
    }

    /// Counts the holders of a handle that must be returned before the unmount.
    pub fn handles_in_use(&self) -> bool {
        self.pool_users.load(Ordering::Acquire) != 0 || self.cont_users.load(Ordering::Acquire) != 0
    }
}

impl Drop for Dfs {
    fn drop(&mut self) {
        self.held.destroy_orphans();
    }
}

/// A container's state, and the ids of the superblock's object and the root directory's. Fills `props`, which has to ask
/// for the layout type and the roots.
///
/// # Errors
/// EINVAL: not a POSIX container; EIO: no roots.
pub fn roots(cont: ContRef, props: &mut PropList) -> Result<(ContInfo, ObjectId, ObjectId)> {
    let info = cont.query(props)?;
    let layout = props.number(prop::LAYOUT_TYPE);
    if layout != Some(prop::LAYOUT_POSIX) {
        let name = CONT_LAYOUTS.iter().find(|known| Some(known.1) == layout).map_or("unknown", |known| known.0);
        let refusal = Der::INVAL.err(format!("the container's type is {name}, not POSIX, so it has no files"));
        return Err(refusal.or_remedy("create one with `daos container create --type POSIX`").into());
    }
    let roots = props.roots().ok_or(Errno(libc::EIO))?;
    let (super_oid, root_oid) = (oid_at(&roots, 0), oid_at(&roots, 16));
    if is_nil(super_oid) || is_nil(root_oid) {
        return Errno::err(libc::EIO);
    }
    Ok((info, super_oid, root_oid))
}

/// The object mode of `O_RDONLY`, `O_WRONLY`, `O_RDWR`.
///
/// # Errors
/// EINVAL: none of them.
pub fn access_mode(flags: i32) -> Result<ObjectMode> {
    match flags & libc::O_ACCMODE {
        libc::O_RDONLY => Ok(ObjectMode::ReadOnly),
        libc::O_WRONLY | libc::O_RDWR => Ok(ObjectMode::ReadWrite),
        _ => Errno::err(libc::EINVAL),
    }
}

/// Who a new entry belongs to.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Ids {
    /// Owner.
    pub uid: u32,
    /// Group.
    pub gid: u32,
}

impl Ids {
    /// The effective user and group of this process.
    pub fn of_process() -> Ids {
        let (uid, gid) = daos_api::host::effective_ids();
        Ids { uid, gid }
    }
}

/// The inode of a new object, now.
pub fn new_inode(mode: u32, oid: ObjectId, owner: Ids) -> Inode {
    let now = entry::Time::now();
    Inode { mode, oid, mtime: now, ctime: now, uid: owner.uid, gid: owner.gid, ..Inode::default() }
}

/// Which state of a container is mounted.
#[derive(Clone, Copy)]
pub enum Moment<'a> {
    /// What it holds now.
    Newest,
    /// The snapshot of this epoch.
    Epoch(u64),
    /// The snapshot of this name.
    Name(&'a str),
}

impl<'a> Moment<'a> {
    /// The snapshot that a caller names by its epoch, or, if that is 0, by its name.
    ///
    /// # Errors
    /// EINVAL: neither, or the largest epoch.
    pub fn of_snapshot(epoch: u64, name: Option<&'a str>) -> Result<Moment<'a>> {
        match (epoch, name) {
            (EPOCH_MAX, _) | (0, None) => Errno::err(libc::EINVAL),
            (0, Some(name)) => Ok(Moment::Name(name)),
            (epoch, _) => Ok(Moment::Epoch(epoch)),
        }
    }

    /// Its epoch; [`EPOCH_MAX`] for the newest.
    ///
    /// # Errors
    /// ENOENT: no snapshot has the name.
    pub fn epoch(self, cont: ContRef) -> Result<u64> {
        match self {
            Moment::Newest => Ok(EPOCH_MAX),
            Moment::Epoch(epoch) => Ok(epoch),
            Moment::Name(name) => find_snapshot(cont, name),
        }
    }
}

/// The epoch of the snapshot of this name.
fn find_snapshot(cont: ContRef, name: &str) -> Result<u64> {
    let found = cont.snapshots()?.into_iter().find(|snapshot| snapshot.name == name && !name.is_empty());
    let missing = || Der::NONEXIST.err(format!("there is no snapshot {name:?}; see `daos container list-snap`"));
    found.map(|snapshot| snapshot.epoch).ok_or_else(|| Errno::explained(missing()))
}

fn start_number(lo: u64) -> u32 {
    let mixed = (lo ^ u64::from(std::process::id())).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    ((mixed >> 32) as u32).max(2)
}

fn oid_at(bytes: &[u8], at: usize) -> ObjectId {
    let word = |at: usize| {
        let mut field = [0; 8];
        field.copy_from_slice(&bytes[at..at + 8]);
        u64::from_ne_bytes(field)
    };
    ObjectId { lo: word(at), hi: word(at + 8) }
}

fn is_nil(oid: ObjectId) -> bool {
    oid.lo == 0 && oid.hi == 0
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::HashSet;

    /// Aim: no number comes twice, the superblock's and the root's never, and a forked child takes none of its parent's.
    #[test]
    fn object_numbers() {
        let mut narrow = OidNumbers::start(0, 3, head::FREE_BITS, 7);
        let all: HashSet<ObjectId> = std::iter::from_fn(|| narrow.next(7)).collect();
        assert!(
            all.len() == (3 << head::FREE_BITS) - 2 && all.iter().all(|it| it.lo < 3 && it.hi >> head::FREE_BITS == 0)
        );
        let mut numbers = OidNumbers::start(0, 1, u32::BITS, 7);
        let taken: HashSet<u64> = (0..100_000).map(|_| numbers.next(7).unwrap().hi).collect();
        assert_eq!(taken.len(), 100_000);
        numbers.hi = 0u32.wrapping_sub(OID_STEP);
        assert!(numbers.next(7).unwrap().hi > 1);
        assert_eq!(numbers.next(8), None);
        assert!(numbers.next(7).is_some());
        numbers.left = 0;
        assert_eq!(numbers.next(7), None);
    }
}
