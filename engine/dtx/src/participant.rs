//! A prepared part: what a second prepare or an outcome does to it, and whom it asks.
//!
//! A leader may try a transaction again after it gave an attempt up. Attempts have growing numbers, so that a late message about one
//! doesn't undo a later one.

use crate::map::MapView;
use crate::promise::Promise;
use daos_common::{Der, Epoch, Result};
use daos_wire::tx::{TxOutcome, TxTarget};

/// The attempt of a part whose leader has resumed after a loss. See [`Held::check_committed_attempt`].
pub const RESUMED_AFTER_LOSS: Epoch = Epoch::MAX;

/// A part that is prepared on this target.
#[derive(Clone, Copy)]
pub struct Held<'a> {
    /// Its parties.
    pub promise: &'a Promise,
    /// The latest attempt that it stands for; 0 after a restart.
    pub attempt: Epoch,
    /// Epoch of its entry.
    pub epoch: Epoch,
}

/// A request to prepare.
#[derive(Clone, Copy)]
pub struct Proposal<'a> {
    /// Its parties.
    pub promise: &'a Promise,
    /// Its attempt.
    pub attempt: Epoch,
    /// It is of a parallel commit.
    pub is_parallel: bool,
}

/// What an outcome does to a prepared part.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Settlement {
    /// It stays prepared.
    Keep,
    /// It is removed without effect.
    Discard,
    /// It is applied at this epoch.
    Commit(Epoch),
}

/// How a prepared part that hears nothing finds its outcome.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Recovery {
    /// It is the leader's own: [`crate::resume`].
    Resume,
    /// The leader is lost: [`crate::resync`].
    Resync,
    /// The leader knows.
    AskLeader,
}

impl Held<'_> {
    /// Whether it can stand for another prepare of its transaction. If not, it has to end first.
    pub fn can_serve(&self, proposal: Proposal<'_>) -> bool {
        // The epoch of a commit follows from the entries, so each has to be later than the attempt.
        let fits = proposal.attempt == self.attempt
            || !proposal.is_parallel && (self.attempt..self.epoch).contains(&proposal.attempt);
        // What another leader says about its attempt would count for this one.
        fits && proposal.promise.leader.target == self.promise.leader.target
            && proposal.promise.is_column_update() == self.promise.is_column_update()
    }

    /// What the outcome of the attempts up to `attempt` does to it.
    #[inline]
    pub fn settlement(&self, outcome: TxOutcome, attempt: Epoch) -> Settlement {
        match outcome {
            TxOutcome::Undecided | TxOutcome::Prepared(_) => Settlement::Keep,
            TxOutcome::Aborted if attempt < self.attempt => Settlement::Keep,
            TxOutcome::Aborted => Settlement::Discard,
            // Committed before it was prepared: the prepare came late, and all of it was done before.
            TxOutcome::Committed(epoch) if epoch < self.epoch => Settlement::Discard,
            TxOutcome::Committed(epoch) => Settlement::Commit(epoch),
        }
    }

    /// That an abort which comes unasked can be judged. It doesn't name its leader, and a lost one may go on sending it. So only the
    /// same attempt shows that it is meant for this part; an earlier one changes nothing.
    ///
    /// # Errors
    /// `INPROGRESS`: it is of a later attempt, or a restart has lost the part's. The part ends by asking its own leader.
    pub fn check_aborted_attempt(&self, attempt: Epoch) -> Result<()> {
        if attempt > self.attempt {
            return Err(Der::INPROGRESS.err("another attempt may be prepared, whose leader has to be asked"));
        }
        Ok(())
    }

    /// That a commit which the leader may not have flushed still counts. A leader that resumes without a lost participant's vote
    /// may find another epoch than before its restart, and a message of then may still arrive.
    ///
    /// # Errors
    /// `INPROGRESS`: it may be such a message. The part ends by the new decision, or by asking.
    #[inline]
    pub fn check_committed_attempt(&self, attempt: Epoch) -> Result<()> {
        if self.attempt == RESUMED_AFTER_LOSS && attempt != RESUMED_AFTER_LOSS {
            return Err(Der::INPROGRESS.err("the leader has restarted since, and has to be asked"));
        }
        Ok(())
    }

    /// That an outcome from a leader still counts on target `own`. Once the leader is lost, this target may have answered a resync with
    /// "prepared", and another may have committed on that.
    ///
    /// # Errors
    /// `STALE`: it is an abort that comes too late. The leader must not report it; the resync decides.
    #[inline]
    pub fn check_told(&self, outcome: TxOutcome, map: &impl MapView, own: TxTarget) -> Result<()> {
        if outcome == TxOutcome::Aborted && self.recovery(map, own) == Recovery::Resync {
            return Err(Der::STALE.err("the leader has been lost, so the participants decide"));
        }
        Ok(())
    }

    /// How target `own` finds its outcome.
    pub fn recovery(&self, map: &impl MapView, own: TxTarget) -> Recovery {
        if self.promise.leader.target == own {
            Recovery::Resume
        } else if self.promise.is_orphaned(map) {
            Recovery::Resync
        } else {
            Recovery::AskLeader
        }
    }
}
