//! Changes of the name space: mkdir, link, remove, move, exchange.
//!
//! Removals, moves and exchanges are transactions in every mount, which take fewer messages than their steps would: whoever looks sees
//! the state before or after one, a name that is replaced is never missing, and an object goes with its last name or not at all.
//!
//! Cost: two round trips, one for what has to be read and one for the change. More for what has to be looked at beside the entries:
//! whether a directory is empty or stands above another one, other names of a file, extended attributes, a symlink's target.
//!
//! One round trip less for what this mount has seen ([`crate::cache::dentry`]): the change presumes that the entries are as they were, and
//! that a new name which it has not seen is free. If it isn't so, the refusal mostly tells what is there, and the second round trip is the
//! change.

use super::acl;
use super::ancestry::check_not_below;
use super::open::new_directory_inode;
use super::removal::{Removed, remove_contents, remove_entry};
use crate::cache::dentry::Known;
use crate::errno::{Errno, Result};
use crate::inode::links::Released;
use crate::inode::{links, moves};
use crate::layout::entry;
use crate::layout::entry::{INODE, Inode, Xattr, check_name};
use crate::layout::location::Location;
use crate::mount::dfs::{Dfs, Ids};
use crate::mount::node::Node;
use crate::mount::transact::{in_transaction_beside, presuming};
use daos_api::{InodePattern, Transaction, TxMode};
use daos_api::{NO_TX, Object, ObjectMode, Presumed, TxRef};
use daos_common::head::Seed;
use daos_common::{ObjectId, flags};

pub use crate::inode::links::{link, link_unnamed};

/// Makes a directory: one message.
///
/// # Errors
/// EPERM, EINVAL, ENOTDIR, EEXIST.
pub fn mkdir(dfs: &Dfs, parent: &Node, name: &[u8], mode: u32, class: u32, owner: Ids) -> Result<()> {
    dfs.check_writable()?;
    let directory = parent.directory()?;
    check_name(name)?;
    let mode = libc::S_IFDIR | (mode & !libc::S_IFMT);
    let mut inode = new_directory_inode(dfs, directory, mode, class, owner)?;
    let xattrs = acl::inherit(dfs, parent, &mut inode)?;
    match entry::insert(&directory.object, NO_TX, name, flags::COND_DKEY_INSERT, &inode, b"", &xattrs) {
        // Space is checked before the name, and who only makes sure that a directory exists needs none.
        Err(Errno(libc::ENOSPC | libc::EDQUOT)) if entry::fetch(&directory.object, NO_TX, name)?.is_some() => {
            return Errno::err(libc::EEXIST);
        }
        inserted => inserted?,
    }
    dfs.note_made(inode.oid);
    dfs.dentries.note(parent.oid, name, &inode);
    Ok(())
}

/// Removes an entry, and its object unless the file has other names; a directory that is not empty only with `force`.
/// The object's id.
///
/// # Errors
/// EPERM, EINVAL, ENOTDIR, ENOENT, ENOTEMPTY.
pub fn remove(dfs: &Dfs, parent: &Node, name: &[u8], force: bool) -> Result<ObjectId> {
    remove_if(dfs, parent, name, force, |_| Ok(()))
}

/// As [`remove`], without telling what was there. A small file with one name then takes one round trip, even if this mount hasn't seen it.
///
/// # Errors
/// As [`remove`].
pub fn unlink(dfs: &Dfs, parent: &Node, name: &[u8], force: bool) -> Result<()> {
    dfs.check_writable()?;
    let directory = &parent.directory()?.object;
    check_name(name)?;
    let unlink_unseen = |except: &[ObjectId]| -> Result<bool> {
        // A regular file without a shared inode or a location record.
        let mask = &Inode { mode: libc::S_IFMT, class: u32::MAX, link_bytes: u64::MAX, ..Inode::default() }.pack();
        let bits = &Inode { mode: libc::S_IFREG, ..Inode::default() }.pack();
        let open = Transaction::open(dfs.cont, TxMode::ReadWrite)?;
        directory.unlink(open.tx(), name, InodePattern { akey: INODE, mask, bits, except })?;
        match open.commit().map_err(Errno::from) {
            Err(Errno(libc::ERESTART)) => {
                dfs.dentries.learn(parent.oid, name, entry::found_instead(directory, open.tx(), name).as_ref())
            }
            committed => return committed.map(|()| true),
        }
        Ok(false)
    };
    let is_worth_a_try = dfs.has_heads
        && Seed::of(parent.oid).is_some()
        && !dfs.dentries.get(parent.oid, name).is_some_and(|known| known.is_verbatim);
    if is_worth_a_try && dfs.held.blind_removal(unlink_unseen).transpose()? == Some(true) {
        dfs.dentries.forget(parent.oid, name);
        return Ok(());
    }
    remove(dfs, parent, name, force).map(drop)
}

