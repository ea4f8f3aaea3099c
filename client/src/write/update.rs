//! Updates of one dkey's akeys.
//!
//! Data of at most [`INLINE_MAX_BYTES`] travels in the message (one copy on each side); the target pulls more by RMA from the caller's
//! memory, or from one copy when that is in many small parts. Checksums are computed right before the memory is copied or exposed.
//!
//! Cost: one RPC, a memory registration for RMA, and the allocations of the encoded request. An operation's future is moved a few times
//! before it runs, so rare paths are boxed to keep it small.

use super::framed::FramedUpdate;
use super::split::SplitUpdate;
use crate::commit::own_writes::OwnWrites;
use crate::commit::single::change_group;
use crate::object::file::File;
use crate::object::flags::check_update_flags;
use crate::object::handle::{Object, ShardRequest, UNCONFIRMED};
use crate::object::route::Route;
use crate::object::split::{Akeys, Limits};
use crate::read::fetch::DAMAGED_MAX;
use crate::runtime::context::Context;
use crate::runtime::memory::{Slices, UserMemory};
use crate::runtime::metrics;
use crate::runtime::operation::Operation;
use crate::tx::sets::{Change, Data};
use crate::tx::transaction::Transaction;
use crate::tx::view::View;
use daos_common::checksum::Sums;
use daos_common::{Der, Epoch, Iod, Iods, Key, Result, flags};
use daos_fabric::Access;
use daos_wire::object::{DataPath, ObjHeader, ObjUpdateOf, ObjUpdateReply};
use daos_wire::{INLINE_MAX_BYTES, Opcode, decode, encode};
use std::rc::Rc;

impl Object {
    /// Writes akeys of one dkey: the data of `iods[i]` is `memory[i]`, which may be longer. In a transaction the
    /// conditions are checked now, and the write happens at its commit.
    ///
    /// It happens at once or not at all, unless it is larger than a request may be: then in several steps in order, of
    /// which an error or a crash may leave the first ones. One with conditions is a transaction then.
    ///
    /// # Errors
    /// `INVAL`: empty or wrongly sized keys, overlapping extents, mixed conditions; `REC2BIG`: memory too short;
    /// `NO_PERM`; `EXIST`, `NONEXIST`: a condition; `NOSPACE`; `UNREACH`; `TIMEDOUT`; in a transaction also as
    /// `Transaction::check_change`, and `TX_RESTART`.
    pub async fn update(
        &self,
        context: &Rc<Context>,
        view: impl Into<View>,
        flags: u64,
        dkey: Key,
        iods: Iods,
        memory: &[UserMemory],
    ) -> Result<()> {
        self.check_writable()?;
        check_update_flags(flags)?;
        if self.must_exist.load(std::sync::atomic::Ordering::Relaxed) {
            Box::pin(self.check_exists(context)).await?;
        }
        let view = view.into();
        if let Some(file) = File::of(self) {
            self.route(&dkey)?;
            let update = async |part: &Object, flags| {
                Box::pin(part.update(context, &view, flags, dkey.clone(), iods.clone(), memory)).await
            };
            return Box::pin(file.change(context, &view, &dkey, &iods, flags, update)).await;
        }
        let akeys = Akeys::new(iods, memory, |iod, given| {
            let bytes = iod.data_bytes()?;
            match bytes > given {
                true => Err(Der::REC2BIG.err(format!("{bytes} bytes to write, {given} in the buffer"))),
                false => Ok(bytes),
            }
        })?;
        let _counted = self.counted(context, metrics::Operation::Update, &akeys);
        let route = self.route(&dkey)?;
        if self.container.is_framed {
            akeys.check()?;
            if view.of_change()?.is_none() {
                let update = FramedUpdate { object: self, context, route, flags, dkey: &dkey };
                return Box::pin(update.run(akeys)).await;
            }
        }
        let (transaction, limits) = (view.of_change()?, Limits::of_updates(self, route, &akeys.iods)?);
        if let Some(transaction) = transaction {
            transaction.check_change(self)?;
            Box::pin(self.check_update_conditions(context, &view, flags, &dkey, &akeys.iods)).await?;
        }
        match transaction {
            _ if !limits.hold(&akeys) => {
                Box::pin(SplitUpdate { object: self, context, route, flags }.run(transaction, dkey, akeys)).await
            }
            Some(transaction) => transaction.add_update(self, route, dkey, flags, akeys.iods, akeys.data),
            None if let Some(parts) = self.cells_to_split(route, flags, &akeys.iods) => {
                Box::pin(self.update_cells(context, route, flags, &dkey, akeys, parts)).await
            }
            None => self.send_update(context, route, flags, &dkey, akeys, limits.is_one_target).await,
        }
    }

