//! Rebuild log: which objects were rebuilt here and up to which epoch, so that a rebuild resumes after a crash.
//!
//! The note of an object is written when all its versions are. It goes before the first of them does, with [`crate::Discard`]: so it
//! is never there without them.
//!
//! The notes are a tree that hangs under a container's second record (`transactions`): object → epoch without its last 16 bits. Stores
//! made before there were any have none.
//!
//! Cost: a look-up for a question, and a commit of one entry for a note.

use crate::index::btree::{KeyTree, Probe};
use crate::index::container::{ContState, cont_tail};
use crate::index::keys::object_words;
use crate::media::bytes::Mem;
use crate::media::record::Record;
use crate::media::run::Room;
use crate::media::tx::{Tx, set_record_word};
use crate::store::Store;
use daos_common::{Epoch, Result, UnitOid};
use std::rc::Rc;

/// Bits of an epoch that a note lacks: an entry's last word has 48.
const CUT: u32 = 16;

/// The per-object progress of a rebuild. A view of one container.
pub struct RebuildLog<'a> {
    pub(crate) inner: &'a Rc<Store>,
    pub(crate) cont: &'a Rc<ContState>,
}

impl RebuildLog<'_> {
    /// The epoch that all of some objects were rebuilt up to, without its last 16 bits; `None` if one wasn't.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub fn rebuilt_until(&self, oids: &[UnitOid]) -> Result<Option<Epoch>> {
        self.inner.watch(|| {
            self.cont.check_alive()?;
            let state = self.inner.state.borrow();
            let notes = oids.iter().map(|oid| Ok(note_of(&state.arena, self.cont, *oid)?.map(|cut| cut << CUT)));
            let notes: Option<Vec<Epoch>> = notes.collect::<Result<_>>()?;
            Ok(notes.and_then(|notes| notes.into_iter().min()))
        })
    }

    /// Notes that objects have all versions up to `until` that others have.
    ///
    /// # Errors
    /// `NOSPACE`; `DF_INVAL`.
    pub fn note_rebuilt(&self, oids: &[UnitOid], until: Epoch) -> Result<()> {
        self.inner.watch(|| {
            self.cont.check_alive()?;
            let mut state = self.inner.state.borrow_mut();
            let mut tx = Tx::begin(&mut state, Room::Rebuild)?;
            tx.touch_nothing();
            let tail = cont_tail(&tx, self.cont.record)?;
            let mut root = tail.punches;
            for words in oids.iter().map(|oid| object_words(*oid)) {
                let (probe, entry) = (Probe::exact(words), [words[0], words[1], words[2], until >> CUT]);
                match KeyTree::seek(&tx, root, &probe)? {
                    Some(cursor) if KeyTree::entry(&tx, &cursor)?[..3] == words => {
                        KeyTree::exchange(&mut tx, &cursor, entry)?;
                    }
                    _ => KeyTree::insert(&mut tx, &mut root, &probe, entry)?,
                }
            }
            set_root(&mut tx, &tail, root)?;
            tx.commit()
        })
    }

    /// Forgets some of what [`RebuildLog::note_rebuilt`] noted; `false` when nothing was left.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub fn forget_rebuilt(&self) -> Result<bool> {
        self.inner.watch(|| {
            self.cont.check_alive()?;
            let mut state = self.inner.state.borrow_mut();
            if cont_tail(&state.arena, self.cont.record)?.punches == 0 {
                return Ok(false);
            }
            let mut tx = Tx::begin(&mut state, Room::Kept)?;
            tx.touch_nothing();
            reclaim(&mut tx, self.cont.record)?;
            tx.commit()?;
            Ok(true)
        })
    }
}

fn set_root(tx: &mut Tx<'_>, tail: &Record, root: u64) -> Result<()> {
    if root == tail.punches { Ok(()) } else { set_record_word(tx, tail.off, Record::PUNCHES, root) }
}

/// What is noted of an object: an epoch without its last bits.
///
/// # Errors
/// `DF_INVAL`.
pub(crate) fn note_of(mem: &impl Mem, cont: &ContState, oid: UnitOid) -> Result<Option<u64>> {
    let (root, words) = (cont_tail(mem, cont.record)?.punches, object_words(oid));
    Ok(KeyTree::peek(mem, root, &Probe::exact(words))?.filter(|entry| entry[..3] == words).map(|entry| entry[3]))
}

/// Drops the note of an object.
///
/// # Errors
/// `DF_INVAL`.
pub(crate) fn forget(tx: &mut Tx<'_>, cont: &ContState, oid: UnitOid) -> Result<()> {
    let (words, tail) = (object_words(oid), cont_tail(tx, cont.record)?);
    let mut root = tail.punches;
    if let Some(cursor) = KeyTree::seek(tx, root, &Probe::exact(words))?
        && KeyTree::entry(tx, &cursor)?[..3] == words
    {
        KeyTree::remove(tx, &mut root, &cursor)?;
    }
    set_root(tx, &tail, root)
}

/// Frees some of the notes of the container at `cont`; `false` when it has none.
///
/// # Errors
/// `DF_INVAL`.
pub(crate) fn reclaim(tx: &mut Tx<'_>, cont: u64) -> Result<bool> {
    let tail = cont_tail(tx, cont)?;
    let mut root = tail.punches;
    if KeyTree::pop_leaf(tx, &mut root)?.is_empty() {
        return Ok(false);
    }
    set_root(tx, &tail, root)?;
    Ok(true)
}
