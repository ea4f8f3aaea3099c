//! Aggregation of the versions of one akey in one stretch.
//!
//! An akey [exists](crate::index::akey::Akey::exists) as long as it has a version with data, even if punches of its value or extents hide
//! that. So the last such version stays as a *witness*, with as little data as it can have, and listings of keys don't change.

use super::coalesce::Policy;
use super::cut::Cut;
use super::rewrite::{Outcomes, Plan, Source};
use super::stretches::{BATCH, Stretch};
use crate::index::akey::Values;
use crate::index::btree::Words;
use crate::index::checksums::{self, Row, SumsRef};
use crate::index::container::ContState;
use crate::index::data::{Data, VALUE_HEADER, Value};
use crate::index::evtree::{ALL_RECORDS, Array, Extent};
use crate::index::history::{History, Revision, version_probe};
use crate::index::visibility::Piece;
use crate::maintenance::walk::AtAkey;
use crate::media::address::Addr;
use crate::media::arena::format::UNIT;
use crate::media::run::Tier;
use crate::media::tx::{State, Tx};
use crate::media::version::{Hlc, View};
use daos_common::{Der, Result};
use daos_failpoints::planted::{self, Bug};
use std::ops::Bound;

/// Extents that one step looks at, and bytes that it verifies.
const LOOK: usize = 256;
const VERIFIED_MAX_BYTES: u64 = 256 << 10;
/// A rewrite takes a limited number of pieces, so very small ones need several rounds.
const ROUNDS_MAX: u8 = 4;

/// How far the work on one stretch of an akey is. Each round drops what is hidden, and then coalesces the rest.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Round {
    number: u8,
    /// The last extent that was checked for being hidden.
    checked: Option<Words>,
    /// Once all were: the record that coalescing has come to.
    coalesced: Option<u64>,
    /// [`Outcomes::committed`] when coalescing began.
    rewrites_before: u64,
}

/// What a step has come to.
pub(super) enum Step {
    More,
    Rewrite(Plan),
    Done,
}

/// One step on an akey. Its functions fail with `DF_INVAL` on damage.
pub(super) struct AkeyStep<'a> {
    pub(super) state: &'a mut State,
    pub(super) cont: &'a ContState,
    pub(super) at: &'a AtAkey,
    pub(super) stretch: Stretch,
    /// At the end of the stretch.
    pub(super) view: View,
    /// See [`crate::VosCont::set_lost_groups`].
    pub(super) lost_until: Option<Hlc>,
    pub(super) policy: Policy,
    pub(super) outcomes: &'a Outcomes,
}

