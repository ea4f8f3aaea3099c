//! Creating, opening, listing, renaming and deleting attributes. The connector's item of one only answers for its datatype, dataspace and
//! properties.

use super::access::{self, Temporary, handle_of, resolve};
use super::files::close_item;
use super::{item, status, visited};
use crate::connector::{self, class, default_dxpl};
use crate::encodings;
use crate::errors::{Failure, Kind, Outcome, called, opened};
use crate::handles::{self, File, Handle, OpenAttribute};
use crate::hdf5::{self, Open};
use crate::random::random_number;
use crate::references;
use crate::store::attributes::{self, Attribute, Description, Instance, not_found};
use crate::store::format::{ObjectKind, decode_name};
use crate::store::links::Listing;
use crate::types::{Id, Status, Token, id_type};
use crate::vol::{
    self, Address, AttributeExists, AttributeInfo, Call, DeleteByIndex, GetAttributeInfo, GetAttributeName, Item,
    IterateAttributes, Location, Name, Request, operation,
};
use std::ptr::{null, null_mut};
use std::sync::Arc;

/// The object whose attributes a call is about.
struct Owner {
    handle: Handle,
    /// The connector's item of it, unless the call has come through another.
    item: Option<Item>,
}

impl Owner {
    /// # Safety
    /// The item is the connector's, and open.
    unsafe fn at(item: Item, address: Address) -> Outcome<Owner> {
        // SAFETY: the caller's item.
        let from = unsafe { handle_of(item)? };
        let address = Address { member: None, ..address };
        let object = resolve(&from, address)?;
        let item = (object == from.object && from.attribute.is_none()).then_some(item);
        Ok(Owner { item, handle: Handle { object, path: access::path_of(&from, address), attribute: None, ..from } })
    }

    fn file(&self) -> &File {
        &self.handle.file
    }

    fn attribute<'a>(&self, name: &'a [u8]) -> Attribute<'a> {
        Attribute { object: self.handle.object, name }
    }

    /// The name that a call gives, or the one at its position.
    fn name(&self, address: Address, given: &[u8]) -> Outcome<Vec<u8>> {
        let Some((order, position)) = address.member else { return Ok(given.into()) };
        self.list()?.at(order, position).map(Into::into)
    }

    /// Has the connector open an attribute, on this rank alone.
    fn open_item(&self, name: &[u8]) -> Outcome<Item> {
        let (object, name) = (self.handle.object, decode_name(name)?);
        let temporary = self.item.is_none().then(|| Temporary::open(self.file(), object)).transpose()?;
        let owner = self.item.or(temporary.as_ref().map(|it| it.item)).expect("one of them is set");
        let access = access::independent_access(self.file())?;
        let aapl = access.as_ref().map_or_else(|| hdf5::global(c"H5P_LST_ATTRIBUTE_ACCESS_ID_g"), |access| access.0);
        let at = &Location::itself(ObjectKind::of(object).id_type());
        // SAFETY: the owner is open.
        opened(unsafe { (class().attribute_open)(owner, at, name.as_ptr(), aapl, default_dxpl(), null_mut()) })
    }

    fn open(self, name: Vec<u8>, instance: u64) -> Outcome<Item> {
        let item = self.open_item(&name)?;
        Ok(self.adopt(item, name, instance))
    }

    /// Another process may replace it before the connector reads its datatype and dataspace, which then don't fit the creator's buffer.
    fn open_created(self, name: &[u8], instance: u64) -> Outcome<Item> {
        let item = self.open_item(name)?;
        if let Err(failure) = self.attribute(name).check(&mut self.file().store.latest(), instance) {
            // SAFETY: it was just opened.
            unsafe { (class().attribute_close)(item, default_dxpl(), null_mut()) };
            return Err(failure);
        }
        Ok(self.adopt(item, name.into(), instance))
    }

    fn adopt(self, item: Item, name: Vec<u8>, instance: u64) -> Item {
        handles::add(item, Handle { attribute: Some(Arc::new(OpenAttribute { name, instance })), ..self.handle });
        item
    }

    fn instance(&self, name: &[u8]) -> Outcome<Option<Instance>> {
        let found = self.attribute(name).instance(&mut self.file().store.latest())?;
        Ok(found.filter(|instance| instance.is_visible(&self.own())))
    }

    fn list(&self) -> Outcome<Listing> {
        attributes::list(&self.file().store, self.handle.object, &self.own())
    }

    fn own(&self) -> Vec<u64> {
        self.file().incomplete_attributes(self.handle.object)
    }

    fn info(&self, name: &[u8]) -> Outcome<AttributeInfo> {
        let mut info = AttributeInfo::default();
        let attribute = self.open_item(name)?;
        let arguments = GetAttributeInfo { at: Location::itself(id_type::ATTRIBUTE), name: null(), info: &mut info };
        let call = &mut Call { operation: operation::ATTRIBUTE_GET_INFO, arguments };
        // SAFETY: the attribute is open, and is closed once.
        unsafe {
            let asked = called((class().attribute_get)(attribute, call.untyped(), default_dxpl(), null_mut()));
            (class().attribute_close)(attribute, default_dxpl(), null_mut());
            asked.map(|()| info)
        }
    }
}

