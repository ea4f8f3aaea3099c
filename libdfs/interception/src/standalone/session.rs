//! The session: what the processes of one tree share, in a sparse file in memory that each inherits.
//!
//! It has a [`Slot`] for each open file description, a [`Cache`] for each mapped file, and behind them the pages of those files
//! ([`super::cache`]). It ends with the last process. Everything is changed by atomic operations, but caches, which have a robust
//! mutex: any process may be killed at any time.

use crate::hook::filter::FOREIGN;
use crate::hook::raw;
use crate::own::HIDDEN;
use crate::settings;
use daos_common::ObjectId;
use daos_dfs::layout::entry::INODE_BYTES;
use daos_dfs::layout::location::CHAIN_MAX_BYTES;
use std::cell::UnsafeCell;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::OnceLock;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::sync::atomic::{AtomicBool, AtomicI32, AtomicU8, AtomicU32, AtomicU64};

/// Open file descriptions of a session at a time.
pub const SLOTS: usize = 16 * 1024;
/// Mapped files of a session at a time.
pub const CACHES: usize = 2 * 1024;
/// Removed directories whose attributes a session keeps.
pub const REMOVED_DIRECTORIES: usize = 256;
/// Bytes of the file that belong to one cache; the first so many are for the tables.
pub const REGION_BYTES: u64 = 1 << 42;
/// Changes with the layout.
const VERSION: u32 = 2;
/// The file's descriptor is the first free one from here, or from half of the limit: above those that programs choose themselves.
const DESCRIPTOR_FROM: u64 = 900;

/// The start of the file.
#[repr(C)]
pub struct Tables {
    /// Hash of [`VERSION`] and of what is served: a program with other settings begins its own session.
    key: AtomicU64,
    /// Random.
    pub id: AtomicU64,
    /// Slots from this one on were never used.
    pub slots_used: AtomicU32,
    /// With so many used, those that are closed are searched for before another is taken.
    pub sweep_at: AtomicU32,
    /// Caches from this one on were never used.
    pub caches_used: AtomicU32,
    /// Counts changes of permissions and owners, and removals of directories.
    pub permission_changes: AtomicU32,
    /// Counts the times that a file was made set-user-id or set-group-id.
    pub set_id_changes: AtomicU32,
    /// Counts what was put into `removed_directories`.
    pub directory_removals: AtomicU32,
    cache_lock: UnsafeCell<libc::pthread_mutex_t>,
    /// The slots.
    pub slots: [Slot; SLOTS],
    /// The caches.
    pub caches: [Cache; CACHES],
    /// What each slot stands for.
    pub slot_files: [Description; SLOTS],
    /// What each cache stands for.
    pub cache_files: [Description; CACHES],
    /// A ring of inodes: see [`super::removed_directories`].
    pub removed_directories: [Description; REMOVED_DIRECTORIES],
}

// SAFETY: the mutex is only used through the functions for it; all else is atomic.
unsafe impl Sync for Tables {}

/// An open file description.
#[repr(C)]
pub struct Slot {
    /// See [`super::placeholder`].
    pub state: AtomicU64,
    /// The file.
    pub file: Identity,
    /// Its offset.
    pub offset: AtomicU64,
    /// `O_*`
    pub flags: AtomicI32,
}

/// A mapped file.
#[repr(C)]
pub struct Cache {
    /// It stands for a file.
    pub is_used: AtomicBool,
    /// A mapping may store into it.
    pub is_writable: AtomicBool,
    /// The file.
    pub file: Identity,
    /// Nothing behind this was ever mapped.
    pub end: AtomicU64,
    /// Start and end of the range that was last read from the file, and the file's newest epoch then.
    pub loaded: [AtomicU64; 3],
}

/// Which file a slot or cache stands for.
#[repr(C)]
pub struct Identity {
    oid: [AtomicU64; 2],
    /// Its last name may have been removed: the last to close it has to look.
    pub may_be_orphan: AtomicBool,
}

/// A file as [`super::open_file::describe`] gives it.
#[repr(C)]
pub struct Description {
    length: AtomicU32,
    bytes: [AtomicU8; INODE_BYTES + CHAIN_MAX_BYTES],
}

/// This process's way to the session.
pub struct Session {
    /// The file.
    pub fd: i32,
    /// Its start, mapped.
    pub tables: &'static Tables,
}

static SESSION: OnceLock<Session> = OnceLock::new();

/// The session, if a container is served without a mount.
pub fn get() -> Option<&'static Session> {
    SESSION.get()
}

/// The tables; for calls that are known to be about the container.
pub fn tables() -> &'static Tables {
    get().expect("calls are looked at only when there is a session").tables
}

/// Joins the session that was inherited, or begins one; whether it joined.
///
/// # Errors
/// Why none can be made.
pub fn start() -> Result<bool, String> {
    let mut key = DefaultHasher::new();
    (VERSION, &settings::get().standalone).hash(&mut key);
    let inherited = std::env::var(settings::SESSION_VARIABLE).ok().and_then(|fd| join(fd.parse().ok()?, key.finish()));
    let is_inherited = inherited.is_some();
    let session = inherited.map_or_else(|| create(key.finish()), Ok)?;
    HIDDEN.insert(session.fd);
    SESSION.get_or_init(|| session);
    Ok(is_inherited)
}

