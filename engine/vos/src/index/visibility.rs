//! Whether an object, dkey or akey has data that is visible at an epoch, punches considered.

use super::btree::{KeyTree, Probe};
use super::keys::{newest_value, punched};
use crate::index::evtree;
use crate::media::bytes::Mem;
use crate::media::record::{Record, Version};
use daos_common::{Epoch, IodKind, Result};

/// Whether an akey has data written after the last punch, at or below `epoch`.
pub(crate) fn akey_exists(mem: &impl Mem, akey: &Record, epoch: Epoch, floor: Version) -> Result<bool> {
    let floor = punched(mem, akey, epoch, floor)?;
    if akey.kind() == Some(IodKind::Array) {
        return evtree::any_data(mem, akey.root, epoch, floor);
    }
    if newest_value(mem, akey.root, epoch, floor)?.is_some_and(|(_, value)| value != 0) {
        return Ok(true);
    }
    let Some(mut cursor) = KeyTree::seek_floor(mem, akey.root, &Probe::exact([epoch, u64::MAX, u64::MAX]))? else {
        return Ok(false);
    };
    loop {
        let entry = KeyTree::entry(mem, &cursor)?;
        if (Version { epoch: entry[0], seq: entry[1] }) <= floor {
            return Ok(false);
        }
        if entry[3] != 0 {
            return Ok(true);
        }
        if !KeyTree::retreat(mem, &mut cursor)? {
            return Ok(false);
        }
    }
}

/// Whether any key below a record exists; `exists` says it of one.
fn any_below(mem: &impl Mem, root: u64, exists: impl Fn(&Record) -> Result<bool>) -> Result<bool> {
    KeyTree::any(mem, root, |entry| exists(&Record::read(mem, entry[3])?))
}

/// Whether a dkey has an akey that exists.
pub(crate) fn dkey_exists(mem: &impl Mem, dkey: &Record, epoch: Epoch, floor: Version) -> Result<bool> {
    let floor = punched(mem, dkey, epoch, floor)?;
    any_below(mem, dkey.root, |akey| akey_exists(mem, akey, epoch, floor))
}

/// Whether an object has a dkey that exists.
pub(crate) fn object_exists(mem: &impl Mem, object: &Record, epoch: Epoch) -> Result<bool> {
    let floor = punched(mem, object, epoch, Version::default())?;
    any_below(mem, object.root, |dkey| dkey_exists(mem, dkey, epoch, floor))
}
