//! Zone maps: for each range of the keys of a tree, an epoch after which nothing in it was written. They are kept in DRAM only.
//!
//! A write raises the bound of its zone before it commits. A bound that is too high costs only time, so nothing is undone when a
//! transaction fails. After a restart a tree is one zone without a bound, which the first walk over it surveys.
//!
//! Cost: a binary search for a write, and 32 bytes for each zone. A walk reads the zones that have changed.

use super::btree::{Entry, Iter, Probe, Tree, Words};
use crate::media::bytes::{Mem, damaged};
use crate::media::version::Hlc;
use daos_common::Result;
use daos_failpoints::planted::{self, Bug};
use std::cell::RefMut;
use std::ops::Bound;

/// Keys of a new zone. It is split when it has twice as many.
const ZONE_KEYS: usize = if cfg!(test) { 2 } else { 64 };
/// The same for the zones of a group.
const GROUP_ZONES: usize = if cfg!(test) { 2 } else { 128 };

/// The first two words of a key. Keys that share them, such as the shards of an object, are in one zone.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Prefix(u128);

impl Prefix {
    #[inline]
    pub(super) fn of([first, second, _]: Words) -> Prefix {
        Prefix(u128::from(first) << 64 | u128::from(second))
    }

    fn next(self) -> Prefix {
        Prefix(self.0.saturating_add(1))
    }

    fn bound(self) -> Bound<Probe<'static>> {
        Bound::Included(Probe::exact([(self.0 >> 64) as u64, self.0 as u64, 0]))
    }

    fn is_before(self, end: Option<Prefix>) -> bool {
        end.is_none_or(|end| self < end)
    }
}

/// The keys from `start` up to the next zone.
#[derive(Clone, Copy)]
struct Zone {
    start: Prefix,
    newest: Hlc,
    /// About how many keys it has; `None` until it is surveyed.
    keys: Option<u32>,
}

/// Adjacent zones, with the start of the first and the highest of their bounds.
struct Group {
    start: Prefix,
    newest: Hlc,
    zones: Vec<Zone>,
}

impl Group {
    fn of(zones: Vec<Zone>) -> Group {
        Group { start: zones[0].start, newest: zones.iter().map(|zone| zone.newest).fold(Hlc::MIN, Hlc::max), zones }
    }

    fn refresh(&mut self) {
        *self = Group::of(std::mem::take(&mut self.zones));
    }
}

#[derive(Clone, Copy)]
struct ZoneIndex {
    group: usize,
    zone: usize,
}

/// The zones of one tree. They cover all keys.
pub(super) struct ZoneMap {
    groups: Vec<Group>,
}

impl ZoneMap {
    /// For a tree of which nothing is known.
    pub(super) fn unsurveyed() -> ZoneMap {
        ZoneMap { groups: vec![Group::of(vec![Zone { start: Prefix(0), newest: Hlc::MAX, keys: None }])] }
    }

    /// For a tree with at most a leaf of keys, and no write after `newest`.
    pub(super) fn of_small_tree(newest: Hlc) -> ZoneMap {
        ZoneMap { groups: vec![Group::of(vec![Zone { start: Prefix(0), newest, keys: Some(ZONE_KEYS as u32) }])] }
    }

    #[inline]
    fn find(&self, key: Prefix) -> ZoneIndex {
        let group = self.groups[1..].partition_point(|group| group.start <= key);
        ZoneIndex { group, zone: self.groups[group].zones[1..].partition_point(|zone| zone.start <= key) }
    }

    #[inline]
    fn zone(&mut self, at: ZoneIndex) -> &mut Zone {
        &mut self.groups[at.group].zones[at.zone]
    }

    fn end_of(&self, at: ZoneIndex) -> Option<Prefix> {
        let next = self.groups[at.group].zones.get(at.zone + 1).map(|zone| zone.start);
        next.or_else(|| self.groups.get(at.group + 1).map(|group| group.start))
    }

