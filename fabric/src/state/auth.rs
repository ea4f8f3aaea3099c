//! Request authentication between endpoints that share a secret: challenge, HMAC and a replay window.
//!
//! A provider doesn't tell which connection a message came by, and the sender's address in a message is only a claim. So the handshake
//! is once for each pair of endpoints, and every request carries a proof:
//!
//! 1. The sender asks with opcode [`AUTHENTICATED`] alone. The answer is the random challenge that the receiver has for that address,
//!    and the highest sequence number that it has accepted under it (8 bytes each).
//! 2. A request has that bit set in its opcode, and behind its body the challenge, a new sequence number, and the first 16 bytes of the
//!    HMAC-SHA256 of opcode, body, challenge, sequence number and the payload's length.
//! 3. Each sequence number is accepted once. A proof that is genuine but stale is answered `EP_OLD`, and the sender starts again at 1.
//!
//! Replies have no proof: they are matched by call ids that only the called peer learns ([`super::calls`]). Payloads and RMA are neither
//! authenticated nor encrypted. Cost: one HMAC of the body on each side, and 32 bytes; nothing where there is no secret.

use crate::message::Message;
use crate::random::random_u64;
use crate::types::Request;
use daos_common::{Der, Result};
use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;
use std::cell::{Cell, RefCell};

/// The bit of an opcode that says that the request has a proof.
pub(crate) const AUTHENTICATED: u16 = 0x8000;
const TAG_BYTES: usize = 16;
const PROOF_BYTES: usize = 16 + TAG_BYTES;
/// A request may be overtaken by fewer than this many.
const WINDOW: u64 = 1024;

/// Whom an endpoint trusts.
#[derive(Clone, Copy, Default)]
pub struct Trust {
    /// What the members of a system share, and prove their requests with.
    pub secret: Option<[u8; 32]>,
    /// Only those who prove the secret; else everybody.
    pub is_enforced: bool,
}

/// An endpoint's [`Trust`], ready for use.
#[derive(Default)]
pub(crate) struct Keys {
    mac: RefCell<Option<Hmac<Sha256>>>,
    pub(crate) is_enforced: Cell<bool>,
}

/// Both directions of the authentication with one peer.
#[derive(Default)]
pub(crate) struct Session {
    /// The peer's challenge, 0 before the handshake; the last sequence number used with it.
    theirs: Cell<u64>,
    sent: Cell<u64>,
    /// Our challenge, 0 until the peer asks; the sequence numbers accepted with it.
    ours: Cell<u64>,
    accepted: RefCell<Option<Box<ReplayWindow>>>,
}

/// Which of the last [`WINDOW`] sequence numbers were accepted.
#[derive(Default)]
struct ReplayWindow {
    highest: u64,
    bits: [u64; WINDOW as usize / 64],
}

impl ReplayWindow {
    /// Whether a number is new; it isn't afterwards.
    fn accept(&mut self, sequence: u64) -> bool {
        let place = |sequence: u64| ((sequence % WINDOW / 64) as usize, 1 << (sequence % 64));
        for skipped in (self.highest..sequence).take(WINDOW as usize) {
            let (word, bit) = place(skipped + 1);
            self.bits[word] &= !bit;
        }
        self.highest = self.highest.max(sequence);
        let (word, bit) = place(sequence);
        let is_new = self.highest - sequence < WINDOW && self.bits[word] & bit == 0;
        self.bits[word] |= if is_new { bit } else { 0 };
        is_new
    }
}

fn digest(mac: &Hmac<Sha256>, opcode: u16, body_and_numbers: &[u8], payload_len: usize) -> Hmac<Sha256> {
    mac.clone()
        .chain_update(opcode.to_le_bytes())
        .chain_update((payload_len as u64).to_le_bytes())
        .chain_update(body_and_numbers)
}

fn numbers(bytes: &[u8]) -> Option<(u64, u64)> {
    let (first, second) = bytes.split_first_chunk()?;
    Some((u64::from_le_bytes(*first), u64::from_le_bytes(*second.first_chunk()?)))
}

impl Session {
    /// Whether the peer's challenge is known.
    pub(crate) fn is_established(&self) -> bool {
        self.theirs.get() != 0
    }

