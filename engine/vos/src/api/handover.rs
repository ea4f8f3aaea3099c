//! Handing stores and their memory between threads, so that opening and unmapping needn't block the thread that serves.

use super::pool::VosPool;
use crate::media::arena::map::Map;
use crate::types::Durability;
use daos_common::Result;
use std::path::Path;
use std::rc::Rc;

/// A store that is open, and has not been used yet.
pub struct OpenedPool(VosPool);

// SAFETY: a store is bound to a thread only by its `Rc`s and cells. `VosPool::open` makes all of them and keeps none, and this type gives
// no access to them, so they move together.
unsafe impl Send for OpenedPool {}

impl OpenedPool {
    /// Opens a store for another thread.
    ///
    /// # Errors
    /// As [`VosPool::open`].
    pub fn open(path: &Path, durability: Durability) -> Result<OpenedPool> {
        VosPool::open(path, durability).map(OpenedPool)
    }

    /// The store, for this thread.
    pub fn into_pool(self) -> VosPool {
        self.0
    }
}

/// Keeps a store's arena mapped, and its file locked, when the store is dropped.
pub struct Mapping(Rc<Map>);

impl Mapping {
    /// Whether the store, or a request on it, still exists.
    pub fn is_in_use(&self) -> bool {
        Rc::strong_count(&self.0) > 1
    }

    /// A value that unmaps the arena where it is dropped, unless that is in use.
    pub fn detach(self) -> impl Send + 'static {
        Rc::into_inner(self.0)
    }
}

impl VosPool {
    /// Its mapping.
    pub fn mapping(&self) -> Mapping {
        Mapping(self.inner.state.borrow().arena.shared_map())
    }
}
