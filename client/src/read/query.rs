//! Key queries: the largest or smallest dkey, akey or extent of an object, over all its groups.

use super::columns::{self, GroupQuery};
use super::fan_out::CONCURRENT_SHARDS;
use super::framed::FramedRead;
use super::list::KeyList;
use crate::object::anchor::Anchor;
use crate::object::file::File;
use crate::object::handle::{OPEN_NEVER_PUNCHED, Object, Whom};
use crate::object::route::{Route, group_of};
use crate::runtime::context::Context;
use crate::tx::transaction::RESTARTS_MAX;
use crate::tx::view::View;
use daos_common::flags;
use daos_common::head::FIRST_DKEY;
use daos_common::ids::KeyOrder;
use daos_common::reach::{REACH_DKEY, Reach};
use daos_common::{Der, Error, Recx, Result};
use daos_wire::object::{ObjQueryKeyReply, ObjQueryKeyRequest, ObjQueryShardReply};
use daos_wire::tx::ReadScope;
use daos_wire::{Opcode, decode, encode};
use futures_util::{StreamExt, TryStreamExt};
use smallvec::SmallVec;
use std::cell::Cell;
use std::rc::Rc;
use std::sync::atomic::Ordering;

/// Ask for the largest (`DAOS_GET_MAX`).
pub const GET_MAX: u64 = 1 << 0;
/// Ask for the smallest (`DAOS_GET_MIN`).
pub const GET_MIN: u64 = 1 << 1;
/// Ask for the dkey (`DAOS_GET_DKEY`).
pub const GET_DKEY: u64 = 1 << 2;
/// Ask for the akey (`DAOS_GET_AKEY`).
pub const GET_AKEY: u64 = 1 << 3;
/// Ask for the record extent (`DAOS_GET_RECX`).
pub const GET_RECX: u64 = 1 << 4;

/// A key query as each shard gets it.
#[derive(Clone, Copy)]
struct Ask<'a> {
    what: u64,
    dkey: &'a [u8],
    akey: &'a [u8],
    count: bool,
    /// Set when a shard says that it was cut.
    is_cut: &'a Cell<bool>,
}

/// Drops the answers that groups of a file gave before a punch that another group has seen: half of a removed file would look like a
/// shorter one. Files are punched by transactions, so the epoch is the same in all groups.
pub(crate) fn drop_answers_before_punch(replies: &mut SmallVec<[ObjQueryKeyReply; 4]>) {
    let punched_at = replies.iter().map(|reply| reply.punched_at).max().unwrap_or(0);
    replies.retain(|reply| reply.max_epoch >= punched_at);
}

/// The answer for an object by those of its groups.
pub(crate) fn merged(replies: SmallVec<[ObjQueryKeyReply; 4]>, what: u64) -> ObjQueryKeyReply {
    let newest = |of: fn(&ObjQueryKeyReply) -> u64| replies.iter().map(of).max().unwrap_or(0);
    let (max_epoch, punched_at) = (newest(|reply| reply.max_epoch), newest(|reply| reply.punched_at));
    let keys_age = max_epoch - newest(|reply| reply.max_epoch.saturating_sub(reply.keys_age));
    let (mut best, mut records) = (ObjQueryKeyReply::default(), 0u64);
    for reply in replies {
        records = records.saturating_add(reply.records);
        if is_better(&reply, &best, what) {
            best = reply;
        }
    }
    ObjQueryKeyReply { max_epoch, records, keys_age, punched_at, ..best }
}

/// Whether a shard's answer beats the best so far: by dkey, then akey, then extent.
pub(crate) fn is_better(reply: &ObjQueryKeyReply, best: &ObjQueryKeyReply, what: u64) -> bool {
    let integer = |key: &Option<Vec<u8>>| -> Option<u64> {
        key.as_deref().and_then(|key| key.try_into().ok()).map(u64::from_le_bytes)
    };
    let end = |recx: &Option<Recx>| recx.map(|recx| recx.idx);
    let rank = |reply: &ObjQueryKeyReply| {
        let dkey = if what & GET_DKEY != 0 { integer(&reply.dkey) } else { None };
        let akey = if what & GET_AKEY != 0 { integer(&reply.akey) } else { None };
        (dkey, akey, end(&reply.recx))
    };
    let found = |reply: &ObjQueryKeyReply| rank(reply) != (None, None, None);
    match (found(reply), found(best)) {
        (false, _) => false,
        (true, false) => true,
        (true, true) if what & GET_MAX != 0 => rank(reply) > rank(best),
        (true, true) => rank(reply) < rank(best),
    }
}

