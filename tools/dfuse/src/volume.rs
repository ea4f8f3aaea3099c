//! A container that is open for a mount: the mounted one, or one that a link or a pool's directory leads to; or a view of one
//! below its `.snap` ([`crate::snapshots`]).

use crate::caching::Caching;
use crate::handle_file::Borrowed;
use crate::routes::Routes;
use crate::snapshot_list::{Shown, SnapshotList};
use daos_common::ids::EPOCH_MAX;
use daos_dfs::admin::cont;
use daos_dfs::errno::{Errno, Result};
use daos_dfs::layout::superblock::{Attributes, MODE_BALANCED};
use daos_dfs::mount::dfs::{Dfs, Moment};
use daos_dfs::ops::locks::Locks;
use daos_dfs::ops::space;
use daos_dfs::ops::space::PoolSpace;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::Deref;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::{Duration, Instant};
use uuid::Uuid;

/// How long figures of the pool's space are good for.
const SPACE_TIME: Duration = Duration::from_secs(1);

/// How a mount opens its containers.
#[derive(Clone, Debug)]
pub struct Access {
    /// Name of the system; `None` for the agent's.
    pub system: Option<String>,
    /// No changes are allowed.
    pub read_only: bool,
    /// Nothing is cached, whatever a container's attributes say.
    pub disable_caching: bool,
}

/// An open container.
pub struct Volume {
    /// The file system.
    pub dfs: Connection,
    /// The locks that are held through this mount.
    pub locks: Locks,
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
        let caching = if access.disable_caching { Caching::NONE } else { Caching::of_container(dfs.cont)? };
        let pool = dfs.pool.query(0)?.uuid;
        Ok(Volume::new(dfs, caching, pool, salt, None))
    }

    /// A read-only view of a live volume: its snapshot at an epoch, or for [`EPOCH_MAX`] its `.snap`.
    ///
    /// # Errors
    /// As [`Dfs::mount`].
    pub fn view(live: &Arc<Volume>, epoch: u64) -> Result<Volume> {
        let dfs = Dfs::mount(live.dfs.pool, live.dfs.cont, libc::O_RDONLY | MODE_BALANCED as i32, epoch)?;
        let dfs = Connection::new(dfs, None);
        Ok(Volume::new(dfs, live.caching, live.pool, live.salt_of_view(epoch), Some(live.clone())))
    }

    fn new(dfs: Connection, caching: Caching, pool: Uuid, salt: u64, origin: Option<Arc<Volume>>) -> Volume {
        Volume {
            dfs,
            caching,
            locks: Locks::default(),
            pool,
            id: Uuid::new_v4().as_u64_pair().0,
            salt,
            routes: Routes::default(),
            space: Mutex::default(),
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
        let mut known = self.space.lock().unwrap_or_else(PoisonError::into_inner);
        match *known {
            Some((space, since)) if since.elapsed() < SPACE_TIME => Ok(space),
            _ => Ok(known.insert((space::of_container(&self.dfs)?, Instant::now())).0),
        }
    }

    /// The global handles of pool and container, as [`daos_dfs::direct::HANDLES`] has them.
    ///
    /// # Errors
    /// What making them gives.
    pub fn global_handles(&self) -> Result<&[u8]> {
        if let Some(handles) = self.handles.get() {
            return Ok(handles);
        }
        let (pool, cont) = (self.dfs.pool.to_global()?, self.dfs.cont.to_global()?);
        Ok(self.handles.get_or_init(|| [&(pool.len() as u64).to_ne_bytes()[..], &pool, &cont].concat()))
    }
}

impl Drop for Volume {
    fn drop(&mut self) {
        if let Err(Errno(errno)) = self.locks.end(&self.dfs) {
            eprintln!("dfuse: ending the session of locks: {}", std::io::Error::from_raw_os_error(errno));
        }
    }
}
