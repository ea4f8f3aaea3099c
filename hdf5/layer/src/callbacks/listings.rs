//! Reading links: one by one, in order, and below a group.

use super::access::{self, Temporary, handle_of, link_target, resolve, resolver};
use super::links::{Found, delete, existing};
use super::{status, visited};
use crate::connector::class;
use crate::errors::{Failure, Kind, Outcome};
use crate::handles::Handle;
use crate::store::format::{Target, decode_name};
use crate::store::links::{self, Link, Listing};
use crate::store::{Store, paths};
use crate::types::{Id, LinkInfo, Order, Status, Token};
use crate::vol::{
    self, Address, Call, GetGroupInfo, GetLinkValue, GetName, GroupInfo, Item, IterateLinks, Location, Request,
    operation,
};
use std::ffi::{CStr, c_int};
use std::sync::Arc;

/// `H5L_TYPE_HARD`.
pub const HARD: c_int = 0;
/// `H5L_TYPE_SOFT`.
pub const SOFT: c_int = 1;

pub fn info_of(link: &Link) -> LinkInfo<Token> {
    LinkInfo {
        kind: if matches!(link.target, Target::Hard(_)) { HARD } else { SOFT },
        has_creation_order: link.creation_number.is_some().into(),
        creation_order: link.creation_number.unwrap_or(0).cast_signed(),
        character_set: 0,
        target: link_target(&link.target),
    }
}

pub unsafe extern "C" fn get(item: Item, at: *const Location, call: *mut Call, _: Id, _: Request) -> Status {
    // SAFETY: the contract.
    status(|| unsafe {
        let from = handle_of(item)?;
        let Found { name, link, .. } = existing(&mut from.file.store.latest(), &from, (*at).address())?;
        match ((*call).operation, &link.target) {
            (operation::LINK_GET_INFO, _) => {
                if let Some(info) = vol::arguments::<*mut LinkInfo<Token>>(call).as_mut() {
                    *info = info_of(&link);
                }
            }
            (operation::LINK_GET_NAME, _) => vol::arguments::<GetName>(call).answer(&name),
            (operation::LINK_GET_VALUE, Target::Soft(path)) => {
                let GetLinkValue { capacity, buffer } = vol::arguments(call);
                vol::copy_name(path.to_bytes(), buffer, capacity);
            }
            _ => return Err(Failure::new(Kind::Connector, "object is not a symbolic link")),
        }
        Ok(())
    })
}

pub unsafe extern "C" fn specific(item: Item, at: *const Location, call: *mut Call, _: Id, _: Request) -> Status {
    // SAFETY: the contract.
    visited(|| unsafe {
        let (from, address) = (handle_of(item)?, (*at).address());
        match (*call).operation {
            operation::LINK_DELETE => delete(&from, address)?,
            operation::LINK_EXISTS => vol::arguments::<*mut bool>(call).write(exists(&from, address)?),
            operation::LINK_ITERATE => return iterate(&from, address, vol::arguments(call)),
            other => return Err(Failure::new(Kind::Unsupported, format!("unknown operation {other} on links"))),
        }
        Ok(0)
    })
}

fn exists(from: &Handle, address: Address) -> Outcome<bool> {
    let (place, link) = resolver(address.lapl)?.find_link(&mut from.file.store.latest(), from.object, address.path)?;
    Ok(link.is_some() || (place.name.is_none() && address.path.starts_with(b"/")))
}

/// # Safety
/// The arguments are HDF5's.
unsafe fn iterate(from: &Handle, address: Address, arguments: IterateLinks) -> Outcome<Status> {
    let (store, group) = (&from.file.store, paths::require_group(resolve(from, address)?)?);
    let handle =
        Handle { file: from.file.clone(), object: group, path: access::path_of(from, address), attribute: None };
    let id = Temporary::open(&from.file, group)?.into_id(handle)?;
    // SAFETY: the program's visitor with its own data.
    let visit =
        |name: &CStr, link: &Link| unsafe { (arguments.visitor)(id.0, name.as_ptr(), &info_of(link), arguments.data) };
    if arguments.is_recursive {
        return paths::walk(store, group, arguments.order, |step| Ok(visit(&decode_name(step.path)?, step.link)));
    }
    // SAFETY: the program's place, or null.
    let position = unsafe { arguments.position.as_mut() };
    let listing = links::list(store, group)?;
    each_link(store, group, &listing, arguments.order, position, |name, link| link.map_or(0, |link| visit(name, link)))
}

/// Visits the links of a listing from a position on, and advances that. A link that has been deleted meanwhile comes as `None`.
pub fn each_link(
    store: &Store,
    group: Token,
    listing: &Listing,
    order: Order,
    position: Option<&mut u64>,
    mut visit: impl FnMut(&CStr, Option<&Link>) -> Status,
) -> Outcome<Status> {
    listing.each(order, position, |name| {
        Ok(visit(&decode_name(name)?, links::get(&mut store.latest(), group, name)?.as_ref()))
    })
}

pub unsafe extern "C" fn get_group(item: Item, call: *mut Call, dxpl: Id, _: Request) -> Status {
    const H5G_STORAGE_TYPE_UNKNOWN: c_int = -1;
    // SAFETY: the contract.
    unsafe {
        if (*call).operation != operation::GROUP_GET_INFO {
            return (class().group_get)(item, call, dxpl, std::ptr::null_mut());
        }
        status(|| {
            let (from, GetGroupInfo { at, info }) = (handle_of(item)?, vol::arguments(call));
            let (store, group) = (&from.file.store, paths::require_group(resolve(&from, at.address())?)?);
            let listing = Arc::new(links::list(store, group)?);
            info.write(GroupInfo {
                storage: H5G_STORAGE_TYPE_UNKNOWN,
                links: listing.len(),
                next_creation_number: links::next_creation_number(store, group)?.cast_signed(),
                is_mounted: false,
            });
            from.file.shared(group, |shared| shared.listing = Some(listing));
            Ok(())
        })
    }
}
