//! An open container, and what a user may do with it.
//!
//! The gateway opens containers as its own user, and evaluates their ACLs for the user of each request with the function that the
//! engines use. So a request gets what both may do, and the gateway needs no privilege on its host.

use super::key::Key;
use super::record::Record;
use crate::base::error::{Error, Result, refuse};
use crate::base::users::User;
use daos_api::{ContRef, Container, Pool, PropList};
use daos_common::acl::{Acl, Ownership, perm};
use daos_common::ids::EPOCH_MAX;
use daos_common::props::co;
use daos_common::{Der, flags};
use daos_dfs::errno::Errno;
use daos_dfs::layout::entry::Inode;
use daos_dfs::layout::superblock::MODE_BALANCED;
use daos_dfs::mount::dfs::{Dfs, Ids};
use daos_dfs_objects::{Entry, Layout, S3_AKEY, Store};
use std::sync::Arc;

/// No key leaves its bucket, by a symlink or a container link.
pub const LAYOUT: Layout =
    Layout { record_akey: Some(S3_AKEY), directory_mode: 0o755, follows_links: false, lists_empty_directories: true };

/// Owners and ACL of a pool or container.
#[derive(PartialEq, Eq, Debug)]
pub struct Security {
    /// The list.
    pub acl: Acl,
    /// Who OWNER@ and GROUP@ are.
    pub owner: Ownership,
}

impl Security {
    /// From the answer to a query for these properties: ACL, owner, group.
    ///
    /// # Errors
    /// `NO_PERM`: one of them wasn't told.
    pub fn of(props: &PropList, [acl, user, group]: [u32; 3]) -> daos_common::Result<Security> {
        match (props.acl(acl)?, props.text(user), props.text(group)) {
            (Some(acl), Some(user), Some(group)) => Ok(Security { acl, owner: Ownership { user, group } }),
            _ => Err(Der::NO_PERM.err("the ACL can't be read")),
        }
    }
}

/// A mounted container. The fields close in their order.
pub struct Bucket {
    /// The file system.
    pub dfs: Dfs,
    /// As it was at the opening; [`Bucket::is_current`] tells whether it still is.
    pub security: Security,
    name: String,
    /// Each session that may write has a clone.
    writers: Arc<()>,
    _cont: Container,
    _pool: Arc<Pool>,
}

impl Bucket {
    /// Opens the container with this label, only for reading if that is all that the gateway may.
    ///
    /// # Errors
    /// NoSuchBucket; AccessDenied: the gateway's user has no rights.
    pub fn open(pool: Arc<Pool>, name: &str) -> Result<Bucket> {
        let open = |bits: u64| Container::open(pool.as_ref().as_ref(), name, bits as u32);
        let opened = match open(flags::OPEN_RW) {
            Err(error) if error.code() == Der::NO_PERM => open(flags::OPEN_RO).map(|cont| (cont, libc::O_RDONLY)),
            opened => opened.map(|cont| (cont, libc::O_RDWR)),
        };
        let queried = opened.and_then(|(cont, access)| Ok((query(cont.as_ref())?, cont, access)));
        let (security, cont, access) = match queried {
            Ok(((label, security), cont, access)) if label == name => (security, cont, access),
            Err(error) if error.code() == Der::NO_PERM => {
                refuse!(AccessDenied, "The container isn't open to the gateway: its ACL has to give its user rwta.")
            }
            Err(error) if error.code() != Der::NONEXIST => return Err(error.into()),
            _ => refuse!(NoSuchBucket, "The pool has no container with this label."),
        };
        match Dfs::mount(pool.as_ref().as_ref(), cont.as_ref(), access | MODE_BALANCED as i32, EPOCH_MAX) {
            Ok(dfs) => {
                Ok(Bucket { dfs, security, name: name.to_owned(), writers: Arc::default(), _cont: cont, _pool: pool })
            }
            Err(Errno(libc::EINVAL | libc::ENOENT)) => refuse!(NoSuchBucket, "The container is no POSIX container."),
            Err(errno) => Err(Error::Storage(errno)),
        }
    }

    /// Asks the pool service whether the handle is still good, and label, owners and ACL are the same.
    pub fn is_current(&self) -> bool {
        query(self.dfs.cont).is_ok_and(|(label, security)| label == self.name && security == self.security)
    }

    /// Whether a request is under way that may write.
    pub fn has_writers(&self) -> bool {
        Arc::strong_count(&self.writers) > 1
    }

    /// The `perm` bits of a user.
    pub fn permissions(&self, user: &User) -> u64 {
        self.security.acl.permissions(&self.security.owner, &user.principal)
    }
}

fn query(cont: ContRef) -> daos_common::Result<(String, Security)> {
    let mut props = PropList::query(&[co::LABEL, co::ACL, co::OWNER, co::OWNER_GROUP]);
    cont.query(&mut props)?;
    Ok((props.text(co::LABEL).unwrap_or_default(), Security::of(&props, [co::ACL, co::OWNER, co::OWNER_GROUP])?))
}

/// What a request needs of a container's ACL.
#[derive(Clone, Copy, Debug)]
pub enum Right {
    /// `r`.
    Read,
    /// `w`.
    Write,
    /// One of them.
    Either,
}

/// A bucket for one request of one user. Everything on objects takes one, so nothing is done before the ACL is asked.
#[derive(Clone)]
pub struct Session {
    bucket: Arc<Bucket>,
    _writer: Option<Arc<()>>,
    /// Who asks.
    pub user: Arc<User>,
}

impl Session {
    /// Lets the user in.
    ///
    /// # Errors
    /// AccessDenied.
    pub fn new(bucket: Arc<Bucket>, user: Arc<User>, right: Right) -> Result<Session> {
        let (needed, verb) = match right {
            Right::Read => (perm::READ, "read"),
            Right::Write => (perm::WRITE, "write"),
            Right::Either => (perm::READ | perm::WRITE, "read or write"),
        };
        if bucket.permissions(&user) & needed == 0 {
            refuse!(AccessDenied, "The container's ACL does not let {} {verb}.", user.principal.name);
        }
        let _writer = matches!(right, Right::Write).then(|| bucket.writers.clone());
        Ok(Session { bucket, _writer, user })
    }

    /// Login name of the container's owner.
    pub fn owner_name(&self) -> &str {
        self.bucket.security.owner.user.trim_end_matches('@')
    }

    /// Whether the container is the user's.
    pub fn is_owner(&self) -> bool {
        self.user.principal.is_owner(&self.bucket.security.owner)
    }
}

/// The modes' read and search bits count as on a mount; whether a user may write is the ACL's business alone.
impl Store for Session {
    fn dfs(&self) -> &Dfs {
        &self.bucket.dfs
    }

    fn layout(&self) -> &Layout {
        &LAYOUT
    }

    fn is_listed(&self, key: &[u8]) -> bool {
        str::from_utf8(key).is_ok_and(|key| Key::parse(key).is_ok())
    }

    fn is_implicit(&self, _: &Inode, record: Option<&[u8]>) -> bool {
        record.map(Record::unpack).is_some_and(|record| record.implicit && !record.marker)
    }

    fn implicit_record(&self) -> Option<Vec<u8>> {
        Record { implicit: true, ..Record::default() }.pack().ok()
    }

    fn owner(&self) -> Ids {
        self.user.ids
    }

    fn may(&self, access: i32, entry: &Entry) -> bool {
        self.user.may(access, entry)
    }
}

/// For the gateway's own work.
impl Store for Bucket {
    fn dfs(&self) -> &Dfs {
        &self.dfs
    }

    fn layout(&self) -> &Layout {
        &LAYOUT
    }
}
