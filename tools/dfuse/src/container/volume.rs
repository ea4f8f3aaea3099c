//! A container that is open for a mount: the mounted one, or one that a link or a pool's directory leads to; or a view of one
//! below its `.snap` ([`crate::ops::snapshots`]).

use crate::base::log::log;
use crate::base::outage::Wait;
use crate::base::queues::LazyQueue;
use crate::base::sync::locked;
use crate::container::borrowed::Borrowed;
use crate::container::caching::Caching;
use crate::container::claims::Claims;
use crate::container::lock_access::LockAccess;
use crate::container::recalls::Recalls;
use crate::container::routes::Routes;
use crate::container::snapshot_list::{Shown, SnapshotList};
use daos_api::Container;
use daos_common::ids::EPOCH_MAX;
use daos_common::{ObjectId, flags};
use daos_dfs::admin::cont;
use daos_dfs::errno::{Errno, Result};
use daos_dfs::layout::location::Location;
use daos_dfs::layout::superblock::{Attributes, MODE_BALANCED};
use daos_dfs::mount::dfs::{Dfs, Moment};
use daos_dfs::ops::deferred::Queue;
use daos_dfs::ops::locks::Locks;
use daos_dfs::ops::space::PoolSpace;
use daos_dfs::ops::{promise, space};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::num::NonZeroU64;
use std::ops::Deref;
use std::sync::{Arc, Mutex, OnceLock, PoisonError, RwLock};
use std::time::{Duration, Instant};
use uuid::Uuid;

/// How long figures of the pool's space are good for.
const SPACE_TIME: Duration = Duration::from_secs(1);
/// The container attribute by which `statfs` divides bytes, so that they are those of files and not of their replicas.
const COPIES_ATTRIBUTE: &str = "dfuse-copies";

/// How a mount opens its containers.
#[derive(Clone, Debug)]
pub struct Access {
    /// Name of the system; `None` for the agent's.
    pub system: Option<String>,
    /// No changes are allowed.
    pub read_only: bool,
    /// Nothing is cached, whatever a container's attributes say.
    pub disable_caching: bool,
    /// Small writes are to be gathered.
    pub write_back: bool,
    /// Users of the mount get no way to other containers.
    pub isolated: bool,
    /// The queue that answers recalls.
    pub recalls: Arc<LazyQueue>,
}

/// An open container.
pub struct Volume {
    /// Its leases, if it has any. Released before the file system is closed.
    pub recalls: Option<Recalls>,
    /// The container handle that other processes get, if the mount's own has leases. Closed before its pool.
    lent: Mutex<Option<Container>>,
    /// Of a read-only one. Closed before its pool.
    pub lock_access: LockAccess,
    /// The file system.
    pub dfs: Connection,
    /// The locks that are held through this mount.
    pub locks: Locks,
    /// Changes of names and attributes that are yet to be committed.
    pub deferred: Queue,
    /// Read-locked by each rename.
    pub renames: RwLock<()>,
    /// Its files that are in use.
    pub claims: Arc<Claims>,
    /// UUID of the pool.
    pub pool: Uuid,
    /// Tells this connection from all others.
    pub id: u64,
    /// Keeps its inode numbers apart from those of the mount's other containers; 0 for the mounted one.
    pub salt: u64,
    /// Where it appears in the mount.
    pub routes: Routes,
    caching: Caching,
    space: Mutex<Option<(PoolSpace, Instant)>>,
    /// [`COPIES_ATTRIBUTE`], once it was read.
    copies: OnceLock<NonZeroU64>,
    handles: OnceLock<Vec<u8>>,
    snapshots: SnapshotList,
    /// Of a view, the volume whose handles it uses. Dropped after the file system.
    origin: Option<Arc<Volume>>,
}

/// A mounted file system that disconnects when it is dropped, and the handles that it has from another mount.
pub struct Connection(Option<Box<Dfs>>, Option<Borrowed>);

impl Connection {
    fn new(mut dfs: Dfs, borrowed: Option<Borrowed>) -> Connection {
        dfs.stats_damaged_files = true;
        dfs.reads_removed_files = true;
        Connection(Some(Box::new(dfs)), borrowed)
    }
}

impl Deref for Connection {
    type Target = Dfs;

    fn deref(&self) -> &Dfs {
        self.0.as_deref().expect("it is there until the drop")
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.0.take().into_iter().for_each(cont::disconnect);
        drop(self.1.take());
    }
}

impl Volume {
    /// Connects and mounts; read-only if the user may not write.
    ///
    /// # Errors
    /// As [`cont::connect`].
    pub fn open(access: &Access, (pool, container): (&str, &str), moment: Moment<'_>, salt: u64) -> Result<Volume> {
        let connect = |flags: i32| {
            // A balanced mount is allowed on every container.
            let (flags, props) = (flags | MODE_BALANCED as i32, daos_api::PropList::new());
            cont::connect(pool, access.system.as_deref(), container, flags, moment, &Attributes::default(), props)
        };
        let dfs = match connect(if access.read_only { libc::O_RDONLY } else { libc::O_RDWR }) {
            Err(Errno(libc::EPERM | libc::EACCES)) if !access.read_only => connect(libc::O_RDONLY)?,
            connected => connected?,
        };
        Volume::of_connection(access, Connection::new(dfs, None), salt)
    }

