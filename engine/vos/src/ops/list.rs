//! Enumeration with anchors that survive changes in between.
//!
//! | first byte | anchor |
//! |---|---|
//! | `k` | the three words of the last key or object; clients make these, too (`wire::object::anchor_between`) |
//! | `l` | the last lexical key, if it fits |
//! | `L` | of a longer one: its first 56 bytes, its XXH3-128, the offset of its record as a hint |
//! | `K`, `m`, `M` | as `k`, `l`, `L`, but the listing begins at the key and not behind it |
//! | `r`, `d` | extents: where to go on upwards, downwards |
//!
//! A hint is used only if a key with that beginning and hash stands there; else the keys with that beginning are
//! searched, and begun again if the key is gone.

use super::locate::{DkeyName, Path};
use crate::index::akey::Values;
use crate::index::btree::{Iter, Probe};
use crate::index::container::ContState;
use crate::index::data::Value;
use crate::index::history::Revision;
use crate::index::key_record::KeyRef;
use crate::index::keys::{KeyEntry, KeyTree, probe};
use crate::index::object::{Object, object_key};
use crate::media::bytes::{self, Mem};
use crate::media::version::Hlc;
use daos_common::ids::KeyOrder;
use daos_common::{Der, IodKind, Keys, Recx, Result, UnitOid};
use daos_wire::object::{ListKind, Listed, ListedRecx, ObjListReply};
use smallvec::SmallVec;
use std::ops::Bound;
use xxhash_rust::xxh3::xxh3_128;

/// Longest anchor.
const ANCHOR_BYTES: usize = 96;
const PREFIX_BYTES: usize = 56;
/// Invisible keys that one call passes before it answers with what it has.
const PASSED_LIMIT: u32 = 8192;
/// Short keys that an answer has room for from the beginning.
const KEYS_EXPECTED: usize = 128;

/// What a list call names.
pub(crate) struct Request<'a> {
    pub(crate) oid: UnitOid,
    pub(crate) epoch: Hlc,
    pub(crate) dkey: &'a [u8],
    pub(crate) anchor: &'a [u8],
    pub(crate) limit: u32,
    pub(crate) room_bytes: u64,
}

impl Request<'_> {
    /// # Errors
    /// `INVAL`: the anchor is too long, or nothing is asked for.
    pub(crate) fn check(&self) -> Result<()> {
        if self.anchor.len() > ANCHOR_BYTES {
            return Err(bad_anchor());
        }
        if self.limit == 0 {
            return Err(Der::INVAL.err("a list of at most 0 entries"));
        }
        Ok(())
    }
}

/// What one call has listed of a tree of keys.
#[derive(Default)]
pub(crate) struct Part {
    pub(crate) keys: Keys,
    /// Where to go on; `None`: nothing follows.
    pub(crate) anchor: Option<Vec<u8>>,
    /// Of the first key, if it had no room.
    key_bytes_needed: u64,
}

impl From<Part> for ObjListReply {
    fn from(Part { keys, anchor, key_bytes_needed }: Part) -> ObjListReply {
        match anchor {
            None => finished(Listed::Keys(keys)),
            Some(anchor) => ObjListReply { key_bytes_needed, ..unfinished(Listed::Keys(keys), anchor) },
        }
    }
}

/// Lists.
///
/// # Errors
/// As [`crate::VosCont::list`].
pub(crate) fn list(mem: &impl Mem, cont: &ContState, what: &ListKind, request: &Request<'_>) -> Result<ObjListReply> {
    request.check()?;
    let Request { oid, dkey, epoch, .. } = *request;
    match what {
        ListKind::Objects => list_objects(mem, cont, request),
        ListKind::Dkeys => {
            let Some(object) = cont.object(mem, oid)? else { return Ok(Part::default().into()) };
            let view = object.view(mem, epoch)?;
            let exists = |dkey| object.dkey(mem, dkey)?.exists(mem, view);
            list_keys(mem, &object.dkeys, request, exists, |_, _| Ok(true)).map(Into::into)
        }
        ListKind::Akeys => {
            let path = Path::locate(mem, cont, DkeyName { oid, dkey }, epoch)?;
            let Some(dkey) = path.dkey else { return Ok(Part::default().into()) };
            let exists = |akey| dkey.akey(mem, akey)?.exists(mem, path.view);
            list_keys(mem, &dkey.akeys, request, exists, |_, _| Ok(true)).map(Into::into)
        }
        ListKind::Recxs { akey, kind, descending } => {
            list_recxs(mem, &Path::locate(mem, cont, DkeyName { oid, dkey }, epoch)?, akey, *kind, *descending, request)
        }
    }
}

#[cold]
fn bad_anchor() -> daos_common::Error {
    Der::INVAL.err("the anchor is not from a list of this kind; begin again with an empty one")
}

