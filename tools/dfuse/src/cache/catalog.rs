//! The top of a mount without a container: the system's pools, and each pool's containers.
//!
//! Each is a directory named by its UUID, as upstream has it, with its label beside it as a symlink. Nothing can be changed here. The
//! lists are asked for anew for each lookup and listing; the inodes of pools and labels are few, and are kept for good.

use crate::base::sync::locked;
use crate::cache::inodes::{FIRST_OF_CONTAINERS, ROOT};
use daos_api::Pool;
use daos_dfs::errno::{Errno, Result};
use daos_dfs::layout::entry::Time;
use daos_dfs::mount::dfs::Ids;
use daos_dfs::ops::attr::Stat;
use std::sync::Mutex;
use uuid::Uuid;

/// What has a number here.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Item {
    /// The directory of all pools.
    System,
    /// The directory of a pool's containers.
    Pool(Uuid),
    /// A symlink in a directory from a label to a UUID.
    Label(u64, String, Uuid),
}

/// What a name in a directory of the catalog leads to.
pub enum Found {
    /// Another item, by its number.
    Item(u64),
    /// A container of a pool.
    Container(Uuid, Uuid),
}

/// The items that the kernel was told of; the first is the root.
pub struct Catalog {
    system: Option<String>,
    items: Mutex<Vec<Item>>,
    since: Time,
}

impl Catalog {
    /// The catalog of a pool, or of all pools.
    ///
    /// # Errors
    /// What asking for them gives.
    pub fn new(system: Option<&str>, pool: Option<&str>) -> daos_common::Result<Catalog> {
        let root = match pool {
            Some(pool) => Item::Pool(Pool::connect(pool, system, false)?.as_ref().query(0)?.uuid),
            None => daos_api::list_pools(system).map(|_| Item::System)?,
        };
        Ok(Catalog { system: system.map(str::to_owned), items: Mutex::new(vec![root]), since: Time::now() })
    }

    /// The item of a number, if it is one of the catalog.
    pub fn item(&self, number: u64) -> Option<Item> {
        locked(&self.items).get(usize::try_from(number.checked_sub(ROOT)?).ok()?).cloned()
    }

    /// An item's attributes.
    pub fn stat(&self, item: &Item) -> Stat {
        let (mode, size) = match item {
            Item::Label(_, _, uuid) => (libc::S_IFLNK | 0o777, uuid.to_string().len() as u64),
            Item::System | Item::Pool(_) => (libc::S_IFDIR | 0o555, 0),
        };
        let Ids { uid, gid } = Ids::of_process();
        Stat { mode, links: 1, uid, gid, size, mtime: self.since, ctime: self.since, ..Stat::default() }
    }

    /// The names in a directory, and what each leads to.
    ///
    /// # Errors
    /// ENOTDIR; what asking gives.
    pub fn list(&self, directory: u64) -> Result<Vec<(String, Found)>> {
        let system = self.system.as_deref();
        let (pool, mut members) = match self.item(directory) {
            Some(Item::System) => {
                (None, daos_api::list_pools(system)?.into_iter().map(|pool| (pool.uuid, pool.label)).collect())
            }
            Some(Item::Pool(pool)) => {
                (Some(pool), Pool::connect(&pool.to_string(), system, false)?.as_ref().list_containers()?)
            }
            _ => return Errno::err(libc::ENOTDIR),
        };
        members.sort();
        let mut names = Vec::new();
        for (uuid, label) in members {
            let found = match pool {
                Some(pool) => Found::Container(pool, uuid),
                None => Found::Item(self.number(Item::Pool(uuid))?),
            };
            names.push((uuid.to_string(), found));
            if !matches!(label.as_str(), "" | "." | "..") {
                names.push((label.clone(), Found::Item(self.number(Item::Label(directory, label, uuid))?)));
            }
        }
        Ok(names)
    }

    /// What a name in a directory leads to.
    ///
    /// # Errors
    /// ENOENT; as [`Catalog::list`].
    pub fn lookup(&self, directory: u64, name: &[u8]) -> Result<Found> {
        let found = self.list(directory)?.into_iter().find(|(listed, _)| listed.as_bytes() == name);
        found.map(|(_, found)| found).ok_or(Errno(libc::ENOENT))
    }

    fn number(&self, item: Item) -> Result<u64> {
        let mut items = locked(&self.items);
        let at = items.iter().position(|known| *known == item).unwrap_or(items.len());
        if ROOT + at as u64 >= FIRST_OF_CONTAINERS {
            return Errno::err(libc::EOVERFLOW);
        }
        if at == items.len() {
            items.push(item);
        }
        Ok(ROOT + at as u64)
    }
}
