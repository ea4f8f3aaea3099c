//! Directory entries: one dkey per name in the directory's object.
//!
//! akey `DFS_INODE`, one-byte records from index 0, in the machine's byte order, 88 bytes:
//!
//! | offset | type | field |
//! |---|---|---|
//! | 0 | u32 | mode |
//! | 4 | u64 ×2 | object id, low then high |
//! | 20 | u64 | mtime, seconds |
//! | 28 | u64 | ctime, seconds |
//! | 36 | u64 | chunk size in bytes (of the file, or default in the directory); number of a device; of a symlink with several names, where their shared inode is |
//! | 44 | u32 | of a directory the default object class; else 1 if the entry has a location record ([`crate::layout::location`]) |
//! | 48 | u64 | mtime, nanoseconds |
//! | 56 | u64 | ctime, nanoseconds |
//! | 64 | u32 | uid |
//! | 68 | u32 | gid |
//! | 72 | u64 | length of a symlink's target; of a file with several names, where their shared inode is ([`crate::inode::links`]); of a directory 1 if it has a location record |
//! | 80 | u64 | HLC of the object when mtime was set by hand |
//!
//! akey `DFS_SLINK` holds a symlink's target without NUL; akeys `x:NAME` hold extended attributes; akey `DFS_SHARED` is
//! there when a shared inode is.

use crate::errno::{Errno, Result};
use daos_api::{Anchor, ArrayStat, Extent, FetchValue, Keys, NO_TX, Object, TxRef, UpdateValue};
use daos_common::{Der, ObjectId, flags};
use smallvec::{SmallVec, smallvec};

/// Bytes of an inode.
pub const INODE_BYTES: usize = 88;
/// akey of the inode.
pub const INODE: &[u8] = b"DFS_INODE";
/// akey of a symlink's target.
pub const SLINK: &[u8] = b"DFS_SLINK";
/// Akey, with its value, that tells who lists the akeys of an entry that its attributes are in a shared inode.
pub const SHARED_MARK: (&[u8], UpdateValue<'static>) = (b"DFS_SHARED", UpdateValue::Single(&[1]));
/// Longest name (`DFS_MAX_NAME`).
pub const NAME_MAX: usize = 255;
/// Longest path with its NUL (`DFS_MAX_PATH`).
pub const PATH_MAX: usize = 4096;
/// Largest extended attribute (`DFS_MAX_XATTR_LEN`).
pub const XATTR_MAX: usize = 65536;
/// Prefix of extended attributes' akeys.
pub const XATTR_PREFIX: &[u8] = b"x:";

/// Offsets of the inode's fields that are updated alone.
pub mod offset {
    /// mode
    pub const MODE: u64 = 0;
    /// object id
    pub const OID: u64 = 4;
    /// mtime, seconds
    pub const MTIME: u64 = 20;
    /// ctime, seconds
    pub const CTIME: u64 = 28;
    /// chunk size
    pub const CHUNK: u64 = 36;
    /// object class
    pub const CLASS: u64 = 44;
    /// mtime, nanoseconds
    pub const MTIME_NS: u64 = 48;
    /// ctime, nanoseconds
    pub const CTIME_NS: u64 = 56;
    /// uid
    pub const UID: u64 = 64;
    /// gid
    pub const GID: u64 = 68;
    /// where the shared inode is
    pub const SHARED: u64 = 72;
    /// HLC of the object
    pub const HLC: u64 = 80;
}

/// A point in time, as inodes store it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct Time {
    /// Seconds since 1970.
    pub seconds: u64,
    /// Nanoseconds.
    pub nanos: u64,
}

impl Time {
    /// The wall clock.
    pub fn now() -> Time {
        let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
        Time { seconds: now.as_secs(), nanos: now.subsec_nanos().into() }
    }

    /// A nanosecond later.
    #[must_use]
    pub fn next(self) -> Time {
        const NANOS: u64 = 1_000_000_000;
        let nanos = self.nanos % NANOS + 1;
        Time { seconds: self.seconds.wrapping_add(nanos / NANOS), nanos: nanos % NANOS }
    }

    /// Time of an HLC timestamp.
    pub fn from_hlc(hlc: u64) -> Time {
        let unix = daos_common::hlc::to_unix(hlc);
        Time { seconds: unix.as_secs(), nanos: unix.subsec_nanos().into() }
    }
}

