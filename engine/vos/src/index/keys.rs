//! Key trees: looking up and inserting objects, dkeys and akeys, their punches, and single values.
//!
//! | word | container | object | dkey | akey |
//! |---|---|---|---|---|
//! | 0 | UUID | word 3 minus the epoch of the last change to the set of dkeys (`times`) | key bytes, check | key bytes (32 bits), kind (16): 0 none yet, 1 single, 2 array; check (16) |
//! | 1 | UUID | punches | punches | punches |
//! | 2 | objects | dkeys | akeys | values or extents |
//! | 3 | next destroyed container | newest epoch written | its object, or 0 | record size of an array |
//!
//! The key's bytes follow the 32 bytes of a dkey's or akey's record, 32 bytes for transactions that of a container
//! (`transactions`). Punches are a tree of (epoch, seq). Every record is checksummed in word 2 (`seal`), and a key's bytes by the
//! top 16 bits of their XXH3-64, the check.
//!
//! A single value is an entry (epoch, seq) → offset of a value record, 0 for a punch:
//!
//! | word | value record | with a checksum, on the first tier | with a checksum, on the data tier |
//! |---|---|---|---|
//! | 0 | bytes of the value | the same, bit 47 set | the same, bits 47 and 46 set |
//! | 1 | 0: the bytes follow; else offset on the data tier plus 1 | checksum (`sums`); the bytes follow | offset on the data tier |
//! | 2 | | | checksum |
//!
//! It is checksummed in word 0.

use super::btree::node::Words;
use super::btree::{Cursor, KeyTree, Probe};
use super::checksums;
use crate::media::bytes::{Mem, damaged, set_word, word};
use crate::media::checksum;
use crate::media::dkey_hints::{DkeyHints, mix};
use crate::media::record::{CHECK, RECORD_BYTES, Record, Version, check_of, close, key_bytes, raw_key, run_of};
use crate::media::run::Tier;
use crate::media::tx::Tx;
use crate::types::Place;
use daos_common::ids::KeyOrder;
use daos_common::{Der, Epoch, Result, UnitOid};
use uuid::Uuid;
use xxhash_rust::xxh3::xxh3_64;

/// Bytes of a value record in front of its value.
pub(crate) const VALUE_HEADER: u64 = 16;
/// Bytes of the record of a value on the data tier with a checksum.
const FAR_VALUE_BYTES: u64 = 24;
/// What is around a key's record was often written with it: a value in front, its akey and trees behind.
const NEAR_BEFORE: u64 = 96;
const NEAR_BEHIND: u64 = 224;
/// In the first word of a value record: it has a checksum.
const SUMMED: u64 = 1 << 47;
/// In that of one with a checksum: the value is on the data tier.
const FAR: u64 = 1 << 46;

/// Key of a container.
pub(crate) fn container_words(cont: Uuid) -> Words {
    let (hi, lo) = cont.as_u64_pair();
    [hi, lo, 0]
}

/// Key of an object.
pub(crate) fn object_words(oid: UnitOid) -> Words {
    [oid.oid.hi, oid.oid.lo, u64::from(oid.shard) << 16 | u64::from(oid.layout)]
}

/// The object of a key.
pub(crate) fn object_of(words: Words) -> UnitOid {
    let oid = daos_common::ObjectId { lo: words[1], hi: words[0] };
    UnitOid { oid, shard: (words[2] >> 16) as u32, layout: words[2] as u16 }
}

fn prefix(key: &[u8]) -> (u64, u64) {
    let mut padded = [0u8; 16];
    let len = key.len().min(16);
    padded[..len].copy_from_slice(&key[..len]);
    let whole = u128::from_be_bytes(padded);
    ((whole >> 64) as u64, whole as u64)
}

