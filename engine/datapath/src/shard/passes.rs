//! Aggregation passes of one container: what earlier ones have covered, and so what the next one has to look at.
//!
//! A pass skips the stretches between snapshots that are done, and in the newest one what has not changed. In format 9 that knowledge is
//! stored, so a restart repeats nothing. Work that found no space is tried again when there is some, with a backoff.

use daos_common::hlc::UNITS_PER_NS;
use daos_common::{Der, Epoch, Result};
use daos_vos::{Aggregated, Aggregation, VosCont};

/// The first wait before deferred work is tried again, and how often it doubles.
const RETRY: Epoch = 2_000_000_000 * UNITS_PER_NS;
const DOUBLINGS_MAX: u32 = 8;

/// What aggregation is asked to do.
#[derive(Clone, Copy, Debug)]
pub struct Goal {
    /// Up to this epoch.
    pub until: Epoch,
    /// The memory tier is short, and the data tier is less so: small values move there too.
    pub evicts: bool,
    /// Both tiers have space for rewrites.
    pub has_space: bool,
}

/// The ends of consecutive stretches, from epoch 0 on.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
struct Ends(Vec<Epoch>);

impl Ends {
    /// Those of `ends` before `last`, and that.
    fn up_to(ends: &[Epoch], last: Epoch) -> Ends {
        Ends(ends.iter().copied().filter(|end| *end < last).chain([last]).collect())
    }

    fn last(&self) -> Epoch {
        self.0.last().copied().unwrap_or(0)
    }

    /// The pass over these stretches, without what `done` covers; `None` if that is all.
    fn pass_after(&self, done: &Ends) -> Option<Aggregation> {
        let (mut pass, mut first) = (None::<Aggregation>, 0);
        for &end in &self.0 {
            let index = done.0.partition_point(|known| *known < first);
            let begins_alike = first == index.checked_sub(1).map_or(0, |before| done.0[before] + 1);
            let known = done.0.get(index).copied().filter(|known| begins_alike && *known <= end);
            if known != Some(end) {
                let longer = pass.map_or_else(|| Aggregation::new(first..=end), |pass| pass.and(first..=end));
                pass = Some(longer.since(known.unwrap_or(0)));
            }
            first = end + 1;
        }
        pass
    }
}

struct Running {
    pass: Aggregation,
    over: Ends,
    /// The end of its last stretch, as planned.
    planned: Epoch,
    evicts: bool,
    /// It covers all that earlier passes have deferred.
    retries: bool,
    is_of_released: bool,
}

/// See the module.
#[derive(Default)]
pub(super) struct Passes {
    /// What the last pass was over; `None` before the first.
    passed: Option<Ends>,
    /// What was done without deferring anything.
    settled: Ends,
    /// Small values up to this epoch have left the memory tier.
    evicted_until: Epoch,
    /// If work is deferred: the goal from which on it is tried again, and how often that has failed.
    retry_at: Option<Epoch>,
    failed_retries: u32,
    running: Option<Running>,
    /// Files that passes have skipped are no longer kept. The next pass is over those.
    pub(super) has_released: bool,
}

impl Passes {
    pub(super) fn is_running(&self) -> bool {
        self.running.is_some()
    }

    /// Forgets what was covered.
    pub(super) fn forget(&mut self) {
        *self = Passes {
            has_released: self.has_released || self.running.as_ref().is_some_and(|it| it.is_of_released),
            ..Passes::default()
        };
    }

    /// Whether a pass would find work, when the newest write was at `written`.
    pub(super) fn is_due(&self, goal: Goal, snapshots: &[Epoch], written: Epoch) -> bool {
        let Some(passed) = self.passed.as_ref().filter(|_| !self.is_running() && !self.has_released) else {
            return true;
        };
        let lost_snapshot = passed.0.iter().rev().skip(1).any(|end| snapshots.binary_search(end).is_err());
        let has_more_to_evict = goal.evicts && self.evicted_until < passed.last();
        lost_snapshot || has_more_to_evict || self.retries(goal) || written.min(goal.until) > passed.last()
    }

