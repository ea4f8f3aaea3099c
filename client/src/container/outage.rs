//! Waiting for a redundancy group that has too few targets in service.

use super::handle::Container;
use crate::rpc::retry::Retry;
use crate::runtime::context::Context;
use crate::runtime::waiter::Waiter;
use daos_common::pool_map::{ComponentState, PoolMap};
use daos_common::props::{STATUS_UNCLEAN, co, number, unpack_status};
use daos_common::{Error, Result, health};
use std::rc::Rc;

impl Container {
    /// Pauses before the next attempt. A [`Waiter`] has no time limit, and no target is there to tell it that the container is unclean.
    ///
    /// # Errors
    /// `error`: the operation's time is over; `RF`.
    pub(crate) async fn await_targets(&self, context: &Rc<Context>, retry: &mut Retry, error: Error) -> Result<()> {
        self.pool.look_for_map(context).await;
        if Waiter::current().is_some()
            && retry.is_at_longest_pause()
            && has_only_lasting_failures(&self.pool.map())
            && let Ok(reply) = self.query(context).await
            && unpack_status(number(&reply.props, co::STATUS)).0 == STATUS_UNCLEAN
        {
            // The status is also unclean for a rank that has just failed, and may be back at once.
            self.pool.refresh_map(context, self.pool.map_version()).await?;
            if has_only_lasting_failures(&self.pool.map()) {
                return Err(health::unclean(self.uuid));
            }
        }
        retry.patiently(context, error).await
    }
}

fn has_only_lasting_failures(map: &PoolMap) -> bool {
    map.targets.iter().any(|it| it.state.failed())
        && !map.targets.iter().any(|it| it.awaits_rebuild() || it.state == ComponentState::Up)
}
