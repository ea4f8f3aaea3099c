//! [`VosCont`]: the operations on one container. Each delegates to the layer that implements it.

use crate::dtx::apply;
use crate::dtx::conflicts::Conflicts;
use crate::dtx::out_of_line;
use crate::dtx::out_of_line::{OutOfLine, Staged};
use crate::dtx::precondition;
use crate::dtx::table::DtxTable;
use crate::index::container::ContState;
use crate::maintenance::aggregation;
use crate::maintenance::aggregation::Aggregation;
use crate::maintenance::discard;
use crate::maintenance::discard::Discard;
use crate::maintenance::rebuild_log::RebuildLog;
use crate::maintenance::scrub;
use crate::maintenance::scrub::{Scrub, Scrubbed};
use crate::maintenance::usage;
use crate::maintenance::versions;
use crate::maintenance::versions::{Changes, Versions};
use crate::media::run::Room;
use crate::media::wal::key_of;
use crate::ops::count::{Count, Counted, count_records};
use crate::ops::fetch::{Fetch, fetch};
use crate::ops::list::{Request, key_anchor, list};
use crate::ops::resend::ResendTable;
use crate::ops::rows;
use crate::ops::rows::Rows;
use crate::ops::times;
use crate::ops::times::Times;
use crate::ops::update::{Asked, Punch, Update, reserve};
use crate::ops::{query, update};
use crate::store::Store;
use crate::types::Usage;
use daos_common::checksum::Sums;
use daos_common::{Epoch, Iod, OperationId, Result, UnitOid};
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
        self.inner.watch(|| {
            let asked = Asked { oid, epoch, dkey, flags, iods, sums };
            Ok(Update { reserved: reserve(&self.inner, &self.cont, asked)? })
        })
    }

    /// Finds the data of `iods` at `epoch`. Absent keys are holes of size 0 unless a condition in `flags` says NONEXIST; with
    /// [`daos_common::flags::HERE`] so are records whose data is with other shards.
    ///
    /// # Errors
    /// `NONEXIST` by the conditions; `INVAL`.
    pub fn fetch(&self, oid: UnitOid, epoch: Epoch, dkey: &[u8], flags: u64, iods: &[Iod]) -> Result<Fetch> {
        self.inner.watch(|| {
            let (iods, pin) = fetch(&self.inner, &self.cont, oid, epoch, dkey, flags, iods)?;
            Ok(Fetch { iods, pin })
        })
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
        self.inner.watch(|| {
            assert_eq!(more.kind, daos_common::IodKind::Array, "only an array has further extents");
            crate::ops::fetch::fetch_more((&mut fetch.iods[index], &mut fetch.pin), place, epoch, flags, more)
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
        self.inner
            .watch(|| update::punch(&self.inner, &self.cont, epoch, &Punch { oid, dkeys, akeys, flags }, operation))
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
        self.inner
            .watch(|| list(&self.inner, &self.cont, what, &Request { oid, epoch, dkey, anchor, limit, room_bytes }))
    }

    /// The anchor at which a listing of dkeys (without `akey`), or of the akeys of `dkey`, begins at a key; behind it
    /// once the key is gone. `None`: there is nothing to list.
    ///
    /// # Errors
    /// `INVAL`: a bad key.
    pub fn key_anchor(&self, oid: UnitOid, dkey: &[u8], akey: Option<&[u8]>) -> Result<Option<Vec<u8>>> {
        self.inner.watch(|| key_anchor(&self.inner, &self.cont, oid, dkey, akey))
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
        self.inner.watch(|| query::query_key(&self.inner, &self.cont, oid, epoch, what, dkey, akey))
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
        self.inner.watch(|| count_records(&self.inner, &self.cont, &Counted { oid, epoch, akey }, count, steps))
    }

    /// Goes on with a pass that drops versions nobody can see, for about `budget` steps of at most 64 removals;
    /// `true` when the pass is complete.
    ///
    /// # Errors
    /// `NOSPACE`: not even the space kept for this is left; `DF_INVAL`.
    pub fn aggregate(&self, pass: &mut Aggregation, budget: usize) -> Result<bool> {
        self.inner.watch(|| aggregation::aggregate(&self.inner, &self.cont, pass, budget))
    }

    /// Goes on with a pass that drops versions by their epoch, for about `budget` steps of at most 64 removals; `true` when
    /// the pass is complete. Nothing is written to the container meanwhile, if it is a pass over all of it.
    ///
    /// # Errors
    /// As [`VosCont::aggregate`].
    pub fn discard(&self, pass: &mut Discard, budget: usize) -> Result<bool> {
        self.inner.watch(|| discard::discard(&self.inner, &self.cont, pass, budget))
    }

    /// What a peek sees of the newest state of a dkey: `None` unless all its bytes are in the arena, and are those of their checksums.
    ///
    /// # Errors
    /// `INVAL`: a bad key; `DF_INVAL`.
    pub fn peek(&self, oid: UnitOid, dkey: &[u8], peek: &Peek) -> Result<Option<Vec<u8>>> {
        self.inner.watch(|| precondition::peek(&self.inner, &self.cont, oid, dkey, peek))
    }

    /// Lists at most `limit` dkeys at `epoch` from `anchor` on, and finds the data of `iods` below each. A dkey whose fetch fails
    /// ends the rows in front of it, and fails the call that begins with it.
    ///
    /// # Errors
    /// As [`VosCont::list`] and [`VosCont::fetch`].
    pub fn rows(&self, oid: UnitOid, epoch: Epoch, anchor: &[u8], limit: u32, iods: &[Iod]) -> Result<Rows> {
        self.inner.watch(|| rows::rows(&self.inner, &self.cont, oid, epoch, anchor, limit, iods))
    }

    /// Goes on with a pass to the next value or extent with checksums, for at most `budget` entries without.
    ///
    /// # Errors
    /// `CONT_NONEXIST`: destroyed; `DF_INVAL`.
    pub fn next_stored(&self, pass: &mut Scrub, budget: usize) -> Result<Scrubbed> {
        self.inner.watch(|| scrub::next_stored(&self.inner, &self.cont, pass, budget))
    }

    /// Goes on with a pass over an object: the next changes, at most `most`, with about `room_bytes` of data; a single value
    /// that is larger comes alone. `None`: there are no more.
    ///
    /// # Errors
    /// `CONT_NONEXIST`: destroyed; `DF_INVAL`.
    pub fn versions(&self, pass: &mut Versions, room_bytes: u64, most: usize) -> Result<Option<Changes>> {
        self.inner.watch(|| versions::versions(&self.inner, &self.cont, pass, room_bytes, most))
    }

    /// The objects behind `after`, at most `most`, each with the newest epoch that it was written at. In the order of
    /// their ids, the high half first, then by shard and layout.
    ///
    /// # Errors
    /// `CONT_NONEXIST`: destroyed; `DF_INVAL`.
    pub fn objects(&self, after: Option<UnitOid>, most: usize) -> Result<Vec<(UnitOid, Epoch)>> {
        self.inner.watch(|| versions::objects(&self.inner, &self.cont, after, most))
    }

    /// As [`VosCont::apply`], of writes whose large values are in `far`.
    ///
    /// # Errors
    /// As [`VosCont::apply`].
    pub fn apply_with(&self, epoch: Epoch, writes: &[TxWrite], far: &mut OutOfLine) -> Result<()> {
        self.inner.watch(|| apply::apply_with(&self.inner, &self.cont, epoch, writes, far))
    }

    /// Takes places for the data of sound descriptors.
    ///
    /// # Errors
    /// `NOSPACE`: a value or extent has no room in a row.
    pub fn stage(&self, iods: &[Iod]) -> Result<Staged> {
        self.inner.watch(|| out_of_line::stage(&self.inner, &self.cont, iods))
    }

    /// When a dkey of an object was last created or punched; 0 if the object isn't here.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub fn keys_changed(&self, oid: UnitOid) -> Result<Epoch> {
        self.inner.watch(|| times::keys_changed(&self.inner, &self.cont, oid))
    }

    /// The newest write to an object at or before `epoch`, and the newest change to its set of dkeys.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub fn times_at(&self, oid: UnitOid, epoch: Epoch) -> Result<(Epoch, Epoch)> {
        self.inner.watch(|| times::times_at(&self.inner, &self.cont, oid, epoch))
    }

    /// Gives a rebuilt shard the times of its source: the versions that were copied may not show them. Writes that came after the
    /// copy keep theirs.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub fn take_times(&self, oid: UnitOid, times: Times) -> Result<()> {
        self.inner.watch(|| times::take_times(&self.inner, &self.cont, oid, times))
    }

    /// What the container has here. The first calls count it, each so many objects and dkeys, and answer `None` until that is done.
    ///
    /// # Errors
    /// `CONT_NONEXIST`: destroyed; `DF_INVAL`.
    pub fn usage(&self, steps: usize) -> Result<Option<Usage>> {
        self.inner.watch(|| usage::usage(&self.inner, &self.cont, steps))
    }

    /// The most that an update with so many bytes of data adds to the usage.
    ///
    /// # Errors
    /// `INVAL`: a bad key; `DF_INVAL`.
    pub fn growth(&self, oid: UnitOid, dkey: &[u8], iods: &[Iod], data_bytes: u64) -> Result<Usage> {
        self.inner.watch(|| usage::growth(&self.inner, &self.cont, (oid, dkey), iods, data_bytes))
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
        space.room = Room::Rebuild;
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
