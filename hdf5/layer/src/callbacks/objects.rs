//! Creating and opening objects; their names and infos.
//!
//! An object is created without a name and then linked, so no process finds it half made. The path by which it was opened is remembered,
//! and checked when its name is asked for. If that leads elsewhere by now, the file is searched, as HDF5 does for objects that were opened
//! by reference.

use super::access::{self, Temporary, handle_of, open_item, resolve, resolver};
use super::links::{Destination, discard};
use super::{blobs, extents, item, status, visited};
use crate::connector::{self, class};
use crate::errors::{Failure, Kind, Outcome, opened};
use crate::fork;
use crate::handles::{self, File, Handle};
use crate::store::format::{ObjectKind, Target, decode_name};
use crate::store::{View, attributes, paths, unlinked};
use crate::types::{
    DEFAULT, H5_INDEX_NAME, H5_ITER_INC, H5O_INFO_BASIC, H5O_INFO_NUM_ATTRS, Id, ObjectInfo, Order, Status, Token,
};
use crate::vol::{self, Address, Call, GetName, GetObjectInfo, Item, Location, Name, Request, VisitObjects, operation};
use std::ffi::{c_int, c_uint};
use std::ptr::{null, null_mut};

/// The arguments that all calls have which create an object.
pub(super) struct Creation {
    pub item: Item,
    /// Null for an anonymous object.
    pub name: Name,
    pub lcpl: Id,
    pub access: Id,
    /// The creation properties of a group or dataset.
    pub properties: Option<Id>,
}

impl Creation {
    /// Links what `create_anonymous` gives.
    ///
    /// # Safety
    /// The arguments are HDF5's.
    pub(super) unsafe fn run(self, create_anonymous: impl FnOnce() -> Item) -> Outcome<Item> {
        // SAFETY: the caller's promise.
        let (from, path) = unsafe { (handle_of(self.item)?, vol::bytes(self.name)) };
        let file = &from.file;
        file.store.check_writable()?;
        fork::check_may_create(file.fork_depth)?;
        let mut place = Destination::new(&from, Address::of_path(path, self.access), self.lcpl)?;
        self.properties.map_or(Ok(()), |properties| place.inherit_from(properties))?;
        let ((item, new), stored) = blobs::stored_after(|| connector::watching_ids(|| opened(create_anonymous())))?;
        let (object, made) = (new.object, Temporary::new(item, ObjectKind::of(new.object)));
        let is_anonymous = self.name.is_null();
        let target = |view: &mut View| {
            unlinked::count_first_link(view, object);
            Ok(Target::Hard(object))
        };
        let link = || stored.and_then(|()| if is_anonymous { Ok(()) } else { place.link(target) });
        file.ranks.writers(self.access)?.lead(|| link().inspect_err(|_| discard(file, object)))?;
        let path = access::joined(&from, path).filter(|_| !is_anonymous);
        handles::add(item, Handle { file: file.clone(), object, path, attribute: None });
        file.shared(object, |shared| shared.is_anonymous = is_anonymous);
        Ok(made.keep())
    }
}

pub unsafe extern "C" fn create_group(
    parent: Item,
    at: *const Location,
    name: Name,
    lcpl: Id,
    gcpl: Id,
    gapl: Id,
    dxpl: Id,
    _: Request,
) -> Item {
    // SAFETY: the contract.
    item(|| unsafe {
        let create = || (class().group_create)(parent, at, null(), lcpl, gcpl, gapl, dxpl, null_mut());
        Creation { item: parent, name, lcpl, access: gapl, properties: Some(gcpl) }.run(create)
    })
}

pub unsafe extern "C" fn commit_datatype(
    parent: Item,
    at: *const Location,
    name: Name,
    datatype: Id,
    lcpl: Id,
    tcpl: Id,
    tapl: Id,
    dxpl: Id,
    _: Request,
) -> Item {
    // SAFETY: the contract.
    item(|| unsafe {
        let create = || (class().datatype_commit)(parent, at, null(), datatype, lcpl, tcpl, tapl, dxpl, null_mut());
        Creation { item: parent, name, lcpl, access: tapl, properties: None }.run(create)
    })
}

