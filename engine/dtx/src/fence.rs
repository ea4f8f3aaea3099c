//! Fencing: keeps a resync from committing an attempt that its leader has given up or forgotten.
//!
//! A resync commits what all participants have prepared. So once a client has its answer, no late prepare may be accepted. After a
//! commit the resend table shows that one is late. Before the refusal of a resend, the leader sets a [`Fence`] at each participant.

use crate::leader::is_inconclusive;
use crate::status::Question;
use daos_common::{Der, Epoch, Error, Result};
use daos_wire::tx::{TxOutcome, is_busy};

/// The last attempt of a transaction that a participant refuses. It needn't be stored: a prepare doesn't outlive its connection.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Fence {
    /// Compared first: a newer map may have another leader, with a slower clock.
    pub map_version: u32,
    /// By the leader's clock.
    pub attempt: Epoch,
}

impl Fence {
    /// The question that carries it. It is that of a resync, so an engine without fences still tells what it holds.
    pub fn question(self) -> Question {
        Question { placed_by: Some(self.map_version), lost_in: self.map_version, resumed: 0 }
    }

    /// Whether a prepare is to be refused.
    #[inline]
    pub fn stops(self, map_version: u32, attempt: Epoch) -> bool {
        Fence { map_version, attempt } <= self
    }
}

/// Whether an error is final, so that asking again is of no use.
pub fn is_definite(error: &Error) -> bool {
    let code = error.code();
    !is_inconclusive(error) && !is_busy(code) && !matches!(code, Der::STALE | Der::SHUTDOWN | Der::OOG)
}

/// That a participant's answer to a fence lets the leader report its refusal.
///
/// # Errors
/// `STALE`: the participant has a newer map, by which a resync may have committed. `INPROGRESS`: it is silent, or has a part, which
/// ends by asking its leader.
pub fn check_answer(answer: Result<TxOutcome>) -> Result<()> {
    match answer {
        Ok(TxOutcome::Aborted) => Ok(()),
        Ok(_) => Err(Der::INPROGRESS.err("an earlier attempt of the transaction has not ended")),
        // It can't serve the container. To wait for it would only turn the refusal into a timeout.
        Err(error) if is_definite(&error) => Ok(()),
        Err(error) if error.code() == Der::STALE => Err(error),
        Err(error) => Err(Der::INPROGRESS.err(format!("an earlier attempt may be prepared: {error}"))),
    }
}
