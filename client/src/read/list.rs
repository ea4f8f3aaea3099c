//! Enumeration of dkeys, akeys and extents.

use super::columns::{self, GroupQuery};
use super::entries::CachedDirectory;
use super::fan_out::FanOut;
use super::framed::FramedRead;
use super::readahead::list_group;
use crate::object::anchor::Anchor;
use crate::object::file::File;
use crate::object::handle::{Object, ShardRequest, Whom};
use crate::object::route::Route;
use crate::runtime::context::Context;
use crate::tx::view::View;
use daos_common::{Der, Epoch, IodKind, Keys, Result};
use daos_wire::object::{
    ListKind, Listed, ListedRecx, ObjKeyAnchorReply, ObjKeyAnchorRequest, ObjListReply, ObjListRequest,
};
use daos_wire::tx::ReadScope;
use daos_wire::{Opcode, decode, encode};
use std::rc::Rc;

/// Keys found by a listing.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum KeyList {
    /// These; may be none although more follow.
    Keys(Keys),
    /// The next key has this many bytes, more than the room.
    TooBig(u64),
}

/// Extents or single values found by a listing.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct RecxList {
    /// In order of index.
    pub recxs: Vec<ListedRecx>,
}

/// What one request of a listing asks for.
struct Page<'a> {
    what: ListKind,
    dkey: Vec<u8>,
    anchor: &'a Anchor,
    limit: u32,
    room_bytes: u64,
}

impl Object {
    /// Lists dkeys from `anchor` on, which it moves: at most `limit` keys of at most `room_bytes` in all.
    ///
    /// # Errors
    /// `INVAL`: the anchor is not from here; `UNREACH`; `TIMEDOUT`; in a transaction also as
    /// `Transaction::begin_read`, and `TX_RESTART`.
    pub async fn list_dkeys(
        &self,
        context: &Rc<Context>,
        view: impl Into<View>,
        anchor: &mut Anchor,
        limit: u32,
        room_bytes: u64,
    ) -> Result<KeyList> {
        let view = view.into();
        let groups = self.groups();
        if anchor.group >= groups {
            return Err(Der::INVAL.err(format!("object {}: the anchor is of another object", self.oid())));
        }
        if let Some(file) = File::of(self) {
            return Box::pin(file.list_dkeys(context, &view, anchor, limit, room_bytes)).await;
        }
        let (mut keys, mut room) = (Keys::default(), room_bytes);
        let (mut fan_out, start) = (FanOut::new(groups), Anchor::default());
        while !anchor.eof && (keys.len() as u32) < limit {
            let left = limit - keys.len() as u32;
            let ask =
                |group| self.list(context, &view, Route::Group(group), ListKind::Dkeys, Vec::new(), &start, left, room);
            let fits = |found: &Keys| found.len() as u32 <= left && found.bytes().len() as u64 <= room;
            let reply = match fan_out.answer(anchor, (keys.len(), left as usize), ask).await? {
                Some(reply) if matches!(&reply.entries, Listed::Keys(found) if fits(found)) => reply,
                _ => list_group(self, context, &view, anchor, left, room).await?,
            };
            if reply.key_bytes_needed > 0 {
                return Ok(match keys.is_empty() {
                    true => KeyList::TooBig(reply.key_bytes_needed),
                    false => KeyList::Keys(keys),
                });
            }
            let Listed::Keys(found) = reply.entries else { return Err(self.malformed()) };
            let more_here = !reply.eof;
            room = room.saturating_sub(found.bytes().len() as u64);
            keys.append(found);
            if more_here {
                anchor.position = reply.anchor;
                break;
            }
            anchor.position.clear();
            match anchor.one_group || anchor.group + 1 == groups {
                true => anchor.eof = true,
                false => anchor.group += 1,
            }
        }
        Ok(KeyList::Keys(keys))
    }

