//! Groups conditions under their causes. An error is never put under anything: it needs attention of its own.

use daos_proto::health::{Condition, Kind, Severity};
use std::collections::{BTreeMap, BTreeSet};

/// What can be wrong with a rank. An earlier one explains the later ones, and any explains the effects.
const FAULTS: [Kind; 7] =
    [Kind::HostDown, Kind::RankDown, Kind::Descriptors, Kind::Port, Kind::Device, Kind::SlowDevice, Kind::Target];

/// Sets the cause of each condition whose ranks all have a fault that explains it.
pub(super) fn assign(conditions: &mut [Condition]) {
    let order = |it: &Condition| FAULTS.iter().position(|kind| it.is(*kind)).unwrap_or(FAULTS.len());
    let is_retired = |it: &Condition| it.is(Kind::RankDown) && it.severity() == Severity::Notice;
    let retired: BTreeSet<u32> =
        conditions.iter().filter(|it| is_retired(it)).flat_map(|it| it.ranks.clone()).collect();
    let mut faults = Vec::from_iter(conditions.iter().filter(|it| order(it) < FAULTS.len() && !is_retired(it)));
    faults.sort_by_key(|it| std::cmp::Reverse(order(it)));
    let first: BTreeMap<u32, (usize, String)> =
        faults.into_iter().flat_map(|it| it.ranks.iter().map(move |rank| (*rank, (order(it), it.title())))).collect();

    // A device doesn't fail because of another one, or of the network.
    let is_own = |it: &Condition| it.is(Kind::Device) || it.is(Kind::SlowDevice) || it.severity() == Severity::Error;
    for it in conditions.iter_mut().filter(|it| !is_own(it)) {
        let causes = it
            .ranks
            .iter()
            .filter(|rank| !retired.contains(rank))
            .map(|rank| first.get(rank).filter(|(at, _)| *at < order(it)));
        if let Some(Some((_, cause))) = causes.min() {
            it.cause.clone_from(cause);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: a condition goes under the deepest cause of its ranks, and only if each of them has one.
    #[test]
    fn effects_go_under_their_causes() {
        let warning = |kind: Kind, ranks: &[u32]| kind.found(Severity::Warning, "x", "", "").of_ranks(ranks.to_vec());
        let mut all = [
            warning(Kind::HostDown, &[1, 2]),
            warning(Kind::RankDown, &[1]),
            Kind::RankDown.found(Severity::Notice, "retired", "", "").of_ranks([9]),
            warning(Kind::TooWide, &[2, 9]),
            warning(Kind::TooWide, &[9]),
            warning(Kind::Degraded, &[1, 3]),
        ];
        assign(&mut all);
        assert_eq!(all.map(|it| it.cause), ["", "host_down: x", "", "host_down: x", "", ""]);
    }
}
