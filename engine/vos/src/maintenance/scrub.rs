//! Scrub iterator: visits every value and extent that has checksums, in all versions.
//!
//! Keys are found again by themselves, as in aggregation, so that requests get in between and things may come and go.

use super::walk::{Next, Walk};
use crate::index::akey::{Akey, Values};
use crate::index::btree::{Entry, Probe, Words};
use crate::index::container::ContState;
use crate::index::data::Value;
use crate::index::evtree::Extent;
use crate::index::history::Revision;
use crate::index::object::object_key;
use crate::index::visibility::Piece;
use crate::media::bytes::Mem;
use crate::ops::pin::Fetch;
use crate::store::Store;
use crate::types::AkeyPath;
use daos_common::{Epoch, Recx, Result, UnitOid};
use std::ops::Bound;
use std::rc::Rc;

/// How far a pass has come: make a new one for each pass.
#[derive(Clone, Debug, Default)]
pub struct Scrub {
    /// Of each akey it has the last version that was looked at.
    walk: Walk<Option<Words>>,
    /// The last object of the pass, unless that is the last of the container.
    last: Option<Words>,
    /// The current step has found its object.
    is_in_object: bool,
}

/// A stored value or extent, pinned like a fetch.
pub struct Summed {
    /// The object.
    pub oid: UnitOid,
    /// The dkey.
    pub dkey: Vec<u8>,
    /// The akey.
    pub akey: Vec<u8>,
    /// When it was written.
    pub epoch: Epoch,
    /// Its data and checksums, as those of the only descriptor.
    pub fetch: Fetch,
    /// The records of an extent; `None` for a single value.
    pub recx: Option<Recx>,
    pub(super) version: StoredVersion,
}

/// What a pass has come to.
pub enum Scrubbed {
    /// This.
    Value(Box<Summed>),
    /// Nothing with checksums yet.
    More,
    /// The end.
    Done,
}

/// A version of an akey's data.
#[derive(Clone, Copy)]
pub(super) enum StoredVersion {
    /// `None` for a punch.
    Single(Revision, Option<Value>),
    Extent(Extent),
}

impl StoredVersion {
    /// The first one behind a position, which moves to it.
    pub(super) fn next(mem: &impl Mem, akey: &Akey, position: &mut Option<Words>) -> Result<Option<StoredVersion>> {
        match &akey.values {
            Values::None => Ok(None),
            Values::Array(array) => {
                let Some(extent) = array.iter_after(mem, *position)?.next().transpose()? else { return Ok(None) };
                *position = Some(extent.key());
                Ok(Some(StoredVersion::Extent(extent)))
            }
            Values::Single(history) => {
                let start = position.map_or(Bound::Unbounded, |key| Bound::Excluded(Probe::exact(key)));
                let Some(revision) = history.iter_from(mem, start)?.next().transpose()? else { return Ok(None) };
                *position = Some(revision.key());
                Ok(Some(StoredVersion::Single(revision, revision.value.map(|at| Value::read(mem, at)).transpose()?)))
            }
        }
    }

    fn has_checksums(&self) -> bool {
        match self {
            StoredVersion::Single(_, None) => false,
            StoredVersion::Single(_, Some(Value { sums, .. })) | StoredVersion::Extent(Extent { sums, .. }) => {
                *sums != sums.without_data()
            }
        }
    }

    pub(super) fn pin(
        self,
        store: &Rc<Store>,
        cont: &Rc<ContState>,
        AkeyPath { oid, dkey, akey }: AkeyPath,
    ) -> Result<Scrubbed> {
        let mut fetch = Fetch::new(store, cont, 1);
        let (version, recx) = fetch.fill(|reader, answers| match self {
            StoredVersion::Single(revision, value) => value
                .map_or(Ok(()), |value| reader.add_value(&value, &mut answers[0]))
                .map(|()| (revision.version, None)),
            StoredVersion::Extent(extent) => {
                reader.add_piece(&Piece::whole(extent), &mut answers[0]).map(|()| (extent.version, Some(extent.recx())))
            }
        })?;
        Ok(Scrubbed::Value(Box::new(Summed { oid, dkey, akey, epoch: version.epoch.0, fetch, recx, version: self })))
    }
}

impl Scrub {
    /// Two passes that cover a container together: of the objects behind `oid`, and of the others.
    pub fn split_at(oid: UnitOid) -> [Scrub; 2] {
        let mut walk = Walk::at_object(oid);
        walk.leave();
        [Scrub { walk, ..Scrub::default() }, Scrub { last: Some(object_key(oid)), ..Scrub::default() }]
    }

    /// After an error, leaves out the rest of the object; `false` if the index of objects is what can't be read.
    pub fn skip_object(&mut self) -> bool {
        if self.is_in_object {
            self.walk.leave();
        }
        std::mem::take(&mut self.is_in_object)
    }

    /// See [`crate::VosCont::next_stored`].
    pub(crate) fn advance(&mut self, store: &Rc<Store>, cont: &Rc<ContState>, budget: usize) -> Result<Scrubbed> {
        for _ in 0..budget {
            match store.read(cont, |mem| self.step(mem, cont))? {
                Next::At((path, version)) => return version.pin(store, cont, path),
                Next::Later => {}
                Next::End => return Ok(Scrubbed::Done),
            }
        }
        Ok(Scrubbed::More)
    }

    fn step(&mut self, mem: &impl Mem, cont: &ContState) -> Result<Next<(AkeyPath, StoredVersion)>> {
        self.is_in_object = false;
        let Next::At(object) = self.walk.object(mem, cont, |_| false)? else { return Ok(Next::End) };
        if self.last.is_some_and(|last| object_key(object.oid) > last) {
            return Ok(Next::End);
        }
        self.is_in_object = true;
        let dkeys = &mut self.walk.below;
        let Some(dkey) = dkeys.any_dkey(mem, &object)? else {
            self.walk.leave();
            return Ok(Next::Later);
        };
        let akeys = &mut dkeys.below;
        let Some(at) = akeys.akey(mem, &dkey)? else {
            dkeys.leave();
            return Ok(Next::Later);
        };
        let version = StoredVersion::next(mem, &at.akey, &mut akeys.below)?;
        akeys.leave_if(version.is_none());
        version
            .filter(StoredVersion::has_checksums)
            .map_or(Ok(Next::Later), |version| Ok(Next::At((at.path(mem)?, version))))
    }
}