impl Object {
    pub(crate) async fn is_empty(&self, context: &Rc<Context>, view: &View) -> Result<bool> {
        let mut anchor = Anchor::default();
        while !anchor.eof {
            match self.list_dkeys(context, view, &mut anchor, 1, 1).await? {
                KeyList::Keys(keys) if keys.is_empty() => {}
                _ => return Ok(false),
            }
        }
        Ok(true)
    }

    /// Finds the largest or smallest dkey, akey or record (`what`: `GET_*` bits; 0 asks for the newest epoch only).
    /// Without `GET_DKEY` the dkey is given, without `GET_AKEY` the akey; what is given besides makes no difference.
    ///
    /// # Errors
    /// `INVAL`: keys that are not integers are asked for, or the bits make no sense; `UNREACH`; `TIMEDOUT`.
    pub async fn query_key(
        &self,
        context: &Rc<Context>,
        view: impl Into<View>,
        what: u64,
        dkey: Vec<u8>,
        akey: Vec<u8>,
    ) -> Result<ObjQueryKeyReply> {
        let dkey = if what & GET_DKEY == 0 { dkey } else { Vec::new() };
        self.query(context, &view.into(), what, dkey, akey, false).await
    }

    /// The least dkey at or above `dkey` in which the array `akey` has records, with the first of them.
    ///
    /// # Errors
    /// As [`Object::query_key`].
    pub async fn query_from(
        &self,
        context: &Rc<Context>,
        view: impl Into<View>,
        dkey: Vec<u8>,
        akey: Vec<u8>,
    ) -> Result<ObjQueryKeyReply> {
        self.query(context, &view.into(), GET_MIN | GET_DKEY | GET_RECX, dkey, akey, false).await
    }

    /// As [`Object::query_key`], and counts the records that the array `akey` holds over all dkeys: in the same messages.
    ///
    /// # Errors
    /// As [`Object::query_key`].
    pub async fn query_and_count(
        &self,
        context: &Rc<Context>,
        view: impl Into<View>,
        what: u64,
        akey: Vec<u8>,
    ) -> Result<ObjQueryKeyReply> {
        self.query(context, &view.into(), what, Vec::new(), akey, true).await
    }

    async fn query(
        &self,
        context: &Rc<Context>,
        view: &View,
        what: u64,
        dkey: Vec<u8>,
        akey: Vec<u8>,
        count: bool,
    ) -> Result<ObjQueryKeyReply> {
        self.check_query(what)?;
        let ask = Ask { what, dkey: &dkey, akey: &akey, count, is_cut: &Cell::new(false) };
        if let Some(file) =
            if what & GET_DKEY != 0 || dkey.is_empty() { File::of(self) } else { File::for_dkey(self, &dkey) }
        {
            return Box::pin(file.read(context, view, async |part| part.query_stored(context, view, ask).await)).await;
        }
        match self.container.is_framed && what & GET_RECX != 0 {
            true => Box::pin(self.query_framed(context, view, ask)).await,
            false => self.query_stored(context, view, ask).await,
        }
    }

    /// The stored extent tells the block, and its frame the record. The count is of stored records.
    async fn query_framed(&self, context: &Rc<Context>, view: &View, ask: Ask<'_>) -> Result<ObjQueryKeyReply> {
        for _ in 0..RESTARTS_MAX {
            let reply = self.query_stored(context, view, ask).await?;
            let Some(stored) = reply.recx else { return Ok(reply) };
            let (dkey, akey) = (reply.dkey.as_deref().unwrap_or(ask.dkey), reply.akey.as_deref().unwrap_or(ask.akey));
            let read = FramedRead { object: self, context, view, flags: 0, dkey };
            if let recx @ Some(_) = read.extent_at(akey, stored, ask.what & GET_MAX != 0).await? {
                return Ok(ObjQueryKeyReply { recx, ..reply });
            }
        }
        Err(Der::TX_BUSY.err(format!("object {}: others punch its last extent all the time", self.oid())))
    }

    /// A transaction may remove an array's end in one group and store the new end in another. Answers from before and after it would
    /// have neither, so the groups are then asked again, at the newest epoch that they have told.
    async fn query_stored(&self, context: &Rc<Context>, view: &View, ask: Ask<'_>) -> Result<ObjQueryKeyReply> {
        let found = self.query_groups(context, view, ask).await?;
        // With the reach of its home, only one group was asked.
        if !ask.is_cut.take() || !matches!(view, View::Newest) || self.known_reach() == Reach::Home {
            return Ok(found);
        }
        match Box::pin(self.query_groups(context, &View::At(found.max_epoch), ask)).await {
            // That epoch is no longer kept, so the transaction is long past.
            Err(error) if error.code() == Der::TX_RESTART => Box::pin(self.query_groups(context, view, ask)).await,
            exact => exact.map(|ObjQueryKeyReply { dkey, recx, records, .. }| ObjQueryKeyReply {
                dkey,
                recx,
                records,
                ..found
            }),
        }
    }

