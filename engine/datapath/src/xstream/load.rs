//! How busy a target is.

use crate::runtime::admission::Admission;
use daos_fabric::Runtime;
use std::cell::Cell;
use std::rc::Rc;

/// The requests of a target. Background work looks here to give way to clients.
pub struct Load {
    /// Bounds the requests that wait for something.
    pub(crate) requests: Rc<Admission>,
    /// Requests so far.
    pub(crate) accepted: Cell<u64>,
    /// Requests so far, without those of rebuild.
    pub(crate) served: Cell<u64>,
}

impl Load {
    pub(crate) fn new(limit: u64, runtime: &Runtime) -> Load {
        Load { requests: Admission::new(limit, runtime.clone()), accepted: Cell::new(0), served: Cell::new(0) }
    }
}
