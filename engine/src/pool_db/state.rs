//! [`State`]: a pool's records in the leader's memory, with their indexes.
//!
//! It changes only by [`State::apply`], which takes logarithmic time.

use super::index::{ContIndex, HandleIndex};
use super::records::{
    Change, ContHandle, Container, FORMAT_VERSION, FORMAT_WITH_INLINE_SNAPSHOTS, FORMAT_WITHOUT_LOSSES, Meta,
    PoolHandle,
};
use super::snapshots::SnapshotTable;
use crate::rsvc::types::Records;
use daos_common::health::Losses;
use daos_common::lost::LostData;
use daos_common::pool_map::PoolMap;
use daos_common::props::Prop;
use daos_common::{Der, Epoch, Result};
use std::collections::BTreeMap;
use uuid::Uuid;

/// The records.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct State {
    /// See [`Meta`].
    pub meta: Option<Meta>,
    /// The pool map.
    pub map: Option<PoolMap>,
    /// Frozen groups.
    pub losses: Losses,
    /// Loss records.
    pub lost: LostData,
    /// Pool properties, by number.
    pub props: Vec<Prop>,
    /// Open pool handles.
    pub handles: BTreeMap<Uuid, PoolHandle>,
    /// Containers, those being destroyed among them.
    pub conts: BTreeMap<Uuid, Container>,
    /// Open container handles.
    pub cont_handles: BTreeMap<Uuid, ContHandle>,
    /// Attributes of the pool.
    pub pool_attrs: BTreeMap<String, Vec<u8>>,
    /// Attributes of containers.
    pub cont_attrs: BTreeMap<(Uuid, String), Vec<u8>>,
    /// Snapshots of containers, inline or not.
    pub snapshots: SnapshotTable,
    /// Indexes of `conts`.
    pub index: ContIndex,
    /// Indexes of `handles` and `cont_handles`.
    pub open: HandleIndex,
}

impl State {
    /// The state that records stand for.
    ///
    /// # Errors
    /// `DF_INVAL`: a record is damaged or missing; `DF_INCOMPT`: of another version.
    pub fn from_records(records: &Records) -> Result<State> {
        check_format(records)?;
        let mut state = State::default();
        for (key, value) in records {
            state.apply(Change::from_record(key, value)?);
        }
        state.validated()
    }

    fn validated(self) -> Result<State> {
        let (Some(_), Some(map)) = (&self.meta, &self.map) else {
            return Err(Der::DF_INVAL.err("the records of the pool itself are missing"));
        };
        map.validate().map_err(|error| Der::DF_INVAL.err(error.message()))?;
        Ok(self)
    }

    /// The change that makes the records at least of a format, unless they are.
    pub fn raise_format(&self, format: u32) -> Option<Change> {
        self.meta.clone().filter(|meta| meta.format < format).map(|meta| Change::Meta(Meta { format, ..meta }))
    }

    /// Whether new snapshots get records of their own.
    pub fn has_snapshot_records(&self) -> bool {
        self.meta.as_ref().is_some_and(|meta| meta.format > FORMAT_WITH_INLINE_SNAPSHOTS)
    }

    /// The changes that store new loss records.
    pub fn change_lost(&self, lost: LostData) -> Vec<Change> {
        self.raise_format(FORMAT_WITH_INLINE_SNAPSHOTS).into_iter().chain([Change::Lost(lost)]).collect()
    }

    /// A container, unless it is being destroyed.
    pub fn live_cont(&self, cont: Uuid) -> Option<&Container> {
        self.conts.get(&cont).filter(|cont| !cont.destroying)
    }

    /// The containers that aren't being destroyed.
    pub fn live_conts(&self) -> impl Iterator<Item = (Uuid, &Container)> {
        self.conts.iter().filter(|(_, cont)| !cont.destroying).map(|(uuid, cont)| (*uuid, cont))
    }

