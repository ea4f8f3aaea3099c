//! Quota overdraft: what cleanup and bookkeeping may add to a container on one target without asking the pool service.
//!
//! The debt is the net growth that such writes have caused, so what aggregation frees can be drawn again. It is volatile.

use daos_vos::Priority;
use daos_wire::quota::{Amount, BYTES, OBJECTS};

/// Cleanup may add the target's usage divided by this,
const DIVISOR: u64 = 16;
/// but at least so many bytes and objects.
const LIMIT_MIN: Amount = [4 << 20, 1024];

/// The debts of bytes and of objects.
#[derive(Clone, Copy, Default)]
pub(crate) struct Overdraft([Option<Debt>; 2]);

#[derive(Clone, Copy)]
struct Debt {
    /// The lowest usage that was seen since the first draw.
    base: u64,
    drawn: u64,
    /// A rebuild adds usage that is no debt, so a new pool map starts afresh.
    map_version: u32,
}

impl Overdraft {
    /// The overdraft after a write that adds `wanted` to `used`; `None` if that is more than its priority allows.
    pub(crate) fn draw(
        mut self,
        priority: Priority,
        used: Amount,
        wanted: Amount,
        map_version: u32,
    ) -> Option<Overdraft> {
        for kind in [BYTES, OBJECTS].into_iter().filter(|&kind| wanted[kind] != 0) {
            let before = self.0[kind].filter(|debt| debt.map_version == map_version);
            let base = before.map_or(used[kind], |debt| debt.base.min(used[kind]));
            let drawn = before.map_or(0, |debt| debt.drawn.min(used[kind] - base)).saturating_add(wanted[kind]);
            let limit = (base / DIVISOR).max(LIMIT_MIN[kind]);
            let limit = match priority {
                Priority::Data => 0,
                Priority::ObjectTable => limit / 2,
                Priority::Cleanup => limit,
                Priority::Lock | Priority::Punch => limit + limit / 2,
            };
            if drawn > limit {
                return None;
            }
            self.0[kind] = Some(Debt { base, drawn, map_version });
        }
        Some(self)
    }

    /// Without the debts of the kinds of which the quota has just `granted` something.
    pub(crate) fn settle(self, granted: Amount) -> Overdraft {
        Overdraft([BYTES, OBJECTS].map(|kind| self.0[kind].filter(|_| granted[kind] == 0)))
    }
}
