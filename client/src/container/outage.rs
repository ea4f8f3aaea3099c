//! Waiting for a redundancy group that has too few targets in service.

use super::handle::Container;
use crate::pool::eviction::GONE;
use crate::rpc::retry::Retry;
use crate::runtime::context::Context;
use crate::runtime::waiter::Waiter;
use daos_common::pool_map::{ComponentState, PoolMap};
use daos_common::props::{STATUS_UNCLEAN, co, number, unpack_status};
use daos_common::{Der, Error, Result, health};
use std::rc::Rc;

impl Container {
    /// Pauses before the next attempt. A [`Waiter`] has no time limit, and no target is there to tell it that the container is unclean
    /// or destroyed.
    ///
    /// # Errors
    /// `error`: the operation's time is over; `RF`; [`GONE`].
    pub(crate) async fn await_targets(&self, context: &Rc<Context>, retry: &mut Retry, error: Error) -> Result<()> {
        self.pool.look_for_map(context).await;
        if Waiter::current().is_some()
            && retry.is_at_longest_pause()
            && self.pool.map().targets.iter().any(|it| it.state.failed())
        {
            self.check_worth_waiting(context).await?;
        }
        retry.patiently(context, error).await
    }

    async fn check_worth_waiting(&self, context: &Rc<Context>) -> Result<()> {
        let was_lasting = has_only_lasting_failures(&self.pool.map());
        match self.query(context).await {
            Err(error) if matches!(error.code(), GONE | Der::NONEXIST | Der::CONT_NONEXIST) => {
                Err(GONE.err(error.message()))
            }
            Ok(reply) if was_lasting && unpack_status(number(&reply.props, co::STATUS)).0 == STATUS_UNCLEAN => {
                // The status is also unclean for a rank that has just failed, and may be back at once.
                self.pool.refresh_map(context, self.pool.map_version()).await?;
                if has_only_lasting_failures(&self.pool.map()) { Err(health::unclean(self.uuid)) } else { Ok(()) }
            }
            _ => Ok(()),
        }
    }
}

fn has_only_lasting_failures(map: &PoolMap) -> bool {
    !map.targets.iter().any(|it| it.awaits_rebuild() || it.state == ComponentState::Up)
}
