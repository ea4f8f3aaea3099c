//! Handles: the 64-bit cookies the C API gives out, and what they stand for.
//!
//! | bits | field |
//! |---|---|
//! | 0..4 | kind of handle |
//! | 4..14 | lower 10 bits of slot number + 1, which leaves no cookie 0 (`DAOS_HDL_INVAL`) |
//! | 14..31 | lower 17 bits of the slot's generation, raised each time it is emptied |
//! | 31..45 | upper 14 bits of slot number + 1 |
//! | 45..60 | upper 15 bits of the generation |
//!
//! The first thousand slots give cookies that fit in an `int` 131,072 times each: upstream's Python classes keep
//! transactions in one.
//!
//! A cookie of another kind, of an emptied slot or of no slot at all finds nothing: NO_HDL. Lookups share a read lock
//! that is held for the copy of one reference count.

use super::fork::Shared;
use daos_common::{Der, Result};
use std::marker::PhantomData;
use std::sync::Arc;

const SLOT_LIMIT: usize = (1 << 24) - 1;

struct Slot<T: ?Sized> {
    generation: u32,
    value: Option<Arc<T>>,
}

/// The cookie of a kind (below 16), a slot and its generation.
fn cookie_of(kind: u8, index: usize, generation: u32) -> u64 {
    let (slot, generation) = (index as u64 + 1, u64::from(generation));
    let low = u64::from(kind) | (slot & 0x3ff) << 4 | (generation & 0x1_ffff) << 14;
    low | (slot >> 10) << 31 | (generation >> 17) << 45
}

/// The slot of a cookie.
fn index_of(cookie: u64) -> Option<usize> {
    let slot = (cookie >> 4 & 0x3ff) | (cookie >> 31 & 0x3fff) << 10;
    (slot as usize).checked_sub(1)
}

struct Slots<T: ?Sized> {
    slots: Vec<Slot<T>>,
    free: Vec<u32>,
}

/// One kind of handle.
pub struct HandleTable<T: ?Sized> {
    kind: u8,
    name: &'static str,
    slots: Shared<Slots<T>>,
    holds: PhantomData<T>,
}

impl<T: ?Sized> HandleTable<T> {
    /// An empty table of handles of a kind (not 0); `name` is what messages call it.
    pub const fn new(kind: u8, name: &'static str) -> HandleTable<T> {
        let slots = Slots { slots: Vec::new(), free: Vec::new() };
        HandleTable { kind, name, slots: Shared::new(slots), holds: PhantomData }
    }

    /// Gives a value a cookie.
    ///
    /// # Errors
    /// `NOMEM`: 16 million handles are open.
    pub fn insert(&self, value: Arc<T>) -> Result<u64> {
        let mut table = self.slots.write();
        let index = match table.free.pop() {
            Some(index) => index as usize,
            None if table.slots.len() < SLOT_LIMIT => {
                table.slots.push(Slot { generation: 0, value: None });
                table.slots.len() - 1
            }
            None => return Err(Der::NOMEM.err(format!("too many open {} handles ({SLOT_LIMIT})", self.name))),
        };
        let slot = &mut table.slots[index];
        slot.value = Some(value);
        Ok(cookie_of(self.kind, index, slot.generation))
    }

    /// Whether a cookie, open or not, has this table's kind.
    pub fn is_kind_of(&self, cookie: u64) -> bool {
        cookie & 0xf == u64::from(self.kind)
    }

    /// The value of a cookie.
    ///
    /// # Errors
    /// `NO_HDL`.
    pub fn get(&self, cookie: u64) -> Result<Arc<T>> {
        let table = self.slots.read();
        let slot = index_of(cookie).and_then(|index| Some((index, table.slots.get(index)?)));
        let found = slot.filter(|(index, slot)| cookie_of(self.kind, *index, slot.generation) == cookie);
        found.and_then(|(_, slot)| slot.value.clone()).ok_or_else(|| self.unknown(cookie))
    }

    /// Takes a cookie out of use.
    ///
    /// # Errors
    /// `NO_HDL`.
    pub fn remove(&self, cookie: u64) -> Result<Arc<T>> {
        let mut table = self.slots.write();
        let taken = index_of(cookie).and_then(|index| {
            let slot = table.slots.get_mut(index)?;
            if cookie_of(self.kind, index, slot.generation) != cookie {
                return None;
            }
            let value = slot.value.take()?;
            slot.generation = slot.generation.wrapping_add(1);
            table.free.push(index as u32);
            Some(value)
        });
        taken.ok_or_else(|| self.unknown(cookie))
    }

    /// Empties the table and returns what it held.
    pub fn clear(&self) -> Vec<Arc<T>> {
        let mut table = self.slots.write();
        let mut values = Vec::new();
        let table = &mut *table;
        for (index, slot) in table.slots.iter_mut().enumerate() {
            if let Some(value) = slot.value.take() {
                slot.generation = slot.generation.wrapping_add(1);
                table.free.push(index as u32);
                values.push(value);
            }
        }
        values
    }

    fn unknown(&self, cookie: u64) -> daos_common::Error {
        Der::NO_HDL.err(format!("{cookie:#x} is not an open {} handle", self.name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: a closed, foreign or invented cookie finds nothing, also after its slot is used again.
    #[test]
    fn stale_cookies_find_nothing() {
        let table: HandleTable<u32> = HandleTable::new(3, "test");
        let other: HandleTable<u32> = HandleTable::new(4, "other");
        let first = table.insert(Arc::new(1)).unwrap();
        assert_ne!(first, 0);
        assert_eq!(*table.get(first).unwrap(), 1);
        assert_eq!(other.get(first).unwrap_err().code(), Der::NO_HDL);
        assert_eq!(*table.remove(first).unwrap(), 1);
        assert_eq!(table.remove(first).unwrap_err().code(), Der::NO_HDL);
        let second = table.insert(Arc::new(2)).unwrap();
        assert_ne!(first, second);
        assert!(table.get(first).is_err());
        assert_eq!(*table.get(second).unwrap(), 2);
        for invented in [0, u64::MAX, 3 << 56, 77] {
            assert_eq!(table.get(invented).unwrap_err().code(), Der::NO_HDL);
        }
        assert_eq!(table.clear().len(), 1);
        assert!(table.get(second).is_err());
    }

    /// Aim: cookies stay apart over many slots and generations, and fit in an `int` for long.
    #[test]
    fn cookies_fit_in_an_int() {
        let table: HandleTable<u32> = HandleTable::new(7, "test");
        for _ in 0..100_000 {
            let cookie = table.insert(Arc::new(1)).unwrap();
            assert!(i32::try_from(cookie).is_ok(), "{cookie:#x}");
            table.remove(cookie).unwrap();
        }
        let cookies: Vec<u64> = (0..5_000).map(|value| table.insert(Arc::new(value)).unwrap()).collect();
        for (value, cookie) in cookies.iter().enumerate() {
            assert_eq!(*table.get(*cookie).unwrap(), value as u32);
        }
        for (index, generation) in [(0, u32::MAX), (SLOT_LIMIT - 1, 0), (1023, 1 << 17), (1 << 20, 12345)] {
            assert_eq!(index_of(cookie_of(7, index, generation)), Some(index));
        }
        assert_ne!(cookie_of(7, 0, 1 << 31), cookie_of(7, 0, 0));
    }
}
