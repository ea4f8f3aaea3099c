//! Calls that the C API doesn't offer, through a second mount of the same client: each mount sees what the other does.

use super::local::{bytes, data};
use super::operation::{At, Operation};
use super::seen::{Answer, Seen};
use daos_api::{Container, Pool};
use daos_dfs::errno::{Errno, Result};
use daos_dfs::inode::links;
use daos_dfs::layout::superblock::MODE_BALANCED;
use daos_dfs::mount::dfs::{Dfs, Ids};
use daos_dfs::mount::node::Node;
use daos_dfs::ops::open;
use daos_dfs::ops::open::OpenRequest;
use daos_dfs::ops::size;
use daos_dfs::ops::{io, lookup, names};

/// A mount of `daos_dfs`. The handles are closed after it.
pub struct Second {
    dfs: Dfs,
    _container: Container,
    _pool: Pool,
}

impl Second {
    /// Mounts a container of the pool that `DAOS_POOL` names.
    pub fn mount(container: &str, balanced: bool) -> Second {
        let pool = std::env::var("DAOS_POOL").expect("DAOS_POOL is set");
        let pool = Pool::connect(&pool, None, true).expect("the pool");
        let container =
            Container::open(pool.as_ref(), container, daos_common::flags::OPEN_RW as u32).expect("the container");
        let flags = libc::O_RDWR | if balanced { MODE_BALANCED as i32 } else { 0 };
        let dfs = Dfs::mount(pool.as_ref(), container.as_ref(), flags, u64::MAX).expect("a mount");
        Second { dfs, _container: container, _pool: pool }
    }

    fn directory(&self, directory: &[String]) -> Result<Node> {
        let path = bytes(&format!("/{}", directory.join("/")));
        Ok(lookup::lookup(&self.dfs, &path, libc::O_RDWR)?.node)
    }

    fn file(&self, at: &At) -> Result<Node> {
        let owner = Ids::of_process();
        let request =
            OpenRequest { mode: libc::S_IFREG, flags: libc::O_RDWR, class: 0, chunk_bytes: 0, target: None, owner };
        Ok(open::open(&self.dfs, &self.directory(&at.directory)?, &bytes(&at.name), request)?.0)
    }

    /// Runs one of the calls that are for this mount.
    pub fn run(&self, operation: &Operation) -> Answer {
        self.try_run(operation).map_err(|Errno(number)| number)
    }

    fn try_run(&self, operation: &Operation) -> Result<Seen> {
        match operation {
            Operation::Name { from, to } => {
                let (file, above) = (self.file(from)?, self.directory(&to.directory)?);
                links::link(&self.dfs, &file, &above, &bytes(&to.name))?;
            }
            Operation::MoveNew { from, to } => {
                let (old, new) = (self.directory(&from.directory)?, self.directory(&to.directory)?);
                names::rename_new(&self.dfs, &old, &bytes(&from.name), &new, &bytes(&to.name))?;
            }
            Operation::Append { at, length } => {
                let file = self.file(at)?;
                // What is written follows from where, which nobody else changes here.
                let end = file.file()?.size(self.dfs.tx)?;
                return io::append_bytes(&self.dfs, &file, &data(end, *length)).map(Seen::Size);
            }
            Operation::Hole { at, offset, length } => size::punch_hole(&self.dfs, &self.file(at)?, *offset, *length)?,
            other => unreachable!("{other:?} is in the C API"),
        }
        Ok(Seen::Done)
    }
}
