//! Faults that tests inject (`daos_debug_set_params`), with the numbers and the rules of the original. Only an engine that
//! was started with `DAOS_FAULT_INJECTION=1` takes them. Cost on the data path: one relaxed load.

use super::variables;
use daos_common::{Der, Error, Result};
use daos_wire::{Opcode, Right};
use std::sync::atomic::{AtomicU64, Ordering};

/// Requests on a shard fail with IO (`DAOS_SHARD_OBJ_FAIL`).
pub const SHARD_FAIL: u64 = 0x1_0003;
/// Updates find no space (`DAOS_OBJ_UPDATE_NOSPACE`).
pub const UPDATE_NOSPACE: u64 = 0x1_0004;

/// Data of an update changes on its way (`DAOS_CSUM_CORRUPT_UPDATE`).
pub const CSUM_CORRUPT_UPDATE: u64 = 0x1_0020;
/// Data of a fetch changes on its way (`DAOS_CSUM_CORRUPT_FETCH`).
pub const CSUM_CORRUPT_FETCH: u64 = 0x1_0021;
/// Data of an update changes when it is stored (`DAOS_CSUM_CORRUPT_DISK`).
pub const CSUM_CORRUPT_DISK: u64 = 0x1_0026;

/// A write to a device fails (`DAOS_NVME_WRITE_ERR`), with the errno that the value says; 0: it is cut short.
pub const NVME_WRITE_ERR: u64 = 0x1_0051;
/// A read from a device fails (`DAOS_NVME_READ_ERR`), likewise.
pub const NVME_READ_ERR: u64 = 0x1_0052;

/// Ours: of the requests that clients cause, the one whose number the times give is refused, with the errno that the value says.
pub const REFUSE_NTH: u64 = 0x1_0f00;
/// Ours: ends [`REFUSE_NTH`]. Setting it answers `NONEXIST` if there were too few requests.
pub const REFUSE_END: u64 = 0x1_0f01;

const ID_MASK: u64 = 0xff_ffff;
const ONCE: u64 = 0x100_0000;
const SOME: u64 = 0x200_0000;

const BLOCK: i32 = daos_blob::BLOCK as i32;

static PLACE: AtomicU64 = AtomicU64::new(0);

static VALUE: AtomicU64 = AtomicU64::new(0);

static TIMES: AtomicU64 = AtomicU64::new(0);

/// Sets a parameter: 0 the place with `extra` times, 1 the value, 2 the times.
///
/// # Errors
/// `NO_PERM`: the engine does not inject faults; `INVAL`: an unknown parameter; `NONEXIST`: see [`REFUSE_END`].
pub fn set(key: u32, value: u64, extra: u64) -> Result<()> {
    if variables::text("DAOS_FAULT_INJECTION").as_deref() != Some("1") {
        return Err(Der::NO_PERM.err("the engine was started without DAOS_FAULT_INJECTION=1"));
    }
    match key {
        0 if value == REFUSE_END => {
            PLACE.store(0, Ordering::Release);
            if TIMES.load(Ordering::Relaxed) != 0 {
                return Err(Der::NONEXIST.err("no request was refused"));
            }
        }
        0 => {
            TIMES.store(if value & ONCE != 0 { 1 } else { extra }, Ordering::Relaxed);
            PLACE.store(value, Ordering::Release);
        }
        1 => VALUE.store(value, Ordering::Relaxed),
        2 => TIMES.store(value, Ordering::Relaxed),
        _ => return Err(Der::INVAL.err(format!("unknown parameter {key}"))),
    }
    tracing::warn!("fault injection: parameter {key} is {value:#x} ({extra})");
    Ok(())
}

/// Has devices fail when they are told to, if this engine injects faults.
pub fn reach_devices() {
    if variables::text("DAOS_FAULT_INJECTION").as_deref() == Some("1") {
        daos_blob::intercept(|writes, answer| {
            if answer <= 0 || !strikes(if writes { NVME_WRITE_ERR } else { NVME_READ_ERR }) {
                return answer;
            }
            match i32::try_from(VALUE.load(Ordering::Relaxed)).unwrap_or(0) {
                0 if answer >= 2 * BLOCK => answer / 2 / BLOCK * BLOCK,
                0 => answer,
                errno => -errno,
            }
        });
    }
}

/// Counts a request for [`REFUSE_NTH`].
///
/// # Errors
/// `NOSPACE`, `NO_PERM`: it is the one.
#[inline]
pub(crate) fn check_request(opcode: u16) -> Result<()> {
    let counts = |opcode: Opcode| match opcode {
        Opcode::TxPrepare | Opcode::TxPrepareDelta => true,
        Opcode::Debug | Opcode::Ping | Opcode::RankInfo => false,
        _ => opcode.right() != Right::Engine,
    };
    if PLACE.load(Ordering::Acquire) != REFUSE_NTH
        || !Opcode::from_number(opcode).is_some_and(counts)
        || TIMES.try_update(Ordering::Relaxed, Ordering::Relaxed, |times| times.checked_sub(1)) != Ok(1)
    {
        return Ok(());
    }
    Err(match i32::try_from(VALUE.load(Ordering::Relaxed)) {
        Ok(libc::EDQUOT) => Error::quota_exceeded("an injected fault"),
        Ok(libc::EPERM) => Der::NO_PERM.err("an injected fault"),
        _ => Der::NOSPACE.err("an injected fault"),
    })
}

/// Whether the fault `id` is to happen now.
pub fn strikes(id: u64) -> bool {
    let place = PLACE.load(Ordering::Acquire);
    if place == 0 || place & ID_MASK != id {
        return false;
    }
    if place & (ONCE | SOME) == 0 {
        return true;
    }
    TIMES.try_update(Ordering::Relaxed, Ordering::Relaxed, |times| times.checked_sub(1)).is_ok()
}
