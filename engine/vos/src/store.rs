//! One open store: its medium, its open containers, and buffers that operations reuse.

use crate::index::chunks::Checks;
use crate::index::container::ContState;
use crate::index::keys::Lookup;
use crate::media::arena::Arena;
use crate::media::arena::lease::Ranges;
use crate::media::run::Run;
use crate::media::tx::State;
use crate::types::{AggregationCounts, Place};
use daos_common::{Der, Error, Recx, Result};
use rustc_hash::FxHashMap;
use std::cell::{OnceCell, RefCell};
use std::rc::Rc;
use uuid::Uuid;

/// The lists of an update; kept between updates for their memory.
#[derive(Default)]
pub(crate) struct Lists {
    pub(crate) places: Vec<Place>,
    pub(crate) runs: Vec<Run>,
    pub(crate) ranges: Ranges,
}

/// Lists of updates that are kept, and the places that one of them may have room for. Of fetches likewise.
const LISTS: usize = 64;
const LIST_PLACES: usize = 1024;

/// The lists of updates and fetches, kept between them for their memory.
#[derive(Default)]
pub(crate) struct Spare {
    lists: Vec<Lists>,
    found: Vec<Vec<Fetched>>,
    ranges: Vec<Ranges>,
}

impl Spare {
    /// Empty lists for an update.
    pub(crate) fn take_lists(&mut self) -> Lists {
        self.lists.pop().unwrap_or_default()
    }

    /// Takes lists back.
    pub(crate) fn give_lists(&mut self, mut lists: Lists) {
        if self.lists.len() < LISTS && lists.places.capacity() <= LIST_PLACES {
            lists.places.clear();
            lists.runs.clear();
            self.lists.push(lists);
        }
    }

    /// Empty answers for so many akeys.
    pub(crate) fn take_found(&mut self, akeys: usize) -> Vec<Fetched> {
        let mut found = self.found.pop().unwrap_or_default();
        found.resize_with(akeys, Fetched::default);
        found
    }

    /// Takes answers back.
    pub(crate) fn give_found(&mut self, mut found: Vec<Fetched>) {
        let room = |fetched: &Fetched| fetched.places.capacity() + fetched.checks.chunks.capacity();
        if self.found.len() < LISTS && found.iter().map(room).sum::<usize>() <= LIST_PLACES {
            found.iter_mut().for_each(Fetched::clear);
            self.found.push(found);
        }
    }

    /// Memory for the ranges of a lease.
    pub(crate) fn take_ranges(&mut self) -> Ranges {
        self.ranges.pop().unwrap_or_default()
    }

    /// Takes it back.
    pub(crate) fn give_ranges(&mut self, ranges: Ranges) {
        if self.ranges.len() < LISTS && (1..=LIST_PLACES).contains(&ranges.room()) {
            self.ranges.push(ranges);
        }
    }
}

/// One open store.
pub(crate) struct Store {
    pub(crate) pool: Uuid,
    pub(crate) state: RefCell<State>,
    pub(crate) containers: RefCell<FxHashMap<Uuid, Rc<ContState>>>,
    pub(crate) spare: RefCell<Spare>,
    pub(crate) last_reserved: RefCell<LastReserved>,
    /// The first damage to metadata that an operation has met.
    pub(crate) damage: OnceCell<Error>,
    pub(crate) aggregated: RefCell<AggregationCounts>,
}

impl Store {
    pub(crate) fn new(state: State) -> Store {
        let (containers, spare, last_reserved, damage, aggregated) = Default::default();
        Store {
            pool: state.arena.layout().pool,
            state: RefCell::new(state),
            containers,
            spare,
            last_reserved,
            damage,
            aggregated,
        }
    }

    /// Runs an operation of the API, and remembers if it meets damaged metadata.
    #[inline(always)]
    pub(crate) fn watch<T>(&self, operation: impl FnOnce() -> Result<T>) -> Result<T> {
        let outcome = operation();
        if let Err(error) = &outcome {
            self.note_error(error);
        }
        outcome
    }

    /// As [`Store::watch`], of an operation that reads a container.
    #[inline(always)]
    pub(crate) fn read<T>(&self, cont: &ContState, operation: impl FnOnce(&Arena) -> Result<T>) -> Result<T> {
        cont.check_alive()?;
        self.watch(|| operation(&self.state.borrow().arena))
    }

    /// As [`Store::watch`], of an operation that changes a container.
    #[inline(always)]
    pub(crate) fn write<T>(&self, cont: &ContState, operation: impl FnOnce(&mut State) -> Result<T>) -> Result<T> {
        cont.check_alive()?;
        self.watch(|| operation(&mut self.state.borrow_mut()))
    }

    #[cold]
    fn note_error(&self, error: &Error) {
        if error.code() == Der::DF_INVAL {
            self.damage.get_or_init(|| error.clone());
        }
    }
}

/// One akey's answer to a fetch.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Fetched {
    /// Record size (array) or size of the value (single); 0: nothing there.
    pub size: u64,
    /// The requested bytes in order: the value, or the extents one after another, with holes.
    pub places: Vec<Place>,
    /// The parts of the requested extents that hold data, in order; empty for a single value.
    pub present: Vec<Recx>,
    /// What the data is to be checked by.
    pub checks: Checks,
}

impl Fetched {
    /// Empties it, keeping the memory.
    pub(crate) fn clear(&mut self) {
        self.size = 0;
        self.places.clear();
        self.present.clear();
        self.checks.clear();
    }
}

/// The lookup of the last reservation. Its commit uses it again if nothing has come in between.
#[derive(Default)]
pub(crate) struct LastReserved {
    /// Counts the reservations.
    pub(crate) number: u64,
    /// The store's last local transaction at the time of the lookup, if there was one.
    pub(crate) valid_at: Option<u64>,
    pub(crate) lookup: Lookup,
}
