//! Raft state machine of the pool service. Applying changes only memory, so it can't fail, whatever an entry's size.

use super::store::Store;
use super::types::{Applied, Types};
use daos_common::{Der, Result};
use daos_datapath::runtime::mailbox::yield_now;
use daos_failpoints::planted::{self, Bug};
use daos_raft::{AsyncStateMachine, Entry, Snapshot};
use std::cell::Cell;
use std::rc::Rc;

/// Records that are changed between two pauses for other tasks.
pub(super) const SLICE_RECORDS: usize = 16;

/// The state machine. Clones are the same.
#[derive(Clone)]
pub(super) struct Machine {
    pub store: Rc<Store>,
    /// Bytes of the entries that were applied since the last snapshot.
    pub log_bytes: Rc<Cell<u64>>,
}

impl AsyncStateMachine<Types> for Machine {
    fn applied(&self) -> Applied {
        self.store.image().applied.clone()
    }

    async fn apply(&self, entries: Vec<Entry<Types>>) -> Result<Vec<bool>> {
        // On a clone, so that nobody sees a part of an entry.
        let mut image = self.store.image().clone();
        let (mut outcomes, mut changed) = (Vec::new(), 0usize);
        for entry in entries {
            let due = image.advance(entry);
            outcomes.push(due.is_some());
            let Some(writes) = due else { continue };
            if planted::is(Bug::LargeEntryNotApplied) && writes.list.len() > 1000 {
                return Err(Der::INVAL.err("too many records in one entry"));
            }
            self.log_bytes.set(self.log_bytes.get() + writes.bytes);
            for (key, value) in writes.list.iter() {
                image.write(key, value.as_ref());
                changed += 1;
                if changed.is_multiple_of(SLICE_RECORDS) {
                    yield_now().await;
                }
            }
        }
        self.store.advance(image);
        Ok(outcomes)
    }

    async fn snapshot(&self) -> Result<Snapshot<Types>> {
        self.log_bytes.set(0);
        Ok(self.applied().snapshot::<Types>(self.store.image().clone()))
    }

    async fn install(&self, snapshot: &Snapshot<Types>) -> Result<()> {
        self.store.install(snapshot.snapshot.clone()).await
    }
}
