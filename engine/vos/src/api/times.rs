//! The operations of [`VosCont`] on the modification times of objects. An absent object has the times 0.

use super::container::VosCont;
use crate::index::object::Object;
use crate::media::arena::Arena;
use crate::media::run::Room;
use crate::media::tx::Tx;
use crate::media::version::Hlc;
use crate::ops::times::{self, Times};
use daos_common::{Epoch, Result, UnitOid};
use daos_failpoints::planted::{self, Bug};
use daos_wire::stream::Times as ObjectTimes;

impl VosCont {
    /// Promises that no snapshot is, or will be, after `epoch` and before a write that is committed until the next call. Writes then keep no
    /// times for such snapshots. A container is opened with `Epoch::MAX`.
    pub fn set_snapshot_bound(&self, epoch: Epoch) {
        self.cont.snapshot_bound.set(if planted::is(Bug::SnapshotTimesNotKept) { Hlc::MIN } else { Hlc(epoch) });
    }

    /// When a dkey of an object was last created or punched.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub fn keys_changed(&self, oid: UnitOid) -> Result<Epoch> {
        Ok(self.snapshot_times(oid, Epoch::MAX)?.keys_changed)
    }

    /// The times of an object in a snapshot, or with `Epoch::MAX` now. Until the object is migrated to format 9 this is [`VosCont::times_at`].
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub fn snapshot_times(&self, oid: UnitOid, epoch: Epoch) -> Result<ObjectTimes> {
        self.times(oid, Hlc(epoch), times::in_snapshot)
    }

    /// The newest write to an object at or before any epoch, and the newest change to its set of dkeys, by the versions that are left.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub fn times_at(&self, oid: UnitOid, epoch: Epoch) -> Result<(Epoch, Epoch)> {
        self.times(oid, Hlc(epoch), times::searched).map(|times| (times.written, times.keys_changed))
    }

    /// Whether a snapshot may show other times of an object than the present ones, or none.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub fn has_past_times(&self, oid: UnitOid) -> Result<bool> {
        self.inner.read(&self.cont, |mem| {
            Ok(self.cont.object(mem, oid)?.is_some_and(|object| object.has_marks || !object.stores_times))
        })
    }

    /// Gives a rebuilt shard the times of its source: the versions that were copied may not show them. Later writes keep theirs.
    /// Since format 9 `history` has the source's present times, followed by those in its snapshots.
    ///
    /// # Errors
    /// `NOSPACE`; `DF_INVAL`.
    pub fn take_history(&self, oid: UnitOid, times: Times, history: &[ObjectTimes]) -> Result<()> {
        self.inner.write(&self.cont, |state| {
            let mut tx = Tx::begin(state, Room::Rebuild)?;
            times::adopt(&mut tx, &self.cont, oid, times, history)?;
            tx.commit()
        })
    }

    fn times(
        &self,
        oid: UnitOid,
        epoch: Hlc,
        find: fn(&Arena, &Object, Hlc) -> Result<ObjectTimes>,
    ) -> Result<ObjectTimes> {
        self.inner.read(&self.cont, |mem| match self.cont.object(mem, oid)? {
            Some(object) => find(mem, &object, epoch),
            None => Ok(ObjectTimes { written: 0, keys_changed: 0 }),
        })
    }
}
