//! Coalescing: which runs of adjacent visible pieces are worth a [rewrite](super::rewrite) as one extent.
//!
//! Arrays are looked at in aligned windows. A run is rewritten when the gain, weighted as below, reaches its length. So a window at rest
//! has at most a twelfth of dead space, and 16 extents in a run, or 64 where most of it is from one write and the arena isn't short. A small
//! overwrite causes at most about 64 KiB plus 28 times its length to be copied.

use crate::index::data::Data;
use crate::index::evtree::Array;
use crate::index::visibility::Piece;
use crate::media::run::Tier;
use crate::media::tx::State;
use crate::media::version::View;
use daos_common::Result;
use rustc_hash::FxHashMap;
use std::ops::Range;

const BLOB_WINDOW_BYTES: u64 = 1 << 20;
const ARENA_WINDOW_BYTES: u64 = 64 << 10;
/// A larger value or record is never rewritten.
const REWRITTEN_MAX_BYTES: u64 = 4 << 20;
/// Pieces of one rewrite.
const PIECES_MAX: usize = 256;
/// Smaller data stays in the arena even when that is short: it would leave most of a block unused.
const EVICTED_MIN_BYTES: u64 = 512;

/// Bytes that it is worth copying to free a byte, to move a byte out of the arena, and to have one extent less on either tier.
const PER_DEAD_BYTE: u64 = 12;
const PER_MOVED_BYTE: u64 = 16;
const PER_BLOB_EXTENT: u64 = 64 << 10;
/// In place of [`PER_BLOB_EXTENT`] in a run that is only being overwritten here and there. It is likely to be cut up again, whereas one that
/// was written in small pieces is copied once.
const PER_OVERWRITE_EXTENT: u64 = 16 << 10;
const PER_ARENA_EXTENT: u64 = 64 * PER_DEAD_BYTE;

/// What a pass may do with the data tier.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Policy {
    /// Nothing: there is none, or the caller does no I/O.
    ArenaOnly,
    /// Data goes to the tier for its size.
    BySize,
    /// The arena is short, so smaller data leaves it too.
    Evict,
}

/// What a look at one window has found.
pub(super) struct Found {
    /// A run to rewrite, and where to.
    pub(super) run: Option<(Vec<Piece>, Tier)>,
    /// The record to go on with.
    pub(super) next: u64,
}

impl Policy {
    pub(super) fn tier_of(self, state: &State, bytes: u64) -> Tier {
        match self {
            Policy::ArenaOnly => Tier::Arena,
            Policy::Evict if bytes >= EVICTED_MIN_BYTES => Tier::Blob,
            Policy::Evict | Policy::BySize => state.tier_of(bytes),
        }
    }

    /// Whether a whole value or extent is in the arena, and belongs on the data tier.
    pub(super) fn is_misplaced(self, state: &State, data: Data, bytes: u64) -> bool {
        matches!(data, Data::Arena(_)) && bytes <= REWRITTEN_MAX_BYTES && self.tier_of(state, bytes) == Tier::Blob
    }

