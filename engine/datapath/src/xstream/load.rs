//! How busy a target is.

use super::trouble::Streak;
use crate::runtime::admission::Admission;
use daos_common::Error;
use daos_fabric::Runtime;
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use uuid::Uuid;

/// The requests of a target. Background work looks here to give way to clients.
pub struct Load {
    /// Bounds the requests that wait for something.
    pub(crate) requests: Rc<Admission>,
    /// Requests so far.
    pub(crate) accepted: Cell<u64>,
    /// Requests so far, without those of rebuild.
    pub(crate) served: Cell<u64>,
    /// The last write that found no space: its pool, and its error.
    pub refused: RefCell<Option<(Streak, Uuid, Error)>>,
}

impl Load {
    pub(crate) fn new(limit: u64, runtime: &Runtime) -> Load {
        Load {
            requests: Admission::new(limit, runtime.clone()),
            accepted: Cell::new(0),
            served: Cell::new(0),
            refused: RefCell::default(),
        }
    }
}
