//! What SPDK is started with, and the huge pages that it needs. `daos_server` reads this too, so it is there without the feature `spdk`.

use serde::{Deserialize, Serialize};
use std::sync::OnceLock;
use std::time::Duration;

const MIB: u64 = 1 << 20;
/// SPDK's pools of requests and messages, and our bounce buffers.
const BASE_BYTES: u64 = 48 * MIB;
/// A queue pair, and the messages of its SPDK thread.
const CHANNEL_BYTES: u64 = 5 * MIB / 2;
/// What a target has in flight, and keeps for reuse.
const TARGET_BUFFER_BYTES: u64 = 128 * MIB;
/// SPDK's sizes of the buffers that `spdk_iobuf` counts.
const IOBUF_SMALL_BYTES: u64 = 8 << 10;
const IOBUF_LARGE_BYTES: u64 = 132 << 10;

static CONFIGURED: OnceLock<(SpdkSettings, Duration)> = OnceLock::new();

/// The settings of one engine.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SpdkSettings {
    /// Its targets.
    pub targets: u32,
    /// The drives that it reaches through SPDK.
    pub drives: u32,
    /// Its block devices, with those of the kernel.
    pub devices: u32,
    /// Its share of the host's huge pages; without one it takes what it wants of the free ones.
    pub share_bytes: Option<u64>,
    /// The pools of `spdk_iobuf`.
    pub iobuf: IobufCounts,
}

/// Sizes of SPDK's own pools of buffers. The defaults are the least that it allows, since requests bring their buffers.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[allow(missing_docs)]
pub struct IobufCounts {
    pub small: u32,
    pub large: u32,
}

impl Default for IobufCounts {
    fn default() -> IobufCounts {
        IobufCounts { small: 64, large: 8 }
    }
}

impl SpdkSettings {
    /// Has SPDK start with these, and reset a controller that leaves a command unanswered for `timeout`. The first call counts, and has to
    /// come before a drive is opened.
    pub fn apply(self, timeout: Duration) {
        _ = CONFIGURED.set((self, timeout));
    }

    /// Those that were applied, or those of a tool with one thread.
    #[cfg(feature = "spdk")]
    pub(crate) fn current() -> (SpdkSettings, Duration) {
        let tool = SpdkSettings { targets: 1, drives: 1, devices: 1, share_bytes: None, iobuf: IobufCounts::default() };
        *CONFIGURED.get_or_init(|| (tool, Duration::from_secs(30)))
    }

    /// Channels that are open at a time: a target has up to three drives and one that it is moved to, and each drive has one of its own.
    pub(crate) fn channels(self) -> u64 {
        let drives = u64::from(self.drives);
        u64::from(self.targets) * drives.min(4) + drives
    }

    /// The memory without which it doesn't start. With just that, all data is copied through bounce buffers.
    pub fn least_bytes(self) -> u64 {
        let iobuf = u64::from(self.iobuf.small) * IOBUF_SMALL_BYTES + u64::from(self.iobuf.large) * IOBUF_LARGE_BYTES;
        BASE_BYTES + (self.channels() + 4) * CHANNEL_BYTES + iobuf
    }

    /// The memory with which nothing is copied.
    pub fn wanted_bytes(self) -> u64 {
        self.least_bytes() + u64::from(self.targets) * TARGET_BUFFER_BYTES
    }
}
