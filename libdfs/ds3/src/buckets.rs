//! Buckets: POSIX containers with a record, each with a directory for its uploads in the metadata container.

use crate::keys::{LATEST, is_name};
use crate::mount::{Mount, if_present};
use crate::page::{Page, Query};
use crate::store::{METADATA, Store};
use daos_api::{ContRef, Container};
use daos_common::flags;
use daos_dfs::errno::{Errno, Result};
use daos_dfs::layout::entry::Inode;
use daos_dfs::ops::names;
use daos_dfs_objects::{Visit, search};
use std::sync::Arc;
use uuid::Uuid;

/// The container attribute with the record.
const RECORD_ATTRIBUTE: &str = "rgw_info";

/// An open bucket: what `ds3_bucket_t` points to.
pub struct Bucket {
    /// Its name.
    pub name: String,
    /// Its container.
    pub mount: Arc<Mount>,
}

/// The label of the bucket with a name, if there can be one. By its UUID the metadata container could be opened as a bucket.
fn label(name: &[u8]) -> Option<&str> {
    let is_uuid = |text: &str| text.len() == 36 && Uuid::parse_str(text).is_ok();
    str::from_utf8(name).ok().filter(|text| is_name(name) && *text != METADATA && !is_uuid(text))
}

/// Opens a bucket.
///
/// # Errors
/// As [`Mount::sibling`].
pub fn open(store: &Store, name: &[u8]) -> Result<Bucket> {
    let label = label(name).ok_or(Errno(libc::ENOENT))?;
    Ok(Bucket { name: label.to_owned(), mount: store.meta.sibling(label)? })
}

/// Makes a bucket of the container that `make_container` makes; if that fails, the container is destroyed again.
///
/// # Errors
/// EINVAL: a bad name, or an empty record; what `make_container` says.
pub fn create(store: &Store, name: &[u8], record: &[u8], make_container: impl FnOnce() -> Result<()>) -> Result<()> {
    let (label, meta) = (label(name).filter(|_| !record.is_empty()).ok_or(Errno(libc::EINVAL))?, &store.meta);
    make_container()?;
    let fill = || {
        // An earlier container of that name may have been destroyed without its uploads.
        if_present(names::remove(meta, &store.multipart, name, true))?;
        meta.make_directory(&store.multipart, name)?;
        set_record(Container::open(meta.pool, label, flags::OPEN_RW as u32)?.as_ref(), record)
    };
    // The first error is the one to tell.
    fill().inspect_err(|_| _ = remove(store, label))
}

/// Destroys a bucket and its uploads. Other containers are refused.
///
/// # Errors
/// ENOENT, EPERM; ENOTEMPTY: it holds something, and `force` isn't given.
pub fn destroy(store: &Store, name: &[u8], force: bool) -> Result<()> {
    let Bucket { name: label, mount } = open(store, name)?;
    if if_present(record(mount.cont))?.is_none() {
        // Its creation may have been interrupted.
        store.meta.child(&store.multipart, name)?;
    }
    let counts = |name: &[u8], inode: &Inode| match inode.kind() {
        libc::S_IFLNK => !name.ends_with(LATEST),
        kind => kind != libc::S_IFDIR,
    };
    if !force && search(&mount, mount.tx, &mount.root, |_, name, inode| Ok(Visit::found_if(counts(name, inode))))? {
        return Errno::err(libc::ENOTEMPTY);
    }
    drop(mount);
    remove(store, &label)
}

/// The uploads go second, so that they stay if the container may not be destroyed.
fn remove(store: &Store, label: &str) -> Result<()> {
    Container::destroy(store.meta.pool, label, true)?;
    if_present(names::remove(&store.meta, &store.multipart, label.as_bytes(), true)).map(drop)
}

/// A bucket's record.
///
/// # Errors
/// ENOENT: the container has none.
pub fn record(cont: ContRef) -> Result<Vec<u8>> {
    cont.get_attrs(&[RECORD_ATTRIBUTE.to_owned()])?.pop().filter(|record| !record.is_empty()).ok_or(Errno(libc::ENOENT))
}

/// Replaces a bucket's record.
///
/// # Errors
/// EINVAL: it is empty, or too long for an attribute.
pub fn set_record(cont: ContRef, record: &[u8]) -> Result<()> {
    Ok(cont.set_attrs(&[(RECORD_ATTRIBUTE.to_owned(), record.to_vec())])?)
}

/// Lists names and records of the buckets that can be opened. Cost: four round trips for each container on the page.
///
/// # Errors
/// What the pool service gives.
pub fn list(store: &Store, marker: &[u8], limit: usize) -> Result<Page<(String, Vec<u8>)>> {
    let mut page = Page::new(&Query { prefix: b"", delimiter: b"", marker, limit, prefix_limit: 0 });
    let mut labels: Vec<String> = store.meta.pool.list_containers()?.into_iter().map(|(_, label)| label).collect();
    labels.retain(|name| name.as_bytes() > marker && label(name.as_bytes()).is_some());
    labels.sort_unstable();
    for label in labels {
        let opened = Container::open(store.meta.pool, &label, flags::OPEN_RO as u32).map_err(Errno::from);
        match opened.and_then(|container| record(container.as_ref())) {
            Err(Errno(libc::ENOENT | libc::EPERM | libc::EBUSY)) => {}
            record => page.add((label.clone(), record?), label.into_bytes()),
        }
        if page.is_truncated {
            break;
        }
    }
    Ok(page)
}
