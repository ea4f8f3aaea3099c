//! Link counts, and the objects that have lost their last link.
//!
//! Such an object keeps its values while any process may have it open. The transaction that removes the link records it in the root
//! group, so that a crash loses nothing. It is freed later, and with a group go the members that have no other link.

use super::format::{self, LINK_COUNT, METADATA, ObjectKind, Target, UNLINKED};
use super::{Store, Value, View, links};
use crate::errors::{Failure, Kind, Outcome};
use crate::types::Token;

/// The links of a freed group that one transaction removes.
const LINKS_AT_ONCE: usize = 64;

pub fn link_count(view: &mut View, object: Token) -> Outcome<u64> {
    Ok(view.get_number(object, METADATA, LINK_COUNT)?.unwrap_or(1))
}

/// Counts the first link of an object that has just been created.
pub fn count_first_link(view: &mut View, object: Token) {
    view.set(object, METADATA, LINK_COUNT, Some(Value::number(1)));
}

/// Changes an object's link count, and gives the new one.
pub fn count_links(view: &mut View, object: Token, more: i64) -> Outcome<u64> {
    let count = link_count(view, object)?.checked_add_signed(more);
    let count = count.ok_or_else(|| Failure::new(Kind::Connector, "link count would be negative"))?;
    view.set(object, METADATA, LINK_COUNT, Some(Value::number(count)));
    if count == 0 {
        record(view, object);
    }
    Ok(count)
}

/// Has an object freed, unless it has a link by then.
pub fn record(view: &mut View, object: Token) {
    view.set(view.store.root, UNLINKED, &format::encode_token(object), Some(Value::Single(vec![1])));
}

/// The objects that are recorded.
pub fn list(store: &Store) -> Outcome<Vec<Token>> {
    store.latest().akeys(store.root, UNLINKED)?.iter().map(|akey| format::decode_token(akey)).collect()
}

/// Frees an object that nobody has open, if it has no link. Its members may be recorded in turn.
pub fn free(store: &Store, object: Token) -> Outcome<()> {
    if object != store.root
        && ObjectKind::of(object) == ObjectKind::Group
        && link_count(&mut store.latest(), object)? == 0
    {
        for names in links::names(&mut store.latest(), object)?.chunks(LINKS_AT_ONCE) {
            store.change(|view| names.iter().try_for_each(|name| release_member(view, object, name)))?;
        }
    }
    store.change(|view| {
        view.set(store.root, UNLINKED, &format::encode_token(object), None);
        if object != store.root && link_count(view, object)? == 0 { view.punch_object(object) } else { Ok(()) }
    })
}

fn release_member(view: &mut View, group: Token, name: &[u8]) -> Outcome<()> {
    // A count of 0 is too low, as the connector alone may have left it. That member is recorded already, or stays.
    if let Some(Target::Hard(member)) = links::get(view, group, name)?.map(|link| link.target)
        && link_count(view, member)? > 0
    {
        count_links(view, member, -1)?;
    }
    view.punch_dkey(group, name);
    Ok(())
}
