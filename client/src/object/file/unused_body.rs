//! The body of a file that is still in its head. It is empty and sound, unless the container has had a loss.

use super::File;
use crate::object::anchor::Anchor;
use crate::object::handle::Object;
use crate::read::list::KeyList;
use crate::read::query::{GET_DKEY, GET_MAX, GET_RECX};
use crate::runtime::context::Context;
use crate::tx::view::View;
use daos_common::head::CELLS_AKEY;
use daos_common::{Der, Error, ObjectId, Result};
use std::rc::Rc;

/// Chunks that are listed and punched at once.
const BATCH: u32 = 256;

/// What is wrong with such a body.
#[derive(Default)]
pub(super) struct UnusedBody {
    /// It has a place in a group that is on record as lost.
    pub(super) counts_as_lost: bool,
    /// The file is split.
    pub(super) has_data: bool,
}

impl File<'_> {
    /// Asks all groups within reach. It waits for frozen ones, whose loss is yet to be recorded.
    ///
    /// # Errors
    /// As [`Object::query_key`].
    pub(super) async fn probe_body(self, context: &Rc<Context>) -> Result<UnusedBody> {
        let has_data = async |body: &Object| -> Result<_> {
            let last = GET_MAX | GET_DKEY | GET_RECX;
            let end = Box::pin(body.query_key(context, View::Newest, last, Vec::new(), CELLS_AKEY.to_vec())).await?;
            Ok(end.recx.is_some())
        };
        Ok(match has_data(self.body()).await {
            Err(error) if error.code() == Der::DATA_LOSS => {
                UnusedBody { counts_as_lost: true, has_data: has_data(&*self.remains()?).await? }
            }
            sound => UnusedBody { counts_as_lost: false, has_data: sound? },
        })
    }

    /// Punches each chunk. After a punch of the whole body, libdfs would take the file for removed.
    ///
    /// # Errors
    /// As [`Object::punch_dkeys`].
    pub(super) async fn punch_remains(self, context: &Rc<Context>) -> Result<()> {
        let body = self.remains()?;
        let mut anchor = Anchor::default();
        while !anchor.eof {
            let listed = body.list_dkeys(context, View::Newest, &mut anchor, BATCH, u64::from(BATCH) * 8).await?;
            let KeyList::Keys(chunks) = listed else { return Err(body.malformed()) };
            if !chunks.is_empty() {
                body.punch_dkeys(context, View::Newest, 0, chunks.iter().map(<[u8]>::to_vec).collect()).await?;
            }
        }
        Ok(())
    }
}

/// The refusal of what would reveal or drop the hidden writes of a split file.
pub(super) fn has_hidden_writes(file: ObjectId) -> Error {
    Der::MISMATCH.err(format!("object {file}: it has hidden writes; `daos filesystem check --flags relink` saves them"))
}
