//! Punches of objects and keys, and preconditions of transactions.

use super::punched::drop_times;
use crate::commit::own_writes::OwnWrites;
use crate::commit::single::change_group;
use crate::object::file::File;
use crate::object::handle::{Object, ShardRequest, UNCONFIRMED};
use crate::object::route::Route;
use crate::read::fan_out::CONCURRENT_SHARDS;
use crate::runtime::context::Context;
use crate::runtime::operation::Operation;
use crate::tx::sets::{Change, Removal};
use crate::tx::transaction::Transaction;
use crate::tx::view::View;
use daos_common::lost::FORGET_DKEY;
use daos_common::{Der, Epoch, Key, Result, flags};
use daos_wire::object::{ObjPunchRequest, ObjUpdateReply};
use daos_wire::tx::{Precondition, ReadScope};
use daos_wire::{Opcode, decode, encode};
use futures_util::StreamExt;
use std::rc::Rc;

impl Object {
    /// Punches the whole object. In a transaction the condition is checked now, and the punch happens at its commit.
    ///
    /// # Errors
    /// `NO_PERM`; `NONEXIST`: with `COND_PUNCH`, and nothing is there; `UNREACH`; `TIMEDOUT`; in a transaction also as
    /// `Transaction::check_change`, and `TX_RESTART`.
    pub async fn punch(&self, context: &Rc<Context>, view: impl Into<View>, flags: u64) -> Result<()> {
        self.check_writable()?;
        let view = view.into();
        if let Some(transaction) = view.of_change()? {
            transaction.check_change(self)?;
            if flags & flags::COND_PUNCH != 0 && self.is_empty(context, &view).await? {
                return Err(Der::NONEXIST.err(format!("object {} is empty", self.oid())));
            }
            if let Some(file) = File::of(self) {
                return Box::pin(file.punch_in(context, transaction)).await;
            }
            if self.knows_reach() && self.groups() > 1 {
                return transaction
                    .add_removal(self, Removal { file: self.oid, head: None, reach: Some(self.known_reach()) });
            }
            return (0..self.groups())
                .try_for_each(|group| transaction.add_punch(self, Route::Group(group), 0, Vec::new(), Vec::new()));
        }
        if let Some(file) = File::of(self) {
            return Box::pin(file.punch(context, flags)).await;
        }
        let punches = (0..self.groups()).map(|group| self.punch_group(context, flags, Route::Group(group), &[], &[]));
        let mut results = futures_util::stream::iter(punches).buffer_unordered(CONCURRENT_SHARDS);
        let (mut found, mut absent) = (false, None);
        while let Some(result) = results.next().await {
            match result {
                Ok(()) => found = true,
                // The condition is on the object, not on each of its shards.
                Err(error) if error.code() == Der::NONEXIST => absent = Some(error),
                Err(error) => return Err(error),
            }
        }
        if let Some(error) = absent.filter(|_| !found) {
            return Err(error);
        }
        // A receive drops the rows itself, many at once.
        if self.container.times_class != 0 && self.container.flags & flags::OPEN_STORED == 0 {
            Box::pin(drop_times(context, &self.container, self.oid.file())).await;
        }
        Ok(())
    }

    /// Punches one dkey.
    ///
    /// # Errors
    /// As [`Object::punch`]; `INVAL`: an empty or wrongly sized key.
    pub async fn punch_dkey(
        &self,
        context: &Rc<Context>,
        view: impl Into<View>,
        flags: u64,
        dkey: Vec<u8>,
    ) -> Result<()> {
        self.check_writable()?;
        let view = view.into();
        let route = self.route(&dkey)?;
        if let Some(file) = File::of(self) {
            let punch =
                async |part: &Object, flags| Box::pin(part.punch_dkey(context, &view, flags, dkey.clone())).await;
            return Box::pin(file.change(context, &view, &dkey, &[], flags, punch)).await;
        }
        if let Some(transaction) = view.of_change()? {
            transaction.check_change(self)?;
            if flags & flags::COND_PUNCH != 0 {
                let found = Box::pin(self.dkey_exists(context, &view, &dkey)).await;
                Transaction::check_condition(found, true, "dkey")?;
            }
            return transaction.add_punch(self, route, flags, vec![dkey], Vec::new());
        }
        self.punch_group(context, flags, route, &[dkey], &[]).await
    }

    /// Punches dkeys, several at once; in a transaction all when it commits, else each by itself.
    ///
    /// # Errors
    /// As [`Object::punch_dkey`], the first of them after all have ended; `INVAL`: no dkey.
    pub async fn punch_dkeys(
        &self,
        context: &Rc<Context>,
        view: impl Into<View>,
        flags: u64,
        mut dkeys: Vec<Vec<u8>>,
    ) -> Result<()> {
        if dkeys.is_empty() {
            return Err(Der::INVAL.err(format!("object {}: no dkey to punch", self.oid())));
        }
        let view = &view.into();
        if let [dkey] = &mut dkeys[..] {
            return self.punch_dkey(context, view, flags, std::mem::take(dkey)).await;
        }
        // All keys are sound, or none is punched.
        dkeys.iter().try_for_each(|dkey| self.route(dkey).map(drop))?;
        let punches = dkeys.into_iter().map(|dkey| self.punch_dkey(context, view, flags, dkey));
        let results = futures_util::stream::iter(punches).buffer_unordered(CONCURRENT_SHARDS);
        results.collect::<Vec<_>>().await.into_iter().collect()
    }

