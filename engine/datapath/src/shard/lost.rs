//! Shards that have lost data ([`daos_common::lost`]): a request is served only if its answer follows from later writes and punches.
//!
//! Those are ordinary versions, so they are replicated, rebuilt and rolled back like any other.

use super::pool_map::KnownMap;
use daos_common::flags::*;
use daos_common::lost::{FORGET_DKEY, data_loss};
use daos_common::{Der, Epoch, Iod, Result, UnitOid};
use daos_vos::{Between, Question, VosCont};
use daos_wire::tx::{ReadScope, TxPart, TxWrite};
use uuid::Uuid;

/// A shard whose state up to some epoch is unknown.
pub(crate) struct LostShard<'a> {
    vos: &'a VosCont,
    oid: UnitOid,
    /// From the loss to the request.
    between: Between,
}

impl<'a> LostShard<'a> {
    /// The shard at an epoch, unless it is sound then: it was never lost, or was punched or declared whole since.
    ///
    /// # Errors
    /// As [`KnownMap::lost_groups`] and [`VosCont::is_overwritten`].
    #[cold]
    pub(crate) fn at(map: &KnownMap, cont: Uuid, vos: &'a VosCont, oid: UnitOid, epoch: Epoch) -> Result<Option<Self>> {
        // Parity is read only for records that a data shard has answered for.
        let groups = map.lost_groups(cont)?.filter(|_| !oid.is_parity());
        let Some(since) = groups.and_then(|groups| groups.lost_until(oid)) else { return Ok(None) };
        let shard = LostShard { vos, oid, between: Between { since, until: epoch } };
        Ok((!shard.knows(&FORGET_DKEY, Question::All)?).then_some(shard))
    }

    fn knows(&self, dkey: &[u8], question: Question<'_>) -> Result<bool> {
        self.vos.is_overwritten(self.oid, self.between, dkey, question)
    }

    /// That a question about a dkey can be answered.
    ///
    /// # Errors
    /// `DATA_LOSS`; `INVAL`: a bad key or extent.
    pub(crate) fn check(&self, dkey: &[u8], question: Question<'_>) -> Result<()> {
        if self.knows(dkey, question)? { Ok(()) } else { Err(data_loss(self.oid.oid.file())) }
    }

    /// That the conditions of an update or a fetch can be decided.
    ///
    /// # Errors
    /// As [`LostShard::check`].
    pub(crate) fn check_conditions(&self, flags: u64, dkey: &[u8], iods: &[Iod]) -> Result<()> {
        if flags & (COND_DKEY_INSERT | COND_DKEY_UPDATE | COND_DKEY_FETCH) != 0 {
            self.check(dkey, Question::Exists)?;
        }
        let is_conditional = |iod: &&Iod| {
            let flags = if flags & COND_PER_AKEY != 0 { iod.flags } else { flags };
            flags & (COND_AKEY_INSERT | COND_AKEY_UPDATE | COND_AKEY_FETCH) != 0
        };
        iods.iter().filter(is_conditional).try_for_each(|iod| self.check(dkey, Question::AkeyExists(&iod.akey)))
    }

    /// That the condition of a punch can be decided.
    ///
    /// # Errors
    /// As [`LostShard::check`].
    pub(crate) fn check_punch(&self, flags: u64, dkeys: &[Vec<u8>], akeys: &[Vec<u8>]) -> Result<()> {
        match (dkeys, akeys) {
            _ if flags & COND_PUNCH == 0 => Ok(()),
            ([], _) => Err(data_loss(self.oid.oid.file())),
            (_, []) => dkeys.iter().try_for_each(|dkey| self.check(dkey, Question::Exists)),
            ([dkey, ..], _) => akeys.iter().try_for_each(|akey| self.check(dkey, Question::AkeyExists(akey))),
        }
    }
}

/// That the conditions and preconditions in a transaction's part can be decided.
///
/// # Errors
/// `TX_RESTART`: a precondition can't, so the client has to read; as [`LostShard::check`].
pub(crate) fn check_part(map: &KnownMap, cont: Uuid, vos: &VosCont, part: &TxPart) -> Result<()> {
    let lost = |oid: &UnitOid| LostShard::at(map, cont, vos, *oid, Epoch::MAX);
    for read in &part.reads {
        if let ReadScope::Presumed { dkey, .. } = &read.scope
            && let Some(lost) = lost(&read.oid)?
            && !lost.knows(dkey, Question::All)?
        {
            return Err(Der::TX_RESTART.err("a precondition is about lost data"));
        }
    }
    part.writes.iter().try_for_each(|write| match write {
        TxWrite::Update { oid, dkey, flags, iods, .. } if flags & COND_ON_KEYS != 0 => {
            lost(oid)?.map_or(Ok(()), |lost| lost.check_conditions(*flags, dkey, iods))
        }
        TxWrite::Punch { oid, dkeys, akeys, flags } if flags & COND_PUNCH != 0 => {
            lost(oid)?.map_or(Ok(()), |lost| lost.check_punch(*flags, dkeys, akeys))
        }
        _ => Ok(()),
    })
}