/// An inode.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Inode {
    /// Type and permissions.
    pub mode: u32,
    /// The object.
    pub oid: ObjectId,
    /// Last change of the contents, as far as the entry knows.
    pub mtime: Time,
    /// Last change of the inode.
    pub ctime: Time,
    /// Chunk size in bytes; of a device its number.
    pub chunk_bytes: u64,
    /// Object class that a directory hands down; in a shared inode the number of names.
    pub class: u32,
    /// Owner.
    pub uid: u32,
    /// Group.
    pub gid: u32,
    /// Length of a symlink's target; see [`Inode::shared`] for files.
    pub link_bytes: u64,
    /// HLC of the object when mtime was set by hand.
    pub object_hlc: u64,
}

impl Inode {
    /// The file type bits of the mode.
    pub fn kind(&self) -> u32 {
        self.mode & libc::S_IFMT
    }

    /// Whether it can have ACLs or a link to a container. Setting an attribute moves the ctime away from the mtime, and so does inheriting.
    pub fn may_have_xattrs(&self) -> bool {
        self.ctime != self.mtime
    }

    /// A FIFO, a socket or a device.
    pub fn is_special(&self) -> bool {
        [libc::S_IFIFO, libc::S_IFSOCK, libc::S_IFCHR, libc::S_IFBLK].contains(&self.kind())
    }

    /// The object with the inode that all names of a file share; `None` for anything with one name.
    pub fn shared(&self) -> Option<ObjectId> {
        let hi = match self.kind() {
            libc::S_IFLNK => self.chunk_bytes,
            _ if self.kind() == libc::S_IFREG || self.is_special() => self.link_bytes,
            _ => 0,
        };
        (hi != 0).then_some(ObjectId { lo: self.oid.lo, hi })
    }

    /// Sets where the shared inode is; the offset of the field that says so.
    pub fn share(&mut self, shared: ObjectId) -> u64 {
        if self.kind() == libc::S_IFLNK {
            self.chunk_bytes = shared.hi;
            return offset::CHUNK;
        }
        self.link_bytes = shared.hi;
        offset::SHARED
    }

    /// Of an entry: whether a move has left a location record, which has to go with the entry.
    pub fn has_location_record(&self) -> bool {
        if self.kind() == libc::S_IFDIR { self.link_bytes != 0 } else { self.class != 0 }
    }

    /// Of an entry: notes that it has a location record.
    pub fn note_location_record(&mut self) {
        if self.kind() == libc::S_IFDIR { self.link_bytes = 1 } else { self.class = 1 }
    }

    /// Number of names. A file's entry doesn't know it, its shared inode does: 0 if it is only open.
    pub fn links(&self) -> u32 {
        if self.shared().is_some() { self.class } else { 1 }
    }

    /// The stored form.
    pub fn pack(&self) -> [u8; INODE_BYTES] {
        let mut bytes = [0; INODE_BYTES];
        let mut at = 0;
        let mut put = |field: &[u8]| {
            bytes[at..at + field.len()].copy_from_slice(field);
            at += field.len();
        };
        put(&self.mode.to_ne_bytes());
        put(&self.oid.lo.to_ne_bytes());
        put(&self.oid.hi.to_ne_bytes());
        put(&self.mtime.seconds.to_ne_bytes());
        put(&self.ctime.seconds.to_ne_bytes());
        put(&self.chunk_bytes.to_ne_bytes());
        put(&self.class.to_ne_bytes());
        put(&self.mtime.nanos.to_ne_bytes());
        put(&self.ctime.nanos.to_ne_bytes());
        put(&self.uid.to_ne_bytes());
        put(&self.gid.to_ne_bytes());
        put(&self.link_bytes.to_ne_bytes());
        put(&self.object_hlc.to_ne_bytes());
        bytes
    }

    /// From the stored form.
    pub fn unpack(bytes: &[u8; INODE_BYTES]) -> Inode {
        let word = |at: usize| {
            let mut field = [0; 8];
            field.copy_from_slice(&bytes[at..at + 8]);
            u64::from_ne_bytes(field)
        };
        let half = |at: usize| {
            let mut field = [0; 4];
            field.copy_from_slice(&bytes[at..at + 4]);
            u32::from_ne_bytes(field)
        };
        Inode {
            mode: half(0),
            oid: ObjectId { lo: word(4), hi: word(12) },
            mtime: Time { seconds: word(20), nanos: word(48) },
            ctime: Time { seconds: word(28), nanos: word(56) },
            chunk_bytes: word(36),
            class: half(44),
            uid: half(64),
            gid: half(68),
            link_bytes: word(72),
            object_hlc: word(80),
        }
    }
}

