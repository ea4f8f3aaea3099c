//! Hard links: files with several names.
//!
//! A file has one name until [`link`] gives it a second. Then what belongs to the file and not to a name moves out of the
//! entry into the *shared inode*: permissions, owner, times, extended attributes and the number of names. It is laid out
//! as an entry is, under dkey `inode` of an object of its own, which has the file's number and a directory's type. Each
//! entry of the file keeps type, permissions of that day, object, and at [`offset::SHARED`] the high half of that object's
//! id; the low half is the file's. It stays so when one name is left.
//!
//! Cost: nothing for files with one name; one message more for others, where attributes are read or changed. Linking
//! and unlinking such files are transactions in every mount. In a relaxed mount a file's first `link` is not protected
//! against a removal or a change of attributes of its only name at the same moment.

use crate::entry::{self, Inode, Time, check_name, offset};
use crate::errno::{Errno, Result};
use crate::mount::Dfs;
use crate::node::Node;
use crate::transact::in_transaction;
use daos_api::{Extent, Object, ObjectMode, UpdateValue};
use daos_common::{ObjectId, flags};
use daos_sys as sys;

/// dkey of a shared inode.
const SHARED_INODE: &[u8] = b"inode";

/// Object and dkey where the attributes of a file, directory or symlink are: its entry or its shared inode.
pub struct Home<'a> {
    object: Held<'a>,
    dkey: &'a [u8],
    shared: bool,
}

enum Held<'a> {
    Own(Object),
    Callers(&'a Object),
}

impl<'a> Home<'a> {
    /// That of an entry that was just read from `directory`.
    ///
    /// # Errors
    /// What opening gives.
    pub fn of_entry(dfs: &Dfs, directory: &'a Object, name: &'a [u8], inode: &Inode) -> Result<Home<'a>> {
        Ok(match inode.shared() {
            Some(oid) => {
                let object = Held::Own(Object::open(dfs.cont, oid, ObjectMode::ReadWrite)?);
                Home { object, dkey: SHARED_INODE, shared: true }
            }
            None => Home { object: Held::Callers(directory), dkey: name, shared: false },
        })
    }

    /// That of an open node as far as the node knows: another mount may have given the file its second name since.
    ///
    /// # Errors
    /// What opening gives.
    pub fn known(dfs: &Dfs, node: &'a Node, mode: ObjectMode) -> Result<Home<'a>> {
        let (oid, dkey, shared) = match node.shared() {
            Some(oid) => (oid, SHARED_INODE, true),
            None => (node.parent_oid, &node.name[..], false),
        };
        Ok(Home { object: Held::Own(Object::open(dfs.cont, oid, mode)?), dkey, shared })
    }

    /// That of an open node, with the inode in it.
    ///
    /// # Errors
    /// ENOENT: removed, or another object has the name.
    pub fn find(dfs: &Dfs, tx: sys::daos_handle_t, node: &'a Node, mode: ObjectMode) -> Result<(Home<'a>, Inode)> {
        loop {
            let home = Home::known(dfs, node, mode)?;
            let inode = entry::fetch(home.object(), tx, home.dkey)?.filter(|inode| inode.oid == node.oid);
            let inode = inode.ok_or(Errno(libc::ENOENT))?;
            if home.shared || inode.shared().is_none() {
                return Ok((home, inode));
            }
            node.learn_shared(&inode);
        }
    }

    /// The object.
    pub fn object(&self) -> &Object {
        match &self.object {
            Held::Own(object) => object,
            Held::Callers(object) => object,
        }
    }

    /// The dkey.
    pub fn dkey(&self) -> &'a [u8] {
        self.dkey
    }

    /// Whether it is a shared inode.
    pub fn is_shared(&self) -> bool {
        self.shared
    }
}

/// Reads the inode of `name`, the shared one if there is one; `None` when there is no such entry.
///
/// # Errors
/// As [`entry::fetch`].
pub fn fetch(dfs: &Dfs, directory: &Object, tx: sys::daos_handle_t, name: &[u8]) -> Result<Option<Inode>> {
    match entry::fetch(directory, tx, name)? {
        Some(inode) => resolve(dfs, tx, inode),
        None => Ok(None),
    }
}

/// The inode that counts for an entry's: itself, or the shared one. `None`: the file was removed since.
///
/// # Errors
/// As [`entry::fetch`].
pub fn resolve(dfs: &Dfs, tx: sys::daos_handle_t, inode: Inode) -> Result<Option<Inode>> {
    match inode.shared() {
        Some(oid) => entry::fetch(&Object::open(dfs.cont, oid, ObjectMode::ReadOnly)?, tx, SHARED_INODE),
        None => Ok(Some(inode)),
    }
}

/// Gives an open file one more name.
///
/// # Errors
/// EPERM: a directory or symlink, or a read-only mount; EEXIST: the name is taken; EMLINK; ENOENT: the file is gone; EINVAL,
/// ENOTDIR.
pub fn link(dfs: &Dfs, node: &Node, new_parent: &Node, new_name: &[u8]) -> Result<()> {
    dfs.check_writable()?;
    let directory = new_parent.directory()?;
    check_name(new_name)?;
    if [libc::S_IFDIR, libc::S_IFLNK].contains(&(node.mode & libc::S_IFMT)) {
        return Errno::err(libc::EPERM);
    }
    let inode = in_transaction(dfs, 0, |tx| {
        let (home, mut inode) = Home::find(dfs, tx, node, ObjectMode::ReadWrite)?;
        inode.ctime = Time::now();
        if home.shared {
            inode.class = inode.class.checked_add(1).ok_or(Errno(libc::EMLINK))?;
            store_links(home.object(), tx, &inode)?;
        } else {
            share(dfs, tx, &home, &mut inode)?;
        }
        let entry = Inode { class: 0, ..inode.clone() };
        entry::insert(&directory.object, tx, new_name, flags::COND_DKEY_INSERT, &entry, b"", &[])?;
        Ok(inode)
    })?;
    node.learn_shared(&inode);
    dfs.expected.doubt(node.parent_oid, &node.name);
    Ok(())
}

