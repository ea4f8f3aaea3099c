//! Destroying a container.
//!
//! The first log entry hides it and ends its handles. The request is answered when the targets have been told; records that are left by
//! then go in the background, and a new leader goes on with them.

use super::state::ContService;
use crate::membership::cluster::Cluster;
use crate::pool_db::db::user_of;
use crate::pool_db::props;
use daos_common::acl::PoolAccess;
use daos_common::{Der, Result, acl};
use daos_datapath::runtime::log_scope::LogScope;
use daos_wire::Opcode;
use daos_wire::pool::{ContDestroyRequest, ContTargetDestroyRequest};
use std::rc::Rc;
use std::time::Duration;
use uuid::Uuid;

/// Between attempts to reach all ranks.
const RETRY: Duration = Duration::from_secs(5);

impl ContService {
    /// Destroys a container.
    ///
    /// # Errors
    /// `NO_HDL`; `NO_PERM`; `NONEXIST`; `BUSY`: it is open, and `force` isn't given; `NOSPACE`.
    pub async fn cont_destroy(self: &Rc<Self>, cluster: &Rc<Cluster>, request: ContDestroyRequest) -> Result<()> {
        let handle = self.db.handle(request.handle)?;
        let (uuid, cont) = self.find(&request.cont)?;
        let (owner, acl) = props::security(&cont.props, props::CONT_SECURITY)?;
        let access = PoolAccess { read: true, create_cont: handle.create_cont, delete_cont: handle.delete_cont };
        if !acl::may_delete_cont(access, handle.flags, &acl, &owner, &user_of(&handle)) {
            let refusal = Der::NO_PERM.err(format!("{} may not delete container {uuid}", acl::canonical(&handle.user)));
            return Err(
                refusal.or_remedy("that takes a read-write connection, and the right d in its ACL or the pool's")
            );
        }
        let open = self.handle_count(uuid);
        if open > 0 && !request.force {
            return Err(Der::BUSY.err(format!(
                "it is in use, with {open} open handles; unmount it and end its programs, or destroy it with --force"
            )));
        }
        let changes = self.db.state.borrow().first_destroy_step(uuid, cont);
        let hidden = self.db.step(cluster, changes).await;
        if hidden.is_ok() {
            self.ledgers.borrow_mut().remove(&uuid);
            // A failure is logged when it is tried again.
            let _ = self.destroy_on_targets(cluster, uuid).await;
        }
        self.destroy_in_background(cluster, uuid);
        hidden
    }

    /// Takes up what an earlier leader left unfinished.
    pub(crate) fn resume_destroys(self: &Rc<Self>, cluster: &Rc<Cluster>) {
        let conts = self.db.state.borrow().unfinished_destroys();
        conts.into_iter().for_each(|cont| self.destroy_in_background(cluster, cont));
    }

    fn destroy_in_background(self: &Rc<Self>, cluster: &Rc<Cluster>, cont: Uuid) {
        let (own, other, tenure) = (self.clone(), cluster.clone(), self.db.replica.tenure());
        let work = async move {
            while own.db.leads() && own.db.replica.tenure() == tenure && own.db.state.borrow().is_destroying(cont) {
                let changes = own.db.state.borrow().destroy_step(cont);
                let stepped = match changes.is_empty() {
                    true => {
                        async {
                            own.db.settled().await?;
                            own.destroy_on_targets(&other, cont).await
                        }
                        .await
                    }
                    false => own.db.step(&other, changes).await,
                };
                if let Err(error) = stepped {
                    tracing::warn!("pool {}: container {cont} is not wholly destroyed yet: {error}", own.db.pool);
                    other.node.runtime.sleep(RETRY).await;
                }
            }
        };
        cluster.node.runtime.spawn(LogScope::task("destroy", self.db.pool).over(work)).detach();
    }

    /// Makes every target drop its part and its handles. That ends the destroy, unless records are left.
    async fn destroy_on_targets(&self, cluster: &Rc<Cluster>, cont: Uuid) -> Result<()> {
        let request = ContTargetDestroyRequest { pool: self.db.pool, cont };
        let dropped = cluster.broadcast_all::<_, ()>(&self.db.ranks(), Opcode::ContTargetDestroy, &request).await;
        // Another container may get its UUID.
        dropped.and(self.pool_map.forget_losses(cluster, cont).await)?;
        let state = self.db.state.borrow();
        if !state.is_destroying(cont) || !state.destroy_step(cont).is_empty() {
            return Ok(());
        }
        let changes = state.last_destroy_step(cont);
        drop(state);
        self.db.change(changes)
    }
}
