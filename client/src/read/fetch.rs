//! Fetches of one dkey's akeys.
//!
//! Data of at most [`INLINE_MAX_BYTES`] travels in the reply; the target pushes more by RMA into the caller's memory, or into one copy when
//! that is in many small parts. Checksums are verified before the caller gets the data.
//!
//! Cost: one RPC, a memory registration for RMA, and the allocations of the encoded request. An operation's future is moved a few times
//! before it runs, so rare paths are boxed to keep it small.

use super::columns::{self, GroupQuery};
use super::ec::EcFetch;
use super::entries::CachedDirectory;
use super::framed::FramedRead;
use super::split::SplitFetch;
use crate::object::file::File;
use crate::object::flags::check_fetch_flags;
use crate::object::handle::{Object, ShardRequest, Whom};
use crate::object::route::Route;
use crate::object::split::{Akeys, Fetched, REQUEST};
use crate::runtime::context::Context;
use crate::runtime::memory::UserMemory;
use crate::runtime::metrics;
use crate::tx::transaction::Reading;
use crate::tx::view::View;
use daos_common::checksum::{Covered, Kind, Verifier};
use daos_common::{Der, Epoch, Iod, IodKind, Iods, Key, Recx, Result, flags};
use daos_fabric::{Access, Reply};
use daos_metrics::InProgress;
use daos_wire::object::Summary;
use daos_wire::object::{DataPath, FetchedIod, ObjFetchOf, ObjFetchReply, ObjHeader};
use daos_wire::tx::ReadScope;
use daos_wire::{INLINE_MAX_BYTES, Opcode, decode, encode};
use smallvec::smallvec;
use std::cell::RefCell;
use std::rc::Rc;

/// How often data that came damaged is sent again.
pub(crate) const DAMAGED_MAX: u32 = 3;

