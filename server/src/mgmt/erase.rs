//! The end of a system: the storage of all its engines is emptied, and its database goes with it.

use super::system_ops::{HostAction, Members};
use crate::system::{Member, ranks};
use daos_common::{Der, Result};
use daos_proto::mgmt::{SystemEraseReq, SystemEraseResp};

impl Members {
    /// Empties the storage of all engines, so that it can be formatted for a new system. The host that leads comes last,
    /// and only if all others are done.
    ///
    /// # Errors
    /// `BUSY`: engines run; those of the database. Failures of hosts are in the results.
    pub async fn system_erase(&self, request: &SystemEraseReq) -> Result<SystemEraseResp> {
        let state = self.server.checked(&request.sys)?;
        let running = ranks::format(state.members.values().filter(|it| it.state.is_running()).map(|it| it.rank));
        if !running.is_empty() {
            return Err(Der::BUSY.err(format!("ranks {running} run; stop the system first (dmg system stop)")));
        }
        let is_own = |member: &Member| member.address == self.server.address;
        let (own, others): (Vec<Member>, Vec<Member>) = state.members.values().cloned().partition(is_own);
        let mut results = self.on_hosts(&others, HostAction::Erase, false).await;
        if results.iter().all(|result| !result.errored) {
            results.extend(self.on_hosts(&own, HostAction::Erase, false).await);
        }
        Ok(SystemEraseResp { results })
    }
}
