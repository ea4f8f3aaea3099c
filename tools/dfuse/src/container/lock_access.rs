//! The second container handle of a read-only mount. Locks are stored in the container, so taking one needs the right to write.

use crate::base::log::log;
use crate::base::sync::locked;
use daos_api::Container;
use daos_common::ids::EPOCH_MAX;
use daos_common::{Der, flags};
use daos_dfs::errno::{Errno, Result};
use daos_dfs::layout::superblock::MODE_BALANCED;
use daos_dfs::mount::dfs::Dfs;
use std::sync::{Mutex, OnceLock};
use std::time::{Duration, Instant};

/// How long a refusal counts.
const REFUSAL_TIME: Duration = Duration::from_secs(10);

/// It is opened for the first lock, and used for nothing else.
#[derive(Default)]
pub struct LockAccess {
    /// The file system is closed first.
    opened: OnceLock<(Dfs, Container)>,
    refused: Mutex<Option<Instant>>,
}

impl LockAccess {
    pub fn get(&self) -> Option<&Dfs> {
        self.opened.get().map(|(dfs, _)| dfs)
    }

    /// Opens the container of a file system, unless that is done or needless.
    ///
    /// # Errors
    /// ENOLCK: its ACL forbids that; what opening gives.
    pub fn open(&self, dfs: &Dfs) -> Result<()> {
        if dfs.writable || self.get().is_some() {
            return Ok(());
        } else if locked(&self.refused).is_some_and(|at| at.elapsed() < REFUSAL_TIME) {
            return Errno::err(libc::ENOLCK);
        }
        let container = match Container::open(dfs.pool, &dfs.cont_uuid.to_string(), flags::OPEN_RW as u32) {
            Err(error) if error.code() == Der::NO_PERM => return self.refuse(dfs),
            opened => opened?,
        };
        let writable = Dfs::mount(dfs.pool, container.as_ref(), libc::O_RDWR | MODE_BALANCED as i32, EPOCH_MAX)?;
        // The right to change properties is enough to open it so.
        match writable.new_lock_session_oid() {
            Err(Errno(libc::EPERM)) => return self.refuse(dfs),
            allocated => allocated?,
        };
        let _ = self.opened.set((writable, container));
        Ok(())
    }

    fn refuse(&self, dfs: &Dfs) -> Result<()> {
        if locked(&self.refused).replace(Instant::now()).is_none() {
            log!(
                "locks in container {} are refused, since its ACL doesn't let this user write; \
                 with --enable-local-flock they hold on this mount only",
                dfs.cont_uuid
            );
        }
        Errno::err(libc::ENOLCK)
    }
}
