//! Balanced placement: a redundancy group is spread over every level of the fault paths, and unequal hosts fill evenly.
//!
//! A *rack* here is any domain above the container's redundancy level. Two rules are added to [`super::placement`]:
//!
//! - **Caps.** Each level has the smallest number of a group's shards per rack with which the group still fits, from the top level down.
//!   A shard beyond the cap gets a spare. Racks are nested, so no choice within the caps can block a later shard.
//! - **Weights.** A large host is more often in a group already, and so less often free to take a spare. Its targets are preferred as
//!   spares by as much, or small hosts would be full first.
//!
//! All of this decides where stored data is, so it uses integers only, and must never change.

use super::pool_map::PoolMap;

/// 1 in fixed point.
const ONE: u64 = 1 << 10;
/// Limits the weight of a domain that belongs into every group.
const FREE_MIN: u64 = ONE / 64;

/// The racks above each redundancy domain.
pub(super) struct Ancestors {
    /// For each level that has several racks, from the top: the rack of each domain. Racks are numbered through all levels.
    levels: Vec<Vec<usize>>,
    racks: usize,
}

impl Ancestors {
    /// Of redundancy domains, which are given by their indices in the map.
    pub(super) fn new(map: &PoolMap, domains: impl Iterator<Item = usize>) -> Ancestors {
        let mut ancestors = Ancestors { levels: Vec::new(), racks: 0 };
        let mut level: Vec<usize> = domains.collect();
        loop {
            level.iter_mut().for_each(|index| *index = map.domains[*index].parent as usize);
            let mut racks = level.clone();
            racks.sort_unstable();
            racks.dedup();
            if racks.len() < 2 {
                return ancestors;
            }
            let number = |index: &usize| ancestors.racks + racks.partition_point(|rack| rack < index);
            ancestors.levels.insert(0, level.iter().map(number).collect());
            ancestors.racks += racks.len();
        }
    }

    /// Whether there are several racks.
    pub(super) fn branches(&self) -> bool {
        !self.levels.is_empty()
    }

    /// Most shards of a group with so much parity that survives the loss of any rack, and lets domains of these sizes fill evenly.
    pub(super) fn widest_group(&self, sizes: &[u32], parity: u32) -> u32 {
        let even = sizes.iter().sum::<u32>().checked_div(sizes.iter().copied().max().unwrap_or(0)).unwrap_or(0);
        // One large host among a few doesn't make all files replicated.
        let even = even.max(2 * parity + 1);
        let Some(top) = self.levels.first() else { return even };
        let mut domains = vec![0; self.racks];
        top.iter().for_each(|rack| domains[*rack] += 1);
        even.min(domains.into_iter().map(|count: u32| count.min(parity)).sum())
    }
}

/// Caps and weights for groups of one size, and what the current group has used of the caps.
pub(super) struct Rules<'a> {
    ancestors: &'a Ancestors,
    /// By level.
    caps: Vec<u32>,
    /// By rack: shards of the current group.
    shards: Vec<u32>,
    /// By domain.
    weights: Vec<u64>,
    weight_max: u64,
}

impl Rules<'_> {
    /// For domains with so many usable targets each.
    pub(super) fn new<'a>(ancestors: &'a Ancestors, sizes: &[u32], group_size: u32) -> Rules<'a> {
        let caps = vec![group_size; ancestors.levels.len()];
        let mut rules =
            Rules { ancestors, caps, shards: vec![0; ancestors.racks], weights: Vec::new(), weight_max: ONE };
        let placeable = rules.count_placeable(sizes, group_size);
        for level in 0..rules.caps.len() {
            rules.caps[level] = 1;
            while rules.count_placeable(sizes, group_size) < placeable {
                rules.caps[level] += 1;
            }
        }
        rules.weigh(sizes, group_size);
        rules
    }

    /// How many of a group's shards find a domain within the caps.
    fn count_placeable(&mut self, sizes: &[u32], group_size: u32) -> u32 {
        self.begin_group();
        let mut placed = 0;
        for (domain, size) in (0..).zip(sizes) {
            if placed < group_size && *size > 0 && self.admits(domain) {
                self.add(domain);
                placed += 1;
            }
        }
        placed
    }

    /// A domain's weight is the inverse of the chance that it is free, or its racks are, in a pool that fills evenly.
    fn weigh(&mut self, sizes: &[u32], group_size: u32) {
        let total = u64::from(sizes.iter().sum::<u32>().max(1));
        let weight = |targets: u32, cap: u32| {
            let taken = ONE * u64::from(group_size) * u64::from(targets) / (total * u64::from(cap));
            let free = ONE.saturating_sub(taken).max(FREE_MIN);
            ONE * ONE / free
        };
        // In a rack that takes one shard, no part is ever in the way by itself.
        let last = self.caps.iter().position(|cap| *cap == 1);
        self.weights = sizes.iter().map(|size| if last.is_some() { ONE } else { weight(*size, 1) }).collect();
        let mut targets = vec![0; self.ancestors.racks];
        for (racks, cap) in self.ancestors.levels.iter().zip(&self.caps).take(last.map_or(usize::MAX, |last| last + 1))
        {
            racks.iter().zip(sizes).for_each(|(rack, size)| targets[*rack] += size);
            self.weights
                .iter_mut()
                .zip(racks)
                .for_each(|(own, rack)| *own = (*own * weight(targets[*rack], *cap) / ONE).min(1 << 30));
        }
        self.weight_max = self.weights.iter().copied().max().unwrap_or(ONE);
    }

    pub(super) fn begin_group(&mut self) {
        self.shards.fill(0);
    }

    /// Whether the current group may have another shard in the racks of a domain.
    pub(super) fn admits(&self, domain: u32) -> bool {
        self.ancestors.levels.iter().zip(&self.caps).all(|(racks, cap)| self.shards[racks[domain as usize]] < *cap)
    }

    /// Notes that the current group has a shard in a domain.
    pub(super) fn add(&mut self, domain: u32) {
        self.ancestors.levels.iter().for_each(|racks| self.shards[racks[domain as usize]] += 1);
    }

    /// At least 1, and below 2^31.
    pub(super) fn weight(&self, domain: u32) -> u64 {
        self.weights[domain as usize]
    }

    pub(super) fn weight_max(&self) -> u64 {
        self.weight_max
    }
}

#[cfg(test)]
#[path = "balance_model.rs"]
mod tests;