    /// Mounts with another mount's handles; read-only if those are.
    ///
    /// # Errors
    /// As [`Moment::epoch`] and [`Dfs::mount`].
    pub fn borrow(access: &Access, handles: Borrowed, moment: Moment<'_>) -> Result<Volume> {
        let flags = if access.read_only || !handles.is_writable { libc::O_RDONLY } else { libc::O_RDWR };
        let (pool, container) = (handles.pool.as_ref(), handles.container.as_ref());
        let dfs = Dfs::mount(pool, container, flags | MODE_BALANCED as i32, moment.epoch(container)?)?;
        Volume::of_connection(access, Connection::new(dfs, Some(handles)), 0)
    }

    fn of_connection(access: &Access, dfs: Connection, salt: u64) -> Result<Volume> {
        let wanted = if access.disable_caching { Some(Caching::NONE) } else { Caching::of_container(dfs.cont)? };
        let (pool, is_live) = (dfs.pool.query(0)?.uuid, dfs.epoch == EPOCH_MAX);
        let recalls = match wanted {
            None if is_live => Recalls::begin(dfs.cont, &access.recalls)?.map_err(|error| error.message().to_owned()),
            _ => Err(format!("container {} has no leases: its attributes set the times of caching", dfs.cont_uuid)),
        };
        if let Some(why) = recalls.as_ref().err().filter(|_| access.write_back && dfs.writable) {
            log!("writes are not gathered: {why}");
        }
        let caching = if recalls.is_ok() { Caching::LEASED } else { wanted.unwrap_or(Caching::DEFAULT) };
        let mut volume = Volume::new(dfs, caching, pool, salt, None);
        volume.recalls = recalls.ok();
        Ok(volume)
    }

    /// A read-only view of a live volume: its snapshot at an epoch, or for [`EPOCH_MAX`] its `.snap`.
    ///
    /// # Errors
    /// As [`Dfs::mount`].
    pub fn view(live: &Arc<Volume>, epoch: u64) -> Result<Volume> {
        let dfs = Dfs::mount(live.dfs.pool, live.dfs.cont, libc::O_RDONLY | MODE_BALANCED as i32, epoch)?;
        let dfs = Connection::new(dfs, None);
        let caching = if live.is_leased() { Caching::DEFAULT } else { live.caching };
        Ok(Volume::new(dfs, caching, live.pool, live.salt_of_view(epoch), Some(live.clone())))
    }

    fn new(dfs: Connection, caching: Caching, pool: Uuid, salt: u64, origin: Option<Arc<Volume>>) -> Volume {
        Volume {
            recalls: None,
            lent: Mutex::default(),
            lock_access: LockAccess::default(),
            claims: Claims::new(dfs.cont),
            dfs,
            caching,
            locks: Locks::default(),
            renames: RwLock::default(),
            deferred: Queue::new(|commit| {
                let _scope = Wait::OF_MOUNT.enter();
                commit();
            }),
            pool,
            id: Uuid::new_v4().as_u64_pair().0,
            salt,
            routes: Routes::default(),
            space: Mutex::default(),
            copies: OnceLock::new(),
            handles: OnceLock::new(),
            snapshots: SnapshotList::default(),
            origin,
        }
    }

    /// What the kernel may rely on, and for how long.
    pub fn caching(&self) -> Caching {
        if !self.routes.are_several_used() {
            return self.caching;
        }
        Caching {
            names: Duration::ZERO,
            directory_names: Duration::ZERO,
            missing_names: Duration::ZERO,
            ..self.caching
        }
    }

    /// Has to come before each change that isn't deferred.
    pub fn commit_deferred(&self) {
        self.deferred.commit(&self.dfs);
    }

    /// The file system through which its locks are stored.
    pub fn lock_store(&self) -> &Dfs {
        self.lock_access.get().unwrap_or(&self.dfs)
    }

    /// Whether what it caches is kept coherent by leases.
    pub fn is_leased(&self) -> bool {
        self.recalls.is_some()
    }

    /// How long the kernel may rely on a name that leads to an object, or to nothing, under leases.
    pub fn promise_name(&self, name: &Location, leads_to: Option<ObjectId>) -> Duration {
        let is_promised =
            self.is_leased() && !self.routes.are_several_used() && promise::name(&self.dfs, name, leads_to);
        if is_promised { promise::TIME } else { Duration::ZERO }
    }