impl Object {
    /// Counts an operation of the program, if its operations are counted.
    pub(crate) fn counted<'a>(
        &self,
        context: &'a Context,
        operation: metrics::Operation,
        akeys: &Akeys,
    ) -> Option<InProgress<'a>> {
        Some(context.system().metrics()?.begin(operation, self.container().pool.uuid, akeys.data.len()))
    }

    /// # Errors
    /// `NONEXIST`; as [`Object::fetch`].
    pub(crate) async fn dkey_exists(&self, context: &Rc<Context>, view: &View, dkey: &[u8]) -> Result<()> {
        let probe = Iod { akey: vec![0; 8].into(), kind: IodKind::Single, size: 0, recxs: Vec::new(), flags: 0 };
        self.fetch(context, view, flags::COND_DKEY_FETCH, dkey.into(), smallvec![probe], &[]).await.map(drop)
    }

    /// # Errors
    /// `NONEXIST`; as [`Object::fetch`].
    pub(crate) async fn akey_exists(&self, context: &Rc<Context>, view: &View, dkey: &[u8], akey: &[u8]) -> Result<()> {
        let probe = Iod { akey: akey.into(), kind: IodKind::Single, size: 0, recxs: Vec::new(), flags: 0 };
        self.fetch(context, view, flags::COND_AKEY_FETCH, dkey.into(), smallvec![probe], &[]).await.map(drop)
    }

    /// Reads akeys of one dkey into `memory`; an iod without memory is asked for its size only. Holes leave the memory as
    /// it is.
    ///
    /// # Errors
    /// `INVAL`: as for an update; `REC2BIG`: a single value is longer than its memory; `NONEXIST`: a condition;
    /// `UNREACH`; `TIMEDOUT`; in a transaction also as `Transaction::begin_read`, and `TX_RESTART`.
    pub async fn fetch(
        &self,
        context: &Rc<Context>,
        view: impl Into<View>,
        flags: u64,
        dkey: Key,
        iods: Iods,
        memory: &[UserMemory],
    ) -> Result<Vec<Fetched>> {
        check_fetch_flags(flags)?;
        let view = view.into();
        if let Some(file) = File::for_dkey(self, &dkey) {
            let fetch = async |part: &Object| {
                Box::pin(part.fetch(context, &view, flags, dkey.clone(), iods.clone(), memory)).await
            };
            return Box::pin(file.read(context, &view, fetch)).await;
        }
        let mut akeys = Akeys::new(iods, memory, room_of)?;
        if let Some(directory) = CachedDirectory::of(self, &view).filter(|_| flags == 0)
            && let Some(fetched) = Box::pin(directory.fetch(context, &dkey, &akeys)).await?
        {
            return Ok(fetched);
        }
        let _counted = self.counted(context, metrics::Operation::Fetch, &akeys);
        if self.container.is_framed {
            let read = FramedRead { object: self, context, view: &view, flags, dkey: &dkey };
            return Box::pin(read.fetch(&akeys)).await;
        }
        if REQUEST.hold(&akeys) {
            return Ok(self.send_fetch(context, &view, flags, &dkey, &akeys).await?.0);
        }
        if akeys.lacks_sizes() {
            // Where an extent's data goes depends on the records before it.
            let mut probes = akeys.iods.clone();
            probes.iter_mut().for_each(|iod| iod.recxs.truncate(1));
            let found = Box::pin(self.fetch(context, &view, flags, dkey.clone(), probes, &[])).await?;
            let mut iods = akeys.iods;
            iods.iter_mut().zip(found).filter(|(iod, _)| iod.size == 0).for_each(|(iod, found)| iod.size = found.size);
            akeys = Akeys::new(iods, memory, |iod, given| match (iod.kind, iod.size) {
                (IodKind::Array, 0) => Ok(0),
                _ => room_of(iod, given),
            })?;
        }
        Box::pin(SplitFetch { object: self, context, flags, dkey: &dkey, akeys: &akeys }.run(&view)).await
    }

    /// Sends a fetch of what goes in one request, and tells the epoch that it read.
    pub(crate) async fn send_fetch(
        &self,
        context: &Rc<Context>,
        view: &View,
        flags: u64,
        dkey: &[u8],
        akeys: &Akeys,
    ) -> Result<(Vec<Fetched>, Epoch)> {
        if let Some(codec) = self.codec()
            && akeys.wants_records()
        {
            return Box::pin(EcFetch { object: self, context, codec, view, flags, dkey, akeys }.run()).await;
        }
        if self.has_column_updates() {
            return Box::pin(self.fetch_known(context, view, flags, dkey, akeys)).await;
        }
        self.fetch_shard(context, view, flags, Whom::anyone(self.route(dkey)?), dkey, akeys).await
    }

    /// As [`Object::send_fetch`], of single values and of which records of an erasure-coded object exist.
    pub(crate) async fn fetch_known(
        &self,
        context: &Rc<Context>,
        view: &View,
        flags: u64,
        dkey: &[u8],
        akeys: &Akeys,
    ) -> Result<(Vec<Fetched>, Epoch)> {
        let (route, ask) = (self.route(dkey)?, async |view: &View, whom| {
            self.fetch_shard(context, view, flags, whom, dkey, akeys).await
        });
        if akeys.iods.iter().all(|iod| iod.kind == IodKind::Single) {
            return ask(view, Whom::anyone(route)).await;
        }
        let query = GroupQuery { object: self, context, view, route };
        Ok(query.ask(ask).await?.merge(|all| columns::merge_fetches(&akeys.iods, all)))
    }

    /// As [`Object::send_fetch`], from one shard.
    pub(crate) async fn fetch_shard(
        &self,
        context: &Rc<Context>,
        view: &View,
        flags: u64,
        whom: Whom,
        dkey: &[u8],
        akeys: &Akeys,
    ) -> Result<(Vec<Fetched>, Epoch)> {
        let Akeys { iods, rooms, data } = akeys;
        let route = if let Route::Dkey(_) = whom.route { whom.route } else { self.route(dkey)? };
        let inline = data.len() <= INLINE_MAX_BYTES as u64;
        // What comes in the message, or to a copy, has to be put in its places.
        let mut copy = Vec::new();
        let scattered = !inline && data.is_scattered();
        if scattered {
            copy = data.buffer()?;
        }
        let target = if scattered { &UserMemory::of_buffer(&mut copy) } else { data };
        let scopes = ReadScope::of_fetch(flags, dkey, iods);
        // The answer of the first read may bring the transaction's epoch, if nothing of it is in the caller's memory before
        // it is known to count.
        let mut reading = match inline {
            true => view.begin_first_read(self, route, scopes)?,
            false => view.begin_read(context, self, route, scopes).await?,
        };
        let is_balanced = !inline || (!matches!(view, View::In(_)) && self.is_read_anywhere());
        let question = Question { whom, is_balanced, flags, dkey, iods, rooms };
        let mut damaged = 0;
        loop {
            let reply = self.ask_fetch(context, &question, &reading, target, inline, damaged > 0).await;
            let payload = reply.as_ref().ok().filter(|_| inline).map(Reply::payload);
            let mut answer = match &reply {
                Ok(reply) => self.sound_answer(&question, reply, payload, target),
                Err(error) => Err(error.clone()),
            };
            // The target verifies what it has stored next time: it tells when that is damaged, and else the way was.
            if let (Ok(_), Err(error)) = (&reply, &answer)
                && error.code() == Der::CSUM
                && damaged < DAMAGED_MAX
            {
                tracing::warn!("{error}; it is fetched again");
                damaged += 1;
                continue;
            }
            let epoch = answer.as_ref().map(|answer| answer.epoch);
            if let Some(again) = reading.settle(context, self, route, epoch).await? {
                (reading, damaged) = (again, 0);
                continue;
            }
            let answer = reading.end(answer.as_mut().map_err(|error| error.clone()))?;
            if flags & flags::WITH_END != 0
                && matches!(&answer.summary, Summary::Found(end) if !self.is_whole_answer(end))
            {
                answer.summary = Summary::Untold;
            }
            let came = if scattered { Some(&copy[..]) } else { payload };
            return Ok((hand_over(akeys, answer, came), answer.epoch));
        }
    }

    /// What a reply says, if its data is what its checksums were made of: `payload`, or else what came to `memory`.
    ///
    /// # Errors
    /// `CSUM`: it is not; `PROTO`.
    fn sound_answer(
        &self,
        question: &Question<'_>,
        reply: &Reply,
        payload: Option<&[u8]>,
        memory: &UserMemory,
    ) -> Result<ObjFetchReply> {
        let answer: ObjFetchReply = decode(reply.body())?;
        if answer.iods.len() != question.iods.len() {
            let (got, wanted) = (answer.iods.len(), question.iods.len());
            return Err(Der::PROTO.err(format!("a fetch of {wanted} akeys was answered with {got}")));
        }
        if let Some(scheme) = self.container().scheme {
            let verified = question.verify(scheme.kind, &answer, payload, memory);
            verified.map_err(|error| error.at(format_args!("object {}", self.oid())))?;
        }
        Ok(answer)
    }

    /// Sends a fetch and waits for its answer; data that does not come with it is in `data` then.
    async fn ask_fetch(
        &self,
        context: &Rc<Context>,
        question: &Question<'_>,
        reading: &Reading,
        data: &UserMemory,
        inline: bool,
        verify: bool,
    ) -> Result<Reply> {
        // Opened anew for each target that is asked: one that was given up must not write to it.
        let exposed = RefCell::new(None);
        let open = || -> Result<DataPath> {
            if inline {
                return Ok(DataPath::Inline);
            }
            exposed.take();
            let open = data.expose(context.endpoint(), data.len(), Access::RemoteWrite)?;
            Ok(DataPath::Bulk(exposed.borrow_mut().insert(open).descriptors()))
        };
        let (flags, epoch) = (question.flags | reading.flags, reading.epoch);
        let request = ShardRequest {
            writes_back: !inline,
            is_balanced: question.is_balanced,
            ..question.whom.request(Opcode::ObjFetch, flags, epoch)
        };
        let encode = |header: ObjHeader| {
            let &Question { dkey, iods, rooms, .. } = question;
            encode(&ObjFetchOf { header: &header, dkey, iods, data: &open()?, rooms, verify })
        };
        let reply = self.call_shard(context, request, encode).await;
        if let (Ok(_), Some(exposed)) = (&reply, exposed.take()) {
            exposed.complete();
        }
        reply
    }
}

