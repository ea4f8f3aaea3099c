//! The attributes of an object.
//!
//! HDF5 creates an attribute in one call and writes it in the next, and h5py replaces one by deleting it first. Other processes must see
//! neither an attribute without its values, nor the values of one attribute with the datatype of another. So each has an [`Instance`],
//! which reads and writes check.

use super::format::{ATTRIBUTES, damaged, decode_number};
use super::keys::ArrayBuffer;
use super::links::Listing;
use super::order::Index;
use super::{Store, Value, View};
use crate::errors::{Failure, Kind, Outcome};
use crate::types::Token;
use std::collections::BTreeSet;

const DATATYPE: u8 = b'T';
const DATASPACE: u8 = b'S';
const PROPERTIES: u8 = b'P';
const CREATION_NUMBER: u8 = b'C';
const INSTANCE: u8 = b'I';
const VALUES: u8 = b'V';
/// The akeys of an attribute that are single values.
const SINGLES: [u8; 5] = [DATATYPE, DATASPACE, PROPERTIES, CREATION_NUMBER, INSTANCE];

/// An attribute of an object, by its name.
#[derive(Clone, Copy)]
pub struct Attribute<'a> {
    pub object: Token,
    pub name: &'a [u8],
}

/// Tells an attribute from others that have had its name.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Instance {
    /// 0 for one that the connector alone has made.
    pub number: u64,
    /// Whether its creator has written or closed it.
    pub is_complete: bool,
}

/// What is fixed when an attribute is created, in HDF5's encodings.
pub struct Description {
    pub datatype: Vec<u8>,
    pub dataspace: Vec<u8>,
    pub properties: Vec<u8>,
}

impl Instance {
    /// Whether it exists for a process that has yet to complete the instances `own`.
    pub fn is_visible(self, own: &[u64]) -> bool {
        self.is_complete || own.contains(&self.number)
    }
}

/// Those that are [visible](Instance::is_visible).
pub fn list(store: &Store, object: Token, own: &[u64]) -> Outcome<Listing> {
    let mut listing = Listing::take(store, object, is_ordered(store, object)?.then_some(Index::Attributes), names)?;
    let keys =
        listing.by_name.iter().flat_map(|name| [DATASPACE, INSTANCE].map(|part| Attribute { object, name }.key(part)));
    let values = store.latest().get_many(object, ATTRIBUTES, &keys.collect::<Vec<_>>())?;
    let mut hidden = BTreeSet::new();
    for (name, values) in listing.by_name.iter().zip(values.chunks(2)) {
        if !decode_instance(values)?.is_some_and(|instance| instance.is_visible(own)) {
            hidden.insert(name.clone());
        }
    }
    for names in listing.by_creation.iter_mut().chain([&mut listing.by_name]) {
        names.retain(|name| !hidden.contains(name));
    }
    Ok(listing)
}

