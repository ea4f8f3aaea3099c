//! Readahead of directory listings: a listing that continues fetches more dkeys than it was asked for, and its next calls need no RPC.
//!
//! POSIX leaves open whether a listing shows what changed after it began, and no more is assumed here: keys are kept for the one listing
//! that fetched them, for at most [`FRESH`], and only until something is changed through the same container handle. An anchor stays valid
//! without them, also in another process.
//!
//! Cost: an object keeps keys for one listing at a time, so at most [`KEYS`] are fetched in vain in that time.

use crate::object::anchor::Anchor;
use crate::object::handle::{OPEN_LIST_AHEAD, Object};
use crate::object::listed_keys::{Kept, ListedKeys};
use crate::object::route::Route;
use crate::runtime::context::Context;
use crate::tx::view::View;
use daos_common::Result;
use daos_common::ids::KeyOrder;
use daos_wire::INLINE_MAX_BYTES;
use daos_wire::object::{ListKind, ObjListReply};
use std::rc::Rc;
use std::time::Duration;

/// Keys that are asked for at once: a target takes 20 µs for them, and 0.3 ms if no cache has them.
const KEYS: u32 = 512;
/// How long they are kept.
const FRESH: Duration = Duration::from_millis(100);

/// Lists dkeys of the anchor's group, ahead if the object was opened for that.
pub(crate) async fn list_group(
    object: &Object,
    context: &Rc<Context>,
    view: &View,
    anchor: &Anchor,
    limit: u32,
    room_bytes: u64,
) -> Result<ObjListReply> {
    let route = Route::Group(anchor.group);
    let ask = |limit, room| object.list(context, view, route, ListKind::Dkeys, Vec::new(), anchor, limit, room);
    let may = object.mode() & OPEN_LIST_AHEAD != 0 && object.oid().dkey_order() == KeyOrder::Hashed;
    // Many only want to know whether there is any key.
    if !may || !matches!(view, View::Newest) || anchor.position.is_empty() || limit > KEYS / 2 {
        return ask(limit, room_bytes).await;
    }
    object.container().check_open()?;
    let (now, changes) = (context.runtime().now(), object.container().changes());
    let mut ahead = match object.readahead.take(anchor, changes, now) {
        Kept::Own(ahead) => ahead,
        Kept::Others => return ask(limit, room_bytes).await,
        Kept::Nothing => {
            let reply = ask(KEYS, INLINE_MAX_BYTES as u64).await?;
            Box::new(ListedKeys { reply, given: 0, anchor: anchor.clone(), until: now + FRESH, changes })
        }
    };
    let Some((part, has_more)) = ahead.next(limit, room_bytes) else { return ask(limit, room_bytes).await };
    if has_more {
        object.readahead.keep(ahead);
    }
    Ok(part)
}
