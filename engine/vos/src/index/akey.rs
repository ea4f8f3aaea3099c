//! The record of an akey.
//!
//! | word | field |
//! |---|---|
//! | 0 | head (`key_record`). Its flags: 1 single value, 2 array, 4 several record sizes (since format 9) |
//! | 1 | tree of punches |
//! | 2 | version tree or extent tree |
//! | 3 | record size of an array |
//!
//! An akey may also be embedded in its dkey (`packed`), so it is read and stored through [`super::dkey::Dkey`].

use super::btree::Tree;
use super::data::Value;
use super::evtree::{ALL_RECORDS, Array};
use super::history::History;
use super::key_record::Head;
use crate::media::bytes::Mem;
use crate::media::tx::Tx;
use crate::media::version::{Hlc, View};
use daos_common::{IodKind, Result};

const SINGLE: u8 = 1;
const ARRAY: u8 = 2;
const MIXED: u8 = 4;

/// What an akey holds.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Values {
    /// It has only been punched.
    None,
    Single(History),
    Array(Array),
}

/// The content of an akey. All functions fail with `DF_INVAL` on damage.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Akey {
    pub(crate) punches: History,
    pub(crate) values: Values,
}

impl Akey {
    pub(crate) const EMPTY: Akey = Akey { punches: Tree::Empty, values: Values::None };

    #[inline]
    pub(super) fn decode([head, punches, root, record_bytes]: [u64; 4]) -> Akey {
        let flags = Head(head).flags();
        let values = match flags & !MIXED {
            SINGLE => Values::Single(Tree::decode(root)),
            ARRAY => Values::Array(Array { tree: Tree::decode(root), record_bytes, is_mixed: flags & MIXED != 0 }),
            _ => Values::None,
        };
        Akey { punches: Tree::decode(punches), values }
    }

    /// The words of its record.
    ///
    /// # Errors
    /// `NOSPACE`: a tree needs a leaf.
    pub(super) fn persist(&mut self, tx: &mut Tx<'_>, head: Head) -> Result<[u64; 4]> {
        let (flags, root, record_bytes) = match &mut self.values {
            Values::None => (0, 0, 0),
            Values::Single(history) => (SINGLE, history.persist(tx)?, 0),
            Values::Array(array) => {
                (if array.is_mixed { ARRAY | MIXED } else { ARRAY }, array.tree.persist(tx)?, array.record_bytes)
            }
        };
        Ok([head.plain(flags).0, self.punches.persist(tx)?, root, record_bytes])
    }

    pub(crate) fn kind(&self) -> Option<IodKind> {
        match self.values {
            Values::None => None,
            Values::Single(_) => Some(IodKind::Single),
            Values::Array(_) => Some(IodKind::Array),
        }
    }

    pub(crate) fn array(&self) -> Option<&Array> {
        if let Values::Array(array) = &self.values { Some(array) } else { None }
    }

    /// Whether any version of a value or extent is stored.
    pub(crate) fn has_versions(&self) -> bool {
        match &self.values {
            Values::None => false,
            Values::Single(history) => !history.is_empty(),
            Values::Array(array) => !array.tree.is_empty(),
        }
    }

    /// Whether data was written since the akey, or what is above it, was punched. Punches of the value or of extents don't count.
    #[inline]
    pub(crate) fn exists(&self, mem: &impl Mem, view: View) -> Result<bool> {
        let view = self.punches.narrow(mem, view)?;
        match &self.values {
            Values::None => Ok(false),
            Values::Single(history) => Ok(history.newest_data(mem, view)?.is_some()),
            Values::Array(array) => array.has_data(mem, view),
        }
    }

    /// The oldest epoch from `since` on that has a version.
    pub(crate) fn oldest_epoch(&self, mem: &impl Mem, since: Hlc) -> Result<Option<Hlc>> {
        match &self.values {
            Values::None => Ok(None),
            Values::Single(history) => Ok(history.oldest(mem, since)?.map(|oldest| oldest.version.epoch)),
            Values::Array(array) => array.oldest_epoch(mem, since),
        }
    }

    /// The epoch of its newest version or punch.
    pub(crate) fn newest_epoch(&self, mem: &impl Mem) -> Result<Hlc> {
        let punched = self.punches.newest_epoch(mem, Hlc::MAX)?;
        match &self.values {
            Values::None => Ok(punched),
            Values::Single(history) => Ok(history.newest_epoch(mem, Hlc::MAX)?.max(punched)),
            Values::Array(array) => array.newest_epoch(mem, ALL_RECORDS, punched, Hlc::MAX),
        }
    }

    /// Removes and frees the versions of one leaf.
    pub(crate) fn free_some(&mut self, tx: &mut Tx<'_>) -> Result<()> {
        match &mut self.values {
            Values::None => Ok(()),
            Values::Single(history) => history.pop_leaf(tx)?.iter().try_for_each(|old| Value::free(tx, old.value)),
            Values::Array(array) => array.tree.pop_leaf(tx)?.iter().try_for_each(|old| array.extent(*old).free(tx)),
        }
    }
}
