//! A counter of requests with a limit: a request holds a slot until it ends.

use std::cell::Cell;
use std::rc::Rc;

/// Requests that wait, counted.
#[derive(Clone, Default)]
pub struct Slots(Rc<Cell<usize>>);

impl Slots {
    /// A place, unless `limit` are taken.
    pub fn enter(&self, limit: usize) -> Option<Slot> {
        if self.0.get() >= limit {
            return None;
        }
        self.0.set(self.0.get() + 1);
        Some(Slot(self.0.clone()))
    }
}

/// One place; dropped, it is free.
pub struct Slot(Rc<Cell<usize>>);

impl Drop for Slot {
    fn drop(&mut self) {
        self.0.set(self.0.get() - 1);
    }
}
