//! Hard links: files with several names.
//!
//! A file has one name until [`link`] gives it a second. Then what belongs to the file and not to a name moves out of the
//! entry into the *shared inode*: permissions, owner, times, extended attributes and the number of names. It is laid out
//! as an entry is, under dkey `inode` of an object of its own, which has the file's number and a directory's type. Each
//! entry of the file keeps type, permissions of that day, object, a symlink's target, and the high half of that object's
//! id ([`Inode::share`]); the low half is the file's. It stays so when one name is left. An open file without a name has a
//! shared inode too ([`crate::mount::open_files`]).
//!
//! Cost: nothing for files with one name; one message more for others, where attributes are read or changed. Linking
//! and unlinking such files are transactions.

use super::moves;
use crate::errno::{Errno, Result};
use crate::layout::entry;
use crate::layout::entry::{Inode, SHARED_INODE, Time, Xattr, check_name};
use crate::layout::location::Location;
use crate::mount::dfs::Dfs;
use crate::mount::node::{Node, NodeKind, Tracked};
use crate::mount::open_files::Removal;
use crate::mount::transact::{at_one_epoch, in_adding_transaction, in_transaction, presuming};
use daos_api::{Extent, NO_TX, Object, ObjectMode, Presumed, TxRef, UpdateValue};
use daos_common::flags;
use daos_common::lost::FORGET_DKEY;

/// Object and dkey where the attributes of a file, directory or symlink are: its entry or its shared inode.
pub struct Home {
    object: Object,
    location: Location,
    shared: bool,
}

impl Home {
    /// That of an open node as far as the node knows: another mount may have renamed or linked the file since.
    ///
    /// # Errors
    /// What opening gives.
    pub fn known(dfs: &Dfs, node: &Node, mode: ObjectMode) -> Result<Home> {
        Home::last_seen(dfs, &node.tracked, mode)
    }

    /// The shared inode of an entry, if it has one.
    ///
    /// # Errors
    /// What opening gives.
    pub fn shared_by(dfs: &Dfs, entry: &Inode) -> Result<Option<Home>> {
        let open = |oid| Home::open(dfs, Location::new(oid, SHARED_INODE), true, ObjectMode::ReadWrite);
        entry.shared().map(open).transpose()
    }

    /// That of an open node, with the inode in it. One message, unless the node was renamed or linked since it was last found.
    ///
    /// # Errors
    /// ENOENT: removed or replaced.
    pub fn find(dfs: &Dfs, tx: TxRef, node: &Node, mode: ObjectMode) -> Result<(Home, Inode)> {
        Home::find_tracked(dfs, tx, &node.tracked, mode)
    }

    pub(crate) fn find_tracked(dfs: &Dfs, tx: TxRef, node: &Tracked, mode: ObjectMode) -> Result<(Home, Inode)> {
        let last_seen = Home::last_seen(dfs, node, mode)?;
        // Another thread may find the shared inode while this one reads the entry.
        let is_shared = last_seen.shared;
        let found = match last_seen.read(dfs, tx, node, mode)? {
            None if !is_shared => at_one_epoch(dfs, tx, |tx| Home::search(dfs, tx, node, mode))?,
            found => found,
        };
        found.ok_or(Errno(libc::ENOENT))
    }

    /// Looks in every place where the attributes can be. All reads are of one moment, so a miss means that the node is gone.
    fn search(dfs: &Dfs, tx: TxRef, node: &Tracked, mode: ObjectMode) -> Result<Option<(Home, Inode)>> {
        let last_seen = node.location().clone();
        let location = moves::read(dfs, tx, node.oid)?.into_iter().next().unwrap_or(last_seen);
        if let Some(found) = Home::open(dfs, location.clone(), false, mode)?.read(dfs, tx, node, mode)? {
            dfs.parents.follow(node.oid, location.parent, &location.name);
            *node.location() = location;
            return Ok(Some(found));
        }
        // A directory's own object may have this id, and an entry of this name; but that has no such object.
        let shared = dfs.shared_inode_oid(node.oid);
        let found = Home::open(dfs, Location::new(shared, SHARED_INODE), true, mode)?.read(dfs, tx, node, mode)?;
        Ok(found.inspect(|_| _ = node.shared.set(shared)))
    }

