//! Multipart uploads and their parts, in the metadata container. The caller copies the parts into an object.
//!
//! An upload exists once its directory has the key, which is written last.
//!
//! Cost of a page of uploads: a round trip for each upload of the bucket, since they are stored by ID and listed by key.

use crate::keys::{KEY_MAX_BYTES, check_new_name, is_name};
use crate::mount::{ENTRY_XATTR, File, if_present};
use crate::page::{Page, Query};
use crate::store::Store;
use daos_dfs::errno::{Errno, Result};
use daos_dfs::mount::node::Node;
use daos_dfs::ops::{names, xattr};
use daos_dfs_objects::entries;

/// The extended attribute with a part's record.
pub const PART_XATTR: &[u8] = b"rgw_part";
/// The extended attribute with an upload's key.
const KEY_XATTR: &[u8] = b"rgw_key";
/// Longest ID in bytes.
const ID_MAX_BYTES: usize = daos_sys::DS3_MAX_UPLOAD_ID as usize - 1;
/// Largest number with six digits.
const PART_NUMBER_MAX: u64 = 999_999;
/// Ceph's markers are `KEY.ID.meta`.
const MARKER_END: &[u8] = b".meta";

/// An upload.
pub struct Upload {
    /// Its ID.
    pub id: Vec<u8>,
    /// The key of the object that it is for.
    pub key: Vec<u8>,
    /// Its record.
    pub record: Vec<u8>,
}

/// Begins an upload.
///
/// # Errors
/// EINVAL: a bad ID, no key, or too long a record; ENOENT: no such bucket; EEXIST.
pub fn begin(store: &Store, bucket: &[u8], Upload { id, key, record }: &Upload) -> Result<()> {
    check_new_name(id)?;
    if key.is_empty() {
        return Errno::err(libc::EINVAL);
    }
    let (meta, uploads) = (&store.meta, store.meta.child(&store.multipart, bucket)?);
    let directory = meta.make_directory(&uploads, id)?;
    let set = |name, value| xattr::set(meta, &directory, name, value, 0);
    // The first error is the one to tell.
    set(ENTRY_XATTR, record)
        .and_then(|()| set(KEY_XATTR, key))
        .inspect_err(|_| _ = names::remove(meta, &uploads, id, true))
}

/// Removes an upload with its parts.
///
/// # Errors
/// ENOENT.
pub fn remove(store: &Store, bucket: &[u8], id: &[u8]) -> Result<()> {
    if !is_name(id) {
        return Errno::err(libc::ENOENT);
    }
    names::remove(&store.meta, &store.meta.child(&store.multipart, bucket)?, id, true).map(drop)
}

/// Reads an upload.
///
/// # Errors
/// ENOENT; ENODATA: it is being begun.
pub fn get(store: &Store, bucket: &[u8], id: &[u8]) -> Result<Upload> {
    let (meta, directory) = (&store.meta, directory(store, bucket, id)?);
    Ok(Upload {
        id: id.to_vec(),
        key: meta.xattr(&directory, KEY_XATTR)?,
        record: meta.xattr(&directory, ENTRY_XATTR)?,
    })
}