/// What a fetch asks for.
struct Question<'a> {
    whom: Whom,
    /// [`ShardRequest::is_balanced`].
    is_balanced: bool,
    flags: u64,
    dkey: &'a [u8],
    iods: &'a [Iod],
    rooms: &'a [u64],
}

impl Question<'_> {
    /// That the data of an answer is what its checksums were made of: `payload`, or else what came to `memory`.
    ///
    /// # Errors
    /// `CSUM`: it is not, or there are other checksums than the data needs.
    fn verify(&self, kind: Kind, answer: &ObjFetchReply, payload: Option<&[u8]>, memory: &UserMemory) -> Result<()> {
        let damaged = |iod: &Iod| Der::CSUM.err(format!("akey {}: its data came damaged", iod.akey.escape_ascii()));
        let mut room_start = 0;
        for (index, (iod, (found, room))) in self.iods.iter().zip(answer.iods.iter().zip(self.rooms)).enumerate() {
            let start = room_start;
            room_start += room;
            if let (IodKind::Single, Some(payload)) = (iod.kind, payload)
                && (1..=*room).contains(&found.size)
                && found.covers[..] == [found.size]
            {
                let value = part_of(payload, start, found.size);
                if value.len() as u64 != found.size || !kind.is_sum_of(&found.sums, value) {
                    return Err(damaged(iod));
                }
                continue;
            }
            let chunks =
                found.covers.iter().map(|bytes| Covered { iod: index, recx: Recx { idx: 0, nr: 1 }, bytes: *bytes });
            let mut verifier = Verifier::new(kind, chunks, &found.sums);
            let single = (iod.kind == IodKind::Single).then_some((0, found.size));
            for (at, bytes) in single.into_iter().chain(placed(iod, found)).filter(|(at, _)| at < room) {
                let (from, bytes) = (start + at, bytes.min(room - at));
                let verified = match payload {
                    Some(payload) => verifier.add(self.iods, part_of(payload, from, bytes)),
                    None => memory
                        .slice(from, bytes)
                        .as_slices(bytes)
                        .iter()
                        .try_for_each(|part| verifier.add(self.iods, part)),
                };
                verified.map_err(|_| damaged(iod))?;
            }
            verifier.end().map_err(|_| damaged(iod))?;
        }
        Ok(())
    }
}

