//! Questions about a transaction (TxStatus), and their answers.

use crate::map::MapView;
use crate::participant::Held;
use crate::promise::Promise;
use daos_common::{Der, Epoch, Result};
use daos_wire::tx::{TxOutcome, TxTarget};

/// The fields of a [`daos_wire::tx::TxStatusRequest`] that say who asks, and why.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Question {
    /// Version of the map that placed the transaction; `None` if nobody can decide without the leader.
    pub placed_by: Option<u32>,
    /// Version of the map that has lost the leader, or 0. Who answers needs that map first.
    pub lost_in: u32,
    /// The attempt of a leader that resumes, or 0.
    pub resumed: Epoch,
}

/// A transaction's entry in the DTX table.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Entry {
    /// Prepared at this epoch.
    Prepared(Epoch),
    /// Committed at this epoch.
    Committed(Epoch),
}

/// What the target that is asked has of the transaction.
#[derive(Clone, Copy)]
pub struct Knowledge<'a> {
    /// In its store.
    pub entry: Option<Entry>,
    /// The part that waits for an outcome.
    pub held: Option<Held<'a>>,
    /// It leads an attempt now.
    pub is_running: bool,
    /// It has led the commit, and deferred telling it.
    pub is_deferred: bool,
}

/// An answer, and what has to happen before it is sent.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Response {
    /// This outcome, once the store is durable.
    Settled(TxOutcome),
    /// "Committed" at this epoch, at once: a commit is deferred only when no crash can undo it.
    Deferred(Epoch),
    /// "Undecided", at once. Somebody waits now, so the commit must not be deferred.
    Running,
    /// "Prepared", once the store is durable. The leader may commit on that, so aborts of earlier attempts must no longer count.
    Renewed {
        /// The attempt that the part stands for from now on.
        attempt: Epoch,
        /// Epoch of the part.
        epoch: Epoch,
    },
}

impl Question {
    /// A participant's question to its leader.
    pub fn to_leader(promise: &Promise, map: &impl MapView) -> Question {
        Question { placed_by: promise.needs_no_leader(map).then_some(promise.map_version), lost_in: 0, resumed: 0 }
    }

    fn is_to_leader(&self) -> bool {
        self.lost_in == 0 && self.resumed == 0
    }

    /// That target `own` may answer at all.
    ///
    /// # Errors
    /// `STALE`: it is the leader and was lost meanwhile, so others may have decided without it.
    pub fn check_authority(&self, map: &impl MapView, own: TxTarget) -> Result<()> {
        if self.is_to_leader() && self.placed_by.is_some_and(|version| map.has_lost(own, version)) {
            return Err(Der::STALE.err(format!("target {} has been lost since", own.target)));
        }
        Ok(())
    }

    /// The answer of target `own`.
    ///
    /// # Errors
    /// `STALE`: a leader resumes that was lost meanwhile; `INPROGRESS`: a resync meets the attempt of a new leader.
    pub fn answer(&self, known: Knowledge<'_>, map: &impl MapView, own: TxTarget) -> Result<Response> {
        let is_resuming = known.held.is_some_and(|held| held.promise.leader.target == own);
        let has_leader = |held: Held<'_>| !map.has_lost(held.promise.leader.target, held.promise.map_version);
        Ok(match known.entry {
            Some(Entry::Committed(epoch)) if known.is_deferred => Response::Deferred(epoch),
            Some(Entry::Committed(epoch)) => Response::Settled(TxOutcome::Committed(epoch)),
            _ if self.is_to_leader() && known.is_running => Response::Running,
            _ if self.is_to_leader() && is_resuming => Response::Settled(TxOutcome::Undecided),
            _ if self.is_to_leader() => Response::Settled(TxOutcome::Aborted),
            // The client has resent it to a new leader, who may still abort. That part is no vote for the lost leader's attempt.
            Some(Entry::Prepared(_)) if self.resumed == 0 && known.held.map_or(known.is_running, has_leader) => {
                return Err(Der::INPROGRESS.err("an attempt of another leader is prepared"));
            }
            Some(Entry::Prepared(epoch)) if self.resumed == 0 => Response::Settled(TxOutcome::Prepared(epoch)),
            // A part that another map has placed is left from an earlier attempt.
            _ => match known.held.filter(|held| Some(held.promise.map_version) == self.placed_by) {
                Some(held) if held.promise.is_orphaned(map) => {
                    return Err(Der::STALE.err("the leader has been lost since"));
                }
                Some(held) => Response::Renewed { attempt: held.attempt.max(self.resumed), epoch: held.epoch },
                None => Response::Settled(TxOutcome::Aborted),
            },
        })
    }
}

/// The commit that one of the answers tells of. It stands, whoever else is silent.
pub(crate) fn known_commit(answers: &[Result<TxOutcome>]) -> Option<TxOutcome> {
    answers.iter().flatten().copied().find(|outcome| matches!(outcome, TxOutcome::Committed(_)))
}
