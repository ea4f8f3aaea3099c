//! Setting the size of an array.

use super::{Array, ChunkPart, dkey_of, finish_all};
use crate::object::anchor::Anchor;
use crate::object::file::File;
use crate::object::handle::{OPEN_SALVAGE, Object};
use crate::read::list::KeyList;
use crate::runtime::context::Context;
use crate::runtime::memory::UserMemory;
use crate::tx::transaction::Transaction;
use crate::tx::view::View;
use daos_common::reach::Reach;
use daos_common::{Der, Recx, Result, flags};
use smallvec::smallvec;
use std::rc::Rc;

/// Chunks that one transaction cuts: it has to fit into what a full target keeps for removals.
const CUTS_AT_ONCE: usize = 256;

impl Array {
    /// Truncates or extends the array to `size` cells: punches what lies behind, and makes sure that the last cell
    /// exists. The array's time of change always moves, as ftruncate(2) has it; the first chunk is never punched whole,
    /// so that this time stays. An array that has lost data can only be cut to 0 cells, and is sound then.
    ///
    /// Up to 256 chunks are cut atomically. More are cut from the end, so a failure leaves the beginning of the array.
    ///
    /// # Errors
    /// As [`Object::update`], [`Object::list_dkeys`].
    pub async fn set_size(&self, context: &Rc<Context>, view: impl Into<View>, size: u64) -> Result<()> {
        let view = &view.into();
        match self.resize(context, view, size).await {
            Err(error) if error.code() == Der::DATA_LOSS && size == 0 => {
                Box::pin(self.empty_damaged(context, view)).await
            }
            outcome => outcome,
        }
    }

    /// Removes what is left of an array that has lost data. Only then is it declared whole, so no outdated cell is ever read.
    async fn empty_damaged(&self, context: &Rc<Context>, view: &View) -> Result<()> {
        let object = Object::open(&self.object.container, self.object.oid(), self.object.mode() | OPEN_SALVAGE)?;
        // Cutting it cell by cell would read the frames of an encrypted or compressed one.
        object.punch_dkey(context, view, 0, dkey_of(1).into()).await?;
        Array::with_attributes(object, self.cell_bytes, self.chunk_cells())?.resize(context, view, 0).await?;
        self.object.forget_losses(context, view).await
    }

    async fn resize(&self, context: &Rc<Context>, view: &View, size: u64) -> Result<()> {
        let chunk = self.chunk_cells();
        // The chunk that will be the last one, and the last cell's index in it.
        let (last_dkey, last_cell) = match size.checked_sub(1) {
            Some(last) => (last / chunk + 1, last % chunk),
            None => (0, 0),
        };
        let mut dkeys = self.chunks_from(context, view, last_dkey.max(1)).await?;
        // An array that was never written has nothing to cut, but its time moves too.
        if size == 0 && dkeys.first() != Some(&1) {
            dkeys.insert(0, 1);
        }
        let cut = async |view: &View, dkeys: &[u64]| {
            let cuts = dkeys.iter().map(|dkey| self.cut_chunk(context, view, *dkey, last_dkey, last_cell));
            finish_all(cuts).await.map(drop)
        };
        // A single change needs no transaction, and so waits for other writers instead of restarting.
        if size == 0 && dkeys == [1]
            || dkeys == [last_dkey] && self.cell_exists(context, view, last_dkey, last_cell).await?
        {
            return cut(view, &dkeys).await;
        }
        let (first, behind) = dkeys.split_at(dkeys.len().min(CUTS_AT_ONCE));
        for batch in behind.rchunks(CUTS_AT_ONCE) {
            self.atomically(context, view, async |view| cut(view, batch).await).await?;
        }
        self.atomically(context, view, async |view| {
            cut(view, first).await?;
            if size == 0 { Ok(()) } else { self.store_cell(context, view, last_dkey, last_cell).await }
        })
        .await
    }

