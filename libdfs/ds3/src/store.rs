//! A connection to a pool: its metadata container, with the directories in that.

use crate::mount::Mount;
use daos_dfs::errno::Result;
use daos_dfs::mount::node::Node;
use std::sync::Arc;

/// Label of the metadata container.
pub const METADATA: &str = "_METADATA";

/// What `ds3_t` points to.
pub struct Store {
    /// A file for each user.
    pub users: Node,
    /// A symlink for each address.
    pub emails: Node,
    /// A symlink for each access ID.
    pub access_keys: Node,
    /// A directory for each bucket, with its uploads.
    pub multipart: Node,
    /// The metadata container; closed after the directories.
    pub meta: Arc<Mount>,
}

impl Store {
    /// Connects, and makes what is missing.
    ///
    /// # Errors
    /// As [`Mount::connect`].
    pub fn connect(pool: &str, system: Option<&str>) -> Result<Store> {
        let meta = Mount::connect(pool, system, METADATA)?;
        let open = |name: &[u8]| meta.ensure_directory(&meta.root, name);
        let (users, emails) = (open(b"users")?, open(b"emails")?);
        let (access_keys, multipart) = (open(b"access_keys")?, open(b"multipart")?);
        Ok(Store { users, emails, access_keys, multipart, meta })
    }
}
