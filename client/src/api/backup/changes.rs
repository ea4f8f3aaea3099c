//! The changes of a container between two epochs, page by page: by object, then by redundancy group, then in the order of its keys.
//!
//! The order depends on neither the pool map nor aggregation, so a [`Place`] holds for another process at a later time.
//!
//! Each group of an object is punched by itself, so a snapshot may have only some of them punched. The object counts as punched only if
//! nothing is left in any group; else the targets give the punches dkey by dkey.
//!
//! Cost: a message for each changed group and each further page of it; for a punched object one more for each of its groups.

use super::columns;
use super::listing::{Between, Listing, explain};
use crate::api::times;
use crate::container::handle::Container;
use crate::object::handle::{OPEN_RO, Object, Whom};
use crate::object::route::Route;
use crate::object::times_table::TOUCHED_DKEY;
use crate::read::columns::GroupQuery;
use crate::read::fan_out::CONCURRENT_SHARDS;
use crate::runtime::context::Context;
use crate::tx::view::View;
use daos_common::{Der, Epoch, Result};
use daos_wire::diff::{ChangedShard, DiffAnchor, Entry, ObjDiffReply, ObjDiffRequest};
use daos_wire::stream::Place;
use daos_wire::{Opcode, decode, encode};
use futures_util::future::try_join_all;
use futures_util::{StreamExt, TryStreamExt, stream};
use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::Arc;

/// Entries asked for at once.
const PAGE_ENTRIES: u32 = 2048;
/// Objects, or groups, that are asked about at once.
const CONCURRENT: usize = 32;

/// Some changes of one group.
pub(super) struct Page {
    /// Where they begin.
    pub(super) place: Place,
    /// The object is punched before them.
    pub(super) punches: bool,
    /// Beginning with a dkey.
    pub(super) entries: Vec<Entry>,
    /// It punches a dkey that the next page may write again, and the changes of one frame are applied in any order.
    pub(super) ends_frame: bool,
}

/// A group that is yet to be asked, or asked again.
struct Group {
    object: Arc<Object>,
    place: Place,
    punches: bool,
    /// It is to give a change, even if none is left.
    touches: bool,
}

/// A pass over the changes.
pub(super) struct Changes<'a> {
    context: &'a Rc<Context>,
    container: &'a Arc<Container>,
    between: Between,
    listing: Listing<'a>,
    /// Objects of which only the times have changed are touched, so that a copy lists them when it is sent on.
    pub(super) with_times: bool,
    /// Objects that were listed.
    count: u64,
    /// What is yet to be given, from the last stage to the first.
    answered: VecDeque<(Group, ObjDiffReply)>,
    groups: VecDeque<Group>,
    objects: VecDeque<Vec<ChangedShard>>,
}

