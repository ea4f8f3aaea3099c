//! The difference between two epochs, for backups: what turns the state at the earlier one into that at the later one.
//!
//! It is what shows at the later epoch and was written after the earlier one, and the punches between them that hide something of the
//! earlier state. Versions that came and went in between are left out, so aggregation between the two epochs doesn't change its
//! effect. A key that holds nothing at the later epoch may be left out.
//!
//! Cost: a look at the objects and dkeys that were written since, and at the others of their zones. Subtrees of extents that are
//! older are passed over. No data is read.

use crate::index::akey::Values;
use crate::index::btree::{Probe, Summary};
use crate::index::container::ContState;
use crate::index::data::{Data, Value};
use crate::index::dkey::Dkey;
use crate::index::evtree::{Array, Extent, Search};
use crate::index::history::History;
use crate::index::keys::{KeyTree, probe};
use crate::index::object::Object;
use crate::index::zone_map::Wanted;
use crate::media::bytes::{Mem, damaged};
use crate::media::version::{Hlc, View};
use crate::ops::times;
use daos_common::{Epoch, ObjectId, Recx, Result, UnitOid};
use daos_wire::diff::{ChangedShard, ContDiffReply, DiffAnchor, Entry, ObjDiffReply};
use std::ops::{Bound, ControlFlow, Range};

/// Shards, keys or windows of extents that one call looks at; tests come to the end of a call often.
const STEPS: usize = if cfg!(test) { 7 } else { 1024 };
/// Extents with data, and punched ones, in one window.
const WINDOW: usize = if cfg!(test) { 2 } else { 256 };
/// Bytes of keys after which a call ends.
const KEYS_MAX_BYTES: usize = 128 << 10;

/// Two epochs whose states are kept.
#[derive(Clone, Copy, Debug)]
pub struct Between {
    /// The earlier; 0: before anything was written.
    pub since: Epoch,
    /// The later.
    pub until: Epoch,
}

/// See [`crate::VosCont::changed_shards`].
pub(crate) fn changed_shards(
    mem: &impl Mem,
    cont: &ContState,
    between: Between,
    after: Option<ObjectId>,
) -> Result<ContDiffReply> {
    let start = after.map_or(Bound::Unbounded, |after| Bound::Excluded(Probe::exact([after.hi, after.lo, u64::MAX])));
    let (since, until, mut shards, mut last) = (Hlc(between.since), Hlc(between.until), Vec::new(), None);
    for (steps, entry) in cont.changed_objects(mem, Wanted { start, since })?.enumerate() {
        let object = Object::read(mem, entry?)?;
        let UnitOid { oid, shard, .. } = object.oid;
        if steps >= STEPS && last != Some(oid.file()) {
            return Ok(ContDiffReply { shards, last });
        }
        last = Some(oid.file());
        if object.written > since && !object.oid.is_parity() {
            let punched = object.view(mem, until)?.floor.epoch > since;
            // An empty object has times too. A copy has to get them, and to lose them with a punch.
            let has_new_times = match punched {
                true => Hlc(times::in_snapshot(mem, &object, since)?.written) > object.view(mem, since)?.floor.epoch,
                false => Hlc(times::in_snapshot(mem, &object, until)?.written) > since,
            };
            if has_new_times || object.exists(mem, until)? || object.exists(mem, since)? {
                shards.push(ChangedShard { oid, shard, punched });
            }
        }
    }
    Ok(ContDiffReply { shards, last: None })
}

/// See [`crate::VosCont::diff`].
pub(crate) fn diff(
    mem: &impl Mem,
    cont: &ContState,
    oid: UnitOid,
    between: Between,
    anchor: &DiffAnchor,
    limit: usize,
) -> Result<ObjDiffReply> {
    let Some(object) = cont.object(mem, oid)? else {
        return Ok(ObjDiffReply { cleared: limit == 0, ..ObjDiffReply::default() });
    };
    let since = Hlc(between.since);
    let views = Views { since: object.view(mem, since)?, until: object.view(mem, Hlc(between.until))? };
    if limit == 0 {
        return Ok(ObjDiffReply {
            cleared: views.is_punched() || !object.exists(mem, since)?,
            ..ObjDiffReply::default()
        });
    }
    let mut page = Page { mem, limit, entries: Vec::new(), key_bytes: 0, steps: 0, named: 0 };
    let next = if object.written > since { page.object(cont, &object, views, anchor)? } else { None };
    Ok(ObjDiffReply { entries: page.entries, next, cleared: false })
}

