//! Refusal of engine-only requests from senders that have not proved the engines' secret.

use super::faults;
use daos_common::{Der, Result};
use daos_fabric::Incoming;
use daos_wire::{Opcode, Right};
use std::sync::atomic::{AtomicU64, Ordering};

/// Refusals so far. The log has only every power of two, so that nobody can fill it.
static REFUSED: AtomicU64 = AtomicU64::new(0);

/// Checks that a request that only engines may send comes from one.
///
/// # Errors
/// `NO_PERM`; an injected refusal.
#[inline]
pub fn check_sender(incoming: &Incoming) -> Result<()> {
    faults::check_request(incoming.opcode)?;
    if incoming.is_trusted() { Ok(()) } else { check_client(incoming) }
}

fn check_client(incoming: &Incoming) -> Result<()> {
    let Some(opcode) = Opcode::from_number(incoming.opcode).filter(|opcode| opcode.right() == Right::Engine) else {
        return Ok(());
    };
    let count = REFUSED.fetch_add(1, Ordering::Relaxed) + 1;
    if count.is_power_of_two() {
        tracing::error!(
            "{opcode:?} from {} is refused: it is no engine of this system ({count} so far)",
            incoming.peer().uri()
        );
    }
    Err(Der::NO_PERM.err(format!("only engines of this system may send {opcode:?}")))
}
