//! Updates that take several RPCs.

use crate::object::file::File;
use crate::object::handle::Object;
use crate::object::route::Route;
use crate::object::split::{Akeys, Limits};
use crate::runtime::context::Context;
use crate::tx::transaction::{RESTARTS_MAX, Transaction, ZERO_COPY};
use crate::tx::view::View;
use daos_common::{Der, Key, Result, flags};
use std::rc::Rc;
use std::sync::Arc;

/// An update that is larger than one request.
pub(crate) struct SplitUpdate<'a> {
    pub(crate) object: &'a Object,
    pub(crate) context: &'a Rc<Context>,
    pub(crate) route: Route,
    pub(crate) flags: u64,
}

impl SplitUpdate<'_> {
    /// Writes it piece by piece. With a `transaction`, the caller has checked the conditions.
    ///
    /// # Errors
    /// As [`Object::update`].
    pub(crate) async fn run(&self, transaction: Option<&Arc<Transaction>>, dkey: Key, akeys: Akeys) -> Result<()> {
        let SplitUpdate { object, context, route, flags } = *self;
        if transaction.is_none() && flags & flags::COND_ON_KEYS != 0 {
            return self.run_as_transaction(&dkey, akeys).await;
        }
        let limits = Limits::of_updates(object, route, &akeys.iods)?;
        for piece in limits.cut(&akeys) {
            match transaction {
                Some(transaction) => {
                    let Akeys { iods, data, .. } = piece.akeys;
                    transaction.add_update(object, route, dkey.clone(), flags, iods, data)?;
                }
                None => object.send_update(context, route, flags, &dkey, piece.akeys, limits.is_one_target).await?,
            }
        }
        Ok(())
    }

    /// Writes it in a transaction of its own, so that its conditions hold for all pieces.
    pub(crate) async fn run_as_transaction(&self, dkey: &[u8], akeys: Akeys) -> Result<()> {
        let SplitUpdate { object, context, flags, .. } = *self;
        let transaction = Transaction::open(object.container(), ZERO_COPY)?;
        let memory = akeys.memory_of_each();
        for _ in 0..RESTARTS_MAX {
            if object.relies_on_place(flags) {
                transaction.state().rely_on_map(object.container.pool.map_version());
                Box::pin(File::confirm_place(object, context)).await?;
            }
            let (view, iods) = (View::In(transaction.clone()), akeys.iods.clone());
            let mut outcome = Box::pin(object.update(context, view, flags, dkey.into(), iods, &memory)).await;
            if outcome.is_ok() {
                outcome = transaction.commit(context).await;
            }
            match outcome {
                Err(error) if error.code() == Der::TX_RESTART => transaction.restart(context).await?,
                outcome => return outcome,
            }
        }
        Err(Der::TX_BUSY.err(format!("object {}: others change the dkey all the time", object.oid())))
    }
}
