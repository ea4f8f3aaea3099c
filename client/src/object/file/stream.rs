//! The parts of a file in a backup stream, which knows only files: the head counts as the first redundancy group.

use super::File;
use crate::object::handle::Object;
use crate::runtime::context::Context;
use crate::tx::view::View;
use daos_common::head::{FIRST_DKEY, MOVED_DKEY};
use daos_common::{Der, Result};
use daos_wire::diff::{ChangedShard, Entry};
use daos_wire::place::Place;
use std::rc::Rc;

/// A redundancy group of the object that stores it.
pub(crate) struct StoredGroup<'a> {
    pub(crate) object: &'a Object,
    pub(crate) group: u32,
}

impl Object {
    /// The number of its groups in a stream.
    pub(crate) fn stream_groups(&self) -> u32 {
        self.groups() + u32::from(File::of(self).is_some())
    }

    /// Which of them a shard belongs to.
    pub(crate) fn stream_group_of(&self, shard: &ChangedShard) -> u32 {
        if shard.oid.is_head() { 0 } else { shard.shard / self.group_size() + u32::from(File::of(self).is_some()) }
    }

    /// Where one of them is stored.
    pub(crate) fn stored_group(&self, number: u32) -> StoredGroup<'_> {
        match File::of(self) {
            None => StoredGroup { object: self, group: number },
            Some(file) if number == 0 => StoredGroup { object: file.head(), group: 0 },
            Some(file) => StoredGroup { object: file.body(), group: number - 1 },
        }
    }

    /// Drops those changes of a group that readers of the file don't see: the marker, and the body of a split file.
    ///
    /// # Errors
    /// `MISMATCH`: a promotion would reveal data of that body; as [`Object::query_key`].
    pub(crate) async fn keep_visible(
        &self,
        context: &Rc<Context>,
        view: &View,
        number: u32,
        entries: &mut Vec<Entry>,
    ) -> Result<()> {
        let Some(file) = File::of(self).filter(|_| !entries.is_empty()) else { return Ok(()) };
        if number == 0 {
            let mut is_marker = false;
            entries.retain(|entry| {
                if let Entry::Dkey { key, .. } = entry {
                    is_marker = *key == MOVED_DKEY;
                }
                !is_marker
            });
        } else if file.assumed_place(view) == Place::Head
            && let found = file.locate(context, view).await?
            && found.place == Place::Head
        {
            // A promotion replaces only the first chunk, and only if the head was written. The rest would show then, and be in no
            // difference.
            let would_show = if found.written == 0 { has_data(entries) } else { has_later_data(entries) };
            if !found.is_removed && would_show {
                return Err(Der::MISMATCH.err(format!(
                    "object {}: it has hidden writes; run `daos filesystem check --flags relink`, and send a new snapshot",
                    self.oid
                )));
            }
            tracing::warn!(
                "object {}: it has hidden writes, which aren't sent; `daos filesystem check` saves them",
                self.oid
            );
            entries.clear();
        }
        Ok(())
    }

    /// Whether a later group may write a dkey that these changes punch, as after a promotion.
    pub(crate) fn may_rewrite(&self, number: u32, entries: &[Entry]) -> bool {
        let punches_first = |entry: &Entry| matches!(entry, Entry::Dkey { key, punched: true } if *key == FIRST_DKEY);
        File::of(self).is_some() && number == 0 && entries.iter().any(punches_first)
    }
}

fn has_later_data(entries: &[Entry]) -> bool {
    let mut dkeys = entries.chunk_by(|_, next| !matches!(next, Entry::Dkey { .. }));
    dkeys.any(|of_dkey| !matches!(&of_dkey[0], Entry::Dkey { key, .. } if *key == FIRST_DKEY) && has_data(of_dkey))
}

fn has_data(entries: &[Entry]) -> bool {
    entries.iter().any(|entry| matches!(entry, Entry::Extent { size: 1.., .. }))
}
