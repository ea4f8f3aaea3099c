//! DTX resync: when the pool map has lost a transaction's leader, its participants determine the outcome among themselves.
//!
//! `daos_wire::tx` says why that is safe, and what each answer means.

use crate::map::MapView;
use crate::participant::Held;
use crate::promise::speak_for_all;
use crate::status::{Question, known_commit};
use daos_common::pool_map::ComponentState;
use daos_common::{Der, Result};
use daos_wire::tx::{TxOutcome, TxParty, TxTarget};

/// One round of questions to the other participants.
pub struct Resync<'a> {
    /// What to ask.
    pub question: Question,
    /// Whom.
    pub asked: Vec<&'a TxParty>,
    held: Held<'a>,
}

impl<'a> Resync<'a> {
    /// Plans the round of target `own`.
    ///
    /// # Errors
    /// `UNREACH`: too few are left who speak for one of the groups.
    pub fn begin(held: Held<'a>, map: &impl MapView, own: TxTarget) -> Result<Resync<'a>> {
        let promise = held.promise;
        if let Some(group) = promise.unspoken(map, ComponentState::takes_part)
            && !promise.is_written_off(map)
        {
            return Err(Der::UNREACH.err(format!("too many of those who speak for redundancy group {group} are away")));
        }
        let question = Question { placed_by: Some(promise.map_version), lost_in: map.version(), resumed: 0 };
        Ok(Resync { question, asked: promise.witnesses(map, own), held })
    }

    /// The outcome, from the answers of those asked, in their order.
    ///
    /// # Errors
    /// `STALE`: the map changed meanwhile; that of an answer.
    pub fn conclude(&self, map: &impl MapView, answers: Vec<Result<TxOutcome>>) -> Result<TxOutcome> {
        assert_eq!(answers.len(), self.asked.len(), "an answer or an error for each question");
        if map.version() != self.question.lost_in {
            return Err(Der::STALE.err("the pool map has changed"));
        }
        if let Some(known) = known_commit(&answers) {
            return Ok(known);
        }
        let promise = self.held.promise;
        // One that was lost since may have come back with an empty or older store, so what it doesn't know proves nothing.
        let was_lost = |party: &TxParty| map.has_lost(party.target, promise.map_version);
        let reliable = promise.participants.iter().filter(|party| !was_lost(party) && map.in_service(party.target));
        let is_spoken = speak_for_all(reliable.map(|party| &party.groups[..]), promise.groups(), 0);
        let mut epoch = self.held.epoch;
        let mut is_aborted = false;
        for (party, answer) in self.asked.iter().zip(answers) {
            match answer? {
                TxOutcome::Prepared(other) => epoch = epoch.max(other),
                _ => is_aborted |= !(is_spoken && was_lost(party)),
            }
        }
        Ok(if is_aborted { TxOutcome::Aborted } else { TxOutcome::Committed(epoch) })
    }
}
