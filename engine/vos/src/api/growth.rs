//! Growth of a store that isn't in use. After a crash at any point it has its old sizes or the new ones.

use super::pool::VosPool;
use crate::media::arena::Arena;
use crate::types::{Durability, Provisioning, TierBytes};
use daos_common::Result;
use std::path::Path;
use std::rc::Rc;

impl VosPool {
    /// The sizes that the store has after growing to at least these; `None` if it needn't grow.
    ///
    /// # Errors
    /// `INVAL`: too large.
    pub fn grown_sizes(&self, wanted: TierBytes) -> Result<Option<TierBytes>> {
        let grown = self.inner.state.borrow().arena.layout().grown(wanted)?;
        Ok(grown.map(|layout| TierBytes { arena: layout.arena_bytes, blob: layout.blob_bytes }))
    }

    /// The bytes of the arena that have blocks. Growth gives a thin store all of them.
    pub fn backed_bytes(&self) -> u64 {
        self.inner.state.borrow().arena.backed_bytes()
    }

    /// Grows the closed store in a file. It blocks.
    ///
    /// # Errors
    /// `NOSPACE`; `INVAL`; as [`VosPool::open`].
    pub fn grow_file(path: &Path, durability: Durability, provisioning: Provisioning, wanted: TierBytes) -> Result<()> {
        let (arena, _) = Arena::open(path, durability)?;
        let Some(grown) = arena.layout().grown(wanted)? else { return Ok(()) };
        arena.extend_file(&grown, provisioning)?;
        let (mut arena, _) = Arena::open(path, durability)?;
        arena.stage_growth(&grown)?;
        arena.commit_growth(grown)
    }

    /// Grows a store that has just been recovered into memory of the [new size](VosPool::grown_sizes), and has no other handle.
    /// `checkpoint` makes its changed pages durable: no record of the WAL has them.
    ///
    /// # Errors
    /// `NOSPACE`; `DF_INVAL`; those of `checkpoint`.
    pub async fn grow_recovered(
        self,
        wanted: TierBytes,
        checkpoint: impl AsyncFn(&VosPool) -> Result<()>,
    ) -> Result<VosPool> {
        let grown = self.inner.state.borrow().arena.layout().grown(wanted)?;
        let Some(grown) = grown else { return Ok(self) };
        self.inner.state.borrow_mut().arena.stage_growth(&grown)?;
        checkpoint(&self).await?;
        self.inner.state.borrow_mut().arena.commit_growth(grown)?;
        checkpoint(&self).await?;
        let state = Rc::into_inner(self.inner).expect("a store that grows is not in use").state.into_inner();
        VosPool::over(state.arena, state.seq)
    }
}
