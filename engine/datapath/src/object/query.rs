//! Lists and key queries.

use super::count;
use super::session::{Scope, Session, is_protected};
use crate::io::reply::decode;
use crate::io::validate::check_key;
use crate::xstream::state::Target;
use daos_common::{Der, Result, flags, hlc};
use daos_fabric::Incoming;
use daos_vos::Format;
use daos_wire as wire;
use daos_wire::object::ObjQueryShardReply;
use daos_wire::object::{ListKind, ObjKeyAnchorReply, ObjKeyAnchorRequest, ObjListRequest, ObjQueryKeyRequest};
use std::rc::Rc;
use std::time::Duration;

/// Entries in one answer.
const LIMIT_MAX: u32 = 16 * 1024;
/// Bytes of keys in one answer.
const ROOM_MAX_BYTES: u64 = 128 * 1024;
/// Bytes of an anchor.
pub(super) const ANCHOR_MAX_BYTES: usize = 96;
/// `DAOS_GET_DKEY`.
const GET_DKEY: u64 = 4;
/// `DAOS_GET_AKEY`.
const GET_AKEY: u64 = 8;
/// `DAOS_GET_RECX`.
const GET_RECX: u64 = 16;
/// What asks for the end of an array.
const GET_END: u64 = daos_vos::GET_MAX | GET_DKEY | GET_RECX;
/// For this long after a truncation's epoch, a client may have asked the array's other groups before its commit.
const CUT_TIME: Duration = Duration::from_secs(10);
/// Every `DAOS_GET_*` bit.
const GET_ALL: u64 = 31;

/// Lists keys, extents or objects.
pub async fn list(target: &Rc<Target>, incoming: &Incoming) -> Result<Vec<u8>> {
    let request: ObjListRequest = decode(target, incoming)?;
    if request.anchor.len() > ANCHOR_MAX_BYTES {
        return Err(Der::INVAL.err(format!("anchor of {} bytes; at most {ANCHOR_MAX_BYTES}", request.anchor.len())));
    }
    match &request.what {
        ListKind::Dkeys | ListKind::Objects => {}
        ListKind::Akeys => check_key("dkey", &request.dkey)?,
        ListKind::Recxs { akey, .. } => {
            check_key("dkey", &request.dkey)?;
            check_key("akey", akey)?;
        }
    }
    let session = Session::open(target, &request.header).await?;
    session.grant.check_read()?;
    let scope = match request.what {
        ListKind::Dkeys => Scope::Object,
        ListKind::Akeys | ListKind::Recxs { .. } => Scope::Dkey(&request.dkey),
        ListKind::Objects => Scope::Container,
    };
    let (epoch, told) = session.read_epoch(target, &request.header, scope).await?;
    let (limit, room) = (request.limit.clamp(1, LIMIT_MAX), request.room_bytes.min(ROOM_MAX_BYTES));
    let list =
        |limit, room| session.cont.list(session.oid, epoch, &request.what, &request.dkey, &request.anchor, limit, room);
    let mut reply = list(limit, room)?;
    // A key that is longer than answers usually are comes alone.
    if reply.key_bytes_needed > room && request.room_bytes > room {
        reply = list(1, request.room_bytes)?;
    }
    reply.epoch = told;
    target.counters.lists.add(1);
    session.shard.traffic.listed(&request.what);
    wire::encode(&reply)
}

/// Finds the largest or smallest keys and records.
pub async fn query_key(target: &Rc<Target>, incoming: &Incoming) -> Result<wire::ShortBody> {
    let reply = answer(target, &decode(target, incoming)?).await?;
    target.counters.lists.add(1);
    wire::encode_short(&reply)
}

pub(super) async fn answer(target: &Rc<Target>, request: &ObjQueryKeyRequest) -> Result<ObjQueryShardReply> {
    if request.what & !GET_ALL != 0 {
        return Err(Der::INVAL.err(format!("unknown query bits {:#x}", request.what)));
    }
    let asks = |bit: u64| request.what & bit != 0;
    if !asks(GET_DKEY) && (asks(GET_AKEY) || asks(GET_RECX)) {
        check_key("dkey", &request.dkey)?;
    }
    if (!asks(GET_AKEY) && asks(GET_RECX)) || request.count {
        check_key("akey", &request.akey)?;
    }
    let session = Session::open(target, &request.header).await?;
    session.grant.check_read()?;
    let whole = request.what == 0 || asks(GET_DKEY) || request.count;
    let scope = if whole { Scope::Object } else { Scope::Dkey(&request.dkey) };
    let (epoch, _) = session.read_epoch(target, &request.header, scope).await?;
    let mut reply = session.cont.query_key(session.oid, epoch, request.what, &request.dkey, &request.akey)?;
    let is_cut = request.what == GET_END
        && request.header.epoch == 0
        && request.dkey.is_empty()
        && session.oid.oid.groups() > 1
        && hlc::to_unix(reply.max_epoch) + CUT_TIME > hlc::to_unix(target.clock.now())
        && session.cont.is_cut(session.oid, &request.akey, &reply)?;
    let is_snapshot = request.header.epoch == epoch && request.header.flags & flags::IN_TRANSACTION == 0;
    let is_stored = is_snapshot && session.history.may_be_snapshot(epoch);
    // Format 8 has to search for them, so it does only where they are used.
    let are_wanted =
        request.what == 0 || request.count || (is_stored && session.shard.store()?.vos.format() >= Format::V9);
    if is_snapshot && reply.max_epoch > epoch && are_wanted {
        let (written, keys_changed) = match is_stored {
            true => session.cont.snapshot_times(session.oid, epoch).map(|times| (times.written, times.keys_changed))?,
            false => session.cont.times_at(session.oid, epoch)?,
        };
        (reply.max_epoch, reply.keys_age) = (written, written.saturating_sub(keys_changed));
    }
    // Of a small file most shards were never written.
    if request.count && reply.max_epoch != 0 {
        reply.records = count::records(target, &session, epoch, request).await?;
    }
    // No returning target registers a protected file, and the groups that a kept one hasn't reached would refuse.
    let is_final = is_snapshot
        && is_protected(session.oid)
        && !session.shard.map.predates_loss(session.grant.cont, session.oid.oid)
        && session.cont.before_removal(session.oid)? == Some(epoch);
    reply.reach =
        Some(if is_final { session.cont.reach(session.oid)? } else { session.files(target).reach(session.oid)? });
    session.shard.traffic.queried();
    Ok(ObjQueryShardReply { found: reply, is_cut })
}

/// Makes the anchor at which a listing begins at a key.
pub async fn key_anchor(target: &Rc<Target>, incoming: &Incoming) -> Result<Vec<u8>> {
    let request: ObjKeyAnchorRequest = decode(target, incoming)?;
    check_key("dkey", &request.dkey)?;
    request.akey.iter().try_for_each(|akey| check_key("akey", akey))?;
    let session = Session::open(target, &request.header).await?;
    session.grant.check_read()?;
    let anchor = session.cont.key_anchor(session.oid, &request.dkey, request.akey.as_deref())?;
    target.counters.lists.add(1);
    wire::encode(&ObjKeyAnchorReply { anchor })
}
