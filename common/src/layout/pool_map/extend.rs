//! How a pool map grows: ranks come to those that it has.
//!
//! Their targets get their share as those do that come back: layouts first go on without them ([`Spared::Absent`]), while what they
//! are to have is written there, too, and filled; then it is read there (see `changes`).

use super::{ComponentState, Domain, DomainKind, PoolMap, Spared, Target, invalid};
use crate::types::error::{Der, Result};
use crate::types::ids::Rank;
use std::collections::HashMap;

impl PoolMap {
    /// Adds those ranks of a compressed tree of fault domains ([`PoolMap::from_fault_domains`]) that it doesn't have yet, each with
    /// `targets` targets. The tree has the pool's other ranks, too: they tell which of its domains are there. Whether any was new.
    ///
    /// # Errors
    /// `INVAL`: the tree is malformed, has none of the pool's ranks, or another depth; `BUSY`: others move and all don't know yet;
    /// `OVERFLOW`: no version left. Nothing is changed then.
    pub fn extend(&mut self, tree: &[u32], targets: u32) -> Result<bool> {
        self.extend_unequally(tree, &|_| targets)
    }

    /// As [`PoolMap::extend`], with a number of targets for each new rank.
    ///
    /// # Errors
    /// As [`PoolMap::extend`].
    pub fn extend_unequally(&mut self, tree: &[u32], targets: &dyn Fn(Rank) -> u32) -> Result<bool> {
        let wide = PoolMap::from_fault_domains(1, tree, 1)?;
        let ranks = |map: &PoolMap| -> HashMap<u32, usize> {
            let all = map.domains.iter().enumerate().filter(|(_, domain)| domain.kind == DomainKind::Rank);
            all.map(|(at, domain)| (domain.id, at)).collect()
        };
        let (there, mut here) = (ranks(&wide), HashMap::new());
        for (rank, at) in std::collections::BTreeMap::from_iter(ranks(self)) {
            if let Some(&in_tree) = there.get(&rank) {
                self.recognise((in_tree, at), &wide, &mut here)?;
            }
        }
        if here.is_empty() {
            return Err(invalid("the tree of fault domains has none of the pool's ranks"));
        }
        let mut fresh: Vec<usize> = there.into_values().filter(|at| !here.contains_key(at)).collect();
        fresh.sort_unstable();
        if fresh.is_empty() {
            return Ok(false);
        }
        if self.leaving {
            return Err(Der::BUSY.err("the pool can't grow before all know where shards are that have moved"));
        }
        let mut grown = self.clone();
        let before = grown.begin()?;
        for rank in fresh {
            grown.add_domains(rank, &wide, &mut here);
            for index in 0..targets(Rank(wide.domains[rank].id)) {
                grown.add_target(Rank(wide.domains[rank].id), index);
            }
        }
        grown.validate()?;
        grown.end(before);
        *self = grown;
        Ok(true)
    }

    /// Notes which domain here is which of a wider map, from a rank upwards.
    fn recognise(&self, rank: (usize, usize), wide: &PoolMap, here: &mut HashMap<usize, usize>) -> Result<()> {
        let (mut in_wide, mut own) = rank;
        loop {
            here.insert(in_wide, own);
            if in_wide == 0 || own == 0 {
                break;
            }
            (in_wide, own) = (wide.domains[in_wide].parent as usize, self.domains[own].parent as usize);
        }
        match in_wide == own {
            true => Ok(()),
            false => Err(invalid("the tree of fault domains has not the depth of the pool's")),
        }
    }

    /// Adds a domain of a wider map, and those above it that aren't here.
    fn add_domains(&mut self, at: usize, wide: &PoolMap, here: &mut HashMap<usize, usize>) -> usize {
        if let Some(&known) = here.get(&at) {
            return known;
        }
        let Domain { kind, id, parent, .. } = wide.domains[at];
        let parent = self.add_domains(parent as usize, wide, here) as u32;
        let next =
            self.domains.iter().filter(|domain| domain.kind == kind).map(|domain| domain.id.saturating_add(1)).max();
        let id = if kind == DomainKind::Rank { id } else { next.unwrap_or(0) };
        self.domains.push(Domain { kind, id, parent, state: ComponentState::Up });
        here.insert(at, self.domains.len() - 1);
        self.domains.len() - 1
    }

    fn add_target(&mut self, rank: Rank, index: u32) {
        let fresh = Target::new(self.targets.len() as u32, rank, index, 0);
        let (state, spared, spared_since) = (ComponentState::Up, Spared::Absent, self.version);
        self.targets.push(Target { state, spared, spared_since, ..fresh });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A tree of two racks, with hosts of one rank each.
    fn tree(racks: [&[u32]; 2]) -> Vec<u32> {
        let hosts = racks.iter().flat_map(|ranks| ranks.iter());
        let mut tree = vec![0, 3, 1, 2];
        racks.iter().for_each(|ranks| tree.extend([2, 9, ranks.len() as u32]));
        hosts.clone().for_each(|rank| tree.extend([1, 7 + rank, 1]));
        tree.extend(hosts);
        tree
    }

    /// Aim: new ranks come below the domains that are there, behind the others, and wait for their share; what doesn't fit is refused
    /// and changes nothing.
    #[test]
    fn ranks_are_added() {
        let mut map = PoolMap::from_fault_domains(1, &tree([&[0, 1], &[2]]), 2).unwrap();
        assert!(!map.extend(&tree([&[1, 0], &[2]]), 2).unwrap());
        let before = map.clone();
        assert_eq!(map.extend(&tree([&[5], &[6]]), 2).unwrap_err().code(), Der::INVAL);
        assert_eq!(map.extend(&[0, 1, 1, 2, 0, 9], 2).unwrap_err().code(), Der::INVAL);
        assert_eq!(map, before);
        assert!(map.extend(&tree([&[9, 0, 1], &[2, 3]]), 2).unwrap());
        map.validate().unwrap();
        assert_eq!(map.ranks().map(|rank| rank.0).collect::<Vec<_>>(), [0, 1, 2, 9, 3]);
        assert_eq!((map.version, map.domain_count(DomainKind::Fault), map.domain_count(DomainKind::Node)), (2, 2, 5));
        let racks = map.domains_at(DomainKind::Fault);
        assert_eq!((racks[&9], racks[&3]), (racks[&0], racks[&2]));
        assert!(map.is_moving() && !map.find_target(Rank(9), 1).unwrap().is_placed());
        map.move_on().unwrap();
        assert_eq!(map.extend(&tree([&[9, 0, 1, 4], &[2, 3]]), 2).unwrap_err().code(), Der::BUSY);
        map.move_on().unwrap();
        assert!(!map.is_moving() && map.find_target(Rank(9), 1).unwrap().is_read());
    }
}
