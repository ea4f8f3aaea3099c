//! SMART values of an NVMe controller, from its log page 02h.

use crate::ioctl::SMART_BYTES;

/// What a controller says that it is.
#[derive(Clone, PartialEq, Eq, Debug, Default, serde::Serialize, serde::Deserialize)]
#[allow(missing_docs)]
pub struct Identity {
    pub model: String,
    pub serial: String,
    pub firmware: String,
}

/// What a controller says of its health. Counters stop at `u64::MAX`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[allow(missing_docs)]
pub struct Smart {
    pub spare_is_low: bool,
    pub temperature_is_critical: bool,
    pub reliability_is_degraded: bool,
    pub is_read_only: bool,
    pub memory_backup_has_failed: bool,
    pub temperature_k: u32,
    /// Of its rated endurance.
    pub percentage_used: u32,
    pub bytes_written: u64,
    pub busy_minutes: u64,
    pub power_cycles: u64,
    pub power_on_hours: u64,
    pub unsafe_shutdowns: u64,
    pub media_errors: u64,
    pub error_log_entries: u64,
    pub warning_temperature_minutes: u32,
    pub critical_temperature_minutes: u32,
}

impl Smart {
    pub(crate) fn parse(page: &[u8; SMART_BYTES]) -> Smart {
        let number = |at: usize, len: usize| {
            page[at..at + len].iter().rev().fold(0u128, |sum, byte| sum << 8 | u128::from(*byte))
        };
        let counter = |at| u64::try_from(number(at, 16)).unwrap_or(u64::MAX);
        let warns = |bit: u8| page[0] & 1 << bit != 0;
        Smart {
            spare_is_low: warns(0),
            temperature_is_critical: warns(1),
            reliability_is_degraded: warns(2),
            is_read_only: warns(3),
            memory_backup_has_failed: warns(4),
            temperature_k: number(1, 2) as u32,
            percentage_used: page[5].into(),
            // In thousands of sectors.
            bytes_written: counter(48).saturating_mul(512_000),
            busy_minutes: counter(96),
            power_cycles: counter(112),
            power_on_hours: counter(128),
            unsafe_shutdowns: counter(144),
            media_errors: counter(160),
            error_log_entries: counter(176),
            warning_temperature_minutes: number(192, 4) as u32,
            critical_temperature_minutes: number(196, 4) as u32,
        }
    }
}
