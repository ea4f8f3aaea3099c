//! Large data of transactions that a client has this target read before their commit (`daos_wire::tx`).
//!
//! It goes to its place for good as that of a single update does, by RMA and without a copy. No key is held meanwhile, and nothing
//! of it is durable. What no part comes for is dropped with the next data from its client's slot, or after [`KEPT`].

use super::Anchor;
use crate::object::{Arrival, check_iods, check_regions};
use crate::target::share::Share;
use crate::target::{Target, aggregation};
use daos_common::checksum::Sums;
use daos_common::{Der, Iod, OperationId, Result};
use daos_fabric::Incoming;
use daos_vos::Staged;
use daos_wire as wire;
use daos_wire::tx::{PARTS_MAX_BYTES, TxStageRequest};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::{Duration, Instant};
use uuid::Uuid;

/// How long data waits for its part: a program may compute for long before it looks after its operations again.
const KEPT: Duration = Duration::from_secs(60);
const SWEEP_EVERY: Duration = Duration::from_secs(10);

/// Session, slot and sequence of an operation, and the name of some of its data.
type Name = (u64, u32, u32, u64);

fn name(operation: OperationId, id: u64) -> Name {
    (operation.session, operation.slot, operation.sequence, id)
}

/// Data in one container that waits for its parts.
#[derive(Default)]
pub struct Staging {
    waiting: RefCell<BTreeMap<Name, Waiting>>,
    is_swept: Cell<bool>,
}

struct Waiting {
    request: TxStageRequest,
    data: Staged,
    since: Instant,
}

/// Reads the data of an update from a client, and keeps it.
pub(super) async fn stage(target: &Rc<Target>, incoming: &Incoming) -> Result<Vec<u8>> {
    let request: TxStageRequest = wire::decode(incoming.message.body())?;
    let (iods, sums) = (&request.iods[..], request.sums.as_ref());
    let bytes = check_iods(iods)?;
    if bytes > PARTS_MAX_BYTES as u64 {
        return Err(Der::REC2BIG.err(format!("{bytes} bytes for a transaction; at most {PARTS_MAX_BYTES}")));
    }
    check_regions(&request.regions, bytes)?;
    let (share, grant) = target.grant(request.pool, request.cont_handle).await?;
    grant.check_write()?;
    grant.check_scheme(sums)?;
    sums.map_or(Ok(()), |sums| sums.check_count(iods))?;
    share.opened(grant.cont)?.dtx.staging.drop_before(request.operation);

    let _held = target.budget.take(incoming.peer(), bytes).await;
    let deadline = Instant::now() + aggregation::RELIEF_PATIENCE;
    let mut data = loop {
        match share.container(grant.cont)?.stage(iods) {
            Err(full) if full.code() == Der::NOSPACE && aggregation::relieve(target, &share, bytes, deadline).await => {
            }
            outcome => break outcome?,
        }
    };
    let arrival = Arrival { target, store: share.store()?, iods, sums: sums.filter(|_| grant.verify_updates) };
    let arrived = arrival.pull(incoming, &mut data, &request.regions).await;
    arrived.inspect_err(|error| target.counters.damaged_updates.add(u64::from(error.code() == Der::CSUM)))?;

    // Anew: the container may be on its way out by now.
    let staging = &share.opened(grant.cont)?.dtx.staging;
    let (name, since) = (name(request.operation, request.id), target.runtime.now());
    staging.waiting.borrow_mut().insert(name, Waiting { request, data, since });
    staging.sweep_later(target, &share, grant.cont);
    wire::encode(&())
}

impl Staging {
    /// Gives the data that an update of a part names.
    ///
    /// # Errors
    /// `INPROGRESS`: it isn't here, and the client is to send it with the part; `INVAL`: it came with another description.
    pub(super) fn take(&self, operation: OperationId, id: u64, iods: &[Iod], sums: Option<&Sums>) -> Result<Staged> {
        match self.waiting.borrow_mut().remove(&name(operation, id)) {
            Some(Waiting { request, data, .. }) if request.iods == iods && request.sums.as_ref() == sums => Ok(data),
            Some(_) => Err(Der::INVAL.err("an update describes its data otherwise than when it was staged")),
            None => Err(Der::INPROGRESS.err("the staged data of a transaction is no longer here")),
        }
    }

    /// Drops all.
    pub fn clear(&self) {
        self.waiting.borrow_mut().clear();
        // The sweeper ends when it misses the container, which may live on after all.
        self.is_swept.set(false);
    }

    /// Drops what earlier operations in the same slot have left.
    fn drop_before(&self, operation: OperationId) {
        let earlier = name(OperationId { sequence: 0, ..operation }, 0)..name(operation, 0);
        self.waiting.borrow_mut().extract_if(earlier, |_, _| true).for_each(drop);
    }

    /// Has what is old dropped in the background, as long as there is something.
    fn sweep_later(&self, target: &Rc<Target>, share: &Rc<Share>, cont: Uuid) {
        if self.is_swept.replace(true) {
            return;
        }
        let (anchor, runtime) = (Anchor::new(target, share, cont), target.runtime.clone());
        let task = async move {
            loop {
                runtime.sleep(SWEEP_EVERY).await;
                let Some((_, opened)) = anchor.here() else { return };
                let (now, mut waiting) = (runtime.now(), opened.dtx.staging.waiting.borrow_mut());
                waiting.retain(|_, data| now.duration_since(data.since) < KEPT);
                if waiting.is_empty() {
                    return opened.dtx.staging.is_swept.set(false);
                }
            }
        };
        target.runtime.spawn(task).detach();
    }
}