    /// The dkeys of the chunks that exist, in order, from `first` on.
    async fn chunks_from(&self, context: &Rc<Context>, view: &View, first: u64) -> Result<Vec<u64>> {
        let list = async |part: &Object| {
            let reach = part.ask_reach(context, view).await?;
            if reach == Reach::All {
                return list_chunks(context, view, part, Anchor::default()).await;
            }
            let anchors = reach.groups(part.groups()).into_iter().map(|group| Anchor {
                group,
                one_group: true,
                ..Anchor::default()
            });
            Ok(finish_all(anchors.map(|anchor| list_chunks(context, view, part, anchor))).await?.concat())
        };
        let mut found = match File::of(&self.object) {
            Some(file) => Box::pin(file.read(context, view, list)).await?,
            None => Box::pin(list(&self.object)).await?,
        };
        found.retain(|dkey| *dkey >= first);
        found.sort_unstable();
        Ok(found)
    }

    /// Runs `work` in the caller's transaction, or else in one of its own, which restarts as long as it meets others.
    async fn atomically(
        &self,
        context: &Rc<Context>,
        view: &View,
        work: impl AsyncFn(&View) -> Result<()>,
    ) -> Result<()> {
        if view.of_change()?.is_some() {
            return Box::pin(work(view)).await;
        }
        let transaction = Transaction::open(&self.object.container, 0)?;
        let view = View::In(transaction.clone());
        loop {
            let attempt = async {
                work(&view).await?;
                transaction.commit(context).await
            };
            match Box::pin(attempt).await {
                Err(error) if error.code() == Der::TX_RESTART => transaction.restart(context).await?,
                outcome => return outcome,
            }
        }
    }

    /// Writes zeros to a cell that holds nothing. The transaction reads just that cell, so what others write at the same time stays.
    async fn store_cell(&self, context: &Rc<Context>, view: &View, dkey: u64, cell: u64) -> Result<()> {
        let mut zeros = vec![0u8; self.cell_bytes as usize];
        let part =
            ChunkPart { dkey, recxs: vec![Recx { idx: cell, nr: 1 }], memory: UserMemory::of_buffer(&mut zeros) };
        if !self.fetch_part(context, view, &part).await?.present.is_empty() {
            return Ok(());
        }
        let (flags, iod) = (self.object.update_conditions() | flags::WITH_PUNCH, self.iod(part.recxs, self.cell_bytes));
        self.object.update(context, view, flags, dkey_of(dkey), smallvec![iod], &[part.memory]).await
    }

    /// Removes from a chunk what lies behind the array's new end. Where that is nothing, the cell behind the chunk is
    /// punched, which nobody reads: it carries the time of the change.
    async fn cut_chunk(
        &self,
        context: &Rc<Context>,
        view: &View,
        dkey: u64,
        last_dkey: u64,
        last_cell: u64,
    ) -> Result<()> {
        let chunk = self.chunk_cells();
        let from = if dkey == last_dkey { last_cell + 1 } else { 0 };
        if from == 0 && dkey != 1 {
            return self.object.punch_dkey(context, view, 0, dkey_of(dkey).into()).await;
        }
        let iod = self.iod(vec![Recx { idx: from, nr: (chunk - from).max(1) }], 0);
        self.object.update(context, view, self.object.update_conditions(), dkey_of(dkey), smallvec![iod], &[]).await
    }
}

/// The dkeys from an anchor on.
async fn list_chunks(context: &Rc<Context>, view: &View, object: &Object, mut anchor: Anchor) -> Result<Vec<u64>> {
    let (mut room, mut found) = (32 * 1024, Vec::new());
    while !anchor.eof {
        match object.list_dkeys(context, view, &mut anchor, 4096, room).await? {
            KeyList::TooBig(bytes) => room = bytes,
            KeyList::Keys(dkeys) => {
                found.extend(dkeys.iter().filter_map(|dkey| dkey.try_into().ok()).map(u64::from_le_bytes))
            }
        }
    }
    Ok(found)
}