/// Checks a single name: no slash, not longer than [`NAME_MAX`], not empty.
///
/// # Errors
/// EINVAL.
pub fn check_name(name: &[u8]) -> Result<()> {
    if name.is_empty() || name.len() > NAME_MAX || name.contains(&b'/') {
        return Errno::err(libc::EINVAL);
    }
    Ok(())
}

/// Reads the inode of `name`; `None` when there is no such entry.
///
/// # Errors
/// ENOTSUP for `.`, which is no entry; what the fetch gives.
pub fn fetch(directory: &Object, tx: TxRef, name: &[u8]) -> Result<Option<Inode>> {
    let mut none = [];
    fetch_with(directory, tx, name, &mut none)
}

/// Reads the inodes of several entries, each a name in a directory, at the same time.
///
/// # Errors
/// What the fetches give.
pub fn fetch_each(entries: &[(&Object, &[u8])], tx: TxRef) -> Result<Vec<Option<Inode>>> {
    let found = Object::fetch_bytes_each::<INODE_BYTES>(entries, tx, INODE)?;
    Ok(found.iter().map(|bytes| bytes.as_ref().map(Inode::unpack)).collect())
}

/// As [`fetch_each`] of one, while `work` is done; what that gives.
pub fn fetch_beside<T>(
    directory: &Object,
    tx: TxRef,
    name: &[u8],
    work: impl FnOnce() -> T,
) -> (T, Result<Option<Inode>>) {
    let (done, found) = directory.fetch_bytes_beside(tx, name, INODE, work);
    (done, found.map(|bytes| bytes.as_ref().map(Inode::unpack)).map_err(Errno::from))
}

/// As [`fetch_each`] of two.
///
/// # Errors
/// As [`fetch`].
pub fn fetch_both(entries: [(&Object, &[u8]); 2], tx: TxRef) -> Result<[Option<Inode>; 2]> {
    if entries.iter().any(|(_, name)| *name == b".") {
        return Errno::err(libc::ENOTSUP);
    }
    fetch_each(&entries, tx)?.try_into().map_err(|_| Errno(libc::EIO))
}

/// The inode that the refused commit of `tx` found under a presumed name, if it told: it may be out of date.
pub fn found_instead(directory: &Object, tx: TxRef, name: &[u8]) -> Option<Inode> {
    directory.found_instead(tx, name).as_ref().map(Inode::unpack)
}

/// The target of the symlink that `name` was when it was read; empty for anything else, without a message.
///
/// # Errors
/// As [`fetch_following`]; ENOENT: it is gone.
pub fn fetch_target(directory: &Object, tx: TxRef, name: &[u8], inode: &Inode) -> Result<Vec<u8>> {
    match inode.kind() {
        libc::S_IFLNK => Ok(fetch_following(directory, tx, name)?.ok_or(Errno(libc::ENOENT))?.1),
        _ => Ok(Vec::new()),
    }
}

/// Reads the inode of `name` and the target of a symlink in one message.
///
/// # Errors
/// As [`fetch`]; EIO: the target's length is not the inode's.
pub fn fetch_following(directory: &Object, tx: TxRef, name: &[u8]) -> Result<Option<(Inode, Vec<u8>)>> {
    let mut room = [0u8; PATH_MAX];
    let mut more = [(SLINK, FetchValue::Single { room: &mut room, size: 0 })];
    let Some(inode) = fetch_with(directory, tx, name, &mut more)? else { return Ok(None) };
    if inode.kind() != libc::S_IFLNK {
        return Ok(Some((inode, Vec::new())));
    }
    let FetchValue::Single { size, .. } = more[0].1 else { return Errno::err(libc::EIO) };
    if size == 0 || size as u64 != inode.link_bytes || size >= PATH_MAX {
        return Errno::err(libc::EIO);
    }
    Ok(Some((inode, room[..size].to_vec())))
}

