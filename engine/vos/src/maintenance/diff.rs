//! The difference between two epochs, for backups: what turns the state at the earlier one into that at the later one.
//!
//! It is what shows at the later epoch and was written after the earlier one, and the punches between them that hide something of the
//! earlier state. Versions that came and went in between are left out, so aggregation between the two epochs doesn't change its
//! effect. A key that holds nothing at the later epoch may be left out, as aggregation may drop it.
//!
//! Cost: a look at the record of each object, and at each key of an object that was written since. Subtrees of extents that are
//! older are passed over. No data is read.

use crate::index::btree::{Cursor, KeyTree, Probe};
use crate::index::container::ContState;
use crate::index::evtree::{Data, Piece, Query, visible};
use crate::index::keys::{Value, look_up, newest_value, object_of, probe, punched};
use crate::index::sweep::{Look, walk};
use crate::index::visibility::{akey_exists, dkey_exists, object_exists};
use crate::media::bytes::{Mem, damaged};
use crate::media::record::{Record, Version, key_bytes};
use crate::store::Store;
use daos_common::ids::KeyOrder;
use daos_common::{Epoch, IodKind, ObjectId, Recx, Result, UnitOid};
use daos_wire::diff::{ChangedShard, ContDiffReply, DiffAnchor, Entry, ObjDiffReply};
use std::ops::{ControlFlow, Range};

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
    inner: &Store,
    cont: &ContState,
    Between { since, until }: Between,
    after: Option<ObjectId>,
) -> Result<ContDiffReply> {
    cont.check_alive()?;
    let mem = &inner.state.borrow().arena;
    let root = Record::read(mem, cont.record)?.root;
    let mut cursor = match after {
        None => KeyTree::first(mem, root)?,
        Some(after) => KeyTree::seek_above(mem, root, &Probe::exact([after.hi, after.lo, u64::MAX]))?,
    };
    let (mut shards, mut last, mut steps) = (Vec::new(), None, 0);
    while let Some(at) = &mut cursor {
        let [hi, lo, shard, off] = KeyTree::entry(mem, at)?;
        let (unit, object) = (object_of([hi, lo, shard]), Record::read(mem, off)?);
        if steps >= STEPS && last != Some(unit.oid) {
            return Ok(ContDiffReply { shards, last });
        }
        (last, steps) = (Some(unit.oid), steps + 1);
        if object.extra > since && !unit.is_parity() {
            let punched = punched(mem, &object, until, Version::default())?.epoch > since;
            if (since != 0 && object_exists(mem, &object, since)?) || object_exists(mem, &object, until)? {
                shards.push(ChangedShard { oid: unit.oid, shard: unit.shard, punched });
            }
        }
        if !KeyTree::advance(mem, at)? {
            break;
        }
    }
    Ok(ContDiffReply { shards, last: None })
}

/// See [`crate::VosCont::diff`].
pub(crate) fn diff(
    inner: &Store,
    cont: &ContState,
    oid: UnitOid,
    between: Between,
    anchor: &DiffAnchor,
    limit: usize,
) -> Result<ObjDiffReply> {
    cont.check_alive()?;
    let mem = &inner.state.borrow().arena;
    let object = match cont.object_in(mem, oid)? {
        0 => return Ok(ObjDiffReply { cleared: limit == 0, ..ObjDiffReply::default() }),
        off => Record::read(mem, off)?,
    };
    let mut page = Page { mem, oid: oid.oid, between, limit, entries: Vec::new(), key_bytes: 0, steps: 0, named: 0 };
    let floors = page.floors(&object, Floors::default())?;
    if limit == 0 {
        let cleared = floors.until.epoch > between.since || !object_exists(mem, &object, between.since)?;
        return Ok(ObjDiffReply { cleared, ..ObjDiffReply::default() });
    }
    let next = if object.extra > between.since { page.object(&object, floors, anchor)? } else { None };
    Ok(ObjDiffReply { entries: page.entries, next, cleared: false })
}