/// What to look for in a tree of keys of this order. Hashed keys that collide differ in the third word, which is 0 here.
///
/// # Errors
/// `INVAL`: an empty key, one of 4 GiB, or an integer key that isn't 8 bytes.
#[inline]
pub(crate) fn probe(order: KeyOrder, key: &[u8]) -> Result<Probe<'_>> {
    if key.is_empty() || key.len() > u32::MAX as usize {
        return Err(Der::INVAL.err(format!("a key of {} bytes; it must have 1 to 4294967295", key.len())));
    }
    match order {
        KeyOrder::Hashed => Ok(Probe::exact([xxh3_64(key), 0, 0])),
        KeyOrder::Integer => match <[u8; 8]>::try_from(key) {
            Ok(bytes) => Ok(Probe::exact([u64::from_le_bytes(bytes), 0, 0])),
            Err(_) => Err(Der::INVAL.err(format!("an integer key of {} bytes; it must have 8", key.len()))),
        },
        KeyOrder::Lexical => {
            let (hi, lo) = prefix(key);
            Ok(Probe { words: [hi, lo, 0], bytes: Some(key) })
        }
    }
}

/// Where a key is, or what a new entry for it gets as its third word.
#[derive(Clone, Copy)]
pub(crate) enum Found {
    At { off: u64 },
    Absent { collisions: u64 },
}

/// Looks for a key.
pub(crate) fn find_key(mem: &impl Mem, root: u64, order: KeyOrder, key: &[u8], probe: &Probe<'_>) -> Result<Found> {
    find_from(mem, root, (order, key, probe), KeyTree::peek(mem, root, probe)?)
}

