//! Objects.

use super::Queue;
use super::listing::list;
use super::operation::Pointing;
use crate::descriptors::{Change, Look, iov};
use crate::{Anchor, Extent, Object as Blocking};
use daos_common::Keys;
use daos_common::Result;
use daos_sys as sys;

/// An open object whose calls are futures; closed on drop.
#[derive(Debug)]
pub struct Object {
    object: Blocking,
    queue: Queue,
}

/// One akey's new data, in memory that the call takes.
#[derive(Clone, Debug)]
pub enum UpdateValue<B> {
    /// A single value.
    Single(B),
    /// Extents of one-byte records.
    Bytes(Vec<Extent<B>>),
}

/// Room for one akey's data, which the call takes and gives back.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum FetchValue {
    /// A single value.
    Single {
        /// Where the value goes; empty asks for the size.
        room: Vec<u8>,
        /// Size of the value; 0: not there.
        size: usize,
    },
    /// One extent of one-byte records.
    Bytes {
        /// Where the bytes go; parts never written stay as they are.
        extent: Extent<Vec<u8>>,
        /// The akey holds records.
        found: bool,
    },
}

impl<B: AsRef<[u8]>> UpdateValue<B> {
    /// The same without the memory, for as long as `extents` is there.
    fn borrow<'a>(&'a self, extents: &'a mut Vec<Extent<&'a [u8]>>) -> crate::UpdateValue<'a> {
        match self {
            UpdateValue::Single(bytes) => crate::UpdateValue::Single(bytes.as_ref()),
            UpdateValue::Bytes(parts) => {
                extents.extend(parts.iter().map(|part| Extent { index: part.index, bytes: part.bytes.as_ref() }));
                crate::UpdateValue::Bytes(extents)
            }
        }
    }
}

impl FetchValue {
    fn borrow(&mut self) -> crate::FetchValue<'_> {
        match self {
            FetchValue::Single { room, .. } => crate::FetchValue::Single { room, size: 0 },
            FetchValue::Bytes { extent: Extent { index, bytes }, .. } => {
                crate::FetchValue::Bytes { extent: Extent { index: *index, bytes }, found: false }
            }
        }
    }
}

/// Keys and values of an update, and what the library gets of them.
struct Update<B> {
    dkey: Vec<u8>,
    akeys: Vec<(Vec<u8>, UpdateValue<B>)>,
    pointing: Pointing<(sys::d_iov_t, Change)>,
}

/// Keys and rooms of a fetch, and what the library gets of them.
struct Fetch {
    dkey: Vec<u8>,
    akeys: Vec<(Vec<u8>, FetchValue)>,
    pointing: Pointing<(sys::d_iov_t, Look)>,
}

impl Object {
    /// An open object whose calls go through a queue.
    pub fn new(queue: &Queue, object: Blocking) -> Object {
        Object { object, queue: queue.clone() }
    }

    /// The same object for calls that block.
    pub fn blocking(&self) -> &Blocking {
        &self.object
    }

    /// Writes akeys of one dkey, all or none.
    ///
    /// # Errors
    /// As [`Blocking::update`].
    pub async fn update<B>(
        &self,
        tx: sys::daos_handle_t,
        flags: u64,
        dkey: impl Into<Vec<u8>>,
        akeys: Vec<(Vec<u8>, UpdateValue<B>)>,
    ) -> Result<()>
    where
        B: AsRef<[u8]> + Send + 'static,
    {
        let object = self.object.raw();
        let update = Update { dkey: dkey.into(), akeys, pointing: Pointing((iov(&[]), Change::default())) };
        // SAFETY: the pointers are to the arguments and what they own, of which keys and values are only read.
        let updated = unsafe {
            self.queue.call("daos_obj_update", update, move |Update { dkey, akeys, pointing }, event| {
                let mut extents: Vec<Vec<Extent<&[u8]>>> = akeys.iter().map(|_| Vec::new()).collect();
                let values = akeys.iter().zip(&mut extents);
                let values: Vec<_> = values.map(|((akey, value), room)| (&akey[..], value.borrow(room))).collect();
                pointing.0 = (iov(dkey), Change::new(&values));
                let (dkey, change) = &mut pointing.0;
                change.launch(object, tx, flags, dkey, event)
            })
        };
        updated.await.map(drop)
    }

