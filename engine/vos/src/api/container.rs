//! [`VosCont`]: the operations on one container. Each delegates to the layer that implements it.

use crate::dtx::conflicts::Conflicts;
use crate::dtx::out_of_line::{self, OutOfLine, Staged};
use crate::dtx::table::DtxTable;
use crate::dtx::{apply, precondition};
use crate::index::container::ContState;
use crate::maintenance::discard::Discard;
use crate::maintenance::rebuild_log::RebuildLog;
use crate::maintenance::scrub::{Scrub, Scrubbed};
use crate::maintenance::usage;
use crate::maintenance::versions::{self, Changes, Versions};
use crate::media::version::Hlc;
use crate::media::wal::key_of;
use crate::ops::count::Count;
use crate::ops::fetch;
use crate::ops::list::{Request, key_anchor, list};
use crate::ops::locate::{DkeyName, Flags};
use crate::ops::pin::Fetch;
use crate::ops::punch::Punch;
use crate::ops::query::{GET_DKEY, GET_MAX, GET_RECX, Query};
use crate::ops::resend::ResendTable;
use crate::ops::rows::{self, Rows};
use crate::ops::times::Origin;
use crate::ops::update::{Update, UpdateRequest};
use crate::store::Store;
use crate::types::Usage;
use daos_common::checksum::Sums;
use daos_common::ids::KeyOrder;
use daos_common::{Der, Epoch, Iod, IodKind, OperationId, Result, UnitOid};
use daos_wire::object::{ListKind, ObjListReply, ObjQueryKeyReply};
use daos_wire::tx::{Peek, TxWrite};
use std::rc::Rc;

/// One container in it. Cheap to clone.
#[derive(Clone)]
pub struct VosCont {
    pub(crate) inner: Rc<Store>,
    pub(crate) cont: Rc<ContState>,
}

