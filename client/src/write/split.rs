//! Updates that take several RPCs.

use crate::object::handle::Object;
use crate::object::route::Route;
use crate::object::split::{Akeys, Limits};
use crate::runtime::context::Context;
use crate::tx::transaction::{RESTARTS_MAX, Transaction, ZERO_COPY};
use crate::tx::view::View;
use daos_common::{Der, Key, Result, flags};
use std::rc::Rc;
use std::sync::Arc;

impl Object {
    /// Writes what is larger than a request; in a transaction the conditions are checked.
    ///
    /// # Errors
    /// As [`Object::update`].
    pub(crate) async fn update_split(
        &self,
        context: &Rc<Context>,
        transaction: Option<&Arc<Transaction>>,
        route: Route,
        flags: u64,
        dkey: Key,
        akeys: Akeys,
    ) -> Result<()> {
        if transaction.is_none() && flags & flags::COND_ON_KEYS != 0 {
            return self.update_as_transaction(context, flags, &dkey, akeys).await;
        }
        let limits = Limits::of_updates(self, route, &akeys.iods)?;
        for piece in limits.cut(&akeys) {
            match transaction {
                Some(transaction) => {
                    let Akeys { iods, data, .. } = piece.akeys;
                    transaction.add_update(self, route, dkey.clone(), flags, iods, data)?;
                }
                None => self.send_update(context, route, flags, &dkey, piece.akeys, limits.is_alone).await?,
            }
        }
        Ok(())
    }

    pub(crate) async fn update_as_transaction(
        &self,
        context: &Rc<Context>,
        flags: u64,
        dkey: &[u8],
        akeys: Akeys,
    ) -> Result<()> {
        let transaction = Transaction::open(self.container(), ZERO_COPY)?;
        let memory = akeys.memory_of_each();
        for _ in 0..RESTARTS_MAX {
            let (view, iods) = (View::In(transaction.clone()), akeys.iods.clone());
            let mut outcome = Box::pin(self.update(context, view, flags, dkey.into(), iods, &memory)).await;
            if outcome.is_ok() {
                outcome = transaction.commit(context).await;
            }
            match outcome {
                Err(error) if error.code() == Der::TX_RESTART => transaction.restart(context).await?,
                outcome => return outcome,
            }
        }
        Err(Der::TX_BUSY.err(format!("object {}: others change the dkey all the time", self.oid())))
    }
}
