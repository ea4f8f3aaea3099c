//! Promotion: one transaction copies a file's contents from its head to its body, and writes the marker.
//!
//! Cost, once for each large file: a query and a transaction. If the head has data, also a fetch, and a write of that data. For a file
//! that predates a loss, also a query of all groups of the body.

use super::File;
use super::place::Located;
use super::unused_body::{UnusedBody, has_hidden_writes};
use crate::object::handle::Object;
use crate::rpc::retry::Retry;
use crate::runtime::context::Context;
use crate::runtime::memory::UserMemory;
use crate::tx::sets::{Change, Write};
use crate::tx::transaction::Transaction;
use crate::tx::view::View;
use crate::write::punched::Punched;
use daos_common::head::{CELLS_AKEY, FIRST_DKEY, HEAD_BYTES, MOVED_DKEY};
use daos_common::lost::FORGET_DKEY;
use daos_common::{Der, Iod, IodKind, ObjectId, Recx, Result, flags};
use daos_failpoints::fail_point;
use daos_wire::place::Place;
use daos_wire::refusal::Refusal;
use daos_wire::tx::Precondition;
use smallvec::smallvec;
use std::rc::Rc;
use std::sync::Arc;

impl File<'_> {
    /// Makes the place [`Place::Body`]. Operations of this handle and context share one transaction.
    ///
    /// # Errors
    /// `TIMEDOUT`: other writers keep restarting it; as [`Transaction::commit`].
    pub(super) async fn promote(self, context: &Rc<Context>) -> Result<()> {
        let handle = std::ptr::from_ref(self.parts).addr();
        context.promotions.run(handle, self.promote_alone(context)).await
    }

    async fn promote_alone(self, context: &Rc<Context>) -> Result<()> {
        let retry = Retry::new(context);
        let map_version = self.map_version();
        let transaction = Transaction::open(&self.object.container, 0)?;
        loop {
            let found = self.locate(context, &View::Newest).await?;
            let added = match found.place {
                Place::Body => return Ok(()),
                Place::Head if found.written != 0 => self.add_copy(context, &transaction, found).await,
                Place::Head | Place::Unrecorded => {
                    self.add_without_copy(context, &transaction).await.map(|()| Vec::new())
                }
            };
            let outcome = match added {
                Ok(_data) => transaction.commit_as_it_is(context).await,
                Err(error) => Err(error),
            };
            let place = match outcome {
                Ok(()) => Place::Body,
                Err(error) if error.code() != Der::TX_RESTART => Place::told_by(&error).ok_or(error)?,
                Err(error) if retry.is_over() => {
                    let oid = self.object.oid;
                    return Err(Der::TIMEDOUT.err(format!("object {oid} can't be moved out of its head: {error}")));
                }
                Err(_) => {
                    transaction.restart(context).await?;
                    continue;
                }
            };
            self.note_place(&View::Newest, place, map_version);
            return Ok(());
        }
    }

    /// Sends a transaction's writes to the body, after the promotion; data that has to live until the commit.
    async fn promote_for(self, context: &Rc<Context>, transaction: &Arc<Transaction>) -> Result<Vec<u8>> {
        let oid = self.object.oid;
        let map_version = self.map_version();
        if transaction.removes(oid) {
            return self.promote(context).await.map(|()| Vec::new());
        }
        let is_of_contents = |write: &Write| {
            let is_chunk = |dkey: &[u8]| dkey != MOVED_DKEY && dkey != FORGET_DKEY;
            write.oid == oid || (write.oid.file() == oid && dkey_of(&write.change).is_some_and(is_chunk))
        };
        // They come back behind the copy, which they overwrite.
        let writes = transaction.state().take_writes(is_of_contents);
        let mut data = Vec::new();
        if !transaction.state().has_epoch() {
            self.promote(context).await?;
        } else {
            // It may have read the head, so a promotion beside it would restart it.
            let found = self.locate(context, &View::Newest).await?;
            if found.place == Place::Head {
                data = self.add_copy(context, transaction, found).await?;
            }
        }
        transaction.state().rely_on_map(map_version);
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

    /// Adds the promotion of a head without a record. It leaves the body alone, which another client may be writing by now.
    async fn add_without_copy(self, context: &Rc<Context>, transaction: &Arc<Transaction>) -> Result<()> {
        self.add_empty_promotion(context, &View::In(transaction.clone())).await?;
        self.head().presume(transaction, FIRST_DKEY[..].into(), Precondition::Absent)
    }

    /// Adds the promotion of a head with contents, and gives those, which have to live until the commit.
    async fn add_copy(self, context: &Rc<Context>, transaction: &Arc<Transaction>, found: Located) -> Result<Vec<u8>> {
        assert_eq!(found.place, Place::Head, "the copy replaces the first chunk of the body");
        // Probe first: any write to the head between its read and the commit restarts the transaction.
        // A salvage handle reads damaged heads without an error, so it can't tell what the body should have.
        let is_suspect = found.predates_loss && !self.salvages();
        let body = if is_suspect { Box::pin(self.probe_body(context)).await? } else { UnusedBody::default() };
        let view = &View::In(transaction.clone());
        // The head is written first, so that its target leads and sees who is in the way.
        self.add_empty_promotion(context, view).await?;
        let cells = |recxs| smallvec![Iod { akey: CELLS_AKEY.into(), kind: IodKind::Array, size: 1, recxs, flags: 0 }];
        let mut data = vec![0; HEAD_BYTES as usize];
        let all = [UserMemory::of_buffer(&mut data)];
        let whole = cells(vec![Recx { idx: 0, nr: HEAD_BYTES }]);
        let mut fetched = self.head().fetch(context, view, 0, FIRST_DKEY[..].into(), whole, &all).await?;
        let present = fetched.pop().unwrap_or_default().present;
        fail_point!(HeadRead);
        if body.has_data {
            // It may be that of a client that has promoted the file since the transaction's epoch.
            let is_split = self.locate(context, &View::Newest).await?.place == Place::Head;
            return Err(if is_split { has_hidden_writes(self.object.oid) } else { Refusal::Promoted.into() });
        }
        // Atomic with the promotion. Done separately, it could hide the loss of data that another client has copied to the body.
        if body.counts_as_lost {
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

    /// Writes the marker in the place of the head's contents.
    pub(super) async fn add_empty_promotion(self, context: &Rc<Context>, view: &View) -> Result<()> {
        self.add_marker(context, view).await?;
        // Readers and writers of the head meet its lock.
        Box::pin(self.head().punch_dkey(context, view, 0, FIRST_DKEY.into())).await
    }

    pub(super) async fn add_marker(self, context: &Rc<Context>, view: &View) -> Result<()> {
        let iods = smallvec![Iod { akey: b"m".into(), kind: IodKind::Single, size: 1, recxs: Vec::new(), flags: 0 }];
        let flags = self.object.update_conditions() | flags::WITH_PUNCH;
        let memory = [UserMemory::of_bytes(&[1])];
        Box::pin(self.head().update(context, view, flags, MOVED_DKEY[..].into(), iods, &memory)).await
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
        let outgrown = self.state().take_outgrown();
        let mut copies = Vec::new();
        for (file, mode) in outgrown {
            let copy = Box::pin(self.promote_file(context, file, mode)).await;
            copies.push(copy.inspect_err(|error| self.state().end_commit(&Err(error.clone()), Vec::new()))?);
        }
        let container = self.container.upgrade();
        let punched = container.as_ref().and_then(|container| Punched::by(container, self.state().writes()));
        self.commit_as_it_is(context).await?;
        if let Some((punched, container)) = punched.zip(container) {
            Box::pin(punched.follow_up(context, &container)).await;
        }
        Ok(())
    }

    async fn promote_file(self: &Arc<Self>, context: &Rc<Context>, file: ObjectId, mode: u32) -> Result<Vec<u8>> {
        let container = self.container.upgrade().ok_or_else(|| Der::NO_HDL.err("the container was closed"))?;
        let object = Object::open(&container, file, mode)?;
        match File::of(&object).expect("it had a head before").promote_for(context, self).await {
            Err(error) if Place::told_by(&error).is_some() => Err(Der::TX_RESTART.err(error.message())),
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
