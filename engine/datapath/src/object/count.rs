//! How many records an array holds, without its holes: `st_blocks` of a file, asked for together with its size.
//!
//! Most arrays are counted at once. One of very many pieces is counted in turns with other requests, and the result holds
//! for [`KEPT_TIMES`] times as long as that took: whoever asks again and again takes 1% of the target's time at most.

use super::Session;
use crate::target::Target;
use daos_common::{Epoch, Result, UnitOid};
use daos_vos::Count;
use std::cell::RefCell;
use std::collections::HashMap;
use std::time::{Duration, Instant};
use uuid::Uuid;

/// Dkeys or pieces that are counted before others get their turn: about 0.1 ms.
const STEPS: usize = 1024;
/// How much longer than it took to make a result is kept.
const KEPT_TIMES: u32 = 100;

/// Container, shard, epoch and akey.
type Key = (Uuid, UnitOid, Epoch, Vec<u8>);

/// Results of long counts, each with the moment until which it holds.
#[derive(Default)]
pub struct Counts(RefCell<HashMap<Key, (u64, Instant)>>);

impl Counts {
    fn get(&self, key: &Key) -> Option<u64> {
        self.0.borrow().get(key).filter(|(_, until)| Instant::now() < *until).map(|(records, _)| *records)
    }

    fn keep(&self, key: Key, records: u64, took: Duration) {
        let now = Instant::now();
        let mut counts = self.0.borrow_mut();
        counts.retain(|_, (_, until)| now < *until);
        counts.insert(key, (records, now + took * KEPT_TIMES));
    }
}

/// Counts the records that the array `akey` of the session's shard holds, over all dkeys.
///
/// # Errors
/// As [`daos_vos::VosCont::count_records`].
pub async fn records(target: &Target, session: &Session, epoch: Epoch, akey: &[u8]) -> Result<u64> {
    let started = Instant::now();
    let mut count = Count::default();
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

#[cfg(test)]
mod tests {
    use super::*;
    use daos_common::ObjectId;

    /// Aim: a result holds for a while, which grows with its cost, and leaves no trace afterwards.
    #[test]
    fn results_are_kept_for_a_while() {
        let counts = Counts::default();
        let key = |shard| (Uuid::nil(), UnitOid { oid: ObjectId::default(), shard, layout: 0 }, 7, b"0".to_vec());
        counts.keep(key(1), 5, Duration::ZERO);
        counts.keep(key(2), 6, Duration::from_secs(60));
        assert_eq!((counts.get(&key(1)), counts.get(&key(2)), counts.get(&key(3))), (None, Some(6), None));
        assert_eq!(counts.0.borrow().len(), 1);
    }
}