pub unsafe extern "C" fn open(from: Item, at: *const Location, kind: *mut c_int, _: Id, _: Request) -> Item {
    // SAFETY: the contract.
    item(|| unsafe {
        let (from, address) = (handle_of(from)?, (*at).address());
        let object = resolve(&from, address)?;
        kind.write(ObjectKind::of(object).id_type());
        // All that the connector takes from a list for links is which ranks read together.
        let is_default = from.file.ranks.is_alone() || address.lapl == crate::hdf5::global(c"H5P_LST_LINK_ACCESS_ID_g");
        open_object(&from, address, object, if is_default { DEFAULT } else { address.lapl })
    })
}

/// The callbacks that open an object of one kind by its name.
macro_rules! opening {
    ($($name:ident: $kind:ident, $refusal:literal;)*) => {$(
        pub unsafe extern "C" fn $name(from: Item, _: *const Location, name: Name, access: Id, _: Id, _: Request) -> Item {
            // SAFETY: the contract.
            item(|| unsafe {
                let (from, address) = (handle_of(from)?, Address::of_path(vol::bytes(name), access));
                match resolve(&from, address)? {
                    object if ObjectKind::of(object) == ObjectKind::$kind => open_object(&from, address, object, access),
                    _ => Err(Failure::new(Kind::Connector, $refusal)),
                }
            })
        }
    )*};
}

opening! {
    open_group: Group, "not a group";
    open_dataset: Dataset, "not a dataset";
    open_datatype: Datatype, "not a named datatype";
}

fn open_object(from: &Handle, address: Address, object: Token, access: Id) -> Outcome<Item> {
    let kind = ObjectKind::of(object);
    let opened = Temporary::new(open_item(&from.file, object, access)?, kind);
    let handle = Handle { file: from.file.clone(), object, path: access::path_of(from, address), attribute: None };
    if kind == ObjectKind::Dataset && handle.shared(|_| ()).is_some() {
        // SAFETY: the dataset is open.
        unsafe { extents::share_shape(opened.item, &handle)? };
    }
    if kind != ObjectKind::Map {
        handles::add(opened.item, handle);
    }
    Ok(opened.keep())
}

pub unsafe extern "C" fn get(item: Item, at: *const Location, call: *mut Call, dxpl: Id, _: Request) -> Status {
    // SAFETY: the contract.
    unsafe {
        if (*call).operation == operation::OBJECT_GET_FILE {
            return (class().object_get)(item, at, call, dxpl, null_mut());
        }
        status(|| {
            let (from, address) = (handle_of(item)?, (*at).address());
            let object = resolve(&from, address)?;
            match (*call).operation {
                operation::OBJECT_GET_NAME => {
                    let name = name_of(&Handle { object, path: access::path_of(&from, address), ..from.clone() })?;
                    vol::arguments::<GetName>(call).answer(name.as_deref().unwrap_or_default());
                    if object == from.object {
                        handles::set_path(item, name.map(Into::into));
                    }
                }
                operation::OBJECT_GET_TYPE => vol::arguments::<*mut c_int>(call).write(ObjectKind::of(object) as c_int),
                operation::OBJECT_GET_INFO => {
                    let GetObjectInfo { fields, info } = vol::arguments(call);
                    info.write(info_of(&from.file, object, fields)?);
                }
                other => return Err(Failure::new(Kind::Unsupported, format!("unknown query {other} of objects"))),
            }
            Ok(())
        })
    }
}

/// Times are 0: the connector stores none.
fn info_of(file: &File, object: Token, fields: c_uint) -> Outcome<ObjectInfo> {
    let kind = ObjectKind::of(object) as c_int;
    let mut info = ObjectInfo { file_number: file.number, token: object, kind, ..ObjectInfo::default() };
    if fields & H5O_INFO_BASIC != 0 {
        info.links = unlinked::link_count(&mut file.store.latest(), object)?.try_into().unwrap_or(c_uint::MAX);
    }
    if fields & H5O_INFO_NUM_ATTRS != 0 {
        info.attributes = attributes::list(&file.store, object, &file.incomplete_attributes(object))?.len();
    }
    Ok(info)
}

