//! Row scan: lists dkeys together with the values of some of their akeys, for pipelines and readdirplus.
//!
//! Cost: one way down the tree of dkeys for a call, and for each dkey what a fetch does below it.

use super::fetch::{Fetch, fetch_one, pin_leased};
use super::list::{Part, Request, key_anchor_behind, list_keys};
use super::locate::Path;
use crate::index::btree::node::Words;
use crate::index::container::ContState;
use crate::index::keys::punched;
use crate::index::visibility::dkey_exists;
use crate::media::record::{Record, Version};
use crate::store::Store;
use daos_common::{Epoch, Iod, Keys, Result, UnitOid};
use std::rc::Rc;

/// Places of data after which no further dkey is taken.
const PLACES_MAX: usize = 1024;

/// Some dkeys of an object, in the order of a listing, with their values.
pub struct Rows {
    /// The dkeys. There may be none though more follow.
    pub dkeys: Keys,
    /// For each of them where to go on behind it; good for [`VosCont::list`], too.
    pub anchors: Keys,
    /// For each of them, one after another, what a fetch of the iods gives.
    pub data: Fetch,
    /// Where to go on behind all; `None`: nothing follows.
    pub next: Option<Vec<u8>>,
}

/// See [`crate::VosCont::rows`].
pub(crate) fn rows(
    inner: &Rc<Store>,
    cont: &Rc<ContState>,
    oid: UnitOid,
    epoch: Epoch,
    anchor: &[u8],
    limit: u32,
    iods: &[Iod],
) -> Result<Rows> {
    cont.check_alive()?;
    let request = Request { oid, epoch, dkey: &[], anchor, limit, room_bytes: u64::MAX };
    request.check()?;
    let state = inner.state.borrow_mut();
    let room = iods.len() * (limit as usize).min(PLACES_MAX.div_ceil(iods.len().max(1)));
    let ranges = inner.spare.borrow_mut().take_ranges();
    let mut found = inner.spare.borrow_mut().take_found(room);
    let (mem, order) = (&state.arena, oid.oid.dkey_order());
    let (mut lease, mut anchors, mut places) = (mem.read_lease(ranges), Keys::default(), 0);
    let part = match cont.find_object(mem, oid)? {
        0 => Part::default(),
        off => {
            let object = Record::read(mem, off)?;
            let floor = punched(mem, &object, epoch, Version::default())?;
            let take = |key: &[u8], words: Words, dkey: Record| {
                let row = found.get_mut(anchors.len() * iods.len()..(anchors.len() + 1) * iods.len());
                let Some(row) = row.filter(|_| places < PLACES_MAX) else { return Ok(false) };
                let path = Path { object: Some(object), dkey: Some(dkey), floor: punched(mem, &dkey, epoch, floor)? };
                for (iod, fetched) in iods.iter().zip(row) {
                    if let Err(error) = fetch_one(mem, &path, (oid, 0), epoch, iod, &mut lease, fetched) {
                        return if anchors.is_empty() { Err(error) } else { Ok(false) };
                    }
                    places += fetched.places.len();
                }
                anchors.push(&key_anchor_behind(order, words, key, dkey.off));
                Ok(true)
            };
            list_keys(mem, object.root, order, &request, |dkey| dkey_exists(mem, dkey, epoch, floor), take)?
        }
    };
    drop(state);
    found.truncate(anchors.len() * iods.len());
    let data = Fetch { iods: found, pin: pin_leased(inner, cont, lease) };
    Ok(Rows { dkeys: part.keys, anchors, data, next: part.anchor })
}
