//! Listing ahead, for directories: a listing that goes on gets more dkeys than it asks for, and its next calls need no message.
//!
//! POSIX leaves open whether a listing shows what changed after it began, and nothing more is taken here: keys are kept for the
//! one listing that fetched them, for at most [`FRESH`], and only until something is changed through the same container handle.
//! An anchor stays good without them, also in another process.
//!
//! An object keeps keys for one listing at a time; others, and one that has changes in between, ask as they would without. So at most
//! [`KEYS`] are listed in vain in that time.

use crate::context::Context;
use crate::keys::Anchor;
use crate::object::{OPEN_LIST_AHEAD, Object, Route};
use crate::view::View;
use daos_common::Result;
use daos_common::ids::KeyOrder;
use daos_wire::INLINE_MAX_BYTES;
use daos_wire::object::{ListKind, Listed, ObjListReply, anchor_between};
use std::rc::Rc;
use std::time::{Duration, Instant};

/// Keys that are asked for at once: a target takes 20 µs for them, and 0.3 ms if no cache has them.
const KEYS: u32 = 512;
/// How long they are kept.
const FRESH: Duration = Duration::from_millis(100);

/// An answer of which the caller has got a part.
pub(crate) struct Ahead {
    reply: ObjListReply,
    /// Keys that the caller has.
    given: usize,
    /// With which it asks for the next.
    anchor: Anchor,
    until: Instant,
    /// [`crate::Container::changes`] before it was asked for.
    changes: u64,
}

impl Object {
    /// Lists dkeys of the anchor's group, ahead if the object was opened for that.
    pub(crate) async fn list_group(
        &self,
        context: &Rc<Context>,
        view: &View,
        anchor: &Anchor,
        limit: u32,
        room_bytes: u64,
    ) -> Result<ObjListReply> {
        let route = Route::Group(anchor.group);
        let ask = |limit, room| self.list(context, view, route, ListKind::Dkeys, Vec::new(), anchor, limit, room);
        let may = self.mode() & OPEN_LIST_AHEAD != 0 && self.oid().dkey_order() == KeyOrder::Hashed;
        // Many only want to know whether there is any key.
        if !may || !matches!(view, View::Newest) || anchor.position.is_empty() || limit > KEYS / 2 {
            return ask(limit, room_bytes).await;
        }
        self.container().check_open()?;
        let (now, changes) = (context.runtime().now(), self.container().changes());
        let (own, is_taken) = {
            let mut kept = self.ahead.write();
            kept.take_if(|ahead| now >= ahead.until);
            (kept.take_if(|ahead| ahead.anchor == *anchor && ahead.changes == changes), kept.is_some())
        };
        let mut ahead = match own {
            Some(ahead) => ahead,
            None if is_taken => return ask(limit, room_bytes).await,
            None => {
                let reply = ask(KEYS, INLINE_MAX_BYTES as u64).await?;
                Box::new(Ahead { reply, given: 0, anchor: anchor.clone(), until: now + FRESH, changes })
            }
        };
        let Some((part, has_more)) = ahead.next(limit, room_bytes) else { return ask(limit, room_bytes).await };
        if has_more {
            *self.ahead.write() = Some(ahead);
        }
        Ok(part)
    }
}

impl Ahead {
    /// The answer to the next call, and whether keys are left. `None`: only the target can give it.
    fn next(&mut self, limit: u32, room_bytes: u64) -> Option<(ObjListReply, bool)> {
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
