//! Cache of positions in the resend table, which saves each update a descent of that tree.

use super::btree::{KeyTree, Spot};
use crate::media::bytes::Mem;
use daos_common::{OperationId, Result};
use rustc_hash::FxHashMap;
use std::cell::RefCell;

/// Spots that a container remembers: about 1 MiB.
const SPOTS_MAX: usize = 16 << 10;

/// Where entries are in the committed tree, by session and slot. Whoever adds or removes an entry has all forgotten.
#[derive(Default)]
pub(crate) struct Spots(RefCell<FxHashMap<(u64, u32), Spot>>);

impl Spots {
    /// The entry of an operation's slot, if its spot is known.
    pub(crate) fn entry(&self, mem: &impl Mem, id: OperationId) -> Result<Option<(Spot, [u64; 4])>> {
        let Some(spot) = self.0.borrow().get(&(id.session, id.slot)).copied() else { return Ok(None) };
        Ok(Some(KeyTree::entry_at(mem, spot)?).filter(is_of(id)).map(|entry| (spot, entry)))
    }

    pub(crate) fn remember(&self, id: OperationId, spot: Spot) {
        let mut spots = self.0.borrow_mut();
        if spots.len() < SPOTS_MAX {
            spots.insert((id.session, id.slot), spot);
        }
    }

    pub(crate) fn forget(&self) {
        self.0.borrow_mut().clear();
    }
}

pub(crate) fn is_of(id: OperationId) -> impl Fn(&[u64; 4]) -> bool {
    move |entry| entry[..2] == [id.session, u64::from(id.slot)]
}