    /// Reads akeys of one dkey; they come back with what was found.
    ///
    /// # Errors
    /// As [`Blocking::fetch`].
    pub async fn fetch(
        &self,
        tx: sys::daos_handle_t,
        flags: u64,
        dkey: impl Into<Vec<u8>>,
        akeys: Vec<(Vec<u8>, FetchValue)>,
    ) -> Result<Vec<(Vec<u8>, FetchValue)>> {
        let object = self.object.raw();
        let fetch = Fetch { dkey: dkey.into(), akeys, pointing: Pointing((iov(&[]), Look::default())) };
        // SAFETY: the pointers are to the arguments and what they own.
        let mut fetched = unsafe {
            self.queue.call("daos_obj_fetch", fetch, move |Fetch { dkey, akeys, pointing }, event| {
                let mut values: Vec<_> = akeys.iter_mut().map(|(akey, value)| (&akey[..], value.borrow())).collect();
                pointing.0 = (iov(dkey), Look::new(&mut values));
                let (dkey, look) = &mut pointing.0;
                look.launch(object, tx, flags, dkey, event)
            })
        }
        .await?;
        let Fetch { akeys, pointing: Pointing((_, look)), .. } = &mut *fetched;
        for (at, (_, value)) in akeys.iter_mut().enumerate() {
            match value {
                FetchValue::Single { size, .. } => *size = look.size(at),
                FetchValue::Bytes { found, .. } => *found = look.found(at),
            }
        }
        Ok(std::mem::take(akeys))
    }

    /// Punches the whole object.
    ///
    /// # Errors
    /// As [`Blocking::punch`].
    pub async fn punch(&self, tx: sys::daos_handle_t, flags: u64) -> Result<()> {
        let object = self.object.raw();
        // SAFETY: there are no pointers.
        let punched = unsafe {
            self.queue.call("daos_obj_punch", (), move |(), event| sys::daos_obj_punch(object, tx, flags, event))
        };
        punched.await.map(drop)
    }

    /// Punches one dkey.
    ///
    /// # Errors
    /// As [`Blocking::punch_dkey`].
    pub async fn punch_dkey(&self, tx: sys::daos_handle_t, flags: u64, dkey: impl Into<Vec<u8>>) -> Result<()> {
        let (object, keys) = (self.object.raw(), (dkey.into(), Pointing(iov(&[]))));
        // SAFETY: the pointers are to the arguments and to the key, which is only read.
        let punched = unsafe {
            self.queue.call("daos_obj_punch_dkeys", keys, move |(dkey, pointing), event| {
                pointing.0 = iov(dkey);
                sys::daos_obj_punch_dkeys(object, tx, flags, 1, &mut pointing.0, event)
            })
        };
        punched.await.map(drop)
    }

    /// Punches one akey of a dkey.
    ///
    /// # Errors
    /// As [`Blocking::punch_akey`].
    pub async fn punch_akey(
        &self,
        tx: sys::daos_handle_t,
        flags: u64,
        dkey: impl Into<Vec<u8>>,
        akey: impl Into<Vec<u8>>,
    ) -> Result<()> {
        let (object, keys) = (self.object.raw(), (dkey.into(), akey.into(), Pointing((iov(&[]), iov(&[])))));
        // SAFETY: the pointers are to the arguments and to the keys, which are only read.
        let punched = unsafe {
            self.queue.call("daos_obj_punch_akeys", keys, move |(dkey, akey, pointing), event| {
                pointing.0 = (iov(dkey), iov(akey));
                let (dkey, akey) = &mut pointing.0;
                sys::daos_obj_punch_akeys(object, tx, flags, dkey, 1, akey, event)
            })
        };
        punched.await.map(drop)
    }

    /// Lists up to `limit` dkeys of at most `longest` bytes each from the anchor on; an empty list before
    /// [`Anchor::is_eof`] is no end. The anchor moves on when the listing has ended well.
    ///
    /// # Errors
    /// As [`Blocking::list_dkeys`].
    pub async fn list_dkeys(
        &self,
        tx: sys::daos_handle_t,
        anchor: &mut Anchor,
        limit: usize,
        longest: usize,
    ) -> Result<Keys> {
        let object = self.object.raw();
        // SAFETY: the pointers are to the arguments of the listing.
        unsafe {
            list(&self.queue, "daos_obj_list_dkey", Vec::new(), anchor, (limit, longest), move |list, event| {
                let (number, descriptors, sgl) = list.pointing.0.1.places();
                sys::daos_obj_list_dkey(object, tx, number, descriptors, sgl, &mut list.anchor.0, event)
            })
        }
        .await
    }

    /// Lists akeys of a dkey; otherwise as [`Object::list_dkeys`].
    ///
    /// # Errors
    /// As [`Blocking::list_akeys`].
    pub async fn list_akeys(
        &self,
        tx: sys::daos_handle_t,
        dkey: impl Into<Vec<u8>>,
        anchor: &mut Anchor,
        limit: usize,
        longest: usize,
    ) -> Result<Keys> {
        let object = self.object.raw();
        // SAFETY: the pointers are to the arguments of the listing and to its dkey, which is only read.
        unsafe {
            list(&self.queue, "daos_obj_list_akey", dkey.into(), anchor, (limit, longest), move |list, event| {
                let (dkey, listing) = &mut list.pointing.0;
                *dkey = iov(&list.dkey);
                let (number, descriptors, sgl) = listing.places();
                sys::daos_obj_list_akey(object, tx, dkey, number, descriptors, sgl, &mut list.anchor.0, event)
            })
        }
        .await
    }
}
