//! Changes of a file that has a head (`daos_common::head`), and the move of its contents to the body.
//!
//! Cost of a move, once for each large file: a query and a transaction. If the head has data, also a fetch, and a write of that data.
//! After a loss or during a reintegration, also an RPC to the pool service; with a loss record, listings of all groups of the body.

use crate::object::handle::{OPEN_SALVAGE, Object};
use crate::read::head::{File, Whereabouts};
use crate::rpc::retry::Retry;
use crate::runtime::context::Context;
use crate::runtime::memory::UserMemory;
use crate::tx::sets::{Change, Write};
use crate::tx::transaction::Transaction;
use crate::tx::view::View;
use daos_common::ObjectId;
use daos_common::head::{CELLS_AKEY, FIRST_DKEY, HEAD_BYTES, MOVED_DKEY};
use daos_common::lost::FORGET_DKEY;
use daos_common::reach::Reach;
use daos_common::{Der, Iod, IodKind, Recx, Result, flags};
use daos_failpoints::fail_point;
use daos_failpoints::planted::{self, Bug};
use daos_wire::tx::Precondition;
use smallvec::smallvec;
use std::rc::Rc;
use std::sync::Arc;

/// Whether a head can take a change.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fit {
    Head,
    OnlyBody,
}

impl Fit {
    /// Of an update, or of a punch, which has no descriptors.
    pub(crate) fn of(dkey: &[u8], iods: &[Iod]) -> Fit {
        let is_inside = |recx: &Recx| recx.idx.saturating_add(recx.nr) <= HEAD_BYTES;
        let fits = |iod: &Iod| {
            iod.kind == IodKind::Array
                && iod.akey[..] == *CELLS_AKEY
                && (iod.size == 0 || iod.size == 1 && iod.recxs.iter().all(is_inside))
        };
        if (dkey == FIRST_DKEY || iods.is_empty() && dkey != MOVED_DKEY) && iods.iter().all(fits) {
            Fit::Head
        } else {
            Fit::OnlyBody
        }
    }
}

