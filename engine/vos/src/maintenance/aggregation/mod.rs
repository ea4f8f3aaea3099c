//! Aggregation: frees what no read can see, and keeps the rest compact. No read at the end of a stretch, or later, can tell.
//!
//! A pass walks a container once, however many [stretches] it has, in small local transactions between requests:
//!
//! - `values` drops hidden versions, `cut` shortens partly hidden extents, and `coalesce` picks runs for a `rewrite`;
//! - `records` drops redundant punches, marks and empty records, and packs dkeys.
//!
//! Cost: a look at the objects and dkeys that have changed since the last pass, and at the others of their zones (`index::zone_map`).

mod coalesce;
mod cut;
mod records;
pub(crate) mod rewrite;
pub(crate) mod stretches;
mod values;

use super::walk::{AtAkey, Next, Walk};
use crate::dtx::table::oldest_prepared;
use crate::index::akey::Values;
use crate::index::container::ContState;
use crate::index::data::{Data, Value};
use crate::index::dkey::Dkey;
use crate::index::evtree::ALL_RECORDS;
use crate::index::object::Object;
use crate::media::bytes::Mem;
use crate::media::run::Tier;
use crate::media::tx::State;
use crate::media::version::Hlc;
use crate::store::Store;
use crate::types::{AggregationCounts, Format, Retention};
use coalesce::Policy;
use daos_common::{Der, Epoch, Result};
use records::RecordStep;
use rewrite::{Outcomes, Rewrite};
use std::cell::RefCell;
use std::ops::RangeInclusive;
use std::rc::Rc;
use stretches::{Stretch, Stretches};
use values::{AkeyStep, Round, Step};

/// How far a pass has come: make a new one for each pass.
#[derive(Clone, Debug)]
pub struct Aggregation {
    stretches: Vec<Stretch>,
    last: Hlc,
    begun: bool,
    is_of_released: bool,
    policy: Policy,
    walk: Walk<AkeyProgress>,
    outcomes: Rc<Outcomes>,
}

#[derive(Clone, Debug, Default)]
struct AkeyProgress {
    /// The end of the last stretch that is done.
    done: Option<Hlc>,
    current: Option<(Stretch, Round)>,
}

/// What some steps of a pass have come to.
pub enum Aggregated {
    /// The pass is complete.
    Done,
    /// There is more.
    More,
    /// There is more, after the caller has carried this out or dropped it.
    Rewrite(Box<Rewrite>),
}

impl Aggregation {
    /// A pass over versions of `epochs`. The caller knows that nobody reads at an epoch in it other than its last, and
    /// that nothing is written any more at or below its last.
    pub fn new(epochs: RangeInclusive<Epoch>) -> Aggregation {
        let (stretches, last, walk, outcomes) = Default::default();
        Aggregation { stretches, last, begun: false, is_of_released: false, policy: Policy::BySize, walk, outcomes }
            .and(epochs)
    }

    /// Adds a later stretch of epochs, of which the caller knows the same.
    #[must_use]
    pub fn and(mut self, epochs: RangeInclusive<Epoch>) -> Aggregation {
        let (first, last) = (Hlc(*epochs.start()), Hlc(*epochs.end()));
        assert!(self.stretches.is_empty() || self.last < first, "stretches are in order");
        self.stretches.push(Stretch { first, last, since: first.previous().unwrap_or_default() });
        Aggregation { last, ..self }
    }

    /// In the last stretch, skips what has not changed after `since`. The caller knows that a pass over a stretch with the same beginning
    /// was completed up to there.
    #[must_use]
    pub fn since(mut self, since: Epoch) -> Aggregation {
        let stretch = self.stretches.last_mut().expect("a pass that has not begun has a stretch");
        stretch.since = stretch.since.max(Hlc(since).min(stretch.last));
        self
    }

    /// Moves values and extents of 512 bytes and more to the data tier, whatever its threshold is.
    #[must_use]
    pub fn evicting(self) -> Aggregation {
        Aggregation { policy: Policy::Evict, ..self }
    }