    /// Lists akeys of a dkey as [`Object::list_dkeys`] lists dkeys.
    ///
    /// # Errors
    /// As [`Object::list_dkeys`].
    pub async fn list_akeys(
        &self,
        context: &Rc<Context>,
        view: impl Into<View>,
        dkey: Vec<u8>,
        anchor: &mut Anchor,
        limit: u32,
        room_bytes: u64,
    ) -> Result<KeyList> {
        if anchor.eof {
            return Ok(KeyList::Keys(Keys::default()));
        }
        let (route, view) = (self.route(&dkey)?, view.into());
        if let Some(directory) = CachedDirectory::of(self, &view).filter(|_| anchor.position.is_empty())
            && let Some(entry) = Box::pin(directory.entry(context, &dkey[..].into())).await?
            && entry.akeys.len() <= limit as usize
            && entry.akeys.iter().map(|(akey, _)| akey.len() as u64).sum::<u64>() <= room_bytes
        {
            let mut akeys = Keys::default();
            entry.akeys.iter().for_each(|(akey, _)| akeys.push(akey));
            anchor.eof = true;
            return Ok(KeyList::Keys(akeys));
        }
        let reply = self.list(context, &view, route, ListKind::Akeys, dkey, anchor, limit, room_bytes).await?;
        if reply.key_bytes_needed > 0 {
            return Ok(KeyList::TooBig(reply.key_bytes_needed));
        }
        let Listed::Keys(keys) = reply.entries else { return Err(self.malformed()) };
        anchor.eof = reply.eof;
        anchor.position = reply.anchor;
        Ok(KeyList::Keys(keys))
    }

    /// Lists extents of an akey, or its single value, as [`Object::list_dkeys`] lists dkeys.
    ///
    /// # Errors
    /// As [`Object::list_dkeys`].
    #[allow(clippy::too_many_arguments)]
    pub async fn list_recxs(
        &self,
        context: &Rc<Context>,
        view: impl Into<View>,
        dkey: Vec<u8>,
        akey: Vec<u8>,
        kind: Option<IodKind>,
        descending: bool,
        anchor: &mut Anchor,
        limit: u32,
    ) -> Result<RecxList> {
        if anchor.eof {
            return Ok(RecxList::default());
        }
        let view = &view.into();
        let recxs = match self.container.is_framed {
            true => {
                let read = FramedRead { object: self, context, view, flags: 0, dkey: &dkey };
                Box::pin(read.list(&akey, kind, descending, anchor, limit)).await?
            }
            false => {
                self.list_stored(context, view, dkey, ListKind::Recxs { akey, kind, descending }, anchor, limit)
                    .await?
                    .0
            }
        };
        Ok(RecxList { recxs })
    }

    /// Lists extents as they are stored, and tells the epoch that it read.
    pub(crate) async fn list_stored(
        &self,
        context: &Rc<Context>,
        view: &View,
        dkey: Vec<u8>,
        what: ListKind,
        anchor: &mut Anchor,
        limit: u32,
    ) -> Result<(Vec<ListedRecx>, Epoch)> {
        let reply = self.list(context, view, self.route(&dkey)?, what, dkey, anchor, limit, u64::MAX).await?;
        let Listed::Recxs(recxs) = reply.entries else { return Err(self.malformed()) };
        (anchor.eof, anchor.position) = (reply.eof, reply.anchor);
        Ok((recxs, reply.epoch))
    }

