//! Clients' requests about the loss records of a container.

use super::lifecycle::check_write;
use super::state::ContService;
use crate::membership::cluster::Cluster;
use daos_common::acl::perm;
use daos_common::{Der, Result};
use daos_wire::lost::ContLossesReply;
use std::rc::Rc;
use uuid::Uuid;

impl ContService {
    /// A container's losses.
    ///
    /// # Errors
    /// `NO_HDL`.
    pub fn losses(&self, cont_handle: Uuid) -> Result<ContLossesReply> {
        self.pool_map.losses_of(self.opened(cont_handle)?.0.cont)
    }

    /// Drops a container's loss records: what is left of the lost groups is read from now on.
    ///
    /// # Errors
    /// `NO_HDL`; `NO_PERM`; `BUSY`: a recovery is about to record another loss; `NOSPACE`.
    pub async fn forget_losses(&self, cluster: &Rc<Cluster>, cont_handle: Uuid) -> Result<()> {
        let (handle, _) = self.opened(cont_handle)?;
        check_write(&handle)?;
        if handle.permissions & perm::SET_PROP == 0 {
            return Err(Der::NO_PERM.err("forgetting a container's losses takes the right to set its properties"));
        }
        if self.pool_map.losses_of(handle.cont)?.is_pending {
            return Err(Der::BUSY.err("the container is being recovered; wait until the pool's rebuild is done"));
        }
        self.pool_map.forget_losses(cluster, handle.cont).await
    }
}