    /// Looks only at the objects that are [`Retention::Released`], and makes them ordinary ones.
    #[must_use]
    pub fn of_released(self) -> Aggregation {
        Aggregation { is_of_released: true, ..self }
    }

    /// The last epoch of the pass once it has begun: earlier than it was asked for when a transaction was prepared before
    /// that. The next pass goes on from here.
    pub fn last(&self) -> Epoch {
        self.last.0
    }

    /// Whether it has left work undone for lack of space. Only a pass that looks at the same keys again does that.
    pub fn has_deferred(&self) -> bool {
        self.outcomes.is_deferred.get()
    }

    pub(crate) fn without_io(&mut self) -> &mut Aggregation {
        self.policy = Policy::ArenaOnly;
        self
    }

    /// See [`crate::VosCont::aggregate_with_io`].
    pub(crate) fn advance(&mut self, store: &Rc<Store>, cont: &Rc<ContState>, budget: usize) -> Result<Aggregated> {
        if !self.begun {
            let wanted = self.last;
            store.write(cont, |state| self.begin(state, cont))?;
            store.aggregated.borrow_mut().uncommitted += u64::from(self.last < wanted);
        }
        for _ in 0..budget {
            let plan = match store.write(cont, |state| self.step(state, cont, &store.aggregated))? {
                Step::Done => return Ok(Aggregated::Done),
                Step::More => continue,
                Step::Rewrite(plan) => plan,
            };
            match store.watch(|| Rewrite::begin(store, cont, plan, &self.outcomes)) {
                Ok(rewrite) if rewrite.needs_io() => return Ok(Aggregated::Rewrite(Box::new(rewrite))),
                Err(error) if error.code() == Der::NOSPACE => self.outcomes.is_deferred.set(true),
                rewrite => rewrite?.assemble(&[]).map_or(Ok(()), Rewrite::commit)?,
            }
        }
        Ok(Aggregated::More)
    }

    /// Stays before prepared transactions, and stores how far versions may be dropped.
    fn begin(&mut self, state: &mut State, cont: &ContState) -> Result<()> {
        if let Some(prepared) = oldest_prepared(&state.arena, cont)? {
            self.last = self.last.min(prepared.previous().unwrap_or_default());
        }
        self.stretches.iter_mut().for_each(|stretch| stretch.last = stretch.last.min(self.last));
        self.stretches.retain(|stretch| stretch.first <= stretch.last);
        if state.arena.layout().blob_units == 0 {
            self.policy = Policy::ArenaOnly;
        }
        if !self.stretches.is_empty() {
            state.maintain(|tx| cont.raise_aggregated_to(tx, self.last))?;
        }
        self.begun = true;
        Ok(())
    }

