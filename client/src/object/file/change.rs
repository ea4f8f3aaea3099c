//! Updates and punches of a file: they follow [`Place::step`].

use super::{File, IN_BODY};
use crate::object::handle::Object;
use crate::runtime::context::Context;
use crate::tx::sets::Removal;
use crate::tx::transaction::Transaction;
use crate::tx::view::View;
use daos_common::head::{CELLS_AKEY, FIRST_DKEY, HEAD_BYTES, MOVED_DKEY};
use daos_common::reach::Reach;
use daos_common::{Der, Error, Iod, IodKind, Recx, Result, flags};
use daos_wire::place::{Fit, MAY_PROMOTE, Place, Step};
use daos_wire::refusal::Refusal;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

impl File<'_> {
    /// Runs a change of a dkey on the part that has the file, which is promoted first if need be. A punch has no descriptors.
    ///
    /// # Errors
    /// Those of the change and of a promotion.
    pub(crate) async fn change(
        self,
        context: &Rc<Context>,
        view: &View,
        dkey: &[u8],
        iods: &[Iod],
        flags: u64,
        change: impl AsyncFn(&Object, u64) -> Result<()>,
    ) -> Result<()> {
        let fit = fit_of(dkey, iods);
        if view.of_change()?.is_some_and(|transaction| transaction.removes(self.object.oid)) {
            // Whatever the place is until the commit, both parts are empty after the punch.
            self.add_empty_promotion(context, view).await?;
            return change(self.body(), flags).await;
        }
        if self.salvages() && fit == Fit::Head {
            // A head that is lost can't check the place.
            return change(self.find_part(context, &View::Newest).await?, flags).await;
        }
        match view.of_change()? {
            Some(transaction) => Box::pin(self.change_in(context, transaction, fit, flags, change)).await,
            None => self.change_now(context, fit, flags, change).await,
        }
    }

    async fn change_now(
        self,
        context: &Rc<Context>,
        mut fit: Fit,
        flags: u64,
        change: impl AsyncFn(&Object, u64) -> Result<()>,
    ) -> Result<()> {
        let map_version = self.map_version();
        let mut place = self.assumed_place(&View::Newest);
        // Each step leads towards the body.
        loop {
            match place.step(fit) {
                Step::WriteHead => match change(self.head(), in_head(flags) | MAY_PROMOTE).await {
                    Ok(()) => return Ok(()),
                    Err(error) if are_heads_full(&error, flags) => fit = Fit::OnlyBody,
                    Err(error) => {
                        place = Place::told_by(&error).ok_or(error)?;
                        self.note_place(&View::Newest, place, map_version);
                    }
                },
                Step::Promote => {
                    Box::pin(self.promote(context)).await?;
                    place = Place::Body;
                }
                Step::WriteBody => {
                    self.body().placed_by.fetch_max(map_version, Relaxed);
                    return change(self.body(), flags | IN_BODY).await;
                }
            }
        }
    }

    /// In a transaction the promotion waits for the commit, unless the change has conditions to read.
    async fn change_in(
        self,
        context: &Rc<Context>,
        transaction: &Arc<Transaction>,
        fit: Fit,
        flags: u64,
        change: impl AsyncFn(&Object, u64) -> Result<()>,
    ) -> Result<()> {
        let map_version = self.map_version();
        match self.assumed_place(&View::In(transaction.clone())).step(fit) {
            Step::WriteBody => {}
            Step::Promote if flags & flags::COND_ON_KEYS == 0 => {
                return change(self.body(), flags).await.map(|()| transaction.state().note_outgrown(self.object));
            }
            Step::Promote => Box::pin(self.promote(context)).await?,
            Step::WriteHead if transaction.writes_new_files() => {
                return change(self.head(), in_head(flags) | MAY_PROMOTE).await;
            }
            // The head would refuse only at the commit, and restart all of it.
            Step::WriteHead if self.locate(context, &View::Newest).await?.place != Place::Head => {}
            Step::WriteHead => match change(self.head(), in_head(flags)).await {
                // Its conditions are read at the transaction's epoch, which may be later.
                Err(error) if Place::told_by(&error).is_some() => {}
                outcome => return outcome,
            },
        }
        transaction.state().rely_on_map(map_version);
        change(self.body(), flags).await
    }

    /// Punches it outside any transaction. A file that may be written again keeps its marker, since others have cached its place.
    ///
    /// # Errors
    /// As [`Object::punch`].
    pub(crate) async fn punch(self, context: &Rc<Context>, flags: u64) -> Result<()> {
        let keeps_head = match self.head().punch(context, View::Newest, in_head(flags)).await {
            Err(error) if Place::told_by(&error).is_some() => !self.punch_is_final(),
            Err(error) if error.code() == Der::DATA_LOSS => false,
            outcome => return outcome,
        };
        // The body first: without the marker nothing would lead to it after a crash.
        self.body().punch(context, View::Newest, flags).await?;
        if keeps_head {
            return Ok(());
        }
        self.forget_place();
        self.head().punch(context, View::Newest, 0).await
    }

    /// As [`File::punch`], at the commit of a transaction.
    pub(crate) async fn punch_in(self, context: &Rc<Context>, transaction: &Arc<Transaction>) -> Result<()> {
        let view = &View::In(transaction.clone());
        let keeps_marker = !self.punch_is_final()
            && match self.locate(context, view).await {
                Err(error) if error.code() == Der::DATA_LOSS => false,
                located => located?.place != Place::Head,
            };
        let has_body = self.assumed_place(&View::Newest) != Place::Head || !self.object.knows_reach();
        let reach = has_body.then(|| self.body().known_reach());
        transaction.add_removal(self.object, Removal { file: self.object.oid, head: Some(self.head().oid), reach })?;
        if keeps_marker { self.add_marker(context, view).await } else { Ok(()) }
    }

    /// Makes sure that a body has its file under the newest pool map, before a change is sent by that. A rollback may have returned the
    /// file to its head. It is promoted again then, so the change stays one operation, which its targets recognise if they have had it.
    ///
    /// # Errors
    /// As [`File::promote`].
    pub(crate) async fn confirm_place(body: &Object, context: &Rc<Context>) -> Result<()> {
        let map_version = body.container.pool.map_version();
        let file = Object::open(&body.container, body.oid, body.mode())?;
        Box::pin(File::of(&file).expect("only a body has a place to confirm").promote(context)).await?;
        body.placed_by.fetch_max(map_version, Relaxed);
        Ok(())
    }
}

fn fit_of(dkey: &[u8], iods: &[Iod]) -> Fit {
    let is_inside = |recx: &Recx| recx.idx.saturating_add(recx.nr) <= HEAD_BYTES;
    let fits = |iod: &Iod| {
        iod.kind == IodKind::Array
            && iod.akey[..] == *CELLS_AKEY
            && (iod.size == 0 || iod.size == 1 && iod.recxs.iter().all(is_inside))
    };
    let dkey_fits = dkey == FIRST_DKEY || (iods.is_empty() && dkey != MOVED_DKEY);
    if dkey_fits && iods.iter().all(fits) { Fit::Head } else { Fit::OnlyBody }
}

/// A leader of release 0.3 passes on only the code of a participant's refusal.
fn are_heads_full(error: &Error, flags: u64) -> bool {
    Refusal::HeadsFull.matches(error) || (error.code() == Der::UPDATE_AGAIN && flags & flags::AT_END == 0)
}

/// The flags of a change for the head, which has no reach.
fn in_head(flags: u64) -> u64 {
    (flags & !Reach::Home.condition()) | flags::IN_HEAD
}
