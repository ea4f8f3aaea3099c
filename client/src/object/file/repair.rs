//! Repair of files whose head is lost, and of split ones.
//!
//! A file is *split* if it is in its head while its body has contents too. Release 0.3 wrote to the wrong part after a loss or a rollback,
//! and an outdated replica of a head may be from before the promotion. Ordinary handles read the head, and salvage handles the body.

use super::File;
use crate::object::handle::{OPEN_SALVAGE, Object};
use crate::runtime::context::Context;
use crate::tx::view::View;
use daos_common::{Der, Result, flags};
use daos_wire::place::Place;
use std::rc::Rc;

impl File<'_> {
    /// As [`Object::forget_losses`]. A head that has lost its marker gets it again.
    ///
    /// # Errors
    /// As [`Object::punch`].
    pub(crate) async fn forget_losses(self, context: &Rc<Context>, view: &View) -> Result<()> {
        match self.locate(context, &View::Newest).await {
            Err(error) if error.code() == Der::DATA_LOSS => {
                let salvaging =
                    Object::open(&self.object.container, self.object.oid, self.object.mode() | OPEN_SALVAGE)?;
                let file = File::of(&salvaging).expect("the ID decides whether there is a head");
                if file.locate(context, &View::Newest).await?.place != Place::Head {
                    self.add_empty_promotion(context, view).await?;
                }
            }
            Err(error) => return Err(error),
            // A sound head keeps its contents and its time, whatever the body has.
            Ok(found) if found.place == Place::Head => return self.body().forget_losses(context, view).await,
            Ok(_) => self.add_marker(context, view).await?,
        }
        self.body().forget_losses(context, view).await?;
        // After the marker: this gives the head a record, which alone would stand for an empty file.
        self.head().forget_losses(context, view).await
    }
}

impl Object {
    /// Whether it is a split file. It takes an RPC to the head, and for a small file one to each group within reach.
    ///
    /// # Errors
    /// As [`Object::query_key`].
    pub async fn is_split(&self, context: &Rc<Context>) -> Result<bool> {
        let Some(file) = File::of(self) else { return Ok(false) };
        Ok(file.locate(context, &View::Newest).await?.place == Place::Head && file.probe_body(context).await?.has_data)
    }

    /// Replaces the contents in the body of a split file with those of its head. Any other object stays as it is.
    ///
    /// # Errors
    /// `NO_PERM`: others may be writing it; as [`Object::update`].
    pub async fn mend_split(&self, context: &Rc<Context>) -> Result<()> {
        if self.container.flags & flags::OPEN_EX == 0 {
            return Err(Der::NO_PERM
                .err(format!("object {}: others may be writing it; open its container exclusively", self.oid)));
        }
        let Some(file) = File::of(self) else { return Ok(()) };
        if !self.is_split(context).await? {
            return Ok(());
        }
        file.punch_remains(context).await?;
        // The body keeps its records, which the removal of a file in its head would leave behind.
        file.promote(context).await
    }
}
