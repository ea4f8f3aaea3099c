//! Fetches that take several RPCs, all at one epoch.

use crate::object::handle::Object;
use crate::object::split::{Akeys, Fetched, Piece, REQUEST};
use crate::runtime::context::Context;
use crate::tx::transaction::RESTARTS_MAX;
use crate::tx::view::View;
use daos_common::{Der, Result};
use std::rc::Rc;

/// A fetch that is larger than one request.
pub(crate) struct SplitFetch<'a> {
    pub(crate) object: &'a Object,
    pub(crate) context: &'a Rc<Context>,
    pub(crate) flags: u64,
    pub(crate) dkey: &'a [u8],
    pub(crate) akeys: &'a Akeys,
}

impl SplitFetch<'_> {
    /// Reads it piece by piece, and starts over if the epoch of the first piece is aggregated meanwhile.
    ///
    /// # Errors
    /// As [`Object::fetch`].
    pub(crate) async fn run(&self, view: &View) -> Result<Vec<Fetched>> {
        let SplitFetch { object, akeys, .. } = *self;
        let pieces = REQUEST.cut(akeys);
        for _ in 0..RESTARTS_MAX {
            match self.fetch_pieces(view.clone(), &pieces).await {
                // The epoch of the first piece was merged with later ones before the last was read.
                Err(error) if error.code() == Der::TX_RESTART && matches!(view, View::Newest) => {}
                outcome => return outcome,
            }
        }
        Err(Der::TIMEDOUT.err(format!("object {}: no epoch is kept for as long as this fetch takes", object.oid())))
    }

    async fn fetch_pieces(&self, mut view: View, pieces: &[Piece]) -> Result<Vec<Fetched>> {
        let SplitFetch { object, context, flags, dkey, .. } = *self;
        let mut all = Vec::new();
        for piece in pieces {
            let (found, epoch) = object.send_fetch(context, &view, flags, dkey, &piece.akeys).await?;
            if matches!(view, View::Newest) {
                view = View::At(epoch);
            }
            piece.join(found, &mut all);
        }
        Ok(all)
    }
}
