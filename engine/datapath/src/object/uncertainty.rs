//! The uncertainty window of transactions' reads (`daos_wire::tx`).
//!
//! Cost: a look at the object's newest epoch, if it has not changed since the transaction began. Else a look-up of the key. A read of a
//! whole shard that has changed after the window visits its dkeys, once for each transaction.

use super::session::{Scope, Session};
use crate::io::reply::decode;
use crate::io::validate::check_key;
use crate::shard::locks::Locks;
use crate::xstream::state::Target;
use daos_common::hlc::MAX_OFFSET;
use daos_common::{Der, Epoch, Result};
use daos_fabric::Incoming;
use daos_vos::Scan;
use daos_wire as wire;
use daos_wire::object::ObjHeader;
use daos_wire::tx::{ReadScope, TxValidateRequest};
use std::rc::Rc;

/// Scans of whole shards whose result is kept, for each container.
const SCANS_KEPT: usize = 64;

/// Checks the reads of a transaction that has no writes.
pub async fn validate(target: &Rc<Target>, incoming: &Incoming) -> Result<Vec<u8>> {
    let TxValidateRequest { header, scopes } = decode(target, incoming)?;
    for scope in &scopes {
        if let ReadScope::Dkey(dkey) | ReadScope::Akey { dkey, .. } = scope {
            check_key("dkey", dkey)?;
        }
    }
    let session = Session::open(target, &header).await?;
    session.grant.check_read()?;
    target.catch_up(&session.shard).await?;
    session.shard.check_map_version(header.map_version)?;
    session.check_certain(target, &header, scopes).await?;
    target.check_lease(&session.shard)?;
    wire::encode(&())
}

impl Scope<'_> {
    pub(super) fn read_scope(self) -> Option<ReadScope> {
        match self {
            Scope::Dkey(dkey) => Some(ReadScope::Dkey(dkey.to_vec())),
            Scope::Object => Some(ReadScope::Object),
            Scope::Container | Scope::Fetched(_) => None,
        }
    }
}

impl Session {
    /// That nothing in the scopes has a version in the uncertainty window after the header's epoch.
    ///
    /// # Errors
    /// `TX_RESTART`: something has; `TX_BUSY`: the outcome of a transaction takes too long; `INVAL`: a bad key.
    pub(super) async fn check_certain(
        &self,
        target: &Target,
        header: &ObjHeader,
        scopes: impl IntoIterator<Item = ReadScope>,
    ) -> Result<()> {
        let window = (header.epoch, header.epoch.saturating_add(MAX_OFFSET));
        // What is prepared from now on was not acknowledged before this request.
        let prepared_until = target.clock.now().min(window.1);
        for scope in scopes {
            let dkey = match &scope {
                ReadScope::Dkey(dkey) | ReadScope::Akey { dkey, .. } => Some(dkey.as_slice()),
                ReadScope::Object | ReadScope::Presumed { .. } => None,
            };
            target
                .lock_waiters
                .wait_while(&self.dtx.locks, |locks: &Locks| locks.blocks_read(self.oid, dkey, prepared_until))
                .await?;
            let has_changed = match scope {
                ReadScope::Object => self.shard_changed_in(target, window).await?,
                scope => self.cont.conflicts().changed_in(self.oid, &scope, window)?,
            };
            if has_changed {
                let oid = self.oid.oid;
                return Err(Der::TX_RESTART
                    .err(format!("object {oid} has changed at about the time when the transaction began")));
            }
        }
        Ok(())
    }

    async fn shard_changed_in(&self, target: &Target, window: (Epoch, Epoch)) -> Result<bool> {
        let (certain, key, mut after) = (&self.dtx.certain.0, (self.oid, window.0), Vec::new());
        if certain.borrow().contains(&key) {
            return Ok(false);
        }
        loop {
            match self.cont.conflicts().shard_changed_in(self.oid, window, &after)? {
                Scan::Changed => return Ok(true),
                Scan::Unchanged => break,
                Scan::GoesOnAfter(dkey) => after = dkey,
            }
            target.yield_turn().await;
        }
        // Several steps mean that the shard has a version after the window, so the clock is past it.
        if !after.is_empty() {
            let mut certain = certain.borrow_mut();
            certain.truncate(SCANS_KEPT - 1);
            certain.push_front(key);
        }
        Ok(false)
    }
}
