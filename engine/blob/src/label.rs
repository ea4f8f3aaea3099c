//! The label: whose device this is. It stands twice, in the two blocks behind the superblocks. Integers little-endian:
//!
//! | offset | size | field |
//! |---|---|---|
//! | 0 | 8 | magic `DAOSLABL` |
//! | 8 | 8 | format version: 1, or 2 if targets have moved |
//! | 16 | 16 | UUID of the device |
//! | 32 | 16 | UUID of the engine |
//! | 48 | 8 | generation |
//! | 56 | 3 x 8 | for data, WAL and metadata: first target (4), step to the next (4; 0: not its role) |
//! | 80 | 256 | name of the system, padded with zeros |
//! | 336 | 8 | CRC-64/NVME of bytes 0..336 |
//! | 344 | 3 x 8 | in version 2, for the same roles: [`Targets::moved`] |
//! | 368 | 8 | in version 2: CRC-64/NVME of bytes 0..368 |

use crate::BLOCK;
use crate::table::{Kind, u64_at};
use crc_fast::{CrcAlgorithm, checksum};
use daos_common::{Der, Result};
use uuid::Uuid;

const MAGIC: &[u8; 8] = b"DAOSLABL";
const VERSION: u64 = 1;
const ROLES: usize = 56;
const SYSTEM: usize = 80;
const SUM: usize = 336;
const MOVED_VERSION: u64 = 2;
const MOVED: usize = 344;
const MOVED_SUM: usize = 368;

/// Where the copies are.
pub(crate) const OFFSETS: [u64; 2] = [2 * BLOCK, 3 * BLOCK];

/// The targets that a device serves in one role: `first`, `first + step`, and so on. None if `step` is 0.
///
/// A device that was added later has `step` 1 and a `first` above 0, which names its slot and no target.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default, serde::Serialize, serde::Deserialize)]
#[allow(missing_docs)]
pub struct Targets {
    pub first: u32,
    pub step: u32,
    /// A bit for each of the first 64 targets that has since come to this device, or left it.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub moved: u64,
}

fn is_zero(bits: &u64) -> bool {
    *bits == 0
}

impl Targets {
    /// Whether a target is among them.
    pub fn contains(self, target: u32) -> bool {
        (target.checked_rem(self.step) == Some(self.first)) != (self.moved.unbounded_shr(target) & 1 == 1)
    }
}

/// A device's targets in each role.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default, serde::Serialize, serde::Deserialize)]
#[allow(missing_docs)]
pub struct Roles {
    pub data: Targets,
    pub wal: Targets,
    pub meta: Targets,
}

impl Roles {
    /// The targets whose blobs of a kind it holds.
    pub fn of(self, kind: Kind) -> Targets {
        match kind {
            Kind::Data => self.data,
            Kind::Log => self.wal,
            // Memory lies beside what it is made of again.
            Kind::Image | Kind::Memory => self.meta,
        }
    }

    /// The kinds of blobs that it is for.
    pub fn kinds(self) -> impl Iterator<Item = Kind> {
        [Kind::Data, Kind::Image, Kind::Log].into_iter().filter(move |kind| self.of(*kind).step > 0)
    }

    /// Whether it holds anything of a target.
    pub fn serves(self, target: u32) -> bool {
        [self.data, self.wal, self.meta].iter().any(|targets| targets.contains(target))
    }

    /// What identifies its slot: the roles before any target has moved.
    pub fn slot(self) -> Roles {
        self.map(|_, targets| Targets { moved: 0, ..targets })
    }

    /// Whether the device was added later, or has given targets to one that was.
    pub fn has_moves(self) -> bool {
        [self.data, self.wal, self.meta].iter().any(|it| it.moved != 0 || (it.step > 0 && it.first >= it.step))
    }

    /// With other targets in each role.
    #[must_use]
    pub fn map(self, change: impl Fn(Kind, Targets) -> Targets) -> Roles {
        Roles {
            data: change(Kind::Data, self.data),
            wal: change(Kind::Log, self.wal),
            meta: change(Kind::Image, self.meta),
        }
    }
}

/// The identity of a device.
#[derive(Clone, PartialEq, Eq, Debug, serde::Serialize, serde::Deserialize)]
pub struct Label {
    /// Name of the system; 256 bytes of it are stored.
    pub system: String,
    /// The UUID in the engine's superblock.
    pub engine: Uuid,
    /// Greater than that of the device which it replaced, and raised each time that the device is opened.
    pub generation: u64,
    /// What it holds, of which targets.
    pub roles: Roles,
}

