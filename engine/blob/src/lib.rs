//! The data tier: large values on files and block devices, with O_DIRECT, through io_uring or a thread pool; or on drives of SPDK.
//!
//! A [`Device`] (bdev class `file`, `kdev` or `nvme`) holds blobs, each one target's shard of one pool. The service thread
//! makes and deletes blobs; each target thread opens its blob with its own [`Ring`] and moves bytes. Called by the
//! engine and nobody else; knows nothing of keys and values.
//!
//! # Durability
//!
//! A write whose future completed survives `kill -9` of the engine always. It survives loss of power as far as the
//! device keeps its word: each write carries `RWF_DSYNC`, which makes the kernel flush what the write needs (data,
//! and for a file on a file system the state of its extents) through the device's cache before it completes; a device
//! that is known to ignore that gets a flush, too. Only
//! writes of [`Blob::write_behind`] wait for a [`Blob::flush`]: many of them together cost one. Space
//! is allocated when a device is formatted, so a write never fails for want of space under it.
//!
//! # Faults
//!
//! A failed read or write is retried for two seconds. A device goes offline when a write fails for good, a flush fails, its
//! superblock can't be read, or it stalls ([`Device::watch`]). All its requests fail then, until it is opened again.
//!
//! # Cost
//!
//! A read or write that stays in one run of clusters is one system call to submit, which small ones can share
//! ([`Ring::submit_in_batches`]). Completions are taken in batches from shared memory. No copies: the caller's buffer is what the device reads and writes.
#![deny(unsafe_code)]

mod blob;
#[allow(unsafe_code)]
mod command;
mod copy;
mod device;
mod discard;
pub mod emulated;
mod format;
mod header;
mod health;
#[allow(unsafe_code)]
mod ioctl;
mod label;
mod medium;
#[allow(unsafe_code)]
mod memory;
#[allow(unsafe_code)]
mod ring;
mod shared;
mod smart;
#[cfg(feature = "spdk")]
#[allow(unsafe_code)]
mod spdk;
mod spdk_settings;
mod table;

pub use blob::Blob;
pub use copy::BlobCopy;
pub use device::{Device, Places};
pub use discard::Discarding;
pub use header::{Content, Formatted, blank, inspect};
pub use health::Errors;
pub use label::{Label, Roles, Targets};
pub use medium::is_spdk_address;
pub use memory::Buffer;
pub use ring::{Ring, Timer, Turn, intercept};
pub use smart::{Identity, Smart};
pub use spdk_settings::{IobufCounts, SpdkSettings};
pub use table::{BlobId, Kind};

/// Unit of O_DIRECT: offsets, lengths and addresses are multiples of this many bytes.
pub const BLOCK: u64 = 4096;

/// Has a bus error end the process although SPDK is linked. To be called before any file is mapped.
pub fn guard_bus_errors() {
    #[cfg(feature = "spdk")]
    spdk::guard_bus_errors();
}

/// Starts SPDK if that is possible for this device, and returns whether it runs. It blocks while the huge pages are mapped, which takes
/// seconds that must not count towards a drive's timeout.
pub fn start_spdk(path: &std::path::Path) -> bool {
    #[cfg(feature = "spdk")]
    return is_spdk_address(path) && spdk::start_for(&path.to_string_lossy());
    #[cfg(not(feature = "spdk"))]
    {
        _ = path;
        false
    }
}

#[cfg(test)]
mod tests;
