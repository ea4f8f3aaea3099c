//! The links of a group. Link counts are the caller's to keep, by [`super::unlinked`].

use super::format::{LINK, LINK_ORDER, Target, decode_number};
use super::order::Index;
use super::{Store, Value, View};
use crate::errors::{Failure, Kind, Outcome};
use crate::types::{H5_INDEX_CRT_ORDER, H5_ITER_DEC, Order, Status, Token};

/// A link of a group.
pub struct Link {
    pub target: Target,
    /// If the group tracks the creation order.
    pub creation_number: Option<u64>,
}

/// The names of a group's links, or of an object's attributes, at one epoch.
pub struct Listing {
    pub by_name: Vec<Vec<u8>>,
    /// If that order is tracked.
    pub by_creation: Option<Vec<Vec<u8>>>,
}

impl Listing {
    /// Lists the sorted names that `list` gives; with `index`, in both orders.
    pub(super) fn take(
        store: &Store,
        object: Token,
        index: Option<Index>,
        list: fn(&mut View, Token) -> Outcome<Vec<Vec<u8>>>,
    ) -> Outcome<Listing> {
        let Some(index) = index else {
            return Ok(Listing { by_name: list(&mut store.latest(), object)?, by_creation: None });
        };
        store.read(|view| {
            let by_name = list(view, object)?;
            Ok(Listing { by_creation: Some(index.in_order(view, object, &by_name)?), by_name })
        })
    }

    pub fn len(&self) -> u64 {
        self.by_name.len() as u64
    }

    /// The name at a position of an order.
    pub fn at(&self, order: Order, position: u64) -> Outcome<&[u8]> {
        let names = self.names(order)?;
        let position = usize::try_from(position).unwrap_or(usize::MAX);
        let name = if order.direction == H5_ITER_DEC { names.iter().nth_back(position) } else { names.get(position) };
        name.map(Vec::as_slice).ok_or_else(|| Failure::new(Kind::Connector, "index out of bound"))
    }

    /// Visits the names from a position on, and advances that, until `visit` gives something else than 0.
    pub fn each(
        &self,
        order: Order,
        position: Option<&mut u64>,
        mut visit: impl FnMut(&[u8]) -> Outcome<Status>,
    ) -> Outcome<Status> {
        let mut start = 0;
        let next = position.unwrap_or(&mut start);
        if *next == 0 && self.names(order)?.is_empty() {
            return Ok(0);
        }
        loop {
            let name = self.at(order, *next)?;
            *next += 1;
            match visit(name)? {
                0 if *next < self.len() => {}
                status => return Ok(status),
            }
        }
    }

    fn names(&self, order: Order) -> Outcome<&[Vec<u8>]> {
        match (order.index, &self.by_creation) {
            (H5_INDEX_CRT_ORDER, Some(names)) => Ok(names),
            (H5_INDEX_CRT_ORDER, None) => Err(Failure::new(Kind::Connector, "creation order not tracked")),
            _ => Ok(&self.by_name),
        }
    }
}

pub fn list(store: &Store, group: Token) -> Outcome<Listing> {
    Listing::take(store, group, is_ordered(store, group)?.then_some(Index::Links), names)
}

/// The creation number that the next link gets.
pub fn next_creation_number(store: &Store, group: Token) -> Outcome<u64> {
    if is_ordered(store, group)? { Index::Links.next_number(&mut store.latest(), group) } else { Ok(0) }
}

pub fn get(view: &mut View, group: Token, name: &[u8]) -> Outcome<Option<Link>> {
    let values = view.get_many(group, name, &[LINK, LINK_ORDER])?;
    let Some(target) = &values[0] else { return Ok(None) };
    let creation_number = values[1].as_deref().map(decode_number).transpose()?;
    Ok(Some(Link { target: Target::decode(target)?, creation_number }))
}

/// Adds a link whose name the caller has found free.
pub fn insert(view: &mut View, group: Token, name: &[u8], target: &Target) -> Outcome<()> {
    view.set(group, name, LINK, Some(Value::Single(target.encode())));
    if is_ordered(view.store, group)? { Index::Links.append(view, group, name) } else { Ok(()) }
}

/// Removes a link that the caller has found, before the view inserts any into that group.
pub fn remove(view: &mut View, group: Token, name: &[u8]) -> Outcome<()> {
    if is_ordered(view.store, group)? {
        let names = names(view, group)?;
        Index::Links.replace(view, group, &names, name, None)?;
    }
    view.punch_dkey(group, name);
    Ok(())
}

/// In the order of their bytes.
pub(super) fn names(view: &mut View, group: Token) -> Outcome<Vec<Vec<u8>>> {
    let mut dkeys = view.dkeys(group)?;
    dkeys.retain(|dkey| !dkey.starts_with(b"/"));
    Ok(dkeys)
}

fn is_ordered(store: &Store, group: Token) -> Outcome<bool> {
    Ok(store.tracking(group)?.links != 0)
}