    /// Reads the inode here, or in the shared inode that an entry here names; `None` if it isn't the node's.
    fn read(self, dfs: &Dfs, tx: TxRef, node: &Tracked, mode: ObjectMode) -> Result<Option<(Home, Inode)>> {
        match entry::fetch(&self.object, tx, self.dkey())?.filter(|inode| inode.oid == node.oid) {
            Some(entry)
                if !self.shared
                    && let Some(shared) = entry.shared() =>
            {
                node.shared.get_or_init(|| shared);
                Home::last_seen(dfs, node, mode)?.read(dfs, tx, node, mode)
            }
            found => Ok(found.map(|inode| (self, inode))),
        }
    }

    fn last_seen(dfs: &Dfs, node: &Tracked, mode: ObjectMode) -> Result<Home> {
        let shared = node.shared.get();
        let location = shared.map_or_else(|| node.location().clone(), |oid| Location::new(*oid, SHARED_INODE));
        Home::open(dfs, location, shared.is_some(), mode)
    }

    fn open(dfs: &Dfs, location: Location, shared: bool, mode: ObjectMode) -> Result<Home> {
        Ok(Home { object: Object::open(dfs.cont, location.parent, mode)?, location, shared })
    }

    /// The object.
    pub fn object(&self) -> &Object {
        &self.object
    }

    /// The dkey.
    pub fn dkey(&self) -> &[u8] {
        &self.location.name
    }
}

/// Has `work` change the attributes of a node in a transaction that commits only while they are the node's: another file may take its
/// name at any time. `found` is what [`Home::find`] has just given. One round trip, unless the inode changes meanwhile.
///
/// # Errors
/// ENOENT: removed or replaced; what `work` says.
pub(crate) fn change_at_home<T>(
    dfs: &Dfs,
    node: &Node,
    found: (Home, Inode),
    work: impl Fn(TxRef, &Home, &Inode) -> Result<T>,
) -> Result<T> {
    let (home, inode) = found;
    dfs.dentries.doubt(home.location.parent, home.dkey());
    let presume = |tx, inode: &Inode| {
        home.object.presume(tx, home.dkey(), Presumed::Has(entry::INODE, &inode.pack()))?;
        work(tx, &home, inode)
    };
    match presuming(dfs, inode, presume, |_, inode| inode.clone())? {
        Some(done) => Ok(done),
        None => in_transaction(dfs, |tx| {
            let (home, inode) = Home::find(dfs, tx, node, ObjectMode::ReadWrite)?;
            work(tx, &home, &inode)
        }),
    }
}

/// Reads the inode of `name`, the shared one if there is one; `None` when there is no such entry.
///
/// # Errors
/// As [`crate::layout::entry::fetch`].
pub fn fetch(dfs: &Dfs, directory: &Object, tx: TxRef, name: &[u8]) -> Result<Option<Inode>> {
    match entry::fetch(directory, tx, name)? {
        Some(inode) => resolve(dfs, tx, inode),
        None => Ok(None),
    }
}

/// The inode that counts for an entry's: itself, or the shared one. `None`: the file was removed since.
///
/// # Errors
/// As [`crate::layout::entry::fetch`].
pub fn resolve(dfs: &Dfs, tx: TxRef, inode: Inode) -> Result<Option<Inode>> {
    let Some(oid) = inode.shared() else { return Ok(Some(inode)) };
    let found = entry::fetch(&Object::open(dfs.cont, oid, ObjectMode::ReadOnly)?, tx, SHARED_INODE)?;
    dfs.dentries.learn(oid, SHARED_INODE, found.as_ref());
    Ok(found)
}

