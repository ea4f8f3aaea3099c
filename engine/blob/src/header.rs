//! The header of a device, which is all before its clusters: reading it, formatting it, and telling what an unopened device holds.
//! Everything here blocks.

use crate::BLOCK;
use crate::format::Superblock;
use crate::label::{self, Label};
use crate::medium::{Access, Medium};
use crate::memory::{Buffer, aligned};
use crate::table::{BlobId, Table};
use daos_common::{Der, Error, Result};
use std::path::Path;
use uuid::Uuid;

/// Where the copies of the superblock are.
pub(crate) const SUPERBLOCKS: [u64; 2] = [0, BLOCK];
/// A block that is written only to see whether writing works.
pub(crate) const PROBE: u64 = 4 * BLOCK;
/// How much of a device is looked at before it is taken as blank.
const BLANK_CHECK_BYTES: usize = 1 << 20;

/// What a device holds.
#[derive(Clone, PartialEq, Eq, Debug, serde::Serialize, serde::Deserialize)]
pub enum Content {
    /// Its beginning is all zeros, but for what an interrupted format left.
    Blank {
        /// Its size.
        bytes: u64,
    },
    /// Blobs, or room for them.
    Formatted(Formatted),
}

/// The header of a formatted device.
#[derive(Clone, PartialEq, Eq, Debug, serde::Serialize, serde::Deserialize)]
pub struct Formatted {
    /// From its superblock.
    pub uuid: Uuid,
    /// `None` if it was last used before there were labels.
    pub label: Option<Label>,
    /// Its blobs, in order.
    pub blobs: Vec<BlobId>,
    /// Bytes for blobs.
    pub bytes: u64,
}

/// Reads what a device holds, without locking or changing it.
///
/// # Errors
/// `NONEXIST`; `DF_INVAL`: it holds something else, or is damaged; `DF_INCOMPT`; `NO_PERM`; `IO`.
pub fn inspect(path: &Path) -> Result<Content> {
    let medium = Medium::open(path, Access::Read)?;
    let superblock = match read_superblock(&medium) {
        Err(error) if error.code() == Der::DF_INVAL && is_blank(&medium)? => {
            return Ok(Content::Blank { bytes: medium.bytes()? });
        }
        other => other?,
    };
    Ok(Content::Formatted(Formatted {
        uuid: superblock.uuid,
        label: read_label(&medium, superblock.uuid)?,
        blobs: read_tables(&medium, &superblock)?.blobs.into_keys().collect(),
        bytes: superblock.clusters * superblock.cluster_bytes,
    }))
}

/// Makes a device blank, durably, whatever it holds.
///
/// # Errors
/// `NONEXIST`; `BUSY`; `IO`.
pub fn blank(path: &Path) -> Result<()> {
    let medium = Medium::open(path, Access::Exclusive)?;
    medium.lock()?;
    medium.write(&aligned(BLANK_CHECK_BYTES), 0).and_then(|()| medium.sync())
}

pub(crate) fn read_label(medium: &Medium, device: Uuid) -> Result<Option<Label>> {
    match label::OFFSETS.map(|offset| Label::decode(&read_block(medium, offset)?, device)) {
        [Ok(Some(label)), _] | [_, Ok(Some(label))] => Ok(Some(label)),
        [first, second] => first.and(second),
    }
}

fn is_blank(medium: &Medium) -> Result<bool> {
    let mut start = aligned(BLANK_CHECK_BYTES);
    // A dead disk may stay with a size of zero.
    if medium.read(&mut start, 0)? == 0 && medium.is_block_device() {
        return Err(Der::IO.err("its size is 0"));
    }
    // Up to the UUID, the first table of every device is the same.
    let first_table = Table::default().encode(Uuid::nil());
    Ok(start.chunks(BLOCK as usize).all(|block| block == [0; BLOCK as usize] || block.starts_with(&first_table[..32])))
}