fn join(fd: i32, key: u64) -> Option<Session> {
    let mut found = 0u64;
    // SAFETY: the buffer has these eight bytes.
    let read = unsafe { raw::call(libc::SYS_pread64, [fd as u64, raw::address(&raw mut found), 8, 0, 0, 0]) };
    Some(Session { fd, tables: map((read == 8 && found == key).then_some(fd)?).ok()? })
}

fn create(key: u64) -> Result<Session, String> {
    if raw::limit(libc::RLIMIT_FSIZE) != libc::RLIM_INFINITY {
        return Err(
            "without a mount it needs a large sparse file in memory, which the limit of `ulimit -f` forbids".into()
        );
    }
    let failed = |errno: i32| format!("its shared memory can't be made: {}", std::io::Error::from_raw_os_error(errno));
    let checked = |result| raw::checked(result).map_err(|error| failed(error.0));
    // SAFETY: a C string that the kernel copies.
    let low =
        checked(unsafe { raw::call(libc::SYS_memfd_create, [raw::address(c"daos-session"), 0, 0, 0, 0, 0]) })? as i32;
    let moved = raw::fcntl(low, libc::F_DUPFD, DESCRIPTOR_FROM.min(raw::limit(libc::RLIMIT_NOFILE) / 2));
    raw::close(low);
    let fd = checked(moved)? as i32;
    FOREIGN.remove(fd);
    checked(raw::numbers(libc::SYS_ftruncate, fd as u64, (CACHES as u64 + 1) * REGION_BYTES, 0))?;
    let (tables, mut id) = (map(fd).map_err(failed)?, 0u64);
    // SAFETY: the buffer has these eight bytes; the attributes are initialised before they are used, and nobody has the mutex yet.
    unsafe {
        checked(raw::call(libc::SYS_getrandom, [raw::address(&raw mut id), 8, 0, 0, 0, 0]))?;
        let mut attributes = std::mem::zeroed();
        libc::pthread_mutexattr_init(&mut attributes);
        libc::pthread_mutexattr_setpshared(&mut attributes, libc::PTHREAD_PROCESS_SHARED);
        libc::pthread_mutexattr_setrobust(&mut attributes, libc::PTHREAD_MUTEX_ROBUST);
        libc::pthread_mutex_init(tables.cache_lock.get(), &attributes);
    }
    tables.id.store(id, Relaxed);
    tables.key.store(key, Relaxed);
    Ok(Session { fd, tables })
}

fn map(fd: i32) -> Result<&'static Tables, i32> {
    let (bytes, access) = (size_of::<Tables>() as u64, (libc::PROT_READ | libc::PROT_WRITE) as u64);
    // SAFETY: a new mapping, which stays; zeros are valid tables.
    unsafe {
        let start = raw::checked(raw::call(libc::SYS_mmap, [0, bytes, access, libc::MAP_SHARED as u64, fd as u64, 0]));
        let start = start.map_err(|error| error.0)?;
        raw::numbers(libc::SYS_madvise, start, bytes, libc::MADV_DONTDUMP as u64);
        Ok(&*raw::pointer(start))
    }
}

/// The lock of all caches of the session.
pub struct CacheGuard(());

impl CacheGuard {
    /// Takes it.
    pub fn take() -> CacheGuard {
        let mutex = tables().cache_lock.get();
        // SAFETY: initialised with the session. What a killed holder left is at worst a part of a write.
        unsafe {
            if libc::pthread_mutex_lock(mutex) == libc::EOWNERDEAD {
                libc::pthread_mutex_consistent(mutex);
            }
        }
        CacheGuard(())
    }
}

impl Drop for CacheGuard {
    fn drop(&mut self) {
        // SAFETY: this thread has it.
        unsafe { libc::pthread_mutex_unlock(tables().cache_lock.get()) };
    }
}

impl Identity {
    /// The file's object.
    pub fn oid(&self) -> ObjectId {
        ObjectId { lo: self.oid[0].load(Relaxed), hi: self.oid[1].load(Relaxed) }
    }

    /// Makes it stand for another file.
    pub fn set(&self, oid: ObjectId, may_be_orphan: bool) {
        self.oid[0].store(oid.lo, Relaxed);
        self.oid[1].store(oid.hi, Relaxed);
        self.may_be_orphan.store(may_be_orphan, Relaxed);
    }
}

impl Description {
    /// Its bytes.
    pub fn load(&self) -> Vec<u8> {
        self.bytes.iter().take(self.length.load(Acquire) as usize).map(|byte| byte.load(Relaxed)).collect()
    }

    /// Replaces them.
    pub fn store(&self, bytes: &[u8]) {
        self.bytes.iter().zip(bytes).for_each(|(to, byte)| to.store(*byte, Relaxed));
        self.length.store(bytes.len() as u32, Release);
    }
}
