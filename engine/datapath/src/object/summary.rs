//! Sizes and times that spare a client its key queries: beside a fetch, and of many shards in one request.
//!
//! All is optional. What would have to wait, or to count for long, is left out, and the client asks for it by itself.

use super::query;
use super::session::Session;
use crate::io::reply::decode;
use crate::shard::leases::Access;
use crate::shard::lost::LostShard;
use crate::xstream::state::Target;
use daos_common::head::{self, CELLS_AKEY, FIRST_DKEY};
use daos_common::{Der, Epoch, Recx, Result, UnitOid, flags};
use daos_fabric::Incoming;
use daos_vos::{Count, Fetched};
use daos_wire as wire;
use daos_wire::object::{
    ObjFetchRequest, ObjHeader, ObjQueryKeyRequest, ObjQueryManyReply, ObjQueryManyRequest, Summary,
};
use daos_wire::place::Place;
use daos_wire::refusal::Refusal;
use daos_wire::tx::Peek;
use std::rc::Rc;

/// Dkeys or pieces that are counted at most.
const COUNT_STEPS: usize = 256;
/// Shards that are queried before other requests get their turn.
const TURN_SHARDS: usize = 32;

/// What the flags of a fetch of the newest state ask for, which has just `found` its first akey. Raises the number of WAL records that
/// its answer `needs` to be durable.
pub(super) fn beside(
    target: &Rc<Target>,
    session: &Session,
    request: &ObjFetchRequest,
    found: &Fetched,
    needs: &mut u64,
) -> Result<Summary> {
    let end = |recxs: &[Recx]| recxs.last().map(|last| last.idx + last.nr);
    let oid = match request.header.flags & flags::WITH_HEAD {
        0 => (end(&found.present) < end(&request.iods[0].recxs)).then_some(session.oid),
        _ => named_head(session, request)?,
    };
    let Some(oid) = oid else { return Ok(Summary::Untold) };
    *needs = match oid.oid.is_head() {
        true => session.cont.fetch_needs(oid, &FIRST_DKEY).max(*needs),
        false => session.shard.store()?.appended(),
    };
    of_shard(target, session, oid)
}

/// Of the array in a shard, as it is now.
pub(super) fn of_shard(target: &Rc<Target>, session: &Session, oid: UnitOid) -> Result<Summary> {
    if is_frozen_or_lost(session, oid)? || session.dtx.locks.blocks_read(oid, None, Epoch::MAX) {
        return Ok(Summary::Untold);
    }
    let leases = &session.shard.leases;
    if leases.concerns(Access::Read)
        && leases.clear_way(session.user(), oid.oid, Access::Read, target.runtime.now()).is_some()
    {
        return Ok(Summary::Untold);
    }
    let (files, mut count) = (session.files(target), Count::default());
    if oid.oid.is_head() {
        match files.place(oid, Epoch::MAX)? {
            Place::Head => {}
            Place::Unrecorded => return Ok(Summary::Untold),
            Place::Body => return Ok(Summary::Moved),
        }
    }
    if !session.cont.count_records(oid, Epoch::MAX, CELLS_AKEY, &mut count, COUNT_STEPS)? {
        return Ok(Summary::Untold);
    }
    let mut found = files.end(oid, Epoch::MAX)?;
    (found.records, found.reach) = (count.records, Some(files.reach(oid)?));
    Ok(Summary::Found(found.into()))
}

/// Whether a key query of a shard would wait or fail. Losses of other groups and containers don't matter.
fn is_frozen_or_lost(session: &Session, oid: UnitOid) -> Result<bool> {
    let map = &session.shard.map;
    let cont = session.grant.cont;
    Ok(map.has_losses()
        && (map.check_usable(cont, std::iter::once(oid)).is_err()
            || LostShard::at(map, cont, &session.cont, oid, Epoch::MAX)?.is_some()))
}

/// The head of the file whose directory entry a fetch reads, if it is here.
fn named_head(session: &Session, request: &ObjFetchRequest) -> Result<Option<UnitOid>> {
    let peek = Peek { akey: request.iods[0].akey.clone(), bytes: request.iods[0].data_bytes()? };
    let head =
        session.cont.peek(session.oid, &request.dkey, &peek)?.as_deref().and_then(head::named_by).and_then(head::of);
    Ok(head.filter(|head| head::is_beside(*head, session.oid.oid)).map(|oid| UnitOid { oid, ..session.oid }))
}

/// Answers the same key query for several shards.
pub(super) async fn query_many(target: &Rc<Target>, incoming: &Incoming) -> Result<Vec<u8>> {
    let ObjQueryManyRequest { header, what, akey, count, shards } = decode(target, incoming)?;
    if shards.len() > ObjQueryManyRequest::SHARDS_MAX {
        return Err(Der::INVAL.err(format!(
            "a query of {} shards; at most {}",
            shards.len(),
            ObjQueryManyRequest::SHARDS_MAX
        )));
    }
    let mut request = ObjQueryKeyRequest { header, what, dkey: Vec::new(), akey, count };
    let mut summaries = Vec::with_capacity(shards.len());
    for oid in shards {
        let flags = if oid.oid.is_head() { flags::IN_HEAD } else { 0 };
        request.header = ObjHeader { oid, flags, ..request.header };
        summaries.push(match query::answer(target, &request).await {
            Ok(reply) => Summary::Found(reply.found.into()),
            Err(error) if Refusal::Promoted.matches(&error) => Summary::Moved,
            Err(error) if Refusal::Unrecorded.matches(&error) => Summary::Untold,
            Err(error) if summaries.is_empty() => return Err(error),
            Err(_) => break,
        });
        if summaries.len().is_multiple_of(TURN_SHARDS) {
            target.yield_turn().await;
        }
    }
    target.counters.lists.add(1);
    wire::encode(&ObjQueryManyReply { summaries })
}
