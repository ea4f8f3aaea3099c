//! The homes and spares of shards on a set of targets. [`super::placement`] describes the algorithm.

use super::balance::{Ancestors, Rules};
use super::pool_map::{PoolMap, Target};
use crate::types::hash::{jump, mix};
use std::collections::HashMap;

/// Targets tried as a spare before all are compared.
pub const PROBES: u64 = 16;

/// Targets that layouts are made of.
pub(super) struct Grid {
    /// In map order.
    pub(super) present: Vec<u32>,
    /// The same by redundancy domain, in map order; none is empty.
    pub(super) domains: Vec<Vec<u32>>,
    /// By target id: the number of its redundancy domain; without meaning if it is not present.
    domain_of: Vec<u32>,
    /// Number of targets of the largest domain.
    layers: u32,
    /// With balanced placement: what is above the domains.
    ancestors: Option<Ancestors>,
}

impl Grid {
    /// Of the targets of a map that are present; `above` tells their domains by rank.
    pub(super) fn new(map: &PoolMap, above: &HashMap<u32, usize>, is_present: &dyn Fn(&Target) -> bool) -> Grid {
        let (mut domains, mut domain_of) = (vec![Vec::new(); map.domains.len()], vec![0; map.targets.len()]);
        let present: Vec<u32> = map.targets.iter().filter(|it| is_present(it)).map(|it| it.id).collect();
        present.iter().for_each(|&id| domains[above[&map.targets[id as usize].rank.0]].push(id));
        domains.retain(|targets| !targets.is_empty());
        for (number, targets) in domains.iter().enumerate() {
            targets.iter().for_each(|&id| domain_of[id as usize] = number as u32);
        }
        let layers = domains.iter().map(Vec::len).max().unwrap_or(0) as u32;
        Grid { present, domains, domain_of, layers, ancestors: None }
    }

    /// The same targets with balanced placement.
    pub(super) fn balanced(self, map: &PoolMap, above: &HashMap<u32, usize>) -> Grid {
        let in_map = self.domains.iter().map(|targets| above[&map.targets[targets[0] as usize].rank.0]);
        Grid { ancestors: Some(Ancestors::new(map, in_map)), ..self }
    }

    /// As [`Ancestors::widest_group`]; there is no limit without balanced placement.
    pub(super) fn widest_group(&self, parity: u32) -> Option<u32> {
        Some(self.ancestors.as_ref()?.widest_group(&self.sizes(), parity))
    }

    fn sizes(&self) -> Vec<u32> {
        self.domains.iter().map(|targets| targets.len() as u32).collect()
    }

    /// Unprotected shards are never balanced: an upgrade doesn't move them.
    fn balances(&self, group_size: u32) -> Option<&Ancestors> {
        self.ancestors.as_ref().filter(|_| group_size > 1)
    }

    /// Takes their homes from the shards of which their group has too many in one rack.
    fn thin_out(&self, group_size: u32, targets: &mut [Option<u32>]) {
        let Some(ancestors) = self.balances(group_size).filter(|it| it.branches()) else { return };
        let mut rules = Rules::new(ancestors, &self.sizes(), group_size);
        for group in targets.chunks_mut(group_size as usize) {
            rules.begin_group();
            for home in group {
                *home = home.filter(|id| rules.admits(self.domain_of[*id as usize]));
                home.inspect(|id| rules.add(self.domain_of[*id as usize]));
            }
        }
    }

    /// By shard: its target before the first failure; `None` if there are too few.
    pub(super) fn homes(&self, key: u64, groups: u32, group_size: u32) -> Option<Vec<u32>> {
        if group_size as usize > self.domains.len() || groups > self.most_groups(group_size) {
            return None;
        }
        let mut targets = self.by_layers(key, groups, group_size);
        self.thin_out(group_size, &mut targets);
        self.house_the_rest(key, group_size, &mut targets);
        targets.into_iter().collect()
    }

    /// Number of groups of this size that there is room for.
    pub(super) fn most_groups(&self, group_size: u32) -> u32 {
        (self.present.len() as u32 / group_size).max(1)
    }

    /// By shard: its target by the layers.
    fn by_layers(&self, key: u64, groups: u32, group_size: u32) -> Vec<Option<u32>> {
        let size = group_size as usize;
        if groups == 1 {
            // The same result as the loop below, without its second allocation: a single group lies in layer 0.
            let mut homes = self.order(mix(key, 0), size);
            homes.iter_mut().for_each(|home| *home = home.and_then(|domain| self.offer(key, domain, 0)));
            return homes;
        }
        let mut homes = vec![None; groups as usize * size];
        for layer in 0..self.layers.min(groups) {
            let groups = (layer..groups).step_by(self.layers as usize);
            let order = self.order(mix(key, u64::from(layer)), groups.len() * size);
            for (group, domains) in groups.zip(order.chunks(size)) {
                for (home, domain) in homes[group as usize * size..].iter_mut().zip(domains) {
                    *home = domain.and_then(|domain| self.offer(key, domain, layer));
                }
            }
        }
        homes
    }

    /// The target of a domain in a layer.
    fn offer(&self, key: u64, domain: u32, layer: u32) -> Option<u32> {
        let first = jump(mix(key, !u64::from(domain)), self.layers);
        self.domains[domain as usize].get(((first + layer) % self.layers) as usize).copied()
    }