pub unsafe extern "C" fn create(
    owner: Item,
    at: *const Location,
    name: Name,
    datatype: Id,
    space: Id,
    acpl: Id,
    aapl: Id,
    _: Id,
    _: Request,
) -> Item {
    // SAFETY: the contract.
    item(|| unsafe {
        references::refuse_in(datatype)?;
        if hdf5::H5Pisa_class(aapl, hdf5::global(c"H5P_CLS_ATTRIBUTE_ACCESS_ID_g")) <= 0 {
            return Err(Failure::new(Kind::Connector, "AAPL is not an attribute access property list"));
        }
        let (owner, name) = (Owner::at(owner, (*at).address())?, vol::bytes(name));
        let description = describe(datatype, space, acpl)?;
        let file = owner.handle.file.clone();
        let writers = file.ranks.writers(aapl)?;
        // Ranks don't close an attribute together, so nobody could complete it for all.
        let instance = Instance { number: random_number(), is_complete: !writers.is_alone() };
        writers.lead(|| {
            file.store.change(|view| owner.attribute(name).create(view, &description, instance, &owner.own()))
        })?;
        if instance.is_complete {
            let number = owner.instance(name)?.ok_or_else(not_found)?.number;
            return owner.open(name.into(), number);
        }
        let object = owner.handle.object;
        let item = owner.open_created(name, instance.number)?;
        file.shared(object, |shared| shared.incomplete_attributes.push(instance.number));
        Ok(item)
    })
}

fn describe(datatype: Id, space: Id, acpl: Id) -> Outcome<Description> {
    const H5S_NO_CLASS: std::ffi::c_int = -1;
    // SAFETY: HDF5 checks IDs; `encoded` gives buffers of the size that it passes.
    unsafe {
        if hdf5::H5Sget_simple_extent_type(space) == H5S_NO_CLASS {
            return Err(Failure::new(Kind::Connector, "dataspace extent has not been set"));
        }
        Ok(Description {
            datatype: encodings::encoded(|buffer, size| hdf5::H5Tencode(datatype, buffer, size))?,
            dataspace: encodings::encoded_space(space)?,
            properties: encodings::encoded(|buffer, size| hdf5::H5Pencode2(acpl, buffer, size, crate::types::DEFAULT))?,
        })
    }
}

pub unsafe extern "C" fn open(owner: Item, at: *const Location, name: Name, _: Id, _: Id, _: Request) -> Item {
    // SAFETY: the contract.
    item(|| unsafe {
        let owner = Owner::at(owner, (*at).address())?;
        let name = owner.name((*at).address(), vol::bytes(name))?;
        let instance = owner.instance(&name)?.ok_or_else(not_found)?;
        owner.open(name, instance.number)
    })
}

pub unsafe extern "C" fn close(attribute: Item, dxpl: Id, _: Request) -> Status {
    status(|| {
        // It has been deleted or replaced if this fails, or stays unreadable.
        _ = handles::get(attribute).and_then(|handle| complete(&handle));
        // SAFETY: the contract.
        close_item(attribute, || unsafe { (class().attribute_close)(attribute, dxpl, null_mut()) })
    })
}

/// Publishes an attribute that was created and never written.
fn complete(handle: &Handle) -> Outcome<()> {
    let Some(open) = handle.attribute.as_deref().filter(|open| take_incomplete(handle, open.instance)) else {
        return Ok(());
    };
    handle
        .file
        .store
        .change(|view| Attribute { object: handle.object, name: &open.name }.write(view, open.instance, None))
}

/// Whether this process had yet to complete an instance; from now on it hasn't.
pub(super) fn take_incomplete(handle: &Handle, instance: u64) -> bool {
    let take = |numbers: &mut Vec<u64>| numbers.extract_if(.., |number| *number == instance).count() > 0;
    handle.shared(|shared| take(&mut shared.incomplete_attributes)) == Some(true)
}

