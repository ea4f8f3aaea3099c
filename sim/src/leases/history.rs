//! A number that only grows, such as the size of a file: when each value was written, and whether a reader may have seen one.

use daos_client::cache::table::PROMISE_TIME;
use std::time::Duration;

/// A write that was acknowledged.
struct Written {
    value: u64,
    client: u32,
    at: Duration,
}

/// A value that a holder's cache has promised.
struct Promise {
    value: u64,
    client: u32,
    at: Duration,
    until: Duration,
}

#[derive(Default)]
pub(super) struct History {
    /// The highest value that anybody has tried to write.
    pub(super) attempted: u64,
    written: Vec<Written>,
    promised: Vec<Promise>,
}

impl History {
    /// The highest value that was acknowledged.
    pub(super) fn floor(&self) -> u64 {
        self.written.last().map_or(0, |last| last.value)
    }

    pub(super) fn acknowledge(&mut self, client: u32, at: Duration) {
        self.written.push(Written { value: self.attempted, client, at });
    }

    /// Checks a value that was read by a call that began at this `floor`.
    pub(super) fn check(&self, floor: u64, value: u64) -> Result<(), String> {
        match (floor..=self.attempted).contains(&value) {
            true => Ok(()),
            false => Err(format!("{value} was read, after {floor} was acknowledged and {} attempted", self.attempted)),
        }
    }

    pub(super) fn promise(&mut self, value: u64, client: u32, at: Duration) {
        self.promised.push(Promise { value, client, at, until: at + PROMISE_TIME });
    }

    /// Ends the promises of a client that begins to write the file.
    pub(super) fn withdraw_promises(&mut self, client: u32, at: Duration) {
        for promise in self.promised.iter_mut().filter(|promise| promise.client == client) {
            promise.until = promise.until.min(at);
        }
    }

    /// The first promise during which another client's write of a higher value was acknowledged.
    pub(super) fn broken_promise(&self) -> Option<String> {
        self.promised.iter().find_map(|promise| {
            let breaks = |write: &&Written| {
                write.value > promise.value && write.client != promise.client && write.at < promise.until
            };
            let (Promise { value, client, at, .. }, write) = (promise, self.written.iter().find(breaks)?);
            Some(format!(
                "client {client} was promised {value} at {at:?}, and {} was written by {:?}",
                write.value, write.at
            ))
        })
    }

    pub(super) fn promises(&self) -> usize {
        self.promised.len()
    }
}