impl File<'_> {
    /// Runs a change with these flags on the part that has the file, which is moved first if need be. In a transaction the move waits
    /// for the commit, unless the change has conditions to read.
    ///
    /// # Errors
    /// Those of the change and of a move.
    pub(crate) async fn change(
        self,
        context: &Rc<Context>,
        view: &View,
        fit: Fit,
        flags: u64,
        change: impl AsyncFn(&Object, u64) -> Result<()>,
    ) -> Result<()> {
        let (transaction, version) = (view.of_change()?, || self.object.container.pool.map_version());
        if transaction.is_some_and(|it| it.removes(self.object.oid)) {
            self.mark_moved(context, view).await?;
            return change(self.body(), flags).await;
        }
        let began = version();
        if transaction.is_none() && self.is_known_moved() {
            let outcome = change(self.body(), flags).await;
            if version() == began || self.locate(context, &View::Newest).await? == Whereabouts::Body {
                return outcome;
            }
        }
        if fit == Fit::OnlyBody {
            match transaction {
                _ if self.is_moved_in(view) => {}
                Some(transaction) if flags & flags::COND_ON_KEYS == 0 => {
                    return change(self.body(), flags).await.map(|()| transaction.state().note_outgrown(self.object));
                }
                _ => Box::pin(self.move_to_body(context)).await?,
            }
        } else if self.salvages() || transaction.is_some() {
            if !self.is_moved_in(view) && self.locate(context, &View::Newest).await? != Whereabouts::Body {
                let outcome = change(self.head(), if self.salvages() { flags } else { in_head(flags) }).await;
                // Its conditions are read at the transaction's epoch, which may be later.
                if !outcome.as_ref().is_err_and(|error| error.code() == Der::TGT_RETRY) {
                    return outcome;
                }
            }
        } else {
            match change(self.head(), in_head(flags)).await {
                Err(error) if error.code() == Der::TGT_RETRY => self.note_moved(began),
                outcome => return outcome,
            }
        }
        change(self.body(), flags).await
    }

    /// Punches it outside any transaction.
    ///
    /// # Errors
    /// As [`Object::punch`].
    pub(crate) async fn punch(self, context: &Rc<Context>, flags: u64) -> Result<()> {
        match self.head().punch(context, View::Newest, in_head(flags)).await {
            Err(error) if matches!(error.code(), Der::TGT_RETRY | Der::DATA_LOSS) => {}
            outcome => return outcome,
        }
        self.body().punch(context, View::Newest, flags).await?;
        self.object.container.file_hints.note(self.object.oid, |hint| hint.moved_by = None);
        self.head().punch(context, View::Newest, 0).await
    }

    /// As [`Object::forget_losses`]. A head that has lost the record of its move gets it again.
    ///
    /// # Errors
    /// As [`Object::punch`].
    pub(crate) async fn forget_losses(self, context: &Rc<Context>, view: &View) -> Result<()> {
        let salvaging = Object::open(&self.object.container, self.object.oid, self.object.mode() | OPEN_SALVAGE)?;
        if let Some(file) = File::of(&salvaging)
            && file.locate(context, &View::Newest).await? == Whereabouts::Body
        {
            self.mark_moved(context, view).await?;
        }
        self.body().forget_losses(context, view).await?;
        self.head().forget_losses(context, view).await
    }

    async fn move_to_body(self, context: &Rc<Context>) -> Result<()> {
        let (transaction, retry) = (Transaction::open(&self.object.container, 0)?, Retry::new(context));
        let version = self.object.container.pool.map_version();
        loop {
            let found = self.locate(context, &View::Newest).await?;
            if found == Whereabouts::Body {
                return Ok(());
            }
            let outcome = match self.add_move(context, &transaction, found).await {
                Ok(_data) => transaction.commit_as_it_is(context).await,
                Err(error) => Err(error),
            };
            match outcome {
                Err(error) if error.code() == Der::TX_RESTART && retry.remaining().is_zero() => {
                    return Err(Der::TIMEDOUT
                        .err(format!("object {} can't be moved out of its head: {error}", self.object.oid)));
                }
                Err(error) if error.code() == Der::TX_RESTART => transaction.restart(context).await?,
                Err(error) if error.code() != Der::TGT_RETRY => return Err(error),
                _ => break,
            }
        }
        self.note_moved(version);
        Ok(())
    }

    /// Has a transaction's writes go to the body, after the move. One that has an epoch does the move itself: a separate one would restart it.
    async fn move_for(self, context: &Rc<Context>, transaction: &Arc<Transaction>) -> Result<Vec<u8>> {
        let oid = self.object.oid;
        if transaction.removes(oid) {
            return self.move_to_body(context).await.map(|()| Vec::new());
        }
        let is_of_contents = |write: &Write| {
            write.oid == oid
                || write.oid.file() == oid
                    && dkey_of(&write.change).is_some_and(|dkey| dkey != MOVED_DKEY && dkey != FORGET_DKEY)
        };
        let (writes, mut data) = (transaction.state().take_writes(is_of_contents), Vec::new());
        if !transaction.state().has_epoch() {
            self.move_to_body(context).await?;
        } else {
            match self.locate(context, &View::Newest).await? {
                Whereabouts::Body => {}
                Whereabouts::NeverWritten => data = self.add_move(context, transaction, Whereabouts::Head).await?,
                found => data = self.add_move(context, transaction, found).await?,
            }
        }
        for Write { oid, mut route, mut change } in writes {
            if let Some(dkey) = dkey_of(&change).filter(|_| oid.is_head()) {
                route = self.body().route(dkey)?;
            }
            let (Change::Update { flags, .. } | Change::Punch { flags, .. }) = &mut change;
            *flags &= !flags::IN_HEAD;
            transaction.add(self.body(), route, change)?;
        }
        Ok(data)
    }

    /// Adds the move to a transaction, and gives its data, which has to live until the commit. The head is written first, so that its target
    /// leads and sees who is in the way.
    async fn add_move(
        self,
        context: &Rc<Context>,
        transaction: &Arc<Transaction>,
        found: Whereabouts,
    ) -> Result<Vec<u8>> {
        // Probe first: any write to the head between its read and the commit restarts the transaction.
        let body_counts_as_lost =
            found == Whereabouts::HeadAfterLoss && Box::pin(self.has_lost_empty_body(context)).await?;
        let view = &View::In(transaction.clone());
        self.mark_moved(context, view).await?;
        if found == Whereabouts::NeverWritten {
            self.head().presume(transaction, FIRST_DKEY[..].into(), Precondition::Absent)?;
            return Ok(Vec::new());
        }
        let cells = |recxs| smallvec![Iod { akey: CELLS_AKEY.into(), kind: IodKind::Array, size: 1, recxs, flags: 0 }];
        let mut data = vec![0; HEAD_BYTES as usize];
        let (all, whole) = ([UserMemory::of_buffer(&mut data)], cells(vec![Recx { idx: 0, nr: HEAD_BYTES }]));
        let read_in = if planted::is(Bug::MoveNotValidated) { &View::Newest } else { view };
        let present = self
            .head()
            .fetch(context, read_in, 0, FIRST_DKEY[..].into(), whole, &all)
            .await?
            .pop()
            .unwrap_or_default()
            .present;
        fail_point!(HeadRead);
        // Atomic with the move. Done separately, it could hide the loss of data that another client has moved to the body.
        if body_counts_as_lost {
            Box::pin(self.body().forget_losses(context, view)).await?;
        }
        // It gives an empty file its time, and spares the read of the rest of the stripe.
        self.body().punch_dkey(context, view, 0, FIRST_DKEY.into()).await?;
        if !present.is_empty() {
            let mut memory = UserMemory::default();
            present.iter().for_each(|recx| memory.extend(&all[0].slice(recx.idx, recx.nr)));
            self.body().update(context, view, 0, FIRST_DKEY[..].into(), cells(present), &[memory]).await?;
        }
        Ok(data)
    }

    /// Whether the body of a file that is in a sound head counts as lost. Not if an outdated replica has contents from before a punch of
    /// the file, which must stay unreadable.
    async fn has_lost_empty_body(self, context: &Rc<Context>) -> Result<bool> {
        let Object { container, oid, .. } = self.object;
        // A salvage handle reads damaged heads without an error, so it can't tell that the body was empty.
        if self.salvages() || container.losses(context).await?.epochs.is_empty() {
            return Ok(false);
        }
        match self.body().is_empty(context, &View::Newest).await {
            Err(error) if error.code() == Der::DATA_LOSS => {}
            sound => return sound.map(|_| false),
        }
        let salvaging = Object::open(container, *oid, self.object.mode() | OPEN_SALVAGE)?;
        let file = File::of(&salvaging).expect("the ID decides whether there is a head");
        file.body().is_empty(context, &View::Newest).await
    }

    async fn mark_moved(self, context: &Rc<Context>, view: &View) -> Result<()> {
        let iods = smallvec![Iod { akey: b"m".into(), kind: IodKind::Single, size: 1, recxs: Vec::new(), flags: 0 }];
        let (flags, memory) = (self.object.update_conditions() | flags::WITH_PUNCH, [UserMemory::of_bytes(&[1])]);
        Box::pin(self.head().update(context, view, flags, MOVED_DKEY[..].into(), iods, &memory)).await?;
        // Readers and writers of the head meet its lock.
        Box::pin(self.head().punch_dkey(context, view, 0, FIRST_DKEY.into())).await
    }
}

