//! Secondary indexes of containers and handles, so that no operation scans them. They are derived from the records, and not stored.

use super::props;
use super::records::{ContHandle, Container, PoolHandle};
use super::snapshots::INLINE_MAX;
use daos_common::flags::OPEN_EX;
use daos_common::props::{co, number};
use std::borrow::Borrow;
use std::collections::{BTreeMap, BTreeSet};
use uuid::Uuid;

/// UUIDs by a key. No group is empty.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Groups<K>(BTreeMap<K, BTreeSet<Uuid>>);

impl<K: Ord + Clone> Groups<K> {
    /// Those of a key.
    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> &BTreeSet<Uuid>
    where
        K: Borrow<Q>,
    {
        static NONE: BTreeSet<Uuid> = BTreeSet::new();
        self.0.get(key).unwrap_or(&NONE)
    }

    /// All groups, in order of key.
    pub fn groups(&self) -> impl Iterator<Item = &BTreeSet<Uuid>> {
        self.0.values()
    }

    fn insert(&mut self, key: &K, uuid: Uuid) {
        self.0.entry(key.clone()).or_default().insert(uuid);
    }

    /// Whether it was there.
    fn remove(&mut self, key: &K, uuid: Uuid) -> bool {
        let Some(group) = self.0.get_mut(key) else { return false };
        let was_there = group.remove(&uuid);
        if group.is_empty() {
            self.0.remove(key);
        }
        was_there
    }

    fn change(&mut self, uuid: Uuid, old: Option<&K>, new: Option<&K>) {
        if old == new {
            return;
        }
        if let Some(old) = old {
            self.remove(old, uuid);
        }
        if let Some(new) = new {
            self.insert(new, uuid);
        }
    }
}

fn set_member(set: &mut BTreeSet<Uuid>, uuid: Uuid, is_member: bool) {
    match is_member {
        true => set.insert(uuid),
        false => set.remove(&uuid),
    };
}

/// The properties that decide what a failure means for a container.
const KIND: [u32; 3] = [co::REDUN_LVL, co::REDUN_FAC, co::STATUS];

/// Indexes of containers.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ContIndex {
    /// The live ones by label, which may be empty.
    pub labels: Groups<String>,
    /// The live ones by the values of [`KIND`].
    pub(super) kinds: Groups<[u64; KIND.len()]>,
    /// Those being destroyed.
    pub destroying: BTreeSet<Uuid>,
    /// Those being rolled back.
    pub rolling_back: BTreeSet<Uuid>,
    /// Those that the scrubber leaves out.
    pub unscrubbed: BTreeSet<Uuid>,
    /// Those with more than [`INLINE_MAX`] inline snapshots.
    pub oversized: BTreeSet<Uuid>,
}

impl ContIndex {
    pub(super) fn change(&mut self, uuid: Uuid, old: Option<&Container>, new: Option<&Container>) {
        let live = [old, new].map(|cont| cont.filter(|cont| !cont.destroying).map(|cont| &cont.props));
        let [before, after] = live.map(|list| list.map(|list| props::label(list, co::LABEL).to_owned()));
        self.labels.change(uuid, before.as_ref(), after.as_ref());
        let [before, after] = live.map(|list| list.map(|list| KIND.map(|prop| number(list, prop))));
        self.kinds.change(uuid, before.as_ref(), after.as_ref());
        set_member(&mut self.destroying, uuid, new.is_some_and(|it| it.destroying));
        set_member(&mut self.rolling_back, uuid, new.is_some_and(|it| it.rolling_back.is_some()));
        set_member(&mut self.unscrubbed, uuid, new.is_some_and(|it| number(&it.props, co::SCRUBBER_DISABLED) != 0));
        set_member(&mut self.oversized, uuid, new.is_some_and(|it| it.snapshots.len() > INLINE_MAX));
    }
}

/// The handles of one container.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ContHandles {
    /// Their number.
    pub count: usize,
    /// By the user of their pool handle.
    pub by_user: Groups<String>,
    /// The exclusive one.
    pub exclusive: BTreeSet<Uuid>,
}

impl ContHandles {
    /// All of them.
    pub fn iter(&self) -> impl Iterator<Item = Uuid> {
        self.by_user.groups().flatten().copied()
    }
}

/// Indexes of handles.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct HandleIndex {
    /// Pool handles by machine.
    pub by_machine: Groups<String>,
    /// The exclusive pool handle.
    pub exclusive: BTreeSet<Uuid>,
    /// Container handles by their pool handle.
    pub by_pool_handle: Groups<Uuid>,
    by_cont: BTreeMap<Uuid, ContHandles>,
}

impl HandleIndex {
    /// The handles of a container.
    pub fn of(&self, cont: Uuid) -> &ContHandles {
        static NONE: ContHandles =
            ContHandles { count: 0, by_user: Groups(BTreeMap::new()), exclusive: BTreeSet::new() };
        self.by_cont.get(&cont).unwrap_or(&NONE)
    }

    pub(super) fn change_pool(&mut self, uuid: Uuid, old: Option<&PoolHandle>, new: Option<&PoolHandle>) {
        self.by_machine.change(uuid, old.map(|it| &it.machine), new.map(|it| &it.machine));
        set_member(&mut self.exclusive, uuid, new.is_some_and(|it| it.flags & OPEN_EX != 0));
    }

    /// A pool handle is loaded before its container handles, and outlives them.
    pub(super) fn change_cont(
        &mut self,
        uuid: Uuid,
        old: Option<&ContHandle>,
        new: Option<&ContHandle>,
        pool_handles: &BTreeMap<Uuid, PoolHandle>,
    ) {
        let nobody = String::new();
        let user = |handle: &ContHandle| pool_handles.get(&handle.pool_handle).map_or(&nobody, |it| &it.user);
        self.by_pool_handle.change(uuid, old.map(|it| &it.pool_handle), new.map(|it| &it.pool_handle));
        if let Some(old) = old
            && let Some(open) = self.by_cont.get_mut(&old.cont)
        {
            open.count -= usize::from(open.by_user.remove(user(old), uuid) || open.by_user.remove(&nobody, uuid));
            open.exclusive.remove(&uuid);
            if open.count == 0 {
                self.by_cont.remove(&old.cont);
            }
        }
        if let Some(new) = new {
            let open = self.by_cont.entry(new.cont).or_default();
            open.count += 1;
            open.by_user.insert(user(new), uuid);
            set_member(&mut open.exclusive, uuid, new.flags & OPEN_EX != 0);
        }
    }
}
