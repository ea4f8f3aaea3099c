//! Cache of the record counts that took long.

use daos_common::{Epoch, UnitOid};
use std::cell::RefCell;
use std::collections::HashMap;
use std::time::{Duration, Instant};
use uuid::Uuid;

/// How much longer than it took to make a result is kept.
const KEPT_TIMES: u32 = 100;

/// Container, shard, epoch and akey.
type Key = (Uuid, UnitOid, Epoch, Vec<u8>);

/// Results of long counts, each with the moment until which it holds.
#[derive(Default)]
pub struct Counts(RefCell<HashMap<Key, (u64, Instant)>>);

impl Counts {
    pub(crate) fn get(&self, key: &Key) -> Option<u64> {
        self.0.borrow().get(key).filter(|(_, until)| Instant::now() < *until).map(|(records, _)| *records)
    }

    pub(crate) fn keep(&self, key: Key, records: u64, took: Duration) {
        let now = Instant::now();
        let mut counts = self.0.borrow_mut();
        counts.retain(|_, (_, until)| now < *until);
        counts.insert(key, (records, now + took * KEPT_TIMES));
    }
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
