//! Limits the heads beside a directory, so that the files of a large one spread over the pool.
//!
//! Entries are counted, since a file that is still empty has no head yet. So are heads, since a file that is renamed away leaves its own.

use super::conditions::Files;
use crate::shard::files::Vacancies;
use daos_common::head::{self, FREE_BITS, HEAD_BYTES};
use daos_common::{Der, Result, UnitOid, flags};
use std::time::Duration;

/// Heads beside one directory.
const HEADS_MAX: usize = 4096;
/// On a target that is half full, they may grow to this part of the free space.
const PART_OF_FREE: u64 = 16;
/// How long a count holds.
const COUNT_TIMEOUT: Duration = Duration::from_secs(5);

impl Files<'_> {
    /// Checks the condition [`flags::NOT_CROWDED`] of an update that inserts an inode into a directory.
    ///
    /// # Errors
    /// `UPDATE_AGAIN`: the file has to get another seed.
    #[inline]
    pub(crate) fn check_crowding(&self, directory: UnitOid, flags: u64, inode: &[u8]) -> Result<()> {
        if flags & flags::NOT_CROWDED == 0 || self.take_vacancy(directory, inode)? {
            return Ok(());
        }
        Err(Der::UPDATE_AGAIN.err("the directory's targets hold enough of its files"))
    }

    fn take_vacancy(&self, directory: UnitOid, inode: &[u8]) -> Result<bool> {
        let (table, now) = (&self.dtx.files.vacancies, self.target.runtime.endpoint().looked_at());
        let Vacancies { left, counted_at } = match table.get(directory).filter(|it| now < it.counted_at + COUNT_TIMEOUT)
        {
            Some(known) => known,
            None => {
                let first = head::named_by(inode).map_or(0, |file| file.hi >> FREE_BITS << FREE_BITS);
                let heads = self.vos.count_shards(first..=first | ((1 << FREE_BITS) - 1), HEADS_MAX)?;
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
}