    #[inline]
    fn raise(&mut self, key: Prefix, epoch: Hlc) -> ZoneIndex {
        let at = self.find(key);
        let group = &mut self.groups[at.group];
        let zone = &mut group.zones[at.zone];
        (group.newest, zone.newest) = (group.newest.max(epoch), zone.newest.max(epoch));
        at
    }

    /// Notes a write below a key.
    #[inline]
    pub(super) fn note_write(&mut self, key: Prefix, epoch: Hlc) {
        self.raise(key, epoch);
    }

    /// As [`ZoneMap::note_write`], of a key that was just inserted into the tree.
    #[inline]
    pub(super) fn note_insertion<E: Entry>(&mut self, mem: &impl Mem, tree: &Tree<E>, key: Prefix, epoch: Hlc) {
        let at = self.raise(key, epoch);
        let Zone { start, keys: Some(keys), .. } = self.zone(at) else { return };
        *keys += 1;
        if *keys as usize >= 2 * ZONE_KEYS {
            *keys = ZONE_KEYS as u32;
            // Damage beside a write doesn't fail it.
            if let Ok(Some(Ok(middle))) = tree.iter_from(mem, start.bound()).map(|keys| keys.nth_unverified(ZONE_KEYS))
            {
                let border = Prefix::of(middle.key()).max(start.next());
                self.split(at, border);
            }
        }
    }

    /// Notes that a key was just removed from the tree. An empty zone joins the one before it.
    pub(super) fn note_removal<E: Entry>(&mut self, mem: &impl Mem, tree: &Tree<E>, key: Prefix) -> Result<()> {
        let at = self.find(key);
        let Zone { start, newest, keys: Some(keys) } = *self.zone(at) else { return Ok(()) };
        self.zone(at).keys = Some(keys.saturating_sub(1));
        let first = tree.iter_from(mem, start.bound())?.next().transpose()?;
        if start == Prefix(0) || first.is_some_and(|first| Prefix::of(first.key()).is_before(self.end_of(at))) {
            return Ok(());
        }
        let group = &mut self.groups[at.group];
        group.zones.remove(at.zone);
        match group.zones.is_empty() {
            true => drop(self.groups.remove(at.group)),
            false => group.refresh(),
        }
        // The removal may not commit.
        self.raise(start, newest);
        Ok(())
    }

    /// Splits a zone into two like it; `false` if the border isn't inside of it.
    fn split(&mut self, at: ZoneIndex, border: Prefix) -> bool {
        let zone = *self.zone(at);
        if border <= zone.start || !border.is_before(self.end_of(at)) {
            return false;
        }
        let newest = if planted::is(Bug::ZoneBoundTooLow) { Hlc::MIN } else { zone.newest };
        let group = &mut self.groups[at.group];
        group.zones.insert(at.zone + 1, Zone { start: border, newest, ..zone });
        if group.zones.len() >= 2 * GROUP_ZONES {
            let upper = Group::of(group.zones.split_off(GROUP_ZONES));
            group.refresh();
            self.groups.insert(at.group + 1, upper);
        }
        true
    }

    /// If `key` is the first of a zone that isn't surveyed, gives it and the next keys a zone with an exact bound; whether it has.
    fn survey<E: Entry>(
        &mut self,
        mem: &impl Mem,
        tree: &Tree<E>,
        key: Prefix,
        newest_of: impl Fn(E) -> Result<Hlc>,
    ) -> Result<bool> {
        let at = self.find(key);
        let (Zone { start, keys: None, .. }, end) = (*self.zone(at), self.end_of(at)) else { return Ok(false) };
        let (mut newest, mut keys) = (Hlc::MIN, 0);
        for entry in tree.iter_from(mem, start.bound())? {
            let entry = entry?;
            let prefix = Prefix::of(entry.key());
            if prefix < key {
                return Ok(false);
            } else if !prefix.is_before(end) {
                break;
            } else if keys == ZONE_KEYS {
                let has_unread_keys = !self.split(at, prefix.max(key.next())) || prefix == key;
                newest = if has_unread_keys { Hlc::MAX } else { newest };
                break;
            }
            // Each walk then comes to a damaged record, and reports it.
            (newest, keys) = (newest.max(newest_of(entry).unwrap_or(Hlc::MAX)), keys + 1);
        }
        let at = self.find(key);
        *self.zone(at) = Zone { start, newest, keys: Some(keys as u32) };
        self.groups[at.group].refresh();
        Ok(true)
    }

