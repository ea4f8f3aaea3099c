//! Updates and punches: reserve, move the data in, commit.
//!
//! Cost of a small inline update: one copy of the data, from the message into the arena. By RMA: none, the provider
//! writes into the arena or into the buffer that goes to the device. Verifying adds a look at the data right before it is
//! copied, or after it has come.

use super::session::Session;
use crate::background::quota::Limited;
use crate::background::relief;
use crate::io::arrival::{Arrival, Reserved};
use crate::io::reply::decode;
use crate::io::validate::{check_iods, check_key, check_punch, check_regions, regions};
use crate::runtime::faults;
use crate::shard::append_queues::Append;
use crate::xstream::resends::Verdict;
use crate::xstream::state::Target;
use daos_common::{Der, Epoch, Result};
use daos_fabric::Incoming;
use daos_vos::{Place, Staged, Update};
use daos_wire as wire;
use daos_wire::ShortBody;
use daos_wire::object::{DATA_MAX_BYTES, ObjPunchRequest, ObjUpdateReply, ObjUpdateRequest};
use std::rc::Rc;

/// Carries out an update.
pub async fn update(target: &Rc<Target>, incoming: &Incoming) -> Result<ShortBody> {
    let request: ObjUpdateRequest = decode(target, incoming)?;
    check_key("dkey", &request.dkey)?;
    let bytes = check_iods(&request.iods)?;
    if bytes > DATA_MAX_BYTES {
        return Err(Der::INVAL.err(format!("{bytes} bytes of data; at most {DATA_MAX_BYTES} in one request")));
    }
    match regions(&request.data) {
        Some(regions) => check_regions(regions, bytes)?,
        None => check_inline(incoming.message.payload().len(), bytes)?,
    }
    let session = Session::open(target, &request.header).await?;
    session.check_write()?;
    session.grant.check_scheme(request.sums.as_ref())?;
    let epoch = match target.operations.begin(&session.cont, request.operation).await? {
        Verdict::Done(epoch) => done_before(target, epoch),
        Verdict::New(_running) => {
            let files = session.files(target);
            let append = Append::of_update(files.handle, session.oid, request.header.flags);
            if let Some(append) = append {
                Box::pin(files.dtx.files.appends.wait(&target.runtime, append)).await;
            }
            let written = write(target, incoming, &session, &request, bytes).await;
            if let Some(append) = append {
                files.dtx.files.appends.note(append, written.as_ref().err(), target.runtime.now());
            }
            written?
        }
    };
    wire::encode_short(&ObjUpdateReply { epoch })
}

fn done_before(target: &Target, epoch: Epoch) -> Epoch {
    target.counters.resends.add(1);
    epoch
}

fn check_inline(payload: usize, bytes: u64) -> Result<()> {
    if payload as u64 != bytes {
        return Err(Der::INVAL.err(format!("{payload} bytes came for descriptors of {bytes}")));
    }
    Ok(())
}

/// Writes; when the target is full, versions that nobody needs make room, and it is tried again.
async fn write(
    target: &Rc<Target>,
    incoming: &Incoming,
    session: &Session,
    request: &ObjUpdateRequest,
    bytes: u64,
) -> Result<Epoch> {
    let _admitted = match session.shard.allowances.of(session.grant.cont) {
        Some(allowance) => {
            let limited =
                Limited { target, shard: &session.shard, cont: session.grant.cont, vos: &session.cont, allowance };
            Some(Box::pin(limited.admit_update(session.oid, &request.dkey, request.header.flags, &request.iods)).await?)
        }
        None => None,
    };
    session.files(target).check_crowding(session.oid, request.header.flags, incoming.message.payload())?;
    session.register(target, &request.header).await?;
    // Data that has come in the message takes no more memory.
    let held = match regions(&request.data) {
        Some(_) => Some(Box::pin(target.budget.take(incoming.peer(), bytes)).await),
        None => None,
    };
    if faults::strikes(faults::UPDATE_NOSPACE) {
        return Err(Der::NOSPACE.err("an injected fault"));
    }
    let mut deadline = None;
    let epoch = loop {
        let full = match write_once(target, incoming, session, request).await {
            Err(error) if error.code() == Der::NOSPACE => error,
            outcome => break outcome?,
        };
        let deadline = *deadline.get_or_insert_with(|| target.runtime.now() + relief::WRITE_TIMEOUT);
        let needed = session.shard.store()?.vos.needed_for(&request.iods);
        if !Box::pin(relief::relieve(target, &session.shard, needed, deadline)).await? {
            return Err(full);
        }
    };
    drop(held);
    target.counters.updates.add(1);
    target.counters.bytes_written.add(bytes);
    session.shard.traffic.updated(bytes);
    Ok(epoch)
}

