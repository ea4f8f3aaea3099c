//! The watermarks of a pool's targets, by which the pool service recognises a store that went back in time.
//!
//! They bound two things:
//!
//! - A store that is opened with an older stamp is an old copy. It is rebuilt whole.
//! - A target that fails may have lost what it wrote after its watermark, as a device that ignores flushes does. It gets that again when
//!   it is reintegrated.
//!
//! During a rollback no watermark vouches for more than the snapshot: see [`MapService::rollback_bound`].
//!
//! The leader collects them in memory. It stores them every [`SAVE_EVERY`], before a shard starts, and with each new pool map.
//!
//! A new or blank target starts with a watermark of 0, stored with the map that has it so: its first report may be lost with the leader.
//! So only targets that an older version has added can be without one.
//!
//! Format 1: a record holds those of [`PAGE_TARGETS`] consecutive targets. It is kept as the attribute `watermarks/N` of the nil
//! container, which doesn't exist, so that replicas of older versions can still lead the service.

use crate::pool_db::records::Change;
use crate::pool_map::state::MapService;
use daos_common::pool_map::PoolMap;
use daos_common::{Epoch, Result, stored};
use daos_failpoints::planted::{self, Bug};
use daos_wire::shards::Watermark;
use std::collections::BTreeMap;
use std::time::Duration;
use uuid::Uuid;

pub(super) const SAVE_EVERY: Duration = Duration::from_secs(3);
const PAGE_TARGETS: u32 = 128;

/// By the target's number in the pool map.
type Page = BTreeMap<u32, Watermark>;

fn page_name(id: u32) -> String {
    format!("watermarks/{}", id / PAGE_TARGETS)
}

impl MapService {
    fn page_of(&self, id: u32) -> Result<Page> {
        let state = self.db.state.borrow();
        state.cont_attrs.get(&(Uuid::nil(), page_name(id))).map_or(Ok(Page::new()), |bytes| stored::decode(bytes))
    }

    fn watermark(&self, id: u32) -> Result<Option<Watermark>> {
        let unsaved = self.shards().unsaved.get(&id).copied();
        if unsaved.is_some() { Ok(unsaved) } else { Ok(self.page_of(id)?.remove(&id)) }
    }

    /// Whether a store that has just been opened is older than it was.
    ///
    /// # Errors
    /// `DF_INVAL`: the record is damaged.
    pub(super) fn is_rolled_back(&self, id: u32, found: Watermark) -> Result<bool> {
        let known = self.watermark(id)?.filter(|_| !planted::is(Bug::RollbackUnnoticed));
        Ok(known.is_some_and(|known| found.stamp < known.stamp && found.opened != known.opened))
    }

    /// The oldest snapshot that a container is being rolled back to. Targets stamp what they roll back with the time at which they began,
    /// so one that is in the middle of it would pass for having all those changes.
    fn rollback_bound(&self) -> Epoch {
        let state = self.db.state.borrow();
        let snapshots = state.index.rolling_back.iter().filter_map(|cont| state.conts.get(cont)?.rolling_back);
        snapshots.min().unwrap_or(Epoch::MAX)
    }

    /// Keeps a watermark if it is later than the known one.
    ///
    /// # Errors
    /// As [`MapService::is_rolled_back`].
    pub(super) fn note_watermark(&self, id: u32, found: Watermark) -> Result<()> {
        let known = self.watermark(id)?.unwrap_or_default();
        if found.stamp > known.stamp {
            let whole_until = found.whole_until.min(self.rollback_bound()).max(known.whole_until);
            self.shards().unsaved.insert(id, Watermark { whole_until, ..found });
        }
        Ok(())
    }

    /// The records that set the watermarks of some targets.
    fn changed_pages(&self, changes: impl IntoIterator<Item = (u32, Watermark)>) -> Result<Vec<Change>> {
        let mut pages = BTreeMap::<String, Page>::new();
        for (id, watermark) in changes {
            let mut page = pages.remove(&page_name(id)).map_or_else(|| self.page_of(id), Ok)?;
            page.insert(id, watermark);
            pages.insert(page_name(id), page);
        }
        let record = |(name, page)| Ok(Change::ContAttr(Uuid::nil(), name, Some(stored::encode(&page)?)));
        pages.into_iter().map(record).collect()
    }

    /// Proposes the watermarks that are only in memory. A service without room for them keeps them there, and goes on.
    pub(super) fn save_watermarks(&self) {
        let unsaved: Vec<_> = self.shards().unsaved.iter().map(|(id, watermark)| (*id, *watermark)).collect();
        match self.changed_pages(unsaved).and_then(|changes| self.db.change(changes)) {
            Ok(()) => self.shards().unsaved.clear(),
            Err(error) => tracing::warn!("pool {}: the targets' watermarks are not stored: {error}", self.db.pool),
        }
    }

    /// The changes that reset the watermarks of targets. They go with the map in which those are blank.
    ///
    /// # Errors
    /// As [`MapService::is_rolled_back`].
    pub(super) fn reset_watermarks(&self, ids: &[u32]) -> Result<Vec<Change>> {
        self.save_watermarks();
        self.shards().unsaved.retain(|id, _| !ids.contains(id));
        self.first_watermarks(ids.iter().copied())
    }

    /// The changes that give targets the watermark of an empty store.
    ///
    /// # Errors
    /// As [`MapService::is_rolled_back`].
    pub(crate) fn first_watermarks(&self, ids: impl Iterator<Item = u32>) -> Result<Vec<Change>> {
        self.changed_pages(ids.map(|id| (id, Watermark::default())))
    }

    /// As [`PoolMap::lose`], but the targets count as whole only up to their watermarks.
    ///
    /// # Errors
    /// As [`PoolMap::lose`].
    pub(super) fn lose(&self, map: &mut PoolMap, ids: &[u32], now: Epoch) -> Result<bool> {
        let changed = map.lose(ids, now)?;
        for &id in ids.iter().filter(|_| changed && !planted::is(Bug::RollbackUnnoticed)) {
            // An engine of an older version has none.
            let proven = self.watermark(id).map_or(0, |known| known.map_or(now, |known| known.whole_until));
            let target = &mut map.targets[id as usize];
            target.whole_until = target.whole_until.min(proven).min(self.rollback_bound());
        }
        Ok(changed)
    }
}

#[cfg(test)]
mod tests {
    /// Aim: the stored layout changes only with the format's version.
    #[test]
    fn stored_format() {
        daos_formats::Format::new("watermarks", 1u32).record::<super::Page>("watermarks/").check();
    }
}
