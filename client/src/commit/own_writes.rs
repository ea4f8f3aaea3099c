//! Tells a handle's cache ([`crate::cache`]) of that handle's own writes, for which the engines recall nothing.

use crate::cache::contents::{Edit, EntryWrite};
use crate::cache::table::{Cache, Outcome, Write, WriteScope};
use crate::container::handle::Container;
use crate::runtime::context::Context;
use crate::tx::sets::Change;
use daos_common::ids::TYPE_BYTE_ARRAY;
use daos_common::{Der, Epoch, Iod, IodKind, Key, ObjectId, Recx, Result, flags, head};
use daos_wire::entries::INODE_AKEY;
use std::collections::BTreeMap;

/// Writes that are under way. If it is dropped before [`OwnWrites::end`], their outcome is unknown.
pub(crate) struct OwnWrites<'a> {
    context: &'a Context,
    cache: &'a Cache,
    writes: Vec<Write>,
    outcome: Outcome,
}

/// The edits of an object's dkeys; `None` if all of it is changed.
type Edits = Option<BTreeMap<Key, Vec<Edit>>>;

impl<'a> OwnWrites<'a> {
    /// Begins the changes of one commit. With `unlinks` it also punches heads beside their directories that it doesn't name.
    pub(crate) fn begin<'c>(
        context: &'a Context,
        container: &'a Container,
        changes: impl Iterator<Item = (ObjectId, &'c Change)>,
        unlinks: bool,
    ) -> Option<Box<OwnWrites<'a>>> {
        let (cache, mut files, mut others) = (container.cache()?, Vec::new(), BTreeMap::<ObjectId, Edits>::new());
        let mut only_cells = None;
        for (oid, change) in changes {
            match oid.file().type_byte() == TYPE_BYTE_ARRAY {
                true => {
                    only_cells =
                        cells_of(change).filter(|_| files.is_empty() && oid.is_head() && container.times_class == 0);
                    files.push(oid.file());
                }
                false => add_edits(others.entry(oid).or_insert_with(|| Some(BTreeMap::new())), change),
            }
        }
        files.dedup();
        let write = |oid, scope| Write { oid, scope, generation: 0, alone_at: None };
        let scope = move |file, lease| match only_cells {
            Some(cells) if lease != file => WriteScope::Head { file, cells, before: None },
            _ => WriteScope::File(file),
        };
        let of_file = |file| container.leases_of_file(file).map(move |lease| write(lease, scope(file, lease)));
        let mut writes: Vec<Write> = files.into_iter().flat_map(of_file).collect();
        for (oid, edits) in others {
            writes.extend(head::family_beside(oid).filter(|_| unlinks).map(|family| write(family, WriteScope::All)));
            let entries = edits
                .map(|edits| edits.into_iter().map(|(name, edits)| EntryWrite { name, edits, before: None }).collect());
            writes.push(write(oid, entries.map_or(WriteScope::All, WriteScope::Entries)));
        }
        let mut table = cache.lock();
        writes.iter_mut().for_each(|write| table.begin_write(write));
        Some(Box::new(OwnWrites { context, cache, writes, outcome: Outcome::Unknown }))
    }

    /// Ends them.
    pub(crate) fn end(mut self, outcome: &Result<Epoch>) {
        self.outcome = match outcome {
            Ok(epoch) => Outcome::Committed(*epoch),
            Err(error) if is_refusal(error.code()) => Outcome::Refused,
            Err(_) => Outcome::Unknown,
        };
    }
}

impl Drop for OwnWrites<'_> {
    fn drop(&mut self) {
        let (mut table, now) = (self.cache.lock(), self.context.runtime().now());
        self.writes.iter().for_each(|write| table.end_write(write, self.outcome, now));
    }
}

/// Whether an error says that a write has had no effect, and never will.
fn is_refusal(code: Der) -> bool {
    matches!(
        code,
        Der::EXIST
            | Der::NONEXIST
            | Der::TX_RESTART
            | Der::UPDATE_AGAIN
            | Der::TGT_RETRY
            | Der::NOSPACE
            | Der::NO_PERM
            | Der::INVAL
            | Der::REC2BIG
            | Der::DATA_LOSS
    )
}

/// The cells that a change writes, if they are one range of an array's first chunk.
fn cells_of(change: &Change) -> Option<Recx> {
    let Change::Update { dkey, iods, .. } = change else { return None };
    let [Iod { akey, kind: IodKind::Array, size: 1, recxs, .. }] = &iods[..] else { return None };
    let [cells @ Recx { nr: 1.., .. }] = recxs[..] else { return None };
    (**dkey == head::FIRST_DKEY && **akey == *head::CELLS_AKEY).then_some(cells)
}

fn add_edits(of_object: &mut Edits, change: &Change) {
    let Some(edits) = of_object else { return };
    match change {
        Change::Punch { dkeys, .. } if dkeys.is_empty() => *of_object = None,
        Change::Punch { dkeys, akeys, .. } => {
            for dkey in dkeys {
                let edits = edits.entry(dkey[..].into()).or_default();
                edits.extend(akeys.is_empty().then_some(Edit::Punch));
                edits.extend(akeys.iter().map(|akey| Edit::PunchAkey(akey[..].into())));
            }
        }
        Change::Update { dkey, flags, iods, .. } => {
            let (edits, memory, mut at) = (edits.entry(dkey.clone()).or_default(), change.memory(), 0);
            let mut take = |len| {
                at += len;
                Key::from(&*memory.bytes(at - len, len))
            };
            edits.extend((flags & flags::COND_DKEY_INSERT != 0).then_some(Edit::Create));
            for Iod { akey, kind, size, recxs, .. } in iods {
                match (kind, size, **akey == *INODE_AKEY) {
                    (IodKind::Array, 1, true) => {
                        edits.extend(recxs.iter().map(|recx| Edit::Patch(recx.idx, take(recx.nr))))
                    }
                    (IodKind::Single, 1.., false) => edits.push(Edit::Set(akey.clone(), take(*size))),
                    _ => return edits.push(Edit::Other),
                }
            }
        }
    }
}