/// Looks for a key that is going to be made if it is absent. Where it belongs then is put into `place`, which stands nowhere
/// before, if the search has told it.
pub(crate) fn find_place(
    mem: &impl Mem,
    root: u64,
    (order, key, probe): (KeyOrder, &[u8], &Probe<'_>),
    place: &mut Cursor,
) -> Result<Found> {
    let entry = KeyTree::place(mem, root, probe, place)?;
    let found = find_from(mem, root, (order, key, probe), entry)?;
    if order == KeyOrder::Lexical || !matches!(found, Found::Absent { collisions: 0 }) {
        *place = Cursor::default();
    }
    Ok(found)
}

/// Looks for a key from the first `entry` on that may have it.
#[inline(always)]
fn find_from(
    mem: &impl Mem,
    root: u64,
    (order, key, probe): (KeyOrder, &[u8], &Probe<'_>),
    entry: Option<[u64; 4]>,
) -> Result<Found> {
    let (mut collisions, mut cursor) = (0, None);
    let Some(mut entry) = entry else { return Ok(Found::Absent { collisions }) };
    loop {
        if entry[0] != probe.words[0] || entry[1] != probe.words[1] {
            return Ok(Found::Absent { collisions });
        }
        prefetch_near(mem, entry[3]);
        if order == KeyOrder::Integer || is_key(mem, entry[3], order, key, probe)? {
            return Ok(Found::At { off: entry[3] });
        }
        if order == KeyOrder::Lexical {
            return Ok(Found::Absent { collisions });
        }
        collisions = entry[2].wrapping_add(1);
        if cursor.is_none() {
            cursor = KeyTree::seek(mem, root, probe)?;
        }
        let Some(at) = &mut cursor else { return Ok(Found::Absent { collisions }) };
        if !KeyTree::advance(mem, at)? {
            return Ok(Found::Absent { collisions });
        }
        entry = KeyTree::entry(mem, at)?;
    }
}

/// Has the processor fetch the record of a key and what was written with it.
#[inline]
pub(crate) fn prefetch_near(mem: &impl Mem, off: u64) {
    mem.prefetch(off, NEAR_BEHIND);
    mem.prefetch(off.saturating_sub(NEAR_BEFORE), NEAR_BEFORE);
}

/// Whether the record at `off` is that of a key.
#[inline(always)]
pub(crate) fn is_key(mem: &impl Mem, off: u64, order: KeyOrder, key: &[u8], probe: &Probe<'_>) -> Result<bool> {
    // The first word is the hash, of which a record has a part: the same bytes aren't hashed again.
    if order == KeyOrder::Hashed
        && raw_key(mem, off)? == key
        && (word(mem.view(off, 8)?, 0) ^ probe.words[0]) & CHECK == 0
    {
        return Ok(true);
    }
    Ok(key_bytes(mem, off)? == key)
}

/// Finds a key's record; 0 when absent.
pub(crate) fn look_up(mem: &impl Mem, root: u64, order: KeyOrder, key: &[u8], probe: &Probe<'_>) -> Result<u64> {
    match find_key(mem, root, order, key, probe)? {
        Found::At { off } => Ok(off),
        Found::Absent { .. } => Ok(0),
    }
}

/// Has `change` change the record at `off`.
///
/// # Errors
/// What `change` says.
#[inline]
pub(crate) fn change(
    tx: &mut Tx<'_>,
    off: u64,
    change: impl FnOnce(&mut Tx<'_>, &mut Record) -> Result<()>,
) -> Result<()> {
    let before = Record::read(tx, off)?;
    let mut record = before;
    change(tx, &mut record)?;
    if record != before {
        tx.block_mut(off, RECORD_BYTES)?.copy_from_slice(&close(record.words()));
    }
    Ok(())
}

/// The record that a key is below; its owner stores it when its tree has got another root.
pub(crate) enum Parent<'a> {
    Object(&'a mut Record),
    Dkey(&'a mut Record),
}

/// What [`find_place`] has said.
pub(crate) struct Looked {
    pub(crate) found: Found,
    pub(crate) place: Cursor,
}

/// Has `fill` change the record of a key below `parent`, which is made if it is absent: then it is stored once, when all below it
/// is there. `looked` spares the search, if nothing has changed since.
///
/// # Errors
/// `INVAL`: a bad key; `NOSPACE`; what `fill` says.
pub(crate) fn change_key(
    tx: &mut Tx<'_>,
    parent: Parent<'_>,
    (order, key): (KeyOrder, &[u8]),
    looked: Option<&mut Looked>,
    fill: impl FnOnce(&mut Tx<'_>, &mut Record) -> Result<()>,
) -> Result<()> {
    let (object, root) = match parent {
        Parent::Object(object) => (object.off, &mut object.root),
        Parent::Dkey(dkey) => (0, &mut dkey.root),
    };
    let (probe, mut own) = (probe(order, key)?, None);
    let (found, place) = match looked {
        Some(Looked { found, place }) => (*found, Some(place)),
        None if *root == 0 => (Found::Absent { collisions: 0 }, None),
        None => (find_place(tx, *root, (order, key, &probe), own.insert(Cursor::default()))?, own.as_mut()),
    };
    let collisions = match found {
        Found::At { off } => return change(tx, off, fill),
        Found::Absent { collisions } => collisions,
    };
    // The upper bits of a hash are the check, too.
    let check = if order == KeyOrder::Hashed { probe.words[0] & CHECK } else { check_of(key) };
    let off = tx.alloc(RECORD_BYTES + key.len() as u64)?;
    let mut record = Record { off, head: key.len() as u64 | check, punches: 0, root: 0, extra: object };
    tx.tally().add_key(key.len() as u64, object != 0);
    fill(tx, &mut record)?;
    write_record(tx, off, record.words(), key)?;
    let mut words = probe.words;
    match order {
        KeyOrder::Hashed => words[2] = collisions,
        KeyOrder::Integer => {}
        KeyOrder::Lexical => words[2] = off,
    }
    let entry = [words[0], words[1], words[2], off];
    let Some(place) = place.filter(|place| place.levels() > 0) else {
        return KeyTree::insert(tx, root, &Probe { words, bytes: probe.bytes }, entry);
    };
    if object != 0 && place.levels() >= LEVELS {
        tx.note_dkey(hash_of(object, (order, key, &probe)), off);
    }
    KeyTree::insert_under(tx, root, place, entry)
}

/// A new record.
pub(crate) fn make_record(tx: &mut Tx<'_>, words: [u64; 4], key: &[u8]) -> Result<u64> {
    let off = tx.alloc(RECORD_BYTES + key.len() as u64)?;
    write_record(tx, off, words, key).map(|()| off)
}

fn write_record(tx: &mut Tx<'_>, off: u64, words: [u64; 4], key: &[u8]) -> Result<()> {
    tx.write_new(off, &close(words))?;
    tx.write_new(off + RECORD_BYTES, key)
}

/// Frees the record of an object, whose `key_len` is 0, or of a dkey or akey.
pub(crate) fn free_branch(tx: &mut Tx<'_>, record: &Record, key_len: u64) {
    match key_len {
        0 => {
            tx.forget_objects();
            tx.tally().free_object();
        }
        _ => {
            tx.forget_dkey(record);
            tx.tally().free_key(key_len);
        }
    }
    free_record(tx, record, key_len);
}

/// Frees a record and what belongs to it.
pub(crate) fn free_record(tx: &mut Tx<'_>, record: &Record, key_len: u64) {
    tx.free(record.off, RECORD_BYTES + key_len);
}

/// The object's record; 0 when absent.
pub(crate) fn find_object(mem: &impl Mem, container: u64, oid: UnitOid) -> Result<u64> {
    let words = object_words(oid);
    let root = Record::read(mem, container)?.root;
    let found = KeyTree::peek(mem, root, &Probe::exact(words))?;
    Ok(found.filter(|entry| entry[..3] == words).map_or(0, |entry| entry[3]))
}

/// The newest punch at or below `epoch`, or `floor` if that is newer.
#[inline]
pub(crate) fn punched(mem: &impl Mem, record: &Record, epoch: Epoch, floor: Version) -> Result<Version> {
    if record.punches == 0 {
        return Ok(floor);
    }
    let newest = KeyTree::peek_floor(mem, record.punches, &Probe::exact([epoch, u64::MAX, u64::MAX]))?;
    Ok(newest.map_or(floor, |entry| floor.max(Version { epoch: entry[0], seq: entry[1] })))
}

/// Puts an entry (epoch, seq) → `value` into a tree of versions, in place of one at the same epoch; the value replaced.
///
/// # Errors
/// `NOSPACE`.
pub(crate) fn put_version(tx: &mut Tx<'_>, root: &mut u64, version: Version, value: u64) -> Result<Option<u64>> {
    let mut replaced = None;
    let newest = Probe::exact([version.epoch, u64::MAX, u64::MAX]);
    if let Some(entry) = KeyTree::peek_floor(tx, *root, &newest)?
        && entry[0] == version.epoch
        && let Some(cursor) = KeyTree::seek_floor(tx, *root, &newest)?
    {
        KeyTree::remove(tx, root, &cursor)?;
        replaced = Some(entry[3]);
    }
    let words = [version.epoch, version.seq, 0];
    KeyTree::insert(tx, root, &Probe::exact(words), [words[0], words[1], words[2], value])?;
    Ok(replaced)
}

/// Adds a punch to a record.
///
/// # Errors
/// `NOSPACE`.
pub(crate) fn add_punch(tx: &mut Tx<'_>, record: &mut Record, version: Version) -> Result<()> {
    put_version(tx, &mut record.punches, version, 0).map(drop)
}

/// A single value as stored.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Value {
    pub(crate) off: u64,
    pub(crate) len: u64,
    /// Offset on the data tier; `None`: behind the record.
    pub(crate) blob: Option<u64>,
    /// Its checksum (`sums`).
    pub(crate) sums: u64,
}

impl Value {
    /// Reads a value record.
    #[inline]
    pub(crate) fn read(mem: &impl Mem, off: u64) -> Result<Value> {
        let bytes = mem.view(off, VALUE_HEADER)?;
        let mut words = [word(bytes, 0), word(bytes, 8), 0];
        if words[0] & (SUMMED | FAR) == SUMMED | FAR {
            words[2] = word(mem.view(off, FAR_VALUE_BYTES)?, 16);
        }
        if !checksum::open(&mut words, 0) {
            return Err(damaged(format!("the value at offset {off} is none or has changed (seal)")));
        }
        let [head, second, third] = words;
        let len = head & !(SUMMED | FAR);
        Ok(match (head & SUMMED != 0, head & FAR != 0) {
            (true, true) => Value { off, len, blob: Some(second), sums: third },
            (true, false) => Value { off, len, blob: None, sums: second },
            (false, _) => Value { off, len, blob: second.checked_sub(1), sums: checksums::NONE },
        })
    }

    /// Makes the record of a value whose bytes are at a place: in front of it, or, for the data tier, in new space. Its offset.
    ///
    /// # Errors
    /// `NOSPACE`.
    pub(crate) fn write(tx: &mut Tx<'_>, tier: Tier, offset: u64, len: u64, sums: u64) -> Result<u64> {
        tx.tally().add_data(len);
        let summed = sums != checksums::NONE;
        let mut words = match tier {
            Tier::Arena if summed => [len | SUMMED, sums, 0],
            Tier::Arena => [len, 0, 0],
            Tier::Blob if summed => [len | SUMMED | FAR, offset, sums],
            Tier::Blob => [len, offset + 1, 0],
        };
        checksum::close(&mut words, 0);
        let bytes = if tier == Tier::Blob && summed { FAR_VALUE_BYTES } else { VALUE_HEADER };
        let off = if tier == Tier::Arena { offset - VALUE_HEADER } else { tx.alloc(bytes)? };
        let mut record = [0u8; FAR_VALUE_BYTES as usize];
        words.into_iter().enumerate().for_each(|(index, word)| set_word(&mut record, index * 8, word));
        tx.write_new(off, &record[..bytes as usize])?;
        Ok(off)
    }

    /// Gives a value that has a checksum another one.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub(crate) fn set_sums(&self, tx: &mut Tx<'_>, sums: u64) -> Result<()> {
        let (mut words, bytes) = match self.blob {
            None => ([self.len | SUMMED, sums, 0], VALUE_HEADER),
            Some(offset) => ([self.len | SUMMED | FAR, offset, sums], FAR_VALUE_BYTES),
        };
        checksum::close(&mut words, 0);
        let record = tx.block_mut(self.off, bytes)?;
        words.into_iter().enumerate().for_each(|(index, word)| set_word(record, index * 8, word));
        Ok(())
    }

    /// Where its bytes are.
    pub(crate) fn place(&self) -> Place {
        match self.blob {
            Some(offset) => Place::Blob { offset, len: self.len },
            None => Place::Arena { offset: self.off.saturating_add(VALUE_HEADER), len: self.len },
        }
    }

    /// Bytes of the arena that the record takes, with the value if it follows.
    pub(crate) fn record_bytes(&self) -> u64 {
        match self.blob {
            None => VALUE_HEADER.saturating_add(self.len),
            Some(_) if self.sums != checksums::NONE => FAR_VALUE_BYTES,
            Some(_) => VALUE_HEADER,
        }
    }

    /// Frees the record and the value.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub(crate) fn free(&self, tx: &mut Tx<'_>) -> Result<()> {
        tx.tally().free_data(self.len);
        tx.free(self.off, self.record_bytes());
        if let Some(blob) = self.blob {
            tx.free_run(run_of(Tier::Blob, blob, self.len));
        }
        checksums::free(tx, self.sums)
    }
}

/// The newest version of a single value at or below `epoch` and above `floor`: its version and value, punched or not.
pub(crate) fn newest_value(mem: &impl Mem, root: u64, epoch: Epoch, floor: Version) -> Result<Option<(Version, u64)>> {
    let newest = KeyTree::peek_floor(mem, root, &Probe::exact([epoch, u64::MAX, u64::MAX]))?;
    let newest = newest.map(|entry| (Version { epoch: entry[0], seq: entry[1] }, entry[3]));
    Ok(newest.filter(|(version, _)| *version > floor))
}

/// Levels of a tree that is worth it; tests take any.
pub(crate) const LEVELS: usize = if cfg!(test) { 1 } else { 3 };

/// What an entry is found by: the hash of its object's record and of its key.
pub(crate) fn hash_of(object: u64, (order, key, probe): (KeyOrder, &[u8], &Probe<'_>)) -> u64 {
    mix(object, if order == KeyOrder::Hashed { probe.words[0] } else { xxh3_64(key) })
}

/// Whether a tree is worth it.
fn is_large(mem: &impl Mem, root: u64) -> Result<bool> {
    Ok(root != 0 && KeyTree::levels(mem, root)? >= LEVELS)
}

/// As [`find_key`], of a dkey of `object`.
///
/// # Errors
/// `DF_INVAL`.
pub(crate) fn find_dkey(
    hints: &mut DkeyHints,
    mem: &impl Mem,
    object: &Record,
    order: KeyOrder,
    key: &[u8],
    probe: &Probe<'_>,
) -> Result<Found> {
    if !is_large(mem, object.root)? {
        return find_key(mem, object.root, order, key, probe);
    }
    let hash = hash_of(object.off, (order, key, probe));
    for off in hints.candidates(hash) {
        prefetch_near(mem, off);
        if Record::read(mem, off)?.extra == object.off && is_key(mem, off, order, key, probe)? {
            return Ok(Found::At { off });
        }
    }
    let found = find_key(mem, object.root, order, key, probe)?;
    if let Found::At { off } = found
        && Record::read(mem, off)?.extra == object.off
    {
        hints.add(hash, off);
    }
    Ok(found)
}
