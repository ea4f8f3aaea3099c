//! What a copy gets beside objects: properties, attributes, and the position of the OID allocator.
//!
//! None of them has versions, so a stream has them as they were when it was sent.

use super::ledger;
use crate::container::handle::Container;
use crate::container::owners;
use crate::runtime::context::Context;
use daos_common::acl::{Acl, Entry, Principal, perm};
use daos_common::hash::murmur64;
use daos_common::props::{self, Prop, PropValue, Settable, co};
use daos_common::{Der, Result};
use daos_wire::lost::LAST_LOSS_ATTRIBUTE;
use daos_wire::pool::AttrAction;
use std::collections::BTreeMap;
use std::rc::Rc;

/// Attributes in one request; a value has at most 1 MiB.
const ATTRIBUTES_AT_ONCE: usize = 16;
/// How often attributes are read again when one goes meanwhile.
const ATTEMPTS_MAX: usize = 8;

/// The properties that no stream brings, and that the destination may change between two.
pub(super) const QUOTAS: [u32; 2] = [co::QUOTA_BYTES, co::QUOTA_OBJECTS];

/// Values by name.
pub(super) type Attributes = BTreeMap<String, Vec<u8>>;

/// The properties that a copy gets: all of the source's that can be given at creation, by number and value, unless the receiver has
/// chosen others. Label, owner, health, quotas and the table of times are the copy's own. Values arrive as they are stored, so their format can't be chosen.
///
/// # Errors
/// `NOTSUPPORTED`: this release doesn't know one; `INVAL`: a value, or another format.
pub(super) fn copied_props(source: &[Prop], overrides: &[Prop]) -> Result<Vec<Prop>> {
    let mut copied = Vec::new();
    let own =
        [co::LABEL, co::OWNER, co::STATUS, co::QUOTA_BYTES, co::QUOTA_OBJECTS, co::TIMES_CLASS, co::OBJECT_LAYOUT];
    for prop in source.iter().filter(|prop| !own.contains(&prop.number)) {
        let info = props::by_number(prop.number).map_err(|_| {
            let number = prop.number;
            Der::NOTSUPPORTED.err(format!("the stream has property {number:#x} of a newer release: use the sender's"))
        })?;
        if info.settable != Settable::Never {
            copied.push(prop.clone());
        }
    }
    owners::canonicalize(&mut copied);
    if !props::has_frames(source) {
        // The source is stored as written, whatever an older version has let these say.
        copied.retain(|prop| ![co::ENCRYPT, co::COMPRESS].contains(&prop.number));
    }
    if overrides.iter().any(|prop| [co::ENCRYPT, co::COMPRESS, co::DATA_FORMAT].contains(&prop.number)) {
        let text =
            "a stream arrives with its source's encryption and compression; `daos filesystem copy` can change them";
        return Err(Der::INVAL.err(text));
    }
    props::merge(&mut copied, overrides);
    props::validate_all(&copied)?;
    Ok(copied)
}

/// What a copy is created with: until it is complete, only its owner may open it, and it has room for checkpoints. If the sender might
/// not read the source's ACL, it stays the owner's alone.
///
/// # Errors
/// Never in practice.
pub(super) fn while_received(mut copied: Vec<Prop>, label: &str) -> Result<Vec<Prop>> {
    let private = Acl::new(vec![Entry::allow(Principal::Owner, perm::CONT_ALL)])?;
    let own = [
        Prop { number: co::LABEL, value: PropValue::Text(label.to_owned()) },
        Prop { number: co::ACL, value: PropValue::Bytes(private.to_bytes()) },
        Prop { number: co::SNAPSHOT_MAX, value: PropValue::Number(0) },
    ];
    props::merge(&mut copied, &own);
    Ok(copied)
}

/// Whether a property can be changed after creation.
pub(super) fn can_change(number: u32) -> bool {
    [co::ACL, co::OWNER_GROUP, co::ROOTS, co::SNAPSHOT_MAX, co::DATA_FORMAT].contains(&number)
        || props::by_number(number).is_ok_and(|info| info.settable == Settable::Always)
}

/// Gives a container those of `copied` that can be changed, and moves its allocator behind the numbers that the source has given out.
///
/// # Errors
/// As [`Container::set_props`] and [`Container::alloc_oids`].
pub(super) async fn update_props(
    context: &Rc<Context>,
    container: &Container,
    mut copied: Vec<Prop>,
    allocated: u64,
) -> Result<()> {
    let now = container.query(context).await?.props;
    copied.retain(|prop| can_change(prop.number) && !now.contains(prop));
    if !copied.is_empty() {
        container.set_props(context, copied).await?;
    }
    match allocated.saturating_sub(props::number(&now, co::ALLOCED_OID)) {
        0 => Ok(()),
        lacking => container.alloc_oids(context, lacking).await.map(drop),
    }
}

/// A container's attributes, with those of the library, but without its ledger.
///
/// # Errors
/// As [`Container::attributes`].
pub(super) async fn attributes(context: &Rc<Context>, container: &Container) -> Result<Attributes> {
    let read = || async {
        let mut names = container.raw_attributes(context, AttrAction::List).await?.names;
        // A pool service of release 0.3 doesn't hide the loss epoch.
        names.retain(|name| name != ledger::ATTRIBUTE && name != LAST_LOSS_ATTRIBUTE);
        let mut found = Attributes::new();
        for names in names.chunks(ATTRIBUTES_AT_ONCE) {
            let values = container.raw_attributes(context, AttrAction::Get(names.to_vec())).await?.values;
            found.extend(names.iter().cloned().zip(values));
        }
        Ok::<_, daos_common::Error>(found)
    };
    for _ in 1..ATTEMPTS_MAX {
        match read().await {
            Err(error) if error.code() == Der::NONEXIST => {}
            outcome => return outcome,
        }
    }
    read().await
}

/// Gives a container the `new` attributes in the place of the `old` ones.
///
/// # Errors
/// As [`Container::attributes`].
pub(super) async fn replace_attributes(
    context: &Rc<Context>,
    container: &Container,
    old: Attributes,
    new: &Attributes,
) -> Result<()> {
    let changed: Vec<_> = new.iter().filter(|(name, value)| old.get(*name) != Some(value)).collect();
    for some in changed.chunks(ATTRIBUTES_AT_ONCE) {
        let pairs = some.iter().map(|&(name, value)| (name.clone(), value.clone()));
        container.raw_attributes(context, AttrAction::Set(pairs.collect())).await?;
    }
    let gone: Vec<String> = old.into_keys().filter(|name| !new.contains_key(name)).collect();
    for some in gone.chunks(ATTRIBUTES_AT_ONCE) {
        container.raw_attributes(context, AttrAction::Delete(some.to_vec())).await?;
    }
    Ok(())
}

/// A hash of names and values. Ledgers store it.
pub(super) fn hash(attributes: &Attributes) -> u64 {
    attributes.iter().fold(0, |hash, (name, value)| {
        murmur64(&[hash, murmur64(name.as_bytes(), 0), murmur64(value, 0)].map(u64::to_le_bytes).concat(), 0)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: a stream is received that release 0.3 has sent of a container whose group has a domain.
    #[test]
    fn a_group_with_a_domain_is_copied() {
        let group = |name: &str| [Prop { number: co::OWNER_GROUP, value: PropValue::Text(name.to_owned()) }];
        assert_eq!(copied_props(&group("staff@corp@"), &[]).unwrap(), group("staff@corp"));
    }
}
