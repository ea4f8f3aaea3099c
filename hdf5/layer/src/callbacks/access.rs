//! From a location to an object, and from an object to an item of the connector.

use crate::connector::{self, class, default_dxpl};
use crate::errors::{Failure, Kind, Outcome, called, opened};
use crate::handles::{self, File, Handle};
use crate::hdf5::{self, Open};
use crate::store::format::{ObjectKind, Target};
use crate::store::paths::{self, Resolver};
use crate::store::{View, links};
use crate::types::{DEFAULT, H5O_INFO_BASIC, Id, Token};
use crate::vol::{Address, Item, Location};
use std::ptr::{null, null_mut};
use std::sync::Arc;

/// `H5L_NUM_LINKS`.
const SOFT_LINKS_DEFAULT: usize = 16;
/// Bounds the recursion, whatever a property list allows.
const SOFT_LINKS_MAX: usize = 1024;

/// An item that this library has opened for itself.
pub(super) struct Temporary {
    pub item: Item,
    kind: ObjectKind,
}

/// The handle of an item. Maps are the connector's alone, and have none in the tables.
///
/// # Safety
/// The item is the connector's, and open.
pub unsafe fn handle_of(item: Item) -> Outcome<Handle> {
    handles::get(item).or_else(|_| {
        // SAFETY: the caller's item.
        let (file, info) = unsafe { (connector::file_of(item), connector::info_of(item, H5O_INFO_BASIC)?) };
        Ok(Handle { object: info.token, path: None, ..handles::get(file)? })
    })
}

pub(super) fn resolver(lapl: Id) -> Outcome<Resolver> {
    let mut limit = SOFT_LINKS_DEFAULT;
    if lapl != DEFAULT {
        // SAFETY: HDF5 checks IDs; a place for the number.
        called(unsafe { hdf5::H5Pget_nlinks(lapl, &mut limit) })?;
    }
    Ok(Resolver { soft_links_left: limit.min(SOFT_LINKS_MAX) })
}

/// The object at an address.
pub(super) fn resolve(from: &Handle, address: Address) -> Outcome<Token> {
    resolve_in(&mut from.file.store.latest(), from, address)
}

pub(super) fn resolve_in(view: &mut View, from: &Handle, address: Address) -> Outcome<Token> {
    let mut resolver = resolver(address.lapl)?;
    let start = address.token.unwrap_or(from.object);
    let object = resolver.find(view, start, address.path)?.ok_or_else(|| paths::not_found(address.path))?;
    let Some((order, position)) = address.member else { return Ok(object) };
    let listing = links::list(view.store, paths::require_group(object)?)?;
    let name = listing.at(order, position)?;
    resolver.find(view, object, name)?.ok_or_else(|| paths::not_found(name))
}

/// The path from the root group of what a path leads to from a handle, without `.` and repeated slashes.
pub(super) fn joined(from: &Handle, path: &[u8]) -> Option<Arc<[u8]>> {
    let base: &[u8] = if path.starts_with(b"/") { b"" } else { from.path.as_deref()? };
    let parts: Vec<&[u8]> = paths::components(base).chain(paths::components(path)).collect();
    Some([b"/".as_slice(), &parts.join(&b'/')].concat().into())
}

/// The path of the object at an address, if the address has one.
pub(super) fn path_of(from: &Handle, address: Address) -> Option<Arc<[u8]>> {
    if address.member.is_some() || address.token.is_some() { None } else { joined(from, address.path) }
}

/// The token of a hard link, or the size of a soft link's value.
pub(super) fn link_target(target: &Target) -> Token {
    match target {
        Target::Hard(object) => *object,
        Target::Soft(path) => [path.count_bytes() as u64 + 1, 0],
    }
}

/// Has the connector open an object with these access properties; the default ones for [`DEFAULT`].
pub(super) fn open_item(file: &File, object: Token, access: Id) -> Outcome<Item> {
    let (open, default) = match ObjectKind::of(object) {
        ObjectKind::Group => (class().group_open, c"H5P_LST_GROUP_ACCESS_ID_g"),
        ObjectKind::Dataset => (class().dataset_open, c"H5P_LST_DATASET_ACCESS_ID_g"),
        ObjectKind::Datatype => (class().datatype_open, c"H5P_LST_DATATYPE_ACCESS_ID_g"),
        // SAFETY: the file is open.
        ObjectKind::Map => return opened(unsafe { connector::open_by_token(file.item(), &object) }),
    };
    let access = if access == DEFAULT { hdf5::global(default) } else { access };
    // SAFETY: the file is open.
    opened(unsafe { open(file.item(), &Location::by_token(&object), null(), access, default_dxpl(), null_mut()) })
}

/// Access properties with which a call of the connector involves no other rank; `None` if there is none.
pub(super) fn independent_access(file: &File) -> Outcome<Option<Open>> {
    if file.ranks.is_alone() {
        return Ok(None);
    }
    // SAFETY: HDF5's class.
    let access = Open::checked(unsafe { hdf5::H5Pcreate(hdf5::global(c"H5P_CLS_LINK_ACCESS_ID_g")) })?;
    connector::make_independent(access.0).map(|()| Some(access))
}

impl Temporary {
    /// Opens an object on this rank alone.
    pub(super) fn open(file: &File, object: Token) -> Outcome<Temporary> {
        let access = independent_access(file)?;
        let item = open_item(file, object, access.as_ref().map_or(DEFAULT, |access| access.0))?;
        Ok(Temporary::new(item, ObjectKind::of(object)))
    }

    pub(super) fn new(item: Item, kind: ObjectKind) -> Temporary {
        Temporary { item, kind }
    }

    /// Gives the item to the caller, who closes it.
    pub(super) fn keep(self) -> Item {
        std::mem::ManuallyDrop::new(self).item
    }

    /// An ID of the object for a visitor of the program. Only a callback of the class may ask for one.
    pub(super) fn into_id(self, handle: Handle) -> Outcome<Open> {
        if self.kind == ObjectKind::Map {
            return Err(Failure::new(Kind::Unsupported, "maps can't be visited by name: open the map first"));
        }
        // SAFETY: the item is open. Its ID closes it by the class's callback.
        let id = Open::checked(unsafe { hdf5::H5VLwrap_register(self.item, self.kind.id_type()) })?;
        handles::add(self.keep(), handle);
        Ok(id)
    }
}

impl Drop for Temporary {
    fn drop(&mut self) {
        // SAFETY: the item is open, and of this kind.
        unsafe { connector::close(self.item, self.kind) };
    }
}