/// `payload[at..at + bytes]`, cut at the end.
fn part_of(payload: &[u8], at: u64, bytes: u64) -> &[u8] {
    let start = usize::try_from(at).unwrap_or(usize::MAX).min(payload.len());
    let end = usize::try_from(at.saturating_add(bytes)).unwrap_or(usize::MAX).min(payload.len());
    &payload[start..end]
}

/// Bytes of the memory that a fetch of `iod` may fill.
fn room_of(iod: &Iod, given: u64) -> Result<u64> {
    if given == 0 || iod.size == 0 {
        return Ok(given);
    }
    let wanted = iod.data_bytes()?;
    if wanted > given {
        return Err(Der::REC2BIG.err(format!("{wanted} bytes to read, {given} in the buffer")));
    }
    Ok(wanted)
}

/// What an answer has found for each akey. Data that `came` elsewhere than to the caller's memory is put there.
fn hand_over(akeys: &Akeys, answer: &mut ObjFetchReply, came: Option<&[u8]>) -> Vec<Fetched> {
    let mut offset = 0;
    let mut fetched = Vec::with_capacity(akeys.iods.len());
    for ((iod, room), found) in akeys.iods.iter().zip(&akeys.rooms).zip(&mut answer.iods) {
        if let Some(payload) = came.filter(|_| *room > 0) {
            scatter(iod, found, *room, offset, payload, &akeys.data);
        }
        offset += room;
        fetched.push(Fetched { summary: std::mem::take(&mut answer.summary), ..summarise(iod, found, *room) });
    }
    fetched
}

/// Copies an akey's inline data, which starts at `offset` of the payload, to the same offset of the memory.
fn scatter(iod: &Iod, found: &FetchedIod, room: u64, offset: u64, payload: &[u8], memory: &UserMemory) {
    let from = |at: u64, bytes: u64| part_of(payload, at, bytes);
    match iod.kind {
        IodKind::Single => memory.write_at(offset, from(offset, found.size.min(room))),
        IodKind::Array => {
            for (at, bytes) in placed(iod, found).filter(|(at, _)| *at < room) {
                memory.write_at(offset + at, from(offset + at, bytes.min(room - at)));
            }
        }
    }
}

/// Where in an array akey's byte string its present parts are: (offset, bytes).
fn placed<'a>(iod: &'a Iod, found: &'a FetchedIod) -> impl Iterator<Item = (u64, u64)> + 'a {
    let size = found.size;
    let mut requested = iod.recxs.iter();
    let mut current = requested.next();
    let mut before = 0u64;
    found.present.iter().filter_map(move |part| {
        while let Some(recx) = current {
            let inside = part.idx >= recx.idx && part.idx - recx.idx < recx.nr;
            if inside {
                let records = before.saturating_add(part.idx - recx.idx);
                return Some((records.saturating_mul(size), part.nr.saturating_mul(size)));
            }
            before = before.saturating_add(recx.nr);
            current = requested.next();
        }
        None
    })
}