impl VosCont {
    /// Checks the conditions in `flags` (`daos_common::flags::COND_*`) at `epoch`, and takes space for the data of
    /// `iods`. The update is at that epoch too, unless it is committed by [`Update::commit_at`].
    ///
    /// # Errors
    /// `EXIST`, `NONEXIST` by the conditions; `NOSPACE`; `INVAL`: empty key, integer key not of 8 bytes, overlapping
    /// or empty extents; `REC_SIZE`: record size that differs from the akey's; `NO_PERM`: single value and array in one
    /// akey; `CONT_NONEXIST`: destroyed since it was opened (this one from every call).
    pub fn reserve_update<'a>(
        &self,
        oid: UnitOid,
        epoch: Epoch,
        dkey: &'a [u8],
        flags: u64,
        iods: &'a [Iod],
    ) -> Result<Update<'a>> {
        self.reserve_summed(oid, epoch, dkey, flags, iods, None)
    }

    /// As [`VosCont::reserve_update`], of data whose checksums are kept with it. All extents of an array have checksums, or none
    /// has.
    ///
    /// # Errors
    /// As [`VosCont::reserve_update`]; `INVAL` also: more or fewer checksums than the data has.
    pub fn reserve_summed<'a>(
        &self,
        oid: UnitOid,
        epoch: Epoch,
        dkey: &'a [u8],
        flags: u64,
        iods: &'a [Iod],
        sums: Option<&'a Sums>,
    ) -> Result<Update<'a>> {
        let request =
            UpdateRequest { name: DkeyName { oid, dkey }, epoch: Hlc(epoch), flags: Flags(flags), iods, sums };
        self.inner.watch(|| Update::reserve(&self.inner, &self.cont, request))
    }

    /// Finds the data of `iods` at `epoch`. Absent keys are holes of size 0 unless a condition in `flags` says NONEXIST; with
    /// [`daos_common::flags::HERE`] so are records whose data is with other shards.
    ///
    /// # Errors
    /// `NONEXIST` by the conditions; `INVAL`.
    pub fn fetch(&self, oid: UnitOid, epoch: Epoch, dkey: &[u8], flags: u64, iods: &[Iod]) -> Result<Fetch> {
        let (mut found, name) = (Fetch::new(&self.inner, &self.cont, iods.len()), DkeyName { oid, dkey });
        self.inner.watch(|| {
            found.fill(|reader, answers| fetch::fetch(reader, name, Hlc(epoch), Flags(flags), iods, answers))
        })?;
        Ok(found)
    }

    /// Adds the data of further extents to descriptor `index` of a fetch, whose other arguments are given again. The parts fit
    /// together if nothing has changed up to `epoch` meanwhile.
    ///
    /// # Errors
    /// `INVAL`.
    pub fn fetch_more(
        &self,
        (fetch, index): (&mut Fetch, usize),
        place: (UnitOid, &[u8]),
        epoch: Epoch,
        flags: u64,
        more: &Iod,
    ) -> Result<()> {
        assert_eq!(more.kind, IodKind::Array, "only an array has further extents");
        let (name, more) = (DkeyName { oid: place.0, dkey: place.1 }, std::slice::from_ref(more));
        self.inner.watch(|| {
            fetch.fill(|reader, answers| {
                fetch::fetch(reader, name, Hlc(epoch), Flags(flags), more, &mut answers[index..])
            })
        })
    }

    /// Punches the whole object (no dkeys), dkeys (no akeys), or akeys of the one dkey. Punching what isn't there is
    /// no error unless `flags` has COND_PUNCH.
    ///
    /// # Errors
    /// `NONEXIST`; `NOSPACE`; `INVAL`.
    pub fn punch(&self, oid: UnitOid, epoch: Epoch, dkeys: &[&[u8]], akeys: &[&[u8]], flags: u64) -> Result<()> {
        self.punch_as(OperationId::NONE, oid, epoch, dkeys, akeys, flags)
    }

    /// As [`VosCont::punch`], and keeps that the operation was carried out ([`ResendTable::operation`]).
    ///
    /// # Errors
    /// As [`VosCont::punch`].
    pub fn punch_as(
        &self,
        operation: OperationId,
        oid: UnitOid,
        epoch: Epoch,
        dkeys: &[&[u8]],
        akeys: &[&[u8]],
        flags: u64,
    ) -> Result<()> {
        let punch = Punch { oid, dkeys, akeys, flags: Flags(flags) };
        self.inner.write(&self.cont, |state| punch.commit(state, &self.cont, Hlc(epoch), operation))
    }

    /// Lists at `epoch`, in tree order from `anchor` on.
    ///
    /// # Errors
    /// `INVAL`: an anchor not from here.
    #[allow(clippy::too_many_arguments)]
    pub fn list(
        &self,
        oid: UnitOid,
        epoch: Epoch,
        what: &ListKind,
        dkey: &[u8],
        anchor: &[u8],
        limit: u32,
        room_bytes: u64,
    ) -> Result<ObjListReply> {
        let request = Request { oid, epoch: Hlc(epoch), dkey, anchor, limit, room_bytes };
        self.inner.read(&self.cont, |mem| list(mem, &self.cont, what, &request))
    }

    /// The anchor at which a listing of dkeys (without `akey`), or of the akeys of `dkey`, begins at a key; behind it
    /// once the key is gone. `None`: there is nothing to list.
    ///
    /// # Errors
    /// `INVAL`: a bad key.
    pub fn key_anchor(&self, oid: UnitOid, dkey: &[u8], akey: Option<&[u8]>) -> Result<Option<Vec<u8>>> {
        self.inner.read(&self.cont, |mem| key_anchor(mem, &self.cont, DkeyName { oid, dkey }, akey))
    }

    /// Largest or smallest keys and records at `epoch`; `what` are `DAOS_GET_*` bits. If the dkey is asked for, `dkey` is the
    /// largest (smallest) that counts, or empty.
    ///
    /// # Errors
    /// `INVAL`: the object's keys are not integers.
    pub fn query_key(
        &self,
        oid: UnitOid,
        epoch: Epoch,
        what: u64,
        dkey: &[u8],
        akey: &[u8],
    ) -> Result<ObjQueryKeyReply> {
        let (what, name) = (Flags(what), DkeyName { oid, dkey });
        self.inner.read(&self.cont, |mem| Query { mem, what, name, akey }.answer(&self.cont, Hlc(epoch)))
    }

    /// Whether the array `akey` has punched records behind its `last` extent, which [`VosCont::query_key`] has just found. Aggregation
    /// removes them.
    ///
    /// # Errors
    /// As that.
    pub fn is_cut(&self, oid: UnitOid, akey: &[u8], last: &ObjQueryKeyReply) -> Result<bool> {
        let (what, name) = (Flags(GET_MAX | GET_DKEY | GET_RECX), DkeyName { oid, dkey: &[] });
        self.inner.read(&self.cont, |mem| Query { mem, what, name, akey }.is_cut(&self.cont, last))
    }

    /// Goes on counting the records that the array `akey` holds at `epoch`, over all dkeys, for about `steps` dkeys or
    /// pieces; `true` when the count is complete. What changes meanwhile may be in it or not.
    ///
    /// # Errors
    /// `INVAL`: the object's dkeys are lexical, or the akey is no key of it.
    pub fn count_records(
        &self,
        oid: UnitOid,
        epoch: Epoch,
        akey: &[u8],
        count: &mut Count,
        steps: usize,
    ) -> Result<bool> {
        if oid.oid.dkey_order() == KeyOrder::Lexical {
            return Err(Der::INVAL.err(format!("the dkeys of object {} are not those of an array", oid.oid)));
        }
        self.inner.read(&self.cont, |mem| {
            self.cont.object(mem, oid)?.map_or(Ok(true), |object| count.advance(mem, &object, Hlc(epoch), akey, steps))
        })
    }

    /// Goes on with a pass that drops versions by their epoch, for about `budget` steps of at most 64 removals; `true` when
    /// the pass is complete. Nothing is written to the container meanwhile, if it is a pass over all of it.
    ///
    /// # Errors
    /// As [`VosCont::aggregate`].
    pub fn discard(&self, pass: &mut Discard, budget: usize) -> Result<bool> {
        self.inner.write(&self.cont, |state| {
            for _ in 0..budget {
                if pass.step(state, &self.cont)? {
                    return Ok(true);
                }
            }
            Ok(false)
        })
    }

    /// What a peek sees of the newest state of a dkey: `None` unless all its bytes are in the arena, and are those of their checksums.
    ///
    /// # Errors
    /// `INVAL`: a bad key; `DF_INVAL`.
    pub fn peek(&self, oid: UnitOid, dkey: &[u8], peek: &Peek) -> Result<Option<Vec<u8>>> {
        self.inner.read(&self.cont, |mem| precondition::peek(mem, &self.cont, DkeyName { oid, dkey }, peek))
    }

    /// Lists at most `limit` dkeys at `epoch` from `anchor` on, and finds the data of `iods` below each. A dkey whose fetch fails
    /// ends the rows in front of it, and fails the call that begins with it.
    ///
    /// # Errors
    /// As [`VosCont::list`] and [`VosCont::fetch`].
    pub fn rows(&self, oid: UnitOid, epoch: Epoch, anchor: &[u8], limit: u32, iods: &[Iod]) -> Result<Rows> {
        let request = Request { oid, epoch: Hlc(epoch), dkey: &[], anchor, limit, room_bytes: u64::MAX };
        self.inner.watch(|| rows::rows(&self.inner, &self.cont, &request, iods))
    }

    /// Goes on with a pass to the next value or extent with checksums, for at most `budget` entries without.
    ///
    /// # Errors
    /// `CONT_NONEXIST`: destroyed; `DF_INVAL`.
    pub fn next_stored(&self, pass: &mut Scrub, budget: usize) -> Result<Scrubbed> {
        self.inner.watch(|| pass.advance(&self.inner, &self.cont, budget))
    }

    /// Goes on with a pass over an object: the next changes, at most `most`, with about `room_bytes` of data; a single value
    /// that is larger comes alone. `None`: there are no more.
    ///
    /// # Errors
    /// `CONT_NONEXIST`: destroyed; `DF_INVAL`.
    pub fn versions(&self, pass: &mut Versions, room_bytes: u64, most: usize) -> Result<Option<Changes>> {
        self.inner.watch(|| pass.advance(&self.inner, &self.cont, room_bytes, most))
    }

    /// The objects behind `after`, at most `most`, each with the epoch of its last write, or [resync](crate::Decision::found_at). In the order of
    /// their ids, the high half first, then by shard and layout.
    ///
    /// # Errors
    /// `CONT_NONEXIST`: destroyed; `DF_INVAL`.
    pub fn objects(&self, after: Option<UnitOid>, most: usize) -> Result<Vec<(UnitOid, Epoch)>> {
        self.inner.read(&self.cont, |mem| versions::objects(mem, &self.cont, after, most))
    }

    /// As [`VosCont::apply`], of writes whose large values are in `far`.
    ///
    /// # Errors
    /// As [`VosCont::apply`].
    pub fn apply_with(&self, epoch: Epoch, writes: &[TxWrite], far: &mut OutOfLine) -> Result<()> {
        self.inner.write(&self.cont, |state| apply::apply_with(state, &self.cont, Hlc(epoch), writes, far))
    }

    /// Takes places for the data of sound descriptors, which has no checksums.
    ///
    /// # Errors
    /// `NOSPACE`.
    pub fn stage(&self, iods: &[Iod]) -> Result<Staged> {
        self.stage_summed(iods, None)
    }

    /// As [`VosCont::stage`], of data that has checksums.
    ///
    /// # Errors
    /// `NOSPACE`.
    pub fn stage_summed(&self, iods: &[Iod], sums: Option<&Sums>) -> Result<Staged> {
        self.inner.watch(|| out_of_line::stage(&self.inner, &self.cont, iods, sums))
    }

    /// What the container has here. The first calls count it, each so many objects and dkeys, and answer `None` until that is done.
    ///
    /// # Errors
    /// `CONT_NONEXIST`: destroyed; `DF_INVAL`.
    pub fn usage(&self, steps: usize) -> Result<Option<Usage>> {
        self.inner.read(&self.cont, |mem| usage::usage(mem, &self.cont, steps))
    }

    /// The most that an update with so many bytes of data adds to the usage.
    ///
    /// # Errors
    /// `INVAL`: a bad key; `DF_INVAL`.
    pub fn growth(&self, oid: UnitOid, dkey: &[u8], iods: &[Iod], data_bytes: u64) -> Result<Usage> {
        self.inner.read(&self.cont, |mem| usage::growth(mem, &self.cont, DkeyName { oid, dkey }, iods, data_bytes))
    }

    /// The prepared and committed entries of distributed transactions.
    pub fn dtx(&self) -> DtxTable<'_> {
        DtxTable { inner: &self.inner, cont: &self.cont }
    }

    /// Conflict detection for transactions.
    pub fn conflicts(&self) -> Conflicts<'_> {
        Conflicts { inner: &self.inner, cont: &self.cont }
    }

    /// The table that recognises resent operations.
    pub fn resends(&self) -> ResendTable<'_> {
        ResendTable { inner: &self.inner, cont: &self.cont }
    }

    /// The per-object progress of a rebuild.
    pub fn rebuild_log(&self) -> RebuildLog<'_> {
        RebuildLog { inner: &self.inner, cont: &self.cont }
    }
}