impl Transaction {
    /// Commits it.
    ///
    /// # Errors
    /// `ALREADY`: it is committed; `INPROGRESS`: its commit is under way; `NO_PERM`: it was aborted, or failed and was
    /// not restarted; `TX_RESTART`: something that it read has changed, restart it; `TIMEDOUT`,
    /// `UNREACH`: whether it took effect is not known; `NOSPACE`; `NO_HDL`: the container was closed. It ends
    /// with any of them but `ALREADY`, `INPROGRESS`, `NO_PERM` and `TX_RESTART`.
    pub async fn commit(self: &Arc<Self>, context: &Rc<Context>) -> Result<()> {
        let (outgrown, mut moved_data) = (self.state().take_outgrown(), Vec::new());
        for (file, mode) in outgrown {
            let moved = Box::pin(self.move_file(context, file, mode)).await;
            moved_data.push(moved.inspect_err(|error| self.state().end_commit(&Err(error.clone()), Vec::new()))?);
        }
        self.commit_as_it_is(context).await
    }

    async fn move_file(self: &Arc<Self>, context: &Rc<Context>, file: ObjectId, mode: u32) -> Result<Vec<u8>> {
        let container = self.container.upgrade().ok_or_else(|| Der::NO_HDL.err("the container was closed"))?;
        let object = Object::open(&container, file, mode)?;
        match File::of(&object).expect("it had a head before").move_for(context, self).await {
            Err(error) if error.code() == Der::TGT_RETRY => Err(Der::TX_RESTART.err(error.message())),
            outcome => outcome,
        }
    }
}

fn dkey_of(change: &Change) -> Option<&[u8]> {
    match change {
        Change::Update { dkey, .. } => Some(dkey),
        Change::Punch { dkeys, .. } => dkeys.first().map(Vec::as_slice),
    }
}

/// The flags of a change for the head, which has no reach.
fn in_head(flags: u64) -> u64 {
    (flags & !Reach::Home.condition()) | flags::IN_HEAD
}