    /// One live container of each kind. Those of a kind have the same redundancy level, redundancy factor and status.
    pub fn cont_kinds(&self) -> impl Iterator<Item = (Uuid, &Container)> {
        self.index.kinds.groups().filter_map(|group| group.first()).map(|uuid| (*uuid, &self.conts[uuid]))
    }

    /// The live containers of some kinds, in order of UUID. `is_meant` sees one of each kind.
    pub fn conts_of_kinds(&self, mut is_meant: impl FnMut(&Container) -> bool) -> BTreeMap<Uuid, &Container> {
        let kinds = self.index.kinds.groups().filter(|group| group.first().is_some_and(|it| is_meant(&self.conts[it])));
        kinds.flatten().map(|uuid| (*uuid, &self.conts[uuid])).collect()
    }

    /// The names of a container's attributes, in order, from `first` on.
    pub fn attr_names(&self, cont: Uuid, first: &str) -> impl Iterator<Item = &String> {
        let keys = self.cont_attrs.range((cont, first.to_owned())..).map(|(key, _)| key);
        keys.take_while(move |(uuid, _)| *uuid == cont).map(|(_, name)| name)
    }

    /// The newest timestamp in the records; 0 without any.
    pub fn newest_time(&self) -> Epoch {
        let created = self.meta.iter().map(|meta| meta.created);
        let newest = |(uuid, cont): (&Uuid, &Container)| {
            cont.open_time.max(cont.modify_time).max(self.snapshots.of(*uuid).newest().unwrap_or(0))
        };
        created.chain(self.conts.iter().map(newest)).max().unwrap_or(0)
    }

    /// Applies a change.
    pub fn apply(&mut self, change: Change) {
        match change {
            Change::Meta(meta) => self.meta = Some(meta),
            Change::Map(map) => self.map = Some(map),
            Change::Losses(losses) => self.losses = losses,
            Change::Lost(lost) => self.lost = lost,
            Change::Props(props) => self.props = props,
            Change::Handle(uuid, new) => {
                put(&mut self.handles, uuid, new, |old, new| self.open.change_pool(uuid, old, new))
            }
            Change::Cont(uuid, new) => put(&mut self.conts, uuid, new, |old, new| {
                self.index.change(uuid, old, new);
                self.snapshots.change_inline(uuid, old, new);
            }),
            Change::Snapshot(cont, id, new) => self.snapshots.change(cont, id, new),
            Change::ContHandle(uuid, new) => {
                put(&mut self.cont_handles, uuid, new, |old, new| self.open.change_cont(uuid, old, new, &self.handles));
            }
            Change::PoolAttr(name, value) => put(&mut self.pool_attrs, name, value, |_, _| {}),
            Change::ContAttr(uuid, name, value) => put(&mut self.cont_attrs, (uuid, name), value, |_, _| {}),
        }
    }
}

/// Sets or removes a value, and shows `index` the old and the new one.
fn put<K: Ord, V>(map: &mut BTreeMap<K, V>, key: K, new: Option<V>, index: impl FnOnce(Option<&V>, Option<&V>)) {
    use std::collections::btree_map::Entry::{Occupied, Vacant};
    match (map.entry(key), new) {
        (Occupied(mut entry), Some(new)) => index(Some(&entry.insert(new)), Some(entry.get())),
        (Occupied(entry), None) => index(Some(&entry.remove()), None),
        (Vacant(entry), Some(new)) => index(None, Some(entry.insert(new))),
        (Vacant(_), None) => {}
    }
}

/// Comes first: records of another version need not be readable.
fn check_format(records: &Records) -> Result<()> {
    if let Some((key, value)) = records.get_key_value(&b"meta"[..])
        && let Change::Meta(meta) = Change::from_record(key, value)?
        && !(FORMAT_WITHOUT_LOSSES..=FORMAT_VERSION).contains(&meta.format)
    {
        return Err(Der::DF_INCOMPT.err(format!("records of format {}, not {FORMAT_VERSION}", meta.format)));
    }
    Ok(())
}
