//! Reads the place of a file from its head (`daos_wire::place`).

use super::conditions::Files;
use daos_common::head::MOVED_DKEY;
use daos_common::{Epoch, Result, UnitOid};
use daos_vos::{Between, Question};
use daos_wire::place::{HeadRecord, Place};

impl Files<'_> {
    /// The place of a head's file at an epoch.
    pub(crate) fn place(&self, head: UnitOid, epoch: Epoch) -> Result<Place> {
        let predates_loss = self.shard.map.predates_loss(self.cont, head.oid);
        // Without a loss, a missing record means an empty file, so nobody looks for it.
        let record = if self.vos.has_dkey(head, epoch, &MOVED_DKEY)? {
            HeadRecord::Marker
        } else if predates_loss && self.lacks_record(head, epoch)? {
            HeadRecord::Missing
        } else {
            HeadRecord::Contents
        };
        Ok(Place::of(record, predates_loss))
    }

    /// Checks that a head has its file at an epoch.
    ///
    /// # Errors
    /// [`Place::refusal`].
    pub(crate) fn check_in_head(&self, head: UnitOid, epoch: Epoch) -> Result<()> {
        self.place(head, epoch)?.refusal().map_or(Ok(()), |refusal| Err(refusal.into()))
    }

    /// Whether a head may have had no write by an epoch. Where that isn't known, its file was empty, and so was the body.
    #[cold]
    fn lacks_record(&self, head: UnitOid, epoch: Epoch) -> Result<bool> {
        if self.vos.snapshot_times(head, Epoch::MAX)?.written == 0 {
            return Ok(true);
        }
        // Past times are stored only for snapshots. At other epochs the versions tell.
        if self.vos.snapshot_times(head, epoch)?.written > 0 || self.vos.times_at(head, epoch)?.0 > 0 {
            return Ok(false);
        }
        // Aggregation leaves no version of an empty file. An unwritten head takes only the marker or a punch, so one that has had neither
        // holds its file, and a reader that was sent to the body would go on to write there.
        let since = Between { since: epoch, until: Epoch::MAX };
        self.vos.is_overwritten(head, since, &MOVED_DKEY, Question::Exists)
    }
}