/// The newest punch of a key or of what is above it, at each of the two epochs.
#[derive(Clone, Copy, Default)]
struct Floors {
    since: Version,
    until: Version,
}

/// What one call has found.
struct Page<'m, M> {
    mem: &'m M,
    oid: ObjectId,
    between: Between,
    limit: usize,
    entries: Vec<Entry>,
    key_bytes: usize,
    steps: usize,
    /// How many of the current dkey and akey are among the entries.
    named: usize,
}

impl<M: Mem> Page<'_, M> {
    /// Goes through the dkeys; where to go on if the page is full before their end.
    fn object(&mut self, object: &Record, floors: Floors, anchor: &DiffAnchor) -> Result<Option<DiffAnchor>> {
        let mut cursor = seek(self.mem, object.root, self.oid.dkey_order(), &anchor.dkey)?;
        while let Some(at) = &mut cursor {
            let record = Record::read(self.mem, KeyTree::entry(self.mem, at)?[3])?;
            let (dkey, own) = (key_bytes(self.mem, record.off)?, self.floors(&record, floors)?);
            let (is_begun, since) = (dkey == anchor.dkey, self.between.since);
            self.named = 0;
            if !is_begun {
                if since != 0 && own.until.epoch > since && dkey_exists(self.mem, &record, since, floors.since)? {
                    self.name(&[dkey], true);
                }
                if self.is_full_after_step() {
                    return Ok(Some(DiffAnchor { dkey: dkey.to_vec(), ..DiffAnchor::default() }));
                }
            }
            let from = if is_begun { (&anchor.akey[..], anchor.record) } else { (&[][..], 0) };
            if let Some(next) = self.dkey(&record, dkey, own, from)? {
                return Ok(Some(next));
            }
            if !KeyTree::advance(self.mem, at)? {
                break;
            }
        }
        Ok(None)
    }

    /// Goes through the akeys of a dkey from one on, likewise.
    fn dkey(&mut self, parent: &Record, dkey: &[u8], floors: Floors, from: (&[u8], u64)) -> Result<Option<DiffAnchor>> {
        let since = self.between.since;
        let mut cursor = seek(self.mem, parent.root, self.oid.akey_order(), from.0)?;
        while let Some(at) = &mut cursor {
            let record = Record::read(self.mem, KeyTree::entry(self.mem, at)?[3])?;
            let (akey, own) = (key_bytes(self.mem, record.off)?, self.floors(&record, floors)?);
            let (is_begun, is_punched) = (akey == from.0, own.until.epoch > since);
            // Else the punch of its dkey takes it along.
            let is_left = since != 0 && floors.until.epoch <= since;
            let existed = is_left && akey_exists(self.mem, &record, since, floors.since)?;
            self.named = self.named.min(1);
            if !is_begun && existed && is_punched {
                self.name(&[dkey, akey], true);
            }
            let floor = own.until.max(Version { epoch: since, seq: u64::MAX });
            let values = Values { record, keys: [dkey, akey], floor, has_older: existed && !is_punched };
            let mut next = if is_begun { from.1 } else { 0 };
            while next != u64::MAX {
                next = match record.kind() {
                    Some(IodKind::Array) => self.window(&values, next)?,
                    _ => self.value(&values).map(|()| u64::MAX)?,
                };
                if self.is_full_after_step() {
                    return Ok(Some(DiffAnchor { dkey: dkey.to_vec(), akey: akey.to_vec(), record: next }));
                }
            }
            if !KeyTree::advance(self.mem, at)? {
                break;
            }
        }
        Ok(None)
    }

    fn value(&mut self, values: &Values<'_>) -> Result<()> {
        let size = match newest_value(self.mem, values.record.root, self.between.until, values.floor)? {
            Some((_, 0)) if values.has_older => 0,
            None | Some((_, 0)) => return Ok(()),
            Some((_, off)) => Value::read(self.mem, off)?.len,
        };
        self.name(&values.keys, false);
        self.entries.push(Entry::Value { size });
        Ok(())
    }

    /// Adds the changed extents of a window that begins at record `lo`; its end.
    fn window(&mut self, values: &Values<'_>, lo: u64) -> Result<u64> {
        let (root, size) = (values.record.root, values.record.extra);
        let query = Query { lo, hi: u64::MAX, epoch: self.between.until, floor: values.floor, limit: WINDOW };
        let data = visible(self.mem, root, &query)?;
        if size == 0 && !data.is_empty() {
            return Err(damaged("an array with data has no record size"));
        }
        let hi = data.get(WINDOW - 1).map_or(u64::MAX, |piece| piece.hi);
        let mut punches = Punches { between: self.between, window: lo..hi, ranges: Vec::new() };
        if values.has_older {
            let _ = walk(self.mem, root, &(lo..hi), &mut punches)?;
        }
        let (hi, mut at) = (punches.window.end, lo);
        // What shows in a range that was punched since is either newer data, or a hole.
        let mut punched = punches.ranges.into_iter().peekable();
        let data = data.iter().filter(|piece| piece.lo < hi).map(|piece| piece.lo..piece.hi.min(hi));
        for written in data.chain(std::iter::once(hi..hi)) {
            while let Some(range) = punched.peek().filter(|range| range.start < written.start) {
                self.extent(values, range.start.max(at)..range.end.min(written.start), 0);
                if range.end > written.start {
                    break;
                }
                punched.next();
            }
            at = written.end;
            self.extent(values, written, size);
        }
        Ok(hi)
    }

    /// Adds an extent unless it is empty; neighbours become one.
    fn extent(&mut self, values: &Values<'_>, range: Range<u64>, size: u64) {
        if range.is_empty() {
            return;
        }
        self.name(&values.keys, false);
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

    fn floors(&self, record: &Record, above: Floors) -> Result<Floors> {
        let since = punched(self.mem, record, self.between.since, above.since)?;
        Ok(Floors { since, until: punched(self.mem, record, self.between.until, above.until)? })
    }

    fn is_full_after_step(&mut self) -> bool {
        self.steps += 1;
        self.steps >= STEPS || self.entries.len() >= self.limit || self.key_bytes >= KEYS_MAX_BYTES
    }
}

