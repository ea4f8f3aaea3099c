//! Whether the kernel may be relying on a promise of a file's attributes, which this mount's next change of the contents ends.
//!
//! A lease covers the groups that the file had when it was read. The mount's own change recalls nothing, and may add a group or move
//! the file out of its head. Other clients can then write there without a recall. The kernel forgets the size only after a `write`
//! returns, and not at all when it writes a mapped page. So it is notified before the change, and caches nothing during it.
//!
//! It is notified only while a promise lasts. Later on, that could make it discard the news of another client's truncation.
//!
//! Cost: one notification for the first change during a promise.

use daos_dfs::ops::promise;
use std::time::Instant;

/// The state of one file.
#[derive(Clone, Debug, Default)]
pub struct Promised {
    until: Option<Instant>,
    /// Writes, truncations and allocations.
    changes_begun: u64,
    changes_ended: u64,
}

/// The changes that had ended before a promise was asked for.
#[derive(Clone, Copy)]
pub struct ChangesEnded(u64);

impl Promised {
    pub fn changes_ended(&self) -> ChangesEnded {
        ChangesEnded(self.changes_ended)
    }

    /// Notes a promise for the kernel. `false`: it may have met a change, and the kernel must not rely on it.
    pub fn offer(&mut self, before: ChangesEnded, now: Instant) -> bool {
        let holds = self.changes_begun == before.0;
        if holds {
            self.until = self.until.max(Some(now + promise::KEPT_TIME));
        }
        holds
    }

    /// Notes the start of a change. `true`: the kernel has to be notified first, and [`Promised::withdrawn`] called.
    pub fn begin_change(&mut self, now: Instant) -> bool {
        self.changes_begun += 1;
        self.until > Some(now)
    }

    /// Notes that the kernel has dropped the attributes. Changes that have begun until now have notified it themselves.
    pub fn withdrawn(&mut self) {
        self.until = None;
    }

    pub fn end_change(&mut self) {
        assert!(self.changes_ended < self.changes_begun, "each change ends once");
        self.changes_ended += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: no change starts while the kernel may have promised attributes, and it gets none that have met a change.
    #[test]
    fn changes_and_promises_exclude_each_other() {
        let (mut promised, now) = (Promised::default(), Instant::now());
        assert!(promised.offer(promised.changes_ended(), now));
        assert!(promised.begin_change(now));
        assert!(promised.begin_change(now), "the first notification may not have arrived");
        promised.withdrawn();
        promised.end_change();
        let during_a_change = promised.changes_ended();
        assert!(!promised.offer(during_a_change, now));
        promised.end_change();
        assert!(!promised.offer(during_a_change, now));
        assert!(!promised.begin_change(now), "nothing was promised since");
    }

    /// Aim: once other clients may change the file, nothing overtakes the answers that tell of it.
    #[test]
    fn an_expired_promise_is_not_withdrawn() {
        let (mut promised, now) = (Promised::default(), Instant::now());
        assert!(promised.offer(promised.changes_ended(), now));
        assert!(!promised.begin_change(now + promise::KEPT_TIME));
    }
}
