//! Validation of what a request names: keys, I/O descriptors and memory regions.

use daos_common::{Der, Error, Iod, IodKind, Result};
use daos_wire::object::{BulkDesc, DataPath, IODS_MAX, KEY_MAX_BYTES, RECXS_MAX, REGIONS_MAX};
use daos_wire::tx::{TxPart, TxWrite, with_data};

/// Dkeys or akeys in one punch.
const PUNCHED_KEYS_MAX: usize = 64 * 1024;

/// Checks what a punch names.
///
/// # Errors
/// `INVAL`.
pub(crate) fn check_punch(dkeys: &[Vec<u8>], akeys: &[Vec<u8>]) -> Result<()> {
    if dkeys.len() > PUNCHED_KEYS_MAX || akeys.len() > PUNCHED_KEYS_MAX {
        return Err(Der::INVAL.err(format!("more than {PUNCHED_KEYS_MAX} keys in one punch")));
    }
    if !akeys.is_empty() && dkeys.len() != 1 {
        return Err(Der::INVAL.err(format!("a punch of akeys names one dkey, not {}", dkeys.len())));
    }
    dkeys.iter().try_for_each(|key| check_key("dkey", key))?;
    akeys.iter().try_for_each(|key| check_key("akey", key))
}

pub(crate) fn check_key(what: &str, key: &[u8]) -> Result<()> {
    match key.len() {
        0 => Err(Der::INVAL.err(format!("empty {what}"))),
        len if len as u64 > KEY_MAX_BYTES => {
            Err(Der::INVAL.err(format!("{what} of {len} bytes; at most {KEY_MAX_BYTES}")))
        }
        _ => Ok(()),
    }
}

/// Checks what descriptors say by themselves and adds up their data.
pub(crate) fn check_iods(iods: &[Iod]) -> Result<u64> {
    if iods.is_empty() || iods.len() > IODS_MAX {
        return Err(Der::INVAL.err(format!("{} I/O descriptors; 1 to {IODS_MAX} are allowed", iods.len())));
    }
    let recxs: usize = iods.iter().map(|iod| iod.recxs.len()).sum();
    if recxs > RECXS_MAX {
        return Err(Der::INVAL.err(format!("{recxs} extents; at most {RECXS_MAX}")));
    }
    let mut total = 0u64;
    for iod in iods {
        check_key("akey", &iod.akey)?;
        let sound = match iod.kind {
            IodKind::Single => iod.recxs.is_empty(),
            IodKind::Array => iod.recxs.iter().all(|recx| recx.nr > 0 && recx.idx.checked_add(recx.nr).is_some()),
        };
        if !sound {
            return Err(Der::INVAL.err("extents that are empty, overflow, or stand with a single value"));
        }
        total = total.saturating_add(iod.data_bytes()?);
    }
    Ok(total)
}

/// Checks the peer's regions against what is to be moved.
pub(crate) fn check_regions(regions: &[BulkDesc], needed: u64) -> Result<()> {
    if regions.len() > REGIONS_MAX {
        return Err(Der::INVAL.err(format!("{} memory regions; at most {REGIONS_MAX}", regions.len())));
    }
    let sum = regions.iter().try_fold(0u64, |sum, region| {
        region.addr.checked_add(region.len)?;
        sum.checked_add(region.len)
    });
    match sum {
        Some(sum) if sum >= needed => Ok(()),
        Some(sum) => Err(Der::INVAL.err(format!("memory regions of {sum} bytes for {needed} bytes of data"))),
        None => Err(Der::INVAL.err("memory regions overflow 64 bits")),
    }
}

/// The peer's regions, if the data goes by RMA.
pub(crate) fn regions(data: &DataPath) -> Option<&[BulkDesc]> {
    match data {
        DataPath::Inline => None,
        DataPath::Bulk(regions) => Some(regions),
    }
}

/// Checks a part as the requests of single operations are checked.
pub(crate) fn check_part(part: &TxPart) -> Result<()> {
    use crate::io::validate::{check_iods, check_key, check_punch};
    use daos_wire::tx::ReadScope;
    for read in &part.reads {
        match &read.scope {
            ReadScope::Object => {}
            ReadScope::Presumed { dkey, .. } => check_key("dkey", dkey)?,
            ReadScope::Dkey(dkey) => check_key("dkey", dkey)?,
            ReadScope::Akey { dkey, akey, recxs } => {
                check_key("dkey", dkey)?;
                check_key("akey", akey)?;
                if recxs.iter().any(|recx| recx.nr == 0 || recx.idx.checked_add(recx.nr).is_none()) {
                    return Err(Der::INVAL.err("extents that are empty or overflow"));
                }
            }
        }
    }
    let (mut elsewhere, mut is_staged) = (false, false);
    for write in &part.writes {
        match write {
            TxWrite::Punch { .. } if elsewhere || is_staged => return Err(Der::INVAL.err("a punch with data")),
            TxWrite::Staged(_) => is_staged = true,
            TxWrite::Elsewhere => elsewhere = true,
            TxWrite::Update { dkey, iods, data, .. } => {
                check_key("dkey", dkey)?;
                check_iods(iods)?;
                let bytes = with_data(iods, std::mem::take(&mut elsewhere));
                let bytes =
                    bytes.iter().try_fold(0u64, |sum, iod| Ok::<_, Error>(sum.saturating_add(iod.data_bytes()?)))?;
                let bytes = if std::mem::take(&mut is_staged) { 0 } else { bytes };
                if data.len() as u64 != bytes {
                    let given = data.len();
                    return Err(Der::INVAL.err(format!("{given} bytes came for descriptors of {bytes}")));
                }
            }
            TxWrite::Sums(_) => {}
            TxWrite::OutOfLine => return Err(Der::INVAL.err("a part that names space of the target")),
            TxWrite::Punch { dkeys, akeys, .. } => check_punch(dkeys, akeys)?,
        }
    }
    Ok(())
}