    async fn query_groups(&self, context: &Rc<Context>, view: &View, ask: Ask<'_>) -> Result<ObjQueryKeyReply> {
        let Ask { what, dkey, .. } = ask;
        let (has_dkey, groups) = (what & GET_DKEY == 0 && !dkey.is_empty(), self.groups());
        if has_dkey || groups == 1 {
            let route = if has_dkey { self.route(dkey)? } else { Route::Group(0) };
            return self.query_group(context, view, route, ask).await;
        }
        let (mut found, mut asked) = (SmallVec::<[_; 4]>::new(), None::<Reach>);
        while let Some(reach) = Some(self.known_reach()).filter(|reach| Some(*reach) > asked) {
            let new = reach
                .groups(groups)
                .into_iter()
                .filter(|group| asked.is_none_or(|asked| !asked.covers(*group, groups)));
            let queries =
                new.map(async |group| (group, self.query_group(context, view, Route::Group(group), ask).await));
            let mut replies = futures_util::stream::iter(queries).buffer_unordered(CONCURRENT_SHARDS);
            while let Some((group, reply)) = replies.next().await {
                let reply = match reply {
                    Err(error) if self.may_be_removed(view, &error) => {
                        return Box::pin(self.query_removed(context, view, ask)).await;
                    }
                    reply => reply?,
                };
                if group == Reach::home(groups) {
                    self.note_reach(reply.reach);
                }
                found.push(reply);
            }
            drop(replies);
            asked = Some(reach);
        }
        if self.mode() & OPEN_NEVER_PUNCHED != 0 {
            drop_answers_before_punch(&mut found);
        }
        Ok(merged(found, what))
    }

    /// Whether a refusal may be that of a group which a removed file has never reached, and which therefore doesn't keep it.
    pub(crate) fn may_be_removed(&self, view: &View, error: &Error) -> bool {
        let is_past = match view {
            View::Newest => false,
            View::At(_) => true,
            View::In(transaction) => transaction.fixed.is_some(),
        };
        error.code() == Der::TX_RESTART && is_past && self.knows_reach()
    }

    /// Whether home says that nothing was ever written to the group of a dkey.
    pub(crate) async fn is_beyond_reach(&self, context: &Rc<Context>, view: &View, dkey: &[u8]) -> Result<bool> {
        let home = self.query_key(context, view, 0, FIRST_DKEY.into(), Vec::new()).await?;
        let (group, _) = group_of(&*self.layout()?, self.route(dkey)?);
        // A home without any record of the file says nothing.
        let reach = home.reach.filter(|reach| home.max_epoch != 0 || *reach != Reach::Home);
        Ok(!self.reach_by(reach).covers(group, self.groups()))
    }

    /// Asks only the groups that home names. Of a removed file only those are kept, and the cached reach may be wider.
    async fn query_removed(&self, context: &Rc<Context>, view: &View, ask: Ask<'_>) -> Result<ObjQueryKeyReply> {
        let query = |group| self.query_group(context, view, Route::Group(group), ask);
        let reach = self.reach_by(query(Reach::home(self.groups())).await?.reach);
        let replies =
            futures_util::stream::iter(reach.groups(self.groups())).map(query).buffer_unordered(CONCURRENT_SHARDS);
        Ok(merged(replies.try_collect().await?, ask.what))
    }

    /// How far it reaches. It has no head.
    ///
    /// # Errors
    /// As [`Object::query_key`].
    pub(crate) async fn ask_reach(&self, context: &Rc<Context>, view: &View) -> Result<Reach> {
        if self.known_reach() != Reach::All && self.groups() > 1 {
            let (home, ask) = (
                Route::Group(Reach::home(self.groups())),
                Ask { what: 0, dkey: &[], akey: &[], count: false, is_cut: &Cell::new(false) },
            );
            self.note_reach(self.query_group(context, view, home, ask).await?.reach);
        }
        Ok(self.known_reach())
    }

    async fn query_group(
        &self,
        context: &Rc<Context>,
        view: &View,
        route: Route,
        ask: Ask<'_>,
    ) -> Result<ObjQueryKeyReply> {
        let query = GroupQuery { object: self, context, view, route };
        let answers = query.ask(async |view, whom| self.query_shard(context, view, route, whom, ask).await);
        Ok(answers.await?.merge(|all| columns::merge_queries(all, ask.what & GET_MAX != 0)))
    }

