//! Creating, copying, moving and deleting links. Each call is one transaction, with the intermediate groups that it makes.

use super::access::{self, Temporary, handle_of, resolve_in, resolver};
use super::files::free_unlinked;
use super::status;
use crate::connector::{self, class, default_dxpl};
use crate::errors::{Failure, Kind, Outcome, called, opened};
use crate::fork;
use crate::handles::{self, File, Handle};
use crate::hdf5::{self, Open};
use crate::store::format::{ObjectKind, Target};
use crate::store::links::{self, Link};
use crate::store::{View, paths, unlinked};
use crate::types::{Id, Status, Token, id_type};
use crate::vol::{self, Address, Call, HardLink, Item, Location, Name, Request, operation};
use std::ffi::CStr;
use std::ptr::{null, null_mut};

/// Where a link is to be made.
pub(super) struct Destination<'a> {
    from: &'a Handle,
    address: Address<'a>,
    creates_groups: bool,
    /// The flags of the attribute order of intermediate groups.
    attribute_order: u32,
    /// Intermediate groups, with the flags of their link order. A transaction that is repeated takes them again.
    made: Vec<(Token, u32)>,
    /// Those that the last attempt has linked.
    used: Vec<Token>,
}

/// A free name, below the last group of its path that exists.
struct Vacancy<'a> {
    group: Token,
    missing: Vec<&'a [u8]>,
    name: &'a [u8],
}

/// A link that exists.
pub(super) struct Found {
    group: Token,
    pub name: Vec<u8>,
    pub link: Link,
}

impl<'a> Destination<'a> {
    pub(super) fn new(from: &'a Handle, address: Address<'a>, lcpl: Id) -> Outcome<Destination<'a>> {
        let mut creates_groups = 0;
        // SAFETY: HDF5 checks IDs; a place for the flag.
        called(unsafe { hdf5::H5Pget_create_intermediate_group(lcpl, &mut creates_groups) })?;
        Ok(Destination {
            from,
            address,
            creates_groups: creates_groups != 0,
            attribute_order: 0,
            made: Vec::new(),
            used: Vec::new(),
        })
    }

    /// As in a native file, intermediate groups track the order of attributes if the new group or dataset does.
    pub(super) fn inherit_from(&mut self, creation_properties: Id) -> Outcome<()> {
        // SAFETY: HDF5 checks IDs; a place for the flags.
        called(unsafe { hdf5::H5Pget_attr_creation_order(creation_properties, &mut self.attribute_order) })
    }

    /// Makes the link, in one transaction with what `prepare` does. That gives the link's target.
    pub(super) fn link(mut self, mut prepare: impl FnMut(&mut View) -> Outcome<Target>) -> Outcome<()> {
        let file = &self.from.file;
        let linked = file.store.change(|view| {
            let vacancy = self.find(view)?;
            let target = prepare(view)?;
            let group = self.make_groups(view, &vacancy)?;
            links::insert(view, group, vacancy.name, &target).map(|()| vacancy.group)
        });
        for (group, _) in self.made.iter().filter(|(group, _)| linked.is_err() || !self.used.contains(group)) {
            discard(file, *group);
        }
        forget_listing(file, linked?);
        Ok(())
    }

    fn find(&self, view: &mut View) -> Outcome<Vacancy<'a>> {
        refuse_dot(self.address)?;
        let (place, link) = resolver(self.address.lapl)?.find_link(view, self.from.object, self.address.path)?;
        match (place.name, link, place.missing.first()) {
            (None, _, _) | (_, Some(_), _) => Err(Failure::new(Kind::Exists, "name already exists")),
            (_, _, Some(missing)) if !self.creates_groups => Err(paths::not_found(missing)),
            (Some(name), None, _) => Ok(Vacancy { group: place.group, missing: place.missing, name }),
        }
    }

    /// The group that gets the link.
    fn make_groups(&mut self, view: &mut View, vacancy: &Vacancy) -> Outcome<Token> {
        let mut group = vacancy.group;
        self.used.clear();
        for part in &vacancy.missing {
            // As in a native file, they track the order of links if their parent does.
            let flags = view.store.tracking(group)?.links;
            let spare = self.made.iter().find(|(made, own)| *own == flags && !self.used.contains(made));
            let new = match spare {
                Some((spare, _)) => *spare,
                None => create_group(&self.from.file, flags, self.attribute_order)
                    .inspect(|new| self.made.push((*new, flags)))?,
            };
            self.used.push(new);
            unlinked::count_first_link(view, new);
            links::insert(view, group, part, &Target::Hard(new))?;
            group = new;
        }
        Ok(group)
    }
}

