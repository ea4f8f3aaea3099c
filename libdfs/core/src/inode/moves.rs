//! Reading and writing the location records of renamed entries ([`crate::layout::location`]).

use crate::errno::{Errno, Result};
use crate::layout::entry::Inode;
use crate::layout::location::{AKEY, CHAIN_MAX_BYTES, DKEY, Location, pack, unpack};
use crate::mount::dfs::Dfs;
use daos_api::{FetchValue, Object, ObjectMode, TxRef, UpdateValue};
use daos_common::{ObjectId, flags};

/// Records in `tx` that an entry moves to `location`, and marks its inode, which the caller writes.
pub(crate) fn record(dfs: &Dfs, tx: TxRef, inode: &mut Inode, location: Location) -> Result<()> {
    if inode.shared().is_some() {
        return Ok(());
    }
    let above = if inode.kind() == libc::S_IFDIR { dfs.parents.chain(location.parent) } else { Vec::new() };
    let chain = pack(&[vec![location], above].concat());
    inode.note_location_record();
    Ok(side_object(dfs, inode.oid)?.update(tx, flags::WITH_PUNCH, DKEY, &[(AKEY, UpdateValue::Single(&chain))])?)
}

/// Removes in `tx` the record of an entry that is removed, if it has one.
pub(crate) fn remove(dfs: &Dfs, tx: TxRef, entry: &Inode) -> Result<()> {
    if !entry.has_location_record() {
        return Ok(());
    }
    Ok(side_object(dfs, entry.oid)?.punch_dkey(tx, 0, DKEY)?)
}

/// The recorded chain of a file or directory; empty if it was never renamed.
pub(crate) fn read(dfs: &Dfs, tx: TxRef, oid: ObjectId) -> Result<Vec<Location>> {
    let mut bytes = vec![0; CHAIN_MAX_BYTES];
    let mut akeys = [(AKEY, FetchValue::Single { room: &mut bytes, size: 0 })];
    dfs.read_side_object(dfs.lock_table_oid(oid), |object| object.fetch(tx, 0, DKEY, &mut akeys))?;
    let FetchValue::Single { size, .. } = akeys[0].1 else { return Errno::err(libc::EIO) };
    Ok(unpack(&bytes[..size]))
}

fn side_object(dfs: &Dfs, oid: ObjectId) -> Result<Object> {
    Ok(Object::open(dfs.cont, dfs.lock_table_oid(oid), ObjectMode::ReadWrite)?)
}
