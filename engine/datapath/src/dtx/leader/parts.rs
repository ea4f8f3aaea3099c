//! The parts of a transaction, as its leader has received them.

use super::vote::PARALLEL_SINCE;
use crate::dtx::column::ColumnUpdate;
use crate::storage::store::Store;
use crate::xstream::state::Target;
use daos_dtx::leader::{Circumstances, Protocol};
use daos_wire::tx::{TxColumnRequest, TxCommitRequest, TxGroup, TxPart, TxPartPlace, TxParty, TxTarget};
use smallvec::SmallVec;

/// A request with its encoded parts.
pub(super) struct Parts<'a> {
    pub(super) request: &'a TxCommitRequest,
    /// The leader's.
    pub(super) own: &'a [u8],
    /// The participants'. Those of a column update are empty: the leader makes them.
    pub(super) others: &'a [(TxTarget, &'a [u8])],
    /// Of all together.
    pub(super) bytes: usize,
    pub(super) column: Option<&'a TxColumnRequest>,
}

impl Parts<'_> {
    /// How they are to be committed.
    pub(super) fn protocol(
        &self,
        target: &Target,
        store: &Store,
        own: &TxPart,
        column: Option<&ColumnUpdate>,
    ) -> Protocol {
        Protocol::choose(&Circumstances {
            places: &self.request.parts,
            writes: &own.writes,
            waits: self.request.header.waits,
            is_column_update: self.column.is_some(),
            has_unchecked_conditions: column.is_some_and(ColumnUpdate::has_conditions),
            has_wal: store.kept.is_some(),
            are_peers_current: self.other_targets().all(|to| target.peers.knows_to_speak(to, PARALLEL_SINCE)),
        })
    }

    /// The participants that prepare.
    pub(super) fn other_targets(&self) -> impl Iterator<Item = TxTarget> {
        self.others.iter().map(|other| other.0)
    }

    pub(super) fn leader(&self) -> TxParty {
        party(&self.request.parts[0])
    }

    /// Those that prepare, and then the bystanders.
    pub(super) fn participants(&self) -> Vec<TxParty> {
        let mut all: Vec<TxParty> = self.request.parts[1..].iter().map(party).collect();
        if let Some(column) = self.column {
            all.extend(column.bystanders.iter().map(|target| TxParty::bystander(*target, group_of(column))));
        }
        all
    }
}

fn party(place: &TxPartPlace) -> TxParty {
    TxParty { target: place.target, groups: SmallVec::from_slice(&place.groups) }
}

/// The one redundancy group of a column update.
pub(super) fn group_of(column: &TxColumnRequest) -> TxGroup {
    TxGroup { number: 0, needed: column.bystanders.len() as u32 + 1 }
}
