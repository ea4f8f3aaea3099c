//! The stored map of [scattered allocations](crate::media::scatter): it has the fragments of the data that the trees point to.

use super::btree::Probe;
use super::root::RootExtension;
use crate::media::bytes::damaged;
use crate::media::run::Run;
use crate::media::scatter::is_scattered;
use crate::media::tx::{State, Tx};
use crate::types::Format;
use daos_common::Result;

/// Stores the fragments of a run that becomes reachable, if it is scattered.
///
/// # Errors
/// `NOSPACE`; `DF_INVAL`.
pub(crate) fn publish(tx: &mut Tx<'_>, run: Run) -> Result<()> {
    if !is_scattered(run) {
        return Ok(());
    }
    let mut root = RootExtension::read(tx)?;
    tx.fragments(run)?.into_iter().try_for_each(|fragment| root.fragments.insert(tx, fragment))?;
    root.store(tx)
}

/// Frees a run of data on either tier. It may be a part of what was allocated.
///
/// # Errors
/// `NOSPACE`: a fragment has to be split; `DF_INVAL`.
pub(crate) fn free(tx: &mut Tx<'_>, run: Run) -> Result<()> {
    tx.free_run(run);
    if !is_scattered(run) {
        return Ok(());
    }
    let (mut root, last) = (RootExtension::read(tx)?, Probe::exact([run.end() - 1, u64::MAX, u64::MAX]));
    while let Some(fragment) = root.fragments.floor(tx, &last)?.filter(|fragment| fragment.virtual_end() > run.unit) {
        root.fragments.remove(tx, &fragment)?;
        fragment.without(run).try_for_each(|rest| root.fragments.insert(tx, rest))?;
    }
    root.store(tx)
}

/// Reads the map when a store is opened. If it is damaged, only scattered data is unreadable.
pub(crate) fn load(state: &mut State) {
    if state.format() < Format::V9 {
        return;
    }
    let State { arena, space, .. } = state;
    let loaded = RootExtension::read(arena).and_then(|root| {
        let overlap = root.fragments.any(arena, |fragment| Ok(!space.scatter.restore(fragment)))?;
        if overlap { Err(damaged("its fragments overlap")) } else { Ok(()) }
    });
    if let Err(error) = loaded {
        tracing::error!("scattered data can't be read: {error}");
        space.scatter.is_damaged = true;
    }
}