/// As [`remove`], if `check` agrees with the inode. It may be asked more than once, also about one that is out of date.
///
/// # Errors
/// As [`remove`], and what `check` says.
pub fn remove_if(
    dfs: &Dfs,
    parent: &Node,
    name: &[u8],
    force: bool,
    check: impl Fn(&Inode) -> Result<()>,
) -> Result<ObjectId> {
    dfs.check_writable()?;
    let directory = parent.directory()?;
    check_name(name)?;
    let mut seen = dfs.dentries.take_verbatim(parent.oid, name);
    let mut emptied = None;
    loop {
        // Another tree may have taken the name of the one that was moved away.
        let check =
            |now: &Inode| if emptied.is_none_or(|oid| oid == now.oid) { check(now) } else { Errno::err(libc::ENOENT) };
        match remove_entry(dfs, &directory.object, name, seen.take(), check)? {
            Removed::Whole(oid) => return Ok(oid),
            // What is below goes piece by piece, however much it is; then the directory, unless it has been filled again.
            Removed::Not(oid) if force => {
                emptied = Some(oid);
                remove_contents(dfs, (&directory.object, name), oid)?;
            }
            Removed::Not(_) => return Errno::err(libc::ENOTEMPTY),
        }
    }
}

/// What a rename did.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Renamed {
    /// The object that has a new name.
    pub moved: ObjectId,
    /// The object whose name it took.
    pub replaced: Option<ObjectId>,
}

/// Renames; what stood under the new name is replaced.
///
/// # Errors
/// EPERM, EINVAL (a directory over a file or below itself), ENOTDIR, ENOENT, ENOTEMPTY.
pub fn rename(dfs: &Dfs, parent: &Node, name: &[u8], new_parent: &Node, new_name: &[u8]) -> Result<Renamed> {
    rename_if(dfs, (parent, name), (new_parent, new_name), |_, _, _| Ok(()))
}

/// Renames to a name that nothing has.
///
/// # Errors
/// EEXIST: something has it; else as [`rename`].
pub fn rename_new(dfs: &Dfs, parent: &Node, name: &[u8], new_parent: &Node, new_name: &[u8]) -> Result<Renamed> {
    rename_if(dfs, (parent, name), (new_parent, new_name), |_, _, replaced| match replaced {
        Some(_) => Errno::err(libc::EEXIST),
        None => Ok(()),
    })
}

/// As [`rename`], if `check` agrees with the inode that moves and the one that it replaces. What `check` reads in the
/// transaction that it gets is as it says at the moment of the change, too. It may be asked more than once, as by [`remove_if`].
///
/// # Errors
/// As [`rename`], and what `check` says.
pub fn rename_if(
    dfs: &Dfs,
    from: (&Node, &[u8]),
    to: (&Node, &[u8]),
    check: impl Fn(TxRef, &Inode, Option<&Inode>) -> Result<()>,
) -> Result<Renamed> {
    rename_changing(dfs, from, to, |tx, moved, _, replaced| check(tx, moved, replaced))
}

