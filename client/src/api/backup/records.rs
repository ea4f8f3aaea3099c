//! The entries of a frame as requests: the sender fetches their data, the receiver punches and updates.
//!
//! Different dkeys are independent, and are read or written at the same time. What concerns one dkey is done in order, since
//! writes to one stripe of an erasure-coded object would restart each other.

use super::listing::explain;
use crate::container::handle::Container;
use crate::object::handle::{OPEN_NEVER_PUNCHED, OPEN_RO, OPEN_RW, Object};
use crate::runtime::context::Context;
use crate::runtime::memory::UserMemory;
use crate::tx::view::View;
use daos_common::{Der, Epoch, Iod, IodKind, Iods, Result};
use daos_wire::diff::Entry;
use futures_util::{StreamExt, stream};
use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;

/// Dkeys that are read or written at once.
const CONCURRENT_DKEYS: usize = 32;

/// What a frame does to one dkey, in this order.
struct DkeyChange<'e> {
    object: Arc<Object>,
    dkey: &'e [u8],
    punched: bool,
    punched_akeys: Vec<Vec<u8>>,
    /// Values and extents that are gone.
    holes: Iods,
    values: Iods,
    /// The data of each of `values`.
    memory: Vec<UserMemory>,
}

/// What a frame does.
#[derive(Default)]
struct Work<'e> {
    punched: Vec<Arc<Object>>,
    dkeys: Vec<DkeyChange<'e>>,
}

/// Reads the data of entries at an epoch into `data`, which has its length.
///
/// # Errors
/// `DATA_LOSS`: a fetch finds something else than the entries say; as [`Object::fetch`] and [`explain`].
pub(super) async fn fetch(
    context: &Rc<Context>,
    container: &Arc<Container>,
    epoch: Epoch,
    entries: &[Entry],
    data: &mut [u8],
) -> Result<()> {
    let work = Work::of(container, OPEN_RO, entries, &UserMemory::of_buffer(data))?;
    let changes = work.dkeys.iter().filter(|change| !change.values.is_empty());
    all(changes.map(|change| change.fetch(context, epoch))).await
}

/// Makes the changes of entries. Doing so again has no further effect.
///
/// # Errors
/// As [`Object::open`], [`Object::punch`] and [`Object::update`].
pub(super) async fn apply(
    context: &Rc<Context>,
    container: &Arc<Container>,
    entries: &[Entry],
    data: &[u8],
) -> Result<()> {
    let work = Work::of(container, OPEN_RW, entries, &UserMemory::of_bytes(data))?;
    all(work.punched.iter().map(|object| object.punch(context, View::Newest, 0))).await?;
    all(work.dkeys.iter().map(|change| change.apply(context))).await
}

/// Runs many requests at once; the first error. After one, no more are begun, but those under way end: they use the caller's memory.
async fn all(requests: impl Iterator<Item = impl Future<Output = Result<()>>>) -> Result<()> {
    let (has_failed, mut first) = (Cell::new(false), Ok(()));
    let mut outcomes = stream::iter(requests.take_while(|_| !has_failed.get())).buffer_unordered(CONCURRENT_DKEYS);
    while let Some(outcome) = outcomes.next().await {
        first = first.and(outcome);
        has_failed.set(first.is_err());
    }
    first
}

impl<'e> Work<'e> {
    fn of(container: &Arc<Container>, mode: u32, entries: &'e [Entry], data: &UserMemory) -> Result<Work<'e>> {
        let (mut work, mut object, mut akey) = (Work::default(), None, None);
        let stray = || Der::PROTO.err("a change without its object or key");
        for entry in entries {
            let (size, recx) = match entry {
                Entry::Object { oid, punched } => {
                    object = Some(Object::open(container, *oid, mode)?);
                    // As a removal, which leaves nothing of a file. No other handle is open that could have cached its place.
                    work.punched
                        .extend(punched.then(|| Object::open(container, *oid, mode | OPEN_NEVER_PUNCHED)).transpose()?);
                    continue;
                }
                Entry::Dkey { key, punched } => {
                    let (object, punched) = (object.clone().ok_or_else(stray)?, *punched);
                    let (punched_akeys, holes, values, memory) = Default::default();
                    work.dkeys.push(DkeyChange { object, dkey: key, punched, punched_akeys, holes, values, memory });
                    continue;
                }
                Entry::Akey { key, punched } => {
                    work.dkeys.last_mut().ok_or_else(stray)?.punched_akeys.extend(punched.then(|| key.clone()));
                    akey = Some(&key[..]);
                    continue;
                }
                Entry::Value { size } => (*size, None),
                Entry::Extent { recx, size } => (*size, Some(*recx)),
            };
            let (change, akey) = (work.dkeys.last_mut().ok_or_else(stray)?, akey.ok_or_else(stray)?);
            let iods = if size == 0 { &mut change.holes } else { &mut change.values };
            let kind = if recx.is_some() { IodKind::Array } else { IodKind::Single };
            match (iods.last_mut(), recx) {
                (Some(last), Some(recx)) if (last.kind, last.size, &last.akey[..]) == (kind, size, akey) => {
                    last.recxs.push(recx);
                }
                _ => iods.push(Iod { akey: akey.into(), kind, size, recxs: recx.into_iter().collect(), flags: 0 }),
            }
        }
        let mut at = 0;
        for change in &mut work.dkeys {
            for iod in &change.values {
                let bytes = iod.data_bytes()?;
                change.memory.push(data.slice(at, bytes));
                at += bytes;
            }
        }
        Ok(work)
    }
}

impl DkeyChange<'_> {
    async fn fetch(&self, context: &Rc<Context>, epoch: Epoch) -> Result<()> {
        let (dkey, iods) = (self.dkey.into(), self.values.clone());
        let found = self.object.fetch(context, View::At(epoch), 0, dkey, iods, &self.memory).await.map_err(explain)?;
        let records = |recxs: &[daos_common::Recx]| recxs.iter().map(|recx| u128::from(recx.nr)).sum::<u128>();
        for (iod, found) in self.values.iter().zip(found) {
            if found.size != iod.size || records(&found.present) != records(&iod.recxs) {
                return Err(Der::DATA_LOSS.err(format!(
                    "object {}: its shards disagree about akey {}; see `daos container check`",
                    self.object.oid(),
                    daos_common::error::shortened(&iod.akey.escape_ascii().to_string())
                )));
            }
        }
        Ok(())
    }

    async fn apply(&self, context: &Rc<Context>) -> Result<()> {
        let (object, view) = (&self.object, &View::Newest);
        if self.punched {
            object.punch_dkey(context, view, 0, self.dkey.to_vec()).await?;
        }
        if !self.punched_akeys.is_empty() {
            object.punch_akeys(context, view, 0, self.dkey.to_vec(), self.punched_akeys.clone()).await?;
        }
        for (iods, memory) in [(&self.holes, &[][..]), (&self.values, &self.memory)] {
            if !iods.is_empty() {
                object.update(context, view, 0, self.dkey.into(), iods.clone(), memory).await?;
            }
        }
        Ok(())
    }
}