/// Gives an open file, symlink or special file one more name.
///
/// # Errors
/// EPERM: a directory, or a read-only mount; EEXIST: the name is taken; EMLINK; ENOENT: the file has no name any more; EINVAL,
/// ENOTDIR.
pub fn link(dfs: &Dfs, node: &Node, new_parent: &Node, new_name: &[u8]) -> Result<()> {
    add_name(dfs, node, (new_parent, new_name), 1).map(drop)
}

/// As [`link`], also of a file that has no name ([`crate::ops::open::make_unnamed`]); its inode afterwards.
///
/// # Errors
/// As [`link`].
pub fn link_unnamed(dfs: &Dfs, node: &Node, new_parent: &Node, new_name: &[u8]) -> Result<Inode> {
    add_name(dfs, node, (new_parent, new_name), 0)
}

fn add_name(dfs: &Dfs, node: &Node, (new_parent, new_name): (&Node, &[u8]), links_min: u32) -> Result<Inode> {
    dfs.check_writable()?;
    let directory = new_parent.directory()?;
    check_name(new_name)?;
    let target = match &node.kind {
        NodeKind::Directory(_) => return Errno::err(libc::EPERM),
        NodeKind::Symlink(target) => &target[..],
        NodeKind::File(_) | NodeKind::Special => &[],
    };
    let write = |tx, home: &Home, mut inode: Inode, xattrs: &[Xattr], insert_flags| {
        if inode.links() < links_min {
            return Errno::err(libc::ENOENT);
        }
        (inode.class, inode.ctime) = (inode.links().checked_add(1).ok_or(Errno(libc::EMLINK))?, Time::now());
        if home.shared {
            store_links(home.object(), tx, &inode)?;
        } else {
            share(dfs, tx, home, &mut inode, target, xattrs)?;
        }
        let entry = Inode { class: 0, ..inode.clone() };
        entry::insert(&directory.object, tx, new_name, insert_flags, &entry, target, &[])?;
        Ok(inode)
    };
    let read_and_write = |tx| {
        let (home, inode) = Home::find(dfs, tx, node, ObjectMode::ReadWrite)?;
        let xattrs = if home.shared { Vec::new() } else { entry::fetch_xattrs(home.object(), tx, home.dkey())? };
        write(tx, &home, inode, &xattrs, flags::COND_DKEY_INSERT)
    };

    // Most links are the second name of a file without extended attributes. Preconditions then save three round trips.
    let Location { parent, name } = node.location();
    dfs.dentries.doubt(parent, &name);
    let mut linked = None;
    if matches!(node.kind, NodeKind::File(_))
        && node.shared().is_none()
        && let Ok((home @ Home { shared: false, .. }, seen)) = Home::find(dfs, NO_TX, node, ObjectMode::ReadWrite)
    {
        let presume = |tx, seen: &Inode| {
            home.object.presume(tx, home.dkey(), Presumed::HasOnly(entry::INODE, &seen.pack()))?;
            directory.object.presume(tx, new_name, Presumed::Absent)?;
            write(tx, &home, seen.clone(), &[], 0)
        };
        let mut first_entry = seen.clone();
        linked = presuming(dfs, seen, presume, |_, seen| seen.clone())?;
        if let Some(shared) = linked.as_ref().and_then(Inode::shared) {
            first_entry.share(shared);
            dfs.dentries.note_verbatim(home.location.parent, home.dkey(), &first_entry);
        }
    }
    let inode = linked.map_or_else(|| in_adding_transaction(dfs, read_and_write), Ok)?;
    node.learn_shared(&inode);
    dfs.dentries.note_verbatim(new_parent.oid, new_name, &Inode { class: 0, ..inode.clone() });
    note_shared(dfs, &inode);
    Ok(inode)
}