    /// Sends an update that goes in one request, by a one-phase commit if it `is_one_target`.
    pub(crate) async fn send_update(
        &self,
        context: &Rc<Context>,
        route: Route,
        flags: u64,
        dkey: &[u8],
        akeys: Akeys,
        is_one_target: bool,
    ) -> Result<()> {
        let own = self.container.cache().and_then(|_| {
            let change = Change::Update {
                dkey: dkey.into(),
                flags,
                iods: akeys.iods.clone(),
                data: Data::Borrowed(akeys.data.clone()),
            };
            OwnWrites::begin(context, &self.container, [(self.oid, &change)].into_iter(), false)
        });
        let end = |own: Option<Box<OwnWrites<'_>>>, outcome: Result<Epoch>| {
            own.into_iter().for_each(|own| own.end(&outcome));
            outcome.map(drop)
        };
        let mut running = Operation::begin(context);
        if is_one_target {
            match self.update_shard(context, &mut running, route, flags, dkey, &akeys).await {
                // Another target gets the shard meanwhile, so this is a transaction, and those hold less.
                Err(error) if error.code() == Der::AGAIN => {
                    if !Limits::of_updates(self, route, &akeys.iods)?.hold(&akeys) {
                        let _ = end(own, Err(Der::REC2BIG.into()));
                        let update = SplitUpdate { object: self, context, route, flags };
                        return Box::pin(update.run(None, dkey.into(), akeys)).await;
                    }
                }
                outcome => return end(own, outcome),
            }
        }
        let Akeys { iods, data, .. } = akeys;
        let (dkey, data) = (dkey.into(), Data::Borrowed(data));
        end(
            own,
            Box::pin(change_group(self, context, running, route, Change::Update { dkey, flags, iods, data })).await,
        )
    }

    /// Sends an update to the only target that has the shard; the epoch.
    async fn update_shard(
        &self,
        context: &Rc<Context>,
        running: &mut Operation,
        route: Route,
        flags: u64,
        dkey: &[u8],
        akeys: &Akeys,
    ) -> Result<Epoch> {
        let (iods, bytes) = (&akeys.iods, akeys.data.len());
        let inline = bytes <= INLINE_MAX_BYTES as u64;
        let sums = match self.container().scheme {
            Some(scheme) => Some(Sums::of(scheme, iods, &akeys.data.as_slices(bytes))?),
            None => None,
        };
        let (mut copy, gathered);
        let mut data = &akeys.data;
        if !inline && data.is_scattered() {
            copy = data.buffer()?;
            data.read(&mut copy);
            gathered = UserMemory::of_buffer(&mut copy);
            data = &gathered;
        }
        let (exposed, path) = match inline {
            true => (None, DataPath::Inline),
            false => {
                let exposed = data.expose(context.endpoint(), bytes, Access::RemoteRead)?;
                let path = DataPath::Bulk(exposed.descriptors());
                (Some(exposed), path)
            }
        };
        let payload = if inline { data.as_slices(bytes) } else { Slices::new() };
        let mut damaged = 0;
        let reply = loop {
            let operation = running.id();
            let request = ShardRequest {
                payload: &payload,
                operation: Some(operation.into()),
                ..ShardRequest::new(route, Opcode::ObjUpdate, flags, 0)
            };
            let encode = |header: ObjHeader| {
                let (header, data, sums) = (&header, &path, sums.as_ref());
                encode(&ObjUpdateOf { header, operation, dkey, iods, data, sums })
            };
            match self.call_shard(context, request, encode).await {
                Err(error) if error.code() == UNCONFIRMED && self.relies_on_place(flags) => {}
                Err(error) if error.code() == Der::CSUM && damaged < DAMAGED_MAX => {
                    tracing::warn!("{error}; it is sent again");
                    damaged += 1;
                    *running = Operation::begin(context);
                    continue;
                }
                outcome => break outcome,
            }
            if let Err(error) = Box::pin(File::confirm_place(self, context)).await {
                break Err(error);
            }
        };
        drop(exposed);
        let reply: ObjUpdateReply = decode(reply?.message.body())?;
        self.container().see_epoch(reply.epoch);
        Ok(reply.epoch)
    }

    /// Checks an update's conditions by reads of the transaction.
    async fn check_update_conditions(
        &self,
        context: &Rc<Context>,
        view: &View,
        flags: u64,
        dkey: &[u8],
        iods: &[Iod],
    ) -> Result<()> {
        const DKEY: u64 = flags::COND_DKEY_INSERT | flags::COND_DKEY_UPDATE;
        const AKEY: u64 = flags::COND_AKEY_INSERT | flags::COND_AKEY_UPDATE;
        if flags & DKEY != 0 {
            let found = self.dkey_exists(context, view, dkey).await;
            Transaction::check_condition(found, flags & flags::COND_DKEY_UPDATE != 0, "dkey")?;
        }
        for iod in iods {
            let own = if flags & flags::COND_PER_AKEY != 0 { iod.flags } else { flags };
            if own & AKEY != 0 {
                let found = self.akey_exists(context, view, dkey, &iod.akey).await;
                Transaction::check_condition(found, own & flags::COND_AKEY_UPDATE != 0, "akey")?;
            }
        }
        Ok(())
    }
}