/// Reads the inode of `name` and further akeys in one message.
///
/// # Errors
/// As [`fetch`].
pub fn fetch_with(
    directory: &Object,
    tx: TxRef,
    name: &[u8],
    more: &mut [(&[u8], FetchValue<'_>)],
) -> Result<Option<Inode>> {
    if name == b"." {
        return Errno::err(libc::ENOTSUP);
    }
    let mut bytes = [0; INODE_BYTES];
    let extent = Extent { index: 0, bytes: &mut bytes[..] };
    let mut akeys: SmallVec<[_; 2]> = SmallVec::new();
    akeys.push((INODE, FetchValue::Bytes { extent, found: false }));
    for (akey, value) in more.iter_mut() {
        let FetchValue::Single { room, .. } = value else { return Errno::err(libc::EINVAL) };
        akeys.push((akey, FetchValue::Single { room, size: 0 }));
    }
    directory.fetch(tx, 0, name, &mut akeys)?;
    let found = matches!(akeys[0].1, FetchValue::Bytes { found: true, .. });
    let sizes: Vec<usize> = akeys[1..]
        .iter()
        .map(|(_, value)| if let FetchValue::Single { size, .. } = value { *size } else { 0 })
        .collect();
    drop(akeys);
    for ((_, value), found_size) in more.iter_mut().zip(sizes) {
        if let FetchValue::Single { size, .. } = value {
            *size = found_size;
        }
    }
    Ok(found.then(|| Inode::unpack(&bytes)))
}

/// The newest inode of an entry, and the size and time of its file if that is in a head beside it.
///
/// # Errors
/// As [`fetch`].
pub(crate) fn fetch_with_head(directory: &Object, name: &[u8]) -> Result<Option<(Inode, Option<ArrayStat>)>> {
    let mut bytes = [0; INODE_BYTES];
    match directory.fetch_entry(name, INODE, &mut bytes) {
        Ok(stat) => Ok(Some((Inode::unpack(&bytes), stat))),
        Err(error) if error.code() == Der::TRUNC || name == b"." => {
            Ok(fetch(directory, NO_TX, name)?.map(|inode| (inode, None)))
        }
        Err(error) if error.code() == Der::NONEXIST => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// Makes the entry of a new file whose head is beside the directory; `false` if that is crowded.
///
/// # Errors
/// EEXIST; as [`insert`].
pub(crate) fn insert_beside(directory: &Object, name: &[u8], inode: &Inode, xattrs: &[Xattr]) -> Result<bool> {
    if matches!(name, b"." | b"..") {
        return Errno::err(libc::EEXIST);
    }
    let (bytes, flags) = (inode.pack(), flags::COND_DKEY_INSERT | flags::COND_NEVER_PUNCHED | flags::NOT_CROWDED);
    let extents = [Extent { index: 0, bytes: &bytes[..] }];
    let mut akeys: SmallVec<[_; 2]> = smallvec![(INODE, UpdateValue::Bytes(&extents))];
    akeys.extend(xattrs.iter().map(|(akey, value)| (&akey[..], UpdateValue::Single(value))));
    match directory.update(NO_TX, flags, name, &akeys) {
        Err(error) if error.code() == Der::UPDATE_AGAIN => Ok(false),
        inserted => Ok(inserted.map(|()| true)?),
    }
}

/// Writes an entry: inode, symlink target and extended attributes, all or nothing.
///
/// # Errors
/// EEXIST: `flags` has COND_DKEY_INSERT and the name is taken, or it is `.` or `..`; ENOENT: the directory was removed (in a
/// transaction the commit says so).
pub fn insert(
    directory: &Object,
    tx: TxRef,
    name: &[u8],
    flags: u64,
    inode: &Inode,
    target: &[u8],
    xattrs: &[Xattr],
) -> Result<()> {
    if matches!(name, b"." | b"..") {
        return Errno::err(libc::EEXIST);
    }
    let bytes = inode.pack();
    let extents = [Extent { index: 0, bytes: &bytes[..] }];
    let mut akeys: SmallVec<[_; 2]> = smallvec![(INODE, UpdateValue::Bytes(&extents))];
    if inode.kind() == libc::S_IFLNK {
        akeys.push((SLINK, UpdateValue::Single(target)));
    }
    if inode.shared().is_some() {
        akeys.push(SHARED_MARK);
    }
    akeys.extend(xattrs.iter().map(|(akey, value)| (&akey[..], UpdateValue::Single(value))));
    Ok(directory.update(tx, flags | flags::COND_NEVER_PUNCHED, name, &akeys)?)
}

/// Writes the root directory's entry for a repair. Unlike [`insert`], it works after a punch of the superblock's object. It may use
/// the space that is reserved for cleanup.
///
/// # Errors
/// EEXIST.
pub fn restore_root(super_object: &Object, tx: TxRef, inode: &Inode) -> Result<()> {
    let (bytes, flags) = (inode.pack(), flags::COND_DKEY_INSERT | flags::WITH_PUNCH);
    let extents = [Extent { index: 0, bytes: &bytes[..] }];
    Ok(super_object.update(tx, flags, b"/", &[(INODE, UpdateValue::Bytes(&extents))])?)
}

/// Changes fields of an existing inode: pairs of offset and bytes. That adds nothing for good, so it counts as cleanup.
///
/// # Errors
/// ENOENT: the entry is gone.
pub fn update_fields(directory: &Object, tx: TxRef, name: &[u8], fields: &[(u64, &[u8])]) -> Result<()> {
    let extents: Vec<Extent<&[u8]>> =
        fields.iter().map(|(index, bytes)| Extent { index: *index, bytes: *bytes }).collect();
    Ok(directory.update(
        tx,
        flags::COND_DKEY_UPDATE | flags::WITH_PUNCH,
        name,
        &[(INODE, UpdateValue::Bytes(&extents))],
    )?)
}

/// An extended attribute: akey (with its prefix) and value.
pub type Xattr = (Vec<u8>, Vec<u8>);

/// Akeys of an entry that are listed at once, and how long one may be.
const LISTED: (usize, usize) = (16, NAME_MAX + XATTR_PREFIX.len());

/// The extended attributes of an entry.
///
/// # Errors
/// What listing and fetching give.
pub fn fetch_xattrs(directory: &Object, tx: TxRef, name: &[u8]) -> Result<Vec<Xattr>> {
    Ok(fetch_xattrs_beside(directory, tx, name, || Ok(()))?.1)
}

/// As [`fetch_xattrs`], while `work` is done, with what that gives: a round trip for both, unless there are attributes.
///
/// # Errors
/// As [`fetch_xattrs`].
pub fn fetch_xattrs_beside<T>(
    directory: &Object,
    tx: TxRef,
    name: &[u8],
    work: impl FnOnce() -> Result<T>,
) -> Result<(T, Vec<Xattr>)> {
    let (mut xattrs, mut anchor) = (Vec::new(), Anchor::default());
    let (done, mut akeys) = directory.list_akeys_beside(tx, name, &mut anchor, LISTED, work)?;
    let done = done?;
    loop {
        add_xattrs(directory, tx, name, &akeys, &mut xattrs)?;
        if anchor.is_eof() {
            return Ok((done, xattrs));
        }
        akeys = directory.list_akeys(tx, name, &mut anchor, LISTED.0, LISTED.1)?;
    }
}

fn add_xattrs(directory: &Object, tx: TxRef, name: &[u8], akeys: &Keys, xattrs: &mut Vec<Xattr>) -> Result<()> {
    for akey in akeys.iter().filter(|akey| akey.starts_with(XATTR_PREFIX)) {
        let mut room = vec![0; XATTR_MAX];
        let mut akeys = [(akey, FetchValue::Single { room: &mut room, size: 0 })];
        directory.fetch(tx, 0, name, &mut akeys)?;
        let FetchValue::Single { size, .. } = akeys[0].1 else { continue };
        room.truncate(size);
        xattrs.push((akey.to_vec(), room));
    }
    Ok(())
}

/// Whether a directory has an entry at all.
///
/// # Errors
/// What listing gives.
pub fn is_empty(directory: &Object, tx: TxRef) -> Result<bool> {
    let mut anchor = Anchor::default();
    while !anchor.is_eof() {
        if !directory.list_dkeys(tx, &mut anchor, 10, NAME_MAX)?.is_empty() {
            return Ok(false);
        }
    }
    Ok(true)
}

/// dkey of a shared inode.
pub(crate) const SHARED_INODE: &[u8] = b"inode";

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: the stored form has the fields where the layout says, and reads back the same.
    #[test]
    fn inode_layout() {
        let inode = Inode {
            mode: 0o100644,
            oid: ObjectId { lo: 1, hi: 2 },
            mtime: Time { seconds: 3, nanos: 4 },
            ctime: Time { seconds: 5, nanos: 6 },
            chunk_bytes: 7,
            class: 8,
            uid: 9,
            gid: 10,
            link_bytes: 11,
            object_hlc: 12,
        };
        let bytes = inode.pack();
        assert_eq!(Inode::unpack(&bytes), inode);
        for (at, value) in [(4, 1), (12, 2), (20, 3), (28, 5), (36, 7), (48, 4), (56, 6), (72, 11), (80, 12)] {
            assert_eq!(u64::from_ne_bytes(bytes[at..at + 8].try_into().unwrap()), value, "field at {at}");
        }
    }
}