/// The views of what is below a key at the two epochs.
#[derive(Clone, Copy)]
struct Views {
    since: View,
    until: View,
}

impl Views {
    fn below(self, mem: &impl Mem, punches: &History) -> Result<Views> {
        Ok(Views { since: punches.narrow(mem, self.since)?, until: punches.narrow(mem, self.until)? })
    }

    /// Whether all records of an array were punched in between, and it has got some of another size.
    fn is_resized(self, mem: &impl Mem, array: &Array) -> Result<bool> {
        if !array.is_mixed {
            return Ok(false);
        }
        let sizes = array.visible_record_bytes(mem, self.since)?.zip(array.visible_record_bytes(mem, self.until)?);
        Ok(sizes.is_some_and(|(before, after)| before != after))
    }

    /// Whether the key, or what is above it, was punched in between.
    fn is_punched(self) -> bool {
        self.until.floor.epoch > self.since.epoch
    }
}

/// What one call has found.
struct Page<'m, M> {
    mem: &'m M,
    limit: usize,
    entries: Vec<Entry>,
    key_bytes: usize,
    steps: usize,
    /// How many of the current dkey and akey are among the entries.
    named: usize,
}

impl<M: Mem> Page<'_, M> {
    /// Goes through the dkeys; where to go on if the page is full before their end.
    fn object(
        &mut self,
        cont: &ContState,
        object: &Object,
        views: Views,
        anchor: &DiffAnchor,
    ) -> Result<Option<DiffAnchor>> {
        let wanted = Wanted { start: start_at(self.mem, &object.dkeys, &anchor.dkey)?, since: views.since.epoch };
        for entry in cont.changes.dkeys(self.mem, object, wanted)? {
            let dkey = object.dkey(self.mem, entry?.record)?;
            let (key, own, start) = (dkey.key(self.mem)?, views.below(self.mem, &dkey.punches)?, DiffAnchor::default());
            let is_begun = key == anchor.dkey;
            self.named = 0;
            if !is_begun {
                if own.is_punched() && dkey.exists(self.mem, views.since)? {
                    self.name(&[key], true);
                }
                if self.is_full_after_step() {
                    return Ok(Some(DiffAnchor { dkey: key.to_vec(), ..start }));
                }
            }
            if let Some(next) = self.dkey(&dkey, own, if is_begun { anchor } else { &start })? {
                return Ok(Some(next));
            }
        }
        Ok(None)
    }

    /// Goes through the akeys of a dkey from an anchor on, likewise.
    fn dkey(&mut self, dkey: &Dkey, views: Views, anchor: &DiffAnchor) -> Result<Option<DiffAnchor>> {
        let name = dkey.key(self.mem)?;
        for entry in
            dkey.akeys.entries(self.mem)?.iter_from(self.mem, start_at(self.mem, &dkey.akeys, &anchor.akey)?)?
        {
            let record = entry?.record;
            let (akey, keys) = (dkey.akey(self.mem, record)?, [name, record.key(self.mem)?]);
            let (is_begun, own) = (keys[1] == anchor.akey, views.below(self.mem, &akey.punches)?);
            // Else the punch of its dkey takes it along.
            let existed = !views.is_punched() && akey.exists(self.mem, views.since)?;
            self.named = self.named.min(1);
            let is_replaced =
                own.is_punched() || akey.array().map_or(Ok(false), |array| own.is_resized(self.mem, array))?;
            if !is_begun && existed && is_replaced {
                self.name(&keys, true);
            }
            let news = News { keys, view: own.until.above(own.since.epoch.end()), has_older: existed && !is_replaced };
            let mut next = if is_begun { anchor.record } else { 0 };
            while next != u64::MAX {
                next = match &akey.values {
                    Values::None => u64::MAX,
                    Values::Single(history) => self.value(history, &news).map(|()| u64::MAX)?,
                    Values::Array(array) => self.window(array, &news, next)?,
                };
                if self.is_full_after_step() {
                    return Ok(Some(DiffAnchor { dkey: name.to_vec(), akey: keys[1].to_vec(), record: next }));
                }
            }
        }
        Ok(None)
    }

    fn value(&mut self, history: &History, news: &News<'_>) -> Result<()> {
        let size = match history.visible(self.mem, news.view)?.map(|newest| newest.value) {
            Some(Some(value)) => Value::read(self.mem, value)?.len,
            Some(None) if news.has_older => 0,
            _ => return Ok(()),
        };
        self.name(&news.keys, false);
        self.entries.push(Entry::Value { size });
        Ok(())
    }

    /// Adds the changed extents of a window that begins at record `lo`; its end.
    fn window(&mut self, array: &Array, news: &News<'_>, lo: u64) -> Result<u64> {
        let data = array.visible(self.mem, news.view, lo..u64::MAX, WINDOW)?;
        let size = data.first().map_or(0, |piece| piece.extent.record_bytes);
        if size == 0 && !data.is_empty() {
            return Err(damaged("an array with data has no record size"));
        }
        let hi = data.get(WINDOW - 1).map_or(u64::MAX, |piece| piece.hi);
        let mut punches = Punches { view: news.view, window: lo..hi, ranges: Vec::new() };
        if news.has_older {
            array.walk(self.mem, lo..hi, &mut punches)?;
        }
        let (hi, mut at) = (punches.window.end, lo);
        // What shows in a range that was punched since is either newer data, or a hole.
        let mut punched = punches.ranges.into_iter().peekable();
        let data = data.iter().filter(|piece| piece.lo < hi).map(|piece| piece.lo..piece.hi.min(hi));
        for written in data.chain(std::iter::once(hi..hi)) {
            while let Some(range) = punched.peek().filter(|range| range.start < written.start) {
                self.extent(news, range.start.max(at)..range.end.min(written.start), 0);
                if range.end > written.start {
                    break;
                }
                punched.next();
            }
            at = written.end;
            self.extent(news, written, size);
        }
        Ok(hi)
    }

    /// Adds an extent unless it is empty; neighbours become one.
    fn extent(&mut self, news: &News<'_>, range: Range<u64>, size: u64) {
        if range.is_empty() {
            return;
        }
        self.name(&news.keys, false);
        let nr = range.end - range.start;
        match self.entries.last_mut() {
            Some(Entry::Extent { recx, size: last }) if *last == size && recx.idx + recx.nr == range.start => {
                recx.nr += nr;
            }
            _ => self.entries.push(Entry::Extent { recx: Recx { idx: range.start, nr }, size }),
        }
    }

    /// Adds those of the current dkey and akey that are not among the entries yet; `punched` is said of the last.
    fn name(&mut self, keys: &[&[u8]], punched: bool) {
        for (depth, key) in keys.iter().enumerate().skip(self.named) {
            let (key, punched) = (key.to_vec(), punched && depth + 1 == keys.len());
            self.key_bytes += key.len();
            self.entries.push(if depth == 0 { Entry::Dkey { key, punched } } else { Entry::Akey { key, punched } });
        }
        self.named = keys.len();
    }

    fn is_full_after_step(&mut self) -> bool {
        self.steps += 1;
        self.steps >= STEPS || self.entries.len() >= self.limit || self.key_bytes >= KEYS_MAX_BYTES
    }
}

