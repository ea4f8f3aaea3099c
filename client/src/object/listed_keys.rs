//! Dkeys that a listing has fetched ahead, and has yet to hand out.

use super::anchor::Anchor;
use daos_wire::object::{Listed, ObjListReply, anchor_between};
use std::time::Instant;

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
