//! What the failures in a pool map mean for redundancy groups.
//!
//! The map doesn't know which object classes are in use. It knows that no group has two shards in one fault domain, so every answer
//! here is a count of domains, and holds for all classes.

use super::{DomainKind, PoolMap, Spared, Target, Wanted};
use std::collections::HashSet;

/// Shards of the widest erasure-coded group (16 + 3). With fewer domains left, a shard may have found no spare.
const WIDEST_GROUP: u32 = 19;

/// Whether a container with this redundancy factor lacks the shards of a target.
fn is_missed(target: &Target, factor: u32) -> bool {
    match factor {
        0 => target.is_waited_for(),
        _ => target.state.failed() && target.spared == Spared::None,
    }
}

impl PoolMap {
    /// Number of domains of a level that have a target of some kind.
    pub fn count_domains(&self, level: DomainKind, has: impl Fn(&Target) -> bool) -> u32 {
        let domains = self.domains_at(level);
        let found = self.targets.iter().filter(|target| has(target)).map(|target| domains[&target.rank.0]);
        found.collect::<HashSet<_>>().len() as u32
    }

    /// Number of domains of a level that something can be read from.
    pub fn domains_in_service(&self, level: DomainKind) -> u32 {
        self.count_domains(level, Target::is_read)
    }

    /// Whether more domains have failed at once than a redundancy factor covers, the last of them after map version `accepted`. Only
    /// targets that `count` are looked at. A failure is over when it is rebuilt; with factor 0 nothing can be.
    ///
    /// With balanced placement, a factor also covers one whole rack. Groups that are too wide for that are frozen.
    pub fn exceeds_factor(
        &self,
        level: DomainKind,
        factor: u32,
        accepted: u32,
        count: impl Fn(&Target) -> bool,
    ) -> bool {
        self.misses_more_domains(level, factor, accepted, &count)
            && (factor == 0 || !self.is_one_rack(|target| is_missed(target, factor) && count(target)))
    }

    /// As [`PoolMap::exceeds_factor`], without the exception for one rack.
    pub fn misses_more_domains(
        &self,
        level: DomainKind,
        factor: u32,
        accepted: u32,
        count: impl Fn(&Target) -> bool,
    ) -> bool {
        let counts = |target: &Target| is_missed(target, factor) && count(target);
        self.targets.iter().any(|target| target.out_version > accepted && counts(target))
            && self.count_domains(level, counts) > factor
    }

    /// Whether some group with several shards may have too few that can be read. With one domain away, none has.
    pub fn may_lack_sources(&self, level: DomainKind) -> bool {
        let unread = |target: &Target| !target.is_read() && target.is_placed();
        let away = self.count_domains(level, |target| unread(target) && target.spared == Spared::None);
        away > 1 || (self.may_lack_spares(level) && self.count_domains(level, unread) > 1)
    }

    /// Whether a shard may still be placed on a target that was given up, for want of another domain.
    pub fn may_lack_spares(&self, level: DomainKind) -> bool {
        self.count_domains(level, |target| target.spared == Spared::None) < WIDEST_GROUP
    }

    /// Whether every group with several shards gets enough of them when the move under way ends: no more than one domain that shards
    /// are to be in is away.
    pub fn has_destinations(&self, level: DomainKind) -> bool {
        let away = self.count_domains(level, Target::awaits_rebuild);
        let rest = self.count_domains(level, |target| target.spared_too == Spared::None);
        self.count_domains(level, |_| true) < 2 || (away < 2 && away < rest)
    }

    /// Whether the move under way is one of unprotected shards too.
    pub fn moves_unprotected(&self) -> bool {
        self.moves_unprotected_anywhere() || self.targets.iter().any(|it| it.spared.is_all() != it.spared_too.is_all())
    }

    /// Whether unprotected shards may get any target as their place, also a failed one. A target that returns changes the choice of
    /// spares for all that were drained.
    pub fn moves_unprotected_anywhere(&self) -> bool {
        let returns = |target: &Target| target.spared != Spared::None && target.spared_too == Spared::None;
        self.targets.iter().any(|target| target.spared.is_all()) && self.targets.iter().any(returns)
    }

    /// As [`PoolMap::has_destinations`], of unprotected shards: none is to be on a target that is away.
    pub fn has_unprotected_destinations(&self) -> bool {
        let has = |is: fn(&Target) -> bool| self.targets.iter().any(is);
        let is_blocked = has(Target::awaits_rebuild)
            || !has(|target| target.state.takes_part() && target.spared_too == Spared::None)
            || (self.moves_unprotected_anywhere() && has(Target::keeps_unprotected));
        !self.moves_unprotected() || !is_blocked
    }

    /// Whether the move under way takes unprotected shards from a target that is away.
    pub fn moves_lost_unprotected(&self) -> bool {
        self.moves_unprotected() && self.targets.iter().any(Target::is_waited_for)
    }

    /// Whether a target is no longer read, but has not been taken out yet. Until then no reintegration ends: it is no source, and may
    /// have what the returning target lacks.
    pub fn is_excluding(&self) -> bool {
        self.targets.iter().any(|target| target.state.in_service() && target.wanted == Wanted::Excluded)
    }

    /// The targets that are away, and were written to when `other` wasn't: they may have what nobody else has.
    pub fn all_lost_later<'a>(&'a self, other: &'a Target) -> impl Iterator<Item = &'a Target> {
        self.targets.iter().filter(|target| target.state.failed() && target.recency() > other.recency())
    }
}