/// Moves what belongs to the file out of its only entry.
fn share(dfs: &Dfs, tx: TxRef, home: &Home, inode: &mut Inode, target: &[u8], xattrs: &[Xattr]) -> Result<()> {
    let index = store_shared(dfs, tx, 0, inode, target, xattrs)?;
    for (akey, _) in xattrs {
        home.object().punch_akey(tx, 0, home.dkey(), akey)?;
    }
    let place = dfs.shared_inode_oid(inode.oid).hi.to_ne_bytes();
    let field = [Extent { index, bytes: &place[..] }];
    let akeys = [(entry::INODE, UpdateValue::Bytes(&field)), entry::SHARED_MARK];
    Ok(home.object().update(tx, 0, home.dkey(), &akeys)?)
}

/// Writes a new shared inode, whose `class` is its number of names. Gives the offset of the field by which an entry names it.
pub(crate) fn store_shared(
    dfs: &Dfs,
    tx: TxRef,
    flags: u64,
    inode: &mut Inode,
    target: &[u8],
    xattrs: &[Xattr],
) -> Result<u64> {
    let oid = dfs.shared_inode_oid(inode.oid);
    let field = inode.share(oid);
    let object = Object::open(dfs.cont, oid, ObjectMode::ReadWrite)?;
    // It has the number of an existing file, so after a loss it may count as lost, though it has held nothing.
    if daos_api::is_transaction(tx) {
        object.punch_dkey(tx, 0, &FORGET_DKEY)?;
    }
    entry::insert(&object, tx, SHARED_INODE, flags, inode, target, xattrs)?;
    Ok(field)
}

/// What is left to do when the change that took a name has been committed.
#[must_use]
#[derive(Default)]
pub(crate) struct Released {
    removal: Option<Removal>,
    /// The shared inode, if the file keeps it.
    left: Option<Inode>,
}

impl Released {
    /// Does it.
    pub fn settle(self, dfs: &Dfs) {
        if let Some(Removal::Open(hold)) = &self.removal {
            hold.mark_orphan(dfs);
        }
        if let Some(left) = &self.left {
            note_shared(dfs, left);
        }
    }
}

/// Takes the name of an entry of `directory` away from its file. With the last name the file goes, or becomes an orphan if it is open
/// ([`crate::mount::open_files`]). The entry itself is the caller's to punch, in the same transaction.
///
/// # Errors
/// What the object calls give.
pub(crate) fn release(dfs: &Dfs, tx: TxRef, place: (&Object, &[u8]), entry: &Inode) -> Result<Released> {
    release_by(dfs, tx, place, entry, |home| entry::fetch(&home.object, tx, SHARED_INODE))
}

/// As [`release`]. A shared inode that this mount has seen is a precondition, and isn't read.
///
/// # Errors
/// As [`release`].
pub(crate) fn release_presuming(dfs: &Dfs, tx: TxRef, place: (&Object, &[u8]), entry: &Inode) -> Result<Released> {
    release_by(dfs, tx, place, entry, |home| match dfs.dentries.take_verbatim(home.location.parent, SHARED_INODE) {
        Some(seen) => {
            home.object.presume(tx, SHARED_INODE, Presumed::Has(entry::INODE, &seen.pack()))?;
            Ok(Some(seen))
        }
        None => entry::fetch(&home.object, tx, SHARED_INODE),
    })
}

/// [`release`] or [`release_presuming`].
pub(crate) type Release = fn(&Dfs, TxRef, (&Object, &[u8]), &Inode) -> Result<Released>;