/// Moves what belongs to the file out of its only entry; the inode then counts two names.
fn share(dfs: &Dfs, tx: sys::daos_handle_t, home: &Home<'_>, inode: &mut Inode) -> Result<()> {
    let oid = dfs.shared_inode_oid(inode.oid);
    (inode.link_bytes, inode.class) = (oid.hi, 2);
    let xattrs = entry::fetch_xattrs(home.object(), tx, home.dkey)?;
    let shared = Object::open(dfs.cont, oid, ObjectMode::ReadWrite)?;
    entry::insert(&shared, tx, SHARED_INODE, 0, inode, b"", &xattrs)?;
    for (akey, _) in &xattrs {
        home.object().punch_akey(tx, 0, home.dkey, akey)?;
    }
    let place = oid.hi.to_ne_bytes();
    let field = [Extent { index: offset::SHARED, bytes: &place[..] }];
    let akeys = [(entry::INODE, UpdateValue::Bytes(&field)), entry::SHARED_MARK];
    Ok(home.object().update(tx, 0, home.dkey, &akeys)?)
}

/// What is to be done about a file's object once the change that took its last name has happened.
#[must_use]
pub enum Leftover {
    /// Nothing: it has other names, or is gone.
    None,
    /// The file is open here: [`Dfs::leave_nameless`].
    Open(ObjectId),
}

impl Leftover {
    /// Does it.
    ///
    /// # Errors
    /// What punching gives.
    pub fn settle(self, dfs: &Dfs) -> Result<()> {
        match self {
            Leftover::None => Ok(()),
            Leftover::Open(oid) => dfs.leave_nameless(oid),
        }
    }
}

/// Takes an entry's name away from its file, and with the last one the file's object, unless the file is open here. The
/// entry itself is the caller's to punch, in the same transaction.
///
/// # Errors
/// What the object calls give.
pub fn release(dfs: &Dfs, tx: sys::daos_handle_t, inode: &Inode) -> Result<Leftover> {
    if inode.kind() == libc::S_IFLNK {
        return Ok(Leftover::None);
    }
    if let Some(oid) = inode.shared() {
        let shared = Object::open(dfs.cont, oid, ObjectMode::ReadWrite)?;
        match entry::fetch(&shared, tx, SHARED_INODE)? {
            Some(mut left) if left.class > 1 => {
                (left.class, left.ctime) = (left.class - 1, Time::now());
                store_links(&shared, tx, &left)?;
                return Ok(Leftover::None);
            }
            _ => shared.punch(tx, 0)?,
        }
    }
    if dfs.held.has(inode.oid) {
        return Ok(Leftover::Open(inode.oid));
    }
    Object::open(dfs.cont, inode.oid, ObjectMode::ReadWrite)?.punch(tx, 0)?;
    Ok(Leftover::None)
}

/// The shared inode in an object, if it is such an object.
///
/// # Errors
/// As [`entry::fetch`].
pub fn shared_inode_in(dfs: &Dfs, oid: daos_common::ObjectId) -> Result<Option<Inode>> {
    let inode = entry::fetch(&Object::open(dfs.cont, oid, ObjectMode::ReadOnly)?, dfs.tx, SHARED_INODE)?;
    Ok(inode.filter(|inode| inode.shared() == Some(oid)))
}

/// Sets the number of names right; a shared inode that is lost is made anew from an entry.
///
/// # Errors
/// What the object calls give.
pub fn set_count(dfs: &Dfs, entry: &Inode, count: u32) -> Result<()> {
    let Some(oid) = entry.shared() else { return Ok(()) };
    let object = Object::open(dfs.cont, oid, ObjectMode::ReadWrite)?;
    in_transaction(dfs, 0, |tx| {
        let mut inode = entry::fetch(&object, tx, SHARED_INODE)?.unwrap_or_else(|| entry.clone());
        inode.class = count;
        entry::insert(&object, tx, SHARED_INODE, 0, &inode, b"", &[])
    })
}

/// Writes number of names and ctime of a shared inode that was read in the same transaction.
fn store_links(object: &Object, tx: sys::daos_handle_t, inode: &Inode) -> Result<()> {
    let (links, seconds, nanos) =
        (inode.class.to_ne_bytes(), inode.ctime.seconds.to_ne_bytes(), inode.ctime.nanos.to_ne_bytes());
    let fields = [
        Extent { index: offset::CLASS, bytes: &links[..] },
        Extent { index: offset::CTIME, bytes: &seconds[..] },
        Extent { index: offset::CTIME_NS, bytes: &nanos[..] },
    ];
    Ok(object.update(tx, 0, SHARED_INODE, &[(entry::INODE, UpdateValue::Bytes(&fields))])?)
}