    /// Punches akeys of a dkey.
    ///
    /// # Errors
    /// As [`Object::punch_dkey`].
    pub async fn punch_akeys(
        &self,
        context: &Rc<Context>,
        view: impl Into<View>,
        flags: u64,
        dkey: Vec<u8>,
        akeys: Vec<Vec<u8>>,
    ) -> Result<()> {
        self.check_writable()?;
        let view = view.into();
        if akeys.is_empty() || akeys.iter().any(Vec::is_empty) {
            return Err(Der::INVAL.err(format!("object {}: no or an empty akey to punch", self.oid())));
        }
        let route = self.route(&dkey)?;
        if let Some(file) = File::of(self) {
            let punch = async |part: &Object, flags| {
                Box::pin(part.punch_akeys(context, &view, flags, dkey.clone(), akeys.clone())).await
            };
            return Box::pin(file.change(context, &view, &dkey, &[], flags, punch)).await;
        }
        if let Some(transaction) = view.of_change()? {
            transaction.check_change(self)?;
            if flags & flags::COND_PUNCH != 0 {
                for akey in &akeys {
                    let found = self.akey_exists(context, &view, &dkey, akey).await;
                    Transaction::check_condition(found, true, "akey")?;
                }
            }
            return transaction.add_punch(self, route, flags, vec![dkey], akeys);
        }
        self.punch_group(context, flags, route, &[dkey], &akeys).await
    }

    /// Has a transaction commit only if a dkey is then as it presumes; sends nothing. Else the commit answers `TX_RESTART`, which it
    /// may also where the precondition holds: the next try has to read.
    ///
    /// # Errors
    /// `INVAL`: an empty or wrongly sized key; as `Transaction::check_change`.
    pub fn presume(&self, transaction: &Transaction, dkey: Key, precondition: Precondition) -> Result<()> {
        if File::for_dkey(self, &dkey).is_some() {
            return Err(Der::NOTSUPPORTED
                .err(format!("object {}: its first chunk may be in its head, and has to be read", self.oid)));
        }
        transaction.add_precondition(self, self.route(&dkey)?, ReadScope::Presumed { dkey, precondition })
    }

    /// Declares that the object lacks nothing: what is left of its lost data is read from now on, but not in earlier snapshots.
    ///
    /// # Errors
    /// As [`Object::punch`].
    pub async fn forget_losses(&self, context: &Rc<Context>, view: impl Into<View>) -> Result<()> {
        self.check_writable()?;
        let (view, dkeys) = (view.into(), [FORGET_DKEY.to_vec()]);
        if let Some(file) = File::of(self) {
            return Box::pin(file.forget_losses(context, &view)).await;
        }
        let mut routes = (0..self.groups()).map(Route::Group);
        if let Some(transaction) = view.of_change()? {
            transaction.check_change(self)?;
            return routes.try_for_each(|route| transaction.add_punch(self, route, 0, dkeys.to_vec(), Vec::new()));
        }
        let punches = routes.map(|route| self.punch_group(context, 0, route, &dkeys, &[]));
        let results = futures_util::stream::iter(punches).buffer_unordered(CONCURRENT_SHARDS);
        results.collect::<Vec<_>>().await.into_iter().collect()
    }

    pub(super) async fn punch_group(
        &self,
        context: &Rc<Context>,
        flags: u64,
        route: Route,
        dkeys: &[Vec<u8>],
        akeys: &[Vec<u8>],
    ) -> Result<()> {
        let own = self.container.cache().and_then(|_| {
            let change = Change::Punch { dkeys: dkeys.to_vec(), akeys: akeys.to_vec(), flags };
            OwnWrites::begin(context, &self.container, [(self.oid, &change)].into_iter(), false)
        });
        let outcome = self.send_punch(context, flags, route, dkeys, akeys).await;
        own.into_iter().for_each(|own| own.end(&outcome));
        outcome.map(drop)
    }

    async fn send_punch(
        &self,
        context: &Rc<Context>,
        flags: u64,
        route: Route,
        dkeys: &[Vec<u8>],
        akeys: &[Vec<u8>],
    ) -> Result<Epoch> {
        let running = Operation::begin(context);
        let operation = running.id();
        let request =
            ShardRequest { operation: Some(operation.into()), ..ShardRequest::new(route, Opcode::ObjPunch, flags, 0) };
        let encode = |header| {
            let (dkeys, akeys) = (dkeys.to_vec(), akeys.to_vec());
            encode(&ObjPunchRequest { header, operation, dkeys, akeys })
        };
        let outcome = loop {
            match self.call_shard(context, request, &encode).await {
                Err(error) if error.code() == UNCONFIRMED && self.relies_on_place(flags) => {
                    Box::pin(File::confirm_place(self, context)).await?
                }
                outcome => break outcome,
            };
        };
        let reply = match outcome {
            Err(error) if error.code() == Der::AGAIN => {
                let change = Change::Punch { dkeys: dkeys.to_vec(), akeys: akeys.to_vec(), flags };
                return Box::pin(change_group(self, context, running, route, change)).await;
            }
            reply => reply?,
        };
        let reply: ObjUpdateReply = decode(reply.message.body())?;
        self.container().see_epoch(reply.epoch);
        Ok(reply.epoch)
    }
}