impl<'a> Changes<'a> {
    /// From the beginning, or behind a place.
    ///
    /// # Errors
    /// `INVAL`: the place is none of this container.
    pub(super) fn new(
        context: &'a Rc<Context>,
        container: &'a Arc<Container>,
        between: Between,
        behind: Option<&Place>,
    ) -> Result<Changes<'a>> {
        let listing = Listing::new(context, container, between, behind.map(|place| place.oid));
        let mut groups = VecDeque::new();
        if let Some(place) = behind {
            let object = Object::open(container, place.oid, OPEN_RO)?;
            if place.group >= object.stream_groups() {
                return Err(Der::INVAL.err(format!("object {} has no group {} to resume in", place.oid, place.group)));
            }
            for group in place.group..object.stream_groups() {
                let anchor = if group == place.group { place.anchor.clone() } else { DiffAnchor::default() };
                let place = Place { group, anchor, ..*place };
                groups.push_back(Group { object: object.clone(), place, punches: false, touches: false });
            }
        }
        let count = behind.map_or(0, |place| place.objects.saturating_add(1));
        let (answered, objects) = (VecDeque::new(), VecDeque::new());
        Ok(Changes { context, container, between, listing, with_times: false, count, answered, groups, objects })
    }

    /// The next page that changes something; `None` at the end.
    ///
    /// # Errors
    /// As [`Listing::next`].
    pub(super) async fn next(&mut self) -> Result<Option<Page>> {
        loop {
            if let Some((Group { object, place, punches, touches }, mut reply)) = self.answered.pop_front() {
                if touches && reply.entries.is_empty() && reply.next.is_none() {
                    reply.entries.push(Entry::Dkey { key: TOUCHED_DKEY.into(), punched: true });
                }
                let ends_frame = object.may_rewrite(place.group, &reply.entries);
                if let Some(anchor) = reply.next {
                    let rest = Group {
                        object,
                        place: Place { anchor, ..place },
                        punches: false,
                        touches: touches && reply.entries.is_empty(),
                    };
                    let answered = self.ask(rest).await?;
                    self.answered.push_front(answered);
                }
                if punches || !reply.entries.is_empty() {
                    return Ok(Some(Page { place, punches, entries: reply.entries, ends_frame }));
                }
            } else if !self.groups.is_empty() {
                let groups: Vec<Group> = self.groups.drain(..self.groups.len().min(CONCURRENT)).collect();
                self.answered = try_join_all(groups.into_iter().map(|group| self.ask(group))).await?.into();
            } else if !self.objects.is_empty() {
                let objects: Vec<_> = self.objects.drain(..self.objects.len().min(CONCURRENT)).collect();
                let numbers = (0..).map(|at| self.count.saturating_add(at));
                let planned = objects.iter().zip(numbers).map(|(shards, number)| self.plan(shards, number));
                self.groups = try_join_all(planned).await?.into_iter().flatten().collect();
                self.count = self.count.saturating_add(objects.len() as u64);
            } else {
                let Some(shards) = self.listing.next().await? else { return Ok(None) };
                self.objects =
                    shards.chunk_by(|one, other| one.oid.file() == other.oid.file()).map(<[_]>::to_vec).collect();
            }
        }
    }

    /// The groups to ask about an object, of which these shards were listed.
    async fn plan(&self, shards: &[ChangedShard], objects: u64) -> Result<Vec<Group>> {
        let oid = shards[0].oid.file();
        let object = Object::open(self.container, oid, OPEN_RO)?;
        let is_suspect = self.between.since != 0 && shards.iter().any(|shard| shard.punched);
        let punched = is_suspect && self.is_cleared(&object).await?;
        let touches = self.with_times && times::are_kept(oid) && !shards.iter().any(|shard| shard.punched);
        let mut numbers: Vec<u32> = shards.iter().map(|shard| object.stream_group_of(shard)).collect();
        numbers.sort_unstable();
        numbers.dedup();
        let groups = numbers.into_iter().enumerate().map(|(at, group)| {
            let place = Place { objects, oid, punched, group, anchor: DiffAnchor::default() };
            Group { object: object.clone(), place, punches: punched && at == 0, touches: touches && at == 0 }
        });
        Ok(groups.collect())
    }

    /// Whether nothing of the earlier state is left in any group.
    async fn is_cleared(&self, object: &Object) -> Result<bool> {
        let start = DiffAnchor::default();
        let asked = (0..object.stream_groups()).map(|group| self.diff(object, group, self.between.since, &start, 0));
        let replies = stream::iter(asked).buffer_unordered(CONCURRENT_SHARDS);
        replies.try_fold(true, |all, reply| async move { Ok(all && reply.cleared) }).await
    }

    async fn ask(&self, group: Group) -> Result<(Group, ObjDiffReply)> {
        let since = if group.place.punched { 0 } else { self.between.since };
        let reply = self.diff(&group.object, group.place.group, since, &group.place.anchor, PAGE_ENTRIES).await?;
        if reply.next.as_ref() == Some(&group.place.anchor) {
            return Err(group.object.malformed());
        }
        Ok((group, reply))
    }

    async fn diff(
        &self,
        object: &Object,
        group: u32,
        since: Epoch,
        anchor: &DiffAnchor,
        limit: u32,
    ) -> Result<ObjDiffReply> {
        let stored = object.stored_group(group);
        let part = stored.object;
        let ask = async |view: &View, whom: Whom| {
            let request = whom.request(Opcode::ObjDiff, 0, if let View::At(epoch) = view { *epoch } else { 0 });
            let encode = |header| encode(&ObjDiffRequest { header, since, anchor: anchor.clone(), limit });
            decode::<ObjDiffReply>(part.call_shard(self.context, request, encode).await?.message.body())
        };
        let view = &self.between.until.into();
        let answers = GroupQuery { object: part, context: self.context, view, route: Route::Group(stored.group) }
            .ask(ask)
            .await
            .map_err(explain)?;
        let mut reply = answers.merge(|all| columns::merge(part.oid(), all));
        object.keep_visible(self.context, view, group, &mut reply.entries).await.map_err(explain)?;
        Ok(reply)
    }
}