/// As [`rename_if`], and `check` may change the permissions, owners and extended attributes of a file with one name as it moves.
///
/// # Errors
/// As [`rename_if`].
pub fn rename_changing(
    dfs: &Dfs,
    (parent, name): (&Node, &[u8]),
    (new_parent, new_name): (&Node, &[u8]),
    check: impl Fn(TxRef, &mut Inode, &mut Vec<Xattr>, Option<&Inode>) -> Result<()>,
) -> Result<Renamed> {
    dfs.check_writable()?;
    let (from, to) = (parent.directory()?, new_parent.directory()?);
    check_name(name)?;
    check_name(new_name)?;
    let new_above = (parent.oid != new_parent.oid).then_some(new_parent.oid);
    let way =
        Way { dfs, from: (&from.object, name), to: (&to.object, new_name), new_parent: new_parent.oid, new_above };
    let presumed = match (dfs.dentries.take(parent.oid, name), dfs.dentries.take(new_parent.oid, new_name)) {
        (Some(Known { inode, is_exact: true, .. }), replaced @ (None | Some(Known { is_exact: true, .. }))) => {
            way.take_presuming(inode, replaced.map(|known| known.inode), &check)?
        }
        _ => None,
    };
    let (Entries { inode, replaced, .. }, released) = match presumed {
        Some(done) => done,
        None => in_transaction_beside(dfs, |tx| way.take(tx, way.read(tx)?, &check))?,
    };
    released.settle(dfs);
    dfs.parents.follow(inode.oid, new_parent.oid, new_name);
    dfs.dentries.note(new_parent.oid, new_name, &inode);
    Ok(Renamed { moved: inode.oid, replaced: replaced.map(|replaced| replaced.oid) })
}

/// From which name in which directory an entry moves to which.
struct Way<'a> {
    dfs: &'a Dfs,
    from: (&'a Object, &'a [u8]),
    to: (&'a Object, &'a [u8]),
    new_parent: ObjectId,
    /// The new directory, if it is another.
    new_above: Option<ObjectId>,
}

/// What moves, and what has the new name before.
struct Entries {
    inode: Inode,
    xattrs: Vec<Xattr>,
    replaced: Option<Inode>,
}

impl Way<'_> {
    fn read(&self, tx: TxRef) -> Result<Entries> {
        let both = || entry::fetch_both([self.from, self.to], tx);
        let ([inode, replaced], xattrs) = entry::fetch_xattrs_beside(self.from.0, tx, self.from.1, both)?;
        Ok(Entries { inode: inode.ok_or(Errno(libc::ENOENT))?, xattrs, replaced })
    }

    fn presume(&self, tx: TxRef, inode: Inode, replaced: Option<Inode>) -> Result<Entries> {
        let ((from, name), (to, new_name)) = (self.from, self.to);
        from.presume(tx, name, Presumed::HasOnly(INODE, &inode.pack()))?;
        match &replaced {
            Some(replaced) => to.presume(tx, new_name, Presumed::Has(INODE, &replaced.pack()))?,
            None => to.presume(tx, new_name, Presumed::Absent)?,
        }
        Ok(Entries { inode, xattrs: Vec::new(), replaced })
    }

    /// As [`Way::take`], of entries that are presumed. `None`: nothing has happened.
    fn take_presuming(
        &self,
        inode: Inode,
        replaced: Option<Inode>,
        check: impl Fn(TxRef, &mut Inode, &mut Vec<Xattr>, Option<&Inode>) -> Result<()>,
    ) -> Result<Option<(Entries, Released)>> {
        let found = |(directory, name), tx| entry::found_instead(directory, tx, name);
        presuming(
            self.dfs,
            (inode, replaced),
            |tx, (inode, replaced)| self.take(tx, self.presume(tx, inode.clone(), replaced.clone())?, &check),
            |tx, (inode, replaced)| {
                (found(self.from, tx).unwrap_or_else(|| inode.clone()), found(self.to, tx).or_else(|| replaced.clone()))
            },
        )
    }

    /// Moves the entry; what it is then, and what it has replaced.
    fn take(
        &self,
        tx: TxRef,
        Entries { mut inode, mut xattrs, replaced }: Entries,
        check: impl Fn(TxRef, &mut Inode, &mut Vec<Xattr>, Option<&Inode>) -> Result<()>,
    ) -> Result<(Entries, Released)> {
        let Way { dfs, from: (from, name), to: (to, new_name), new_parent, new_above } = *self;
        check(tx, &mut inode, &mut xattrs, replaced.as_ref())?;
        if let Some(new_above) = new_above
            && inode.kind() == libc::S_IFDIR
        {
            check_not_below(dfs, tx, inode.oid, new_above)?;
        }
        if let Some(replaced) = &replaced {
            if replaced.oid == inode.oid {
                return Ok((Entries { inode, xattrs, replaced: None }, Released::default()));
            }
            check_replaceable(dfs, tx, &inode, replaced)?;
        }
        let target = entry::fetch_target(from, tx, name, &inode)?;
        inode.ctime = entry::Time::now();
        links::touch_shared(dfs, tx, &inode)?;
        // What was read needs no condition: the commit checks it. The replaced name goes first, so that none of its attributes is
        // left under the new one.
        if replaced.is_some() {
            to.punch_dkey(tx, 0, new_name)?;
        }
        from.punch_dkey(tx, 0, name)?;
        moves::record(dfs, tx, &mut inode, Location::new(new_parent, new_name))?;
        entry::insert(to, tx, new_name, flags::WITH_PUNCH, &inode, &target, &xattrs)?;
        let released = match &replaced {
            Some(replaced) => links::release(dfs, tx, (to, new_name), replaced)?,
            None => Released::default(),
        };
        Ok((Entries { inode, xattrs, replaced }, released))
    }
}

