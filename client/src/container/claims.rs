//! Claims open files at the pool service (`daos_wire::claims`).

use super::claim_set::ClaimSet;
use super::handle::Container;
use crate::runtime::context::Context;
use daos_common::{Der, ObjectId, Result};
use daos_wire::Opcode;
use daos_wire::claims::{BATCH, ClaimFilesReply, ClaimFilesRequest};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::PoisonError;
use uuid::Uuid;

/// How often one call begins anew, because the service has another leader.
const RESTARTS_MAX: usize = 4;

impl Container {
    /// Claims or renews these files, and gives up the others of the last call. Only the difference is sent. Calls must not overlap.
    ///
    /// # Errors
    /// `UNREG`: the service is of release 0.3 or older; `OVERFLOW`: only some are claimed; as [`Container::query`].
    pub async fn claim_files(&self, context: &Rc<Context>, files: &BTreeSet<ObjectId>) -> Result<()> {
        let slot = || self.claims.lock().unwrap_or_else(PoisonError::into_inner);
        let mut set = std::mem::take(&mut *slot());
        let outcome = self.send_claims(context, &mut set, files).await;
        *slot() = set;
        outcome
    }

    async fn send_claims(&self, context: &Rc<Context>, set: &mut ClaimSet, files: &BTreeSet<ObjectId>) -> Result<()> {
        let mut restarts = 0;
        while restarts < RESTARTS_MAX {
            let request = set.unanswered.take().unwrap_or_else(|| self.next_request(set, files));
            match self.call(context, Opcode::ContClaimFiles, &request).await {
                Ok(ClaimFilesReply::Renewed) => {
                    request.remove.iter().for_each(|file| _ = set.files.remove(file));
                    set.files.extend(request.add);
                    set.sequence += 1;
                }
                Ok(ClaimFilesReply::Unknown) => {
                    set.files.clear();
                    restarts += 1;
                }
                Err(error) => {
                    set.unanswered = (error.code() != Der::OVERFLOW).then_some(request);
                    return Err(error);
                }
            }
            if set.files == *files {
                return Ok(());
            }
        }
        Err(Der::AGAIN.err("the pool service keeps losing the claims on open files"))
    }

    fn next_request(&self, set: &mut ClaimSet, files: &BTreeSet<ObjectId>) -> ClaimFilesRequest {
        if set.files.is_empty() {
            *set = ClaimSet { claimant: Uuid::new_v4(), ..ClaimSet::default() };
        }
        let remove: Vec<_> = set.files.difference(files).copied().take(BATCH).collect();
        // Apart, so that a full service doesn't refuse the removals.
        let add = files.difference(&set.files).copied().take(if remove.is_empty() { BATCH } else { 0 }).collect();
        let ClaimSet { claimant, sequence, .. } = *set;
        ClaimFilesRequest { pool: self.pool.uuid, cont_handle: self.handle, claimant, sequence, add, remove }
    }
}
