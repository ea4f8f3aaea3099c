//! Queries of a pool map that the first release has published, and that nothing here uses any more.

use super::{ComponentState, DomainKind, PoolMap, Spared, Target};
use std::collections::HashSet;

impl PoolMap {
    /// Whether of each group with several shards one target with all its data is in service, if no two of them are in one domain of
    /// this level: then one domain may be away, whatever the classes of objects.
    #[deprecated(note = "the pool service doesn't decide by it any more")]
    pub fn can_fill(&self, level: DomainKind) -> bool {
        let domains = self.domains_at(level);
        let with = |is: fn(&Target) -> bool| -> HashSet<usize> {
            self.targets.iter().filter(|target| is(target)).map(|target| domains[&target.rank.0]).collect()
        };
        let away = with(|it| !it.is_read() && it.spared == Spared::None).len();
        // Groups that are wider than that are in all of them.
        let rest = with(|it| it.spared == Spared::None).len();
        let has_groups = with(|_| true).len() > 1;
        !has_groups || (away < 2 && away < rest)
    }

    /// Number of domains of a level with targets that are out since later than `accepted`, and whose shards others don't have yet: those of
    /// groups with several (`in_groups`), or of any.
    #[deprecated(note = "the pool service doesn't decide by it any more")]
    pub fn domains_missed(&self, level: DomainKind, in_groups: bool, accepted: u32) -> u32 {
        let domains = self.domains_at(level);
        let is_missed = |target: &&Target| match in_groups {
            true => target.state.failed() && target.spared == Spared::None,
            false => target.is_waited_for(),
        };
        let missed = self.targets.iter().filter(|target| target.out_version > accepted).filter(is_missed);
        missed.map(|target| domains[&target.rank.0]).collect::<HashSet<_>>().len() as u32
    }

    /// Whether shards that are alone in their groups can move now: all that have them are there, and all that are to have them.
    #[deprecated(note = "the pool service doesn't decide by it any more")]
    pub fn can_move_single(&self) -> bool {
        let has = |is: fn(&Target) -> bool| self.targets.iter().any(is);
        let given = has(|it| it.spared.is_all() || it.spared_too.is_all());
        let returns = has(|it| it.state == ComponentState::Up && it.spared != Spared::None);
        let away = has(Target::is_waited_for);
        let waited_for = has(|it| it.state == ComponentState::Down && it.spared_too == Spared::None);
        let can_go = has(|it| it.state.takes_part() && it.spared_too == Spared::None);
        !given || (can_go && !waited_for && !(returns && away))
    }

    /// A target that is away, and was written to when `other` wasn't: it may have what nobody else has.
    #[deprecated(note = "the pool service doesn't decide by it any more")]
    pub fn lost_later(&self, other: &Target) -> Option<&Target> {
        let is_away = |target: &&Target| target.state == ComponentState::Down;
        self.targets.iter().filter(is_away).find(|target| target.recency() > other.recency())
    }
}
