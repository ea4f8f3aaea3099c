//! Objects: update, fetch, punch, list.

use crate::descriptors::{Change, IOD_ARRAY, Listing, Look, iod, iov, iov_mut, sgl};
use crate::together::{beside, together};
use crate::{ContRef, FetchValue, UpdateValue, check};
use daos_common::Keys;
use daos_common::{Der, ObjectId, Result};
use daos_sys as sys;
use std::ptr;

/// What a transaction takes a dkey to hold, without reading it.
#[derive(Clone, Copy, Debug)]
pub enum Presumed<'a> {
    /// Nothing.
    Absent,
    /// An akey whose one-byte records begin with these, and perhaps other akeys.
    Has(&'a [u8], &'a [u8]),
    /// Such an akey and no other.
    HasOnly(&'a [u8], &'a [u8]),
}

/// How an object is opened.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ObjectMode {
    /// For reading (`DAOS_OO_RO`).
    ReadOnly,
    /// For reading and writing (`DAOS_OO_RW`).
    ReadWrite,
}

impl ObjectMode {
    /// The `DAOS_OO_*` bits.
    pub fn bits(self) -> u32 {
        match self {
            ObjectMode::ReadOnly => 2,
            ObjectMode::ReadWrite => 4,
        }
    }
}

/// An open object; closed on drop.
#[derive(Debug)]
pub struct Object {
    handle: sys::daos_handle_t,
}

/// Position of a listing (`daos_anchor_t`); starts zeroed.
#[derive(Clone, Copy)]
pub struct Anchor(pub sys::daos_anchor_t);

impl Default for Anchor {
    fn default() -> Anchor {
        // SAFETY: the C type is plain data whose zero value is `DAOS_ANCHOR_INIT`.
        Anchor(unsafe { std::mem::zeroed() })
    }
}

impl Anchor {
    /// Nothing follows (`daos_anchor_is_eof`).
    pub fn is_eof(&self) -> bool {
        self.0.da_type == 3
    }
}

/// Makes an object id from `user` bits by the container's properties (`daos_obj_generate_oid2`); `class` 0 chooses one.
///
/// # Errors
/// `INVAL`: the class does not exist or does not fit the container.
pub fn generate_oid(cont: ContRef, user: ObjectId, kind: u8, class: u32, hints: u16) -> Result<ObjectId> {
    generate(cont, user, kind, class, hints, 0)
}

/// As [`generate_oid`], for an ID that is stored and never made again. Its class goes by the pool as it is now, and not as it was when
/// the container was created.
///
/// # Errors
/// As [`generate_oid`].
pub fn generate_stored_oid(cont: ContRef, user: ObjectId, kind: u8, class: u32, hints: u16) -> Result<ObjectId> {
    generate(cont, user, kind, class, hints, daos_common::oclass::ARGS_STORED_ID)
}

fn generate(cont: ContRef, user: ObjectId, kind: u8, class: u32, hints: u16, args: u32) -> Result<ObjectId> {
    let mut oid = sys::daos_obj_id_t { lo: user.lo, hi: user.hi };
    // SAFETY: `oid` is valid for the call.
    let rc = unsafe { sys::daos_obj_generate_oid2(cont.raw(), &mut oid, kind.into(), class as _, hints as _, args) };
    check(rc, "daos_obj_generate_oid")?;
    Ok(ObjectId { lo: oid.lo, hi: oid.hi })
}

impl Object {
    /// Opens an object; no message is sent.
    ///
    /// # Errors
    /// `NO_HDL`, `INVAL`, `NO_PERM`.
    pub fn open(cont: ContRef, oid: ObjectId, mode: ObjectMode) -> Result<Object> {
        Object::open_with(cont, oid, mode.bits())
    }

