//! Recovery of a parallel commit by its restarted leader. It may have answered the client, so it has to find the same outcome again.
//!
//! While the pool map has not lost it, it decides: committed if all have prepared. Once the participants go on without it, it follows
//! them. They keep a commit until it has heard, so a transaction that none of them knows was aborted.

use crate::map::MapView;
use crate::participant::{Held, RESUMED_AFTER_LOSS};
use crate::promise::{Promise, speak_for_all};
use crate::status::{Question, known_commit};
use daos_common::pool_map::ComponentState;
use daos_common::{Der, Error, Result};
use daos_wire::tx::{TxOutcome, TxParty};

/// One round of questions to the participants.
pub struct Resume<'a> {
    /// What to ask.
    pub question: Question,
    /// Whom.
    pub asked: Vec<&'a TxParty>,
    held: Held<'a>,
    map_version: u32,
    decider: Decider,
    is_written_off: bool,
}

/// Who may decide, unless somebody knows of a commit.
enum Decider {
    Leader,
    Participants,
    /// The leader was lost, and too many participants are away.
    Nobody,
}

impl<'a> Resume<'a> {
    /// Plans the round.
    pub fn begin(held: Held<'a>, map: &impl MapView) -> Resume<'a> {
        let promise = held.promise;
        let is_orphaned = promise.is_orphaned(map);
        let is_written_off = are_absent_written_off(promise, map);
        let decider = match is_orphaned {
            true if promise.unspoken(map, ComponentState::takes_part).is_none() => Decider::Participants,
            true if !is_written_off => Decider::Nobody,
            _ => Decider::Leader,
        };
        let placed_by = Some(promise.map_version);
        let question = match is_orphaned {
            true => Question { placed_by, lost_in: map.version(), resumed: 0 },
            false if promise.preparing().any(|party| map.has_lost(party.target, promise.map_version)) => {
                Question { placed_by, lost_in: 0, resumed: RESUMED_AFTER_LOSS }
            }
            // A leader prepares at the epoch that numbers its attempt.
            false => Question { placed_by, lost_in: 0, resumed: held.epoch },
        };
        let asked = promise.witnesses(map, promise.leader.target);
        Resume { question, asked, held, map_version: map.version(), decider, is_written_off }
    }

    /// The outcome, from the answers of those asked, in their order.
    ///
    /// # Errors
    /// `UNREACH`: too few participants are left; `STALE`: the map changed meanwhile; that of an answer.
    pub fn conclude(&self, map: &impl MapView, answers: Vec<Result<TxOutcome>>) -> Result<TxOutcome> {
        assert_eq!(answers.len(), self.asked.len(), "an answer or an error for each question");
        if map.version() != self.map_version {
            return Err(Der::STALE.err("the pool map has changed"));
        }
        if let Some(known) = known_commit(&answers) {
            return Ok(known);
        }
        let mut epoch = self.held.epoch;
        let mut ready = Vec::new();
        let mut unaware = Vec::new();
        for (party, answer) in self.asked.iter().zip(answers) {
            match answer? {
                // A vote is later than its attempt. This is left from an earlier one, which a resync would commit at another epoch.
                TxOutcome::Prepared(other) if self.question.resumed != 0 && other < self.held.epoch => {
                    unaware.push(*party)
                }
                TxOutcome::Prepared(other) => {
                    epoch = epoch.max(other);
                    ready.push(*party);
                }
                _ => unaware.push(*party),
            }
        }
        let is_spoken = self.is_spoken(map, &ready);
        // One that was lost since may have come back empty, so what it doesn't know proves nothing.
        let is_refused = unaware.iter().any(|party| !is_spoken || !self.was_lost(map, party));
        match self.decider {
            Decider::Participants if ready.is_empty() => Ok(TxOutcome::Aborted),
            Decider::Participants => Ok(TxOutcome::Undecided),
            Decider::Leader if is_refused => Ok(TxOutcome::Aborted),
            Decider::Leader if is_spoken || self.is_written_off => Ok(TxOutcome::Committed(epoch)),
            Decider::Leader | Decider::Nobody => Err(too_few()),
        }
    }

    /// Whether a target may lack a commit, or have it at another epoch.
    pub fn has_losses(&self, map: &impl MapView) -> bool {
        self.held.promise.parties().any(|party| self.was_lost(map, party))
    }

    fn was_lost(&self, map: &impl MapView, party: &TxParty) -> bool {
        map.has_lost(party.target, self.held.promise.map_version)
    }

    /// Whether those that have prepared speak for all who haven't.
    fn is_spoken(&self, map: &impl MapView, ready: &[&TxParty]) -> bool {
        let promise = self.held.promise;
        let reliable = ready.iter().copied().filter(|party| !self.was_lost(map, party));
        let bystanders =
            promise.participants.iter().filter(|party| party.is_bystander() && map.in_service(party.target));
        let speakers = reliable.chain(bystanders).chain([&promise.leader]).map(|party| &party.groups[..]);
        ready.len() == promise.preparing().count() || speak_for_all(speakers, promise.groups(), 0)
    }
}

/// Whether an administrator has accepted the loss of all participants that are away, and there are some.
fn are_absent_written_off(promise: &Promise, map: &impl MapView) -> bool {
    let newest = promise.participants.iter().filter_map(|party| map.failed_in(party.target)).max();
    newest.is_some() && newest <= map.accepted()
}

fn too_few() -> Error {
    Der::UNREACH.err("too many participants are away to find the outcome")
}