/// The values of an akey.
struct Values<'k> {
    record: Record,
    keys: [&'k [u8]; 2],
    /// Versions up to this are punched, or no news.
    floor: Version,
    /// Something of the earlier state may be left, so that holes are news.
    has_older: bool,
}

/// The ranges of a window that were punched between two epochs, in order. The window ends early if there are many.
struct Punches {
    between: Between,
    window: Range<u64>,
    ranges: Vec<Range<u64>>,
}

impl Look for Punches {
    fn wants(&self, oldest: Epoch, newest: Epoch) -> bool {
        oldest <= self.between.until && newest > self.between.since
    }

    fn take(&mut self, entry: &[u64; 6]) -> ControlFlow<()> {
        let piece = Piece::whole(entry);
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

/// The place of a key in a tree, or of the one behind it if it is gone; the first if `key` is empty.
fn seek(mem: &impl Mem, root: u64, order: KeyOrder, key: &[u8]) -> Result<Option<Cursor>> {
    if key.is_empty() {
        return KeyTree::first(mem, root);
    }
    let probe = probe(order, key)?;
    let (off, mut cursor) = (look_up(mem, root, order, key, &probe)?, KeyTree::seek(mem, root, &probe)?);
    // Keys with the same hash may stand before it.
    while let Some(at) = cursor.as_mut().filter(|_| off != 0)
        && KeyTree::entry(mem, at)?[3] != off
    {
        if !KeyTree::advance(mem, at)? {
            return Err(damaged("a tree of keys is not in order"));
        }
    }
    Ok(cursor)
}
