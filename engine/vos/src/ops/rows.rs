//! Row scan: lists dkeys together with the values of some of their akeys, for pipelines and readdirplus.
//!
//! Cost: one way down the tree of dkeys for a call, and for each dkey what a fetch does below it.

use super::fetch::fetch_akey;
use super::list::{Part, Request, key_anchor_behind, list_keys};
use super::locate::{Flags, Path};
use super::pin::Fetch;
use crate::index::container::ContState;
use crate::index::keys::KeyEntry;
use crate::store::Store;
use daos_common::{Iod, Keys, Result};
use std::rc::Rc;

/// Places of data after which no further dkey is taken.
const PLACES_MAX: usize = 1024;

/// Some dkeys of an object, in the order of a listing, with their values.
pub struct Rows {
    /// The dkeys. There may be none though more follow.
    pub dkeys: Keys,
    /// For each of them where to go on behind it; good for [`crate::VosCont::list`], too.
    pub anchors: Keys,
    /// For each of them, one after another, what a fetch of the iods gives.
    pub data: Fetch,
    /// Where to go on behind all; `None`: nothing follows.
    pub next: Option<Vec<u8>>,
}

/// See [`crate::VosCont::rows`].
pub(crate) fn rows(store: &Rc<Store>, cont: &Rc<ContState>, request: &Request<'_>, iods: &[Iod]) -> Result<Rows> {
    request.check()?;
    let most_rows = (request.limit as usize).min(PLACES_MAX.div_ceil(iods.len().max(1)));
    let (mut data, mut anchors, mut places) = (Fetch::new(store, cont, most_rows * iods.len()), Keys::default(), 0);
    let part = data.fill(|reader, answers| {
        let mem = reader.mem;
        let Some(object) = cont.cached_object(mem, request.oid)? else { return Ok(Part::default()) };
        let view = object.view(mem, request.epoch)?;
        let take = |key: &[u8], entry: KeyEntry| {
            let row = answers.get_mut(anchors.len() * iods.len()..(anchors.len() + 1) * iods.len());
            let Some(row) = row.filter(|_| places < PLACES_MAX) else { return Ok(false) };
            let path = Path::below(mem, &object, Some(entry.record), request.epoch)?;
            for (iod, fetched) in iods.iter().zip(row) {
                if let Err(error) = fetch_akey(reader, &path, Flags::default(), iod, fetched) {
                    return if anchors.is_empty() { Err(error) } else { Ok(false) };
                }
                places += fetched.places.len();
            }
            anchors.push(&key_anchor_behind(object.dkeys.order, entry, key));
            Ok(true)
        };
        list_keys(mem, &object.dkeys, request, |dkey| object.dkey(mem, dkey)?.exists(mem, view), take)
    })?;
    data.iods.truncate(anchors.len() * iods.len());
    Ok(Rows { dkeys: part.keys, anchors, data, next: part.anchor })
}
