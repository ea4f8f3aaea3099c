//! Transactions on a file's container. A DAOS transaction doesn't read its own writes, so they are kept here until it commits.

use super::format::{self, CREATION_PROPERTIES, METADATA, ObjectKind};
use super::keys::{ArrayBuffer, BATCH, Object, USUAL_VALUE_BYTES, Value};
use crate::errors::{Failure, Kind, Outcome, called};
use crate::hdf5::{self, Open};
use crate::libdaos::{self, NO_HANDLE, checked};
use crate::types::Token;
use daos_sys::{DAOS_OO_RO, DAOS_OO_RW, DAOS_TF_RDONLY, daos_cont_info_t, daos_handle_t};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ffi::c_uint;
use std::ops::Range;
use std::ptr::null_mut;
use std::sync::{Mutex, PoisonError};

/// The objects whose [`Tracking`] a store remembers.
const TRACKING_CACHE_MAX: usize = 4096;
/// A transaction is limited to 64 MiB, with all replicas. A longer value than this is written just before the commit, outside of it.
pub const VALUE_BYTES_MAX: usize = 8 << 20;

/// The container of an open file.
pub struct Store {
    /// The connector's handle.
    container: daos_handle_t,
    pub root: Token,
    pub is_writable: bool,
    /// It never changes for an object.
    tracking: Mutex<BTreeMap<Token, Tracking>>,
}

/// An object's `H5P_CRT_ORDER_` flags: 0 if it doesn't track the creation order.
#[derive(Clone, Copy)]
pub struct Tracking {
    pub links: c_uint,
    pub attributes: c_uint,
}

/// What a transaction does to a dkey.
enum Change {
    Punch,
    /// `None` punches an akey.
    Akeys(BTreeMap<Vec<u8>, Option<Value>>),
}

/// A store as one transaction sees it, or as it is at each call.
pub struct View<'a> {
    pub store: &'a Store,
    tx: daos_handle_t,
    objects: BTreeMap<Token, Object>,
    changes: BTreeMap<(Token, Vec<u8>), Change>,
}

impl Store {
    pub fn new(container: daos_handle_t, root: Token, is_writable: bool) -> Store {
        Store { container, root, is_writable, tracking: Mutex::default() }
    }

