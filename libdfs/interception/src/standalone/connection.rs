//! The container without a mount: connected when first touched, and anew in a forked child.

use super::unlinked;
use crate::process::{self, locked};
use crate::settings::{self, Standalone};
use crate::{library, report, teardown};
use daos_dfs::admin::cont;
use daos_dfs::errno::{Errno, Result};
use daos_dfs::layout::superblock::{Attributes, MODE_BALANCED};
use daos_dfs::mount::dfs::{Dfs, Moment};
use daos_dfs::mount::node::Node;
use std::sync::{Arc, Mutex};

/// The mounted container of this process.
pub struct Connection {
    /// The file system.
    pub dfs: Dfs,
    /// Its root.
    pub root: Arc<Node>,
    generation: u32,
}

/// There is one for each process in a line of forks. They are never freed: a parent's is its own.
static CONNECTION: Mutex<Option<&'static Connection>> = Mutex::new(None);

/// What is served.
pub fn served() -> &'static Standalone {
    settings::get().standalone.as_ref().expect("calls are looked at only when there is a container")
}

/// The connection.
///
/// # Errors
/// What libdaos says; ENOSYS: there is none.
pub fn get() -> Result<&'static Connection> {
    library::attach()?;
    let (mut known, generation) = (locked(&CONNECTION), process::generation());
    if let Some(connection) = known.filter(|connection| connection.generation == generation) {
        return Ok(connection);
    }
    let Standalone { pool, container, .. } = served();
    let attempt = |flags| {
        let (flags, props) = (flags | MODE_BALANCED as i32, daos_api::PropList::new());
        cont::connect(pool, None, container, flags, Moment::Newest, &Attributes::default(), props)
    };
    let dfs = match attempt(libc::O_RDWR) {
        Err(Errno(libc::EPERM | libc::EACCES)) => attempt(libc::O_RDONLY),
        done => done,
    };
    let dfs = dfs.map_err(|Errno(errno)| {
        let error = std::io::Error::from_raw_os_error(errno);
        report::say_once(format!("container {container:?} of pool {pool:?} can't be opened: {error}"));
        // ENOENT would say that the file isn't there.
        Errno(if errno == libc::ENOENT { libc::ENODEV } else { errno })
    })?;
    dfs.share_open_files(unlinked::keep);
    let root = Arc::new(dfs.root.duplicate(&dfs, dfs.root.flags)?);
    teardown::watch_thread();
    Ok(known.insert(Box::leak(Box::new(Connection { dfs, root, generation }))))
}

impl Connection {
    /// How nodes are opened: for as much as the container allows.
    pub fn open_flags(&self) -> i32 {
        if self.dfs.writable { libc::O_RDWR } else { libc::O_RDONLY }
    }

    /// Refuses changes of a container that may only be read.
    ///
    /// # Errors
    /// EROFS.
    pub fn check_writable(&self) -> Result<()> {
        self.dfs.check_writable().map_err(|_| Errno(libc::EROFS))
    }
}

/// Closes what this process has connected; called at its end. What comes after that connects again.
pub fn disconnect() {
    // A child of a fork that didn't wait for us may find the lock taken.
    let connection = CONNECTION.try_lock().ok().and_then(|mut known| known.take());
    if let Some(connection) = connection.filter(|connection| connection.generation == process::generation()) {
        // SAFETY: open handles of `cont::connect`, closed as `cont::disconnect` does; the mount itself lives on in memory.
        unsafe {
            daos_sys::daos_cont_close(connection.dfs.cont.raw(), std::ptr::null_mut());
            daos_sys::daos_pool_disconnect(connection.dfs.pool.raw(), std::ptr::null_mut());
        }
    }
}
