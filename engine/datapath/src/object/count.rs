//! How many records an array holds, without its holes: `st_blocks` of a file, asked for together with its size.
//!
//! Most arrays are counted at once. One of very many pieces is counted in turns with other requests, and the result holds
//! for [`KEPT_TIMES`] times as long as that took: whoever asks again and again takes 1% of the target's time at most.

use super::session::Session;
use crate::xstream::state::Target;
use daos_common::{Epoch, Result};
use daos_vos::Count;
use daos_wire::object::ObjQueryKeyRequest;
use std::time::Instant;

/// Dkeys or pieces that are counted before others get their turn: about 0.1 ms.
const STEPS: usize = 1024;

/// Counts the records that the queried array of the session's shard holds, over all dkeys.
///
/// # Errors
/// As [`daos_vos::VosCont::count_records`].
pub async fn records(target: &Target, session: &Session, epoch: Epoch, request: &ObjQueryKeyRequest) -> Result<u64> {
    let (akey, only_here) = (&request.akey, request.header.flags & daos_common::flags::HERE != 0);
    let started = Instant::now();
    let mut count = Count::default();
    count.only_here = only_here;
    let mut go_on = || session.cont.count_records(session.oid, epoch, akey, &mut count, STEPS);
    if !go_on()? {
        let key = (session.grant.cont, session.oid, epoch, akey.to_vec());
        if let Some(records) = target.counts.get(&key) {
            return Ok(records);
        }
        while !go_on()? {
            target.yield_turn().await;
        }
        target.counts.keep(key, count.records, started.elapsed());
    }
    Ok(count.records)
}
