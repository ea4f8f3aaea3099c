//! Tombstones of destroyed containers. A target that missed a destroy drops its part of the container only if there is one.
//!
//! Format 1: the attribute `tombstones/N` of the nil container holds a container's UUID in 16 bytes. N counts up, in 16 hexadecimal
//! digits. Replicas of older versions ignore the attributes, so they can still lead the service.

use super::records::Change;
use super::state::State;
use uuid::Uuid;

/// Tombstones kept while all targets are in service: one may yet turn out to have lost its last writes.
const KEPT_WHILE_WHOLE: u64 = 256;
/// Tombstones kept while a target is out. Its parts of older containers are left to `dmg check`.
const KEPT_WHILE_DEGRADED: u64 = 16_384;
/// Old ones that a destroy removes at most.
const TRIMMED_AT_ONCE: usize = 16;
const PREFIX: &str = "tombstones/";

struct Tombstone {
    number: u64,
    cont: Uuid,
}

fn name_of(number: u64) -> String {
    format!("{PREFIX}{number:016x}")
}

impl State {
    /// The oldest first.
    fn tombstones(&self) -> impl DoubleEndedIterator<Item = Tombstone> {
        let all = self.cont_attrs.range((Uuid::nil(), name_of(0))..(Uuid::nil(), name_of(u64::MAX)));
        all.filter_map(|((_, name), value)| {
            let number = u64::from_str_radix(name.strip_prefix(PREFIX)?, 16).ok()?;
            Some(Tombstone { number, cont: Uuid::from_slice(value).ok()? })
        })
    }

    /// The changes that replace a container's record by a tombstone.
    pub fn change_to_tombstone(&self, cont: Uuid) -> Vec<Change> {
        let number = self.tombstones().next_back().map_or(0, |last| last.number + 1);
        let is_whole = self.map.iter().flat_map(|map| map.targets.iter()).all(|target| target.state.in_service());
        let kept = if is_whole { KEPT_WHILE_WHOLE } else { KEPT_WHILE_DEGRADED };
        let expired = self.tombstones().take_while(|old| number - old.number >= kept).take(TRIMMED_AT_ONCE);
        let added = Change::ContAttr(Uuid::nil(), name_of(number), Some(cont.as_bytes().to_vec()));
        let trimmed = expired.map(|old| Change::ContAttr(Uuid::nil(), name_of(old.number), None));
        trimmed.chain([Change::Cont(cont, None), added]).collect()
    }

    /// The containers whose destroy is on record, finished or not. A later container may have the UUID of one.
    pub fn destroyed_conts(&self) -> Vec<Uuid> {
        let unfinished = self.index.destroying.iter().copied();
        self.tombstones().map(|tombstone| tombstone.cont).chain(unfinished).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: the newest tombstones are kept, in the stored form that the module states.
    #[test]
    fn the_newest_are_kept() {
        let (mut state, conts) = (State::default(), Vec::from_iter((1..=300).map(Uuid::from_u128)));
        for cont in &conts {
            state.change_to_tombstone(*cont).into_iter().for_each(|change| state.apply(change));
        }
        assert_eq!(state.destroyed_conts(), conts[300 - KEPT_WHILE_WHOLE as usize..]);
        assert_eq!(state.cont_attrs[&(Uuid::nil(), "tombstones/000000000000012b".into())], 300u128.to_be_bytes());
    }
}