    fn retries(&self, goal: Goal) -> bool {
        goal.has_space && self.retry_at.is_some_and(|at| at <= goal.until)
    }

    /// Begins a pass, unless there is nothing to do.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub(super) fn begin(&mut self, cont: &VosCont, goal: Goal, snapshots: &[Epoch]) -> Result<()> {
        assert!(!self.is_running(), "a container has one pass at a time");
        if self.passed.is_none() {
            self.settled = Ends(cont.aggregated_stretches()?);
        }
        let (passed, retries) =
            (self.passed.as_ref().unwrap_or(&self.settled), self.retry_at.is_none() || self.retries(goal));
        if std::mem::take(&mut self.has_released) {
            let over = Ends::up_to(snapshots, passed.last());
            let pass = over.pass_after(&Ends::default()).expect("nothing counts as done").of_released();
            self.running =
                Some(Running { planned: pass.last(), pass, over, evicts: false, retries: false, is_of_released: true });
            return Ok(());
        }
        // Never back: what was aggregated stays so.
        let over = Ends::up_to(snapshots, goal.until.max(passed.last()));
        let done = if retries { &self.settled } else { passed };
        let pass = match goal.evicts {
            true => {
                over.pass_after(&Ends::up_to(&done.0, self.evicted_until.min(done.last()))).map(Aggregation::evicting)
            }
            false => over.pass_after(done),
        };
        match pass {
            Some(pass) => {
                self.running = Some(Running {
                    planned: pass.last(),
                    pass,
                    over,
                    evicts: goal.evicts,
                    retries,
                    is_of_released: false,
                })
            }
            None => (self.passed, self.retry_at) = (Some(over), self.retry_at.filter(|_| !retries)),
        }
        Ok(())
    }

    /// Goes on with the running pass.
    ///
    /// # Errors
    /// As [`VosCont::aggregate_with_io`].
    pub(super) fn advance(&mut self, cont: &VosCont, budget: usize) -> Result<Aggregated> {
        let Some(running) = &mut self.running else { return Ok(Aggregated::Done) };
        let outcome = cont.aggregate_with_io(&mut running.pass, budget)?;
        if let Some(finished) = self.running.take_if(|_| matches!(outcome, Aggregated::Done))
            && !finished.is_of_released
        {
            self.finish(cont, finished)?;
        }
        Ok(outcome)
    }

    fn finish(
        &mut self,
        cont: &VosCont,
        Running { pass, mut over, planned, evicts, retries, .. }: Running,
    ) -> Result<()> {
        // A prepared transaction has kept it from going further.
        if pass.last() < planned {
            over = Ends::up_to(&over.0, pass.last());
        }
        self.passed = Some(over.clone());
        if evicts && !pass.has_deferred() {
            self.evicted_until = over.last();
        }
        if !retries {
            return Ok(());
        }
        if pass.has_deferred() {
            self.retry_at = Some(over.last().saturating_add(RETRY << self.failed_retries.min(DOUBLINGS_MAX)));
            self.failed_retries += 1;
            return Ok(());
        }
        (self.settled, self.retry_at, self.failed_retries) = (over, None, 0);
        // What is stored stays true, and a restart only repeats more.
        cont.set_aggregated_stretches(&self.settled.0)
            .or_else(|error| if error.code() == Der::NOSPACE { Ok(()) } else { Err(error) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: a pass leaves out stretches that are done, and in the others what has not changed since their first part was done.
    #[test]
    fn passes_are_not_repeated() {
        let check = |ends: &[Epoch], expected: Option<Aggregation>| {
            let pass = Ends(ends.to_vec()).pass_after(&Ends(vec![10, 20, 35]));
            assert_eq!(format!("{pass:?}"), format!("{expected:?}"));
        };
        let new = Aggregation::new;
        check(&[10, 20, 35], None);
        check(&[10, 20, 50], Some(new(21..=50).since(35)));
        check(&[10, 20, 40, 50], Some(new(21..=40).since(35).and(41..=50)));
        check(&[10, 50], Some(new(11..=50).since(20)));
        check(&[20, 35], Some(new(0..=20).since(10)));
        check(&[7, 9], Some(new(0..=7).and(8..=9)));
    }
}