    /// For reads that needn't agree with each other.
    pub fn latest(&self) -> View<'_> {
        self.view(NO_HANDLE)
    }

    /// Reads at one epoch. `work` may be repeated.
    pub fn read<T>(&self, work: impl FnMut(&mut View) -> Outcome<T>) -> Outcome<T> {
        self.in_transaction(DAOS_TF_RDONLY.into(), work)
    }

    /// Commits all that `work` changes, or nothing if it fails. It is repeated after a conflict.
    pub fn change<T>(&self, mut work: impl FnMut(&mut View) -> Outcome<T>) -> Outcome<T> {
        self.check_writable()?;
        self.in_transaction(0, |view| {
            let result = work(view)?;
            view.commit().map(|()| result)
        })
    }

    pub fn check_writable(&self) -> Outcome<()> {
        if self.is_writable { Ok(()) } else { Err(Failure::new(Kind::Connector, "no write intent on file")) }
    }

    /// The container's UUID, and how often it is open in all processes.
    pub fn query(&self) -> Outcome<daos_cont_info_t> {
        let mut info = daos_cont_info_t::default();
        // SAFETY: libdaos checks handles; a place for the info.
        checked(unsafe { libdaos::daos_cont_query(self.container, &mut info, null_mut(), null_mut()) })?;
        Ok(info)
    }

    /// Which creation orders an object tracks.
    pub fn tracking(&self, object: Token) -> Outcome<Tracking> {
        let cache = || self.tracking.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(tracking) = cache().get(&object) {
            return Ok(*tracking);
        }
        let encoded = self.latest().get(object, METADATA, CREATION_PROPERTIES)?;
        let encoded = encoded.ok_or_else(|| Failure::new(Kind::Missing, "the object has been deleted"))?;
        let mut tracking = Tracking { links: 0, attributes: 0 };
        // SAFETY: a list that HDF5 has encoded; places for the flags.
        unsafe {
            let properties = Open::checked(hdf5::H5Pdecode(encoded.as_ptr().cast()))?;
            called(hdf5::H5Pget_attr_creation_order(properties.0, &mut tracking.attributes))?;
            if ObjectKind::of(object) == ObjectKind::Group {
                called(hdf5::H5Pget_link_creation_order(properties.0, &mut tracking.links))?;
            }
        }
        let mut cache = cache();
        if cache.len() >= TRACKING_CACHE_MAX {
            cache.clear();
        }
        cache.insert(object, tracking);
        Ok(tracking)
    }

    fn view(&self, tx: daos_handle_t) -> View<'_> {
        View { store: self, tx, objects: BTreeMap::new(), changes: BTreeMap::new() }
    }

    fn in_transaction<T>(&self, flags: u64, mut work: impl FnMut(&mut View) -> Outcome<T>) -> Outcome<T> {
        let mut tx = NO_HANDLE;
        // SAFETY: libdaos checks handles; a place for the new one.
        checked(unsafe { libdaos::daos_tx_open(self.container, &mut tx, flags, null_mut()) })?;
        let outcome = loop {
            match work(&mut self.view(tx)) {
                Err(failure) if failure.kind == Kind::Conflict => {
                    // SAFETY: the open transaction. A restart waits for a while that grows with each conflict.
                    if let Err(failure) = checked(unsafe { libdaos::daos_tx_restart(tx, null_mut()) }) {
                        break Err(failure);
                    }
                }
                outcome => break outcome,
            }
        };
        // SAFETY: it is closed once.
        unsafe { libdaos::daos_tx_close(tx, null_mut()) };
        outcome
    }
}