fn finished(entries: Listed) -> ObjListReply {
    ObjListReply { entries, anchor: Vec::new(), eof: true, key_bytes_needed: 0, epoch: 0 }
}

fn unfinished(entries: Listed, anchor: Vec<u8>) -> ObjListReply {
    ObjListReply { entries, anchor, eof: false, key_bytes_needed: 0, epoch: 0 }
}

/// An anchor; most need no memory of their own.
type Anchor = SmallVec<[u8; 32]>;

fn word_anchor(tag: u8, words: &[u64]) -> Anchor {
    let mut anchor = Anchor::from_slice(&[tag]);
    words.iter().for_each(|word| anchor.extend_from_slice(&word.to_le_bytes()));
    anchor
}

fn anchor_words<const N: usize>(anchor: &[u8], tag: u8) -> Result<[u64; N]> {
    if anchor.len() != 1 + 8 * N || anchor[0] != tag {
        return Err(bad_anchor());
    }
    Ok(std::array::from_fn(|index| bytes::word(anchor, 1 + 8 * index)))
}

/// The anchor at which an ascending listing of extents begins at a record; extents that hold it are cut there.
pub fn extents_from(record: u64) -> Vec<u8> {
    word_anchor(b'r', &[record]).into_vec()
}

fn list_objects(mem: &impl Mem, cont: &ContState, request: &Request<'_>) -> Result<ObjListReply> {
    let start = match request.anchor {
        [] => Bound::Unbounded,
        anchor => Bound::Excluded(Probe::exact(anchor_words(anchor, b'k')?)),
    };
    let (mut objects, mut passed) = (Vec::new(), 0);
    for entry in cont.objects(mem)?.iter_from(mem, start)? {
        let object = Object::read(mem, entry?)?;
        match object.exists(mem, request.epoch)? {
            true => objects.push(object.oid),
            false => passed += 1,
        }
        if objects.len() == request.limit as usize || passed == PASSED_LIMIT {
            return Ok(unfinished(Listed::Objects(objects), word_anchor(b'k', &object_key(object.oid)).into_vec()));
        }
    }
    Ok(finished(Listed::Objects(objects)))
}

/// The anchor behind a key.
pub(crate) fn key_anchor_behind(order: KeyOrder, entry: KeyEntry, key: &[u8]) -> Anchor {
    if order == KeyOrder::Lexical { lexical_anchor(key, Some(entry.record)) } else { word_anchor(b'k', &entry.words) }
}

fn lexical_anchor(key: &[u8], hint: Option<KeyRef>) -> Anchor {
    if key.len() < ANCHOR_BYTES {
        return [b"l", key].concat().into();
    }
    [b"L", &key[..PREFIX_BYTES], &xxh3_128(key).to_le_bytes(), &hint.map_or(0, KeyRef::encode).to_le_bytes()]
        .concat()
        .into()
}

/// See [`crate::VosCont::key_anchor`].
pub(crate) fn key_anchor(
    mem: &impl Mem,
    cont: &ContState,
    name: DkeyName<'_>,
    akey: Option<&[u8]>,
) -> Result<Option<Vec<u8>>> {
    let path = Path::locate(mem, cont, name, Hlc::MAX)?;
    let tree = match akey {
        None => cont.object(mem, name.oid)?.map(|object| object.dkeys),
        Some(_) => path.dkey.map(|dkey| dkey.akeys),
    };
    let (Some(tree), key) = (tree, akey.unwrap_or(name.dkey)) else { return Ok(None) };
    if tree.order != KeyOrder::Lexical {
        return Ok(Some(word_anchor(b'K', &probe(tree.order, key)?.words).into_vec()));
    }
    let mut anchor = lexical_anchor(key, tree.find(mem, key)?);
    anchor[0] = if anchor[0] == b'l' { b'm' } else { b'M' };
    Ok(Some(anchor.into_vec()))
}

/// The keys from an anchor on.
fn resume<'m, M: Mem>(mem: &'m M, tree: &KeyTree, anchor: &[u8]) -> Result<Iter<'m, M, KeyEntry>> {
    let Some((&tag, rest)) = anchor.split_first() else { return tree.entries(mem)?.iter(mem) };
    let bound = if matches!(tag, b'K' | b'm' | b'M') { Bound::Included } else { Bound::Excluded };
    let start = match (tag, tree.order) {
        (b'l' | b'm', KeyOrder::Lexical) => bound(probe(tree.order, rest)?),
        (b'L' | b'M', KeyOrder::Lexical) if rest.len() == PREFIX_BYTES + 24 => match find_long_key(mem, tree, rest)? {
            Some(key) => bound(probe(tree.order, key)?),
            None => Bound::Included(probe(tree.order, &rest[..PREFIX_BYTES])?),
        },
        (b'k' | b'K', KeyOrder::Hashed | KeyOrder::Integer) => bound(Probe::exact(anchor_words(anchor, tag)?)),
        _ => return Err(bad_anchor()),
    };
    tree.entries(mem)?.iter_from(mem, start)
}

