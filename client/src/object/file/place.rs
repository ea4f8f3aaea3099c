//! Asks a head for the place of its file, and caches the answer.

use super::File;
use crate::container::file_hints::ToldPlace;
use crate::object::handle::{OPEN_SALVAGE, Object};
use crate::runtime::context::Context;
use crate::tx::view::View;
use daos_common::head::CELLS_AKEY;
use daos_common::reach::Reach;
use daos_common::{Epoch, Result};
use daos_wire::place::Place;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

/// What a head has answered.
#[derive(Clone, Copy, Default)]
pub(super) struct Located {
    pub(super) place: Place,
    /// The last change of a file that is in its head; 0 if there was none.
    pub(super) written: Epoch,
    /// That change was its removal.
    pub(super) is_removed: bool,
    /// It is in its head, and may be older than a loss: groups of its body may count as lost, although they held nothing.
    pub(super) predates_loss: bool,
}

impl<'a> File<'a> {
    pub(super) fn part(self, place: Place) -> &'a Object {
        if place == Place::Head { self.head() } else { self.body() }
    }

    /// The place that is known for a view; else [`Place::Head`], which the head checks.
    pub(super) fn assumed_place(self, view: &View) -> Place {
        if !matches!(view, View::Newest) {
            let is_known = epoch_of(view) == Some(self.parts.in_body_at.load(Relaxed));
            return if is_known { Place::Body } else { Place::Head };
        }
        // Other handles may write a file again that was removed.
        if !self.punch_is_final() {
            return Place::Head;
        }
        let map_version = self.map_version();
        let mut told = unpack(self.parts.told.load(Relaxed));
        if told != (ToldPlace { map_version, place: Place::Body }) {
            told = told.max(self.object.container.file_hints.get(self.object.oid).place);
            self.parts.told.fetch_max(pack(told), Relaxed);
        }
        if told.map_version == map_version { told.place } else { Place::Head }
    }

    /// Notes the answer to a request that was begun under a version of the pool map.
    pub(super) fn note_place(self, view: &View, place: Place, map_version: u32) {
        assert_ne!(place, Place::Head, "a file may leave its head at any time, so that place isn't cached");
        match view {
            View::Newest if self.salvages() => {}
            View::Newest => {
                let told = ToldPlace { map_version, place };
                self.parts.told.fetch_max(pack(told), Relaxed);
                self.object.container.file_hints.note_place(self.object.oid, told);
            }
            _ => self.parts.in_body_at.store(epoch_of(view).unwrap_or(0), Relaxed),
        }
    }

    /// Drops what is cached, before the marker is removed.
    pub(super) fn forget_place(self) {
        self.parts.told.store(0, Relaxed);
        self.object.container.file_hints.note(self.object.oid, |hint| hint.place = ToldPlace::default());
    }

    /// Asks the head.
    ///
    /// # Errors
    /// As [`Object::query_key`].
    pub(super) async fn locate(self, context: &Rc<Context>, view: &View) -> Result<Located> {
        // What is left of a lost head may be from before the promotion.
        if self.salvages() && self.body_has_remains(context, view).await? {
            return Ok(Located { place: Place::Body, ..Located::default() });
        }
        let map_version = self.map_version();
        match Box::pin(self.head().query_key(context, view, 0, Vec::new(), CELLS_AKEY.to_vec())).await {
            Ok(found) => Ok(Located {
                place: Place::Head,
                written: found.max_epoch,
                is_removed: found.punched_at != 0 && found.punched_at >= found.max_epoch,
                predates_loss: found.reach == Some(Reach::All),
            }),
            Err(error) => {
                let place = Place::told_by(&error).ok_or(error)?;
                self.note_place(view, place, map_version);
                Ok(Located { place, ..Located::default() })
            }
        }
    }

    /// Whether a rollback has returned the file to its head since it was in its body under this version of the pool map.
    pub(super) async fn has_returned(self, context: &Rc<Context>, map_version: u32) -> Result<bool> {
        Ok(self.map_version() != map_version && self.locate(context, &View::Newest).await?.place == Place::Head)
    }

    /// Whether any group of the body has a dkey, even a group that has lost data.
    pub(super) async fn body_has_remains(self, context: &Rc<Context>, view: &View) -> Result<bool> {
        let remains = self.remains()?;
        Ok(!Box::pin(remains.is_empty(context, view)).await?)
    }

    /// The body, opened to read what is left of it.
    pub(super) fn remains(self) -> Result<Arc<Object>> {
        let Object { container, oid, .. } = self.object;
        Ok(Object::at(container, *oid, self.object.mode() | OPEN_SALVAGE, self.body().layout()?))
    }
}

impl Object {
    /// The object that is believed to store it in a view: itself, or one of its parts. That refuses reads if the belief is wrong.
    pub(crate) fn assumed_part(&self, view: &View) -> &Object {
        File::of(self).map_or(self, |file| file.part(file.assumed_place(view)))
    }

    /// Notes such a refusal, which has come as a summary.
    pub(crate) fn note_promoted(&self, view: &View, map_version: u32) {
        if let Some(file) = File::of(self) {
            file.note_place(view, Place::Body, map_version);
        }
    }

    /// Whether it is believed to have no chunk but the first.
    pub(crate) fn is_assumed_small(&self) -> bool {
        File::of(self).is_some_and(|file| file.assumed_place(&View::Newest) == Place::Head)
    }
}

/// It keeps the order.
fn pack(told: ToldPlace) -> u64 {
    u64::from(told.map_version) << u8::BITS | told.place as u64
}

fn unpack(word: u64) -> ToldPlace {
    let place = [Place::Head, Place::Unrecorded, Place::Body][usize::from(word as u8)];
    ToldPlace { map_version: (word >> u8::BITS) as u32, place }
}

fn epoch_of(view: &View) -> Option<Epoch> {
    match view {
        View::Newest | View::At(Epoch::MAX) => None,
        View::At(epoch) => Some(*epoch),
        View::In(transaction) => transaction.epoch().ok(),
    }
}
