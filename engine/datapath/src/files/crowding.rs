//! Limits the heads beside a directory, so that the files of a large one spread over the pool.
//!
//! Entries are counted, since a file that is still empty has no head yet. So are heads, since a file that is renamed away leaves its own.
//!
//! On a small target that many heads would take most of the space. So the heads of one seed, a *family*, also have a budget of bytes.
//! Beyond it, new files get other seeds, and those that were created empty are promoted when they grow.
//!
//! Cost, on targets under 2.5 GiB: a table lookup for each write of a head, and a sample of the family whenever its allowance is used up.

use super::conditions::Files;
use crate::shard::files::{Allowance, Vacancies};
use daos_common::head::{self, CELLS_AKEY, FREE_BITS, HEAD_BYTES};
use daos_common::oclass::ObjectClass;
use daos_common::{Epoch, Iod, ObjectId, Result, UnitOid, flags};
use daos_vos::Count;
use daos_wire::refusal::Refusal;
use std::time::Duration;

/// Heads beside one directory.
const HEADS_MAX: usize = 4096;
/// On a target that is half full, they may grow to this part of the free space.
const PART_OF_FREE: u64 = 16;
/// The budget of a family is this part of the target.
const PART_OF_TARGET: u64 = 10;
/// A family is first measured when this part of its budget has been written.
const PART_UNMEASURED: u64 = 16;
/// Heads that are measured, and the steps for each.
const SAMPLES: usize = 32;
const SAMPLE_STEPS: usize = 256;
/// A file up to this size stays in its head: the space isn't worth the RPCs that a body costs.
const UNPROMOTED_BYTES: u64 = 8 << 10;
/// How long a count holds.
const COUNT_TIMEOUT: Duration = Duration::from_secs(5);

impl Files<'_> {
    /// Checks the condition [`flags::NOT_CROWDED`] of an update that inserts an inode into a directory.
    ///
    /// # Errors
    /// [`Refusal::DirectoryCrowded`].
    #[inline]
    pub(crate) fn check_crowding(&self, directory: UnitOid, flags: u64, inode: &[u8]) -> Result<()> {
        if flags & flags::NOT_CROWDED == 0 || self.take_vacancy(directory, inode)? {
            return Ok(());
        }
        Err(Refusal::DirectoryCrowded.into())
    }

    fn take_vacancy(&self, directory: UnitOid, inode: &[u8]) -> Result<bool> {
        let file = head::named_by(inode).unwrap_or_default();
        if let Some(oid) = head::of(file)
            && !self.take_allowance(UnitOid { oid, ..directory }, 0)?
        {
            return Ok(false);
        }
        let (table, now) = (&self.dtx.files.vacancies, self.target.runtime.endpoint().looked_at());
        let Vacancies { left, counted_at } = match table.get(directory).filter(|it| now < it.counted_at + COUNT_TIMEOUT)
        {
            Some(known) => known,
            None => {
                let heads = self.shards_of_seed(file)?.len();
                Vacancies {
                    left: HEADS_MAX - heads.max(self.vos.count_dkey_records(directory, HEADS_MAX)?),
                    counted_at: now,
                }
            }
        };
        let (space, needed) =
            (self.shard.store()?.vos.space(), (HEADS_MAX - left + 1) as u64 * HEAD_BYTES * PART_OF_FREE);
        let is_short = |free: u64, total: u64| free < total / 2 && free < needed;
        let fits =
            left > 0 && !is_short(space.arena_free, space.arena_total) && !is_short(space.blob_free, space.blob_total);
        table.set(directory, Vacancies { left: left - usize::from(fits), counted_at });
        Ok(fits)
    }

    /// Checks that the family of a head has space for an update.
    ///
    /// # Errors
    /// [`Refusal::HeadsFull`].
    pub(super) fn check_head_space(&self, head: UnitOid, iods: &[Iod]) -> Result<()> {
        let extents = iods.iter().filter(|iod| iod.size != 0).flat_map(|iod| &iod.recxs);
        if self.take_allowance(head, extents.clone().map(|recx| recx.nr).fold(0, u64::saturating_add))? {
            return Ok(());
        }
        // An overwrite needs no more space in the end.
        let end = extents.map(|recx| recx.idx.saturating_add(recx.nr)).max().unwrap_or(0);
        if end > UNPROMOTED_BYTES && end > self.bytes_of(head)? { Err(Refusal::HeadsFull.into()) } else { Ok(()) }
    }

    /// Counts bytes against the budget of a head's family; `false` if that is used up.
    fn take_allowance(&self, head: UnitOid, bytes: u64) -> Result<bool> {
        let space = self.shard.store()?.vos.space();
        let budget = space.arena_total.max(space.blob_total) / PART_OF_TARGET;
        if budget >= HEADS_MAX as u64 * HEAD_BYTES {
            return Ok(true);
        }
        let table = &self.dtx.files.allowances;
        let family = UnitOid { oid: head::family(head.oid), ..head };
        let now = self.target.runtime.endpoint().looked_at();
        let left = match table.get(family).unwrap_or(Allowance::Left(budget / PART_UNMEASURED)) {
            Allowance::Left(left) if left >= bytes => left,
            Allowance::UsedUp(since) if now < since + COUNT_TIMEOUT => return Ok(false),
            _ if !self.has_other_targets(head.oid)? => budget,
            _ => match budget.checked_sub(self.bytes_of_family(head.oid)?) {
                // Overwrites near the limit must not cause a sample each.
                Some(left) => left.max(budget / PART_UNMEASURED),
                None => {
                    table.set(family, Allowance::UsedUp(now));
                    return Ok(false);
                }
            },
        };
        table.set(family, Allowance::Left(left.saturating_sub(bytes)));
        Ok(true)
    }

    /// Whether the pool has more targets than a head has replicas.
    fn has_other_targets(&self, head: ObjectId) -> Result<bool> {
        let replicas = ObjectClass::from_id(head.class())?.tolerated_failures() as usize + 1;
        Ok(self.shard.map.get().is_some_and(|map| map.targets.len() > replicas))
    }

    /// An estimate from evenly spaced samples.
    fn bytes_of_family(&self, head: ObjectId) -> Result<u64> {
        let mut heads = self.shards_of_seed(head.file())?;
        heads.retain(|shard| shard.oid.is_head());
        let stride = heads.len().div_ceil(SAMPLES).max(1);
        heads.chunks(stride).map(|some| Ok(self.bytes_of(some[0])? * some.len() as u64)).sum()
    }

    fn bytes_of(&self, head: UnitOid) -> Result<u64> {
        let mut count = Count::default();
        let is_counted = self.vos.count_records(head, Epoch::MAX, CELLS_AKEY, &mut count, SAMPLE_STEPS)?;
        Ok(if is_counted { count.records.min(HEAD_BYTES) } else { HEAD_BYTES })
    }

    /// The heads and other shards of the files that have the class and seed of this one.
    fn shards_of_seed(&self, file: ObjectId) -> Result<Vec<UnitOid>> {
        let first = file.hi >> FREE_BITS << FREE_BITS;
        self.vos.shards_in(first..=first | ((1 << FREE_BITS) - 1), HEADS_MAX)
    }
}
