//! Dkeys that a listing has fetched ahead, and has yet to hand out.

use super::anchor::Anchor;
use crate::runtime::fork::Shared;
use daos_wire::object::{Listed, ObjListReply, anchor_between};
use std::time::Instant;

/// The keys that an object keeps, for one listing at a time.
pub(crate) struct Readahead(Shared<Option<Box<ListedKeys>>>);

/// What an object has for a listing.
pub(crate) enum Kept {
    /// The keys that follow its anchor.
    Own(Box<ListedKeys>),
    /// Fresh keys of another listing.
    Others,
    Nothing,
}

impl Readahead {
    pub(crate) fn new() -> Readahead {
        Readahead(Shared::new(None))
    }

    /// Takes the keys of the listing that is at `anchor`, if they are fresh and the container's count of `changes` is the same.
    pub(crate) fn take(&self, anchor: &Anchor, changes: u64, now: Instant) -> Kept {
        let mut kept = self.0.write();
        kept.take_if(|keys| now >= keys.until);
        match kept.take_if(|keys| keys.anchor == *anchor && keys.changes == changes) {
            Some(own) => Kept::Own(own),
            None if kept.is_some() => Kept::Others,
            None => Kept::Nothing,
        }
    }

    /// Keeps keys for the next call of their listing.
    pub(crate) fn keep(&self, keys: Box<ListedKeys>) {
        *self.0.write() = Some(keys);
    }
}

/// An answer of which the caller has got a part.
pub(crate) struct ListedKeys {
    pub(crate) reply: ObjListReply,
    /// Keys that the caller has.
    pub(crate) given: usize,
    /// With which it asks for the next.
    pub(crate) anchor: Anchor,
    pub(crate) until: Instant,
    /// [`crate::Container::changes`] before it was asked for.
    pub(crate) changes: u64,
}

impl ListedKeys {
    /// The answer to the next call, and whether keys are left. `None`: only the target can give it.
    pub(crate) fn next(&mut self, limit: u32, room_bytes: u64) -> Option<(ObjListReply, bool)> {
        let ObjListReply { entries: Listed::Keys(all), key_bytes_needed: 0, epoch, .. } = &self.reply else {
            return None;
        };
        let keys = all.part(self.given, limit as usize);
        if keys.bytes().len() as u64 > room_bytes {
            return None;
        }
        self.given += keys.len();
        let (anchor, eof) = match all.get(self.given) {
            // No other listing was read at this epoch, so none has this anchor.
            Some(next) => (anchor_between(keys.last()?, next, *epoch).filter(|_| *epoch != 0)?, false),
            None => (self.reply.anchor.clone(), self.reply.eof),
        };
        self.anchor.position.clone_from(&anchor);
        let part = ObjListReply { entries: Listed::Keys(keys), anchor, eof, key_bytes_needed: 0, epoch: *epoch };
        Some((part, self.given < all.len()))
    }
}
