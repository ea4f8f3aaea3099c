//! Reads of a file: they ask the head, and the body if that refuses.
//!
//! Cost: one more RPC for the first read of a large file's size or first chunk. Other chunks are read from the body at once.

use super::File;
use crate::object::anchor::Anchor;
use crate::object::handle::Object;
use crate::read::list::KeyList;
use crate::runtime::context::Context;
use crate::tx::view::View;
use daos_common::head::FIRST_DKEY;
use daos_common::reach::Reach;
use daos_common::{Der, Error, Result};
use daos_wire::place::Place;
use std::rc::Rc;

impl<'a> File<'a> {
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
        if self.salvages() && self.body_has_remains(context, view).await? {
            return read(self.body()).await;
        }
        // Before the place, so that a map which arrives in between counts as newer.
        let map_version = self.map_version();
        if self.assumed_place(view) != Place::Head {
            let outcome = read(self.body()).await;
            if !matches!(view, View::Newest) || !self.has_returned(context, map_version).await? {
                return outcome;
            }
        }
        match read(self.head()).await {
            Err(error) => self.note_place(view, Place::told_by(&error).ok_or(error)?, map_version),
            found => return found,
        }
        read(self.body()).await
    }

    /// Runs a check on both parts; its result for the one that has the file.
    ///
    /// # Errors
    /// Those of the check; as [`Object::query_key`].
    pub(crate) async fn check_parts<T>(
        self,
        context: &Rc<Context>,
        view: &View,
        check: impl AsyncFn(&Object) -> Result<T>,
    ) -> Result<T> {
        let head = check(self.head()).await?;
        let body = check(self.body()).await?;
        Ok(if self.locate(context, view).await?.place == Place::Head { head } else { body })
    }

    /// Asks which part has the file, for a request that can't be refused or repeated.
    ///
    /// # Errors
    /// As [`Object::query_key`].
    pub(crate) async fn find_part(self, context: &Rc<Context>, view: &View) -> Result<&'a Object> {
        Ok(self.part(self.locate(context, view).await?.place))
    }

    /// As [`Object::list_dkeys`]. Anchors are the body's, and the head stands for the group of the first chunk.
    pub(crate) async fn list_dkeys(
        self,
        context: &Rc<Context>,
        view: &View,
        anchor: &mut Anchor,
        limit: u32,
        room_bytes: u64,
    ) -> Result<KeyList> {
        let home = Reach::home(self.object.groups());
        let reaches_home = anchor.group == home || (anchor.group < home && !anchor.one_group);
        if anchor.eof || limit == 0 || !reaches_home {
            return Box::pin(self.body().list_dkeys(context, view, anchor, limit, room_bytes)).await;
        }
        let start = anchor.clone();
        let list = async |part: &Object| {
            let mut next = match part.oid.is_head() {
                true if start.group == home => Anchor { position: start.position.clone(), ..Anchor::default() },
                true => Anchor::default(),
                false => start.clone(),
            };
            let keys = Box::pin(part.list_dkeys(context, view, &mut next, limit, room_bytes)).await?;
            // A head has only the first chunk.
            *anchor = if part.oid.is_head() {
                Anchor { eof: matches!(keys, KeyList::Keys(_)), ..start.clone() }
            } else {
                next
            };
            Ok(keys)
        };
        self.read(context, view, list).await
    }
}

impl Object {
    /// Handles the error of a read of a chunk. While a file is in its head, later chunks are holes, even in groups that are lost.
    ///
    /// # Errors
    /// That error; those of the read; as [`Object::query_key`].
    pub(crate) async fn reread_lost<T: Default>(
        &self,
        context: &Rc<Context>,
        view: &View,
        dkey: &[u8],
        error: Error,
        read: impl AsyncFnOnce() -> Result<T>,
    ) -> Result<T> {
        let file = File::of(self).filter(|_| error.code() == Der::DATA_LOSS && dkey != FIRST_DKEY).ok_or(error)?;
        match file.locate(context, view).await?.place {
            Place::Head => Ok(T::default()),
            // It may have been promoted since, which makes the body sound.
            Place::Body | Place::Unrecorded => read().await,
        }
    }
}
