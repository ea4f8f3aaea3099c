//! Rebuild of small objects, the serving side: many whole ones in one answer.
//!
//! Nothing is waited for but the device. What is sent has passed its checksums, so the asker needs its old copy for no repair.

use super::source::{Reading, changes_at_once, open};
use crate::io::read::is_bad_copy;
use crate::xstream::state::Target;
use daos_common::{Result, UnitOid};
use daos_fabric::Incoming;
use daos_failpoints::fail_point;
use daos_failpoints::planted::{self, Bug};
use daos_vos::{Change, Changes, Place, Versions};
use daos_wire as wire;
use daos_wire::rebuild::{PulledVersions, RebuildPullSmallRequest};
use futures_util::{StreamExt, TryStreamExt, stream};
use std::rc::Rc;

/// A small object has less data than this, and fewer bytes of keys.
const OBJECT_BYTES: u64 = 128 << 10;
/// An answer ends after so many bytes of data and keys, or so many changes.
const ANSWER_BYTES: u64 = 2 << 20;
const ANSWER_CHANGES: usize = 2048;
/// Objects that are read at once, and that are looked at between requests of clients.
const AT_ONCE: usize = 16;

/// A pass over an object that has ended in its first step.
struct Whole {
    oid: UnitOid,
    /// `None`: it has no versions.
    found: Option<Changes>,
}

/// Answers a [`RebuildPullSmallRequest`]: the payload behind the body, whose length is given.
///
/// # Errors
/// As [`super::scan::list`].
pub(crate) async fn serve(target: &Rc<Target>, incoming: &Incoming) -> Result<(Vec<u8>, usize)> {
    let RebuildPullSmallRequest { pool, cont, map_version, scheme, with_times, objects } =
        wire::decode(incoming.message.body())?;
    let (shard, opened) = &open(target, pool, cont, map_version).await?;
    let (until, mut passes, mut bytes, mut changes) = (target.clock.now(), Vec::new(), 0, 0);
    for oid in objects.into_iter().take(RebuildPullSmallRequest::OBJECTS_MAX) {
        let is_locked = opened.dtx.locks.blocks_read(oid, None, until) && !planted::is(Bug::InFlightMissed);
        let must_wait = is_locked || shard.repairs.has_object(oid) || until < shard.passes.aggregated_to.get();
        let mut pass = Versions::new(oid, until);
        let found = if must_wait { None } else { opened.vos.versions(&mut pass, OBJECT_BYTES, changes_at_once())? };
        let is_small = pass.is_complete() && found.as_ref().map_or(0, key_bytes) < OBJECT_BYTES;
        if let Some(found) = found.as_ref().filter(|_| is_small) {
            bytes +=
                key_bytes(found) + found.data.iods.iter().flat_map(|data| &data.places).map(Place::len).sum::<u64>();
            changes += found.changes.len();
        }
        passes.push(is_small.then_some(Whole { oid, found }));
        if bytes >= ANSWER_BYTES || changes >= ANSWER_CHANGES {
            break;
        } else if passes.len() % AT_ONCE == 0 {
            target.yield_turn().await;
        }
    }
    let read = async |pass: Option<Whole>| {
        let Some(Whole { oid, found }) = pass else { return Ok(None) };
        fail_point!(VersionsFound, target.address().rank);
        let reading = Reading { target, shard, cont, oid, scheme, without_records: false, awaits_repair: false };
        let changes = match if let Some(found) = found { reading.changes(found).await } else { Ok(Vec::new()) } {
            Err(error) if is_bad_copy(&error) => return Ok(None),
            changes => changes?,
        };
        wire::encode(&reading.reply(until, with_times).await?).map(|reply| Some(PulledVersions { reply, changes }))
    };
    let pulled: Vec<_> = stream::iter(passes).map(read).buffered(AT_ONCE).try_collect().await?;
    let mut answer = wire::encode(&())?;
    let body_len = answer.len();
    answer.reserve(bytes as usize);
    Ok((wire::encode_behind(answer, &pulled)?, body_len))
}

/// Each change is sent with its keys.
fn key_bytes(found: &Changes) -> u64 {
    let of_change = |change: &Change| match change {
        Change::Punch { dkey, akey, .. } => dkey.iter().chain(akey).map(|key| key.len()).sum(),
        Change::Update { dkey, iod, .. } => dkey.len() + iod.akey.len(),
    };
    found.changes.iter().map(of_change).sum::<usize>() as u64
}