impl View<'_> {
    pub fn get(&mut self, object: Token, dkey: &[u8], akey: &[u8]) -> Outcome<Option<Vec<u8>>> {
        Ok(self.get_many(object, dkey, &[akey])?.pop().flatten())
    }

    /// A value whose size is known, in one request, without this view's changes.
    pub fn get_sized(&mut self, object: Token, dkey: &[u8], akey: &[u8], bytes: usize) -> Outcome<Option<Vec<u8>>> {
        Ok(self.object(object)?.fetch(dkey, &[akey], bytes, None)?.pop().flatten())
    }

    pub fn get_number(&mut self, object: Token, dkey: &[u8], akey: &[u8]) -> Outcome<Option<u64>> {
        self.get(object, dkey, akey)?.as_deref().map(format::decode_number).transpose()
    }

    /// Single values of one dkey.
    pub fn get_many(
        &mut self,
        object: Token,
        dkey: &[u8],
        akeys: &[impl AsRef<[u8]>],
    ) -> Outcome<Vec<Option<Vec<u8>>>> {
        let akeys: Vec<&[u8]> = akeys.iter().map(AsRef::as_ref).collect();
        let mut values = Vec::with_capacity(akeys.len());
        for batch in akeys.chunks(BATCH) {
            values.extend(self.object(object)?.fetch(dkey, batch, USUAL_VALUE_BYTES, None)?);
        }
        match self.changes.get(&(object, dkey.to_vec())) {
            None => {}
            Some(Change::Punch) => values.fill(None),
            Some(Change::Akeys(changed)) => {
                for (akey, value) in akeys.iter().zip(&mut values) {
                    if let Some(own) = changed.get(*akey) {
                        *value = own.as_ref().map(|own| own.bytes().to_vec());
                    }
                }
            }
        }
        Ok(values)
    }

    /// Single values and an array of one dkey, in one request, without this view's changes.
    pub(super) fn get_with_array(
        &mut self,
        object: Token,
        dkey: &[u8],
        akeys: &[&[u8]],
        array: ArrayBuffer,
    ) -> Outcome<Vec<Option<Vec<u8>>>> {
        self.object(object)?.fetch(dkey, akeys, USUAL_VALUE_BYTES, Some(array))
    }

    pub(super) fn record_bytes(&mut self, object: Token, dkey: &[u8], akey: &[u8]) -> Outcome<usize> {
        self.object(object)?.record_bytes(dkey, akey)
    }

    /// Sorted, and without this view's changes.
    pub(super) fn dkeys(&mut self, object: Token) -> Outcome<Vec<Vec<u8>>> {
        self.object(object)?.list(None)
    }

    /// As [`View::dkeys`].
    pub(super) fn akeys(&mut self, object: Token, dkey: &[u8]) -> Outcome<Vec<Vec<u8>>> {
        self.object(object)?.list(Some(dkey))
    }

    /// Sets an akey; `None` punches it.
    pub fn set(&mut self, object: Token, dkey: &[u8], akey: &[u8], value: Option<Value>) {
        assert!(self.tx.cookie != NO_HANDLE.cookie, "changes are made in a transaction");
        match self.changes.entry((object, dkey.to_vec())).or_insert_with(|| Change::Akeys(BTreeMap::new())) {
            Change::Akeys(akeys) => _ = akeys.insert(akey.to_vec(), value),
            Change::Punch => unreachable!("no transaction writes a dkey that it has punched"),
        }
    }

    /// Reads extents of an array over `bytes`, without this view's changes. Records that were never written keep their bytes.
    pub fn get_extents(
        &mut self,
        object: Token,
        dkey: &[u8],
        akey: &[u8],
        extents: &[Range<u64>],
        bytes: &mut [u8],
    ) -> Outcome<()> {
        self.object(object)?.fetch_extents(dkey, akey, extents, bytes)
    }

    /// Writes extents of an array that this view neither changes otherwise nor reads again. Without bytes, it punches them.
    pub fn set_extents(
        &mut self,
        object: Token,
        dkey: &[u8],
        akey: &[u8],
        extents: &[Range<u64>],
        bytes: &[u8],
    ) -> Outcome<()> {
        self.object(object)?.update_extents(dkey, akey, extents, bytes)
    }

    pub fn punch_dkey(&mut self, object: Token, dkey: &[u8]) {
        self.changes.insert((object, dkey.to_vec()), Change::Punch);
    }

    /// Punches an object that this view neither changes otherwise nor reads again.
    pub(super) fn punch_object(&mut self, object: Token) -> Outcome<()> {
        self.object(object)?.punch()
    }

    fn object(&mut self, token: Token) -> Outcome<&Object> {
        let mode = if self.store.is_writable { DAOS_OO_RW } else { DAOS_OO_RO };
        Ok(match self.objects.entry(token) {
            Entry::Occupied(open) => open.into_mut(),
            Entry::Vacant(place) => place.insert(Object::open(self.store.container, token, mode, self.tx)?),
        })
    }

    fn commit(&mut self) -> Outcome<()> {
        for ((token, dkey), change) in std::mem::take(&mut self.changes) {
            let store = self.store;
            let object = self.object(token)?;
            let Change::Akeys(akeys) = change else {
                object.punch_dkey(&dkey)?;
                continue;
            };
            let set = akeys.iter().filter_map(|(akey, value)| Some((akey.as_slice(), value.as_ref()?)));
            let (set, long): (Vec<_>, Vec<_>) = set.partition(|(_, value)| value.bytes().len() <= VALUE_BYTES_MAX);
            if !long.is_empty() {
                store.latest().object(token)?.update(&dkey, &long)?;
            }
            let punched: Vec<_> =
                akeys.iter().filter(|(_, value)| value.is_none()).map(|(akey, _)| akey.as_slice()).collect();
            set.chunks(BATCH).try_for_each(|batch| object.update(&dkey, batch))?;
            punched.chunks(BATCH).try_for_each(|batch| object.punch_akeys(&dkey, batch))?;
        }
        // SAFETY: libdaos checks handles.
        checked(unsafe { libdaos::daos_tx_commit(self.tx, null_mut()) })
    }
}