pub(crate) fn format(medium: &Medium, uuid: Uuid, bytes: u64, force: bool) -> Result<()> {
    let existing = medium.bytes()?;
    if !force {
        refuse_data(medium, existing)?;
    }
    let whole = if bytes == 0 { existing } else { bytes };
    let superblock = Superblock { uuid, ..Superblock::plan(whole / BLOCK * BLOCK)? };
    medium.set_bytes(superblock.device_bytes)?;
    // The superblock goes last: before it is there, the device is not formatted.
    let blank = aligned(BLOCK as usize);
    medium.write(&blank, 0)?;
    medium.write(&blank, BLOCK)?;
    medium.write(&blank, superblock.table_offset(1))?;
    medium.write(&encode_table(&superblock, &Table::default())?, superblock.table_offset(0))?;
    medium.sync()?;
    let mut block = aligned(BLOCK as usize);
    superblock.encode(&mut block);
    medium.write(&block, BLOCK)?;
    medium.sync()?;
    medium.write(&block, 0)?;
    medium.sync()
}

fn refuse_data(medium: &Medium, existing: u64) -> Result<()> {
    let mut front = aligned((64 << 10).min((existing / BLOCK * BLOCK) as usize).max(BLOCK as usize));
    let got = medium.read(&mut front, 0)?;
    let front = &front[..got];
    let what = match () {
        () if Superblock::is_ours(front) => "it is formatted already",
        () if front.iter().any(|byte| *byte != 0) => "it holds data of something else",
        () => return Ok(()),
    };
    Err(Error::new(Der::EXIST, format!("{what}; formatting with force destroys its content")))
}

/// Zeros beyond the end of the device.
pub(crate) fn read_block(medium: &Medium, offset: u64) -> Result<Buffer> {
    let mut block = aligned(BLOCK as usize);
    medium.read(&mut block, offset)?;
    Ok(block)
}

/// The first superblock, or the second where the first is damaged or unreadable.
pub(crate) fn read_superblock(medium: &Medium) -> Result<Superblock> {
    let read = |copy: usize| Superblock::decode(&read_block(medium, SUPERBLOCKS[copy])?);
    let superblock = match read(0) {
        Err(error) if error.code() != Der::DF_INCOMPT => read(1).map_err(|_| error)?,
        other => other?,
    };
    let (actual, wanted) = (medium.bytes()?, superblock.device_bytes);
    if actual < wanted {
        return Err(Der::DF_INVAL.err(format!("truncated: it has {actual} of {wanted} bytes")));
    }
    Ok(superblock)
}

pub(crate) fn read_table(medium: &Medium, superblock: &Superblock, copy: usize) -> Result<Table> {
    let mut bytes = aligned(superblock.table_bytes as usize);
    let got = medium.read(&mut bytes, superblock.table_offset(copy))?;
    Table::decode(&bytes[..got], superblock.uuid, superblock.clusters)
}

/// The newer of the valid table copies.
pub(crate) fn read_tables(medium: &Medium, superblock: &Superblock) -> Result<Table> {
    match [0, 1].map(|copy| read_table(medium, superblock, copy)) {
        [Ok(a), Ok(b)] => Ok(if a.sequence > b.sequence { a } else { b }),
        [Ok(table), Err(_)] | [Err(_), Ok(table)] => Ok(table),
        [Err(error), Err(_)] => Err(error.at("both copies of the blob table are unusable")),
    }
}

/// A table in whole blocks.
pub(crate) fn encode_table(superblock: &Superblock, table: &Table) -> Result<Buffer> {
    let encoded = table.encode(superblock.uuid);
    if encoded.len() as u64 > superblock.table_bytes {
        return Err(Error::new(Der::NOSPACE, format!("blob table of {} bytes is full", superblock.table_bytes)));
    }
    assert!(
        Table::decode(&encoded, superblock.uuid, superblock.clusters).as_ref() == Ok(table),
        "a written table passes the checks of a read one"
    );
    let mut blocks = aligned(encoded.len());
    blocks[..encoded.len()].copy_from_slice(&encoded);
    Ok(blocks)
}
