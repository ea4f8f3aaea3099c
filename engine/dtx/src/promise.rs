//! The parties of a prepared transaction, and whether enough of them are left to decide it.

use crate::map::MapView;
use daos_common::OperationId;
use daos_common::pool_map::ComponentState;
use daos_wire::tx::{TxGroup, TxParty, TxTarget};
use serde::{Deserialize, Serialize};
use std::collections::HashMap;

/// What a participant knows of a transaction beside its part. It is stored in the prepared entry.
#[derive(Serialize, Deserialize)]
pub struct Promise {
    /// Who decides.
    pub leader: TxParty,
    /// The others who prepare a part, and then the bystanders.
    pub participants: Vec<TxParty>,
    /// Version of the pool map that it was placed by.
    pub map_version: u32,
    /// The client's operation.
    pub operation: OperationId,
}

impl Promise {
    /// The participants that prepare a part.
    #[inline]
    pub fn preparing(&self) -> impl Iterator<Item = &TxParty> + Clone {
        self.participants.iter().filter(|party| !party.is_bystander())
    }

    /// Whether it has bystanders.
    #[inline]
    pub fn is_column_update(&self) -> bool {
        self.participants.last().is_some_and(TxParty::is_bystander)
    }

    /// Whether the participants could go on without the leader.
    pub fn needs_no_leader(&self, map: &impl MapView) -> bool {
        self.unspoken(map, |_| true).is_none()
    }

    /// Whether the participants are to go on without the leader.
    pub fn is_orphaned(&self, map: &impl MapView) -> bool {
        map.has_lost(self.leader.target, self.map_version) && (self.needs_no_leader(map) || self.is_written_off(map))
    }

    /// The participants that `own` asks in a recovery.
    pub(crate) fn witnesses(&self, map: &impl MapView, own: TxTarget) -> Vec<&TxParty> {
        self.preparing().filter(|party| party.target != own && map.takes_part(party.target)).collect()
    }

    pub(crate) fn parties(&self) -> impl Iterator<Item = &TxParty> {
        self.participants.iter().chain([&self.leader])
    }

    pub(crate) fn groups(&self) -> impl Iterator<Item = &TxGroup> {
        self.parties().flat_map(|party| &party.groups)
    }

    /// A redundancy group that too few of the participants speak for, of those that fit. Who was lost before the leader speaks for
    /// none: the others may have gone on without it.
    pub(crate) fn unspoken(&self, map: &impl MapView, fits: impl Fn(ComponentState) -> bool) -> Option<u32> {
        let recency = map.standing(self.leader.target).map(|leader| leader.recency);
        let speaks = |party: &&TxParty| {
            let known = map.standing(party.target);
            known.is_some_and(|it| {
                fits(it.state) && !it.is_blank && (it.state.in_service() || Some(it.recency) >= recency)
            })
        };
        let mut speakers = HashMap::new();
        for group in self.participants.iter().filter(speaks).flat_map(|party| &party.groups) {
            *speakers.entry(group.number).or_insert(0) += 1;
        }
        let is_unspoken = |group: &&TxGroup| speakers.get(&group.number).copied().unwrap_or(0) < group.needed;
        self.groups().find(is_unspoken).map(|group| group.number)
    }

    /// Whether somebody has accepted the loss of the leader, and of all participants that are away. Those that are left decide then,
    /// though the others might have refused.
    pub(crate) fn is_written_off(&self, map: &impl MapView) -> bool {
        let Some(accepted) = map.accepted() else { return false };
        map.failed_in(self.leader.target).is_some()
            && self.parties().filter_map(|party| map.failed_in(party.target)).all(|version| version <= accepted)
    }
}

/// Whether each redundancy group has `spare` more speakers among `parties` than it needs.
pub(crate) fn speak_for_all<'a>(
    parties: impl Iterator<Item = &'a [TxGroup]> + Clone,
    mut groups: impl Iterator<Item = &'a TxGroup>,
    spare: usize,
) -> bool {
    groups.all(|group| parties.clone().filter(|party| party.contains(group)).count() >= group.needed as usize + spare)
}
