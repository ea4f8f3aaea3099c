//! Usage of a container: the scan that counts it (`index::meter`), and what an update would add.
//!
//! Cost: the scan reads every key and every entry of a value or extent once, a dkey at a time, and no data.

use crate::index::btree::{ExtentTree, KeyTree, Probe, Words};
use crate::index::container::ContState;
use crate::index::evtree::Piece;
use crate::index::keys::{Value, look_up, object_of, probe};
use crate::index::meter::{END, TYPE_OF_DIRECTORIES, is_first_of_group};
use crate::media::bytes::Mem;
use crate::media::record::Record;
use crate::media::tally::{KEY_OVERHEAD_BYTES, Tally};
use crate::store::Store;
use crate::types::Usage;
use daos_common::{Iod, IodKind, Result, UnitOid};

/// Goes on with the scan for so many objects and dkeys; the usage once it is complete.
///
/// # Errors
/// As [`crate::VosCont::usage`].
pub(crate) fn usage(inner: &Store, cont: &ContState, steps: usize) -> Result<Option<Usage>> {
    cont.check_alive()?;
    let (state, meter) = (inner.state.borrow(), &cont.meter);
    for _ in 0..steps {
        if meter.reached.get() == Some(END) {
            break;
        }
        step(&state.arena, cont)?;
    }
    Ok((meter.reached.get() == Some(END)).then(|| meter.usage.get()))
}

/// Counts the next dkeys with equal first words, or else the next object's record.
fn step(mem: &impl Mem, cont: &ContState) -> Result<()> {
    let (meter, mut tally) = (&cont.meter, Tally::default());
    let (object, dkey) = match next_dkeys(mem, cont, &mut tally)? {
        Some((object, dkey)) => (object, Some(dkey)),
        None => {
            let root = Record::read(mem, cont.record)?.root;
            let next = match meter.reached.get() {
                None => KeyTree::first(mem, root)?,
                Some((object, _)) => KeyTree::seek_above(mem, root, &Probe::exact(object))?,
            };
            let Some([a, b, c, _]) = next.map(|at| KeyTree::entry(mem, &at)).transpose()? else {
                meter.reached.set(Some(END));
                return Ok(());
            };
            tally.add_object();
            ([a, b, c], None)
        }
    };
    meter.reached.set(Some((object, dkey.map(|words| [words[0], words[1]]))));
    meter.account(object_of(object), dkey.as_ref()).expect("the scan is there").post(tally);
    Ok(())
}

/// Adds the next dkeys of the object that the scan is in; its words and theirs.
fn next_dkeys(mem: &impl Mem, cont: &ContState, tally: &mut Tally) -> Result<Option<(Words, Words)>> {
    let Some((object, done)) = cont.meter.reached.get() else { return Ok(None) };
    let root = match cont.object_in(mem, object_of(object))? {
        0 => return Ok(None),
        off => Record::read(mem, off)?.root,
    };
    let cursor = match done {
        None => KeyTree::first(mem, root)?,
        Some([a, b]) => KeyTree::seek_above(mem, root, &Probe::exact([a, b, u64::MAX]))?,
    };
    let Some(mut cursor) = cursor else { return Ok(None) };
    let [a, b, ..] = KeyTree::entry(mem, &cursor)?;
    KeyTree::visit(mem, &mut cursor, |entry| {
        let is_equal = entry[..2] == [a, b];
        if is_equal { add_dkey(mem, &Record::read(mem, entry[3])?, tally).map(|()| true) } else { Ok(false) }
    })?;
    Ok(Some((object, [a, b, 0])))
}

fn add_dkey(mem: &impl Mem, dkey: &Record, tally: &mut Tally) -> Result<()> {
    tally.add_key(dkey.key_len(), true);
    let add_akey = |[.., akey]: [u64; 4]| {
        let akey = Record::read(mem, akey)?;
        tally.add_key(akey.key_len(), false);
        match akey.kind() {
            Some(IodKind::Array) => ExtentTree::any(mem, akey.root, |entry| {
                let Piece { lo, hi, data, .. } = Piece::whole(&entry);
                tally.add_data(if data.is_here() { hi.saturating_sub(lo).saturating_mul(akey.extra) } else { 0 });
                Ok(false)
            }),
            _ => KeyTree::any(mem, akey.root, |[.., value]| {
                tally.add_data(if value == 0 { 0 } else { Value::read(mem, value)?.len });
                Ok(false)
            }),
        }
    };
    KeyTree::any(mem, dkey.root, add_akey).map(drop)
}

/// The most that an update adds; `data_bytes` are those that this shard gets.
///
/// # Errors
/// As [`crate::VosCont::growth`].
pub(crate) fn growth(
    inner: &Store,
    cont: &ContState,
    (oid, dkey): (UnitOid, &[u8]),
    iods: &[Iod],
    data_bytes: u64,
) -> Result<Usage> {
    let key_bytes =
        iods.iter().map(|iod| iod.akey.len()).chain([dkey.len()]).map(|len| KEY_OVERHEAD_BYTES + len as u64);
    let mut growth = Usage { bytes: key_bytes.fold(data_bytes, u64::saturating_add), ..Usage::default() };
    if !is_first_of_group(oid) {
        return Ok(growth);
    }
    let (mem, order) = (&inner.state.borrow().arena, oid.oid.dkey_order());
    let object = cont.object_in(mem, oid)?;
    growth.objects = u64::from(object == 0);
    if oid.oid.type_byte() == TYPE_OF_DIRECTORIES {
        let root = if object == 0 { 0 } else { Record::read(mem, object)?.root };
        growth.entries = u64::from(look_up(mem, root, order, dkey, &probe(order, dkey)?)? == 0);
    }
    Ok(growth)
}
