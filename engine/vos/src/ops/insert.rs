//! Putting an update, whose data is in its places, into the trees.

use super::locate::{DkeyName, check_extents};
use super::times::{self, Origin, Touch};
use crate::index::akey::{Akey, Values};
use crate::index::btree::Tree;
use crate::index::checksums::{Given, SumsRef};
use crate::index::container::ContState;
use crate::index::data::{Data, Value};
use crate::index::dkey::Dkey;
use crate::index::evtree::{Array, Extent};
use crate::index::history::{History, Revision};
use crate::index::keys::{Lookup, check_key, probe};
use crate::index::object::{Object, is_directory};
use crate::index::packed::Packed;
use crate::index::small_file;
use crate::media::address::Addr;
use crate::media::bytes::Mem;
use crate::media::tx::Tx;
use crate::media::version::{Hlc, Version, View};
use crate::types::{Format, Place};
use daos_common::{Der, Iod, IodKind, Recx, Result, UnitOid};

/// Checks the descriptors of an update by themselves.
///
/// # Errors
/// `INVAL`.
pub(crate) fn check_iods(oid: UnitOid, iods: &[Iod]) -> Result<()> {
    if iods.is_empty() || iods.len() > usize::from(u16::MAX) {
        return Err(Der::INVAL.err(format!("{} I/O descriptors; an update has 1 to 65535", iods.len())));
    }
    for iod in iods {
        check_key(oid.oid.akey_order(), &iod.akey)?;
        if iod.kind == IodKind::Array {
            if iod.recxs.is_empty() {
                return Err(Der::INVAL.err("an array's descriptor without extents"));
            }
            check_extents(&iod.recxs, iod.size)?;
            check_overlaps(&iod.recxs)?;
        }
    }
    Ok(())
}

fn check_overlaps(recxs: &[Recx]) -> Result<()> {
    if recxs.windows(2).all(|pair| pair[0].idx + pair[0].nr <= pair[1].idx) {
        return Ok(());
    }
    let mut sorted = recxs.to_vec();
    sorted.sort_unstable_by_key(|recx| recx.idx);
    match sorted.windows(2).find(|pair| pair[0].idx + pair[0].nr > pair[1].idx) {
        None => Ok(()),
        Some(pair) => Err(Der::INVAL.err(format!("the extents at {} and {} overlap", pair[0].idx, pair[1].idx))),
    }
}

/// Checks that an akey takes the kind and record size of a descriptor.
///
/// Since format 9 the size only has to be that of the records in `view`, and of later ones. Rebuild has no view: it brings any version.
///
/// # Errors
/// `NO_PERM`, `REC_SIZE`; `DF_INVAL`.
#[inline]
pub(crate) fn check_akey(mem: &impl Mem, format: Format, akey: &Akey, view: Option<View>, iod: &Iod) -> Result<()> {
    if akey.kind().is_some_and(|kind| kind != iod.kind) {
        return Err(Der::NO_PERM.err("single value and array in one akey"));
    }
    let differs = |array: &&Array| iod.size != 0 && (array.is_mixed || ![0, iod.size].contains(&array.record_bytes));
    let Some(array) = akey.array().filter(differs).filter(|array| !array.tree.is_empty()) else { return Ok(()) };
    let size_in = |view| array.visible_record_bytes(mem, akey.punches.narrow(mem, view)?);
    let sizes = match (format, view) {
        (Format::V8, _) => [Some(array.record_bytes), None],
        (Format::V9, Some(view)) => [size_in(view)?, size_in(View { epoch: Hlc::MAX, ..view })?],
        (Format::V9, None) => [None, None],
    };
    match sizes.into_iter().flatten().find(|size| *size != iod.size) {
        Some(size) => Err(Der::REC_SIZE.err(format!("records of {} bytes in an array of {size}", iod.size))),
        None => Ok(()),
    }
}

/// Has what was changed in a dkey count towards the container's usage.
///
/// # Errors
/// `INVAL`: a bad key.
#[inline]
pub(crate) fn charge(tx: &mut Tx<'_>, cont: &ContState, DkeyName { oid, dkey }: DkeyName<'_>) -> Result<()> {
    if cont.meter.is_on() {
        tx.charge(cont.meter.account(oid, Some(&probe(oid.oid.dkey_order(), dkey)?.words)));
    }
    Ok(())
}

/// An update that is being inserted.
pub(crate) struct Insertion<'a> {
    pub(crate) name: DkeyName<'a>,
    /// Of the next descriptor.
    pub(crate) version: Version,
    pub(crate) origin: Origin,
    /// The places and checksums of the data that is not inserted yet.
    pub(crate) places: &'a [Place],
    pub(crate) sums: Option<Given<'a>>,
    /// The data of arrays is with other shards.
    pub(crate) elsewhere: bool,
}

