//! Group map: the system's engines by rank, with their URIs and incarnations, and the deltas between its versions.

use daos_common::Rank;
use daos_common::checksum::Kind;
use daos_wire as wire;
use daos_wire::mgmt::{GroupMember, GroupNews};
use std::collections::BTreeMap;

/// The engines by rank.
#[derive(Clone, Default)]
pub struct Group {
    version: u32,
    pub(crate) members: BTreeMap<Rank, GroupMember>,
}

impl Group {
    /// Takes a version of the map; an older one than is known changes nothing. Whether it was newer.
    pub fn learn(&mut self, version: u32, members: Vec<GroupMember>) -> bool {
        if version < self.version {
            return false;
        }
        let newer = version > self.version;
        self.version = version;
        self.members = members.into_iter().map(|member| (member.rank, member)).collect();
        newer
    }

    /// Takes a newer version that another engine tells of; whether it was one, and could be made from what is known here.
    pub fn hear(&mut self, version: u32, news: &GroupNews) -> bool {
        if version <= self.version {
            return false;
        }
        let next = match news {
            GroupNews::Whole(members) => Group::new(version, members),
            GroupNews::Changes { changed, gone, checksum } => {
                let kept = self.members.values().filter(|member| !gone.contains(&member.rank));
                let next = Group::new(version, kept.chain(changed));
                if next.checksum() != *checksum {
                    return false;
                }
                next
            }
        };
        *self = next;
        true
    }

    /// Drops a rank.
    pub fn forget(&mut self, rank: Rank) {
        self.members.remove(&rank);
    }

    /// What is new since an earlier map.
    pub fn news_since(&self, earlier: &Group) -> GroupNews {
        let is_new = |member: &&GroupMember| earlier.member(member.rank) != Some(*member);
        let is_gone = |rank: &&Rank| !self.members.contains_key(rank);
        GroupNews::Changes {
            changed: self.members().filter(is_new).cloned().collect(),
            gone: earlier.members.keys().filter(is_gone).copied().collect(),
            checksum: self.checksum(),
        }
    }

    fn new<'a>(version: u32, members: impl IntoIterator<Item = &'a GroupMember>) -> Group {
        Group { version, members: members.into_iter().map(|member| (member.rank, member.clone())).collect() }
    }

    fn checksum(&self) -> u64 {
        let (members, mut sum) = (self.members().collect::<Vec<_>>(), Vec::new());
        Kind::Crc64.sum(&wire::encode(&members).unwrap_or_default(), &mut sum);
        sum.first_chunk().map_or(0, |sum| u64::from_le_bytes(*sum))
    }

    /// Its version; 0 before the first.
    pub fn version(&self) -> u32 {
        self.version
    }

    /// Its engines, by rank.
    pub fn members(&self) -> impl Iterator<Item = &GroupMember> {
        self.members.values()
    }

    /// The engine of a rank.
    pub fn member(&self, rank: Rank) -> Option<&GroupMember> {
        self.members.get(&rank)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn group(version: u32, members: &[(u32, u64)]) -> Group {
        let member = |&(rank, incarnation): &(u32, u64)| GroupMember {
            rank: Rank(rank),
            uri: format!("at {rank}"),
            incarnation,
        };
        Group::new(version, &members.iter().map(member).collect::<Vec<_>>())
    }

    /// Aim: changes lead from any map in between to the new one, from others nowhere, and never back.
    #[test]
    fn changes_of_the_map() {
        let old = group(3, &[(0, 1), (1, 1), (2, 1)]);
        let new = group(6, &[(0, 1), (2, 2), (3, 1)]);
        let news = new.news_since(&old);
        let GroupNews::Changes { changed, gone, .. } = &news else { panic!() };
        assert_eq!((changed.len(), &gone[..]), (2, &[Rank(1)][..]));
        for mut between in [old.clone(), group(4, &[(0, 1), (1, 1), (2, 2)]), group(5, &[(0, 1), (2, 2)])] {
            assert!(between.hear(6, &news));
            assert!(between.members().eq(new.members()) && between.version() == 6);
            assert!(!between.hear(6, &news) && !between.hear(5, &old.news_since(&new)));
        }
        let mut other = group(2, &[(0, 1)]);
        other.members.insert(Rank(9), GroupMember { rank: Rank(9), uri: String::new(), incarnation: 1 });
        assert!(!other.hear(6, &news) && other.version() == 2);
        assert!(
            other.hear(6, &GroupNews::Whole(new.members().cloned().collect())) && other.members().eq(new.members())
        );
    }
}