/// The long lexical key that an anchor stands for, unless it is gone.
fn find_long_key<'m>(mem: &'m impl Mem, tree: &KeyTree, anchor: &[u8]) -> Result<Option<&'m [u8]>> {
    let (prefix, rest) = anchor.split_at(PREFIX_BYTES);
    let is_it = |key: &&[u8]| key.starts_with(prefix) && xxh3_128(key).to_le_bytes() == rest[..16];
    if let Some(hinted) = KeyRef::decode(bytes::word(rest, 16)).and_then(|hint| hint.key(mem)).ok().filter(is_it) {
        return Ok(Some(hinted));
    }
    for entry in tree.entries(mem)?.iter_from(mem, Bound::Included(probe(tree.order, prefix)?))? {
        let key = entry?.record.key(mem)?;
        if is_it(&key) || !key.starts_with(prefix) {
            return Ok(Some(key).filter(is_it));
        }
    }
    Ok(None)
}

/// Lists the keys of a tree that exist. `take` gets each, and may end the list in front of it.
///
/// # Errors
/// `INVAL`: the anchor; `DF_INVAL`; those of both closures.
pub(crate) fn list_keys(
    mem: &impl Mem,
    tree: &KeyTree,
    request: &Request<'_>,
    exists: impl Fn(KeyRef) -> Result<bool>,
    mut take: impl FnMut(&[u8], KeyEntry) -> Result<bool>,
) -> Result<Part> {
    let expected = (request.limit as usize).min(KEYS_EXPECTED);
    let (mut keys, mut passed, mut last) = (Keys::with_capacity(expected, 8 * expected), 0, None);
    let mut entries = resume(mem, tree, request.anchor)?;
    let key_bytes_needed = loop {
        let Some(entry) = entries.next().transpose()? else { return Ok(Part { keys, ..Part::default() }) };
        if keys.len() == request.limit as usize || passed == PASSED_LIMIT {
            break 0;
        }
        if exists(entry.record)? {
            let key = entry.record.key(mem)?;
            if (keys.bytes().len() + key.len()) as u64 > request.room_bytes || !take(key, entry)? {
                break if keys.is_empty() { key.len() as u64 } else { 0 };
            }
            keys.push(key);
        } else {
            passed += 1;
        }
        last = Some(entry);
    };
    let anchor = match last {
        Some(last) => key_anchor_behind(tree.order, last, last.record.key(mem)?).into_vec(),
        None => request.anchor.to_vec(),
    };
    Ok(Part { keys, anchor: Some(anchor), key_bytes_needed })
}

fn list_recxs(
    mem: &impl Mem,
    path: &Path,
    akey: &[u8],
    kind: Option<IodKind>,
    descending: bool,
    request: &Request<'_>,
) -> Result<ObjListReply> {
    let none = || finished(Listed::Recxs(Vec::new()));
    let tag = if descending { b'd' } else { b'r' };
    let from = match request.anchor {
        [] => None,
        anchor => Some(anchor_words::<1>(anchor, tag)?[0]),
    };
    let akey = path.akey(mem, akey)?.filter(|akey| kind.is_none() || kind == akey.kind());
    let Some(akey) = akey else { return Ok(none()) };
    let (view, limit) = (akey.punches.narrow(mem, path.view)?, request.limit as usize);
    let mut pieces = match akey.values {
        Values::None => return Ok(none()),
        Values::Single(history) => {
            let Some(Revision { version, value: Some(value) }) = history.visible(mem, view)? else { return Ok(none()) };
            let only =
                ListedRecx { recx: Recx { idx: 0, nr: 1 }, size: Value::read(mem, value)?.len, epoch: version.epoch.0 };
            return Ok(finished(Listed::Recxs(vec![only])));
        }
        Values::Array(array) if descending => array.visible_descending(mem, view, from.unwrap_or(u64::MAX), limit)?,
        Values::Array(array) => array.visible(mem, view, from.unwrap_or(0)..u64::MAX, limit)?,
    };
    let more = pieces.len() >= limit;
    pieces.truncate(limit);
    let next = pieces.last().map_or(0, |piece| if descending { piece.lo } else { piece.hi });
    let listed = pieces.iter().map(|piece| ListedRecx {
        recx: piece.recx(),
        size: piece.extent.record_bytes,
        epoch: piece.extent.version.epoch.0,
    });
    let entries = Listed::Recxs(listed.collect());
    if !more || (descending && next == 0) {
        return Ok(finished(entries));
    }
    Ok(unfinished(entries, word_anchor(tag, &[next]).into_vec()))
}
