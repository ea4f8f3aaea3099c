//! Reads of directory entries through a handle's cache ([`crate::cache`]).
//!
//! Cost of a miss: one RPC, which brings the whole entry and the size and time of a file beside it. Some misses read ahead
//! [`ENTRIES_MAX`] entries with another. A lease takes one RPC to each replica, for each second in which the directory is used.

use crate::cache::contents::{Cursor, FileStat};
use crate::cache::table::{Cache, Need, Ticket};
use crate::lease::acquire::need;
use crate::object::handle::{OPEN_SALVAGE, Object, ShardRequest};
use crate::object::route::{Route, group_of};
use crate::object::split::{Akeys, Fetched};
use crate::runtime::context::Context;
use crate::tx::view::View;
use daos_common::{Der, IodKind, Key, Recx, Result, head};
use daos_wire::entries::{
    ENTRIES_MAX, Entry, INODE_AKEY, INODE_BYTES, NamedEntry, ObjEntriesReply, ObjEntriesRequest, Selection,
};
use daos_wire::lease::Mode;
use daos_wire::object::Summary;
use daos_wire::{Opcode, decode, encode};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

/// Tickets for a directory, and for the heads beside it.
#[derive(Clone, Copy)]
pub(crate) struct Tickets {
    pub(crate) directory: Ticket,
    heads: Option<Ticket>,
}

/// The cache, if it can answer for an object in a view.
#[inline]
pub(crate) fn cache_for<'a>(object: &'a Object, view: &View) -> Option<&'a Cache> {
    object.container.cache().filter(|_| matches!(view, View::Newest) && object.mode() & OPEN_SALVAGE == 0)
}

/// A directory, with the cache of its container's handle.
pub(crate) struct CachedDirectory<'a> {
    pub(crate) object: &'a Object,
    pub(crate) cache: &'a Cache,
}