/// Makes a group without a name, on this rank alone.
fn create_group(file: &File, link_order: u32, attribute_order: u32) -> Outcome<Token> {
    fork::check_may_create(file.fork_depth)?;
    let access = access::independent_access(file)?;
    let gapl = access.as_ref().map_or_else(|| hdf5::global(c"H5P_LST_GROUP_ACCESS_ID_g"), |access| access.0);
    let lcpl = hdf5::global(c"H5P_LST_LINK_CREATE_ID_g");
    // SAFETY: HDF5 checks IDs; the file is open.
    unsafe {
        let gcpl = Open::checked(hdf5::H5Pcreate(hdf5::global(c"H5P_CLS_GROUP_CREATE_ID_g")))?;
        called(hdf5::H5Pset_link_creation_order(gcpl.0, link_order))?;
        called(hdf5::H5Pset_attr_creation_order(gcpl.0, attribute_order))?;
        let at = &Location::itself(id_type::FILE);
        let create =
            || opened((class().group_create)(file.item(), at, null(), lcpl, gcpl.0, gapl, default_dxpl(), null_mut()));
        let (item, new) = connector::watching_ids(create)?;
        drop(Temporary::new(item, ObjectKind::Group));
        Ok(new.object)
    }
}

/// Frees a new object that nobody has got to know, unless a commit that seemed to fail has linked it. If that fails, it is left over.
pub(super) fn discard(file: &File, object: Token) {
    _ = unlinked::free(&file.store, object);
}

fn forget_listing(file: &File, group: Token) {
    file.shared(group, |shared| shared.listing = None);
}

/// The handles of a call with two locations. Either item may be null, for the other.
///
/// # Safety
/// The items are the connector's and open, or null.
unsafe fn both(one: Item, other: Item) -> Outcome<[Handle; 2]> {
    let or = |item: Item, other| if item.is_null() { other } else { item };
    // SAFETY: the caller's items.
    unsafe { Ok([handle_of(or(one, other))?, handle_of(or(other, one))?]) }
}

fn check_same_file(one: &Handle, other: &Handle) -> Outcome<()> {
    let is_same = one.file.number == other.file.number;
    is_same.then_some(()).ok_or_else(|| Failure::new(Kind::Connector, "interfile hard links are not allowed"))
}

pub unsafe extern "C" fn create(
    call: *mut Call,
    item: Item,
    at: *const Location,
    lcpl: Id,
    lapl: Id,
    _: Id,
    _: Request,
) -> Status {
    // SAFETY: the contract.
    status(|| unsafe {
        let address = (*at).address();
        match (*call).operation {
            operation::LINK_CREATE_HARD => {
                let original: HardLink = vol::arguments(call);
                let [source, from] = both(original.item, item)?;
                let place = Destination::new(&from, address, lcpl)?;
                create_hard(&source, original.at.address(), place, lapl)?;
                // An anonymous object takes the name of its first link.
                if source.path.is_none() && original.at.address().path == b"." {
                    source.shared(|shared| shared.is_anonymous = false);
                    handles::set_path(original.item, access::joined(&from, address.path));
                }
                Ok(())
            }
            operation::LINK_CREATE_SOFT => {
                let from = handle_of(item)?;
                let target = Target::Soft(normalised(CStr::from_ptr(vol::arguments::<Name>(call))));
                let place = Destination::new(&from, address, lcpl)?;
                from.file.ranks.writers(lapl)?.lead(|| place.link(|_| Ok(target.clone())))
            }
            _ => Err(Failure::new(
                Kind::Unsupported,
                "the DAOS connector has no external links: use a native file on a mount",
            )),
        }
    })
}