/// A path of the object, if it has one.
fn name_of(handle: &Handle) -> Outcome<Option<Vec<u8>>> {
    let store = &handle.file.store;
    for path in handle.path.as_deref().into_iter().chain([b"/".as_slice()]) {
        match resolver(DEFAULT)?.find(&mut store.latest(), store.root, path) {
            Ok(found) if found == Some(handle.object) => return Ok(Some(path.into())),
            // A path that has become invalid leads nowhere. If DAOS has failed, so will the search.
            _ => {}
        }
    }
    let mut found = None;
    if unlinked::link_count(&mut store.latest(), handle.object)? > 0 {
        paths::walk(store, store.root, Order { index: H5_INDEX_NAME, direction: H5_ITER_INC }, |step| {
            found = (step.object == Some(handle.object)).then(|| [b"/", step.path].concat());
            Ok(found.is_some().into())
        })?;
    }
    Ok(found)
}

pub unsafe extern "C" fn specific(item: Item, at: *const Location, call: *mut Call, dxpl: Id, _: Request) -> Status {
    // SAFETY: the contract.
    visited(|| unsafe {
        let (from, address) = (handle_of(item)?, (*at).address());
        match (*call).operation {
            operation::OBJECT_CHANGE_LINK_COUNT => {
                let more = vol::arguments::<c_int>(call).into();
                let change = || from.file.store.change(|view| unlinked::count_links(view, from.object, more).map(drop));
                from.file.ranks.writers(DEFAULT)?.lead(change)?;
                from.shared(|shared| shared.is_unlinked |= more < 0);
            }
            operation::OBJECT_EXISTS => vol::arguments::<*mut bool>(call).write(exists(&from, address)?),
            operation::OBJECT_LOOKUP => vol::arguments::<*mut Token>(call).write_unaligned(resolve(&from, address)?),
            operation::OBJECT_VISIT => return visit(&from, address, vol::arguments(call)),
            other => {
                crate::errors::called((class().object_specific)(item, at, call, dxpl, null_mut()))?;
                if other == operation::OBJECT_REFRESH && ObjectKind::of(from.object) == ObjectKind::Dataset {
                    extents::share_shape(item, &from)?;
                }
            }
        }
        Ok(0)
    })
}

/// As in a native file, it is an error if the link's group is missing.
fn exists(from: &Handle, address: Address) -> Outcome<bool> {
    let view = &mut from.file.store.latest();
    let (place, _) = resolver(address.lapl)?.find_link(view, from.object, address.path)?;
    match place.missing.first() {
        Some(missing) => Err(paths::not_found(missing)),
        None => Ok(resolver(address.lapl)?.find(view, from.object, address.path)?.is_some()),
    }
}

/// # Safety
/// The arguments are HDF5's.
unsafe fn visit(from: &Handle, address: Address, arguments: VisitObjects) -> Outcome<Status> {
    let (file, top) = (&from.file, resolve(from, address)?);
    let handle = Handle { file: file.clone(), object: top, path: access::path_of(from, address), attribute: None };
    let id = Temporary::open(file, top)?.into_id(handle)?;
    let show = |path: &[u8], object| {
        let (path, info) = (decode_name(path)?, info_of(file, object, arguments.fields)?);
        // SAFETY: the program's visitor with its own data.
        Ok(unsafe { (arguments.visitor)(id.0, path.as_ptr(), &info, arguments.data) })
    };
    match show(b".", top)? {
        0 if ObjectKind::of(top) == ObjectKind::Group => paths::walk(&file.store, top, arguments.order, |step| {
            step.object.map_or(Ok(0), |object| show(step.path, object))
        }),
        status => Ok(status),
    }
}
