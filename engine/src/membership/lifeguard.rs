//! Lifeguard (Dadgar, Phillips and Currey, 2018): SWIM that allows for the slowness of the engine that runs it.
//!
//! - Local health: an engine that finds itself slow probes less often, and waits longer for answers.
//! - Suspicion timeout: it starts long, and shrinks as other engines confirm the suspicion by probes of their own.
//! - Buddy system: every message to a suspect tells it of the suspicion, so that it can refute it at once.

use daos_common::Rank;
use daos_wire::peers::Suspicion;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::time::Duration;

/// The most by which local health stretches SWIM's times.
const MULTIPLIER_MAX: u32 = 4;
/// The timeout of an unconfirmed suspicion, as a multiple of the shortest.
const UNCONFIRMED_FACTOR: f64 = 3.0;
/// Confirmations that bring the timeout down to the shortest.
const CONFIRMATIONS: usize = 2;
/// The most suspicions in a message.
const PIGGYBACKED: usize = 32;

/// The local health multiplier.
#[derive(Default)]
pub(super) struct LocalHealth(Cell<u32>);

impl LocalHealth {
    /// After a late timer, a suspicion of this engine, or a probe in which not even the helpers have answered.
    pub(super) fn worsen(&self) {
        self.0.set((self.0.get() + 1).min(MULTIPLIER_MAX - 1));
    }

    /// After a probe that has succeeded.
    pub(super) fn improve(&self) {
        self.0.set(self.0.get().saturating_sub(1));
    }

    pub(super) fn stretch(&self, time: Duration) -> Duration {
        time * (self.0.get() + 1)
    }
}

/// The suspicions that are not refuted, by suspect.
#[derive(Default)]
pub(super) struct Suspicions(BTreeMap<Rank, Suspicion>);

impl Suspicions {
    pub(super) fn add(&mut self, news: &Suspicion) {
        let fresh = || Suspicion { witnesses: Vec::new(), ..*news };
        let known = self.0.entry(news.rank).or_insert_with(fresh);
        if known.refutations < news.refutations {
            *known = fresh();
        }
        for witness in news.witnesses.iter().filter(|_| known.refutations == news.refutations) {
            if known.witnesses.len() <= CONFIRMATIONS && !known.witnesses.contains(witness) {
                known.witnesses.push(*witness);
            }
        }
    }

    pub(super) fn retain(&mut self, holds: impl Fn(&Suspicion) -> bool) {
        self.0.retain(|_, suspicion| holds(suspicion));
    }

    /// Those that go with a message; the receiver's own first.
    pub(super) fn for_message(&self, to: Rank) -> Vec<Suspicion> {
        self.0.range(to..).chain(self.0.range(..to)).take(PIGGYBACKED).map(|(_, it)| it.clone()).collect()
    }

    /// How long a suspect has to refute, if so many other engines could confirm.
    pub(super) fn timeout(&self, rank: Rank, shortest: Duration, others: usize) -> Duration {
        let (wanted, witnesses) =
            (others.min(CONFIRMATIONS), self.0.get(&rank).map_or(1, |it| it.witnesses.len().max(1)));
        if witnesses > wanted {
            return shortest;
        }
        let confirmed = (witnesses as f64).ln() / (wanted as f64 + 1.0).ln();
        shortest.mul_f64(UNCONFIRMED_FACTOR - (UNCONFIRMED_FACTOR - 1.0) * confirmed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: only independent confirmations of the same suspicion shorten its timeout.
    #[test]
    fn confirmations() {
        let mut suspicions = Suspicions::default();
        let timeouts = [(0, 1), (0, 1), (0, 2), (0, 3), (1, 1), (0, 2)].map(|(refutations, witness)| {
            suspicions.add(&Suspicion { rank: Rank(9), refutations, witnesses: vec![Rank(witness)] });
            suspicions.timeout(Rank(9), Duration::from_secs(4), 5).as_secs()
        });
        assert_eq!(timeouts, [12, 12, 6, 4, 12, 12]);
        assert_eq!(suspicions.timeout(Rank(9), Duration::from_secs(4), 0).as_secs(), 4);
    }
}
