//! Staged data that waits for the commit of its transaction, by operation ID.

use daos_common::checksum::Sums;
use daos_common::{Der, Iod, OperationId, Result};
use daos_vos::Staged;
use daos_wire::tx::TxStageRequest;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Instant;

/// Session, slot and sequence of an operation, and the name of some of its data.
type Name = (u64, u32, u32, u64);

pub(crate) fn name(operation: OperationId, id: u64) -> Name {
    (operation.session, operation.slot, operation.sequence, id)
}

/// Data in one container that waits for its parts.
#[derive(Default)]
pub struct Staging {
    pub(crate) waiting: RefCell<BTreeMap<Name, Waiting>>,
    pub(crate) is_swept: Cell<bool>,
}

impl Staging {
    /// Gives the data that an update of a part names.
    ///
    /// # Errors
    /// `INPROGRESS`: it isn't here, and the client is to send it with the part; `INVAL`: it came with another description.
    pub(crate) fn take(&self, operation: OperationId, id: u64, iods: &[Iod], sums: Option<&Sums>) -> Result<Staged> {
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
    pub(crate) fn drop_before(&self, operation: OperationId) {
        let earlier = name(OperationId { sequence: 0, ..operation }, 0)..name(operation, 0);
        self.waiting.borrow_mut().extract_if(earlier, |_, _| true).for_each(drop);
    }
}

pub(crate) struct Waiting {
    pub(crate) request: TxStageRequest,
    pub(crate) data: Staged,
    pub(crate) since: Instant,
}
