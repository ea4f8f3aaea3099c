//! Files that have a head: the only module that knows which part has a file (`daos_wire::place`).
//!
//! An operation of an [`Object`] that is such a file hands itself to [`File`], which runs it on the right part. The parts are objects
//! without heads, so all other code treats them like any other.
//!
//! | module | what |
//! |---|---|
//! | `place` | asking for the place, and caching it |
//! | `read`, `change` | reads and changes |
//! | `promotion` | the transaction that moves the contents from head to body |
//! | `unused_body`, `repair` | files that have lost data, or have contents in both parts |
//! | `stream` | the parts in a backup stream |

mod change;
mod place;
mod promotion;
mod read;
mod repair;
mod stream;
mod unused_body;

use super::handle::{OPEN_NEVER_PUNCHED, OPEN_SALVAGE, Object};
use super::route;
use crate::container::handle::Container;
use crate::runtime::fork::get_or_init;
use daos_common::head::{self, FIRST_DKEY};
use daos_common::placement::Layout;
use daos_common::{ObjectId, Result};
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, OnceLock};

/// The flag of a change that relies on the body having the file. Engines ignore it.
const IN_BODY: u64 = daos_wire::place::MAY_PROMOTE << 1;

/// What a handle holds of a file with a head.
pub(crate) struct Parts {
    head: Arc<Object>,
    /// It is placed only when it is needed, which takes as long as it has shards.
    body: OnceLock<Arc<Object>>,
    /// The newest place that it was told, packed. It outlasts the entry among the container's hints.
    told: AtomicU64,
    /// An epoch at which the body had the file, or 0.
    in_body_at: AtomicU64,
}

impl Parts {
    /// Those of an object, if it has a head.
    ///
    /// # Errors
    /// As [`Object::open`].
    pub(super) fn of(container: &Arc<Container>, oid: ObjectId, mode: u32) -> Result<Option<Box<Parts>>> {
        let Some(head) = head::of(oid).filter(|_| container.has_heads()) else { return Ok(None) };
        assert_eq!(head.file(), oid, "listings and removals find a file by the ID of its head");
        // A class that doesn't fit is refused now, and not when the file grows.
        container.placer()?.geometry(oid)?;
        let head = Object::at(container, head, mode, route::place(container, head)?);
        Ok(Some(Box::new(Parts {
            head,
            body: OnceLock::new(),
            told: AtomicU64::new(0),
            in_body_at: AtomicU64::new(0),
        })))
    }
}

/// An open object that has a head.
#[derive(Clone, Copy)]
pub(crate) struct File<'a> {
    object: &'a Object,
    parts: &'a Parts,
}

impl<'a> File<'a> {
    /// The object, if it has a head.
    #[inline]
    pub(crate) fn of(object: &'a Object) -> Option<File<'a>> {
        object.parts.as_deref().map(|parts| File { object, parts })
    }

    /// As [`File::of`], but only for the dkey that a head can hold. Other chunks are read from the body, which is empty or has the file.
    #[inline]
    pub(crate) fn for_dkey(object: &'a Object, dkey: &[u8]) -> Option<File<'a>> {
        File::of(object).filter(|_| dkey == FIRST_DKEY)
    }

    fn head(self) -> &'a Object {
        &self.parts.head
    }

    fn body(self) -> &'a Object {
        let Object { container, oid, .. } = self.object;
        let open = || Object::at(container, *oid, self.object.mode(), self.object.current_layout().into_owned());
        get_or_init(&self.parts.body, open).as_ref()
    }

    fn salvages(self) -> bool {
        self.object.mode() & OPEN_SALVAGE != 0
    }

    /// Whether a punch through this handle ends the use of the file's ID, as with libdfs.
    fn punch_is_final(self) -> bool {
        self.object.mode() & OPEN_NEVER_PUNCHED != 0
    }

    fn map_version(self) -> u32 {
        self.object.container.pool.map_version()
    }
}

impl Object {
    /// Where the shards of its head are now, if it has one.
    ///
    /// # Errors
    /// As [`Object::layout`].
    pub fn head_layout(&self) -> Result<Option<Arc<Layout>>> {
        self.other_part().map(Object::layout).transpose()
    }

    /// Whether it is a body, and a change with these flags is right only while it has the file.
    #[inline]
    pub(crate) fn relies_on_place(&self, flags: u64) -> bool {
        flags & IN_BODY != 0 && self.placed_by.load(Relaxed) != 0
    }

    /// Whether a change with these flags needs [`File::confirm_place`] before it is sent by a version of the pool map.
    #[inline]
    pub(crate) fn must_confirm_place(&self, flags: u64, map_version: u32) -> bool {
        self.relies_on_place(flags) && self.placed_by.load(Relaxed) < map_version
    }

    /// The object with another ID in which it may be stored.
    pub(crate) fn other_part(&self) -> Option<&Object> {
        File::of(self).map(File::head)
    }
}