impl AkeyStep<'_> {
    pub(super) fn run(&mut self, round: &mut Round) -> Result<Step> {
        match (self.at.akey.values, round.coalesced) {
            (Values::Single(history), None) => self.single_values(history, round),
            (Values::Array(array), None) => self.drop_hidden_extents(array, round).map(|()| Step::More),
            (Values::Array(array), Some(from)) => self.coalesce(array, from, round),
            (Values::None | Values::Single(_), _) => Ok(Step::Done),
        }
    }

    fn single_values(&mut self, mut history: History, round: &mut Round) -> Result<Step> {
        let mem = &self.state.arena;
        let data = history.newest_data(mem, self.view)?;
        // A punch that hides nothing matters only where older data was lost.
        let visible = history.visible(mem, self.view)?.filter(|_| data.is_some() || self.lost_until.is_some());
        let oldest = history.iter_from(mem, Bound::Included(version_probe(self.stretch.first.start())))?;
        let mut hidden = oldest.take(BATCH).collect::<Result<Vec<_>>>()?;
        hidden.retain(|old| self.stretch.contains(old.version.epoch) && ![data, visible].contains(&Some(*old)));
        if !hidden.is_empty() {
            return self.state.maintain(|tx| {
                hidden.iter().try_for_each(|old| history.remove(tx, old).and_then(|()| Value::free(tx, old.value)))?;
                self.at.store_values(tx, self.cont, Values::Single(history)).map(|()| Step::More)
            });
        }
        round.coalesced = Some(0);
        let Some(Revision { version, value: Some(value) }) =
            data.filter(|data| self.stretch.contains(data.version.epoch))
        else {
            return Ok(Step::Done);
        };
        let value = Value::read(mem, value)?;
        if data != visible && value.len > UNIT {
            self.try_change(|tx| {
                let witness = Some(shrunk(tx, &value)?);
                history.put(tx, Revision { version, value: witness }).map(|_| Values::Single(history))
            })?;
        } else if data == visible && self.policy.is_misplaced(self.state, value.data(), value.len) {
            return self.rewrite(Source::Value(value), Tier::Blob);
        }
        Ok(Step::Done)
    }

    /// Looks at some extents: removes the hidden ones, and cuts those that are hidden in part.
    fn drop_hidden_extents(&mut self, array: Array, round: &mut Round) -> Result<()> {
        let (mem, mut hidden, mut cuts) = (&self.state.arena, Vec::new(), Vec::<Cut>::new());
        let is_new = |extent: &Extent| Some(extent.key()) > round.checked;
        let (records, epochs) =
            (round.checked.map_or(0, |key| key[0])..u64::MAX, self.stretch.first..=self.stretch.last);
        let extents = array.select(mem, records, epochs, LOOK, is_new)?;
        for extent in &extents {
            round.checked = Some(extent.key());
            match array.uncovered(mem, self.view, &Piece::whole(*extent))? {
                visible if visible.is_empty() => hidden.push(*extent),
                visible => match Cut::plan(mem, *extent, &visible) {
                    Err(error) if error.code() == Der::CSUM => {
                        tracing::error!("an extent written at {} is not cut: {error}", extent.version.epoch.0);
                        self.cont.suspect(self.at.path(mem)?);
                    }
                    cut => cuts.extend(cut?),
                },
            }
            if hidden.len() + cuts.len() >= BATCH
                || cuts.iter().map(|cut| cut.verified_bytes).sum::<u64>() >= VERIFIED_MAX_BYTES
            {
                break;
            }
        }
        if extents.len() < LOOK && extents.last().is_none_or(|last| round.checked == Some(last.key())) {
            (round.coalesced, round.rewrites_before) = (Some(0), self.outcomes.committed.get());
        }
        let view = self.view;
        let apply = |tx: &mut Tx<'_>, cuts: &[Cut]| {
            let mut array = array;
            remove_hidden(tx, &mut array, view, &hidden)?;
            cuts.iter().try_for_each(|cut| cut.apply(tx, &mut array)).map(|()| Values::Array(array))
        };
        // Cuts need space for their entries. Removals need none.
        let is_applied = !cuts.is_empty() && self.try_change(|tx| apply(tx, &cuts))?;
        if !is_applied && !hidden.is_empty() {
            self.try_change(|tx| apply(tx, &[]))?;
        }
        Ok(())
    }

    fn coalesce(&mut self, mut array: Array, from: u64, round: &mut Round) -> Result<Step> {
        let floor = self.lost_until.max(self.cont.coalescing_floor.get());
        let view = self.view.above(self.stretch.first.start()).above(floor.map(Hlc::end).unwrap_or_default());
        if round.number < ROUNDS_MAX
            && let Some(found) = self.policy.next_window(self.state, &array, view, from)?
        {
            assert!(found.next > from, "coalescing advances");
            round.coalesced = Some(found.next);
            return found.run.map_or(Ok(Step::More), |(pieces, tier)| self.rewrite(Source::Pieces(pieces), tier));
        }
        if self.outcomes.committed.get() > round.rewrites_before {
            *round = Round { number: round.number + 1, ..Round::default() };
            return Ok(Step::More);
        }
        if array.tree.root().is_some() {
            self.try_change(|tx| array.tree.shrink(tx).map(|()| Values::Array(array)))?;
        }
        Ok(Step::Done)
    }

    fn rewrite(&self, source: Source, tier: Tier) -> Result<Step> {
        Ok(Step::Rewrite(Plan { path: self.at.path(&self.state.arena)?, epoch: self.stretch.last, source, tier }))
    }

    /// Commits new values of the akey; `false` if there is no space, and that is left to a later pass.
    fn try_change(&mut self, change: impl FnOnce(&mut Tx<'_>) -> Result<Values>) -> Result<bool> {
        match self.state.maintain(|tx| change(tx).and_then(|values| self.at.store_values(tx, self.cont, values))) {
            Err(error) if error.code() == Der::NOSPACE => {
                self.outcomes.is_deferred.set(true);
                Ok(false)
            }
            outcome => outcome.map(|()| true),
        }
    }
}

/// Removes hidden extents, but for a witness.
fn remove_hidden(tx: &mut Tx<'_>, array: &mut Array, view: View, hidden: &[Extent]) -> Result<()> {
    let has_data = |extent: &Extent| extent.data != Data::Punched && view.contains(extent.version);
    let candidate = hidden.iter().copied().find(has_data);
    hidden.iter().filter(|extent| Some(**extent) != candidate).try_for_each(|extent| array.remove(tx, extent))?;
    let Some(last) = candidate else { return Ok(()) };
    if array.select(tx, ALL_RECORDS, view.floor.epoch..=view.epoch, 2, has_data)?.len() > 1
        || planted::is(Bug::WitnessDropped)
    {
        return array.remove(tx, &last);
    }
    last.free(tx)?;
    array.replace(tx, Extent { hi: last.lo + 1, data: Data::Elsewhere, sums: last.sums.without_data(), ..last })
}

/// Frees a hidden value, and returns the record of a witness of one byte.
fn shrunk(tx: &mut Tx<'_>, value: &Value) -> Result<Addr> {
    let (data, mut sums) = (tx.alloc(VALUE_HEADER + 1)?.plus(VALUE_HEADER), SumsRef::NONE);
    tx.write_new(data, &[0])?;
    if let Some(kind) = Row::read(tx, value.sums)?.map(|row| row.kind) {
        let mut sum = Vec::new();
        kind.sum(&[0], &mut sum);
        sums = checksums::store(tx, kind, 1, &sum)?;
    }
    Value::free(tx, Some(value.at))?;
    Value::create(tx, Data::Arena(data).place(1), sums)
}