    /// The anchor at which a listing of dkeys (without `akey`), or of the akeys of `dkey`, begins at that key, or at the
    /// one behind it once the key is gone; at its end when there is nothing to list.
    ///
    /// # Errors
    /// `INVAL`: an empty or wrongly sized key; `UNREACH`; `TIMEDOUT`.
    pub async fn key_anchor(&self, context: &Rc<Context>, dkey: Vec<u8>, akey: Option<Vec<u8>>) -> Result<Anchor> {
        let route = self.route(&dkey)?;
        let group = match (&akey, route) {
            (None, Route::Dkey(hash)) => self.layout()?.group_of(hash),
            _ => 0,
        };
        let request = ShardRequest::new(route, Opcode::ObjKeyAnchor, 0, 0);
        let encode = |header| encode(&ObjKeyAnchorRequest { header, dkey: dkey.clone(), akey: akey.clone() });
        let part = match File::for_dkey(self, &dkey) {
            Some(file) => file.find_part(context, &View::Newest).await?,
            None => self,
        };
        let reply = part.call_shard(context, request, encode).await?;
        let reply: ObjKeyAnchorReply = decode(reply.message.body())?;
        let (position, eof) = match reply.anchor {
            Some(position) if position.len() <= Anchor::POSITION_MAX_BYTES => (position, false),
            Some(_) => return Err(self.malformed()),
            // Nothing in this group, but groups behind it may have dkeys.
            None if akey.is_none() && group + 1 < self.groups() => {
                return Ok(Anchor { group: group + 1, ..Anchor::default() });
            }
            None => (Vec::new(), true),
        };
        Ok(Anchor { group, one_group: false, position, eof })
    }

    #[allow(clippy::too_many_arguments)]
    pub(crate) async fn list(
        &self,
        context: &Rc<Context>,
        view: &View,
        route: Route,
        what: ListKind,
        dkey: Vec<u8>,
        anchor: &Anchor,
        limit: u32,
        room_bytes: u64,
    ) -> Result<ObjListReply> {
        let page = &Page { what, dkey, anchor, limit, room_bytes };
        match File::for_dkey(self, &page.dkey).filter(|_| !matches!(route, Route::Shard(_))) {
            Some(file) => {
                Box::pin(file.read(context, view, async |part| part.list_page(context, view, route, page).await)).await
            }
            None => self.list_page(context, view, route, page).await,
        }
    }

    async fn list_page(
        &self,
        context: &Rc<Context>,
        view: &View,
        route: Route,
        page: &Page<'_>,
    ) -> Result<ObjListReply> {
        let ask = async |view: &View, whom| self.list_shard(context, view, route, whom, page).await;
        let (ListKind::Recxs { descending, .. }, Some(codec)) = (&page.what, self.codec()) else {
            return ask(view, Whom::anyone(route)).await;
        };
        let answers = Box::pin(GroupQuery { object: self, context, view, route }.ask(ask)).await?;
        Ok(answers.merge(|all| columns::merge_extents(all, codec.stripes(), *descending, page.limit as usize)))
    }

    async fn list_shard(
        &self,
        context: &Rc<Context>,
        view: &View,
        route: Route,
        whom: Whom,
        page: &Page<'_>,
    ) -> Result<ObjListReply> {
        let &Page { ref what, ref dkey, anchor, limit, room_bytes } = page;
        let scope = match what {
            ListKind::Akeys => ReadScope::Dkey(dkey.clone()),
            ListKind::Recxs { akey, .. } => {
                ReadScope::Akey { dkey: dkey.clone(), akey: akey.clone(), recxs: Vec::new() }
            }
            _ => ReadScope::Object,
        };
        let mut reading = view.begin_first_read(self, route, [scope])?;
        let reply = loop {
            let request = whom.request(Opcode::ObjList, reading.flags, reading.epoch);
            let encode = |header| {
                let (what, dkey, anchor) = (what.clone(), dkey.clone(), anchor.position.clone());
                encode(&ObjListRequest { header, what, dkey, anchor, limit, room_bytes })
            };
            let answer = self.call_shard(context, request, encode).await;
            let answer = answer.and_then(|reply| decode::<ObjListReply>(reply.message.body()));
            match reading.settle(context, self, route, answer.as_ref().map(|reply| reply.epoch)).await? {
                Some(again) => reading = again,
                None => break reading.end(answer)?,
            }
        };
        if reply.anchor.len() > Anchor::POSITION_MAX_BYTES {
            return Err(self.malformed());
        }
        Ok(reply)
    }

    pub(crate) fn malformed(&self) -> daos_common::Error {
        Der::PROTO.err(format!("object {}: a listing was answered with something else", self.oid()))
    }
}