fn summarise(iod: &Iod, found: &mut FetchedIod, room: u64) -> Fetched {
    let covered = match iod.kind {
        IodKind::Single => found.size,
        IodKind::Array => placed(iod, found).map(|(at, bytes)| at.saturating_add(bytes)).max().unwrap_or(0),
    };
    Fetched {
        size: found.size,
        covered_bytes: covered.min(room),
        present: std::mem::take(&mut found.present),
        summary: Summary::Untold,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::object::flags::check_update_flags;

    fn array(size: u64, recxs: &[(u64, u64)]) -> Iod {
        let recxs = recxs.iter().map(|&(idx, nr)| Recx { idx, nr }).collect();
        Iod { akey: b"a".into(), kind: IodKind::Array, size, recxs, flags: 0 }
    }

    /// Aim: present parts land where their extent is in the memory, holes stay untouched, trailing holes don't count.
    #[test]
    fn inline_data_lands_between_holes() {
        let iod = array(2, &[(10, 3), (100, 4)]);
        let present = vec![Recx { idx: 11, nr: 1 }, Recx { idx: 100, nr: 1 }, Recx { idx: 102, nr: 1 }];
        let mut found = FetchedIod { size: 2, data_bytes: 14, present, ..FetchedIod::default() };
        let mut buffer = [7u8; 14];
        let memory = UserMemory::of_buffer(&mut buffer);
        let payload: Vec<u8> = (0..14).collect();
        scatter(&iod, &found, 14, 0, &payload, &memory);
        assert_eq!(summarise(&iod, &mut found, 14).covered_bytes, 12);
        assert_eq!(buffer, [7, 7, 2, 3, 7, 7, 6, 7, 7, 7, 10, 11, 7, 7]);
    }

    /// Aim: an answer that does not fit the question, or a payload cut short, writes nothing outside the room.
    #[test]
    fn hostile_answers_stay_inside_the_room() {
        let iod = array(4, &[(0, 2)]);
        let present = vec![Recx { idx: 50, nr: 1 }, Recx { idx: 1, nr: u64::MAX }];
        let mut buffer = [7u8; 8];
        let memory = UserMemory::of_buffer(&mut buffer);
        let mut found = FetchedIod { size: u64::MAX, present, ..FetchedIod::default() };
        scatter(&iod, &found, 8, 0, &[1, 2, 3], &memory);
        summarise(&iod, &mut found, 8);
        let present = vec![Recx { idx: 0, nr: 9 }];
        let found = FetchedIod { size: 4, data_bytes: 8, present, ..FetchedIod::default() };
        scatter(&iod, &found, 8, 0, &[1, 2, 3], &memory);
        assert_eq!(buffer, [1, 2, 3, 7, 7, 7, 7, 7]);
    }

    /// Aim: buffers shorter than what is named are refused, sizes asked for need none.
    #[test]
    fn rooms_follow_sizes_and_buffers() {
        assert_eq!(room_of(&array(4, &[(0, 2)]), 10).unwrap(), 8);
        assert_eq!(room_of(&array(4, &[(0, 2)]), 7).unwrap_err().code(), Der::REC2BIG);
        assert_eq!(room_of(&array(0, &[(0, 2)]), 7).unwrap(), 7);
        assert_eq!(room_of(&array(4, &[(0, 2)]), 0).unwrap(), 0);
    }

    /// Aim: conditions of the wrong direction are refused.
    #[test]
    fn conditions_must_fit_the_direction() {
        assert!(check_update_flags(flags::COND_DKEY_INSERT | flags::COND_AKEY_INSERT).is_ok());
        assert!(check_update_flags(flags::COND_DKEY_FETCH).is_err());
        assert!(check_update_flags(flags::COND_PER_AKEY | flags::COND_AKEY_INSERT).is_err());
        assert!(check_fetch_flags(flags::COND_AKEY_FETCH).is_ok());
        assert!(check_fetch_flags(flags::COND_DKEY_INSERT).is_err());
    }
}