    /// As [`Object::open`], for listings as POSIX has them of directories: they take fewer messages, and may miss what others change
    /// while they go on. [`Object::max_epoch`] is that of the last creation or punch of a dkey.
    ///
    /// # Errors
    /// As [`Object::open`].
    pub fn open_directory(cont: ContRef, oid: ObjectId, mode: ObjectMode) -> Result<Object> {
        Object::open_with(cont, oid, mode.bits() | sys::DAOS_OO_LIST_AHEAD | sys::DAOS_OO_KEYS_EPOCH)
    }

    pub(crate) fn open_with(cont: ContRef, oid: ObjectId, mode: u32) -> Result<Object> {
        let mut handle = sys::daos_handle_t { cookie: 0 };
        // SAFETY: `handle` is valid for the call.
        let rc = unsafe {
            sys::daos_obj_open(
                cont.raw(),
                sys::daos_obj_id_t { lo: oid.lo, hi: oid.hi },
                mode,
                &mut handle,
                ptr::null_mut(),
            )
        };
        check(rc, "daos_obj_open")?;
        Ok(Object { handle })
    }

    /// The C handle, valid while this lives.
    pub fn raw(&self) -> sys::daos_handle_t {
        self.handle
    }

    /// Writes akeys of one dkey, all or none.
    ///
    /// # Errors
    /// `EXIST`, `NONEXIST` by the conditions in `flags`; `NOSPACE`, `NO_PERM`, and what the fabric gives.
    pub fn update(
        &self,
        tx: sys::daos_handle_t,
        flags: u64,
        dkey: &[u8],
        akeys: &[(&[u8], UpdateValue<'_>)],
    ) -> Result<()> {
        let mut change = Change::new(akeys);
        let mut dkey = iov(dkey);
        // SAFETY: every pointer is to a live local or to the caller's data.
        check(unsafe { change.launch(self.handle, tx, flags, &mut dkey, ptr::null_mut()) }, "daos_obj_update")
    }

    /// Reads akeys of one dkey.
    ///
    /// # Errors
    /// `NONEXIST` by the conditions in `flags`; `REC2BIG`: a single value is larger than its room.
    pub fn fetch(
        &self,
        tx: sys::daos_handle_t,
        flags: u64,
        dkey: &[u8],
        akeys: &mut [(&[u8], FetchValue<'_>)],
    ) -> Result<()> {
        let mut look = Look::new(akeys);
        let mut dkey = iov(dkey);
        // SAFETY: every pointer is to a live local or to the caller's exclusive rooms.
        check(unsafe { look.launch(self.handle, tx, flags, &mut dkey, ptr::null_mut()) }, "daos_obj_fetch")?;
        for (at, (_, value)) in akeys.iter_mut().enumerate() {
            match value {
                FetchValue::Single { size, .. } => *size = look.size(at),
                FetchValue::Bytes { found, .. } => *found = look.found(at),
            }
        }
        Ok(())
    }

    /// Reads the first `BYTES` one-byte records of an akey under several dkeys, each of an object, at the same time; `None`
    /// where there are none.
    ///
    /// # Errors
    /// What the fabric gives.
    pub fn fetch_bytes_each<const BYTES: usize>(
        places: &[(&Object, &[u8])],
        tx: sys::daos_handle_t,
        akey: &[u8],
    ) -> Result<Vec<Option<[u8; BYTES]>>> {
        let mut rooms = vec![[0; BYTES]; places.len()];
        let mut recxs = vec![sys::daos_recx_t { rx_idx: 0, rx_nr: BYTES as u64 }; places.len()];
        let mut dkeys: Vec<sys::d_iov_t> = places.iter().map(|(_, dkey)| iov(dkey)).collect();
        let mut iovs: Vec<sys::d_iov_t> = rooms.iter_mut().map(|room| iov_mut(room)).collect();
        let mut iods: Vec<sys::daos_iod_t> = recxs.chunks_mut(1).map(|recx| iod(akey, IOD_ARRAY, 1, recx)).collect();
        let mut sgls: Vec<sys::d_sg_list_t> = iovs.chunks_mut(1).map(sgl).collect();
        let fetched = together(places.len(), "daos_obj_fetch", |at, event| {
            // SAFETY: every pointer is to an element of a local list, which lives until the calls have ended.
            unsafe {
                sys::daos_obj_fetch(
                    places[at].0.handle,
                    tx,
                    0,
                    &raw mut dkeys[at],
                    1,
                    &raw mut iods[at],
                    &raw mut sgls[at],
                    ptr::null_mut(),
                    event,
                )
            }
        });
        let found = |(at, fetched): (usize, Result<()>)| {
            fetched.map(|()| (sgls[at].sg_nr_out != 0 && iods[at].iod_size != 0).then(|| rooms[at]))
        };
        fetched.into_iter().enumerate().map(found).collect()
    }

    /// As [`Object::fetch_bytes_each`] for one dkey, while `work` is done; what that gives.
    pub fn fetch_bytes_beside<const BYTES: usize, T>(
        &self,
        tx: sys::daos_handle_t,
        dkey: &[u8],
        akey: &[u8],
        work: impl FnOnce() -> T,
    ) -> (T, Result<Option<[u8; BYTES]>>) {
        let (mut room, mut recx) = ([0; BYTES], [sys::daos_recx_t { rx_idx: 0, rx_nr: BYTES as u64 }]);
        let (mut dkey, mut iovs) = (iov(dkey), [iov_mut(&mut room)]);
        let (mut iod, mut sgl) = (iod(akey, IOD_ARRAY, 1, &mut recx), sgl(&mut iovs));
        // SAFETY: every pointer is to a local, which lives until the call has ended.
        let fetch = |event| unsafe {
            sys::daos_obj_fetch(
                self.handle,
                tx,
                0,
                &raw mut dkey,
                1,
                &raw mut iod,
                &raw mut sgl,
                ptr::null_mut(),
                event,
            )
        };
        let (done, fetched) = beside("daos_obj_fetch", fetch, work);
        (done, fetched.map(|()| (sgl.sg_nr_out != 0 && iod.iod_size != 0).then_some(room)))
    }

    /// What [`Object::max_epoch`] tells, asked for while `work` is done; what that gives.
    pub fn max_epoch_beside<T>(&self, tx: sys::daos_handle_t, work: impl FnOnce() -> T) -> (T, Result<u64>) {
        let mut epoch = 0;
        // SAFETY: the place lives until the call has ended.
        let ask = |event| unsafe { sys::daos_obj_query_max_epoch(self.handle, tx, &raw mut epoch, event) };
        let (done, asked) = beside("daos_obj_query_max_epoch", ask, work);
        (done, asked.map(|()| epoch))
    }

    /// The newest epoch of each of several objects, asked for at the same time.
    ///
    /// # Errors
    /// As [`Object::max_epoch`].
    pub fn max_epoch_each(objects: &[Object], tx: sys::daos_handle_t) -> Result<Vec<u64>> {
        let mut epochs = vec![0; objects.len()];
        let asked = together(objects.len(), "daos_obj_query_max_epoch", |at, event| {
            // SAFETY: the places live until the calls have ended.
            unsafe { sys::daos_obj_query_max_epoch(objects[at].handle, tx, &raw mut epochs[at], event) }
        });
        asked.into_iter().collect::<Result<()>>()?;
        Ok(epochs)
    }

    /// Has a transaction commit only if a dkey is then as it is presumed; no message is sent. Else the commit answers `TX_RESTART`, and
    /// so it may for large values and erasure-coded objects: the next try has to read.
    ///
    /// # Errors
    /// `NO_HDL`; `INVAL`: an empty key or value; `NO_PERM`: the transaction takes no changes.
    pub fn presume(&self, tx: sys::daos_handle_t, dkey: &[u8], presumed: Presumed<'_>) -> Result<()> {
        let (akey, bytes) = match presumed {
            Presumed::Absent => (None, iov(&[])),
            Presumed::Has(akey, bytes) | Presumed::HasOnly(akey, bytes) => (Some(iov(akey)), iov(bytes)),
        };
        let (akey, alone) =
            (akey.as_ref().map_or(ptr::null(), ptr::from_ref), matches!(presumed, Presumed::HasOnly(..)));
        // SAFETY: all is live and only read.
        check(unsafe { sys::daos_tx_presume(tx, self.handle, &iov(dkey), akey, &bytes, alone) }, "daos_tx_presume")
    }

    /// After a commit that answered `TX_RESTART`: what a presumed dkey held where a premise of the transaction expected `BYTES` bytes, if
    /// the answer told. That may be out of date, and is good for another premise only.
    pub fn found_instead<const BYTES: usize>(&self, tx: sys::daos_handle_t, dkey: &[u8]) -> Option<[u8; BYTES]> {
        let mut bytes = [0; BYTES];
        // SAFETY: the key is live and only read, and there is room for so many bytes.
        let rc = unsafe { sys::daos_tx_found(tx, self.handle, &iov(dkey), bytes.as_mut_ptr(), BYTES) };
        (rc == 0).then_some(bytes)
    }

    /// Punches the whole object.
    ///
    /// # Errors
    /// `NO_PERM`, and what the fabric gives.
    pub fn punch(&self, tx: sys::daos_handle_t, flags: u64) -> Result<()> {
        // SAFETY: plain values.
        check(unsafe { sys::daos_obj_punch(self.handle, tx, flags, ptr::null_mut()) }, "daos_obj_punch")
    }

    /// Punches one dkey.
    ///
    /// # Errors
    /// `NONEXIST` when `flags` has COND_PUNCH and the dkey isn't there.
    pub fn punch_dkey(&self, tx: sys::daos_handle_t, flags: u64, dkey: &[u8]) -> Result<()> {
        let mut dkey = iov(dkey);
        // SAFETY: `dkey` is live and only read.
        let rc = unsafe { sys::daos_obj_punch_dkeys(self.handle, tx, flags, 1, &mut dkey, ptr::null_mut()) };
        check(rc, "daos_obj_punch_dkeys")
    }

    /// Punches one akey of a dkey.
    ///
    /// # Errors
    /// As [`Object::punch_dkey`].
    pub fn punch_akey(&self, tx: sys::daos_handle_t, flags: u64, dkey: &[u8], akey: &[u8]) -> Result<()> {
        let (mut dkey, mut akey) = (iov(dkey), iov(akey));
        // SAFETY: the keys are live and only read.
        let rc = unsafe { sys::daos_obj_punch_akeys(self.handle, tx, flags, &mut dkey, 1, &mut akey, ptr::null_mut()) };
        check(rc, "daos_obj_punch_akeys")
    }

    /// Lists up to `limit` dkeys of at most `longest` bytes each from the anchor on; an empty list before
    /// [`Anchor::is_eof`] is no end.
    ///
    /// # Errors
    /// `KEY2BIG`: a key is longer than `longest`.
    pub fn list_dkeys(
        &self,
        tx: sys::daos_handle_t,
        anchor: &mut Anchor,
        limit: usize,
        longest: usize,
    ) -> Result<Keys> {
        list(limit, longest, |number, descriptors, sgl| {
            // SAFETY: the pointers are to live locals of `list` and to the caller's anchor.
            let rc = unsafe {
                sys::daos_obj_list_dkey(self.handle, tx, number, descriptors, sgl, &mut anchor.0, ptr::null_mut())
            };
            check(rc, "daos_obj_list_dkey")
        })
    }

    /// Lists akeys of a dkey; otherwise as [`Object::list_dkeys`].
    ///
    /// # Errors
    /// As [`Object::list_dkeys`].
    pub fn list_akeys(
        &self,
        tx: sys::daos_handle_t,
        dkey: &[u8],
        anchor: &mut Anchor,
        limit: usize,
        longest: usize,
    ) -> Result<Keys> {
        let mut dkey = iov(dkey);
        list(limit, longest, |number, descriptors, sgl| {
            // SAFETY: as in `list_dkeys`; `dkey` is live and only read.
            let rc = unsafe {
                sys::daos_obj_list_akey(
                    self.handle,
                    tx,
                    &mut dkey,
                    number,
                    descriptors,
                    sgl,
                    &mut anchor.0,
                    ptr::null_mut(),
                )
            };
            check(rc, "daos_obj_list_akey")
        })
    }

    /// As [`Object::list_akeys`], while `work` is done; with what that gives.
    ///
    /// # Errors
    /// As [`Object::list_akeys`].
    pub fn list_akeys_beside<T>(
        &self,
        tx: sys::daos_handle_t,
        dkey: &[u8],
        anchor: &mut Anchor,
        (limit, longest): (usize, usize),
        work: impl FnOnce() -> T,
    ) -> Result<(T, Keys)> {
        let (mut dkey, mut done) = (iov(dkey), None);
        let keys = list(limit, longest, |number, descriptors, sgl| {
            let (dkey, anchor) = (&raw mut dkey, &raw mut anchor.0);
            // SAFETY: as in `list_akeys`; all of it lives until the call has ended.
            let ask = |event| unsafe {
                sys::daos_obj_list_akey(self.handle, tx, dkey, number, descriptors, sgl, anchor, event)
            };
            let (value, asked) = beside("daos_obj_list_akey", ask, work);
            done = Some(value);
            asked
        })?;
        done.map(|done| (done, keys)).ok_or_else(|| Der::MISC.err("a listing that was not asked for"))
    }

    /// Index behind the last record of an array akey; 0 if it has none.
    ///
    /// # Errors
    /// What the fabric gives.
    pub fn last_record_end(&self, tx: sys::daos_handle_t, dkey: &[u8], akey: &[u8]) -> Result<u64> {
        let (mut dkey, mut akey) = (iov(dkey), iov(akey));
        let mut recx = sys::daos_recx_t { rx_idx: 0, rx_nr: 0 };
        let what = u64::from(sys::DAOS_GET_RECX | sys::DAOS_GET_MAX);
        // SAFETY: the keys are live and only read, since neither is asked for; `recx` is live.
        let rc =
            unsafe { sys::daos_obj_query_key(self.handle, tx, what, &mut dkey, &mut akey, &mut recx, ptr::null_mut()) };
        check(rc, "daos_obj_query_key")?;
        Ok(recx.rx_idx + recx.rx_nr)
    }

    /// Newest epoch at which the object was written; 0 if never.
    ///
    /// # Errors
    /// What the fabric gives.
    pub fn max_epoch(&self, tx: sys::daos_handle_t) -> Result<u64> {
        let mut epoch = 0;
        // SAFETY: `epoch` is live.
        let rc = unsafe { sys::daos_obj_query_max_epoch(self.handle, tx, &mut epoch, ptr::null_mut()) };
        check(rc, "daos_obj_query_max_epoch")?;
        Ok(epoch)
    }
}

/// Has `call` list keys into room for `limit` of at most `longest` bytes each.
pub(crate) fn list(
    limit: usize,
    longest: usize,
    call: impl FnOnce(*mut u32, *mut sys::daos_key_desc_t, *mut sys::d_sg_list_t) -> Result<()>,
) -> Result<Keys> {
    let mut listing = Listing::new(limit, longest)?;
    let (number, descriptors, list) = listing.places();
    call(number, descriptors, list)?;
    listing.keys()
}

impl Drop for Object {
    fn drop(&mut self) {
        // SAFETY: the handle is ours and open; closing cannot fail in a way that matters here.
        unsafe { sys::daos_obj_close(self.handle, ptr::null_mut()) };
    }
}
