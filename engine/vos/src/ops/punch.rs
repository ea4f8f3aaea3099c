//! Punches of objects, dkeys and akeys. A punch hides the older versions below it; aggregation frees them.

use super::insert::charge;
use super::locate::{DkeyName, Flags, Path, require};
use super::resend;
use super::times::{self, Origin, Touch};
use crate::index::container::ContState;
use crate::index::dkey::Dkey;
use crate::index::keys::{Lookup, check_key};
use crate::index::object::{Object, is_file};
use crate::media::bytes::Mem;
use crate::media::run::Room;
use crate::media::tx::{State, Tx};
use crate::media::version::{Hlc, Version};
use daos_common::flags::COND_PUNCH;
use daos_common::{Der, OperationId, Result, UnitOid};

/// What a punch names: the object (no dkeys), dkeys (no akeys), or akeys of the one dkey.
pub(crate) struct Punch<'a, K> {
    pub(crate) oid: UnitOid,
    pub(crate) dkeys: &'a [K],
    pub(crate) akeys: &'a [K],
    pub(crate) flags: Flags,
}

impl<K: AsRef<[u8]>> Punch<'_, K> {
    /// Carries it out in a local transaction of its own.
    ///
    /// # Errors
    /// As [`crate::VosCont::punch`].
    pub(crate) fn commit(&self, state: &mut State, cont: &ContState, epoch: Hlc, operation: OperationId) -> Result<()> {
        self.check()?;
        self.check_conditions(&state.arena, cont, epoch)?;
        let mut tx = Tx::begin(state, Room::Punch)?;
        let version = tx.version(epoch);
        self.insert(&mut tx, cont, version, Origin::Client)?;
        resend::note(&mut tx, cont, operation, epoch)?;
        tx.commit()
    }

    /// Checks the request by itself.
    ///
    /// # Errors
    /// `INVAL`.
    pub(crate) fn check(&self) -> Result<()> {
        let (dkeys, akeys) = (self.dkeys.len(), self.akeys.len());
        if akeys != 0 && dkeys != 1 {
            return Err(Der::INVAL.err(format!("a punch of akeys of {dkeys} dkeys; it takes one")));
        }
        if dkeys.max(akeys) > usize::from(u16::MAX) {
            return Err(Der::INVAL.err("a punch of more than 65535 keys"));
        }
        self.dkeys.iter().try_for_each(|key| check_key(self.oid.oid.dkey_order(), key.as_ref()))?;
        self.akeys.iter().try_for_each(|key| check_key(self.oid.oid.akey_order(), key.as_ref()))
    }

    /// Checks that what is punched exists, if the punch asks for that.
    ///
    /// # Errors
    /// `NONEXIST`.
    pub(crate) fn check_conditions(&self, mem: &impl Mem, cont: &ContState, epoch: Hlc) -> Result<()> {
        if !self.flags.any(COND_PUNCH) {
            return Ok(());
        }
        if self.dkeys.is_empty() {
            return require(
                cont.object(mem, self.oid)?.map_or(Ok(false), |object| object.exists(mem, epoch))?,
                "object",
            );
        }
        for dkey in self.dkeys {
            let path = Path::locate(mem, cont, DkeyName { oid: self.oid, dkey: dkey.as_ref() }, epoch)?;
            if self.akeys.is_empty() {
                require(path.dkey_exists(mem)?, "dkey")?;
            }
            self.akeys.iter().try_for_each(|akey| require(path.akey_exists(mem, akey.as_ref())?, "akey"))?;
        }
        Ok(())
    }

    /// Puts the punch into the trees.
    ///
    /// # Errors
    /// `NOSPACE`; the transaction has to be dropped then.
    pub(crate) fn insert(&self, tx: &mut Tx<'_>, cont: &ContState, version: Version, origin: Origin) -> Result<()> {
        let mut object = cont.ensure_object(tx, self.oid)?;
        if self.dkeys.is_empty() {
            tx.touch(self.oid, None);
            object.punches.punch(tx, version)?;
            if is_file(self.oid) {
                cont.oldest_removal.update(|oldest| oldest.min(version.epoch));
            }
        }
        for dkey in self.dkeys.iter().map(K::as_ref) {
            tx.touch(self.oid, Some(dkey));
            self.insert_in(tx, cont, &mut object, dkey, version)?;
            charge(tx, cont, DkeyName { oid: self.oid, dkey })?;
        }
        let touch = if self.akeys.is_empty() { Touch::Keys } else { Touch::Values };
        times::note_write(tx, cont, &mut object, version.epoch, touch, origin)?;
        object.store(tx)
    }

    /// An absent key gets a record too: older versions may still arrive.
    fn insert_in(
        &self,
        tx: &mut Tx<'_>,
        cont: &ContState,
        object: &mut Object,
        key: &[u8],
        version: Version,
    ) -> Result<()> {
        let punch = |tx: &mut Tx<'_>, dkey: &mut Dkey| match self.akeys {
            [] => dkey.punches.punch(tx, version),
            akeys => akeys
                .iter()
                .try_for_each(|key| dkey.upsert_akey(tx, key.as_ref(), |tx, akey| akey.punches.punch(tx, version))),
        };
        let mut lookup = Lookup::default();
        object.dkeys.look_up(tx, key, &mut lookup)?;
        if let Some(found) = lookup.found {
            let mut dkey = object.dkey(tx, found)?;
            punch(tx, &mut dkey)?;
            dkey.store(tx)?;
        } else {
            let record = Dkey::create(tx, key, self.oid.oid.akey_order(), punch)?;
            object.insert_dkey(tx, key, &mut lookup, record)?;
        }
        cont.changes.note_dkey(tx, object, key, &lookup, version.epoch)
    }
}