fn create_hard(source: &Handle, original: Address, place: Destination, lapl: Id) -> Outcome<()> {
    check_same_file(source, place.from)?;
    place.from.file.ranks.writers(lapl)?.lead(|| {
        place.link(|view| {
            let object = resolve_in(view, source, original)?;
            unlinked::count_links(view, object, 1).map(|_| Target::Hard(object))
        })
    })
}

/// A soft link's value as a native file stores it: without repeated slashes, or one at the end.
fn normalised(path: &CStr) -> std::ffi::CString {
    let mut bytes = path.to_bytes().to_vec();
    bytes.dedup_by(|byte, before| *byte == b'/' && *before == b'/');
    if bytes.len() > 1 {
        bytes.pop_if(|last| *last == b'/');
    }
    std::ffi::CString::new(bytes).unwrap_or_default()
}

/// `a/.` names the group `a`, and not the link to it.
fn refuse_dot(address: Address) -> Outcome<()> {
    let mut parts = address.path.split(|&byte| byte == b'/').filter(|part| !part.is_empty());
    let is_dot = parts.next_back() == Some(b".") && paths::components(address.path).next().is_some();
    if is_dot && address.member.is_none() {
        return Err(Failure::new(Kind::Missing, "a path that ends in \".\" names no link"));
    }
    Ok(())
}

pub(super) fn existing(view: &mut View, from: &Handle, address: Address) -> Outcome<Found> {
    if let Some((order, position)) = address.member {
        let group = paths::require_group(resolve_in(view, from, Address { member: None, ..address })?)?;
        let name = links::list(view.store, group)?.at(order, position)?.to_vec();
        let link = links::get(view, group, &name)?.ok_or_else(|| paths::not_found(&name))?;
        return Ok(Found { group, name, link });
    }
    let (place, link) = resolver(address.lapl)?.find_link(view, from.object, address.path)?;
    let (name, link) = place.name.zip(link).ok_or_else(|| paths::not_found(address.path))?;
    Ok(Found { group: place.group, name: name.to_vec(), link })
}

pub unsafe extern "C" fn copy(
    source: Item,
    old: *const Location,
    target: Item,
    new: *const Location,
    lcpl: Id,
    lapl: Id,
    _: Id,
    _: Request,
) -> Status {
    // SAFETY: the contract.
    status(|| unsafe {
        let [source, from] = both(source, target)?;
        let place = Destination::new(&from, (*new).address(), lcpl)?;
        from.file.ranks.writers(lapl)?.lead(|| {
            let Found { link, .. } = existing(&mut source.file.store.latest(), &source, (*old).address())?;
            place.link(|view| {
                if let Target::Hard(object) = link.target {
                    check_same_file(&source, &from)?;
                    unlinked::count_links(view, object, 1)?;
                }
                Ok(link.target.clone())
            })
        })
    })
}

pub unsafe extern "C" fn relocate(
    source: Item,
    old: *const Location,
    target: Item,
    new: *const Location,
    lcpl: Id,
    lapl: Id,
    _: Id,
    _: Request,
) -> Status {
    // SAFETY: the contract.
    status(|| unsafe {
        let [source, from] = both(source, target)?;
        if source.file.number != from.file.number {
            return Err(Failure::new(Kind::Unsupported, "moving a link across files is not allowed"));
        }
        let place = Destination::new(&from, (*new).address(), lcpl)?;
        from.file.ranks.writers(lapl)?.lead(|| {
            place.link(|view| {
                refuse_dot((*old).address())?;
                let Found { group, name, link } = existing(view, &source, (*old).address())?;
                forget_listing(&from.file, group);
                links::remove(view, group, &name).map(|()| link.target)
            })
        })
    })
}

pub(super) fn delete(from: &Handle, address: Address) -> Outcome<()> {
    let file = &from.file;
    refuse_dot(address)?;
    let mut is_last_link = false;
    file.ranks.writers(address.lapl)?.lead(|| {
        file.store.change(|view| {
            let Found { group, name, link } = existing(view, from, address)?;
            forget_listing(file, group);
            links::remove(view, group, &name)?;
            is_last_link = match link.target {
                Target::Hard(object) => unlinked::count_links(view, object, -1)? == 0,
                Target::Soft(_) => false,
            };
            Ok(())
        })
    })?;
    if is_last_link {
        free_unlinked(file);
    }
    Ok(())
}
