//! Finding the object, dkey and akey of a request, and checking its conditions.
//!
//! All functions fail with `INVAL` for a bad key, and with `DF_INVAL` on damage.

use crate::index::akey::Akey;
use crate::index::container::ContState;
use crate::index::dkey::Dkey;
use crate::index::key_record::KeyRef;
use crate::index::keys::check_key;
use crate::index::object::Object;
use crate::media::arena::Arena;
use crate::media::bytes::Mem;
use crate::media::dkey_hints::DkeyHints;
use crate::media::version::{Hlc, View};
use daos_common::flags::COND_ON_KEYS;
use daos_common::flags::*;
use daos_common::ids::KeyOrder;
use daos_common::{Der, Iod, Recx, Result, UnitOid};

/// The flags of a request or descriptor (`daos_common::flags`).
#[derive(Clone, Copy, Default, Debug)]
pub(crate) struct Flags(pub(crate) u64);

impl Flags {
    pub(crate) fn any(self, bits: u64) -> bool {
        self.0 & bits != 0
    }
}

/// A dkey that a request names.
#[derive(Clone, Copy)]
pub(crate) struct DkeyName<'a> {
    pub(crate) oid: UnitOid,
    pub(crate) dkey: &'a [u8],
}

/// A dkey as a request has found it.
pub(crate) struct Path {
    pub(crate) dkey: Option<Dkey>,
    /// The view of its akeys.
    pub(crate) view: View,
    akey_order: KeyOrder,
    object_has_punches: bool,
}

impl Path {
    pub(crate) fn locate(mem: &impl Mem, cont: &ContState, name: DkeyName<'_>, epoch: Hlc) -> Result<Path> {
        match &cont.object(mem, name.oid)? {
            Some(object) => Path::below(mem, object, object.dkeys.find(mem, name.dkey)?, epoch),
            None => Path::without_object(name, epoch),
        }
    }

    /// The same outside of a local transaction, through the caches of objects and dkeys, which it fills.
    #[inline]
    pub(crate) fn cached(
        mem: &Arena,
        hints: &mut DkeyHints,
        cont: &ContState,
        name: DkeyName<'_>,
        epoch: Hlc,
    ) -> Result<Path> {
        match &cont.cached_object(mem, name.oid)? {
            Some(object) => Path::below(mem, object, object.find_hinted(mem, hints, name.dkey)?, epoch),
            None => Path::without_object(name, epoch),
        }
    }

    /// As much of it as [`Path::check_conditions`] needs for these flags.
    pub(crate) fn for_conditions(
        mem: &impl Mem,
        cont: &ContState,
        name: DkeyName<'_>,
        epoch: Hlc,
        flags: Flags,
    ) -> Result<Path> {
        match cont.object(mem, name.oid)? {
            Some(object) if !flags.any(COND_ON_KEYS) => Path::below(mem, &object, None, epoch),
            _ => Path::locate(mem, cont, name, epoch),
        }
    }

    pub(crate) fn without_object(DkeyName { oid, dkey }: DkeyName<'_>, epoch: Hlc) -> Result<Path> {
        check_key(oid.oid.dkey_order(), dkey)?;
        Ok(Path { dkey: None, view: View::at(epoch), akey_order: oid.oid.akey_order(), object_has_punches: false })
    }

    #[inline]
    pub(crate) fn below(mem: &impl Mem, object: &Object, dkey: Option<KeyRef>, epoch: Hlc) -> Result<Path> {
        let (view, dkey) = (object.view(mem, epoch)?, dkey.map(|dkey| object.dkey(mem, dkey)).transpose()?);
        let view = dkey.as_ref().map_or(Ok(view), |dkey| dkey.punches.narrow(mem, view))?;
        Ok(Path { dkey, view, akey_order: object.oid.oid.akey_order(), object_has_punches: !object.punches.is_empty() })
    }

    #[inline]
    pub(crate) fn akey(&self, mem: &impl Mem, key: &[u8]) -> Result<Option<Akey>> {
        match &self.dkey {
            Some(dkey) => dkey.find_akey(mem, key),
            None => check_key(self.akey_order, key).map(|()| None),
        }
    }

    pub(crate) fn dkey_exists(&self, mem: &impl Mem) -> Result<bool> {
        self.dkey.as_ref().map_or(Ok(false), |dkey| dkey.exists(mem, self.view))
    }

    pub(crate) fn akey_exists(&self, mem: &impl Mem, key: &[u8]) -> Result<bool> {
        self.akey(mem, key)?.map_or(Ok(false), |akey| akey.exists(mem, self.view))
    }

    /// Checks the conditions of an update or a fetch.
    ///
    /// # Errors
    /// `EXIST`, `NONEXIST`.
    pub(crate) fn check_conditions(&self, mem: &impl Mem, flags: Flags, iods: &[Iod]) -> Result<()> {
        if flags.any(COND_DKEY_INSERT) && self.dkey_exists(mem)? {
            return Err(Der::EXIST.err("the dkey exists"));
        }
        if flags.any(COND_DKEY_UPDATE | COND_DKEY_FETCH) {
            require(self.dkey_exists(mem)?, "dkey")?;
        }
        if flags.any(COND_NEVER_PUNCHED) && self.object_has_punches {
            return Err(Der::NONEXIST.err("the object was punched"));
        }
        for iod in iods {
            let flags = if flags.any(COND_PER_AKEY) { Flags(iod.flags) } else { flags };
            if flags.any(COND_AKEY_INSERT) && self.akey_exists(mem, &iod.akey)? {
                return Err(Der::EXIST.err("the akey exists"));
            }
            if flags.any(COND_AKEY_UPDATE | COND_AKEY_FETCH) {
                require(self.akey_exists(mem, &iod.akey)?, "akey")?;
            }
        }
        Ok(())
    }
}

/// # Errors
/// `NONEXIST`.
pub(crate) fn require(exists: bool, what: &str) -> Result<()> {
    if exists { Ok(()) } else { Err(Der::NONEXIST.err(format!("the {what} does not exist"))) }
}

/// Checks that extents are not empty, and end within 64 bits.
///
/// # Errors
/// `INVAL`.
pub(crate) fn check_extents(recxs: &[Recx], record_bytes: u64) -> Result<()> {
    for recx in recxs {
        let fits = recx.idx.checked_add(recx.nr).is_some() && recx.nr.checked_mul(record_bytes).is_some();
        if recx.nr == 0 || !fits {
            return Err(Der::INVAL.err(format!("an extent of {} records at {}: empty or too large", recx.nr, recx.idx)));
        }
    }
    Ok(())
}