pub unsafe extern "C" fn get(item: Item, call: *mut Call, dxpl: Id, _: Request) -> Status {
    // SAFETY: the contract. Both arguments begin with a location.
    status(|| unsafe {
        let is_of_member = matches!((*call).operation, operation::ATTRIBUTE_GET_INFO | operation::ATTRIBUTE_GET_NAME)
            && !vol::arguments::<Location>(call).is_itself();
        if !is_of_member {
            return called((class().attribute_get)(item, call, dxpl, null_mut()));
        }
        let address = vol::arguments::<Location>(call).address();
        let owner = Owner::at(item, address)?;
        if (*call).operation == operation::ATTRIBUTE_GET_NAME {
            vol::arguments::<GetAttributeName>(call).name.answer(&owner.name(address, b"")?);
        } else {
            let GetAttributeInfo { name, info, .. } = vol::arguments(call);
            let name = owner.name(address, vol::bytes(name))?;
            owner.instance(&name)?.ok_or_else(not_found)?;
            info.write(owner.info(&name)?);
        }
        Ok(())
    })
}

pub unsafe extern "C" fn specific(item: Item, at: *const Location, call: *mut Call, _: Id, _: Request) -> Status {
    // SAFETY: the contract.
    visited(|| unsafe {
        let address = (*at).address();
        let owner = Owner::at(item, address)?;
        let (store, writers) = (&owner.file().store, owner.file().ranks.writers(address.lapl)?);
        let remove = |name: &[u8]| store.change(|view| owner.attribute(name).remove(view));
        match (*call).operation {
            operation::ATTRIBUTE_DELETE => writers.lead(|| remove(vol::bytes(vol::arguments(call))))?,
            operation::ATTRIBUTE_DELETE_BY_INDEX => {
                let DeleteByIndex { order, position } = vol::arguments(call);
                writers.lead(|| remove(&owner.name(Address { member: Some((order, position)), ..address }, b"")?))?;
            }
            operation::ATTRIBUTE_EXISTS => {
                let AttributeExists { name, exists } = vol::arguments(call);
                exists.write(owner.instance(vol::bytes(name))?.is_some());
            }
            operation::ATTRIBUTE_ITERATE => return iterate(&owner, vol::arguments(call)),
            operation::ATTRIBUTE_RENAME => {
                let [old, new] = vol::arguments::<[Name; 2]>(call).map(|name| vol::bytes(name));
                writers.lead(|| store.change(|view| owner.attribute(old).rename(view, new, count_values)))?;
            }
            other => return Err(Failure::new(Kind::Unsupported, format!("unknown operation {other} on attributes"))),
        }
        Ok(0)
    })
}

fn count_values(dataspace: &[u8]) -> Outcome<usize> {
    // SAFETY: a dataspace that HDF5 has encoded.
    encodings::element_count(&Open::checked(unsafe { hdf5::H5Sdecode(dataspace.as_ptr().cast()) })?)
}

/// # Safety
/// The arguments are HDF5's.
unsafe fn iterate(owner: &Owner, arguments: IterateAttributes) -> Outcome<Status> {
    let object: Token = owner.handle.object;
    let listing = owner.list()?;
    let temporary = Temporary::open(owner.file(), object)?;
    let owner = Owner { handle: owner.handle.clone(), item: Some(temporary.item) };
    let id = temporary.into_id(owner.handle.clone())?;
    // SAFETY: the program's place or null, and its visitor with its own data.
    unsafe {
        listing.each(arguments.order, arguments.position.as_mut(), |name| {
            // Another process may delete it at any time, and create it again. Twice in a row is an error.
            let info =
                owner.info(name).map(Some).or_else(|_| owner.instance(name)?.map(|_| owner.info(name)).transpose())?;
            let name = decode_name(name)?;
            Ok(info.map_or(0, |info| (arguments.visitor)(id.0, name.as_ptr(), &info, arguments.data)))
        })
    }
}

/// The datatype and dataspace of an attribute.
///
/// # Safety
/// The attribute is open.
pub(super) unsafe fn type_and_space(attribute: Item) -> Outcome<[Open; 2]> {
    // SAFETY: the caller's attribute.
    let get = |operation| unsafe { connector::get_id(class().attribute_get, attribute, operation) };
    Ok([get(operation::ATTRIBUTE_GET_TYPE)?, get(operation::ATTRIBUTE_GET_SPACE)?])
}
