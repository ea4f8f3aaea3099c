//! Conditions on where a file is: in its head, within a reach, or ending where an append begins.

use crate::shard::lost::LostShard;
use crate::shard::pool_shard::PoolShard;
use crate::shard::transactions::Transactions;
use crate::xstream::state::Target;
use daos_common::flags::{AT_END, IN_HEAD, LAYOUT_CONDITIONS};
use daos_common::head::{CELLS_AKEY, FIRST_DKEY, MOVED_DKEY};
use daos_common::lost::data_loss;
use daos_common::reach::Reach;
use daos_common::{Der, Epoch, Iod, Result, UnitOid};
use daos_vos::{GET_DKEY, GET_MAX, GET_RECX, VosCont};
use daos_wire::object::ObjQueryKeyReply;
use daos_wire::place::MAY_PROMOTE;
use daos_wire::refusal::Refusal;
use daos_wire::tx::{TxPart, TxWrite};
use std::rc::Rc;
use std::time::Duration;
use uuid::Uuid;

/// How long updates of a head wait after they have made its move restart.
const MOVE_PRIORITY: Duration = Duration::from_millis(500);

/// The files of a container on this target.
#[derive(Clone, Copy)]
pub(crate) struct Files<'a> {
    pub(crate) target: &'a Rc<Target>,
    pub(crate) shard: &'a Rc<PoolShard>,
    pub(crate) cont: Uuid,
    /// The container handle of the request.
    pub(crate) handle: Uuid,
    pub(crate) vos: &'a VosCont,
    pub(crate) dtx: &'a Rc<Transactions>,
}

impl Files<'_> {
    /// How far a file may reach, by a shard of its home. Registrations may have been lost, or be yet to come from a returning target.
    /// Nothing registers at a head, so there it tells only whether the file predates a loss.
    pub(crate) fn reach(&self, home: UnitOid) -> Result<Reach> {
        let may_come = self.shard.map.is_reintegrating() && !home.oid.is_head();
        let is_unknown = may_come || self.shard.map.predates_loss(self.cont, home.oid);
        if is_unknown { Ok(Reach::All) } else { self.vos.reach(home) }
    }

    /// The last extent of the array in a shard.
    pub(crate) fn end(&self, oid: UnitOid, epoch: Epoch) -> Result<ObjQueryKeyReply> {
        self.vos.query_key(oid, epoch, GET_MAX | GET_DKEY | GET_RECX, &[], CELLS_AKEY)
    }

    /// Checks the [`LAYOUT_CONDITIONS`] of an update, or of a punch, which has no descriptors. Nobody else holds its locks.
    ///
    /// # Errors
    /// A [`Refusal`]; `TX_BUSY`: the file is being promoted; `DATA_LOSS`.
    #[inline]
    pub(crate) fn check(&self, oid: UnitOid, flags: u64, iods: &[Iod]) -> Result<()> {
        if flags & LAYOUT_CONDITIONS == 0 { Ok(()) } else { self.check_each(oid, flags, iods) }
    }

    fn check_each(&self, oid: UnitOid, flags: u64, iods: &[Iod]) -> Result<()> {
        if self.shard.map.has_losses()
            && LostShard::at(&self.shard.map, self.cont, self.vos, oid, Epoch::MAX)?.is_some()
        {
            return Err(data_loss(oid.oid.file()));
        }
        if flags & IN_HEAD != 0 {
            self.check_in_head(oid, Epoch::MAX)?;
            if !iods.is_empty() && self.dtx.files.moving.get(oid).is_some_and(|until| self.target.runtime.now() < until)
            {
                return Err(Der::TX_BUSY.err("the file is being moved out of its head"));
            }
        }
        let allowed = Reach::allowed_by(flags);
        if allowed != Reach::All && self.reach(oid)? > allowed {
            return Err(Refusal::BeyondReach.into());
        }
        if flags & AT_END != 0 {
            let ObjQueryKeyReply { dkey, recx, .. } = self.end(oid, Epoch::MAX)?;
            let start = iods.first().and_then(|iod| iod.recxs.first()).map(|first| first.idx);
            if dkey.is_some_and(|dkey| dkey != FIRST_DKEY) || start != Some(recx.map_or(0, |last| last.idx + last.nr)) {
                return Err(Refusal::NotAtEnd.into());
            }
        }
        // Last, so that an update which is refused anyway uses none of the allowance.
        if flags & MAY_PROMOTE != 0 && oid.oid.is_head() { self.check_head_space(oid, iods) } else { Ok(()) }
    }

    /// As [`Files::check`], of all writes of a part.
    ///
    /// # Errors
    /// As [`Files::check`].
    pub(crate) fn check_part(&self, part: &TxPart) -> Result<()> {
        part.writes.iter().try_for_each(|write| match write {
            TxWrite::Update { oid, flags, iods, .. } => self.check(*oid, *flags, iods),
            TxWrite::Punch { oid, dkeys, flags, .. } => {
                if dkeys.is_empty() {
                    self.forget_registration(*oid, &part.writes);
                }
                self.check(*oid, *flags, &[])
            }
            _ => Ok(()),
        })
    }

    /// If a part that is restarted moves a head, gives its next attempt priority: a steady writer would starve it.
    pub(crate) fn note_restart(&self, part: &TxPart) {
        for write in &part.writes {
            if let TxWrite::Update { oid, dkey, .. } = write
                && oid.oid.is_head()
                && dkey[..] == MOVED_DKEY
            {
                self.dtx.files.moving.set(*oid, self.target.runtime.now() + MOVE_PRIORITY);
            }
        }
    }
}
