//! The consistency check: walks every tree, record, value and run of a store and compares what is in use with the maps
//! of free space. It reports and changes nothing; no damage makes it fail, panic or run on.
//!
//! Called through [`VosPool::check`] by tools on a store that no engine has open, and by tests after every crash.
//!
//! Cost: what is in use is noted in a bitmap of at most [`MAP_BYTES`]; a store with more units than it has bits is walked
//! once for each part. A walk reads each tree node and record once, and no data.

pub(crate) mod report;
pub(crate) mod usage;
pub(crate) mod walk;

use crate::media::tx::State;
use report::CheckReport;
use usage::Usage;
use walk::Walk;

/// Memory of the bitmap of each tier: 8 GiB of arena, or 2 TiB of data tier, in one walk.
pub(crate) const MAP_BYTES: usize = 64 << 20;

/// Checks a store with bitmaps of at most `map_bytes`.
pub(crate) fn check(state: &State, map_bytes: usize) -> CheckReport {
    let layout = state.arena.layout();
    let bits = map_bytes.next_multiple_of(64) as u64 * 8;
    let mut report = CheckReport::default();
    let (mut arena_from, mut blob_from) = (0, 0);
    while arena_from < layout.map_units || blob_from < layout.blob_units {
        let arena = Usage::new(arena_from, layout.map_units, bits);
        let blob = Usage::new(blob_from, layout.blob_units, bits);
        (arena_from, blob_from) = (arena.end(), blob.end());
        let mut walk = Walk::new(&state.arena, report, arena, blob);
        walk.store();
        report = walk.compare();
    }
    report
}