impl<'a> CachedDirectory<'a> {
    /// The directory, if the cache can answer for it in a view.
    #[inline]
    pub(crate) fn of(object: &'a Object, view: &View) -> Option<CachedDirectory<'a>> {
        cache_for(object, view).map(|cache| CachedDirectory { object, cache })
    }

    /// Leases it, and the heads beside it in the same RPCs.
    pub(crate) async fn lease(&self, context: &Rc<Context>) -> Option<Tickets> {
        let CachedDirectory { object, cache } = *self;
        let directory =
            need(object, 0..object.groups()).filter(|_| object.oid.type_byte() == 0 && !object.is_erasure_coded())?;
        let family = head::family_beside(object.oid).filter(|_| object.container.has_heads());
        let heads = family.map(|oid| Need { oid, ..directory.clone() });
        object
            .container
            .acquire(context, cache, &[&directory].into_iter().chain(&heads).collect::<Vec<_>>(), Mode::Shared)
            .await;
        let (table, now) = (cache.lock(), context.runtime().now());
        Some(Tickets {
            directory: table.ticket(&directory, now)?,
            heads: heads.and_then(|need| table.ticket(&need, now)),
        })
    }

    /// An entry, from the cache or for it; `None`: it has to be fetched.
    pub(crate) async fn entry(&self, context: &Rc<Context>, name: &Key) -> Result<Option<Arc<Entry>>> {
        let CachedDirectory { object, cache } = *self;
        let look = || cache.lock().valid(object.oid, context.runtime().now())?.entry(name);
        if let found @ Some(_) = look() {
            return Ok(found);
        }
        let Some(tickets) = self.lease(context).await else { return Ok(None) };
        if let found @ Some(_) = look() {
            return Ok(found);
        }
        let ahead = cache.lock().valid(object.oid, context.runtime().now()).and_then(|contents| contents.note_miss());
        // What is damaged elsewhere in the directory is no concern of this name.
        if let Some(cursor) = ahead
            && self.read_ahead(context, tickets, cursor).await.is_ok()
            && let found @ Some(_) = look()
        {
            return Ok(found);
        }
        let reply = self.read_entries(context, object.route(name)?, Selection::Names(vec![name.clone()])).await?;
        let entry = reply.entries.first().and_then(|found| found.entry.clone());
        self.store_entries(context, tickets, reply.entries, None);
        Ok(entry.map(Arc::new))
    }

    /// Has the cache hold some entries, if it can: one RPC for [`ENTRIES_MAX`] of them.
    ///
    /// # Errors
    /// As [`Object::fetch`].
    pub(crate) async fn prefetch(&self, context: &Rc<Context>, mut names: Vec<Key>) -> Result<()> {
        let CachedDirectory { object, cache } = *self;
        let Some(tickets) = self.lease(context).await else { return Ok(()) };
        if let Some(contents) = cache.lock().valid(object.oid, context.runtime().now()) {
            names.retain(|name| contents.entry(name).is_none());
        }
        let (layout, mut by_group) = (object.layout()?, BTreeMap::<u32, Vec<Key>>::new());
        for name in names {
            by_group.entry(group_of(&layout, object.route(&name)?).0).or_default().push(name);
        }
        for (group, some) in
            by_group.iter().flat_map(|(group, all)| all.chunks(ENTRIES_MAX).map(move |some| (*group, some)))
        {
            let reply = self.read_entries(context, Route::Group(group), Selection::Names(some.to_vec())).await?;
            self.store_entries(context, tickets, reply.entries, None);
        }
        Ok(())
    }

    async fn read_ahead(&self, context: &Rc<Context>, tickets: Tickets, from: Cursor) -> Result<()> {
        let CachedDirectory { object, .. } = *self;
        let reply = self.read_entries(context, Route::Group(from.group), Selection::From(from.anchor.clone())).await?;
        let to = match reply.next {
            Some(anchor) => Some(Cursor { anchor, ..from }),
            None => Some(Cursor { group: from.group + 1, anchor: Key::default() })
                .filter(|next| next.group < object.groups()),
        };
        self.store_entries(context, tickets, reply.entries, Some((&from, to)));
        Ok(())
    }

    async fn read_entries(&self, context: &Rc<Context>, route: Route, selection: Selection) -> Result<ObjEntriesReply> {
        let CachedDirectory { object, .. } = *self;
        let body = |header| encode(&ObjEntriesRequest { header, selection: selection.clone() });
        let reply = object.call_shard(context, ShardRequest::new(route, Opcode::ObjEntries, 0, 0), body).await?;
        let reply: ObjEntriesReply = decode(reply.message.body())?;
        match &selection {
            Selection::Names(names) if !names.iter().eq(reply.entries.iter().map(|found| &found.name)) => {
                Err(Der::PROTO.err(format!("object {}: other entries were answered than asked for", object.oid)))
            }
            _ => Ok(reply),
        }
    }

    /// Stores entries, which may be all of those between two cursors.
    fn store_entries(
        &self,
        context: &Context,
        tickets: Tickets,
        entries: Vec<NamedEntry>,
        scanned: Option<(&Cursor, Option<Cursor>)>,
    ) {
        let CachedDirectory { object, cache } = *self;
        let (mut table, now, version) = (cache.lock(), context.runtime().now(), object.container.pool.map_version());
        if let Some(ticket) = tickets.heads.filter(|_| object.container.times_class == 0) {
            table.store(ticket, now, |contents| {
                for NamedEntry { entry, head, .. } in &entries {
                    match (entry.as_ref().and_then(|entry| head::named_by(entry.value(INODE_AKEY)?)), head) {
                        (Some(file), Summary::Found(end)) => {
                            let size = end.recx.map_or(0, |last| last.idx.saturating_add(last.nr));
                            contents.put_file(
                                file,
                                FileStat { size, max_epoch: end.max_epoch, stored: end.records, chunk_cells: None },
                            );
                        }
                        (Some(file), other) => object.container.file_hints.note_summary(file, other, version),
                        _ => {}
                    }
                }
            });
        }
        table.store(tickets.directory, now, |contents| {
            entries.into_iter().for_each(|found| contents.put_entry(found.name, found.entry.map(Arc::new)));
            scanned.into_iter().for_each(|(from, to)| contents.advance(from, to));
        });
    }

    /// Answers a fetch of an inode and some single values from the cache; `None`: it has to be sent.
    pub(crate) async fn fetch(&self, context: &Rc<Context>, name: &Key, akeys: &Akeys) -> Result<Option<Vec<Fetched>>> {
        let inode = Recx { idx: 0, nr: INODE_BYTES as u64 };
        let [first, others @ ..] = &akeys.iods[..] else { return Ok(None) };
        if (&*first.akey, first.kind, first.size, &first.recxs[..], akeys.rooms[0])
            != (INODE_AKEY, IodKind::Array, 1, &[inode][..], inode.nr)
            || others.iter().any(|iod| iod.kind != IodKind::Single || *iod.akey == *INODE_AKEY)
        {
            return Ok(None);
        }
        let Some(entry) = self.entry(context, name).await? else { return Ok(None) };
        // A value that doesn't fit is left to the engine, for its error.
        let value_of = |(iod, room): (&daos_common::Iod, &u64)| {
            entry.value(&iod.akey).filter(|value| *room == 0 || value.len() as u64 <= *room)
        };
        let Some(values) = akeys.iods.iter().zip(&akeys.rooms).map(value_of).collect::<Option<Vec<_>>>() else {
            return Ok(None);
        };
        let (mut at, mut fetched) = (0, Vec::with_capacity(values.len()));
        for (index, (value, room)) in values.into_iter().zip(&akeys.rooms).enumerate() {
            let (len, is_inode) = (value.len() as u64, index == 0 && !value.is_empty());
            akeys.data.write_at(at, &value[..len.min(*room) as usize]);
            at += room;
            let (size, present) = if is_inode { (1, vec![inode]) } else { (len, Vec::new()) };
            fetched.push(Fetched { size, covered_bytes: len.min(*room), present, summary: Summary::Untold });
        }
        Ok(Some(fetched))
    }
}
