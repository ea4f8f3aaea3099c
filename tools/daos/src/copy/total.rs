//! Counts the files of a source beside its copy, for the time that is left.

use super::tree::{Directory, Kind};
use std::io::{ErrorKind, Result};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// A file costs about as much time as so many of its bytes.
const FILE_BYTES: f64 = 65536.0;

/// Some regular files.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Total {
    /// Their names.
    pub files: u64,
    /// Their sizes. Each name of a file has its share.
    pub bytes: u64,
}

impl Total {
    /// Those below a directory.
    ///
    /// # Errors
    /// What listing gives; `Interrupted`: `stop` was set.
    pub fn below(top: Arc<dyn Directory>, stop: &AtomicBool) -> Result<Total> {
        let (mut total, mut unopened, mut next) = (Total::default(), Vec::new(), Some(top));
        while let Some(directory) = next {
            directory.each(&mut |name, entry| {
                match entry.kind {
                    _ if stop.load(Ordering::Relaxed) => return Err(ErrorKind::Interrupted.into()),
                    Kind::Directory => unopened.push((directory.clone(), name)),
                    Kind::File => {
                        total.files += 1;
                        total.bytes = total.bytes.saturating_add(entry.bytes / entry.links.max(1));
                    }
                    Kind::Symlink | Kind::Special(..) => {}
                }
                Ok(())
            })?;
            next = unopened.pop().map(|(parent, name)| parent.directory(&name)).transpose()?;
        }
        Ok(total)
    }

    /// Their part of the time that all take.
    pub fn part_of(self, all: Total) -> f64 {
        let work = |total: Total| total.files as f64 * FILE_BYTES + total.bytes as f64;
        work(self) / work(all).max(1.0)
    }
}
