//! Requests about claims on open files (`daos_wire::claims`).

use super::claim_table::ClaimTable;
use super::state::ContService;
use crate::membership::cluster::Cluster;
use daos_common::acl::perm;
use daos_common::{Der, Result};
use daos_wire::claims::{ClaimFilesReply, ClaimFilesRequest, ClaimsQuery, ClaimsReply};
use std::cell::RefMut;

impl ContService {
    /// Changes and renews a client's claims.
    ///
    /// # Errors
    /// `NO_HDL`; `NO_PERM`; `INVAL`; `OVERFLOW`: there are too many.
    pub fn claim_files(&self, cluster: &Cluster, request: &ClaimFilesRequest) -> Result<ClaimFilesReply> {
        let handle = self.db.cont_handle(request.cont_handle)?;
        if handle.permissions & perm::READ == 0 {
            return Err(Der::NO_PERM.err(format!("the handle does not allow reading container {}", handle.cont)));
        }
        self.claim_table(cluster).change(handle.cont, request, cluster.node.runtime.now())
    }

    /// Tells a target which files are claimed.
    pub fn query_claims(&self, cluster: &Cluster, ClaimsQuery { cont, files, .. }: ClaimsQuery) -> ClaimsReply {
        let mut table = self.claim_table(cluster);
        let now = cluster.node.runtime.now();
        ClaimsReply { claimed: table.claimed(cont, files, now), coverage: table.coverage(cont, now) }
    }

    /// Has a new leader begin to wait for renewals. It is called before each request, so containers that are opened later don't wait.
    pub fn expect_claims(&self, cluster: &Cluster) {
        self.claim_table(cluster);
    }

    fn claim_table(&self, cluster: &Cluster) -> RefMut<'_, ClaimTable> {
        let tenure = self.db.replica.tenure();
        let inherited = || {
            let state = self.db.state.borrow();
            state.conts.keys().map(|cont| (*cont, state.open.of(*cont).count > 0)).collect()
        };
        RefMut::map(self.claims.borrow_mut(), |table| {
            table.take_if(|table| table.tenure != tenure);
            table.get_or_insert_with(|| ClaimTable::new(tenure, inherited(), cluster.node.runtime.now()))
        })
    }
}
