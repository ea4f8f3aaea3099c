//! Files with several names: the first name that a copy meets is copied, the others become hard links to that.

use super::tree::{self, Directory, Entry};
use std::collections::HashMap;
use std::io::{ErrorKind, Result};
use std::sync::{Arc, Mutex, PoisonError};

/// The copy of a first name.
struct First {
    directory: Arc<dyn Directory>,
    name: Vec<u8>,
    /// Names that the source has besides those that were met.
    names_left: u64,
}

/// First names, by the identity of their source.
#[derive(Default)]
pub struct HardLinks(Mutex<HashMap<(u64, u64), First>>);

/// What became of a name.
pub enum Made<T> {
    /// It was copied, with this result.
    Copy(T),
    /// The same, because the destination takes no (further) hard link.
    CopyInsteadOfLink(T),
    /// It is a hard link.
    Link,
}

impl HardLinks {
    /// Gives the entry that has a name in `from` its name in `to`: by a hard link if it was met before, or else by `copy`.
    pub fn make<T>(
        &self,
        entry: &Entry,
        from: (&dyn Directory, &[u8]),
        (directory, name): (&Arc<dyn Directory>, &[u8]),
        copy: impl FnOnce() -> Result<T>,
    ) -> Result<Made<T>> {
        if entry.links < 2 {
            return copy().map(Made::Copy);
        }
        let identity = from.0.identity(from.1)?;
        // Held until the first name exists, so that no other thread links to it earlier.
        let mut firsts = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(mut first) = firsts.remove(&identity) else {
            let copied = copy()?;
            firsts.insert(
                identity,
                First { directory: directory.clone(), name: name.to_vec(), names_left: entry.links - 1 },
            );
            return Ok(Made::Copy(copied));
        };
        let linked = first.link(&**directory, name);
        first.names_left -= 1;
        if first.names_left > 0 {
            firsts.insert(identity, first);
        }
        match linked.as_ref().err().and_then(std::io::Error::raw_os_error) {
            Some(libc::EPERM | libc::EMLINK | libc::EXDEV | libc::ENOTSUP) => copy().map(Made::CopyInsteadOfLink),
            _ => linked.map(|()| Made::Link),
        }
    }
}

impl First {
    fn link(&self, directory: &dyn Directory, name: &[u8]) -> Result<()> {
        let first = (&*self.directory, &self.name[..]);
        match directory.hard_link(name, first) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
            done => return done,
        }
        if directory.identity(name)? == self.directory.identity(&self.name)? {
            return Ok(());
        }
        tree::clear(directory, name, directory.entry(name)?.as_ref())?;
        directory.hard_link(name, first)
    }
}