impl Insertion<'_> {
    /// Inserts descriptors that are [checked](check_iods). `known` is a lookup of the dkey since which nothing has changed.
    ///
    /// # Errors
    /// `NOSPACE`; those of [`check_akey`]; `INVAL`: checksums for an array without. The transaction has to be dropped then.
    pub(crate) fn run(
        &mut self,
        tx: &mut Tx<'_>,
        cont: &ContState,
        iods: &[Iod],
        known: Option<&mut Lookup>,
    ) -> Result<()> {
        let (DkeyName { oid, dkey: key }, epoch) = (self.name, self.version.epoch);
        let (mut object, mut own) = (cont.ensure_object(tx, oid)?, None);
        let lookup = match known {
            Some(known) => known,
            None => {
                let own = own.insert(Lookup::default());
                object.look_up(tx, key, own).map(|()| own)?
            }
        };
        let view = object.view(tx, epoch)?;
        let touch = if let Some(found) = lookup.found {
            let mut dkey = object.dkey(tx, found)?;
            let is_new = is_directory(oid) && !dkey.exists(tx, view)?;
            self.put_all(tx, &mut dkey, view, iods)?;
            dkey.store(tx)?;
            if is_new { Touch::Keys } else { Touch::Values }
        } else {
            let record = self.create_dkey(tx, &object, view, iods)?;
            object.insert_dkey(tx, key, lookup, record)?;
            Touch::Keys
        };
        assert!(self.places.is_empty(), "every place belongs to a version");
        tx.touch(oid, Some(key));
        cont.changes.note_dkey(tx, &object, key, lookup, epoch)?;
        times::note_write(tx, cont, &mut object, epoch, touch, self.origin)?;
        object.store(tx)?;
        charge(tx, cont, self.name)
    }

    fn create_dkey(&mut self, tx: &mut Tx<'_>, object: &Object, view: View, iods: &[Iod]) -> Result<Addr> {
        let (key, first, mut content) = (self.name.dkey, &iods[0], Akey::EMPTY);
        self.put(tx, &mut content, first)?;
        // What is elsewhere is usually followed by this shard's own part.
        let stays_alone = iods.len() == 1 && !self.elsewhere;
        if stays_alone
            && tx.format() >= Format::V9
            && view.floor <= view.epoch.start()
            && let Some(packed) = Packed::of(tx, key, &first.akey, &content)?
        {
            return Dkey::create_packed(tx, key, &first.akey, &packed);
        }
        Dkey::create(tx, key, object.oid.oid.akey_order(), |tx, dkey| {
            dkey.insert_akey(tx, &first.akey, content)?;
            self.put_all(tx, dkey, view, &iods[1..])
        })
    }

    fn put_all(&mut self, tx: &mut Tx<'_>, dkey: &mut Dkey, view: View, iods: &[Iod]) -> Result<()> {
        let view = (self.origin == Origin::Client).then_some(dkey.punches.narrow(tx, view)?);
        iods.iter().try_for_each(|iod| {
            dkey.upsert_akey(tx, &iod.akey, |tx, akey| {
                check_akey(tx, tx.format(), akey, view, iod)?;
                self.put(tx, akey, iod)
            })
        })
    }

    fn put(&mut self, tx: &mut Tx<'_>, akey: &mut Akey, iod: &Iod) -> Result<()> {
        if akey.kind().is_none() {
            akey.values =
                if iod.kind == IodKind::Array { Values::Array(Array::EMPTY) } else { Values::Single(Tree::Empty) };
        }
        match &mut akey.values {
            Values::Single(history) => self.put_value(tx, history, iod.size)?,
            Values::Array(array) => {
                iod.recxs.iter().try_for_each(|recx| self.put_extents(tx, array, *recx, iod.size))?
            }
            Values::None => unreachable!("the akey has just got a kind"),
        }
        self.version = self.version.plus(1);
        Ok(())
    }

    fn put_value(&mut self, tx: &mut Tx<'_>, history: &mut History, size: u64) -> Result<()> {
        let mut value = None;
        if size != 0 {
            let sums = self.sums.as_mut().map_or(Ok(SumsRef::NONE), |given| given.store_value(tx))?;
            value = Some(Value::create(tx, self.next_place(), sums)?);
        }
        history
            .put(tx, Revision { version: self.version, value })?
            .map_or(Ok(()), |replaced| Value::free(tx, replaced.value))
    }

    /// Inserts an extent for each place of some records.
    fn put_extents(&mut self, tx: &mut Tx<'_>, array: &mut Array, recx: Recx, record_bytes: u64) -> Result<()> {
        let (mut lo, end, version) = (recx.idx, recx.idx + recx.nr, self.version);
        if record_bytes == 0 || self.elsewhere {
            let data = if record_bytes == 0 { Data::Punched } else { Data::Elsewhere };
            let sums = self.sums.map_or(SumsRef::NONE, |_| SumsRef::NO_DATA);
            return array.put(tx, Extent { lo, hi: end, version, data, sums, record_bytes });
        }
        while lo < end {
            let place = self.next_place();
            let hi = lo + place.len() / record_bytes;
            assert!(hi <= end && place.len().is_multiple_of(record_bytes), "a place has whole records of one extent");
            let sums = match &mut self.sums {
                None => SumsRef::NONE,
                Some(given)
                    if record_bytes == 1 && small_file::may_be_whole(self.name.oid, self.name.dkey, &(lo..hi)) =>
                {
                    given.store_small_file(tx, hi)?
                }
                Some(given) => given.store_extent(tx, lo..hi, record_bytes)?,
            };
            let data = Data::publish(tx, place)?;
            array.put(tx, Extent { lo, hi, version, data, sums, record_bytes })?;
            lo = hi;
        }
        Ok(())
    }

    fn next_place(&mut self) -> Place {
        *self.places.split_off_first().expect("all data has a place")
    }
}