async fn write_once(
    target: &Rc<Target>,
    incoming: &Incoming,
    session: &Session,
    request: &ObjUpdateRequest,
) -> Result<Epoch> {
    let dkey = (request.header.flags & daos_common::flags::AT_END == 0).then_some(std::slice::from_ref(&request.dkey));
    session.until_free(target, dkey).await?;
    let (header, iods) = (&request.header, &request.iods);
    if let Some(lost) = session.lost(header.epoch)? {
        lost.check_conditions(header.flags, &request.dkey, iods)?;
    }
    // For the conditions now; the epoch of a caller that names none is that of the commit, so that the update does not
    // come to stand behind what others read meanwhile.
    let epoch = Session::write_epoch(target, header)?;
    let mut under_way = Some(session.history.begin_write(epoch)?);
    let sums = request.sums.as_ref();
    let mut reserved = session.cont.reserve_summed(session.oid, epoch, &request.dkey, header.flags, iods, sums)?;
    let store = session.shard.store()?;
    let arrival = Arrival { target, store, iods, sums: sums.filter(|_| session.grant.verify_updates) };
    let arrived = match regions(&request.data) {
        Some(regions) => {
            // The client may not poll for minutes: snapshots, aggregation and the WAL don't wait for it.
            under_way.take_if(|_| header.epoch == 0);
            Box::pin(arrival.pull(incoming, &mut reserved, regions)).await
        }
        None => arrival.copy(incoming.message.payload(), &mut reserved).await,
    };
    if let Err(error) = arrived {
        let damaged = error.code() == Der::CSUM;
        target.counters.damaged_updates.add(u64::from(damaged));
        return Err(if damaged { error.at(format!("object {}, data on its way", session.oid.oid)) } else { error });
    }
    if faults::strikes(faults::CSUM_CORRUPT_DISK) {
        arrival.damage(&mut reserved).await?;
    }
    let in_arena = reserved.places().iter().map(|place| if let Place::Arena { len, .. } = place { *len } else { 0 });
    let checksum_bytes = request.sums.as_ref().map_or(0, |sums| sums.bytes.len() as u64);
    let _room = store.admit(in_arena.sum::<u64>() + checksum_bytes).await?;
    // Again: a transaction may have come while the data did. From here to the commit nothing else runs.
    session.until_free(target, dkey).await?;
    // So may a pool map, whose rebuild has copied the shard without this update.
    session.shard.check_map_version(header.map_version)?;
    session.require_registered(target, header)?;
    session.files(target).check(session.oid, header.flags, iods)?;
    let epoch = if header.epoch == 0 { target.clock.now() } else { epoch };
    let _under_way = under_way.map_or_else(|| session.history.begin_write(epoch), Ok)?;
    reserved.commit_as(request.operation, epoch)?;
    Ok(epoch)
}

impl Reserved for Update<'_> {
    fn places(&self) -> &[Place] {
        Update::places(self)
    }

    fn bytes_mut(&mut self, place: Place) -> &mut [u8] {
        Update::bytes_mut(self, place)
    }
}

impl Reserved for Staged {
    fn places(&self) -> &[Place] {
        Staged::places(self)
    }

    fn bytes_mut(&mut self, place: Place) -> &mut [u8] {
        Staged::bytes_mut(self, place)
    }
}

/// Carries out a punch.
pub async fn punch(target: &Rc<Target>, incoming: &Incoming) -> Result<Vec<u8>> {
    let request: ObjPunchRequest = decode(target, incoming)?;
    check_punch(&request.dkeys, &request.akeys)?;
    let session = Session::open(target, &request.header).await?;
    session.check_write()?;
    let epoch = match target.operations.begin(&session.cont, request.operation).await? {
        Verdict::Done(epoch) => done_before(target, epoch),
        Verdict::New(_running) => {
            if session.cont.is_short_of_removal_space() {
                relief::refill_reserve(target, &session.shard, 0).await;
            }
            if !request.dkeys.is_empty() {
                session.register(target, &request.header).await?;
            }
            let _room = session.shard.store()?.admit(0).await?;
            session.until_free(target, (!request.dkeys.is_empty()).then_some(request.dkeys.as_slice())).await?;
            session.shard.check_map_version(request.header.map_version)?;
            if let Some(lost) = session.lost(request.header.epoch)? {
                lost.check_punch(request.header.flags, &request.dkeys, &request.akeys)?;
            }
            if request.dkeys.is_empty() {
                session.files(target).forget_registration(session.oid, &[]);
            } else {
                session.require_registered(target, &request.header)?;
            }
            session.files(target).check(session.oid, request.header.flags, &[])?;
            let epoch = Session::write_epoch(target, &request.header)?;
            let _under_way = session.history.begin_write(epoch)?;
            let dkeys: Vec<&[u8]> = request.dkeys.iter().map(Vec::as_slice).collect();
            let akeys: Vec<&[u8]> = request.akeys.iter().map(Vec::as_slice).collect();
            let flags = request.header.flags;
            session.cont.punch_as(request.operation, session.oid, epoch, &dkeys, &akeys, flags)?;
            target.counters.punches.add(1);
            session.shard.traffic.punched(!dkeys.is_empty(), !akeys.is_empty());
            epoch
        }
    };
    wire::encode(&ObjUpdateReply { epoch })
}
