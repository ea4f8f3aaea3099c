//! Largest and smallest keys and records (`daos_obj_query_key`).

use super::locate::{DkeyName, Flags, Path};
use crate::index::akey::Akey;
use crate::index::btree::Probe;
use crate::index::container::ContState;
use crate::index::evtree::ALL_RECORDS;
use crate::index::key_record::KeyRef;
use crate::index::keys::{KeyTree, probe};
use crate::media::arena::Arena;
use crate::media::version::{Hlc, View};
use daos_common::ids::KeyOrder;
use daos_common::{Der, Result};
use daos_wire::object::ObjQueryKeyReply;
use std::ops::Bound;

/// The largest (`DAOS_GET_MAX`).
pub const GET_MAX: u64 = 1;
/// The smallest (`DAOS_GET_MIN`).
pub const GET_MIN: u64 = 2;
/// Of the dkeys (`DAOS_GET_DKEY`).
pub const GET_DKEY: u64 = 4;
/// Of the akeys (`DAOS_GET_AKEY`).
pub const GET_AKEY: u64 = 8;
/// Of the records (`DAOS_GET_RECX`).
pub const GET_RECX: u64 = 16;

/// See [`crate::VosCont::query_key`]. A key that is asked for has to hold what else is asked for.
pub(crate) struct Query<'a> {
    pub(crate) mem: &'a Arena,
    pub(crate) what: Flags,
    pub(crate) name: DkeyName<'a>,
    pub(crate) akey: &'a [u8],
}

impl Query<'_> {
    pub(crate) fn answer(&self, cont: &ContState, epoch: Hlc) -> Result<ObjQueryKeyReply> {
        self.check()?;
        let (mem, DkeyName { oid, dkey }, mut reply) = (self.mem, self.name, ObjQueryKeyReply::default());
        let Some(object) = cont.cached_object(mem, oid)? else { return Ok(reply) };
        (reply.max_epoch, reply.keys_age) = (object.written.0, object.written.0 - object.keys_changed.0);
        reply.punched_at = object.view(mem, epoch)?.floor.epoch.0;
        if self.what.any(GET_DKEY) {
            let start = (!dkey.is_empty()).then(|| probe(KeyOrder::Integer, dkey)).transpose()?;
            let has_answer = |dkey| self.search_dkey(&Path::below(mem, &object, Some(dkey), epoch)?, &mut reply);
            reply.dkey = self.first_key(&object.dkeys, start, has_answer)?;
        } else if self.what.any(GET_MAX | GET_MIN) {
            self.search_dkey(&Path::locate(mem, cont, self.name, epoch)?, &mut reply)?;
        }
        Ok(reply)
    }

    /// Whether the array has records behind those of the answer to this query, which must then be punched ones.
    pub(crate) fn is_cut(&self, cont: &ContState, answer: &ObjQueryKeyReply) -> Result<bool> {
        let (mem, mut end) = (self.mem, 0);
        let Some(object) = cont.cached_object(mem, self.name.oid)? else { return Ok(false) };
        let has_records = |dkey| {
            let akey = object.dkey(mem, dkey)?.find_akey(mem, self.akey)?;
            end = akey.as_ref().and_then(Akey::array).map_or(Ok(0), |array| array.end_below(mem, u64::MAX))?;
            Ok(end != 0)
        };
        let dkey = self.first_key(&object.dkeys, None, has_records)?;
        Ok(dkey != answer.dkey || end > answer.recx.map_or(0, |last| last.idx.saturating_add(last.nr)))
    }

    fn check(&self) -> Result<()> {
        let (what, oid) = (self.what, self.name.oid.oid);
        if what.0 == 0 {
            return Ok(());
        }
        if what.any(GET_MAX) == what.any(GET_MIN) {
            return Err(Der::INVAL.err("a key query asks for either the largest or the smallest"));
        }
        if !what.any(GET_DKEY | GET_AKEY | GET_RECX) {
            return Err(Der::INVAL.err("a key query asks for dkey, akey or record"));
        }
        let is_unordered = |asked: u64, order: KeyOrder| what.any(asked) && order != KeyOrder::Integer;
        if is_unordered(GET_DKEY, oid.dkey_order()) || is_unordered(GET_AKEY, oid.akey_order()) {
            return Err(Der::INVAL.err(format!("the keys of object {oid} are not integers")));
        }
        Ok(())
    }

    /// The first key that has an answer, in the direction that is asked for.
    fn first_key(
        &self,
        tree: &KeyTree,
        start: Option<Probe<'_>>,
        mut has_answer: impl FnMut(KeyRef) -> Result<bool>,
    ) -> Result<Option<Vec<u8>>> {
        let entries = match self.what.any(GET_MAX) {
            true => tree.entries(self.mem)?.iter_down_from(self.mem, &start.unwrap_or(Probe::LAST))?,
            false => tree.entries(self.mem)?.iter_from(self.mem, start.map_or(Bound::Unbounded, Bound::Included))?,
        };
        for entry in entries {
            let record = entry?.record;
            if has_answer(record)? {
                return Ok(Some(record.key(self.mem)?.to_vec()));
            }
        }
        Ok(None)
    }

    fn search_dkey(&self, path: &Path, reply: &mut ObjQueryKeyReply) -> Result<bool> {
        let Some(dkey) = &path.dkey else { return Ok(false) };
        if self.what.any(GET_AKEY) {
            reply.akey = self
                .first_key(&dkey.akeys, None, |akey| self.search_akey(&dkey.akey(self.mem, akey)?, path.view, reply))?;
            Ok(reply.akey.is_some())
        } else if self.what.any(GET_RECX) {
            dkey.find_akey(self.mem, self.akey)?.map_or(Ok(false), |akey| self.search_akey(&akey, path.view, reply))
        } else {
            dkey.exists(self.mem, path.view)
        }
    }

    fn search_akey(&self, akey: &Akey, view: View, reply: &mut ObjQueryKeyReply) -> Result<bool> {
        if !self.what.any(GET_RECX) {
            return akey.exists(self.mem, view);
        }
        let (Some(array), view) = (akey.array(), akey.punches.narrow(self.mem, view)?) else { return Ok(false) };
        let pieces = match self.what.any(GET_MAX) {
            true => array.visible_descending(self.mem, view, u64::MAX, 1)?,
            false => array.visible(self.mem, view, ALL_RECORDS, 1)?,
        };
        reply.recx = pieces.first().map(|piece| piece.recx());
        Ok(reply.recx.is_some())
    }
}