    /// One step: a part of an akey, or the end of a record.
    fn step(&mut self, state: &mut State, cont: &ContState, counts: &RefCell<AggregationCounts>) -> Result<Step> {
        let skipped = |level: usize, is_skipped: bool| {
            counts.borrow_mut().skipped[level] += u64::from(is_skipped);
            is_skipped
        };
        let scanned = |level: usize, is_done: bool| {
            counts.borrow_mut().scanned[level] += u64::from(is_done);
            is_done
        };
        let Some(&Stretch { since, .. }) = self.stretches.first() else { return Ok(Step::Done) };
        let (stretches, policy, objects) = (Stretches(&self.stretches), self.policy, &mut self.walk);
        let skip = |object: &Object| match self.is_of_released {
            true => object.retention() != Retention::Released,
            false => object.written <= since || object.retention() == Retention::Kept,
        };
        let object = match objects.changed_object(&state.arena, cont, since, |object| skipped(0, skip(object)))? {
            Next::At(object) => object,
            Next::Later => return Ok(Step::More),
            Next::End => return Ok(Step::Done),
        };
        let lost_until = cont.lost.borrow().as_ref().and_then(|lost| lost.lost_until(object.oid)).map(Hlc);
        let (records, dkeys) = (RecordStep { cont, stretches, lost_until }, &mut objects.below);
        let skip = |dkey: &Dkey| Ok(skipped(1, is_at_rest(state, policy, &object, dkey)?));
        let dkey = match dkeys.changed_dkey(&state.arena, cont, &object, since, skip)? {
            Next::At(dkey) => dkey,
            Next::Later => return Ok(Step::More),
            Next::End => {
                let is_done = records.object(state, object)?;
                if is_done
                    && self.is_of_released
                    && let Some(left) = cont.object(&state.arena, object.oid)?
                {
                    state.maintain(|tx| left.store_retention(tx, Retention::None))?;
                }
                objects.leave_if(scanned(0, is_done));
                return Ok(Step::More);
            }
        };
        let akeys = &mut dkeys.below;
        let Some(at) = &akeys.akey(&state.arena, &dkey)? else {
            dkeys.leave_if(scanned(1, records.dkey(state, dkey)?));
            return Ok(Step::More);
        };
        let Some((stretch, round)) = akeys.below.stretch(&state.arena, stretches, at)? else {
            akeys.leave_if(scanned(2, records.akey(state, at)?));
            return Ok(Step::More);
        };
        let (stretch, view) = (*stretch, at.view(&state.arena, stretch.last)?);
        match (AkeyStep { state, cont, at, stretch, view, lost_until, policy, outcomes: &self.outcomes }).run(round)? {
            Step::Done => akeys.below = AkeyProgress { done: Some(stretch.last), current: None },
            step => return Ok(step),
        }
        Ok(Step::More)
    }
}

impl AkeyProgress {
    /// The current stretch, or the next one in which the akey has versions and has changed.
    fn stretch(
        &mut self,
        mem: &impl Mem,
        stretches: Stretches<'_>,
        at: &AtAkey,
    ) -> Result<&mut Option<(Stretch, Round)>> {
        while self.current.is_none()
            && let Some(from) = self.done.map_or(Some(stretches.hull().first), Hlc::next)
            && let Some(stretch) =
                at.akey.oldest_epoch(mem, from)?.and_then(|oldest| stretches.reaching(oldest.max(from)))
        {
            let newest = match &at.akey.values {
                Values::None => Hlc::MIN,
                Values::Single(history) => history.newest_epoch(mem, stretch.last)?,
                Values::Array(array) => array.newest_epoch(mem, ALL_RECORDS, stretch.since, stretch.last)?,
            };
            match newest.max(at.view(mem, stretch.last)?.floor.epoch) > stretch.since {
                true => self.current = Some((stretch, Round::default())),
                false => self.done = Some(stretch.last),
            }
        }
        Ok(&mut self.current)
    }
}

/// Whether a dkey has one version, which is visible, on its tier, and packed if it can be. Most are so.
fn is_at_rest(state: &State, policy: Policy, object: &Object, dkey: &Dkey) -> Result<bool> {
    let mem = &state.arena;
    let Some(akey) = dkey.akeys.only(mem)?.map(|akey| dkey.akey(mem, akey)).transpose()? else { return Ok(false) };
    if [object.punches, dkey.punches, akey.punches].iter().any(|punches| !punches.is_empty()) {
        return Ok(false);
    }
    let only = match akey.values {
        Values::None => None,
        Values::Array(array) => array.only(mem)?.map(|extent| (extent.data, extent.bytes())),
        Values::Single(history) => match history.only(mem)?.and_then(|only| only.value) {
            Some(value) => Some(Value::read(mem, value).map(|value| (value.data(), value.len))?),
            None => None,
        },
    };
    let is_placed = |(data, bytes)| !matches!(data, Data::Arena(_)) || policy.tier_of(state, bytes) == Tier::Arena;
    Ok(only.is_some_and(is_placed) && (state.format() < Format::V9 || dkey.packable(mem, &object.punches)?.is_none()))
}
