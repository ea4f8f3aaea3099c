//! Paths that stand for containers: making and removing them, together with their containers or not.
//!
//! A path is a directory for a POSIX container and an empty file for any other, with the attribute [`crate::uns::resolve::XATTR`].
//! Inside a dfuse mount both are entries of the mounted file system, and dfuse shows the container in their place.

use super::resolve::{LAYOUTS, Options};
use super::{mount_system, resolve};
use crate::admin::cont;
use crate::errno::{Errno, Result};
use crate::layout::superblock::Attributes;
use daos_api::{Container, PoolRef, PropList};
use daos_common::acl::{Acl, Entry, Principal, perm};
use daos_common::props::co;
use daos_common::{Der, flags};
use std::fs;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::Path;
use uuid::Uuid;

/// Number of the POSIX layout.
pub const POSIX: u32 = 1;

/// A container to create.
pub struct Wanted {
    /// Number of its layout.
    pub layout: u32,
    /// Properties.
    pub props: PropList,
    /// How a POSIX container lays out its objects.
    pub attributes: Attributes,
}

/// UUID of a connected pool.
///
/// # Errors
/// What the query gives.
pub fn pool_uuid(pool: PoolRef) -> Result<Uuid> {
    Ok(pool.query(0)?.uuid)
}

/// Creates a container and a path for it, or neither.
///
/// # Errors
/// EEXIST: the path is taken; EINVAL: no layout; ENOTSUP: no extended attributes there; what creating gives.
pub fn create(pool: PoolRef, path: &Path, wanted: Wanted) -> Result<Uuid> {
    let layout = wanted.layout;
    let entry = NewEntry::make(path, layout)?;
    let pool_uuid = pool_uuid(pool)?;
    let uuid = create_container(pool, wanted)?;
    let linked = entry.link(pool, pool_uuid, uuid);
    if linked.is_err() {
        // The first error is the one to tell.
        let _ = Container::destroy(pool, &uuid.to_string(), true);
    }
    linked?;
    Ok(uuid)
}

/// Creates a container without a path.
///
/// # Errors
/// EEXIST: the label is taken; EINVAL, EPERM, ENOSPC.
pub fn create_container(pool: PoolRef, mut wanted: Wanted) -> Result<Uuid> {
    if wanted.layout == POSIX {
        return Ok(cont::create(pool, wanted.props, &wanted.attributes)?.0);
    }
    if !wanted.props.has(co::LAYOUT_TYPE) {
        wanted.props.set_number(co::LAYOUT_TYPE, wanted.layout.into());
    }
    Container::create(pool, &mut wanted.props).map_err(Errno::explained)
}

/// Makes a path for a container that is there.
///
/// # Errors
/// ENOENT: no such container; otherwise as [`create`].
pub fn link(pool: PoolRef, cont: &str, path: &Path) -> Result<()> {
    let mut props = PropList::query(&[co::LAYOUT_TYPE]);
    let uuid =
        Container::open(pool, cont, flags::OPEN_RO as u32).map_err(Errno::explained)?.as_ref().query(&mut props)?.uuid;
    let layout = props.number(co::LAYOUT_TYPE).unwrap_or(0) as u32;
    NewEntry::make(path, layout)?.link(pool, pool_uuid(pool)?, uuid)
}

/// Destroys the container that a path stands for, one that is open only with `force`, and the path. When the container can't
/// be destroyed the path stays.
///
/// # Errors
/// ENODATA: the path itself stands for none; EINVAL: one of another pool, or a pool alone; ENOTEMPTY: files lie in the
/// directory; what destroying gives.
pub fn destroy(pool: PoolRef, path: &Path, force: bool) -> Result<()> {
    let found = resolve::resolve(path, Options { no_reverse_lookup: true, ..Options::default() })?;
    if found.cont.is_empty() || found.rest.is_some() {
        return Errno::err(libc::EINVAL);
    }
    if let Ok(uuid) = Uuid::parse_str(&found.pool)
        && uuid != pool_uuid(pool)?
    {
        return Errno::err(libc::EINVAL);
    }
    let Some(layout) = found.layout else {
        return Container::destroy(pool, &found.cont, force).map_err(Errno::explained);
    };
    let attribute = resolve::attribute(path)?;
    remove_entry(path, layout)?;
    let destroyed = Container::destroy(pool, &found.cont, force);
    if destroyed.is_err()
        && let Ok(entry) = NewEntry::make(path, layout)
    {
        // As far as it can be had again, the path is what it was.
        let _ = entry.set_attribute(&attribute);
    }
    destroyed.map_err(Errno::explained)
}

/// A path that was just made; it is removed again unless a container gets linked to it.
struct NewEntry<'a> {
    path: &'a Path,
    layout: u32,
    kept: bool,
}

impl<'a> NewEntry<'a> {
    fn make(path: &'a Path, layout: u32) -> Result<NewEntry<'a>> {
        // With the dot, a symlink to a directory is followed.
        mount_system::check_path(&resolve::above(path).join("."))?;
        match layout {
            0 => {
                return Err(Der::INVAL
                    .err("a container without a type can't have a path; create it with --type")
                    .into());
            }
            POSIX => fs::DirBuilder::new().mode(0o775).create(path),
            _ => fs::File::options().write(true).create_new(true).mode(0o664).open(path).map(drop),
        }?;
        Ok(NewEntry { path, layout, kept: false })
    }

    /// Ties it to a container; whoever runs dfuse here gets access to that.
    fn link(self, pool: PoolRef, pool_uuid: Uuid, cont: Uuid) -> Result<()> {
        let dfuse_user = if self.layout == POSIX { dfuse_user(self.path)? } else { None };
        if let Some(uid) = dfuse_user {
            give_access(pool, cont, uid)?;
        }
        let layout = LAYOUTS.get(self.layout as usize).ok_or(Errno(libc::EINVAL))?;
        let path = self.path;
        self.set_attribute(format!("DAOS.{layout}://{pool_uuid}/{cont}\0").as_bytes())?;
        if dfuse_user.is_some() {
            // dfuse opens the container at the first look at it; better now than in somebody's way.
            fs::metadata(path)?;
        }
        Ok(())
    }

    fn set_attribute(mut self, value: &[u8]) -> Result<()> {
        daos_api::host::set_xattr(self.path, resolve::XATTR, value)?;
        self.kept = true;
        Ok(())
    }
}

impl Drop for NewEntry<'_> {
    fn drop(&mut self) {
        if !self.kept {
            let _ = remove_entry(self.path, self.layout);
        }
    }
}

fn remove_entry(path: &Path, layout: u32) -> Result<()> {
    Ok(if layout == POSIX { fs::remove_dir(path) } else { fs::remove_file(path) }?)
}

/// The user who runs dfuse, if the directory above a path is in a dfuse mount.
fn dfuse_user(path: &Path) -> Result<Option<u32>> {
    Ok(daos_api::dfuse::user(std::os::fd::AsFd::as_fd(&fs::File::open(resolve::above(path))?))?)
}

/// Lets a user read and write a container, and see its properties and the ACL, by which dfuse admits other users.
fn give_access(pool: PoolRef, cont: Uuid, uid: u32) -> Result<()> {
    if uid == daos_api::host::effective_ids().0 {
        return Ok(());
    }
    let permissions = perm::READ | perm::WRITE | perm::GET_PROP | perm::GET_ACL;
    let entry = Entry::allow(Principal::User(daos_api::host::principal(uid)?), permissions);
    let cont = Container::open(pool, &cont.to_string(), flags::OPEN_RW as u32)?;
    Ok(cont.as_ref().update_acl(&Acl::new(vec![entry])?)?)
}
