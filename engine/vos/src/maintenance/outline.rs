//! Outlines of dkeys, by which a returning target finds those that it has to pull again.
//!
//! Its copy has all writes up to some epoch. Whatever has happened since shows at the sources in one of these ways:
//!
//! | change | trace that aggregation leaves |
//! |---|---|
//! | a write; a punch of a value or of extents | a version at that epoch, or a later one |
//! | a punch of an akey or dkey | that punch, a later version, or the lack of the key |
//! | a punch of the object | that punch, or no dkey from before it |
//! | a rollback; an older write that DTX resync has committed | [`Outline::comparable_from`] |
//!
//! Cost: a look at each key. No data is read.

use crate::index::container::ContState;
use crate::index::dkey::Dkey;
use crate::index::keys::probe;
use crate::index::root::tracked_since;
use crate::media::arena::Arena;
use crate::media::bytes::Mem;
use crate::media::version::Hlc;
use crate::ops::times;
use daos_common::ids::KeyOrder;
use daos_common::{Epoch, Result, UnitOid};
use daos_failpoints::planted::{self, Bug};
use daos_wire::rebuild::{DkeyOutline, Outline};
use std::collections::BTreeMap;
use std::ops::Bound;
use xxhash_rust::xxh3::xxh3_64;

/// A page ends after so many dkeys and akeys, or bytes of dkeys.
const PAGE_KEYS: usize = if cfg!(test) { 5 } else { 2048 };
const PAGE_BYTES: usize = 128 << 10;

/// The place of a dkey, in an order that all shards of an object share. Keys with the same hash have the same.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Position<'a> {
    Number(u64),
    Text(&'a [u8]),
}

fn position(order: KeyOrder, key: &[u8]) -> Result<Position<'_>> {
    Ok(if order == KeyOrder::Lexical { Position::Text(key) } else { Position::Number(probe(order, key)?.words[0]) })
}

/// See [`crate::VosCont::outline`].
pub(crate) fn page(mem: &Arena, cont: &ContState, oid: UnitOid, from: Option<&[u8]>) -> Result<Outline> {
    let mut page = Outline { comparable_from: tracked_since(mem)?.unwrap_or(Hlc::MAX).0, ..Outline::default() };
    let Some(object) = cont.object(mem, oid)? else { return Ok(page) };
    // Versions that such a punch hides must not be copied without it.
    let untraced = if object.punches.is_empty() { times::resynced(mem, &object)? } else { Hlc::MAX };
    (page.comparable_from, page.written) = (page.comparable_from.max(untraced.0), object.written.0);
    let (order, mut keys, mut bytes, mut last) = (object.dkeys.order, 0, 0, None);
    let start = from.map(|key| probe(order, key)).transpose()?.map_or(Bound::Unbounded, Bound::Included);
    for entry in object.dkeys.entries(mem)?.iter_from(mem, start)? {
        let dkey = object.dkey(mem, entry?.record)?;
        let key = dkey.key(mem)?;
        if last.replace(position(order, key)?) != last && (keys >= PAGE_KEYS || bytes >= PAGE_BYTES) {
            page.next = Some(key.to_vec());
            break;
        }
        let outline = of_dkey(mem, &dkey)?;
        (keys, bytes) = (keys + 1 + outline.akeys.len(), bytes + key.len());
        page.dkeys.push(outline);
    }
    Ok(page)
}

fn of_dkey(mem: &impl Mem, dkey: &Dkey) -> Result<DkeyOutline> {
    let mut outline = DkeyOutline { key: dkey.key(mem)?.to_vec(), newest: Epoch::MAX, akeys: Vec::new() };
    if let Some(newest) = dkey.newest_epoch(mem)? {
        outline.newest = newest.0;
        for entry in dkey.akeys.entries(mem)?.iter(mem)? {
            outline.akeys.push(xxh3_64(entry?.record.key(mem)?));
        }
    }
    Ok(outline)
}

/// How a copy of a shard is compared with its sources.
#[derive(Clone, Copy, Debug)]
pub struct Comparison {
    /// Of the object's dkeys.
    pub order: KeyOrder,
    /// The copy has all writes up to this epoch.
    pub whole_until: Epoch,
    /// It is a replica. A shard of an erasure-coded object has only some of the keys and versions.
    pub is_replica: bool,
}

/// The outcome for some dkeys.
#[derive(Debug, Default)]
pub struct Compared {
    /// Those that have to be replaced.
    pub stale: Vec<Vec<u8>>,
    /// How many stay. If none of a shard does, it has to be replaced as a whole.
    pub kept: usize,
    /// Where the next pages begin.
    pub next: Option<Vec<u8>>,
}

/// What the shards of one side have of a dkey.
#[derive(Default)]
struct Side {
    newest: Option<Epoch>,
    akeys: Vec<u64>,
}

impl Comparison {
    /// Compares pages that begin at the same key, as far as all of them reach. `None`: the shard has to be replaced as a whole.
    ///
    /// # Errors
    /// `INVAL`: a key doesn't fit the object.
    pub fn compare(&self, own: &[Outline], sources: &[Outline]) -> Result<Option<Compared>> {
        let written = |pages: &[Outline]| pages.iter().map(|page| page.written).max();
        let all = || own.iter().chain(sources);
        if all().any(|page| page.comparable_from > self.whole_until) || written(own) > written(sources) {
            return Ok(None);
        }
        let ends = all().filter_map(|page| page.next.as_ref()).map(|key| Ok((position(self.order, key)?, key)));
        let (end, next) = ends.collect::<Result<Vec<_>>>()?.into_iter().min().unzip();
        let mut dkeys = BTreeMap::<&[u8], [Side; 2]>::new();
        for (side, pages) in [own, sources].into_iter().enumerate() {
            for dkey in pages.iter().flat_map(|page| &page.dkeys) {
                if end.is_none() || Some(position(self.order, &dkey.key)?) < end {
                    let side = &mut dkeys.entry(&dkey.key).or_default()[side];
                    side.newest = side.newest.max(Some(dkey.newest));
                    side.akeys.extend(&dkey.akeys);
                }
            }
        }
        let mut compared = Compared { next: next.cloned(), ..Compared::default() };
        for (key, [own, source]) in dkeys {
            match self.is_stale(&own, &source) {
                true => compared.stale.push(key.to_vec()),
                false => compared.kept += usize::from(own.newest.is_some()),
            }
        }
        Ok(Some(compared))
    }

    fn is_stale(&self, own: &Side, source: &Side) -> bool {
        let has_more = own.newest > source.newest || own.akeys.iter().any(|akey| !source.akeys.contains(akey));
        source.newest > Some(self.whole_until)
            || (has_more && !planted::is(Bug::DroppedPunchMissed))
            || (self.is_replica && own.newest < source.newest)
    }
}
