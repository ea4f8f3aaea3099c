//! Reach: the home group of a file knows which of its other redundancy groups may hold something.
//!
//! Home is the group of the first chunk. Before another group stores anything of a file, one of its targets registers at all shards of
//! home. So queries and removals go to home, and then only to the groups within reach, however wide the file's class is.
//!
//! Registration precedes the data, so a failure only leaves the reach too wide. It never shrinks. Engines do it for clients of every
//! version, and `dmg pool upgrade` for the shards that exist. A punch of the object forgets it, so only libdfs relies on it: that never
//! uses an ID again.

use crate::types::hash::jump;
use serde::{Deserialize, Serialize};

/// The groups of a file that may be in use: those of its first chunks.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize)]
pub enum Reach {
    /// Of the first chunk.
    #[default]
    Home,
    /// Of the first 4 chunks.
    Few,
    /// Of the first 16 chunks.
    Several,
    /// Any.
    All,
}

/// A transaction that relies on a reach reads this dkey at home, which stands for it. A registration restarts no other transaction.
pub const REACH_DKEY: [u8; 8] = *b"/\0reach\xff";
/// Where the flags of a change have its [`Reach::condition`].
const CONDITION_SHIFT: u32 = 38;

impl Reach {
    /// All, in ascending order.
    pub const ALL: [Reach; 4] = [Reach::Home, Reach::Few, Reach::Several, Reach::All];

    /// The home of a file with so many groups.
    pub fn home(groups: u32) -> u32 {
        jump(1, groups)
    }

    /// The least one that covers a group.
    pub fn covering(group: u32, groups: u32) -> Reach {
        Reach::ALL.into_iter().find(|reach| reach.covers(group, groups)).unwrap_or(Reach::All)
    }

    /// Whether a group is within it.
    pub fn covers(self, group: u32, groups: u32) -> bool {
        self.chunks().is_none_or(|chunks| (1..=chunks).any(|dkey| jump(dkey, groups) == group))
    }

    /// The groups within it, in order.
    pub fn groups(self, groups: u32) -> Vec<u32> {
        let Some(chunks) = self.chunks() else { return (0..groups).collect() };
        let mut covered: Vec<u32> = (1..=chunks).map(|dkey| jump(dkey, groups)).collect();
        covered.sort_unstable();
        covered.dedup();
        covered
    }

    /// The flags of a change at home that is refused with TGT_RETRY if the file reaches further.
    pub fn condition(self) -> u64 {
        (Reach::All as u64 - self as u64) << CONDITION_SHIFT
    }

    /// The inverse of [`Reach::condition`].
    pub fn allowed_by(flags: u64) -> Reach {
        Reach::ALL[(!flags >> CONDITION_SHIFT) as usize % Reach::ALL.len()]
    }

    fn chunks(self) -> Option<u64> {
        (self != Reach::All).then_some(4u64.pow(self as u32))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: what a group registers covers it, and so does every wider reach.
    #[test]
    fn registered_groups_are_covered() {
        for (groups, reach) in [1, 2, 10, 500].into_iter().flat_map(|groups| Reach::ALL.map(|reach| (groups, reach))) {
            let expected: Vec<u32> = (0..groups).filter(|group| Reach::covering(*group, groups) <= reach).collect();
            assert_eq!(reach.groups(groups), expected);
            assert!(expected.contains(&Reach::home(groups)));
            assert_eq!(Reach::allowed_by(reach.condition()), reach);
            assert_eq!(reach.condition() & !crate::flags::LAYOUT_CONDITIONS, 0);
        }
    }
}
