//! The file of `--dump-handles` and `--read-handles`, by which many mounts share one connection to a container.
//!
//! | offset | type | field |
//! |---|---|---|
//! | 0 | 16 B | [`MAGIC`], with the version |
//! | 16 | u8 | 1 if the handles allow writing |
//! | 17 | u64, little endian | length of the pool's global handle |
//! | 25 | | that handle, then the container's |

use crate::container::borrowed::Borrowed;
use crate::container::volume::Volume;
use daos_api::{Container, Pool};
use daos_common::{Der, Result};
use std::fs::File;
use std::io::{Read, Write};
use std::path::Path;

const MAGIC: &[u8] = b"dfuse handles 1\n";
/// More than the handles of the largest pool take.
const BYTES_MAX: u64 = 64 << 20;

/// Replaces a file by one with a mount's handles. Only its owner can read it: whoever has them has the mount's rights.
///
/// # Errors
/// `INVAL`: something else than a regular file has the name; what writing gives.
pub fn write(path: &Path, volume: &Volume) -> Result<()> {
    if path.symlink_metadata().is_ok_and(|there| !there.is_file()) {
        return Err(Der::INVAL.err("it is not a regular file: name one, or a new path"));
    }
    let (pool, container) = volume.lend_handles()?;
    let mut file = tempfile::NamedTempFile::new_in(path.parent().unwrap_or(path))?;
    file.write_all(
        &[MAGIC, &[volume.dfs.writable.into()], &(pool.len() as u64).to_le_bytes(), &pool, &container].concat(),
    )?;
    Ok(file.persist(path).map(drop).map_err(std::io::Error::from)?)
}

/// Takes over the handles in a file.
///
/// # Errors
/// `INVAL`: it is no such file; what reading gives.
pub fn read(path: &Path) -> Result<Borrowed> {
    let mut bytes = Vec::new();
    File::open(path)?.take(BYTES_MAX).read_to_end(&mut bytes)?;
    let parts = bytes.strip_prefix(MAGIC).and_then(|rest| {
        let (writable, rest) = rest.split_first()?;
        let (length, both) = rest.split_first_chunk()?;
        Some((*writable == 1, both.split_at_checked(u64::from_le_bytes(*length).try_into().ok()?)?))
    });
    let (is_writable, (pool, container)) =
        parts.ok_or_else(|| Der::INVAL.err("it holds no handles: dfuse --dump-handles writes them"))?;
    let pool = Pool::from_global(pool)?;
    Ok(Borrowed { container: Container::from_global(pool.as_ref(), container)?, pool, is_writable })
}
