//! Routing: which shards of an object a request goes to.

use crate::container::handle::Container;
use daos_common::oclass::ObjectClass;
use daos_common::placement::{Layout, ShardPlace};
use daos_common::{Der, Error, ObjectId, Result};
use std::sync::Arc;

/// The group of a route, and the only shard of it that counts, if it names one.
pub(crate) fn group_of(layout: &Layout, route: Route) -> (u32, Option<u32>) {
    match route {
        Route::Dkey(hash) => (layout.group_of(hash), None),
        Route::Group(group) => (group, None),
        Route::Shard(shard) => (shard / layout.group_size.max(1), Some(shard)),
    }
}

/// The first shard of a route's group that can be read: the leader of changes.
///
/// # Errors
/// `UNREACH`: there is none.
pub(crate) fn pick(layout: &Layout, oid: ObjectId, route: Route) -> Result<ShardPlace> {
    pick_but(layout, oid, route, 0, &[])
}

/// As [`pick`], going round the group from a place in it, and none of `others`.
pub(crate) fn pick_but(
    layout: &Layout,
    oid: ObjectId,
    route: Route,
    from: usize,
    others: &[u32],
) -> Result<ShardPlace> {
    let (group, only) = group_of(layout, route);
    let fits = |place: &&ShardPlace| only.is_none_or(|shard| place.shard == shard) && !others.contains(&place.shard);
    let all = layout.group(group);
    let (before, rest) = all.split_at(from.checked_rem(all.len()).unwrap_or(0));
    let usable = rest.iter().chain(before).filter(fits).find(|place| !place.failed && !place.rebuilding);
    usable.copied().ok_or_else(|| {
        Der::UNREACH
            .err(format!("object {oid}: no target of group {group} is in service (pool map {})", layout.version))
    })
}

/// Whether a change of a group is a transaction: several targets have the group, or its class is replicated, though the pool may
/// have room for one replica only (`RP_XSF`).
pub(crate) fn changes_by_transaction(layout: &Layout, oid: ObjectId, route: Route) -> bool {
    layout.places(group_of(layout, route).0).nth(1).is_some()
        || ObjectClass::from_id(oid.class()).is_ok_and(ObjectClass::is_replicated)
}

/// The shards of a route's group that a change has to reach, the leader first: the next whole one `from` an index.
///
/// # Errors
/// As [`pick`]; `UNREACH` also: fewer are in service than it takes to read what is changed.
pub(crate) fn replicas(layout: &Layout, oid: ObjectId, route: Route, from: usize) -> Result<Vec<ShardPlace>> {
    let leader = pick_but(layout, oid, route, from, &[])?;
    let group = group_of(layout, route).0;
    let whole = layout.group(group).iter().filter(|place| !place.failed && !place.rebuilding).count();
    if whole < layout.needed as usize {
        let text = format!("object {oid}: {whole} shards of group {group} are in service; it takes {}", layout.needed);
        return Err(Der::UNREACH.err(text));
    }
    let others = layout.places(group_of(layout, route).0).filter(|place| !place.failed && **place != leader);
    Ok([leader].into_iter().chain(others.copied()).collect())
}

/// Whether each shard of a route's group is whole, stays where it is, and has a target of its own.
pub(crate) fn is_all_in_service(layout: &Layout, route: Route) -> bool {
    let places = || layout.places(group_of(layout, route).0);
    let is_alone = |(at, place): (usize, &ShardPlace)| places().take(at).all(|other| other.target != place.target);
    places().count() == layout.group_size as usize
        && places().all(|place| !place.failed && !place.rebuilding)
        && places().enumerate().all(is_alone)
}

/// Where an object's shards are by the newest pool map.
///
/// # Errors
/// `INVAL`: no such class, or the pool is too small for it.
pub(crate) fn place(container: &Container, oid: ObjectId) -> Result<Arc<Layout>> {
    let layout = container.placer().and_then(|placer| placer.layout(oid));
    Ok(Arc::new(layout.map_err(|error| error.at(format_args!("placing object {oid}")))?))
}

/// Whether an error says that one shard's copy is bad, so that others may have a good one.
pub(crate) fn is_damage(error: &Error) -> bool {
    matches!(error.code(), Der::CSUM | Der::IO | Der::NVME_IO | Der::DF_INVAL)
}

/// What a caller is told in the end when too many shards were away all the time.
pub(crate) fn beyond_redundancy(error: Error) -> Error {
    match error.code() {
        Der::UNREACH => Der::RF.err(format!("{}; more is lost than the redundancy covers", error.message())),
        _ => error,
    }
}

/// Which shard a request goes to.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) enum Route {
    /// The group that holds a dkey of this hash.
    Dkey(u64),
    /// This group.
    Group(u32),
    /// This shard of the layout, no other.
    Shard(u32),
}