impl VosCont {
    /// How many records of the WAL have to be durable before anyone may learn what a fetch of this dkey says now.
    pub fn fetch_needs(&self, oid: UnitOid, dkey: &[u8]) -> u64 {
        let state = self.inner.state.borrow();
        if state.arena.wal().is_none() {
            return 0;
        }
        let unsettled = &state.unsettled;
        unsettled.all.max(unsettled.of(key_of(oid, None))).max(unsettled.of(key_of(oid, Some(dkey))))
    }
}

impl VosCont {
    /// Space for large values of a transaction; none yet.
    pub fn out_of_line(&self) -> OutOfLine {
        OutOfLine::new(&self.inner, &self.cont)
    }

    /// As [`VosCont::out_of_line`], of writes of a rebuild: they may use the reserve that clients leave.
    pub fn rebuild_space(&self) -> OutOfLine {
        let mut space = self.out_of_line();
        space.origin = Origin::Rebuild;
        space
    }
}

impl VosCont {
    /// Whether removals have used up half of the space that is kept for them: aggregation has to free what they removed.
    pub fn is_short_of_removal_space(&self) -> bool {
        self.is_short_after(0)
    }

    /// Whether that is so once `bytes` more of the arena are taken.
    pub fn is_short_after(&self, bytes: u64) -> bool {
        self.inner.state.borrow().space.is_short_of_removal_space(bytes)
    }

    /// Carries out all writes at `epoch`, in order, or none of them; durable when this returns.
    ///
    /// The data goes to the first tier whatever its size.
    ///
    /// # Errors
    /// `EXIST`, `NONEXIST`: a condition; `NOSPACE`; `INVAL`: as for a single update or punch, data or checksums that are longer
    /// or shorter than its descriptors say, or more than 65536 descriptors and punches; `NO_PERM`, `REC_SIZE`: as for a
    /// single update. Nothing is changed then.
    pub fn apply(&self, epoch: Epoch, writes: &[TxWrite]) -> Result<()> {
        self.apply_with(epoch, writes, &mut self.out_of_line())
    }
}
