//! What is read from files, and read again when they change.

use super::locked;
use daos_common::Result;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

/// Inode, size and ctime of each file; `None` for one that isn't there.
type Stamps = Vec<Option<(u64, u64, i64, i64)>>;

/// A value and the files that it is read from.
pub struct Watched<T> {
    files: Vec<PathBuf>,
    read: Box<dyn Fn() -> Result<T> + Send + Sync>,
    state: Mutex<(Stamps, Arc<T>)>,
}

impl<T> Watched<T> {
    /// Reads it for the first time.
    ///
    /// # Errors
    /// What `read` says.
    pub fn new(files: Vec<PathBuf>, read: impl Fn() -> Result<T> + Send + Sync + 'static) -> Result<Watched<T>> {
        let state = Mutex::new((stamps(&files), Arc::new(read()?)));
        Ok(Watched { files, read: Box::new(read), state })
    }

    /// The value as it was last read.
    pub fn get(&self) -> Arc<T> {
        locked(&self.state).1.clone()
    }

    /// Reads it again if a file has changed. A file with a mistake is logged once, and leaves the value as it was.
    pub fn refresh(&self) {
        let now = stamps(&self.files);
        if std::mem::replace(&mut locked(&self.state).0, now.clone()) == now {
            return;
        }
        match (self.read)() {
            Ok(value) => locked(&self.state).1 = Arc::new(value),
            Err(error) => tracing::error!("{}; what was read before stays in force", error.message()),
        }
    }
}

fn stamps(files: &[PathBuf]) -> Stamps {
    let stamp = |file: &PathBuf| file.metadata().ok().map(|it| (it.ino(), it.size(), it.ctime(), it.ctime_nsec()));
    files.iter().map(stamp).collect()
}