/// Swaps two entries; both get a new ctime.
///
/// # Errors
/// EPERM, EINVAL, ENOTDIR, ENOENT.
pub fn exchange(dfs: &Dfs, parent: &Node, name: &[u8], other_parent: &Node, other_name: &[u8]) -> Result<()> {
    dfs.check_writable()?;
    let (one, other) = (parent.directory()?, other_parent.directory()?);
    check_name(name)?;
    check_name(other_name)?;
    let (first, second) = in_transaction_beside(dfs, |tx| {
        let places = [(&one.object, name), (&other.object, other_name)];
        let inodes = || entry::fetch_both(places, tx);
        let second_beside = || entry::fetch_xattrs_beside(&other.object, tx, other_name, inodes);
        let (beside, first_xattrs) = entry::fetch_xattrs_beside(&one.object, tx, name, second_beside)?;
        let ([first, second], second_xattrs) = beside;
        let (mut first, mut second) = (first.ok_or(Errno(libc::ENOENT))?, second.ok_or(Errno(libc::ENOENT))?);
        if first.oid == second.oid {
            return Ok((first.oid, second.oid));
        }
        for (inode, new_above) in [(&first, other_parent.oid), (&second, parent.oid)] {
            if inode.kind() == libc::S_IFDIR && parent.oid != other_parent.oid {
                check_not_below(dfs, tx, inode.oid, new_above)?;
            }
        }
        let first_target = entry::fetch_target(&one.object, tx, name, &first)?;
        let second_target = entry::fetch_target(&other.object, tx, other_name, &second)?;
        [first.ctime, second.ctime] = [entry::Time::now(); 2];
        one.object.punch_dkey(tx, 0, name)?;
        moves::record(dfs, tx, &mut first, Location::new(other_parent.oid, other_name))?;
        moves::record(dfs, tx, &mut second, Location::new(parent.oid, name))?;
        [&first, &second].into_iter().try_for_each(|inode| links::touch_shared(dfs, tx, inode))?;
        entry::insert(&one.object, tx, name, flags::WITH_PUNCH, &second, &second_target, &second_xattrs)?;
        other.object.punch_dkey(tx, 0, other_name)?;
        entry::insert(&other.object, tx, other_name, flags::WITH_PUNCH, &first, &first_target, &first_xattrs)?;
        Ok((first.oid, second.oid))
    })?;
    dfs.dentries.forget(parent.oid, name);
    dfs.dentries.forget(other_parent.oid, other_name);
    dfs.parents.follow(first, other_parent.oid, other_name);
    dfs.parents.follow(second, parent.oid, name);
    Ok(())
}

fn check_replaceable(dfs: &Dfs, tx: TxRef, moved: &Inode, replaced: &Inode) -> Result<()> {
    match (moved.kind() == libc::S_IFDIR, replaced.kind() == libc::S_IFDIR) {
        (false, true) => Errno::err(libc::EINVAL),
        (true, false) => Errno::err(libc::ENOTDIR),
        (true, true) => {
            let object = Object::open(dfs.cont, replaced.oid, ObjectMode::ReadOnly)?;
            if entry::is_empty(&object, tx)? { Ok(()) } else { Errno::err(libc::ENOTEMPTY) }
        }
        (false, false) => Ok(()),
    }
}