    /// Looks at the first window from a record on that has data in `view`; `None` if there is none.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub(super) fn next_window(self, state: &State, array: &Array, view: View, from: u64) -> Result<Option<Found>> {
        let Some(&first) = array.visible(&state.arena, view, from..u64::MAX, 1)?.first() else { return Ok(None) };
        let bytes =
            if self.tier_of(state, BLOB_WINDOW_BYTES) == Tier::Blob { BLOB_WINDOW_BYTES } else { ARENA_WINDOW_BYTES };
        let records = (bytes / first.extent.record_bytes.max(1)).max(1);
        let start = first.lo / records * records;
        let mut window = start.max(from)..start.saturating_add(records);
        if first.lo == window.start && first.hi >= window.end && !self.is_misplaced(state, first.extent.data, bytes) {
            return Ok(Some(Found { run: None, next: window.end.max(first.hi / records * records) }));
        }
        let mut pieces = array.visible(&state.arena, view, window.clone(), PIECES_MAX)?;
        if pieces.len() >= PIECES_MAX {
            pieces.truncate(PIECES_MAX);
            window.end = pieces[PIECES_MAX - 1].hi;
        }
        pieces.retain(|piece| self != Policy::ArenaOnly || !matches!(piece.extent.data, Data::Blob(_)));
        let footprints = Footprints::of(&pieces, window.clone());
        let class = |piece: &Piece| (piece.extent.data.is_here(), piece.extent.record_bytes);
        let mut runs = pieces.chunk_by(|one, next| one.hi == next.lo && class(one) == class(next));
        Ok(Some(match runs.find_map(|run| Some((run, self.destination(state, run, &footprints)?))) {
            Some((run, tier)) => Found { next: run[run.len() - 1].hi, run: Some((run.to_vec(), tier)) },
            None => Found { run: None, next: window.end },
        }))
    }

    /// The tier that a run goes to, if it is worth rewriting.
    fn destination(self, state: &State, run: &[Piece], footprints: &Footprints) -> Option<Tier> {
        let (lo, hi) = (run[0].lo, run[run.len() - 1].hi);
        let mut extents = Vec::from_iter(run.iter().map(|piece| piece.extent));
        extents.sort_unstable_by_key(|extent| extent.key());
        extents.dedup();
        if !extents[0].data.is_here() {
            return (extents.iter().filter(|extent| lo <= extent.lo && extent.hi <= hi).count() > 1)
                .then_some(Tier::Arena);
        }
        let bytes = Some((hi - lo).saturating_mul(extents[0].record_bytes))
            .filter(|it| (1..=REWRITTEN_MAX_BYTES).contains(it))?;
        let in_arena = run.iter().filter(|piece| matches!(piece.extent.data, Data::Arena(_)));
        let in_arena: u64 = in_arena.map(|piece| piece.place().len()).sum();
        let tier = self.tier_of(state, bytes);
        // The padding of what was evicted is no reason to bring it back.
        let unit = if in_arena == bytes { tier.unit() } else { Tier::Blob.unit() };
        let dead =
            run.iter().map(|piece| footprints.share(piece)).sum::<u64>().saturating_sub(bytes.next_multiple_of(unit));
        let saved_extents = extents.len() as u64 - 1;
        let gain = match tier {
            Tier::Blob if self == Policy::Evict && in_arena >= EVICTED_MIN_BYTES => bytes,
            // Dead space and extents are two measures of the same overwrites, so they don't add up.
            Tier::Blob if self != Policy::Evict && is_mostly_one_write(run) => {
                (saved_extents * PER_OVERWRITE_EXTENT).saturating_sub(dead * PER_DEAD_BYTE) + in_arena * PER_MOVED_BYTE
            }
            Tier::Blob => saved_extents * PER_BLOB_EXTENT + in_arena * PER_MOVED_BYTE,
            // Copying is cheap there, as long as every piece at least doubles.
            Tier::Arena if run.iter().all(|piece| piece.place().len() * 2 <= bytes) => bytes,
            Tier::Arena => saved_extents * PER_ARENA_EXTENT,
        };
        (gain + dead * PER_DEAD_BYTE >= bytes).then_some(tier)
    }
}

/// Whether the oldest write of a run still has more than half of its records.
fn is_mostly_one_write(run: &[Piece]) -> bool {
    let oldest = run.iter().map(|piece| piece.extent.version).min();
    let left = run.iter().filter(|piece| Some(piece.extent.version) == oldest).map(|piece| piece.hi - piece.lo);
    left.sum::<u64>() > (run[run.len() - 1].hi - run[0].lo) / 2
}

/// Divides the space that extents take within a window among their visible pieces.
struct Footprints {
    window: Range<u64>,
    /// Visible records, by the key of their extent.
    visible: FxHashMap<[u64; 3], u64>,
}

impl Footprints {
    fn of(pieces: &[Piece], window: Range<u64>) -> Footprints {
        let mut visible = FxHashMap::default();
        pieces.iter().for_each(|piece| *visible.entry(piece.extent.key()).or_default() += piece.hi - piece.lo);
        Footprints { window, visible }
    }

    fn share(&self, piece: &Piece) -> u64 {
        let within = Piece::whole(piece.extent).clip(self.window.clone());
        let allocated = piece.extent.slice(within.lo..within.hi).run().map_or(0, |run| run.bytes());
        allocated.saturating_mul(piece.hi - piece.lo) / self.visible[&piece.extent.key()]
    }
}