    /// So many domains in a random order, with gaps if there are fewer. Without the last domain of the map the order
    /// would differ in one place at most.
    fn order(&self, key: u64, count: usize) -> Vec<Option<u32>> {
        let domains = self.domains.len() as u32;
        if count == 1 {
            // As good as the general way, in fewer steps.
            return vec![Some(jump(key, domains))];
        }
        let random = |end: usize| ((u128::from(mix(key, end as u64)) * end as u128) >> 64) as usize;
        let mut order: Vec<_> = (0..count as u32).map(|domain| (domain < domains).then_some(domain)).collect();
        for at in 1..count {
            order.swap(at, random(at + 1));
        }
        for domain in count as u32..domains {
            if let Some(place) = order.get_mut(random(domain as usize + 1)) {
                *place = Some(domain);
            }
        }
        order
    }

    /// Gives the shards without a home a spare, as if they had lost one before the first failure.
    fn house_the_rest(&self, key: u64, group_size: u32, targets: &mut [Option<u32>]) {
        if !targets.contains(&None) {
            return;
        }
        let size = group_size as usize;
        let mut spares = Spares::new(self, group_size, |_| true);
        targets.iter().flatten().for_each(|&id| spares.take(id));
        for shard in 0..targets.len() {
            if targets[shard].is_none() {
                let group = &targets[shard / size * size..][..size];
                targets[shard] = spares.choose(spare_key(key, shard, 0), group.iter().flatten().copied());
            }
        }
    }
}

/// The choice of spares for the shards of one object.
pub(super) struct Spares<'a> {
    grid: &'a Grid,
    /// By target: it may be chosen at all.
    able: Vec<bool>,
    /// By target: the object uses it.
    used: Vec<bool>,
    /// Number of able targets that the object does not use.
    unused: u32,
    /// By redundancy domain: the group in question uses it.
    in_group: Vec<bool>,
    /// With balanced placement.
    rules: Option<Rules<'a>>,
}

impl Spares<'_> {
    pub(super) fn new(grid: &Grid, group_size: u32, is_able: impl Fn(u32) -> bool) -> Spares<'_> {
        let (used, in_group) = (vec![false; grid.domain_of.len()], vec![false; grid.domains.len()]);
        let mut able = used.clone();
        grid.present.iter().for_each(|&id| able[id as usize] = is_able(id));
        let unused = able.iter().filter(|able| **able).count() as u32;
        let rules = grid.balances(group_size).map(|ancestors| {
            let size = |targets: &Vec<u32>| targets.iter().filter(|id| able[**id as usize]).count() as u32;
            Rules::new(ancestors, &grid.domains.iter().map(size).collect::<Vec<_>>(), group_size)
        });
        Spares { grid, able, used, unused, in_group, rules }
    }

    /// Notes that the object uses a target.
    pub(super) fn take(&mut self, id: u32) {
        let known = std::mem::replace(&mut self.used[id as usize], true);
        if !known && self.able[id as usize] {
            self.unused -= 1;
        }
    }

    /// Takes a target for a shard whose group has the targets `others`, by the module's order of preference.
    pub(super) fn choose(&mut self, key: u64, others: impl Iterator<Item = u32> + Clone) -> Option<u32> {
        let domains = &self.grid.domain_of;
        let domain_of = |id: u32| domains[id as usize] as usize;
        others.clone().for_each(|id| self.in_group[domain_of(id)] = true);
        if let Some(rules) = &mut self.rules {
            rules.begin_group();
            others.clone().for_each(|id| rules.add(domains[id as usize]));
        }
        let fits = |id: u32| self.able[id as usize] && !self.in_group[domain_of(id)];
        let balanced = self.rules.as_ref().and_then(|rules| {
            let fits = |id: u32| fits(id) && rules.admits(domains[id as usize]);
            self.draw(rules, key, |id| !self.used[id as usize] && fits(id)).or_else(|| self.draw(rules, key, fits))
        });
        let fresh = || if self.unused > 0 { self.search(key, |id| !self.used[id as usize] && fits(id)) } else { None };
        let chosen = balanced.or_else(fresh).or_else(|| self.search(key, fits));
        others.for_each(|id| self.in_group[domain_of(id)] = false);
        chosen.inspect(|&id| self.take(id))
    }

    fn search(&self, key: u64, fits: impl Fn(u32) -> bool) -> Option<u32> {
        let present = &self.grid.present;
        let probed = |probe| present[jump(mix(key, probe), present.len() as u32) as usize];
        let by_hash = || present.iter().copied().filter(|&id| fits(id)).max_by_key(|&id| mix(!key, u64::from(id)));
        (0..PROBES).map(probed).find(|&id| fits(id)).or_else(by_hash)
    }

    /// As [`Spares::search`], in proportion to the weights of the domains.
    fn draw(&self, rules: &Rules, key: u64, fits: impl Fn(u32) -> bool) -> Option<u32> {
        let Grid { present, domain_of, .. } = self.grid;
        let weight = |id: u32| rules.weight(domain_of[id as usize]);
        let probed = |probe| {
            let id = present[jump(mix(key, probe), present.len() as u32) as usize];
            (fits(id) && (mix(key, !probe) >> 32) * rules.weight_max() < weight(id) << 32).then_some(id)
        };
        let by_hash =
            || present.iter().copied().filter(|&id| fits(id)).min_by_key(|&id| !mix(!key, u64::from(id)) / weight(id));
        (0..PROBES).find_map(probed).or_else(by_hash)
    }
}

/// The key by which a shard chooses the spare for failure `failure_seq`.
pub(super) fn spare_key(key: u64, shard: usize, failure_seq: u32) -> u64 {
    mix(mix(key, shard as u64), !u64::from(failure_seq))
}