/// Lists a page of a bucket's uploads, by key and ID.
///
/// # Errors
/// ENOENT: no such bucket; as [`Page::add_prefix`].
pub fn list(store: &Store, bucket: &[u8], query: &Query<'_>) -> Result<Page<Upload>> {
    let (meta, uploads, mut found) = (&store.meta, store.meta.child(&store.multipart, bucket)?, Vec::new());
    for entry in entries(meta, meta.tx, &uploads) {
        let (id, inode) = entry?;
        let Some(node) = if_present(meta.listed(&uploads, &id, inode))? else { continue };
        let Some(key) = if_present(meta.xattr(&node, KEY_XATTR))? else { continue };
        if key.starts_with(query.prefix) && key.len() <= KEY_MAX_BYTES && id.len() <= ID_MAX_BYTES {
            found.push((key, id, node));
        }
    }
    found.sort_unstable_by(|one, other| (&one.0, &one.1).cmp(&(&other.0, &other.1)));
    // An ID with a dot can't be told from its key by the marker alone.
    let exact = found.iter().find(|(key, id, _)| marker_of(key, id) == query.marker);
    let (last_key, last_id) = exact.map_or_else(|| parse_marker(query.marker), |(key, id, _)| (&key[..], &id[..]));
    let mut page = Page::new(query);
    for (key, id, node) in &found {
        let is_to_come = &key[..] > last_key || (key == last_key && !last_id.is_empty() && &id[..] > last_id);
        if page.is_truncated {
            break;
        } else if let Some(group) = query.selection().common_prefix(key) {
            if group > last_key && !page.ends_with(group) {
                page.add_prefix(group, marker_of(group, b""))?;
            }
        } else if is_to_come && let Some(record) = if_present(meta.xattr(node, ENTRY_XATTR))? {
            page.add(Upload { id: id.clone(), key: key.clone(), record }, marker_of(key, id));
        }
    }
    Ok(page)
}

fn marker_of(key: &[u8], id: &[u8]) -> Vec<u8> {
    [key, b".", id, MARKER_END].concat()
}

/// Key and ID of a marker; no ID stands for all uploads of the key.
fn parse_marker(marker: &[u8]) -> (&[u8], &[u8]) {
    let both = marker.strip_suffix(MARKER_END).unwrap_or_default();
    both.iter().rposition(|byte| *byte == b'.').map_or((marker, &[]), |dot| (&both[..dot], &both[dot + 1..]))
}

/// Makes a part, or truncates it.
///
/// # Errors
/// ENOENT: no such upload; EINVAL: too large a number.
pub fn create_part(store: &Store, bucket: &[u8], id: &[u8], number: u64) -> Result<File> {
    store.meta.file(store.meta.make_file(&directory(store, bucket, id)?, &part_name(number)?)?)
}

/// Opens a part.
///
/// # Errors
/// ENOENT; EINVAL: too large a number.
pub fn open_part(store: &Store, bucket: &[u8], id: &[u8], number: u64) -> Result<File> {
    store.meta.file(store.meta.child(&directory(store, bucket, id)?, &part_name(number)?)?)
}

/// Lists numbers and records of the parts behind a number.
///
/// # Errors
/// ENOENT.
pub fn list_parts(store: &Store, bucket: &[u8], id: &[u8], behind: u32, limit: usize) -> Result<Page<(u32, Vec<u8>)>> {
    let (meta, directory, mut parts) = (&store.meta, directory(store, bucket, id)?, Vec::new());
    for entry in entries(meta, meta.tx, &directory) {
        let (name, inode) = entry?;
        let number = str::from_utf8(&name).ok().and_then(|digits| digits.parse::<u32>().ok());
        parts.extend(number.filter(|number| *number > behind).map(|number| (number, name, inode)));
    }
    parts.sort_unstable_by_key(|(number, ..)| *number);
    let mut page = Page::new(&Query { prefix: b"", delimiter: b"", marker: b"", limit, prefix_limit: 0 });
    for (number, name, inode) in parts {
        let record = meta.listed(&directory, &name, inode).and_then(|node| meta.xattr(&node, PART_XATTR));
        if_present(record)?.into_iter().for_each(|record| page.add((number, record), Vec::new()));
        if page.is_truncated {
            break;
        }
    }
    Ok(page)
}

fn directory(store: &Store, bucket: &[u8], id: &[u8]) -> Result<Node> {
    store.meta.child(&store.meta.child(&store.multipart, bucket)?, id)
}

fn part_name(number: u64) -> Result<Vec<u8>> {
    if number > PART_NUMBER_MAX { Errno::err(libc::EINVAL) } else { Ok(format!("{number:06}").into_bytes()) }
}