    /// The start of the first zone from one on that has changed after an epoch.
    fn next_changed(&self, from: ZoneIndex, since: Hlc) -> Option<Prefix> {
        let later = self.groups[from.group + 1..].iter().filter(|group| group.newest > since);
        let mut zones = self.groups[from.group].zones[from.zone..].iter().chain(later.flat_map(|group| &group.zones));
        zones.find(|zone| zone.newest > since).map(|zone| zone.start)
    }

    #[cfg(test)]
    pub(super) fn len(&self) -> usize {
        self.groups.iter().map(|group| group.zones.len()).sum()
    }
}

/// Where a walk begins, and what it may skip.
#[derive(Clone, Copy)]
pub(crate) struct Wanted<'a> {
    pub(crate) start: Bound<Probe<'a>>,
    /// Keys without a write after this epoch may be skipped. With [`Hlc::MIN`], none is.
    pub(crate) since: Hlc,
}

/// The entries of a tree in order, without the zones that haven't changed.
///
/// It also gives all entries that it surveys. So whoever limits the entries that it takes limits its time.
pub(super) struct Changed<'m, M, E, F> {
    mem: &'m M,
    tree: Tree<E>,
    entries: Iter<'m, M, E>,
    /// `None`: the tree is small.
    map: Option<RefMut<'m, ZoneMap>>,
    since: Hlc,
    /// The end of the zone that is being given.
    zone_end: Option<Prefix>,
    newest_of: F,
}

impl<'m, M: Mem, E: Entry, F: Fn(E) -> Result<Hlc>> Changed<'m, M, E, F> {
    /// `newest_of` bounds the writes below an entry.
    pub(super) fn new(
        mem: &'m M,
        tree: Tree<E>,
        map: Option<RefMut<'m, ZoneMap>>,
        Wanted { start, since }: Wanted<'_>,
        newest_of: F,
    ) -> Result<Self> {
        Ok(Changed {
            mem,
            tree,
            entries: tree.iter_from(mem, start)?,
            map,
            since,
            zone_end: Some(Prefix(0)),
            newest_of,
        })
    }

    fn advance(&mut self) -> Result<Option<E>> {
        let mut sought = Prefix(0);
        while let Some(entry) = self.entries.next().transpose()? {
            let key = Prefix::of(entry.key());
            if key < sought {
                return Err(damaged("a tree is not in order"));
            }
            let Some(map) = self.map.as_mut().filter(|_| !key.is_before(self.zone_end)) else { return Ok(Some(entry)) };
            // If the tree is damaged further on, the walk gets the entries before that first.
            let is_surveyed_now = map.survey(self.mem, &self.tree, key, &self.newest_of).unwrap_or(false);
            let at = map.find(key);
            if is_surveyed_now || self.since == Hlc::MIN || map.zone(at).newest > self.since {
                self.zone_end = map.end_of(at);
                return Ok(Some(entry));
            }
            let Some(next) = map.next_changed(at, self.since) else { break };
            (sought, self.entries) = (next, self.tree.iter_from(self.mem, next.bound())?);
        }
        Ok(None)
    }
}

impl<M: Mem, E: Entry, F: Fn(E) -> Result<Hlc>> Iterator for Changed<'_, M, E, F> {
    type Item = Result<E>;

    fn next(&mut self) -> Option<Result<E>> {
        self.advance().transpose()
    }
}
