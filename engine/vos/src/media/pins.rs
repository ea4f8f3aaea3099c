//! Pins: the runs that readers are using. A freed run waits for the readers that overlap it, and for no other.
//!
//! Cost: a reader only appends to a list. A free does a binary search in the list of each reader, which the first one sorts.

use super::run::Run;

/// Runs that an idle reader's list keeps memory for.
const KEPT_RUNS: usize = 256;

/// Names one reader.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PinId(usize);

#[derive(Default)]
struct Reader {
    runs: Vec<Run>,
    /// `runs` are in order and disjoint.
    is_sorted: bool,
    /// Freed runs that wait for this reader.
    blocked: Vec<Run>,
}

impl Reader {
    fn overlaps(&mut self, run: Run) -> bool {
        if !std::mem::replace(&mut self.is_sorted, true) {
            self.runs.sort_unstable();
            self.runs.dedup_by(|next, run| {
                let touches = next.tier == run.tier && next.unit <= run.end();
                if touches {
                    run.units = run.end().max(next.end()) - run.unit;
                }
                touches
            });
        }
        let next = self.runs.partition_point(|pinned| (pinned.tier, pinned.end()) <= (run.tier, run.unit));
        self.runs.get(next).is_some_and(|pinned| pinned.tier == run.tier && pinned.unit < run.end())
    }
}

/// All readers of a store.
#[derive(Default)]
pub(crate) struct Pins {
    readers: Vec<Reader>,
    idle: Vec<PinId>,
}

impl Pins {
    /// Registers a reader, which has pinned nothing yet.
    #[inline]
    pub(crate) fn begin(&mut self) -> PinId {
        self.idle.pop().unwrap_or_else(|| {
            self.readers.push(Reader::default());
            PinId(self.readers.len() - 1)
        })
    }

    #[inline]
    pub(crate) fn add(&mut self, id: PinId, run: Run) {
        let reader = &mut self.readers[id.0];
        reader.runs.push(run);
        reader.is_sorted = false;
    }

    /// Ends a reader, and returns the runs that waited for it. Others may have pinned them too.
    #[inline]
    pub(crate) fn end(&mut self, id: PinId) -> Vec<Run> {
        let reader = &mut self.readers[id.0];
        reader.runs.clear();
        reader.runs.shrink_to(KEPT_RUNS);
        self.idle.push(id);
        std::mem::take(&mut reader.blocked)
    }

    /// Has a freed run wait if it is pinned; whether it is.
    pub(crate) fn block(&mut self, run: Run) -> bool {
        if self.idle.len() == self.readers.len() {
            return false;
        }
        for reader in self.readers.iter_mut().filter(|reader| !reader.runs.is_empty()) {
            if reader.overlaps(run) {
                reader.blocked.push(run);
                return true;
            }
        }
        false
    }
}