impl Label {
    pub(crate) fn encode(&self, device: Uuid, block: &mut [u8]) {
        block.fill(0);
        block[..8].copy_from_slice(MAGIC);
        let version = if self.roles == self.roles.slot() { VERSION } else { MOVED_VERSION };
        block[8..16].copy_from_slice(&version.to_le_bytes());
        block[16..32].copy_from_slice(device.as_bytes());
        block[32..48].copy_from_slice(self.engine.as_bytes());
        block[48..56].copy_from_slice(&self.generation.to_le_bytes());
        let Roles { data, wal, meta } = self.roles;
        for (field, targets) in block[ROLES..SYSTEM].as_chunks_mut::<8>().0.iter_mut().zip([data, wal, meta]) {
            field[..4].copy_from_slice(&targets.first.to_le_bytes());
            field[4..].copy_from_slice(&targets.step.to_le_bytes());
        }
        block[SYSTEM..SUM].iter_mut().zip(self.system.bytes()).for_each(|(place, byte)| *place = byte);
        let sum = checksum(CrcAlgorithm::Crc64Nvme, &block[..SUM]);
        block[SUM..SUM + 8].copy_from_slice(&sum.to_le_bytes());
        if version == MOVED_VERSION {
            block[MOVED..MOVED_SUM].copy_from_slice([data, wal, meta].map(|it| it.moved.to_le_bytes()).as_flattened());
            let sum = checksum(CrcAlgorithm::Crc64Nvme, &block[..MOVED_SUM]);
            block[MOVED_SUM..MOVED_SUM + 8].copy_from_slice(&sum.to_le_bytes());
        }
    }

    /// `None`: the block has no label, a damaged one, or one from before the device was last formatted.
    ///
    /// # Errors
    /// `DF_INCOMPT`: another version.
    pub(crate) fn decode(block: &[u8], device: Uuid) -> Result<Option<Label>> {
        let is_whole =
            |end| block.get(..end).is_some_and(|it| checksum(CrcAlgorithm::Crc64Nvme, it) == u64_at(block, end));
        if !is_whole(SUM) || !block.starts_with(MAGIC) || block[16..32] != *device.as_bytes() {
            return Ok(None);
        }
        let version = u64_at(block, 8);
        if version == MOVED_VERSION && !is_whole(MOVED_SUM) {
            return Ok(None);
        }
        if !(VERSION..=MOVED_VERSION).contains(&version) {
            return Err(
                Der::DF_INCOMPT.err(format!("label version {version}; this engine knows up to {MOVED_VERSION}"))
            );
        }
        let [data, wal, meta] = [0, 8, 16].map(|at| {
            let word = u64_at(block, ROLES + at);
            let moved = if version == MOVED_VERSION { u64_at(block, MOVED + at) } else { 0 };
            Targets { first: word as u32, step: (word >> 32) as u32, moved }
        });
        Ok(Some(Label {
            system: String::from_utf8_lossy(&block[SYSTEM..SUM]).trim_end_matches('\0').to_owned(),
            engine: Uuid::from_slice(&block[32..48]).unwrap_or_default(),
            generation: u64_at(block, 48),
            roles: Roles { data, wal, meta },
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: a label is read back, and isn't when any byte is damaged or it is another device's.
    #[test]
    fn round_trip() {
        let roles = Roles { wal: Targets { first: 1, step: 3, moved: 0 }, ..Roles::default() };
        let label = Label { system: "daos_server".into(), engine: Uuid::new_v4(), generation: 7, roles };
        let (device, mut block) = (Uuid::new_v4(), [0xff; 4096]);
        label.encode(device, &mut block);
        assert_eq!(Label::decode(&block, device), Ok(Some(label)));
        assert_eq!(Label::decode(&block, Uuid::nil()), Ok(None));
        for at in 0..SUM + 8 {
            block[at] ^= 4;
            assert_eq!(Label::decode(&block, device), Ok(None), "byte {at}");
            block[at] ^= 4;
        }
    }

    /// Aim: this version of the format has fixtures.
    #[test]
    fn stored_format() {
        daos_formats::Format::new("device-label", MOVED_VERSION).check();
    }
}
