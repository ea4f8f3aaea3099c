//! Values to files and back.

use crate::path::{Named, Target};
use daos_blob::{BlobId, Device, Kind, Ring};
use daos_common::{Der, Epoch, Error, Iod, IodKind, Recx, Result};
use daos_vos::BlobFragment;
use daos_vos::{Item, Place, VosPool};
use daos_wire::tx::TxWrite;
use rustix::event::{PollFd, PollFlags, poll};
use std::future::Future;
use std::io::Write;
use std::path::Path;
use std::pin::pin;
use std::task::{Context, Poll, Waker};

/// The device that holds the large values of a store.
pub struct DataTier {
    device: Device,
    ring: Ring,
}

impl DataTier {
    /// Opens it.
    ///
    /// # Errors
    /// As [`Device::open`]: `BUSY` when an engine has it.
    pub fn open(path: &Path) -> Result<DataTier> {
        Ok(DataTier { device: Device::open(path)?, ring: Ring::new(1)? })
    }

    /// Copies bytes of a blob to `out`.
    fn copy(&self, id: BlobId, mut offset: u64, mut left: u64, out: &mut dyn Write) -> Result<()> {
        let blob = self.device.blob(id, &self.ring)?;
        while left > 0 {
            let len = left.min(1 << 20);
            let (buffer, range) = wait(&self.ring, blob.read(offset, len as usize))?;
            out.write_all(&buffer[range])?;
            (offset, left) = (offset + len, left - len);
        }
        Ok(())
    }
}

/// Waits for a request on a ring.
///
/// # Errors
/// Those of the request; `IO`.
pub fn wait<T>(ring: &Ring, future: impl Future<Output = Result<T>>) -> Result<T> {
    let mut future = pin!(future);
    loop {
        if let Poll::Ready(value) = future.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            return value;
        }
        poll(&mut [PollFd::new(ring, PollFlags::IN)], None).map_err(std::io::Error::from)?;
        ring.poll();
    }
}

/// What a path to a value means: when, and what to ask for.
fn request(pool: &VosPool, target: &Target) -> Result<(Epoch, Iod)> {
    let Some(akey) = target.place.akey.clone() else {
        return Err(Der::INVAL.err("a value's path goes down to its akey"));
    };
    let kind = kind_of(pool, target)?;
    let iod = |kind, recxs| Iod { akey: akey.clone().into(), kind, size: 0, recxs, flags: 0 };
    match (&target.version, kind) {
        (None, Some(IodKind::Single)) => Ok((Epoch::MAX, iod(IodKind::Single, Vec::new()))),
        (Some(Named::Version(Item::Single { epoch, .. })), _) => Ok((*epoch, iod(IodKind::Single, Vec::new()))),
        (Some(Named::Version(Item::Extent { epoch, recx, .. })), _) => Ok((*epoch, iod(IodKind::Array, vec![*recx]))),
        (Some(Named::Records(recx)), Some(IodKind::Array)) => Ok((Epoch::MAX, iod(IodKind::Array, vec![*recx]))),
        (None, Some(IodKind::Array)) => Err(Der::INVAL.err("an array's path ends with an extent: {FIRST-LAST} or [N]")),
        _ => Err(Der::INVAL.err(format!("{} has no such value", target.place))),
    }
}

/// What an akey holds; `None` if it isn't there or holds nothing.
fn kind_of(pool: &VosPool, target: &Target) -> Result<Option<IodKind>> {
    let above = daos_vos::TreePlace { akey: None, ..target.place.clone() };
    let mut found = None;
    let listed = pool.inspect().items(&above, &mut |item| match item {
        Item::Key { key, kind } if Some(&key) == target.place.akey.as_ref() => {
            found = kind;
            false
        }
        _ => true,
    });
    match listed {
        Err(error) if error.code() != Der::NONEXIST => Err(error),
        _ => Ok(found),
    }
}

/// Writes a value to `out`; how many bytes. `target_index` names the store's blob on the data tier.
///
/// # Errors
/// `NONEXIST`; `INVAL`: no value; `IO`.
pub fn dump(
    pool: &VosPool,
    target: &Target,
    tier: Option<&DataTier>,
    target_index: u32,
    out: &mut dyn Write,
) -> Result<u64> {
    let (epoch, iod) = request(pool, target)?;
    let (Some(container), Some(oid), Some(dkey)) =
        (target.place.container, target.place.object, target.place.dkey.as_ref())
    else {
        return Err(Der::INVAL.err("a value's path goes down to its akey"));
    };
    let fetch = pool.container(container, false)?.fetch(oid, epoch, dkey, 0, std::slice::from_ref(&iod))?;
    let found = &fetch.iods[0];
    if found.size == 0 {
        return Err(Der::NONEXIST.err(format!("{}: nothing there, or punched", target.place)));
    }
    let mut total = 0;
    for place in &found.places {
        let (Place::Arena { len, .. } | Place::Blob { len, .. } | Place::Hole { len }) = *place;
        total += len;
        match *place {
            Place::Arena { .. } => out.write_all(pool.bytes(&fetch, *place))?,
            Place::Hole { len } => drop(std::io::copy(&mut std::io::Read::take(std::io::repeat(0), len), out)?),
            Place::Blob { offset, len } => {
                let none = || Der::INVAL.err("the value is on the data tier: name its device with --data_device");
                let id = BlobId { pool: pool.pool(), target: target_index, kind: Kind::Data };
                for part in pool.fragments(offset..offset + len)?.unwrap_or(vec![BlobFragment { skip: 0, offset, len }])
                {
                    tier.ok_or_else(none)?.copy(id, part.offset, part.len, out)?;
                }
            }
        }
    }
    Ok(total)
}

/// Stores bytes as a value, later than all there is; the epoch.
///
/// # Errors
/// `INVAL`: no place for a value, or no whole number of records; `NOSPACE`; `NO_PERM`: an array where there is a single
/// value, or the reverse.
pub fn load(pool: &VosPool, target: &Target, data: Vec<u8>) -> Result<Epoch> {
    let (Some(container), Some(oid), Some(dkey), Some(akey)) =
        (target.place.container, target.place.object, target.place.dkey.clone(), target.place.akey.clone())
    else {
        return Err(Der::INVAL.err("a value's path goes down to its akey"));
    };
    if data.is_empty() {
        return Err(Der::INVAL.err("an empty file is no value"));
    }
    let (kind, size, recxs) = match &target.version {
        None => (IodKind::Single, data.len() as u64, Vec::new()),
        Some(Named::Records(recx) | Named::Version(Item::Extent { recx, .. })) => {
            (IodKind::Array, record_bytes(data.len() as u64, *recx)?, vec![*recx])
        }
        Some(Named::Version(_)) => return Err(Der::INVAL.err("a version can't be replaced: name the akey alone")),
    };
    let later = || Der::OVERFLOW.err("the store has a value at the last epoch there is");
    let epoch = pool.newest_epoch()?.checked_add(1).ok_or_else(later)?;
    let iods = vec![Iod { akey: akey.into(), kind, size, recxs, flags: 0 }];
    pool.container(container, false)?
        .apply(epoch, &[TxWrite::Update { oid, dkey: dkey.into(), flags: 0, iods: iods.into(), data }])?;
    Ok(epoch)
}

fn record_bytes(len: u64, recx: Recx) -> Result<u64> {
    match len.checked_div(recx.nr).filter(|size| size * recx.nr == len) {
        Some(size) => Ok(size),
        None => Err(Error::new(Der::INVAL, format!("{len} bytes are no whole records for an extent of {}", recx.nr))),
    }
}
