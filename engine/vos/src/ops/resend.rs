//! Resend table: records the operations that were carried out, so that a resent one takes effect once, even after a crash.
//!
//! A client numbers its operations ([`OperationId`]): each stands in a slot of the client's session, a slot has one at a time,
//! and the next one in it has a higher sequence. So one entry for each slot says all: what is at or below its sequence is over.
//! It changes in the same step as the data.
//!
//! The entries are a tree that hangs under a container's second record (`transactions`): (session, slot, epoch) → sequence.
//! Each update reads and changes one, and few come or go: where they were found is remembered ([`Spots`]).

use crate::index::btree::{KeyTree, Probe};
use crate::index::container::{ContState, cont_tail};
use crate::index::spots::is_of;
use crate::media::record::Record;
use crate::media::run::Room;
use crate::media::tx::{Tx, set_record_word};
use crate::store::Store;
use daos_common::hlc::UNITS_PER_NS;
use daos_common::{Epoch, OperationId, Result};
use daos_failpoints::planted;
use daos_failpoints::planted::Bug;
use std::rc::Rc;

/// Age after which no client sends an operation again: each ends within minutes, answered or not.
const AGE_MAX: Epoch = 600 * 1_000_000_000 * UNITS_PER_NS;
/// Operations taken over in one step.
const LEARNED: usize = 64;
/// Entries looked at in one step of forgetting.
const LOOK: usize = 512;

/// What is known of an operation.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Known {
    /// Nothing: it was not carried out, or has no identity.
    New,
    /// It was carried out, at this epoch.
    Done(Epoch),
    /// Its client has given it up and gone on.
    Over,
}

/// The table that recognises resent operations. A view of one container.
pub struct ResendTable<'a> {
    pub(crate) inner: &'a Rc<Store>,
    pub(crate) cont: &'a Rc<ContState>,
}

impl ResendTable<'_> {
    /// Whether an operation was carried out here.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub fn operation(&self, id: OperationId) -> Result<Known> {
        self.inner.watch(|| {
            self.cont.check_alive()?;
            if id.is_none() || planted::is(Bug::ResendAppliedTwice) {
                return Ok(Known::New);
            }
            Ok(match self.last_of_slot(id)? {
                Some([_, _, epoch, sequence]) if sequence == u64::from(id.sequence) => Known::Done(epoch),
                Some([.., sequence]) if sequence > u64::from(id.sequence) => Known::Over,
                _ => Known::New,
            })
        })
    }

    /// The entry of an operation's slot.
    fn last_of_slot(&self, id: OperationId) -> Result<Option<[u64; 4]>> {
        let arena = &self.inner.state.borrow().arena;
        if let Some((_, entry)) = self.cont.spots.entry(arena, id)? {
            return Ok(Some(entry));
        }
        let root = cont_tail(arena, self.cont.record)?.extra;
        let Some(cursor) = KeyTree::seek(arena, root, &probe(id))? else { return Ok(None) };
        let entry = Some(KeyTree::entry(arena, &cursor)?).filter(is_of(id));
        Ok(entry.inspect(|_| self.cont.spots.remember(id, cursor.leaf())))
    }

    /// The last operation of each slot behind that of `after`, at most `most`, with their epochs.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub fn operations(&self, after: Option<OperationId>, most: usize) -> Result<Vec<(OperationId, Epoch)>> {
        self.inner.watch(|| {
            self.cont.check_alive()?;
            let (state, mut found) = (self.inner.state.borrow(), Vec::new());
            let begin = after.map_or([0; 3], |id| [id.session, u64::from(id.slot), u64::MAX]);
            let root = cont_tail(&state.arena, self.cont.record)?.extra;
            let mut cursor = KeyTree::seek_above(&state.arena, root, &Probe::exact(begin))?;
            while let Some(at) = cursor.as_mut().filter(|_| found.len() < most) {
                let [session, slot, epoch, sequence] = KeyTree::entry(&state.arena, at)?;
                found.push((OperationId { session, slot: slot as u32, sequence: sequence as u32 }, epoch));
                if !KeyTree::advance(&state.arena, at)? {
                    cursor = None;
                }
            }
            Ok(found)
        })
    }

    /// Takes over that operations were carried out, whose changes came another way.
    ///
    /// # Errors
    /// `NOSPACE`; `DF_INVAL`.
    pub fn learn_operations(&self, done: &[(OperationId, Epoch)]) -> Result<()> {
        self.inner.watch(|| {
            self.cont.check_alive()?;
            let mut state = self.inner.state.borrow_mut();
            for some in done.chunks(LEARNED) {
                let mut tx = Tx::begin(&mut state, Room::Rebuild)?;
                tx.touch_nothing();
                some.iter().try_for_each(|(id, epoch)| note(&mut tx, self.cont, *id, *epoch))?;
                tx.commit()?;
            }
            Ok(())
        })
    }

    /// Goes on with forgetting operations that no client can send again at `now`; how many were forgotten.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub fn forget_operations(&self, now: Epoch) -> Result<usize> {
        self.inner.watch(|| {
            self.cont.check_alive()?;
            let mut state = self.inner.state.borrow_mut();
            let before = cont_tail(&state.arena, self.cont.record)?;
            let (mut old, mut last) = (Vec::new(), None);
            let mut cursor = KeyTree::seek_above(&state.arena, before.extra, &Probe::exact(self.cont.swept.get()))?;
            for _ in 0..LOOK {
                let Some(at) = &mut cursor else { break };
                let entry = KeyTree::entry(&state.arena, at)?;
                last = Some([entry[0], entry[1], entry[2]]);
                if entry[2].saturating_add(AGE_MAX) < now {
                    old.extend(last);
                }
                if !KeyTree::advance(&state.arena, at)? {
                    cursor = None;
                }
            }
            // At the end from the beginning again.
            self.cont.swept.set(last.filter(|_| cursor.is_some()).unwrap_or_default());
            if old.is_empty() {
                return Ok(0);
            }
            let mut tx = Tx::begin(&mut state, Room::Kept)?;
            tx.touch_nothing();
            self.cont.spots.forget();
            let mut root = before.extra;
            for words in &old {
                if let Some(cursor) = KeyTree::seek(&tx, root, &Probe::exact(*words))? {
                    KeyTree::remove(&mut tx, &mut root, &cursor)?;
                }
            }
            set_root(&mut tx, &before, root)?;
            tx.commit()?;
            Ok(old.len())
        })
    }
}

