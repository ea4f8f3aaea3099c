//! Has the leader of a file's lock table apply a change (`daos_wire::file_locks`).

use super::send::{Protocol, exchange};
use crate::object::handle::Object;
use crate::rpc::retry::Retry;
use crate::runtime::context::Context;
use crate::runtime::operation::Operation;
use crate::tx::sets::{Change, Committing, Write};
use daos_common::{Der, Result};
use daos_locks::table::DKEY;
use daos_locks::{Reply, Request};
use std::rc::Rc;
use std::time::Duration;

/// How long no leader is asked after one of an older version.
const OLD_ENGINE_TIME: Duration = Duration::from_secs(60);

impl Object {
    /// Changes the lock table in this object. `None`: the leader can't, so the caller has to in a transaction.
    ///
    /// # Errors
    /// As [`daos_locks::table::apply`] and [`Object::update`].
    pub async fn change_locks(&self, context: &Rc<Context>, request: &Request) -> Result<Option<Reply>> {
        let (container, oid) = (self.container(), self.oid());
        if !request.is_dry_run {
            self.check_writable()?;
        }
        let meets_old_engines = context.lacks_file_locks_until.get() > Some(context.runtime().now());
        if meets_old_engines || container.is_framed || container.stripes(oid).is_some() {
            return Ok(None);
        }
        let change = Change::Punch { dkeys: vec![DKEY.to_vec()], akeys: Vec::new(), flags: 0 };
        let mut work = Committing::of_object(self, vec![Write { oid, route: self.route(DKEY)?, change }]);
        let contended = Retry::new(context);
        loop {
            let operation = Operation::begin(context);
            match exchange(context, container, &mut work, Protocol::FileLocks(request), &operation, None).await {
                // Another change has passed it while it waited for space.
                Err(error) if error.code() == Der::TX_RESTART && !contended.is_over() => {}
                Err(error) if error.code() == Der::TX_RESTART => return Err(Der::TIMEDOUT.err(error.message())),
                Err(error) if error.code() == Der::NOTSUPPORTED => return Ok(None),
                Err(error) if error.code() == Der::UNREG => {
                    context.lacks_file_locks_until.set(Some(context.runtime().now() + OLD_ENGINE_TIME));
                    return Ok(None);
                }
                reply => {
                    let reply: Reply = daos_wire::decode(reply?.expect("it is no column update").message.body())?;
                    container.see_epoch(reply.epoch);
                    return Ok(Some(reply));
                }
            }
        }
    }
}