    /// The global handles of pool and container for other processes. The engines recall leases for the writes of those.
    ///
    /// # Errors
    /// What opening the container again gives.
    pub fn lend_handles(&self) -> daos_common::Result<(Vec<u8>, Vec<u8>)> {
        if let Some(live) = &self.origin {
            return live.lend_handles();
        }
        let mut lent = self.lent.lock().unwrap_or_else(PoisonError::into_inner);
        if lent.is_none() && self.is_leased() {
            let rights = if self.dfs.writable { flags::OPEN_RW } else { flags::OPEN_RO } as u32;
            *lent = Some(Container::open(self.dfs.pool, &self.dfs.cont_uuid.to_string(), rights)?);
        }
        Ok((self.dfs.pool.to_global()?, lent.as_ref().map_or(self.dfs.cont, Container::as_ref).to_global()?))
    }

    /// The salt of its view at an epoch.
    pub fn salt_of_view(&self, epoch: u64) -> u64 {
        let mut salt = DefaultHasher::new();
        (self.salt, epoch).hash(&mut salt);
        salt.finish()
    }

    /// Whether it shows a container as it is now.
    pub fn is_live(&self) -> bool {
        !self.is_view() && self.dfs.epoch == EPOCH_MAX
    }

    /// Whether it is `.snap` or a snapshot in that.
    pub fn is_view(&self) -> bool {
        self.origin.is_some()
    }

    /// Whether it is `.snap`. Its only inode is its root, which has the owner and times of the container's.
    pub fn is_snapshot_directory(&self) -> bool {
        self.is_view() && self.dfs.epoch == EPOCH_MAX
    }

    /// The volume that it is a view of, or else itself.
    pub fn live(self: &Arc<Volume>) -> &Arc<Volume> {
        self.origin.as_ref().unwrap_or(self)
    }

    /// Refuses changes in a view. The kernel can't, since the mount as a whole is writable.
    ///
    /// # Errors
    /// EROFS.
    pub fn check_changeable(&self) -> Result<()> {
        if self.is_view() { Errno::err(libc::EROFS) } else { Ok(()) }
    }

    /// The container's snapshots.
    ///
    /// # Errors
    /// As [`SnapshotList::current`].
    pub fn snapshots(self: &Arc<Volume>) -> Result<Shown> {
        self.live().snapshots.current(self.dfs.cont)
    }

    /// How nodes are opened: for as much as the mount allows, since the kernel checks what each program may do.
    pub fn open_flags(&self) -> i32 {
        if self.dfs.writable { libc::O_RDWR } else { libc::O_RDONLY }
    }

    /// The value of the attribute by which a path stands for this container.
    pub fn link_value(&self) -> String {
        format!("DAOS.POSIX://{}/{}", self.pool, self.dfs.cont_uuid)
    }

    /// The container's quota or the pool's space, at most [`SPACE_TIME`] old.
    ///
    /// # Errors
    /// What the query gives.
    pub fn space(&self) -> Result<PoolSpace> {
        // Not locked during the query, so that a caller that is killed in an outage doesn't wait behind another.
        if let Some((space, _)) = locked(&self.space).filter(|(_, since)| since.elapsed() < SPACE_TIME) {
            return Ok(space);
        }
        let stored = space::of_container(&self.dfs)?;
        let copies = self.copies()?;
        let space = PoolSpace {
            total: stored.total / copies,
            free: stored.free / copies,
            available: stored.available / copies,
            ..stored
        };
        *locked(&self.space) = Some((space, Instant::now()));
        Ok(space)
    }

    fn copies(&self) -> Result<NonZeroU64> {
        if let Some(copies) = self.copies.get() {
            return Ok(*copies);
        }
        let is_set = self.dfs.cont.list_attrs()?.iter().any(|name| name == COPIES_ATTRIBUTE);
        let value = if is_set { self.dfs.cont.get_attrs(&[COPIES_ATTRIBUTE.into()])?.concat() } else { b"1".into() };
        let text = String::from_utf8_lossy(&value);
        let copies = text.trim_end_matches('\0').trim().parse().unwrap_or_else(|_| {
            log!("container attribute {COPIES_ATTRIBUTE}: {text:?} is no positive number, so df counts every copy");
            NonZeroU64::MIN
        });
        Ok(*self.copies.get_or_init(|| copies))
    }

    /// The global handles of pool and container, as [`daos_dfs::direct::HANDLES`] has them.
    ///
    /// # Errors
    /// What making them gives.
    pub fn global_handles(&self) -> Result<&[u8]> {
        if let Some(handles) = self.handles.get() {
            return Ok(handles);
        }
        let (pool, cont) = self.lend_handles()?;
        Ok(self.handles.get_or_init(|| [&(pool.len() as u64).to_ne_bytes()[..], &pool, &cont].concat()))
    }
}

impl Drop for Volume {
    fn drop(&mut self) {
        self.commit_deferred();
        self.claims.close();
        if let Err(Errno(errno)) = self.locks.end(self.lock_store()) {
            log!("ending the session of locks: {}", std::io::Error::from_raw_os_error(errno));
        }
    }
}
