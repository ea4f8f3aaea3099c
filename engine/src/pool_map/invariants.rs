//! Invariants of the pool map, whose states `daos_common::pool_map` draws.

use daos_common::pool_map::{ComponentState, PoolMap, Spared, Target};

/// Asserts that `new` may follow `old`. A rule that `old` breaks already came from the media, and is no reason to stop the service.
pub(super) fn assert_successor(old: &PoolMap, new: &PoolMap) {
    assert!(new.version > old.version, "a changed map has a new version");
    assert!(new.targets.len() >= old.targets.len(), "no target leaves the map");
    if broken_rule(old).is_some() {
        return;
    }
    assert_eq!(broken_rule(new), None, "pool map {} follows {}", new.version, old.version);
    assert!(new.moving_since >= old.moving_since && new.moved_in >= old.moved_in, "moves are in order");
    for (before, after) in old.targets.iter().zip(&new.targets) {
        assert!(after.rank == before.rank && after.index == before.index, "{before:?} keeps its ID");
        assert!(after.out_version >= before.out_version, "{before:?} forgets a failure");
        let has_failed = before.state.takes_part() && after.state.failed();
        // DTX resync decides by this version whether a target may have missed an outcome.
        assert!(!has_failed || after.out_version > old.version, "{after:?} doesn't record its failure");
    }
}

/// The first rule that a map breaks.
fn broken_rule(map: &PoolMap) -> Option<String> {
    if map.moved_in > map.moving_since || map.moving_since > map.version {
        return Some("a move ends after it begins, and by the map's version".to_owned());
    }
    if map.leaving && map.stopped {
        return Some("the last phase of a move can't be stopped".to_owned());
    }
    map.targets.iter().find_map(|target| broken_rule_of(map, target).map(|rule| format!("{rule}: {target:?}")))
}

fn broken_rule_of(map: &PoolMap, target: &Target) -> Option<&'static str> {
    let Target { state, spared, spared_too, failure_seq, out_version, .. } = *target;
    let versions = [target.in_version, out_version, target.behind, target.spared_since];
    let spares_are_read = spared != Spared::None;
    let rules = [
        (versions.iter().all(|version| *version <= map.version), "no version is later than the map's"),
        (failure_seq <= out_version, "a target was last whole before it last went out"),
        (!state.failed() || out_version != 0, "a failed target records when it went out"),
        (state != ComponentState::UpIn || !spares_are_read, "a target in service is read itself"),
        (state != ComponentState::Down || !spares_are_read, "spares are read only when they are rebuilt"),
        (state != ComponentState::DownOut || spares_are_read, "a target is out only when its spares are read"),
        (state != ComponentState::Drain || spared.max(spared_too) == Spared::All, "a drain moves all shards"),
        (
            state != ComponentState::Up || spared_too == Spared::None || map.leaving,
            "a returning target gets all writes",
        ),
    ];
    rules.into_iter().find(|(holds, _)| !holds).map(|(_, rule)| rule)
}

#[cfg(test)]
mod tests {
    use super::*;
    use daos_common::pool_map::Wanted;
    use daos_common::{Rank, Result};
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};

    /// The fault domains of so many hosts with one rank each.
    fn tree(ranks: u32) -> Vec<u32> {
        [0, 2, 0, ranks].into_iter().chain((0..ranks).flat_map(|rank| [1, rank, 1])).chain(0..ranks).collect()
    }

    /// One of the changes that the pool service makes.
    fn change(map: &mut PoolMap, random: &mut StdRng) -> Result<bool> {
        let ranks = map.targets.len() as u32;
        let id = random.random_range(0..ranks);
        let Target { state, spared, .. } = map.targets[id as usize];
        match random.random_range(0..12) {
            0 => map.lose(&[id], 1),
            1 => map.give_up(&[id]),
            2 => map.give_up_unprotected(),
            3 if !map.returning(Rank(id)).is_empty() => map.change(&[(id, ComponentState::Up)]),
            4 if state.takes_part() && spared == Spared::None => map.change(&[(id, ComponentState::UpIn)]),
            5 => map.change(&[(id, ComponentState::Drain)]),
            6 => map.wipe(&[id]).map(|()| true),
            7 => map.stop_filling(random.random()),
            8 => map.want(&[id], [Wanted::In, Wanted::Drained, Wanted::Excluded][random.random_range(0..3)]),
            9 if ranks < 5 => map.extend(&tree(ranks + 1), 1),
            _ => map.move_on(),
        }
    }

    /// Aim: no sequence of changes breaks an invariant, and the sequences reach every state.
    #[test]
    fn changes_keep_the_invariants() {
        let mut states = 0;
        for seed in 0..1000 {
            let mut random = StdRng::seed_from_u64(seed);
            let mut map = PoolMap::from_fault_domains(1, &tree(3), 1).unwrap();
            assert_eq!(broken_rule(&map), None);
            for _ in 0..100 {
                let old = map.clone();
                if change(&mut map, &mut random) == Ok(true) {
                    assert_successor(&old, &map);
                }
                states |= map.targets[0].state as u8;
            }
        }
        assert_eq!(states.count_ones(), 5);
    }

    /// Aim: a target that is declared rebuilt without spares is noticed.
    #[test]
    #[should_panic(expected = "only when its spares are read")]
    fn a_skipped_rebuild_is_noticed() {
        let old = PoolMap::from_fault_domains(1, &tree(3), 1).unwrap();
        let mut new = old.clone();
        new.lose(&[1], 1).unwrap();
        new.targets[1].state = ComponentState::DownOut;
        assert_successor(&old, &new);
    }
}