/// What is looked for in an akey.
struct News<'k> {
    keys: [&'k [u8]; 2],
    /// The versions that are visible at the later epoch, and newer than the earlier one.
    view: View,
    /// Something of the earlier state may be left, so that holes are news.
    has_older: bool,
}

/// The ranges of a window that were punched between two epochs, in order. The window ends early if there are many.
struct Punches {
    view: View,
    window: Range<u64>,
    ranges: Vec<Range<u64>>,
}

impl Search for Punches {
    fn wants(&self, bounds: &Summary) -> bool {
        bounds.oldest <= self.view.epoch && bounds.newest > self.view.floor.epoch
    }

    fn take(&mut self, piece: Extent) -> ControlFlow<()> {
        if piece.data != Data::Punched {
            return ControlFlow::Continue(());
        }
        let (range, is_full) = (piece.lo.max(self.window.start)..piece.hi, self.ranges.len() == WINDOW);
        match self.ranges.last_mut() {
            Some(last) if range.start <= last.end => last.end = last.end.max(range.end),
            _ if is_full => {
                self.window.end = range.start;
                return ControlFlow::Break(());
            }
            _ => self.ranges.push(range),
        }
        ControlFlow::Continue(())
    }
}

/// The place of a key in a tree, though it may be gone; the beginning if `key` is empty.
fn start_at<'k>(mem: &impl Mem, tree: &KeyTree, key: &'k [u8]) -> Result<Bound<Probe<'k>>> {
    if key.is_empty() {
        return Ok(Bound::Unbounded);
    }
    // Keys with the same hash may stand before it.
    let start = tree.find_entry(mem, key)?.map_or(probe(tree.order, key)?, |entry| tree.probe_of(entry, key));
    Ok(Bound::Included(start))
}
