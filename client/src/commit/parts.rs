//! Splits a commit into one part for each target.
//!
//! A write of a replicated object is in the part of every replica, and a read in that of every whole one. So each knows of all changes
//! before they are acknowledged, and can speak for the others if they are lost. Shards of erasure-coded objects get all changes too, but
//! each only its part of the data ([`super::parity`]).

use super::parity::ShardPart;
use super::staging::{Draft, Update};
use crate::container::handle::Container;
use crate::object::route::{self, Route};
use crate::tx::sets::{Change, Committing};
use daos_common::checksum::Sums;
use daos_common::placement::{LAYOUT_VERSION, Layout, ShardPlace};
use daos_common::{ObjectId, Result, UnitOid, flags};
use daos_wire::tx::{TxGroup, TxRead, TxTarget, TxWrite};
use rustc_hash::FxHashMap;

fn address(oid: ObjectId, place: &ShardPlace) -> (TxTarget, UnitOid) {
    let target = TxTarget { rank: place.rank, target: place.index };
    (target, UnitOid { oid, shard: place.shard, layout: LAYOUT_VERSION })
}

/// A redundancy group of an object.
#[derive(Clone, Copy)]
struct Group {
    oid: ObjectId,
    index: u32,
    /// [`TxGroup::needed`].
    needed: u32,
}

impl Group {
    fn of(layout: &Layout, oid: ObjectId, route: Route) -> Group {
        Group { oid, index: route::group_of(layout, route).0, needed: layout.needed }
    }
}

/// The parts of a transaction, and where they are.
#[derive(Default)]
struct Parts {
    parts: Vec<Draft>,
    index_of: FxHashMap<TxTarget, usize>,
    groups: FxHashMap<(ObjectId, u32), TxGroup>,
    tried_column: Option<u32>,
}

impl Parts {
    /// Adds to the part of each shard of an erasure-coded group.
    fn of_coded(
        &mut self,
        container: &Container,
        work: &Committing,
        oid: ObjectId,
        route: Route,
        add: impl Fn(ShardPart, &mut Draft) -> Result<()>,
    ) -> Result<()> {
        let (Some(stripes), layout) = (container.stripes(oid), &work.layouts[&oid]) else { return Ok(()) };
        let group = Group::of(layout, oid, route);
        shards(container, work, self.tried_column, oid, route)?.iter().try_for_each(|place| {
            let (target, oid) = address(oid, place);
            add(
                ShardPart { oid, index: place.shard % layout.group_size, stripes, scheme: container.scheme },
                self.of(target, group, place),
            )
        })
    }

    /// The part of a shard's target, which speaks for the shard's group unless the shard is incomplete.
    fn of(&mut self, target: TxTarget, group: Group, place: &ShardPlace) -> &mut Draft {
        let number = self.groups.len() as u32;
        let group = *self.groups.entry((group.oid, group.index)).or_insert(TxGroup { number, needed: group.needed });
        let index = *self.index_of.entry(target).or_insert_with(|| {
            self.parts.push(Draft::new(target));
            self.parts.len() - 1
        });
        let draft = &mut self.parts[index];
        if !place.rebuilding && !draft.groups.contains(&group) {
            draft.groups.push(group);
        }
        draft
    }
}

/// The shards that a change of a group has to reach, the leader first. That knows of an earlier attempt as a column update.
fn shards(
    container: &Container,
    work: &Committing,
    tried_column: Option<u32>,
    oid: ObjectId,
    route: Route,
) -> Result<Vec<ShardPlace>> {
    let layout = &work.layouts[&oid];
    let places = route::replicas(layout, oid, route, container.leading_shard(layout))?;
    match tried_column {
        Some(column) if places[0].shard % layout.group_size < layout.needed => {
            route::replicas(layout, oid, route, column as usize)
        }
        _ => Ok(places),
    }
}

/// The parts by target: that of the first write first.
pub(super) fn parts(container: &Container, work: &Committing, tried_column: Option<u32>) -> Result<Vec<Draft>> {
    let mut parts = Parts { tried_column, ..Parts::default() };
    for write in &work.writes {
        let (stripes, data) = (container.stripes(write.oid), &write.change.memory());
        let sums = match (&write.change, container.scheme, stripes) {
            (Change::Update { iods, .. }, Some(scheme), None) => {
                Some(Sums::of(scheme, iods, &data.as_slices(data.len()))?)
            }
            _ => None,
        };
        let layout = &work.layouts[&write.oid];
        let group = Group::of(layout, write.oid, write.route);
        let places = shards(container, work, tried_column, write.oid, write.route)?;
        assert!(places.iter().all(|place| !place.failed), "no part goes to a target that is out");
        let knows_all =
            |place: &ShardPlace| (place.shard % layout.group_size) as usize >= container.leading_shard(layout);
        for place in places.iter().copied() {
            let (target, oid) = address(write.oid, &place);
            let (draft, index) = (parts.of(target, group, &place), place.shard % layout.group_size);
            let share = stripes.map(|stripes| ShardPart { oid, index, stripes, scheme: container.scheme });
            match &write.change {
                Change::Update { dkey, flags, iods, .. } => {
                    let unknown = if knows_all(&places[0]) && !knows_all(&place) { flags::AT_END } else { 0 };
                    let flags = checked(*flags & !unknown, place.rebuilding);
                    let update = Update { oid, dkey, flags, iods, elsewhere: false, data };
                    match share {
                        Some(share) => share.of_update(&update, draft)?,
                        None => draft.add(&update, sums.clone()),
                    }
                }
                Change::Punch { dkeys, akeys, flags } => {
                    let flags = checked(*flags, place.rebuilding);
                    let punch = TxWrite::Punch { oid, dkeys: dkeys.clone(), akeys: akeys.clone(), flags };
                    match share {
                        Some(share) => share.of_punch(punch, &mut draft.part.writes),
                        None => draft.part.writes.push(punch),
                    }
                }
            }
        }
    }
    let parity_flags = if work.writes.iter().all(|write| write.change.is_cleanup()) { flags::WITH_PUNCH } else { 0 };
    for parity in &work.parity {
        parts.of_coded(container, work, parity.oid, parity.route, |shard, draft| {
            shard.of_parity(parity, parity_flags, draft)
        })?;
    }
    for read in &work.reads {
        let layout = &work.layouts[&read.oid];
        let group = Group::of(layout, read.oid, read.route);
        for place in
            shards(container, work, tried_column, read.oid, read.route)?.iter().filter(|place| !place.rebuilding)
        {
            let (target, oid) = address(read.oid, place);
            parts.of(target, group, place).part.reads.push(TxRead { oid, scope: read.scope.clone() });
        }
    }
    assert_eq!(parts.parts.len(), parts.index_of.len(), "each target has one part");
    Ok(parts.parts)
}

/// The flags of a write for a shard; one that is `incomplete` can't check conditions.
fn checked(flags: u64, incomplete: bool) -> u64 {
    if incomplete { flags & !(flags::COND_MASK | flags::LAYOUT_CONDITIONS) } else { flags }
}
