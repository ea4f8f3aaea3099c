//! Reads of a file that has a head (`daos_common::head`): they ask the head, and the body if that has moved.
//!
//! Cost: one more RPC for the first read of a large file's size or first chunk. Other chunks are read from the body at once.

use crate::object::handle::{Headed, OPEN_NEVER_PUNCHED, OPEN_SALVAGE, Object};
use crate::runtime::context::Context;
use crate::runtime::fork::get_or_init;
use crate::tx::view::View;
use daos_common::head::{CELLS_AKEY, FIRST_DKEY};
use daos_common::reach::Reach;
use daos_common::{Der, Epoch, Result};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

/// An open object that has a head.
#[derive(Clone, Copy)]
pub(crate) struct File<'a> {
    pub(crate) object: &'a Object,
    parts: &'a Headed,
}

/// Where a file is.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Whereabouts {
    NeverWritten,
    Head,
    /// In its head, and it may be older than a loss: groups of its body may count as lost, although they held nothing.
    HeadAfterLoss,
    Body,
}

impl<'a> File<'a> {
    /// The object, if it has a head.
    #[inline]
    pub(crate) fn of(object: &'a Object) -> Option<File<'a>> {
        object.headed.as_deref().map(|parts| File { object, parts })
    }

    /// As [`File::of`], but only for the dkey that a head can hold.
    #[inline]
    pub(crate) fn for_dkey(object: &'a Object, dkey: &[u8]) -> Option<File<'a>> {
        File::of(object).filter(|_| dkey == FIRST_DKEY)
    }

    pub(crate) fn head(self) -> &'a Arc<Object> {
        &self.parts.head
    }

    /// The object without its head.
    pub(crate) fn body(self) -> &'a Arc<Object> {
        let Object { container, oid, .. } = self.object;
        get_or_init(&self.parts.body, || {
            Object::at(container, *oid, self.object.mode(), self.object.current_layout().into_owned())
        })
    }

    /// Whether it is known to be in the body now. Only libdfs can know: others may punch a file, and write it again.
    pub(crate) fn is_known_moved(self) -> bool {
        let Object { container, oid, .. } = self.object;
        let version = container.pool.map_version();
        if self.object.mode() & OPEN_NEVER_PUNCHED == 0 {
            return false;
        }
        if self.parts.moved_by.load(Relaxed) != version && container.file_hints.get(*oid).moved_by == Some(version) {
            // The hint may be evicted, but the answer stays for as long as the pool map.
            self.parts.moved_by.store(version, Relaxed);
        }
        self.parts.moved_by.load(Relaxed) == version
    }

    /// Notes the answer to a request that was begun under a version of the pool map.
    pub(crate) fn note_moved(self, version: u32) {
        if !self.salvages() {
            self.parts.moved_by.store(version, Relaxed);
            self.object.container.file_hints.note(self.object.oid, |hint| hint.moved_by = Some(version));
        }
    }

    pub(crate) fn salvages(self) -> bool {
        self.object.mode() & OPEN_SALVAGE != 0
    }

    /// Whether it is known to be in the body in a view.
    pub(crate) fn is_moved_in(self, view: &View) -> bool {
        match view {
            View::Newest => self.is_known_moved(),
            _ => epoch_of(view) == Some(self.parts.moved_at.load(Relaxed)),
        }
    }

    /// As [`File::note_moved`], of a read in a view.
    pub(crate) fn note_moved_in(self, view: &View, version: u32) {
        match view {
            View::Newest => self.note_moved(version),
            _ => self.parts.moved_at.store(epoch_of(view).unwrap_or(0), Relaxed),
        }
    }

    /// Runs a read on the part that has the file.
    ///
    /// # Errors
    /// Those of the read.
    pub(crate) async fn read<T>(
        self,
        context: &Rc<Context>,
        view: &View,
        mut read: impl AsyncFnMut(&Object) -> Result<T>,
    ) -> Result<T> {
        let version = || self.object.container.pool.map_version();
        if self.salvages() && self.has_body(context, view).await? {
            return read(self.body()).await;
        }
        let began = version();
        if self.is_moved_in(view) {
            let outcome = read(self.body()).await;
            if version() == began
                || !matches!(view, View::Newest)
                || self.locate(context, view).await? == Whereabouts::Body
            {
                return outcome;
            }
        }
        match read(self.head()).await {
            Err(error) if error.code() == Der::TGT_RETRY => self.note_moved_in(view, began),
            outcome => return outcome,
        }
        read(self.body()).await
    }

    /// Asks where it is.
    ///
    /// # Errors
    /// As [`Object::query_key`].
    pub(crate) async fn locate(self, context: &Rc<Context>, view: &View) -> Result<Whereabouts> {
        if self.salvages() && self.has_body(context, view).await? {
            return Ok(Whereabouts::Body);
        }
        let version = self.object.container.pool.map_version();
        match Box::pin(self.head().query_key(context, view, 0, Vec::new(), CELLS_AKEY.to_vec())).await {
            Err(error) if error.code() == Der::TGT_RETRY => {
                self.note_moved_in(view, version);
                Ok(Whereabouts::Body)
            }
            Err(error) => Err(error),
            Ok(found) if found.max_epoch == 0 => Ok(Whereabouts::NeverWritten),
            // Nothing registers at a head. It has this reach only after a loss, or during a reintegration.
            Ok(found) if found.reach == Some(Reach::All) => Ok(Whereabouts::HeadAfterLoss),
            Ok(_) => Ok(Whereabouts::Head),
        }
    }

    /// Handles `DATA_LOSS` from a chunk after the first: while the file is in its head, that chunk is a hole.
    ///
    /// # Errors
    /// As [`File::locate`]; those of the read.
    pub(crate) async fn reread_lost<T: Default>(
        self,
        context: &Rc<Context>,
        view: &View,
        read: impl AsyncFnOnce() -> Result<T>,
    ) -> Result<T> {
        match self.locate(context, view).await? {
            // It may have moved since, which makes the body sound.
            Whereabouts::Body => read().await,
            _ => Ok(T::default()),
        }
    }

    /// What is left of a lost head may be from before its move.
    async fn has_body(self, context: &Rc<Context>, view: &View) -> Result<bool> {
        Ok(!Box::pin(self.body().is_empty(context, view)).await?)
    }
}

fn epoch_of(view: &View) -> Option<Epoch> {
    match view {
        View::Newest | View::At(Epoch::MAX) => None,
        View::At(epoch) => Some(*epoch),
        View::In(transaction) => transaction.epoch().ok(),
    }
}