    /// Forgets the peer's challenge, which has turned out stale.
    pub(crate) fn reset(&self) {
        self.theirs.set(0);
    }

    /// The answer to a handshake.
    pub(crate) fn challenge(&self) -> Vec<u8> {
        if self.ours.get() == 0 {
            self.ours.set(random_u64().max(1));
        }
        let highest = self.accepted.borrow().as_ref().map_or(0, |window| window.highest);
        [self.ours.get().to_le_bytes(), highest.to_le_bytes()].concat()
    }

    /// Takes in the peer's answer to a handshake; `None` if it is malformed.
    pub(crate) fn establish(&self, answer: &[u8]) -> Option<()> {
        let (challenge, highest) = numbers(answer)?;
        self.theirs.set(challenge);
        // A former process at our address may have used higher numbers.
        self.sent.set(self.sent.get().max(highest));
        Some(())
    }
}

impl Keys {
    pub(crate) fn set(&self, trust: Trust) {
        self.mac.replace(trust.secret.and_then(|secret| Hmac::new_from_slice(&secret).ok()));
        self.is_enforced.set(trust.is_enforced);
    }

    pub(crate) fn has_secret(&self) -> bool {
        self.mac.borrow().is_some()
    }

    /// Appends a proof to a request, if there is a secret.
    pub(crate) fn prove(&self, session: &Session, request: &mut Request<'_>) {
        let Some(mac) = &*self.mac.borrow() else { return };
        session.sent.set(session.sent.get().wrapping_add(1));
        request.opcode |= AUTHENTICATED;
        request.body.extend([session.theirs.get(), session.sent.get()].into_iter().flat_map(u64::to_le_bytes));
        let payload_len = request.payload.iter().map(|part| part.len()).sum();
        let tag = digest(mac, request.opcode, &request.body, payload_len).finalize().into_bytes();
        request.body.extend(&tag[..TAG_BYTES]);
    }

    /// Checks the proof of a request, and takes it off its body; whether the sender is trusted.
    ///
    /// # Errors
    /// `EP_OLD`: the proof is stale, or replayed; `INPROGRESS`: there is no secret yet.
    pub(crate) fn verify(&self, session: &Session, opcode: u16, message: &mut Message) -> Result<bool> {
        let Some(body_len) = message.body().len().checked_sub(PROOF_BYTES) else { return Ok(false) };
        let (signed, tag) = message.body().split_at(body_len + PROOF_BYTES - TAG_BYTES);
        let is_genuine = self
            .mac
            .borrow()
            .as_ref()
            .map(|mac| digest(mac, opcode, signed, message.payload().len()).verify_truncated_left(tag).is_ok());
        let is_fresh = is_genuine == Some(true)
            && numbers(&signed[body_len..]).is_some_and(|(challenge, sequence)| {
                challenge != 0
                    && challenge == session.ours.get()
                    && session.accepted.borrow_mut().get_or_insert_default().accept(sequence)
            });
        message.truncate_body(body_len);
        match is_genuine {
            _ if is_fresh || !self.is_enforced.get() => Ok(true),
            Some(true) => Err(Der::EP_OLD.err("the proof of a request is stale")),
            Some(false) => Ok(false),
            None => Err(Der::INPROGRESS.err("the engine has not joined the system yet")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::{RngExt, SeedableRng, rngs::StdRng};
    use std::collections::BTreeSet;

    /// Aim: the window accepts exactly the numbers that are new and not too old, as a set of all numbers does.
    #[test]
    fn window_is_a_set() {
        let (mut rng, mut window, mut seen) = (StdRng::seed_from_u64(1), ReplayWindow::default(), BTreeSet::new());
        for _ in 0..50_000 {
            let highest = seen.last().copied().unwrap_or(0u64);
            let sequence = match rng.random_range(0..100) {
                0 => highest + rng.random_range(1..3 * WINDOW),
                1..40 => highest + rng.random_range(1..4),
                _ => highest.saturating_sub(rng.random_range(0..WINDOW + 50)),
            };
            assert_eq!(window.accept(sequence), sequence + WINDOW > highest && seen.insert(sequence), "{sequence}");
        }
    }
}
