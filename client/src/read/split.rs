//! Fetches that take several RPCs, all at one epoch.

use crate::object::handle::Object;
use crate::object::split::{Akeys, Fetched, Piece, REQUEST};
use crate::runtime::context::Context;
use crate::tx::transaction::RESTARTS_MAX;
use crate::tx::view::View;
use daos_common::{Der, Result};
use std::rc::Rc;

impl Object {
    /// Reads what is larger than a request.
    ///
    /// # Errors
    /// As [`Object::fetch`].
    pub(crate) async fn fetch_split(
        &self,
        context: &Rc<Context>,
        view: &View,
        flags: u64,
        dkey: &[u8],
        akeys: &Akeys,
    ) -> Result<Vec<Fetched>> {
        let pieces = REQUEST.cut(akeys);
        for _ in 0..RESTARTS_MAX {
            match self.fetch_pieces(context, view.clone(), flags, dkey, &pieces).await {
                // The epoch of the first piece was merged with later ones before the last was read.
                Err(error) if error.code() == Der::TX_RESTART && matches!(view, View::Newest) => {}
                outcome => return outcome,
            }
        }
        Err(Der::TIMEDOUT.err(format!("object {}: no epoch is kept for as long as this fetch takes", self.oid())))
    }

    async fn fetch_pieces(
        &self,
        context: &Rc<Context>,
        mut view: View,
        flags: u64,
        dkey: &[u8],
        pieces: &[Piece],
    ) -> Result<Vec<Fetched>> {
        let mut all = Vec::new();
        for piece in pieces {
            let (found, epoch) = self.send_fetch(context, &view, flags, dkey, &piece.akeys).await?;
            if matches!(view, View::Newest) {
                view = View::At(epoch);
            }
            piece.join(found, &mut all);
        }
        Ok(all)
    }
}
