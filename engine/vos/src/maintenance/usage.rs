//! Usage of a container: the scan that counts it (`index::meter`), and what an update would add.
//!
//! Cost: the scan reads every key and every entry of a value or extent once, a dkey at a time, and no data.

use crate::index::akey::Values;
use crate::index::btree::{Entry, Probe, Words};
use crate::index::container::ContState;
use crate::index::data::Value;
use crate::index::dkey::Dkey;
use crate::index::meter::{END, is_first_of_group};
use crate::index::object::{is_directory, object_of};
use crate::media::bytes::Mem;
use crate::media::tally::{KEY_OVERHEAD_BYTES, Tally};
use crate::media::version::Hlc;
use crate::ops::locate::{DkeyName, Path};
use crate::types::Usage;
use daos_common::{Iod, Result};
use std::ops::Bound;

/// Goes on with the scan for so many objects and dkeys; the usage once it is complete.
///
/// # Errors
/// As [`crate::VosCont::usage`].
pub(crate) fn usage(mem: &impl Mem, cont: &ContState, steps: usize) -> Result<Option<Usage>> {
    let meter = &cont.meter;
    for _ in 0..steps {
        if meter.reached.get() == Some(END) {
            break;
        }
        step(mem, cont)?;
    }
    Ok((meter.reached.get() == Some(END)).then(|| meter.usage.get()))
}

/// Counts the next dkeys with equal first words, or else the next object's record.
fn step(mem: &impl Mem, cont: &ContState) -> Result<()> {
    let (meter, mut tally) = (&cont.meter, Tally::default());
    let (object, dkey) = match next_dkeys(mem, cont, &mut tally)? {
        Some((object, dkey)) => (object, Some(dkey)),
        None => {
            let start =
                meter.reached.get().map_or(Bound::Unbounded, |(object, _)| Bound::Excluded(Probe::exact(object)));
            let Some(next) = cont.objects(mem)?.iter_from(mem, start)?.next().transpose()? else {
                meter.reached.set(Some(END));
                return Ok(());
            };
            tally.add_object();
            (next.key(), None)
        }
    };
    meter.reached.set(Some((object, dkey.map(|words| [words[0], words[1]]))));
    meter.account(object_of(object), dkey.as_ref()).expect("the scan is there").post(tally);
    Ok(())
}

/// Adds the next dkeys of the object that the scan is in; its words and theirs.
fn next_dkeys(mem: &impl Mem, cont: &ContState, tally: &mut Tally) -> Result<Option<(Words, Words)>> {
    let Some((object, done)) = cont.meter.reached.get() else { return Ok(None) };
    let Some(found) = cont.object(mem, object_of(object))? else { return Ok(None) };
    let (start, mut first) =
        (done.map_or(Bound::Unbounded, |[a, b]| Bound::Excluded(Probe::exact([a, b, u64::MAX]))), None);
    for entry in found.dkeys.entries(mem)?.iter_from(mem, start)? {
        let entry = entry?;
        if first.get_or_insert(entry.words)[..2] != entry.words[..2] {
            break;
        }
        add_dkey(mem, &found.dkey(mem, entry.record)?, tally)?;
    }
    Ok(first.map(|dkey| (object, dkey)))
}

fn add_dkey(mem: &impl Mem, dkey: &Dkey, tally: &mut Tally) -> Result<()> {
    tally.add_dkey(dkey.key_bytes());
    for entry in dkey.akeys.entries(mem)?.iter(mem)? {
        let akey = entry?.record;
        tally.add_akey(akey.unverified_key(mem)?.len() as u64);
        match &dkey.akey(mem, akey)?.values {
            Values::None => {}
            Values::Array(array) => {
                for extent in array.iter_after(mem, None)? {
                    tally.add_data(
                        Some(extent?).filter(|extent| extent.data.is_here()).map_or(0, |extent| extent.bytes()),
                    );
                }
            }
            Values::Single(history) => {
                for revision in history.iter(mem)? {
                    tally.add_data(revision?.value.map_or(Ok(0), |at| Value::read(mem, at).map(|value| value.len))?);
                }
            }
        }
    }
    Ok(())
}

/// The most that an update adds; `data_bytes` are those that this shard gets.
///
/// # Errors
/// As [`crate::VosCont::growth`].
pub(crate) fn growth(
    mem: &impl Mem,
    cont: &ContState,
    name @ DkeyName { oid, dkey }: DkeyName<'_>,
    iods: &[Iod],
    data_bytes: u64,
) -> Result<Usage> {
    let key_bytes =
        iods.iter().map(|iod| iod.akey.len()).chain([dkey.len()]).map(|len| KEY_OVERHEAD_BYTES + len as u64);
    let mut growth = Usage { bytes: key_bytes.fold(data_bytes, u64::saturating_add), ..Usage::default() };
    if !is_first_of_group(oid) {
        return Ok(growth);
    }
    growth.objects = u64::from(cont.object(mem, oid)?.is_none());
    growth.entries = u64::from(is_directory(oid) && Path::locate(mem, cont, name, Hlc::MAX)?.dkey.is_none());
    Ok(growth)
}
