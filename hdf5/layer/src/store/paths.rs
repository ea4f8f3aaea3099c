//! Paths within a file. The connector's own resolution hangs below a dataset, and follows a cycle of soft links for ever.
//!
//! Cost: one fetch for each component.

use super::format::{ObjectKind, Target};
use super::links::{self, Link};
use super::{Store, View};
use crate::errors::{Failure, Kind, Outcome};
use crate::types::{H5_INDEX_NAME, Order, Status, Token};
use std::collections::BTreeSet;

/// Resolves the paths of one call of HDF5.
pub struct Resolver {
    /// The soft links that it may still follow.
    pub soft_links_left: usize,
}

/// The place of a link that a path names.
pub struct Place<'a> {
    /// The last group of the path that exists.
    pub group: Token,
    /// The groups below it that don't.
    pub missing: Vec<&'a [u8]>,
    /// `None` if the path has no component, such as `/`.
    pub name: Option<&'a [u8]>,
}

/// A link that a walk has come to.
pub struct Step<'a> {
    /// From the group at which the walk began.
    pub path: &'a [u8],
    pub link: &'a Link,
    /// Its object, if it is the first hard link to that.
    pub object: Option<Token>,
}

pub fn components(path: &[u8]) -> impl Iterator<Item = &[u8]> {
    path.split(|&byte| byte == b'/').filter(|part| !matches!(*part, b"" | b"."))
}

pub fn not_found(path: &[u8]) -> Failure {
    Failure::new(Kind::Missing, format!("object '{}' not found", path.escape_ascii()))
}

pub fn require_group(object: Token) -> Outcome<Token> {
    let is_group = ObjectKind::of(object) == ObjectKind::Group;
    is_group.then_some(object).ok_or_else(|| Failure::new(Kind::Missing, "not a group"))
}

impl Resolver {
    /// The object that a path leads to, if there is one.
    pub fn find(&mut self, view: &mut View, start: Token, path: &[u8]) -> Outcome<Option<Token>> {
        let place = self.place(view, start, path)?;
        let Some(name) = place.name.filter(|_| place.missing.is_empty()) else {
            return Ok(place.missing.is_empty().then_some(place.group));
        };
        match links::get(view, place.group, name)? {
            Some(link) => self.follow(view, place.group, link),
            None => Ok(None),
        }
    }

    /// The link that a path names, with its place, if there is one.
    pub fn find_link<'a>(
        &mut self,
        view: &mut View,
        start: Token,
        path: &'a [u8],
    ) -> Outcome<(Place<'a>, Option<Link>)> {
        let place = self.place(view, start, path)?;
        let link = match place.name {
            Some(name) if place.missing.is_empty() => links::get(view, place.group, name)?,
            _ => None,
        };
        Ok((place, link))
    }

    fn place<'a>(&mut self, view: &mut View, start: Token, path: &'a [u8]) -> Outcome<Place<'a>> {
        let mut group = if path.starts_with(b"/") { view.store.root } else { start };
        let mut parts: Vec<&[u8]> = components(path).collect();
        let Some(name) = parts.pop() else { return Ok(Place { group, missing: parts, name: None }) };
        for (at, part) in parts.iter().enumerate() {
            let Some(link) = links::get(view, require_group(group)?, part)? else {
                return Ok(Place { group, missing: parts[at..].to_vec(), name: Some(name) });
            };
            group = self.follow(view, group, link)?.ok_or_else(|| not_found(part))?;
        }
        Ok(Place { group: require_group(group)?, missing: Vec::new(), name: Some(name) })
    }

    fn follow(&mut self, view: &mut View, group: Token, link: Link) -> Outcome<Option<Token>> {
        match link.target {
            Target::Hard(object) => Ok(Some(object)),
            Target::Soft(path) => {
                let left = self.soft_links_left.checked_sub(1);
                self.soft_links_left = left.ok_or_else(|| Failure::new(Kind::Connector, "too many links"))?;
                self.find(view, group, path.to_bytes())
            }
        }
    }
}

/// Walks depth first through the links below a group, until `visit` gives something else than 0. Each group is entered once.
pub fn walk(
    store: &Store,
    top: Token,
    order: Order,
    mut visit: impl FnMut(Step) -> Outcome<Status>,
) -> Outcome<Status> {
    let mut seen = BTreeSet::from([top]);
    let mut groups = vec![(top, Vec::new(), links::list(store, top)?, 0..)];
    while let Some((group, prefix, listing, positions)) = groups.last_mut() {
        let Some(position) = positions.next().filter(|position| *position < listing.len()) else {
            groups.pop();
            continue;
        };
        // As in a native file, a group that doesn't track the creation order is walked by name.
        let order = if listing.by_creation.is_some() { order } else { Order { index: H5_INDEX_NAME, ..order } };
        let name = listing.at(order, position)?;
        let Some(link) = links::get(&mut store.latest(), *group, name)? else { continue };
        let path = [prefix, name].concat();
        let object = match link.target {
            Target::Hard(object) if seen.insert(object) => Some(object),
            _ => None,
        };
        match visit(Step { path: &path, link: &link, object })? {
            0 => {}
            stop => return Ok(stop),
        }
        if let Some(member) = object.filter(|object| ObjectKind::of(*object) == ObjectKind::Group) {
            groups.push((member, [path.as_slice(), b"/"].concat(), links::list(store, member)?, 0..));
        }
    }
    Ok(0)
}
