//! The DTX leader's state machine, for one attempt of a transaction.
//!
//! ```text
//!     ┌───────────────── one-phase ──────────────────┐
//!     │                                              ▼
//! Admitted ──▶ Locked ──▶ Preparing ──▶ Voted ──▶ Committed
//!                                         ├─────▶ Aborted
//!                                         └─────▶ InDoubt (parallel only)
//! ```
//!
//! Before `Preparing` an error just ends the attempt: nothing is stored, and nobody else knows of it.
//! [`Progress::must_be_durable`] says where the leader waits for a flush.

use crate::promise::speak_for_all;
use daos_common::{Der, Epoch, Error, Result};
use daos_wire::tx::{TxPartPlace, TxWrite, is_busy};

/// Most parts of a parallel commit: their redundancy groups are compared pair by pair.
const PARALLEL_PARTS_MAX: usize = 64;

/// How a transaction is committed.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Protocol {
    /// The leader has the only part, and validates and applies it in one step.
    OnePhase,
    /// The others prepare; the leader's decision is the commit point.
    TwoPhase(Telling),
    /// The leader prepares with the others; the last prepare is the commit point.
    Parallel(Telling),
}

/// When the participants hear of a commit.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Telling {
    /// By a message of its own.
    AtOnce,
    /// With the next prepare, or in a batch.
    Deferred,
}

/// What the protocol depends on.
#[derive(Clone, Copy)]
pub struct Circumstances<'a> {
    /// All parts, the leader's first.
    pub places: &'a [TxPartPlace],
    /// The writes of the leader's part.
    pub writes: &'a [TxWrite],
    /// [`daos_wire::tx::TxHeader::waits`].
    pub waits: bool,
    /// It is a column update, so bystanders speak for its group too.
    pub is_column_update: bool,
    /// It has conditions that only the participants can check. A leader that has prepared could commit without them, once they are lost.
    pub has_unchecked_conditions: bool,
    /// The leader's store has a WAL. Without one there is no flush to save.
    pub has_wal: bool,
    /// All participants are known to have parallel and deferred commits.
    pub are_peers_current: bool,
}

impl Circumstances<'_> {
    /// Whether the outcome can be found without any one participant. A parallel commit needs that, or a leader's keys would stay locked
    /// after its restart for as long as a target without redundancy is away.
    #[inline]
    fn is_redundant(&self) -> bool {
        let groups = self.places.iter().map(|place| &place.groups[..]);
        self.is_column_update
            || groups.clone().map(<[_]>::len).sum::<usize>() <= PARALLEL_PARTS_MAX
                && speak_for_all(groups.clone(), groups.flatten(), 1)
    }
}

impl Protocol {
    /// The cheapest one that is safe.
    #[inline]
    pub fn choose(given: &Circumstances<'_>) -> Protocol {
        if given.places.len() == 1 {
            return Protocol::OnePhase;
        }
        if !given.are_peers_current {
            return Protocol::TwoPhase(Telling::AtOnce);
        }
        // What was punched is seldom asked for soon. Other transactions would often meet the locks of the one before, and have to ask.
        let defers = given.waits || given.writes.iter().all(|write| matches!(write, TxWrite::Punch { .. }));
        let telling = if defers { Telling::Deferred } else { Telling::AtOnce };
        let is_parallel = given.has_wal && given.is_redundant() && !given.has_unchecked_conditions;
        if is_parallel { Protocol::Parallel(telling) } else { Protocol::TwoPhase(telling) }
    }

    /// Whether the leader prepares its own part.
    #[inline]
    pub fn is_parallel(self) -> bool {
        matches!(self, Protocol::Parallel(_))
    }

    /// Whether a commit may be told later.
    #[inline]
    pub fn is_deferred(self) -> bool {
        matches!(self, Protocol::TwoPhase(Telling::Deferred) | Protocol::Parallel(Telling::Deferred))
    }
}

/// Where an attempt is.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum State {
    /// The leader's part is checked, and has its space.
    Admitted,
    /// Its keys are locked, and its reads are valid.
    Locked,
    /// The participants are being asked. In a parallel commit the leader's prepared entry is written.
    Preparing,
    /// Each participant has answered or timed out.
    Voted,
    /// The leader's writes and its decision are written.
    Committed,
    /// The leader's store has nothing of the attempt.
    Aborted,
    /// The leader's prepared entry could not be removed, so [`crate::resume`] finds the outcome.
    InDoubt,
}

/// A change of the leader's store.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Record {
    /// Its prepared entry.
    Prepare,
    /// Its writes, with the decision.
    Commit,
    /// The removal of its prepared entry.
    Abort,
}

/// An attempt's protocol and state.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Progress {
    protocol: Protocol,
    state: State,
}

impl Progress {
    /// An attempt that was just admitted.
    #[inline]
    pub fn new(protocol: Protocol) -> Progress {
        Progress { protocol, state: State::Admitted }
    }

    /// Its protocol.
    #[inline]
    pub fn protocol(self) -> Protocol {
        self.protocol
    }

    /// Its state.
    #[inline]
    pub fn state(self) -> State {
        self.state
    }