/// In front of the entry of an operation's slot.
fn probe(id: OperationId) -> Probe<'static> {
    Probe::exact([id.session, u64::from(id.slot), 0])
}

fn set_root(tx: &mut Tx<'_>, tail: &Record, root: u64) -> Result<()> {
    if root == tail.extra { Ok(()) } else { set_record_word(tx, tail.off, Record::EXTRA, root) }
}

/// Notes in a transaction that it carries an operation out, at `epoch`.
///
/// # Errors
/// `NOSPACE`; the transaction is to be dropped then.
pub(crate) fn note(tx: &mut Tx<'_>, cont: &ContState, id: OperationId, epoch: Epoch) -> Result<()> {
    if id.is_none() {
        return Ok(());
    }
    let tail = cont_tail(tx, cont.record)?;
    // No write is at epoch 0, and a key without a last word would take another shape.
    let entry = [id.session, u64::from(id.slot), epoch.max(1), u64::from(id.sequence)];
    if let Some((spot @ (leaf, pos), [.., sequence])) = cont.spots.entry(tx, id)?
        && sequence <= entry[3]
        && (pos > 0 || leaf == tail.extra)
    {
        return KeyTree::exchange_at(tx, spot, entry);
    }
    let cursor = KeyTree::seek(tx, tail.extra, &probe(id))?;
    let before = cursor.as_ref().map(|cursor| KeyTree::entry(tx, cursor)).transpose()?.filter(is_of(id));
    match (before, cursor) {
        // A later one was faster, whose client had given this one up.
        (Some([.., sequence]), _) if sequence > entry[3] => Ok(()),
        (Some(_), Some(cursor)) => KeyTree::exchange(tx, &cursor, entry),
        _ => {
            cont.spots.forget();
            let mut root = tail.extra;
            KeyTree::insert(tx, &mut root, &Probe::exact([entry[0], entry[1], entry[2]]), entry)?;
            set_root(tx, &tail, root)
        }
    }
}

/// Frees some of the entries of the container at `cont`; `false` when it has none.
///
/// # Errors
/// `DF_INVAL`.
pub(crate) fn reclaim(tx: &mut Tx<'_>, cont: u64) -> Result<bool> {
    let tail = cont_tail(tx, cont)?;
    let mut root = tail.extra;
    if KeyTree::pop_leaf(tx, &mut root)?.is_empty() {
        return Ok(false);
    }
    set_root(tx, &tail, root)?;
    Ok(true)
}
