//! Users, and the indexes from access IDs and email addresses to them.
//!
//! An index entry is claimed by a conditional insert before the record is stored, and given up after: two users never share one, and
//! what is kept through an update never stops working.

use crate::keys::{check_new_name, is_name};
use crate::mount::if_present;
use crate::store::Store;
use daos_dfs::errno::{Errno, Result};
use daos_dfs::mount::node::{Node, NodeKind};
use daos_dfs::ops::{io, names};

/// What an index entry's target has before the user's name.
const TO_USERS: &[u8] = b"../users/";
/// Bytes of a record that are read at a time.
const READ_BYTES: usize = 64 << 10;

/// What leads to a user beside the name.
#[derive(Default)]
pub struct Aliases<'a> {
    /// Access IDs.
    pub access_ids: Vec<&'a [u8]>,
    /// Email address.
    pub email: Option<&'a [u8]>,
}

/// A name in one of the two indexes.
type Alias<'a> = (&'a Node, &'a [u8]);

impl Aliases<'_> {
    fn in_indexes<'a>(&'a self, store: &'a Store) -> impl Iterator<Item = Alias<'a>> {
        let ids = self.access_ids.iter().map(|id| (&store.access_keys, *id));
        ids.chain(self.email.map(|email| (&store.emails, email)))
    }
}

/// Stores a user.
///
/// # Errors
/// EINVAL: a bad name or alias; EEXIST: an alias is another user's.
pub fn set(store: &Store, name: &[u8], record: &[u8], new: &Aliases<'_>, old: &Aliases<'_>) -> Result<()> {
    check_new_name(name)?;
    new.in_indexes(store).try_for_each(|(_, alias)| check_new_name(alias))?;
    let (meta, mut claimed) = (&store.meta, Vec::new());
    let claim = |alias: Alias<'_>| match meta.make_link(alias.0, alias.1, &[TO_USERS, name].concat()) {
        Err(Errno(libc::EEXIST)) if if_present(owner(store, alias))?.is_some_and(|owner| owner == name) => Ok(false),
        made => made.map(|()| true),
    };
    let write = |parent: &Node, temporary: &[u8]| io::write_at(meta, &meta.make_file(parent, temporary)?, 0, record);
    let stored =
        (new.in_indexes(store).try_for_each(|alias| claim(alias).map(|new| claimed.extend(new.then_some(alias)))))
            .and_then(|()| meta.replace(&store.users, name, write));
    if stored.is_err() {
        // The first error is the one to tell.
        claimed.into_iter().for_each(|(index, alias)| _ = names::remove(meta, index, alias, false));
        return stored;
    }
    let is_kept =
        |old: &Alias<'_>| new.in_indexes(store).any(|(index, alias)| index.oid == old.0.oid && alias == old.1);
    old.in_indexes(store).filter(|alias| !is_kept(alias)).try_for_each(|alias| release(store, alias, name))
}

/// Removes a user and aliases of it, as far as they are there.
///
/// # Errors
/// EINVAL: a bad name.
pub fn remove(store: &Store, name: &[u8], aliases: &Aliases<'_>) -> Result<()> {
    check_new_name(name)?;
    aliases.in_indexes(store).try_for_each(|alias| release(store, alias, name))?;
    if_present(names::remove(&store.meta, &store.users, name, false)).map(drop)
}

/// A user's record.
///
/// # Errors
/// ENOENT.
pub fn get(store: &Store, name: &[u8]) -> Result<Vec<u8>> {
    let (file, mut record) = (store.meta.child(&store.users, name)?, Vec::new());
    loop {
        let start = record.len();
        record.resize(start + READ_BYTES, 0);
        let read = io::read_at(&store.meta, &file, start as u64, &mut record[start..])?;
        if read < READ_BYTES {
            record.truncate(start + read);
            return Ok(record);
        }
    }
}

/// The name of the user that an alias leads to.
///
/// # Errors
/// ENOENT; EIO: the entry is not what this library makes.
pub fn owner(store: &Store, (index, alias): Alias<'_>) -> Result<Vec<u8>> {
    let link = store.meta.child(index, alias)?;
    let NodeKind::Symlink(target) = &link.kind else { return Errno::err(libc::EIO) };
    target.strip_prefix(TO_USERS).filter(|name| is_name(name)).map(<[u8]>::to_vec).ok_or(Errno(libc::EIO))
}

/// Removes an alias, unless it leads to another user who exists.
fn release(store: &Store, alias: Alias<'_>, name: &[u8]) -> Result<()> {
    let Some(owner) = if_present(owner(store, alias))? else { return Ok(()) };
    if owner == name || if_present(store.meta.child(&store.users, &owner))?.is_none() {
        if_present(names::remove(&store.meta, alias.0, alias.1, false))?;
    }
    Ok(())
}
