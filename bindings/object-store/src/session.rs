//! An open container, and the threads that wait for it.

use crate::error;
use daos_api::{Container, Pool};
use daos_common::ids::EPOCH_MAX;
use daos_common::{Der, Error, flags};
use daos_dfs::errno::{Errno, Result};
use daos_dfs::layout::entry::{Inode, NAME_MAX, PATH_MAX};
use daos_dfs::layout::superblock::MODE_BALANCED;
use daos_dfs::mount::dfs::Dfs;
use daos_dfs::ops::paths::PathFs;
use daos_dfs_objects::{Layout, Store};
use object_store::path::Path;
use std::sync::Arc;
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;

/// Folder at the container's root where objects are until they are whole.
pub const UPLOADS: &str = ".object-store-uploads";
/// Calls of one store under way at once: each thread that calls has connections of its own to the engines.
const CALLS_MAX: usize = 16;

/// The library, started for as long as this lives.
struct Library;

impl Library {
    fn start() -> Result<Library, Error> {
        daos_api::init().map(|()| Library)
    }
}

impl Drop for Library {
    fn drop(&mut self) {
        // Nobody is left to be told.
        let _ = daos_api::fini();
    }
}

/// An open container. The fields close in their order.
pub struct Session {
    /// The file system in it.
    pub fs: PathFs,
    _cont: Container,
    _pool: Pool,
    _library: Library,
    /// Folder that the store's paths begin in.
    pub prefix: Path,
    calls: Arc<Semaphore>,
}

impl Store for Session {
    fn dfs(&self) -> &Dfs {
        self.fs.dfs()
    }

    fn layout(&self) -> &Layout {
        &Layout { record_akey: None, directory_mode: 0o755, follows_links: true, lists_empty_directories: false }
    }

    /// Nothing records who has made a directory, so another user's stays.
    fn is_implicit(&self, inode: &Inode, _: Option<&[u8]>) -> bool {
        inode.uid == self.owner().uid
    }

    fn top_depth(&self) -> usize {
        self.prefix.parts().count()
    }
}

impl Session {
    /// Opens a container, only for reading if that is all that is allowed.
    ///
    /// # Errors
    /// `NONEXIST`, `NO_PERM`; `INVAL`: no POSIX container.
    pub fn open(pool: &str, container: &str, prefix: Path) -> Result<Session, Error> {
        let library = Library::start()?;
        let (pool, cont, access) = match connect(pool, container, true) {
            Err(error) if error.code() == Der::NO_PERM => connect(pool, container, false)?,
            connected => connected?,
        };
        let mounted = Dfs::mount(pool.as_ref(), cont.as_ref(), access | MODE_BALANCED as i32, EPOCH_MAX);
        let fs = mounted.and_then(|dfs| PathFs::new(Box::new(dfs)));
        let fs = fs.map_err(|Errno(number)| Error::from(std::io::Error::from_raw_os_error(number)).at("mounting"))?;
        let calls = Arc::new(Semaphore::new(CALLS_MAX));
        Ok(Session { fs, _cont: cont, _pool: pool, _library: library, prefix, calls })
    }

    /// The path in the container of an object or folder.
    ///
    /// # Errors
    /// ENAMETOOLONG: it is longer than paths are, or a part than names; EPERM: it is where unfinished objects are.
    pub fn path(&self, location: &Path) -> Result<Vec<u8>> {
        let mut path = Vec::new();
        for part in self.prefix.parts().chain(location.parts()) {
            let name = part.as_ref().as_bytes();
            if name.len() > NAME_MAX {
                return Errno::err(libc::ENAMETOOLONG);
            }
            if path.is_empty() && name == UPLOADS.as_bytes() {
                return Errno::err(libc::EPERM);
            }
            path.push(b'/');
            path.extend_from_slice(name);
        }
        match path.len() {
            0 => Ok(b"/".to_vec()),
            PATH_MAX.. => Errno::err(libc::ENAMETOOLONG),
            _ => Ok(path),
        }
    }

    /// As [`Session::path`], of what is to be found.
    ///
    /// # Errors
    /// ENOENT: where there can't be anything, there isn't.
    pub fn path_to_find(&self, location: &Path) -> Result<Vec<u8>> {
        self.path(location).map_err(|_| Errno(libc::ENOENT))
    }

    /// Does work that waits for the container on a thread that may wait. Once begun it gets on by itself: a reader that turns to
    /// something else would hold up others if its calls kept their turns until it asks for them again.
    ///
    /// # Errors
    /// What `work` says.
    pub async fn call<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Arc<Session>) -> object_store::Result<T> + Send + 'static,
    ) -> object_store::Result<T> {
        let (session, calls) = (self.clone(), self.calls.clone());
        let Ok(runtime) = Handle::try_current() else { return work(&session) };
        let begin = |turn| {
            spawn_blocking(move || {
                let done = work(&session);
                drop(turn);
                done
            })
        };
        let done = match calls.clone().try_acquire_owned() {
            Ok(turn) => begin(Some(turn)).await,
            Err(_) => runtime.spawn(async move { begin(calls.acquire_owned().await.ok()).await }).await.flatten(),
        };
        let lost = |error| error::of("", Der::MISC.err(format!("the thread that waited for the container: {error}")));
        done.unwrap_or_else(|error| Err(lost(error)))
    }
}

/// Pool and container, and how to mount it.
fn connect(pool: &str, container: &str, write: bool) -> Result<(Pool, Container, i32), Error> {
    let (bits, access) = if write { (flags::OPEN_RW, libc::O_RDWR) } else { (flags::OPEN_RO, libc::O_RDONLY) };
    let pool = if write { Pool::connect_as_permitted(pool, None) } else { Pool::connect(pool, None, false) }?;
    let cont = Container::open(pool.as_ref(), container, bits as u32)?;
    Ok((pool, cont, access))
}