fn release_by(
    dfs: &Dfs,
    tx: TxRef,
    (directory, name): (&Object, &[u8]),
    entry: &Inode,
    shared_inode: impl FnOnce(&Home) -> Result<Option<Inode>>,
) -> Result<Released> {
    assert!(daos_api::is_transaction(tx), "a name and its file go in one transaction");
    moves::remove(dfs, tx, entry)?;
    let shared = Home::shared_by(dfs, entry)?;
    let left = shared.as_ref().map(shared_inode).transpose()?.flatten();
    let left = left.map(|inode| Inode { class: inode.class.saturating_sub(1), ctime: Time::now(), ..inode });
    let is_last = left.as_ref().is_none_or(|left| left.class == 0);
    let removal = (is_last && entry.kind() == libc::S_IFREG).then(|| dfs.held.begin_removal(entry.oid));
    let stays = !is_last || matches!(removal, Some(Removal::Open(_) | Removal::OpenElsewhere));
    let left = left.filter(|_| stays);
    match (&shared, &left) {
        (Some(home), Some(left)) => store_links(&home.object, tx, left)?,
        (Some(home), _) => home.object.punch(tx, 0)?,
        (None, _) if stays => {
            let mut orphan = Inode { class: 0, ctime: Time::now(), ..entry.clone() };
            store_shared(dfs, tx, flags::WITH_PUNCH, &mut orphan, b"", &entry::fetch_xattrs(directory, tx, name)?)?;
        }
        (None, _) => {}
    }
    if !stays && entry.kind() != libc::S_IFLNK {
        Object::open_file(dfs.cont, entry.oid, ObjectMode::ReadWrite)?.punch(tx, 0)?;
    }
    Ok(Released { removal, left })
}

/// Remembers a shared inode that was just stored.
fn note_shared(dfs: &Dfs, inode: &Inode) {
    if let Some(oid) = inode.shared() {
        dfs.dentries.note_verbatim(oid, SHARED_INODE, inode);
    }
}

/// The shared inode in an object, if it is such an object.
///
/// # Errors
/// As [`crate::layout::entry::fetch`].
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
    in_transaction(dfs, |tx| {
        let mut inode = entry::fetch(&object, tx, SHARED_INODE)?.unwrap_or_else(|| entry.clone());
        inode.class = count;
        let bytes = inode.pack();
        let whole = [Extent { index: 0, bytes: &bytes[..] }];
        let akeys = [(entry::INODE, UpdateValue::Bytes(&whole)), entry::SHARED_MARK];
        Ok(object.update(tx, flags::COND_NEVER_PUNCHED | flags::WITH_PUNCH, SHARED_INODE, &akeys)?)
    })
}

/// Gives the shared inode of an entry, if it has one, the entry's ctime.
pub(crate) fn touch_shared(dfs: &Dfs, tx: TxRef, entry: &Inode) -> Result<()> {
    let Some(home) = Home::shared_by(dfs, entry)? else { return Ok(()) };
    dfs.dentries.doubt(home.location.parent, SHARED_INODE);
    let (seconds, nanos) = (entry.ctime.seconds.to_ne_bytes(), entry.ctime.nanos.to_ne_bytes());
    match entry::update_fields(
        &home.object,
        tx,
        SHARED_INODE,
        &[(entry::offset::CTIME, &seconds), (entry::offset::CTIME_NS, &nanos)],
    ) {
        // The checker finds such a name; it can be moved meanwhile.
        Err(Errno(libc::ENOENT)) => Ok(()),
        done => done,
    }
}

/// Writes number of names and ctime of a shared inode that was read in the same transaction.
fn store_links(object: &Object, tx: TxRef, inode: &Inode) -> Result<()> {
    let (links, seconds, nanos) =
        (inode.class.to_ne_bytes(), inode.ctime.seconds.to_ne_bytes(), inode.ctime.nanos.to_ne_bytes());
    let fields = [
        Extent { index: entry::offset::CLASS, bytes: &links[..] },
        Extent { index: entry::offset::CTIME, bytes: &seconds[..] },
        Extent { index: entry::offset::CTIME_NS, bytes: &nanos[..] },
    ];
    Ok(object.update(tx, 0, SHARED_INODE, &[(entry::INODE, UpdateValue::Bytes(&fields))])?)
}