    async fn query_shard(
        &self,
        context: &Rc<Context>,
        view: &View,
        route: Route,
        whom: Whom,
        Ask { what, dkey, akey, count, is_cut }: Ask<'_>,
    ) -> Result<ObjQueryKeyReply> {
        let scope = match what & (GET_DKEY | GET_AKEY | GET_RECX) {
            GET_RECX => ReadScope::Akey { dkey: dkey.to_vec(), akey: akey.to_vec(), recxs: Vec::new() },
            bits if bits != 0 && bits & GET_DKEY == 0 => ReadScope::Dkey(dkey.to_vec()),
            _ => ReadScope::Object,
        };
        let reads_reach = matches!((view, &scope), (View::In(_), ReadScope::Object))
            && self.known_reach() != Reach::All
            && self.groups() > 1;
        let scopes = [scope].into_iter().chain(reads_reach.then(|| ReadScope::Dkey(REACH_DKEY.into())));
        let reading = view.begin_read(context, self, route, scopes).await?;
        let is_column =
            matches!(whom.route, Route::Shard(shard) if shard % self.group_size() < self.current_layout().needed);
        let request =
            whom.request(Opcode::ObjQueryKey, reading.flags | if is_column { flags::HERE } else { 0 }, reading.epoch);
        let encode =
            |header| encode(&ObjQueryKeyRequest { header, what, dkey: dkey.to_vec(), akey: akey.to_vec(), count });
        let reply: ObjQueryShardReply =
            decode(reading.end(self.call_shard(context, request, encode).await)?.message.body())?;
        is_cut.set(is_cut.get() || reply.is_cut);
        Ok(reply.found)
    }

    fn check_query(&self, what: u64) -> Result<()> {
        let (wanted, direction) = (what & (GET_DKEY | GET_AKEY | GET_RECX), what & (GET_MIN | GET_MAX));
        if what == 0 {
            return Ok(());
        }
        let integer = (what & GET_DKEY == 0 || self.oid().dkey_order() == KeyOrder::Integer)
            && (what & GET_AKEY == 0 || self.oid().akey_order() == KeyOrder::Integer);
        if wanted == 0 || direction.count_ones() != 1 || !integer {
            return Err(Der::INVAL.err(format!("object {}: key query {what:#x} makes no sense on it", self.oid())));
        }
        Ok(())
    }
}

impl Object {
    /// That an object whose class is below the container's redundancy factor isn't a new one.
    ///
    /// # Errors
    /// `INVAL`: it is; as [`Object::query_key`].
    pub(crate) async fn check_exists(&self, context: &Rc<Context>) -> Result<()> {
        if self.query_key(context, View::Newest, 0, Vec::new(), Vec::new()).await?.max_epoch == 0 {
            self.container.check_factor(self.oid)?;
        }
        self.must_exist.store(false, Ordering::Relaxed);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reply(dkey: Option<u64>, idx: Option<u64>) -> ObjQueryKeyReply {
        let dkey = dkey.map(|dkey| dkey.to_le_bytes().to_vec());
        ObjQueryKeyReply { dkey, recx: idx.map(|idx| Recx { idx, nr: 1 }), ..ObjQueryKeyReply::default() }
    }

    /// Aim: shards without an answer never win; the largest and the smallest dkey do, as numbers and not as bytes.
    #[test]
    fn best_shard_wins() {
        let (none, small, large) = (reply(None, None), reply(Some(255), Some(9)), reply(Some(256), Some(1)));
        let (max, min) = (GET_MAX | GET_DKEY | GET_RECX, GET_MIN | GET_DKEY | GET_RECX);
        assert!(is_better(&large, &small, max) && !is_better(&small, &large, max));
        assert!(is_better(&small, &large, min) && !is_better(&large, &small, min));
        assert!(!is_better(&none, &small, min) && is_better(&small, &none, min));
    }

    /// Aim: a group's answer from before a punch of the object doesn't count, and the newest change of keys is that of any group.
    #[test]
    fn answers_around_a_punch() {
        let before = ObjQueryKeyReply { max_epoch: 5, records: 9, ..reply(Some(1), Some(8)) };
        let punched = ObjQueryKeyReply { max_epoch: 7, punched_at: 7, ..reply(None, None) };
        let what = GET_MAX | GET_DKEY | GET_RECX;
        let mut replies = [before.clone(), punched.clone()].into_iter().collect();
        drop_answers_before_punch(&mut replies);
        assert_eq!(merged(replies, what), punched);
        let updated = ObjQueryKeyReply { max_epoch: 20, keys_age: 18, ..reply(None, None) };
        let both = merged([before, updated].into_iter().collect(), what);
        assert_eq!((both.max_epoch, both.keys_age, both.records), (20, 15, 9));
    }
}