impl Attribute<'_> {
    /// `None` if there is no such attribute.
    pub fn instance(self, view: &mut View) -> Outcome<Option<Instance>> {
        decode_instance(&view.get_many(self.object, ATTRIBUTES, &[self.key(DATASPACE), self.key(INSTANCE)])?)
    }

    /// Fails unless it is still that instance.
    pub fn check(self, view: &mut View, number: u64) -> Outcome<()> {
        check_instance(self.instance(view)?, number).map(drop)
    }

    /// It takes the place of one that isn't [visible](Instance::is_visible).
    pub fn create(self, view: &mut View, description: &Description, instance: Instance, own: &[u64]) -> Outcome<()> {
        match self.instance(view)? {
            Some(found) if found.is_visible(own) => return Err(Failure::new(Kind::Exists, "attribute already exists")),
            Some(_) => self.leave(view, None)?,
            None => {}
        }
        let Description { datatype, dataspace, properties } = description;
        for (part, encoded) in [(DATATYPE, datatype), (DATASPACE, dataspace), (PROPERTIES, properties)] {
            self.set(view, part, Some(Value::Single(encoded.clone())));
        }
        self.set_instance(view, instance);
        if is_ordered(view.store, self.object)? {
            Index::Attributes.append(view, self.object, self.name)
        } else {
            Ok(())
        }
    }

    /// Reads the values of an instance over `bytes`, which has at least one record.
    pub fn read(self, view: &mut View, number: u64, record_bytes: usize, bytes: &mut [u8]) -> Outcome<()> {
        let array = ArrayBuffer { akey: &self.key(VALUES), record_bytes, bytes };
        let found = view.get_with_array(self.object, ATTRIBUTES, &[&self.key(DATASPACE), &self.key(INSTANCE)], array);
        // Records of another size fail the fetch.
        let instance = found.as_deref().map_or_else(|_| self.instance(view), decode_instance)?;
        check_instance(instance, number).and(found.map(drop))
    }

    /// Completes an instance, with values or without.
    pub fn write(self, view: &mut View, number: u64, values: Option<Value>) -> Outcome<()> {
        if !check_instance(self.instance(view)?, number)?.is_complete {
            self.set_instance(view, Instance { number, is_complete: true });
        }
        if values.is_some() {
            self.set(view, VALUES, values);
        }
        Ok(())
    }

    pub fn remove(self, view: &mut View) -> Outcome<()> {
        self.instance(view)?.ok_or_else(not_found)?;
        self.leave(view, None)
    }

    /// `count_values` gives the number of elements of an encoded dataspace.
    pub fn rename(self, view: &mut View, name: &[u8], count_values: impl Fn(&[u8]) -> Outcome<usize>) -> Outcome<()> {
        let renamed = Attribute { name, ..self };
        if renamed.instance(view)?.is_some() {
            return Err(Failure::new(Kind::Exists, "attribute with new name already exists"));
        }
        let singles = view.get_many(self.object, ATTRIBUTES, &SINGLES.map(|part| self.key(part)))?;
        let count = count_values(singles[1].as_deref().ok_or_else(not_found)?)?;
        let record_bytes = view.record_bytes(self.object, ATTRIBUTES, &self.key(VALUES))?;
        let mut bytes = vec![0; count.checked_mul(record_bytes).ok_or_else(|| damaged("dataspace"))?];
        if !bytes.is_empty() {
            let array = ArrayBuffer { akey: &self.key(VALUES), record_bytes, bytes: &mut bytes };
            view.get_with_array(self.object, ATTRIBUTES, &[], array)?;
            renamed.set(view, VALUES, Some(Value::Array { record_bytes, bytes }));
        }
        self.leave(view, Some(name))?;
        SINGLES.into_iter().zip(singles).for_each(|(part, value)| renamed.set(view, part, value.map(Value::Single)));
        Ok(())
    }

    /// Punches its keys; `successor` gets its place in the creation order.
    fn leave(self, view: &mut View, successor: Option<&[u8]>) -> Outcome<()> {
        if is_ordered(view.store, self.object)? {
            let names = names(view, self.object)?;
            Index::Attributes.replace(view, self.object, &names, self.name, successor)?;
        }
        SINGLES.into_iter().chain([VALUES]).for_each(|part| self.set(view, part, None));
        Ok(())
    }

    fn set_instance(self, view: &mut View, instance: Instance) {
        let encoded = [instance.number.to_le_bytes().as_slice(), &[instance.is_complete.into()]].concat();
        self.set(view, INSTANCE, Some(Value::Single(encoded)));
    }

    fn set(self, view: &mut View, part: u8, value: Option<Value>) {
        view.set(self.object, ATTRIBUTES, &self.key(part), value);
    }

    fn key(self, part: u8) -> Vec<u8> {
        [&[part, b'-'], self.name].concat()
    }
}

pub fn not_found() -> Failure {
    Failure::new(Kind::Missing, "attribute not found")
}

/// From the values of [`DATASPACE`] and [`INSTANCE`].
fn decode_instance(values: &[Option<Vec<u8>>]) -> Outcome<Option<Instance>> {
    match values {
        [None, _] => Ok(None),
        [_, None] => Ok(Some(Instance { number: 0, is_complete: true })),
        [_, Some(encoded)] => {
            let (is_complete, number) = encoded.split_last().ok_or_else(|| damaged("attribute"))?;
            Ok(Some(Instance { number: decode_number(number)?, is_complete: *is_complete != 0 }))
        }
        _ => unreachable!("two values were asked for"),
    }
}

fn check_instance(found: Option<Instance>, number: u64) -> Outcome<Instance> {
    let text = "the attribute has been deleted, renamed or replaced since it was opened: open it again";
    found.filter(|instance| instance.number == number).ok_or_else(|| Failure::new(Kind::Missing, text))
}

fn names(view: &mut View, object: Token) -> Outcome<Vec<Vec<u8>>> {
    let akeys = view.akeys(object, ATTRIBUTES)?;
    Ok(akeys.iter().filter_map(|akey| akey.strip_prefix(&[DATASPACE, b'-'])).map(<[u8]>::to_vec).collect())
}

fn is_ordered(store: &Store, object: Token) -> Outcome<bool> {
    Ok(store.tracking(object)?.attributes != 0)
}