    /// Takes a step.
    ///
    /// # Panics
    /// If the protocol has no such step.
    #[inline]
    pub fn advance(&mut self, next: State) {
        let is_one_phase = self.protocol == Protocol::OnePhase;
        let is_legal = match next {
            State::Admitted => false,
            State::Locked => self.state == State::Admitted && !is_one_phase,
            State::Preparing => self.state == State::Locked,
            State::Voted => self.state == State::Preparing,
            State::Committed if is_one_phase => self.state == State::Admitted,
            State::Committed | State::Aborted => self.state == State::Voted,
            State::InDoubt => self.state == State::Voted && self.protocol.is_parallel(),
        };
        assert!(is_legal, "a leader can't go from {self:?} to {next:?}");
        self.state = next;
    }

    /// What has to be durable before the leader leaves this state, or tells anybody of the outcome.
    #[inline]
    pub fn must_be_durable(self) -> Option<Record> {
        match (self.protocol, self.state) {
            // The entry makes a restarted leader ask the others, instead of presuming an abort.
            (Protocol::Parallel(_), State::Preparing) => Some(Record::Prepare),
            // The prepared parts imply the commit and its epoch.
            (Protocol::Parallel(_), State::Committed) => None,
            // A silent participant may have prepared, so a restart would turn the abort into a commit.
            (Protocol::Parallel(_), State::Aborted) => Some(Record::Abort),
            // Nothing else records the commit.
            (Protocol::OnePhase | Protocol::TwoPhase(_), State::Committed) => Some(Record::Commit),
            // Presumed abort: a leader without an entry answers "aborted".
            (Protocol::OnePhase | Protocol::TwoPhase(_), State::Preparing | State::Aborted) => None,
            (_, State::Admitted | State::Locked | State::Voted | State::InDoubt) => None,
        }
    }
}

/// The epoch of the commit, if all have prepared: the latest, since each has let earlier reads pass.
///
/// # Errors
/// The reason of the abort.
#[inline]
pub fn tally(attempt: Epoch, votes: &[Result<Epoch>]) -> Result<Epoch> {
    let mut epoch = attempt;
    for vote in votes {
        match vote {
            Ok(prepared) => epoch = epoch.max(*prepared),
            Err(_) => return Err(reason(votes)),
        }
    }
    Ok(epoch)
}

/// Whether the participant that voted so has to hear of an abort.
pub fn may_have_prepared(vote: &Result<Epoch>) -> bool {
    vote.as_ref().err().is_none_or(is_inconclusive)
}

/// Whether an error leaves the outcome open. One that refuses for now may hold an earlier attempt.
pub fn is_inconclusive(error: &Error) -> bool {
    is_silence(error) || error.code() == Der::INPROGRESS
}

/// Of several refusals the one that tells the client most: what lets it do better, else that somebody is silent, for
/// which it is to try again.
fn reason(votes: &[Result<Epoch>]) -> Error {
    let errors = || votes.iter().filter_map(|vote| vote.as_ref().err());
    let spoken = errors().find(|error| error.code() == Der::TX_RESTART).or_else(|| errors().find(|e| !is_silence(e)));
    match (spoken, errors().next()) {
        // "Busy" would tell the client that nothing is left of this attempt.
        (Some(error), _) if is_busy(error.code()) && errors().any(is_inconclusive) => {
            Der::INPROGRESS.err(error.message())
        }
        (Some(error), _) => error.clone(),
        (None, Some(silent)) => Der::INPROGRESS.err(format!("a participant does not answer: {silent}")),
        (None, None) => Der::MISC.into(),
    }
}

/// Whether an error leaves open what the other side has done.
fn is_silence(error: &Error) -> bool {
    matches!(error.code(), Der::UNREACH | Der::TIMEDOUT | Der::NOREPLY | Der::HG | Der::PROTO)
}

#[cfg(test)]
mod tests {
    use super::*;
    use daos_common::Rank;
    use daos_wire::tx::{TxGroup, TxTarget};

    /// Aim: each circumstance takes away the optimisation that depends on it, and no other.
    #[test]
    fn the_protocol_follows_the_circumstances() {
        let places = [0, 1, 2].map(|rank| TxPartPlace {
            target: TxTarget { rank: Rank(rank), target: 0 },
            len: 0,
            groups: [TxGroup { number: 0, needed: 2 }].into_iter().collect(),
        });
        let writes = &[TxWrite::Elsewhere];
        let best = Circumstances {
            places: &places,
            writes,
            waits: true,
            is_column_update: false,
            has_unchecked_conditions: false,
            has_wal: true,
            are_peers_current: true,
        };
        let check = |given, protocol| assert_eq!(Protocol::choose(&given), protocol);
        check(best, Protocol::Parallel(Telling::Deferred));
        check(Circumstances { waits: false, ..best }, Protocol::Parallel(Telling::AtOnce));
        check(Circumstances { has_wal: false, ..best }, Protocol::TwoPhase(Telling::Deferred));
        check(Circumstances { has_unchecked_conditions: true, ..best }, Protocol::TwoPhase(Telling::Deferred));
        check(Circumstances { are_peers_current: false, ..best }, Protocol::TwoPhase(Telling::AtOnce));
        check(Circumstances { places: &places[..1], ..best }, Protocol::OnePhase);
        let two = Circumstances { places: &places[..2], ..best };
        check(two, Protocol::TwoPhase(Telling::Deferred));
        check(Circumstances { is_column_update: true, ..two }, Protocol::Parallel(Telling::Deferred));
    }

    /// Aim: a leader with participants can't commit without their votes.
    #[test]
    #[should_panic(expected = "a leader can't go")]
    fn no_state_is_skipped() {
        Progress::new(Protocol::Parallel(Telling::AtOnce)).advance(State::Committed);
    }
}
